//! Listings whose root is an argument or an option that holds the start directory, as in `train.py --root .`.

use std::collections::BTreeSet;

use super::Scan;
use super::lines::has_output_word;
use super::source::source_of;
use crate::commands::run::included::{normalized, relative};

/// Code with one of these searches the directories below its root too.
const RECURSIVE: [&str; 7] = [
    "rglob(",
    "os.walk(",
    "'**",
    "**/",
    "Folder(",
    "load_files(",
    "_from_directory(",
];

/// Whether a line of code or settings, with single quotes, sets something other than an output directory to `.`.
fn sets_start_directory(line: &str) -> bool {
    let line = line.replace(' ', "").replace("./", ".");
    let is_set = ["default='.'", "default=Path('.')"]
        .iter()
        .any(|value| line.contains(value))
        || [":.", ":'.'"].iter().any(|value| line.ends_with(value));
    is_set && !has_output_word(&line)
}

impl Scan<'_> {
    /// Notes the ignored samples below such a root. Other roots are paths with a name, which `Scan::path` covers.
    pub(super) fn add_samples_below_given_roots(&mut self, command: &[String]) {
        if !self.has_listing {
            return;
        }
        let texts = self.files.iter().map(|file| source_of(file).1);
        let code = Vec::from_iter(texts).join("\n").replace('"', "'");

        let checkout = self.code.root.to_string_lossy();
        let arguments = command.windows(2).filter_map(|words| {
            let (option, value) = words[1].split_once('=').unwrap_or((&words[0], &words[1]));
            let is_output = has_output_word(option) && !option.contains('.');
            let value = value.replace(types::WORKSPACE_PATH, &checkout);
            (!is_output && !value.is_empty()).then(|| normalized(&self.start.join(value)))
        });
        let mut roots = BTreeSet::from_iter(
            arguments
                .filter(|path| self.start.starts_with(path) && path.starts_with(&self.code.root)),
        );
        if code.lines().any(sets_start_directory) {
            roots.insert(self.start.clone());
        }

        let is_recursive = RECURSIVE.iter().any(|call| code.contains(call));
        let pattern = if is_recursive { "**/*" } else { "*" };
        let start = self.start.clone();
        for root in roots {
            let up = "../".repeat(relative(&start, &root).matches("..").count());
            self.glob(&start, &format!("{up}{pattern}"));
        }
    }
}
