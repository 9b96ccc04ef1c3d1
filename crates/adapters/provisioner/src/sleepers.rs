//! Machines of the house that sleep while nobody needs them. They are members already: a magic packet wakes them, their nodes
//! come back by themselves, and suspend them again when there is nothing to do.

mod settings;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{stdin, stdout};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Mutex;
use types::Timestamp;

use crate::local_process::{check_token, now};
use crate::protocol::{Call, Check, Failure, FailureKind, Instance, InstanceState, Launch, Reply};
use crate::{Error, state_file};
use settings::{Machine, Settings};

/// A node of the same network answers within this.
const AWAKE: Duration = Duration::from_secs(1);
/// Times of the usual waking time after which a machine is given up.
const PATIENCE_FACTOR: u64 = 3;

/// The provider.
#[derive(Debug)]
pub struct Sleepers {
    settings: Settings,
    /// By client token.
    woken: Mutex<BTreeMap<String, Woken>>,
}

/// A machine that was woken on order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Woken {
    machine: String,
    tags: Vec<(String, String)>,
    at: Timestamp,
    /// It answered since then.
    was_awake: bool,
    /// It is wanted no more, and sleeps when it is idle.
    is_released: bool,
    ended_because: String,
}

/// Answers on standard input and output for the machines of a settings file, until the input ends.
///
/// # Errors
/// The settings make no sense, or the input or output breaks.
pub async fn provide_wake(settings: &Path) -> Result<(), Error> {
    let sleepers = Sleepers::open(settings)?;
    let answer = async |call| sleepers.answer(call).await;
    crate::serve(answer, stdin(), stdout()).await
}

impl Sleepers {
    /// With the settings of a file in TOML.
    ///
    /// # Errors
    /// The settings make no sense, or what was remembered is damaged.
    pub fn open(file: &Path) -> Result<Self, Error> {
        let settings = Settings::read(file)?;
        let woken = state_file::read(&settings.state)?.unwrap_or_default();
        Ok(Self {
            settings,
            woken: Mutex::new(woken),
        })
    }

    /// Answers a question of the protocol.
    ///
    /// # Errors
    /// What was asked cannot be done.
    pub async fn answer(&self, call: Call) -> Result<Reply, Failure> {
        let mut woken = self.woken.lock().await;
        let before = woken.clone();
        self.look(&mut woken).await;
        let answer = self.carry_out(call, &mut woken).await;
        if *woken != before {
            let saved = state_file::write(&self.settings.state, &*woken);
            saved.map_err(|e| failure(FailureKind::Temporary, e.to_string()))?;
        }
        answer
    }

    async fn carry_out(
        &self,
        call: Call,
        woken: &mut BTreeMap<String, Woken>,
    ) -> Result<Reply, Failure> {
        match call {
            Call::Offers => self.offers(woken).await,
            Call::Launch(launch) => self.wake(launch, woken).await,
            Call::Terminate { instance } => {
                let known = woken.get_mut(&instance).ok_or_else(|| unknown(&instance))?;
                known.is_released = true;
                Ok(Reply::Terminated)
            }
            Call::List => {
                let all = woken.iter();
                Ok(Reply::Instances(
                    all.map(|(token, woken)| self.instance(token, woken))
                        .collect(),
                ))
            }
            Call::Console { instance } if woken.contains_key(&instance) => {
                Ok(Reply::Console(String::new()))
            }
            Call::Console { instance } => Err(unknown(&instance)),
            Call::Check => Ok(Reply::Checks(self.check().await)),
        }
    }

    fn machine(&self, name: &str) -> Option<&Machine> {
        self.settings
            .machines
            .iter()
            .find(|machine| machine.name == name)
    }

    /// Notes who has woken up, who sleeps again, and who never woke.
    async fn look(&self, woken: &mut BTreeMap<String, Woken>) {
        for woken in woken.values_mut().filter(|w| w.ended_because.is_empty()) {
            let Some(machine) = self.machine(&woken.machine) else {
                woken.ended_because = "the settings do not name it any more".to_owned();
                continue;
            };
            let time = machine.wakes_within_ms().unwrap_or_default(); // checked at the start
            if is_awake(machine.address).await {
                woken.was_awake = true;
            } else if woken.was_awake {
                woken.ended_because = "it sleeps again".to_owned();
            } else if now().since(woken.at).0 > time.0 * PATIENCE_FACTOR {
                woken.ended_because =
                    format!("it did not wake within {PATIENCE_FACTOR} times {time}");
            }
        }
    }

    /// Those that sleep.
    async fn offers(&self, woken: &BTreeMap<String, Woken>) -> Result<Reply, Failure> {
        let mut offers = Vec::new();
        for machine in &self.settings.machines {
            if !is_taken(machine, woken) && !is_awake(machine.address).await {
                let offer = machine.offer();
                offers.push(offer.map_err(|wrong| failure(FailureKind::Invalid, wrong))?);
            }
        }
        Ok(Reply::Offers(offers))
    }

    async fn wake(
        &self,
        launch: Launch,
        woken: &mut BTreeMap<String, Woken>,
    ) -> Result<Reply, Failure> {
        let invalid = |text: String| failure(FailureKind::Invalid, text);
        check_token(&launch.client_token).map_err(|e| invalid(e.to_string()))?;
        let machine = self.machine(&launch.offer);
        let machine =
            machine.ok_or_else(|| invalid(format!("no machine is named {}", launch.offer)))?;
        let token = launch.client_token;
        if let Some(known) = woken.get(&token) {
            if known.machine != launch.offer || known.tags != launch.tags {
                return Err(invalid(format!(
                    "client token {token} woke another machine"
                )));
            }
        } else if is_taken(machine, woken) {
            let text = format!("{} was woken already", machine.name);
            return Err(failure(FailureKind::NoCapacity, text));
        }
        // Also for a repeat: a packet may be lost.
        let sent = self.send_packet(machine).await;
        sent.map_err(|e| failure(FailureKind::Temporary, format!("no packet was sent: {e}")))?;
        let known = woken.entry(token.clone()).or_insert_with(|| Woken {
            machine: machine.name.clone(),
            tags: launch.tags,
            at: now(),
            was_awake: false,
            is_released: false,
            ended_because: String::new(),
        });
        Ok(Reply::Launched(self.instance(&token, known)))
    }

    async fn send_packet(&self, machine: &Machine) -> std::io::Result<()> {
        let mac = machine.mac().map_err(std::io::Error::other)?;
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.set_broadcast(true)?;
        let packet = magic_packet(mac);
        socket.send_to(&packet, self.settings.broadcast).await?;
        Ok(())
    }

    fn instance(&self, token: &str, woken: &Woken) -> Instance {
        let state = if !woken.ended_because.is_empty() {
            InstanceState::Ended
        } else if woken.is_released {
            InstanceState::Stopping
        } else if woken.was_awake {
            InstanceState::Running
        } else {
            InstanceState::Starting
        };
        let address = self.machine(&woken.machine).map(|machine| machine.address);
        Instance {
            id: token.to_owned(),
            client_token: token.to_owned(),
            offer: woken.machine.clone(),
            zone: String::new(),
            spot: false,
            state,
            addresses: address
                .iter()
                .map(|address| address.ip().to_string())
                .collect(),
            launched_at: woken.at,
            ended_at: None,
            tags: woken.tags.clone(),
            ended_because: woken.ended_because.clone(),
        }
    }

    async fn check(&self) -> Vec<Check> {
        let mut checks = Vec::new();
        for machine in &self.settings.machines {
            let state = if is_awake(machine.address).await {
                "is awake"
            } else {
                "sleeps, or its node does not run"
            };
            checks.push(Check {
                name: machine.name.clone(),
                ok: true,
                message: format!("{state} ({})", machine.address),
            });
        }
        checks
    }
}

fn is_taken(machine: &Machine, woken: &BTreeMap<String, Woken>) -> bool {
    let mut open = woken
        .values()
        .filter(|woken| woken.ended_because.is_empty());
    open.any(|woken| woken.machine == machine.name)
}

async fn is_awake(address: SocketAddr) -> bool {
    let connected = tokio::time::timeout(AWAKE, TcpStream::connect(address)).await;
    matches!(connected, Ok(Ok(_)))
}

/// Six times 255, then the address sixteen times: what a network card listens for in its sleep.
fn magic_packet(mac: [u8; 6]) -> Vec<u8> {
    [vec![u8::MAX; 6], mac.repeat(16)].concat()
}

fn unknown(id: &str) -> Failure {
    failure(
        FailureKind::Unknown,
        format!("no machine was woken as {id}"),
    )
}

fn failure(kind: FailureKind, message: String) -> Failure {
    Failure { kind, message }
}
