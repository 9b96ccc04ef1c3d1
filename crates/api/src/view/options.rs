//! The options of an experiment, defined once for submitting, cloning and showing it.

mod merge;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{DataRequest, EnvironmentView, ResourcesView, SecretRequest, SourceView};

/// Requests omit defaults, so that an older node accepts every request that uses no newer option.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Expands the table below into three structs. `#[serde(flatten)]` is no alternative: it does not support
/// `deny_unknown_fields`.
macro_rules! options {
    ($($(#[doc = $doc:literal])+ $name:ident: $value:ty => $merge:ident($change:ty),)+) => {
        /// A new experiment.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields)]
        pub struct SubmitRequest {
            /// Program and arguments, run without a shell.
            pub command: Vec<String>,
            /// Code; none: an empty working directory.
            #[serde(default)]
            pub source: Option<SourceView>,
            /// Packages, built on its node before it starts; none: what the machine has.
            #[serde(default)]
            pub environment: Option<EnvironmentView>,
            /// The command gets a terminal, and waits until somebody is at it; default false.
            #[serde(default)]
            pub terminal: bool,
            /// Sub-directory of the source tree in which the command starts.
            #[serde(default)]
            pub working_directory: String,
            /// Paths that the submitter has and the code lacks, relative to its root, such as `local.yaml` or `../data`.
            /// The log warns if the job looks for one. A directory beside the code is created empty if it has a final slash. Below data level 9 they are dropped.
            #[serde(default, skip_serializing_if = "is_default")]
            pub omitted_paths: Vec<String>,
            /// What else any submitted code names and only the submitter has, such as `../results` or `$FOLD`. It is only shown, and dropped likewise.
            #[serde(default, skip_serializing_if = "is_default")]
            pub omitted_names: Vec<String>,
            /// Absolute paths that the code names, such as `/scratch`. When an attempt ends, its node names the new files there.
            /// Below data level 9 they are dropped.
            #[serde(default, skip_serializing_if = "is_default")]
            pub absolute_paths: Vec<String>,
            /// Refuse instead of waiting when no node of the cluster could ever run it.
            #[serde(default)]
            pub fail_if_impossible: bool,
            $(
                $(#[doc = $doc])+
                #[serde(default, skip_serializing_if = "is_default")]
                pub $name: $value,
            )+
        }

        /// A copy of an experiment with changes. An absent option keeps the original's value instead of its default.
        /// Variables, parameters, secrets, data sets, outputs and mounts are added to the original's, replacing those of
        /// the same name or path.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct CloneRequest {
            /// Resume from the original's last checkpoint.
            pub from_checkpoint: bool,
            /// Another command; empty: the same.
            pub command: Vec<String>,
            /// Refuse instead of waiting when no node of the cluster could ever run it.
            pub fail_if_impossible: bool,
            $(
                $(#[doc = $doc])+
                #[serde(skip_serializing_if = "is_default")]
                pub $name: $change,
            )+
        }

        /// The options that an experiment was submitted with, defaults filled in.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(default)]
        pub struct ExperimentOptions {
            $($(#[doc = $doc])+ pub $name: $value,)+
        }

        impl SubmitRequest {
            /// Applies every option that `changes` sets.
            #[must_use]
            pub fn with_changes(mut self, changes: CloneRequest) -> Self {
                merge::list(&mut self.command, changes.command);
                self.fail_if_impossible = changes.fail_if_impossible;
                $(merge::$merge(&mut self.$name, changes.$name);)+
                self
            }

            /// Removes what the command line adds for its warnings, which needs data level 9.
            pub fn clear_hints(&mut self) {
                self.omitted_paths.clear();
                self.omitted_names.clear();
                self.absolute_paths.clear();
            }
        }

        impl From<SubmitRequest> for ExperimentOptions {
            fn from(request: SubmitRequest) -> Self {
                Self { $($name: request.$name,)+ }
            }
        }
    };
}

// name: type => function of `merge` that applies a change(type of the change)
options! {
    /// Name; default: made from the command.
    name: String => set(Option<String>),
    /// Data sets that it reads.
    data: Vec<DataRequest> => add(Vec<DataRequest>),
    /// Variables for the command, as name and value.
    variables: Vec<(String, String)> => by_name(Vec<(String, String)>),
    /// Secrets of the cluster that the command and the build of its packages get as variables.
    secrets: Vec<SecretRequest> => add(Vec<SecretRequest>),
    /// Named parameters: `{name}` in the command or the value of a variable stands for the value, and
    /// `MUSTER_PARAM_NAME` carries it.
    parameters: Vec<(String, String)> => by_name(Vec<(String, String)>),
    /// What it needs.
    resources: ResourcesView => resources(ResourcesView),
    /// Where it waits; default `default`.
    queue: Option<String> => set(Option<String>),
    /// Higher goes first.
    priority: i32 => set(Option<i32>),
    /// Attempts lost with their node that are replaced; default 3.
    retries_node_lost: Option<u32> => set(Option<u32>),
    /// Own failures that are tried again; default 0.
    retries_failed: Option<u32> => set(Option<u32>),
    /// Longest run time; default none.
    time_limit_ms: Option<u64> => set(Option<u64>),
    /// It is ended when it did nothing for so long; default: it is not.
    idle_limit_ms: Option<u64> => set(Option<u64>),
    /// Lease; default by rule.
    lease_ms: Option<u64> => set(Option<u64>),
    /// Time between SIGTERM and SIGKILL at a stop; default 10 s, at most 1 h.
    stop_grace_ms: Option<u64> => set(Option<u64>),
    /// Nodes that are taken before others if they fit: names, ids, or unique starts of either.
    prefer_nodes: Vec<String> => list(Vec<String>),
    /// Where it leaves checkpoints; empty: nowhere. One that has some is asked to make room before others.
    checkpoint_directory: String => set(Option<String>),
    /// How it is asked for one before it is moved: `file`, `USR1`, `USR2`, `HUP` or `INT`; default: it is not.
    checkpoint_request: Option<String> => set(Option<String>),
    /// What to do if it holds more memory of a shared GPU than it was given: `warn`, or `stop` it. Default `warn`; a node may
    /// be stricter.
    vram_overuse: Option<String> => set(Option<String>),
    /// A rule by which it ends itself, such as `loss > 2 after step 1000`.
    stop_when: Option<String> => set(Option<String>),
    /// Regular expressions that find metrics in console output. Named groups are metrics; the group `step` is their step.
    metric_patterns: Vec<String> => add(Vec<String>),
    /// Experiments or sweeps that must succeed first, as `ID` or `ID:PATH`. Their outputs appear read-only at `PATH` and at
    /// `MUSTER_AFTER_DIR`. Several ids may be joined with commas.
    after: Vec<String> => list(Vec<String>),
    /// Most that it may cost, millionths of a dollar: it is ended then. Default: no limit.
    max_cost_microdollars: Option<u64> => set(Option<u64>),
    /// Files, directories and globs to keep, relative to where the command starts. The default, also written `.`, is every
    /// file that the job creates or changes.
    outputs: Vec<String> => add(Vec<String>),
    /// Keep no files when `outputs` is empty.
    no_outputs: bool => set(Option<bool>),
    /// Most bytes of all of these; default 10 GiB.
    output_max_bytes: Option<u64> => set(Option<u64>),
    /// So long after its end all that it left is kept, milliseconds; default: for good.
    outputs_kept_ms: Option<u64> => set(Option<u64>),
    /// Directories of its machine that it uses, as `/data` or `/data:ro`; only machines that allow them run it.
    mounts: Vec<String> => mounts(Vec<String>),
    /// Image that the command runs in; empty: none.
    container: String => set(Option<String>),
}
