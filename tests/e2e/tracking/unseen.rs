//! Results and edits that are easy to overlook show in logs, lists and the audit log.

use serde_json::{Value, json};

use super::Client;
use super::integrity::finished_job;
use crate::harness::Lab;
use crate::harness::skip::say_skipped;

#[test]
fn what_changes_in_an_ended_or_reopened_run_is_audited_and_marked_in_every_list() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let clearml = |call: &str, body: Value| client.post(&format!("/v2.23/{call}"), &body);
    let audit = |id: &str| node.muster(&["audit", "-e", id]).success();
    let id = client.start("train");
    client.mlflow(
        "runs/set-tag",
        &json!({"run_id": id, "key": "site", "value": "east"}),
    );
    clearml(
        "tasks.edit",
        json!({"task": id, "script": {"entry_point": "train.py"}, "force": true}),
    );
    client.finish(&id);

    clearml(
        "events.add",
        json!({"task": id, "type": "log", "msg": "late"}),
    );
    assert!(
        audit(&id).contains("console: 4 bytes added"),
        "{}",
        audit(&id)
    );
    assert!(!node.show(&id).summary.edited);
    clearml("tasks.started", json!({"task": id, "force": true}));
    clearml(
        "tasks.edit",
        json!({"task": id, "script": {"entry_point": "other.py"}, "force": true}),
    );
    client.mlflow(
        "runs/set-tag",
        &json!({"run_id": id, "key": "site", "value": "west"}),
    );
    let entries = audit(&id);
    assert!(
        ["train.py", "other.py", "east", "west"]
            .iter()
            .all(|word| entries.contains(word)),
        "{entries}"
    );
    for options in [&["--csv"][..], &["--columns", "tags.site"]] {
        let list = node.muster(&[&["ls", "--all"], options].concat());
        assert!(
            list.err.contains("edited") && list.err.contains(&id),
            "{list:?}"
        );
    }
}

#[test]
fn a_plot_for_a_reopened_job_is_audited_and_text_views_show_nans() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let clearml = |call: &str, body: Value| client.post(&format!("/v2.23/{call}"), &body);
    let audit = |id: &str| node.muster(&["audit", "-e", id]).success();
    let job = finished_job(
        &node,
        &[],
        &json!([[
            ["plot", 1, "a"],
            [
                "shell",
                "echo metric: loss=nan step=1; echo metric: loss=1 step=2"
            ]
        ]]),
    );
    clearml("tasks.started", json!({"task": job, "force": true}));
    clearml(
        "events.add",
        json!({"task": job, "type": "plot", "metric": "roc", "variant": "", "iter": 1, "plot_str": "b"}),
    );
    assert!(
        audit(&job).contains("figure roc/ at step 1"),
        "{}",
        audit(&job)
    );
    assert!(
        node.muster(&["metrics", &job])
            .success()
            .contains("2 (1 NaN)")
    );
    assert!(
        node.muster(&["metrics", &job, "loss", "--plot"])
            .success()
            .contains("not drawn")
    );

    let point = json!({"task": job, "type": "training_stats_scalar", "metric": "loss", "variant": "loss", "iter": 1, "value": 0.1});
    clearml("events.add", point);
    let warning = node.muster(&["metrics", &job]).err;
    assert!(warning.contains("hide its own of loss"), "{warning}");
    let warning = node.muster(&["metrics", &job, "loss", "--csv"]).err;
    assert!(warning.contains("was edited after its end"), "{warning}");
}

#[test]
fn purge_spares_only_the_file_that_a_version_names() {
    let lab = Lab::new();
    let node = lab.one();
    let id = finished_job(
        &node,
        &[],
        &json!([[["shell", "echo own > model.pt"], ["upload", "model.pt", 1]]]),
    );
    node.muster(&["model", "register", "net", &id, "model.pt"])
        .success();
    node.muster(&["purge", &id]).success();
    let files = node.muster(&["get", &id, "--list"]).success();
    assert!(
        files.contains("model.pt") && !files.contains("artifacts/"),
        "{files}"
    );
}

#[test]
fn text_that_clearml_only_sends_is_in_the_log_of_its_job() {
    let Ok(clients) = std::env::var("E2E_CLIENTS") else {
        return say_skipped("E2E_CLIENTS names no virtual environment with clearml");
    };
    let lab = Lab::new();
    let node = lab.one();
    let script = "from clearml import Task
task = Task.init('p', 'n', auto_resource_monitoring=False, auto_connect_frameworks={'detect_repository': False})
task.get_logger().report_text('only' + ' sent', print_console=False)";
    let id = node.submit(&["--", &format!("{clients}/bin/python"), "-c", script]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    assert_eq!(node.logs(&id).matches("only sent").count(), 1);
}

#[test]
fn every_field_of_an_ended_run_is_audited_and_only_annotations_leave_it_unmarked() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let other = client.start("other");
    let (edit, inputs) = ("/v2.23/tasks.edit", "/api/2.0/mlflow/runs/log-inputs");
    let dataset =
        json!({"name": "holdout", "digest": "d1", "source_type": "local", "source": "{}"});
    for (path, mut body, text, is_marked) in [
        (
            inputs,
            json!({"datasets": [{"dataset": dataset}]}),
            "holdout",
            true,
        ),
        (
            edit,
            json!({"execution": {"model_labels": {"polyp": 1}}}),
            "polyp",
            true,
        ),
        (edit, json!({"type": "testing"}), "testing", true),
        (
            edit,
            json!({"parent": other}),
            &format!("parent: none -> \"{other}\""),
            true,
        ),
        (
            edit,
            json!({"runtime": {"hostname": "gpu-7"}}),
            "gpu-7",
            false,
        ),
        (edit, json!({"system_tags": ["pinned"]}), "pinned", false),
    ] {
        let id = client.start("train");
        client.finish(&id);
        body[if path == edit { "task" } else { "run_id" }] = json!(id);
        if path == edit {
            body["force"] = json!(true);
        }
        client.post(path, &body);
        let entries = node.muster(&["audit", "-e", &id]).success();
        assert!(entries.contains(text), "{text}: {entries}");
        assert_eq!(node.show(&id).summary.edited, is_marked, "{body}");
    }
}

#[test]
fn whatever_a_log_file_loses_is_named_in_the_log_or_the_verdict() {
    let lab = Lab::new();
    let node = lab.one();
    let run = |script: &str| {
        let script = format!("{}{script}", include_str!("event_file.py"));
        let id = node.submit(&["--", "python3", "-c", &script]);
        assert_eq!(node.wait_end(&id).summary.state, "finished");
        id
    };
    let events = |second: &str| {
        format!(
            "one, two, three = (scalar(step, b'loss', step + 0.1) for step in (1, 2, 3))
open('events.out.tfevents.1', 'wb').write(one + {second} + three)"
        )
    };
    for script in [
        // A crash leaves zeros where data was not written.
        events("two[:-6] + bytes(6)"),
        events("two[:3] + b'x' + two[4:]"),
        events("two[:20]"),
        "open('metrics.csv', 'w').write('step,loss\\n1,1.1\\n2,2.1,7\\n3,3.1\\n')".to_owned(),
    ] {
        let id = run(&script);
        let values = node.muster(&["metrics", &id, "loss", "--csv"]).success();
        let has = ["1.1", "3.1"].map(|value| values.contains(value));
        assert!(
            has == [true; 2] && values.lines().count() == 3,
            "{script}: {values}"
        );
        let log = node.muster(&["logs", &id]).err;
        let warnings = ["skipped damaged entries", "line 3 has 3 cells"];
        assert!(warnings.iter().any(|text| log.contains(text)), "{script}");
    }

    let many_files = run("for n in range(4100): open(f'events.out.tfevents.{n}', 'wb').close()");
    let log = node.muster(&["logs", &many_files]).err;
    assert_eq!(log.matches("more than 4096 log files").count(), 1, "{log}");

    let [first, second] = [(); 2].map(|()| run("for n in range(2001): print(f'metric: m{n}=1')"));
    let report = lab.path().to_str().unwrap();
    let verdict = node.muster(&["verify", &first, "--against", &second, "--report", report]);
    assert!(
        verdict.out.contains("beyond the limit of 2000 names"),
        "{verdict:?}"
    );
}

#[test]
fn the_audit_log_shows_a_repeated_step_of_a_reopened_run_and_a_late_change_in_a_long_value() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    let tag = |end: &str| {
        client.mlflow(
            "runs/set-tag",
            &json!({"run_id": id, "key": "config", "value": "x".repeat(300) + end}),
        )
    };
    tag("threshold=1");
    client.log(&id, 0, 0.7);
    client.log(&id, 1, 0.8);
    client.finish(&id);
    tag("threshold=2");
    client.mlflow("runs/update", &json!({"run_id": id, "status": "RUNNING"}));
    client.log(&id, 2, 0.85);
    client.log(&id, 0, 0.75);
    let entries = node.muster(&["audit", "-e", &id]).success();
    let has = [
        "threshold=1",
        "threshold=2",
        "was 0.7 at step 0, logged 0.75 at step 0",
        "logged 0.85",
    ]
    .map(|text| entries.contains(text));
    assert_eq!(has, [true, true, true, false], "{entries}");
}

#[test]
fn a_clearml_clone_outlives_its_original_and_a_new_model_address_marks_its_task() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let call = |endpoint: &str, body: Value| {
        client.post(&format!("/v2.23/{endpoint}"), &body)["data"]["id"].take()
    };
    let base = call("tasks.create", json!({"name": "base"}));
    let model = call(
        "models.create",
        json!({"name": "net", "task": base, "uri": "s3://good", "ready": false}),
    );
    let clone = call("tasks.clone", json!({"task": base}));
    for task in [&base, &clone] {
        call("tasks.started", json!({"task": task}));
        assert_eq!(client.upload(task.as_str().unwrap(), "result", "kept"), 200);
        call("tasks.completed", json!({"task": task}));
    }
    let [base, clone] = [&base, &clone].map(|id| id.as_str().unwrap());

    call("models.edit", json!({"model": model, "uri": "s3://bad"}));
    assert!(node.show(base).summary.edited);
    let audit = node.muster(&["audit", "-e", base]).success();
    assert!(
        audit.contains("s3://good") && audit.contains("s3://bad"),
        "{audit}"
    );

    node.muster(&["purge", base, "--reason", "space"]).success();
    node.muster(&["delete", base, "--reason", "asked"])
        .success();
    assert_eq!(
        node.muster(&["get", clone, "artifacts/result", "--to", "-"])
            .success(),
        "kept"
    );
}

#[test]
fn a_version_protects_its_files_however_its_source_is_spelled() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    for source in ["./a b", "other/../a b/", "a%20b"] {
        let run = client.start("train");
        assert_eq!(client.upload(&run, "a%20b/w", "approved"), 200);
        client.mlflow(
            "model-versions/create",
            &json!({"name": "net", "source": format!("runs:/{run}/{source}")}),
        );
        assert_eq!(client.upload(&run, "a%20b/w", "replaced"), 403, "{source}");
    }
}

#[test]
fn a_task_that_leaves_for_remote_execution_is_edited_only_if_it_has_results() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let script = json!({"entry_point": "train.py", "diff": "pass"});
    let point =
        json!({"type": "training_stats_scalar", "metric": "dice", "variant": "dice", "value": 0.5});
    let artifact = json!({"artifacts": [{"key": "report", "type": "text"}]});
    node.muster(&["queue", "resources", "default", "--gpus", "9"])
        .success();
    for last in ["tasks.enqueue", "tasks.reset"] {
        for (endpoint, body, is_edited) in [
            ("tasks.ping", &json!({}), false),
            ("events.add", &point, true),
            ("tasks.add_or_update_artifacts", &artifact, true),
        ] {
            let task = client.post(
                "/v2.23/tasks.create",
                &json!({"name": "remote", "script": script}),
            )["data"]["id"]
                .take();
            let force = json!({"force": true});
            for (endpoint, body) in [
                ("tasks.started", &force),
                (endpoint, body),
                ("tasks.completed", &force),
                ("tasks.stopped", &force),
                (last, &force),
            ] {
                let mut body = body.clone();
                body["task"] = task.clone();
                client.post(&format!("/v2.23/{endpoint}"), &body);
            }
            assert_eq!(
                node.show(task.as_str().unwrap()).summary.edited,
                is_edited,
                "{endpoint}, {last}"
            );
        }
    }
}

#[test]
fn what_a_reopened_run_gains_is_audited() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    client.finish(&id);
    client.mlflow("runs/update", &json!({"run_id": id, "status": "RUNNING"}));
    client.mlflow(
        "runs/log-parameter",
        &json!({"run_id": id, "key": "cohort", "value": "v2"}),
    );
    assert_eq!(client.upload(&id, "late.txt", "text"), 200);
    let audit = node.muster(&["audit", "-e", &id]).success();
    assert!(
        audit.contains(r#"cohort: none -> "v2""#) && audit.contains("late.txt: none -> "),
        "{audit}"
    );
}

#[test]
fn a_tensorboard_point_has_the_time_at_which_it_was_logged() {
    let lab = Lab::new();
    let node = lab.one();
    // The training loop's writer flushes last, after a later evaluation has logged the same step.
    let script = concat!(
        include_str!("event_file.py"),
        "import time
open('events.out.tfevents.2', 'wb').write(scalar(2, b'dice', 0.9, 1700000009.25))
time.sleep(0.05)
image = record(1, b'mask', field(4, field(4, b'png')), 1700000001.5)
open('events.out.tfevents.1', 'wb').write(scalar(1, b'dice', 0.1, 1700000001.5) + image + scalar(2, b'dice', 0.3, 1700000004))"
    );
    let id = node.submit(&["--", "python3", "-c", script]);
    node.wait_end(&id);

    let client = Client::of(&node);
    let get = |path: &str| {
        let (_, text) = client.send("GET", &format!("/api/2.0/mlflow/{path}run_id={id}"), "");
        serde_json::from_str::<Value>(&text).unwrap()
    };
    let history = get("metrics/get-history?metric_key=dice&");
    let points = history["metrics"].as_array().unwrap().iter();
    let points: Vec<_> = points
        .map(|one| json!([one["timestamp"], one["value"]]))
        .collect();
    let logged = json!([
        [1_700_000_001_500_u64, 0.1],
        [1_700_000_004_000_u64, 0.3],
        [1_700_000_009_250_u64, 0.9]
    ]);
    assert_eq!(json!(points), logged);
    assert_eq!(get("runs/get?")["run"]["data"]["metrics"][0]["value"], 0.9);
    assert!(node.muster(&["metrics", &id]).success().contains("0.9"));
    let media = node.muster(&["media", &id, "--json"]).success();
    assert!(media.contains("1700000001500"), "{media}");
}

#[test]
fn equal_printed_points_are_all_in_a_clients_history() {
    let lab = Lab::new();
    let node = lab.one();
    let id = node.submit(&["--", "printf", &"metric: correct=1 step=5\\n".repeat(20)]);
    node.wait_end(&id);
    let path = format!("/api/2.0/mlflow/metrics/get-history?metric_key=correct&run_id={id}");
    let (_, text) = Client::of(&node).send("GET", &path, "");
    let history: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(history["metrics"].as_array().unwrap().len(), 20, "{text}");
}
