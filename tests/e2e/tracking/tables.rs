//! Tables that a later attempt finds among the restored outputs, and writes again.

use std::ops::Range;

use serde_json::{Value, json};
use service::view::SeriesView;

use super::integrity::finished_job;
use crate::harness::Lab;

const SAVE: &str = "mkdir -p ckpt; echo 1 > ckpt/state";

/// Prints `loss` for some epochs, and writes the rows of others into a new or an existing table. Values depend only on the epoch.
fn attempt(table: &str, printed: Range<u32>, rows: Range<u32>, then: &str) -> Value {
    let mut steps = Vec::from_iter(printed.map(|epoch| json!(["print", "loss", epoch, 1])));
    let header = if rows.start == 0 {
        format!("echo step,val_loss > {table};")
    } else {
        String::new()
    };
    let rows = Vec::from_iter(rows.map(|epoch| format!("echo {epoch},1{epoch} >> {table};")));
    steps.push(json!([
        "shell",
        format!("{header}{} {then}", rows.concat())
    ]));
    json!(steps)
}

#[test]
fn rows_that_a_later_attempt_writes_again_unchanged_stay_in_their_curve() {
    let lab = Lab::new();
    let node = lab.one();
    for table in ["history.csv", "metrics.csv"] {
        for (save, later, end) in [
            (SAVE, vec![attempt(table, 3..8, 0..8, "")], 8),
            (SAVE, vec![attempt(table, 3..5, 0..5, "")], 5),
            (SAVE, vec![attempt(table, 3..6, 0..6, "")], 6),
            (SAVE, vec![attempt(table, 3..5, 3..5, "")], 5),
            ("", vec![attempt(table, 0..8, 0..8, "")], 8),
            ("", vec![attempt(table, 0..4, 0..4, "")], 4),
            (
                "",
                vec![
                    attempt(table, 0..7, 0..7, ""),
                    attempt(table, 0..9, 0..9, ""),
                ],
                9,
            ),
        ] {
            let attempts = json!([vec![attempt(table, 0..6, 0..6, save)], later].concat());
            let id = finished_job(&node, &["--checkpoint", "ckpt"], &attempts);
            let series: SeriesView = node.ask(&["metrics", &id, "val_loss"]);
            let values = Vec::from_iter(series.points.iter().map(|point| point.last.to_string()));
            let expected = Vec::from_iter((0..end).map(|epoch| format!("1{epoch}")));
            assert_eq!(values, expected, "{attempts}");
            assert!(!node.logs(&id).contains("rows were removed"), "{attempts}");
        }
    }
}
