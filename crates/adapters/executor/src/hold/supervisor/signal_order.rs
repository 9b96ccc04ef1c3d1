//! Decides which processes get SIGTERM first.
//!
//! A trainer with a SIGTERM handler finishes its step and saves. Until then it needs its data loader workers, and the `tee`
//! that reads its output. Its wrappers get the signal at once, so that they start nothing new.

use std::collections::BTreeMap;

use rustix::process::Signal;

use crate::os::process_tree::Process;
use crate::os::python;

/// A shell with a trap waits for its foreground child instead of saving anything.
const SHELLS: [&str; 7] = ["sh", "bash", "dash", "zsh", "ksh", "fish", "busybox"];
/// In the command lines of Python workers that were spawned instead of forked.
const WORKER_MARKS: [&str; 2] = ["multiprocessing", "loky"];

/// The processes of a job, split by when they are signalled.
#[derive(Debug, Default)]
pub(super) struct SignalOrder {
    pub(super) first: Vec<Process>,
    /// Those of `first` that handle the signal.
    pub(super) savers: Vec<Process>,
    /// Signalled when the savers have exited, or late in the grace period.
    pub(super) helpers: Vec<Process>,
}

impl SignalOrder {
    pub(super) fn of(tree: &[Process]) -> Self {
        let by_pid: BTreeMap<u32, &Process> = tree.iter().map(|one| (one.pid, one)).collect();
        let ancestors = |process: &Process| {
            let parent = |child: &&Process| by_pid.get(&child.parent).copied();
            let chain = std::iter::successors(by_pid.get(&process.parent).copied(), parent);
            chain
                .take(tree.len())
                .map(|one| one.pid)
                .collect::<Vec<_>>()
        };
        let handlers = tree
            .iter()
            .filter(|one| python::catches(one.pid, Signal::TERM) && !is_shell(one.pid));
        let handlers: BTreeMap<u32, String> = handlers
            .map(|one| (one.pid, command_line(one.pid)))
            .collect();
        let is_saver = |process: &&Process| {
            handlers.get(&process.pid).is_some_and(|own| {
                let is_spawned = WORKER_MARKS.iter().any(|mark| own.contains(mark));
                let owns_it = |pid: &u32| {
                    handlers
                        .get(pid)
                        .is_some_and(|theirs| is_spawned || theirs == own)
                };
                !ancestors(process).iter().any(owns_it)
            })
        };
        let savers: Vec<Process> = tree.iter().filter(is_saver).cloned().collect();
        let with_wrappers = |saver: &Process| ancestors(saver).into_iter().chain([saver.pid]);
        let urgent: Vec<u32> = savers.iter().flat_map(with_wrappers).collect();
        let (first, helpers) = tree
            .iter()
            .cloned()
            .partition(|one| savers.is_empty() || urgent.contains(&one.pid));
        Self {
            first,
            savers,
            helpers,
        }
    }
}

/// By the executable, because a script gives its own name to the process.
pub(super) fn is_shell(pid: u32) -> bool {
    let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    SHELLS.iter().any(|shell| program.ends_with(shell))
}

/// Empty if the process is gone.
fn command_line(pid: u32) -> String {
    let bytes = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}
