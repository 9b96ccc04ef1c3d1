//! Options that every command takes.

use std::path::PathBuf;

/// Options that every command takes.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Globals {
    /// The node to use: a name, a socket path, or http(s)://host:port with `MUSTER_TOKEN`
    #[arg(
        long,
        global = true,
        env = "MUSTER_NODE",
        value_name = "NAME|SOCKET|URL"
    )]
    pub node: Option<String>,
    /// Certificate fingerprint of an https:// node, as printed by `muster up`
    #[arg(
        long,
        global = true,
        env = "MUSTER_PIN",
        value_name = "sha256:…",
        hide_env_values = true
    )]
    pub pin: Option<String>,
    /// CA certificate of an https:// node
    #[arg(long, global = true, env = "MUSTER_CA", value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, global = true)]
    pub json: bool,
    /// Disable colors, like `NO_COLOR`
    #[arg(long, global = true)]
    pub no_color: bool,
    /// Read the node's local state without contacting a quorum
    #[arg(long, global = true)]
    pub stale: bool,
}
