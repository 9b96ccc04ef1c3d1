//! Absolute paths that lead a job past its submitted code or its outputs.

use std::path::Path;

use super::super::spelling::first_path;
use super::lines::has_output_word;
use super::source::source_of;
use super::{Scan, relative};
use crate::capture::LEADS_TO_NODE;

pub(in super::super) const SHARED_MEMORY: &str = "/dev/shm";
pub(in super::super) const SHARED_MEMORY_WARNING: &str =
    "what the job writes to /dev/shm is not kept; save results below the working directory";

/// Without comments and quotes.
fn code_lines(file: &Path) -> Vec<String> {
    let text = source_of(file).1.replace(['"', '\''], "");
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    lines.map(str::to_owned).collect()
}

/// The line with the values of the variables that often start a path.
pub(super) fn expanded(line: &str) -> String {
    let mut line = line.replace("~/", "$HOME/");
    for name in ["HOME", "USER", "SCRATCH", "WORK"] {
        if line.contains('$')
            && let Ok(value) = std::env::var(name)
        {
            line = line
                .replace(&format!("${{{name}}}"), &value)
                .replace(&format!("${name}"), &value);
        }
    }
    line
}

fn has_path(line: &str, path: &str) -> bool {
    let is_of_name = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    line.match_indices(path).any(|(at, _)| {
        !line[..at].trim_end_matches('-').ends_with(is_of_name)
            && !line[at + path.len()..].starts_with(is_of_name)
    })
}

impl Scan<'_> {
    /// For the spellings and files that the capture's search of the whole checkout does not cover.
    pub(super) fn checkout_path_warning(&self) -> Option<String> {
        if self
            .code
            .warnings
            .iter()
            .any(|warning| warning.ends_with(LEADS_TO_NODE))
        {
            return None;
        }
        let roots =
            super::super::checkout_paths::names_of(&self.code.root, &self.code.working_directory);
        self.files.iter().find_map(|file| {
            let code = expanded(&code_lines(file).join("\n"));
            let plain = roots
                .iter()
                .map(String::as_str)
                .find(|root| has_path(&code, root));
            let root = plain.or_else(|| {
                code.lines()
                    .find_map(|line| first_path(line, &self.code.root))
            })?;
            Some(format!(
                "the path {root} is written in {}; {LEADS_TO_NODE}",
                relative(&self.code.root, file)
            ))
        })
    }

    pub(super) fn shared_memory_warning(&self, command: &[String]) -> Option<String> {
        let options = command.windows(2).map(|pair| pair.join(" "));
        let mut lines = options.chain(self.files.iter().flat_map(|file| code_lines(file)));
        lines
            .any(|line| has_path(&line, SHARED_MEMORY) && has_output_word(&line))
            .then(|| SHARED_MEMORY_WARNING.to_owned())
    }
}
