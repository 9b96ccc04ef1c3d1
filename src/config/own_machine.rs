//! Machines that end, go or sleep: what their node has to know of it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};

use super::RawConfig;

/// Shortest life without a leader: elections, and the pushes in between, take their time.
const MIN_SELF_END: Duration = Duration::from_secs(5);

/// What the machine that a node runs on can do for its owner's bill.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnMachine {
    /// How long it lives without being of use, and the file that its timer reads.
    pub(crate) self_end: Option<(Duration, PathBuf)>,
    /// Address of its metadata service.
    pub(crate) metadata: Option<String>,
    /// It sleeps when it was idle for so long, by this command.
    pub(crate) suspend: Option<(Duration, Vec<String>)>,
}

/// The label of machines that may sleep.
const SLEEPS: &str = "sleeps=";

pub(super) fn own_machine(raw: &RawConfig) -> anyhow::Result<OwnMachine> {
    let self_end = match &raw.self_end {
        None => None,
        Some(text) => {
            let time = types::parse_duration(text).context("self_end")?;
            let time = Duration::from_millis(time.0);
            if time < MIN_SELF_END {
                bail!("self_end must be at least 5s, to allow for an election");
            }
            Some((time, raw.self_end_file.clone()))
        }
    };
    if let Some(url) = &raw.instance_metadata
        && !url.starts_with("http://")
    {
        bail!("instance_metadata must be an address such as http://169.254.169.254, not {url:?}");
    }
    let suspend = match &raw.suspend_after {
        None => None,
        Some(_) if !raw.labels.iter().any(|label| label.starts_with(SLEEPS)) => {
            bail!(
                "suspend_after is for machines that may sleep: add \"sleeps=yes\" to labels, so that the cluster does not count on this one"
            )
        }
        Some(text) => {
            let time = types::parse_duration(text).context("suspend_after")?;
            let time = Duration::from_millis(time.0);
            if time.is_zero() || raw.suspend_command.is_empty() {
                bail!("suspend_after must be more than 0, and suspend_command must name a program");
            }
            Some((time, raw.suspend_command.clone()))
        }
    };
    Ok(OwnMachine {
        suspend,
        self_end,
        metadata: raw.instance_metadata.clone(),
    })
}
