//! Every call of both client APIs gets an orderly answer, whatever the types of its fields. `RECORD_SEED` and `RECORD_ROUNDS`
//! choose other requests.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Map, Value, json};

use super::Client;
use crate::harness::Lab;

/// Methods and endpoints. `MODEL` stands for the id of a logged model.
const MLFLOW: &str = "POST:experiments/create POST:experiments/update POST:experiments/search POST:experiments/set-experiment-tag \
    POST:runs/create POST:runs/search POST:runs/update POST:runs/log-batch POST:runs/log-metric POST:runs/log-parameter POST:runs/set-tag \
    POST:runs/delete-tag POST:runs/log-inputs POST:runs/outputs POST:runs/log-model POST:logged-models POST:logged-models/search \
    PATCH:logged-models/MODEL PATCH:logged-models/MODEL/tags POST:logged-models/MODEL/params POST:registered-models/create \
    PATCH:registered-models/update POST:registered-models/alias POST:registered-models/get-latest-versions POST:model-versions/create \
    POST:model-versions/transition-stage POST:model-versions/set-tag";
/// `tasks.enqueue` would run the generated scripts.
const CLEARML: &str = "tasks.create tasks.get_all tasks.get_by_id tasks.get_hyper_params tasks.clone tasks.edit tasks.update tasks.started \
    tasks.completed tasks.failed tasks.reset tasks.set_requirements tasks.edit_hyper_params tasks.delete_hyper_params \
    tasks.edit_configuration tasks.add_or_update_artifacts tasks.delete_artifacts tasks.add_or_update_model events.add events.add_batch \
    events.get_task_log events.get_task_events events.scalar_metrics_iter_histogram events.get_task_single_value_metrics \
    events.get_task_plots events.debug_images models.create models.edit models.get_all models.add_or_update_metadata projects.create \
    projects.update projects.get_all queues.get_all workers.register workers.status_report workers.get_all";
const FIELDS: &str = "alias artifacts batch_size configuration dataset datasets description end_time event_type execution execution_overrides \
    experiment_ids field_name filter from_timestamp hyperparams id ids iter iters key max_results metadata metric metrics model model_json \
    models name new_task_execution new_task_hyperparams new_task_script only_fields order order_by output page page_size page_token params \
    parent project requirements runtime samples script scroll_id section stage start_time status step system_tags tags task tasks \
    timestamp type url value variant _all_ _any_ fields pattern container";
const WORDS: &str = "|.|-|a.b|é|\0|NaN|-1|(|%|log|plot|training_stats_scalar|training_debug_image|iso_time|desc|FINISHED|Production|\
    metrics.loss > 1|script.diff|execution|-last_update|name.x";

fn value(random: &mut StdRng, depth: u32, id: &str) -> Value {
    match random.random_range(0..if depth == 0 { 6 } else { 10 }) {
        0 => [json!(null), json!(true), json!(1e308)]
            .choose(random)
            .unwrap()
            .clone(),
        1 => json!([0, 1, -1, i64::MAX, i64::MIN].choose(random)),
        2 => json!([u64::MAX, 1 << 40].choose(random)),
        3 => json!(id),
        4 | 5 => json!(WORDS.split('|').collect::<Vec<_>>().choose(random)),
        6 | 7 => (0..random.random_range(0..3))
            .map(|_| value(random, depth - 1, id))
            .collect(),
        _ => fields(random, depth - 1, id).into(),
    }
}

fn fields(random: &mut StdRng, depth: u32, id: &str) -> Map<String, Value> {
    let names: Vec<_> = FIELDS.split(' ').collect();
    let count = *[1, 4, 16].choose(random).unwrap();
    let field = |_| {
        (
            (*names.choose(random).unwrap()).to_owned(),
            value(random, depth, id),
        )
    };
    (0..count).map(field).collect()
}

/// Removes the fields that the call does not have, so that the others reach their handlers.
fn send_known(
    client: &Client<'_>,
    (method, path): (&str, &str),
    body: &mut Value,
) -> (u16, String) {
    loop {
        let (status, answer) = client.send(method, path, &body.to_string());
        let Some((_, names)) = answer.split_once("unknown or unsupported fields: ") else {
            return (status, answer);
        };
        for name in names.split('"').next().unwrap().split(", ") {
            let pointer = format!("/{}", name.replace('.', "/"));
            let (parent, name) = pointer.rsplit_once('/').unwrap();
            let parent = body.pointer_mut(parent).unwrap().as_object_mut().unwrap();
            parent.remove(name).unwrap();
        }
    }
}

#[test]
fn a_misspelled_or_unsupported_field_is_refused_by_name() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    let task = client.post("/v2.23/tasks.create", &json!({"name": "draft"}))["data"]["id"].clone();
    let point = json!({"key": "loss", "value": 1, "timestamp": 1, "stpe": 3});
    for (call, body, name) in [
        (
            "runs/search",
            json!({"experiment_ids": ["0"], "filter_string": "metrics.a > 1"}),
            "filter_string",
        ),
        (
            "runs/log-batch",
            json!({"run_id": id, "metrics": [point]}),
            "metrics.0.stpe",
        ),
        ("runs/update", json!({"run_id": id, "name": "new"}), "name"),
        (
            "logged-models/search",
            json!({"order_by": [{"field_name": "name", "asc": false}]}),
            "order_by.0.asc",
        ),
        ("tasks.edit", json!({"task": task, "coment": "x"}), "coment"),
        (
            "tasks.edit",
            json!({"task": task, "script": {"brnch": "main"}}),
            "script.brnch",
        ),
        (
            "tasks.clone",
            json!({"task": task, "new_task_nam": "copy"}),
            "new_task_nam",
        ),
        (
            "tasks.reset",
            json!({"task": task, "clear_all": true}),
            "clear_all",
        ),
        (
            "tasks.get_all",
            json!({"script.brnch": ["main"]}),
            "script.brnch",
        ),
        (
            "tasks.get_all",
            json!({"order_by": ["execution.queu"]}),
            "execution.queu",
        ),
        ("workers.get_all", json!({"tags": ["gpu"]}), "tags"),
        (
            "projects.create",
            json!({"name": "new", "descripton": "x"}),
            "descripton",
        ),
    ] {
        let prefix = if call.contains('/') {
            "/api/2.0/mlflow"
        } else {
            "/v2.23"
        };
        let (status, answer) = client.send("POST", &format!("{prefix}/{call}"), &body.to_string());
        assert!(
            status == 400 && answer.contains(&format!(": {name}")),
            "{call} {body}: {answer}"
        );
    }
}

#[test]
fn a_value_that_would_have_no_effect_is_an_error() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = client.post("/v2.23/tasks.create", &json!({"name": "draft"}))["data"]["id"].clone();
    let gone = json!([{"name": "weights", "model": task}]);
    for (call, body, named) in [
        (
            "tasks.get_all",
            json!({"hyperparams.Args.lr.valeu": ["1"]}),
            "lr.valeu",
        ),
        (
            "tasks.get_all",
            json!({"order_by": ["last_metrics.a.b.max"]}),
            "max_value",
        ),
        (
            "models.get_all",
            json!({"metadata.site.val": ["a"]}),
            "site.val",
        ),
        (
            "tasks.edit",
            json!({"task": task, "input": {"view": {"entries": [1]}}}),
            "input",
        ),
        (
            "tasks.delete",
            json!({"task": task, "return_file_urls": true}),
            "return_file_urls",
        ),
        (
            "tasks.clone",
            json!({"task": task, "new_task_input_models": gone}),
            "no model",
        ),
        (
            "queues.create",
            json!({"name": "q", "system_tags": ["a"]}),
            "system_tags",
        ),
        ("workers.get_all", json!({"last_seen": 1}), "last_seen"),
        (
            "tasks.edit_hyper_params",
            json!({"task": task, "replace_hyperparams": "ALL"}),
            "ALL",
        ),
        ("tasks.create", json!({"name": "a", "type": "nope"}), "nope"),
        (
            "events.get_task_events",
            json!({"task": task, "event_type": "nope"}),
            "nope",
        ),
    ] {
        let (status, answer) = client.send("POST", &format!("/v2.23/{call}"), &body.to_string());
        assert!(
            status == 400 && answer.contains(named),
            "{call} {body}: {answer}"
        );
    }
}

#[test]
fn levels_messages_projections_and_model_ids_are_not_ignored() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = client.post("/v2.23/tasks.create", &json!({"name": "draft"}))["data"]["id"].clone();
    let line = json!({"task": task, "type": "log", "level": "eror", "msg": "x"});
    assert_eq!(
        client.post("/v2.23/events.add_batch", &line)["data"]["errors"],
        1
    );

    client.post(
        "/v2.23/tasks.update",
        &json!({"task": task, "status_message": "soon"}),
    );
    let read = json!({"task": task, "only_fields": ["status_message"]});
    assert_eq!(
        client.post("/v2.23/tasks.get_by_id", &read)["data"]["task"],
        json!({"id": task, "status_message": "soon"})
    );

    let run = client.start("train");
    for model in ["m-0123456789abcdef", &format!("m-{run}")] {
        let point =
            json!({"run_id": run, "key": "dice", "value": 1, "timestamp": 1, "model_id": model});
        let (status, answer) = client.send(
            "POST",
            "/api/2.0/mlflow/runs/log-metric",
            &point.to_string(),
        );
        assert!(status == 404 && answer.contains("no model"), "{answer}");
    }
}

#[test]
fn no_request_body_makes_a_node_panic_or_fail_internally() {
    let number =
        |name: &str, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let mut random = StdRng::seed_from_u64(number("RECORD_SEED", 1));
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let created = client.mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "name": "net"}),
    );
    let logged = created["model"]["info"]["model_id"].as_str().unwrap();
    let model = client.post("/v2.23/models.create", &json!({"name": "net"}))["data"]["id"].clone();
    let mlflow = MLFLOW.split(' ').map(|call| call.split_once(':').unwrap());
    let mlflow = mlflow.map(|(method, endpoint)| {
        (
            method,
            format!("/api/2.0/mlflow/{}", endpoint.replace("MODEL", logged)),
        )
    });
    let calls: Vec<_> = mlflow
        .chain(
            CLEARML
                .split(' ')
                .map(|call| ("POST", format!("/v2.23/{call}"))),
        )
        .collect();

    let mut accepted = 0;
    for round in 0..number("RECORD_ROUNDS", 15) {
        let id = client.start("train");
        client.log(&id, 1, 0.5);
        for (method, path) in &calls {
            let name = format!("name{round}");
            let mut body = json!({"task": id, "run_id": id, "model": model, "name": name, "worker": name, "version": "1"});
            if path.contains("mlflow") {
                (
                    body["experiment_id"],
                    body["source"],
                    body["key"],
                    body["value"],
                ) = (json!("0"), json!("s3://b"), json!("k"), json!("1"));
            }
            body.as_object_mut()
                .unwrap()
                .extend(fields(&mut random, 3, &id));
            let (status, answer) = send_known(&client, (method, path), &mut body);
            assert!(
                matches!(status, 200 | 400..500),
                "{path} {body}: {status} {answer}"
            );
            accepted += usize::from(status == 200);
        }
    }
    let id = client.start("train");
    let clone = json!({"task": id, "new_task_execution": "text", "execution_overrides": {"a": 1}});
    assert_eq!(
        client
            .send("POST", "/v2.23/tasks.clone", &clone.to_string())
            .0,
        400
    );
    assert!(accepted > calls.len() && !node.log().contains("panicked"));
    node.list();
}
