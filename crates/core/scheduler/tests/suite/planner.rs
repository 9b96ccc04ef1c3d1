//! The planner's shortcuts decide as a walk of the whole queue would.

use scheduler::{Planner, Step};
use state_machine::Event;
use types::ExperimentId;

use crate::leader::{Leader, ask, report};

fn step_after(leader: &Leader, queued: &[ExperimentId]) -> Option<Step> {
    let mut planner = Planner::default();
    for id in queued {
        planner.note(&Event::ExperimentQueued(*id));
    }
    planner.next_step(&leader.state, &leader.view, leader.now, &leader.config())
}

#[test]
fn nothing_is_decided_without_an_event() {
    let mut leader = Leader::of(vec![report("a", 4, 8, &[])]);
    let id = leader.submit(ask(1, 1));
    assert_eq!(step_after(&leader, &[]), None);
    assert_eq!(
        step_after(&leader, &[id]),
        Some(Step::Place(leader.round()))
    );
}

#[test]
fn competing_submissions_are_placed_in_queue_order() {
    let mut leader = Leader::of(vec![report("a", 4, 8, &[])]);
    let (first, second) = (leader.submit(ask(3, 1)), leader.submit(ask(3, 1)));
    assert_eq!(leader.round()[0].experiment, first);
    assert_eq!(
        step_after(&leader, &[second, first]),
        Some(Step::Place(leader.round()))
    );
}

#[test]
fn a_submission_of_a_higher_class_preempts_at_once() {
    let mut leader = Leader::of(vec![report("a", 4, 8, &[])]);
    leader.submit(ask(4, 1));
    leader.place();
    let ordinary = leader.submit(ask(4, 1));
    assert_eq!(step_after(&leader, &[ordinary]), None);
    let urgent = leader.submit_with(
        ask(4, 1),
        types::Policy {
            priority: 100,
            ..Default::default()
        },
    );
    let step = step_after(&leader, &[urgent]);
    assert!(
        matches!(&step, Some(Step::Preempt(one)) if one.beneficiary == urgent),
        "{step:?}"
    );
}
