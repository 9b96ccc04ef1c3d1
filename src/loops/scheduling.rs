//! Demand to placement, on the leader: woken by each event that could let something run.

use std::time::Duration;

use scheduler::{Planner, SchedulerConfig};
use service::Handle;
use state_machine::Event;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use types::{DurationMs, LogIndex};

/// Pause before a refused placement is decided anew: the state that refused it is applied by then.
const RETRY: Duration = Duration::from_millis(200);

/// What changed since the last round.
#[derive(Default)]
struct Pending {
    planner: Planner,
    /// A multi-node experiment may be waiting or running.
    needs_contacts: bool,
}

impl Pending {
    fn review_all(&mut self) {
        self.planner.review_all();
        self.needs_contacts = true;
    }

    fn note(&mut self, handle: &Handle, event: &Event) {
        self.planner.note(event);
        self.needs_contacts |= match event {
            Event::ExperimentQueued(id) => {
                let state = handle.consensus().state();
                state
                    .experiment(*id)
                    .is_some_and(|one| one.spec.resources.nodes > 1)
            }
            other => matches!(other, Event::MembersChanged),
        };
    }

    /// Takes in the events that arrived meanwhile, so that one decision serves all of them.
    fn drain(&mut self, handle: &Handle, events: &mut Receiver<(LogIndex, Event)>) {
        loop {
            match events.try_recv() {
                Ok((_, event)) => self.note(handle, &event),
                Err(TryRecvError::Lagged(_)) => self.review_all(),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }
}

/// Places what waits, whenever something changed.
pub(crate) async fn run(handle: Handle, preempt_after: DurationMs, cancel: CancellationToken) {
    let mut events = handle.consensus().subscribe();
    let mut succession = handle.succession();
    let mut pending = Pending::default();
    let mut look = tokio::time::interval(Planner::REVIEW_INTERVAL.into());
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut refused = false;
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(RETRY), if refused => pending.review_all(),
            changed = succession.changed() => match changed {
                Some(()) => pending.review_all(),
                None => return,
            },
            () = handle.view_changed() => pending.review_all(),
            _ = look.tick() => {
                handle.renew_mirrors().await;
                pending.review_all();
            }
            event = events.recv() => match event {
                Ok((_, event)) => pending.note(&handle, &event),
                Err(RecvError::Lagged(_)) => pending.review_all(),
                Err(RecvError::Closed) => return,
            },
        }
        pending.drain(&handle, &mut events);
        let (leads, is_new) = handle.takes_over(&mut succession).await;
        if is_new {
            pending.review_all();
        }
        if leads && pending.planner.is_due() {
            pending.needs_contacts = pending.needs_contacts && handle.find_contacts();
            let config = SchedulerConfig {
                preempt_after,
                ..handle.scheduler_config(&handle.consensus().state())
            };

            refused = handle.place_waiting(&config, &mut pending.planner).await > 0;
        }
    }
}
