//! Experiment tracking: runs, projects and models that clients create and edit.

mod arguments;
mod binding;
pub(crate) mod client;
mod credentials;
mod editing;
pub(crate) mod events;
pub(crate) mod execution;
mod hydra;
pub(crate) mod import;
pub(crate) mod json;
mod leader;
pub mod registry;
mod restart;
mod review;
mod undelivered;
mod watchdog;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, Weak};
use std::time::Duration;

use ::tracking::Id;
use tokio::time::Instant;

/// The settings of experiment tracking.
#[derive(Clone, Debug)]
pub struct TrackingConfig {
    /// Holds the search index.
    pub index_directory: PathBuf,
    /// Holds the journals of events.
    pub journal_directory: PathBuf,
    /// Silence after which a ClearML task or agent, which send heartbeats, is lost.
    pub heartbeat_timeout: Duration,
    /// Silence after which an MLflow run, which sends none, is lost.
    pub idle_timeout: Duration,
}

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    /// Entities that reported to this node since it last told the leader.
    alive: Mutex<BTreeSet<Id>>,
    /// On the leader: when each running entity last reported.
    seen: Mutex<BTreeMap<Id, Instant>>,
    /// The owners of experiments whose jobs have used their token.
    owners: Mutex<BTreeMap<Id, String>>,
    /// On the leader: a lock for each entity with a change in progress.
    changing: Mutex<BTreeMap<Id, Weak<tokio::sync::Mutex<()>>>>,
}
