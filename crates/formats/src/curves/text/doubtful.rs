//! Notices a number beside the epoch that gives the step, and never changes within an epoch. It may count models or correct samples.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::{COUNTER, compiled, is_noise};
use crate::curves::names::{is_among, is_evaluation, is_split, parts};
use crate::curves::steps::Position;
use crate::events::Scalar;

const MAX_CURVES: usize = 256;
/// Before the name of a counter, these words leave its meaning as it is.
const PLAIN_WORDS: &str = "global total current cur optimizer optim opt gradient grad update env at of in on for after the and end ended \
    finished completed done last final mini epoch";

/// As in `iteration [2/5], epoch 1`, which may be an outer loop.
static BEFORE_EPOCH: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)iter\w*[ :\[(]*\d+ */ *\d+[\])]?[ ,|\[-]+epoch"));
/// As in `worst batch 12`.
static QUALIFIED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b([a-z]+) (?:step|batch|iter|iteration|update)[ :=]+(\d+)"));

#[derive(Debug)]
struct Counter {
    last: Position,
    /// It has changed within an epoch, or starts at 0.
    counts_batches: bool,
    is_doubtful: bool,
}

#[derive(Debug, Default)]
pub(super) struct DoubtfulCounters {
    by_curve: BTreeMap<String, Counter>,
}

/// Whether a word before the step of a lower-case line may change its meaning.
fn is_qualified(line: &str, own: Position) -> bool {
    let is_step = |text: &str| own.step.is_some_and(|step| text.parse() == Ok(step));
    QUALIFIED.captures_iter(line).any(|found| {
        let (_, [word, value]) = found.extract();
        is_step(value) && !is_among(word, PLAIN_WORDS) && !is_split(word) && !is_noise(word)
    })
}

/// Whether a lower-case line with these counters calls its step a step or a batch. Without a total, `batch 16` may be a size.
fn is_plainly_named(line: &str, own: Position) -> bool {
    let counters = COUNTER.captures_iter(line);
    let plain = counters.filter(|found| &found["name"] != "batch" || own.total.is_some());
    !is_qualified(line, own) && plain.count() > usize::from(own.epoch.is_some())
}

fn is_of_evaluation(name: &str) -> bool {
    parts(name).any(is_evaluation)
}

impl DoubtfulCounters {
    /// Whether training has counters, and none of them has this total.
    fn differs_from_training(&self, total: Option<i64>) -> bool {
        let of_training = self
            .by_curve
            .iter()
            .filter(|(name, _)| !is_of_evaluation(name));
        let mut totals = of_training
            .map(|(_, counter)| counter.last.total)
            .peekable();
        totals.peek().is_some() && totals.all(|other| other != total)
    }

    /// `line` is simplified, has the counters `own`, and gave `point`. `epoch` is the current one.
    pub(super) fn see(&mut self, line: &str, own: Position, epoch: Option<i64>, point: &Scalar) {
        // A finished count is no part of the step, unless unfinished ones precede it.
        let is_step =
            own.step.is_some() && (own.total != own.step || self.by_curve.contains_key(&point.tag));
        if !is_step || epoch.is_none() || self.by_curve.len() == MAX_CURVES {
            return;
        }
        let now = Position { epoch, ..own };
        let is_own_count = is_of_evaluation(&point.tag) && self.differs_from_training(own.total);
        let counter = self.by_curve.entry(point.tag.clone()).or_insert(Counter {
            last: now,
            counts_batches: false,
            is_doubtful: false,
        });
        let last = std::mem::replace(&mut counter.last, now);
        counter.counts_batches |= last.epoch == epoch && last.step != now.step
            || now.step == Some(0) && !is_qualified(line, own) && !is_own_count;
        if last.epoch < epoch && !counter.counts_batches {
            counter.is_doubtful |= is_own_count
                || !is_plainly_named(line, own)
                || last.step == now.step && BEFORE_EPOCH.is_match(line);
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let mut curves = self.by_curve.iter();
        let (name, counter) = curves.find(|(_, one)| one.is_doubtful && !one.counts_batches)?;
        let total = counter.last.total.map(|total| format!("/{total}"));
        Some(format!(
            "{name} has one point in each epoch, but its steps come from a number such as {}{}; if that counts no batches of training, use --metric-pattern",
            counter.last.step?,
            total.unwrap_or_default()
        ))
    }
}
