//! The metrics of MLflow's logged models keep their run and data set.

use serde_json::{Value, json};
use service::view::ErasureView;

use super::Client;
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
