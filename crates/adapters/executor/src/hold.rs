//! The holder: one small process per attempt that owns the job's processes, pipes, exit status and lease deadline. It
//! needs no node process and no runtime. One thread supervises, another writes the records: a disk that hangs holds up
//! the second only.

mod build;
mod console;
mod container;
mod ending;
mod init;
mod isolation;
mod job;
mod keeper;
mod launch;
mod metric;
mod missing_inputs;
mod overlay;
mod points;
mod printed;
mod probe;
mod recorder;
mod sampler;
mod screen;
mod sessions;
mod strays;
mod subscribers;
mod supervisor;
mod writes;

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, setrlimit};
use types::GivenSecret;

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::WholeOrder;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::environments::order::ROLE_BUILD;
use crate::os::clock::boottime_ms;
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::secrets::delivery;
use crate::secrets::hidden::Hidden;

pub(crate) use container::remove as remove_container;

/// Its value there.
const ROLE_LAUNCH: &str = "launch";
/// Its value for the first process in a namespace that a user made.
const ROLE_FIRST: &str = "first";

/// Its value for the process that becomes a command inside a running attempt; the command follows the directory.
const ROLE_ENTER: &str = "enter";

/// Its value for the process that runs the programs of that build.
const ROLE_BUILD_STEPS: &str = "build-steps";

/// Time for the node to hand over secrets: it does so in the moment in which it starts the holder.
const SECRETS_PATIENCE: Duration = Duration::from_secs(10);

/// Why the holder could not do its part; printed to `holder.log`, where the node looks for evidence.
#[derive(Debug, thiserror::Error)]
enum HoldError {
    #[error("cannot read the launch spec")]
    Order(#[source] crate::Error),
    #[error("there is no launch spec in {directory}")]
    NoOrder { directory: String },
    #[error("the attempt cannot be locked")]
    Lock(#[source] io::Error),
    #[error("another supervisor owns this attempt, or it has ended")]
    NotMine,
    #[error("the supervisor cannot become a session and subreaper")]
    Detach(#[source] rustix::io::Errno),
    #[error("the socket cannot be opened")]
    Socket(#[source] io::Error),
    #[error("the job process cannot be made")]
    Spawn(#[source] io::Error),
    #[error("the node did not hand over the secrets")]
    Secrets(#[source] io::Error),
    #[error("the thread that writes the records cannot be made")]
    Records(#[source] io::Error),
    #[error("cannot accept sessions")]
    Sessions(#[source] io::Error),
    #[error("waiting for events failed")]
    Wait(#[source] rustix::io::Errno),
    #[error("the processes cannot be listed or signalled")]
    Signal(#[source] io::Error),
    #[error("cannot store the exit status")]
    Exit(#[source] io::Error),
}

/// Entry point of `muster hold-attempt <attempt directory>`, called before any runtime or thread is made: holds
/// one attempt from its start to its durable end. The program must pass its arguments through unchanged
/// when started again with the same ones (this is how the job process is launched).
pub fn hold(attempt_directory: &Path) -> ExitCode {
    let directory = AttemptDirectory {
        root: attempt_directory.to_owned(),
    };
    let result = match std::env::var(ROLE_VARIABLE) {
        Ok(role) if [ROLE_LAUNCH, ROLE_FIRST].contains(&role.as_str()) => {
            return launch::launch(&directory);
        }
        Ok(role) if role == ROLE_ENTER => return sessions::enter(&directory),
        Ok(role) if role.starts_with("probe-") => return probe::run(&role, attempt_directory),
        Ok(role) if role == ROLE_BUILD => return build::watch(attempt_directory),
        Ok(role) if role == ROLE_BUILD_STEPS => return build::run_steps(attempt_directory),
        Ok(_) | Err(_) => hold_attempt(&directory),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(&chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn hold_attempt(directory: &AttemptDirectory) -> Result<(), HoldError> {
    rustix::process::setsid().map_err(HoldError::Detach)?;
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))
        .map_err(HoldError::Detach)?;
    let (order, lock) = take_order(directory)?;
    // Before the job runs: from then on this thread leaves the disk to another, and no disk delays a deadline.
    let listener = listen(directory.socket()).map_err(HoldError::Socket)?;
    let door = listen(directory.session_socket()).map_err(HoldError::Socket)?;
    if boottime_ms() + order.0.stop_margin_ms >= order.0.deadline_boottime_ms {
        let ended = ending::lease_over_before_start(&order.0);
        return directory.write_exit(&ended).map_err(HoldError::Exit);
    }
    let secrets = match order.0.secrets.is_empty() {
        true => Vec::new(),
        false => take_secrets().map_err(HoldError::Secrets)?,
    };
    let plan = WorkspacePlan::read(directory)
        .map_err(HoldError::Spawn)?
        .unwrap_or_default();
    let lines = metric::RecordLines::new(&plan);
    let is_path_unstable = !plan.is_mounted && !plan.checkpoint.is_empty();
    let note = crate::workspace::checkpoints::note_on_resuming(&order.0, &plan.checkpoint);
    let warnings = plan
        .additions
        .warnings
        .iter()
        .map(|line| format!("warning: {line}"));
    let notes = Vec::from_iter(note.into_iter().chain(warnings));
    let start = order.0.working_directory.clone();
    let inputs = missing_inputs::MissingInputs::watch(directory, &order.0, &plan)
        .map_err(HoldError::Spawn)?;
    let fallback = plan.additions.fallback.clone();
    let roots = metric::files::Roots::of(directory);
    let follow_files = metric::files::MetricFiles::prepare(roots, start, plan);
    let job = job::Job::spawn(&order.1, &secrets, order.0.terminal).map_err(HoldError::Spawn)?;
    let node = node_connection().map_err(HoldError::Socket)?;
    let hidden = Hidden::new(&secrets);
    if hidden.is_some() {
        // The job has its own limit already. One byte, and not none, also keeps a program from getting it (core(5)).
        let (current, maximum) = (Some(1), Some(1));
        if let Err(error) = setrlimit(Resource::Core, Rlimit { current, maximum }) {
            log(&format!(
                "a crash of the supervisor may leave a core dump: {error}"
            ));
        }
    }
    drop(secrets);
    let artifacts = keeper::Keeper::new(directory.clone(), order.0.working_directory.clone());
    let files = follow_files().map_err(HoldError::Records)?;
    let console = console::Console::new(&order.0, hidden, artifacts, (lines, files));
    let (job, node) = ((job, console), (listener, node, door));
    let mut supervisor =
        supervisor::Supervisor::new(directory.clone(), order, job, node, inputs, fallback)?;
    if is_path_unstable {
        supervisor.say("warning: this node cannot mount the working directory at a fixed path, so absolute paths in checkpoints will not match after a move; see `muster doctor`");
    }
    for note in notes {
        supervisor.say(&note);
    }
    supervisor.run()?;
    drop(lock);
    Ok(())
}

/// Reads the order and locks the attempt: whoever has the lock decides whether it runs. A node that finds no
/// holder takes the lock and stores an end, so a holder that comes late must not start anything.
fn take_order(directory: &AttemptDirectory) -> Result<(WholeOrder, File), HoldError> {
    let order = directory.read_whole_order().map_err(HoldError::Order)?;
    let order = order.ok_or_else(|| HoldError::NoOrder {
        directory: directory.root.display().to_string(),
    })?;
    let lock = directory.try_lock().map_err(HoldError::Lock)?;
    let lock = lock.ok_or(HoldError::NotMine)?;
    if directory.exit().exists() || directory.status().exists() {
        return Err(HoldError::NotMine);
    }
    Ok((order, lock))
}

/// The node leaves them before it says anything else.
fn take_secrets() -> io::Result<Vec<GivenSecret>> {
    let stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    stream.set_read_timeout(Some(SECRETS_PATIENCE))?;
    let secrets = delivery::read(&mut &stream)?;
    stream.set_read_timeout(None)?;
    match secrets.is_empty() {
        true => Err(io::Error::other("it is gone")),
        false => Ok(secrets),
    }
}

fn listen(place: io::Result<(File, PathBuf)>) -> io::Result<UnixListener> {
    let (_open, path) = place?;
    let listener = UnixListener::bind(&path)?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// The node that started this holder is connected from birth, through standard input.
fn node_connection() -> io::Result<Option<UnixStream>> {
    let stdin = io::stdin().as_fd().try_clone_to_owned()?;
    if rustix::net::sockopt::socket_type(&stdin).is_err() {
        // Started by hand, for looking at it: nodes connect to the socket.
        return Ok(None);
    }
    let stream = UnixStream::from(stdin);
    stream.set_nonblocking(true)?;
    Ok(Some(stream))
}

/// Writes a line to standard error, which is `holder.log`.
fn log(line: &str) {
    if writeln!(io::stderr(), "{line}").is_err() {
        // The log is the last place to complain; the exit code still tells.
    }
}

/// An error with all its sources in one line.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}

/// What an output that comes in pieces says besides text.
#[cfg(fuzzing)]
pub(crate) fn fuzz_records(pieces: &[&[u8]]) -> Vec<String> {
    let mut lines = metric::RecordLines::default();
    let told = pieces
        .iter()
        .flat_map(|piece| lines.take(types::ConsoleStream::Stdout, piece));
    told.map(|told| format!("{told:?}")).collect()
}
