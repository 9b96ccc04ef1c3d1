//! Experiments: where they stand, why, and what happened to them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::view::{
    DataRequest, EnvironmentView, ExperimentOptions, FactsView, KeptView, LoggedModelView,
    NodeRefView, OriginView, ResourcesView, SecretRequest, SourceView,
};

/// A cause of an end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CauseView {
    /// Stable word: `finished`, `exit-code`, `signal`, `command-not-found`, `source-tree`, `host-out-of-memory`, `disk-full`,
    /// `stopped`, `node-lost`, `lease-expired`, `time-limit`, `node-restarted`, `holder-failed`, `refused-by-node`, `moved`,
    /// `history-replaced`, `preempted`, `vram-overuse`, `rank-ended`, `gpu-failed`, `permission-denied`,
    /// `cuda-out-of-memory`, `gpu-xid`, `nan-loss`, `nccl-timeout`, `import-failed`, `environment-build`, `rule-met`, `checkpoint-missing`; of findings also
    /// `no-progress`, `leak-suspected`, `data-starved`, `gpu-underused`.
    pub kind: String,
    /// For people.
    pub text: String,
    /// What was looked at.
    pub evidence: Vec<String>,
    /// What a shell would return: the command's own code, 128 + signal …
    pub exit_code: i32,
    /// What to do about it.
    pub advice: Vec<String>,
    /// What was seen besides.
    pub findings: Vec<FindingView>,
}

/// Something that was seen besides a cause, or while an experiment runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FindingView {
    /// A word of the same list.
    pub kind: String,
    /// For people.
    pub text: String,
    /// What was looked at.
    pub evidence: String,
    /// What to do about it.
    pub advice: String,
}

/// What an attempt saved of its work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckpointView {
    /// Number of the attempt.
    pub attempt: u32,
    /// When it was seen whole.
    pub at: u64,
    /// Files in it.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// Hash of the list of them, which names this content and no other.
    pub tree: String,
}

/// One rank of an attempt on several nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RankView {
    /// Number from 0.
    pub rank: u32,
    /// Where.
    pub node: NodeRefView,
    /// When its process started.
    pub started_at: Option<u64>,
    /// What it runs on and with; none before its start.
    pub facts: Option<FactsView>,
    /// When it ended.
    pub ended_at: Option<u64>,
    /// How it ended.
    pub cause: Option<CauseView>,
}

/// One attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AttemptView {
    /// Number from 1.
    pub number: u32,
    /// Where, by rank.
    pub nodes: Vec<NodeRefView>,
    /// How its ranks fare, if it has several.
    pub ranks: Vec<RankView>,
    /// Keeper of the second copy of its unsealed records.
    pub mirror: Option<NodeRefView>,
    /// Why there.
    pub reason: String,
    /// When it was placed.
    pub placed_at: u64,
    /// When its process started; of several the last.
    pub started_at: Option<u64>,
    /// What its first rank runs on and with; none before its start.
    pub facts: Option<FactsView>,
    /// What it went on from; none: from the beginning.
    pub restored: Option<CheckpointView>,
    /// When it ended.
    pub ended_at: Option<u64>,
    /// How it ended.
    pub cause: Option<CauseView>,
    /// A result that came after it was given up.
    pub late: Option<CauseView>,
    /// What it has cost, millionths of a dollar: its parts of the prices of its machines.
    #[serde(default)]
    pub cost_microdollars: u64,
    /// Length of its lease.
    pub lease_ms: u64,
    /// Most memory it used; 0 unknown.
    pub peak_memory_bytes: u64,
    /// Processor time.
    pub cpu_ms: u64,
    /// How its process tree was ended; empty if by itself.
    pub tree_kill_method: String,
    /// What was kept of its outputs.
    pub outputs: Vec<KeptView>,
    /// Sealed record segments.
    pub segments: u64,
    /// Bytes in them.
    pub record_bytes: u64,
    /// What a person should know: it takes more GPU memory than it was given, or a neighbour does.
    pub warnings: Vec<String>,
}

/// A line of `muster ls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExperimentSummary {
    /// Id.
    pub id: String,
    /// Name.
    pub name: String,
    /// `queued`, `placed`, `running`, `stopping`, `finished`, `failed`, `stopped`; for runs of tracking clients also `draft` and
    /// `lost`.
    pub state: String,
    /// Who.
    pub user: String,
    /// The group that it was submitted with.
    pub group: Option<String>,
    /// Where it waits or waited.
    pub queue: String,
    /// Where it runs or ran last; of several nodes that of the first rank.
    pub node: Option<NodeRefView>,
    /// All nodes where it runs or ran last, by rank.
    pub nodes: Vec<NodeRefView>,
    /// When it was submitted.
    pub submitted_at: u64,
    /// When the process of the last attempt started.
    pub started_at: Option<u64>,
    /// When the process of the last attempt ended. Its outputs are stored between that and `ended_at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exited_at: Option<u64>,
    /// When it was over.
    pub ended_at: Option<u64>,
    /// Attempts so far.
    pub attempts: u32,
    /// Why it waits or how it ended, in a few words.
    pub reason: String,
    /// Resources as people write them.
    pub resources: String,
    /// Its project; empty for none.
    #[serde(default)]
    pub project: String,
    /// Its tags. A plain label has an empty value.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    /// Its parameters, metrics, files or status were changed after its end. The audit log has the old and new values.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edited: bool,
    /// In a list: its values for the list's columns. Metrics and times are numbers; `NaN` and infinities are text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, serde_json::Value>,
}

impl ExperimentSummary {
    /// Whether an attempt created this run, and its job started over afterwards.
    #[must_use]
    pub fn is_discarded(&self) -> bool {
        self.tags.contains_key("muster.discarded_attempt")
    }
}

/// `muster show`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExperimentDetail {
    /// The line of the list.
    pub summary: ExperimentSummary,
    /// All options as submitted. Some are repeated in the fields beside this one.
    #[serde(default)]
    pub options: ExperimentOptions,
    /// user@node of the submission.
    pub submitted_by: String,
    /// Program and arguments, with places for parameters.
    pub command: Vec<String>,
    /// The same as it is run, with parameters in their places.
    pub filled_command: Vec<String>,
    /// The experiment that it was made from.
    pub origin: Option<OriginView>,
    /// The metric by which it ends itself; empty: none.
    pub stop_when: String,
    /// What it has cost, millionths of a dollar: its parts of the prices of its machines.
    pub cost_microdollars: u64,
    /// What it may cost; 0: no limit.
    pub max_cost_microdollars: u64,
    /// Sub-directory of the source tree.
    pub working_directory: String,
    /// Names of variables that were set; values are shown only to members.
    pub variables: Vec<(String, String)>,
    /// Secrets that it gets as variables, by name.
    pub secrets: Vec<SecretRequest>,
    /// Parameters.
    pub parameters: Vec<(String, String)>,
    /// Code.
    pub source: Option<SourceView>,
    /// Paths that are kept when it ends.
    pub outputs: Vec<String>,
    /// Data sets that it reads.
    pub data: Vec<DataRequest>,
    /// Packages; none: what the machine has.
    pub environment: Option<EnvironmentView>,
    /// Directories of its machine that it uses.
    pub mounts: Vec<String>,
    /// Image that it runs in; empty: none.
    pub container: String,
    /// What it asked for.
    pub resources: ResourcesView,
    /// Retries allowed for lost nodes.
    pub retries_node_lost: u32,
    /// Retries allowed for own failures.
    pub retries_failed: u32,
    /// Longest run time; 0 none.
    pub time_limit_ms: u64,
    /// It is ended when it did nothing for so long; 0: it is not.
    #[serde(default)]
    pub idle_limit_ms: u64,
    /// Higher goes first.
    pub priority: i32,
    /// Where it leaves checkpoints; empty: nowhere.
    pub checkpoint_directory: String,
    /// How it is asked for one; empty: it is not.
    pub checkpoint_request: String,
    /// Those that are kept for a later attempt, oldest first.
    pub checkpoints: Vec<CheckpointView>,
    /// Attempts, oldest first.
    pub attempts: Vec<AttemptView>,
    /// How it ended.
    pub cause: Option<CauseView>,
    /// Who asked for the stop.
    pub stop_requested_by: Option<String>,
    /// Its audit entries, oldest first.
    pub history: Vec<LedgerEntryView>,
    /// Its notes.
    #[serde(default)]
    pub notes: String,
    /// The experiment that it is a child or a ClearML clone of.
    #[serde(default)]
    pub parent: Option<String>,
    /// The experiment that executes it, if that has another id: a ClearML task gets one each time it is enqueued again.
    #[serde(default)]
    pub executed_as: Option<String>,
    /// Its job registered a model, moved an alias, or changed a model that it did not create.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed_registry: bool,
    /// The models that it logged.
    #[serde(default)]
    pub models: Vec<LoggedModelView>,
    /// Ignored paths that the submitter's checkout had, relative to its root, and then the paths beside it and the
    /// variables, as `$NAME`, that any submitted code names. The list has a size limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_submitted: Vec<String>,
}

/// One line of history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LedgerEntryView {
    /// Number.
    pub sequence: u64,
    /// When.
    pub at: u64,
    /// Who.
    pub author: String,
    /// What.
    pub action: String,
    /// About which experiment.
    pub experiment: Option<String>,
    /// Details.
    pub detail: String,
}

/// A list of experiments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExperimentList {
    /// In the requested order; newest first by default.
    pub experiments: Vec<ExperimentSummary>,
    /// How many there are beyond the limit.
    pub more: u64,
    /// Pass it back to get the next page; none after the last.
    #[serde(default)]
    pub cursor: Option<String>,
    /// The names in each experiment's `columns`, in order.
    #[serde(default)]
    pub columns: Vec<String>,
    /// Why the list may be incomplete.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// What to list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ExperimentFilter {
    /// Ended ones too.
    pub all: bool,
    /// Only this state.
    pub state: Option<String>,
    /// Only this user.
    pub user: Option<String>,
    /// Only this queue.
    pub queue: Option<String>,
    /// Only this name.
    pub name: Option<String>,
    /// Only those of this group.
    pub group: Option<String>,
    /// At most so many; 0: 100.
    pub limit: u64,
    /// Only this project; ended ones too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// Only those that match, such as `params.lr < 0.01`; ended ones too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Sort keys, such as `metrics.loss` or `-created`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sort: Vec<String>,
    /// Fields to return.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<String>,
    /// The cursor of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

impl ExperimentFilter {
    /// Whether it uses an option that release 0.1 would ignore.
    #[must_use]
    pub const fn is_search(&self) -> bool {
        self.project.is_some()
            || self.condition.is_some()
            || self.cursor.is_some()
            || !self.sort.is_empty()
            || !self.columns.is_empty()
    }
}

/// Why an experiment waits, runs where it runs, or ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhyView {
    /// Id.
    pub id: String,
    /// State as in the list.
    pub state: String,
    /// The reason in a sentence.
    pub summary: String,
    /// Place in the waiting order from 1; 0 when it does not wait.
    pub position: u64,
    /// By what rule it has that place; empty when it does not wait.
    pub rule: String,
    /// When it is expected to start, and on what basis; empty when it does not wait.
    pub estimate: String,
    /// What is rented for it, or why nothing is; empty: nothing is needed, or no member has a provider of machines.
    pub renting: String,
    /// The cluster could run it if its nodes were empty, or by a machine that it may rent.
    pub possible_ever: bool,
    /// Per node.
    pub nodes: Vec<WhyNodeView>,
    /// What a person should know of the attempt that runs.
    pub warnings: Vec<String>,
    /// Why its last attempt ended; none before its end.
    pub cause: Option<CauseView>,
    /// What its use of resources says while it runs: a leak, a GPU that waits or idles, a standstill.
    pub findings: Vec<FindingView>,
}

/// What one node lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhyNodeView {
    /// Which.
    pub node: NodeRefView,
    /// `fits`, `short`, `impossible`.
    pub verdict: String,
    /// Lines such as `needs 8 cpus, has 2 of 4 free`.
    pub reasons: Vec<String>,
}
