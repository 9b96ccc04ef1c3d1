//! What the earlier attempts of a job attached to its run does not pass for that of an attempt which started over.

use serde_json::{Value, json};

use super::Client;
use super::integrity::finished_job;
use crate::harness::{Lab, Node};

fn run_of(node: &Node, id: &str) -> Value {
    let path = format!("/api/2.0/mlflow/runs/get?run_id={id}");
    let (_, body) = Client::of(node).send("GET", &path, "");
    serde_json::from_str::<Value>(&body).unwrap()["run"].take()
}

/// As `name=value`, without the run's name.
fn tags(list: &Value) -> Vec<String> {
    let pairs = list.as_array().into_iter().flatten();
    let pairs = pairs.filter(|tag| tag["key"] != "mlflow.runName");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    Vec::from_iter(pairs.map(|tag| format!("{}={}", text(&tag["key"]), text(&tag["value"]))))
}

fn children(node: &Node, id: &str) -> Vec<String> {
    let filter = format!("tags.mlflow.parentRunId = '{id}'");
    let search = json!({"experiment_ids": ["0"], "filter": filter, "order_by": ["run_name"]});
    let found = Client::of(node).mlflow("runs/search", &search);
    let runs = found["runs"].as_array().into_iter().flatten();
    Vec::from_iter(runs.map(|run| run["info"]["run_name"].as_str().unwrap().to_owned()))
}

fn trial(name: &str, score: f64) -> [Value; 3] {
    [
        json!(["nested", name]),
        json!(["mlflow", "score", 0, score]),
        json!(["finish"]),
    ]
}

fn search(trials: &[(&str, f64)]) -> Vec<Value> {
    let steps = trials.iter().flat_map(|(name, score)| trial(name, *score));
    Vec::from_iter([json!(["start", "search"])].into_iter().chain(steps))
}

#[test]
fn the_child_runs_of_a_discarded_attempt_are_marked_and_not_verified() {
    let lab = Lab::new();
    let node = lab.one();
    let complete = search(&[("a", 0.1), ("b", 0.2)]);
    let retried = finished_job(&node, &[], &json!([search(&[("old", 0.9)]), complete]));
    assert_eq!(children(&node, &retried), ["a", "b"]);
    let listed = node.muster(&["ls", "--all"]).success();
    let marked = Vec::from_iter(listed.lines().filter(|line| line.contains("started over")));
    assert!(
        matches!(marked[..], [line] if line.contains("old") && line.contains("of attempt 1")),
        "{listed}"
    );
    assert!(!listed.contains("edited"), "{listed}");
    let old = marked[0].split_whitespace().next().unwrap();
    for view in [
        &["ls", "--all", "--sort", "-metrics.score"][..],
        &["ls", "--all", "--csv"],
        &["metrics", old],
    ] {
        let warning = node.muster(view).err;
        assert!(
            warning.contains("started over") && warning.contains(old),
            "{warning}"
        );
    }

    let direct = finished_job(&node, &[], &json!([complete]));
    let report = lab.path().to_str().unwrap();
    let verdict = node.muster(&["verify", &retried, "--against", &direct, "--report", report]);
    assert!(
        verdict.code == 0 && verdict.out.contains("the run old (of attempt 1)"),
        "{verdict:?}"
    );
}

#[test]
fn a_child_run_stays_if_a_later_attempt_restores_a_checkpoint_or_resumes_it() {
    let lab = Lab::new();
    let node = lab.one();
    let mut first = search(&[("a", 0.1)]);
    first.push(json!(["shell", "mkdir -p ckpt; echo 1 > ckpt/state"]));
    let attempts = json!([first, search(&[("b", 0.2)])]);
    let restored = finished_job(&node, &["--checkpoint", "ckpt"], &attempts);
    assert_eq!(children(&node, &restored), ["a", "b"]);

    let second = json!([
        ["start", "search"],
        ["resume", "c"],
        ["mlflow", "score", 1, 0.5]
    ]);
    let attempts = json!([search(&[("c", 0.1), ("d", 0.2)]), second]);
    let resumed = finished_job(&node, &[], &attempts);
    assert_eq!(children(&node, &resumed), ["c"]);
    let listed = node.muster(&["ls", "--all"]).success();
    assert_eq!(listed.matches("started over").count(), 1, "{listed}");
}

#[test]
fn tags_inputs_and_models_of_a_discarded_attempt_are_set_aside() {
    let lab = Lab::new();
    let node = lab.one();
    let attempt = |digest: &str, last: Value| {
        json!([
            ["start", "train"],
            ["tag", "seed", digest],
            ["input", "train", digest],
            ["output"],
            last
        ])
    };
    let attempts = json!([
        attempt("aaa", json!(["tag", "diverged", "yes"])),
        attempt("bbb", json!(["finish"]))
    ]);
    let id = finished_job(&node, &["--tag", "team=video"], &attempts);
    let run = run_of(&node, &id);
    assert_eq!(
        tags(&run["data"]["tags"]),
        [
            "earlier/dataset/train/aaa=",
            "earlier/diverged=yes",
            "seed=bbb",
            "team=video"
        ]
    );
    let inputs = run["inputs"]["dataset_inputs"].as_array().unwrap();
    let digests = Vec::from_iter(inputs.iter().map(|input| &input["dataset"]["digest"]));
    assert_eq!(digests, ["bbb"]);
    let client = Client::of(&node);
    let by_digest = json!({"experiment_ids": ["0"], "filter": "datasets.digest = 'aaa'"});
    let found = client.mlflow("runs/search", &by_digest);
    assert!(found["runs"][0].is_null(), "{found}");

    let outputs = run["outputs"]["model_outputs"].as_array().unwrap();
    assert_eq!(outputs.len(), 1, "{run}");
    let models = client.mlflow("logged-models/search", &json!({"experiment_ids": ["0"]}));
    let models = models["models"].as_array().unwrap();
    assert_eq!(models.len(), 2);
    for model in models {
        let is_current = model["info"]["model_id"] == outputs[0]["model_id"];
        let mark = "muster.discarded_attempt=1".to_owned();
        assert_eq!(tags(&model["info"]["tags"]).contains(&mark), !is_current);
    }
}

#[test]
fn the_versions_and_clearml_models_of_a_discarded_attempt_are_marked() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    let attempt = json!([
        ["start", "train"],
        ["weights", "s3://bucket/w.pt"],
        ["register", "net"]
    ]);
    let id = finished_job(&node, &[], &json!([attempt, attempt]));
    assert_eq!(node.show(&id).models.len(), 1);

    let listed = node.muster(&["model", "ls"]).success();
    assert_eq!(
        listed
            .matches("(attempt 1, which was started over)")
            .count(),
        1,
        "{listed}"
    );
    let (_, models) = client.send("POST", "/v2.23/models.get_all", "{}");
    assert_eq!(
        models.matches("muster.discarded_attempt").count(),
        1,
        "{models}"
    );
}

#[test]
fn a_run_whose_last_attempt_only_uploads_has_the_files_and_model_of_that_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let attempts = json!([
        [
            ["start", "train"],
            ["output"],
            ["upload", "report.txt", 1],
            ["shell", "echo oom > crash.log"]
        ],
        [["start", "train"], ["output"], ["upload", "report.txt", 2]]
    ]);
    let job = finished_job(&node, &[], &attempts);
    let listed = node.muster(&["get", &job, "--list"]).success();
    assert!(
        listed.starts_with(&format!("{job}  attempt 2"))
            && listed.contains("crash.log  (from attempt 1)"),
        "{listed}"
    );
    assert_eq!(
        node.muster(&["get", &job, "crash.log", "--to", "-"])
            .success(),
        "oom\n"
    );

    // `register_model` expects each model that names the run to be among its outputs.
    let found = Client::of(&node).mlflow("logged-models/search", &json!({"experiment_ids": ["0"]}));
    let models = found["models"].as_array().unwrap().iter();
    let sources = Vec::from_iter(models.map(|model| model["info"]["source_run_id"].as_str()));
    assert_eq!(sources, [Some(job.as_str()), None]);
}

#[test]
fn a_retried_task_has_one_start_time_for_all_readers() {
    let lab = Lab::new();
    let node = lab.one();
    // After its client's failure, the run no longer follows the job's status.
    let id = finished_job(&node, &[], &json!([[["fail"]], [["tag", "fold", "1"]]]));
    let path = format!("/api/2.0/mlflow/runs/get?run_id={id}");
    let run: Value = serde_json::from_str(&Client::of(&node).send("GET", &path, "").1).unwrap();
    let started = node.wait_end(&id).summary.started_at;
    assert_eq!(run["run"]["info"]["start_time"].as_u64(), started);
}
