//! As whom experiments run, and what of the machine they may reach.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use types::HostMount;

use super::RawConfig;

/// Directories that every program needs: none of them is lent as data.
const OF_THE_SYSTEM: [&str; 9] = [
    "/bin", "/boot", "/dev", "/etc", "/lib", "/proc", "/sbin", "/sys", "/usr",
];

/// Directories that experiments may ask for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawMounts {
    allowed: Vec<String>,
}

/// Checked settings of experiments on this node.
#[derive(Clone, Debug)]
pub(crate) struct Jobs {
    pub(crate) user: executor::JobUser,
    /// The machines of the cluster have the same users.
    pub(crate) shared_accounts: bool,
    /// Accounts of token users.
    pub(crate) accounts: BTreeMap<String, String>,
    /// They see no processes and temporary files but their own.
    pub(crate) apart: bool,
    pub(crate) allowed_mounts: Vec<HostMount>,
    /// Container programs to look for; empty: all.
    pub(crate) containers: Vec<String>,
}

pub(super) fn jobs(raw: &RawConfig) -> anyhow::Result<Jobs> {
    let mounts = raw.mounts.allowed.iter().map(|text| allowed(text));
    Ok(Jobs {
        user: raw
            .run_as
            .as_deref()
            .map_or_else(Default::default, executor::JobUser::named),
        shared_accounts: raw.shared_accounts,
        accounts: raw.accounts.clone(),
        apart: match raw.sandbox.as_str() {
            "full" => true,
            "keys" => false,
            other => bail!("sandbox must be full or keys, not {other:?}"),
        },
        allowed_mounts: mounts.collect::<anyhow::Result<_>>()?,
        containers: raw.containers.clone(),
    })
}

/// Read-only unless it says `:rw`.
fn allowed(text: &str) -> anyhow::Result<HostMount> {
    let mount = HostMount::parse(text, true).context("mounts.allowed")?;
    if !mount.target.is_empty() {
        bail!(
            "mounts.allowed: write only {}; each job chooses the path in its container",
            mount.path
        );
    }
    let first = mount.path.split('/').nth(1).unwrap_or_default();
    if OF_THE_SYSTEM.iter().any(|one| one[1..] == *first) {
        bail!(
            "mounts.allowed: {} belongs to the system, which experiments see as it is",
            mount.path
        );
    }
    Ok(mount)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_lent_to_be_read_unless_the_settings_say_more() {
        assert!(allowed("/data").unwrap().read_only);
        assert!(!allowed("/scratch:rw").unwrap().read_only);
        for bad in ["data", "/", "/etc", "/usr/share", "/proc/1"] {
            assert!(allowed(bad).is_err(), "{bad}");
        }
        assert!(allowed("/devices").is_ok());
    }
}
