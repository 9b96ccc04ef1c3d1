//! A cloud whose machines are processes of this machine: with offers, prices, boot times, a metadata service, spot
//! machines that are taken back, and the end that each machine carries. What is real here is all but the money.

mod machine;
mod metadata_service;
mod offers;
mod papers;
mod program;

use std::ffi::OsString;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use types::{DurationMs, Timestamp};

use crate::local_process::{check_token, now};
use crate::protocol::{Call, Check, Failure, FailureKind, Instance, InstanceState, Launch, Reply};
use crate::{Error, LaunchRequest, LocalInstance, LocalProcess};
use papers::Papers;

pub use offers::LocalOffers;
pub use program::provide_local;

/// Grace of a `terminate`: a node gives its vote back and stops its attempts within it.
const TERMINATE_GRACE: Duration = Duration::from_secs(10);
/// Most that `console` tells, as much as clouds keep: with every character escaped it still fits into a line.
const MAX_CONSOLE_BYTES: u64 = 64 << 10;

/// The provider; its machines outlive it.
#[derive(Debug)]
pub struct LocalCloud {
    processes: LocalProcess,
    directory: PathBuf,
    offers: LocalOffers,
    /// What this program is called with to be a machine, and then the program that runs on it.
    machine_arguments: Vec<String>,
}

impl LocalCloud {
    /// The cloud whose machines run `program` and are remembered in `directory`. `machine` is this program and its
    /// arguments with which it is a machine: see [`provide_local`].
    ///
    /// # Errors
    /// The directory cannot be made or is in use.
    pub fn new(
        machine: (PathBuf, Vec<String>),
        program: &Path,
        directory: PathBuf,
        offers: LocalOffers,
    ) -> Result<Self, Error> {
        let (own, mut machine_arguments) = machine;
        machine_arguments.push(program.display().to_string());
        Ok(Self {
            processes: LocalProcess::new(own, directory.clone())?,
            directory,
            offers,
            machine_arguments,
        })
    }

    /// Answers a question of the protocol.
    ///
    /// # Errors
    /// What was asked cannot be done.
    pub async fn answer(&self, call: Call) -> Result<Reply, Failure> {
        self.carry_out(call).await.map_err(|error| failure(&error))
    }

    async fn carry_out(&self, call: Call) -> Result<Reply, Error> {
        match call {
            Call::Offers => Ok(Reply::Offers(self.offers.offers.clone())),
            Call::Launch(launch) => self.launch(launch).await.map(Reply::Launched),
            Call::Terminate { instance } => self.terminate(&instance).await,
            Call::List => self.list().await.map(Reply::Instances),
            Call::Console { instance } => {
                let found = self.find(&instance).await?;
                Ok(Reply::Console(end_of(&found.log_file)?))
            }
            Call::Check => Ok(Reply::Checks(vec![Check {
                name: "machines".to_owned(),
                ok: true,
                message: format!(
                    "are processes of this machine, remembered in {}",
                    self.directory.display()
                ),
            }])),
        }
    }

    async fn launch(&self, launch: Launch) -> Result<Instance, Error> {
        check_token(&launch.client_token)?;
        let offer = self.offers.find(&launch)?;
        let known = self.processes.list().await?;
        let is_known = |known: &LocalInstance| known.client_token == launch.client_token;
        if !known.iter().any(is_known) {
            let taken = known.iter().filter(|known| known.is_running);
            let taken = taken.filter(|known| {
                Papers::read(&self.papers(&known.client_token))
                    .is_ok_and(|papers| papers.offer == launch.offer)
            });
            self.offers.check_free(&launch.offer, taken.count())?;
        }
        let papers = Papers::new(&launch, offer.boot_ms);
        let directory = self.papers(&launch.client_token);
        papers.write_once(&directory, &launch.client_token)?;
        let mut arguments = self.machine_arguments.clone();
        arguments.insert(arguments.len() - 1, directory.display().to_string());
        arguments.extend(launch.arguments);
        let mut variables = offers::resources(offer);
        variables.extend(own_places(&directory));
        variables.extend(launch.variables);
        let request = LaunchRequest {
            log_file: directory.with_extension("log"),
            client_token: launch.client_token,
            arguments,
            variables,
        };
        let launched = self.processes.launch(request).await?;
        self.to_instance(launched)
    }

    async fn terminate(&self, id: &str) -> Result<Reply, Error> {
        let found = self.find(id).await?;
        let directory = self.papers(&found.client_token);
        papers::note_end(&directory, "it was terminated on request")?;
        self.processes.terminate(id, TERMINATE_GRACE).await?;
        Ok(Reply::Terminated)
    }

    async fn list(&self) -> Result<Vec<Instance>, Error> {
        let mut instances = Vec::new();
        for local in self.processes.list().await? {
            let directory = self.papers(&local.client_token);
            if !local.is_running && papers::end_reason(&directory).is_none() {
                // A machine that was killed from outside takes with it what ran on it.
                self.processes.kill_all(&local.id).await?;
                papers::note_end(&directory, "it was ended from outside")?;
            }
            instances.push(self.to_instance(local)?);
        }
        Ok(instances)
    }

    async fn find(&self, id: &str) -> Result<LocalInstance, Error> {
        let instances = self.processes.list().await?;
        let found = instances.into_iter().find(|known| known.id == id);
        found.ok_or_else(|| Error::UnknownInstance { id: id.to_owned() })
    }

    /// The directory of a machine's papers.
    fn papers(&self, client_token: &str) -> PathBuf {
        self.directory.join(client_token)
    }

    fn to_instance(&self, local: LocalInstance) -> Result<Instance, Error> {
        let directory = self.papers(&local.client_token);
        let papers = Papers::read(&directory)?;
        let ended_because = papers::end_reason(&directory);
        Ok(Instance {
            state: state(&local, papers.boot_ms, now(), ended_because.is_some()),
            id: local.id,
            client_token: local.client_token,
            offer: papers.offer,
            zone: papers.zone,
            spot: papers.spot,
            addresses: vec!["127.0.0.1".to_owned()],
            launched_at: local.launched_at,
            ended_at: papers::ended_at(&directory),
            tags: papers.tags,
            ended_because: ended_because.unwrap_or_default(),
        })
    }
}

/// Where the node of a machine keeps and offers its things, since others run beside it. Flags and variables of the launch win.
fn own_places(directory: &Path) -> [(String, String); 6] {
    let path = |path: &Path| path.display().to_string();
    [
        ("HOME", path(directory)),
        ("MUSTER_DATA_DIR", path(&directory.join("data"))),
        ("MUSTER_SOCKET", path(&directory.with_extension("sock"))),
        ("MUSTER_LISTEN", "127.0.0.1:0".to_owned()),
        ("MUSTER_PORT", "0".to_owned()),
        ("MUSTER_MDNS", "false".to_owned()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
}

fn state(
    local: &LocalInstance,
    boot: DurationMs,
    now: Timestamp,
    is_ending: bool,
) -> InstanceState {
    if !local.is_running {
        InstanceState::Ended
    } else if is_ending {
        InstanceState::Stopping
    } else if now.since(local.launched_at) < boot {
        InstanceState::Starting
    } else {
        InstanceState::Running
    }
}

/// The end of what a machine printed.
fn end_of(path: &Path) -> Result<String, Error> {
    let read = || {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(MAX_CONSOLE_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(MAX_CONSOLE_BYTES).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    read().map_err(|e| Error::read(path, e))
}

/// What to tell of an error, with its causes.
fn failure(error: &Error) -> Failure {
    let kind = match error {
        Error::Token { .. } | Error::TokenReused { .. } | Error::UnknownOffer { .. } => {
            FailureKind::Invalid
        }
        Error::UnknownInstance { .. } => FailureKind::Unknown,
        Error::NoneFree { .. } => FailureKind::NoCapacity,
        Error::TooMany { .. } => FailureKind::OverQuota,
        _ => FailureKind::Temporary,
    };
    let message = error.with_causes();
    Failure { kind, message }
}

/// As text, for a program that is called with it.
fn as_text(argument: OsString) -> Result<String, Error> {
    argument
        .into_string()
        .map_err(|argument| Error::Usage(format!("{} is no text", argument.display())))
}
