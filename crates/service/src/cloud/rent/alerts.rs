//! What a person has to see to about rented machines.

use std::collections::{BTreeMap, BTreeSet};

use autoscaler::END_TRIES;
use serde::Serialize;
use state_machine::{ClusterState, InstancePhase};
use types::{Dollars, DurationMs};

use super::Renting;
use crate::handle::Handle;

/// So much of what a machine printed is in an alert.
const MAX_TAIL_BYTES: usize = 300;
/// What an account lacks is told for so long after it was last met.
const TOLD_FOR: DurationMs = DurationMs::from_secs(24 * 3_600);

/// Something that a person has to see to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Alert {
    /// A word for programs: `budget`, `provider`.
    pub kind: String,
    /// For people.
    pub text: String,
}

impl Handle {
    /// In sentences: shown by `muster scale` and `muster nodes`.
    pub(crate) fn scale_alerts(&self, state: &ClusterState) -> Vec<String> {
        self.find_alerts(state).into_values().collect()
    }

    /// Carries each out of the cluster once for as long as it holds.
    pub(super) fn send_alerts(&self, renting: &mut Renting, state: &ClusterState) {
        let mut found = self.find_alerts(state);
        find_unlisted(renting, state, &mut found);
        for (about, text) in &found {
            if !renting.told.contains(about) {
                tracing::warn!(about, text, "it needs an administrator's action");
                self.alert("machines", text);
            }
        }
        renting.told = found.into_keys().collect();
    }

    /// By what each is about, which stays the same while its figures change.
    fn find_alerts(&self, state: &ClusterState) -> BTreeMap<String, String> {
        let mut alerts = BTreeMap::new();
        self.find_lost_providers(state, &mut alerts);
        find_refusals(state, self.cluster_time(), &mut alerts);
        let policy = state.scale_policy();
        let limits = [
            policy.max_microdollars_per_hour,
            policy.max_microdollars_per_day,
            policy.max_microdollars_per_month,
        ];
        if policy.max_instances > 0 && limits == [0; 3] {
            let text = format!(
                "{} instances are allowed without a budget: `muster scale policy --max-per-day DOLLARS` sets one",
                policy.max_instances
            );
            alerts.insert("no limit".to_owned(), text);
        }
        if state.budget_left(self.cluster_time()) == Some(0) {
            let mut text = "an instance budget is spent: none is launched".to_owned();
            let (today, month) = state.surely_spent(self.cluster_time());
            let budgets = [
                (today, policy.max_microdollars_per_day, "today"),
                (month, policy.max_microdollars_per_month, "this month"),
            ];
            for (spent, limit, when) in budgets {
                if limit > 0 && spent > limit {
                    let over = Dollars(spent - limit);
                    text.push_str(&format!("; it is exceeded by {over} {when}"));
                }
            }
            alerts.insert("budget".to_owned(), text);
        }
        alerts
    }

    /// Providers that nobody who is there can ask.
    fn find_lost_providers(&self, state: &ClusterState, alerts: &mut BTreeMap<String, String>) {
        let hosts = self.provider_hosts();
        let live = state.instances().filter(|one| one.is_live());
        let mut machines: BTreeMap<&str, u32> = BTreeMap::new();
        for one in live {
            *machines.entry(&one.offer.provider).or_default() += 1;
        }
        let may_rent = state.scale_policy().max_instances > 0;
        let wanted = hosts.keys().filter(|_| may_rent).map(String::as_str);
        let wanted: BTreeSet<_> = wanted.chain(machines.keys().copied()).collect();
        for provider in wanted {
            let Some(lost) = self.lost_provider(provider) else {
                continue;
            };
            let then = match machines.get(provider) {
                Some(machines) => format!(
                    "{machines} instances cannot be terminated, and run until they shut themselves down"
                ),
                None => "none of its instances are launched".to_owned(),
            };
            let text = format!("{lost}; until then {then}");
            alerts.insert(format!("provider {provider}"), text);
        }
    }

    /// Tells whoever carries alerts out of the cluster; nobody may.
    pub(crate) fn alert(&self, kind: &str, text: &str) {
        let alert = Alert {
            kind: kind.to_owned(),
            text: text.to_owned(),
        };
        // Without a listener nobody was to be told.
        drop(self.inner.cloud.alerts.send(alert));
    }

    /// What this node has found that a person has to see to, from now on.
    #[must_use]
    pub fn alerts(&self) -> tokio::sync::broadcast::Receiver<Alert> {
        self.inner.cloud.alerts.subscribe()
    }
}

/// Machines that work though their providers do not list them: nobody could end them.
fn find_unlisted(renting: &Renting, state: &ClusterState, alerts: &mut BTreeMap<String, String>) {
    let unlisted = renting.reconciler.unlisted();
    let unlisted = unlisted.filter_map(|id| state.instance(id));
    for one in unlisted.filter(|one| one.is_live()) {
        let text = format!(
            "{} works, and the provider {} does not list it: do all members with this provider ask the same region and account?",
            one.id, one.offer.provider
        );
        alerts.insert(format!("unlisted {}", one.id), text);
    }
}

/// The end of what a machine printed, as long as an alert may be.
fn tail(console: &str) -> &str {
    let text = console.trim();
    let start = text.len().saturating_sub(MAX_TAIL_BYTES);
    let start = (start..=text.len()).find(|at| text.is_char_boundary(*at));
    &text[start.unwrap_or(text.len())..]
}

/// What providers do not do.
fn find_refusals(
    state: &ClusterState,
    now: types::Timestamp,
    alerts: &mut BTreeMap<String, String>,
) {
    let ending = state
        .instances()
        .filter(|one| one.phase == InstancePhase::Terminating && one.failures >= END_TRIES);
    for one in ending {
        let text = format!(
            "{} ({}) may still run and cost money: {}; terminate it manually if this persists",
            one.id,
            one.provider_id.as_deref().unwrap_or("never promised"),
            one.failure
        );
        alerts.insert(format!("end {}", one.id), text);
    }
    let closed = state.offer_memories().iter();
    let closed = closed.filter(|(kind, memory)| kind.is_any() && memory.is_futile());
    for (kind, memory) in closed {
        let provider = &kind.provider;
        let mut last = state.instances().rev().filter(|one| {
            one.offer.provider == *provider && one.joined_at.is_none() && !one.console.is_empty()
        });
        let printed = last.next().map_or_else(String::new, |one| {
            format!("; {} printed last: {}", one.id, tail(&one.console))
        });
        let text = format!(
            "the last {} instances of the provider {provider} never joined ({}); launches are suspended until a trial instance joins or you run `muster scale resume`{printed}",
            memory.failures, memory.message
        );
        alerts.insert(format!("joins {provider}"), text);
    }
    let refused = state.offer_memories().iter();
    let refused =
        refused.filter(|(_, memory)| memory.needs_person && now < memory.blocked_until + TOLD_FOR);
    for (kind, memory) in refused {
        // One for each provider: an account that lacks a right lacks it for all kinds.
        let text = format!(
            "the provider {} refuses to launch {}, which needs an administrator's action: {}",
            kind.provider, kind.name, memory.message
        );
        alerts.insert(format!("account {}", kind.provider), text);
    }
}
