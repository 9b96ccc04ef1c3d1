//! Rows of statistics below those of the epochs, as `frame.loc["mean"] = frame.mean()` adds them.

use super::groups::GROUP_COLUMNS;
use super::rows::{Row, is_counter};
use crate::curves::names::is_among;

const LABELS: &str = "mean average avg std sd var median min max sum total count best overall";

#[derive(Default)]
pub(super) struct Summaries {
    /// The first column has had a number.
    has_index: bool,
    /// The epoch of the last row that counted.
    last_epoch: Option<f64>,
    has_fractions: bool,
}

impl Summaries {
    /// Whether a row has a label in place of its index, or a mean in place of its epoch. `cell` is its first.
    pub(super) fn includes(&mut self, row: &Row, (column, cell): (&str, &str)) -> bool {
        let is_in = |text: &str, list| is_among(&text.to_ascii_lowercase(), list);
        let epoch = row.number("epoch");
        let is_fraction = epoch.is_some_and(|epoch| epoch.fract() != 0.0);
        if self.has_index
            && is_in(cell, LABELS)
            && !is_in(column, GROUP_COLUMNS)
            && !is_counter(column)
            || is_fraction && !self.has_fractions && epoch < self.last_epoch
        {
            return true;
        }
        self.has_index |= cell.parse::<f64>().is_ok();
        self.has_fractions |= is_fraction;
        self.last_epoch = epoch;
        false
    }
}
