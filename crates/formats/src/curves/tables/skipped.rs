//! The faults that name the rows and cells of a table which gave no point.

use super::gaps::Gaps;
use super::groups::is_label;
use super::rows::{self, Row};
use super::{Content, Reader, numbers};
use crate::curves::names::is_result;

impl Reader {
    /// Notes a row that has no step.
    pub(super) fn skip(&mut self, row: Row) {
        let has_result =
            (row.numbers.iter()).any(|(name, _)| is_result(&name.to_ascii_lowercase()));
        let is_count = |(name, text): &&(String, String)| {
            rows::is_counter(name) && text.contains(|letter: char| letter.is_ascii_digit())
        };
        if let Some((name, text)) = row.texts.iter().find(is_count).filter(|_| has_result) {
            let fault = || {
                format!(
                    "\"{text:.40}\" in line {} is no {name}, so its row is skipped",
                    row.line
                )
            };
            return self.content.note_fault("cell of a step", fault);
        }
        for (name, _) in row.numbers {
            self.stepless.entry(name).or_insert((row.line, 0)).1 += 1;
        }
    }

    /// Notes what was skipped in the columns that are curves.
    pub(super) fn finish(mut self) -> Content {
        let is_curve = |content: &Content, name: &String| {
            self.first_groups.contains_key(name) || content.indexes.contains_key(name)
        };
        for (name, (text, line)) in &self.texts {
            let lower = name.to_ascii_lowercase();
            let is_measured = numbers::has_measurement(text) && !is_label(&lower);
            let is_value = lower == "value" || is_result(&lower) || is_measured;
            if is_curve(&self.content, name)
                || is_value
                    && !is_curve(&self.content, text)
                    && text.contains(|c: char| c.is_ascii_digit())
            {
                let text = String::from_iter(text.chars().take(40));
                let fault = || {
                    format!(
                        "{text:?} in line {line} is not a number, so it gives no point of {name:?}"
                    )
                };
                self.content.note_fault(&format!("cell {name}"), fault);
            }
        }
        let ended = self.gaps.as_ref().map(Gaps::ended).unwrap_or_default();
        let ended = ended
            .into_iter()
            .filter(|(name, _)| !self.texts.contains_key(*name));
        let ended =
            Vec::from_iter(ended.map(|(name, line)| format!("{name:?} from line {line} on")));
        if !ended.is_empty() {
            let fault = || {
                format!(
                    "it has no value for {}, so the last value shown is an earlier one. The run may have diverged: pandas writes NaN as an empty cell, unless it gets `na_rep=\"nan\"`",
                    ended.join(", ")
                )
            };
            self.content.note_fault("ended", fault);
        }
        if let Some(fault) = self.labels.warning.take() {
            self.content
                .note_fault("mixed", || format!("{fault}, or name that column `subset`"));
        }
        if let Some(fault) = self.subjects.warning() {
            self.content.note_fault("subjects", || fault);
        }
        if let Some(fault) = self.steps.estimate_warning() {
            self.content.note_fault("estimate", || fault);
        }
        let has_points = !self.content.points.is_empty();
        let stepless = self.stepless.iter().filter(|(name, (_, count))| {
            let lower = name.to_ascii_lowercase();
            // Settings are written once.
            let is_series = *count > 2 && !is_label(&lower);
            is_curve(&self.content, name) || has_points && (is_series || is_result(&lower))
        });
        if let Some(line) = stepless.map(|(_, (line, _))| *line).min() {
            let fault = || format!("line {line} has no step or epoch, and is skipped");
            self.content.note_fault("step", fault);
        }
        self.content
    }
}
