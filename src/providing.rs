//! Runs this node's providers, and restarts them when the settings file changes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use provisioner::{ProviderConfig, keep};
use service::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::config::{Config, RawProvider, read_providers};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The provider processes, which end when this is dropped.
pub(crate) struct RunningProviders {
    settings_file: PathBuf,
    modified: Option<SystemTime>,
    data_directory: PathBuf,
    processes: JoinSet<()>,
}

impl RunningProviders {
    pub(crate) fn start(config: &Config) -> (Self, service::Providers) {
        let mut running = Self {
            settings_file: config.settings_file.clone(),
            modified: None,
            data_directory: config.data_directory.clone(),
            processes: JoinSet::new(),
        };
        running.has_changed();
        let handles = running.replace(config.providers.clone());
        (running, handles)
    }

    pub(crate) async fn follow_settings(mut self, handle: Handle, cancel: CancellationToken) {
        while cancel
            .run_until_cancelled(tokio::time::sleep(POLL_INTERVAL))
            .await
            .is_some()
        {
            if !self.has_changed() {
                continue;
            }
            match read_providers(&self.settings_file) {
                Ok(providers) => handle.set_own_providers(self.replace(providers)),
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "providers not reloaded")
                }
            }
        }
    }

    fn has_changed(&mut self) -> bool {
        let modified = self
            .settings_file
            .metadata()
            .and_then(|file| file.modified())
            .ok(); // The file is optional.
        std::mem::replace(&mut self.modified, modified) != modified
    }

    /// A call that is cut off is repeated by the leader, as after a crash of the provider.
    fn replace(&mut self, providers: BTreeMap<String, RawProvider>) -> service::Providers {
        self.processes = JoinSet::new();
        let start = |(name, raw): (String, RawProvider)| {
            let (provider, process) = keep(ProviderConfig {
                program: raw.program,
                arguments: raw.arguments,
                variables: raw.variables.into_iter().collect(),
                orders_file: self.data_directory.join(format!("orders-{name}")),
                deadline: ProviderConfig::DEFAULT_DEADLINE,
            });
            self.processes.spawn(process);
            (name, provider)
        };
        providers.into_iter().map(start).collect()
    }
}
