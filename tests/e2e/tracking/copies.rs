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

    // Autologging has created the model, and given it points, before the training.
    let job = finished_job(&node, &[], &json!([[["autolog"]]]));
    assert_eq!(steps(&node, &job, "loss"), [0, 1]);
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

fn create_model(client: &Client<'_>, run: &str) -> Value {
    let model = json!({"experiment_id": "0", "name": "m", "source_run_id": run});
    client.mlflow("logged-models", &model)["model"]["info"]["model_id"].take()
}

#[test]
fn a_later_attempt_replaces_its_points_in_a_model_as_in_its_run() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let owner = client.start("train");
    let model = create_model(&client, &owner);
    client.finish(&owner);
    let point = |name: &str, step: i64, value: f64| json!(["evaluate", model, name, step, value]);
    let count = |filter: &str| {
        let search = json!({"experiment_ids": ["0"], "filter": filter});
        let found = client.mlflow("logged-models/search", &search);
        found["models"].as_array().map_or(0, Vec::len)
    };

    let restarts = json!([
        [point("auc", 0, 0.99), point("f1", 0, 0.98)],
        [point("auc", 0, 0.5)]
    ]);
    finished_job(&node, &[], &restarts);
    assert_eq!(model_values(&node), [[0.5]]);

    let resumes = json!([
        [
            point("acc", 0, 0.1),
            point("acc", 1, 0.9),
            point("acc", 2, 0.97)
        ],
        [point("acc", 1, 0.25)]
    ]);
    finished_job(&node, &[], &resumes);
    assert_eq!(model_values(&node), [[0.25, 0.5]]);
    assert_eq!(
        ["metrics.acc > 0.8", "metrics.f1 > 0", "metrics.auc = 0.5"].map(count),
        [0, 0, 1]
    );
    assert!(!node.muster(&["show", &owner]).success().contains("edited"));
}

#[test]
fn linking_a_point_of_an_ended_run_to_a_model_is_audited() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    let models = [(); 3].map(|()| create_model(&client, &run));
    let log = |model: &Value, step: i64, value: f64| {
        let point = json!({"run_id": run, "model_id": model, "key": "auc", "value": value, "step": step, "timestamp": 1});
        client.mlflow("runs/log-metric", &point);
    };
    log(&models[0], 1, 0.5);
    log(&models[1], 2, 0.9);
    client.finish(&run);

    for (model, old, is_edit) in [
        (&models[2], "none", false),
        (&models[0], "0.5 at step 1", true),
    ] {
        log(model, 2, 0.9);
        let audit = node.muster(&["audit"]).success();
        assert!(audit.contains(&format!("was {old}, logged 0.9")), "{audit}");
        assert_eq!(
            node.muster(&["show", &run]).success().contains("edited"),
            is_edit
        );
    }
}

#[test]
fn every_step_that_a_late_batch_repeats_is_audited_with_its_old_value() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    client.log(&run, 1, 0.5);
    client.log(&run, 2, 0.6);
    client.finish(&run);
    let points = [1, 2, 3]
        .map(|step| json!({"key": "loss", "value": step, "step": step, "timestamp": 9_000}));
    client.mlflow("runs/log-batch", &json!({"run_id": run, "metrics": points}));
    let audit = node.muster(&["audit"]).success();
    for change in ["at step 1: 0.5 -> 1", "at step 2: 0.6 -> 2"] {
        assert!(audit.contains(change), "{audit}");
    }
}
