//! Chooses the names for a warning that has no room for all of them.

use std::collections::BTreeMap;

use super::names::{directory_of, has_result_word, is_surely_result, may_be_own, may_be_own_model};

/// For the paths in one line about what is not kept, so that its remedy is not cut off.
const MAX_NAME_BYTES: usize = 300;
/// More files in one directory are samples, and one stands for those that are not named like results.
const MAX_SIBLINGS: usize = 16;

/// Lower for a file that its user is more likely to miss.
fn rank(path: &str) -> u8 {
    match path {
        _ if may_be_own_model(path) => 0,
        _ if !may_be_own(path) => 3,
        _ if is_surely_result(path) || has_result_word(path) => 1,
        _ => 2,
    }
}

/// Some of the paths in order, and the number of the others.
///
/// The directories take turns, each with its likeliest result first, so that scratch files cannot crowd out a result.
pub(in crate::workspace::outputs) fn listed(paths: &[String]) -> Option<String> {
    let mut paths = Vec::from_iter(paths.iter().map(String::as_str));
    paths.sort_unstable();
    paths.dedup();
    let (first, last) = (paths.first()?, paths.last()?);
    let ends = first.match_indices('/').map(|(at, _)| at + 1);
    let common = ends
        .take_while(|end| last.starts_with(&first[..*end]))
        .last()
        .unwrap_or(0);

    // Among equals, a file with few siblings is less likely to be a sample.
    let mut siblings = BTreeMap::<_, usize>::new();
    for path in &paths {
        *siblings.entry(directory_of(path)).or_default() += 1;
    }
    paths.sort_by_cached_key(|path| (rank(path), siblings[directory_of(path)], path.len()));
    let mut turns = BTreeMap::<_, usize>::new();
    let mut ordered = Vec::from_iter(paths.iter().map(|path| {
        let top = path[common..].split_once('/').map(|(top, _)| top);
        let turn = turns.entry(top).or_default();
        *turn += 1;
        (*turn, *path)
    }));
    let is_sample = |path: &str| rank(path) >= 2 && siblings[directory_of(path)] > MAX_SIBLINGS;
    ordered.retain(|(turn, path)| *turn == 1 || !is_sample(path));
    ordered.sort_by_key(|(turn, _)| *turn);

    let (mut shown, mut bytes) = (Vec::new(), 0);
    for (_, path) in ordered {
        if shown.is_empty() || bytes + path.len() < MAX_NAME_BYTES {
            bytes += path.len() + ", ".len();
            shown.push(path);
        }
    }
    shown.sort_unstable();
    Some(match paths.len() - shown.len() {
        0 => shown.join(", "),
        count => format!("{} and {count} more", shown.join(", ")),
    })
}
