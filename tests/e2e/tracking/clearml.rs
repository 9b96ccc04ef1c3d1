//! ClearML's calls have the effects that they have on its own server. `tests/tracking/clearml_compare.py` compares the two.

use serde_json::{Value, json};

use super::Client;
use crate::harness::Lab;

/// The data of the answer, or the subcode of a refusal.
fn call(client: &Client<'_>, endpoint: &str, body: &Value) -> Result<Value, u64> {
    let (status, text) = client.send("POST", &format!("/v2.23/{endpoint}"), &body.to_string());
    let mut answer: Value = serde_json::from_str(&text).unwrap();
    match status {
        200 => Ok(answer["data"].take()),
        _ => Err(answer["meta"]["result_subcode"].as_u64().unwrap()),
    }
}

fn create(client: &Client<'_>, service: &str, body: &Value) -> Value {
    call(client, &format!("{service}.create"), body).unwrap()["id"].take()
}

#[test]
fn the_status_of_a_task_decides_what_may_change() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = create(
        &client,
        "tasks",
        &json!({"name": "train", "script": {"branch": "main"}}),
    );
    let parameter = |section: &str, force: bool| json!({"hyperparams": [{"section": section, "name": "lr", "value": "1"}], "force": force});
    let artifact = json!({"artifacts": [{"key": "report", "type": "text"}], "force": true});
    let point = |value: f64| json!({"type": "training_stats_scalar", "metric": "dice", "variant": "dice", "value": value});
    for (endpoint, mut body, refusal) in [
        ("tasks.completed", json!({}), Some(110)),
        (
            "tasks.edit",
            json!({"script": {"entry_point": "train.py"}}),
            None,
        ),
        ("tasks.started", json!({}), None),
        (
            "tasks.edit_hyper_params",
            parameter("Args", false),
            Some(110),
        ),
        ("tasks.edit_hyper_params", parameter("Args", true), None),
        ("tasks.add_or_update_artifacts", artifact.clone(), None),
        ("tasks.failed", json!({}), None),
        ("tasks.completed", json!({}), Some(110)),
        ("tasks.add_or_update_artifacts", artifact, Some(110)),
        ("tasks.delete", json!({}), Some(123)),
        ("events.add", point(0.71), None),
        ("tasks.publish", json!({}), None),
        ("events.add", point(0.99), None),
        (
            "events.add",
            json!({"type": "log", "msg": "approved", "allow_locked": true}),
            None,
        ),
        ("events.add", point(0.99), None),
        (
            "tasks.delete_hyper_params",
            parameter("Args", true),
            Some(110),
        ),
        (
            "tasks.edit_hyper_params",
            parameter("properties", false),
            None,
        ),
        ("tasks.reset", json!({}), Some(110)),
    ] {
        body["task"] = task.clone();
        assert_eq!(
            call(&client, endpoint, &body).err(),
            refusal,
            "{endpoint} {body}"
        );
    }
    let found = call(&client, "tasks.get_by_id", &json!({"task": task})).unwrap()["task"].take();
    assert_eq!(
        found["script"],
        json!({"branch": "main", "entry_point": "train.py", "requirements": {}})
    );
    assert_eq!(found["execution"]["artifacts"][0]["mode"], "output");
    assert_eq!(found["status_changed"], found["published"]);
    let metrics = found["last_metrics"].to_string();
    assert!(
        metrics.contains("0.71") && !metrics.contains("0.99"),
        "{metrics}"
    );
}

#[test]
fn models_follow_their_task_unless_another_task_uses_them() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let ask = |endpoint: &str, body: Value| call(&client, endpoint, &body);
    let [task, user] =
        ["train", "fine-tune"].map(|name| create(&client, "tasks", &json!({"name": name})));
    let [removed, used, unused, last] = ["removed", "used", "unused", "last"].map(|name| {
        let model = create(
            &client,
            "models",
            &json!({"name": name, "task": task, "ready": false}),
        );
        ask(
            "tasks.add_or_update_model",
            json!({"task": task, "name": name, "model": model, "type": "output"}),
        )
        .unwrap();
        model
    });
    ask(
        "tasks.add_or_update_model",
        json!({"task": user, "name": "base", "model": used, "type": "input"}),
    )
    .unwrap();
    assert_eq!(ask("models.delete", json!({"model": used})), Err(205));
    ask("models.delete", json!({"model": removed})).unwrap();
    let found = ask("tasks.get_by_id", json!({"task": task})).unwrap();
    assert_eq!(found["task"]["models"]["output"][0]["model"], used);

    ask("tasks.publish", json!({"task": task, "force": true})).unwrap();
    assert_eq!(ask("models.set_ready", json!({"model": last})), Err(203));
    assert_eq!(ask("models.delete", json!({"model": unused})), Err(206));
    ask("tasks.reset", json!({"task": task, "force": true})).unwrap();
    let left = ask(
        "models.get_all",
        json!({"order_by": ["name"], "only_fields": ["ready"]}),
    )
    .unwrap();
    assert_eq!(
        left["models"],
        json!([{"id": last, "ready": true}, {"id": used, "ready": false}])
    );
}

#[test]
fn subprojects_are_searched_and_renamed_with_their_parent() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let [top, below, _] = ["liver", "liver/site/lab", "liver-other"]
        .map(|name| create(&client, "projects", &json!({"name": name})));
    create(
        &client,
        "tasks",
        &json!({"name": "nested", "project": below}),
    );
    let names = |service: &str, mut body: Value| {
        body["order_by"] = json!(["name"]);
        let found = call(&client, &format!("{service}.get_all"), &body).unwrap()[service].take();
        let names = found
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["name"].as_str().unwrap());
        names.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names("tasks", json!({"project": [top]})), "");
    assert_eq!(
        names(
            "tasks",
            json!({"project": [top], "include_subprojects": true})
        ),
        "nested"
    );
    call(
        &client,
        "projects.update",
        &json!({"project": top, "name": "hepar"}),
    )
    .unwrap();
    assert_eq!(
        names("projects", json!({"parent": [top]})),
        "hepar/site hepar/site/lab"
    );
    assert_eq!(
        names("projects", json!({"shallow_search": true})),
        "hepar liver-other"
    );
}

#[test]
fn a_step_that_is_reported_again_has_only_its_later_value() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = create(&client, "tasks", &json!({"name": "train"}));
    for (timestamp, (step, value)) in
        (1..).zip([(0, 9.0), (1, 8.0), (2, 7.0), (1, 6.0), (2, 5.0), (3, 4.0)])
    {
        let event = json!({"task": task, "type": "training_stats_scalar", "metric": "loss", "variant": "loss", "iter": step, "value": value, "timestamp": timestamp});
        call(&client, "events.add", &event).unwrap();
    }
    let page = call(&client, "events.get_task_events", &json!({"task": task})).unwrap();
    let values: Value = page["events"]
        .as_array()
        .unwrap()
        .iter()
        .map(|event| event["value"].clone())
        .collect();
    assert_eq!(values, json!([9.0, 6.0, 5.0, 4.0]));
}

#[test]
fn pages_of_events_go_by_iteration_whatever_arrives_in_between() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    for (order, late, expected) in [
        ("asc", 0, [1, 1, 2, 3, 4, 5]),
        ("desc", 6, [5, 4, 3, 2, 1, 1]),
    ] {
        let task = create(&client, "tasks", &json!({"name": "train"}));
        let add = |series: &str, step: i64| {
            let event = json!({"task": task, "type": "training_stats_scalar", "metric": "loss", "variant": series, "iter": step, "value": 1});
            call(&client, "events.add", &event).unwrap();
        };
        for (series, step) in [("a", 4), ("a", 5), ("a", 1), ("a", 2), ("a", 3), ("b", 1)] {
            add(series, step);
        }
        let (mut steps, mut scroll) = (Vec::new(), Value::Null);
        for _ in 0..=expected.len() {
            let asked = json!({"task": task, "order": order, "batch_size": 1, "scroll_id": scroll});
            let mut page = call(&client, "events.get_task_events", &asked).unwrap();
            steps.extend(
                page["events"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|event| event["iter"].as_i64().unwrap()),
            );
            scroll = page["scroll_id"].take();
            add("late", late);
        }
        assert_eq!(steps, expected);
        assert!(
            call(
                &client,
                "events.get_task_events",
                &json!({"task": task, "scroll_id": "x"})
            )
            .is_err()
        );
    }
}

#[test]
fn parameters_of_different_sections_and_bare_nans_are_kept() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let sections =
        json!({"General": {"train/lr": {"value": "0.1"}}, "train": {"lr": {"value": "0.2"}}});
    let task = create(
        &client,
        "tasks",
        &json!({"name": "train", "hyperparams": sections}),
    );
    let found =
        call(&client, "tasks.get_by_id", &json!({"task": task})).unwrap()["task"]["hyperparams"]
            .take();
    assert_eq!(
        [
            &found["General"]["train/lr"]["value"],
            &found["train"]["lr"]["value"]
        ],
        ["0.1", "0.2"]
    );

    let event = format!(
        r#"{{"task": {task}, "type": "training_stats_scalar", "metric": "loss", "variant": "loss", "value": NaN, "allow_locked": false}}"#
    );
    client.send("POST", "/v2.23/events.add_batch", &event);
    let summary = node.muster(&["metrics", task.as_str().unwrap()]).success();
    assert!(summary.contains("NaN"), "{summary}");
}

#[test]
fn models_iterations_and_references_follow_clearmls_server() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let call = |endpoint: &str, body: Value| {
        client.post(&format!("/v2.23/{endpoint}"), &body)["data"].take()
    };
    let task = call("tasks.create", json!({"name": "parent"}))["id"].take();
    let child = call("tasks.create", json!({"name": "child", "parent": task}))["id"].take();
    let model = call("models.create", json!({"name": "net", "task": task}))["id"].take();
    for (name, iteration) in [("a", 1_000), ("b", 500), ("a", 0)] {
        call(
            "tasks.add_or_update_model",
            json!({"task": task, "type": "output", "name": name, "model": model}),
        );
        call(
            "models.update",
            json!({"model": model, "task": task, "iteration": iteration}),
        );
    }
    let found = call("tasks.get_by_id", json!({"task": task}))["task"].take();
    assert_eq!(
        (
            &found["last_iteration"],
            &found["models"]["output"][0]["name"]
        ),
        (&json!(1_000), &json!("a"))
    );
    assert_eq!(
        call("tasks.get_all_ex", json!({"id": [child]}))["tasks"][0]["parent"],
        json!({"id": task})
    );

    let deleted = call("tasks.delete", json!({"task": task, "force": true}));
    assert_eq!(
        (&deleted["updated_children"], &deleted["updated_models"]),
        (&json!(1), &json!(1))
    );
}

fn task_with_events(client: &Client<'_>) -> Value {
    let task = create(client, "tasks", &json!({"name": "train"}));
    for (step, value) in [(1, 2.0), (2, 7.0), (4, 4.0), (3, -1.0)] {
        for (kind, series) in ["training_stats_scalar", "plot", "training_debug_image"]
            .into_iter()
            .flat_map(|kind| [(kind, "train"), (kind, "val")])
        {
            let event = json!({"task": task, "type": kind, "metric": "loss", "variant": series, "iter": step, "value": value, "plot_str": "{}", "url": "s3://a"});
            call(client, "events.add", &event).unwrap();
        }
    }
    task
}

#[test]
fn events_are_selected_and_paged_as_asked() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let ask = |endpoint: &str, body: Value| call(&client, endpoint, &body);
    let task = task_with_events(&client);
    let places = |events: &Value| {
        let events = events.as_array().unwrap().iter();
        Vec::from_iter(
            events.map(|event| format!("{} {}", event["variant"].as_str().unwrap(), event["iter"])),
        )
    };
    let val = json!([{"task": task, "metric": "loss", "variants": ["val"]}]);

    let last = json!({"task": task, "metrics": val, "event_type": "training_stats_scalar", "order": "desc", "batch_size": 2});
    assert_eq!(
        places(&ask("events.get_task_events", last).unwrap()["events"]),
        ["val 4", "val 3"]
    );
    let plots = ask(
        "events.get_task_plots",
        json!({"task": task, "metrics": val}),
    );
    assert_eq!(places(&plots.unwrap()["plots"]), ["val 4"]);
    let first = ask("events.debug_images", json!({"metrics": val, "iters": 3})).unwrap();
    let rest = ask(
        "events.debug_images",
        json!({"metrics": val, "iters": 3, "scroll_id": first["scroll_id"]}),
    )
    .unwrap();
    assert_eq!(
        places(&rest["metrics"][0]["iterations"][0]["events"]),
        ["val 1"]
    );
    let all = ask("events.debug_images", json!({"metrics": [{"task": task}]})).unwrap();
    assert_eq!(
        places(&all["metrics"][0]["iterations"][0]["events"]),
        ["train 4", "val 4"]
    );
}

#[test]
fn metrics_have_their_statistics_and_unknown_options_are_refused() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let ask = |endpoint: &str, body: Value| call(&client, endpoint, &body);
    let task = task_with_events(&client);
    let latest = ask(
        "events.get_task_latest_scalar_values",
        json!({"task": task}),
    )
    .unwrap();
    assert_eq!(
        (&latest["last_iter"], &latest["metrics"][0]["variants"][1]),
        (&json!(4), &json!({"name": "val", "last_value": 4.0}))
    );
    let found = ask("tasks.get_by_id", json!({"task": task})).unwrap();
    let (title, variants) = found["task"]["last_metrics"]
        .as_object()
        .unwrap()
        .iter()
        .next()
        .unwrap();
    let (series, summary) = variants.as_object().unwrap().iter().next().unwrap();
    let fields = [
        "count",
        "mean_value",
        "first_value",
        "min_value_iteration",
        "max_value_iteration",
    ];
    assert_eq!(
        Value::from_iter(fields.map(|name| summary[name].clone())),
        json!([4, 3.0, 2.0, 3, 2])
    );

    for (endpoint, body) in [
        (
            "events.get_task_events",
            json!({"task": task, "from_iteration": 2}),
        ),
        (
            "events.get_task_log",
            json!({"task": task, "order": "newest"}),
        ),
        (
            "tasks.get_all",
            json!({"order_by": [format!("last_metrics.{title}.{series}.mean_value")]}),
        ),
    ] {
        assert_eq!(ask(endpoint, body).err(), Some(12), "{endpoint}");
    }
}

#[test]
fn a_curve_has_only_the_last_value_of_a_repeated_step_on_every_axis() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = client.post("/v2.23/tasks.create", &json!({"name": "resumed"}))["data"]["id"].take();
    for (at, (step, value)) in [(0, 1), (1, 1), (2, 900), (3, 900), (2, 1), (3, 1)]
        .into_iter()
        .enumerate()
    {
        let point = json!({"task": task, "type": "training_stats_scalar", "metric": "loss", "variant": "t", "iter": step, "value": value, "timestamp": 1_000 + at});
        client.post("/v2.23/events.add", &point);
    }
    for (key, samples, count) in [("iter", 2, 2), ("timestamp", 100, 4)] {
        let query = json!({"task": task, "key": key, "samples": samples});
        let answer = client.post("/v2.23/events.scalar_metrics_iter_histogram", &query);
        assert_eq!(answer["data"]["loss"]["t"]["y"], json!(vec![1.0; count]));
    }

    // The order of arrival decides nothing: the latest timestamp does, and then the greatest value.
    let run = client.start("late");
    for (step, at, value) in [(1, 9, 2), (2, 9, 3), (2, 9, 1), (3, 9, 4), (1, 5, 7)] {
        let point =
            json!({"run_id": run, "key": "dice", "step": step, "timestamp": at, "value": value});
        client.mlflow("runs/log-metric", &point);
    }
    let answer = client.post(
        "/v2.23/events.scalar_metrics_iter_histogram",
        &json!({"task": run}),
    );
    assert_eq!(answer["data"]["dice"]["dice"]["y"], json!([2.0, 3.0, 4.0]));
}

#[test]
fn a_task_whose_changes_the_sdk_could_not_read_is_not_cloned() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let script = json!({"repository": "/srv/lab.git", "version_num": "ab12", "entry_point": "train.py", "diff": ""});
    let task = client.post(
        "/v2.23/tasks.create",
        &json!({"name": "laptop", "script": script}),
    )["data"]["id"]
        .take();
    let line = json!({"task": task, "type": "log", "msg": "WARNING - Can't get diff information for git repo", "timestamp": 1_000});
    client.post("/v2.23/events.add", &line);
    let refused = node.muster(&["clone", task.as_str().unwrap()]);
    assert!(
        refused
            .err
            .contains("could not record its uncommitted changes"),
        "{refused:?}"
    );
}

#[test]
fn empty_fields_of_a_clone_leave_those_of_the_original() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = call(
        &client,
        "tasks.create",
        &json!({"name": "a", "comment": "why", "tags": ["x"]}),
    )
    .unwrap();
    let copy = call(
        &client,
        "tasks.clone",
        &json!({"task": task["id"], "new_task_comment": "", "new_task_tags": []}),
    )
    .unwrap();
    let copy = &call(&client, "tasks.get_by_id", &json!({"task": copy["id"]})).unwrap()["task"];
    assert_eq!(
        (&copy["comment"], &copy["tags"]),
        (&json!("why"), &json!(["x"]))
    );
}

#[test]
fn a_clone_names_the_possible_copies_of_an_argument_that_keep_its_old_value() {
    let lab = Lab::new();
    let node = lab.one();
    let item = |section: &str, name: &str, value: &str| json!({"section": section, "name": name, "value": value});
    let task = json!({
        "name": "laptop",
        "script": {"entry_point": "train.py", "diff": "pass"},
        "hyperparams": {
            "Args": {"lr": item("Args", "lr", "0.05"), "out": {"section": "Args", "name": "out", "value": "o", "type": "str"}},
            "Train": {"lr": item("Train", "lr", "0.05")},
            "Critic": {"lr": item("Critic", "lr", "0.3")},
        },
        "configuration": {"settings": {"name": "settings", "value": "lr = 0.05\n"}},
    });
    Client::of(&node).post("/v2.23/tasks.create", &task);
    let id = node.show("laptop").summary.id;
    // No node has this label, so nothing is installed.
    let clone = [
        "clone",
        &id,
        "--constraint",
        "room=none",
        "--param",
        "lr=0.7",
    ];

    let warnings = node.muster(&clone).err;
    assert!(warnings.contains("--param Train/lr=0.7"), "{warnings}");
    assert!(warnings.contains("object settings"), "{warnings}");
    assert!(!warnings.contains("Critic"), "{warnings}");
    let warnings = node
        .muster(&[&clone[..], &["--param", "Train/lr=0.7"]].concat())
        .err;
    assert!(!warnings.contains("Train/lr stays"), "{warnings}");
    let warnings = node
        .muster(&[&clone[..], &["--param", "out=null"]].concat())
        .err;
    assert!(warnings.contains("out as the text 'null'"), "{warnings}");
}

#[test]
fn a_single_value_is_found_beside_a_curve_of_its_name() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = create(&client, "tasks", &json!({"name": "train"}));
    // The SDK of a continued task adds its last iteration to every step.
    for (step, value) in [(3, 0.5), (i32::MIN, 0.7), (i32::MIN + 3, 0.9)] {
        let event = json!({"task": task, "type": "training_stats_scalar", "metric": "Summary", "variant": "acc", "iter": step, "value": value});
        call(&client, "events.add", &event).unwrap();
    }
    let found = call(
        &client,
        "events.get_task_single_value_metrics",
        &json!({"tasks": [task]}),
    )
    .unwrap();
    assert_eq!(found["tasks"][0]["values"][0]["value"], 0.9, "{found}");
}

#[test]
fn labels_come_back_in_the_order_of_their_numbers() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let labels = json!({"zebra": 0, "cat": 2, "ant": 10});
    let task = create(
        &client,
        "tasks",
        &json!({"name": "train", "execution": {"model_labels": labels}}),
    );
    let model = create(
        &client,
        "models",
        &json!({"name": "net", "uri": "s3://net", "labels": labels}),
    );
    for (path, body) in [
        ("/tasks.get_by_id", json!({"task": task})),
        ("/models.get_all", json!({"id": [model]})),
    ] {
        let (_, text) = client.send("POST", path, &body.to_string());
        assert!(text.contains(r#"{"zebra":0,"cat":2,"ant":10}"#), "{text}");
    }
}

#[test]
fn points_from_before_a_reset_do_not_return_with_their_node() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, others) = crate::harness::leader_and_others(&nodes);
    let client = Client::of(leader);
    let task = create(&client, "tasks", &json!({"name": "train"}));
    let event = json!({"task": task, "type": "training_stats_scalar", "metric": "acc", "variant": "acc", "iter": 9, "value": 0.99});
    call(&client.at(others[0]), "events.add", &event).unwrap();
    others[0].kill();
    let reset = || {
        call(
            &client,
            "tasks.reset",
            &json!({"task": task, "force": true}),
        )
    };
    assert_eq!(reset(), Err(12));

    others[0].up(&[]);
    crate::harness::wait_until(crate::harness::PATIENCE, "the task is reset", || {
        reset().ok()
    });
    let page = call(&client, "events.get_task_events", &json!({"task": task})).unwrap();
    assert_eq!(page["events"], json!([]));
}
