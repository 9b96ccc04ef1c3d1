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

fn is_border(line: &str) -> bool {
    line.len() >= 3 && line.bytes().all(|byte| byte == b'-')
}

/// The rows since the last border.
#[derive(Debug, Default)]
pub(super) struct Boxes {
    /// The last border ended no box, and only rows have followed it or begun a box.
    has_top_border: bool,
    /// The names in the last complete box. Their rows are part of one even without a border above them.
    known: Vec<String>,
    section: String,
    values: Vec<(String, f64)>,
}

impl Boxes {
    /// Whether it waits for a border.
    pub(super) const fn is_open(&self) -> bool {
        !self.values.is_empty()
    }

    /// The values of the rows without a border above them, if this line shows that none follows them either.
    pub(super) fn take_strays(&mut self, line: &str) -> Vec<(String, f64)> {
        if self.has_top_border || line.starts_with('|') || is_border(line) {
            return Vec::new();
        }
        let values = std::mem::take(&mut self.values);
        self.withheld(values)
    }

    /// The values whose rows were not also read as ordinary lines.
    fn withheld(&self, mut values: Vec<(String, f64)>) -> Vec<(String, f64)> {
        values.retain(|(name, _)| self.has_top_border || self.known.contains(name));
        values
    }

    fn close(&mut self) -> Read {
        let mut values = std::mem::take(&mut self.values);
        let names = Vec::from_iter(values.iter().map(|(name, _)| name.clone()));
        let is_top_border = names.is_empty();
        let (at, column) = position(&values);
        values.retain(|(name, _)| !name.eq_ignore_ascii_case(column));
        let has_result = values
            .iter()
            .any(|(name, _)| is_result(&name.to_ascii_lowercase()));
        let read = match at.step.or(at.epoch).filter(|_| has_result) {
            Some(step) => {
                self.known = names;
                Read::Complete(step, values)
            }
            None => Read::Incomplete(self.withheld(values)),
        };
        self.section.clear();
        self.has_top_border = is_top_border;
        read
    }

    pub(super) fn read(&mut self, line: &str) -> Read {
        if is_border(line) {
            return self.close();
        }
        let cells = line
            .strip_prefix('|')
            .and_then(|line| line.strip_suffix('|')?.split_once('|'));
        let row = cells.filter(|(name, value)| {
            !name.trim().contains(' ') && !value.trim().contains([' ', '|'])
        });
        self.has_top_border &= line.starts_with('|') || self.is_open();
        let Some((name, value)) = row else {
            return Read::Other;
        };

        // The rows of a section are indented. Other loggers align all names to the right.
        if !name.starts_with("  ") {
            self.section.clear();
        }
        let name = name.trim();
        let full_name = format!("{}{name}", self.section);
        let is_in_box = self.has_top_border || self.known.contains(&full_name);
        if name.ends_with('/') {
            name.clone_into(&mut self.section);
        } else if let Ok(value) = value.trim().parse()
            && self.values.len() < MAX_ROWS
        {
            self.values.push((full_name, value));
        }
        // Until a border follows, the row may also be part of something else.
        if is_in_box { Read::Part } else { Read::Other }
    }
}
