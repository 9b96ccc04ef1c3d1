//! Finds results whose cells turn empty while the table goes on. pandas writes NaN that way, but a logger may also stop logging
//! a value, so this gives a warning and no point.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::{NAME_COLUMNS, group_of};
use super::rows::Row;
use crate::curves::names::{is_among, is_result};

/// A table with more kinds of rows is sparse by design.
const MAX_SHAPES: usize = 100;

/// A kind of row: its group, and the columns in which it has numbers.
type Shape = (String, BTreeSet<String>);

/// The first and the last line of each kind of row.
#[derive(Default)]
pub(super) struct Gaps(BTreeMap<Shape, (u64, u64)>);

impl Gaps {
    pub(super) fn add(&mut self, row: &Row) {
        if self.0.len() > MAX_SHAPES {
            return;
        }
        let names = row.texts.iter();
        let names =
            names.filter(|(column, _)| is_among(&column.to_ascii_lowercase(), NAME_COLUMNS));
        let group = names.fold(group_of(row), |group, (_, name)| group + name);
        let columns = row.numbers.iter().map(|(name, _)| name.clone()).collect();
        let lines = self.0.entry((group, columns)).or_insert((row.line, 0));
        lines.1 = row.line;
    }

    /// The results that had a value in every row up to some line and none after it, with the first line that lacks it.
    pub(super) fn ended(&self) -> BTreeMap<&str, u64> {
        let mut last_rows = BTreeMap::new();
        for ((group, columns), (_, last)) in self.0.iter().filter(|_| self.0.len() <= MAX_SHAPES) {
            let is_value = |name: &str| name == "value" || is_result(name);
            for name in columns
                .iter()
                .filter(|name| is_value(&name.to_ascii_lowercase()))
            {
                let known = last_rows.entry((group, name)).or_insert((*last, columns));
                *known = (*known).max((*last, columns));
            }
        }

        // A row with other columns, such as Lightning's row for a validation, is not one in which the value is missing.
        let ended = last_rows
            .into_iter()
            .filter_map(|((group, name), (last, own))| {
                let lacking = self.0.iter().filter(|((other, columns), _)| {
                    other == group && columns.is_subset(own) && !columns.contains(name)
                });
                let first = lacking.map(|(_, (first, _))| *first).min()?;
                (first > last).then_some((name.as_str(), first))
            });
        ended.collect()
    }
}
