//! `#SBATCH` directives in a submitted script. Options on the command line take precedence.

mod script;

use std::path::Path;

use types::{DurationMs, parse_bytes, parse_cpus, parse_duration, parse_gpus};

use self::script::{directives, late_note, script_of, shebang_note};
use super::Arguments;
use crate::commands::options::Options;

const DIRECTIVE: &str = "#SBATCH";
/// The options that decide how many tasks `srun` starts.
const TASKS: [&str; 3] = ["--ntasks", "--ntasks-per-node", "--nodes"];
/// The parameter that holds the index in a job array.
const ARRAY_TASK: &str = "array_task";

const SBATCH_NOTE: &str = "this job runs `sbatch`, which needs Slurm on its node; `muster run -- bash job.sh` runs the script itself, with its #SBATCH lines";

/// Applies the directives that muster has options for. Returns lines that say which were applied and which ignored.
pub(super) fn apply(arguments: &mut Arguments) -> Vec<String> {
    if arguments
        .command
        .first()
        .is_some_and(|program| program == "sbatch")
    {
        return vec![SBATCH_NOTE.to_owned()];
    }
    let directory = arguments.source.directory().unwrap_or(Path::new("."));
    let Some((script, has_shell)) = script_of(&arguments.command, directory) else {
        return Vec::new();
    };
    let (mut applied, mut ignored) = (Vec::new(), Vec::new());
    let directives = directives(&script);
    // Of a repeated option the last counts, and `set` keeps the first value that it gets.
    let is_overridden = |at: usize| {
        directives[at + 1..]
            .iter()
            .any(|(other, _)| long_name(other) == long_name(&directives[at].0))
    };
    let (earlier, last): (Vec<_>, Vec<_>) =
        (0..directives.len()).partition(|at| is_overridden(*at));
    ignored.extend(earlier.into_iter().map(|at| {
        let (name, value) = &directives[at];
        format!("{name} {value} (a later line replaces it)")
    }));
    let mut directives = Vec::from_iter(last.into_iter().map(|at| directives[at].clone()));
    // These multiply what others set.
    directives.sort_by_key(|(name, _)| {
        ["--cpus-per-gpu", "--mem-per-cpu", "--mem-per-gpu"]
            .iter()
            .position(|late| late == name)
    });
    for (name, value) in &directives {
        let written = format!("{name} {value}").trim_end().to_owned();
        let had_model = !arguments.options.needs.gpu_models.is_empty();
        let result = match name.as_str() {
            "--array" | "-a" => set_array(arguments, value),
            _ => set(&mut arguments.options, name, value),
        };
        if result.is_none() {
            ignored.push(written + consequence(name));
            continue;
        }
        let translation = gpu_options(&arguments.options, value).filter(|_| !had_model);
        applied.push(written + &translation.unwrap_or_default());
        ignored.extend(ignored_parts(long_name(name), value));
    }
    if directives.is_empty() {
        return Vec::from_iter(late_note(&script));
    }
    add_task_variables(&mut arguments.options, &directives);
    let exported = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    ignored.extend(
        exported
            .filter(|name| name.starts_with("SBATCH_"))
            .map(|name| format!("your shell's {name}")),
    );
    let lists = [("applied", applied), ("ignored", ignored)].into_iter();
    let lists = lists.filter(|(_, list)| !list.is_empty());
    lists
        .map(|(verb, list)| format!("{DIRECTIVE} {verb}: {}", list.join(", ")))
        .chain(late_note(&script))
        .chain(shebang_note(&script).filter(|_| has_shell))
        .collect()
}

/// For the ignored directives that change what the script computes or finds.
fn consequence(name: &str) -> &'static str {
    match name {
        _ if TASKS.contains(&long_name(name)) => {
            " (srun runs only task 0; split work with --array)"
        }
        "--chdir" | "-D" => " (the script starts in your current directory; add a `cd` to it)",
        "--output" | "-o" | "--error" | "-e" => " (no such file is written; see `muster logs`)",
        "--dependency" | "-d" => " (the job does not wait; use `muster run --after`)",
        _ => "",
    }
}

/// The `:a100:2` of the resource `gpu:a100:2`. Sites also define resources such as `gpumem`.
fn gpu_request(resource: &str) -> Option<&str> {
    (resource.strip_prefix("gpu")).filter(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// What has no effect in a directive that was applied.
fn ignored_parts(name: &str, value: &str) -> Vec<String> {
    match name {
        "--array" => Vec::from_iter(
            value
                .split_once('%')
                .map(|(_, limit)| format!("the limit %{limit}")),
        ),
        "--gres" => {
            let others = value.split(',').filter(|item| gpu_request(item).is_none());
            Vec::from_iter(others.map(|item| format!("the resource {item}")))
        }
        "--export" => {
            let bare = value
                .split(',')
                .filter(|item| *item != "ALL" && !item.contains('='));
            Vec::from_iter(bare.map(|name| match name.starts_with(char::is_numeric) {
                true => format!(
                    "{name} after a comma, which ends a value (give the variable with `--env`)"
                ),
                false => format!("the variable {name} (add `--env {name}`)"),
            }))
        }
        _ => Vec::new(),
    }
}

/// What became of a site's name for a GPU, unless it is unchanged.
fn gpu_options(options: &Options, value: &str) -> Option<String> {
    let model = options.needs.gpu_models.first()?;
    let vram = options
        .needs
        .vram
        .map(|bytes| format!(" --vram {}GiB", bytes >> 30));
    let is_changed = value
        .split(':')
        .all(|part| !part.eq_ignore_ascii_case(model));
    is_changed.then(|| format!(" (as --gpu-model {model}{})", vram.unwrap_or_default()))
}

/// A warning if the new command of a clone is a batch script here.
pub(in crate::commands) fn warning_for_clone(command: &[String]) -> Option<String> {
    let (script, _) = script_of(command, Path::new("."))?;
    (!directives(&script).is_empty()).then(|| {
        format!("a clone keeps the original's options and does not apply {DIRECTIVE} lines; `muster run` does")
    })
}

/// `SLURM_MEM_PER_CPU` for `--mem-per-cpu`.
fn variable_of(option: &str) -> String {
    format!("SLURM{}", option[1..].replace('-', "_").to_uppercase())
}

fn add_task_variables(options: &mut Options, directives: &[(String, String)]) {
    let [total, per_node, nodes] = TASKS.map(|option| {
        let (_, value) = (directives.iter()).find(|(name, _)| long_name(name) == option)?;
        // A range of nodes counts as its minimum.
        value.split('-').next()?.parse::<u64>().ok()
    });
    let nodes = nodes.filter(|count| *count > 1);
    let of_nodes = per_node.map(|count| count.saturating_mul(nodes.unwrap_or(1)));
    let tasks = total.or(of_nodes).or(nodes);
    // Given a count, Lightning expects that many processes from `srun`, and starts none for further GPUs.
    let has_one_task = tasks.map_or(options.needs.gpus.unwrap_or(0) <= 1_000, |count| count == 1);
    add_variable(options, "MUSTER_SLURM", "1");
    if let Some(count) = tasks.filter(|_| !has_one_task) {
        add_variable(options, "MUSTER_SLURM_TASKS", &count.to_string());
    }
    // Scripts build paths and options from these.
    for (name, value) in directives {
        match name.as_str() {
            "--gpus-per-node" | "--gpus-per-task" | "--cpus-per-gpu" => {
                add_variable(options, &variable_of(name), value);
            }
            "--mem-per-cpu" | "--mem-per-gpu" => {
                let mebibytes = memory(value).unwrap_or(0) >> 20;
                add_variable(options, &variable_of(name), &mebibytes.to_string());
            }
            "--account" | "-A" => add_variable(options, "SLURM_JOB_ACCOUNT", value),
            "--qos" | "-q" => add_variable(options, "SLURM_JOB_QOS", value),
            _ => {}
        }
    }
    for name in ["SLURM_NTASKS", "SLURM_NPROCS", "SLURM_NTASKS_PER_NODE"]
        .into_iter()
        .filter(|_| has_one_task)
    {
        add_variable(options, name, "1");
    }
}

fn long_name(name: &str) -> &str {
    match name {
        "-J" => "--job-name",
        "-t" => "--time",
        "-c" => "--cpus-per-task",
        "-a" => "--array",
        "-G" => "--gpus",
        "-n" => "--ntasks",
        "-N" => "--nodes",
        other => other,
    }
}

/// `None` if the directive has no equivalent, cannot be read, or is overridden.
fn set(options: &mut Options, name: &str, value: &str) -> Option<()> {
    fn fill<T>(option: &mut Option<T>, value: Option<T>) -> Option<()> {
        *option = Some(value.filter(|_| option.is_none())?);
        Some(())
    }
    let needs = &mut options.needs;
    match name {
        "--job-name" | "-J" => fill(
            &mut options.name,
            Some(value.to_owned()).filter(|name| !name.is_empty()),
        ),
        "--time" | "-t" => fill(&mut options.time, time_limit(value)),
        "--cpus-per-task" | "-c" => fill(&mut needs.cpus, parse_cpus(value).ok()),
        "--cpus-per-gpu" => fill(
            &mut needs.cpus,
            parse_cpus(value)
                .ok()?
                .checked_mul(needs.gpus?.div_ceil(1_000)),
        ),
        "--mem" => fill(&mut needs.memory, memory(value)),
        "--mem-per-cpu" => fill(
            &mut needs.memory,
            memory(value)?.checked_mul(needs.cpus.unwrap_or(1_000).div_ceil(1_000)),
        ),
        "--mem-per-gpu" => fill(
            &mut needs.memory,
            memory(value)?.checked_mul(needs.gpus?.div_ceil(1_000)),
        ),
        "--gres" | "--gpus" | "-G" | "--gpus-per-node" | "--gpus-per-task" => {
            let request = if name == "--gres" {
                let mut gpus = value.split(',').filter_map(gpu_request);
                gpus.next().filter(|_| gpus.next().is_none())?
            } else {
                value
            };
            let mut parts: Vec<_> = request.split(':').filter(|part| !part.is_empty()).collect();
            let count = parts
                .pop_if(|last| {
                    last.bytes().all(|byte| byte.is_ascii_digit()) || last.starts_with("0.")
                })
                .unwrap_or("1");
            fill(
                &mut needs.gpus,
                parse_gpus(count)
                    .ok()
                    .filter(|_| !request.contains(',') && parts.len() < 2),
            )?;
            if needs.gpu_models.is_empty() {
                needs
                    .gpu_models
                    .extend(parts.first().map(|name| gpu_model(name)));
                needs.vram = needs.vram.or_else(|| gpu_memory(parts.first()?));
            }
            Some(())
        }
        "--export" => {
            value.find('=')?;
            for (name, value) in value.split(',').filter_map(|item| item.split_once('=')) {
                add_variable(options, name, value);
            }
            Some(())
        }
        "--exclusive" => {
            needs.exclusive = true;
            Some(())
        }
        // With more, Slurm runs the script once and `srun` starts the rest.
        "--nodes" | "-N" | "--ntasks" | "-n" | "--ntasks-per-node" => (value == "1").then_some(()),
        _ => None,
    }
}

fn add_variable(options: &mut Options, name: &str, value: &str) {
    if options.variables.iter().all(|(known, _)| known != name) {
        options.variables.push((name.to_owned(), value.to_owned()));
    }
}

/// Turns `0-15`, `1,3,5-7` or `0-15:4` into a dimension of the sweep, unless the user chose the tasks.
fn set_array(arguments: &mut Arguments, value: &str) -> Option<()> {
    let mut indexes = Vec::new();
    for part in value.split('%').next()?.split(',') {
        let (range, step) = part.split_once(':').unwrap_or((part, "1"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let [first, last, step] = [first, last, step].map(|number| number.parse::<usize>().ok());
        indexes.extend(
            (first?..=last?)
                .step_by(step.filter(|step| *step > 0)?)
                .take(1 << 16),
        );
    }
    indexes.sort_unstable();
    indexes.dedup();
    let (min, max) = (indexes.first()?, indexes.last()?);
    let has_task = arguments
        .options
        .variables
        .iter()
        .any(|(name, _)| name == "SLURM_ARRAY_TASK_ID");
    let sweep = arguments.sweep.sweep.clone().unwrap_or_default();
    let is_chosen = arguments
        .options
        .parameters
        .iter()
        .any(|(name, _)| name == ARRAY_TASK)
        || sweep
            .split_whitespace()
            .any(|word| word.split('=').next() == Some(ARRAY_TASK));
    // Random search would run only some tasks of each sample.
    if has_task
        || arguments.tty
        || arguments.sweep.samples.is_some() && !sweep.is_empty() && !is_chosen
    {
        return None;
    }
    let values = match max - min + 1 == indexes.len() && indexes.len() > 1 {
        true => format!("int:{min}..{max}"),
        false => Vec::from_iter(indexes.iter().map(usize::to_string)).join(","),
    };
    if !is_chosen {
        arguments.sweep.sweep = Some(
            format!("{sweep} {ARRAY_TASK}={values}")
                .trim_start()
                .to_owned(),
        );
    }
    let stride = indexes.get(1).map(|second| second - min);
    let is_even = |gap: &usize| indexes.windows(2).all(|pair| pair[1] - pair[0] == *gap);
    let stride = stride.filter(is_even).unwrap_or(1);
    let (id, ..) = uuid::Uuid::new_v4().as_fields();
    for (name, value) in [
        ("TASK_ID", format!("{{{ARRAY_TASK}}}")),
        ("TASK_COUNT", indexes.len().to_string()),
        ("TASK_MIN", min.to_string()),
        ("TASK_MAX", max.to_string()),
        ("TASK_STEP", stride.to_string()),
        ("JOB_ID", (id >> 1).to_string()),
    ] {
        add_variable(
            &mut arguments.options,
            &format!("SLURM_ARRAY_{name}"),
            &value,
        );
    }
    Some(())
}

/// In MiB unless it has a unit.
fn memory(text: &str) -> Option<u64> {
    let unit = if text.ends_with(|c: char| c.is_ascii_digit()) {
        "M"
    } else {
        ""
    };
    parse_bytes(&format!("{}{unit}", text.trim_end_matches(['B', 'b'])))
        .ok()
        .filter(|bytes| *bytes > 0)
}

/// The word of NVIDIA's name in a site's own, such as `a100` in `nvidia_a100_80gb` and `3090` in `rtx3090`.
fn gpu_model(name: &str) -> String {
    let mut words = name.split(['_', '-']);
    let word = words
        .find(|word| word.contains(|letter: char| letter.is_ascii_digit()))
        .unwrap_or(name)
        .to_ascii_lowercase();
    let word = word.trim_start_matches("rtx").trim_start_matches("gtx");
    word.trim_suffix("ti").to_owned()
}

/// Nine tenths of the size in a name such as `a100_80gb` or `v100-32`, because the driver reserves some of it.
fn gpu_memory(name: &str) -> Option<u64> {
    let words = name.split(['_', '-', '.']).skip(1);
    let mut sizes =
        words.flat_map(|word| word.trim_end_matches(['g', 'G', 'b', 'B']).parse::<u64>());
    // Smaller numbers count MIG slices, and larger ones are models.
    sizes
        .find(|size| (8..=400).contains(size))
        .map(|size| (size * 9 / 10) << 30)
}

/// `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S`.
fn time_limit(text: &str) -> Option<DurationMs> {
    let full = match (text.contains('-'), text.matches(':').count()) {
        (false, 0) => format!("0:{text}:0"),
        (false, 1) => format!("0:{text}"),
        (true, 0) => format!("{text}:0:0"),
        (true, 1) => format!("{text}:0"),
        _ => text.to_owned(),
    };
    parse_duration(&full).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sites_name_for_a_gpu_becomes_a_word_of_nvidias() {
        let names = [
            "a100",
            "nvidia_a100_80gb",
            "rtx3090",
            "tesla_v100",
            "gtx1080ti",
            "titan",
        ];
        assert_eq!(
            names.map(gpu_model),
            ["a100", "a100", "3090", "v100", "1080", "titan"]
        );
    }

    #[test]
    fn time_limits_are_read_as_slurm_reads_them() {
        for (text, seconds) in [
            ("90", 5_400),
            ("1:30", 90),
            ("1:30:00", 5_400),
            ("1-2", 93_600),
            ("0-1:30", 5_400),
        ] {
            assert_eq!(
                time_limit(text),
                Some(DurationMs::from_secs(seconds)),
                "{text}"
            );
        }
    }
}
