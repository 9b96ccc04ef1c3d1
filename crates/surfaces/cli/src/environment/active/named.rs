//! The environments in the checkout that a command or its script names.
//!
//! Only running the script would show which of its lines run, so a choice that depends on that gets a warning.

use std::collections::BTreeSet;
use std::path::Path;

use super::{Active, is_environment, shells_python};
use crate::environment::requirements::joined;
use crate::environment::shell::{before_bin, shell_code, shell_words, starts_of};

/// Leaves out the lines that only print a text, such as a hint to activate an environment.
fn without_messages(code: &str) -> String {
    let is_message = |line: &&str| {
        let unquoted = String::from_iter(line.split(['"', '\'']).step_by(2)).replace(">&2", "");
        let program = line.trim_start().trim_start_matches('@').split(' ').next();
        matches!(program, Some("echo" | "printf"))
            && !unquoted.contains([';', '&', '|', '>'])
            && !line.contains("$(")
            && !line.contains('`')
    };
    Vec::from_iter(code.lines().filter(|line| !is_message(line))).join("\n")
}

/// Where an absolute path leads from the root. The environment itself may be a link to another place.
fn below(root: &Path, path: &Path) -> Option<String> {
    let parent = path.parent().filter(|_| path.is_absolute())?;
    let real = parent.canonicalize().ok()?.join(path.file_name()?);
    let inside = real.strip_prefix(root).or_else(|_| path.strip_prefix(root));
    joined("", inside.ok()?.to_str()?).ok()
}

/// The paths from the root of the environments in the checkout that shell code names, in their order.
pub(super) fn named_environments(code: &str, root: &Path, working_directory: &str) -> Vec<String> {
    let code = &without_messages(code);
    // As in `[ -z "$VIRTUAL_ENV" ] && source .venv/bin/activate`.
    let before = code
        .split("/bin/activate")
        .next()
        .filter(|before| before.len() < code.len());
    let is_tested =
        |test: &&str| before.is_some_and(|before| before.replace(['{', '"'], "").contains(*test));
    if std::env::var_os("VIRTUAL_ENV").is_some()
        && ["-z $VIRTUAL_ENV", "-n $VIRTUAL_ENV"].iter().any(is_tested)
    {
        return Vec::new();
    }

    let words = Vec::from_iter(shell_words(code));
    let starts = starts_of(code, working_directory);

    // A variable may hold the directory alone, as in `VENV=.venv` and `$VENV/bin/python`.
    let bare = words.iter().filter(|_| code.contains("/bin"));
    let bare = bare.map(|word| word.trim_start_matches('-').trim_end_matches('}'));
    let written = words.iter().copied().filter_map(before_bin).chain(bare);
    let paths = written.filter_map(|written| {
        let inside = below(root, Path::new(written));
        // A script may put a variable for its own directory first.
        let relative = written
            .rsplit_once(['$', '}'])
            .map_or(written, |(_, rest)| {
                rest.split_once('/').map_or(rest, |(_, rest)| rest)
            });
        let relative = starts
            .iter()
            .flat_map(|start| joined(start, relative.trim_start_matches(['/', '@'])));
        let mut paths = inside.into_iter().chain(relative);
        paths.find(|path| !path.is_empty() && is_environment(&root.join(path)))
    });
    let mut seen = BTreeSet::new();
    Vec::from_iter(paths.filter(|path| seen.insert(path.clone())))
}

/// Whether the first line that names `link` is outside every condition, function, subshell and here-document.
fn is_certain(code: &str, link: &str) -> bool {
    let name = link.rsplit('/').next().unwrap_or(link);
    let code = without_messages(code);
    let mut open_blocks = 0_usize;
    for line in code.lines() {
        let mut starts = line.match_indices(name).map(|(at, _)| &line[..at]);
        let before = starts.find(|before| !before.ends_with(char::is_alphanumeric));
        for word in shell_words(before.unwrap_or(line)) {
            match word {
                "if" | "case" | "while" | "until" | "{" => open_blocks += 1,
                "fi" | "esac" | "done" | "}" => open_blocks = open_blocks.saturating_sub(1),
                _ => open_blocks += usize::from(word.starts_with("<<")),
            }
        }
        if let Some(before) = before {
            let mut conditions = before.rsplit("&&").skip(1);
            let follows_test = conditions.any(|part| !shell_words(part).any(|word| word == "cd"));
            let is_guarded = follows_test || before.contains("||") || before.contains(":-");
            return open_blocks == 0 && !is_guarded && !before.trim_start().starts_with('(');
        }
    }
    false
}

/// For a command that may use another environment here than the one that its job gets.
pub(crate) fn uncertain_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
    active: &Active,
) -> Option<String> {
    let link = active.link.as_ref()?;
    let code = shell_code(&root.join(working_directory), command);
    if let Some(other) = named_environments(&code, root, working_directory).get(1) {
        return Some(format!(
            "the job uses {link}, but the command also names {other}, which the job does not get; name only the one that it needs"
        ));
    }

    let shells = Active::of(shells_python()?, root, false)?.python;
    let prefix = shells.ancestors().nth(2)?;
    let is_same = prefix.canonicalize().ok() == root.join(link).canonicalize().ok();
    (!is_same && !is_certain(&code, link)).then(|| {
        format!(
            "the job uses {link}, although {} is active and the line that names {link} may not run; if it does not, remove it",
            prefix.display()
        )
    })
}
