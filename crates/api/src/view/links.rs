//! One-time links for browsers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A link that signs a browser in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoginLink {
    /// The address of the web UI, with the ticket in its fragment.
    pub url: String,
}

/// Redeems a login link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// What follows `#ticket=` in the link.
    pub ticket: String,
}

/// The result of a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoginReply {
    /// A bearer token of the user who created the link.
    pub token: String,
}

/// An output file to link to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DownloadRequest {
    /// Its path, as in the list of outputs.
    pub path: String,
    /// The rank that left it; default 0.
    #[serde(default)]
    pub rank: u32,
}

/// A link that downloads a file without a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DownloadLink {
    /// Its path on this node.
    pub path: String,
}
