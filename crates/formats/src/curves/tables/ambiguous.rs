//! Columns that are either a counter or a setting: `batch` and `total_steps`.

use super::position;
use super::rows::Row;
use crate::curves::names::is_among;
use crate::curves::steps::Position;

pub(super) struct Ambiguous {
    counts_batches: bool,
    planned_total: &'static str,
}

impl Ambiguous {
    /// `None` until further rows decide it.
    pub(super) fn of<Rows: Iterator<Item = Row>>(
        rows: impl Fn() -> Rows,
        is_final: bool,
    ) -> Option<Self> {
        Some(Self {
            counts_batches: counts_batches(rows()).or(is_final.then_some(false))?,
            planned_total: planned_total(rows()).or(is_final.then_some(""))?,
        })
    }

    /// Afterwards, only counters have the names of step columns.
    pub(super) fn resolve(&self, mut row: Row) -> Row {
        let has_counter = position(&row.numbers).0 != Position::default();
        for (name, _) in &mut row.numbers {
            if !has_counter
                && is_among(&name.to_ascii_lowercase(), "epoch_idx epoch_id epoch_index")
            {
                "epoch".clone_into(name);
            }
            if self.counts_batches && name.eq_ignore_ascii_case("batch") {
                "batch_idx".clone_into(name);
            }
        }
        row.remove(self.planned_total);
        row
    }
}

/// Whether `batch` grows within an epoch, in a table without another step. `None` until a second row shows that.
fn counts_batches(mut rows: impl Iterator<Item = Row>) -> Option<bool> {
    let counters = |row: Row| {
        let (at, _) = position(&row.numbers);
        at.epoch
            .zip(row.number("batch"))
            .filter(|_| at.step.is_none())
    };
    let Some((epoch, batch)) = rows.next().and_then(counters) else {
        return Some(false);
    };
    let second = counters(rows.next()?);
    Some(second.is_some_and(|second| second.0 == epoch && second.1 > batch))
}

/// The column that holds the planned length, or an empty name. `total_steps` is no counter if it stays while another counter moves.
/// `None` until a second row shows that.
fn planned_total(rows: impl Iterator<Item = Row>) -> Option<&'static str> {
    let mut rows = rows.map(|mut row| {
        let (total, column) = position(&row.numbers);
        row.remove(column);
        (column, total, position(&row.numbers).0)
    });
    let may_be_planned = |(column, total, own): &(&str, Position, Position)| {
        column.starts_with("total_") && own.step.is_some() && own.step < total.step
    };
    let Some((column, total, own)) = rows.next().filter(may_be_planned) else {
        return Some("");
    };
    let (_, next_total, _) = rows.find(|next| (next.1, next.2) != (total, own))?;
    Some(if next_total == total { column } else { "" })
}
