//! Durability, liveness and permissions of tracked runs.

use serde_json::{Value, json};
use service::view::TokenCreated;

use super::{Client, configure, names, steps, variables};
use crate::harness::{Lab, leader_and_others};

#[test]
fn acknowledged_points_survive_a_killed_leader_and_two_nodes_serve_one_run() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [second, third]) = leader_and_others(&nodes);
    let client = Client::of(leader);
    let id = client.start("run");
    (0..3).for_each(|step| client.log(&id, step, 1.0));
    client.at(second).log(&id, 3, 0.5);
    assert_eq!(
        steps(third, &id, "loss"),
        [0, 1, 2, 3],
        "unsealed points are read from both journals"
    );
    leader.kill();
    let other = client.at(second);
    other.log(&id, 3, 0.5); // A retry.
    other.log(&id, 4, 0.25);
    assert_eq!(other.upload(&id, "model.txt", "weights"), 200);
    other.finish(&id);
    leader.up(&[]);
    assert_eq!(steps(leader, &id, "loss"), [0, 1, 2, 3, 4]);
    second.kill();
    assert_eq!(
        third
            .muster(&["get", &id, "artifacts/model.txt", "--to", "-"])
            .success(),
        "weights"
    );
    assert_eq!(
        names(
            third,
            &["--where", "metrics.loss = 0.25 and state = finished"]
        ),
        ["run"]
    );
}

#[test]
fn a_worker_serves_tracking_and_a_backup_restores_it() {
    let lab = Lab::new();
    let (node, worker) = (lab.one(), lab.machine("w"));
    let token: TokenCreated = node.ask(&["token", "new"]);
    worker.up(&["--join", &token.token, "--no-work"]);
    let client = Client::of(&worker);
    let id = client.start("run");
    client.log(&id, 0, 1.0);
    assert_eq!(client.upload(&id, "a.txt", "kept"), 200);
    client.finish(&id);
    client.fill_journal();
    let file = lab.path().join("all.backup").display().to_string();
    worker.muster(&["backup", &file, "--with-blobs"]).success();
    let copy = lab.machine("r");
    crate::backups::restore(&copy, file.as_ref(), &["--with-blobs"]).success();
    copy.up(&[]);
    assert_eq!(steps(&copy, "run", "loss"), [0]);
    assert_eq!(
        copy.muster(&["get", &id, "artifacts/a.txt", "--to", "-"])
            .success(),
        "kept"
    );
}

#[test]
fn a_silent_run_is_lost_until_it_reports_again_and_an_agents_task_is_requeued() {
    let lab = Lab::new();
    let node = lab.machine("a");
    configure(
        &node,
        "tracking_heartbeat_timeout = \"3s\"\ntracking_idle_timeout = \"3s\"",
    );
    node.up(&["--new"]);
    let client = Client::of(&node);
    let id = client.start("silent");
    let task = client.post(
        "/tasks.create",
        &json!({"name": "task", "type": "training"}),
    )["data"]["id"]
        .clone();
    client.post(
        "/workers.register",
        &json!({"worker": "w", "queues": ["default"]}),
    );
    client.post("/tasks.enqueue", &json!({"task": task, "queue": "default"}));
    let next = || {
        client.post("/queues.get_next_task", &json!({"queue": "default"}))["data"]["entry"]["task"]
            .clone()
    };
    assert_eq!(next(), task);

    node.wait_state(&id, &["lost"]);
    node.wait_state("task", &["queued"]);
    assert_eq!(next(), task);
    client.log(&id, 0, 1.0);
    crate::harness::wait_until(crate::harness::PATIENCE, "it runs again", || {
        node.show(&id)
            .history
            .iter()
            .any(|entry| entry.detail.ends_with("running"))
            .then_some(())
    });
}

#[test]
fn every_reader_names_the_same_queue_of_a_task_and_its_clones() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    node.muster(&["queue", "create", "night"]).success();
    for queue in ["night", "gpu"] {
        node.muster(&["queue", "resources", queue, "--gpus", "9"])
            .success();
    }
    let assert_in = |id: &str, queue: &str| {
        assert_eq!(node.show(id).summary.queue, queue);
        for listed in ["default", "night", "gpu"] {
            let rows = node.muster(&["ls", "--all", "--queue", listed]).success();
            assert_eq!(rows.contains(id), listed == queue, "{listed}: {rows}");
            let entries = client
                .post("/queues.get_by_id", &json!({"queue": listed}))
                .to_string();
            assert_eq!(entries.contains(id), listed == queue, "{listed}: {entries}");
        }
    };
    let task = json!({"name": "task", "script": {"entry_point": "train.py", "diff": "pass"}});
    let task = client.post("/tasks.create", &task)["data"]["id"].take();
    let task = task.as_str().unwrap();
    for queue in ["night", "gpu"] {
        let clone: service::view::SubmitReply = node.ask(&["clone", task, "--queue", queue]);
        assert_in(&clone.id, queue);
    }

    // The second time, it runs as a job with another id.
    for _ in 0..2 {
        client.post("/tasks.enqueue", &json!({"task": task, "queue": "gpu"}));
        assert_in(task, "gpu");
        for queue in ["night", "default"] {
            node.muster(&["queue", "move", task, queue]).success();
            assert_in(task, queue);
        }
        client.post("/tasks.dequeue", &json!({"task": task}));
    }
}

#[test]
fn a_clone_is_refused_a_value_that_its_script_would_ignore() {
    let lab = Lab::new();
    let node = lab.one();
    let item = |section: &str, name: &str, value: &str| json!({"section": section, "name": name, "value": value});
    let flag = "_ignore_remote_overrides_";
    let sections = json!({
        "General": {"lr": item("General", "lr", "0.01"), flag: item("General", flag, "True")},
        "Args": {"seed": item("Args", "seed", "1")},
    });
    let task = json!({"name": "task", "script": {"entry_point": "train.py", "diff": "pass"}, "hyperparams": sections});
    Client::of(&node).post("/tasks.create", &task);
    let clone = |parameters: &[&str]| {
        node.muster(
            &[
                &["clone", "task", "--name", "copy", "--gpus", "9"],
                parameters,
            ]
            .concat(),
        )
    };
    assert!(
        clone(&["--param", "lr=0.1"])
            .failure(1)
            .contains("ignores remote overrides")
    );
    clone(&["--param", "seed=2"]).success();
    clone(&["--param", "lr=0.1", "--param", &format!("{flag}=false")]).success();
}

#[test]
fn roles_apply_to_tracking_clients() {
    let lab = Lab::new();
    let node = lab.one();
    assert_eq!(
        variables(&node),
        variables(&node),
        "one token serves every shell"
    );
    let with_role = |user, role| Client {
        node: &node,
        token: node
            .ask::<TokenCreated>(&["user", "add", user, "--role", role])
            .token,
    };
    let (owner, other, viewer) = (
        with_role("owner", "member"),
        with_role("other", "member"),
        with_role("viewer", "viewer"),
    );
    let id = owner.start("run");
    owner.log(&id, 0, 1.0);
    let point = json!({"run_id": id, "key": "loss", "value": 1, "timestamp": 1}).to_string();
    for client in [&other, &viewer] {
        assert_eq!(
            client
                .send("POST", "/api/2.0/mlflow/runs/log-metric", &point)
                .0,
            403
        );
        assert_eq!(client.upload(&id, "a", "x"), 403);
        assert_eq!(
            client
                .send("GET", "/tasks.failed", &json!({"task": id}).to_string())
                .0,
            403
        );
        assert_eq!(
            client
                .send("DELETE", &format!("/api/v1/experiments/{id}"), "")
                .0,
            403
        );
        assert_eq!(
            client
                .send("GET", &format!("/api/2.0/mlflow/runs/get?run_id={id}"), "")
                .0,
            200
        );
    }
    assert_eq!(
        owner.send("POST", "/api/v1/client-variables", "").0,
        400,
        "a token makes no other"
    );
    assert_eq!(owner.upload(&id, "%2E%2E/escape", "x"), 400);
    assert_eq!(steps(&node, &id, "loss"), [0]);
}

#[test]
fn bad_calls_fail_in_each_clients_own_form() {
    let lab = Lab::new();
    let node = lab.one();
    let owner = Client::of(&node);
    let stranger = Client {
        node: &node,
        token: "none".to_owned(),
    };
    for (client, path, body, expected) in [
        (&owner, "/v2.23/frames.get_all", "{}", 404),
        (&owner, "/tasks.create", "{not json", 400),
        (&owner, "/tasks.get_by_id", r#"{"task": "unknown"}"#, 400),
        (
            &owner,
            "/tasks.get_all",
            r#"{"name": "(", "only_fields": ["a.b"]}"#,
            400,
        ),
        (&stranger, "/auth.login", "", 401),
        (&owner, "/api/2.0/mlflow/traces", "{}", 404),
        (
            &owner,
            "/api/2.0/mlflow/runs/search",
            r#"{"experiment_ids": ["0"], "order_by": ["metrics.acc DECS"]}"#,
            400,
        ),
        (
            &owner,
            "/api/2.0/mlflow/runs/create",
            r#"{"run_name": "a\nb"}"#,
            400,
        ),
        (&stranger, "/api/2.0/mlflow/runs/search", "{}", 401),
    ] {
        let (status, answer) = client.send("POST", path, body);
        let answer: Value = serde_json::from_str(&answer).unwrap();
        let has_form = if path.starts_with("/api") {
            answer["error_code"].is_string()
        } else {
            answer["meta"]["result_code"] == expected
        };
        assert!(status == expected && has_form, "{path}: {status} {answer}");
    }
    assert_eq!(
        owner.upload(&owner.start("train"), "fold%231.txt", "text"),
        400
    );
}

#[test]
fn the_client_finds_files_under_the_names_that_it_makes_of_a_listing() {
    const ROUTE: &str = "/api/2.0/mlflow-artifacts/artifacts";
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    let list = |path: &str| {
        let query = format!("{ROUTE}?path=0/{run}/artifacts/{path}");
        client.send("GET", &query, "")
    };
    // Both are encoded once more for the URL.
    for (stored, asked) in [
        ("site=St%2520Gallen", "site=St%20Gallen"),
        ("site=A%252FB", "site=A/B"),
        ("twice%252541", "twiceA"),
        ("Jan01-10:30", "jan01-10:30"),
        ("%20indented", "indented"),
    ] {
        let file = format!("pred/{stored}/a%2520b.txt");
        assert_eq!(client.upload(&run, &file, stored), 200);
        let (_, listed) = list(&format!("pred/{asked}"));
        assert!(listed.contains("a%20b.txt"), "{stored}: {listed}");
        let path = format!("{ROUTE}/0/{run}/artifacts/pred/{asked}/a%20b.txt");
        assert_eq!(client.send("GET", &path, ""), (200, stored.to_owned()));
    }
    assert_eq!(list("pred").0, 200);

    // A download would have only one of them.
    assert_eq!(client.upload(&run, "pred/twiceA/other.txt", "text"), 200);
    let (status, error) = list("pred");
    assert!(status == 400 && error.contains("twice%2541"), "{error}");
}

#[test]
fn a_job_gets_the_variables_of_a_client_unless_it_names_another_server() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo $MLFLOW_TRACKING_URI ${MLFLOW_TRACKING_TOKEN:-none} $CLEARML_API_HOST";
    let id = node.submit(&[
        "--env",
        "MLFLOW_TRACKING_URI=file:mlruns",
        "--",
        "sh",
        "-c",
        script,
    ]);
    node.wait_end(&id);
    assert_eq!(
        node.logs(&id),
        format!("file:mlruns none http://{}\n", node.tcp())
    );
}

#[test]
fn jobs_that_create_the_same_mlflow_experiment_all_get_its_id() {
    let lab = Lab::new();
    let node = lab.one();
    let created = Client::of(&node).mlflow("experiments/create", &json!({"name": "shared"}));
    let script = r#"curl -s -H "Authorization: Bearer $MLFLOW_TRACKING_TOKEN" --json '{"name": "shared"}' \
        "$MLFLOW_TRACKING_URI/api/2.0/mlflow/experiments/create""#;
    let id = node.submit(&["--", "sh", "-c", script]);
    node.wait_end(&id);
    assert_eq!(node.logs(&id).trim(), created.to_string());
}

#[test]
fn restoring_an_mlflow_experiment_restores_its_runs() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let experiment = client.mlflow("experiments/create", &json!({"name": "old"}));
    let run = client.mlflow("runs/create", &experiment)["run"]["info"]["run_id"].take();
    client.mlflow("runs/delete", &json!({"run_id": run}));
    client.mlflow("experiments/delete", &experiment);
    client.mlflow("experiments/restore", &experiment);
    let found = client.mlflow(
        "runs/search",
        &json!({"experiment_ids": [experiment["experiment_id"]]}),
    );
    assert_eq!(found["runs"][0]["info"]["run_id"], run);
}

#[test]
fn a_path_is_either_a_file_or_a_directory() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("files");
    for (path, status) in [
        ("eval/fold/a.txt", 200),
        ("eval", 400),
        ("eval/fold", 400),
        ("eval/fold/a.txt/b", 400),
        ("eval/fold.txt", 200),
        ("eval/fol", 200),
        ("eval/fold/a.txt", 200),
    ] {
        assert_eq!(client.upload(&id, path, "text"), status, "{path}");
    }
}

#[test]
fn nan_counts_as_zero_among_the_values_of_one_step_and_time() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("ties");
    let points = [
        ("above", json!(1.0)),
        ("above", json!("NaN")),
        ("below", json!("NaN")),
        ("below", json!(-1.0)),
    ];
    let points =
        points.map(|(key, value)| json!({"key": key, "value": value, "step": 1, "timestamp": 5}));
    client.mlflow("runs/log-batch", &json!({"run_id": run, "metrics": points}));

    let found = client.mlflow("runs/search", &json!({"experiment_ids": ["0"]}));
    let last = &found["runs"][0]["data"]["metrics"];
    assert_eq!(
        [&last[0]["value"], &last[1]["value"]],
        [&json!(1.0), &json!("NaN")]
    );
    let exported = node.muster(&["metrics", &run, "above", "--csv"]).success();
    assert!(
        !exported.lines().last().unwrap().contains("NaN"),
        "{exported}"
    );
}

#[test]
fn an_mlflow_filter_may_start_or_end_with_and() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let [wanted, _] = ["a", "b"].map(|name| client.start(name));
    for filter in ["run_name = 'a' and ", " AND run_name = 'a'"] {
        let found = client.mlflow(
            "runs/search",
            &json!({"experiment_ids": ["0"], "filter": filter}),
        );
        let ids = found["runs"]
            .as_array()
            .unwrap()
            .iter()
            .map(|run| &run["info"]["run_id"]);
        assert_eq!(Vec::from_iter(ids), [&json!(wanted)]);
    }
}
