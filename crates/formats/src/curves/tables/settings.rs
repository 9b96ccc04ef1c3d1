//! Group columns that only repeat a setting of the job, as `seed` does in each trial of a sweep.
//!
//! Their value must not be part of the curves' names, or no two trials would have the same metric.

use std::collections::{BTreeSet, HashMap};

use super::Content;
use super::groups::is_in;
use super::rows::Row;

/// Most tables have one value in each of these. Those with a `fold` often have several.
const COLUMNS: &str = "seed trial run model";

/// Leaves the first value of each such column out of the names. A later row cannot rename points that are already recorded.
#[derive(Default)]
pub(super) struct Settings {
    /// By column, as it would appear in a name. `None` if an earlier attempt has it in its names.
    first: HashMap<String, Option<String>>,
}

impl Settings {
    pub(super) fn remove_from(
        &mut self,
        row: &mut Row,
        earlier: &BTreeSet<String>,
        content: &mut Content,
    ) {
        let mut is_first = |column: &str, label: String| {
            let first = self.first.entry(column.to_owned()).or_insert_with(|| {
                let prefix = format!("{label}/");
                let has_it = |name: &String| {
                    name.starts_with(&prefix) || name.contains(&format!("/{prefix}"))
                };
                (!earlier.iter().any(has_it)).then(|| label.clone())
            });
            if let Some(first) = first.as_ref().filter(|first| **first != label) {
                content.note_fault(&format!("first {column}"), || {
                    format!("its column {column} has several values; the curves of {first:.60} have plain names, and those of {label:.60} have `{label:.60}/` in theirs")
                });
            }
            first.as_ref() == Some(&label)
        };
        row.numbers.retain(|(name, number)| {
            !(is_in(name, COLUMNS) && is_first(name, format!("{name}{number}")))
        });
        row.texts.retain(|(name, text)| {
            !(is_in(name, COLUMNS) && !text.is_empty() && is_first(name, text.clone()))
        });
    }
}

/// Adds the curves of a finished table that has a single fold once more, without that fold in their names.
pub(super) fn add_curves_of_single_fold(content: &mut Content) {
    let is_fold = |name: &&str| {
        let lower = name.to_ascii_lowercase();
        lower
            .strip_prefix("fold")
            .is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let first = content.names.first().and_then(|name| name.split_once('/'));
    let Some(prefix) = first
        .map(|(fold, _)| fold)
        .filter(is_fold)
        .map(|fold| format!("{fold}/"))
    else {
        return;
    };
    let plain = content
        .names
        .iter()
        .map(|name| name.strip_prefix(&prefix).map(str::to_owned));
    let Some(plain) = plain.collect::<Option<Vec<_>>>() else {
        return;
    };
    for point in content.points.clone() {
        content.add(plain[point.curve].clone(), point.step, point.value);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::tests::points;
    use super::super::{Earlier, read};

    #[test]
    fn the_trials_of_a_sweep_have_the_same_metrics() {
        for (path, text, expected) in [
            (
                "results.csv",
                "epoch,seed,loss\n1,2,5\n2,2,4\n",
                "loss@1=5 loss@2=4",
            ),
            (
                "results.csv",
                "epoch,model,split,loss\n1,vit,val,5\n",
                "val/loss@1=5",
            ),
            (
                "log.txt",
                r#"{"epoch": 1, "model": "vit", "loss": 5}"#,
                "loss@1=5",
            ),
            (
                "results.csv",
                "epoch,fold,loss\n1,2,5\n",
                "fold2/loss@1=5 loss@1=5",
            ),
            (
                "results.csv",
                "epoch,fold,loss\n1,2,5\n1,3,4\n",
                "fold2/loss@1=5 fold3/loss@1=4",
            ),
        ] {
            assert_eq!(points(path, text, 0), expected);
        }
    }

    #[test]
    fn further_values_get_curves_of_their_own_and_a_warning() {
        let text = "epoch,model,seed,loss\n1,a,1,5\n1,a,2,4\n1,b,1,3\n1,b,2,2\n";
        let expected = "loss@1=5 seed2/loss@1=4 b/loss@1=3 seed2/b/loss@1=2";
        assert_eq!(points("results.csv", text, 0), expected);
        let content = read("results.csv", text, &Earlier::default(), true).unwrap();
        assert!(content.faults["first seed"].contains("seed1 have plain names"));
    }

    #[test]
    fn a_resumed_attempt_continues_the_curve_of_its_seed() {
        let earlier = Earlier {
            rows: 0,
            metrics: Arc::new(["loss", "seed2/loss"].map(str::to_owned).into()),
        };
        let content = read("results.csv", "epoch,seed,loss\n3,2,5\n", &earlier, true).unwrap();
        assert_eq!(content.names, ["seed2/loss"]);
    }
}
