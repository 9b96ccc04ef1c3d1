//! What a Slurm batch script expects to find: its variables, and `srun` for one task.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::os::login_shell;
use crate::workspace::start::StartAttempt;

/// The command line sets this variable for a script with `#SBATCH` lines.
const SWITCH: &str = "MUSTER_SLURM";
const DIRECTORY: &str = ".muster-slurm";
const SRUN: &str = include_str!("srun.sh");
const SCONTROL: &str = r#"#!/bin/sh
case "$1 $2 ${3:-localhost}" in
"show hostname"*" localhost") echo localhost ;;
*) echo "scontrol: muster supports only 'show hostnames' for the job's own node list" >&2; exit 1 ;;
esac
"#;

fn is_batch_script(start: &StartAttempt) -> bool {
    start
        .wanted
        .spec
        .variables
        .iter()
        .any(|(name, value)| name == SWITCH && value == "1")
}

/// Writes the programs into the job's temporary directory.
pub(super) fn lay_out(start: &StartAttempt, temporary: &Path) -> io::Result<()> {
    if !is_batch_script(start) {
        return Ok(());
    }
    let directory = temporary.join(DIRECTORY);
    std::fs::create_dir(&directory)?;
    for (name, script) in [("srun", SRUN), ("scontrol", SCONTROL)] {
        std::fs::write(directory.join(name), script)?;
        std::fs::set_permissions(directory.join(name), std::fs::Permissions::from_mode(0o755))?;
    }
    login_shell::lay_out(temporary)
}

/// The tasks of an array share one name, to which a sweep has added their numbers.
fn job_name(spec: &types::ExperimentSpec) -> &str {
    let is_task = spec
        .variables
        .iter()
        .any(|(name, _)| name == "SLURM_ARRAY_TASK_COUNT");
    let numbered = spec
        .name
        .rsplit_once('.')
        .filter(|(_, number)| is_task && number.parse::<u32>().is_ok());
    numbered.map_or(&spec.name, |(name, _)| name)
}

/// Adds Slurm's variables, except those that the job sets itself. It starts in `directory`.
pub(super) fn add_to(
    variables: &mut Vec<(String, String)>,
    start: &StartAttempt,
    temporary: &Path,
    directory: &Path,
) {
    if !is_batch_script(start) {
        return;
    }
    let (wanted, spec) = (&start.wanted, &start.wanted.spec);
    let (id, cpus) = (
        // Scripts use it as a seed, which must fit into 31 bits.
        (wanted.token.experiment.bits() % (1 << 31)).to_string(),
        wanted
            .resources
            .cpu_milli
            .div_ceil(1_000)
            .max(1)
            .to_string(),
    );
    let (gpus, memory) = (
        wanted.resources.gpus.len(),
        (spec.resources.memory_bytes >> 20).to_string(),
    );
    let (queue, restarts, count) = (
        spec.queue.to_string(),
        (wanted.token.attempt - 1).to_string(),
        gpus.to_string(),
    );
    // Scripts copy it to that variable.
    let devices = variables
        .iter()
        .rfind(|(name, _)| name == "CUDA_VISIBLE_DEVICES");
    let devices = devices.map(|(_, value)| value.clone()).unwrap_or_default();
    let directory = directory.to_string_lossy();
    let user = wanted.submitted_by.split('@').next().unwrap_or_default();
    let all: [(&str, &str); 15] = [
        ("JOB_USER", user),
        ("JOB_ID JOBID", &id),
        ("JOB_NAME", job_name(spec)),
        ("SUBMIT_DIR", directory.trim_end_matches('/')),
        ("TMPDIR", &temporary.to_string_lossy()),
        ("JOB_PARTITION", &queue),
        ("CLUSTER_NAME", "muster"),
        ("CPUS_PER_TASK CPUS_ON_NODE JOB_CPUS_PER_NODE", &cpus),
        ("MEM_PER_NODE", &memory),
        (if gpus > 0 { "GPUS GPUS_ON_NODE" } else { "" }, &count),
        (if gpus > 0 { "JOB_GPUS" } else { "" }, &devices),
        ("JOB_NODELIST NODELIST SUBMIT_HOST", "localhost"),
        ("JOB_NUM_NODES NNODES TASKS_PER_NODE", "1"),
        ("PROCID LOCALID NODEID GTIDS", "0"),
        (
            if wanted.token.attempt > 1 {
                "RESTART_COUNT"
            } else {
                ""
            },
            &restarts,
        ),
    ];
    for (names, value) in all {
        let names = names.split_whitespace().map(|name| format!("SLURM_{name}"));
        variables.splice(..0, names.map(|name| (name, value.to_owned())));
    }
    variables.insert(0, ("SLURMD_NODENAME".to_owned(), "localhost".to_owned()));
    // They come first, so that a node's real `srun` starts nothing on its Slurm cluster.
    login_shell::prepend(variables, temporary, &temporary.join(DIRECTORY));
}
