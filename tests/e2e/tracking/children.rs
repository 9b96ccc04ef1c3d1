//! The runs that a job starts are among its results, whatever happens to them later.

use serde_json::{Value, json};

use super::Client;
use super::integrity::finished_job;
use crate::harness::Lab;

#[test]
fn verify_compares_the_texts_that_a_child_uploaded_and_refuses_once_they_are_purged() {
    let lab = Lab::new();
    let node = lab.one();
    let job = |label: &str| {
        let attempts = json!([[
            ["start", "cv"],
            ["start", "fold"],
            ["upload", "labels.txt", label],
            ["finish"]
        ]]);
        finished_job(&node, &[], &attempts)
    };
    let (first, second) = (job("cut"), job("clip"));
    let report = lab.path().join("report");
    let verify = || {
        node.muster(&[
            "verify",
            &first,
            "--against",
            &second,
            "--report",
            report.to_str().unwrap(),
        ])
    };
    verify().failure(3);
    node.muster(&["purge", &first, &second, "--reason", "test"])
        .success();
    assert!(verify().failure(1).contains("are gone"));
}

#[test]
fn verify_covers_a_child_that_is_a_draft_and_refuses_once_a_child_is_purged_or_erased() {
    let lab = Lab::new();
    let node = lab.one();
    let report = lab.path().join("report");
    let pair = |child: &Value| {
        ["cut", "clip"].map(|label| {
            let mut script = json!([[
                ["start", "cv"],
                ["mlflow", "rate", 0, 1],
                child,
                ["upload", "a.pt", label]
            ]]);
            if child[0] == "start" {
                script[0].as_array_mut().unwrap().push(json!(["finish"]));
            }
            let job = finished_job(&node, &[], &script);
            (job, node.show("fold").summary.id)
        })
    };
    let verify = |[(first, _), (second, _)]: &[(String, String); 2]| {
        let report = report.to_str().unwrap();
        node.muster(&["verify", first, "--against", second, "--report", report])
    };
    verify(&pair(&json!(["use_draft", "fold"]))).failure(3);

    for (command, expected) in [("purge", "was purged"), ("delete", "was erased")] {
        let jobs = pair(&json!(["start", "fold"]));
        for (_, child) in &jobs {
            node.muster(&[command, child, "--reason", "test"]).success();
        }
        assert!(verify(&jobs).failure(1).contains(expected));
        assert!(!node.show(&jobs[0].0).summary.edited);
    }
}

#[test]
fn a_later_change_of_a_child_that_its_job_left_open_is_an_edit() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    for (endpoint, mut change) in [
        (
            "runs/log-metric",
            json!({"key": "auc", "value": 0.99, "step": 0, "timestamp": 1}),
        ),
        ("runs/log-parameter", json!({"key": "lr", "value": "1"})),
        ("runs/update", json!({"status": "FINISHED"})),
    ] {
        let script = json!([[
            ["start", "cv"],
            ["nested", "fold"],
            ["mlflow", "auc", 0, 0.5]
        ]]);
        finished_job(&node, &[], &script);
        let child = node.show("fold").summary;
        assert!(!child.edited);
        change["run_id"] = json!(child.id);
        client.mlflow(endpoint, &change);
        assert!(node.show(&child.id).summary.edited, "{endpoint}");
    }
}

#[test]
fn moving_a_child_run_to_another_parent_does_not_hide_it_from_verify() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let elsewhere = client.start("elsewhere");
    let script = json!([[
        ["start", "own"],
        ["mlflow", "rate", 0, 1],
        ["start", "child"],
        ["mlflow", "auc", 0, "random"],
        ["finish"]
    ]]);
    let [first, second] = [(); 2].map(|()| {
        let job = finished_job(&node, &[], &script);
        let tag = json!({"run_id": node.show("child").summary.id, "key": "mlflow.parentRunId", "value": elsewhere});
        client.mlflow("runs/set-tag", &tag);
        job
    });
    let report = lab.path().join("report");
    let verdict = node.muster(&[
        "verify",
        &first,
        "--against",
        &second,
        "--report",
        report.to_str().unwrap(),
    ]);
    assert!(
        verdict.err.contains("was edited after its end"),
        "{verdict:?}"
    );
}
