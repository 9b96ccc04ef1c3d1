//! Results in lines that were written for people, such as `iter 40: loss 2.31`.
//!
//! Only a number that directly follows the name of a result counts. The other words of a line tell its kind, so that the
//! losses of a batch, an epoch and a test do not end up in one curve.

mod alone;
mod announcements;
mod bars;
mod best;
mod doubtful;
mod filter;
mod headings;
mod inherited;
mod letters;
mod mentions;
mod order;
mod placeholders;
mod position;
mod prefix;
mod simplify;
mod stated;
mod units;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

pub(super) use self::alone::is_lone_counter;
use self::filter::Part;
pub(super) use self::filter::{Filter, KERAS_BAR, MAX_COUNTED_LINE_BYTES, is_of_keras};
use self::headings::Headings;
pub(super) use self::letters::normalized;
use self::mentions::{Mention, Mentions};
use self::position::{COUNTER, Counters, take_counters};
pub(super) use self::simplify::numbers::plain_number;
use self::simplify::simplified;
pub(super) use self::simplify::{without_other_numbers, without_remarks};
use self::values::{Reported, values_in};
use super::boxes::{Boxes, Read};
use super::columns::{Columns, Row};
use super::names::{is_among, is_evaluation, is_split, may_have_result, parts, split_field};
use super::series::Curves;
use super::steps::{Phase, Position, Steps};
use super::trainings::Jumps;
use super::unread::Unread;
use crate::events::Scalar;

/// Words of log prefixes and units, which are no part of a name.
const NOISE: &str = "info debug warning warn root am pm utc db ms us sec secs seconds min it samples batches steps eta";
/// The words of dates. Directly before a result they are part of its name, as in `dec loss`.
const DATES: &str = "mon tue wed thu fri sat sun jan feb mar apr may jun jul aug sep oct nov dec";

pub(super) fn is_noise(word: &str) -> bool {
    is_among(word, NOISE) || is_among(word, DATES)
}

pub(super) fn compiled(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the tests compile every pattern")
}

/// Whether the counter of a line, which is replaced by `|`, is that of the best epoch rather than the current one.
fn calls_best(line: &str) -> bool {
    let mut before_counter = line.split('|').take(1).flat_map(parts);
    before_counter.any(|word| word == "best") && !line.contains("new best")
}

fn phase_of(words: &[String], values: &[(String, f64)]) -> Phase {
    let mut names = words.iter().chain(values.first().map(|(name, _)| name));
    match names.any(|name| parts(name).any(is_evaluation)) {
        true => Phase::Evaluation,
        false => Phase::Training,
    }
}

/// Reads the lines of one program.
#[derive(Debug, Default)]
pub(super) struct TextCurves {
    pub(super) steps: Steps,
    curves: Curves,
    pub(super) unread: Unread,
    pub(super) jumps: Jumps,
    /// The last epoch and step that were printed. They apply to lines that have none.
    epoch: Option<i64>,
    step: Option<i64>,
    /// It applies while there is neither of those.
    stated: stated::StatedStep,
    /// Whether lines without a counter take the step although there is an epoch. It is decided once, so that no curve has both.
    evaluates_by_steps: Option<bool>,
    lone: alone::LoneCounters,
    order: order::Order,
    /// The same by steps, for a program without epochs.
    step_order: order::Order,
    best: best::Best,
    doubtful: doubtful::DoubtfulCounters,
    units: units::Units,
    inherited: inherited::InheritedSplit,
    mentions: Mentions,
    is_resumed: bool,
    pub(super) filter: Filter,
    bars: bars::Bars,
    pub(super) headings: Headings,
    pub(super) columns: Columns,
    pub(super) boxes: Boxes,
    /// The previous line that named a result gave a point, so an indented one is no part of a list of settings.
    follows_result: bool,
    /// A warning about the first line that has one name twice.
    repeated_name: Option<String>,
}

impl TextCurves {
    pub(super) fn new(is_resumed: bool) -> Self {
        let steps = if is_resumed {
            Steps::resumed()
        } else {
            Steps::default()
        };
        Self {
            steps,
            is_resumed,
            ..Self::default()
        }
    }

    pub(super) fn continue_metrics(&mut self, earlier: BTreeSet<String>) {
        self.curves.earlier = earlier;
    }

    /// If earlier attempts `had_counters`, a line without one is an evaluation at the start. Only fractional epochs then count on.
    pub(super) fn count_from(&mut self, first_counts: BTreeMap<String, i64>, had_counters: bool) {
        self.curves.first_counts = first_counts;
        self.curves.had_counters = had_counters;
    }

    /// Whether a line has had an epoch or a step.
    pub(super) const fn has_counters(&self) -> bool {
        self.epoch.is_some() || self.step.is_some() || self.stated.step.is_some()
    }

    pub(super) fn see_stated_step(&mut self, step: Option<i64>) {
        if step.is_some() {
            self.release_bars();
        }
        if self.epoch.or(self.step).is_none() && step.is_some() {
            self.stated.step = step;
            self.order.see(step, &[]);
        } else if self.epoch.is_none() && self.step.is_some() {
            self.stated.is_same_counter |= step == self.step;
            self.step = self.step.max(step.filter(|_| self.stated.is_same_counter));
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.curves.is_full
    }

    /// Warnings about curves that are out of order, were split, or have no steps.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.curves
            .warnings()
            .chain(self.steps.trailing_warning(self.epoch))
            .chain(self.bars.warning(self.epoch))
            .chain(self.bars.unfinished_warning())
            .chain(self.order.warning())
            .chain(self.order.periodic_warning())
            .chain(self.order.lag_warning())
            .chain((self.step_order.periodic_warning()).filter(|_| self.epoch.is_none()))
            .chain(self.unread.remarks.warning())
            .chain(self.jumps.warning.clone())
            .chain(self.best.warning())
            .chain(self.doubtful.warning())
            .chain(self.lone.warning.clone())
            .chain(self.mentions.warning.clone())
            .chain(self.repeated_name.clone())
            .chain(self.units.warnings())
            .chain(self.inherited.warnings())
    }

    pub(super) fn read(&mut self, line: &str) -> Vec<Scalar> {
        let mut scalars = self.read_any(line);
        if scalars.is_empty() {
            self.see_loaded_model(line);
        }
        scalars.splice(..0, self.bars.released.drain(..));
        scalars
    }

    fn read_any(&mut self, line: &str) -> Vec<Scalar> {
        let strays = self.boxes.take_strays(line);
        self.unread.see_fields(&strays);
        let of_box = (!self.columns.claims(line)).then(|| self.boxes.read(line));
        match of_box.unwrap_or(Read::Other) {
            Read::Other => match self.columns.read(line) {
                Row::Other => self.read_line(line),
                Row::Part => Vec::new(),
                Row::Unclear => {
                    self.unread.see_unclear_row(line);
                    Vec::new()
                }
                Row::Complete(position, values) => {
                    self.release_bars();
                    self.epoch = position.epoch.or(self.epoch);
                    if let Some(epoch) = position.epoch {
                        self.mentions.confirm(epoch);
                    }
                    let step = self.steps.of(position);
                    self.see_stated_step(step);
                    self.add(&values, &["table".to_owned()], step)
                }
            },
            Read::Part => Vec::new(),
            Read::Incomplete(values) => {
                self.unread.see_fields(&values);
                Vec::new()
            }
            Read::Complete(step, values) => {
                self.see_stated_step(Some(step));
                let words = ["table".to_owned()];
                let add = |(name, value): (String, f64)| {
                    self.curves.add(&name, &words, Some(step), value)
                };
                values.into_iter().filter_map(add).collect()
            }
        }
    }

    fn read_line(&mut self, line: &str) -> Vec<Scalar> {
        match self.filter.part_of(line) {
            Part::Readable(text) if self.holds_bar(&text) => {}
            Part::Readable(text) => return self.read_part(&text),
            Part::Doubtful(text) if may_have_result(text.as_bytes()) => {
                self.unread.see(text, &[], false)
            }
            Part::Doubtful(_) => {}
            Part::Nothing => self.see_unfinished_bar(line),
        }
        Vec::new()
    }

    fn read_part(&mut self, line: &str) -> Vec<Scalar> {
        let lower = announcements::translated(normalized(&prefix::separated(line)));
        self.read_lone_counter(&lower);
        let may_have_result = may_have_result(lower.as_bytes());
        if !may_have_result && !self.unread.may_be_unknown(lower.as_bytes()) {
            return Vec::new();
        }
        if !may_have_result {
            self.unread.see(line, &[], COUNTER.is_match(&lower));
            return Vec::new();
        }
        let plain = simplified(&lower);
        let (counters, rest) = take_counters(&plain);
        let has_counter = counters.own != Position::default() || counters.fraction.is_some();
        if counters.own.epoch.is_some() && counters.own.step.is_none() {
            self.steps.stated_length = position::epoch_length(&lower).or(self.steps.stated_length);
        }
        // After a resume, any step may come first.
        if let Some(epochs) = counters.epochs.filter(|_| !self.is_resumed) {
            self.steps.compare_progress(counters.own, epochs);
        }
        if let Some((epoch, total)) = counters.own.epoch.zip(counters.epochs) {
            self.jumps.see_epoch(epoch, total);
        }
        let (current, before) = (self.epoch, self.position());
        let rest = self.headings.without_prefix(rest);
        let rest = self.headings.label_best(rest, counters.own, current);
        let scalars = self.read_results(&counters, &rest, is_of_keras(&lower));
        self.follows_result = !scalars.is_empty();
        if calls_best(&rest) {
            self.see_best(counters.own, before, &rest);
        } else if has_counter {
            self.best.set(None);
        }
        if let Some(point) = scalars.first() {
            self.check_epoch(point, counters.own.epoch, current, &rest);
            self.units.see(&lower, &scalars);
            self.inherited.see(&lower, &scalars);
            self.doubtful.see(&plain, counters.own, self.epoch, point);
            if !has_counter {
                self.lone.see_point(&point.tag);
            }
        }
        let uncounted = if has_counter { &[][..] } else { &scalars };
        let is_unplaced = lower.contains("100%|") && self.bars.borrows_epoch(counters.own);
        let borrowing = if is_unplaced { &scalars } else { uncounted };
        self.order.see(self.epoch.or(self.stated.step), borrowing);
        self.step_order.see(self.step, uncounted);
        if self.epoch != current {
            self.order.has_results = !scalars.is_empty();
        }
        let used = Vec::from_iter(scalars.iter().map(|scalar| scalar.value));
        self.unread.see(line, &used, has_counter);
        scalars
    }

    /// For a line that gave `point`. It names the epoch `own`, and follows the epoch `previous`.
    fn check_epoch(&mut self, point: &Scalar, own: Option<i64>, previous: Option<i64>, line: &str) {
        let Some(epoch) = own else {
            return self.mentions.see_point(&point.tag);
        };
        if self.epoch != own {
            return;
        }
        let mut before_counter = line.split('|').take(1).flat_map(parts);
        let Some(word) = before_counter.find(|word| is_among(word, mentions::SAVING)) else {
            return self.mentions.confirm(epoch);
        };
        let mention = Mention {
            epoch,
            words: &[word],
            is_start: false,
            is_end: true,
        };
        if !self.mentions.announces(&mention, previous) {
            self.epoch = previous;
        }
    }

    /// `line` is simplified, and without its counters.
    fn read_results(
        &mut self,
        counters: &Counters,
        line: &str,
        has_only_metrics: bool,
    ) -> Vec<Scalar> {
        let &Counters {
            own,
            is_setting,
            fraction,
            ..
        } = counters;
        let has_counter = own != Position::default();
        let Reported {
            mut values,
            mut words,
        } = values_in(
            line,
            has_counter,
            self.epoch.is_some(),
            has_only_metrics,
            |name| self.curves.has(name),
        );
        // Steps are whole, so a curve of epochs shows where these points are.
        let fraction = fraction.filter(|_| !has_counter && !values.is_empty());
        values.extend(fraction.map(|epoch| ("epoch".to_owned(), epoch)));
        if values.is_empty() {
            self.read_announcement(own, is_setting, line);
            return Vec::new();
        }
        if !calls_best(line) {
            self.note_end_of_epoch(own);
        }
        // Otherwise steps that start over may be those of the next epoch.
        let is_in_epoch = self.epoch.is_some()
            && own.epoch.is_none_or(|epoch| Some(epoch) == self.epoch)
            && !self.steps.has_preceding();
        self.epoch = own.epoch.or(self.epoch);
        let heading =
            (self.headings.above(own, &values, is_in_epoch)).filter(|_| !parts(line).any(is_split));
        // Before any counter, an indented line belongs to a list of settings, unless a heading names its split.
        let is_indented =
            line.starts_with([' ', '\t']) && !self.follows_result && heading.is_none();
        words.extend(heading.or_else(|| split_field(line).map(str::to_owned)));
        if is_indented
            && !has_counter
            && self.epoch.or(self.step).is_none()
            && !self.lone.has_counted()
        {
            return Vec::new();
        }

        if !has_counter && let Some(epoch) = self.best.repeated_by(&values, self.position()) {
            words.insert(0, "best".to_owned());
            return self.add(&values, &words, Some(epoch));
        }

        let phase = phase_of(&words, &values);
        let step = self.step_of(counters, phase).filter(|_| fraction.is_none());
        self.curves.has_fraction = fraction.is_some();
        words.extend(match (own.step, own.epoch) {
            (Some(_), _) => Some("step".to_owned()),
            (None, epoch) => epoch.map(|_| "epoch".to_owned()),
        });
        let first_name = values.iter().map(|(name, _)| name.clone()).take(1);
        let kind = Vec::from_iter(first_name.chain(words.clone()));
        if self.bars.is_second(own, self.epoch, &kind) {
            words.push("after_epoch".to_owned());
        }
        let step = step.or_else(|| self.stated.take(kind).filter(|_| fraction.is_none()));
        self.add(&values, &words, step)
    }

    /// For a line that sums up an epoch. If it is the first with one, no heading announces the epochs, and steps precede their epoch's line.
    fn note_end_of_epoch(&mut self, own: Position) {
        if let Some(epoch) = own
            .epoch
            .filter(|_| self.epoch.is_none() && own.step.is_none())
        {
            self.steps.end_first_epoch(epoch);
        }
    }

    /// A name that a line repeats is another curve.
    fn add(
        &mut self,
        values: &[(String, f64)],
        words: &[String],
        step: Option<i64>,
    ) -> Vec<Scalar> {
        let mut scalars = Vec::new();
        for (at, (name, value)) in values.iter().enumerate() {
            let repeats = values[..at]
                .iter()
                .filter(|(other, _)| other == name)
                .count();
            let words = [
                words.to_vec(),
                Vec::from_iter((repeats > 0).then(|| (repeats + 1).to_string())),
            ]
            .concat();
            let point = self.curves.add(name, &words, step, *value);
            if let Some(point) = point.as_ref().filter(|_| repeats > 0) {
                self.repeated_name.get_or_insert_with(|| format!(
                    "a line has {name} several times, so {name} has the first value and {} a later one; give them different names, or use --metric-pattern",
                    point.tag
                ));
            }
            scalars.extend(point);
        }
        scalars
    }

    fn step_of(&mut self, counters: &Counters, phase: Phase) -> Option<i64> {
        let own = counters.own;
        if let Some(epoch) = self.bars.epoch_of(own, self.epoch) {
            return Some(epoch);
        }
        if own.epoch.is_some() && own.step.is_some() && self.steps.precedes_epoch(own.total) {
            self.steps.forget_preceding();
        }
        let is_of_next =
            own.epoch.is_none() && own.step.is_some() && self.steps.precedes_epoch(own.total);
        let position = Position {
            epoch: self
                .epoch
                .map(|epoch| epoch.saturating_add(is_of_next.into())),
            ..own
        };
        // Finished progress bars without an epoch all show the same count.
        let is_bar = bars::is_finished(own) && !counters.is_named;
        if position.epoch.is_none() && is_bar && self.step.is_none() {
            return None;
        }
        if own == Position::default()
            && self.epoch.is_some()
            && *self.evaluates_by_steps.get_or_insert(false)
        {
            return self.step;
        }
        if phase == Phase::Evaluation
            && own.step.is_some()
            && own
                == (Position {
                    step: self.step,
                    ..Position::default()
                })
        {
            self.evaluates_by_steps.get_or_insert(true);
        }
        let step = self.steps.of_phase(position, phase);
        let step = if counters.is_global { own.step } else { step };
        self.step = step.filter(|_| own.step.is_some()).or(self.step);
        step.or(self.step)
    }
}

/// The counters in the text before a dict.
pub(super) fn position_in(text: &str) -> Position {
    take_counters(&simplified(&text.to_ascii_lowercase())).0.own
}

#[cfg(test)]
mod tests;
