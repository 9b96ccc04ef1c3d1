//! What release 0.2.0 stored opens whole. See `tests/fixtures/level-8/README.md`.

use std::fs;

use serde_json::{Value, json};

use super::{
    assert_contains, check_audit_log, check_signed_exports, expected, id, output, restored,
    unpacked,
};
use crate::harness::{Lab, Node, PATIENCE, entries, wait_until};
use crate::tracking::erasure::files_with;
use crate::tracking::{Client, names, steps};
use crate::upgrade::wait_upgraded;

/// In the variables, parameters, metrics, console and files of the two erased experiments.
const ERASED: &str = "ERASED-4711";

/// The ended experiments, through the command line.
fn check_experiments(node: &Node, home: &Node) {
    for name in ["job", "retried", "mlflow", "nested", "clearml"] {
        let id = id(home, name);
        assert_contains(&node.ask(&["show", &id]), &expected(home, name), name);
        let metrics = format!("{name}-metrics");
        // The second attempt of `retried` starts at a later step. The release showed only that attempt.
        let last: &[&str] = if name == "retried" {
            &["--attempt", "2"]
        } else {
            &[]
        };
        assert_contains(
            &node.ask(&[&["metrics", &id], last].concat()),
            &expected(home, &metrics),
            &metrics,
        );
    }
    for (name, file, content) in [
        ("job", "model.txt", "weights of the job\n"),
        ("retried", "attempt.txt", "2\n"),
        (
            "mlflow",
            "artifacts/model/weights.txt",
            "weights of the run\n",
        ),
        ("clearml", "models/task.txt", "weights of the task\n"),
    ] {
        let outputs = format!("{name}-outputs");
        assert_contains(
            &node.ask(&["get", name, "--list"]),
            &expected(home, &outputs),
            &outputs,
        );
        assert_eq!(output(node, name, file), content);
    }
    let first_attempt = [
        "get",
        "retried",
        "attempt.txt",
        "--attempt",
        "1",
        "--to",
        "-",
    ];
    assert_eq!(node.muster(&first_attempt).success(), "1\n");
    assert!(node.logs("clearml").ends_with("console of the task\n"));
    assert_contains(
        &node.ask(&["model", "ls"]),
        &expected(home, "models"),
        "models",
    );
    assert_eq!(names(node, &["--where", "metrics.loss = 0.75"]), ["nested"]);
}

/// Repeats the calls of both client APIs that the release answered.
fn check_clients(node: &Node, home: &Node) {
    let client = Client::of(node);
    for call in expected(home, "clients").as_array().unwrap() {
        let [method, path, body] =
            ["method", "path", "body"].map(|key| call[key].as_str().unwrap());
        let (status, answer) = client.send(method, path, body);
        assert_eq!(status, 200, "{path}: {answer}");
        // A file's URL has the host that the request named.
        let answer = answer.replace("//localhost/clearml/", "//127.0.0.1:46007/clearml/");
        assert_contains(
            &serde_json::from_str(&answer).unwrap(),
            &call["answer"],
            path,
        );
    }
}

fn check_erasures(node: &Node, home: &Node) {
    let erased = expected(home, "erased");
    for (kind, reason) in [("job", "request 12"), ("run", "request 13")] {
        let message = node
            .muster(&["show", erased[kind].as_str().unwrap()])
            .failure(1);
        assert!(message.contains(reason), "{message}");
    }
    assert!(files_with(&node.data(), ERASED).is_empty());
}

fn check_ended(node: &Node, home: &Node) {
    check_experiments(node, home);
    check_clients(node, home);
    check_erasures(node, home);
}

/// What was only in journals and in an attempt's directory when the release was killed.
fn check_unsealed(node: &Node) {
    assert_eq!(steps(node, "unsealed", "loss"), [0, 1, 2, 3]);
    assert_eq!(node.logs("unsealed-task"), "only in the journal\n");
    let task = json!({"task": node.show("unsealed-task").summary.id});
    let plots: Value = Client::of(node).post("/events.get_task_plots", &task);
    assert_eq!(plots["data"]["plots"][0]["plot_str"], r#"{"data":[]}"#);

    let unreported = node.wait_end("unreported");
    assert_eq!(
        (&*unreported.summary.state, unreported.attempts.len()),
        ("finished", 1)
    );
    assert_eq!(
        node.logs("unreported"),
        "before\nmetric: loss=1 step=0\nafter\nmetric: loss=0.5 step=1\n"
    );
    assert_eq!(steps(node, "unreported", "loss"), [0, 1]);
    assert_eq!(output(node, "unreported", "late.txt"), "kept\n");
}

#[test]
fn a_data_directory_with_tracked_runs_opens_whole_with_and_without_its_index() {
    let lab = Lab::new();
    let a = unpacked(&lab, 8);
    let journals = a.data().join("journals");
    assert_eq!(entries(&journals).len(), 2);
    a.up(&[]);
    check_unsealed(&a);
    check_ended(&a, &a);

    wait_upgraded(&a);
    wait_until(PATIENCE, "the journals are sealed", || {
        entries(&journals).is_empty().then_some(())
    });
    a.kill();
    fs::remove_dir_all(a.data().join("index")).unwrap();
    a.up(&[]);
    check_unsealed(&a);
    check_ended(&a, &a);
    check_audit_log(&a);
}

#[test]
fn a_backup_with_tracked_runs_restores_whole() {
    let lab = Lab::new();
    let home = unpacked(&lab, 8);
    let b = restored(&lab, &home);
    check_ended(&b, &home);
    b.muster(&["audit", "verify"]).success();
}

#[test]
fn exports_with_coded_messages_verify_and_edits_are_detected() {
    let lab = Lab::new();
    check_signed_exports(&unpacked(&lab, 8), "plain");
}
