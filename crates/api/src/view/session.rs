//! Going inside a running experiment.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What somebody wants inside. Either a command, perhaps with a terminal; or a terminal alone: that of the experiment's own
/// command; or a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SessionRequest {
    /// Which rank; default 0.
    pub rank: Option<u32>,
    /// Program and arguments, run without a shell.
    pub command: Vec<String>,
    /// The terminal at which the person is.
    pub terminal: Option<TerminalView>,
    /// A port on which the experiment listens, on the loopback address of its machine.
    pub port: Option<u16>,
}

/// A terminal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalView {
    /// As `TERM` has it.
    #[serde(default)]
    pub name: String,
    /// Characters in a line.
    pub columns: u16,
    /// Lines.
    pub rows: u16,
}

/// The right to go inside, written down in the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionView {
    /// For `POST /api/v1/sessions`: once for a command or terminal, for every connection to a port.
    pub ticket: String,
    /// Id.
    pub experiment: String,
    /// Attempt that runs.
    pub attempt: u32,
    /// Which rank.
    pub rank: u32,
    /// Name of its node.
    pub node: String,
}

/// A ticket that is used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnterRequest {
    /// As it was given.
    pub ticket: String,
}
