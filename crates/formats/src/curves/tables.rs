//! Curves in tables with a row for each epoch or step: CSV, JSON lines, and the history of the Hugging Face Trainer.

mod ambiguous;
mod binary;
mod candidates;
mod counters;
mod gaps;
mod groups;
mod header;
mod numbers;
mod numeric;
mod rows;
mod settings;
mod skipped;
mod subjects;
mod summaries;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use serde_json::Value;

use self::ambiguous::Ambiguous;
use self::candidates::{is_named_like_log, stem_and_extension};
pub use self::candidates::{
    may_hold_curves, resembles_log, series_across_files, series_beside_objects, series_in,
};
use self::counters::STEP_COLUMNS;
pub(super) use self::counters::position;
use self::gaps::Gaps;
use self::groups::{Repeats, grouped_values};
use self::rows::{Format, Row};
use super::json;
use super::names::{is_result, is_split};
use super::series::continues;
use super::steps::{INVERTED, Position, Steps};
use crate::events::Scalar;

/// The Trainer writes its whole history into each checkpoint, under this name.
pub const TRAINER_STATE: &str = "trainer_state.json";

const MAX_FAULTS: usize = 10;
const MAX_CURVES: usize = 1_000;

/// Most rows repeat the step of the one before, so the table describes samples or settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("it has several rows for each step")]
pub struct RepeatedSteps {
    /// A column is named like a result, so the user may expect a curve.
    pub has_result: bool,
}

/// What precedes the rows of this attempt.
#[derive(Clone, Debug, Default)]
pub struct Earlier {
    /// The number of rows that another run wrote. They count only if the later rows continue them.
    pub rows: usize,
    /// The metrics of the attempts that this one continues.
    pub metrics: Arc<BTreeSet<String>>,
}

/// A value of a table.
#[derive(Clone, Copy, Debug)]
pub struct Point {
    /// An index into [`Content::names`].
    pub curve: usize,
    /// Its step.
    pub step: i64,
    /// Its value.
    pub value: f64,
}

/// The curves of a table.
#[derive(Debug, Default)]
pub struct Content {
    /// In order of their first points.
    pub names: Vec<String>,
    /// In the order of the rows.
    pub points: Vec<Point>,
    /// It is a `metrics.csv` with a `step` column, as Lightning writes: steps and names are taken as they stand.
    pub is_step_log: bool,
    /// What is skipped or renamed, by kind. Each has its first occurrence.
    pub faults: BTreeMap<String, String>,
    indexes: HashMap<String, usize>,
}

impl Content {
    /// Whether it has points, or rows or cells that were meant as points.
    #[must_use]
    pub fn has_curves(&self) -> bool {
        let is_lost_point = |kind: &String| kind == "long" || kind.starts_with("cell ");
        self.is_step_log || !self.points.is_empty() || self.faults.keys().any(is_lost_point)
    }

    /// All points with their names.
    pub fn scalars(&self) -> impl Iterator<Item = Scalar> {
        self.points
            .iter()
            .map(|point| Scalar::new(self.names[point.curve].clone(), point.step, point.value))
    }

    fn add(&mut self, name: String, step: i64, value: f64) {
        let curve = *self.indexes.entry(name).or_insert_with_key(|name| {
            self.names.push(name.clone());
            self.names.len() - 1
        });
        self.points.push(Point { curve, step, value });
    }

    /// Whether it can take another curve. If not, that is a fault.
    fn has_room(&mut self) -> bool {
        let has_room = self.names.len() < MAX_CURVES;
        if !has_room {
            let fault = || "it has too many curves, so further ones are skipped".to_owned();
            self.note_fault("curves", fault);
        }
        has_room
    }

    fn note_fault(&mut self, kind: &str, text: impl FnOnce() -> String) {
        if !self.faults.contains_key(kind) && self.faults.len() < MAX_FAULTS {
            self.faults.insert(kind.to_owned(), text());
        }
    }

    /// Whether most points repeat the step of the one before. A resumed job may do so once in each curve.
    fn describes_samples(&self, is_resumed: bool) -> bool {
        let mut curves = vec![(None, 0_usize); self.names.len()];
        let mut seen = HashSet::new();
        let is_epoch = |point: &&Point| self.names[point.curve] == "epoch";
        for point in self.points.iter().filter(|point| !is_epoch(point)) {
            seen.insert((point.curve, point.step));
            let (last_step, repeats) = &mut curves[point.curve];
            *repeats += usize::from(last_step.replace(point.step) == Some(point.step));
        }
        let repeated: usize = curves
            .iter()
            .map(|(_, repeats)| repeats.saturating_sub(is_resumed.into()))
            .sum();
        repeated > 0 && repeated * 2 >= seen.len()
    }
}

/// The number of rows in the text of a file.
#[must_use]
pub fn count_rows(path: &str, text: &str) -> usize {
    Format::of(path, text).rows(text).count()
}

/// The points in the text of a file. `is_final`: the file will not grow, so a quote that is still open is a fault.
///
/// # Errors
/// It has steps and results, but no curves.
pub fn read(
    path: &str,
    text: &str,
    earlier: &Earlier,
    is_final: bool,
) -> Result<Content, RepeatedSteps> {
    // The rows of a rotated log were read under its first name.
    if binary::is_binary(path) || candidates::is_rotated(path) {
        return Ok(Content::default());
    }
    let format = Format::of(path, text);
    let old_rows = earlier.rows;
    let mut reader = Reader {
        earlier: Arc::clone(&earlier.metrics),
        gaps: is_final.then(Gaps::default),
        ..Reader::default()
    };
    reader.content.is_step_log = format.is_step_log();
    reader.is_metrics_csv = stem_and_extension(path) == ("metrics", "csv");
    let (text, unclosed) = format.without_open_quotes(text, is_final);
    if let Some(line) = unclosed {
        let fault = || format!("a quote is not closed in line {line}, which is skipped");
        reader.content.note_fault("quote", fault);
    }

    // The counter of a step log is always `step`.
    let undecided = || format.rows(&text).take_while(|_| !format.is_step_log());
    let Some(counters) = Ambiguous::of(undecided, is_final) else {
        return Ok(Content::default());
    };
    let rows = || format.rows(&text).map(|row| counters.resolve(row));

    let order = |row: Row| Some(position(&row.numbers).0).map(|at| (at.epoch, at.step));
    let mut boundary = rows().skip(old_rows.saturating_sub(1));
    let last_and_next = boundary.next().zip(boundary.next());
    let starts_over = last_and_next.map(|(last, next)| order(next) <= order(last));
    if old_rows > 0 && starts_over == Some(false) {
        let fault = || {
            format!(
                "its steps continue those of the {old_rows} rows that came with the code, so these count too"
            )
        };
        reader.content.note_fault("continued", fault);
    }
    for row in rows().skip(if starts_over == Some(true) {
        old_rows
    } else {
        0
    }) {
        reader.add(row);
    }

    let names_result =
        (reader.texts.values()).any(|(text, _)| !text.contains(' ') && is_result(text));
    let mut content = reader.finish();
    // A resumed job repeats steps.
    let may_be_mixed = is_final && earlier.metrics.is_empty();
    if let Some(name) = may_be_mixed
        .then(|| groups::mixed_curve(&content))
        .flatten()
    {
        let fault = format!(
            "several rows have the same step and share the curve {name:?}; if a column tells them apart, name it `subset`"
        );
        content.note_fault("mixed", || fault);
    }
    select_curves(content, path, format, names_result, earlier, is_final)
}

/// The curves of a table, if it is a log. `names_result`: one of its cells is the name of a result.
fn select_curves(
    mut content: Content,
    path: &str,
    format: Format,
    names_result: bool,
    earlier: &Earlier,
    is_final: bool,
) -> Result<Content, RepeatedSteps> {
    // The file may name the result, as `rewards.csv` does, or the columns only the splits.
    let stem = stem_and_extension(path).0.to_ascii_lowercase();
    let is_of_result = is_result(&stem) || stem.strip_suffix('s').is_some_and(is_result);
    let names = Vec::from_iter(content.names.iter().map(|name| name.to_ascii_lowercase()));
    let splits = names.iter().filter(|name| is_split(name)).count();
    let has_result =
        names.iter().any(|name| is_result(name)) || splits > usize::from(!is_of_result);
    let names_result = names_result || is_of_result && !names.is_empty();
    if content.is_step_log || format == Format::TrainerState {
        Ok(content)
    } else if !is_named_like_log(path) && !has_result && !names_result && !content.points.is_empty()
    {
        Ok(Content::default())
    } else if content.describes_samples(!earlier.metrics.is_empty()) {
        Err(RepeatedSteps {
            has_result: has_result || names_result,
        })
    } else {
        if is_final {
            settings::add_curves_of_single_fold(&mut content);
        }
        Ok(content)
    }
}

/// The current curve of a column.
struct Curve {
    /// From 1.
    number: usize,
    /// Counts the restarts of the results in its rows.
    training: usize,
    first_step: i64,
    last_step: i64,
    /// Its latest rows whose steps ascend.
    ascending: usize,
}

/// After so many ascending steps, a table is taken to be in order.
const ORDERED_ROWS: usize = 5;

/// Turns rows into points. No row changes the points of an earlier one, because those may have been recorded already.
#[derive(Default)]
struct Reader {
    content: Content,
    steps: Steps,
    /// By column and group.
    curves: HashMap<String, Curve>,
    is_metrics_csv: bool,
    earlier: Arc<BTreeSet<String>>,
    /// The results of [`continues`].
    continued: HashMap<String, bool>,
    has_steps: bool,
    /// Steps are whole, so rows are counted from the first fraction of an epoch on, and their epochs are a curve.
    is_counted: bool,
    next_count: i64,
    first_group: Option<String>,
    /// For each column with a number, the group that has the plain name.
    first_groups: HashMap<String, Option<String>>,
    /// For each column with a cell that is no number, the first such cell and its line.
    texts: BTreeMap<String, (String, u64)>,
    /// The first row without a step that had each column, and the number of such rows.
    stepless: BTreeMap<String, (u64, usize)>,
    repeats: Repeats,
    settings: settings::Settings,
    labels: super::labels::Labels,
    subjects: subjects::Subjects,
    rivals: counters::Rivals,
    axes: counters::Axes,
    /// Only for a file that will not grow.
    gaps: Option<Gaps>,
}

impl Reader {
    fn add(&mut self, mut row: Row) {
        if let Some((kind, text)) = row.fault.take() {
            self.content.note_fault(kind, || text);
        }
        let Some((step, column)) = self.step_of(&row) else {
            return self.skip(row);
        };
        if let Some(fault) = self.rivals.see(&row.numbers, step, column) {
            self.content.note_fault("rival", || fault);
        }
        for (name, text) in &row.texts {
            if !rows::is_missing(text) && !self.texts.contains_key(name) {
                self.texts.insert(name.clone(), (text.clone(), row.line));
            }
        }
        if let Some(gaps) = &mut self.gaps {
            gaps.add(&row);
            groups::see_labels(&row, &mut self.labels);
            self.subjects.see(&row, step, column);
        }

        // Release 0.2 named these curves after their columns alone, so the first group of each column keeps that name.
        let has_plain_names = self.is_metrics_csv && column == "step";
        row.remove(column);
        if self.content.is_step_log {
            return self
                .repeats
                .add(row, step, &self.earlier, &mut self.content);
        }
        if !has_plain_names {
            (self.settings).remove_from(&mut row, &self.earlier, &mut self.content);
        }
        let line = row.line;
        let (group, values) = grouped_values(row);
        if !values.is_empty() {
            self.first_group.get_or_insert_with(|| group.clone());
        }
        let mut named = Vec::new();
        for (mut name, value) in values {
            let first = self.first_groups.entry(name.clone()).or_default();
            let mut is_continued = || {
                let known = self.continued.entry(format!("{group}{name}"));
                *known.or_insert_with_key(|name| continues(&self.earlier, name))
            };
            if !has_plain_names
                || is_continued()
                || *first.get_or_insert_with(|| group.clone()) != group
            {
                // A user would take all plain names to be of the first group.
                if let Some(owner) = first
                    .as_ref()
                    .filter(|owner| Some(*owner) != self.first_group.as_ref())
                {
                    let fault = || {
                        format!(
                            "the metric {name} is that of {}, and {group}{name} is another",
                            owner.trim_end_matches('/')
                        )
                    };
                    self.content.note_fault(&format!("owner {name}"), fault);
                }
                name.insert_str(0, &group);
            }
            named.push((name, value));
        }
        self.add_named(named, (step, column), line);
    }

    /// A result that starts over takes the other columns of its row along, which may have had no value at the first step.
    fn add_named(
        &mut self,
        named: Vec<(String, f64)>,
        (step, column): (i64, &'static str),
        line: u64,
    ) {
        let results = named
            .iter()
            .filter(|(name, _)| is_result(&name.to_ascii_lowercase()));
        let curves = results.filter_map(|(name, _)| self.curves.get(name));
        let trainings =
            curves.map(|curve| curve.training + usize::from(self.starts_over(curve, step)));
        let training = trainings.max().unwrap_or(1);
        for (name, value) in named {
            if let Some(tag) = self.tag_of(name, (training, step), line) {
                if let Some(fault) = self.axes.see(&tag, column) {
                    self.content.note_fault("axis", || fault);
                }
                self.content.add(tag, step, value);
            }
        }
    }

    /// Rows may be in any order, so another curve starts only where a row repeats the first step, or where the steps of an
    /// ordered table start over.
    fn starts_over(&self, curve: &Curve, step: i64) -> bool {
        // A resumed attempt goes back to its checkpoint, however early that is.
        let is_ordered = curve.ascending >= ORDERED_ROWS && self.earlier.is_empty();
        step == curve.first_step && step != curve.last_step
            || is_ordered && super::starts_over(curve.first_step, curve.last_step, step)
    }

    /// The curve of a column.
    fn tag_of(
        &mut self,
        name: String,
        (training, step): (usize, i64),
        line: u64,
    ) -> Option<String> {
        if !self.curves.contains_key(&name) && !self.content.has_room() {
            return None;
        }
        let starts_over =
            (self.curves.get(&name)).is_some_and(|curve| self.starts_over(curve, step));
        let curve = self.curves.entry(name.clone()).or_insert(Curve {
            number: 1,
            training: 1,
            first_step: step,
            last_step: step,
            ascending: 0,
        });
        curve.ascending = if step < curve.last_step {
            1
        } else {
            curve.ascending + 1
        };
        if starts_over || curve.training < training {
            curve.first_step = step;
            curve.training = curve.training.max(training);
            curve.number = training.max(curve.number + 1);
            // A column may have that name.
            while self
                .content
                .indexes
                .contains_key(&format!("{name}/{}", curve.number))
            {
                curve.number += 1;
            }
        }
        if step < curve.last_step && step != curve.first_step && self.earlier.is_empty() {
            let fault = || {
                format!(
                    "its steps go back in line {line}; if its rows are of different models or trainings, its curves mix them"
                )
            };
            self.content.note_fault("order", fault);
        }
        curve.last_step = step;
        if curve.number == 1 {
            return Some(name);
        }
        let tag = format!("{name}/{}", curve.number);
        let fault = || {
            format!(
                "its steps start over in line {line}, so the values from there on are named like {tag:?}"
            )
        };
        self.content.note_fault("restart", fault);
        Some(tag)
    }

    /// The step of a row, and the column that gives it.
    fn step_of(&mut self, row: &Row) -> Option<(i64, &'static str)> {
        if self.content.is_step_log {
            let step = row.number("step")?;
            if step.fract() != 0.0 {
                let fault = || format!("the step {step} in line {} is rounded", row.line);
                self.content.note_fault("fraction", fault);
            }
            return Some((json::whole(&Value::from(step.round()))?, "step"));
        }
        let (at, column) = position(&row.numbers);
        self.has_steps |= at.step.is_some();
        self.is_counted |= row.number("epoch").is_some() && at == Position::default();
        let (step, column) = match self.is_counted && !self.has_steps {
            true => (self.next_count, ""),
            false => (
                self.steps.of_phase(at, groups::phase_of(row, column))?,
                column,
            ),
        };
        if self.steps.is_inverted {
            self.content.note_fault("inverted", || INVERTED.to_owned());
        }
        self.next_count = step.saturating_add(1);
        Some((step, column))
    }
}

#[cfg(test)]
mod tests;
