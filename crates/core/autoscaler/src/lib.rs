//! What the queue needs and the nodes cannot give, and which machines to rent for it.

mod catalogue;
mod consolidate;
mod decide;
mod decision;
mod demand;
mod launch;
mod lessons;
mod money;
mod observe;
mod plan;
mod reconcile;
mod scarcity;
mod sight;
mod situation;
mod stock;

pub use decide::decide;
pub use decision::{Action, Decision};
pub use demand::{Unmet, demand, summary};
pub use lessons::lessons;
pub use observe::situation;
pub use reconcile::{END_TRIES, Patience, Reconciler, Step, Stray};
pub use sight::{Clocks, ListedMachine, ListedState, Listing, Sight};
pub use situation::{Machine, MachinePhase, Patient, Running, Situation, Spent, Unfit, Waiting};
