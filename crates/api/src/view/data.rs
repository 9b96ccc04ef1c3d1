//! Data sets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A version of a data set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DataVersionView {
    /// Name of the data set.
    pub name: String,
    /// Number, from 1.
    pub version: u32,
    /// Files.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// When it was put.
    pub at: u64,
    /// By whom.
    pub by: String,
    /// Who wants it to stay.
    pub pinned_by: Option<String>,
    /// Hash of the list of its files, which names this content and no other.
    pub tree: String,
    /// On how many storage nodes the data set is; 0: as many as everything else.
    pub copies: u32,
    /// How many of its versions stay by themselves; 0: all.
    pub kept_versions: u32,
}

/// All versions of all data sets, by name and number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DataView {
    /// Versions.
    pub versions: Vec<DataVersionView>,
    /// Machines on which copies count.
    #[serde(default)]
    pub storage_nodes: u32,
}

/// Body of a put: the files were sent as blobs before, and the list of them as the last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PutDataRequest {
    /// Name of the data set.
    pub name: String,
    /// Hash of the encoded list of its files.
    pub tree: String,
    /// Files.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// From now on the data set is on so many storage nodes (0: as many as everything else).
    pub copies: Option<u32>,
    /// From now on so many versions of it stay by themselves (0: all); those that are pinned or read stay as well.
    pub kept_versions: Option<u32>,
}

/// A number of blobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BlobsView {
    /// How many.
    pub count: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// What the blobs of a machine are there for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeStorageView {
    /// Name of the machine.
    pub node: String,
    /// Named by experiments, data sets or kept packages: they stay.
    pub named: BlobsView,
    /// Named by nothing, but sent within the last 24 h: a submission may be about to name them.
    pub fresh: BlobsView,
    /// Named by nothing: they go, or went.
    pub removable: BlobsView,
    /// How the far store stands, as this machine sees it; empty if it has none.
    pub far: String,
    /// Why the machine did not say; empty if it did.
    pub silent: String,
}

/// What the blobs of all machines are there for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorageView {
    /// By machine.
    pub nodes: Vec<NodeStorageView>,
    /// What could go went.
    pub removed: bool,
}
