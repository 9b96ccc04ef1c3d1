//! The directories that the code writes into without making them, because an earlier run or the user has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::lines::{context_of, has_output_word};
use crate::commands::run::included::normalized;

/// Code that makes a directory does not need it. Code that tests or lists it would take an empty one for a result.
const GUARDS: [&str; 11] = [
    "mkdir", "makedirs", "exists", "isdir", "is_dir", "listdir", "scandir", "iterdir", "-d ",
    "-e ", "ls ",
];

#[derive(Default)]
pub(super) struct OutputDirectories {
    /// A line writes a file into each of these.
    written: BTreeSet<PathBuf>,
    /// These are only named like outputs.
    named: BTreeSet<PathBuf>,
    /// A line names each of these without writing to it, so a variable may hold it.
    mentioned: BTreeSet<PathBuf>,
    /// The lines that have one of [`GUARDS`].
    guards: BTreeSet<String>,
}

impl OutputDirectories {
    pub(super) fn see_line(&mut self, line: &str) {
        let starts_word = |(at, _): (usize, &str)| !line[..at].ends_with(char::is_alphanumeric);
        if GUARDS
            .iter()
            .any(|word| line.match_indices(word).any(starts_word))
        {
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
            self.mentioned.insert(whole.clone());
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

    /// Those that exist here. A guard on a variable may concern any directory that a line names as a whole.
    pub(super) fn needed(self) -> BTreeSet<PathBuf> {
        let is_guarded = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let may_be_in_variable = self.mentioned.contains(path);
            self.guards
                .iter()
                .any(|line| may_be_in_variable || line.contains(&*name))
        };
        let written = self.written.iter().filter(|path| !is_guarded(path));
        let named = self.named.iter().filter(|_| self.guards.is_empty());
        written
            .chain(named)
            .filter(|path| path.is_dir())
            .cloned()
            .collect()
    }
}
