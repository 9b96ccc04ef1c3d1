//! Decides which points make up each metric. `docs/guide/metrics.md` states these rules for users.

use std::cmp::{Reverse, min_by_key};
use std::collections::BTreeMap;

use types::Source;

use crate::media::WITHOUT_STEPS;
use crate::survey::Extent;
use crate::{Bucket, Point, Stream, Survey, Timeline};

/// For each metric, the streams that count, each with the steps that later attempts replace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan(BTreeMap<String, Vec<(Stream, Replaced)>>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Replaced {
    /// This step and all after it.
    from: Option<i64>,
    /// An earlier step that a later attempt evaluates again, at its start or end.
    evaluated: Option<i64>,
}

/// Whether `later` logs only step 0, or the first step of `earlier` again and then skips ahead, as an evaluation does.
fn has_baseline(earlier: &Extent, later: &Extent) -> bool {
    let first = earlier.all.first.step;
    let [usual, gap] =
        [earlier, later].map(|extent| Some(extent.second_step?.saturating_sub(first)));
    later.all.first.step <= first
        && usual.is_some_and(|usual| {
            gap.map_or(later.all.first.step == 0, |gap| {
                gap > usual.saturating_mul(2)
            })
        })
}

/// The step at which `later` takes up the curve of `earlier`, if it does.
fn start_of(earlier: &Extent, later: &Extent) -> Option<i64> {
    if has_baseline(earlier, later) {
        later.second_step
    } else if later.ends_by_going_back() {
        Some(later.opening.step)
    } else {
        Some(later.all.first.step)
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
            _ => of_job.contains(&stream.attempt),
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
            let kept_up_to = |stream| survey.kept_up_to(name, stream, &counts);
            let mut streams: Vec<_> = streams
                .iter()
                .filter(|(stream, _)| counts(*stream) || kept_up_to(*stream).is_some())
                .collect();
            let highest = streams
                .iter()
                .map(|(stream, _)| stream.source.precedence())
                .max()?;
            streams.retain(|(stream, _)| stream.source.precedence() == highest);

            let cut = |(own, points): &(Stream, Extent)| {
                // Without steps, nothing shows which points were repeated.
                let repeats = |(other, one): &&(Stream, Extent)| {
                    other.attempt >= own.attempt
                        && one.has_one_repeated_step()
                        && one.all.first.step == points.all.first.step
                };
                let has_no_steps = own.source == Source::Client
                    && points.second_step.is_none()
                    && streams.iter().any(repeats);
                let later = streams.iter().filter(|(other, _)| {
                    own.attempt > 0 && other.attempt > own.attempt && !has_no_steps
                });
                let reach = reach_of(streams.iter().copied(), own.attempt);
                let abandoned = match kept_up_to(*own) {
                    Some(last_step) => last_step.checked_add(1),
                    None => resumes_for(&resumes, *own)
                        .filter_map(|resume| resume.abandoned_from(&points.all, reach))
                        .min(),
                };
                let starts = later
                    .clone()
                    .filter_map(|(_, later)| start_of(points, later));
                let from = starts.chain(abandoned).min();
                let (first, last) = (points.all.first.step, points.all.last.step);
                let replaced = Replaced {
                    from: from.filter(|from| *from <= last),
                    evaluated: later.clone().rev().find_map(|(_, later)| {
                        let step = later.all.first.step;
                        let is_evaluation =
                            has_baseline(points, later) || later.ends_by_going_back();
                        (is_evaluation && (first..=last).contains(&step)).then_some(step)
                    }),
                };
                from.is_none_or(|from| from > first)
                    .then_some((*own, replaced))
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
        streams.any(|(kept, cut)| {
            *kept == stream
                && cut.evaluated != Some(step)
                && cut.from.is_none_or(|from| step < from)
        })
    }

    /// Whether it leaves out points of a stream, other than for a source of higher precedence that its attempt already had.
    pub(crate) fn replaces(&self, name: &str, stream: Stream) -> bool {
        let mut kept = self.0.get(name).into_iter().flatten();
        !kept.any(|(other, cut)| {
            other.source.precedence() > stream.source.precedence()
                && other.attempt <= stream.attempt
                || *other == stream && *cut == Replaced::default()
        })
    }

    /// Whether it keeps only a part of some stream.
    #[must_use]
    pub fn has_cuts(&self) -> bool {
        self.0
            .values()
            .flatten()
            .any(|(_, cut)| *cut != Replaced::default())
    }

    /// Whether the run has this metric.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The metrics whose points all come from attempts before `attempt`.
    pub fn inherited(&self, attempt: u32) -> impl Iterator<Item = &str> {
        let is_earlier =
            move |(stream, _): &(Stream, Replaced)| (1..attempt).contains(&stream.attempt);
        let all = self.0.iter();
        all.filter(move |(_, streams)| streams.iter().all(is_earlier))
            .map(|(name, _)| name.as_str())
    }

    /// The run's metrics.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Whether the run has no metrics.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A metric of an attempt, and the step at which a later attempt took it up.
#[derive(Clone, Copy)]
struct Resume {
    curve: Bucket,
    step: i64,
    /// The lowest such step among the metrics that end where this one does.
    earliest: i64,
    /// The highest step of the metric, in that attempt or a later one.
    reach: i64,
}

/// The highest step from an attempt on.
fn reach_of<'a>(streams: impl Iterator<Item = &'a (Stream, Extent)>, attempt: u32) -> i64 {
    let later = streams.filter(|(stream, _)| stream.attempt >= attempt);
    let steps = later.map(|(_, points)| points.all.last.step);
    steps.max().unwrap_or(i64::MIN)
}

impl Resume {
    /// The step from which another metric of that attempt belongs to abandoned work. A metric that counts in larger units, such as
    /// epochs, loses only abandoned points that way. One whose steps run ahead counts in smaller units, and is left alone.
    fn abandoned_from(&self, other: &Bucket, reach: i64) -> Option<i64> {
        let (first, last) = (self.curve.first.step, self.curve.last.step);
        let intervals = i64::try_from(self.curve.count - 1).unwrap_or(i64::MAX);
        let interval = last.saturating_sub(first) / intervals.max(1);
        // A crash loses buffered points, so the curve may have got further than it shows. Later attempts then tell the unit.
        let is_comparable = other.last.step <= last.saturating_add(interval)
            || reach <= self.reach.saturating_add(interval);
        // A buffered file's points have the time at which they were read, so the order alone does not show a stage.
        let goes_on = reach > other.last.step;
        // Only their times order the points of a client and of a supervisor.
        let is_same_kind = other.last.sequence.is_some() == self.curve.first.sequence.is_some();
        let order = |point: Point| (point.sequence.filter(|_| is_same_kind), point.at);
        // Times are milliseconds, so a stage may end in the one in which the next begins.
        let (end, start) = (order(other.last), order(self.curve.first));
        let is_of_earlier_stage =
            !goes_on && (end < start || end == start && start < order(self.curve.last));
        // What was measured at the step itself may precede the checkpoint, unless the job logs it after the curve's point.
        let (own, theirs) = (self.curve.first, other.first);
        let follows = theirs.step == own.step
            && (theirs.is_from_file, theirs.sequence.is_some())
                == (own.is_from_file, own.sequence.is_some())
            && theirs.order() >= own.order();
        let from = self.earliest.saturating_add(1);
        let from = if follows { from.min(self.step) } else { from };
        (is_comparable && !is_of_earlier_stage).then_some(from)
    }
}

fn with_steps(survey: &Survey) -> impl Iterator<Item = &Vec<(Stream, Extent)>> {
    let all = survey.metrics.iter();
    all.filter(|(name, _)| !name.starts_with(WITHOUT_STEPS))
        .map(|(_, streams)| streams)
}

/// For an attempt and whether the points are those of clients: of the metrics that end at each step, the one with the most points,
/// and of those the one that was logged first.
type Resumes = BTreeMap<(u32, bool), BTreeMap<i64, Resume>>;

/// The times of clients and of files compare poorly, so a curve of the other kind counts only if it has more points.
fn resumes_for(resumes: &Resumes, stream: Stream) -> impl Iterator<Item = &Resume> {
    let is_client = stream.source == Source::Client;
    let of = move |is_client| {
        let found = resumes.get(&(stream.attempt, is_client));
        found.into_iter().flat_map(BTreeMap::values)
    };
    let most = of(is_client).map(|resume| resume.curve.count).max();
    of(is_client).chain(of(!is_client).filter(move |resume| Some(resume.curve.count) > most))
}

fn resumes(survey: &Survey, counts: impl Fn(Stream) -> bool) -> Resumes {
    let mut found = Resumes::new();
    for streams in with_steps(survey) {
        let counted = streams
            .iter()
            .filter(|(stream, _)| stream.attempt > 0 && counts(*stream));
        for (own, points) in counted.clone() {
            let later = counted
                .clone()
                .filter(|(other, _)| other.attempt > own.attempt && other.source == own.source);
            // A curve that starts over, in this attempt or the next, may do so for each stage of the job.
            let step = later.filter_map(|(_, later)| start_of(points, later)).min();
            let so_far = (counted.clone())
                .filter(|(other, _)| other.attempt <= own.attempt && other.source == own.source);
            let origin = so_far.map(|(_, points)| points.all.first.step).min();
            let Some(step) = step.filter(|step| Some(*step) > origin && !points.repeats_start)
            else {
                continue;
            };
            let key = (own.attempt, own.source == Source::Client);
            let (curve, known) = (points.all, found.entry(key).or_default());
            let of_source = counted
                .clone()
                .filter(|(other, _)| other.source == own.source);
            let reach = reach_of(of_source, own.attempt);
            let new = Resume {
                curve,
                step,
                earliest: step,
                reach,
            };
            let known = known.entry(curve.last.step).or_insert(new);
            let earliest = known.earliest.min(step);
            let rank = |one: &Resume| (Reverse(one.curve.count), one.curve.first.order(), one.step);
            *known = Resume {
                earliest,
                ..min_by_key(*known, new, rank)
            };
        }
    }
    found
}

/// The last attempt and those that it continues, for the points of clients or for the others.
fn lineage(survey: &Survey, timeline: &Timeline, is_client: bool) -> Vec<u32> {
    let of = |streams: &[(Stream, Extent)], attempts: &[u32]| {
        let own = streams.iter().filter(|(stream, _)| {
            (stream.source == Source::Client) == is_client && attempts.contains(&stream.attempt)
        });
        own.map(|(_, points)| *points)
            .min_by_key(|points| points.all.first.step)
    };
    let mut lineages = BTreeMap::<u32, Vec<u32>>::new();
    let mut with_points = Vec::new();
    // The points of `with_points` were measured with other parameters than the run has now.
    let mut is_outdated = false;
    for span in &timeline.0 {
        let number = span.token.attempt;
        let has_points = (survey.metrics.values()).any(|streams| of(streams, &[number]).is_some());
        // A job that keeps its checkpoints itself shows only by its steps that it resumed.
        // The metric with the most points decides, because one such as `best` may first appear at any step.
        let shared = with_steps(survey).filter_map(|streams| {
            let (own, earlier) = of(streams, &[number]).zip(of(streams, &with_points))?;
            let counts = streams
                .iter()
                .filter(|(stream, _)| with_points.contains(&stream.attempt));
            Some((
                counts.map(|(_, points)| points.all.count).sum::<u64>(),
                start_of(&earlier, &own).is_none_or(|step| step <= earlier.all.first.step),
            ))
        });
        let starts_later = shared
            .max()
            .is_some_and(|(_, repeats_start)| !repeats_start);
        is_outdated = !has_points && (is_outdated || span.changes_parameters);
        let mut lineage = match span.restored_from.and_then(|from| lineages.get(&from)) {
            // An attempt that logs to other runs leaves this one as it is.
            _ if is_client && !has_points && (!is_outdated || span.restored_from.is_some()) => {
                with_points.clone()
            }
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
mod tests;
