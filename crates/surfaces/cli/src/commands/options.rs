//! The options of an experiment, shared by `muster run` and `muster clone`.

use std::path::PathBuf;

use api::{CloneRequest, DataRequest, ResourcesView, SecretRequest};
use formats::metric_pattern::{MetricPattern, MetricPatternError};
use types::{
    CheckpointRequest, DurationMs, HostMount, StopRule, parse_bytes, parse_cpus, parse_duration,
    parse_gpus,
};

use crate::commands::data::data_request;
use crate::commands::run::parameters;
use crate::commands::secret::secret_request;
use crate::error::Error;

/// An option that is not given takes its default in `run`, and keeps its value in `clone`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Name of the experiment (default: made from the command)
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Queue to wait in (default: `default`)
    #[arg(long)]
    pub(super) queue: Option<String>,
    /// Experiments of higher priority go first; from 100 on (administrators) they take the places of others
    #[arg(long, allow_negative_numbers = true)]
    pub(super) priority: Option<i32>,
    /// Longest run time, such as 90m or 2h (default: none); stated, it may run before others while they wait for room
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) time: Option<DurationMs>,
    /// End it when it did nothing for so long, such as 30m: no output, no processor, no GPU, no disk (default: only say so)
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) idle_limit: Option<DurationMs>,
    /// How often the command is tried again after it failed (default 0)
    #[arg(long, value_name = "NUMBER")]
    pub(super) retries: Option<u32>,
    /// How often it is placed again after its node was lost (default 3)
    #[arg(long, value_name = "NUMBER")]
    pub(super) retries_node_lost: Option<u32>,
    /// How long it may run on without word from the cluster (default: by rule)
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) lease: Option<DurationMs>,
    /// Set an environment variable; without a value, pass your shell's (repeatable)
    #[arg(long = "env", value_name = "NAME[=VALUE]", value_parser = variable)]
    pub(super) variables: Vec<(String, String)>,
    /// A secret of `muster secret set` that the command and the build of its packages get as a variable of that name, or
    /// another; may be given several times
    #[arg(long = "secret", value_name = "[VARIABLE=]NAME", value_parser = secret_request)]
    pub(super) secrets: Vec<SecretRequest>,
    /// Set a parameter. It replaces {NAME} in the command, --env, --output and --checkpoint, and is passed as
    /// `MUSTER_PARAM_NAME` (repeatable)
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub(super) parameters: Vec<(String, String)>,
    /// Parameters from a file of JSON, TOML or YAML; tables in it become names with dots; --param wins
    #[arg(long, value_name = "FILE")]
    pub(super) params: Option<PathBuf>,
    /// The file or directory where the job saves checkpoints. A later attempt resumes from the last complete one
    #[arg(long = "checkpoint", value_name = "PATH")]
    pub(super) checkpoint_directory: Option<String>,
    /// How the command is asked for a checkpoint before it is moved: by a signal (USR1, USR2, HUP, INT), or by the file
    /// that `MUSTER_CHECKPOINT_REQUEST` names
    #[arg(long, value_name = "SIGNAL|file")]
    pub(super) checkpoint_on: Option<CheckpointRequest>,
    /// Time between the request to end and SIGKILL (default 10s)
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) grace: Option<DurationMs>,
    /// What to do if it holds more memory of a shared GPU than it was given: warn, or stop it; default warn, unless the
    /// machine is stricter
    #[arg(long, value_name = "warn|stop")]
    pub(super) vram_overuse: Option<String>,
    /// End it when a metric that it prints says so, such as 'loss > 2 after step 1000' or 'loss is nan'
    #[arg(long, value_name = "RULE")]
    pub(super) stop_when: Option<StopRule>,
    /// Read metrics from console lines. Named groups are metrics, and `step` is their step, as in
    /// `'iter (?<step>\d+): loss (?<loss>[\d.]+)'` (repeatable)
    #[arg(long = "metric-pattern", value_name = "REGEX", value_parser = metric_pattern)]
    pub(super) metric_patterns: Vec<String>,
    /// Start when this experiment or sweep has succeeded. Its outputs are read-only at `MUSTER_AFTER_DIR`, and at PATH if
    /// given (repeatable)
    #[arg(long, value_name = "ID[:PATH]")]
    pub(super) after: Vec<String>,
    /// End it when its part of the prices of its machines comes to this
    #[arg(long, value_name = "DOLLARS", value_parser = types::parse_dollars)]
    pub(super) max_cost: Option<u64>,
    /// A data set that it reads, read-only at PATH if one is given and always where `MUSTER_DATA_NAME` says; may be given
    /// several times
    #[arg(long, value_name = "NAME[@VERSION][:PATH]", value_parser = data_request)]
    pub(super) data: Vec<DataRequest>,
    #[command(flatten)]
    pub(super) outputs: Outputs,
    #[command(flatten)]
    pub(super) needs: Needs,
    #[command(flatten)]
    pub(super) machine: Machine,
}

impl Options {
    /// The given options as changes: `run` applies them to the defaults, `clone` to the original.
    pub(super) fn changes(&self) -> Result<CloneRequest, Error> {
        Ok(CloneRequest {
            name: self.name.clone(),
            queue: self.queue.clone(),
            variables: self.variables.clone(),
            secrets: self.secrets.clone(),
            data: self.data.clone(),
            checkpoint_directory: self.checkpoint_directory.clone(),
            vram_overuse: self.vram_overuse.clone(),
            time_limit_ms: self.time.map(|time| time.0),
            idle_limit_ms: self.idle_limit.map(|time| time.0),
            lease_ms: self.lease.map(|time| time.0),
            stop_grace_ms: self.grace.map(|time| time.0),
            outputs_kept_ms: self.outputs.kept_for.map(|time| time.0),
            parameters: parameters(self.params.as_deref(), &self.parameters)?,
            resources: resources(&self.needs),
            priority: self.priority,
            retries_node_lost: self.retries_node_lost,
            retries_failed: self.retries,
            prefer_nodes: self.needs.prefer_nodes.clone(),
            checkpoint_request: self.checkpoint_on.map(|way| way.to_string()),
            stop_when: self.stop_when.as_ref().map(ToString::to_string),
            max_cost_microdollars: self.max_cost,
            metric_patterns: self.metric_patterns.clone(),
            after: self.after.clone(),
            outputs: self.outputs.paths.clone(),
            no_outputs: self.outputs.disabled.then_some(true),
            output_max_bytes: self.outputs.max_bytes,
            mounts: self
                .machine
                .mounts
                .iter()
                .map(ToString::to_string)
                .collect(),
            container: self.machine.container.clone(),
            // Not options: the subcommand sets them.
            command: Vec::new(),
            from_checkpoint: false,
            fail_if_impossible: false,
        })
    }
}

/// What is kept of its directory.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Outputs")]
pub(super) struct Outputs {
    /// Keep only this file, directory or glob; `.` means every new or changed file, which is the default (repeatable)
    #[arg(long = "output", value_name = "PATH")]
    pub(super) paths: Vec<String>,
    /// Keep no files except checkpoints and artifacts
    #[arg(long = "no-outputs", conflicts_with = "paths")]
    pub(super) disabled: bool,
    /// Maximum total size of the outputs (default 10GiB)
    #[arg(long = "output-limit", value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) max_bytes: Option<u64>,
    /// Delete all that it left so long after its end, checkpoints and artifacts too; code, log and metrics stay
    /// (default: keep it for good)
    #[arg(long = "keep-outputs", value_name = "TIME", value_parser = parse_duration)]
    pub(super) kept_for: Option<DurationMs>,
}

/// What the experiment asks of its node, or of each of its nodes.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "What it needs")]
pub(super) struct Needs {
    /// GPUs: a whole number, or a share of one such as 0.5
    #[arg(long, value_name = "NUMBER", value_parser = parse_gpus)]
    pub(super) gpus: Option<u64>,
    /// Memory of each GPU, such as 20GiB; without --gpus that share of one GPU
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) vram: Option<u64>,
    /// Main memory (default 1GiB)
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) memory: Option<u64>,
    /// Processor cores, such as 4 or 0.5 (default 1)
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    pub(super) cpus: Option<u64>,
    /// Disk for its directory and outputs
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) disk: Option<u64>,
    /// Accepted GPU models by whole words of their names: A100 accepts NVIDIA A100-SXM4-80GB
    #[arg(long = "gpu-model", value_name = "A|B", value_delimiter = '|')]
    pub(super) gpu_models: Vec<String>,
    /// A label that the node must carry; may be given several times
    #[arg(long = "constraint", value_name = "NAME=VALUE", value_parser = constraint)]
    pub(super) constraints: Vec<String>,
    /// A node that is taken before others if it fits; may be given several times
    #[arg(long = "prefer-node", value_name = "NODE")]
    pub(super) prefer_nodes: Vec<String>,
    /// Run the command once on each of so many nodes at the same time, all of them or none; each gets all of the above
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) nodes: Option<u32>,
    /// Run nothing else on its node meanwhile
    #[arg(long)]
    pub(super) exclusive: bool,
}

/// What it is let near on its machine.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Its machine")]
pub(super) struct Machine {
    /// A directory of the machine that it uses, with :ro only to read; only machines that allow it run it; may be given
    /// several times
    #[arg(long = "mount", value_name = "PATH[:ro]")]
    pub(super) mounts: Vec<HostMount>,
    /// Run the command in this image, by docker, podman or apptainer, whichever the machine has
    #[arg(long, value_name = "IMAGE")]
    pub(super) container: Option<String>,
}

fn metric_pattern(text: &str) -> Result<String, MetricPatternError> {
    text.parse::<MetricPattern>().map(|_valid| text.to_owned())
}

/// Reads `NAME=VALUE`, or takes the value of `NAME` from this process.
fn variable(text: &str) -> Result<(String, String), String> {
    if text.is_empty() || text.contains('=') {
        return pair(text);
    }
    match std::env::var(text) {
        Ok(value) => Ok((text.to_owned(), value)),
        Err(error) => Err(format!("{error}: export {text}, or write NAME=VALUE")),
    }
}

/// Reads `NAME=VALUE`.
pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("write NAME=VALUE".to_owned()),
    }
}

/// Checks `NAME=VALUE`.
fn constraint(text: &str) -> Result<String, String> {
    pair(text).map(|(name, value)| format!("{name}={value}"))
}

/// What is asked for; what is not said is left open.
fn resources(needs: &Needs) -> ResourcesView {
    ResourcesView {
        cpu_milli: needs.cpus,
        memory_bytes: needs.memory,
        gpu_milli: needs.gpus,
        vram_bytes: needs.vram,
        disk_bytes: needs.disk,
        gpu_models: needs.gpu_models.clone(),
        constraints: needs.constraints.clone(),
        nodes: needs.nodes,
        exclusive: needs.exclusive,
    }
}
