//! Columns that say which curve a row belongs to, such as `split` and `seed`.

use std::collections::{BTreeSet, HashMap};

use super::Content;
use super::rows::Row;
use crate::curves::json;
use crate::curves::labels::Labels;
use crate::curves::names::{is_among, is_evaluation, is_result, is_split, parts, split_of_flag};
use crate::curves::series::continues;
use crate::curves::steps::Phase;
use crate::curves::unread::names_no_result;

pub(super) const GROUP_COLUMNS: &str =
    "split phase mode stage set subset fold seed trial run model";
/// In a table with one value per row, the columns that name it.
pub(super) const NAME_COLUMNS: &str = "metric name tag key variable";
/// Bounds the memory of the search for repeated steps.
const MAX_COMPARED: usize = 500_000;

pub(super) fn is_in(name: &str, list: &str) -> bool {
    is_among(&name.to_ascii_lowercase(), list)
}

/// The group of a row, as a prefix such as `fold1/val/`.
pub(super) fn group_of(row: &Row) -> String {
    let numbers = row
        .numbers
        .iter()
        .filter(|(name, _)| is_in(name, GROUP_COLUMNS));
    let is_group = |(name, text): &&(String, String)| {
        is_in(name, GROUP_COLUMNS) && !text.is_empty()
            || is_in(name, "type kind event") && is_split(text)
    };
    let texts = row.texts.iter().filter(is_group);
    // Beside a `val_loss`, a flag only says that the row has an evaluation too.
    let has_splits = || (row.numbers.iter()).any(|(name, _)| parts(name).any(is_evaluation));
    let flags = (row.texts.iter()).filter_map(|(name, text)| split_of_flag(name, text));
    numbers
        .map(|(name, number)| format!("{name}{number}/"))
        .chain(texts.map(|(_, text)| format!("{text}/")))
        .chain(
            flags
                .filter(|_| !has_splits())
                .map(|split| format!("{split}/")),
        )
        .collect()
}

/// `column` gives the row's step.
pub(super) fn phase_of(row: &Row, column: &str) -> Phase {
    let mut texts = row.texts.iter();
    // MMCV writes one such row for each evaluation.
    if column == "iter" && texts.any(|(name, text)| name == "mode" && text == "val") {
        Phase::WholeEvaluation
    } else if group_of(row).split('/').any(is_evaluation) {
        Phase::Evaluation
    } else {
        Phase::Training
    }
}

/// The group of a row, and its values by name.
pub(super) fn grouped_values(row: Row) -> (String, Vec<(String, f64)>) {
    let group = group_of(&row);
    let mut numbers = row.numbers;
    numbers.retain(|(name, _)| !is_in(name, GROUP_COLUMNS));
    let given = row.texts.iter().find(|(name, _)| is_in(name, NAME_COLUMNS));
    // As in `epoch,loss,value` and `step,metric_name,value`.
    let given = given.or(row.texts.iter().find(|(name, text)| {
        let name = name.to_ascii_lowercase();
        (is_result(&name) || name.starts_with("metric"))
            && numbers.len() == 1
            && text.starts_with(char::is_alphabetic)
            && !super::rows::is_missing(text)
    }));
    if let Some((_, given)) = given.filter(|_| numbers.iter().any(|(name, _)| is_in(name, "value")))
    {
        numbers.retain(|(name, _)| is_in(name, "value"));
        numbers[0].0.clone_from(given);
    }
    (group, numbers)
}

/// Whether a column of this lower-case name holds groups, names, settings or durations.
pub(super) fn is_label(name: &str) -> bool {
    is_in(name, GROUP_COLUMNS) || json::names_text(name) || names_no_result(name, false, "")
}

/// Any other column of words may tell results apart too.
pub(super) fn see_labels(row: &Row, labels: &mut Labels) {
    let is_label =
        |text: &str| text.starts_with(char::is_alphabetic) && !super::rows::is_missing(text);
    for (column, label) in row.texts.iter().filter(|(_, text)| is_label(text)) {
        let group = group_of(row);
        for (name, _) in row
            .numbers
            .iter()
            .filter(|(name, _)| is_result(&name.to_ascii_lowercase()))
        {
            labels.add(&format!("{group}{name}"), column, label);
        }
    }
}

/// A result that has different values at one step, as when a column such as `site` tells its rows apart.
pub(super) fn mixed_curve(content: &Content) -> Option<&str> {
    let are_results =
        Vec::from_iter((content.names.iter()).map(|name| is_result(&name.to_ascii_lowercase())));
    let mut values = HashMap::new();
    let mut points = content
        .points
        .iter()
        .filter(|point| are_results[point.curve])
        .take(MAX_COMPARED);
    let point = points.find(|point| {
        let bits = point.value.to_bits();
        *values.entry((point.curve, point.step)).or_insert(bits) != bits
    })?;
    Some(&content.names[point.curve])
}

/// Names the curves of a step log. Its columns keep their names, except for a group that repeats the steps of another: a `stage`
/// that changes while the steps go on is one curve, and a second `seed` is another.
#[derive(Default)]
pub(super) struct Repeats {
    /// The highest step of each plain name.
    highest: HashMap<String, i64>,
    /// By group and column: whether it is a curve of its own.
    is_apart: HashMap<String, bool>,
}

impl Repeats {
    pub(super) fn add(
        &mut self,
        row: Row,
        step: i64,
        earlier: &BTreeSet<String>,
        content: &mut Content,
    ) {
        let group = group_of(&row);
        for (name, value) in row.numbers {
            if group.is_empty() {
                content.add(name, step, value);
                continue;
            }
            let own = format!("{group}{name}");
            let is_repeat = self
                .highest
                .get(&name)
                .is_some_and(|highest| step <= *highest);
            let is_apart = self.is_apart.entry(own.clone());
            if !*is_apart.or_insert_with(|| is_repeat || continues(earlier, &own)) {
                let highest = self.highest.entry(name.clone()).or_insert(step);
                *highest = step.max(*highest);
                content.add(name, step, value);
            } else if !is_in(&name, GROUP_COLUMNS) {
                let fault = || {
                    format!(
                        "line {} repeats a step for another group, so its values are named like {own:?}",
                        row.line
                    )
                };
                content.note_fault("group", fault);
                if content.indexes.contains_key(&own) || content.has_room() {
                    content.add(own, step, value);
                }
            }
        }
    }
}
