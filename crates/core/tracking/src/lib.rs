//! Experiment tracking: runs, projects and models, the changes that make them, and the queries that find them.

mod change;
mod entity;
pub mod events;
pub mod query;

pub use change::{Change, Edit, EditError, Section};
pub use entity::{Entity, File, Kind, Part, Sample, Status, Summary};

/// Every entity shares one id space with the experiments that muster schedules.
pub type Id = types::ExperimentId;
