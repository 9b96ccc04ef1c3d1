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

#[test]
fn a_page_of_the_log_has_every_line_of_its_last_millisecond() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = client.start("train");
    for line in 0..9 {
        let event = json!({"task": task, "type": "log", "timestamp": 1 + line / 3, "msg": line.to_string()});
        call(&client, "events.add", &event);
    }
    for earlier in [false, true] {
        let mut request = json!({"task": task, "batch_size": 4, "navigate_earlier": earlier});
        let mut first = call(&client, "events.get_task_log", &request);
        request["from_timestamp"] = first["events"][3]["timestamp"].take();
        let second = call(&client, "events.get_task_log", &request);
        assert_eq!([&first["returned"], &second["returned"]], [6, 3]);
    }
}

#[test]
fn the_variables_and_sweeps_of_a_clone_reach_its_script_or_are_refused() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let item = |section: &str, name: &str, kind: &str| json!({name: {"section": section, "name": name, "value": "1", "type": kind}});
    let sections = json!({"General": item("General", "max_epochs", "int"), "Environment": item("Environment", "DATA", "str")});
    let task = json!({"name": "task", "script": {"entry_point": "train.py", "diff": "pass"}, "hyperparams": sections});
    call(&client, "tasks.create", &task);
    let clone = |options: &str| {
        node.muster(&Vec::from_iter(
            ["clone"].into_iter().chain(options.split(' ')),
        ))
    };

    let job = clone("task --name copy --gpus 9 --env DATA=/cluster").success();
    let copy = call(&client, "tasks.get_by_id", &json!({"task": job.trim()}));
    assert_eq!(
        copy["task"]["hyperparams"]["Environment"]["DATA"]["value"],
        "/cluster"
    );
    for (options, message) in [
        ("task --secret DATA", "would replace the secret"),
        ("copy --sweep max_epochs=2,3.5", "expects an integer"),
        ("copy --sweep max-epochs=2,3", "as max_epochs="),
        (
            "copy --sweep seed=1,2 --param max_epochs=x",
            "expects an integer",
        ),
    ] {
        let refusal = clone(options).failure(1);
        assert!(refusal.contains(message), "{refusal}");
    }
    let sweep = clone("copy --sweep max_epochs=2,3");
    assert!(
        sweep.code == 0 && !sweep.err.contains("MUSTER_PARAM"),
        "{sweep:?}"
    );
}

#[test]
fn an_unknown_field_of_a_list_item_is_an_error() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = client.start("train");
    for (endpoint, list, item) in [
        (
            "events.get_task_events",
            "metrics",
            json!({"metric": "loss", "typo": "val"}),
        ),
        (
            "tasks.edit_hyper_params",
            "hyperparams",
            json!({"section": "Args", "name": "lr", "typo": "1"}),
        ),
        (
            "tasks.edit_configuration",
            "configuration",
            json!({"name": "c", "typo": "1"}),
        ),
        (
            "tasks.add_or_update_artifacts",
            "artifacts",
            json!({"key": "a", "type": "text", "typo": "1"}),
        ),
    ] {
        let body = json!({"task": task, list: [item]}).to_string();
        let (status, answer) = client.send("POST", &format!("/v2.23/{endpoint}"), &body);
        assert!(status == 400 && answer.contains("typo"), "{answer}");
    }
}
