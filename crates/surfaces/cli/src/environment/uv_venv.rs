//! How the `.venv` beside a `uv.lock` differs from the lock. `uv run` leaves further packages there, so the code may rely on them.

use std::path::Path;
use std::process::{Command, Stdio};

use super::detect::below;
use super::extras::{self, GROUP_PREFIX};
use super::workspace::{PROJECT, lock_of};

/// The packages that `uv sync` would change. One with another version is in both lists.
struct Changes {
    removed: Vec<String>,
    added: Vec<String>,
}

/// `None` without a `.venv` or without uv, and if uv refuses these `selection` options.
fn changes(root: &Path, directory: &str, selection: &[String]) -> Option<Changes> {
    let venv = std::env::var_os("UV_PROJECT_ENVIRONMENT").unwrap_or_else(|| ".venv".into());
    lock_of(root, directory).filter(|above| root.join(above).join(&venv).is_dir())?;
    let mut uv = Command::new("uv");
    uv.args("sync --frozen --offline --dry-run --color never".split(' '))
        .args(selection)
        .current_dir(root.join(directory))
        .stdin(Stdio::null());
    let output = uv.output().ok()?; // The user has no uv.
    let report = String::from_utf8_lossy(&output.stderr);
    let names = |sign| {
        let lines = report.lines().filter_map(|line| line.strip_prefix(sign));
        let names = lines.filter_map(|line| line.split(['=', ' ']).next());
        Vec::from_iter(names.map(str::to_owned))
    };
    output.status.success().then(|| Changes {
        removed: names(" - "),
        added: names(" + "),
    })
}

/// The packages that the `.venv` has beyond those that uv's `selection` options give.
pub(super) fn only_in_venv(
    root: &Path,
    directory: &str,
    selection: &[String],
    is_synced: bool,
) -> Vec<String> {
    let Some(Changes { mut removed, added }) = changes(root, directory, selection) else {
        return Vec::new();
    };
    // `uv run` replaces an outdated package in the checkout too.
    removed.retain(|name| !is_synced || !added.contains(name));
    removed
}

/// The extras and groups that the `.venv` has in full, named as for `--env-extra`. None if `command` would remove or bypass them.
pub(super) fn installed_extras(root: &Path, directory: &str, command: &[String]) -> Vec<String> {
    let line = command.join(" ");
    let is_exact = ["uv sync", "--exact", "--isolated"]
        .iter()
        .any(|words| line.contains(words));
    let Some(mut current) = changes(root, directory, &[]).filter(|_| !is_exact) else {
        return Vec::new();
    };

    let project = formats::text::read(&root.join(below(directory, PROJECT))).unwrap_or_default(); // uv has read it.
    let (extras, groups) = extras::names(&project);
    let of_extras = (extras.iter()).map(|name| (format!("--extra={name}"), name.clone()));
    let of_groups =
        (groups.iter()).map(|name| (format!("--group={name}"), format!("{GROUP_PREFIX}{name}")));

    let (mut selection, mut names) = (Vec::new(), Vec::new());
    for (option, name) in of_extras.chain(of_groups) {
        if current.removed.is_empty() {
            break;
        }
        let wider = [selection.clone(), vec![option]].concat();
        let fits = |next: &Changes| {
            next.removed.len() < current.removed.len()
                && next.added.iter().all(|name| current.added.contains(name))
        };
        if let Some(next) = changes(root, directory, &wider).filter(fits) {
            (current, selection) = (next, wider);
            names.push(name);
        }
    }
    names
}
