//! The settings of experiment tracking.

use std::time::Duration;

use anyhow::{Context as _, ensure};

/// See `service::TrackingConfig`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) heartbeat: Duration,
    pub(crate) idle: Duration,
}

impl Timeouts {
    pub(super) fn parse(heartbeat: &str, idle: &str) -> anyhow::Result<Self> {
        let parse = |text: &str, name: &'static str| {
            let timeout = Duration::from_millis(types::parse_duration(text).context(name)?.0);
            ensure!(
                timeout >= Duration::from_secs(1),
                "{name} must be at least 1s"
            );
            Ok(timeout)
        };
        Ok(Self {
            heartbeat: parse(heartbeat, "tracking_heartbeat_timeout")?,
            idle: parse(idle, "tracking_idle_timeout")?,
        })
    }
}
