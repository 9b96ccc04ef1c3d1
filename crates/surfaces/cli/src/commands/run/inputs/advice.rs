//! The warnings about paths that the job will not have.

use std::path::{Path, PathBuf};

use super::MAX_NAMED;
use crate::capture::link_above;
use crate::commands::run::included::relative;

/// More files of one directory are named by that directory.
const MAX_SIBLINGS: usize = 10;

/// Follows "the directory above the checkout".
pub(super) const ONLY_INCLUDED: &str =
    "where a job has only the directories that you add with `--include ../NAME`";

/// A warning if `--include` cannot place this path.
pub(in super::super) fn too_far((root, start): (&Path, &Path), path: &Path) -> Option<String> {
    let (name, parent) = (relative(start, path), root.parent()?);
    if path == parent {
        return Some(format!(
            "{name} is the directory above the checkout, {ONLY_INCLUDED}"
        ));
    }
    let place = if !path.starts_with(parent) {
        "more than one level above the checkout"
    } else if path.parent() == Some(parent) && path.is_file() {
        "a file beside the checkout"
    } else {
        return None;
    };
    Some(format!(
        "the job will not have {name}, which is {place}; move it or a link to its directory into the checkout, or name it by an absolute path that the nodes have"
    ))
}

/// What `--include` takes to give the job this path.
pub(in super::super) fn includable<'a>(root: &Path, path: &'a Path) -> &'a Path {
    // Outside the checkout, only a directory can be included.
    let parent = path
        .parent()
        .filter(|_| path.is_file() && !path.starts_with(root));
    link_above(root, path).or(parent).unwrap_or(path)
}

/// One line for all paths, with the options that submit them, and one for the first that no option can.
pub(in super::super) fn warnings_of<'a>(
    (root, start): (&Path, &Path),
    paths: impl Iterator<Item = &'a PathBuf>,
) -> [Option<String>; 2] {
    let (mut outermost, mut of_far_path) = (Vec::<&Path>::new(), None);
    let paths = Vec::from_iter(paths);
    let has_many = |directory: &&Path| {
        let entries = paths.iter().filter(|path| path.parent() == Some(directory));
        !start.starts_with(directory) && entries.count() > MAX_SIBLINGS
    };
    for path in &paths {
        if let Some(warning) = too_far((root, start), path) {
            of_far_path.get_or_insert(warning);
            continue;
        }
        let path = includable(root, path.parent().filter(has_many).unwrap_or(path));
        if outermost.iter().all(|known| !path.starts_with(known)) {
            outermost.push(path);
        }
    }
    let names: Vec<_> = outermost
        .iter()
        .take(MAX_NAMED)
        .map(|path| relative(start, path))
        .collect();
    let options = names
        .iter()
        .map(|name| format!("--include {}", shlex::try_quote(name).unwrap_or_default()));
    let options = Vec::from_iter(options).join(" ");
    let more = match outermost.len() - names.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let caution = match names.iter().any(|name| name.contains(".env")) {
        true => "; that stores any credentials in it with the code, so pass those with `--secret`",
        false => "",
    };
    let of_others = (!names.is_empty()).then(|| {
        format!(
            "the code names {}{more}, which the job will not have; if it is an input, add `{options}`{caution}",
            names.join(", ")
        )
    });
    [of_others, of_far_path]
}
