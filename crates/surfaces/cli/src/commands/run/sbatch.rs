//! `#SBATCH` directives in a submitted script. Options on the command line take precedence.

use std::path::Path;

use types::{DurationMs, parse_bytes, parse_cpus, parse_duration, parse_gpus};

use super::Arguments;
use crate::commands::options::Options;

const DIRECTIVE: &str = "#SBATCH";
const MAX_SCRIPT_BYTES: u64 = 1 << 20;
/// The script is the program, or follows an interpreter and its flags.
const LEADING_WORDS: usize = 3;

/// Applies the directives that muster has options for. Returns lines that say which were applied and which ignored.
pub(super) fn apply(arguments: &mut Arguments) -> Vec<String> {
    let directory = arguments.source.directory().unwrap_or(Path::new("."));
    let read = |word: &String| {
        let path = directory.join(word);
        // Most words are not scripts.
        let is_small = path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= MAX_SCRIPT_BYTES);
        is_small.then(|| formats::text::read(&path).ok())?
    };
    let Some(script) = arguments.command.iter().take(LEADING_WORDS).find_map(read) else {
        return Vec::new();
    };
    let (mut applied, mut ignored) = (Vec::new(), Vec::new());
    for (name, value) in directives(&script) {
        let written = format!("{name} {value}").trim_end().to_owned();
        match set(&mut arguments.options, &name, &value) {
            Some(()) => applied.push(written),
            None => ignored.push(written),
        }
    }
    let lists = [("applied", applied), ("ignored", ignored)].into_iter();
    let lists = lists.filter(|(_, list)| !list.is_empty());
    lists
        .map(|(verb, list)| format!("{DIRECTIVE} {verb}: {}", list.join(", ")))
        .collect()
}

/// Options and their values, up to the first command as sbatch reads them.
fn directives(script: &str) -> Vec<(String, String)> {
    let header = script
        .lines()
        .map(str::trim)
        .take_while(|line| line.is_empty() || line.starts_with('#'));
    let lines = header.filter_map(|line| line.strip_prefix(DIRECTIVE));
    let words =
        lines.flat_map(|line| shlex::split(line).unwrap_or_else(|| vec![line.trim().to_owned()]));
    let mut words = words.peekable();
    let mut found = Vec::new();
    while let Some(word) = words.next() {
        let (name, value) = match word.starts_with("--") {
            true => word.split_once('=').unwrap_or((&word, "")),
            false => word.split_at_checked(2).unwrap_or((&word, "")),
        };
        let separate = words.next_if(|next| value.is_empty() && !next.starts_with('-'));
        found.push((
            name.to_owned(),
            separate.unwrap_or_else(|| value.to_owned()),
        ));
    }
    found
}

/// `None` if the directive has no equivalent, cannot be read, or is overridden.
fn set(options: &mut Options, name: &str, value: &str) -> Option<()> {
    fn fill<T>(option: &mut Option<T>, value: Option<T>) -> Option<()> {
        *option = Some(value.filter(|_| option.is_none())?);
        Some(())
    }
    let needs = &mut options.needs;
    let gpu_count = |text: &str| parse_gpus(text.rsplit(':').next()?).ok();
    match name {
        "--job-name" | "-J" => fill(
            &mut options.name,
            Some(value.to_owned()).filter(|name| !name.is_empty()),
        ),
        "--time" | "-t" => fill(&mut options.time, time_limit(value)),
        "--cpus-per-task" | "-c" => fill(&mut needs.cpus, parse_cpus(value).ok()),
        "--mem" => {
            let unit = if value.ends_with(|c: char| c.is_ascii_digit()) {
                "M"
            } else {
                ""
            };
            let bytes = parse_bytes(&format!("{}{unit}", value.trim_end_matches(['B', 'b'])));
            fill(&mut needs.memory, bytes.ok().filter(|bytes| *bytes > 0))
        }
        "--gres" if value == "gpu" => fill(&mut needs.gpus, gpu_count("1")),
        "--gres" => fill(
            &mut needs.gpus,
            gpu_count(
                value
                    .strip_prefix("gpu:")
                    .filter(|rest| !rest.contains(','))?,
            ),
        ),
        "--gpus" | "-G" | "--gpus-per-node" => fill(&mut needs.gpus, gpu_count(value)),
        "--exclusive" => {
            needs.exclusive = true;
            Some(())
        }
        // With more, Slurm runs the script once and `srun` starts the rest.
        "--nodes" | "-N" | "--ntasks" | "-n" | "--ntasks-per-node" => (value == "1").then_some(()),
        _ => None,
    }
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
