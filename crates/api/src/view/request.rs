//! What a person sends, and the answers to it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What an experiment asks for. Absent fields take the defaults of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ResourcesView {
    /// Thousandths of a core; default 1000.
    pub cpu_milli: Option<u64>,
    /// Bytes; default 1 GiB.
    pub memory_bytes: Option<u64>,
    /// Thousandths of a GPU; default 0.
    pub gpu_milli: Option<u64>,
    /// Bytes of GPU memory on each GPU; default what the share implies.
    pub vram_bytes: Option<u64>,
    /// Bytes of disk; default 0.
    pub disk_bytes: Option<u64>,
    /// Accepted GPU models; default any.
    pub gpu_models: Vec<String>,
    /// Labels `name=value` that the node must carry.
    pub constraints: Vec<String>,
    /// Nodes that run one rank each; default 1.
    pub nodes: Option<u32>,
    /// No other experiment runs on its node meanwhile; default false.
    pub exclusive: bool,
}

/// What each ClearML task in a queue gets besides its resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TaskInputs {
    /// Variables, as name and value. Every user can read them.
    pub variables: Vec<(String, String)>,
    /// Secrets, which are looked up for the user who enqueues the task.
    pub secrets: Vec<super::SecretRequest>,
    /// Directories of the machine, as `/data` or `/data:ro`.
    pub mounts: Vec<String>,
}

/// Where the code came from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceView {
    /// Hash of the encoded source tree, a blob.
    pub tree: String,
    /// Files in it.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// Commit, with `+` when there were changes; empty for a plain directory.
    pub revision: String,
    /// Remote without credentials.
    pub remote: String,
}

/// The packages that the command runs with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnvironmentView {
    /// Hash of their encoded description, a blob.
    pub spec: String,
    /// What it was made from, in a line.
    pub summary: String,
}

/// A data set that an experiment is to read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DataRequest {
    /// Name.
    pub name: String,
    /// Number of the version; default: the newest at the submission.
    #[serde(default)]
    pub version: Option<u32>,
    /// Where the command finds it, relative to the directory in which it starts; default: only where its variable says.
    #[serde(default)]
    pub path: String,
}

/// What became of a submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SubmitReply {
    /// The experiment.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Log index of the submission.
    pub index: u64,
    /// Amounts that nobody stated, and the earlier runs that they were learned from.
    pub learned: Vec<String>,
    /// Something the submitter should know now (nothing can ever run it, one machine's absence stops the cluster …).
    pub warnings: Vec<String>,
}

/// Body of a queue's making.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateQueueRequest {
    /// Name.
    pub name: String,
    /// Higher is served first.
    #[serde(default)]
    pub priority: i32,
}

/// Body of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveRequest {
    /// Where to.
    pub queue: String,
}

/// Body of a join token's making.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateJoinTokenRequest {
    /// Admissions; default 1.
    #[serde(default)]
    pub uses: Option<u32>,
    /// Life; default one hour.
    #[serde(default)]
    pub expires_in_ms: Option<u64>,
}

/// Body of a user token's making.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateUserTokenRequest {
    /// Person.
    pub user: String,
    /// `viewer`, `member` or `admin`.
    pub role: String,
    /// Life; default 90 days.
    #[serde(default)]
    pub expires_in_ms: Option<u64>,
    /// It is good until it is revoked.
    #[serde(default)]
    pub never_expires: bool,
}

/// A token that was made; the secret is shown once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenCreated {
    /// Public half.
    pub id: String,
    /// The whole text, to be handed over.
    pub token: String,
    /// When it ends; none: never.
    pub expires_at: Option<u64>,
}

/// How far an interrupted upload of a blob got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UploadView {
    /// The `offset` at which to continue.
    pub received_bytes: u64,
}

/// Hashes to ask about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BlobHashes {
    /// Hexadecimal.
    pub hashes: Vec<String>,
}
