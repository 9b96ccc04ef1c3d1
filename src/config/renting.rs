//! Providers of machines, and how long the cluster waits for them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use types::DurationMs;

/// A program that starts machines.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawProvider {
    /// Speaks the provider protocol on its standard input and output.
    pub(crate) program: PathBuf,
    #[serde(default)]
    pub(crate) arguments: Vec<String>,
    #[serde(default)]
    pub(crate) variables: BTreeMap<String, String>,
}

/// How long the leader waits for what; all nodes that may lead should have the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawRenting {
    list_every: String,
    offers_every: String,
    boot_patience: String,
    /// Replaces `boot_patience`, which stays valid.
    boot_timeout: Option<String>,
    empty_within: String,
    orphan_after: String,
    end_after: String,
}

impl Default for RawRenting {
    fn default() -> Self {
        Self {
            list_every: "10s".to_owned(),
            offers_every: "10m".to_owned(),
            boot_patience: "10m".to_owned(),
            boot_timeout: None,
            empty_within: "2m".to_owned(),
            orphan_after: "10m".to_owned(),
            end_after: "30m".to_owned(),
        }
    }
}

impl RawRenting {
    pub(super) fn checked(&self) -> anyhow::Result<service::RentTimes> {
        let time = |name: &str, text: &str| {
            let time = types::parse_duration(text);
            let time = time.with_context(|| format!("renting.{name}"))?;
            if time == DurationMs(0) {
                bail!("renting.{name} must be more than 0");
            }
            Ok(time)
        };
        let pause =
            |name: &str, text: &str| time(name, text).map(|time| Duration::from_millis(time.0));
        let empty_within = time("empty_within", &self.empty_within)?;
        if empty_within > state_machine::EMPTYING {
            bail!("renting.empty_within must be at most 2m: budgets reserve no more");
        }
        Ok(service::RentTimes {
            empty_within,
            list_every: pause("list_every", &self.list_every)?,
            offers_every: pause("offers_every", &self.offers_every)?,
            boot_patience: match &self.boot_timeout {
                Some(text) => time("boot_timeout", text)?,
                None => time("boot_patience", &self.boot_patience)?,
            },
            orphan_after: time("orphan_after", &self.orphan_after)?,
            end_after: time("end_after", &self.end_after)?,
        })
    }
}

/// Providers have names that fit into settings and lists.
pub(super) fn providers(
    raw: BTreeMap<String, RawProvider>,
) -> anyhow::Result<BTreeMap<String, RawProvider>> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    for name in raw.keys() {
        if name.is_empty() || name.len() > 32 || !name.chars().all(plain) {
            bail!("{name:?} is not a valid name for a provider: 1 to 32 letters, digits, - or _");
        }
    }
    Ok(raw)
}
