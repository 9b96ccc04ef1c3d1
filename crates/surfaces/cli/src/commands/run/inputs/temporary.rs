//! Inputs in the directories for temporary files, of which a job has its own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::lines::{context_of, has_output_word, is_loaded};
use super::source::source_of;
use super::{SHARED_MEMORY, Scan};

const PRIVATE: [&str; 3] = ["/tmp", "/var/tmp", SHARED_MEMORY];
/// What stands for the submitter's temporary directory in Python and shell code.
const SPELLINGS: [&str; 4] = [
    "tempfile.gettempdir()",
    "gettempdir()",
    "${TMPDIR}",
    "$TMPDIR",
];

/// The private directory that hides this path from a job.
pub(in super::super) fn private_directory_of(path: &Path) -> Option<&'static str> {
    (PRIVATE.into_iter()).find(|place| path.starts_with(place) && path != Path::new(place))
}

/// The path that starts `text`, with the literals that are joined to it, and up to any placeholder.
pub(super) fn leading_path(text: &str) -> PathBuf {
    let ends_word = |letter: char| letter.is_whitespace() || "\"',;:)]}|&<>".contains(letter);
    let quoted = text
        .split(['"', '\''])
        .next()
        .filter(|path| Path::new(path).exists());
    let word = quoted.or(text.split(ends_word).next()).unwrap_or_default();
    if let Some(at) = word.find(['{', '*', '?', '[', '%', '$']) {
        return word[..at].rsplit_once('/').unwrap_or_default().0.into();
    }
    let mut path = PathBuf::from(word);
    let joined = text[word.len()..].split(|letter| ends_word(letter) || "/+".contains(letter));
    for name in joined.filter(|name| !name.is_empty()) {
        if !path.join(name).exists() {
            break;
        }
        path.push(name);
    }
    path
}

impl Scan<'_> {
    /// The paths in private directories that the code names, and does not only write.
    pub(super) fn temporary_inputs(&self, command: &[String]) -> BTreeSet<PathBuf> {
        let own = std::env::temp_dir().display().to_string();
        // Elsewhere, only these spellings lead to another directory in the job.
        let is_elsewhere = !PRIVATE
            .iter()
            .any(|place| Path::new(&own).starts_with(place));
        let inline = command
            .windows(2)
            .filter(|pair| pair[0] == "-c")
            .map(|pair| pair[1].clone());
        let mut found = BTreeSet::new();
        for text in inline.chain(self.files.iter().map(|file| source_of(file).1)) {
            let is_spelled = is_elsewhere && SPELLINGS.iter().any(|name| text.contains(name));
            let places = PRIVATE
                .into_iter()
                .chain(is_spelled.then_some(own.as_str()));
            let text = SPELLINGS
                .iter()
                .fold(text, |text, name| text.replace(name, &own));
            for line in text
                .lines()
                .filter(|line| !line.trim_start().starts_with('#'))
            {
                let line = super::absolute::expanded(line);
                for (at, place) in places.clone().flat_map(|place| line.match_indices(place)) {
                    let before = &line[..at];
                    if before.ends_with(|last: char| last.is_alphanumeric() || "._}".contains(last))
                        || before.trim_end_matches([' ', '"']).ends_with('>')
                    {
                        continue;
                    }
                    let path = leading_path(&line[at..]);
                    let name = path.to_string_lossy();
                    // The directory's own name says nothing about its use.
                    let is_output = has_output_word(&context_of(&line, place).replace(place, ""));
                    if !is_output || is_loaded(&path, &name, &line) {
                        found.insert(path);
                    }
                }
            }
        }
        found
    }
}
