//! `compare` and `get` show what clients recorded about runs that muster did not start.

use serde_json::{Value, json};
use service::view::ClientVariables;

use super::Client;
use crate::harness::{Lab, Node};

fn id_of(answer: &Value) -> String {
    answer["data"]["id"].as_str().unwrap().to_owned()
}

/// The words of each line that differs, and the list of what is the same.
fn compare(node: &Node, [one, other]: &[String; 2]) -> (Vec<String>, String) {
    let text = node.muster(&["compare", one, other]).success();
    let (table, same) = text.split_once("the same:").unwrap();
    let words = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
    (table.lines().map(words).collect(), same.to_owned())
}

#[test]
fn compare_shows_the_code_packages_and_data_that_clients_recorded() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let tasks = [1, 2].map(|n| {
        let script = json!({
            "entry_point": format!("t{n}.py"), "version_num": format!("c{n}"), "diff": format!("+{n}"),
            "requirements": {"pip": format!("# Python 3.11\n\nnumpy == {n}.0\nsix == 1.0\n"), "conda": format!("mkl={n}")},
        });
        let configuration = json!({"cfg": {"name": "cfg", "value": format!("cut = {n}")}});
        let task = json!({"name": "t", "script": script, "configuration": configuration});
        id_of(&client.post("/v2.23/tasks.create", &task))
    });
    let runs = [1, 2].map(|n| {
        let id = client.start("r");
        for (key, value) in [("name", "t"), ("git.commit", "c")] {
            let tag = json!({"run_id": id, "key": format!("mlflow.source.{key}"), "value": format!("{value}{n}")});
            client.mlflow("runs/set-tag", &tag);
        }
        let context = json!({"key": "mlflow.data.context", "value": format!("fold{n}")});
        let dataset = json!({"name": "scans", "digest": format!("d{n}"), "source_type": "local", "source": "{}"});
        client.mlflow("runs/log-inputs", &json!({"run_id": id, "datasets": [{"dataset": dataset, "tags": [context]}]}));
        if n == 1 {
            client.set(&id, "strand", "-");
        }
        id
    });

    let of_tasks = [
        "script t1.py t2.py",
        "commit c1 c2",
        "uncommitted changes +1 +2",
        "requirement numpy numpy == 1.0 numpy == 2.0",
        "requirement mkl mkl=1 mkl=2",
        "configuration cfg cut = 1 cut = 2",
    ];
    let of_runs = [
        "script t1 t2",
        "commit c1 c2",
        "input scans d1 (fold1) d2 (fold2)",
        "param strand \"-\" -",
    ];
    for (ids, expected) in [(tasks, &of_tasks[..]), (runs, &of_runs)] {
        let (lines, same) = compare(&node, &ids);
        for line in expected {
            assert!(lines.iter().any(|known| known == line), "{line}: {lines:?}");
        }
        for unknown in ["command", "packages", "needs"] {
            assert!(!same.contains(unknown), "{same}");
        }
    }
}

#[test]
fn get_names_the_models_that_share_one_file() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let task = id_of(&client.post("/v2.23/tasks.create", &json!({"name": "t"})));
    for (name, file) in [
        ("fold0", "best.pt"),
        ("fold1", "best.pt"),
        ("all", "all.pt"),
    ] {
        let path = format!("models/{file}");
        assert_eq!(client.upload(&task, &path, name), 200);
        let uri = format!(
            "{}/p/t.{task}/artifacts/{path}",
            ClientVariables::CLEARML_STORED_FILES
        );
        client.post(
            "/v2.23/models.create",
            &json!({"name": name, "task": task, "uri": uri}),
        );
    }
    let listed = node.muster(&["get", &task, "--list"]).success();
    let note = "the models fold0, fold1 (they name the same file best.pt";
    assert!(listed.contains(note), "{listed}");
}
