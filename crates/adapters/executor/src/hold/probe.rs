//! Tries what the kernel permits, in processes of their own: nobody sees what they do.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use super::isolation::{self, Own};
use super::{ROLE_VARIABLE, chain, log, writes};
use crate::sandbox::protection::Confinement;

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
pub(super) const ROLE_HIDDEN: &str = "probe-hidden";
pub(super) const ROLE_APART: &str = "probe-apart";
/// Of the first process in a process namespace.
pub(super) const ROLE_INSIDE: &str = "probe-inside";
pub(super) const ROLE_WRITES: &str = "probe-writes";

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

/// The process that tries it.
pub(super) fn run(role: &str, directory: &Path) -> ExitCode {
    let tried = match role {
        ROLE_HIDDEN => hidden(directory, false),
        ROLE_INSIDE => hidden(directory, true),
        ROLE_WRITES => writes::limit(&[]),
        _ => apart(),
    };
    match tried {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(&chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn apart() -> io::Result<()> {
    let mut inside = Command::new("/proc/self/exe");
    inside.args(std::env::args_os().skip(1));
    inside.env(ROLE_VARIABLE, ROLE_INSIDE);
    let output = if rustix::process::geteuid().is_root() {
        isolation::with_own_processes(|| inside.output())?
    } else {
        isolation::enter_as_user()?;
        inside.output()?
    };
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        )),
    }
}

fn hidden(directory: &Path, is_apart: bool) -> io::Result<()> {
    let confinement = Confinement {
        hidden: directory.to_str().map(str::to_owned),
        is_apart,
        ..Confinement::default()
    };
    let own = Own {
        kept: &[],
        temporary: None,
    };
    isolation::cover(&confinement, &own)?;
    let left = std::fs::read_dir(directory)?.count();
    if left > 0 {
        return Err(io::Error::other(format!("{left} entries are still seen")));
    }
    let number = std::fs::read_link("/proc/self")?;
    if is_apart && number != Path::new("1") {
        return Err(io::Error::other("other processes are still seen"));
    }
    Ok(())
}
