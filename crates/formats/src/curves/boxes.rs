//! Results in a printed box of names and values, as the loggers of Stable-Baselines3 and its predecessors write:
//!
//! ```text
//! -----------------------------
//! | rollout/           |      |
//! |    ep_rew_mean     | 25.3 |
//! | time/              |      |
//! |    total_timesteps | 2048 |
//! -----------------------------
//! ```

use super::names::is_result;
use super::tables::position;

const MAX_ROWS: usize = 200;

/// What a line is to a box.
pub(super) enum Read {
    /// It is no part of one.
    Other,
    /// A row.
    Part,
    /// The last border of a box that lacks a step or a result, with its values.
    Incomplete(Vec<(String, f64)>),
    /// The last border of a box, with its step and values.
    Complete(i64, Vec<(String, f64)>),
}

/// The rows since the last border.
#[derive(Debug, Default)]
pub(super) struct Boxes {
    follows_border: bool,
    /// An earlier box was complete, so rows are part of one even without a border above them.
    has_completed: bool,
    section: String,
    values: Vec<(String, f64)>,
}

impl Boxes {
    /// Whether it waits for a border.
    pub(super) const fn is_open(&self) -> bool {
        !self.values.is_empty()
    }

    pub(super) fn read(&mut self, line: &str) -> Read {
        if line.len() >= 3 && line.bytes().all(|byte| byte == b'-') {
            let mut values = std::mem::take(&mut self.values);
            self.section.clear();
            self.follows_border = true;
            let (at, column) = position(&values);
            values.retain(|(name, _)| !name.eq_ignore_ascii_case(column));
            let has_result = values
                .iter()
                .any(|(name, _)| is_result(&name.to_ascii_lowercase()));
            let step = at.step.or(at.epoch).filter(|_| has_result);
            self.has_completed |= step.is_some();
            return match step {
                Some(step) => Read::Complete(step, values),
                None => Read::Incomplete(values),
            };
        }
        let cells = line
            .strip_prefix('|')
            .and_then(|line| line.strip_suffix('|')?.split_once('|'));
        let row = cells.filter(|(name, value)| {
            !name.trim().contains(' ') && !value.trim().contains([' ', '|'])
        });
        self.follows_border &= line.starts_with('|') || self.is_open();
        let is_in_box = self.follows_border || self.has_completed;
        let Some((name, value)) = row else {
            if !is_in_box && !line.starts_with('|') {
                self.values.clear();
            }
            return Read::Other;
        };

        // The rows of a section are indented. Other loggers align all names to the right.
        if !name.starts_with("  ") {
            self.section.clear();
        }
        let name = name.trim();
        if name.ends_with('/') {
            name.clone_into(&mut self.section);
        } else if let Ok(value) = value.trim().parse()
            && self.values.len() < MAX_ROWS
        {
            self.values.push((format!("{}{name}", self.section), value));
        }
        // Until a border follows, the row may also be part of something else.
        if is_in_box { Read::Part } else { Read::Other }
    }
}
