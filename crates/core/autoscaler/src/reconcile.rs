//! What is written down about machines against what their providers list: each machine a step further, and those that
//! nobody asked for. What is remembered here may be lost with its leader; the next one sees the same within two lists.

use std::collections::{BTreeMap, BTreeSet};

use state_machine::{Blame, ClusterState, Instance, InstanceNews, InstancePhase, NodeRecord};
use types::{DurationMs, InstanceId, MachineOffer, NodeId, Timestamp};

use crate::sight::{Clocks, ListedMachine, ListedState, Listing, Sight};

/// A list that was asked for earlier than this after a launch may lack the machine: providers' lists lag.
const LIST_LAG: DurationMs = DurationMs::from_secs(20);

/// A member that runs nothing may be silent for so long: longer than most outages of a network, and half as long as a machine
/// that hears of no cluster takes to end itself.
const SILENCE: DurationMs = DurationMs::from_secs(15 * 60);

/// A leader holds its silence against no machine before that and its provider have had the time to answer: more than the
/// deadline of a call.
const LIST_PATIENCE: DurationMs = DurationMs::from_secs(2 * 60);

/// A provider may fail to end a machine so many times before more is done about it: calls are lost now and then.
pub const END_TRIES: u32 = 3;

/// Signs of life of a machine are written down so often within the time after which it ends itself: every 5 min by default.
const SIGNS_OF_LIFE: u64 = 6;

/// How long a leader waits for machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// Until a machine is a member, or four times as long as its kind took before.
    pub boot: DurationMs,
    /// Until what runs on a machine that is given back has ended.
    pub emptying: DurationMs,
    /// Until a machine that nobody asked for is ended, counted from the first list with it.
    pub strays: DurationMs,
}

impl Patience {
    /// How long a machine of this kind has to become a member.
    #[must_use]
    pub fn boot_of(&self, offer: &MachineOffer) -> DurationMs {
        self.boot.max(DurationMs(offer.boot_ms.0.saturating_mul(4)))
    }
}

/// What is to be done about a machine now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Its provider is asked for it.
    Launch,
    /// Its provider is asked to end it.
    Terminate {
        /// The provider's name of it.
        provider_id: String,
    },
    /// This is written down.
    Note(InstanceNews),
    /// It never became a member: what it printed is fetched, and its end written down.
    GiveUp {
        /// Why.
        reason: String,
    },
    /// It is no more: its member is taken out, what ran there is placed again, and then this is written down.
    Evict {
        /// The member.
        node: NodeId,
        /// Why.
        reason: String,
        /// What follows.
        then: InstanceNews,
    },
    /// Its provider does not end it: its member is taken out, whatever it runs, which makes the machine end itself.
    Expel {
        /// The member.
        node: NodeId,
        /// Why.
        reason: String,
    },
    /// It is empty: its member leaves in order, and then this is written down.
    Remove {
        /// The member.
        node: NodeId,
        /// Why.
        reason: String,
        /// What follows.
        then: InstanceNews,
    },
}

/// A machine at a provider that the cluster has no use for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    /// Name of the provider.
    pub provider: String,
    /// The provider's name of it.
    pub id: String,
    /// The token that it was launched with.
    pub client_token: String,
    /// Why it is to be ended, for people.
    pub reason: &'static str,
}

/// What a leader has seen of machines while it leads.
#[derive(Clone, Debug, Default)]
pub struct Reconciler {
    /// Machines that a list lacked, and when that was asked for.
    missing: BTreeMap<InstanceId, Timestamp>,
    /// Machines that work though the list lacks them.
    unlisted: BTreeSet<InstanceId>,
    /// When it first looked at a machine, on the steady clock.
    looks_since: Option<Timestamp>,
    /// Machines that nobody asked for, by provider and name, and when they were first seen.
    strays: BTreeMap<(String, String), Timestamp>,
}

impl Reconciler {
    /// The next step of a machine that is not gone; none: it takes its time.
    pub fn step(
        &mut self,
        state: &ClusterState,
        instance: &Instance,
        sight: Sight<'_>,
        clocks: Clocks,
        patience: &Patience,
    ) -> Option<Step> {
        let entry = sight
            .listing
            .and_then(|listing| listing.entry(state, instance));
        // Whatever became of the answer to its launch, and however far it is by now.
        if let Some(entry) = entry.filter(|_| instance.provider_id.is_none()) {
            let provider_id = entry.id.clone();
            return Some(Step::Note(InstanceNews::Launched { provider_id }));
        }
        if let Some(end) = new_end(state, instance, sight, clocks) {
            return Some(Step::Note(InstanceNews::EndsBy(end)));
        }
        if let Some(reason) = self.end_by_list(state, instance, sight, clocks) {
            // What it printed says why it came to nothing, as long as its provider knows it.
            return Some(match entry.is_some() && instance.is_starting() {
                true => Step::GiveUp { reason },
                false => bury(state, instance, &reason),
            });
        }
        let looks_since = *self.looks_since.get_or_insert(clocks.steady);
        let has_listened = clocks.steady.since(looks_since) >= LIST_PATIENCE;
        if has_listened && let Some(reason) = end_by_itself(state, instance, sight, clocks) {
            return Some(bury(state, instance, &reason));
        }
        let waited = clocks.cluster.since(instance.requested_at);
        if instance.is_starting() && waited > patience.boot_of(&instance.offer) {
            let reason = format!("it did not join within {waited}");
            return Some(Step::GiveUp { reason });
        }
        let may_ask = clocks.cluster >= instance.retry_at;
        match instance.phase {
            InstancePhase::Requested => may_ask.then_some(Step::Launch),
            InstancePhase::Launching | InstancePhase::Booted => {
                entry.filter(|entry| entry.state == ListedState::Running)?;
                if let Some(node) = woken(state, instance) {
                    return Some(Step::Note(InstanceNews::Woken { node }));
                }
                let is_new = instance.phase == InstancePhase::Launching;
                is_new.then_some(Step::Note(InstanceNews::Booted))
            }
            InstancePhase::Joined => {
                let answers = sight.is_heard || sight.is_voter;
                if answers == instance.silent_since.is_some() {
                    return Some(Step::Note(InstanceNews::Answers(answers)));
                }
                let hung = hangs(state, instance, sight, clocks).filter(|_| has_listened);
                let reason = drained(state, instance).or(hung)?;
                let evacuate = false;
                Some(Step::Note(InstanceNews::Drain { reason, evacuate }))
            }
            InstancePhase::Draining => let_go(state, instance, clocks.cluster, patience),
            // Without its name the provider may have it all the same: then it will be in its list.
            InstancePhase::Terminating => expel(state, instance).or_else(|| {
                let provider_id = instance.provider_id.clone().filter(|_| may_ask)?;
                Some(Step::Terminate { provider_id })
            }),
            InstancePhase::Gone => None,
        }
    }

    /// What the provider's list says of the end of a machine, if it has ended: its own word, or that two lists in a row lack
    /// it. Lists lag, and may have holes, and a member may ask another region or account than the one before it: what answers,
    /// or has work whose lease is not over, is not gone.
    fn end_by_list(
        &mut self,
        state: &ClusterState,
        instance: &Instance,
        sight: Sight<'_>,
        clocks: Clocks,
    ) -> Option<String> {
        let listing = sight.listing?;
        if let Some(entry) = listing.entry(state, instance) {
            self.missing.remove(&instance.id);
            self.unlisted.remove(&instance.id);
            if entry.state != ListedState::Ended {
                return None;
            }
            let why = match entry.ended_because.as_str() {
                "" => "it terminated unexpectedly",
                why => why,
            };
            return Some(why.to_owned());
        }
        let known_at_list = listing.asked_by_cluster_clock(clocks).since(instance.since);
        if instance.phase == InstancePhase::Requested || known_at_list <= LIST_LAG {
            return None;
        }
        if works(state, instance, sight) {
            self.missing.remove(&instance.id);
            self.unlisted.insert(instance.id);
            return None;
        }
        self.unlisted.remove(&instance.id);
        let first = self.missing.entry(instance.id);
        let first = *first.or_insert(listing.asked_at);
        (first != listing.asked_at).then(|| "its provider no longer lists it".to_owned())
    }

    /// Members that answer though their provider does not list their machines.
    pub fn unlisted(&self) -> impl Iterator<Item = InstanceId> + '_ {
        self.unlisted.iter().copied()
    }

    /// Machines of this cluster that run though they are given up, and those that nobody asked for, these only after a while.
    pub fn strays(
        &mut self,
        state: &ClusterState,
        lists: &BTreeMap<String, Listing>,
        clocks: Clocks,
        patience: &Patience,
    ) -> Vec<Stray> {
        let mut seen = BTreeMap::new();
        let mut strays = Vec::new();
        for (provider, listing) in lists {
            // One that is stopped still costs its disks.
            let costs = |one: &&ListedMachine| one.state != ListedState::Ended;
            for one in listing.machines.iter().filter(costs) {
                if !one.is_marked || is_wanted(state, provider, one) {
                    continue;
                }
                let key = (provider.clone(), one.id.clone());
                let first = self.strays.get(&key).copied();
                let first = first.unwrap_or(clocks.steady);
                seen.insert(key, first);
                let mut known = state.instances();
                let is_known = known.any(|known| state.client_token(known.id) == one.client_token);
                if is_known || clocks.steady.since(first) >= patience.strays {
                    strays.push(Stray {
                        provider: provider.clone(),
                        id: one.id.clone(),
                        client_token: one.client_token.clone(),
                        reason: if is_known {
                            "it still runs after it was abandoned"
                        } else {
                            "it has this cluster's tag, but was not requested"
                        },
                    });
                }
            }
        }
        self.strays = seen;
        strays
    }

    /// A provider has machines that the cluster has no use for.
    #[must_use]
    pub fn has_strays(&self, provider: &str) -> bool {
        self.strays.keys().any(|(at, _)| at == provider)
    }
}

/// By when a machine has ended, if that is not what is written down: by the word of its provider, or by its own end after its
/// last sign of life. A cluster that was off for a weekend does not bill the weekend.
fn new_end(
    state: &ClusterState,
    instance: &Instance,
    sight: Sight<'_>,
    clocks: Clocks,
) -> Option<Timestamp> {
    let entry = sight.listing.and_then(|list| list.entry(state, instance));
    if let Some(ended) = entry.filter(|entry| entry.state == ListedState::Ended) {
        // A length of time is the same by any clock.
        let end = instance.alive_at.max(instance.promised_at? + ended.ran?);
        return (end != instance.ends_by && end <= clocks.cluster).then_some(end);
    }
    let alive_at = match sight.is_heard || sight.is_voter {
        true => clocks.cluster,
        false => entry.and(sight.listing)?.asked_by_cluster_clock(clocks),
    };
    // Its node keeps it alive as long as an attempt has a lease.
    let node = instance.node.iter();
    let tokens = node.flat_map(|node| state.booking(node).attempts);
    let attempts = tokens.filter_map(|token| state.experiment(token.experiment)?.current_attempt());
    let leases = attempts.map(|attempt| attempt.lease_ms);
    let end = alive_at + leases.max().unwrap_or_default() + instance.end_after_ms;
    (end > instance.ends_by).then(|| end + DurationMs(instance.end_after_ms.0 / SIGNS_OF_LIFE))
}

/// A machine of which nobody has had a sign of life has ended itself: also one that was given up before its provider had
/// promised it, if it exists. Should a later list have it running, it is ended as a stray.
fn end_by_itself(
    state: &ClusterState,
    instance: &Instance,
    sight: Sight<'_>,
    clocks: Clocks,
) -> Option<String> {
    let overdue = clocks.cluster.since(instance.ends_by);
    (overdue >= LIST_PATIENCE && !works(state, instance, sight)).then(|| {
        let time = instance.end_after_ms;
        format!("its provider is unreachable, and an instance shuts down after {time} without the cluster")
    })
}

/// Why a member that its provider still lists is given back: it is silent for too long, and has neither work whose lease is
/// not over nor a vote. One that somebody has stopped costs its disks, and does not come back by itself.
fn hangs(
    state: &ClusterState,
    instance: &Instance,
    sight: Sight<'_>,
    clocks: Clocks,
) -> Option<String> {
    let too_long = instance.silent_since? + SILENCE;
    // An older list says nothing: perhaps it is this site that hears of nobody.
    let is_new = |list: &&Listing| list.asked_by_cluster_clock(clocks) >= too_long;
    let how = match sight.listing.filter(is_new)?.entry(state, instance)?.state {
        ListedState::Starting | ListedState::Running => "it runs",
        ListedState::Stopping => "it is stopped",
        ListedState::Ended => return None,
    };
    (!works(state, instance, sight))
        .then(|| format!("{how}, and its node has not answered for {SILENCE}"))
}

/// A member hears the leader and so keeps its machine alive: it is taken out when its provider cannot end that.
fn expel(state: &ClusterState, instance: &Instance) -> Option<Step> {
    let member = state.rented_member(instance)?;
    let is_stuck = instance.failures >= END_TRIES || instance.provider_id.is_none();
    is_stuck.then(|| Step::Expel {
        node: member.node.clone(),
        reason: format!("{} is released: {}", instance.id, instance.why),
    })
}

/// Its member answers, or may still run something under a lease.
fn works(state: &ClusterState, instance: &Instance, sight: Sight<'_>) -> bool {
    let member = instance.node.as_ref().and_then(|node| state.node(node));
    member.is_some_and(|member| sight.is_heard || !state.booking(&member.node).attempts.is_empty())
}

/// The end of a machine that its provider tells: the proof that nothing runs there any more (invariant 11).
fn bury(state: &ClusterState, instance: &Instance, told: &str) -> Step {
    // One that was given back is gone for the reason for which it was.
    let reason = if instance.phase >= InstancePhase::Draining {
        instance.why.clone()
    } else {
        told.to_owned()
    };
    // A machine that ended while it booted says something about its kind; one that ran says nothing.
    let gave_up = instance.phase < InstancePhase::Draining || !instance.console.is_empty();
    let blame = match instance.joined_at {
        None if gave_up => Blame::Kind,
        _ => Blame::Nobody,
    };
    let then = InstanceNews::Gone { reason, blame };
    match state.rented_member(instance) {
        Some(member) => Step::Evict {
            node: member.node.clone(),
            reason: format!("its instance {} is gone: {told}", instance.id),
            then,
        },
        None => Step::Note(then),
    }
}

/// An empty machine leaves the cluster, and is ended. Its attempts told of their end when their records and outputs were on
/// other machines, so nothing is lost with its disk. What was told to go and does not is ended with the machine.
fn let_go(
    state: &ClusterState,
    instance: &Instance,
    now: Timestamp,
    patience: &Patience,
) -> Option<Step> {
    let then = |reason: String| InstanceNews::Terminate {
        reason,
        console: String::new(),
    };
    let member = instance.node.as_ref().and_then(|node| state.node(node));
    let Some(member) = member else {
        return Some(Step::Note(then(instance.why.clone())));
    };
    if !state.booking(&member.node).attempts.is_empty() {
        let drain = state.standing(&member.node).drain;
        let told = drain.filter(|drain| drain.evacuate)?;
        let is_over = now.since(told.at) >= patience.emptying;
        return is_over.then(|| {
            Step::Note(then(format!(
                "{}; its jobs did not exit within {}",
                instance.why, patience.emptying
            )))
        });
    }
    if instance.is_of_the_house(member) {
        return Some(Step::Note(then(instance.why.clone())));
    }
    Some(Step::Remove {
        node: member.node.clone(),
        reason: format!("{} is released: {}", instance.id, instance.why),
        then: then(instance.why.clone()),
    })
}

/// The member that was asleep and is this machine: its provider calls it by its name, and it takes work again.
fn woken(state: &ClusterState, instance: &Instance) -> Option<NodeId> {
    let is_it = |node: &&NodeRecord| {
        node.facts.name == instance.offer.name && !node.draining && instance.is_of_the_house(node)
    };
    state.nodes().find(is_it).map(|node| node.node.clone())
}

/// Why a machine that works takes nothing new, if a person or its own node wants that: once it is empty it is given back.
fn drained(state: &ClusterState, instance: &Instance) -> Option<String> {
    let node = state.node(instance.node.as_ref()?)?;
    let is_empty = state.booking(&node.node).attempts.is_empty();
    if !node.draining || !is_empty {
        return None;
    }
    let drain = state.standing(&node.node).drain;
    Some(drain.map_or_else(
        || "it was drained".to_owned(),
        |drain| format!("drained by {}: {}", drain.by, drain.reason),
    ))
}

/// The state has a use for it, or is already ending it.
fn is_wanted(state: &ClusterState, provider: &str, one: &ListedMachine) -> bool {
    let mut live = state.instances().filter(|known| known.is_live());
    live.any(|known| {
        known.offer.provider == provider
            && (state.client_token(known.id) == one.client_token
                || known.provider_id.as_deref() == Some(one.id.as_str()))
    })
}
