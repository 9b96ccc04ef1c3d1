//! Gives restored files times in the order of their names. Stored trees have no times, but programs often load their newest checkpoint.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::outputs::is_surely_model;
use crate::os::beneath::{open, open_start};

/// The change time cannot be set, and may advance only with the kernel's tick.
const TICK: Duration = Duration::from_millis(10);
/// How many models, and how many other files, wait for a tick. These bound the delay of a job's start.
const MAX_MODELS: usize = 200;
const MAX_OTHERS: usize = 50;

/// The words such as `last` or `finalmodel`. They are counted, because a directory may give one to all its files.
fn last_words(path: &str) -> usize {
    let is_marker = |word: &&str| {
        let mut endings = ["last", "latest", "final"]
            .iter()
            .filter_map(|start| word.strip_prefix(start));
        endings.any(|ending| {
            [
                "",
                "model",
                "ckpt",
                "checkpoint",
                "epoch",
                "weights",
                "net",
                "state",
            ]
            .contains(&ending)
        })
    };
    path.to_ascii_lowercase()
        .split(|letter: char| !letter.is_ascii_alphabetic())
        .filter(is_marker)
        .count()
}

/// `e9.pt` comes before `e10.pt`, and `last.pt` after both.
fn sort_key(path: &str) -> (usize, Vec<Vec<u8>>) {
    let runs = path
        .as_bytes()
        .chunk_by(|one, other| one.is_ascii_digit() == other.is_ascii_digit());
    let padded = |run: &[u8]| match run[0].is_ascii_digit() {
        true => [&b"0".repeat(20_usize.saturating_sub(run.len())), run].concat(),
        false => run.to_vec(),
    };
    (last_words(path), runs.map(padded).collect())
}

/// The sorted `paths` that get a change time of their own. The end of each numbered series has priority.
fn with_own_change_time<'a>(paths: &[&'a str]) -> BTreeSet<&'a str> {
    let mut series = BTreeMap::<_, Vec<_>>::new();
    for path in paths.iter().rev() {
        let name = path.replace(|letter: char| letter.is_ascii_digit(), "");
        series.entry(name).or_default().push(*path);
    }
    series
        .retain(|name, paths| paths.len() > 1 || last_words(name) > 0 || is_surely_model(paths[0]));
    let ranks = series
        .into_values()
        .flat_map(|paths| paths.into_iter().enumerate());
    let (mut models, mut others): (Vec<_>, Vec<_>) = BTreeSet::from_iter(ranks)
        .into_iter()
        .map(|(_, path)| path)
        .partition(|path| is_surely_model(path));
    models.truncate(MAX_MODELS);
    others.truncate(MAX_OTHERS);
    models.into_iter().chain(others).collect()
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
    let mut last_change = (0, 0);
    let distinct = with_own_change_time(&paths);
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
        if change == last_change && distinct.contains(path) {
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
    use super::*;

    #[test]
    fn a_checkpoint_that_is_named_as_the_last_comes_last() {
        for directory in ["out", "elastic", "lastfm"] {
            for last in ["last.pt", "lastmodel.pt", "Latest.pt", "final.pt"] {
                let paths = ["lastfm_9.pt", "s9.pt", "s10.pt", last]
                    .map(|name| format!("{directory}/{name}"));
                assert!(paths.is_sorted_by_key(|path| sort_key(path)), "{paths:?}");
            }
        }
    }

    #[test]
    fn checkpoints_of_any_format_get_distinct_change_times_among_many_files() {
        let root = tempfile::tempdir().unwrap();
        let checkpoints = Vec::from_iter((1..=12).map(|epoch| format!("e{epoch}.tar")));
        let others = Vec::from_iter((0..2 * MAX_MODELS).map(|index| format!("a{index}.pt")));
        let paths = || checkpoints.iter().chain(&others).map(String::as_str);
        for path in paths() {
            File::create(root.path().join(path)).unwrap();
        }
        apply(root.path(), paths()).unwrap();
        for series in [&checkpoints, &others[others.len() - 12..]] {
            let times = series.iter().map(|path| {
                let file = root.path().join(path).metadata().unwrap();
                (file.ctime(), file.ctime_nsec())
            });
            assert!(times.is_sorted_by(|one, next| one < next), "{series:?}");
        }
    }
}
