//! The client normalizes each name in a listing as if it were a URL, and then asks for the result. It finds `a%20b` only as `a b`.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use service::Tracker;
use tracking::Id;

use crate::Error;

/// The client gives up after as many.
const MAX_DECODINGS: usize = 10;

/// What the client makes of one name.
fn normalized_name(name: &str) -> String {
    let mut name = name.to_owned();
    for _ in 0..MAX_DECODINGS {
        if !name.contains('%') {
            break;
        }
        name = percent_decode_str(&name).decode_utf8_lossy().into_owned();
    }
    let mut name = (name.trim_start_matches(|letter| letter <= ' '))
        .trim_end_matches(['?', ';'])
        .replace(['\t', '\r', '\n'], "");

    let is_scheme = |text: &&str| {
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        text.starts_with(|first: char| first.is_ascii_alphabetic()) && text.chars().all(is_allowed)
    };
    let scheme = name.split_once(':').map(|(scheme, _)| scheme);
    let length = scheme.filter(is_scheme).map_or(0, str::len);
    name[..length].make_ascii_lowercase();
    name
}

fn normalized(path: &str) -> String {
    Vec::from_iter(path.split('/').map(normalized_name)).join("/")
}

/// A file's path, and those of the directories above it.
fn with_parents(path: &str) -> impl Iterator<Item = &str> {
    let parents = path.match_indices('/').map(|(at, _)| &path[..at]);
    parents.chain([path])
}

/// The stored path of the file or directory that the client calls `path`.
///
/// # Errors
/// The service fails.
pub async fn stored_path(tracker: &Tracker, id: Id, path: &str) -> Result<String, Error> {
    let wanted = normalized(path);
    // The nearest directory that exists has the fewest files to compare.
    let mut directories = Vec::from_iter([""].into_iter().chain(with_parents(path)));
    while let Some(directory) = directories.pop() {
        let files = tracker.files(id, directory).await?;
        if directory == path && !files.is_empty() {
            break;
        }
        let changed = files.iter().filter(|(file, _)| normalized(file) != *file);
        let mut paths = changed.flat_map(|(file, _)| with_parents(file));
        if let Some(stored) = paths.find(|stored| normalized(stored) == wanted) {
            return Ok(stored.to_owned());
        }
    }
    Ok(path.to_owned())
}

/// Refuses paths that the client would take for the same, because it would download only one of them.
pub(super) fn check_distinct<'a>(files: impl Iterator<Item = &'a str>) -> Result<(), Error> {
    let mut seen = BTreeMap::new();
    for path in files.flat_map(with_parents) {
        let other = *seen.entry(normalized(path)).or_insert(path);
        if other != path {
            return Err(Error::invalid(format!(
                "MLflow's client cannot tell {other:?} from {path:?}; download them with `muster get`"
            )));
        }
    }
    Ok(())
}
