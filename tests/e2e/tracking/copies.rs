//! What a client sends again, or later, is not taken for what a job recorded.

use serde_json::{Value, json};

use super::integrity::finished_job;
use super::{Client, steps};
use crate::harness::{Lab, Node};

/// The values of each model's metrics, newest model first.
fn model_values(node: &Node) -> Vec<Vec<Value>> {
    let found = Client::of(node).mlflow("logged-models/search", &json!({"experiment_ids": ["0"]}));
    let values = |model: &Value| {
        let points = model["data"]["metrics"].as_array().into_iter().flatten();
        points.map(|point| point["value"].clone()).collect()
    };
    found["models"]
        .as_array()
        .unwrap()
        .iter()
        .map(values)
        .collect()
}

#[test]
fn logging_a_model_leaves_a_printed_curve_whole() {
    let lab = Lab::new();
    let node = lab.one();
    let script = json!([[
        ["print", "loss", 0, 2],
        ["print", "loss", 1, 1],
        ["log_model", "loss"]
    ]]);
    let job = finished_job(&node, &[], &script);
    assert_eq!(steps(&node, &job, "loss"), [0, 1]);
    assert_eq!(model_values(&node), [[2.0]]);
}

#[test]
fn logging_a_model_does_not_bring_back_the_points_of_a_failed_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let script = json!([
        [["mlflow", "acc", 0, 0.75]],
        [["log_model", "acc"], ["mlflow", "acc", 0, 0.5]]
    ]);
    let job = finished_job(&node, &[], &script);
    let exported = node.muster(&["metrics", &job, "acc", "--csv"]).success();
    assert!(
        exported.contains("0.5") && !exported.contains("0.75"),
        "{exported}"
    );
    assert_eq!(model_values(&node).concat(), Vec::<Value>::new());
}

#[test]
fn an_upload_after_the_end_belongs_to_no_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let job = finished_job(
        &node,
        &[],
        &json!([[["upload", "own.txt", 1], ["upload", "score.txt", 1]]]),
    );
    for name in ["score.txt", "late.txt"] {
        assert_eq!(Client::of(&node).upload(&job, name, "2"), 200);
    }
    for (options, expected) in [
        (&["--attempt", "1"][..], [true, false, false]),
        (&[], [true; 3]),
    ] {
        let files = node
            .muster(&[&["get", &job, "--list"], options].concat())
            .success();
        assert_eq!(
            ["own.txt", "score.txt", "late.txt"].map(|name| files.contains(name)),
            expected,
            "{files}"
        );
    }
}
