//! What may be rented: the owner's limits, a pause, and what providers have to offer.

use std::collections::{BTreeMap, BTreeSet};

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{Dollars, MachineOffer, ScalePolicy, Timestamp};

use crate::commands::{InstanceNews, NoteInstance};
use crate::event::Event;
use crate::instances::{OfferKey, ProviderOffers};
use crate::money::Day;
use crate::offers::OfferMemory;
use crate::outcome::{Outcome, RefusalCode};
use crate::queue::Word;
use crate::state::{ClusterState, Context};

/// Most offers of one provider: all types of a large cloud in some zones.
const MAX_OFFERS: usize = 2_048;
/// Most providers.
const MAX_PROVIDERS: usize = 32;

/// Says what the cluster may rent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetScalePolicy {
    /// All of it.
    pub policy: ScalePolicy,
}

impl SetScalePolicy {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let policy = &self.policy;
        if policy.quiet_hours.0 > 23 || policy.quiet_hours.1 > 23 {
            let message = messages::invalid_quiet_hours();
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        if policy.user_percent > 100 {
            let message = messages::invalid_user_share();
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        let mut queues = policy
            .queue_microdollars_per_day
            .iter()
            .map(|(queue, _)| queue);
        if let Some(unknown) = queues.find(|queue| !state.queues.contains_key(*queue)) {
            let message = messages::unknown_budget_queue(&unknown);
            return Outcome::refused(RefusalCode::UnknownQueue, message);
        }
        if *policy == state.scale_policy {
            return Outcome::Done;
        }
        // What was said of a budget says nothing of another one.
        let known = &state.scale_policy;
        if policy.max_microdollars_per_day != known.max_microdollars_per_day {
            state.budget_notes.remove(&Budget::Day);
        }
        if policy.max_microdollars_per_month != known.max_microdollars_per_month {
            state.budget_notes.remove(&Budget::Month);
        }
        state.scale_policy = policy.clone();
        let limit = |sum: u64, of: Message| match sum {
            0 => messages::no_spending_limit(&of),
            sum => messages::spending_limit(&Dollars(sum), &of),
        };
        let detail = messages::scale_policy_changed(
            &policy.max_instances,
            &limit(policy.max_microdollars_per_hour, messages::per_hour()),
            &limit(policy.max_microdollars_per_day, messages::per_day()),
            &limit(policy.max_microdollars_per_month, messages::per_month()),
        );
        state.record(context, Action::ScalePolicyChanged, None, detail);
        context.events.push(Event::InstancesChanged);
        Outcome::Done
    }
}

/// Starts no machines for now, or goes on. What runs is kept, and ends when it is empty. Who lets it go on has seen to what
/// was wrong: all that failed is tried again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseScaling {
    /// Why; none: it goes on.
    pub reason: Option<String>,
}

impl PauseScaling {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let forgets = self.reason.is_none() && state.forget_failures();
        if self.reason.is_some() == state.scale_paused.is_some() && !forgets {
            return Outcome::Done;
        }
        state.scale_paused = self.reason.as_ref().map(|reason| Word {
            by: context.author.to_string(),
            at: context.now,
            reason: reason.clone(),
        });
        let (action, detail) = match &self.reason {
            Some(reason) => (Action::ScalingPaused, Message::verbatim(reason)),
            None => (Action::ScalingResumed, Message::default()),
        };
        state.record(context, action, None, detail);
        context.events.push(Event::InstancesChanged);
        Outcome::Done
    }
}

/// Pauses renting, and gives back all rented machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScaleToZero {
    /// Why; may be empty.
    pub reason: String,
    /// What runs on them is told to go; else it may finish.
    pub evacuate: bool,
}

impl ScaleToZero {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let reason = match self.reason.as_str() {
            "" => "scaled to zero".to_owned(),
            why => format!("scaled to zero: {why}"),
        };
        let pause = PauseScaling {
            reason: Some(reason.clone()),
        };
        let news = match self.evacuate {
            true => InstanceNews::Drain {
                reason,
                evacuate: true,
            },
            false => InstanceNews::Close { reason },
        };
        let live = state.instances().filter(|one| one.is_live());
        for instance in live.map(|one| one.id).collect::<Vec<_>>() {
            let news = news.clone();
            NoteInstance { instance, news }.apply(state, context); // Neither is ever refused.
        }
        pause.apply(state, context)
    }
}

/// Remembers what a provider has to offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoteOffers {
    /// Name of the provider.
    pub provider: String,
    /// All its offers; none: it offers nothing any more.
    pub offers: Vec<MachineOffer>,
}

impl NoteOffers {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let is_new = !state.provider_offers.contains_key(&self.provider);
        if is_new && state.provider_offers.len() >= MAX_PROVIDERS {
            let message = messages::too_many_providers(&MAX_PROVIDERS);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        if self.offers.len() > MAX_OFFERS {
            let message =
                messages::too_many_offers(&self.provider, &self.offers.len(), &MAX_OFFERS);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        self.forget_changed(state);
        state.follow_spot_prices(&self.offers, context.now);
        if self.offers.is_empty() {
            state.provider_offers.remove(&self.provider);
        } else {
            let known = ProviderOffers {
                at: context.now,
                offers: self.offers.clone(),
            };
            state.provider_offers.insert(self.provider.clone(), known);
        }
        // What is not offered any more need not be remembered, but for the machines that are: one that sleeps is offered
        // again, and one that never joined was not offered in vain.
        let offered = state.provider_offers.values().flat_map(|one| &one.offers);
        let mut kept: BTreeSet<_> = offered.map(OfferKey::from).collect();
        for one in state.instances.values() {
            kept.insert(OfferKey::from(&one.offer));
            kept.insert(OfferKey::any_of(&one.offer.provider));
        }
        let memories = state.offer_memories.iter();
        state.offer_memories = memories
            .filter(|(key, _)| kept.contains(key))
            .map(|(key, memory)| (key.clone(), memory.clone()))
            .collect();
        context.events.push(Event::InstancesChanged);
        Outcome::Done
    }

    /// A kind that its provider describes anew is another machine than the one that was seen.
    fn forget_changed(&self, state: &mut ClusterState) {
        let Some(known) = state.provider_offers.get(&self.provider) else {
            return;
        };
        let size = |offer: &MachineOffer| (offer.cpu_milli, offer.memory_bytes, offer.gpus.clone());
        let known = known.offers.iter();
        let known: BTreeMap<_, _> = known.map(|one| (OfferKey::from(one), size(one))).collect();
        for offer in &self.offers {
            let key = OfferKey::from(offer);
            let is_other = known.get(&key).is_some_and(|known| *known != size(offer));
            if is_other && let Some(memory) = state.offer_memories.get_mut(&key) {
                memory.capacity = None;
                memory.unfit.clear();
            }
        }
    }
}

impl ClusterState {
    /// Forgets what kept machines from being started; whether there was something.
    fn forget_failures(&mut self) -> bool {
        let failed = |memory: &OfferMemory| memory.failures > 0 || !memory.unfit.is_empty();
        let memories = self.offer_memories.iter();
        let failed = memories.filter(|(_, memory)| failed(memory));
        let failed: Vec<_> = failed.map(|(key, _)| key.clone()).collect();
        for key in &failed {
            if let Some(memory) = self.offer_memories.get_mut(key) {
                *memory = OfferMemory {
                    boot_ms: memory.boot_ms,
                    capacity: memory.capacity.take(),
                    ..OfferMemory::default()
                };
            }
        }
        !failed.is_empty()
    }
}

/// Most prices of a table: all types of a large cloud.
const MAX_PRICES: usize = 4_096;

/// Replaces the table of prices that counts more than what providers say of machines that are not spot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPrices {
    /// Millionths of a dollar per hour by the name of the kind; none: what providers say.
    pub prices: Vec<(String, u64)>,
}

impl SetPrices {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if self.prices.len() > MAX_PRICES {
            let message = messages::too_many_prices(&MAX_PRICES);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        state.prices = self.prices.iter().cloned().collect();
        let detail = messages::prices_changed(&state.prices.len());
        state.record(context, Action::PricesChanged, None, detail);
        context.events.push(Event::InstancesChanged);
        Outcome::Done
    }
}

/// Which budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Budget {
    /// That of the day.
    Day,
    /// That of the month.
    Month,
}

/// Writes down, once for each day or month, that a part of a budget is spent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoteBudget {
    /// Which.
    pub budget: Budget,
    /// How much of it, in percent, or [`Self::IN_THE_END`].
    pub percent: u32,
}

impl ClusterState {
    /// Millionths of a dollar that are spent of a budget, and its limit; 0: it has none.
    #[must_use]
    pub fn use_of_budget(&self, budget: Budget, now: Timestamp) -> (u64, u64) {
        let (today, month) = self.surely_spent(now);
        match budget {
            Budget::Day => (today, self.scale_policy.max_microdollars_per_day),
            Budget::Month => (month, self.scale_policy.max_microdollars_per_month),
        }
    }

    /// That so many percent of a budget are spent was written down on this day, or in this month.
    #[must_use]
    pub fn is_budget_noted(&self, budget: Budget, percent: u32, now: Timestamp) -> bool {
        let today = Day::of(now);
        let noted = self.budget_notes.get(&budget);
        let same_time = noted.filter(|(day, _)| match budget {
            Budget::Day => *day == today,
            Budget::Month => day.month() == today.month(),
        });
        same_time.is_some_and(|(_, noted)| *noted >= percent)
    }
}

impl NoteBudget {
    /// Stands for what a budget that was passed has come to, now that no machine runs any more.
    pub const IN_THE_END: u32 = u32::MAX;

    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if state.is_budget_noted(self.budget, self.percent, context.now) {
            return Outcome::refused(RefusalCode::Stale, messages::budget_already_noted());
        }
        let noted = (Day::of(context.now), self.percent);
        state.budget_notes.insert(self.budget, noted);
        let detail = self.message(state, context.now);
        state.record(context, Action::BudgetAlert, None, detail);
        Outcome::Done
    }

    /// For people, with the sums.
    #[must_use]
    pub fn text(&self, state: &ClusterState, now: Timestamp) -> String {
        self.message(state, now).text()
    }

    pub(crate) fn message(&self, state: &ClusterState, now: Timestamp) -> Message {
        let name = match self.budget {
            Budget::Day => messages::day(),
            Budget::Month => messages::month(),
        };
        let (spent, limit) = state.use_of_budget(self.budget, now);
        let sums = messages::spent_of(&Dollars(spent), &Dollars(limit));
        let text = match self.percent {
            Self::IN_THE_END => messages::budget_exceeded(&name, &sums),
            percent => messages::budget_spent(&percent, &name, &sums),
        };
        match spent.saturating_sub(limit) {
            0 => text,
            over => messages::with_excess(&text, &Dollars(over)),
        }
    }
}
