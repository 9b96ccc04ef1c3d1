//! The directories that the code writes into without making them, because an earlier run or the user has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::lines::{context_of, has_output_word};
use crate::commands::run::included::normalized;

/// Code that makes a directory does not need it. Code that lists it would take an empty one for a result.
const MAKES_OR_LISTS: [&str; 6] = ["mkdir", "makedirs", "listdir", "scandir", "iterdir", "ls "];
/// So may code that tests it. But most tests are of other paths, so they count only with the directory's name or variable.
const TESTS: [&str; 5] = ["exists", "isdir", "is_dir", "-d ", "-e "];

fn has_call(line: &str, calls: &[&str]) -> bool {
    let starts_word = |(at, _): (usize, &str)| !line[..at].ends_with(char::is_alphanumeric);
    let mut uses = calls.iter().flat_map(|call| line.match_indices(call));
    uses.any(starts_word)
}

/// Whether the line's only path is one plain string, as in `os.makedirs("figs", exist_ok=True)` or `Path("figs").mkdir()`.
fn is_of_literal(line: &str) -> bool {
    let [before, _, after] = Vec::from_iter(line.split(['"', '\'']))[..] else {
        return false;
    };
    let has_one_call = before.matches('(').count() == 1 && before.ends_with('(');
    has_one_call
        && !before.contains("join")
        && after.starts_with([',', ')'])
        && !after.contains(['/', ';'])
        && !after.contains("join")
        && (after.starts_with(')')
            || after
                .split(')')
                .next()
                .is_some_and(|rest| rest.contains('=')))
}

/// The words of a line that may name a variable, or the option that sets it.
fn variables_in(line: &str) -> impl Iterator<Item = String> {
    let words = line.split(|letter: char| !letter.is_alphanumeric() && !"_-".contains(letter));
    let is_own = |word: &&str| !["", "os", "path", "Path", "join", "self", "args"].contains(word);
    (words.map(|word| word.trim_matches('-')).filter(is_own)).map(|word| word.replace('-', "_"))
}

#[derive(Default)]
pub(super) struct OutputDirectories {
    /// A line writes a file into each of these.
    written: BTreeSet<PathBuf>,
    /// These are only named like outputs.
    named: BTreeSet<PathBuf>,
    /// A line names each of these without writing to it, so one of its variables may hold it.
    mentioned: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The lines that make, list or test a path.
    guards: BTreeSet<String>,
}

impl OutputDirectories {
    pub(super) fn see_line(&mut self, line: &str) {
        if has_call(line, &MAKES_OR_LISTS) || has_call(line, &TESTS) {
            self.guards.insert(line.to_owned());
        }
    }

    /// Notes a path that starts at `base`. `line` shows whether the code writes to it.
    pub(super) fn see_path(&mut self, base: &Path, text: &str, line: &str) {
        let context = context_of(line, text).replace(text, "");
        let is_written = has_output_word(&context);
        let fixed = text
            .split(['{', '*', '?', '[', '%', '$'])
            .next()
            .unwrap_or_default();
        let whole = normalized(&base.join(fixed));
        let is_directory = fixed == text && whole.is_dir();
        if is_directory && !(is_written && line.contains("join(")) {
            let variables = self.mentioned.entry(whole.clone()).or_default();
            variables.extend(variables_in(line));
        }

        let is_read = context.contains("load") || context.contains("read");
        if is_read || !is_written && !has_output_word(text) || text.starts_with('/') {
            return;
        }
        if is_directory {
            self.named.insert(whole);
        } else if let Some((directory, _)) = fixed.rsplit_once('/') {
            let kind = if is_written {
                &mut self.written
            } else {
                &mut self.named
            };
            kind.insert(normalized(&base.join(directory)));
        }
    }

    pub(super) fn see_redirection(&mut self, directory: PathBuf) {
        self.written.insert(directory);
    }

    /// Those that exist here, unless the code guards them. A variable may hold any that is not `written` by its own name.
    pub(super) fn needed(self) -> BTreeSet<PathBuf> {
        let is_guarded = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let variables = self.mentioned.get(path);
            let may_be_in_variable = variables.is_some() || !self.written.contains(path);
            let has_variable = |line: &str| {
                variables.is_some_and(|known| variables_in(line).any(|word| known.contains(&word)))
            };
            self.guards.iter().any(|line| {
                line.contains(&*name)
                    || may_be_in_variable
                        && !is_of_literal(line)
                        && (has_call(line, &MAKES_OR_LISTS) || has_variable(line))
            })
        };
        let all = self.written.union(&self.named);
        all.filter(|path| !is_guarded(path) && path.is_dir())
            .cloned()
            .collect()
    }
}
