//! Builds an environment: the same program as the holder, started by the node in another role. One process watches, and
//! kills all that the build started as soon as the node lets go of its standard input; below it another becomes the
//! job's user and runs the programs of the order.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus, Stdio};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, pidfd_open, wait};

use super::isolation::Own;
use super::launch::{HOLDER_VARIABLE, give_up_rights};
use super::{ROLE_BUILD_STEPS, container};
use crate::environments::BuildOrder;
use crate::os::process_tree;
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::secrets::delivery;

/// Most rounds of killing: each kills all that it finds.
const MAX_KILL_ROUNDS: u32 = 100;
/// Exit code of a build that was stopped or could not begin.
const NOT_BUILT: u8 = 125;

/// Watches over a build until it ends, or until the node lets go.
pub(super) fn watch(directory: &Path) -> ExitCode {
    match watched(directory) {
        Ok(code) => ExitCode::from(code),
        Err(error) => fail(&error),
    }
}

fn watched(directory: &Path) -> io::Result<u8> {
    let container = BuildOrder::read(directory)?.confinement.container;
    rustix::process::setsid()?;
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    // The node leaves them first, also when there are none; from then on its end alone is waited for.
    let stdin = io::stdin();
    let mut node = File::from(stdin.as_fd().try_clone_to_owned()?);
    let secrets = delivery::read(&mut node)?;
    let mut child = Command::new("/proc/self/exe")
        .args(std::env::args_os().skip(1))
        .env(ROLE_VARIABLE, ROLE_BUILD_STEPS)
        .env(HOLDER_VARIABLE, std::process::id().to_string())
        .stdin(Stdio::from(delivery::in_memory(&secrets)?))
        .spawn()?;
    drop(secrets);
    let pidfd = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?;
    let let_go = loop {
        let mut events = [
            PollFd::new(&stdin, PollFlags::IN),
            PollFd::new(&pidfd, PollFlags::IN),
        ];
        match poll(&mut events, None) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        }
        if !events[1].revents().is_empty() {
            break false;
        }
        if !events[0].revents().is_empty() {
            break true;
        }
    };
    let code = match let_go {
        true => None,
        false => child.wait()?.code(),
    };
    kill_tree()?;
    // A daemon's containers are not below this process.
    if let Some(container) = container {
        container::remove(&container.program, &container::build_name(directory));
    }
    Ok(code
        .and_then(|code| u8::try_from(code).ok())
        .unwrap_or(NOT_BUILT)) // ended by a signal
}

/// Nothing of a build outlives it.
fn kill_tree() -> io::Result<()> {
    for _round in 0..MAX_KILL_ROUNDS {
        for process in process_tree::descendants(std::process::id())? {
            process_tree::signal(&process, Signal::KILL)?;
        }
        let mut options = WaitOptions::empty();
        loop {
            match wait(options) {
                Err(rustix::io::Errno::CHILD) => return Ok(()),
                Ok(Some(_)) => options = WaitOptions::NOHANG,
                Ok(None) => break,
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Err(io::Error::other(
        "the build keeps starting processes that cannot be killed",
    ))
}

/// Runs the programs of the order in `directory`, one after the other.
pub(super) fn run_steps(directory: &Path) -> ExitCode {
    match stepped(directory) {
        Ok(code) => ExitCode::from(code),
        Err(error) => fail(&error),
    }
}

fn stepped(directory: &Path) -> io::Result<u8> {
    let order = BuildOrder::read(directory)?;
    let secrets = delivery::read(&mut io::stdin().lock())?;
    rustix::process::setsid()?;
    if let Some(container) = &order.confinement.container {
        return container::build(directory, &order, container, &secrets).map(code_of);
    }
    let writes: Vec<PathBuf> = order.writes.iter().map(PathBuf::from).collect();
    let own = Own {
        data: None,
        data_mounts: &[],
        kept: &writes,
        temporary: None,
        workspace: order.workspace.as_deref().map(Path::new),
        gpu_devices: None,
    };
    give_up_rights(&order.confinement, &own)?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    // After the change of user, which takes the wish back (prctl(2)).
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    for step in &order.steps {
        let Some((program, arguments)) = step.split_first() else {
            continue;
        };
        let status = Command::new(program)
            .args(arguments)
            .env_clear()
            .envs(order.variables.iter().map(|(name, value)| (name, value)))
            .envs(delivery::build_variables(&secrets))
            .current_dir(&order.working_directory)
            .stdin(Stdio::null())
            .process_group(0)
            .status()
            .map_err(|error| io::Error::other(format!("{program} cannot be run: {error}")))?;
        if !status.success() {
            return Ok(code_of(status));
        }
    }
    Ok(0)
}

fn code_of(status: ExitStatus) -> u8 {
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.unwrap_or(NOT_BUILT) // ended by a signal
}

fn fail(error: &io::Error) -> ExitCode {
    if writeln!(io::stderr(), "the build cannot be run: {error}").is_err() {
        // Nobody listens; the exit code still tells.
    }
    ExitCode::from(NOT_BUILT)
}
