//! Autoscaling: providers, instances and cost.

pub(crate) mod cost;
pub(crate) mod own_machine;
pub(crate) mod providers;
pub(crate) mod rent;
pub(crate) mod sleeping;

use tokio::sync::Notify;

use self::rent::alerts::Alert;

/// Alerts that wait for who carries them out of the cluster.
const ALERTS: usize = 1_024;

/// In-memory state, private to this folder.
pub(crate) struct State {
    providers: std::sync::Mutex<providers::Providers>,
    provider_answered: Notify,
    /// What a person has to see to, for who carries it out of the cluster.
    alerts: tokio::sync::broadcast::Sender<Alert>,
}

impl State {
    pub(crate) fn new(providers: providers::Providers) -> Self {
        Self {
            providers: providers.into(),
            provider_answered: Notify::new(),
            alerts: tokio::sync::broadcast::Sender::new(ALERTS),
        }
    }
}
