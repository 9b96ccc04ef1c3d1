//! One build: places made, programs run, the result sealed; nothing is left of one that fails.

use std::collections::VecDeque;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use types::{ConsoleStream, EnvironmentKind, EnvironmentSpecV1, GivenSecret, codec};

use super::flight::{Failure, Flight, Journal, Line, evidence, keep_last};
use super::order::BuildOrder;
use super::plan::{self, Builder, Places};
use super::python::Python;
use super::shelf::{self, Built};
use super::source::Source;
use super::{EnvironmentConfig, Environments, conda, follow, image, index, proxied, python};
use crate::environments::order::ROLE_BUILD;
use crate::os::accounts::{give, make_passable};
use crate::os::durable_file;
use crate::os::remove_tree::remove_tree;
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::sandbox::protection::Confinement;
use crate::secrets::delivery;
use crate::secrets::hidden::{Hidden, HiddenStream};

/// Lines that wait for the journal: it only copies them.
const LINES_WAITING: usize = 256;

/// Installers print nothing while they resolve, which can take minutes.
const PROGRESS_INTERVAL: std::time::Duration = std::time::Duration::from_secs(15);

/// How often a build checks the free space. An installer writes at most a few hundred megabytes in this time.
const DISK_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(250);

/// A line without an end is cut here.
const MAX_LINE_BYTES: u64 = 64 << 10;

/// What is to be built.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) spec: EnvironmentSpecV1,
    /// The code, if the requirements refer to it.
    pub(super) source: Option<Arc<Source>>,
    pub(super) key: String,
    pub(super) python: Python,
    pub(super) confinement: Confinement,
    /// What a job would see of the machine's variables.
    pub(super) variables: Vec<(String, String)>,
    /// For its programs alone.
    pub(super) secrets: Arc<[GivenSecret]>,
    /// Finds them in what these say.
    pub(super) hidden: Option<Arc<Hidden>>,
}

/// Builds it; what a failed or cancelled one left is removed.
pub(super) async fn build(
    environments: &Arc<Environments>,
    job: &Job,
    journal: &Journal,
    cancel: &CancellationToken,
) -> Result<Built, Failure> {
    let started = Instant::now();
    let limit = environments.config.time_limit;
    let work = built(environments, job, journal, cancel, started);
    let downloaded = || environments.downloaded.load(Ordering::Relaxed);
    let earlier = downloaded();
    let progress = async {
        for intervals in (1..4).chain(std::iter::repeat(4)) {
            tokio::time::sleep(PROGRESS_INTERVAL * intervals).await;
            let place = environments.shelf.place(&job.key);
            let written =
                tokio::task::spawn_blocking(move || super::disk_use::bytes_below(place)).await;
            journal.say(format!(
                "environment: still resolving, downloading or installing after {} s; the node has downloaded {} MiB of packages meanwhile, and the build uses {} MiB of disk",
                started.elapsed().as_secs(),
                (downloaded() - earlier) >> 20,
                written.unwrap_or(0) >> 20
            ));
        }
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        () = progress => Err(Failure::Cancelled),
    };
    if let Err(failure) = &outcome {
        tracing::info!(
            ?failure,
            key = job.key,
            limit_s = limit.as_secs(),
            "environment not built"
        );
        let (own, key) = (Arc::clone(environments), job.key.clone());
        let removed = tokio::task::spawn_blocking(move || own.shelf.remove(&key)).await;
        if let Ok(Err(error)) = removed {
            tracing::warn!(%error, key = job.key, "what a failed build left stays until the next start");
        }
    }
    outcome
}

async fn built(
    environments: &Arc<Environments>,
    job: &Job,
    journal: &Journal,
    cancel: &CancellationToken,
    started: Instant,
) -> Result<Built, Failure> {
    let variables = environments.variables(job).await;
    let (builder, name) = match job.spec.kind {
        EnvironmentKind::Conda => {
            let program = conda::find(&job.variables);
            let program = program.map_err(|why| Failure::Lacking(vec![why]))?;
            journal.say(format!("environment: {} builds it", program.display()));
            (Builder::Conda(program), "conda")
        }
        _ => tokio::select! {
            () = cancel.cancelled() => return Err(Failure::Cancelled),
            found = uv_or_pip(environments, job, journal, &variables) => found,
        },
    };
    let places = Places {
        environment: environments.shelf.environment(&job.key),
        scratch: environments.shelf.place(&job.key).join("build"),
    };
    let steps = plan::steps(&job.spec, &builder, &job.python, &places)
        .map_err(|why| Failure::Lacking(vec![why]))?;
    let mut order = environments.order(job, steps, &places.scratch, variables);
    order.writes.push(plan::text(&places.environment));
    let (own, copy) = (Arc::clone(environments), job.clone());
    blocking(move || own.lay_out(&copy, &order)).await?;
    run(
        environments,
        (job, &environments.shelf.place(&job.key)),
        journal,
        cancel,
    )
    .await?;
    let (own, key, python) = (
        Arc::clone(environments),
        job.key.clone(),
        job.python.version.clone(),
    );
    let name = name.to_owned();
    let built = blocking(move || {
        let (packages, python) = match builder {
            Builder::Conda(_) => conda::installed(&places)?,
            Builder::Uv(_) | Builder::Pip => (plan::read_packages(&places)?, python),
        };
        let bytes = shelf::seal(&places.environment)?;
        remove_tree(&places.scratch)?;
        std::fs::remove_file(own.shelf.place(&key).join(BuildOrder::FILE))?;
        let built = Built {
            key,
            python,
            builder: name,
            packages,
            bytes,
            build_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        };
        own.shelf.put(&built)?;
        Ok(built)
    });
    let built = built.await?;
    journal.say(format!(
        "environment: built in {:.1} s, {} packages, {} MiB",
        started.elapsed().as_secs_f64(),
        built.packages.len(),
        built.bytes >> 20
    ));
    Ok(built)
}

/// uv, or pip where it cannot be had.
async fn uv_or_pip(
    environments: &Environments,
    job: &Job,
    journal: &Journal,
    variables: &[(String, String)],
) -> (Builder, &'static str) {
    // uv would install again what the image already has.
    if job.python.image.is_some() {
        journal.say(format!(
            "environment: pip adds to the image's packages, with its Python {}",
            job.python.version
        ));
        return (Builder::Pip, "pip");
    }
    let (builder, name) = match environments.tools.uv(&job.python, variables).await {
        Ok(uv) => (Builder::Uv(uv), "uv"),
        Err(why) => {
            journal.say(format!("environment: no uv here ({why}): trying pip"));
            (Builder::Pip, "pip")
        }
    };
    journal.say(format!(
        "environment: {name} builds it with Python {}",
        job.python.version
    ));
    (builder, name)
}

impl Environments {
    /// Variables of the programs: the machine's, and where packages are.
    pub(super) async fn variables(&self, job: &Job) -> Vec<(String, String)> {
        let mut variables = job.variables.clone();
        let settings = match job.python.image {
            None => index::settings(&job.python, &self.index, &job.variables).await,
            Some(_) => {
                variables
                    .retain(|(name, _)| name == "LANG" || name.to_lowercase().ends_with("_proxy"));
                match python::find("", &job.variables).await {
                    Ok(of_machine) => {
                        index::settings(&of_machine, &self.index, &job.variables).await
                    }
                    Err(_none) => self.index.clone(),
                }
            }
        };
        variables.extend(proxied::through(self.config.index.as_ref(), settings));
        if proxied::names_own_index(&job.spec) {
            // Unlike pip, uv prefers these to the `--index-url` of a requirements file.
            variables.retain(|(name, _)| name != "UV_DEFAULT_INDEX" && name != "UV_INDEX_URL");
        }
        variables
    }

    pub(super) fn order(
        &self,
        job: &Job,
        steps: Vec<Vec<String>>,
        directory: &Path,
        mut variables: Vec<(String, String)>,
    ) -> BuildOrder {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let scratch = |name: &str| text(&directory.join(name));
        let own = |name: &str, value: String| (name.to_owned(), value);
        variables.extend([
            own("HOME", scratch("home")),
            own("TMPDIR", scratch("tmp")),
            own("UV_CACHE_DIR", scratch("cache")),
            own("PIP_CACHE_DIR", scratch("cache")),
            own("CONDA_PKGS_DIRS", scratch("cache")),
            own("MAMBA_ROOT_PREFIX", scratch("home/mamba")),
            own("UV_PYTHON_DOWNLOADS", "never".to_owned()),
            own("UV_NO_CONFIG", "1".to_owned()),
            own("UV_NO_PROGRESS", "1".to_owned()),
            own("UV_LINK_MODE", "copy".to_owned()),
            own("PIP_CONFIG_FILE", "/dev/null".to_owned()),
            own("PYTHONUNBUFFERED", "1".to_owned()),
            own("NO_COLOR", "1".to_owned()),
        ]);
        let mut confinement = job.confinement.clone();
        if self.config.tools.is_dir() {
            confinement.visible.push(text(&self.config.tools));
        }
        if confinement.container.is_some() {
            confinement.visible.extend(image::shown_files(&variables));
        }
        BuildOrder {
            steps,
            variables,
            working_directory: scratch("files"),
            confinement,
            writes: vec![text(directory)],
            workspace: None,
        }
    }

    /// Makes the places and the files, and gives them to whom the build runs as.
    pub(super) fn lay_out(&self, job: &Job, order: &BuildOrder) -> io::Result<()> {
        let place = self.shelf.place(&job.key);
        self.shelf.remove(&job.key)?;
        std::fs::create_dir_all(&place)?;
        let scratch = place.join("build");
        for name in ["home", "tmp", "cache", "files"] {
            std::fs::create_dir_all(scratch.join(name))?;
        }
        let environment = self.shelf.environment(&job.key);
        std::fs::create_dir(&environment)?;
        if let Some(source) = &job.source {
            source.copy_to(&scratch.join("files"))?;
        }
        for file in &job.spec.files {
            let path = scratch.join("files").join(&file.path);
            if let Some(parent) = path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            std::fs::write(&path, &file.content)?;
        }
        if job.spec.kind == EnvironmentKind::Conda {
            conda::copy_settings(&job.variables, &scratch.join("home"))?;
            conda::lay_out_pins(&job.spec, &scratch)?;
        }
        make_passable(&place)?;
        open_to_builds(&self.config)?;
        if let Some(account) = &job.confinement.account {
            give(&environment, account)?;
            give(&scratch, account)?;
        }
        // Package indexes may be told with a password.
        durable_file::create(&place.join(BuildOrder::FILE), &codec::encode(order))?;
        Ok(())
    }
}

/// Lets the accounts of builds reach environments and tools. A starting node closes these directories.
pub(super) fn open_to_builds(config: &EnvironmentConfig) -> io::Result<()> {
    make_passable(&config.directory)?;
    match config.tools.is_dir() {
        true => std::fs::set_permissions(&config.tools, Permissions::from_mode(0o755)),
        false => Ok(()),
    }
}

/// Runs the order stored in `place` until it ends, is cancelled or takes too long.
async fn run(
    environments: &Environments,
    (job, place): (&Job, &Path),
    journal: &Journal,
    cancel: &CancellationToken,
) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::machine("the build cannot be run", &error);
    let mut child = Command::new(&environments.program.path)
        .args(&environments.program.arguments)
        .arg(place)
        .env(ROLE_VARIABLE, ROLE_BUILD)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    // Letting go of it ends the build: also when this process dies.
    let mut leash = child.stdin.take();
    if let Some(stdin) = &mut leash {
        let secrets = delivery::framed(&job.secrets);
        stdin.write_all(&secrets).await.map_err(failed)?;
    }
    let (sender, mut lines) = mpsc::channel(LINES_WAITING);
    if let (Some(stdout), Some(stderr)) = (child.stdout.take(), child.stderr.take()) {
        let hidden = || job.hidden.clone().map(HiddenStream::new);
        tokio::spawn(read_lines(stdout, hidden(), sender.clone()));
        tokio::spawn(read_lines(stderr, hidden(), sender));
    }
    let limit = environments.config.time_limit;
    let late = tokio::time::sleep(limit);
    let full = reserve_reached(environments);
    tokio::pin!(late, full);
    let mut last = VecDeque::new();
    let (mut stopped, mut hint) = (None, None);
    loop {
        tokio::select! {
            () = cancel.cancelled(), if stopped.is_none() => {
                stopped = Some(Failure::Cancelled);
                leash = None;
            }
            () = &mut late, if stopped.is_none() => {
                let mut why = vec![format!("it timed out after {} min", limit.as_secs() / 60)];
                why.extend(evidence(&last));
                stopped = Some(Failure::Build(why));
                leash = None;
            }
            failure = &mut full, if stopped.is_none() => {
                stopped = Some(failure);
                leash = None;
            }
            line = lines.recv() => match line {
                Some(text) => {
                    keep_last(&mut last, &text);
                    hint = hint.or_else(|| conda::terms_hint(&text));
                    journal.add(Line { stream: ConsoleStream::Build, text });
                }
                None => break,
            },
        }
    }
    let status = child.wait().await.map_err(failed)?;
    drop(leash);
    if let Some(hint) = hint {
        keep_last(&mut last, hint);
    }
    match stopped {
        Some(failure) => Err(failure),
        None if status.success() => Ok(()),
        None => Err(Failure::Build(evidence(&last))),
    }
}

/// The same for an order that only one attempt waits for. It ends when this future is dropped.
pub(super) async fn run_alone(
    environments: &Environments,
    order: (&Job, &Path),
    say: &mpsc::Sender<Vec<Line>>,
) -> Result<(), Failure> {
    let flight = Flight::new(0);
    let journal = Journal::new(flight.progress.clone());
    let running = async {
        let outcome = run(environments, order, &journal, &flight.cancel).await;
        flight
            .progress
            .send_modify(|progress| progress.outcome = Some(Err(Failure::Cancelled)));
        outcome
    };
    tokio::join!(running, follow(flight.progress.subscribe(), say)).0
}

/// Completes when the disk has less free space than the node needs for its log and records.
async fn reserve_reached(environments: &Environments) -> Failure {
    let reserve = environments.config.disk_reserve_bytes;
    loop {
        tokio::time::sleep(DISK_POLL_INTERVAL).await;
        if (environments.shelf.free_bytes()).is_ok_and(|free| free < reserve) {
            let line = format!(
                "the build was stopped, because less than the node's disk_reserve of {} was free",
                types::Bytes(reserve)
            );
            return Failure::Machine { full: true, line };
        }
    }
}

/// Sends what is read line by line, until the end of it or of those who listen. A line without an end is cut.
async fn read_lines(
    reader: impl AsyncRead + Unpin,
    mut hidden: Option<HiddenStream>,
    sender: mpsc::Sender<String>,
) {
    let mut reader = BufReader::new(reader);
    let mut line = Vec::new();
    loop {
        line.clear();
        let mut piece = (&mut reader).take(MAX_LINE_BYTES);
        match piece.read_until(b'\n', &mut line).await {
            // Its end is told by its exit status.
            Ok(0) | Err(_) => {
                let held = hidden
                    .as_mut()
                    .map(HiddenStream::finish)
                    .unwrap_or_default();
                if !held.is_empty() {
                    let text = String::from_utf8_lossy(&held).into_owned();
                    drop(sender.send(text).await); // nobody listens any more
                }
                return;
            }
            Ok(_) => {}
        }
        if let Some(hidden) = &mut hidden {
            line = hidden.take(&line);
        }
        let text = String::from_utf8_lossy(&line);
        // A progress bar writes over its own line: what stands there at the end counts.
        let text = text.trim_end().rsplit('\r').next().unwrap_or_default();
        if sender.send(text.to_owned()).await.is_err() {
            return;
        }
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done.map_err(|error| Failure::machine("cannot create its directory", &error)),
        Err(panicked) => Err(Failure::machine(
            "cannot create its directory",
            &io::Error::other(panicked),
        )),
    }
}
