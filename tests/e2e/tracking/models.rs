//! MLflow's models and data sets, as its own server treats them.

use serde_json::{Value, json};
use service::view::ErasureView;

use super::Client;
use super::integrity::finished_job;
use crate::harness::Lab;

fn evaluated_models(client: &Client<'_>, run: &str) -> Vec<Value> {
    let mut ids = Vec::new();
    for (name, scores) in [
        ("overfitted", &[("test", 0.6), ("train", 0.99)][..]),
        ("general", &[("test", 0.8), ("train", 0.85)]),
        ("untested", &[("train", 0.9)]),
    ] {
        let id = client.mlflow(
            "logged-models",
            &json!({"experiment_id": "0", "name": name}),
        )["model"]["info"]["model_id"]
            .take();
        for (timestamp, (dataset, value)) in (1..).zip(scores) {
            let point = json!({"run_id": run, "key": "acc", "value": value, "timestamp": timestamp, "model_id": id, "dataset_name": dataset, "dataset_digest": "d"});
            client.mlflow("runs/log-metric", &point);
        }
        ids.push(id);
    }
    ids
}

#[test]
fn models_are_filtered_and_ranked_on_the_data_set_that_the_search_names() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("evaluation");
    let ids = evaluated_models(&client, &run);
    let search = |mut body: Value| {
        body["experiment_ids"] = json!(["0"]);
        client.mlflow("logged-models/search", &body)
    };
    let best = |dataset: Value| json!([{"field_name": "metrics.acc", "ascending": false, "dataset_name": dataset}]);
    let on_test = json!([{"dataset_name": "test"}]);
    for (body, expected) in [
        (
            json!({"order_by": best(json!("test"))}),
            "general overfitted untested",
        ),
        (
            json!({"order_by": best(Value::Null)}),
            "overfitted untested general",
        ),
        (
            json!({"datasets": on_test, "order_by": best(Value::Null)}),
            "general overfitted",
        ),
        (
            json!({"datasets": on_test, "filter": "metrics.acc > 0.7"}),
            "general",
        ),
        (
            json!({"datasets": on_test, "max_results": 1, "page_token": "1"}),
            "overfitted",
        ),
    ] {
        let found = search(body.clone());
        let names = found["models"]
            .as_array()
            .unwrap()
            .iter()
            .map(|model| model["info"]["name"].as_str().unwrap());
        assert_eq!(names.collect::<Vec<_>>().join(" "), expected, "{body}");
    }
    let metrics =
        search(json!({"filter": "name = 'general'"}))["models"][0]["data"]["metrics"].take();
    let points = metrics
        .as_array()
        .unwrap()
        .iter()
        .map(|point| json!([point["dataset_name"], point["value"], point["run_id"]]));
    assert_eq!(
        points.collect::<Value>(),
        json!([["test", 0.8, run], ["train", 0.85, run]])
    );

    client.finish(&run);
    let report: ErasureView = node.ask(&["delete", &run]);
    assert!(
        report
            .not_reached
            .concat()
            .contains(ids[0].as_str().unwrap()),
        "{report:?}"
    );
}

#[test]
fn data_sets_keep_their_order_and_filters_on_them_need_one() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.start("bare");
    let full = client.start("full");
    client.mlflow(
        "runs/set-tag",
        &json!({"runId": full, "key": "mlflow.note.content", "value": "reviewed"}),
    );
    for name in ["cifar-train", "cifar-eval"] {
        let dataset = json!({"name": name, "digest": "1", "sourceType": "code", "source": "{}"});
        client.mlflow(
            "runs/log-inputs",
            &json!({"run_id": full, "datasets": [{"dataset": dataset}]}),
        );
    }
    let search = |filter: &str| {
        client.mlflow(
            "runs/search",
            &json!({"experimentIds": ["0"], "runViewType": 1, "filter": filter}),
        )["runs"]
            .take()
    };
    for (filter, expected) in [
        ("tags.`mlflow.note.content` IS NOT NULL", "full"),
        ("tags.`mlflow.note.content` IS NULL", "bare"),
        ("tags.`mlflow.note.content` != 'draft'", "full"),
        ("datasets.name != 'mnist'", "full"),
        ("datasets.name LIKE 'cifar%'", "full"),
    ] {
        let runs = search(filter);
        assert_eq!(
            (&runs[0]["info"]["run_name"], &runs[1]),
            (&json!(expected), &Value::Null),
            "{filter}"
        );
    }
    let inputs = search("datasets.name = 'cifar-eval'")[0]["inputs"]["dataset_inputs"].take();
    assert_eq!(
        [0, 1].map(|place| &inputs[place]["dataset"]["name"]),
        ["cifar-train", "cifar-eval"]
    );

    let path = format!(
        "/api/2.0/mlflow-artifacts/artifacts/team/research/artifacts/{full}/artifacts/notes.txt"
    );
    assert_eq!(client.send("PUT", &path, "kept").0, 200);
    assert_eq!(
        node.muster(&["get", &full, "artifacts/notes.txt", "--to", "-"])
            .success(),
        "kept"
    );
}

#[test]
fn a_change_of_a_models_file_marks_the_job_that_made_it() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let job = finished_job(&node, &[], &json!([[["model"]]]));
    assert!(!node.show(&job).summary.edited);
    let found = client.mlflow("logged-models/search", &json!({"experiment_ids": ["0"]}));
    let model = found["models"][0]["info"]["model_id"].as_str().unwrap();
    assert_eq!(client.upload(model, "model.pt", "forged"), 200);
    assert!(node.show(&job).summary.edited);
    let audit = node.muster(&["audit", "-e", &job]).success();
    assert!(audit.contains("file artifacts/model.pt"), "{audit}");

    let (status, _) = client.send(
        "DELETE",
        &format!("/api/2.0/mlflow/logged-models/{model}"),
        "",
    );
    let audit = node.muster(&["audit", "-e", &job]).success();
    assert!(status == 200 && audit.contains(": deleted"), "{audit}");
}

#[test]
fn later_metrics_of_a_clearml_model_are_audited_and_a_replaced_one_marks_its_task() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let call = |endpoint: &str, body| {
        client.post(&format!("/v2.23/{endpoint}"), &body)["data"]["id"].take()
    };
    let task = call("tasks.create", json!({"name": "train"}));
    call("tasks.started", json!({"task": task}));
    let model = call(
        "models.create",
        json!({"name": "net", "task": task, "ready": false}),
    );
    let log = |name: &str, value: f64| {
        call(
            "events.add",
            json!({"task": model, "model_event": true, "type": "training_stats_scalar", "metric": name, "variant": name, "value": value}),
        )
    };
    log("auc", 0.71);
    call("tasks.completed", json!({"task": task}));

    let task = task.as_str().unwrap();
    for (name, expected, is_edited) in [
        ("dice", "was none, logged 0.99", false),
        ("auc", "was 0.71 at step 0, logged 0.99", true),
    ] {
        log(name, 0.99);
        let audit = node.muster(&["audit", "-e", task]).success();
        assert!(
            audit.contains(&format!("metric {name}: {expected}")),
            "{audit}"
        );
        assert_eq!(node.show(task).summary.edited, is_edited);
    }
    call(
        "models.add_or_update_metadata",
        json!({"model": model, "metadata": [{"key": "dice", "value": "0.93"}]}),
    );
    let audit = node.muster(&["audit", "-e", task]).success();
    assert!(audit.contains("0.93"), "{audit}");
}

#[test]
fn a_member_cannot_give_a_model_to_the_run_of_another_user() {
    let lab = Lab::new();
    let node = lab.one();
    let others = Client::of(&node).start("others");
    let added: Value = node.ask(&["user", "add", "member1", "--role", "member"]);
    let member = Client {
        node: &node,
        token: added["token"].as_str().unwrap().to_owned(),
    };
    for (run, expected) in [(others, 403), (member.start("own"), 200)] {
        let model = json!({"experiment_id": "0", "name": "model", "source_run_id": run});
        assert_eq!(
            member
                .send("POST", "/api/2.0/mlflow/logged-models", &model.to_string())
                .0,
            expected
        );
    }
}

#[test]
fn a_member_evaluates_and_registers_the_model_of_another_user() {
    let lab = Lab::new();
    let node = lab.one();
    let created = Client::of(&node).mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "name": "net"}),
    );
    let model = created["model"]["info"]["model_id"].as_str().unwrap();
    let added: Value = node.ask(&["user", "add", "member1", "--role", "member"]);
    let member = Client {
        node: &node,
        token: added["token"].as_str().unwrap().to_owned(),
    };
    let run = member.start("evaluation");
    member.mlflow(
        "runs/log-metric",
        &json!({"run_id": run, "key": "acc", "value": 0.9, "timestamp": 1, "model_id": model}),
    );
    let found = member.mlflow(
        "logged-models/search",
        &json!({"experiment_ids": ["0"], "filter": "metrics.acc > 0.5"}),
    );
    assert_eq!(found["models"][0]["data"]["metrics"][0]["run_id"], run);

    for (key, status) in [("mlflow.modelVersions", 200), ("approved", 403)] {
        let tags = json!({"tags": [{"key": key, "value": "[]"}]}).to_string();
        let path = format!("/api/2.0/mlflow/logged-models/{model}/tags");
        assert_eq!(member.send("PATCH", &path, &tags).0, status);
    }
}

#[test]
fn a_failed_model_is_found_by_the_status_that_its_client_shows() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let created = client.mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "name": "net"}),
    );
    let model = created["model"]["info"]["model_id"].as_str().unwrap();
    let failed = json!({"status": "LOGGED_MODEL_UPLOAD_FAILED"}).to_string();
    client.send(
        "PATCH",
        &format!("/api/2.0/mlflow/logged-models/{model}"),
        &failed,
    );
    for (filter, expected) in [
        ("status = 'FAILED'", (200, true)),
        ("status != 'FAILED'", (200, false)),
        ("status = 'DONE'", (400, false)),
    ] {
        let body = json!({"experiment_ids": ["0"], "filter": filter}).to_string();
        let (status, answer) = client.send("POST", "/api/2.0/mlflow/logged-models/search", &body);
        assert_eq!((status, answer.contains(model)), expected, "{filter}");
    }
}

#[test]
fn a_model_or_version_without_a_run_has_the_empty_run_id() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    for (name, run) in [("1", None), ("2", Some(&run))] {
        client.mlflow(
            "logged-models",
            &json!({"experiment_id": "0", "name": name, "source_run_id": run}),
        );
        client.mlflow(
            "model-versions/create",
            &json!({"name": "net", "source": "s3://b/k", "run_id": run}),
        );
    }
    for (test, expected) in [
        (format!("!='{run}'"), "1"),
        ("=''".to_owned(), "1"),
        ("!=''".to_owned(), "2"),
        (format!("='{run}'"), "2"),
    ] {
        let search = json!({"experiment_ids": ["0"], "filter": format!("source_run_id {test}")});
        let models = client.mlflow("logged-models/search", &search)["models"].take();
        assert!(
            models[0]["info"]["name"] == expected && models[1].is_null(),
            "{test}: {models}"
        );
        let call = format!(
            "/api/2.0/mlflow/model-versions/search?filter=run_id{}",
            test.replace('=', "%3D").replace('\'', "%27")
        );
        let found: Value = serde_json::from_str(&client.send("GET", &call, "").1).unwrap();
        let versions = &found["model_versions"];
        assert!(
            versions[0]["version"] == expected && versions[1].is_null(),
            "{test}: {found}"
        );
    }
}

#[test]
fn a_model_without_a_type_is_not_of_the_excluded_type() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "name": "plain"}),
    );
    client.mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "name": "typed", "model_type": "agent"}),
    );
    let found = client.mlflow(
        "logged-models/search",
        &json!({"experiment_ids": ["0"], "filter": "model_type != 'agent'"}),
    );
    let names = found["models"]
        .as_array()
        .unwrap()
        .iter()
        .map(|model| &model["info"]["name"]);
    assert_eq!(Vec::from_iter(names), ["plain"]);
}

#[test]
fn annotating_an_old_task_does_not_make_it_the_latest() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let call = |endpoint: &str, body| {
        client.post(&format!("/v2.23/tasks.{endpoint}"), &body)["data"].take()
    };
    let [old, new] = [(); 2].map(|()| {
        let id = call("create", json!({"name": "train"}))["id"].take();
        call("started", json!({"task": id}));
        call("completed", json!({"task": id}));
        id
    });
    let first = |order: &str| {
        call(
            "get_all",
            json!({"order_by": [order], "search_hidden": true}),
        )["tasks"][0]["id"]
            .take()
    };
    let property = json!([{"section": "properties", "name": "owner", "value": "lab"}]);
    for (endpoint, mut body) in [
        ("edit", json!({"tags": ["baseline"], "force": true})),
        ("update", json!({"comment": "first try", "name": "old"})),
        (
            "edit",
            json!({"system_tags": ["archived", "other"], "force": true}),
        ),
        ("edit_hyper_params", json!({"hyperparams": property})),
    ] {
        body["task"] = old.clone();
        call(endpoint, body.clone());
        assert_eq!(
            [first("-last_update"), first("-last_change")],
            [new.clone(), old.clone()],
            "{body}"
        );
    }
    call("started", json!({"task": old, "force": true}));
    assert_eq!(first("-last_update"), old);
}

#[test]
fn the_uploads_of_a_failed_attempt_are_no_results_of_the_next() {
    let lab = Lab::new();
    let node = lab.one();
    let first = json!([["start", "own"], ["upload", "model/old.pt", "a"], ["model"]]);
    let last = json!([["start", "own"], ["upload", "model/new.pt", "b"]]);
    let retried = finished_job(&node, &[], &json!([first, last]));
    let listing = node.muster(&["get", &retried, "--list"]).success();
    assert_eq!(listing.matches("(from attempt 1)").count(), 2, "{listing}");

    node.muster(&["model", "register", "net", &retried, "artifacts/model"])
        .success();
    let version = node.muster(&["get", "net@1", "--list"]).success();
    assert!(
        version.contains("new.pt") && !version.contains("old.pt"),
        "{version}"
    );

    let report = lab.path().join("report");
    for (attempt, code) in [
        (last, 0),
        (
            json!([first[0], first[1], ["upload", "model/new.pt", "b"]]),
            3,
        ),
    ] {
        let other = finished_job(&node, &[], &json!([attempt]));
        let verdict = node.muster(&[
            "verify",
            &retried,
            "--against",
            &other,
            "--report",
            report.to_str().unwrap(),
        ]);
        assert_eq!(verdict.code, code, "{verdict:?}");
    }

    node.muster(&["purge", &retried, "--reason", "test"])
        .success();
    let listing = node.muster(&["get", &retried, "--list"]).success();
    assert!(
        listing.contains("new.pt") && !listing.contains("old.pt"),
        "{listing}"
    );
}
