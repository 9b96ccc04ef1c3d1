//! Secrets: what is told of them, which is never the value.

use serde::{Deserialize, Serialize};
use types::SecretValue;
use utoipa::ToSchema;

/// A secret that an experiment uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretRequest {
    /// Its name.
    pub name: String,
    /// The variable that carries it; default: of the same name.
    #[serde(default)]
    pub variable: String,
}

/// A secret, without its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecretView {
    /// Its name.
    pub name: String,
    /// All members may use it; else the caller alone.
    pub shared: bool,
    /// Who gave it its value.
    pub set_by: String,
    /// When.
    pub set_at: u64,
    /// Whose experiment used it last.
    pub used_by: Option<String>,
    /// When that was placed.
    pub used_at: Option<u64>,
    /// Which experiment that was.
    pub used_for: Option<String>,
    /// Nobody can open it, since the cluster was restored as a new one: it must be set again.
    pub is_lost: bool,
}

/// Body of a secret's setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetSecretRequest {
    /// The value: text of at most 32 KiB.
    #[schema(value_type = String)]
    pub value: SecretValue,
    /// All members may use it.
    #[serde(default)]
    pub shared: bool,
}
