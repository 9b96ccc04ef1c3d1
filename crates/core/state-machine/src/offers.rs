//! What can be started now: what providers offer, and what launches have taught of it.

use std::collections::{BTreeMap, BTreeSet};

use ledger::{Message, messages};
use serde::{Deserialize, Serialize};
use types::{DurationMs, InstanceId, MachineOffer, OfferedGpu, ResourceRequest, Timestamp};

use crate::commands::Blame;
use crate::instances::OfferKey;
use crate::state::ClusterState;

/// The first pause after a launch that came to nothing; it doubles with each.
const FIRST_PAUSE: DurationMs = DurationMs::from_secs(30);
/// The longest: a quota that was raised, or room that came free, is noticed within it.
const LONGEST_PAUSE: DurationMs = DurationMs::from_secs(3_600);
/// Machines of a provider in a row that run and never become members, until none is started there: a port that is closed or
/// a wrong program spoils them all, whatever their kind.
const FUTILE_STARTS: u32 = 3;
/// The first pause of a provider; it doubles, up to a day, for each machine that is tried then and does not join either.
const PROVIDER_PAUSE: DurationMs = DurationMs::from_secs(2 * 3_600);
const LONGEST_PROVIDER_PAUSE: DurationMs = DurationMs::from_secs(24 * 3_600);
/// A provider may leave the request for a machine unanswered so many times before it is asked for no other: calls are lost now
/// and then.
const LAUNCH_TRIES: u32 = 3;
/// Spot machines with the same GPUs that are tried one after the other, before one on demand is taken.
const SPOT_TRIES: usize = 3;
/// A spot pool that reclaims an instance is likely to reclaim its replacement.
const RECLAIM_PAUSE: DurationMs = DurationMs::from_secs(15 * 60);
/// Most requests that are remembered of those that a kind could not take.
const MOST_UNFIT: usize = 256;

/// What the cluster has learned of a kind of machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferMemory {
    /// Launches in a row that came to nothing.
    pub failures: u32,
    /// It is not tried before then.
    pub blocked_until: Timestamp,
    /// What the last failure was.
    pub message: String,
    /// It lasts until a person raises a limit or a right of the account.
    pub needs_person: bool,
    /// Time from the request to the membership, of the last that joined; 0: none did.
    pub boot_ms: DurationMs,
    /// What the newest that joined has for experiments; none: nobody has seen one.
    pub capacity: Option<Capacity>,
    /// What one was started for and could not take when it was there and empty.
    pub unfit: Vec<ResourceRequest>,
}

/// What a machine has for experiments, as its node reports it: less than its provider's name for it says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// The machine.
    pub instance: InstanceId,
    /// Thousandths of cores.
    pub cpu_milli: u64,
    /// Bytes of memory.
    pub memory_bytes: u64,
    /// Bytes of disk that were free when it was new; 0: not known.
    pub disk_bytes: u64,
    /// GPUs; empty: as the provider says.
    pub gpus: Vec<OfferedGpu>,
}

/// A kind of machine that is not tried now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestingOffer {
    /// Which.
    pub offer: MachineOffer,
    /// When it is tried again.
    pub until: Timestamp,
    /// Why not now.
    pub why: String,
    /// Waiting alone may help: there was none of it for the moment.
    pub is_scarce: bool,
}

/// The pause after so many failures.
fn pause(first: DurationMs, failures: u32, longest: DurationMs) -> DurationMs {
    let doubled = first.0 << failures.saturating_sub(1).min(10);
    DurationMs(doubled.min(longest.0))
}

impl OfferMemory {
    /// Remembers a launch that came to nothing. Several that were asked for at once are one failure: what was asked for
    /// before the pause began says nothing new.
    pub(crate) fn fail(
        &mut self,
        message: &str,
        blame: Blame,
        (requested_at, now): (Timestamp, Timestamp),
    ) {
        let last = pause(FIRST_PAUSE, self.failures, LONGEST_PAUSE);
        if self.failures > 0 && requested_at + last <= self.blocked_until {
            if blame == Blame::Account && !self.needs_person {
                self.needs_person = true;
                message.clone_into(&mut self.message);
            }
            return;
        }
        self.needs_person = blame == Blame::Account;
        self.failures = self.failures.saturating_add(1);
        self.blocked_until = now + pause(FIRST_PAUSE, self.failures, LONGEST_PAUSE);
        message.clone_into(&mut self.message);
    }

    /// Of all machines of a provider: one ran and never became a member.
    pub(crate) fn fail_to_join(
        &mut self,
        message: &str,
        (requested_at, now): (Timestamp, Timestamp),
    ) {
        let pause_after = |failures: u32| {
            let futile = failures.saturating_sub(FUTILE_STARTS) + 1;
            pause(PROVIDER_PAUSE, futile, LONGEST_PROVIDER_PAUSE)
        };
        if self.is_futile() && requested_at + pause_after(self.failures) <= self.blocked_until {
            return;
        }
        self.failures = self.failures.saturating_add(1);
        message.clone_into(&mut self.message);
        if self.is_futile() {
            self.blocked_until = now + pause_after(self.failures);
        }
    }

    /// Of all machines of a provider: so many in a row never became members that no more are started, but for one now and
    /// then.
    #[must_use]
    pub fn is_futile(&self) -> bool {
        self.failures >= FUTILE_STARTS
    }

    /// A machine of the kind could not take this.
    pub(crate) fn add_unfit(&mut self, needs: &ResourceRequest) {
        if !self.unfit.contains(needs) {
            self.unfit.push(needs.clone());
            let extra = self.unfit.len().saturating_sub(MOST_UNFIT);
            self.unfit.drain(..extra);
        }
    }
}

fn gpu_model(offer: &MachineOffer) -> Option<&str> {
    offer.gpus.first().map(|gpu| gpu.model.as_str())
}

/// The letters that a kind's name begins with: clouds limit families of machines, such as `g` of `g5.xlarge`.
fn family(name: &str) -> &str {
    let end = name.find(|letter: char| !letter.is_ascii_alphabetic());
    &name[..end.unwrap_or(name.len())]
}

/// An account may have no more of a family, on demand or as spot machines: nor of those that are as large.
struct Quota<'a> {
    key: &'a OfferKey,
    memory: &'a OfferMemory,
    cpu_milli: u64,
}

impl Quota<'_> {
    fn covers(&self, offer: &MachineOffer) -> bool {
        self.key.provider == offer.provider
            && self.key.spot == offer.spot
            && family(&self.key.name) == family(&offer.name)
            && self.cpu_milli <= offer.cpu_milli
    }
}

/// An [`OfferKey`] without copies of its texts.
type BorrowedKey<'a> = (&'a str, &'a str, &'a str, bool);

fn borrowed_key(offer: &MachineOffer) -> BorrowedKey<'_> {
    (&offer.name, &offer.provider, &offer.zone, offer.spot)
}

impl ClusterState {
    /// A spot instance's node drains itself only when its provider announces or recommends an interruption.
    pub(crate) fn rest_spot_pool_of(&mut self, node: &types::NodeId, reason: &str, now: Timestamp) {
        let key = self
            .instances()
            .find(|one| one.offer.spot && one.is_live() && one.node.as_ref() == Some(node))
            .map(|instance| OfferKey::from(&instance.offer));
        if let Some(key) = key {
            let memory = self.offer_memories.entry(key).or_default();
            memory.blocked_until = memory.blocked_until.max(now + RECLAIM_PAUSE);
            reason.clone_into(&mut memory.message);
        }
    }

    fn memories_where(
        &self,
        test: impl Fn(&OfferMemory) -> bool,
    ) -> BTreeMap<BorrowedKey<'_>, &OfferMemory> {
        let chosen = self
            .offer_memories
            .iter()
            .filter(|(_, memory)| test(memory));
        chosen
            .map(|(key, memory)| ((&*key.name, &*key.provider, &*key.zone, key.spot), memory))
            .collect()
    }

    /// The owner's prices by instance type, in millionths of a dollar per hour.
    pub fn imported_prices(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.prices.iter()
    }

    /// All that providers offer, whether it is to be had now or not: as large as such machines were that joined, with their
    /// boot times and the prices of the owner's table.
    #[must_use]
    pub fn known_offers(&self) -> Vec<MachineOffer> {
        // Of any zone, spot or not: it is the same machine.
        let mut seen: BTreeMap<(&str, &str), &Capacity> = BTreeMap::new();
        for (key, memory) in &self.offer_memories {
            let Some(capacity) = &memory.capacity else {
                continue;
            };
            let known = seen.entry((&key.provider, &key.name)).or_insert(capacity);
            if capacity.instance > known.instance {
                *known = capacity;
            }
        }
        let memories = self.memories_where(|_| true);
        let all = self.provider_offers.values().flat_map(|one| &one.offers);
        let known = all.filter_map(|offer| {
            let memory = memories.get(&borrowed_key(offer));
            let boot_ms = memory.map_or(DurationMs(0), |memory| memory.boot_ms);
            let listed = self.prices.get(&offer.name).filter(|_| !offer.spot);
            let price = listed.copied().unwrap_or(offer.price_microdollars_per_hour);
            let mut known = MachineOffer {
                boot_ms: if boot_ms.0 > 0 {
                    boot_ms
                } else {
                    offer.boot_ms
                },
                price_microdollars_per_hour: price,
                ..offer.clone()
            };
            if let Some(capacity) = seen.get(&(offer.provider.as_str(), offer.name.as_str())) {
                known.cpu_milli = capacity.cpu_milli;
                known.memory_bytes = capacity.memory_bytes;
                known.disk_bytes = capacity.disk_bytes;
                if !capacity.gpus.is_empty() {
                    known.gpus.clone_from(&capacity.gpus);
                }
            }
            (price != MachineOffer::UNPRICED).then_some(known)
        });
        known.collect()
    }

    /// What can be started now: without those that failed lately. Where several spot machines with the same GPUs were not to
    /// be had, the others are left out as well: they would fail one by one, while machines on demand are there.
    #[must_use]
    pub fn open_offers(&self, now: Timestamp) -> Vec<MachineOffer> {
        self.sorted_offers(now).0
    }

    /// What is not tried now, and when it is.
    #[must_use]
    pub fn resting_offers(&self, now: Timestamp) -> Vec<RestingOffer> {
        self.sorted_offers(now).1
    }

    /// What can be started now, and what is not tried.
    #[must_use]
    pub fn sorted_offers(&self, now: Timestamp) -> (Vec<MachineOffer>, Vec<RestingOffer>) {
        let all = self.known_offers();
        let blocked = self.offer_memories.iter();
        let blocked = blocked.filter(|(key, memory)| {
            memory.needs_person && now < memory.blocked_until && !key.is_any()
        });
        let quotas = blocked.filter_map(|(key, memory)| {
            let offer = all.iter().find(|offer| OfferKey::from(*offer) == *key)?;
            let cpu_milli = offer.cpu_milli;
            Some(Quota {
                key,
                memory,
                cpu_milli,
            })
        });
        let quotas: Vec<_> = quotas.collect();
        let providers = self.provider_offers.keys();
        let closed = providers.filter_map(|provider| {
            let closed = self.is_closed(provider, now);
            let closed = closed.or_else(|| self.is_unanswered(provider, now))?;
            Some((provider, closed))
        });
        let closed: BTreeMap<_, _> = closed.collect();
        let blocked = self.memories_where(|memory| now < memory.blocked_until);
        let mut resting = Vec::new();
        let mut open = Vec::with_capacity(all.len());
        for offer in all {
            let own = blocked.get(&borrowed_key(&offer)).copied();
            let quota = || quotas.iter().find(|quota| quota.covers(&offer));
            let memory = own.or_else(|| quota().map(|quota| quota.memory));
            let why = match (closed.get(&offer.provider), memory) {
                (Some((until, why)), _) => Some((*until, why.clone(), false)),
                (None, Some(one)) => {
                    Some((one.blocked_until, one.message.clone(), !one.needs_person))
                }
                (None, None) => None,
            };
            match why {
                Some((until, why, is_scarce)) => resting.push(RestingOffer {
                    offer,
                    until,
                    why,
                    is_scarce,
                }),
                None => open.push(offer),
            }
        }
        let mut failed: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        for one in resting.iter().filter(|one| one.offer.spot) {
            *failed.entry(gpu_model(&one.offer)).or_default() += 1;
        }
        failed.retain(|_, failed| *failed >= SPOT_TRIES);
        let lasting = open.iter().filter(|offer| !offer.spot).map(gpu_model);
        let scarce = lasting.filter(|model| failed.contains_key(model));
        let scarce: BTreeSet<_> = scarce.map(|model| model.map(str::to_owned)).collect();
        open.retain(|offer| {
            !offer.spot
                || scarce.is_empty()
                || !scarce.contains(&gpu_model(offer).map(str::to_owned))
        });
        (open, resting)
    }

    /// Until when no machine of a provider is started because none of the last became a member, and why. After each pause
    /// one is tried.
    #[must_use]
    pub fn is_closed(&self, provider: &str, now: Timestamp) -> Option<(Timestamp, String)> {
        self.closed_reason(provider, now)
            .map(|(until, why)| (until, why.text()))
    }

    pub(crate) fn closed_reason(
        &self,
        provider: &str,
        now: Timestamp,
    ) -> Option<(Timestamp, Message)> {
        let memory = self.offer_memories.get(&OfferKey::any_of(provider))?;
        if !memory.is_futile() {
            return None;
        }
        let failures = memory.failures;
        if now < memory.blocked_until {
            let why = messages::provider_failing(&failures, &provider, &memory.message);
            return Some((memory.blocked_until, why));
        }
        let mut all = self.instances.values().rev();
        let tried = all.find(|one| one.is_starting() && one.offer.provider == provider)?;
        let why = messages::provider_on_trial(&failures, &provider, &tried.id);
        Some((now + FIRST_PAUSE, why))
    }

    /// When it is looked at again whether a provider answers, and which machine it has neither promised nor refused: perhaps
    /// it exists, so no other is asked for.
    fn is_unanswered(&self, provider: &str, now: Timestamp) -> Option<(Timestamp, String)> {
        let mut all = self.instances.values();
        let unanswered = all.find(|one| {
            let is_open = one.is_live() && !one.is_promised() && one.offer.provider == provider;
            // By its console one that was given up is told from one that a person ended.
            is_open && (one.failures >= LAUNCH_TRIES || !one.console.is_empty())
        })?;
        let why = format!(
            "{provider} has not answered the request for {}, and is asked for no other before",
            unanswered.id
        );
        Some((now + FIRST_PAUSE, why))
    }
}
