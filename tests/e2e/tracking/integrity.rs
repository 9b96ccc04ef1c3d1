//! A run's record is its own, is complete, and changes only where the audit log shows it.

use serde_json::{Value, json};
use service::view::{ExperimentList, SeriesView};

use super::{Client, names, steps, submit_job, variables};
use crate::harness::{Lab, Node, PATIENCE, run, wait_until};

pub(super) fn finished_job(node: &Node, options: &[&str], attempts: &Value) -> String {
    let id = submit_job(node, options, attempts);
    assert_eq!(
        node.wait_end(&id).summary.state,
        "finished",
        "{}",
        node.logs(&id)
    );
    id
}

fn table(node: &Node, arguments: &[&str]) -> Vec<String> {
    let list: ExperimentList = node.ask(&[&["ls", "--all"], arguments].concat());
    let row = |one: &service::view::ExperimentSummary| {
        format!(
            "{} {}",
            one.name,
            json!(one.columns.values().collect::<Vec<_>>())
        )
    };
    list.experiments.iter().map(row).collect()
}

#[test]
fn a_resumed_search_keeps_every_trial_and_its_submitted_name() {
    let lab = Lab::new();
    let node = lab.one();
    for names in [["t0", "t1", "t2"], ["trial"; 3]] {
        let trial = |number: usize, scores: [f64; 2]| {
            let points = (0..)
                .zip(scores)
                .map(|(step, score)| json!(["mlflow", "score", step, score]));
            let start = [
                json!(["start", names[number]]),
                json!(["param", "depth", number.to_string()]),
            ];
            start
                .into_iter()
                .chain(points)
                .chain([json!(["finish"])])
                .collect::<Vec<_>>()
        };
        let first = [trial(0, [0.9, 0.1]), trial(1, [0.5, 0.5])].concat();
        let attempts = json!([first, trial(2, [0.2, 0.7])]);
        let id = finished_job(&node, &["--name", "search"], &attempts);
        let filter = format!("(id = '{id}' or parent = '{id}') and metrics.score.min < 0.6");
        let rows = table(
            &node,
            &[
                "--where",
                &filter,
                "--sort",
                "-metrics.score.max",
                "--columns",
                "metrics.score.max,params.depth",
            ],
        );
        let [a, b, c] = names;
        assert_eq!(
            rows,
            [
                format!(r#"{a} [0.9,"0"]"#),
                format!(r#"{c} [0.7,"2"]"#),
                format!(r#"{b} [0.5,"1"]"#)
            ]
        );
        assert_eq!(node.show("search").summary.id, id);

        node.muster(&["delete", &id]).success();
        assert_eq!(
            table(&node, &[]),
            Vec::<String>::new(),
            "the trials are erased with their job"
        );
    }
}

#[test]
fn a_retry_continues_a_run_that_was_finished_after_a_crash_but_not_one_that_was_complete() {
    let lab = Lab::new();
    let node = lab.one();
    let crash = json!([
        "shell",
        "echo 'Traceback (most recent call last):' >&2; sleep 0.2"
    ]);
    let (start, finish) = (json!(["start", "cv"]), json!(["finish"]));
    for (ending, expected) in [
        ([&crash, &finish], vec!["cv [0.5]"]),
        ([&finish, &crash], vec!["cv [0.5]", "cv [0.9]"]),
    ] {
        let attempts = json!([
            [start, ["mlflow", "dice", 0, 0.9], ending[0], ending[1]],
            [start, ["mlflow", "dice", 0, 0.5]]
        ]);
        let id = finished_job(&node, &[], &attempts);
        let filter = format!("id = '{id}' or parent = '{id}'");
        assert_eq!(
            table(&node, &["--where", &filter, "--columns", "metrics.dice"]),
            expected
        );
    }
}

#[test]
fn a_point_that_is_sent_again_counts_once() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    for logged in [[0, 1], [2, 0], [1, 2]] {
        let points =
            logged.map(|step| json!({"key": "loss", "value": 0.5, "step": step, "timestamp": 1}));
        client.mlflow("runs/log-batch", &json!({"run_id": id, "metrics": points}));
    }
    assert_eq!(steps(&node, &id, "loss"), [0, 1, 2]);
}

#[test]
fn an_edit_cannot_make_two_jobs_identical() {
    let lab = Lab::new();
    let node = lab.one();
    let ids =
        [0.5, 0.6].map(|loss| finished_job(&node, &[], &json!([[["print", "loss", 1, loss]]])));
    ids.iter().for_each(|id| Client::of(&node).log(id, 1, 0.99));
    let verified = node.muster(&[
        "verify",
        &ids[0],
        "--against",
        &ids[1],
        "--report",
        lab.path().to_str().unwrap(),
    ]);
    assert!(
        verified.code == 3 && verified.out.contains("it was edited"),
        "{verified:?}"
    );
}

#[test]
fn a_stop_rule_sees_what_a_client_logs() {
    let lab = Lab::new();
    let node = lab.one();
    let attempt = json!([[
        ["mlflow", "loss", 1, 0.5],
        ["print", "loss", 1, 64.0],
        ["clearml", "loss", 2, 3.0],
        ["shell", "sleep 600"]
    ]]);
    let id = submit_job(&node, &["--stop-when", "loss > 2"], &attempt);
    let reason = node.wait_end(&id).summary.reason;
    assert!(
        node.muster(&["why", &id])
            .success()
            .contains("loss = 3 at step 2"),
        "{reason}"
    );
}

#[test]
fn verify_compares_tracked_metrics_and_dated_models_and_names_what_it_leaves_out() {
    let lab = Lab::new();
    let node = lab.one();
    let verify = |steps: Value| {
        let id = finished_job(&node, &[], &json!([steps]));
        let output = node.muster(&["verify", &id, "--report", lab.path().to_str().unwrap()]);
        (
            output.code,
            output.out.lines().next().unwrap_or(&output.err).to_owned(),
        )
    };
    let save = |content: &str| {
        json!([
            "shell",
            format!(
                "d=out/$(date +%s%N); mkdir -p $d; {content} > $d/model.pt; date +%N > $d/train.log"
            )
        ])
    };
    let same = json!(["print", "rate", 1, 0.1]);
    for (steps, different) in [
        (
            json!([same, ["mlflow", "accuracy", 0, "random"]]),
            "accuracy",
        ),
        (
            json!([
                ["start", "a"],
                same,
                ["start", "b"],
                ["finish"],
                ["param", "late", "1"],
                ["clearml", "dice", 0, "random"]
            ]),
            "run 2/dice",
        ),
        (
            json!([
                same,
                [
                    "shell",
                    "echo \"{\\\"dice\\\": 1$(date +%N)}\" > results.json"
                ]
            ]),
            "results.json",
        ),
        (json!([same, save("date +%N")]), "out/*/model.pt"),
    ] {
        let (code, verdict) = verify(steps);
        assert!(
            code == 3 && verdict.starts_with(&format!("different: {different} is different")),
            "{verdict}"
        );
    }
    let (code, verdict) = verify(json!([
        same,
        ["mlflow", "train_runtime", 0, "random"],
        save("echo weights")
    ]));
    assert!(
        code == 0 && verdict.ends_with("not shown to be the same: train_runtime, out/*/train.log"),
        "{verdict}"
    );
}

#[test]
fn what_muster_recorded_of_a_job_stays_and_later_edits_are_audited_with_their_values() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = node.submit(&[
        "--param",
        "lr=0.1",
        "--",
        "sh",
        "-c",
        "echo metric: loss=0.5 step=1; mkdir artifacts; echo validated > artifacts/model.pt; exit 1",
    ]);
    assert!(!node.wait_end(&id).summary.edited);

    let hyperparameters =
        json!({"task": id, "force": true, "hyperparams": {"General": {"lr": {"value": "9"}}}});
    for (call, body) in [("edit", hyperparameters), ("reset", json!({"task": id}))] {
        let (status, answer) =
            client.send("POST", &format!("/v2.23/tasks.{call}"), &body.to_string());
        assert!(
            status != 200 && answer.contains("cannot change"),
            "{answer}"
        );
    }
    let answer = client.mlflow("runs/update", &json!({"run_id": id, "status": "FINISHED"}));
    assert_eq!(answer["run_info"]["status"], "FAILED");
    assert_eq!(client.upload(&id, "model.pt", "other"), 200);
    assert_eq!(
        node.muster(&["get", &id, "artifacts/model.pt", "--to", "-"])
            .success(),
        "validated\n"
    );
    assert_eq!(
        node.muster(&["get", &id, "uploaded/artifacts/model.pt", "--to", "-"])
            .success(),
        "other"
    );

    let tracked = client.start("tracked");
    client.log(&tracked, 1, 0.5);
    client.finish(&tracked);
    assert!(!node.show(&tracked).summary.edited);
    for id in [&id, &tracked] {
        client.log(id, 2, 0.99);
        client.set(id, "case", "CASE4711");
        let audit = node.muster(&["--json", "audit", "-e", id]).success();
        assert!(
            audit.contains("metric loss: was 0.5 at step 1, logged 0.99 at step 2")
                && audit.contains("CASE4711"),
            "{audit}"
        );
        assert!(node.show(id).summary.edited);
        node.muster(&["delete", id]).success();
        assert!(
            !node
                .muster(&["--json", "audit", "-e", id])
                .success()
                .contains("CASE4711")
        );
    }
}

#[test]
fn the_files_of_a_model_version_outlive_a_purge_and_cannot_be_replaced() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let job = node.submit(&[
        "--",
        "sh",
        "-c",
        "echo weights > model.pt; echo more > other.txt",
    ]);
    node.wait_end(&job);
    node.muster(&["model", "register", "segmenter", &job, "model.pt"])
        .success();
    node.muster(&["purge", &job]).success();
    assert_eq!(
        node.muster(&["get", &job, "model.pt", "--to", "-"])
            .success(),
        "weights\n"
    );
    node.muster(&["get", &job, "other.txt", "--to", "-"])
        .failure(1);

    let run = client.start("tracked");
    let upload = |path, content| client.upload(&run, path, content);
    assert_eq!(
        [upload("model/a.pt", "1"), upload("model2/a.pt", "1")],
        [200; 2]
    );
    client.mlflow(
        "model-versions/create",
        &json!({"name": "segmenter", "source": format!("runs:/{run}/model")}),
    );
    assert_eq!(
        [
            upload("model/a.pt", "2"),
            upload("model/a.pt", "1"),
            upload("model2/a.pt", "2"),
            upload("model/adapter.pt", "1")
        ],
        [403, 200, 200, 403]
    );

    client.finish(&run);
    node.muster(&["purge", &run, "--reason", "no consent"])
        .success();
    assert!(node.muster(&["audit"]).success().contains("no consent"));
    let listed = node.muster(&["get", &run, "--list"]).success();
    assert!(
        listed.contains("model/a.pt") && !listed.contains("model2"),
        "{listed}"
    );

    for version in ["1", "2"] {
        node.muster(&["model", "alias", "segmenter", "production", version])
            .success();
    }
    node.muster(&["model", "alias", "segmenter", "first", "1"])
        .success();
    node.muster(&["delete", &job]).success();
    let audit = node.muster(&["audit"]).success();
    for entry in [
        ": segmenter/2",
        r#"segmenter@production: "1" -> "2""#,
        r#"segmenter@first: "1" -> "#,
    ] {
        assert!(audit.contains(entry), "{entry} in {audit}");
    }
    assert!(
        !node
            .muster(&["--json", "model", "ls"])
            .success()
            .contains(&job)
    );
}

#[test]
fn the_job_of_a_removed_user_loses_its_token() {
    let lab = Lab::new();
    let node = lab.one();
    let added: Value = node.ask(&["user", "add", "member1", "--role", "member"]);
    let mut submit = node.program();
    submit.env("MUSTER_TOKEN", added["token"].as_str().unwrap());
    submit.args([
        "--node",
        &variables(&node)["MLFLOW_TRACKING_URI"],
        "run",
        "--no-source",
        "--",
        "sleep",
        "600",
    ]);
    let id = run(&mut submit, "muster run").success().trim().to_owned();
    node.wait_state(&id, &["running"]);
    let token = node
        .muster(&["exec", &id, "--", "printenv", "MUSTER_TOKEN"])
        .success();
    let job = Client {
        node: &node,
        token: token.trim().to_owned(),
    };
    job.start("before");
    node.muster(&["user", "remove", "member1"]).success();
    assert_eq!(job.send("POST", "/api/2.0/mlflow/runs/create", "{}").0, 401);
    assert_eq!(names(&node, &[]), ["before"]);
}

#[test]
fn a_log_that_a_removed_user_follows_ends() {
    let lab = Lab::new();
    let node = lab.one();
    let added: Value = node.ask(&["user", "add", "member1", "--role", "member"]);
    let id = node.submit(&["--", "sh", "-c", "while sleep 0.1; do echo line; done"]);
    let (mut follow, path) = (node.program(), lab.path().join("followed"));
    follow.env("MUSTER_TOKEN", added["token"].as_str().unwrap());
    follow.args([
        "--node",
        &variables(&node)["MLFLOW_TRACKING_URI"],
        "logs",
        "-f",
        &id,
    ]);
    let mut follower = follow
        .stdout(std::fs::File::create(&path).unwrap())
        .spawn()
        .unwrap();
    wait_until(PATIENCE, "a line", || {
        std::fs::read_to_string(&path)
            .unwrap()
            .contains("line")
            .then_some(())
    });
    node.muster(&["user", "remove", "member1"]).success();
    let status = wait_until(PATIENCE, "its end", || follower.try_wait().unwrap());
    assert_eq!(status.code(), Some(1));
}

#[test]
fn the_end_of_a_run_replicates_the_points_of_every_node_and_an_export_has_them_all() {
    let lab = Lab::new();
    let nodes = lab.three();
    let client = Client::of(&nodes[0]);
    let id = client.start("train");
    let points: Vec<_> = (0..300)
        .map(|step| json!({"key": "loss", "value": 0.5, "step": step, "timestamp": 1}))
        .collect();
    client
        .at(&nodes[2])
        .mlflow("runs/log-batch", &json!({"run_id": id, "metrics": points}));
    client.finish(&id);
    nodes[2].kill();
    let series: SeriesView = wait_until(PATIENCE, "the others answer", || {
        serde_json::from_str(&nodes[0].muster(&["--json", "metrics", &id, "loss"]).out).ok() // An election.
    });
    assert!(
        series.points.iter().map(|point| point.last_step).eq(0..300) && series.warnings.is_empty()
    );
}

#[test]
fn a_backup_has_the_points_of_a_running_run_and_journals_leave_the_disk_reserve_alone() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    client.log(&id, 7, 0.5);
    let ended = client.start("ended");
    client.finish(&ended);
    let (backup, restored) = (lab.path().join("backup"), lab.machine("b"));
    node.muster(&["backup", backup.to_str().unwrap(), "--with-blobs"])
        .success();
    crate::backups::restore(&restored, &backup, &[]).success();
    restored.up(&[]);
    assert_eq!(steps(&restored, &id, "loss"), [7]);
    assert_eq!(restored.muster(&["metrics", &id]).err, "");
    client.log(&id, 8, 0.5);
    assert_eq!(steps(&node, &id, "loss"), [7, 8]);

    assert!(restored.terminate().success());
    restored.settings("disk=full", "900TiB");
    restored.up(&[]);
    restored.list();
    let point = json!({"run_id": ended, "key": "loss", "value": 1, "timestamp": 1}).to_string();
    let bearer = format!("Bearer {}", Client::of(&restored).token);
    let (status, answer) = restored.http(
        "POST",
        "/api/2.0/mlflow/runs/log-metric",
        &[("Authorization", &bearer)],
        &point,
    );
    assert!(status == 503 && answer.contains("reserve"), "{answer}");
    assert!(!restored.show(&ended).summary.edited);
}

#[test]
fn the_audit_of_an_edit_says_if_the_old_values_are_on_a_node_that_is_down() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, others) = crate::harness::leader_and_others(&nodes);
    let client = Client::of(leader);
    let id = client.start("train");
    client.at(others[0]).log(&id, 0, 0.71);
    others[0].kill();
    client.finish(&id);
    client.log(&id, 0, 0.93);
    let audit = leader.muster(&["audit", "-e", &id]).success();
    // The node may have replicated its point before it died.
    assert!(
        audit.contains("old values may be wrong") || audit.contains("was 0.71"),
        "{audit}"
    );
}

#[test]
fn an_artifact_is_never_taken_for_the_description_of_another() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"for name in a b c d; do echo $name > $name; echo '{"caption": "mine"}' > $name.about.json; done
        printf 'artifact: %s\n' a.about.json 'a step=1' 'b step=2' b.about.json c c.about.json 'd step=4' d"#;
    let id = finished_job(&node, &[], &json!([[["shell", script]]]));
    for name in ["a", "b", "c"] {
        let path = format!("artifacts/{name}.about.json");
        let content = node.muster(&["get", &id, &path, "--to", "-"]).success();
        assert_eq!(content.trim(), r#"{"caption": "mine"}"#);
    }
    let files: service::view::OutputsView = node.ask(&["get", &id, "artifacts", "--list"]);
    assert!(files.entries.iter().all(|one| one.caption.is_empty()));
    let replaced = files.entries.iter().find(|one| one.path == "artifacts/d");
    assert_eq!(replaced.unwrap().step, None);
}

#[test]
fn uploads_are_downloaded_beside_outputs_whose_paths_collide_with_theirs() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, own, uploaded) in [
        ("printf 1 > artifacts", "artifacts", "uploaded"),
        (
            "mkdir -p artifacts/m; printf 1 > artifacts/m/w",
            "artifacts/m/w",
            "uploaded",
        ),
        (
            "printf 1 | tee uploaded > artifacts",
            "uploaded",
            "uploaded-2",
        ),
    ] {
        let id = finished_job(
            &node,
            &[],
            &json!([[["shell", script], ["upload", "m", 2]]]),
        );
        let to = lab.path().join(&id);
        node.muster(&["get", &id, "--to", to.to_str().unwrap()])
            .success();
        let read = |path: &str| crate::harness::read_lossy(&to.join(path));
        assert_eq!(
            [read(own), read(&format!("{uploaded}/artifacts/m"))],
            ["1", "2"]
        );
    }
}
