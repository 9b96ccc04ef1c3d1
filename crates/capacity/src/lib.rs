//! Capacity planning: replays a workload through the production state machine, scheduler and autoscaler on virtual time.
//!
//! [`simulate`] is one run. A [`Study`] compares fleets and policies over several seeds, and recommends one.

mod engine;
mod error;
mod fleet;
mod numbers;
mod random;
mod study;
pub mod table;
mod workload;

pub use engine::{Fate, Run, simulate};
pub use error::Error;
pub use fleet::{Cloud, Fleet, Machines, Zone, catalog};
pub use random::Random;
pub use study::{Progress, Study, text};
pub use workload::{Job, Kind, history_csv, read_trace};
