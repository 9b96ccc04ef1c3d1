//! Finds programs on a search path.

use std::path::PathBuf;

use types::CONDA_LABEL;

/// The file that a shell would run.
pub(crate) fn on_path(name: &str, path: &str) -> Option<PathBuf> {
    let mut files = path
        .split(':')
        .filter(|directory| directory.starts_with('/'))
        .map(|directory| PathBuf::from(directory).join(name));
    files.find(|file| file.is_file())
}

/// Conda installers, the fastest first.
const CONDA_PROGRAMS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// The first conda installer on `path`.
pub(crate) fn find_conda(path: &str) -> Option<(&'static str, PathBuf)> {
    let mut programs = CONDA_PROGRAMS.into_iter();
    programs.find_map(|name| Some((name, on_path(name, path)?)))
}

/// The label by which the cluster knows that this machine builds conda environments; none: it has no such program.
pub(crate) fn conda_label(path: &str) -> Option<(String, String)> {
    let (name, _) = find_conda(path)?;
    Some((CONDA_LABEL.to_owned(), name.to_owned()))
}
