//! Code that chooses a file by its modification time, which submitted files do not keep.

use api::SubmitRequest;
use formats::weights::is_model;

use super::source::source_of;
use super::{Scan, relative};

fn orders_by_time(line: &str) -> bool {
    let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
    let words = Vec::from_iter(line.split([' ', '\t', '(', '`', '"']));
    let lists_by_time = words.windows(2).any(|pair| {
        let flags = pair[1].strip_prefix('-').unwrap_or_default();
        pair[0] == "ls" && flags.contains('t') && !flags.starts_with('-')
    });
    let reads_time = has(&[
        "getmtime", "getctime", "st_mtime", "st_ctime", " -nt ", " -ot ", "-newer", "%T@",
    ]);
    !line.trim_start().starts_with('#') && (lists_by_time || reads_time)
}

impl Scan<'_> {
    pub(super) fn file_time_warning(&self, request: &SubmitRequest) -> Option<String> {
        // Without such inputs, the code orders the files that it has written itself.
        let has_candidates = !request.data.is_empty()
            || self.code.captured_paths().any(is_model)
            || self
                .read
                .iter()
                .any(|path| path.is_dir() && self.is_submitted(path));
        let has_inputs =
            has_candidates || !request.checkpoint_directory.is_empty() || !request.after.is_empty();
        // A comparison of two files decides whether a step is up to date.
        let orders_by_time = |line: &str| {
            let compares = line.contains(" -nt ")
                || line.contains(" -ot ")
                || line.matches("mtime").count() > 1;
            (has_inputs || compares) && orders_by_time(line)
        };
        let mut files = self.files.iter();
        let place = files.find_map(|file| {
            let is_found = source_of(file).1.lines().any(orders_by_time);
            is_found.then(|| relative(&self.start, file))
        });
        let in_command = orders_by_time(&request.command.join(" "));
        let place = place.or(in_command.then(|| "the command".to_owned()))?;
        Some(format!(
            "{place} may compare files by time, but submitted files do not keep their times, and restored ones get times in the order of their names; if it chooses an input that way, give it the file's name"
        ))
    }
}
