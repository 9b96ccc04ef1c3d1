//! Finds a shell script that is given arguments and never reads them, so that its recorded parameters have no effect.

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

impl Scan<'_> {
    pub(super) fn unread_arguments_warning(&self, command: &[String]) -> Option<String> {
        let is_shell = |word: &str| {
            Path::new(word)
                .file_name()
                .is_some_and(|name| SHELLS.iter().any(|shell| name == *shell))
        };
        let has_shell = is_shell(command.first()?);
        let [script, _, ..] = &command[usize::from(has_shell)..] else {
            return None;
        };
        let path = normalized(&self.start.join(script));
        if !self.files.contains(&path) {
            return None;
        }
        let (_, text) = source_of(&path);
        let interpreter = text.lines().next()?.strip_prefix("#!").unwrap_or_default();
        let is_of_shell = has_shell || interpreter.split_whitespace().any(is_shell);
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
