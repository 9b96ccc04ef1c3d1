//! What a provider is asked and what it answers: one JSON object per line, at most 1 MiB.
//!
//! `{"version":1,"id":7,"order":{"incarnation":1,"log_index":42},"call":{"launch":{…}}}` is answered by
//! `{"version":1,"id":7,"outcome":{"ok":{"launched":{…}}}}`, in any order. Unknown fields are ignored, and what a
//! provider has nothing to say about (as GPUs, zones or prices) it may leave out.

use std::fmt;

use serde::{Deserialize, Serialize};
use types::{DurationMs, Incarnation, LogIndex, Timestamp};

/// Version of the protocol that this build speaks.
pub const PROTOCOL_VERSION: u32 = 1;
/// Longest line: a list of a thousand instances with room to spare.
pub(crate) const MAX_LINE_BYTES: usize = 1 << 20;

/// One question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// [`PROTOCOL_VERSION`] of the asker.
    pub version: u32,
    /// Number of the question; the answer repeats it.
    pub id: u64,
    /// Who decided it; none for questions that change nothing.
    pub order: Option<Order>,
    /// The question.
    pub call: Call,
}

/// The point in the cluster's history that an order was decided at. Ordered: a later leader's is higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Order {
    /// History of the cluster.
    pub incarnation: Incarnation,
    /// State that the leader saw when it gave the order; given again, it carries the newer one.
    pub log_index: LogIndex,
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.incarnation.0, self.log_index)
    }
}

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// What machines could be launched, at what price?
    Offers,
    /// Start a machine; the same client token starts no second one.
    Launch(Launch),
    /// Stop a machine for good; one that has ended stays ended.
    Terminate {
        /// The provider's id of it.
        instance: String,
    },
    /// All instances that this provider launched, ended ones for a while.
    List,
    /// What did a machine print while it booted?
    Console {
        /// The provider's id of it.
        instance: String,
    },
    /// Is everything there that a launch needs: credentials, permissions, images, networks?
    Check,
}

impl Call {
    /// Its name in messages.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Offers => "offers",
            Self::Launch(_) => "launch",
            Self::Terminate { .. } => "terminate",
            Self::List => "list",
            Self::Console { .. } => "console",
            Self::Check => "check",
        }
    }
}

/// The machine to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// Names the intent: a repeat gets the same instance. 1 to 64 of `a-z`, `0-9` and `-`.
    pub client_token: String,
    /// Name of the offer.
    pub offer: String,
    /// Zone of the offer.
    #[serde(default)]
    pub zone: String,
    /// The offer is one that the provider may take back.
    #[serde(default)]
    pub spot: bool,
    /// Arguments of the `muster` that the machine runs when it has booted.
    pub arguments: Vec<String>,
    /// Environment variables of it.
    pub variables: Vec<(String, String)>,
    /// What the machine is marked with, so that whoever lists it knows whose it is: cluster and instance.
    #[serde(default)]
    pub tags: Vec<(String, String)>,
    /// The machine ends itself this long after its start unless its node pushes that forward; 0: it does not.
    #[serde(default)]
    pub end_after_ms: DurationMs,
}

/// One answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// [`PROTOCOL_VERSION`] of the answerer.
    pub version: u32,
    /// Number of the question.
    pub id: u64,
    /// The answer.
    pub outcome: Outcome,
}

/// Done, or why not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Done.
    Ok(Reply),
    /// Not done.
    Failed(Failure),
}

/// What was done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To `offers`.
    Offers(Vec<Offer>),
    /// To `launch`.
    Launched(Instance),
    /// To `terminate`: the end has begun; `list` tells when it is over.
    Terminated,
    /// To `list`.
    Instances(Vec<Instance>),
    /// To `console`: the end of it; empty if there is nothing yet.
    Console(String),
    /// To `check`: all that was looked at.
    Checks(Vec<Check>),
}

/// One thing that a launch needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// What was looked at.
    pub name: String,
    /// It is there.
    pub ok: bool,
    /// What was found, or what is missing and what to do about it.
    pub message: String,
}

impl Check {
    /// From what was found, or what is missing.
    #[must_use]
    pub fn new(name: &str, found: Result<String, String>) -> Self {
        Self {
            name: name.to_owned(),
            ok: found.is_ok(),
            message: found.unwrap_or_else(|wrong| wrong),
        }
    }
}

/// A kind of machine that can be launched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The provider's name of it.
    pub name: String,
    /// Thousandths of cores.
    pub cpu_milli: u64,
    /// Bytes of memory.
    pub memory_bytes: u64,
    /// GPUs.
    #[serde(default)]
    pub gpus: Vec<OfferedGpu>,
    /// Millionths of a dollar per hour.
    #[serde(default)]
    pub price_microdollars_per_hour: u64,
    /// Its price is not known here: it is started only if the cluster's own table has one.
    #[serde(default)]
    pub price_unknown: bool,
    /// The provider may take it back.
    #[serde(default)]
    pub spot: bool,
    /// Failure domain, empty if there is none.
    #[serde(default)]
    pub zone: String,
    /// Usual time from the launch until its node runs; 0: unknown.
    #[serde(default)]
    pub boot_ms: DurationMs,
    /// Least time that is paid for.
    #[serde(default)]
    pub minimum_billed_ms: DurationMs,
}

/// A GPU of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferedGpu {
    /// Model name.
    pub model: String,
    /// Bytes of memory.
    pub vram_bytes: u64,
}

/// A launched machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The provider's id of it.
    pub id: String,
    /// Token that it was launched with.
    pub client_token: String,
    /// Offer that it was launched from.
    pub offer: String,
    /// Zone that it is in.
    #[serde(default)]
    pub zone: String,
    /// The provider may take it back.
    #[serde(default)]
    pub spot: bool,
    /// What it is doing.
    pub state: InstanceState,
    /// Addresses to dial it at, empty until known.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// When it was launched, by the provider's clock.
    pub launched_at: Timestamp,
    /// When it ended, by the same clock: it is billed for the time between. None: it has not, or nobody knows.
    #[serde(default)]
    pub ended_at: Option<Timestamp>,
    /// What it was marked with.
    #[serde(default)]
    pub tags: Vec<(String, String)>,
    /// Why it stops or has ended, in a person's words; empty if it has not, or nobody knows.
    #[serde(default)]
    pub ended_because: String,
}

/// What an instance is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// Promised, not there yet.
    Starting,
    /// There.
    Running,
    /// Going, still costs.
    Stopping,
    /// Gone for good.
    Ended,
}

/// Why a provider did not do it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// What to do about it.
    pub kind: FailureKind,
    /// In a person's words.
    pub message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// What a failure asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// The provider has no such machine free: another offer or a later try may work.
    NoCapacity,
    /// A limit of the account: a person must raise it.
    OverQuota,
    /// The credentials do not allow it: a person must act.
    Unauthorized,
    /// The question is wrong; asking again does not help.
    Invalid,
    /// No such instance.
    Unknown,
    /// Anything that may pass: ask again later.
    Temporary,
}
