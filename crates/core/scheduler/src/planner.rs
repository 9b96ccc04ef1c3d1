//! The leader's scheduling loop without its I/O: when to place incrementally, when to walk the whole queue, and when to
//! preempt. Nodes and the fault simulators all drive this type.

use membership::View;
use state_machine::{ClusterState, Command, Event, PlaceAttempt, PreemptFor, class};
use types::{DurationMs, ExperimentId, Timestamp};

use crate::memory::Memory;
use crate::place::{SchedulerConfig, keeps_nodes_free, place_new, place_next_with};
use crate::preempt::preempt_in_line;

/// What to propose next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// One or more placements, which can be applied together.
    Place(Vec<PlaceAttempt>),
    /// Nothing more fits, and these attempts should yield.
    Preempt(Box<PreemptFor>),
}

impl Step {
    /// The step as commands for the log.
    #[must_use]
    pub fn into_commands(self) -> Vec<Command> {
        match self {
            Self::Place(placements) => placements.into_iter().map(Command::PlaceAttempt).collect(),
            Self::Preempt(decision) => vec![Command::PreemptFor(decision)],
        }
    }
}

/// The work that is due.
#[derive(Debug, Default)]
enum Due {
    #[default]
    Nothing,
    /// These were queued, and no resources were freed.
    New(Vec<ExperimentId>),
    WholeQueue,
    Preemption,
}

/// Tracks what changed since the last decision and decides accordingly.
#[derive(Debug, Default)]
pub struct Planner {
    due: Due,
    memory: Memory,
}

impl Planner {
    /// How often to call [`Self::review_all`] without an event: reservations expire and waiting experiments age.
    pub const REVIEW_INTERVAL: DurationMs = DurationMs::from_secs(5);

    /// A planner for a simulation, in which reports never change and every event is noted. It reads only the nodes that an event
    /// changed, and decides the same.
    #[must_use]
    pub fn with_static_view() -> Self {
        let mut planner = Self::default();
        planner.memory.has_static_view = true;
        planner
    }

    /// Records an applied event.
    pub fn note(&mut self, event: &Event) {
        self.memory.note(event);
        match event {
            // The incremental path reads every node.
            Event::ExperimentQueued(_) if self.memory.has_static_view => self.review_all(),
            Event::ExperimentQueued(id) => match &mut self.due {
                Due::Nothing => self.due = Due::New(vec![*id]),
                Due::New(new) => new.push(*id),
                Due::WholeQueue | Due::Preemption => self.review_all(),
            },
            Event::RankEnded(_)
            | Event::AttemptEnded(_)
            | Event::MembersChanged
            | Event::QueuesChanged => self.review_all(),
            Event::AttemptPlaced { .. }
            | Event::AttemptStarted(_)
            | Event::AttemptChanged(_)
            | Event::ExperimentEnded(_)
            | Event::TokensChanged
            | Event::InstancesChanged => {}
        }
    }

    /// Makes the next decision consider the whole queue. Call it after an election, a changed view, lost events or a
    /// rejected step.
    pub fn review_all(&mut self) {
        self.due = Due::WholeQueue;
    }

    /// Whether [`Self::next_step`] has anything to consider.
    #[must_use]
    pub const fn is_due(&self) -> bool {
        !matches!(self.due, Due::Nothing)
    }

    /// Decides. Call it again once the step is applied, until it returns `None`.
    pub fn next_step(
        &mut self,
        state: &ClusterState,
        view: &View,
        now: Timestamp,
        config: &SchedulerConfig,
    ) -> Option<Step> {
        loop {
            let placements = match std::mem::take(&mut self.due) {
                _ if state.waiting_count() == 0 => {
                    self.memory.forget_queue();
                    return None;
                }
                Due::Nothing => return None,
                Due::Preemption => {
                    let decision = self.memory.with_round(state, (view, now), config, |round| {
                        preempt_in_line(state, round, config)
                    });
                    return decision.map(Box::new).map(Step::Preempt);
                }
                Due::New(new) => {
                    let Some(placements) = place_incrementally(state, view, now, config, &new)
                    else {
                        self.review_all();
                        continue;
                    };
                    placements
                }
                Due::WholeQueue => {
                    let placements = place_next_with(state, view, now, config, &mut self.memory);
                    // A round that is not full leaves nothing that fits.
                    let is_full = !placements.is_empty()
                        && placements.len() >= config.max_placements_per_round;
                    self.due = if is_full {
                        Due::WholeQueue
                    } else {
                        Due::Preemption
                    };
                    placements
                }
            };
            if !placements.is_empty() {
                return Some(Step::Place(placements));
            }
        }
    }
}

/// Places only `new`; `None` if walking the whole queue could decide differently.
fn place_incrementally(
    state: &ClusterState,
    view: &View,
    now: Timestamp,
    config: &SchedulerConfig,
    new: &[ExperimentId],
) -> Option<Vec<PlaceAttempt>> {
    let placements = place_new(state, view, now, config, new);
    let needs_whole_queue = match placements.len() {
        0 => is_of_higher_class(state, new),
        // The queue order decides among those that compete.
        placed if placed < new.len() => true,
        _ => keeps_nodes_free(state, view, now, new),
    };
    (!needs_whole_queue).then_some(placements)
}

/// Whether one of these is of a higher class than something that runs, whose place it may take as soon as it waits.
fn is_of_higher_class(state: &ClusterState, new: &[ExperimentId]) -> bool {
    let new = new.iter().filter_map(|id| state.experiment(*id));
    let highest = new.map(|one| class(one)).max();
    highest.is_some_and(|highest| state.active().any(|(one, _)| class(one) < highest))
}
