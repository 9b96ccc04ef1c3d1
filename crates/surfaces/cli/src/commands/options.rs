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
    /// Name of the experiment (default: derived from the command)
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Queue to submit to (default: `default`)
    #[arg(long, help_heading = "Scheduling")]
    pub(super) queue: Option<String>,
    /// Higher priorities start first; 100 and above (administrators only) preempt lower ones
    #[arg(long, allow_negative_numbers = true, help_heading = "Scheduling")]
    pub(super) priority: Option<i32>,
    /// Time limit, such as 90m or 2:00:00. A job with a limit can be backfilled (default: none)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits and retries")]
    pub(super) time: Option<DurationMs>,
    /// Stop after this long without output, CPU, GPU or disk use (default: only warn)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits and retries")]
    pub(super) idle_limit: Option<DurationMs>,
    /// Retries after the command fails (default 0)
    #[arg(long, value_name = "NUMBER", help_heading = "Limits and retries")]
    pub(super) retries: Option<u32>,
    /// Retries after its node is lost (default 3)
    #[arg(long, value_name = "NUMBER", help_heading = "Limits and retries")]
    pub(super) retries_node_lost: Option<u32>,
    /// How long the job continues while its node cannot reach the cluster (default: automatic)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits and retries")]
    pub(super) lease: Option<DurationMs>,
    /// Set an environment variable; without a value, pass your shell's (repeatable)
    #[arg(long = "env", value_name = "NAME[=VALUE]", value_parser = variable, help_heading = "Inputs")]
    pub(super) variables: Vec<(String, String)>,
    /// Pass a secret to the job and its package build, as a variable (repeatable)
    #[arg(long = "secret", value_name = "[VARIABLE=]NAME", value_parser = secret_request, help_heading = "Inputs")]
    pub(super) secrets: Vec<SecretRequest>,
    /// Set a parameter. It replaces {NAME} in the command, --env, --output and --checkpoint, or in a clone the argument of that name, and is passed as
    /// `MUSTER_PARAM_NAME` (repeatable)
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = pair, help_heading = "Inputs")]
    pub(super) parameters: Vec<(String, String)>,
    /// Read parameters from a JSON, TOML or YAML file. Nested keys are joined with dots; --param overrides them
    #[arg(long, value_name = "FILE", help_heading = "Inputs")]
    pub(super) params: Option<PathBuf>,
    /// The file or directory where the job saves checkpoints. A later attempt resumes from the last complete one
    #[arg(long = "checkpoint", value_name = "PATH", help_heading = "Checkpoints")]
    pub(super) checkpoint_directory: Option<String>,
    /// Request a checkpoint before a move: with USR1, USR2, HUP or INT, or by creating the file `MUSTER_CHECKPOINT_REQUEST`
    #[arg(long, value_name = "SIGNAL|file", help_heading = "Checkpoints")]
    pub(super) checkpoint_on: Option<CheckpointRequest>,
    /// Time between the stop request and SIGKILL (default 10s)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits and retries")]
    pub(super) grace: Option<DurationMs>,
    /// What to do when the job exceeds its share of a GPU's memory (default: warn, unless the node is stricter)
    #[arg(long, value_name = "warn|stop", help_heading = "Limits and retries")]
    pub(super) vram_overuse: Option<String>,
    /// Stop when a metric meets a rule, such as 'loss > 2 after step 1000' or 'loss is nan'
    #[arg(long, value_name = "RULE", help_heading = "Metrics")]
    pub(super) stop_when: Option<StopRule>,
    /// Read metrics from console lines. Named groups are metrics, and `step` is their step, as in
    /// `'iter (?<step>\d+): loss (?<loss>[\d.]+)'` (repeatable)
    #[arg(long = "metric-pattern", value_name = "REGEX", value_parser = metric_pattern, help_heading = "Metrics")]
    pub(super) metric_patterns: Vec<String>,
    /// Start when this experiment or sweep has succeeded. Its outputs are read-only at `MUSTER_AFTER_DIR`, and at PATH if
    /// given (repeatable)
    #[arg(long, value_name = "ID[:PATH]", help_heading = "Scheduling")]
    pub(super) after: Vec<String>,
    /// Stop the experiment when its cost reaches this amount
    #[arg(long, value_name = "DOLLARS", value_parser = types::parse_dollars, help_heading = "Limits and retries")]
    pub(super) max_cost: Option<u64>,
    /// Provide a data set, read-only, at `MUSTER_DATA_NAME` and at PATH if given (repeatable)
    #[arg(long, value_name = "NAME[@VERSION][:PATH]", value_parser = data_request, help_heading = "Inputs")]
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
    /// Delete outputs, checkpoints and artifacts this long after the end (default: never)
    #[arg(long = "keep-outputs", value_name = "TIME", value_parser = parse_duration)]
    pub(super) kept_for: Option<DurationMs>,
}

/// What the experiment asks of its node, or of each of its nodes.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Resources")]
pub(super) struct Needs {
    /// Number of GPUs, or a share of one such as 0.5
    #[arg(long, value_name = "NUMBER", value_parser = parse_gpus)]
    pub(super) gpus: Option<u64>,
    /// Memory per GPU, such as 20GiB; without --gpus, a share of one GPU
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) vram: Option<u64>,
    /// RAM (default 1GiB)
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) memory: Option<u64>,
    /// CPU cores, such as 4 or 0.5 (default 1)
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    pub(super) cpus: Option<u64>,
    /// Disk space for the working directory and outputs
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) disk: Option<u64>,
    /// Allowed GPU models, matched by whole words: A100 matches NVIDIA A100-SXM4-80GB
    #[arg(long = "gpu-model", value_name = "A|B", value_delimiter = '|')]
    pub(super) gpu_models: Vec<String>,
    /// Require a node label (repeatable)
    #[arg(long = "constraint", value_name = "NAME=VALUE", value_parser = constraint)]
    pub(super) constraints: Vec<String>,
    /// Prefer this node if the job fits on it (repeatable)
    #[arg(long = "prefer-node", value_name = "NODE")]
    pub(super) prefer_nodes: Vec<String>,
    /// Run the command on this many nodes at once, each with the resources above
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) nodes: Option<u32>,
    /// Do not share the node with other jobs
    #[arg(long)]
    pub(super) exclusive: bool,
}

/// What it is let near on its machine.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Sandbox")]
pub(super) struct Machine {
    /// Use a directory of the node, at TARGET in a container, read-only with :ro. Only nodes that allow it run the job (repeatable)
    #[arg(long = "mount", value_name = "PATH[:TARGET][:ro]")]
    pub(super) mounts: Vec<HostMount>,
    /// Run in this image, with the node's docker, podman or apptainer
    #[arg(long, value_name = "IMAGE")]
    pub(super) container: Option<String>,
}

pub(super) fn metric_pattern(text: &str) -> Result<String, MetricPatternError> {
    text.parse::<MetricPattern>().map(|_valid| text.to_owned())
}

/// Reads `NAME=VALUE`, or takes the value of `NAME` from this process.
pub(super) fn variable(text: &str) -> Result<(String, String), String> {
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
