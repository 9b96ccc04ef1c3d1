//! The active environment of a project that Poetry or Pipenv manages.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use types::EnvironmentKind;

use crate::environment::describe::read_lock;
use crate::environment::live::Live;
use crate::environment::requirements::without_credentials;
use crate::environment::{Found, locks};

/// The interpreter that a command's leading `poetry run` or `pipenv run` would use in this directory.
pub(crate) fn managed_python(start: &Path, command: &[String]) -> Option<PathBuf> {
    let question = match command {
        [tool, run, ..] if tool == "poetry" && run == "run" => &["env", "info", "--executable"][..],
        [tool, run, ..] if tool == "pipenv" && run == "run" => &["--py"],
        _ => return None,
    };
    let mut tool = Command::new(&command[0]);
    tool.args(question).current_dir(start).stdin(Stdio::null());
    let answer = tool.output().ok()?; // The command does not work here either.
    let python = PathBuf::from(String::from_utf8_lossy(&answer.stdout).trim());
    python.is_file().then_some(python)
}

/// Adds the packages of the lock's other groups and extras that the environment has, in their locked versions.
pub(super) fn add_installed(declared: &mut Found, live: &Live, root: &Path) {
    let Some(spec) = &mut declared.spec else {
        return;
    };
    let name = match spec.kind {
        EnvironmentKind::PoetryLock => "poetry.lock",
        EnvironmentKind::PipfileLock => "Pipfile.lock",
        _ => return,
    };
    let mut files = spec.files.iter_mut();
    let Some(list) = files.find(|file| file.path.ends_with(locks::LIST)) else {
        return;
    };

    let packages = live.packages.iter();
    let installed = packages.map(|package| (package.name.clone(), package.version.clone()));
    let path = list.path.replace(locks::LIST, name);
    // The list was made of it a moment ago.
    let Ok(locked) = read_lock(root, &path, spec.kind, &[], &installed.collect()) else {
        return;
    };
    let known = String::from_utf8_lossy(&list.content).lines().count();
    let added = locked.lines.len().saturating_sub(known);
    list.content = without_credentials(&(locked.lines.join("\n") + "\n")).into();
    if added > 0 {
        declared.summary +=
            &format!(", and {added} more of its groups and extras, as in your environment");
    }
}
