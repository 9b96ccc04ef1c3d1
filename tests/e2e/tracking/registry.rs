//! Registered models and their versions.

use serde_json::{Value, json};

use super::Client;
use super::integrity::finished_job;
use crate::harness::Lab;

fn download_uri(client: &Client<'_>, name: &str, version: u32) -> String {
    let path =
        format!("/api/2.0/mlflow/model-versions/get-download-uri?name={name}&version={version}");
    let answer: Value = serde_json::from_str(&client.send("GET", &path, "").1).unwrap();
    answer["artifact_uri"].as_str().unwrap().to_owned()
}

/// Logs a model named `net`, and returns the path of its artifacts.
fn log_net(client: &Client<'_>, run: &str, weights: &str) -> String {
    let model = json!({"experiment_id": "0", "name": "net", "source_run_id": run});
    let model = client.mlflow("logged-models", &model);
    let root = model["model"]["info"]["artifact_uri"]
        .as_str()
        .unwrap()
        .replace("mlflow-artifacts:/", "");
    let file = format!("/api/2.0/mlflow-artifacts/artifacts/{root}/model.pt");
    assert_eq!(client.send("PUT", &file, weights).0, 200);
    root
}

/// Where MLflow's client downloads a version of `seg` from.
fn download_root(client: &Client<'_>, version: u32) -> String {
    let call =
        format!("/api/2.0/mlflow/model-versions/get-download-uri?name=seg&version={version}");
    let answer: Value = serde_json::from_str(&client.send("GET", &call, "").1).unwrap();
    answer["artifact_uri"]
        .as_str()
        .unwrap()
        .replace("mlflow-artifacts:/", "")
}

#[test]
fn a_version_by_a_path_of_its_run_keeps_its_files_through_later_models_and_a_purge() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.mlflow("runs/create", &json!({"experiment_id": "0"}))["run"]["info"]["run_id"]
        .take();
    let run = run.as_str().unwrap();
    client.mlflow("registered-models/create", &json!({"name": "seg"}));
    let register = |path: &str| {
        let source = format!("runs:/{run}/{path}");
        client.mlflow(
            "model-versions/create",
            &json!({"name": "seg", "source": source}),
        );
    };
    assert_eq!(client.upload(run, "net/extra/notes.txt", "notes"), 200);
    register("net/extra");
    log_net(&client, run, "first");
    register("net/model.pt");
    register("net");
    log_net(&client, run, "second");
    client.mlflow("runs/update", &json!({"run_id": run, "status": "FINISHED"}));
    node.muster(&["purge", run, "--reason", "test"]).success();
    for (version, path, content) in [
        (1, "notes.txt", "notes"),
        (2, "model.pt", "first"),
        (3, "extra/notes.txt", "notes"),
        (3, "net/model.pt", "first"),
    ] {
        assert_eq!(
            node.muster(&["get", &format!("seg@{version}"), path, "--to", "-"])
                .success(),
            content
        );
        let root = download_root(&client, version);
        let file = client.send(
            "GET",
            &format!("/api/2.0/mlflow-artifacts/artifacts/{root}/{path}"),
            "",
        );
        assert_eq!(file, (200, content.to_owned()), "{version} {path}");
    }
}

#[test]
fn a_version_of_an_earlier_attempt_is_never_taken_for_the_last_or_for_another_number() {
    let lab = Lab::new();
    let node = lab.one();
    let attempt = |number: &str| {
        vec![
            json!(["shell", format!("printf {number} > model.pt")]),
            json!(["upload", format!("m/shard-{number}"), number]),
        ]
    };
    let job = finished_job(&node, &[], &json!([attempt("1"), attempt("2")]));
    let get = |from: &str, path: &str| node.muster(&["get", from, path, "--to", "-"]);
    node.muster(&[
        "model",
        "register",
        "seg",
        &job,
        "model.pt",
        "--attempt",
        "1",
    ])
    .success();
    let source = format!("runs:/{job}/m");
    Client::of(&node).mlflow(
        "model-versions/create",
        &json!({"name": "seg", "source": source}),
    );
    assert_eq!(get("seg@2", "shard-2").success(), r#""2""#);
    get("seg@2", "shard-1").failure(1);

    let numeric = node.muster(&["model", "alias", "seg", "1", "2"]);
    assert!(numeric.err.contains("seg@1 still means version 1"));
    numeric.success();
    assert_eq!(get("seg@1", "model.pt").success(), "1");

    node.muster(&["purge", &job]).success();
    get(&job, "model.pt").failure(1);
    assert_eq!(get(&job, "registered/seg/1/model.pt").success(), "1");
    assert!(
        node.muster(&["get", &job, "--list"])
            .success()
            .contains("are gone")
    );
    let refused = node
        .muster(&[
            "run",
            "--no-source",
            "--after",
            &format!("{job}:in"),
            "true",
        ])
        .failure(1);
    assert!(refused.contains("outputs are gone"), "{refused}");
}

#[test]
fn a_version_that_precedes_its_logged_model_keeps_the_first() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    client.mlflow("registered-models/create", &json!({"name": "seg"}));
    let source = format!("runs:/{run}/net");
    client.mlflow(
        "model-versions/create",
        &json!({"name": "seg", "source": source}),
    );
    let first = log_net(&client, &run, "first");
    log_net(&client, &run, "second");
    client.mlflow("runs/update", &json!({"run_id": run, "status": "FINISHED"}));
    node.muster(&["purge", &run, "--reason", "test"]).success();
    assert_eq!(
        node.muster(&["get", "seg@1", "model.pt", "--to", "-"])
            .success(),
        "first"
    );
    assert_eq!(download_root(&client, 1), first);
}

#[test]
fn a_version_that_muster_registered_and_its_copy_download_through_mlflow() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let job = finished_job(
        &node,
        &[],
        &json!([[["shell", "mkdir -p out/net; echo weights > out/net/model.pt"]]]),
    );
    for (name, path) in [("directory", "out/net"), ("file", "out/net/model.pt")] {
        node.muster(&["model", "register", name, &job, path])
            .success();
        node.muster(&["model", "alias", name, "production", "1"])
            .success();
        assert_eq!(
            node.muster(&["get", &format!("{name}@production"), "--to", "-"])
                .success(),
            "weights\n"
        );
        for source in [
            format!("models:/{name}@production"),
            format!("muster:/{job}/{path}"),
            download_uri(&client, name, 1),
        ] {
            client.mlflow(
                "model-versions/create",
                &json!({"name": name, "source": source}),
            );
        }
        let first = json!({"name": name, "version": "1"}).to_string();
        assert_eq!(
            client
                .send("DELETE", "/api/2.0/mlflow/model-versions/delete", &first)
                .0,
            200
        );
        for version in 2..=4 {
            let get = |path: &str| client.send("GET", path, "").1;
            let uri = download_uri(&client, name, version);
            let root = uri.strip_prefix("mlflow-artifacts:/").unwrap();
            let route = "/api/2.0/mlflow-artifacts/artifacts";
            assert!(get(&format!("{route}?path={root}")).contains(r#""path":"model.pt""#));
            assert_eq!(
                client
                    .send("DELETE", &format!("{route}/{root}/model.pt"), "")
                    .0,
                403
            );
            assert_eq!(get(&format!("{route}/{root}/model.pt")), "weights\n");
        }
    }
}

#[test]
fn a_version_keeps_what_its_links_lead_to() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let script = "mkdir steps export bad; echo weights > steps/3.pt; ln -s ../steps/3.pt export/model.pt; ln -s ../steps export/all
        echo > bad/config; ln -s ../gone bad/model.pt";
    let job = finished_job(&node, &[], &json!([[["shell", script]]]));
    let refused = node.muster(&["model", "register", "linked", &job, "bad"]);
    assert!(
        refused.code == 1 && refused.err.contains("bad/model.pt"),
        "{refused:?}"
    );
    node.muster(&["model", "register", "linked", &job, "export"])
        .success();
    client.mlflow(
        "model-versions/create",
        &json!({"name": "linked", "source": format!("runs:/{job}/steps")}),
    );

    node.muster(&["purge", &job, "--reason", "space"]).success();
    for path in ["export/model.pt", "export/all/3.pt", "steps/3.pt"] {
        assert_eq!(
            node.muster(&["get", &job, path, "--to", "-"]).success(),
            "weights\n"
        );
    }
}

#[test]
fn versions_tags_and_times_of_the_registry_follow_mlflows_server() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let get = |path: &str| -> Value {
        serde_json::from_str(&client.send("GET", &format!("/api/2.0/mlflow/{path}"), "").1).unwrap()
    };
    let model = client.mlflow(
        "logged-models",
        &json!({"experiment_id": "0", "source_run_id": "elsewhere"}),
    )["model"]["info"]
        .take();
    assert_eq!(model["source_run_id"], "elsewhere");
    let id = model["model_id"].as_str().unwrap();
    for name in ["a", "b"] {
        client.mlflow("registered-models/create", &json!({"name": name}));
        client.mlflow(
            "model-versions/create",
            &json!({"name": name, "source": "s3://m", "model_id": id}),
        );
    }
    let tag = &get(&format!("logged-models/{id}"))["model"]["info"]["tags"][0]["value"];
    assert_eq!(
        tag,
        r#"[{"name": "a", "version": 1}, {"name": "b", "version": 1}]"#
    );
    assert_eq!(
        client
            .send(
                "DELETE",
                &format!("/api/2.0/mlflow/logged-models/{id}/tags/none"),
                ""
            )
            .0,
        404
    );
    assert_eq!(
        get("model-versions/search?order_by=version_number")["model_versions"][0]["name"],
        "a"
    );
    let parent = format!("logged-models/{id}/artifacts/directories?artifact_directory_path=../x");
    assert_eq!(get(&parent)["message"], "Invalid path");

    let updated = || {
        get("registered-models/get?name=a")["registered_model"]["last_updated_timestamp"].as_u64()
    };
    let before = updated();
    client.mlflow(
        "model-versions/transition-stage",
        &json!({"name": "a", "version": "1", "stage": "Staging"}),
    );
    assert!(updated() > before);
}

#[test]
fn a_renamed_model_still_lists_its_newest_version_first() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.mlflow("registered-models/create", &json!({"name": "old"}));
    for _ in 0..4 {
        client.mlflow(
            "model-versions/create",
            &json!({"name": "old", "source": "s3://m"}),
        );
    }
    client.mlflow(
        "registered-models/rename",
        &json!({"name": "old", "new_name": "new"}),
    );
    let (_, found) = client.send(
        "GET",
        "/api/2.0/mlflow/model-versions/search?max_results=1",
        "",
    );
    let found: Value = serde_json::from_str(&found).unwrap();
    assert_eq!(found["model_versions"][0]["version"], "4");
}

#[test]
fn get_finds_a_version_whose_source_has_dots() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    assert_eq!(client.upload(&run, "model/w.txt", "weights"), 200);
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    let source = format!("runs:/{run}/./x/../model");
    client.mlflow(
        "model-versions/create",
        &json!({"name": "net", "source": source}),
    );
    let to = lab.path().join("net");
    node.muster(&["get", "net@1", "--to", to.to_str().unwrap()])
        .success();
    assert_eq!(
        std::fs::read_to_string(to.join("w.txt")).unwrap(),
        "weights"
    );
}

#[test]
fn a_version_of_another_version_or_of_a_logged_model_has_its_run() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let run = client.start("train");
    let logged = json!({"experiment_id": "0", "name": "m", "source_run_id": run});
    let model = client.mlflow("logged-models", &logged)["model"]["info"].take();
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    let create = |body| client.mlflow("model-versions/create", &body)["model_version"].take();

    let first = create(
        json!({"name": "net", "source": model["artifact_uri"], "model_id": model["model_id"]}),
    );
    assert_eq!(first["run_id"], run);
    let second = create(json!({"name": "net", "source": "models:/net/latest"}));
    assert_eq!(second["run_id"], run);
    assert_eq!(second["model_id"], model["model_id"]);
    assert_eq!(second["source"], "models:/net/1");
}

#[test]
fn tags_and_aliases_do_not_change_the_order_of_versions() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.mlflow("registered-models/create", &json!({"name": "a"}));
    for _ in 0..2 {
        client.mlflow(
            "model-versions/create",
            &json!({"name": "a", "source": "s3://models/a"}),
        );
    }
    let get = |path: &str| -> Value {
        serde_json::from_str(&client.send("GET", &format!("/api/2.0/mlflow/{path}"), "").1).unwrap()
    };
    let first = || get("model-versions/search")["model_versions"][0]["version"].take();
    let updated = || {
        get("registered-models/get?name=a")["registered_model"]["last_updated_timestamp"]
            .as_u64()
            .unwrap()
    };
    let before = updated();
    for (call, label) in [
        (
            "model-versions/set-tag",
            json!({"name": "a", "version": "1", "key": "k", "value": "v"}),
        ),
        (
            "registered-models/set-tag",
            json!({"name": "a", "key": "k", "value": "v"}),
        ),
        (
            "registered-models/alias",
            json!({"name": "a", "version": "1", "alias": "old"}),
        ),
    ] {
        client.mlflow(call, &label);
        assert_eq!((first(), updated()), (json!("2"), before), "{call}");
    }
    client.mlflow(
        "model-versions/transition-stage",
        &json!({"name": "a", "version": "1", "stage": "Staging"}),
    );
    assert_eq!(first(), "1");
}

#[test]
fn concurrent_alias_moves_are_audited_as_one_chain() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let source = format!("runs:/{}/net", client.start("train"));
    client.mlflow("registered-models/create", &json!({"name": "seg"}));
    let version = json!({"name": "seg", "source": source});
    (0..8).for_each(|_| drop(client.mlflow("model-versions/create", &version)));
    std::thread::scope(|scope| {
        for version in 1..=8 {
            let alias = json!({"name": "seg", "alias": "prod", "version": version.to_string()});
            let client = &client;
            scope.spawn(move || client.mlflow("registered-models/alias", &alias));
        }
    });

    let audit = node.muster(&["audit"]).success();
    let moves = audit
        .lines()
        .filter_map(|line| line.split_once("seg@prod: "));
    let moves = Vec::from_iter(moves.filter_map(|(_, text)| text.trim().split_once(" -> ")));
    assert_eq!(moves.len(), 8, "{audit}");
    assert!(
        moves.windows(2).all(|pair| pair[0].1 == pair[1].0),
        "{audit}"
    );
}
