//! Gives restored files times in the order of their names. Stored trees have no times, but programs often load their newest checkpoint.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::os::beneath::{open, open_start};

/// The change time cannot be set, and may advance only with the kernel's tick.
const TICK: Duration = Duration::from_millis(10);
/// Bounds the delay of a job's start.
const MAX_TICKS: usize = 200;

/// `e9.pt` comes before `e10.pt`, and `last.pt` after both.
fn sort_key(path: &str) -> (bool, Vec<Vec<u8>>) {
    let runs = path
        .as_bytes()
        .chunk_by(|one, other| one.is_ascii_digit() == other.is_ascii_digit());
    let padded = |run: &[u8]| match run[0].is_ascii_digit() {
        true => [&b"0".repeat(20_usize.saturating_sub(run.len())), run].concat(),
        false => run.to_vec(),
    };
    (
        path.split(|letter: char| !letter.is_ascii_alphabetic())
            .any(|word| word == "last" || word == "latest"),
        runs.map(padded).collect(),
    )
}

/// Orders `paths` and their directories. Links, and what the project's build has removed, are skipped.
pub(crate) fn apply<'a>(root: &Path, paths: impl Iterator<Item = &'a str>) -> io::Result<()> {
    let with_parents = |path: &'a str| {
        path.match_indices('/')
            .map(move |(end, _)| &path[..end])
            .chain([path])
    };
    let mut paths = Vec::from_iter(BTreeSet::from_iter(paths.flat_map(with_parents)));
    paths.sort_by_cached_key(|path| sort_key(path));

    // All times are in the past, so that the job's own files are newer.
    let step = Duration::from_micros(10);
    let mut time = SystemTime::now() - Duration::from_secs(2);
    let (mut last_change, mut ticks) = ((0, 0), 0);
    for path in paths {
        let Ok(file) = open((root, ""), path).or_else(|_| open_start(root, path).map(File::from))
        else {
            continue;
        };
        time += step;
        let touch = || {
            file.set_modified(time)
                .and_then(|()| file.metadata())
                .map(|file| (file.ctime(), file.ctime_nsec()))
        };
        let mut change = touch()?;
        if change == last_change && ticks < MAX_TICKS && super::outputs::is_surely_model(path) {
            ticks += 1;
            #[expect(
                clippy::disallowed_methods,
                reason = "the tree is prepared on a blocking thread"
            )]
            std::thread::sleep(TICK);
            change = touch()?;
        }
        last_change = change;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn last_counts_only_as_a_word() {
        assert!(
            ["elastic/s9.pt", "elastic/s10.pt", "elastic/last.pt"]
                .is_sorted_by_key(|path| super::sort_key(path))
        );
    }
}
