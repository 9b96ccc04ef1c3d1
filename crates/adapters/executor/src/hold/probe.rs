//! Tries what the kernel permits, in processes of their own: nobody sees what they do.

use std::io;
use std::path::Path;
use std::process::{Command, ExitCode};

use super::isolation::{self, Own};
use super::{chain, log, overlay, writes};
use crate::sandbox::probe::{ROLE_HIDDEN, ROLE_OVERLAY, ROLE_VARIABLE, ROLE_WRITES};
use crate::sandbox::protection::Confinement;

/// Of the first process in a process namespace.
pub(super) const ROLE_INSIDE: &str = "probe-inside";
/// The process that tries it.
pub(super) fn run(role: &str, directory: &Path) -> ExitCode {
    let tried = match role {
        ROLE_HIDDEN => hidden(directory, false),
        ROLE_INSIDE => hidden(directory, true),
        ROLE_OVERLAY => isolation::enter_mount_namespace().and_then(|()| overlay::probe(directory)),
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
        data: None,
        data_mounts: &[],
        kept: &[],
        temporary: None,
        workspace: None,
        gpu_devices: None,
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
