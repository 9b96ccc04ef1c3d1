//! What attempts produce: console output, metrics, resource samples, outputs and artifacts.

pub(crate) mod artifacts;
pub(crate) mod attempt_records;
mod journal;
pub(crate) mod logs;
pub(crate) mod metrics;
pub(crate) mod outputs;
pub(crate) mod points;
pub(crate) mod samples;
pub(crate) mod series;
mod summaries;
pub(crate) mod tails;
pub(crate) mod tracked;

use std::sync::{Arc, Mutex};

use self::metrics::MetricCache;
use self::samples::SampleCache;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    samples: Mutex<SampleCache>,
    metrics: Mutex<MetricCache>,
    /// Where the interface of this node is, for its jobs.
    api_url: std::sync::OnceLock<String>,
    journals: journal::Journals,
    /// Held while the metrics of many ended experiments are indexed.
    summarizing: Arc<tokio::sync::Mutex<()>>,
}
