//! Which points count after retries and resumes.

use types::Timestamp;

use super::*;
use crate::{AttemptSpan, Point};

/// Attempt, source, metric and steps.
type Logged = (u32, Source, &'static str, std::ops::Range<i64>);

/// The points that count, as `metric step@attempt`. `restored` has an item for each attempt.
fn result(restored: &[Option<u32>], logged: &[Logged]) -> String {
    let span = |(attempt, restored_from): (u32, &Option<u32>)| AttemptSpan {
        token: crate::timeline::token(attempt),
        restored_from: *restored_from,
        changes_parameters: false,
        placed_at: Timestamp(0),
        ended_at: None,
    };
    let timeline = Timeline((1..).zip(restored).map(span).collect());
    let points = || {
        logged.iter().flat_map(|(attempt, source, name, steps)| {
            let stream = Stream {
                attempt: *attempt,
                source: *source,
            };
            steps.clone().map(move |step| (*name, stream, step))
        })
    };
    let mut survey = Survey::default();
    for (at, (name, stream, step)) in (0..).zip(points()) {
        survey.add(
            name,
            stream,
            Point {
                step,
                at,
                value: 0.0,
                sequence: (stream.source != Source::Client).then_some(at),
                is_from_file: false,
            },
        );
    }
    let plan = Plan::result(&survey, &timeline);
    let kept = points().filter(|(name, stream, step)| plan.keeps(name, *stream, *step));
    let kept: Vec<_> = kept
        .map(|(name, stream, step)| format!("{name}{step}@{}", stream.attempt))
        .collect();
    kept.join(" ")
}

#[test]
fn a_restart_replaces_every_curve_and_a_resume_only_the_steps_that_it_repeats() {
    for source in [Source::Printed, Source::File, Source::Client] {
        let after = |restored, steps| {
            let logged = [
                (1, source, "a", 0..4),
                (1, source, "b", 0..1),
                (2, source, "a", steps),
            ];
            result(&[None, restored], &logged)
        };
        assert_eq!(after(None, 0..2), "a0@2 a1@2");
        assert_eq!(after(None, 2..3), "a0@1 a1@1 b0@1 a2@2");
        assert_eq!(after(Some(1), 0..2), "b0@1 a0@2 a1@2");
    }
}

#[test]
fn a_sparse_metric_does_not_make_a_restart_look_like_a_resume() {
    let source = Source::Printed;
    let logged = [
        (1, source, "a", 0..3),
        (1, source, "best", 0..1),
        (2, source, "a", 0..1),
        (2, source, "best", 1..2),
    ];
    assert_eq!(result(&[None, None], &logged), "a0@2 best1@2");
}

#[test]
fn a_resume_drops_what_other_metrics_logged_in_the_abandoned_steps() {
    let source = Source::Client;
    let logged = [
        (1, source, "a", 0..4),
        (1, source, "best", 3..4),
        (1, source, "tokens", 90..91),
        (1, source, "val", 1..4),
        (2, source, "a", 1..2),
    ];
    assert_eq!(
        result(&[None, Some(1)], &logged),
        "a0@1 tokens90@1 val1@1 a1@2"
    );
}

#[test]
fn an_evaluation_at_the_start_of_each_attempt_replaces_only_its_own_step() {
    let source = Source::Printed;
    let logged = [
        (1, source, "a", 0..5),
        (2, source, "a", 0..1),
        (2, source, "a", 3..4),
    ];
    for restored in [None, Some(1)] {
        assert_eq!(result(&[None, restored], &logged), "a1@1 a2@1 a0@2 a3@2");
    }
}

#[test]
fn a_resumed_attempt_that_only_evaluates_keeps_the_training_curves() {
    let source = Source::Client;
    let logged = [
        (1, source, "a", 1..3),
        (1, source, "b", 0..3),
        (2, source, "a", 0..1),
        (2, source, "b", 0..1),
    ];
    assert_eq!(
        result(&[None, Some(1)], &logged),
        "a1@1 a2@1 b1@1 b2@1 a0@2 b0@2"
    );
}

#[test]
fn an_earlier_stage_keeps_its_curves_wherever_the_next_one_resumes() {
    let source = Source::Printed;
    for (steps, expected) in [(0..2, "a0@2 a1@2"), (1..2, "a0@1 a1@2")] {
        let logged = [
            (1, source, "pre", 0..4),
            (1, source, "a", 0..5),
            (2, source, "a", steps),
        ];
        assert_eq!(
            result(&[None, Some(1)], &logged),
            format!("pre0@1 pre1@1 pre2@1 pre3@1 {expected}")
        );
    }
}

#[test]
fn a_metric_by_epoch_shows_which_epochs_were_abandoned() {
    let source = Source::Printed;
    let logged = [
        (1, source, "batch", 100..106),
        (1, source, "dice", 0..4),
        (1, source, "best", 3..4),
        (2, source, "batch", 101..102),
        (2, source, "dice", 1..2),
    ];
    assert_eq!(
        result(&[None, Some(1)], &logged),
        "batch100@1 dice0@1 batch101@2 dice1@2"
    );
}

#[test]
fn a_resume_adds_to_the_points_that_a_client_logged_without_steps() {
    let logged = [1, 1, 2].map(|attempt| (attempt, Source::Client, "a", 0..1));
    assert_eq!(result(&[None, Some(1)], &logged), "a0@1 a0@1 a0@2");
    assert_eq!(result(&[None, None], &logged), "a0@2");
    let early = [1, 2, 2].map(|attempt| (attempt, Source::Client, "a", 0..1));
    assert_eq!(result(&[None, Some(1)], &early), "a0@1 a0@2 a0@2");
}

#[test]
fn a_final_evaluation_of_the_best_epoch_replaces_only_that_step() {
    let source = Source::Printed;
    for (steps, expected) in [(4..6, "a4@2 a5@2"), (4..5, "a4@2")] {
        let logged = [
            (1, source, "a", 0..5),
            (1, source, "b", 3..4),
            (2, source, "a", steps),
            (2, source, "a", 1..2),
        ];
        for restored in [None, Some(1)] {
            assert_eq!(
                result(&[None, restored], &logged),
                format!("a0@1 a2@1 a3@1 b3@1 {expected} a1@2")
            );
        }
    }
}

#[test]
fn an_attempt_whose_work_was_lost_is_left_out() {
    let logged = [
        (1, Source::Client, "a", 0..2),
        (2, Source::Client, "b", 2..3),
        (3, Source::Client, "a", 2..3),
    ];
    assert_eq!(result(&[None, Some(1), Some(1)], &logged), "a0@1 a1@1 a2@3");
    let again = [
        (1, Source::File, "a", 0..1),
        (2, Source::File, "a", 1..3),
        (3, Source::File, "a", 1..2),
    ];
    assert_eq!(result(&[None; 3], &again), "a0@1 a1@3");
}

#[test]
fn a_client_wins_over_printed_lines_and_these_over_files() {
    let logged = [
        (1, Source::File, "a", 0..1),
        (1, Source::Printed, "a", 1..2),
        (1, Source::Printed, "b", 5..6),
        (1, Source::Client, "b", 0..1),
    ];
    assert_eq!(result(&[None], &logged), "a1@1 b0@1");
}

#[test]
fn an_attempt_without_points_keeps_only_what_clients_logged() {
    let logged = [
        (1, Source::Client, "a", 0..1),
        (1, Source::Printed, "b", 0..1),
        (0, Source::Client, "c", 0..1),
    ];
    assert_eq!(result(&[None, None], &logged), "a0@1 c0@0");
}

#[test]
fn abandoned_points_are_cut_although_the_main_curve_lost_its_buffer() {
    for (main, other) in [
        (Source::File, Source::Printed),
        (Source::File, Source::Client),
        (Source::Client, Source::File),
    ] {
        let logged = [
            (1, main, "a", 0..3),
            (1, other, "best", 1..2),
            (1, other, "best", 5..6),
            (1, other, "batch", 4..6),
            (2, main, "a", 3..7),
            (2, other, "batch", 9..10),
        ];
        assert_eq!(
            result(&[None, Some(1)], &logged),
            "a0@1 a1@1 a2@1 best1@1 batch4@1 batch5@1 a3@2 a4@2 a5@2 a6@2 batch9@2"
        );
    }
}

#[test]
fn a_metric_that_goes_on_is_of_no_earlier_stage_although_the_main_curve_was_read_late() {
    for other in [Source::Printed, Source::Client] {
        let logged = [
            (1, other, "best", 0..1),
            (1, other, "best", 2..3),
            (1, other, "pre", 2..3),
            (1, Source::File, "a", 0..3),
            (2, Source::File, "a", 1..4),
            (2, other, "best", 3..4),
        ];
        assert_eq!(
            result(&[None, Some(1)], &logged),
            "best0@1 pre2@1 a0@1 a1@2 a2@2 a3@2 best3@2"
        );
    }
}

#[test]
fn what_an_abandoned_step_logged_after_its_first_point_is_dropped() {
    for source in [Source::Printed, Source::Client] {
        let logged = [
            (1, source, "loss", 0..4),
            (1, source, "best", 0..4),
            (2, source, "loss", 2..4),
            (2, source, "best", 3..4),
        ];
        assert_eq!(
            result(&[None, Some(1)], &logged),
            "loss0@1 loss1@1 best0@1 best1@1 loss2@2 loss3@2 best3@2"
        );
    }
}

#[test]
fn an_evaluation_before_the_first_abandoned_step_stays() {
    let source = Source::Printed;
    let logged = [
        (1, source, "eval", 0..3),
        (1, source, "loss", 0..4),
        (2, source, "loss", 2..3),
    ];
    assert_eq!(
        result(&[None, Some(1)], &logged),
        "eval0@1 eval1@1 eval2@1 loss0@1 loss1@1 loss2@2"
    );
}

/// Every way in which three attempts can follow each other, as the steps of each.
fn histories() -> Vec<Vec<std::ops::Range<i64>>> {
    let mut all = vec![Vec::new()];
    for _attempt in 0..3 {
        let longer = all.iter().flat_map(|past: &Vec<std::ops::Range<i64>>| {
            let firsts = 0..=past.last().map_or(0, |steps| steps.end);
            let next = firsts.flat_map(|first| (1..5).map(move |count| first..first + count));
            next.map(|steps| [past.clone(), vec![steps]].concat())
        });
        all = longer.collect();
    }
    all
}

#[test]
fn no_point_of_an_abandoned_step_counts_after_any_three_attempts() {
    for (history, has_best) in histories()
        .iter()
        .flat_map(|one| (0..8).map(move |bits| (one, bits)))
    {
        let (mut logged, mut expected) = (Vec::new(), Vec::<(i64, String)>::new());
        for (attempt, steps) in (1..).zip(history) {
            expected.retain(|(step, _)| *step < steps.start);
            let count = 1 + usize::from(has_best >> (attempt - 1) & 1 == 1);
            for name in ["loss", "best"].into_iter().take(count) {
                logged.push((attempt, Source::Printed, name, steps.clone()));
                expected.extend(
                    steps
                        .clone()
                        .map(|step| (step, format!("{name}{step}@{attempt}"))),
                );
            }
        }
        let expected = Vec::from_iter(expected.into_iter().map(|(_, point)| point));
        assert_eq!(
            result(&[None; 3], &logged),
            expected.join(" "),
            "{logged:?}"
        );
    }
}

#[test]
fn abandoned_work_and_earlier_stages_are_told_apart_between_a_client_and_the_console() {
    for (main, other) in [
        (Source::Printed, Source::Client),
        (Source::Client, Source::Printed),
    ] {
        let logged = [
            (1, other, "pre", 3..4),
            (1, main, "a", 0..4),
            (1, other, "best", 3..4),
            (2, main, "a", 2..3),
        ];
        assert_eq!(result(&[None, Some(1)], &logged), "pre3@1 a0@1 a1@1 a2@2");
    }
}
