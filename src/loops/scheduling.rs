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

/// Places what waits, whenever something changed.
pub(crate) async fn run(handle: Handle, preempt_after: DurationMs, cancel: CancellationToken) {
    let mut events = handle.consensus().subscribe();
    let mut succession = handle.succession();
    let mut planner = Planner::default();
    let mut look = tokio::time::interval(Planner::REVIEW_INTERVAL.into());
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut refused = false;
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(RETRY), if refused => planner.review_all(),
            changed = succession.changed() => match changed {
                Some(()) => planner.review_all(),
                None => return,
            },
            () = handle.view_changed() => planner.review_all(),
            _ = look.tick() => {
                handle.renew_mirrors().await;
                planner.review_all();
            }
            event = events.recv() => match event {
                Ok((_, event)) => planner.note(&event),
                Err(RecvError::Lagged(_)) => planner.review_all(),
                Err(RecvError::Closed) => return,
            },
        }
        drain(&mut events, &mut planner);
        let (leads, is_new) = handle.takes_over(&mut succession).await;
        if is_new {
            planner.review_all();
        }
        if leads && planner.is_due() {
            handle.find_contacts();
            let config = SchedulerConfig {
                preempt_after,
                ..handle.scheduler_config(&handle.consensus().state())
            };

            refused = handle.place_waiting(&config, &mut planner).await > 0;
        }
    }
}

/// Takes in the events that arrived meanwhile, so that one decision serves all of them.
fn drain(events: &mut Receiver<(LogIndex, Event)>, planner: &mut Planner) {
    loop {
        match events.try_recv() {
            Ok((_, event)) => planner.note(&event),
            Err(TryRecvError::Lagged(_)) => planner.review_all(),
            Err(TryRecvError::Empty | TryRecvError::Closed) => return,
        }
    }
}
