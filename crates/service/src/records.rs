//! What attempts produce: console output, metrics, resource samples, outputs and artifacts.

pub(crate) mod artifacts;
pub(crate) mod attempt_records;
pub(crate) mod earlier_outputs;
mod journal;
pub(crate) mod logs;
pub(crate) mod media;
pub(crate) mod notes;
pub(crate) mod outputs;
mod owners;
pub(crate) mod points;
pub(crate) mod registered;
pub(crate) mod run;
pub(crate) mod samples;
pub(crate) mod series;
mod summaries;
pub(crate) mod tails;
pub(crate) mod tracked;
pub(crate) mod uploads;

use std::sync::{Arc, Mutex};

use self::run::SurveyCache;
use self::samples::SampleCache;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    samples: Mutex<SampleCache>,
    surveys: Mutex<SurveyCache>,
    /// Where the interface of this node is, for its jobs.
    api_url: std::sync::OnceLock<String>,
    api_pin: std::sync::OnceLock<String>,
    owners: Mutex<owners::Answers>,
    journals: journal::Journals,
    /// When a client last got the points of a metric from this node, in milliseconds since 1970.
    pub(crate) history_read_ms: std::sync::atomic::AtomicU64,
    /// Held while the metrics of many ended experiments are indexed.
    summarizing: Arc<tokio::sync::Mutex<()>>,
    /// Runs whose last read failed in whole or in part. Waiting does not complete their metrics.
    unreadable: Mutex<std::collections::BTreeSet<::tracking::Id>>,
}
