//! A column named `batch`, which is either a counter or the batch size.

use super::position;
use super::rows::Row;

/// Whether it grows within an epoch, in a table without another step. `None` until a second row shows that.
pub(super) fn counts_batches(mut rows: impl Iterator<Item = Row>) -> Option<bool> {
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

/// Gives a counter the name of a step column.
pub(super) fn with_batch_step(mut row: Row, counts_batches: bool) -> Row {
    for (name, _) in &mut row.numbers {
        if counts_batches && name.eq_ignore_ascii_case("batch") {
            "batch_idx".clone_into(name);
        }
    }
    row
}
