//! Tracking: the search index, runs that muster did not start, erasure, and the real MLflow and ClearML clients.

mod arguments;
mod children;
mod clearml;
mod clearml_edits;
mod clients;
mod comparisons;
mod copies;
pub(crate) mod erasure;
mod imports;
mod integrity;
mod leaving;
mod malformed;
mod media;
mod model;
mod models;
mod registry;
mod restarts;
mod resumes;
mod runs;
mod search;
mod space;
mod status;
mod tables;
mod unseen;
mod verdicts;

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use service::view::{ClientVariables, ExperimentList, SeriesView};

use crate::harness::{Node, PATIENCE, wait_until};

/// The variables of `muster env`.
fn variables(node: &Node) -> BTreeMap<String, String> {
    node.ask::<ClientVariables>(&["env"]).variables
}

/// Adds top-level settings to a node that has not started.
pub(crate) fn configure(node: &Node, settings: &str) {
    let file = node.data().join("muster.toml");
    fs::write(
        &file,
        format!("{settings}\n{}", fs::read_to_string(&file).unwrap()),
    )
    .unwrap();
}

pub(crate) fn names(node: &Node, arguments: &[&str]) -> Vec<String> {
    let list: ExperimentList = node.ask(&[&["ls"], arguments].concat());
    list.experiments.into_iter().map(|one| one.name).collect()
}

pub(crate) fn steps(node: &Node, id: &str, metric: &str) -> Vec<i64> {
    let series: SeriesView = node.ask(&["metrics", id, metric, "--points", "2000"]);
    let steps = series
        .points
        .iter()
        .map(|point| vec![point.last_step; usize::try_from(point.count).unwrap()]);
    steps.flatten().collect()
}

/// Submits `tracking/job.py`, which takes the steps of each attempt.
fn submit_job(node: &Node, options: &[&str], attempts: &Value) -> String {
    let command = [
        "--retries",
        "3",
        "--",
        "python3",
        "-c",
        concat!(
            include_str!("tracking/event_file.py"),
            include_str!("tracking/job.py")
        ),
        &attempts.to_string(),
    ];
    node.submit(&[options, &command].concat())
}

/// Plain HTTP calls of a tracking client.
pub(crate) struct Client<'a> {
    node: &'a Node,
    token: String,
}

impl<'a> Client<'a> {
    pub(crate) fn of(node: &'a Node) -> Self {
        Self {
            node,
            token: variables(node)["MLFLOW_TRACKING_TOKEN"].clone(),
        }
    }

    pub(crate) fn at(&self, node: &'a Node) -> Self {
        Self {
            node,
            token: self.token.clone(),
        }
    }

    /// Repeats a call that got 503, as the real clients do.
    pub(crate) fn send(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let bearer = format!("Bearer {}", self.token);
        wait_until(PATIENCE, "the node answers", || {
            Some(
                self.node
                    .http(method, path, &[("Authorization", &bearer)], body),
            )
            .filter(|(status, _)| *status != 503)
        })
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Value {
        let (status, answer) = self.send("POST", path, &body.to_string());
        assert_eq!(status, 200, "{path}: {answer}");
        serde_json::from_str(&answer).unwrap()
    }

    pub(crate) fn mlflow(&self, endpoint: &str, body: &Value) -> Value {
        self.post(&format!("/api/2.0/mlflow/{endpoint}"), body)
    }

    pub(crate) fn start(&self, name: &str) -> String {
        let answer = self.mlflow(
            "runs/create",
            &json!({"experiment_id": "0", "run_name": name}),
        );
        answer["run"]["info"]["run_id"].as_str().unwrap().to_owned()
    }

    pub(crate) fn log(&self, id: &str, step: i64, loss: f64) {
        self.mlflow("runs/log-metric", &json!({"run_id": id, "key": "loss", "value": loss, "step": step, "timestamp": 1_000 + step}));
    }

    fn set(&self, id: &str, key: &str, value: &str) {
        self.mlflow(
            "runs/log-parameter",
            &json!({"run_id": id, "key": key, "value": value}),
        );
    }

    fn upload(&self, id: &str, path: &str, content: &str) -> u16 {
        self.send(
            "PUT",
            &format!("/api/2.0/mlflow-artifacts/artifacts/0/{id}/artifacts/{path}"),
            content,
        )
        .0
    }

    pub(crate) fn finish(&self, id: &str) {
        self.mlflow(
            "runs/update",
            &json!({"run_id": id, "status": "FINISHED", "end_time": 2_000}),
        );
    }

    /// Stores enough to seal every earlier change into an archive.
    fn fill_journal(&self) {
        let id = self.start("filler");
        (0..5).for_each(|number| self.set(&id, &number.to_string(), &"x".repeat(500_000)));
        self.finish(&id);
    }
}
