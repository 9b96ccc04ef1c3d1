//! Decides which points make up each metric. `docs/guide/metrics.md` states these rules for users.

use std::collections::BTreeMap;

use types::Source;

use crate::{Bucket, Stream, Survey, Timeline};

/// For each metric, the streams that count, each with the step from which a later attempt replaces it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan(BTreeMap<String, Vec<(Stream, Option<i64>)>>);

/// Of the sources that have points of a metric, only those with the highest precedence count.
const fn precedence(source: Source) -> u8 {
    match source {
        Source::File => 0,
        Source::Printed | Source::Api => 1,
        Source::Client => 2,
    }
}

impl Plan {
    /// The result of the run: its last attempt, what that continues, and what was logged from outside.
    #[must_use]
    pub fn result(survey: &Survey, timeline: &Timeline) -> Self {
        Self::of_lineage(survey, timeline, true)
    }

    fn of_lineage(survey: &Survey, timeline: &Timeline, with_outside: bool) -> Self {
        let [of_job, of_clients] =
            [false, true].map(|is_client| lineage(survey, timeline, is_client));
        Self::of(survey, |stream| match stream.source {
            Source::Client => {
                with_outside && stream.attempt == 0 || of_clients.contains(&stream.attempt)
            }
            Source::Printed | Source::Api | Source::File => of_job.contains(&stream.attempt),
        })
    }

    /// The same without what was logged from outside the attempts.
    #[must_use]
    pub fn result_of_job(survey: &Survey, timeline: &Timeline) -> Self {
        Self::of_lineage(survey, timeline, false)
    }

    /// The result as it would be without clients: their points hide printed ones of the same name.
    #[must_use]
    pub fn result_without_clients(survey: &Survey, timeline: &Timeline) -> Self {
        let of_job = lineage(survey, timeline, false);
        Self::of(survey, |stream| {
            stream.source != Source::Client && of_job.contains(&stream.attempt)
        })
    }

    /// Where a metric comes from.
    #[must_use]
    pub fn source(&self, name: &str) -> Option<Source> {
        Some(self.0.get(name)?.first()?.0.source)
    }

    /// What one attempt recorded.
    #[must_use]
    pub fn attempt(survey: &Survey, number: u32) -> Self {
        Self::of(survey, |stream| stream.attempt == number)
    }

    fn of(survey: &Survey, counts: impl Fn(Stream) -> bool) -> Self {
        let resumes = resumes(survey, &counts);
        let metrics = survey.metrics.iter().filter_map(|(name, streams)| {
            let mut streams: Vec<_> = streams
                .iter()
                .filter(|(stream, _)| counts(*stream))
                .collect();
            let highest = streams
                .iter()
                .map(|(stream, _)| precedence(stream.source))
                .max()?;
            streams.retain(|(stream, _)| precedence(stream.source) == highest);

            let cut = |(own, points): &(Stream, Bucket)| {
                let later = streams
                    .iter()
                    .filter(|(other, _)| own.attempt > 0 && other.attempt > own.attempt);
                let abandoned = resumes
                    .get(&(own.attempt, own.source == Source::Client))
                    .and_then(|resume| resume.abandoned_from(points));
                let cut = later
                    .map(|(_, points)| points.first.step)
                    .chain(abandoned)
                    .min();
                let is_replaced = cut.is_some_and(|cut| cut <= points.first.step);
                (!is_replaced).then_some((*own, cut.filter(|cut| *cut <= points.last.step)))
            };
            let kept: Vec<_> = streams.iter().filter_map(|stream| cut(stream)).collect();
            (!kept.is_empty()).then(|| (name.clone(), kept))
        });
        Self(metrics.collect())
    }

    /// Whether a point counts.
    #[must_use]
    pub fn keeps(&self, name: &str, stream: Stream, step: i64) -> bool {
        let mut streams = self.0.get(name).into_iter().flatten();
        streams.any(|(kept, cut)| *kept == stream && cut.is_none_or(|cut| step < cut))
    }

    /// Whether it keeps only a part of some stream.
    #[must_use]
    pub fn has_cuts(&self) -> bool {
        self.0.values().flatten().any(|(_, cut)| cut.is_some())
    }

    /// Whether the run has this metric.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Whether the run has no metrics.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// An attempt's metric with the most points, and the step at which a later attempt took it up.
struct Resume {
    densest: Bucket,
    step: i64,
}

impl Resume {
    /// The step from which another metric of that attempt belongs to abandoned work. A metric that counts in larger units, such as
    /// epochs, loses only abandoned points that way. One whose steps run ahead counts in smaller units, and is left alone.
    fn abandoned_from(&self, other: &Bucket) -> Option<i64> {
        let (first, last) = (self.densest.first.step, self.densest.last.step);
        let intervals = i64::try_from(self.densest.count - 1).unwrap_or(i64::MAX);
        let interval = last.saturating_sub(first).checked_div(intervals)?;
        let is_comparable = other.last.step <= last.saturating_add(interval);
        // What was measured at the step itself may precede the checkpoint.
        (is_comparable && self.step > first).then(|| self.step.saturating_add(1))
    }
}

/// By attempt, and by whether the points are those of clients.
fn resumes(survey: &Survey, counts: impl Fn(Stream) -> bool) -> BTreeMap<(u32, bool), Resume> {
    let mut found = BTreeMap::<_, Resume>::new();
    for streams in survey.metrics.values() {
        let counted = streams
            .iter()
            .filter(|(stream, _)| stream.attempt > 0 && counts(*stream));
        for (own, points) in counted.clone() {
            let later = counted
                .clone()
                .filter(|(other, _)| other.attempt > own.attempt && other.source == own.source);
            let Some(step) = later.map(|(_, points)| points.first.step).min() else {
                continue;
            };
            let key = (own.attempt, own.source == Source::Client);
            if found
                .get(&key)
                .is_none_or(|known| known.densest.count < points.count)
            {
                found.insert(
                    key,
                    Resume {
                        densest: *points,
                        step,
                    },
                );
            }
        }
    }
    found
}

/// The last attempt and those that it continues, for the points of clients or for the others.
fn lineage(survey: &Survey, timeline: &Timeline, is_client: bool) -> Vec<u32> {
    let first_step = |streams: &[(Stream, Bucket)], attempts: &[u32]| {
        let own = streams.iter().filter(|(stream, _)| {
            (stream.source == Source::Client) == is_client && attempts.contains(&stream.attempt)
        });
        own.map(|(_, points)| points.first.step).min()
    };
    let mut lineages = BTreeMap::<u32, Vec<u32>>::new();
    let mut with_points = Vec::new();
    for span in &timeline.0 {
        let number = span.token.attempt;
        let has_points =
            (survey.metrics.values()).any(|streams| first_step(streams, &[number]).is_some());
        // A job that keeps its checkpoints itself shows only by its steps that it resumed.
        // The metric with the most points decides, because one such as `best` may first appear at any step.
        let shared = survey.metrics.values().filter_map(|streams| {
            let (own, earlier) =
                first_step(streams, &[number]).zip(first_step(streams, &with_points))?;
            let counts = streams
                .iter()
                .filter(|(stream, _)| with_points.contains(&stream.attempt));
            Some((
                counts.map(|(_, points)| points.count).sum::<u64>(),
                own <= earlier,
            ))
        });
        let starts_later = shared
            .max()
            .is_some_and(|(_, repeats_start)| !repeats_start);
        let mut lineage = match span.restored_from.and_then(|from| lineages.get(&from)) {
            // An attempt that logs to other runs leaves this one as it is.
            _ if is_client && !has_points => with_points.clone(),
            Some(restored) => restored.clone(),
            None if starts_later => with_points.clone(),
            None => Vec::new(),
        };
        lineage.push(number);
        if has_points {
            with_points.clone_from(&lineage);
        }
        lineages.insert(number, lineage);
    }
    lineages.into_values().next_back().unwrap_or_default()
}

#[cfg(test)]
mod tests {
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
        for (name, stream, step) in points() {
            survey.add(
                name,
                stream,
                Point {
                    step,
                    at: 0,
                    value: 0.0,
                    sequence: None,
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
            assert_eq!(after(Some(1), 0..1), "b0@1 a0@2");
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
}
