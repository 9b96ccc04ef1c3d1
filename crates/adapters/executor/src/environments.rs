//! Environments of experiments: built on this node from their description, once for all who need the same, and kept.
//!
//! A build runs as the user of the jobs that need it ([`crate::hold`] in another role), sees of the node's directory what
//! it writes and nothing else, and ends with the node or when nobody waits for it any more. What is finished belongs to
//! the node: jobs read it.

pub(crate) mod activation;
mod build;
pub(crate) mod conda;
mod disk_use;
mod fallback;
mod flight;
pub(crate) mod image;
mod index;
mod installer;
mod key;
pub(crate) mod order;
mod own;
mod plan;
pub(crate) mod project;
mod proxied;
mod python;
mod shelf;
mod source;
mod tools;
mod upstream;
pub(crate) mod uv_lock;
pub(crate) mod uv_wrapper;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flight::{Flight, Journal};
use python::Python;
use shelf::Shelf;
use tokio::sync::{OnceCell, mpsc, watch};
use tools::Tools;
use types::{EnvironmentSpec, EnvironmentSpecV1, GivenSecret};

use crate::checks::Check;
use crate::sandbox::probe::Program;
use crate::sandbox::protection::Confinement;
use crate::secrets::hidden::Hidden;

pub(crate) use flight::{Failure, Line};
pub(crate) use order::BuildOrder;
pub use proxied::PackageIndex;
pub(crate) use shelf::Built;
pub(crate) use source::Source;
pub use upstream::{IndexError, OfferedFile};

/// Where environments are and what they may cost.
#[derive(Clone, Debug)]
pub struct EnvironmentConfig {
    /// Where they are: `<data dir>/environments`. Made with the first.
    pub directory: PathBuf,
    /// Where tools are that the node installs for itself: `<data dir>/tools`.
    pub tools: PathBuf,
    /// Those least recently used go when all are larger.
    pub max_bytes: u64,
    /// A build ends once their disk has less free space than this.
    pub disk_reserve_bytes: u64,
    /// Longest build.
    pub time_limit: Duration,
    /// Where builds get packages; none: from the indexes of the machine, each for itself.
    pub index: Option<PackageIndex>,
}

impl EnvironmentConfig {
    /// The settings for directories beside the one of attempts.
    #[must_use]
    pub fn beside(attempts: &std::path::Path) -> Self {
        Self {
            directory: attempts.with_file_name("environments"),
            tools: attempts.with_file_name("tools"),
            // Ten of PyTorch with CUDA, the largest that are common: 5 GiB each.
            max_bytes: 50 << 30,
            disk_reserve_bytes: 0,
            // A download of 3 GB at 20 Mbit/s takes 20 min.
            time_limit: Duration::from_mins(30),
            index: None,
        }
    }
}

/// The environment of an attempt, ready.
#[derive(Clone, Debug)]
pub(crate) struct Provided {
    pub(crate) built: Arc<Built>,
    /// The virtual environment.
    pub(crate) path: PathBuf,
    /// Where its Python is, if the node installed one for it.
    pub(crate) python: Option<PathBuf>,
    /// It was there already.
    pub(crate) cached: bool,
    /// How it differs from the submitted description, if that could not be built.
    pub(crate) fallback: Option<String>,
    /// The directory of uv, if the node installed it.
    pub(crate) uv_directory: Option<PathBuf>,
    /// The image that it adds to.
    pub(crate) image: Option<image::Image>,
    job: build::Job,
}

impl Provided {
    /// What it was built from.
    pub(crate) const fn spec(&self) -> &EnvironmentSpecV1 {
        &self.job.spec
    }
}

/// All environments of this node.
#[derive(Debug)]
pub(crate) struct Environments {
    config: EnvironmentConfig,
    program: Program,
    shelf: Shelf,
    tools: Tools,
    /// Settings of the node's process for package indexes.
    index: Vec<(String, String)>,
    /// These with pip's own, and the Python that told them, once somebody asked.
    settings: OnceCell<upstream::Settings>,
    flights: Mutex<BTreeMap<String, Flight>>,
    /// Builds begun so far.
    builds: AtomicU64,
    /// Bytes of the packages that were downloaded from an index.
    downloaded: AtomicU64,
    /// Keys that attempts on this node name, with how many do.
    pins: Mutex<BTreeMap<String, usize>>,
    /// Descriptions with a fallback whose builds have failed: when, and why.
    failures: Mutex<BTreeMap<[u8; 32], (std::time::Instant, String)>>,
}

/// Keeps an environment from being collected.
#[derive(Debug)]
pub(crate) struct Pin {
    environments: Arc<Environments>,
    key: String,
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pins = lock(&self.environments.pins);
        if let Some(count) = pins.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                pins.remove(&self.key);
            }
        }
    }
}

/// Waits for a build; the last one that leaves ends it.
struct Waiting<'a> {
    environments: &'a Environments,
    key: String,
    number: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut flights = lock(&self.environments.flights);
        let flight = flights.get_mut(&self.key);
        if let Some(flight) = flight.filter(|flight| flight.number == self.number) {
            flight.waiting -= 1;
            if flight.waiting == 0 {
                flight.cancel.cancel();
            }
        }
    }
}

/// What is there when an attempt asks.
enum Found {
    Built(Arc<Built>),
    /// Its number, what it says, and whether it was begun for this attempt.
    Flight(u64, watch::Receiver<flight::Progress>, bool),
}

impl Environments {
    pub(crate) fn new(config: EnvironmentConfig, program: Program) -> Self {
        let shelf = Shelf {
            directory: config.directory.clone(),
        };
        if let Err(error) = shelf.clear_unfinished() {
            tracing::warn!(%error, path = %shelf.directory.display(), "cannot list the environments");
        }
        Self {
            tools: Tools::new(config.tools.clone()),
            shelf,
            config,
            program,
            index: index::of_node(),
            settings: OnceCell::new(),
            flights: Mutex::default(),
            builds: AtomicU64::new(0),
            downloaded: AtomicU64::new(0),
            pins: Mutex::default(),
            failures: Mutex::default(),
        }
    }

    /// Keeps the environment with this directory; none if it is not one of ours.
    pub(crate) fn pin_path(self: &Arc<Self>, path: &str) -> Option<Pin> {
        let place = std::path::Path::new(path).parent()?;
        let key = place.strip_prefix(&self.config.directory).ok()?.to_str()?; // not below ours: none
        Some(self.pin(key))
    }

    fn pin(self: &Arc<Self>, key: &str) -> Pin {
        *lock(&self.pins).entry(key.to_owned()).or_default() += 1;
        Pin {
            environments: Arc::clone(self),
            key: key.to_owned(),
        }
    }

    /// Version of the Python that the machine itself has; empty: none.
    pub(crate) async fn host_python(&self, variables: &[(String, String)]) -> String {
        let found = python::find("", variables).await;
        found.map_or_else(|_none| String::new(), |python| python.version)
    }

    /// What environments are built with, for `muster doctor`.
    pub(crate) async fn check(&self, variables: &[(String, String)]) -> Check {
        let Ok(python) = python::find("", variables).await else {
            let found = "no Python: experiments that bring a list of packages fail here";
            return Check::weak("packages", found, "install python3 with venv");
        };
        let version = python.version;
        match self.tools.known(variables) {
            Some(uv) => Check::ok("packages", format!("Python {version}, {}", uv.display())),
            None => Check::ok(
                "packages",
                format!(
                    "Python {version}; uv is installed with the first build, or venv and pip do"
                ),
            ),
        }
    }

    /// The environment of a description, built if there is none; `say` is sent what the build says. Dropped, it waits no
    /// longer, and the last who waited ends the build.
    async fn provide_exactly(
        self: &Arc<Self>,
        (wanted, source): (&EnvironmentSpecV1, impl FnOnce() -> Option<Source>),
        confinement: &Confinement,
        variables: &[(String, String)],
        (secrets, say): (&Arc<[GivenSecret]>, &mpsc::Sender<Vec<Line>>),
    ) -> Result<(Provided, Pin), Failure> {
        let source = plan::has_file(wanted, EnvironmentSpec::LOCAL)
            .then(source)
            .flatten();
        let mut job = build::Job {
            spec: uv_wrapper::to_build(wanted),
            source: source.map(Arc::new),
            key: String::new(),
            python: Python::default(),
            confinement: confinement.clone(),
            variables: variables.to_vec(),
            hidden: Hidden::new(secrets),
            secrets: Arc::clone(secrets),
        };
        job.python = match confinement.container {
            Some(_) => self.python_of_image(&job, say).await?,
            None => {
                self.python(&wanted.python, confinement, variables, say)
                    .await?
            }
        };
        let key = &self.key_for(&job);
        job.key.clone_from(key);
        let pin = self.pin(key);
        loop {
            let found = self.find_or_build(&job)?;
            let mut is_others = false;
            let (built, cached) = match found {
                Found::Built(built) => (Ok(built), true),
                Found::Flight(number, progress, began) => {
                    is_others = !began;
                    let waiting = Waiting {
                        environments: self,
                        key: key.to_owned(),
                        number,
                    };
                    let outcome = follow(progress, say).await;
                    drop(waiting);
                    (outcome, false)
                }
            };
            match built {
                // It was given up just before this one came: again.
                Err(Failure::Cancelled) => {}
                // Whoever began it may not have had the secrets that it takes.
                Err(Failure::Build(_)) if is_others && !secrets.is_empty() => {}
                Err(failure) => return Err(failure),
                Ok(built) => {
                    let pythons = self.tools.pythons();
                    let provided = Provided {
                        python: job
                            .python
                            .executable
                            .starts_with(&*pythons.to_string_lossy())
                            .then_some(pythons),
                        path: self.shelf.environment(key),
                        built,
                        cached,
                        fallback: None,
                        uv_directory: self.tools.own_uv_directory(),
                        image: job.python.image.clone(),
                        job,
                    };
                    return Ok((provided, pin));
                }
            }
        }
    }

    /// Provides uv to a job without an environment. Returns its directory, unless the job finds it already or it cannot be installed.
    pub(crate) async fn uv_directory(&self, variables: &[(String, String)]) -> Option<PathBuf> {
        let uv = self.tools.any_uv(variables).await.ok()?; // The node's log has the reason.
        self.tools
            .own_uv_directory()
            .filter(|own| uv.starts_with(own))
    }

    /// A Python of the machine that fits, else one that uv installs for the node, or else one of the node user's own.
    async fn python(
        &self,
        wanted: &str,
        confinement: &Confinement,
        variables: &[(String, String)],
        say: &mpsc::Sender<Vec<Line>>,
    ) -> Result<Python, Failure> {
        let mut missing = match python::find(wanted, variables).await {
            Ok(python) => return Ok(python),
            Err(missing) if types::python_fits(wanted, "3.0").is_none() => {
                return Err(Failure::Build(missing));
            }
            Err(missing) => missing,
        };
        let line =
            format!("environment: no Python on this node matches {wanted}: installing one with uv");
        // Whoever does not listen any more needs no word.
        drop(say.send(vec![Line::muster(line)]).await);
        let why = match self.tools.python(wanted, variables).await {
            Ok(python) => return Ok(python),
            Err(why) => why,
        };
        // These come last, because their owner may change or remove them.
        let account = confinement.account.as_ref();
        let Some(python) = python::find_managed(wanted, account, variables).await else {
            missing.push(format!("uv could not install one: {why}"));
            return Err(Failure::NoPython(missing));
        };
        let line = format!(
            "environment: uv could not install one; using {}",
            python.executable
        );
        drop(say.send(vec![Line::muster(line)]).await); // As above.
        Ok(python)
    }

    /// Looks, and begins a build if there is nothing, under one lock: two that come together build once.
    fn find_or_build(self: &Arc<Self>, job: &build::Job) -> Result<Found, Failure> {
        let mut flights = lock(&self.flights);
        if let Some(flight) = flights.get_mut(&job.key) {
            flight.waiting += 1;
            let (number, progress) = (flight.number, flight.progress.subscribe());
            return Ok(Found::Flight(number, progress, false));
        }
        let built = self.shelf.get(&job.key);
        if let Some(built) = built.map_err(|error| Failure::machine("looking for it", &error))? {
            if let Err(error) = self.shelf.touch(&job.key) {
                tracing::warn!(%error, "use of an environment is not remembered");
            }
            return Ok(Found::Built(Arc::new(built)));
        }
        let number = self.builds.fetch_add(1, Ordering::Relaxed);
        let mut flight = Flight::new(number);
        flight.waiting = 1;
        let (progress, cancel) = (flight.progress.clone(), flight.cancel.clone());
        let receiver = progress.subscribe();
        flights.insert(job.key.clone(), flight);
        tracing::info!(key = job.key, "building an environment");
        drop(flights);
        let (environments, job) = (Arc::clone(self), job.clone());
        tokio::spawn(async move {
            let journal = Journal::new(progress.clone());
            let outcome = build::build(&environments, &job, &journal, &cancel).await;
            let outcome = outcome.map(Arc::new);
            lock(&environments.flights).remove(&job.key);
            progress.send_modify(|progress| progress.outcome = Some(outcome));
            environments.collect().await;
        });
        Ok(Found::Flight(number, receiver, true))
    }

    /// Frees the disk of what the node before this one did not see to the end.
    pub(crate) async fn remove_leftovers(self: Arc<Self>) {
        let removed = tokio::task::spawn_blocking(move || self.shelf.remove_aside()).await;
        if let Ok(Err(error)) = removed {
            tracing::warn!(%error, "leftovers of environments stay until the next build");
        }
    }

    /// Removes what was not used for longest, until the rest is within the limit.
    async fn collect(self: &Arc<Self>) {
        let own = Arc::clone(self);
        let collected = tokio::task::spawn_blocking(move || {
            let in_use = |key: &str| lock(&own.pins).contains_key(key);
            let free_bytes = own.shelf.free_bytes()?;
            for key in own
                .shelf
                .surplus(own.config.max_bytes, free_bytes, &in_use)?
            {
                // Nobody finds one while it goes. Whoever starts an attempt waits for this lock: nothing slow happens under it.
                let flights = lock(&own.flights);
                if flights.contains_key(&key) || in_use(&key) {
                    continue;
                }
                own.shelf.move_aside(&key)?;
                drop(flights);
                tracing::info!(key, "least recently used environment deleted");
            }
            own.shelf.remove_aside()
        });
        match collected.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "environments cannot be collected"),
            Err(error) => tracing::error!(%error, "collecting environments failed"),
        }
    }
}

/// Passes the lines of a build on until it is over.
async fn follow(
    mut progress: watch::Receiver<flight::Progress>,
    say: &mpsc::Sender<Vec<Line>>,
) -> Result<Arc<Built>, Failure> {
    let mut told = 0;
    loop {
        let (news, outcome) = {
            let seen = progress.borrow_and_update();
            (seen.lines[told..].to_vec(), seen.outcome.clone())
        };
        told += news.len();
        if !news.is_empty() {
            // Nobody writes them down any more: the build goes on all the same.
            drop(say.send(news).await);
        }
        if let Some(outcome) = outcome {
            return outcome;
        }
        if progress.changed().await.is_err() {
            return Err(Failure::Machine {
                full: false,
                line: "the build ended without a result".to_owned(),
            });
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .expect("no holder of this lock can panic: it only reads and writes the map")
}
