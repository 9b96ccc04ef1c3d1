//! Metrics in console output: `metric: loss=0.25 step=120`, JSON with a step, a Python dict, a match of the user's own patterns, or
//! a line for people.

mod buffer;
mod counting;
mod dicts;
mod keras;
mod lightning;
mod overwritten;
mod own_output;
mod patterns;
mod stacked;
mod unnamed;
mod warnings;
mod wrapped;

use std::borrow::Cow;
use std::collections::BTreeMap;

pub use self::buffer::LineBuffer;
pub use self::counting::Counting;
use super::fields::{self, Fields};
use super::gaps::Gaps;
use super::kinds::{Kinds, in_split};
use super::mixtures::Mixtures;
use super::steps::Steps;
use super::text::{Filter, TextCurves, is_lone_counter};
use super::trainer::Trainer;
use super::trainings::TrainerRuns;
use super::{json, labels, names, tables};
use crate::events::Scalar;
use crate::metric_pattern::MetricPattern;

/// Starts a line that exists to report metrics.
pub const PREFIX: &str = "metric:";
/// In the evidence of a successful attempt, so that readers of its curves are sent to its log.
pub const WARNED: &str = "the log has warnings about the printed metrics";
/// The same for its tables and event files.
pub const WARNED_OF_FILES: &str = "the log has warnings about the files of metrics";
/// Most metrics whose steps are counted: more names are a mistake.
const MAX_COUNTED: usize = 10_000;

/// How much of a point the program stated. Of points with one name, only those of the highest form count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    /// It was recognized in a line for people.
    Text,
    /// It is from a dict that has no step.
    Counted,
    /// It is from a line that reports metrics.
    Stated,
}

/// The text up to a line break or a carriage return.
#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    /// Without that character.
    pub text: &'a str,
    /// It is from standard output.
    pub is_stdout: bool,
    /// It ends in a carriage return, so the next line may overwrite it.
    pub is_redrawn: bool,
    /// When it arrived.
    pub at_ms: u64,
}

impl<'a> Line<'a> {
    /// A finished line of standard output, whose time does not matter.
    pub(super) fn plain(text: &'a str) -> Self {
        Self {
            text,
            is_stdout: true,
            is_redrawn: false,
            at_ms: 0,
        }
    }
}

/// Reads the lines of one program.
#[derive(Debug, Default)]
pub struct LineMetrics {
    patterns: Vec<MetricPattern>,
    has_only_patterns: bool,
    /// The next step of metrics whose lines have none.
    counts: BTreeMap<String, i64>,
    /// For dicts that have other counters than `step`.
    steps: Steps,
    /// Those of dicts that have only an epoch.
    by_epoch: super::series::Curves,
    /// For each plain name, the first name with a split that it has had.
    first_splits: BTreeMap<String, String>,
    text: TextCurves,
    gaps: Gaps,
    kinds: Kinds,
    mixtures: Mixtures,
    labels: labels::Labels,
    /// About the first number that a pattern missed or cut, match that was no number, or step with a fraction.
    unparsed: Option<String>,
    has_counted_redraws: bool,
    has_counted_dicts: bool,
    /// The trials of a Hydra multirun that have started.
    trial_count: usize,
    replaced: patterns::Replaced,
    /// For each stream, the previous line if it ended in a carriage return.
    redrawn: [String; 2],
    overwritten: overwritten::Overwritten,
    stacked: stacked::StackedBars,
    keras: keras::Keras,
    lightning: lightning::Lightning,
    unnamed: unnamed::Unnamed,
    own_output: own_output::OwnOutput,
    wrapped: Option<wrapped::Message>,
    trainer: Trainer,
    trainer_runs: TrainerRuns,
    found: Vec<(Scalar, Form)>,
}

impl LineMetrics {
    /// With patterns, lines for people are read only through those. `is_resumed`: the program continues from a checkpoint.
    #[must_use]
    pub fn new(patterns: Vec<MetricPattern>, is_resumed: bool) -> Self {
        Self {
            patterns,
            steps: if is_resumed {
                Steps::resumed()
            } else {
                Steps::default()
            },
            text: TextCurves::new(is_resumed),
            ..Self::default()
        }
    }

    /// Each kind of line keeps the name that it had among these metrics of earlier attempts.
    #[must_use]
    pub fn continuing(mut self, earlier: std::collections::BTreeSet<String>) -> Self {
        self.text.continue_metrics(earlier);
        self
    }

    /// Whether this line alone would give a point.
    #[must_use]
    pub fn has_points(text: &str) -> bool {
        Self::points_in(text).next().is_some()
    }

    /// The points that a program would get by printing this text.
    pub(super) fn points_in(text: &str) -> impl Iterator<Item = Scalar> + use<> {
        let mut metrics = Self::default();
        metrics.read_text(text);
        metrics.take(u64::MAX).into_iter().map(|(point, _)| point)
    }

    pub(super) fn read_text(&mut self, text: &str) {
        for text in text.lines() {
            self.read(Line::plain(text));
        }
    }

    /// Reads no line that the patterns do not match.
    #[must_use]
    pub fn only_patterns(patterns: Vec<MetricPattern>) -> Self {
        Self {
            patterns,
            has_only_patterns: true,
            ..Self::default()
        }
    }

    /// Whether [`Self::read`] would make nothing of a line that ends in a line break. This is much faster than that.
    pub fn skips(&mut self, line: &[u8], is_stdout: bool, at_ms: u64) -> bool {
        let has_marks = matches!(line, [] | [b'-' | b'*' | b'#', ..] | [.., 0x1b, b'[', b'A'])
            || line
                .iter()
                .any(|byte| matches!(byte, b':' | b'=' | b'|' | b'"' | 0x80..));
        let is_plain = self.patterns.is_empty()
            && !has_marks
            && self.text.filter == Filter::Any
            && self.wrapped.is_none()
            && !self.own_output.needs(line)
            && self.stacked.is_empty()
            && !self.text.boxes.is_open()
            && !self.text.columns.is_open()
            && !self.overwritten.counts_epochs
            && !is_lone_counter(line)
            && !names::may_have_result(line)
            && !self.text.unread.may_be_unknown(line);
        if is_plain {
            self.unnamed.see(line);
            self.redrawn[usize::from(is_stdout)].clear();
            if is_stdout {
                self.trainer.add_other_line(at_ms);
            }
        }
        is_plain
    }

    /// Returns false for a line that starts with [`PREFIX`], and has a field that is not `name=number`.
    pub fn read(&mut self, line: Line<'_>) -> bool {
        if self.wrapped.as_mut().is_some_and(|open| open.add(line)) {
            return true;
        }
        self.read_wrapped(u64::MAX);
        // Patterns are written for the lines as they are in the log.
        if self.patterns.is_empty() {
            self.wrapped = wrapped::Message::start(line);
        }
        self.wrapped.is_some() || self.read_whole(line)
    }

    fn read_wrapped(&mut self, now_ms: u64) {
        let message = self.wrapped.take_if(|open| open.is_complete(now_ms));
        for line in message.iter().flat_map(wrapped::Message::lines) {
            self.read_whole(line);
        }
    }

    fn read_whole(&mut self, line: Line<'_>) -> bool {
        self.trial_count += super::hydra::trial_starts(line.text.as_bytes()).count();
        let text = fields::without_escapes(line.text.trim_end());
        let ended = self.stacked.advance(line, &text);
        self.read_bars(ended);
        let known = self.found.len();
        let is_valid = self.read_points(line, text);
        self.check_points(line.text, known);
        is_valid
    }

    fn read_bars(&mut self, bars: Vec<String>) {
        for bar in bars {
            let known = self.found.len();
            self.read_ordinary(&bar);
            self.check_points(&bar, known);
        }
    }

    /// Compares a line with its points, which follow the `known` ones.
    fn check_points(&mut self, line: &str, known: usize) {
        for (point, _) in &self.found[known..] {
            self.text.unread.see_rounding(line, point.value);
            self.text.unread.remarks.see_point(point.value);
            self.text.unread.has_results = true;
        }
        let points = &self.found[known..];
        match points.is_empty() {
            true => self.unnamed.see(line.as_bytes()),
            false => self.unnamed.see_point(),
        }
        let best_form = points.iter().map(|(_, form)| *form).max();
        let own = points
            .iter()
            .filter(|(point, form)| Some(*form) == best_form && point.tag != "epoch");
        let names = own.map(|(point, _)| point.tag.as_str());
        self.labels.see(line, &names.collect());
    }

    /// `text` is the line without its escape sequences.
    fn read_points(&mut self, line: Line<'_>, text: Cow<'_, str>) -> bool {
        self.trainer.watch(line.text, true, line.at_ms);
        let redrawn = &mut self.redrawn[usize::from(line.is_stdout)];
        let previous = std::mem::take(redrawn);
        if self.patterns.is_empty() && line.is_stdout && self.trainer.read_summary(&text) {
            return true;
        }
        // Every form but that for people has a colon.
        if (text.contains(':') || !self.patterns.is_empty())
            && let Some(is_valid) = self.read_stated(&text, line)
        {
            self.finish_overwritten(&previous);
            self.read_start(&text, line);
            return is_valid;
        }
        if line.is_stdout && !line.is_redrawn {
            self.trainer.add_other_line(line.at_ms);
        }
        let text = self.lightning.without_values(text, &previous);
        if self.keras.see_continuation(&text) || keras::starts_epoch(&text) {
            self.text.forget_summaries();
        }
        // Spaces erase the line, as does the control sequence.
        let overwrites = !text.is_empty() || line.text.contains(' ') || line.text.ends_with('K');
        if overwrites && self.patterns.is_empty() {
            self.read_overwritten(&previous, &text);
        }
        if line.is_redrawn && !overwritten::is_report(&text) {
            self.redrawn[usize::from(line.is_stdout)] = if overwrites {
                text.into_owned()
            } else {
                previous
            };
        } else if self.patterns.is_empty() {
            let shown = if line.text.is_empty() {
                &previous
            } else {
                &*text
            };
            self.overwritten.see_last(shown);
            if !self.stacked.holds(shown, line.is_stdout) {
                self.read_ordinary(&overwritten::after_backspaces(shown));
            }
        } else if !self.has_only_patterns {
            self.replaced.see(&text, &[]);
        }
        true
    }

    fn read_ordinary(&mut self, line: &str) {
        if self.own_output.claims(line) {
            return;
        }
        let scalars = self.text.read(line);
        let mut scalars = self.keras.settle(line, scalars, self.text.has_counters());
        for message in self.keras.messages_before(line) {
            scalars.extend(self.text.read(&message));
        }
        self.found
            .extend(scalars.into_iter().map(|scalar| (scalar, Form::Text)));
    }

    fn read_overwritten(&mut self, line: &str, next: &str) {
        if !self.overwritten.ends_epoch(line, next) {
            return self.overwritten.see(line);
        }
        let scalars = self.text.read(line).into_iter();
        self.found
            .extend(scalars.map(|scalar| (scalar, Form::Text)));
    }

    /// For a line that no further state follows.
    fn finish_overwritten(&mut self, line: &str) {
        if self.overwritten.counts_epochs {
            self.read_overwritten(line, "");
        }
    }

    /// Reads the results before the dict or the `metric:` of a line.
    fn read_start(&mut self, text: &str, line: Line<'_>) {
        let ends = [text.find('{'), text.find(PREFIX)];
        let start = &text[..ends.into_iter().flatten().min().unwrap_or(0)];
        // A mere label would be taken for a heading.
        if !start.is_empty()
            && self.patterns.is_empty()
            && !line.is_redrawn
            && Self::has_points(start)
        {
            let scalars = self.text.read(start).into_iter();
            self.found
                .extend(scalars.map(|scalar| (scalar, Form::Text)));
        }
    }

    /// Looks at text that no line break has ended yet, which may be a progress bar.
    pub fn peek(&mut self, text: &str, now_ms: u64) {
        self.trainer.watch(text, false, now_ms);
        self.stacked.peek(text);
    }

    /// The points so far. Some wait up to a second for their step; `u64::MAX` takes those too.
    pub fn take(&mut self, now_ms: u64) -> Vec<(Scalar, Form)> {
        self.read_wrapped(now_ms);
        let ended = self.stacked.take(now_ms);
        self.read_bars(ended);
        for (values, step) in self.trainer.ready(now_ms) {
            // Counted points may get their steps from a saved history, which has the plain names.
            let values = match step {
                Some(_) => self.trainer_runs.named(values),
                None => values,
            };
            self.add(values, step, Form::Counted);
        }
        if now_ms == u64::MAX {
            for line in std::mem::take(&mut self.redrawn) {
                self.finish_overwritten(&line);
            }
            let waiting = self.keras.finish().chain(self.text.finish());
            (self.found).extend(waiting.map(|scalar| (scalar, Form::Text)));
        }
        for (point, form) in &self.found {
            self.mixtures.see(point, *form);
            self.text.jumps.see(point);
        }
        std::mem::take(&mut self.found)
    }

    /// `None` if the line has no form that reports metrics.
    fn read_stated(&mut self, text: &str, line: Line<'_>) -> Option<bool> {
        if line.is_stdout
            && !self.has_only_patterns
            && text.starts_with('{')
            && let Some(object) = json::read(text)
        {
            let Fields {
                mut values,
                blanks,
                list,
                ..
            } = json::fields(&object, &|name| self.gaps.has_had_number(name));
            self.gaps.see(&values, &blanks);
            let whole = |step: &serde_json::Value| match step.as_str() {
                Some(quoted) => quoted.parse().ok(),
                None => json::whole(step),
            };
            if let Some(step) = object.get("step").and_then(whole) {
                self.text.unread.see_list(list);
                values.retain(|(name, _)| name != "step");
                self.add_stated("", text, values, step);
                return Some(true);
            }
            let own = tables::position(&values).0;
            if self.patterns.is_empty()
                && fields::are_results(&values)
                && let Some(step) = self.steps.of(own)
            {
                self.text.unread.see_list(list);
                let label = self.label_of("");
                self.add_at_position(in_split(&label, text, values), (own, step), Form::Text);
                return Some(true);
            }
        }
        let mut found = self.matches(text, line.is_redrawn);
        if found.is_empty() && self.has_only_patterns {
            return None;
        }
        if found.is_empty() {
            found = fields::metric_lines(text);
            // In `loss: 0.5, val metric: 0.2`, the word is no prefix.
            found.retain(|fields| {
                text.starts_with(PREFIX) || fields.step.is_some() || !fields.values.is_empty()
            });
        }
        if found.is_empty() {
            return self.read_dict(text, line.at_ms);
        }
        let is_odd = found
            .iter()
            .any(|fields| !fields.blanks.is_empty() || fields.values.is_empty());
        for Fields {
            step,
            fractional_step,
            values,
            blanks,
            ..
        } in found
        {
            self.see_fractional_step(fractional_step);
            self.gaps.see(&values, &blanks);
            self.text.see_stated_step(step);
            self.add(values, step, Form::Stated);
        }
        Some(!is_odd || !text.starts_with(PREFIX))
    }

    fn add_at(&mut self, values: Vec<(String, f64)>, step: i64, form: Form) {
        self.found.extend(
            values
                .into_iter()
                .map(|(tag, value)| (Scalar::new(tag, step, value), form)),
        );
    }

    /// Without a step, the values are counted and have the form `stepless`.
    fn add(&mut self, values: Vec<(String, f64)>, step: Option<i64>, stepless: Form) {
        let form = if step.is_some() {
            Form::Stated
        } else {
            stepless
        };
        for (tag, value) in values {
            let step = step.unwrap_or_else(|| self.next_step(&tag));
            self.has_counted_dicts |= form == Form::Counted && step == 1;
            self.found.push((Scalar::new(tag, step, value), form));
        }
    }

    fn next_step(&mut self, name: &str) -> i64 {
        if !self.counts.contains_key(name) && self.counts.len() >= MAX_COUNTED {
            return 0;
        }
        let next = self.counts.entry(name.to_owned()).or_default();
        std::mem::replace(next, next.saturating_add(1))
    }
}

#[cfg(test)]
mod tests;
