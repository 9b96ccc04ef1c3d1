//! Keeps SIGTERM from cutting off a model that is being written.
//!
//! Most programs have no handler, and overwrite their only checkpoint directly after they print the result that a stop rule sees.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::event::poll;
use rustix::process::Signal;
use rustix::time::Timespec;

use super::signal_order::is_shell;
use crate::attempt::stored::OrderV1;
use crate::os::process_tree::{self, Process};
use crate::os::python;
use crate::workspace::checkpoints::DIRECTORY_VARIABLE;
use crate::workspace::outputs::has_model_extension;

/// A process that takes longer to stop hangs in the kernel.
const SUSPEND_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 1_000_000,
};
/// The mode of a link in `/proc/<pid>/fd` shows how the file was opened.
const WRITABLE: u32 = 0o200;
const MODEL_WORDS: [&str; 5] = ["ckpt", "chkpt", "checkpoint", "model", "weights"];
const LOG_WORDS: [&str; 7] = ["log", "out", "err", "lock", "result", "metric", "(deleted)"];
const LOG_EXTENSIONS: [&str; 10] = [
    "log", "txt", "csv", "tsv", "jsonl", "out", "err", "lock", "db", "tfevents",
];

/// The longest pause between two files of one save, such as a model and its optimizer state.
const MAX_PAUSE_MS: u64 = 1_000;

/// A save that delays SIGTERM.
#[derive(Debug)]
pub(super) struct Save {
    deadline_ms: u64,
    /// From then on any pause ends it, since a job may save all the time.
    halfway_ms: u64,
    last_write_ms: u64,
}

impl Save {
    pub(super) const fn new(now_ms: u64, deadline_ms: u64) -> Self {
        Self {
            deadline_ms,
            halfway_ms: now_ms.midpoint(deadline_ms),
            last_write_ms: now_ms,
        }
    }

    /// Notes that a file is open, and returns whether there is time to wait for it.
    pub(super) const fn continues(&mut self, now_ms: u64) -> bool {
        self.last_write_ms = now_ms;
        now_ms < self.deadline_ms
    }

    pub(super) fn expects_file(&self, now_ms: u64) -> bool {
        now_ms < self.halfway_ms.min(self.last_write_ms + MAX_PAUSE_MS)
    }
}

/// Processes that are stopped until this is dropped.
#[derive(Debug, Default)]
pub(super) struct Suspended(Vec<Process>);

impl Drop for Suspended {
    fn drop(&mut self) {
        for process in &self.0 {
            drop(process_tree::signal(process, Signal::CONT)); // It fails only where SIGSTOP has.
        }
    }
}

/// Suspends the processes that SIGTERM would end at once, so that none can truncate a model before it arrives.
/// Without `may_suspend` it only looks: an interactive shell would move a stopped process to the background.
///
/// # Errors
/// The name of a model that one of them is writing.
pub(super) fn between_writes(
    processes: &[Process],
    order: &OrderV1,
    may_suspend: bool,
) -> Result<Suspended, String> {
    let checkpoints = (order.variables.iter()).rfind(|(name, _)| name == DIRECTORY_VARIABLE);
    let open_model =
        |process: &Process| open_model(process, checkpoints.map(|(_, path)| Path::new(path)));
    let is_exposed = |one: &&Process| !python::catches(one.pid, Signal::TERM) && !is_shell(one.pid);
    let mut exposed = Vec::from_iter(processes.iter().filter(is_exposed).cloned());
    exposed.iter().find_map(open_model).map_or(Ok(()), Err)?;
    if !may_suspend {
        return Ok(Suspended::default());
    }

    exposed.retain(|process| process_tree::signal(process, Signal::STOP).unwrap_or(false));
    let suspended = Suspended(exposed);
    // A file that is being opened has no descriptor until the call returns, and a process stops only then.
    let start = Instant::now();
    while !suspended.0.iter().all(is_halted) && start.elapsed() < SUSPEND_TIMEOUT {
        poll(&mut [], Some(&POLL_INTERVAL)).unwrap_or_default(); // An interruption only shortens the pause.
    }
    let open = suspended.0.iter().find_map(open_model);
    open.map_or(Ok(suspended), Err)
}

/// Whether it is stopped or gone.
fn is_halted(process: &Process) -> bool {
    let stat = std::fs::read(format!("/proc/{}/stat", process.pid)).unwrap_or_default();
    let state = stat
        .rsplit(|byte| *byte == b')')
        .next()
        .and_then(|rest| rest.get(1));
    state.is_none_or(|state| b"TtZX".contains(state))
}

/// It reads only `/proc`, so a slow disk cannot block it.
fn open_model(process: &Process, checkpoints: Option<&Path>) -> Option<String> {
    // What cannot be read is gone.
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", process.pid));
    let mut writable = (descriptors.into_iter().flatten().flatten()).filter(|entry| {
        entry
            .metadata()
            .is_ok_and(|link| link.mode() & WRITABLE != 0)
    });
    writable.find_map(|entry| {
        let path = std::fs::read_link(entry.path()).unwrap_or_default();
        let name = path.file_name()?.to_string_lossy();
        may_be_model(&path, checkpoints).then(|| name.into_owned())
    })
}

/// A log stays open for the whole run, also if it is named after the model.
fn may_be_model(path: &Path, checkpoints: Option<&Path>) -> bool {
    let name_of = |path: &Path| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase()
    };
    let has_word = |name: &str| MODEL_WORDS.iter().any(|word| name.contains(word));
    let name = name_of(path);
    let extensions = || name.split('.').skip(1);
    let is_log = extensions().any(|part| LOG_EXTENSIONS.contains(&part));
    let unnumbered = name.trim_end_matches(|letter: char| !letter.is_alphabetic());

    // A name such as `actor` or `lr0.1_critic` says nothing, so its directory decides.
    let is_plain = !extensions().any(|part| part.starts_with(char::is_alphabetic))
        && !LOG_WORDS.iter().any(|word| name.contains(word));
    let is_among_models = checkpoints.is_some_and(|directory| path.starts_with(directory))
        || path
            .parent()
            .is_some_and(|parent| has_word(&name_of(parent)));

    has_model_extension(&name)
        || has_model_extension(unnumbered)
        || has_word(&name) && !is_log
        || is_plain && is_among_models
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_model_is_told_from_a_log_by_its_name_and_directory() {
        let check = |path| may_be_model(Path::new(path), Some(Path::new("/w/state")));
        for path in [
            "/w/state/a/actor",
            "/w/models/lr0.1_critic",
            "/w/net.chkpt",
            "/w/net.pt.3",
            "/w/a.h5",
        ] {
            assert!(check(path), "{path}");
        }
        for path in [
            "/w/state/stdout",
            "/w/models/LOG",
            "/w/models/stats.json",
            "/w/model.log",
            "/w/actor",
            "pipe:[3]",
        ] {
            assert!(!check(path), "{path}");
        }
    }
}
