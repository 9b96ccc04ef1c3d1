//! Starts helper processes to find out which isolation features the kernel permits.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// How a holder is started: the program and its arguments before the directory.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    pub(crate) arguments: Vec<String>,
}

/// How much a job is kept from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// The node's directory.
    Hidden,
    /// And all processes that are not its own.
    Apart,
}

/// What is tried; each is a role of the process that tries it.
pub(crate) const ROLE_HIDDEN: &str = "probe-hidden";

pub(crate) const ROLE_APART: &str = "probe-apart";

pub(crate) const ROLE_WRITES: &str = "probe-writes";

pub(crate) const ROLE_OVERLAY: &str = "probe-overlay";

/// Whether the launcher can mount overlays in the directory of an attempt.
pub(crate) fn can_overlay(holder: &Program, directory: &Path) -> Result<(), String> {
    ask(holder, directory, ROLE_OVERLAY)
}

/// Whether a directory can be hidden from jobs on this machine, and jobs kept apart.
pub(crate) fn can_hide(holder: &Program, directory: &Path, depth: Depth) -> Result<(), String> {
    match depth {
        Depth::Hidden => ask(holder, directory, ROLE_HIDDEN),
        Depth::Apart => ask(holder, directory, ROLE_APART),
    }
}

/// Whether the kernel keeps a process to the directories in which it said that it will write.
pub(crate) fn can_limit_writes(holder: &Program) -> Result<(), String> {
    ask(holder, Path::new("/"), ROLE_WRITES)
}

fn ask(holder: &Program, directory: &Path, role: &str) -> Result<(), String> {
    let output = Command::new(&holder.path)
        .args(&holder.arguments)
        .arg(directory)
        .env(ROLE_VARIABLE, role)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(said.lines().last().unwrap_or("no reason given").to_owned())
}

/// Set for the process that becomes the job: the same program, started again by the holder.
pub(crate) const ROLE_VARIABLE: &str = "MUSTER_HOLD_ROLE";
