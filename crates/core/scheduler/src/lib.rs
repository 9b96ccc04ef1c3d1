//! Which waiting experiment goes where, and why the others wait.
//!
//! [`place_next`] is a pure function of state, view and time; it proposes, and `PlaceAttempt` checks again when it is
//! applied. [`explain`] asks the same question of each node and says what is short, so that `muster why` cannot disagree
//! with the decision (invariant 17).

mod amount;
mod backfill;
mod closeness;
mod company;
mod experience;
mod explain;
mod fit;
mod lengths;
mod limits;
mod line;
mod lots;
mod machine_room;
mod memory;
mod mirror;
mod misfits;
mod offer;
mod packing;
mod place;
mod planner;
mod preempt;
mod queue_index;
mod rented;
mod round;
mod shares;
mod shortfall;
mod skips;
mod unplaced;
mod withheld;

pub use company::{Company, most_together};
pub use experience::{Accepted, Experience, Profile, Room};
pub use explain::{Explanation, NodeExplanation, Verdict, explain};
pub use fit::{
    Who, could_ever_fit, could_ever_run, fits, is_part_by_memory, largest_share, wants_gpus,
};
pub use lengths::{Lengths, Life, Outlook, Outlooks};
pub use machine_room::{Held, MachineRoom, share_of};
pub use memory::Memory;
pub use mirror::missing_mirrors;
pub use offer::{GpuOffer, NODE_LABEL, NodeOffer, Tenants, offers};
pub use packing::{Choice, Merit, Openness, Packing, Wishes};
pub use place::{SchedulerConfig, keeps_nodes_free, place_new, place_next, place_next_with};
pub use planner::{Planner, Step};
pub use preempt::preempt_next;
pub use rented::{
    Newcomer, Tenancy, TooDear, cheapest_for, cost, cost_of, urgency, worth_of_waiting,
};
pub use shortfall::{Amounts, GpuShortfall, Shortfall};
pub use unplaced::{Waits, unplaced};
pub use withheld::{is_withheld, occupied_gpu_notes, recoverable_gpus, reported_gpu_notes};
