//! `muster run`.

mod arguments;
mod checkout_paths;
pub(super) mod clone_paths;
pub(super) mod follow;
mod included;
mod inputs;
mod notebook;
mod packages;
mod parameters;
mod request;
pub(super) mod sbatch;
mod search_paths;
mod spelling;
pub(super) mod sweep;

use std::collections::BTreeSet;
use std::io::Seek as _;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use api::{GroupRequest, SubmitReply, SubmitRequest};
use bytes::Bytes;
use hyper::header::HeaderValue;

use super::{IDEMPOTENCY_KEY, Session, WRITE_WINDOW, attach};
use crate::capture::{Capture, CaptureOptions, capture};
use crate::client::{Client, Request, header_value, parse};
use crate::environment::{Active, Mode, active_python, own_python};
use crate::error::Error;
use crate::inside::need_terminal;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;
use crate::terminal::Terminal;
use crate::upload::upload;

pub(super) use arguments::{Arguments, Sweep};
pub(super) use follow::follow;
pub(super) use parameters::parameters;

/// How often a capture is begun again because files change under it: an editor saves once, a build goes on.
const CAPTURE_ATTEMPTS: u32 = 3;

/// Submits, prints the id, and follows if asked to.
pub(super) async fn run(mut arguments: Arguments, session: &Session) -> Result<ExitCode, Error> {
    take_assignments(&mut arguments);
    if let Some(warning) = notebook::prepare(&mut arguments)? {
        session.terminal.warn(&plain(&warning));
    }
    let key = header_value(&key_of(arguments.key.as_deref()), "--key")?;
    if arguments.tty {
        need_terminal()?;
    }
    for note in sbatch::apply(&mut arguments) {
        session.terminal.note(&plain(&note));
    }
    let managed = packages::take_manager(&mut arguments);
    let mut options = arguments.options.changes()?;
    let (paths, data) = included::store(&arguments, session).await?;
    options.data.extend(data);
    let source = match arguments.source.without_code() {
        true => None,
        false => {
            if arguments.packages.mode != Mode::None {
                // Through a pyenv shim, asking takes as long as the capture.
                std::thread::spawn(active_python);
            }
            Some(store_code(&arguments, paths, session).await?)
        }
    };
    let is_in_image = arguments.options.machine.container.is_some();
    let active = source
        .as_ref()
        .filter(|_| arguments.packages.mode != Mode::None && !is_in_image);
    let active = active.and_then(|code| {
        let managed = managed.and_then(|python| Active::managed(python, &code.root));
        managed.or_else(|| Active::find(&code.root, &code.working_directory, &arguments.command))
    });
    let link = active.as_ref().and_then(|active| active.link.clone());
    let python = own_python(active.as_ref());
    let environment =
        packages::store_environment(&arguments, (source.as_ref(), active), session).await?;
    let mut request = request::request(&arguments, options, source.as_ref(), environment.as_ref());
    // An image may have a search path of its own.
    if let Some(code) = source.as_ref().filter(|_| !is_in_image) {
        checkout_paths::pass_search_path(&mut request, code);
    }
    pass_thread_counts(&mut request, session);
    pass_from_shell(&TELEMETRY_SWITCHES, &mut request);
    // Any program may convert between local times and Unix times.
    pass_from_shell(&["TZ"], &mut request);
    pass_plain_locale(&mut request);
    if let Some(code) = &source {
        let mut no_sweep = String::new();
        let values = arguments.sweep.sweep.as_mut().unwrap_or(&mut no_sweep);
        let libraries = environment.map(|found| found.libraries).unwrap_or_default();
        let named = inputs::named_by(&request, code, (python.as_deref(), &libraries), values);
        if let Some(note) = thread_note(&request, &named.imported) {
            session.terminal.note(&plain(&note));
        }
        let lacking = checkout_paths::redirect(&mut request, code, named, link.as_deref(), values);
        supply(lacking, code, &mut request, session).await?;
    }
    if let Some(warning) = standard_input_warning() {
        session.terminal.warn(&warning);
    }
    match submit_and_report(request.clone(), &arguments, &key, session).await {
        // A node of release 0.2 rejects these fields.
        Err(Error::Refused { view, .. })
            if view.message.contains("`omitted_") || view.message.contains("`absolute_paths`") =>
        {
            request.clear_hints();
            submit_and_report(request, &arguments, &key, session).await
        }
        result => result,
    }
}

/// A job must not send usage reports that its user has switched off.
const TELEMETRY_SWITCHES: [&str; 6] = [
    "DO_NOT_TRACK",
    "DVC_NO_ANALYTICS",
    "GRADIO_ANALYTICS_ENABLED",
    "HF_HUB_DISABLE_TELEMETRY",
    "MLFLOW_DISABLE_TELEMETRY",
    "RAY_USAGE_STATS_ENABLED",
];

/// People choose the C locale to fix how text sorts and matches. A node may lack any other.
fn pass_plain_locale(request: &mut SubmitRequest) {
    let is_plain =
        |name: &&str| std::env::var(name).is_ok_and(|value| value == "C" || value == "POSIX");
    let names = ["LC_ALL", "LC_COLLATE", "LC_CTYPE", "LC_NUMERIC"];
    pass_from_shell(&Vec::from_iter(names.into_iter().filter(is_plain)), request);
}

/// Floating-point sums depend on the number of threads, so the shell's choice holds unless an option sets the cores.
fn pass_thread_counts(request: &mut SubmitRequest, session: &Session) {
    // Inside a job, the value is its node's.
    if request.resources.cpu_milli.is_some() || std::env::var_os("MUSTER_EXPERIMENT_ID").is_some() {
        return;
    }
    let names = ["OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS"];
    let passed = pass_from_shell(&names, request);
    if !passed.is_empty() {
        let note = format!("{}, as in your shell", passed.join(" "));
        session.terminal.note(&plain(&note));
    }
}

/// For code whose results and speed depend on the number of threads, if nothing sets that number.
fn thread_note(request: &SubmitRequest, imported: &BTreeSet<String>) -> Option<String> {
    let cores = std::thread::available_parallelism().ok()?.get();
    let resources = &request.resources;
    let is_chosen = resources.cpu_milli.is_some()
        || (request.variables.iter()).any(|(name, _)| name.ends_with("_NUM_THREADS"));
    let has_gpu =
        resources.gpu_milli.is_some_and(|milli| milli > 0) || resources.vram_bytes.is_some();
    let libraries = ["torch", "sklearn", "xgboost", "lightgbm"];
    let is_threaded = libraries.iter().any(|name| imported.contains(*name));
    (cores > 1 && is_threaded && !is_chosen && !has_gpu).then(|| {
        format!("threads: one for each requested cpu, which can change the last digits of results; `--cpus {cores}` matches this machine")
    })
}

/// Gives the job those of the variables that the shell has and no option sets. Returns their assignments.
fn pass_from_shell(names: &[&str], request: &mut SubmitRequest) -> Vec<String> {
    let mut passed = Vec::new();
    for &name in names {
        if let Ok(value) = std::env::var(name)
            && request.variables.iter().all(|(given, _)| given != name)
        {
            passed.push(format!("{name}={value}"));
            request.variables.push((name.to_owned(), value));
        }
    }
    passed
}

/// Turns `SEED=1 python train.py` into a variable and a command, as a shell does.
fn take_assignments(arguments: &mut Arguments) {
    while let [first, _, ..] = &arguments.command[..]
        && let Some((name, value)) = first.split_once('=')
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    {
        let variables = &mut arguments.options.variables;
        variables.retain(|(known, _)| known != name);
        variables.push((name.to_owned(), value.to_owned()));
        arguments.command.remove(0);
    }
}

async fn submit_and_report(
    request: SubmitRequest,
    arguments: &Arguments,
    key: &HeaderValue,
    session: &Session,
) -> Result<ExitCode, Error> {
    if arguments.sweep.sweep.is_some() {
        let request = GroupRequest {
            experiment: request,
            ..GroupRequest::default()
        };
        return sweep::submit(
            request,
            (&arguments.sweep, &arguments.labels, arguments.follow),
            key,
            session,
        )
        .await;
    }
    let bytes = submit(&request, key, &session.client, &session.terminal).await?;
    let reply: SubmitReply = parse(&bytes, "a submission's answer")?;
    arguments
        .labels
        .apply(std::slice::from_ref(&reply.id), session)
        .await;
    announce(arguments.follow || arguments.tty, &reply, &bytes, session)?;
    match (arguments.tty, arguments.follow) {
        (true, _) => attach::sit(&reply.id, true, session).await,
        (false, true) => follow(&reply, session).await,
        (false, false) => Ok(ExitCode::SUCCESS),
    }
}

/// Adds the directories that the job lacks to its code, and warns of the rest.
async fn supply(
    lacking: checkout_paths::Lacking,
    code: &Capture,
    request: &mut SubmitRequest,
    session: &Session,
) -> Result<(), Error> {
    for warning in lacking.warnings {
        session.terminal.warn(&plain(&warning));
    }
    let (beside, inside): (Vec<_>, _) = lacking
        .directories
        .into_iter()
        .partition(|path| path.starts_with("../"));
    request
        .omitted_paths
        .extend(beside.into_iter().map(|path| path + "/"));
    if let Some(source) = &mut request.source
        && let Some(tree) = code.tree_with(inside)
    {
        source.tree = tree.hash.to_string();
        upload(&[tree], &session.client, &session.terminal).await?;
    }
    Ok(())
}

/// A file of which a part has been read belongs to a loop around this command.
fn standard_input_warning() -> Option<String> {
    let input = std::io::stdin().as_fd().try_clone_to_owned();
    let mut input = std::fs::File::from(input.ok()?); // It is closed.
    let kind = input.metadata().ok()?.file_type(); // The same.
    let is_at_start = kind.is_file() && input.stream_position().is_ok_and(|position| position == 0);
    let is_unread = (is_at_start || kind.is_fifo())
        && rustix::io::ioctl_fionread(&input).is_ok_and(|bytes| bytes > 0);
    is_unread.then(|| "the job does not get your standard input; redirect it in the command, as in `sh -c 'python train.py < FILE'`".to_owned())
}

/// Names this submission, so that asking twice submits once.
pub(super) fn key_of(given: Option<&str>) -> String {
    let made = || uuid::Uuid::new_v4().to_string();
    given.map_or_else(made, str::to_owned)
}

/// Captures the code and brings it to the node. A file that changes meanwhile begins it again.
async fn store_code(
    arguments: &Arguments,
    included: Vec<PathBuf>,
    session: &Session,
) -> Result<Capture, Error> {
    let options = CaptureOptions {
        included_as: None,
        directory: directory(arguments.source.directory())?,
        max_file_bytes: arguments.source.max_file_size,
        max_tree_bytes: arguments.source.max_tree_size,
        cache_directory: session.surroundings.cache_directory.clone(),
        command: arguments.command.clone(),
        included,
    };
    let mut attempt = 1;
    loop {
        match store_code_once(&options, session).await {
            Err(Error::Changed { .. }) if attempt < CAPTURE_ATTEMPTS => attempt += 1,
            Ok(captured) => {
                for warning in &captured.warnings {
                    session.terminal.warn(&plain(warning));
                }
                return Ok(captured);
            }
            Err(error) => return Err(error),
        }
    }
}

async fn store_code_once(options: &CaptureOptions, session: &Session) -> Result<Capture, Error> {
    let progress = session.terminal.progress("reading the code");
    let options = options.clone();
    let captured = tokio::task::spawn_blocking(move || capture(&options, &progress))
        .await
        .map_err(Error::Worker)??;
    upload(&captured.blobs, &session.client, &session.terminal).await?;
    Ok(captured)
}

fn directory(given: Option<&Path>) -> Result<PathBuf, Error> {
    match given {
        Some(directory) => Ok(directory.to_owned()),
        None => std::env::current_dir().map_err(|source| Error::Source {
            step: "find the directory",
            path: ".".into(),
            source,
        }),
    }
}

/// Submits with the same key until the cluster has a leader that answers.
pub(super) async fn submit(
    request: &SubmitRequest,
    key: &HeaderValue,
    client: &Client,
    terminal: &Terminal,
) -> Result<Bytes, Error> {
    let submit = async || {
        let request = Request::json("/experiments", request)
            .making_copies()
            .header(IDEMPOTENCY_KEY, key.clone());
        client.ask(request).await
    };
    while_unavailable(WRITE_WINDOW, terminal, submit).await
}

/// Prints the id: alone where a program reads it, and to standard error where the experiment's output follows.
pub(super) fn announce(
    follows: bool,
    reply: &SubmitReply,
    bytes: &Bytes,
    session: &Session,
) -> Result<(), Error> {
    let terminal = &session.terminal;
    for warning in &reply.warnings {
        terminal.warn(&plain(warning));
    }
    for learned in &reply.learned {
        terminal.note(&plain(learned));
    }
    let (id, name) = (plain(&reply.id), plain(&reply.name));
    if terminal.json {
        return terminal.print(&String::from_utf8_lossy(bytes));
    }
    if follows {
        terminal.note(&format!("submitted {name} as {id}"));
        return Ok(());
    }
    if terminal.out.is_terminal {
        return terminal.print(&format!("{id}  {name}  (muster logs -f {id})"));
    }
    terminal.print(&id)
}

#[cfg(test)]
mod tests;
