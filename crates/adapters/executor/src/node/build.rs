//! The packages of an attempt, put together before its command runs: what the build says goes into its records.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use formats::installed_package::{CHECKSUMS, different_in};
use tokio::sync::mpsc;
use types::{
    EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, GivenSecret, Record, RecordBody,
    encode_frame,
};

use super::attempt::Attempt;
use super::prepare::{PrepareError, in_container, make_directories};
use super::workspace::{self, Workspace};
use super::{Event, Shared};
use crate::attempt::protocol::Request;
use crate::environments::activation::Activation;
use crate::environments::image::Image;
use crate::environments::project::{PREFIX_VARIABLE, ProjectPaths, has_project};
use crate::environments::{Environments, Line, Provided, Source};
use crate::environments::{uv_lock, uv_wrapper};
use crate::os::accounts::{Account, open_path};
use crate::os::clock::{boottime_ms, wall_clock};
use crate::records::segment::{SegmentFile, SegmentLimits, SegmentWriter};
use crate::sandbox::protection::Confinement;
use crate::workspace::data::{Attacher, Attachment};
use crate::workspace::start::StartAttempt;

/// Names the environment for programs in it, and for the node that finds the attempt again.
pub(super) const VARIABLE: &str = "VIRTUAL_ENV";

/// Batches of lines that wait for the disk.
const LINES_WAITING: usize = 16;

/// The packages of one attempt.
#[derive(Clone, Debug)]
pub(super) struct Packages {
    /// Directory of the virtual environment.
    pub(super) path: String,
    /// Version of its Python.
    pub(super) python: String,
    /// Where that is, if the node installed it.
    pub(super) python_directory: Option<String>,
    /// What is in it, name and version.
    pub(super) installed: Vec<(String, String)>,
    /// Where uv is, if the node installed it.
    pub(super) uv_directory: Option<String>,
    /// Where the wrapper of uv is.
    uv_wrapper: Option<String>,
    /// Where the job sees the `uv.lock` that the environment was built from.
    uv_lock_directory: Option<String>,
    /// Where the packages of the attempt's own code are installed, and those that it installs with `pip`.
    project: Option<String>,
    /// Where the command imports from besides, absolute.
    import_paths: Vec<String>,
    /// It is an environment of conda.
    is_conda: bool,
    /// What `conda activate` sets.
    activation: Activation,
    /// The image that they add to.
    image: Option<Image>,
}

impl Packages {
    /// Makes them the ones that a command finds first. The job's own variables, `given`, win except for search paths, which
    /// are extended.
    pub(super) fn add_to(
        &self,
        variables: &mut Vec<(String, String)>,
        given: &mut Vec<(String, String)>,
    ) {
        let given_path = given.extract_if(.., |(name, _)| name == "PATH").last();
        let image_path = self
            .image
            .as_ref()
            .map(|image| ("PATH".to_owned(), image.path.clone()));
        variables.extend(given_path.or(image_path));
        for (_, value) in given.iter_mut().filter(|(name, _)| name == "PYTHONPATH") {
            let own = Some(value.clone()).filter(|path| !path.is_empty());
            *value = Vec::from_iter(own.into_iter().chain(self.import_paths.clone())).join(":");
        }

        let activated = self.activation.changes(variables);
        let set = |name: &str| activated.iter().find(|(known, _)| known == name);
        let mut import_paths = self.import_paths.clone();
        import_paths.extend(set("PYTHONPATH").map(|(_, value)| value.clone()));
        if let Some(image) = &self.image {
            import_paths.extend(Some(image.python_path.clone()).filter(|path| !path.is_empty()));
        }
        // Activation has already put the environment's programs in their place.
        let own = set("PATH").is_none().then_some(&self.path);
        variables.extend(activated);
        for (_, value) in variables.iter_mut().filter(|(name, _)| name == "PATH") {
            let programs = self
                .project
                .iter()
                .chain(own)
                .map(|prefix| format!("{prefix}/bin"));
            let directories = (self.uv_wrapper.clone().into_iter())
                .chain(programs)
                .chain([value.clone()])
                .chain(self.uv_directory.clone());
            *value = directories.collect::<Vec<_>>().join(":");
        }
        variables.extend(
            self.project
                .iter()
                .map(|prefix| (PREFIX_VARIABLE.to_owned(), prefix.clone())),
        );
        if self.uv_wrapper.is_none() {
            // `uv run` would otherwise build a second environment in the working tree.
            variables.push(("UV_PROJECT_ENVIRONMENT".to_owned(), self.path.clone()));
            variables.push(("UV_NO_SYNC".to_owned(), "1".to_owned()));
        }
        let lock = self.uv_lock_directory.clone();
        variables.extend(lock.map(|directory| (uv_wrapper::LOCK_VARIABLE.to_owned(), directory)));
        variables.push((VARIABLE.to_owned(), self.path.clone()));
        if self.is_conda {
            variables.push(("CONDA_PREFIX".to_owned(), self.path.clone()));
        }
        if !import_paths.is_empty() {
            variables.push(("PYTHONPATH".to_owned(), import_paths.join(":")));
        }
    }
}

/// Provides the environment, materializes the working tree and installs the project. Ends early when the attempt is stopped
/// or its lease is over. There are no packages if the attempt uses those of the machine.
pub(super) async fn workspace_and_packages(
    shared: &Arc<Shared>,
    attempt: &Arc<Attempt>,
    start: &Arc<StartAttempt>,
    requests: &mut mpsc::Receiver<Request>,
) -> Result<(Workspace, Option<Packages>), PrepareError> {
    let own = Arc::clone(attempt);
    blocking(move || make_directories(&own)).await?;
    let materialize = || {
        let (shared, attempt, start) = (Arc::clone(shared), Arc::clone(attempt), Arc::clone(start));
        blocking(move || workspace::materialize(&shared, &attempt.directory, &start))
    };
    let Some(spec) = &start.environment else {
        let mut workspace = materialize().await?;
        if workspace.may_use_uv(start) {
            let variables = shared.variables_for(workspace.confinement.account.as_ref());
            let provide = async { Ok(shared.environments.uv_directory(&variables).await) };
            let directory = unless_stopped(shared, attempt, requests, Box::pin(provide)).await?;
            workspace.uv_directory = directory.as_deref().map(text);
        }
        return Ok((workspace, None));
    };
    let (say, lines) = mpsc::channel(LINES_WAITING);
    let notes = Notes::new(shared, attempt);
    let writing = tokio::task::spawn_blocking(move || notes.run(lines));
    let environments = &shared.environments;
    let provide = async {
        let (confinement, variables) = surroundings(shared, start).await?;
        let secrets: Arc<[GivenSecret]> = start.secrets.clone().into();
        let source = || source_of(start);
        let provided =
            environments.provide((spec, source), &confinement, &variables, (&secrets, &say));
        provided.await.map_err(PrepareError::Environment)
    };
    let all_steps = async {
        let (provided, pin) = unless_stopped(shared, attempt, requests, provide).await?;
        attempt.known().pin = Some(pin);
        let mut workspace = materialize().await?;
        let additions = &mut workspace.plan.additions;
        additions.fallback.clone_from(&provided.fallback);
        additions.warnings.extend(code_warning(spec, &provided));
        let link = link_environment(spec, &provided.path, &attempt.directory.work())
            .map_err(PrepareError::Directory)?;
        let spec = provided.spec();
        let mut packages = packages_in(attempt, spec, &provided, &workspace);
        if packages.is_conda {
            let path = provided.path.clone();
            let read = move || Activation::read(&path).map_err(PrepareError::Directory);
            packages.activation = blocking(read).await?;
        }
        let paths = workspace.project_paths(&attempt.directory);
        packages.project = Some(text(&paths.prefix));
        if has_project(spec) {
            let install = Box::pin(install(environments, start, &provided, &paths, link, &say));
            if unless_stopped(shared, attempt, requests, install).await? {
                packages.import_paths.clear();
            }
        }
        Ok((workspace, Some(packages)))
    };
    let outcome = all_steps.await;
    drop(say);
    if let Err(error) = writing.await {
        tracing::error!(%error, token = %attempt.token, "cannot record the build log");
    }
    outcome
}

/// Returns false if the project must be imported from its directory instead.
async fn install(
    environments: &Arc<Environments>,
    start: &StartAttempt,
    provided: &Provided,
    paths: &ProjectPaths,
    link: Option<String>,
    say: &mpsc::Sender<Vec<Line>>,
) -> Result<bool, PrepareError> {
    let given = start.wanted.spec.filled_variables();
    let installed = environments.install_project(provided, (paths, &given), say);
    let is_installed = installed.await.map_err(PrepareError::Environment)?;
    if let Some(link) = link {
        let linked = environments.link_scripts(provided, paths, &link, say);
        linked.await.map_err(PrepareError::Environment)?;
    }
    Ok(is_installed)
}

fn source_of(start: &StartAttempt) -> Option<Source> {
    start.tree.clone().map(|tree| Source {
        tree,
        files: start.files.clone(),
    })
}

/// A warning if a package has the submitter's version but not their code.
fn code_warning(
    EnvironmentSpec::V1(spec): &EnvironmentSpec,
    provided: &Provided,
) -> Option<String> {
    let file = spec.files.iter().find(|file| file.path == CHECKSUMS)?;
    let lines = String::from_utf8_lossy(&file.content);
    let names = different_in(&provided.path, &lines).join(", ");
    (!names.is_empty()).then(|| {
        format!("your {names:.300} has other code than the index's, which the job gets; put your wheel into the code and its requirements")
    })
}

/// Makes `.venv/bin/python` work, or wherever the submitter has the environment in the checkout. Returns the path of the link.
fn link_environment(
    EnvironmentSpec::V1(spec): &EnvironmentSpec,
    environment: &std::path::Path,
    work: &std::path::Path,
) -> std::io::Result<Option<String>> {
    let Some(file) = spec
        .files
        .iter()
        .find(|file| file.path == EnvironmentSpec::LINK)
    else {
        return Ok(None);
    };
    let path = String::from_utf8_lossy(&file.content).into_owned();
    types::validate_tree_path(&path).map_err(std::io::Error::other)?;
    if work.join(&path).symlink_metadata().is_ok() {
        return Ok(None); // It was submitted with the code.
    }
    Attacher::default().attach(&Attachment {
        source: environment.to_owned(),
        root: work.to_owned(),
        may_copy: false,
        path: (&path).into(),
    })?;
    Ok(Some(path))
}

async fn unless_stopped<T>(
    shared: &Shared,
    attempt: &Attempt,
    requests: &mut mpsc::Receiver<Request>,
    work: impl Future<Output = Result<T, PrepareError>>,
) -> Result<T, PrepareError> {
    tokio::pin!(work);
    loop {
        let left = attempt.known().deadline_boottime_ms;
        let left = left.saturating_sub(boottime_ms() + shared.config.stop_margin.0);
        tokio::select! {
            done = &mut work => return done,
            // A later deadline or a stop; which, is known already.
            Some(_request) = requests.recv() => {
                if let Some(reason) = attempt.known().stop.clone() {
                    return Err(PrepareError::Stopped(reason));
                }
            }
            () = tokio::time::sleep(Duration::from_millis(left)) => return Err(PrepareError::LeaseOver),
        }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PrepareError> + Send + 'static,
) -> Result<T, PrepareError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|panicked| PrepareError::Directory(std::io::Error::other(panicked)))?
}

fn text(path: &std::path::Path) -> String {
    path.to_string_lossy().into_owned() // the data directory is text
}

impl Shared {
    /// The machine's variables, without the directories of `PATH` that the account cannot enter.
    pub(super) fn variables_for(&self, account: Option<&Account>) -> Vec<(String, String)> {
        let mut variables = self.host_variables.clone();
        if let Some(account) = account {
            for (_, value) in variables.iter_mut().filter(|(name, _)| name == "PATH") {
                *value = open_path(account, value);
            }
        }
        variables
    }
}

/// What its build becomes and sees. Whose account it is a directory service may have to say, which takes its time or hangs.
async fn surroundings(
    shared: &Arc<Shared>,
    start: &Arc<StartAttempt>,
) -> Result<(Confinement, Vec<(String, String)>), PrepareError> {
    let (shared, start) = (Arc::clone(shared), Arc::clone(start));
    let asked = tokio::task::spawn_blocking(move || {
        let mut confinement = shared
            .protection
            .confine_build(&start.wanted, shared.config.max_processes);
        if !start.wanted.spec.sandbox.container.is_empty() {
            confinement = in_container(&shared, &start, confinement)?;
        }
        // Other jobs share what it builds, so it gets none of this job's directories or GPUs.
        if let Some(container) = &mut confinement.container {
            container.mounts.clear();
            container.gpus.clear();
        }
        let variables = shared.variables_for(confinement.account.as_ref());
        Ok((confinement, variables))
    });
    let panicked = |error| PrepareError::Directory(std::io::Error::other(error));
    asked.await.map_err(panicked)?
}

fn packages_in(
    attempt: &Attempt,
    spec: &EnvironmentSpecV1,
    provided: &Provided,
    workspace: &Workspace,
) -> Packages {
    tracing::info!(
        token = %attempt.token, key = provided.built.key, cached = provided.cached,
        packages = provided.built.packages.len(), build_ms = provided.built.build_ms, "environment ready"
    );
    let work = workspace.plan.visible_root(&attempt.directory);
    Packages {
        path: text(&provided.path),
        python: provided.built.python.clone(),
        python_directory: provided.python.as_deref().map(text),
        installed: provided.built.packages.clone(),
        uv_directory: provided.uv_directory.as_deref().map(text),
        uv_wrapper: uv_wrapper::directory(spec, &provided.path)
            .filter(|_| provided.built.builder == "uv")
            .map(|path| text(&path)),
        uv_lock_directory: uv_lock::lock_directory(spec).map(|path| text(&work.join(path))),
        project: None,
        image: provided.image.clone(),
        activation: Activation::default(),
        is_conda: spec.kind == EnvironmentKind::Conda,
        import_paths: spec
            .import_paths
            .iter()
            .map(|path| text(&work.join(path)).trim_end_matches('/').to_owned())
            .collect(),
    }
}

/// Writes lines into the attempt's records, in segments before those of the holder.
struct Notes {
    shared: Arc<Shared>,
    attempt: Arc<Attempt>,
    /// None before the first line, and after a failure.
    writer: Option<SegmentWriter>,
    failed: bool,
}

impl Notes {
    fn new(shared: &Arc<Shared>, attempt: &Arc<Attempt>) -> Self {
        Self {
            shared: Arc::clone(shared),
            attempt: Arc::clone(attempt),
            writer: None,
            failed: false,
        }
    }

    /// Until there are no more. Blocking: a disk may hang.
    fn run(mut self, mut lines: mpsc::Receiver<Vec<Line>>) {
        while let Some(lines) = lines.blocking_recv() {
            self.write(&lines);
        }
        self.finish();
    }

    fn write(&mut self, lines: &[Line]) {
        if self.failed {
            return;
        }
        if let Err(error) = self.append(lines) {
            tracing::warn!(%error, token = %self.attempt.token, "the build log is not recorded");
            self.failed = true;
        }
        let next = self
            .writer
            .as_ref()
            .map_or(0, |writer| writer.next_sequence);
        self.attempt.tail.send_replace(next);
        let token = self.attempt.token;
        // Full: the receiver has plenty to do, and the watch tells the rest.
        drop(self.shared.events.try_send(Event::TailGrew { token }));
    }

    fn append(&mut self, lines: &[Line]) -> std::io::Result<()> {
        let now_ms = boottime_ms();
        let directory = self.attempt.directory.records();
        let writer = match &mut self.writer {
            Some(writer) => writer,
            None => {
                let limits = SegmentLimits {
                    max_bytes: u64::MAX, // lines are counted where they come from
                    max_age_ms: u64::MAX,
                };
                let first = SegmentFile::new(&directory, 0, 0);
                let writer = SegmentWriter::create(&directory, &first, limits, now_ms)?;
                self.writer.insert(writer)
            }
        };
        let mut frames = Vec::new();
        let mut sequence = writer.next_sequence;
        for line in lines {
            let record = Record {
                origin: types::codec::Since::default(),
                sequence,
                at: wall_clock(),
                body: RecordBody::Console {
                    stream: line.stream,
                    bytes: Bytes::from(format!("{}\n", line.text)),
                },
            };
            encode_frame(&record, &mut frames);
            sequence += 1;
        }
        writer.write(&frames, sequence, now_ms)
    }

    fn finish(&mut self) {
        if let Some(writer) = &mut self.writer
            && let Err(error) = writer.finish()
        {
            tracing::warn!(%error, token = %self.attempt.token, "the build log is not durable");
        }
    }
}
