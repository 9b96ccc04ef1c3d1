//! The last steps between holder and job, in the process that becomes the job, or its first one: a session of its own,
//! another user, a hidden node, death together with the holder, working directory and environment, then the command.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use rustix::process::{Gid, Signal, Uid};
use serde::{Deserialize, Serialize};
use types::{GivenSecret, codec};

use super::init::{self, ToHolder};
use super::isolation::{self, Own};
use super::{ROLE_FIRST, chain, container, log, writes};
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::{MAX_STORED_BYTES, OrderV1};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::accounts::Account;
use crate::os::durable_file;
use crate::sandbox::gpu_devices;
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::sandbox::protection::Confinement;
use crate::secrets::delivery;
use crate::workspace::outputs::shared_memory;

/// Exit code of a job process that never became the command, as shells have it.
pub(super) const NOT_LAUNCHED: u8 = 127;
/// Between two looks whether somebody is at the terminal: not felt by a person.
const LOOK_INTERVAL_NS: i64 = 20_000_000;

/// Why the command was not started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LaunchError {
    /// The program is not there or cannot be executed.
    Command {
        /// What the kernel said.
        error: String,
    },
    /// The working directory is not there or outside the tree.
    WorkingDirectory {
        /// What was wrong with it.
        error: String,
    },
    /// This process could not be prepared.
    Preparation {
        /// What the kernel said.
        error: String,
    },
    /// Its image cannot be had, or no container be made of it.
    Image {
        /// What the container program said.
        error: String,
    },
    /// The program, or the way to it, is not for this user.
    NotAllowed {
        /// What the kernel said.
        error: String,
    },
}

/// Becomes the job, or leaves the reason and ends with 127.
pub(super) fn launch(directory: &AttemptDirectory) -> ExitCode {
    let order = directory.read_whole_order();
    let is_first = std::env::var(ROLE_VARIABLE).is_ok_and(|role| role == ROLE_FIRST);
    if let Ok(Some((_, confinement, _))) = &order
        && confinement.is_apart
        && !is_first
        && !rustix::process::geteuid().is_root()
    {
        return relay();
    }
    // Opened before anything is given up: afterwards this process may not write there.
    let report = match durable_file::create(&directory.launch_error(), b"") {
        Ok(report) => report,
        Err(error) => {
            log(&format!("the launch error cannot be stored: {error}"));
            return ExitCode::from(NOT_LAUNCHED);
        }
    };
    let secrets = match delivery::read(&mut io::stdin().lock()) {
        Ok(secrets) => secrets,
        Err(error) => return fail(report, &preparation(&format!("its secrets: {error}"))),
    };
    let launched = match order {
        Ok(Some((order, confinement, _))) => become_job(directory, &order, &confinement, &secrets),
        Ok(None) => Err(preparation("the launch spec is missing")),
        Err(error) => Err(preparation(&chain(&error))),
    };
    match launched {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(report, &error),
    }
}

/// Makes the namespaces of a job whose node is not root, in which its first process is a child of this one. This one only
/// waits: it cannot enter them itself.
fn relay() -> ExitCode {
    let relayed = isolation::enter_as_user().and_then(|()| {
        // So that it goes with its holder, and the first process with it.
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
        if !is_child_of_holder() {
            return Err(io::Error::other("the supervisor has exited"));
        }
        let holder = io::stdin().as_fd().try_clone_to_owned()?;
        Command::new("/proc/self/exe")
            .args(std::env::args_os().skip(1))
            .env(ROLE_VARIABLE, ROLE_FIRST)
            .stdin(Stdio::from(holder))
            .status()
    });
    match relayed {
        Ok(status) => ExitCode::from(u8::try_from(status.code().unwrap_or(1)).unwrap_or(1)),
        Err(error) => {
            log(&format!("the job's namespaces cannot be made: {error}"));
            ExitCode::from(NOT_LAUNCHED)
        }
    }
}

/// Runs the command: in this process, which it then is, or below it until nobody is left.
fn become_job(
    directory: &AttemptDirectory,
    order: &OrderV1,
    confinement: &Confinement,
    secrets: &[GivenSecret],
) -> Result<(), LaunchError> {
    let failed = |error: &dyn std::fmt::Display| preparation(&error.to_string());
    rustix::process::setsid().map_err(|error| failed(&error))?;
    if order.terminal {
        let taken = rustix::process::ioctl_tiocsctty(io::stdout());
        taken.map_err(|error| preparation(&format!("its terminal is not its own: {error}")))?;
    }
    let plan = WorkspacePlan::read(directory).map_err(|error| failed(&error))?;
    let plan = plan.unwrap_or_default();
    let kept = plan.writable(directory);
    let own = Own {
        data: Some(&crate::workspace::data::root(directory)),
        data_mounts: &plan.additions.data_mounts,
        kept: &kept,
        temporary: Some(&kept[1]),
        workspace: plan.is_mounted.then_some(&kept[0]),
        gpu_devices: allowed_devices(order),
    };
    if confinement.container.is_none() {
        give_up_rights(confinement, &own).map_err(|error| failed(&error))?;
    }
    // After the change of user, which takes the wish back (prctl(2)).
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| failed(&error))?;
    // The holder may have died before the death signal was asked for.
    let mut holder = match confinement.has_helper() {
        true => Some(ToHolder::open().map_err(|error| failed(&error))?),
        false => None,
    };
    let lives = holder
        .as_ref()
        .map_or_else(is_child_of_holder, ToHolder::is_heard);
    if !lives {
        return Err(preparation("the supervisor has exited"));
    }
    if order.terminal {
        let waited = wait_for_somebody();
        waited.map_err(|error| preparation(&format!("cannot query its terminal: {error}")))?;
    }
    let working_directory = working_directory(directory, order, &plan);
    let working_directory = working_directory.map_err(|error| LaunchError::WorkingDirectory {
        error: format!("{}: {error}", order.working_directory),
    })?;
    let Some((program, arguments)) = order.command.split_first() else {
        return Err(LaunchError::Command {
            error: "the command is empty".to_owned(),
        });
    };
    if let (Some(container), Some(holder)) = (&confinement.container, &mut holder) {
        let what = (confinement, container, secrets);
        return container::run((directory, &plan), order, what, &working_directory, holder);
    }
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_clear()
        .envs(order.variables.iter().map(|(name, value)| (name, value)))
        .envs(path_with_python(order, &kept[1]).map(|path| ("PATH", path)))
        .current_dir(working_directory);
    command.stdin(input(order).map_err(|error| failed(&error))?);
    command.envs(delivery::variables(secrets));
    run_command(command, holder, confinement, &kept[1])
}

fn run_command(
    mut command: Command,
    holder: Option<ToHolder>,
    confinement: &Confinement,
    temporary: &Path,
) -> Result<(), LaunchError> {
    let at_exit = || {
        if !confinement.shares_memory {
            // It fails only where the job has filled or deleted its own directory.
            drop(shared_memory::list_models(temporary));
        }
    };
    let error = match holder {
        None => command.exec(),
        Some(mut holder) => match init::run(&mut command, &mut holder, at_exit) {
            Ok(()) => return Ok(()),
            Err(error) => error,
        },
    };
    Err(match (error.kind(), error.to_string()) {
        (io::ErrorKind::PermissionDenied, error) => LaunchError::NotAllowed { error },
        (_, error) => LaunchError::Command { error },
    })
}

/// The job's `PATH` with a link to `python3` at its end, if it has no `python`. Debian and Ubuntu install Python only under the first
/// name, whereas most users' shells have both.
fn path_with_python(order: &OrderV1, temporary: &Path) -> Option<String> {
    let (_, path) = order.variables.iter().rfind(|(name, _)| name == "PATH")?;
    let find = |name: &str| {
        let mut files = path
            .split(':')
            .map(|directory| Path::new(directory).join(name));
        files.find(|file| file.is_absolute() && file.is_file())
    };
    let python3 = find("python3").filter(|_| find("python").is_none())?;
    let directory = temporary.join(".muster-python");
    let linked = std::fs::create_dir(&directory)
        .and_then(|()| std::os::unix::fs::symlink(python3, directory.join("python")));
    linked.ok()?; // The job then reports that the command is missing.
    Some(format!("{path}:{}", directory.display()))
}

/// The first entry is the node's; a later one would be the experiment's.
fn allowed_devices(order: &OrderV1) -> Option<&str> {
    let mut variables = order.variables.iter();
    let devices = variables.find(|(name, _)| name == gpu_devices::VARIABLE);
    devices.map(|(_, files)| files.as_str())
}

/// What the command reads: its terminal, which is its standard output as well, or nothing. What this process has there is
/// not for it: secrets came that way, or its end is told there.
pub(super) fn input(order: &OrderV1) -> io::Result<Stdio> {
    Ok(match order.terminal {
        true => io::stdout().as_fd().try_clone_to_owned()?.into(),
        false => Stdio::null(),
    })
}

/// Its parent is the holder still: of a process whose parent died another one is.
fn is_child_of_holder() -> bool {
    let holder = std::env::var(HOLDER_VARIABLE).unwrap_or_default();
    let parent = rustix::process::getppid().map(|pid| pid.as_raw_pid().to_string());
    parent.as_deref() == Some(holder.as_str())
}

/// Gives up what a job must not have of its node and of its machine.
pub(super) fn give_up_rights(confinement: &Confinement, own: &Own<'_>) -> io::Result<()> {
    isolation::cover(confinement, own)
        .map_err(|error| io::Error::other(format!("mounting the job's directories: {error}")))?;
    if confinement.account.is_none() && confinement.hidden.is_none() {
        return Ok(());
    }
    if let Some(account) = &confinement.account {
        become_user(account)
            .map_err(|error| io::Error::other(format!("becoming {}: {error}", account.name)))?;
    }
    let data = own
        .data
        .filter(|data| confinement.hidden.is_some() && data.is_dir());
    stay_without_rights(
        confinement,
        &[own.kept, &Vec::from_iter(data.map(Path::to_owned))].concat(),
    )
}

/// No program with a set-user-id bit gives back what was given up, and none writes elsewhere than it may.
pub(super) fn stay_without_rights(confinement: &Confinement, kept: &[PathBuf]) -> io::Result<()> {
    rustix::thread::set_no_new_privs(true)?;
    rustix::thread::clear_ambient_capability_set()?;
    if let Some(places) = &confinement.writes {
        let kept = kept.iter().filter_map(|path| path.to_str()); // the data directory is text
        let places: Vec<&str> = places.iter().map(String::as_str).chain(kept).collect();
        writes::limit(&places)
            .map_err(|error| io::Error::other(format!("restricting its writes: {error}")))?;
    }
    Ok(())
}

/// This process has one thread: changing the thread's ids changes the process's.
pub(super) fn become_user(account: &Account) -> io::Result<()> {
    let (user, group) = (Uid::from_raw(account.uid), Gid::from_raw(account.gid));
    // So that the job can open /dev/stdout and /dev/stderr by name.
    rustix::fs::fchown(io::stdout(), Some(user), Some(group))?;
    rustix::fs::fchown(io::stderr(), Some(user), Some(group))?;
    let groups: Vec<Gid> = account.groups.iter().copied().map(Gid::from_raw).collect();
    rustix::thread::set_thread_groups(&groups)?;
    rustix::thread::set_thread_res_gid(group, group, group)?;
    rustix::thread::set_thread_res_uid(user, user, user)?;
    Ok(())
}

/// Until somebody is at its terminal, which has a size from then on: a program looks at it once, when it starts. The
/// holder ends this if nobody comes.
fn wait_for_somebody() -> io::Result<()> {
    while rustix::termios::tcgetwinsize(io::stdout())?.ws_row == 0 {
        let pause = rustix::event::Timespec {
            tv_sec: 0,
            tv_nsec: LOOK_INTERVAL_NS,
        };
        match rustix::event::poll(&mut [], Some(&pause)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Process id of the holder, told to the process that becomes the job.
pub(super) const HOLDER_VARIABLE: &str = "MUSTER_HOLD_PARENT";

/// Where the command starts: inside the tree, links followed.
pub(super) fn working_directory(
    directory: &AttemptDirectory,
    order: &OrderV1,
    plan: &WorkspacePlan,
) -> io::Result<PathBuf> {
    let work = directory.work().canonicalize()?;
    let wanted = work.join(&order.working_directory).canonicalize()?;
    match wanted.strip_prefix(&work) {
        Ok(inside) => Ok(plan
            .visible_root(directory)
            .components()
            .chain(inside.components())
            .collect()),
        Err(_) => Err(io::Error::other("it is outside the source tree")),
    }
}

fn preparation(error: &str) -> LaunchError {
    LaunchError::Preparation {
        error: error.to_owned(),
    }
}

fn fail(mut report: File, error: &LaunchError) -> ExitCode {
    if let Err(error) = report.write_all(&codec::encode(error)) {
        log(&format!("the launch error cannot be stored: {error}"));
    }
    ExitCode::from(NOT_LAUNCHED)
}

/// What a launching process left behind; none if the command was started.
pub(super) fn read_launch_error(directory: &AttemptDirectory) -> Option<LaunchError> {
    let bytes = durable_file::read_if_there(&directory.launch_error(), MAX_STORED_BYTES);
    match bytes {
        Ok(bytes) => bytes.filter(|bytes| !bytes.is_empty()).map(|bytes| {
            codec::decode(&bytes, MAX_STORED_BYTES).unwrap_or_else(|error| {
                LaunchError::Preparation {
                    error: format!("and its reason does not decode: {error}"),
                }
            })
        }),
        Err(error) => Some(LaunchError::Preparation {
            error: format!("and its reason cannot be read: {error}"),
        }),
    }
}
