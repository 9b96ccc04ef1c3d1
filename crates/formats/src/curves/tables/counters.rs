//! The columns that give the step of a row.

use std::collections::HashMap;

use serde_json::Value;

use crate::curves::json;
use crate::curves::names::is_result;
use crate::curves::steps::Position;

/// In order of preference. The first seven count through all epochs.
pub(super) const STEP_COLUMNS: [&str; 16] = [
    "global_step",
    "_step",
    "current_steps",
    "total_timesteps",
    "time/total_timesteps",
    "timesteps",
    "total_steps",
    "step",
    "iteration",
    "iter",
    "itr",
    "training_iteration",
    "batch_idx",
    "update",
    "episode",
    "round",
];
const GLOBAL_COLUMNS: usize = 7;

/// The counters of a row, and the column that gives its step.
pub(in crate::curves) fn position(numbers: &[(String, f64)]) -> (Position, &'static str) {
    let whole = |column: &str| {
        let (_, number) = numbers
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(column))?;
        json::whole(&Value::from(*number))
    };
    let step = STEP_COLUMNS
        .iter()
        .enumerate()
        .find_map(|(rank, column)| Some((rank, *column, whole(column)?)))
        // Evaluators write -1 for the end of an epoch.
        .filter(|(.., step)| *step != -1 || whole("epoch").is_none());
    // A round of federated or active learning contains epochs.
    if let (Some((_, "round", round)), Some(epoch)) = (step, whole("epoch")) {
        return (Position::within(round, epoch), "epoch");
    }
    let position = Position {
        epoch: whole("epoch").filter(|_| step.is_none_or(|(rank, ..)| rank >= GLOBAL_COLUMNS)),
        step: step.map(|(.., step)| step),
        total: None,
    };
    (position, step.map_or("epoch", |(_, column, _)| column))
}

/// Notices a column that is named like a counter and is none, such as the `step` that holds the length of each `episode`.
#[derive(Default)]
pub(super) struct Rivals {
    /// The step of the previous row, and its other counter.
    last: Option<(i64, f64)>,
}

impl Rivals {
    /// A fault if the step falls while another counter of the row rises.
    pub(super) fn see(
        &mut self,
        numbers: &[(String, f64)],
        step: i64,
        column: &str,
    ) -> Option<String> {
        let is_rival =
            |name: &str| name != column && ["episode", "iteration", "iter"].contains(&name);
        let (name, count) = numbers
            .iter()
            .find(|(name, _)| is_rival(&name.to_ascii_lowercase()))?;
        let (last_step, last_count) = self.last.replace((step, *count))?;
        (step < last_step && *count > last_count).then(|| {
            format!("its steps come from the column {column:?}, which falls while {name:?} rises, so the last value may not be the last row's; if it is no counter, rename it")
        })
    }
}

/// Notices a result whose rows have different counters, such as epochs at first and then steps.
#[derive(Default)]
pub(super) struct Axes {
    by_curve: HashMap<String, &'static str>,
}

impl Axes {
    /// `column` gives the step of this point; it is empty if rows are counted.
    pub(super) fn see(&mut self, curve: &str, column: &'static str) -> Option<String> {
        let Some(first) = self.by_curve.get(curve) else {
            self.by_curve.insert(curve.to_owned(), column);
            return None;
        };
        let has_changed = *first != column && !first.is_empty() && !column.is_empty();
        (has_changed && is_result(&curve.to_ascii_lowercase())).then(|| {
            format!("the steps of {curve:?} come from {first:?} in some rows and from {column:?} in others; give every row the same counter")
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::tables::tests::points;

    #[test]
    fn a_step_of_minus_one_is_the_end_of_its_epoch() {
        let text = "epoch,step,accuracy\n1,-1,0.25\n2,-1,0.5\n";
        assert_eq!(
            points("eval.csv", text, 0),
            "step@1=-1 accuracy@1=0.25 step@2=-1 accuracy@2=0.5"
        );
    }
}
