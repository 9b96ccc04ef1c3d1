//! The last steps of a command that somebody runs inside the attempt, in the process that becomes it: into the cgroups and
//! namespaces of the attempt's own command, then all that this one went through.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use nix::sys::signal::SigSet;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Signal, chroot, fchdir};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::hold::container::{first_inside, inside};
use crate::hold::launch::{
    HOLDER_VARIABLE, NOT_LAUNCHED, become_user, stay_without_rights, working_directory,
};
use crate::os::process_tree;
use crate::sandbox::cgroup::JobCgroups;
use crate::sandbox::containers::ContainerKind;
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::sandbox::protection::Confinement;

/// Process id of the attempt's own command.
pub(super) const JOB_VARIABLE: &str = "MUSTER_HOLD_JOB";
/// `TERM` of the command; set only if it has a terminal.
pub(super) const TERMINAL_VARIABLE: &str = "MUSTER_HOLD_TERMINAL";
/// Before the words of the command, among the arguments of this program.
pub(super) const SEPARATOR: &str = "--";
/// What a shell returns for a program that is there and cannot be executed.
const NOT_EXECUTABLE: u8 = 126;

/// Looks whether the command has begun, some milliseconds apart: several seconds, as a start may take.
const BEGIN_LOOKS: u32 = 1_000;

/// The namespaces that an attempt may have of its own. That of users is first: it gives the right to the others.
const NAMESPACES: [(&str, LinkNameSpaceType); 6] = [
    ("user", LinkNameSpaceType::User),
    ("mnt", LinkNameSpaceType::Mount),
    ("net", LinkNameSpaceType::Network),
    ("uts", LinkNameSpaceType::HostNameAndNISDomainName),
    ("ipc", LinkNameSpaceType::InterProcessCommunication),
    ("pid", LinkNameSpaceType::ProcessID),
];

/// Becomes the command, or runs it in the process namespace of the attempt; or says on its standard error why not.
pub(in crate::hold) fn enter(directory: &AttemptDirectory) -> ExitCode {
    let words = std::env::args_os().skip_while(|word| word != SEPARATOR);
    let words: Vec<OsString> = words.skip(1).collect();
    let program = words.first().cloned().unwrap_or_default();
    let (line, code) = match prepare(directory, &words) {
        Ok((mut command, is_apart)) => {
            let error = match is_apart {
                false => command.exec(),
                true => match run_below(&mut command) {
                    Ok(code) => return code,
                    Err(error) => error,
                },
            };
            let code = match error.kind() {
                io::ErrorKind::NotFound => NOT_LAUNCHED,
                _ => NOT_EXECUTABLE,
            };
            (format!("{}: {error}", program.display()), code)
        }
        Err(error) => (format!("entering the attempt: {error}"), NOT_EXECUTABLE),
    };
    if writeln!(io::stderr(), "muster: {line}").is_err() {
        // Nobody listens; the exit code still tells.
    }
    ExitCode::from(code)
}

/// Only a child of this process is in the process namespace that it joined. Signals to the group of both are for the child.
fn run_below(command: &mut Command) -> io::Result<ExitCode> {
    let mut child = command.spawn()?;
    SigSet::all().thread_block()?;
    let status = child.wait()?;
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    let code = code.unwrap_or(-1);
    Ok(ExitCode::from(u8::try_from(code).unwrap_or(NOT_EXECUTABLE)))
}

/// The command, ready to be run; whether that takes another process.
fn prepare(directory: &AttemptDirectory, words: &[OsString]) -> io::Result<(Command, bool)> {
    let order = directory.read_whole_order().map_err(io::Error::other)?;
    let (order, confinement, _) =
        order.ok_or_else(|| io::Error::other("the launch spec is missing"))?;
    let plan = WorkspacePlan::read(directory)?.unwrap_or_default();
    let (program, arguments) = words
        .split_first()
        .ok_or_else(|| io::Error::other("the command is empty"))?;
    let job = std::env::var(JOB_VARIABLE).unwrap_or_default();
    let job = job.parse().map_err(io::Error::other)?;
    rustix::process::setsid()?;
    let terminal = std::env::var_os(TERMINAL_VARIABLE);
    if terminal.is_some() {
        rustix::process::ioctl_tiocsctty(io::stdin())?;
    }
    if let Some(container) = &confinement.container
        && container.program.kind != ContainerKind::Apptainer
    {
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
        let directory = working_directory(directory, &order, &plan)?;
        let name = &order.cgroups.name;
        let with_terminal = terminal.is_some();
        let command = inside(&container.program, name, &directory, words, with_terminal);
        return Ok((command, false));
    }
    // By apptainer, which itself lets nobody into what it runs.
    let in_image = confinement.container.is_some();
    let (job, environment) = wait_for_begin(job, in_image)?;
    JobCgroups::existing(&order.cgroups).join(std::process::id())?;
    let kept = plan.writable(directory);
    let joined = join(job, &confinement)?;
    if (joined.any && confinement.hidden.is_some()) || in_image || confinement.account.is_some() {
        stay_without_rights(&confinement, &kept)?;
    }
    // After the change of user, which takes the wish back (prctl(2)).
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    let holder = std::env::var(HOLDER_VARIABLE).unwrap_or_default();
    let parent = rustix::process::getppid().map(|pid| pid.as_raw_pid().to_string());
    if parent.as_deref() != Some(holder.as_str()) {
        return Err(io::Error::other("the supervisor has exited"));
    }
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_clear()
        .envs(variables(&order, &environment, in_image))
        .current_dir(working_directory(directory, &order, &plan)?);
    if let Some(terminal) = terminal.filter(|name| !name.is_empty()) {
        command.env("TERM", terminal);
    }
    Ok((command, joined.processes))
}

/// Those of the order, and secrets: their values are in no file, but the attempt's own command has them. In an image it has
/// all that a command gets there.
fn variables(order: &OrderV1, environment: &[u8], in_image: bool) -> Vec<(OsString, OsString)> {
    // A program that shows another name of itself writes over them.
    let in_image = in_image && !environment.is_empty();
    let own = order.variables.iter().filter(|_| !in_image);
    let own = own.map(|(name, value)| (OsString::from(name), OsString::from(value)));
    let is_secret = |name: &[u8]| {
        let mut secrets = order.secrets.iter();
        secrets.any(|secret| secret.variable.as_bytes() == name)
    };
    let given = environment.split(|byte| *byte == 0).filter_map(|one| {
        let (name, value) = one.split_at(one.iter().position(|byte| *byte == b'=')?);
        let text = |bytes: &[u8]| OsStr::from_bytes(bytes).to_owned();
        (in_image || is_secret(name)).then(|| (text(name), text(&value[1..])))
    });
    own.chain(given).collect()
}

/// The attempt's own command and its variables as soon as it has begun. Until then `job` is still muster's process, with all
/// that a job must not see; and where the attempt has processes of its own it stays that, with the command below it. In an
/// image the command is below the first process there.
fn wait_for_begin(job: u32, in_image: bool) -> io::Result<(u32, Vec<u8>)> {
    for _look in 0..BEGIN_LOOKS {
        let mut at = match in_image {
            false => Some(job),
            true => first_inside(job)?.map_or(Ok(None), first_child)?,
        };
        while let Some(pid) = at {
            match variables_of(pid) {
                Whose::Command(variables) => return Ok((pid, variables)),
                Whose::Muster => at = first_child(pid)?,
                Whose::Nobody => break,
            }
        }
        if process_tree::read(job).is_none_or(|process| process.zombie) {
            break;
        }
        super::pump::pause();
    }
    let line = "its command has exited or not started: one with a terminal waits for a client to attach, and one in a container for its image";
    Err(io::Error::other(line))
}

/// Whose process it is, by its variables.
enum Whose {
    Command(Vec<u8>),
    Muster,
    /// It is over, or just being replaced.
    Nobody,
}

fn variables_of(pid: u32) -> Whose {
    let role = format!("{ROLE_VARIABLE}=");
    let variables = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
    let mut each = variables.split(|byte| *byte == 0);
    match each.any(|variable| variable.starts_with(role.as_bytes())) {
        true => Whose::Muster,
        false if variables.first().is_none_or(|byte| *byte == 0) => match is_other_program(pid) {
            true => Whose::Command(Vec::new()),
            false => Whose::Nobody,
        },
        false => Whose::Command(variables),
    }
}

/// Whether it runs something else than this program; not if it is over.
fn is_other_program(pid: u32) -> bool {
    let program = |pid: &str| std::fs::read_link(format!("/proc/{pid}/exe"));
    let theirs = program(&pid.to_string());
    theirs.is_ok_and(|theirs| program("self").is_ok_and(|own| own != theirs))
}

/// What it started before all else.
fn first_child(pid: u32) -> io::Result<Option<u32>> {
    let mut below = process_tree::descendants(pid)?;
    below.retain(|process| process.parent == pid);
    let first = below
        .iter()
        .min_by_key(|process| (process.start_ticks, process.pid));
    Ok(first.map(|process| process.pid))
}

/// What was entered.
struct Joined {
    any: bool,
    /// This process itself stays outside of that namespace: only its children are in it.
    processes: bool,
}

/// Goes where the attempt's own command is, and becomes its user.
fn join(job: u32, confinement: &Confinement) -> io::Result<Joined> {
    let change_user = || confinement.account.as_ref().map_or(Ok(()), become_user);
    if confinement.container.is_none() {
        let joined = join_namespaces(job)?;
        change_user()?;
        return Ok(joined);
    }
    // Before the namespaces: those of apptainer are that user's own, and nobody in them can become another.
    change_user()?;
    // The root of the mount namespace may be another. This one is not opened to be read: it may be for those inside only.
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let root = rustix::fs::open(format!("/proc/{job}/root"), flags, Mode::empty())?;
    let joined = join_namespaces(job)?;
    fchdir(&root)?;
    chroot(".")?;
    Ok(joined)
}

/// Enters those in which the attempt's own command is and this process is not.
fn join_namespaces(job: u32) -> io::Result<Joined> {
    let of_job = PathBuf::from(format!("/proc/{job}/ns"));
    let own = Path::new("/proc/self/ns");
    let mut others = Vec::new();
    for (name, kind) in NAMESPACES {
        let theirs = std::fs::read_link(of_job.join(name)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::other("the attempt's command has exited"),
            _ => error,
        })?;
        if std::fs::read_link(own.join(name))? != theirs {
            // Opened now: another root may hide them later.
            others.push((File::open(of_job.join(name))?, kind));
        }
    }
    for (namespace, kind) in &others {
        move_into_link_name_space(namespace.as_fd(), Some(*kind))?;
    }
    let processes = |(_, kind): &(File, LinkNameSpaceType)| *kind == LinkNameSpaceType::ProcessID;
    Ok(Joined {
        any: !others.is_empty(),
        processes: others.iter().any(processes),
    })
}
