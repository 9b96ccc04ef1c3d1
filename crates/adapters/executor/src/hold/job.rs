//! The job's main process and its pipes.

use std::io::{self, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use diagnosis::Exit;
use rustix::process::{Pid, PidfdFlags, WaitStatus, pidfd_open};
use types::{GivenSecret, Timestamp};

use super::container::{APPTAINER_INIT, OLD_APPTAINER_INIT};
use super::init::News;
use super::launch::HOLDER_VARIABLE;
use super::screen::{Screen, open_terminal};
use super::strays::Strays;
use super::{ROLE_LAUNCH, isolation};
use crate::os::clock::{boottime_ms, wall_clock};
use crate::os::process_tree::{self, Process};
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::sandbox::protection::Confinement;
use crate::secrets::delivery;

/// First processes that podman, docker and apptainer put into containers.
const CONTAINER_INITS: [&str; 6] = [
    "catatonit",
    "docker-init",
    "tini",
    "podman-init",
    APPTAINER_INIT,
    OLD_APPTAINER_INIT,
];

/// The running command as the holder sees it.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "what has happened to a process so far, in any order"
)]
pub(super) struct Job {
    pub(super) pid: u32,
    /// Readable when that process has ended.
    pub(super) pidfd: OwnedFd,
    /// Where the first process of a namespace tells of the command; none: it is the command.
    news: Option<UnixStream>,
    /// Its terminal, if it has one; what it writes there comes as standard output.
    pub(super) screen: Option<Screen>,
    /// Ends of the other children.
    pub(super) strays: Strays,
    /// None after end of file.
    pub(super) stdout: Option<OwnedFd>,
    /// None after end of file.
    pub(super) stderr: Option<OwnedFd>,
    pub(super) started_at: Timestamp,
    pub(super) started_boottime_ms: u64,
    /// How the command ended.
    pub(super) exit: Option<Exit>,
    is_in_container: bool,
    /// The first process in its container.
    inside: Option<Process>,
    /// It was found just now.
    is_entered: bool,
    /// The process with that number was waited for.
    pub(super) is_reaped: bool,
    /// The kernel says that nobody is left: no child of this subreaper.
    pub(super) tree_is_gone: bool,
}

impl Job {
    /// Starts this program again as the process that becomes the job (see [`super::launch`]): no fork of
    /// this process, and the job's first steps run as the job.
    /// Secrets come to it through a standard input that is in memory alone, or through the way to its helper.
    pub(super) fn spawn(
        confinement: &Confinement,
        secrets: &[GivenSecret],
        with_terminal: bool,
    ) -> io::Result<Self> {
        let stdin = match secrets.is_empty() || confinement.has_helper() {
            true => Stdio::null(),
            false => Stdio::from(delivery::in_memory(secrets)?),
        };
        let started_at = wall_clock();
        let started_boottime_ms = boottime_ms();
        let mut command = Command::new("/proc/self/exe");
        command
            .args(std::env::args_os().skip(1))
            .env(ROLE_VARIABLE, ROLE_LAUNCH)
            .env(HOLDER_VARIABLE, std::process::id().to_string())
            .stdin(stdin);
        let screen = match with_terminal {
            true => {
                let (ours, theirs) = open_terminal()?;
                // Its standard input as well, once it has read its secrets there.
                command.stdout(theirs.try_clone()?).stderr(theirs);
                Some(Screen::new(ours, started_boottime_ms))
            }
            false => {
                command.stdout(Stdio::piped()).stderr(Stdio::piped());
                None
            }
        };
        let (mut child, news) = match confinement.has_helper() {
            true => spawn_helper(&mut command, confinement.is_apart, secrets)?,
            false => (command.spawn()?, None),
        };
        // With it go our copies of the command's end of its terminal: when nobody has it open any more, that is its end.
        drop(command);
        let pid = child.id();
        let pidfd = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?;
        let stdout = match &screen {
            Some(screen) => Some(screen.terminal()?),
            None => child.stdout.take().map(OwnedFd::from),
        };
        let stderr = child.stderr.take().map(OwnedFd::from);
        for pipe in [&stdout, &stderr].into_iter().flatten() {
            rustix::io::ioctl_fionbio(pipe.as_fd(), true)?;
        }
        Ok(Self {
            pid,
            pidfd,
            news,
            screen,
            strays: Strays::default(),
            stdout,
            stderr,
            started_at,
            started_boottime_ms,
            exit: None,
            is_in_container: confinement.container.is_some(),
            inside: None,
            is_entered: false,
            is_reaped: false,
            tree_is_gone: false,
        })
    }

    /// Waits, without blocking, for whoever has ended: the main process, and orphans that became this
    /// subreaper's children. Without any child left the whole tree is gone.
    pub(super) fn reap(&mut self) -> io::Result<()> {
        self.listen();
        let reaped = self.strays.reap(self.pid)?;
        if let Some(status) = reaped.main {
            self.is_reaped = true;
            // Its last word may have come meanwhile.
            self.listen();
            self.exit.get_or_insert(exit_of(status));
        }
        if reaped.nobody_is_left {
            self.tree_is_gone = self.inside_tree()?.is_empty();
        }
        Ok(())
    }

    /// Takes what the first process has told.
    fn listen(&mut self) {
        while self.exit.is_none() {
            // Nothing there, or never more: then its own end tells.
            match self.news.as_mut().and_then(News::read) {
                Some(News::Inside(pid)) => {
                    self.inside = process_tree::read(pid);
                    self.is_entered = self.inside.is_some();
                }
                Some(news) => self.exit = news.exit(),
                None => return,
            }
        }
    }

    /// The first process in its container, once it is known.
    pub(super) fn inside_pid(&self) -> Option<u32> {
        self.inside.as_ref().map(|first| first.pid)
    }

    /// Once, when there is somebody in its container: the first process there.
    pub(super) fn entered(&mut self) -> Option<Process> {
        let is_entered = std::mem::take(&mut self.is_entered);
        self.first_inside().filter(|_| is_entered)
    }

    /// With it go all others.
    fn first_inside(&self) -> Option<Process> {
        let first = self.inside.as_ref()?;
        let lives = |now: &Process| now.start_ticks == first.start_ticks && !now.zombie;
        process_tree::read(first.pid).filter(lives)
    }

    /// What runs in its container, whoever is its parent.
    pub(super) fn inside_tree(&self) -> io::Result<Vec<Process>> {
        let Some(first) = self.first_inside() else {
            return Ok(Vec::new());
        };
        let mut tree = process_tree::descendants(first.pid)?;
        tree.push(first);
        Ok(tree)
    }

    /// All that must be gone at the end: the job with whoever holds it.
    pub(super) fn everything(&self) -> io::Result<Vec<Process>> {
        let mut all = process_tree::descendants(std::process::id())?;
        all.extend(self.inside_tree()?);
        Ok(all)
    }

    /// What wakes the holder when the command has ended.
    pub(super) fn news(&self) -> Option<&UnixStream> {
        self.news.as_ref().filter(|_| self.exit.is_none())
    }

    /// The living processes of the job: all below this subreaper but those that only hold its namespaces.
    pub(super) fn tree(&self) -> io::Result<Vec<Process>> {
        if self.is_in_container {
            let mut tree = self.inside_tree()?;
            // The container's own first process passes signals on: they would come twice.
            tree.retain(|process| !CONTAINER_INITS.contains(&process.name.as_str()));
            return Ok(tree);
        }
        let mut tree = process_tree::descendants(std::process::id())?;
        if self.news.is_some() {
            let own = std::process::id();
            // The first process of the namespace, or the one that made that and is its parent.
            let relays = |process: &Process| process.pid == self.pid && process.parent == own;
            let is_root = rustix::process::geteuid().is_root();
            tree.retain(|process| !relays(process) && (is_root || process.parent != self.pid));
        }
        Ok(tree)
    }
}

/// With a way to hear from it; perhaps in a process namespace of its own. Who is not root makes that in the child.
fn spawn_helper(
    command: &mut Command,
    is_apart: bool,
    secrets: &[GivenSecret],
) -> io::Result<(Child, Option<UnixStream>)> {
    let (mut ours, theirs) = UnixStream::pair()?;
    command.stdin(Stdio::from(OwnedFd::from(theirs)));
    let child = match is_apart && rustix::process::geteuid().is_root() {
        true => isolation::with_own_processes(|| command.spawn())?,
        false => command.spawn()?,
    };
    // Its end of the pair must be the only one: it tells whether anybody is there.
    command.stdin(Stdio::null());
    // Also when there are none: it waits for this word. One that has ended already tells by its exit.
    if let Err(error) = ours.write_all(&delivery::framed(secrets))
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        return Err(error);
    }
    ours.set_nonblocking(true)?;
    Ok((child, Some(ours)))
}

fn exit_of(status: WaitStatus) -> Exit {
    let code = status.exit_status().map(Exit::Code);
    let signal = status.terminating_signal().map(Exit::Signal);
    code.or(signal).unwrap_or(Exit::Never)
}

/// How a shell has an end.
pub(super) fn ending_code(exit: Exit) -> i32 {
    match exit {
        Exit::Code(code) => code,
        Exit::Signal(signal) => 128 + signal,
        Exit::Never => -1,
    }
}
