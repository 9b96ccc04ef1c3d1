//! Keeps jobs from sharing the environments that uv, Poetry and Pipenv create in the home directory.
//!
//! These tools name such an environment after the path of its project or script, and every job has the same path.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use types::{SourceTree, TreeEntry, TreeEntryKind};

pub(crate) const UV_CACHE: &str = "UV_CACHE_DIR";
/// Inline metadata (PEP 723) may be anywhere in a script. This bounds the search in compiled programs.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// The variables that move those environments into `temporary`, for the tools that the code in `work` may use.
/// uv can only move its whole cache, so other jobs keep theirs. Blocking.
pub(crate) fn variables(tree: &SourceTree, work: &Path, temporary: &Path) -> Vec<(String, String)> {
    let SourceTree::V1 { entries, .. } = tree;
    let has_script = entries.iter().any(|entry| has_inline_metadata(entry, work));
    let tools = [
        (UV_CACHE, "uv", has_script),
        (
            "POETRY_VIRTUALENVS_PATH",
            "poetry",
            has_file(tree, "poetry.lock"),
        ),
        ("WORKON_HOME", "pipenv", has_file(tree, "Pipfile")),
    ];
    let used = tools.into_iter().filter(|(_, _, is_used)| *is_used);
    used.map(|(variable, tool, _)| {
        let directory = temporary.join(format!(".muster-{tool}"));
        (
            variable.to_owned(),
            directory.to_string_lossy().into_owned(),
        )
    })
    .collect()
}

/// Whether any directory has a file of this name.
pub(crate) fn has_file(tree: &SourceTree, name: &str) -> bool {
    let SourceTree::V1 { entries, .. } = tree;
    entries
        .iter()
        .any(|entry| entry.path.rsplit('/').next() == Some(name))
}

fn has_inline_metadata(entry: &TreeEntry, work: &Path) -> bool {
    let TreeEntryKind::File { executable, .. } = entry.kind else {
        return false;
    };
    if !executable && !entry.path.ends_with(".py") {
        return false;
    }
    let Ok(file) = File::open(work.join(&entry.path)) else {
        return false;
    };
    let lines = BufReader::new(file.take(MAX_SCRIPT_BYTES)).split(b'\n');
    lines
        .map_while(Result::ok)
        .any(|line| line.trim_ascii_end().ends_with(b"# /// script"))
}
