//! Edits through ClearML's API that its SDK sends in unexpected forms. The answers are those of ClearML's server.

use serde_json::{Value, json};

use super::Client;
use crate::harness::Lab;

fn call(client: &Client<'_>, endpoint: &str, body: &Value) -> Value {
    client.post(&format!("/v2.23/{endpoint}"), body)["data"].take()
}

#[test]
fn updating_a_published_model_leaves_it_published() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let model = call(
        &client,
        "models.create",
        &json!({"name": "net", "ready": true}),
    )["id"]
        .take();
    call(
        &client,
        "models.update",
        &json!({"model": model, "tags": ["best"], "ready": false}),
    );
    let read = call(&client, "models.get_by_id", &json!({"model": model}))["model"].take();
    assert_eq!(
        (&read["ready"], &read["tags"]),
        (&json!(true), &json!(["best"]))
    );
}

#[test]
fn the_parameters_of_older_clients_become_hyperparameters() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let execution =
        json!({"parameters": {"lr": 0.1, "depth": "4"}, "model_desc": {"design": "x: 1"}});
    let task = call(
        &client,
        "tasks.create",
        &json!({"name": "train", "execution": execution}),
    )["id"]
        .take();
    let copy = call(
        &client,
        "tasks.clone",
        &json!({"task": task, "execution_overrides": {"parameters": {"lr": "0.7"}}}),
    );
    call(
        &client,
        "tasks.edit",
        &json!({"task": task, "execution": {"parameters": {"lr": "0.5"}}}),
    );
    for (id, rate) in [(&task, "0.5"), (&copy["id"], "0.7")] {
        let read = call(&client, "tasks.get_by_id", &json!({"task": id}))["task"].take();
        assert_eq!(read["hyperparams"]["Args"]["lr"]["value"], rate);
        assert_eq!(read["configuration"]["design"]["value"], "x: 1");
    }
}

#[test]
fn a_link_to_an_unknown_project_or_task_is_refused() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let project = call(&client, "projects.create", &json!({"name": "liver"}))["id"].take();
    let task = call(
        &client,
        "tasks.create",
        &json!({"name": "train", "project": project}),
    )["id"]
        .take();
    for wrong in ["liver", "0123456789abcdef0123456789abcdef"] {
        for (endpoint, body) in [
            ("tasks.edit", json!({"task": task, "project": wrong})),
            ("tasks.edit", json!({"task": task, "parent": wrong})),
            (
                "tasks.clone",
                json!({"task": task, "new_task_project": wrong}),
            ),
            ("models.create", json!({"name": "net", "project": wrong})),
            ("models.create", json!({"name": "net", "task": wrong})),
        ] {
            let (status, answer) =
                client.send("POST", &format!("/v2.23/{endpoint}"), &body.to_string());
            assert!(
                status == 400 && answer.contains(wrong),
                "{endpoint} {body}: {answer}"
            );
        }
    }
}

#[test]
fn console_lines_of_overlapping_batches_are_paged_by_time_and_keep_their_levels() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = call(&client, "tasks.create", &json!({"name": "train"}))["id"].take();
    for at in [1, 3, 5, 2, 4] {
        call(
            &client,
            "events.add",
            &json!({"task": task, "type": "log", "level": if at == 4 { "error" } else { "info" }, "timestamp": at, "msg": at.to_string()}),
        );
    }
    let page = call(
        &client,
        "events.get_task_log",
        &json!({"task": task, "batch_size": 2, "from_timestamp": 5}),
    );
    assert_eq!(
        [&page["events"][0]["msg"], &page["events"][1]["msg"]],
        ["4", "3"]
    );
    assert_eq!(
        [&page["events"][0]["level"], &page["events"][1]["level"]],
        ["error", "info"]
    );
}
