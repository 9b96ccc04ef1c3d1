//! What a node makes of the steps of an import.

use serde_json::{Value, json};

use super::{Client, steps};
use crate::harness::{Lab, Node};

const RUN: &str = "0123456789abcdef0123456789abcdef";

fn post(node: &Node, path: &str, body: &Value) -> Value {
    let bearer = format!("Bearer {}", Client::of(node).token);
    let headers = [
        ("Authorization", bearer.as_str()),
        ("Content-Type", "application/json"),
    ];
    let (status, answer) = node.http("POST", path, &headers, &body.to_string());
    assert_eq!(status, 200, "{answer}");
    serde_json::from_str(&answer).unwrap()
}

fn step(node: &Node, step: &str, revision: &str) -> Value {
    let info = json!({"run_id": RUN, "run_name": "old", "user_id": "ada", "status": "FINISHED", "start_time": 1_000, "end_time": 2_000});
    let document = json!({"info": info, "data": {"params": [{"key": "lr", "value": revision}, {"key": "a\nb", "value": ""}]}});
    let request = json!({
        "format": "mlflow", "server": "http://source", "kind": "run", "step": step, "revision": revision, "events_revision": "1",
        "source_events": 1, "document": document,
    });
    post(node, "/api/v1/imports", &request)
}

fn add_point(node: &Node, id: &str, step: i64) {
    let point = json!({"key": "loss", "value": 0.5, "step": step, "timestamp": 1_500});
    let batch = json!({"format": "mlflow", "kind": "run", "events": [point, {"key": "loss"}]});
    let skipped = post(node, &format!("/api/v1/imports/{id}/events"), &batch);
    assert_eq!(skipped.as_array().unwrap().len(), 1);
}

#[test]
fn an_import_keeps_its_origin_and_never_overwrites_a_users_change() {
    let lab = Lab::new();
    let node = lab.one();
    let id = step(&node, "begin", "a")["id"].as_str().unwrap().to_owned();
    add_point(&node, &id, 1);
    assert!(node.show(&id).summary.reason.contains("is not finished"));

    // The import is interrupted, and begins again.
    assert_eq!(step(&node, "begin", "a")["id"], id);
    add_point(&node, &id, 2);
    let finished = step(&node, "finish", "a");
    assert_eq!(
        (&finished["state"], &finished["events"]),
        (&json!("imported"), &json!(1))
    );
    assert!(
        finished["skipped"][0]
            .as_str()
            .unwrap()
            .contains("invalid name"),
        "{finished}"
    );
    assert_eq!(steps(&node, RUN, "loss"), [2]);
    let run = node.show(RUN).summary;
    assert_eq!(
        (run.user.as_str(), run.state.as_str(), run.edited),
        ("ada", "finished", false)
    );
    assert_eq!((run.submitted_at, run.ended_at), (1_000, Some(2_000)));
    assert!(
        node.muster(&["audit", "-e", &id])
            .success()
            .contains("imported from http://source")
    );
    assert_eq!(step(&node, "begin", "a")["state"], "unchanged");

    assert_eq!(step(&node, "begin", "b")["state"], "outdated");
    step(&node, "finish", "b");
    assert!(node.show(RUN).summary.edited);
    node.muster(&["edit", RUN, "--name", "ours"]).success();
    let kept = step(&node, "begin", "c");
    assert_eq!(
        (&kept["state"], kept["skipped"].as_array().unwrap().len()),
        (&json!("kept"), 1)
    );
    assert_eq!(node.show(RUN).summary.name, "ours");
}

#[test]
fn a_source_that_cannot_be_read_is_an_error() {
    let lab = Lab::new();
    let node = lab.one();
    let closed = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    for (words, expected) in [
        (&["mlflow", "./mlruns"][..], "mlflow server"),
        (
            &["mlflow", &format!("http://ada:secret@{closed}")],
            "does not answer",
        ),
        (&["clearml"], "no ClearML server"),
    ] {
        let output = node.muster(&[&["import"], words].concat());
        assert!(
            output.code == 1 && output.err.contains(expected) && !output.err.contains("secret@"),
            "{output:?}"
        );
    }
}

#[test]
fn parameters_that_are_asked_for_by_an_old_id_come_under_that_id() {
    let lab = Lab::new();
    let node = lab.one();
    let owner = json!({"section": "properties", "name": "owner", "value": "ada"});
    let document = json!({"id": RUN, "name": "old", "user": "ada", "status": "completed", "hyperparams": {"properties": {"owner": owner}}});
    for step in ["begin", "finish"] {
        let request = json!({
            "format": "clearml", "server": "http://source", "kind": "run", "step": step, "revision": "1", "events_revision": "1",
            "source_events": 0, "document": document,
        });
        post(&node, "/api/v1/imports", &request);
    }
    let answer = Client::of(&node).post("/v2.23/tasks.get_hyper_params", &json!({"tasks": [RUN]}));
    let entry = &answer["data"]["params"][0];
    assert_eq!(
        (&entry["task"], &entry["hyperparams"][0]["value"]),
        (&json!(RUN), &json!("ada"))
    );
}

#[test]
fn a_repeated_import_links_an_item_to_what_the_first_one_missed() {
    let lab = Lab::new();
    let node = lab.one();
    let begin = |kind: &str, document: Value| {
        let request = json!({
            "format": "mlflow", "server": "http://source", "kind": kind, "step": "begin", "revision": "a", "events_revision": "1",
            "document": document,
        });
        post(&node, "/api/v1/imports", &request)["state"].take()
    };
    let version = json!({"name": "net", "version": "1", "run_id": RUN, "source": format!("runs:/{RUN}/model")});
    begin("registered-model", json!({"name": "net"}));
    assert_eq!(begin("model-version", version.clone()), "imported");
    assert_eq!(begin("model-version", version.clone()), "unchanged");

    let id = step(&node, "begin", "a")["id"].take();
    step(&node, "finish", "a");
    assert_eq!(begin("model-version", version.clone()), "imported");
    assert_eq!(begin("model-version", version), "unchanged");
    let (_, found) = Client::of(&node).send(
        "GET",
        "/api/2.0/mlflow/model-versions/get?name=net&version=1",
        "",
    );
    assert_eq!(
        serde_json::from_str::<Value>(&found).unwrap()["model_version"]["run_id"],
        id
    );

    let request = |step: &str, project: Value| {
        let document = json!({"id": "f".repeat(32), "name": "late", "status": "completed"});
        let request = json!({
            "format": "clearml", "server": "http://source", "kind": "run", "step": step, "revision": "a", "events_revision": "1",
            "source_events": 0, "project": project, "document": document,
        });
        post(&node, "/api/v1/imports", &request)["state"].take()
    };
    request("begin", Value::Null);
    request("finish", Value::Null);
    let project = Client::of(&node).post("/v2.23/projects.create", &json!({"name": "new"}))["data"]
        ["id"]
        .take();
    assert_eq!(request("begin", project.clone()), "outdated");
    request("finish", project);
    assert_eq!(node.show("late").summary.project, "new");
}

#[test]
fn links_that_are_given_by_old_ids_lead_to_the_imported_items() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = step(&node, "begin", "a")["id"].take();
    step(&node, "finish", "a");
    let model = format!("m-{}", "f".repeat(32));
    for step in ["begin", "finish"] {
        let info = json!({"model_id": model, "name": "net", "status": "LOGGED_MODEL_READY", "creation_timestamp_ms": 1_000});
        let request = json!({
            "format": "mlflow", "server": "http://source", "kind": "model", "step": step, "revision": "a", "events_revision": "1",
            "source_events": 0, "document": {"info": info},
        });
        post(&node, "/api/v1/imports", &request);
    }
    let get = |path: &str| -> Value {
        serde_json::from_str(&client.send("GET", &format!("/api/2.0/mlflow/{path}"), "").1).unwrap()
    };

    let tags = json!([{"key": "mlflow.parentRunId", "value": RUN}]);
    let child = client.mlflow("runs/create", &json!({"experiment_id": "0", "tags": tags}))["run"]["info"]["run_id"].take();
    let search =
        json!({"experiment_ids": ["0"], "filter": format!("tags.mlflow.parentRunId = '{RUN}'")});
    assert_eq!(
        client.mlflow("runs/search", &search)["runs"][0]["info"]["run_id"],
        child
    );

    let point = json!({"key": "acc", "value": 0.9, "timestamp": 1, "model_id": model});
    client.mlflow(
        "runs/log-batch",
        &json!({"run_id": child, "metrics": [point]}),
    );
    assert_eq!(
        get(&format!("logged-models/{model}"))["model"]["data"]["metrics"][0]["value"],
        0.9
    );

    client.mlflow("registered-models/create", &json!({"name": "net"}));
    let version = json!({"name": "net", "source": format!("runs:/{RUN}/model"), "run_id": RUN});
    assert_eq!(
        client.mlflow("model-versions/create", &version)["model_version"]["run_id"],
        id
    );

    let clone = client.post(
        "/v2.23/tasks.clone",
        &json!({"task": child, "new_task_parent": RUN}),
    )["data"]["id"]
        .take();
    assert_eq!(
        client.post("/v2.23/tasks.get_by_id", &json!({"task": clone}))["data"]["task"]["parent"],
        id
    );
}

#[test]
fn importing_a_model_again_does_not_count_as_a_change_of_its_task() {
    let lab = Lab::new();
    let node = lab.one();
    let step = |kind: &str, step: &str, revision: &str, document: &Value| {
        let request = json!({
            "format": "clearml", "server": "http://source", "kind": kind, "step": step, "revision": revision,
            "events_revision": revision, "source_events": 1, "document": document,
        });
        post(&node, "/api/v1/imports", &request)
    };
    let task = json!({"id": RUN, "name": "train", "status": "completed"});
    step("run", "begin", "1", &task);
    step("run", "finish", "1", &task);
    for revision in ["1", "2"] {
        let model = json!({"id": "f".repeat(32), "name": "net", "task": RUN, "ready": true, "design": {"v": revision}});
        let id = step("model", "begin", revision, &model)["id"].take();
        let point = json!({"type": "training_stats_scalar", "metric": "a", "variant": "b", "iter": 1, "value": 1, "timestamp": 1});
        let batch = json!({"format": "clearml", "kind": "model", "events": [point]});
        let route = format!("/api/v1/imports/{}/events", id.as_str().unwrap());
        assert_eq!(post(&node, &route, &batch), json!([]));
        step("model", "finish", revision, &model);
    }
    assert_eq!(step("run", "begin", "2", &task)["state"], "outdated");
}

fn import_project(node: &Node, format: &str, id: &str, name: &str) -> Value {
    let request = json!({
        "format": format, "server": "http://source", "kind": "project", "step": "begin", "revision": name, "events_revision": "1",
        "document": {"experiment_id": id, "id": id, "name": name},
    });
    post(node, "/api/v1/imports", &request)
}

#[test]
fn the_old_id_of_a_project_that_joined_another_finds_that_one() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let own = client.mlflow("experiments/create", &json!({"name": "ours"}))["experiment_id"].take();
    client.mlflow("runs/create", &json!({"experiment_id": own}));

    let joined = import_project(&node, "mlflow", "3", "ours")["id"].take();
    let found = client.mlflow("runs/search", &json!({"experiment_ids": ["3"]}));
    assert_eq!(found["runs"][0]["info"]["experiment_id"], own, "{found}");
    assert_eq!(import_project(&node, "clearml", RUN, "ours")["id"], joined);
    let found = client.post("/v2.23/tasks.get_all", &json!({"project": [RUN]}));
    assert_eq!(found["data"]["tasks"][0]["project"], joined, "{found}");
    assert_eq!(import_project(&node, "mlflow", "3", "other")["id"], joined);

    // The source has deleted a project for good, and used its name again.
    let first = import_project(&node, "mlflow", "4", "reused")["id"].take();
    assert_eq!(import_project(&node, "mlflow", "5", "reused")["id"], first);
    client.mlflow("runs/create", &json!({"experiment_id": "5"}));
    let unchanged = import_project(&node, "mlflow", "4", "reused");
    assert_eq!(unchanged["state"], "unchanged");

    client.mlflow("experiments/delete", &json!({"experiment_id": own}));
    let deleted = import_project(&node, "mlflow", "3", "ours");
    assert!(
        deleted["skipped"].to_string().contains("restore"),
        "{deleted}"
    );
}

#[test]
fn a_project_whose_new_name_is_taken_keeps_its_runs() {
    let lab = Lab::new();
    let node = lab.one();
    let id = import_project(&node, "mlflow", "3", "old")["id"].take();
    Client::of(&node).mlflow("experiments/create", &json!({"name": "new"}));
    for name in ["new", "with\na line break"] {
        let reply = import_project(&node, "mlflow", "3", name);
        assert!(
            reply["id"] == id && reply["skipped"] != json!([]),
            "{reply}"
        );
    }
    let renamed = import_project(&node, "mlflow", "3", "free");
    assert_eq!(
        (&renamed["id"], &renamed["state"]),
        (&id, &json!("imported"))
    );
}
