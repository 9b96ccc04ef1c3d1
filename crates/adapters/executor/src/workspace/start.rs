//! Everything that is needed to start an attempt.

use std::collections::BTreeMap;
use std::path::PathBuf;

use types::{BlobHash, EnvironmentSpec, GivenSecret, SourceTree, WantedAttempt};

use crate::workspace::checkpoints::Restored;
use crate::workspace::data::Data;

/// What to start.
#[derive(Clone, Debug)]
pub struct StartAttempt {
    /// The attempt as the cluster wants it.
    pub wanted: WantedAttempt,
    /// Its source tree; none: it starts in an empty directory.
    pub tree: Option<SourceTree>,
    /// Files with the content of the tree's blobs.
    pub files: BTreeMap<BlobHash, PathBuf>,
    /// End of its lease, by [`crate::boottime_ms`].
    pub deadline_boottime_ms: u64,
    /// Its GPUs as CUDA names them, in the order of its shares; empty: by their numbers.
    pub gpus: Vec<String>,
    /// The packages that it runs with, put together before it starts; none: those of the machine.
    pub environment: Option<EnvironmentSpec>,
    /// Bytes of main memory that it may have at most, if not what was booked for it.
    pub memory_limit: Option<u64>,
    /// What it goes on from; none: from the beginning.
    pub restored: Option<Restored>,
    /// The outputs of the attempt before it, if it resumes.
    pub earlier_outputs: Option<Restored>,
    /// The names of the metrics that it continues.
    pub earlier_metrics: Vec<String>,
    /// For the start of its log.
    pub warnings: Vec<String>,
    /// How earlier attempts counted.
    pub counting: formats::curves::lines::Counting,
    /// Data sets that it reads.
    pub data: Vec<Data>,
    /// The outputs of the experiments that it waited for.
    pub prerequisites: Vec<Data>,
    /// Its GPUs may be named by their numbers, which more programs understand than UUIDs.
    pub gpus_by_number: bool,
    /// The N of each `/dev/nvidiaN` that it needs; none: unknown, so that no GPU is hidden from it.
    pub gpu_device_minors: Option<Vec<u32>>,
    /// More variables; they win over those of the experiment.
    pub variables: Vec<(String, String)>,
    /// What an hour of one GPU of this machine costs, in millionths of a dollar; 0: not said.
    pub gpu_microdollars_per_hour: u64,
    /// Secrets that its command and the build of its environment get as variables.
    pub secrets: Vec<GivenSecret>,
    /// The cluster's data level, which its records must not exceed.
    pub data_level: u32,
}

/// Whether the supervisor looks for metrics in a file of this name or path.
pub(crate) fn may_hold_metrics(path: &str) -> bool {
    is_metric_file(path) || formats::curves::tables::may_hold_curves(path)
}

/// Whether a file of this name or path is the log of a training library.
pub(crate) fn is_metric_file(path: &str) -> bool {
    formats::events::is_event_file(path) || path.rsplit('/').next() == Some("metrics.csv")
}
