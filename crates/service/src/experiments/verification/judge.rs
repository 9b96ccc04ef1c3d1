//! Whether two runs came to the same. Pure.

use std::collections::{BTreeMap, BTreeSet};

use ::records::Point;
use api::{Difference, Tolerances, VerifiedMetric, VerifiedOutput};

/// Rank and name of a metric, or rank and path of an output.
pub(crate) type Key = (u32, String);
/// Step and value of each point, in order.
pub(crate) type Points = Vec<(i64, f64)>;

/// The same bits.
pub(crate) const IDENTICAL: &str = "identical";
/// Numbers that are near enough.
pub(crate) const WITHIN: &str = "within-tolerance";
/// Something that is not.
pub(crate) const DIFFERENT: &str = "different";
/// Not judged.
pub(crate) const IGNORED: &str = "ignored";
/// It differs or was not kept, and does not decide the verdict.
pub(crate) const LEFT_OUT: &str = "left-out";
/// Neither metrics nor outputs.
pub(crate) const NOTHING: &str = "nothing-to-compare";
/// A printed answer that is no metric may differ whatever the verdict is.
const CONSOLE: &str = "(the console counts only by its metrics)";

/// These end the name of points that another source of the same metric hides.
pub(crate) const PRINTED: &str = " (printed)";
pub(crate) const IN_FILE: &str = " (TensorBoard)";

/// The tolerances that are asked for, read.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Limits {
    pub(crate) every: f64,
    pub(crate) metrics: Vec<(String, f64)>,
    pub(crate) ignored: Vec<String>,
}

impl Limits {
    fn of(&self, name: &str) -> f64 {
        let own = self.metrics.iter().rev().find(|(known, _)| known == name);
        own.map_or(self.every, |(_, limit)| *limit)
    }

    fn ignores(&self, name: &str) -> bool {
        (self.ignored.iter()).any(|pattern| Tolerances::covers(pattern, name))
    }

    pub(crate) fn view(&self) -> Tolerances {
        let pair = |(name, limit): &(String, f64)| (name.clone(), limit.to_string());
        Tolerances {
            every: self.every.to_string(),
            metrics: self.metrics.iter().map(pair).collect(),
            ignored: self.ignored.clone(),
        }
    }
}

/// All metrics of both.
pub(crate) fn metrics(
    original: &BTreeMap<Key, Points>,
    repeat: &BTreeMap<Key, Points>,
    limits: &Limits,
) -> Vec<VerifiedMetric> {
    let none = Points::new();
    let keys: BTreeSet<&Key> = original.keys().chain(repeat.keys()).collect();
    let judged = keys.into_iter().map(|key| {
        let points = |of: &BTreeMap<Key, Points>| of.get(key).cloned();
        let (first, second) = (points(original), points(repeat));
        let first = first.unwrap_or_else(|| none.clone());
        let second = second.unwrap_or_else(|| none.clone());
        metric(key, &first, &second, limits)
    });
    judged.collect()
}

/// The hidden points of both. Older releases did not record sources, so one that only one run has decides nothing.
pub(crate) fn hidden_metrics(
    original: &BTreeMap<Key, Points>,
    repeat: &BTreeMap<Key, Points>,
    limits: &Limits,
) -> Vec<VerifiedMetric> {
    let mut all = metrics(original, repeat, limits);
    for metric in all
        .iter_mut()
        .filter(|metric| metric.original_points.min(metric.repeat_points) == 0)
    {
        LEFT_OUT.clone_into(&mut metric.verdict);
    }
    all
}

/// The order in which every reader shows them.
pub(crate) fn in_step_order(mut points: Vec<Point>) -> Points {
    points.sort_by(Point::cmp_by_step);
    points
        .iter()
        .map(|point| (point.step, point.value))
        .collect()
}

fn without_source(name: &str) -> &str {
    name.strip_suffix(PRINTED)
        .or(name.strip_suffix(IN_FILE))
        .unwrap_or(name)
}

fn sorted(points: &Points) -> Vec<(i64, u64)> {
    let mut all = Vec::from_iter(points.iter().map(|(step, value)| (*step, value.to_bits())));
    all.sort_unstable();
    all
}

fn note_lengths(seen: &mut VerifiedMetric, first: &Points, second: &Points) {
    let at = first.len().min(second.len());
    let longer = if first.len() > at { first } else { second };
    seen.first_different_step = seen.first_different_step.or(Some(longer[at].0));
    seen.note = match (first.len(), second.len()) {
        (_, 0) => "the repetition did not report it".to_owned(),
        (0, _) => "the original did not report it".to_owned(),
        (a, b) => format!("{a} points, then {b}"),
    };
}

fn metric((rank, name): &Key, first: &Points, second: &Points, limits: &Limits) -> VerifiedMetric {
    let last = |points: &Points| points.last().map_or(String::new(), |(_, v)| v.to_string());
    let mut seen = VerifiedMetric {
        rank: *rank,
        name: name.clone(),
        original_points: first.len() as u64,
        repeat_points: second.len() as u64,
        original_last: last(first),
        repeat_last: last(second),
        ..VerifiedMetric::default()
    };
    let name = without_source(name);
    if limits.ignores(name) || limits.ignores(&seen.name) {
        IGNORED.clone_into(&mut seen.verdict);
        return seen;
    }
    let (mut greatest, mut verdict) = (0.0_f64, IDENTICAL);
    for (&(step, a), &(other_step, b)) in first.iter().zip(second) {
        if step != other_step {
            seen.first_different_step = seen.first_different_step.or(Some(step));
            seen.note =
                format!("where the original has step {step} the repetition has {other_step}");
            verdict = DIFFERENT;
            break;
        }
        if a.to_bits() == b.to_bits() || (a.is_nan() && b.is_nan()) {
            continue;
        }
        seen.first_different_step = seen.first_different_step.or(Some(step));
        let distance = (a - b).abs();
        let limit = limits.of(name);
        // What is no number, or has no end, is near nothing.
        let is_near = distance.is_finite() && limit > 0.0 && distance <= limit + limit * a.abs();
        verdict = if is_near && verdict != DIFFERENT {
            WITHIN
        } else {
            DIFFERENT
        };
        if distance.is_nan() || distance > greatest || seen.greatest_at_step.is_none() {
            greatest = if distance.is_nan() {
                greatest
            } else {
                distance
            };
            seen.greatest_at_step = Some(step);
            seen.greatest_difference = distance.to_string();
        }
        if distance.is_nan() {
            seen.note = format!("one of them is no number at step {step}");
            verdict = DIFFERENT;
            break;
        }
    }
    if seen.note.is_empty() && first.len() != second.len() {
        verdict = DIFFERENT;
        note_lengths(&mut seen, first, second);
    }
    if verdict == DIFFERENT && sorted(first) == sorted(second) {
        "the same values, but in another order within a step".clone_into(&mut seen.note);
    }
    let has_own_tolerance = limits.metrics.iter().any(|(known, _)| known == name);
    if verdict == DIFFERENT && is_timing(name) && !has_own_tolerance {
        verdict = LEFT_OUT;
        "it measures time or the machine".clone_into(&mut seen.note);
    }
    verdict.clone_into(&mut seen.verdict);
    seen
}

/// Whether a metric's name says that it measures a duration, a speed or the machine.
pub(crate) fn is_timing(name: &str) -> bool {
    const LAST_WORDS: &str = "time runtime walltime wallclock clock duration elapsed took latency throughput second seconds sec secs ms fps sps wall dt eta";
    const GROUPS: [&str; 7] = [
        "time/",
        "timing/",
        "system/",
        ":monitor:",
        "perf/",
        "sec/",
        "ms/",
    ];
    let name = name
        .strip_prefix("run ")
        .and_then(|rest| rest.split_once('/'))
        .map_or(name, |(_, name)| name);
    let (lower, words) = (name.to_lowercase(), words_of(name));
    // A unit or a statistic may follow, as in `time_s` and `batch_time_avg`.
    let is_suffix = |word: &&String| {
        ["s", "h", "min", "max", "avg", "mean", "std", "total"].contains(&word.as_str())
    };
    let mut ending = words.iter().rev().filter(|word| !is_suffix(word));
    let is_duration = ending.next().is_some_and(|last| {
        LAST_WORDS.split(' ').any(|word| word == last)
            && (!["time", "duration"].contains(&last.as_str())
                || ending.next().is_none_or(|word| is_computation(word)))
    });
    let is_duration = is_duration
        || words
            .iter()
            .any(|word| word == "latency" || word == "throughput");
    let is_unit =
        |word: &String| ["s", "sec", "secs", "second", "seconds", "ms"].contains(&word.as_str());
    let is_rate = words
        .windows(2)
        .any(|pair| pair.contains(&"per".to_owned()) && pair.iter().any(is_unit));
    is_duration
        || is_rate
        || lower.ends_with("/s")
        || GROUPS.iter().any(|group| lower.starts_with(group))
}

/// Whether a word before `time` names work of the program. Others may name a result, as in `survival_time`.
fn is_computation(word: &str) -> bool {
    const STEMS: &str = "train val test eval dev epoch step batch iter episode round fold trial job run exec fit score scoring infer predict \
        data load read write save io comput calc process preprocess forward backward fwd bwd optim updat sampl generat decod encod compil build \
        setup init start end finish creat complet wall clock elapsed cpu gpu cuda sys user real rel cum unix date local current per loop model solve search";
    let is_stem = |stem: &str| word.starts_with(stem);
    word.starts_with(|letter: char| letter.is_ascii_digit())
        || STEMS.split_ascii_whitespace().any(is_stem)
}

/// The words of a name such as `val/epochTime`, in lower case.
pub(crate) fn words_of(name: &str) -> Vec<String> {
    let (mut spaced, mut previous) = (String::new(), ' ');
    for letter in name.chars() {
        if letter.is_uppercase() && previous.is_lowercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphanumeric() {
            letter
        } else {
            ' '
        });
        previous = letter;
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// All outputs of both; each says what is there: a hash, or where a link leads.
pub(crate) fn outputs(
    original: &BTreeMap<Key, String>,
    repeat: &BTreeMap<Key, String>,
    limits: &Limits,
) -> Vec<VerifiedOutput> {
    let keys: BTreeSet<&Key> = original.keys().chain(repeat.keys()).collect();
    let judged = keys.into_iter().map(|key| {
        let what = |of: &BTreeMap<Key, String>| of.get(key).cloned().unwrap_or_default();
        let (first, second) = (what(original), what(repeat));
        let verdict = match first == second {
            _ if limits.ignores(&key.1) => IGNORED,
            true => IDENTICAL,
            false => DIFFERENT,
        };
        VerifiedOutput {
            rank: key.0,
            path: key.1.clone(),
            verdict: verdict.to_owned(),
            original: first,
            repeat: second,
        }
    });
    judged.collect()
}

/// The verdict over all, and a sentence that says it and names what it does not cover.
pub(crate) fn verdict(
    end: Option<&Difference>,
    metrics: &[VerifiedMetric],
    outputs: &[VerifiedOutput],
) -> (&'static str, String) {
    /// The report lists the others.
    const NAMED: usize = 10;
    let (verdict, mut sentence) = verdict_of_compared(end, metrics, outputs);
    let all = metrics.iter().map(|metric| (&metric.verdict, &metric.name));
    let all = all.chain(outputs.iter().map(|output| (&output.verdict, &output.path)));
    let left_out = all.filter(|(verdict, _)| *verdict == LEFT_OUT || *verdict == IGNORED);
    let mut names: Vec<String> = left_out.map(|(_, name)| name.clone()).collect();
    if names.len() > NAMED {
        let more = names.split_off(NAMED).len();
        names.push(format!("and {more} more"));
    }
    if !names.is_empty() {
        sentence.push_str(&format!(
            "; left out, and not shown to be the same: {}",
            names.join(", ")
        ));
    }
    (verdict, sentence)
}

fn verdict_of_compared(
    end: Option<&Difference>,
    metrics: &[VerifiedMetric],
    outputs: &[VerifiedOutput],
) -> (&'static str, String) {
    let verdicts = || {
        let metrics = metrics.iter().map(|metric| metric.verdict.as_str());
        metrics.chain(outputs.iter().map(|output| output.verdict.as_str()))
    };
    let count = |wanted: &str| verdicts().filter(|verdict| *verdict == wanted).count();
    let judged = verdicts().count() - count(IGNORED) - count(LEFT_OUT);
    if let Some(end) = end {
        let sentence = format!("it ended otherwise: {}, then {}", end.original, end.repeat);
        return (DIFFERENT, sentence);
    }
    if count(DIFFERENT) > 0 {
        let names = metrics
            .iter()
            .map(|one| (&one.verdict, &one.name, one.rank));
        let mut names = names.chain(
            outputs
                .iter()
                .map(|one| (&one.verdict, &one.path, one.rank)),
        );
        let first = match names.find(|(verdict, ..)| *verdict == DIFFERENT) {
            Some((_, name, rank)) if rank > 0 => format!("{name} (rank {rank})"),
            found => found.map(|(_, name, _)| name.clone()).unwrap_or_default(),
        };
        let sentence = match count(DIFFERENT) - 1 {
            0 => format!("{first} is different"),
            more => format!("{first} is different, and so are {more} more of {judged}"),
        };
        return (DIFFERENT, sentence);
    }
    if judged == 0 {
        let sentence = "both ended in the same way, but there are no metrics and no outputs to compare: print `metric: name=value` lines, or keep files with --output";
        return (NOTHING, sentence.to_owned());
    }
    match count(WITHIN) {
        0 => (
            IDENTICAL,
            format!("all {judged} metrics and outputs are the same, bit by bit {CONSOLE}"),
        ),
        within => (
            WITHIN,
            format!(
                "{within} of {judged} metrics and outputs are within tolerance, the others the same bit by bit {CONSOLE}"
            ),
        ),
    }
}

#[cfg(test)]
mod tests;
