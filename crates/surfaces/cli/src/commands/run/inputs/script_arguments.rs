//! Finds a shell script that is given arguments and ignores or overrides them, so that its recorded parameters have no effect.

use std::path::Path;

use super::source::source_of;
use super::{Scan, normalized};

const SHELLS: [&str; 4] = ["sh", "bash", "dash", "zsh"];
/// Sourced files that set up an environment. Any other may read the script's arguments.
const SETUP_FILES: [&str; 4] = ["activate", "conda.sh", "bashrc", "profile"];

fn may_read_arguments(script: &str) -> bool {
    let mut lines = script
        .lines()
        .map(str::trim_start)
        .filter(|line| !line.starts_with('#'));
    lines.any(|line| {
        let mut expansions = line.split('$').skip(1).map(|rest| rest.trim_prefix('{'));
        let words = Vec::from_iter(line.split([' ', '\t', ';']).filter(|word| !word.is_empty()));
        let sources = line.starts_with(". ")
            || line.contains("; . ")
            || line.contains("&& . ")
            || words.contains(&"source");
        expansions
            .any(|rest| rest.starts_with(|first| matches!(first, '1'..='9' | '@' | '*' | '!')))
            || ["getopts", "BASH_ARGV", "argv", "MUSTER_PARAM"]
                .iter()
                .any(|sign| line.contains(sign))
            || matches!(words[..], ["for", _] | ["for", _, "do", ..])
            || sources && !SETUP_FILES.iter().any(|name| line.contains(name))
    })
}

/// The first name in `arguments` that the script sets again after passing them on, as in `train.py "$@" --seed 0`.
fn overridden<'a>(script: &str, arguments: &'a [String]) -> Option<&'a str> {
    fn name_of(word: &str) -> Option<&str> {
        let name = word.split_once('=').map(|(name, _)| name);
        name.or(word.starts_with("--").then_some(word))
            .filter(|name| name.contains(char::is_alphabetic))
    }
    let script = script.replace("\\\n", " ");
    let lines = script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let rests = lines.filter_map(|line| line.split_once("$@").or(line.split_once("${@")));
    let words = rests.flat_map(|(_, rest)| {
        let own = rest.split(['|', ';', '&', '#']).next();
        own.unwrap_or_default().split_whitespace()
    });
    let later = Vec::from_iter(words.filter_map(name_of));
    let mut given = arguments.iter().filter_map(|word| name_of(word));
    given.find(|name| later.contains(name))
}

impl Scan<'_> {
    pub(super) fn unread_arguments_warning(&self, command: &[String]) -> Option<String> {
        let is_shell = |word: &str| {
            Path::new(word)
                .file_name()
                .is_some_and(|name| SHELLS.iter().any(|shell| name == *shell))
        };
        let has_shell = is_shell(command.first()?);
        let [script, arguments @ ..] = &command[usize::from(has_shell)..] else {
            return None;
        };
        let path = normalized(&self.start.join(script));
        if arguments.is_empty() || !self.files.contains(&path) {
            return None;
        }
        let (_, text) = source_of(&path);
        let interpreter = text.lines().next()?.strip_prefix("#!").unwrap_or_default();
        let is_of_shell = has_shell || interpreter.split_whitespace().any(is_shell);
        if let Some(name) = overridden(&text, arguments).filter(|_| is_of_shell) {
            return Some(format!(
                "{script} sets {name} after its arguments, so the recorded value may be unused, also in a clone; put \"$@\" last"
            ));
        }
        (is_of_shell && !may_read_arguments(&text)).then(|| {
            format!("{script} never reads its arguments, so they and their recorded parameters have no effect; pass them on with \"$@\"")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_read_arguments_counts() {
        for script in [
            "python a.py \"$@\"",
            "lr=${1:-0.1}",
            "echo $*",
            "x=${@:2}",
            "echo ${!i}",
            "while getopts l: o; do :; done",
            "for word; do :; done",
            "for word\ndo :; done",
            ". ./parse_options.sh",
            "source common.sh",
            "echo $MUSTER_PARAM_LR",
        ] {
            assert!(may_read_arguments(script), "{script}");
        }
        for script in [
            "python a.py --lr 0.3",
            "# $1 is unused\ncd $(dirname $0)",
            "source .venv/bin/activate",
            "for s in 1 2; do echo $s; done",
        ] {
            assert!(!may_read_arguments(script), "{script}");
        }
    }
}
