//! A command that somebody runs inside the attempt.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::process::{Child, Command, Stdio};
use std::sync::PoisonError;

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitStatus, kill_process_group, pidfd_open, pidfd_send_signal,
};
use types::{SessionFrame, SessionTerminal};

use super::Inside;
use super::enter::{JOB_VARIABLE, SEPARATOR, TERMINAL_VARIABLE};
use super::pump::{Gesture, Pump};
use crate::hold::ROLE_ENTER;
use crate::hold::launch::HOLDER_VARIABLE;
use crate::hold::screen::{open_terminal, resize};
use crate::os::clock::boottime_ms;
use crate::sandbox::probe::ROLE_VARIABLE;

/// Between SIGHUP and SIGKILL when the person is gone.
const LEFT_GRACE_MS: u64 = 5_000;
/// The same when the attempt's own command is over, whose end must not wait for this one.
const OVER_GRACE_MS: u64 = 500;

/// Runs it to its end, or to that of the person's connection or of the attempt.
pub(super) fn run(
    pump: &mut Pump,
    inside: &Inside,
    words: &[String],
    terminal: Option<&SessionTerminal>,
) -> io::Result<()> {
    let (child, screen) = match start(pump, inside, words, terminal) {
        Ok(started) => started,
        Err(error) => {
            pump.tell(&SessionFrame::Said(format!(
                "no process could be made: {error}"
            )));
            return pump.finish(i32::from(crate::hold::launch::NOT_LAUNCHED));
        }
    };
    let pid = Pid::from_child(&child);
    let mut running = Running {
        pid,
        pidfd: pidfd_open(pid, PidfdFlags::empty())?,
        kill_at_ms: None,
    };
    let status = loop {
        let over = (running.kill_at_ms.is_none()).then_some(inside.over.as_fd());
        let others: Vec<_> = over.into_iter().chain([running.pidfd.as_fd()]).collect();
        pump.turn(&others, running.kill_at_ms)?;
        while let Some(gesture) = pump.gesture() {
            match (gesture, &screen) {
                (Gesture::Resized(size), Some(screen)) => resize(screen, size)?,
                (Gesture::Resized(_), None) => {}
                (Gesture::HungUp, _) => running.hang_up(LEFT_GRACE_MS),
            }
        }
        if let Some(status) = inside.strays.end_of(pid) {
            break status;
        }
        if pump.is_gone() {
            pump.disconnect();
            running.hang_up(LEFT_GRACE_MS);
        } else if inside.is_over()? {
            running.hang_up(OVER_GRACE_MS);
        }
        running.enforce();
    };
    pump.drain()?;
    if inside.is_over()? {
        pump.tell(&SessionFrame::Said("the attempt has ended".to_owned()));
    }
    pump.finish(shell_code(status))
}

/// How a shell has an end.
fn shell_code(status: WaitStatus) -> i32 {
    let signal = status.terminating_signal().map(|signal| 128 + signal);
    status.exit_status().or(signal).unwrap_or(-1)
}

/// Starts this program again as the process that becomes the command; the holder's end of its terminal, if it has one.
fn start(
    pump: &mut Pump,
    inside: &Inside,
    words: &[String],
    terminal: Option<&SessionTerminal>,
) -> io::Result<(Child, Option<OwnedFd>)> {
    let mut command = Command::new("/proc/self/exe");
    command
        .args(std::env::args_os().skip(1))
        .arg(SEPARATOR)
        .args(words)
        .env(ROLE_VARIABLE, ROLE_ENTER)
        .env(HOLDER_VARIABLE, std::process::id().to_string())
        .env(JOB_VARIABLE, inside.job.to_string());
    // Nothing in there can panic half way; and it is only about the order.
    let _making = inside.making.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(terminal) = terminal else {
        let pipes = [Stdio::piped(), Stdio::piped(), Stdio::piped()];
        let [input, output, errors] = pipes;
        let mut child = command.stdin(input).stdout(output).stderr(errors).spawn()?;
        let outputs = [
            child.stdout.take().map(OwnedFd::from),
            child.stderr.take().map(OwnedFd::from),
        ];
        pump.connect(child.stdin.take().map(OwnedFd::from), outputs)?;
        return Ok((child, None));
    };
    let (ours, theirs) = open_terminal()?;
    resize(&ours, terminal.size)?;
    command
        .env(TERMINAL_VARIABLE, &terminal.name)
        .stdin(theirs.try_clone()?)
        .stdout(theirs.try_clone()?)
        .stderr(theirs);
    let child = command.spawn()?;
    pump.connect_terminal(ours.try_clone()?, ours.try_clone()?)?;
    Ok((child, Some(ours)))
}

struct Running {
    pid: Pid,
    pidfd: OwnedFd,
    kill_at_ms: Option<u64>,
}

impl Running {
    /// Asks it to end; the first time counts, unless a later one leaves less time.
    fn hang_up(&mut self, grace_ms: u64) {
        let kill_at_ms = boottime_ms() + grace_ms;
        if self.kill_at_ms.is_none() {
            self.signal(Signal::HUP);
        }
        self.kill_at_ms = Some(self.kill_at_ms.map_or(kill_at_ms, |at| at.min(kill_at_ms)));
    }

    fn enforce(&self) {
        if self.kill_at_ms.is_some_and(|at| boottime_ms() >= at) {
            self.signal(Signal::KILL);
        }
    }

    /// It leads its group, unless it was only just made.
    fn signal(&self, signal: Signal) {
        let told = kill_process_group(self.pid, signal)
            .or_else(|_no_group| pidfd_send_signal(&self.pidfd, signal));
        if told.is_err() {
            // It is gone: its end is about to be seen.
        }
    }
}
