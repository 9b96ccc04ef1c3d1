//! The status of a job's own run, where it differs from the job's exit.

use serde_json::{Value, json};

use super::{Client, submit_job};
use crate::harness::Lab;

#[test]
fn a_jobs_first_run_keeps_its_own_failure_and_is_not_failed_by_a_later_run() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let crash = json!(["shell", "kill -9 $PPID"]);
    let cases: [(Value, &str, &str); 6] = [
        (
            json!([[["start", "a"], ["fail"], ["start", "b"], ["finish"]]]),
            "finished",
            "FAILED",
        ),
        (json!([[["start", "a"], ["fail"]]]), "finished", "FAILED"),
        (
            json!([[["start", "a"], ["finish"], ["start", "b"], crash]]),
            "failed",
            "FINISHED",
        ),
        // MLflow also finishes a run after an uncaught exception.
        (
            json!([[["start", "a"], ["finish"], crash]]),
            "failed",
            "FAILED",
        ),
        (
            json!([[["start", "a"], ["fail"]], [["start", "a"]]]),
            "finished",
            "FINISHED",
        ),
        (
            json!([[["start", "a"], ["fail"]], [["finish"]]]),
            "finished",
            "FINISHED",
        ),
    ];
    for (attempts, state, status) in cases {
        let retries = (attempts.as_array().unwrap().len() - 1).to_string();
        let script = concat!(include_str!("event_file.py"), include_str!("job.py"));
        let steps = attempts.to_string();
        let id = node.submit(&["--retries", &retries, "--", "python3", "-c", script, &steps]);
        node.wait_end(&id);

        let filter = format!("status = '{status}' and run_id = '{id}'");
        let found = client.mlflow(
            "runs/search",
            &json!({"experiment_ids": ["0"], "filter": filter}),
        );
        assert_eq!(found["runs"][0]["info"]["status"], status, "{attempts}");
        let summary = node.show(&id).summary;
        assert_eq!(
            (&*summary.state, summary.edited),
            (state, false),
            "{attempts}"
        );
        let status = status.to_lowercase();
        let is_named = summary.reason.contains(&format!("its first run {status}"));
        assert_eq!(is_named, status != state, "{attempts}: {}", summary.reason);
    }
}

#[test]
fn a_first_run_that_fails_only_in_the_repeat_is_a_difference() {
    let lab = Lab::new();
    let node = lab.one();
    let mark = node.data().join("reports");
    let steps = json!([[
        ["start", "a"],
        ["mlflow", "loss", 0, 0.5],
        ["fail_in_repeat"]
    ]]);
    let id = submit_job(&node, &[], &steps);
    node.wait_end(&id);
    let verdict = node.muster(&["verify", &id, "--report", mark.to_str().unwrap()]);
    assert!(
        verdict.out.contains("the status of run 1"),
        "{}",
        verdict.out
    );
}
