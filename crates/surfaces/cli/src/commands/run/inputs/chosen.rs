//! Settings that the code chooses by a computed name, as in `configs/{name}.yaml`. Any file of that form may be the one.

use std::path::{Path, PathBuf};

use super::patterns::entries_of;
use super::source::{extension, source_of};
use super::{MAX_JSON_BYTES, Scan};

impl Scan<'_> {
    /// The files with this extension in the directory `below`, which starts at the script's directory or at the start directory.
    fn candidates(&self, directory: &Path, below: &str, kind: &str) -> Vec<PathBuf> {
        let mut places = vec![self.start.join(below), directory.join(below)];
        places.dedup();
        let entries = places.iter().flat_map(|place| entries_of(place));
        Vec::from_iter(entries.filter(|path| extension(path) == kind))
    }

    /// Notes the variables that such files read. Their paths are not followed, since most are those of other experiments.
    pub(super) fn add_variables_of_chosen_files<'a>(
        &mut self,
        directory: &Path,
        words: impl Iterator<Item = &'a str>,
    ) {
        for word in words {
            let kind = extension(Path::new(word));
            let Some((below, _)) = word
                .split_once(['{', '$', '%'])
                .filter(|_| ["yaml", "yml", "py", "env", "sh"].contains(&kind))
                .and_then(|(fixed, _)| fixed.rsplit_once('/'))
                .filter(|(below, _)| below.starts_with(char::is_alphanumeric))
            else {
                continue;
            };
            for file in self.candidates(directory, below, kind) {
                let is_small = file
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_JSON_BYTES);
                if is_small && self.is_submitted(&file) {
                    self.add_variables_of(&source_of(&file).1);
                }
            }
        }
    }

    /// What such a file sets does not count, because it may not be the chosen one.
    fn add_variables_of(&mut self, text: &str) {
        let assigned = self.assigned.clone();
        for line in text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'))
        {
            self.add_variables_in(line);
            let optional = line
                .split("${")
                .skip(1)
                .filter_map(|rest| rest.split_once(":-"));
            self.variables
                .extend(optional.map(|(name, _)| name.to_owned()));
        }
        self.assigned = assigned;
    }
}
