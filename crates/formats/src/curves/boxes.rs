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
    /// A row, or a border that completes nothing.
    Part,
    /// The last border of a box, with its step and values.
    Complete(i64, Vec<(String, f64)>),
}

/// The rows since the last border.
#[derive(Debug, Default)]
pub(super) struct Boxes {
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
            let mut values = std::mem::take(self).values;
            let (at, column) = position(&values);
            values.retain(|(name, _)| !name.eq_ignore_ascii_case(column));
            let has_result = values
                .iter()
                .any(|(name, _)| is_result(&name.to_ascii_lowercase()));
            let step = at.step.or(at.epoch).filter(|_| has_result);
            return step.map_or(Read::Part, |step| Read::Complete(step, values));
        }
        let cells = line
            .strip_prefix('|')
            .and_then(|line| line.strip_suffix('|')?.split_once('|'));
        let row = cells.filter(|(name, value)| {
            !name.trim().contains(' ') && !value.trim().contains([' ', '|'])
        });
        let Some((name, value)) = row else {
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
        Read::Part
    }
}
