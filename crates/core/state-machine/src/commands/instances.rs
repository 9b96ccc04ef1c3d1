//! The life of a rented machine that was asked for: promised, there, a member, leaving, gone.

use ledger::{Action, messages};
use serde::{Deserialize, Serialize};
use types::{Dollars, DurationMs, ExperimentId, InstanceId, NodeId, Timestamp, TokenId};

use crate::event::Event;
use crate::instances::{Instance, InstancePhase, OfferKey};
use crate::offers::{Capacity, OfferMemory};
use crate::outcome::{Outcome, RefusalCode};
use crate::records::NodeRecord;
use crate::standing::Drain;
use crate::state::{ClusterState, Context};

/// Longest text that is kept of what a machine printed, or a provider said.
const MAX_TEXT_BYTES: usize = 2_000;

/// What is new about a rented machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InstanceNews {
    /// The provider has promised it.
    Launched {
        /// The provider's name of it.
        provider_id: String,
    },
    /// It runs.
    Booted,
    /// A call to the provider about it failed, and is made again.
    CallFailed {
        /// In the provider's words.
        message: String,
        /// When.
        retry_at: Timestamp,
    },
    /// It takes nothing new and ends when it is empty.
    Drain {
        /// Why, with the arithmetic.
        reason: String,
        /// What runs there goes on elsewhere; else it is refused if something runs.
        evacuate: bool,
    },
    /// Its end is asked for now.
    Terminate {
        /// Why.
        reason: String,
        /// What it printed, if it never joined.
        console: String,
    },
    /// The provider says that it is no more, or never was.
    Gone {
        /// Why.
        reason: String,
        /// What is at fault.
        blame: Blame,
    },
    /// It is a machine of the house that slept: this member, which is back.
    Woken {
        /// Who.
        node: NodeId,
    },
    /// What it has for experiments, as its node says: others of its kind have the same.
    Measured(Capacity),
    /// It is there and empty, and could not take some for which it was started: others of its kind are not started for such.
    Unfit(Vec<ExperimentId>),
    /// It takes nothing new, and ends when what runs there has finished.
    Close {
        /// Why, with the arithmetic.
        reason: String,
    },
    /// It gave a sign of life and runs until then at most without another; or its provider says that it ended then.
    EndsBy(Timestamp),
    /// Its member answers again, or not any more.
    Answers(bool),
}

/// What a machine that came to nothing says about others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Blame {
    /// Nothing.
    Nobody,
    /// There are none of its kind, or they do not come up: it is not tried again for a while.
    Kind,
    /// The same, and it stays so until a person raises a limit or a right of the account.
    Account,
}

/// Tells what is new about a rented machine; what goes back in its life is ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoteInstance {
    /// Which.
    pub instance: InstanceId,
    /// What.
    pub news: InstanceNews,
}

impl NoteInstance {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let Some(mut instance) = state.instances.get(&self.instance).cloned() else {
            let message = messages::unknown_instance(&self.instance);
            return Outcome::refused(RefusalCode::UnknownInstance, message);
        };
        if let InstanceNews::Drain { evacuate, .. } = self.news
            && state.is_drained(&instance, evacuate)
        {
            return Outcome::Done; // A repeat, which wakes nobody.
        }
        context.events.push(Event::InstancesChanged);
        match &self.news {
            InstanceNews::Launched { provider_id } => {
                instance.provider_id = Some(provider_id.clone());
                instance.promised_at.get_or_insert(context.now);
                state.go_on(context, instance, InstancePhase::Launching, "promised")
            }
            InstanceNews::Booted => {
                state.go_on(context, instance, InstancePhase::Booted, "it runs")
            }
            InstanceNews::CallFailed { message, retry_at } => {
                state.put_instance(Instance {
                    failures: instance.failures.saturating_add(1),
                    failure: cut(message),
                    retry_at: *retry_at,
                    ..instance
                });
                Outcome::Done
            }
            // The race of placement and scale-down: one that took an attempt meanwhile stays.
            InstanceNews::Drain {
                evacuate: false, ..
            } if state.has_attempts(&instance) => {
                let message = messages::instance_busy(&instance.id);
                Outcome::refused(RefusalCode::Stale, message)
            }
            InstanceNews::Drain { reason, evacuate } => {
                drain(state, context, instance, reason, *evacuate)
            }
            InstanceNews::Close { .. } if !instance.is_coming_or_there() => Outcome::Done,
            InstanceNews::Close { reason } => drain(state, context, instance, reason, false),
            InstanceNews::EndsBy(end) => move_end(state, context, instance, *end),
            InstanceNews::Answers(answers) => {
                let since = instance.silent_since.unwrap_or(context.now);
                instance.silent_since = (!answers).then_some(since);
                state.put_instance(instance);
                Outcome::Done
            }
            InstanceNews::Terminate { reason, console } => {
                terminate(state, context, instance, (reason, console))
            }
            InstanceNews::Gone { reason, blame } => {
                bury(state, context, instance, (reason, *blame))
            }
            InstanceNews::Woken { node } => wake(state, context, instance, node),
            InstanceNews::Measured(capacity) => {
                state.memory_of(&instance).capacity = Some(capacity.clone());
                Outcome::Done
            }
            InstanceNews::Unfit(experiments) => {
                state.could_not_take(&instance, experiments);
                Outcome::Done
            }
        }
    }
}

/// Its end is asked for, unless it has just become a member.
fn terminate(
    state: &mut ClusterState,
    context: &mut Context<'_>,
    mut instance: Instance,
    (reason, console): (&str, &str),
) -> Outcome {
    if state.is_in_use(&instance) {
        let id = instance.id;
        let message = messages::instance_already_joined(&id);
        return Outcome::refused(RefusalCode::Stale, message);
    }
    instance.console = cut(console);
    // It never joins any more: who is late finds the door closed.
    state.join_tokens.remove(&instance.token);
    if instance.is_starting() && !console.is_empty() {
        state.never_joined(context, &instance, reason);
    }
    state.go_on(context, instance, InstancePhase::Terminating, reason)
}

/// It and what runs there are billed until then at most; a bill that is made stays.
fn move_end(
    state: &mut ClusterState,
    context: &Context<'_>,
    mut instance: Instance,
    end: Timestamp,
) -> Outcome {
    if instance.is_live() {
        if end > instance.ends_by {
            instance.alive_at = context.now.min(end);
        }
        instance.ends_by = end;
        state.change_ranks_on(&instance, |rank| rank.machine_ends_by = Some(end));
        state.put_instance(instance);
    }
    Outcome::Done
}

/// A member that slept is back.
fn wake(
    state: &mut ClusterState,
    context: &mut Context<'_>,
    instance: Instance,
    node: &NodeId,
) -> Outcome {
    let Some(record) = state.nodes.get(node).cloned() else {
        let message = messages::not_a_member(&node);
        return Outcome::refused(RefusalCode::UnknownNode, message);
    };
    state.book_owned(context.now);
    state.instance_is(context, instance, node, &record.facts.name);
    Outcome::Done
}

/// It is over: its bill is made, and its kind rests if that is to blame.
fn bury(
    state: &mut ClusterState,
    context: &mut Context<'_>,
    mut instance: Instance,
    (reason, blame): (&str, Blame),
) -> Outcome {
    if instance.phase == InstancePhase::Gone {
        return Outcome::Done;
    }
    state.join_tokens.remove(&instance.token);
    if blame != Blame::Nobody {
        let key = OfferKey::from(&instance.offer);
        let memory = state.offer_memories.entry(key).or_default();
        let times = (instance.requested_at, context.now);
        memory.fail(&cut(reason), blame, times);
    }
    if state.has_attempts(&instance) {
        // One of the house that was taken for asleep: what runs there goes on, and pays.
        state.change_ranks_on(&instance, |rank| rank.machine_ends_by = None);
    }
    instance.ends_by = instance.ends_by.min(context.now);
    if instance.is_promised() {
        state.book_owned(context.now);
        state.book_rented(&instance, context.now);
    }
    state.go_on(context, instance, InstancePhase::Gone, reason)
}

/// Lets it get empty. With `evacuate` what runs there is told to go.
fn drain(
    state: &mut ClusterState,
    context: &mut Context<'_>,
    instance: Instance,
    reason: &str,
    evacuate: bool,
) -> Outcome {
    // One of the house stays in use until it sleeps, which is its own affair.
    if let Some(record) = state.rented_member(&instance).cloned() {
        let mut standing = state.standing(&record.node);
        // Who was told to go, as when a spot machine is taken back, is not told to stay.
        let evacuate = evacuate || standing.drain.is_some_and(|told| told.evacuate);
        standing.drain = Some(Drain {
            by: context.author.to_string(),
            at: context.now,
            reason: reason.to_owned(),
            evacuate,
        });
        let attempts = state.booking(&record.node).attempts;
        let changed = attempts.iter().map(|token| Event::AttemptChanged(*token));
        context.events.extend(changed);
        let draining = true;
        state.stand(context, NodeRecord { draining, ..record }, standing);
    }
    state.go_on(context, instance, InstancePhase::Draining, reason)
}

fn cut(text: &str) -> String {
    let start = text.len().saturating_sub(MAX_TEXT_BYTES);
    let start = (start..=text.len()).find(|at| text.is_char_boundary(*at));
    text[start.unwrap_or(text.len())..].to_owned()
}

/// Writes down that a machine of this cluster runs at a provider that nobody asked for, before it is ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReapInstance {
    /// Name of the provider.
    pub provider: String,
    /// The provider's name of the machine.
    pub provider_id: String,
    /// The token that it was launched with.
    pub client_token: String,
    /// Why it is taken for one, for people.
    pub reason: String,
}

impl ReapInstance {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let wanted = state.instances.values().find(|one| {
            let same = one.provider_id.as_deref() == Some(self.provider_id.as_str())
                || state.client_token(one.id) == self.client_token;
            same && one.is_coming_or_there()
        });
        if let Some(wanted) = wanted {
            let message = messages::instance_wanted(&self.provider_id, &wanted.id);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        let detail = messages::instance_reaped(&self.provider_id, &self.provider, &self.reason);
        state.record(context, Action::InstanceReaped, None, detail);
        Outcome::Done
    }
}

impl ClusterState {
    /// It is leaving already, and what runs there is told to go, if that is wanted.
    fn is_drained(&self, instance: &Instance, evacuate: bool) -> bool {
        let evacuates = || {
            let node = instance.node.as_ref();
            let drain = node.and_then(|node| self.standing(node).drain);
            drain.is_none_or(|drain| drain.evacuate)
        };
        instance.phase > InstancePhase::Draining
            || instance.phase == InstancePhase::Draining && (!evacuate || evacuates())
    }

    fn has_attempts(&self, instance: &Instance) -> bool {
        let member = instance
            .node
            .as_ref()
            .filter(|node| self.nodes.contains_key(*node));
        member.is_some_and(|node| self.bookings.contains_key(node))
    }

    /// It is a member that nobody has told to get empty: attempts may be on it, or on their way.
    fn is_in_use(&self, instance: &Instance) -> bool {
        let node = instance.node.as_ref();
        instance.phase == InstancePhase::Joined
            && node.is_some_and(|node| self.nodes.contains_key(node))
    }

    /// Takes a machine a step further in its life; nothing leads back.
    fn go_on(
        &mut self,
        context: &mut Context<'_>,
        instance: Instance,
        phase: InstancePhase,
        why: &str,
    ) -> Outcome {
        if phase <= instance.phase {
            // Late news: what they add is kept, such as the provider's name of it.
            self.put_instance(instance);
            return Outcome::Done;
        }
        let action = match phase {
            InstancePhase::Requested | InstancePhase::Launching | InstancePhase::Booted => None,
            InstancePhase::Joined => Some(Action::InstanceJoined),
            InstancePhase::Draining => Some(Action::InstanceDrained),
            InstancePhase::Terminating => Some(Action::InstanceTerminated),
            InstancePhase::Gone => Some(Action::InstanceGone),
        };
        if let Some(action) = action {
            let mut detail = messages::with_reason(&instance.id, &why);
            if phase == InstancePhase::Gone && instance.is_promised() {
                detail = messages::with_cost(&detail, &Dollars(instance.cost(context.now)));
            }
            self.record(context, action, None, detail);
        }
        self.put_instance(Instance {
            phase,
            since: context.now,
            why: cut(why),
            failures: 0,
            failure: String::new(),
            retry_at: Timestamp(0),
            ..instance
        });
        Outcome::Done
    }

    /// What is known of machines of its kind.
    fn memory_of(&mut self, instance: &Instance) -> &mut OfferMemory {
        let key = OfferKey::from(&instance.offer);
        self.offer_memories.entry(key).or_default()
    }

    fn could_not_take(&mut self, instance: &Instance, experiments: &[ExperimentId]) {
        for id in experiments {
            if let Some(experiment) = self.experiments.get(id).cloned() {
                let memory = self.memory_of(instance);
                memory.add_unfit(&experiment.spec.resources);
            }
        }
    }

    /// A machine is given up that never became a member: that says something of its kind and, if it ran and is paid, of all
    /// machines of its provider.
    fn never_joined(&mut self, context: &Context<'_>, instance: &Instance, reason: &str) {
        let (times, message) = ((instance.requested_at, context.now), cut(reason));
        let memory = self.memory_of(instance);
        memory.fail(&message, Blame::Kind, times);
        let ran = instance.phase == InstancePhase::Booted;
        if ran && instance.offer.price_microdollars_per_hour > 0 {
            let all = OfferKey::any_of(&instance.offer.provider);
            let memory = self.offer_memories.entry(all).or_default();
            memory.fail_to_join(&message, times);
        }
    }

    /// A member came with the token of a rented machine: it is that one.
    pub(crate) fn instance_joins(
        &mut self,
        context: &mut Context<'_>,
        token: &TokenId,
        node: &NodeId,
        name: &str,
    ) {
        let mut all = self.instances.values();
        let Some(instance) = all.find(|one| one.token == *token).cloned() else {
            return;
        };
        self.instance_is(context, instance, node, name);
    }

    fn instance_is(
        &mut self,
        context: &mut Context<'_>,
        instance: Instance,
        node: &NodeId,
        name: &str,
    ) {
        if instance.node.is_some() {
            return; // A repeat.
        }
        let all = OfferKey::any_of(&instance.offer.provider);
        self.offer_memories.remove(&all);
        let memory = self.memory_of(&instance);
        memory.failures = 0;
        memory.needs_person = false;
        memory.blocked_until = Timestamp(0);
        memory.boot_ms = DurationMs(context.now.since(instance.requested_at).0.max(1));
        let why = format!("it is the member {name}");
        let instance = Instance {
            node: Some(node.clone()),
            node_name: name.to_owned(),
            joined_at: Some(context.now),
            promised_at: instance.promised_at.or(Some(context.now)),
            ..instance
        };
        self.go_on(context, instance, InstancePhase::Joined, &why);
        context.events.push(Event::InstancesChanged);
    }
}
