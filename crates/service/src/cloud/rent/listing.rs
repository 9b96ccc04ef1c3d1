//! What providers offer and list, asked beside everything else.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use autoscaler::{ListedMachine, ListedState, Listing, Stray};
use membership::Health;
use provisioner::{Call, InstanceState, Order, Reply};
use state_machine::{ClusterState, Command, InstancePhase, NoteOffers, ReapInstance};
use tokio::time::Instant;
use types::{DurationMs, MachineOffer, NodeId, OfferedGpu};

use super::launch::CLUSTER_TAG;
use super::{REST, Renting};
use crate::handle::{Handle, lock, view_now};

/// Time between two lists of a provider whose machines work: one that was ended by hand is missed so soon.
pub(super) const WATCH: Duration = Duration::from_secs(20);

impl Handle {
    /// Forgets what providers offered that no member has any more.
    pub(super) async fn forget_providers(
        &self,
        renting: &Renting,
        hosts: &BTreeMap<String, Option<NodeId>>,
    ) {
        let state = self.consensus().state();
        let known = state.provider_offers().keys();
        let gone = known.filter(|provider| !hosts.contains_key(*provider));
        for provider in gone.cloned() {
            let offers = Vec::new();
            let command = Command::NoteOffers(NoteOffers { provider, offers });
            if let Err(error) = self.propose_in_term(command, renting.term).await {
                tracing::debug!(%error, "offers not forgotten");
            }
        }
    }

    /// Asks each provider for its offers, now and then, and soon after something has changed there: a machine of the house is
    /// offered while it sleeps, and what was started or refused may have been the last of its kind.
    pub(super) fn ask_for_offers<'a>(
        &self,
        renting: &mut Renting,
        providers: impl Iterator<Item = &'a String>,
    ) {
        let times = self.inner.config.rent;
        let state = self.consensus().state();
        let (view, at) = (self.view(), view_now());
        let drained = state.nodes().filter(|record| record.draining);
        let members = drained.map(|record| &record.node);
        let silent = members.filter(|node| view.health(node, at) == Health::Suspect);
        let silent: BTreeSet<_> = silent.cloned().collect();
        if renting.silent != silent {
            renting.silent = silent;
            renting.offers_at.clear();
        }
        for provider in providers {
            // One that has told nothing yet may have been out of reach.
            let every = match state.provider_offers().contains_key(provider) {
                true => times.offers_every,
                false => times.list_every,
            };
            let turns = state.instances().filter(|one| {
                let turned = [InstancePhase::Launching, InstancePhase::Gone].contains(&one.phase);
                turned && one.offer.provider == *provider
            });
            let changed = turns.map(|one| self.cluster_time().since(one.since)).min();
            let asked = renting.offers_at.get(provider).map(Instant::elapsed);
            if asked.is_some_and(|asked| !is_due(asked, every, (changed, times.list_every))) {
                continue;
            }
            let Some(asking) = renting.busy.begin(format!("offers {provider}")) else {
                continue;
            };
            renting.offers_at.insert(provider.clone(), Instant::now());
            let (handle, provider, term) = (self.clone(), provider.clone(), renting.term);
            tokio::spawn(async move {
                handle.take_offers(provider, term).await;
                drop(asking);
                handle.inner.cloud.provider_answered.notify_one();
            });
        }
    }

    async fn take_offers(&self, provider: String, term: u64) {
        let offers = match self.ask_provider(&provider, None, Call::Offers).await {
            Ok(Reply::Offers(offers)) => offers,
            Ok(other) => {
                tracing::warn!(
                    provider,
                    ?other,
                    "unexpected response to a request for offers"
                );
                return;
            }
            Err(error) => {
                tracing::warn!(provider, %error, "cannot get the provider's offers");
                return;
            }
        };
        let offers = offers.into_iter().map(|offer| as_offer(&provider, offer));
        let offers: Vec<_> = offers.collect();
        let state = self.consensus().state();
        let known = state.provider_offers().get(&provider);
        if known.map_or(&[][..], |known| &known.offers) == offers {
            return;
        }
        let command = Command::NoteOffers(NoteOffers { provider, offers });
        if let Err(error) = self.propose_in_term(command, term).await {
            tracing::debug!(%error, "offers not noted");
        }
    }

    /// Asks each provider what it runs: often while something changes, else now and then, for what nobody asked for.
    pub(super) fn ask_for_lists<'a>(
        &self,
        renting: &mut Renting,
        state: &ClusterState,
        providers: impl Iterator<Item = &'a String>,
    ) {
        let cluster = state.cluster().unwrap_or_default().to_string();
        for provider in providers {
            let mut live = state.instances().filter(|one| one.is_live());
            let every = if self.moves(renting, state, provider) {
                self.inner.config.rent.list_every
            } else if live.any(|one| one.offer.provider == *provider) {
                WATCH
            } else {
                REST
            };
            let asked = renting.listed_at.get(provider);
            if asked.is_some_and(|at| at.elapsed() < every) {
                continue;
            }
            let Some(asking) = renting.busy.begin(format!("list {provider}")) else {
                continue;
            };
            renting.listed_at.insert(provider.clone(), Instant::now());
            let asked_at = view_now();
            let (handle, provider) = (self.clone(), provider.clone());
            let (lists, cluster) = (renting.lists.clone(), cluster.clone());
            tokio::spawn(async move {
                match handle.ask_provider(&provider, None, Call::List).await {
                    Ok(Reply::Instances(instances)) => {
                        let machines = instances.into_iter();
                        let machines = machines.filter_map(|one| as_listed(one, &cluster));
                        let listing = Listing {
                            asked_at,
                            machines: machines.collect(),
                        };
                        lock(&lists).insert(provider, listing);
                    }
                    Ok(other) => tracing::warn!(
                        provider,
                        ?other,
                        "unexpected response to a request for instances"
                    ),
                    Err(error) => {
                        tracing::warn!(provider, %error, "cannot list the provider's instances")
                    }
                }
                drop(asking);
                handle.inner.cloud.provider_answered.notify_one();
            });
        }
    }

    /// Ends machines that the cluster has no use for; that is written down first.
    pub(super) async fn end_strays(&self, renting: &mut Renting, state: &ClusterState) {
        let lists = lock(&renting.lists).clone();
        let clocks = self.clocks();
        let strays = renting
            .reconciler
            .strays(state, &lists, clocks, &self.patience());
        renting.reaped.retain(|(provider, id)| {
            strays
                .iter()
                .any(|one| one.provider == *provider && one.id == *id)
        });
        for stray in strays {
            self.reap(renting, state, stray).await;
        }
    }

    async fn reap(&self, renting: &mut Renting, state: &ClusterState, stray: Stray) {
        let Stray {
            provider,
            id,
            client_token,
            reason,
        } = stray;
        let Some(asking) = renting.busy.begin(format!("reap {provider} {id}")) else {
            return;
        };
        let name = (provider.clone(), id.clone());
        if !renting.reaped.contains(&name) {
            let reap = Command::ReapInstance(ReapInstance {
                provider: provider.clone(),
                provider_id: id.clone(),
                client_token,
                reason: reason.to_owned(),
            });
            if let Err(error) = self.propose_in_term(reap, renting.term).await {
                tracing::debug!(%error, "stray machine not ended");
                return;
            }
            tracing::warn!(provider, id, reason, "orphaned instance terminated");
            renting.reaped.insert(name);
        }
        let call = Call::Terminate { instance: id };
        let (handle, order) = (self.clone(), order(state));
        tokio::spawn(async move {
            if let Err(error) = handle.ask_provider(&provider, Some(order), call).await {
                tracing::warn!(provider, %error, "orphaned instance not terminated yet");
            }
            // Not again at once: the next list shows whether it is still there.
            tokio::time::sleep(Duration::from_secs(10)).await;
            drop(asking);
        });
    }
}

/// Whether a provider that was asked so long ago is asked again for its offers: each time after `every`, and sooner if a
/// machine was started or ended there since, but not all the time.
fn is_due(
    asked: Duration,
    every: Duration,
    (changed, pause): (Option<DurationMs>, Duration),
) -> bool {
    let is_stale = changed.is_some_and(|changed| Duration::from(changed) < asked);
    asked >= every || asked >= pause && is_stale
}

/// The state that an order was decided from.
pub(super) fn order(state: &ClusterState) -> Order {
    Order {
        incarnation: state.incarnation(),
        log_index: state.applied(),
    }
}

/// A machine as the core knows it; none: it carries the mark of another cluster, which has the same account.
fn as_listed(one: provisioner::Instance, cluster: &str) -> Option<ListedMachine> {
    let mut marks = one.tags.iter().filter(|(name, _)| name == CLUSTER_TAG);
    let mark = marks.next().map(|(_, mark)| mark.as_str());
    if mark.is_some_and(|mark| mark != cluster) {
        return None;
    }
    let ended_at = one.ended_at.filter(|end| *end > one.launched_at);
    Some(ListedMachine {
        is_marked: mark.is_some(),
        id: one.id,
        client_token: one.client_token,
        state: match one.state {
            InstanceState::Starting => ListedState::Starting,
            InstanceState::Running => ListedState::Running,
            InstanceState::Stopping => ListedState::Stopping,
            InstanceState::Ended => ListedState::Ended,
        },
        ran: ended_at.map(|end| end.since(one.launched_at)),
        ended_because: one.ended_because,
        addresses: one.addresses,
    })
}

fn as_offer(provider: &str, offer: provisioner::Offer) -> MachineOffer {
    let gpus = offer.gpus.into_iter().map(|gpu| OfferedGpu {
        model: gpu.model,
        vram_bytes: gpu.vram_bytes,
    });
    MachineOffer {
        provider: provider.to_owned(),
        name: offer.name,
        zone: offer.zone,
        spot: offer.spot,
        cpu_milli: offer.cpu_milli,
        memory_bytes: offer.memory_bytes,
        disk_bytes: 0,
        gpus: gpus.collect(),
        price_microdollars_per_hour: match offer.price_unknown {
            true => MachineOffer::UNPRICED,
            false => offer.price_microdollars_per_hour,
        },
        boot_ms: offer.boot_ms,
        minimum_billed_ms: offer.minimum_billed_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offers_are_asked_for_again_when_a_machine_was_started_or_ended() {
        let (every, pause) = (Duration::from_secs(600), Duration::from_secs(10));
        let is_due = |asked: u64, changed: Option<u64>| {
            let changed = changed.map(DurationMs::from_secs);
            is_due(Duration::from_secs(asked), every, (changed, pause))
        };
        assert!(is_due(600, None));
        assert!(!is_due(599, None));
        assert!(is_due(30, Some(20)));
        assert!(!is_due(30, Some(40)), "that was known");
        assert!(!is_due(5, Some(1)), "not all the time");
    }
}
