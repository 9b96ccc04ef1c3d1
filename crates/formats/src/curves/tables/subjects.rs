//! Finds tables whose rows are of different subjects or settings, each with the epoch at which it ended.

use std::collections::BTreeSet;

use super::groups::{GROUP_COLUMNS, NAME_COLUMNS};
use super::rows::{Row, is_missing};
use crate::curves::names::{is_among, is_result, is_setting, parts};

/// A longer table is judged by its start.
const MAX_ROWS: usize = 50;
/// Columns that differ in each row of an ordinary log too.
const OF_LOGS: &str = "time timestamp date datetime at id uuid hash checkpoint ckpt path file note notes comment message sample \
    text event stage phase status";

/// Whether a search may vary the number with this lower-case name.
fn is_searched(name: &str) -> bool {
    const OTHERS: &str =
        "lr rate decay wd momentum dropout hidden units layers depth width dim heads bs";
    is_setting(name) || parts(name).any(|part| is_among(part, OTHERS)) && !is_result(name)
}

fn has_own_curves(column: &str) -> bool {
    is_among(column, GROUP_COLUMNS) || is_among(column, NAME_COLUMNS)
}

#[derive(Default)]
pub(super) struct Subjects {
    steps: Vec<i64>,
    /// The columns that may name a subject or a setting, whether they hold words, and their value in each row.
    columns: Vec<(String, bool, Vec<String>)>,
}

impl Subjects {
    pub(super) fn see(&mut self, row: &Row, step: i64, counter: &str) {
        if self.steps.len() == MAX_ROWS {
            return;
        }
        let is_word = |text: &str| {
            text.starts_with(char::is_alphabetic) && !text.contains([':', '/']) && !is_missing(text)
        };
        let words = row.texts.iter().filter(|(_, text)| is_word(text));
        let before =
            (row.numbers.iter()).take_while(|(name, _)| !name.eq_ignore_ascii_case(counter));
        let settings = before.filter(|(name, _)| is_searched(&name.to_ascii_lowercase()));
        let cells = (words.map(|(name, text)| (name, true, text.clone())))
            .chain(settings.map(|(name, number)| (name, false, number.to_string())));
        let mut cells = Vec::from_iter(cells);
        if self.steps.is_empty() {
            cells.retain(|(name, ..)| {
                let name = name.to_ascii_lowercase();
                !is_result(&name)
                    && !has_own_curves(&name)
                    && !parts(&name).any(|part| is_among(part, OF_LOGS))
            });
            let start = |(name, is_word, _): &(&String, bool, String)| {
                ((*name).clone(), *is_word, Vec::new())
            };
            self.columns = Vec::from_iter(cells.iter().map(start));
        }
        self.columns.retain_mut(|(column, _, seen)| {
            let own = cells.iter().find(|(name, ..)| *name == column);
            seen.extend(own.map(|(_, _, value)| value.clone()));
            own.is_some()
        });
        self.steps.push(step);
    }

    pub(super) fn warning(&self) -> Option<String> {
        // A schedule changes a setting in each row too, and the last step may end an interval early.
        let gaps = Vec::from_iter(
            self.steps
                .windows(2)
                .map(|pair| pair[1].saturating_sub(pair[0])),
        );
        let is_uneven = gaps.split_last().is_some_and(|(last, others)| {
            *last > gaps[0] || others.iter().any(|gap| *gap != gaps[0])
        });
        let varying = Vec::from_iter(self.columns.iter().filter(|(_, is_word, values)| {
            (*is_word || is_uneven) && values.iter().any(|value| *value != values[0])
        }));
        let row = |at: usize| Vec::from_iter(varying.iter().map(|(.., values)| &values[at]));
        let rows = BTreeSet::from_iter((0..self.steps.len()).map(row));
        if varying.is_empty() || rows.len() < self.steps.len() {
            return None;
        }
        let names =
            Vec::from_iter(varying.iter().map(|(name, ..)| format!("{name:?}"))).join(" or ");
        Some(format!(
            "each row has another {names:.200}; if the rows are of different trainings or samples, its curves mix them, and their last values are those of one row"
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::tables::{Earlier, read};

    #[test]
    fn a_table_with_a_row_for_each_subject_or_setting_gets_a_warning() {
        for (text, is_warned) in [
            ("subject,epoch,acc\nS1,10,0.6\nS2,20,0.7\nS3,30,0.8\n", true),
            ("epoch,optimizer,acc\n10,adam,0.6\n25,sgd,0.7\n", true),
            ("lr,epoch,acc\n0.1,10,0.6\n0.2,20,0.7\n0.3,50,0.8\n", true),
            ("lr,epoch,acc\n0.3,10,0.6\n0.2,20,0.7\n0.1,25,0.8\n", false),
            (
                "lr,hidden,epoch,acc\n1,32,7,0.6\n1,64,12,0.7\n2,32,25,0.8\n",
                true,
            ),
            (
                "act,opt,epoch,acc\nelu,sgd,5,0.6\nelu,adam,6,0.7\ngelu,sgd,7,0.8\n",
                true,
            ),
            (
                "depth,epoch,acc\n1,9,0.6\n2,30,0.7\n3,35,0.8\n4,37,0.8\n",
                true,
            ),
            (
                "lr,hidden,epoch,acc\n1,32,1,0.6\n1,32,2,0.7\n2,32,5,0.8\n",
                false,
            ),
            ("subject,epoch,acc\nS1,1,0.6\nS1,2,0.7\n", false),
            ("epoch,checkpoint,acc\n1,e1.pt,0.6\n2,e2.pt,0.7\n", false),
            ("epoch,model,acc\n1,a,0.6\n2,b,0.7\n", false),
        ] {
            let content = read("results.csv", text, &Earlier::default(), true).unwrap();
            assert_eq!(content.faults.contains_key("subjects"), is_warned, "{text}");
        }
    }
}
