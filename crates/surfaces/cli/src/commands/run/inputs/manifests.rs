//! Lists of samples, such as `train.txt`, whose files are not submitted.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::source::extension;
use super::{MAX_FILES, Scan};
use crate::commands::run::included::normalized;

const START_BYTES: u64 = 16 << 10;

impl Scan<'_> {
    /// Notes the directories of the absent files that the start of a submitted list names.
    pub(super) fn add_samples_of(&mut self, list: &Path) {
        if !["txt", "csv", "tsv", "lst", "list", "jsonl"].contains(&extension(list)) {
            return;
        }
        let mut start = Vec::new();
        // What cannot be read names nothing.
        drop(File::open(list).and_then(|file| file.take(START_BYTES).read_to_end(&mut start)));
        let text = String::from_utf8_lossy(&start);
        let cells = text.split([' ', '\t', '\r', '\n', ',', ';', '|', '"']);
        for cell in cells
            .filter(|cell| cell.contains('/') && !cell.starts_with('/'))
            .take(MAX_FILES)
        {
            let places = [self.start.join(cell), list.with_file_name(cell)];
            if let Some(mut path) = places
                .iter()
                .map(|path| normalized(path))
                .find(|path| path.is_file())
                && !self.is_available(&path)
                && path.pop()
                && !self.code.root.starts_with(&path)
            {
                self.read.insert(path);
            }
        }
    }
}
