//! `muster delete` leaves nothing in any file of any node.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use service::view::ErasureView;

use super::integrity::finished_job;
use super::{Client, names};
use crate::harness::{Lab, Node, PATIENCE, entries, leader_and_others, wait_until};

const MARK: &str = "PATIENT-4711";

/// The files below `directory` that contain `text`.
pub(crate) fn files_with(directory: &Path, text: &str) -> Vec<PathBuf> {
    let below =
        |path: PathBuf| match fs::symlink_metadata(&path).map(|metadata| metadata.file_type()) {
            Ok(kind) if kind.is_dir() => files_with(&path, text),
            Ok(kind) if kind.is_file() => {
                let found =
                    String::from_utf8_lossy(&fs::read(&path).unwrap_or_default()).contains(text);
                Vec::from_iter(found.then_some(path))
            }
            _ => Vec::new(),
        };
    entries(directory).into_iter().flat_map(below).collect()
}

fn wait_clean(node: &Node) {
    let mut left = Vec::new();
    let deadline = std::time::Instant::now() + PATIENCE / 2;
    wait_until(PATIENCE, "the node has erased it", || {
        left = files_with(&node.data(), MARK);
        (left.is_empty() || std::time::Instant::now() > deadline).then_some(())
    });
    assert_eq!(left, Vec::<PathBuf>::new());
}

/// Two jobs that share a file. The second has the mark in its code, variables, parameters, console and outputs.
fn submit_two(lab: &Lab, node: &Node) -> (String, String) {
    let code = lab.path().join("code");
    fs::create_dir(&code).unwrap();
    fs::write(code.join("shared.txt"), "in both experiments").unwrap();
    let kept = node.submit_code(&code, &["--name", "kept", "--", "cat", "shared.txt"]);
    fs::write(
        code.join("job.sh"),
        format!("# {MARK}\necho $WHO; seq 3000; echo $WHO > result.txt; echo $WHO >&2; exit 1"),
    )
    .unwrap();
    let (variable, parameter) = (format!("WHO={MARK}"), format!("case={MARK}"));
    let job = node.submit_code(
        &code,
        &[
            "--env", &variable, "--param", &parameter, "--", "sh", "job.sh", "{case}",
        ],
    );
    (kept, job)
}

#[test]
fn an_erased_experiment_is_in_no_file_of_any_node_even_one_that_was_down() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [second, absent]) = leader_and_others(&nodes);
    let (kept, job) = submit_two(&lab, second);
    let client = Client::of(absent);
    let run = client.start(MARK);
    client.set(&run, MARK, MARK);
    client.log(&run, 0, 1.0);
    assert_eq!(client.upload(&run, MARK, &format!("{MARK} replaced")), 200);
    assert_eq!(client.upload(&run, MARK, MARK), 200);
    client.fill_journal();
    let refused = leader.muster(&["delete", &run]).failure(1);
    assert!(refused.contains("stop it first"), "{refused}");
    leader.muster(&["stop", &run]).success();
    for node in &nodes {
        node.wait_end(&kept);
        node.wait_end(&job);
        assert_eq!(
            names(
                node,
                &[
                    "--where",
                    &format!("params.case = '{MARK}' or name = '{MARK}'")
                ]
            )
            .len(),
            2
        );
        assert!(!files_with(&node.data(), MARK).is_empty());
    }

    let report: ErasureView = second.ask(&["delete", &job, "--reason", "request 12"]);
    assert!(
        report.pending.is_empty() && report.not_reached[0].contains("shared.txt"),
        "{report:?}"
    );
    absent.kill();
    let said = leader.muster(&["delete", &run]);
    assert!(
        said.out.contains(&format!("- {}: ", absent.name)),
        "{said:?}"
    );
    said.failure(3);
    wait_clean(leader);
    wait_clean(second);
    absent.up(&[]);
    wait_clean(absent);

    leader.kill();
    leader.up(&[]);
    for node in &nodes {
        assert_eq!(names(node, &["--all"]), ["filler", "kept"]);
        assert!(
            node.muster(&["show", &job])
                .failure(1)
                .contains("request 12")
        );
        node.muster(&["audit", "verify"]).success();
    }
    let history = leader.muster(&["audit", "--experiment", &job]).success();
    assert!(history.contains("experiment-erased"), "{history}");
    let again: service::view::SubmitReply = leader.ask(&["rerun", &kept]);
    leader.wait_end(&again.id);
    assert_eq!(leader.logs(&again.id), "in both experiments");
}

#[test]
fn erasing_a_job_names_another_run_that_it_logged_to() {
    let lab = Lab::new();
    let node = lab.one();
    let run = Client::of(&node).mlflow("runs/create", &json!({"experiment_id": "0"}))["run"]["info"]["run_id"].take();
    let body = json!({"run_id": run, "key": "patient", "value": "x"});
    let log = format!(
        "curl -sf -H \"Authorization: Bearer $MUSTER_TOKEN\" -H 'Content-Type: application/json' -d '{body}' $MLFLOW_TRACKING_URI/api/2.0/mlflow/runs/log-parameter"
    );
    let job = finished_job(&node, &[], &json!([[["shell", log]]]));
    let refused = node.muster(&["delete", &format!("m-{job}")]).failure(1);
    assert!(refused.contains("no model"), "{refused}");
    let report = node.muster(&["delete", &job]).success();
    assert!(report.contains(run.as_str().unwrap()), "{report}");
}

#[test]
fn erasing_a_job_names_what_it_submitted() {
    let lab = Lab::new();
    let node = lab.one();
    let post = |path: &str, body: serde_json::Value| {
        let command = format!(
            "curl -sf -H \"Authorization: Bearer $MUSTER_TOKEN\" -H 'Content-Type: application/json' -d '{body}' $MUSTER_API/{path}"
        );
        json!(["shell", command])
    };
    let steps = [
        post("experiments", json!({"name": "inner", "command": ["true"]})),
        post("experiments/inner/clone", json!({"name": "copy"})),
        post(
            "groups",
            json!({"sweep": "lr=1,2", "experiment": {"command": ["true"]}}),
        ),
    ];
    let job = finished_job(&node, &[], &json!([steps]));
    let report = node.muster(&["delete", &job]).success();
    let groups = node.muster(&["ls", "--groups", "--json"]).success();
    let groups: serde_json::Value = serde_json::from_str(&groups).unwrap();
    let id_of = |name| node.show(name).summary.id;
    for id in [
        &id_of("inner"),
        &id_of("copy"),
        groups[0]["id"].as_str().unwrap(),
    ] {
        assert!(report.contains(id), "{id}: {report}");
    }
}

#[test]
fn erasing_a_job_erases_a_model_that_it_logged_without_a_run() {
    let lab = Lab::new();
    let node = lab.one();
    let job = finished_job(&node, &[], &json!([[["model"]]]));
    let client = Client::of(&node);
    let models = || {
        client.mlflow("logged-models/search", &json!({"experiment_ids": ["0"]}))["models"].take()
    };
    assert!(models()[0].is_object());
    node.muster(&["delete", &job]).success();
    assert!(models()[0].is_null(), "{}", models());
}

#[test]
fn a_model_without_a_run_is_erased_by_its_own_id_with_its_versions() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let log = |run: Option<&str>| {
        let model = json!({"experiment_id": "0", "name": "m", "source_run_id": run, "params": [{"key": "case", "value": MARK}]});
        let id = client.mlflow("logged-models", &model)["model"]["info"]["model_id"].take();
        id.as_str().unwrap().to_owned()
    };
    let model = log(None);
    let path = format!("/api/2.0/mlflow-artifacts/artifacts/0/models/{model}/artifacts/model.pt");
    assert_eq!(client.send("PUT", &path, MARK).0, 200);
    client.mlflow("registered-models/create", &json!({"name": "seg"}));
    client.mlflow(
        "model-versions/create",
        &json!({"name": "seg", "source": format!("models:/{model}")}),
    );
    node.muster(&["get", "seg@1", "--list"]).success();
    node.muster(&["delete", &model]).success();
    node.muster(&["get", "seg@1", "--list"]).failure(1);
    wait_clean(&node);

    let run = client.start("train");
    assert!(
        node.muster(&["delete", &log(Some(&run))])
            .err
            .contains(&format!("muster delete {run}"))
    );
}

#[test]
fn erasing_a_job_erases_the_versions_that_it_registered_except_those_of_other_runs() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let other = client.start("other");
    assert_eq!(client.upload(&other, "net/model.pt", "kept"), 200);
    client.mlflow("registered-models/create", &json!({"name": "seg"}));
    let sources = [format!("runs:/{other}/net"), format!("s3://bucket/{MARK}")];
    let job = finished_job(
        &node,
        &[],
        &json!([sources.map(|source| json!(["register_source", "seg", source]))]),
    );
    let report = node.muster(&["delete", &job]).success();
    assert!(report.contains("changes to the model registry"), "{report}");
    assert_eq!(
        node.muster(&["get", "seg@1", "model.pt", "--to", "-"])
            .success(),
        "kept"
    );
    wait_clean(&node);
}

#[test]
fn a_deleted_version_stays_in_the_audit_log_until_its_run_is_erased() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let job = finished_job(
        &node,
        &[],
        &json!([[["draft"], ["upload", "model/a.pt", 1]]]),
    );
    let draft = node.logs(&job).trim().to_owned();
    let version = |more: serde_json::Value| {
        let mut body = json!({"name": "net", "version": "1"});
        body.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        body
    };
    client.mlflow("registered-models/create", &json!({"name": "net"}));
    client.mlflow(
        "model-versions/create",
        &json!({"name": "net", "source": format!("runs:/{job}/model"), "description": MARK}),
    );
    client.mlflow(
        "model-versions/transition-stage",
        &version(json!({"stage": "Production"})),
    );
    let deleted = client.send(
        "DELETE",
        "/api/2.0/mlflow/model-versions/delete",
        &version(json!({})).to_string(),
    );
    assert_eq!(deleted.0, 200);
    let audit = node.muster(&["audit"]).success();
    assert!(
        audit.contains("Production") && audit.contains("with the source"),
        "{audit}"
    );

    let report: ErasureView = node.ask(&["delete", &job]);
    assert!(report.not_reached.concat().contains(&draft), "{report:?}");
    wait_clean(&node);
}

#[test]
fn nothing_is_erased_while_the_only_copy_of_a_file_list_is_on_a_node_that_is_down() {
    let lab = Lab::new();
    let nodes = lab.three();
    for node in &nodes {
        assert!(node.terminate().success());
        let file = node.data().join("muster.toml");
        fs::write(
            &file,
            fs::read_to_string(&file)
                .unwrap()
                .replace("keeps_blobs = true", "keeps_blobs = false"),
        )
        .unwrap();
        node.up(&[]);
        crate::harness::wait_three_voters(&nodes);
    }
    let (leader, [_, absent]) = leader_and_others(&nodes);
    let job = leader.submit_to(&absent.name, "echo result > result.txt");
    leader.wait_end(&job);
    absent.kill();
    let refused = leader.muster(&["delete", &job]);
    assert!(refused.err.contains("nothing was erased"), "{refused:?}");
}

#[test]
fn erasing_a_job_spares_and_names_a_later_run_that_calls_it_its_parent() {
    let lab = Lab::new();
    let node = lab.one();
    let steps = json!([[["start", "own"], ["finish"], ["start", "child"], ["finish"]]]);
    let job = finished_job(&node, &[], &steps);
    let client = Client::of(&node);
    let later = client.start("later");
    let tag = json!({"run_id": later, "key": "mlflow.parentRunId", "value": job});
    client.mlflow("runs/set-tag", &tag);
    client.finish(&later);

    let erased = node.muster(&["delete", &job, "--reason", "test"]).success();
    assert!(
        erased.contains(&format!("made from it: {later}")),
        "{erased}"
    );
    assert_eq!(names(&node, &["--all"]), ["later"]);
}

#[test]
fn a_node_that_returns_brings_the_late_points_of_a_job_but_nothing_of_an_erased_one() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [_, absent]) = leader_and_others(&nodes);
    let (go, done) = (lab.path().join("go"), lab.path().join("done"));
    let script = |last: &str| {
        let (go, done) = (go.display(), done.display());
        format!(
            "echo metric: loss=1 step=1; until [ -e {go} ]; do sleep 0.1; done; {last}; echo >> {done}; sleep 600"
        )
    };
    let place = format!("machine={}", absent.name);
    let [late, erased] = [
        "echo metric: loss=2 step=2",
        &format!("seq 20000; echo {MARK} | tee out.txt"),
    ]
    .map(|last| {
        leader.submit(&[
            "--cpus",
            "0.1",
            "--constraint",
            &place,
            "--",
            "sh",
            "-c",
            &script(last),
        ])
    });
    for job in [&late, &erased] {
        wait_until(PATIENCE, "it runs", || {
            leader.logs(job).contains("loss").then_some(())
        });
    }
    absent.kill();
    fs::write(&go, "").unwrap();
    wait_until(PATIENCE, "both have printed", || {
        (fs::read(&done).unwrap_or_default().len() == 2).then_some(())
    });
    leader.muster(&["stop", &late, &erased]).success();
    // Also a read that is under way when the attempt is declared lost must warn.
    wait_until(PATIENCE, "the job has ended", || {
        let read = leader.muster(&["metrics", &late]);
        assert_ne!(read.err, "", "{read:?}");
        read.err.contains("has not reported").then_some(())
    });
    leader.wait_end(&late);
    leader.wait_end(&erased);
    let with_late_point = || names(leader, &["--where", "metrics.loss = 2"]).len();
    assert_eq!(with_late_point(), 0);
    let warning = || leader.muster(&["metrics", &late]).err;
    assert!(warning().contains("has not reported"), "{}", warning());
    leader.muster(&["delete", &erased]).failure(3);

    absent.up(&[]);
    wait_until(PATIENCE, "searches find the late point", || {
        (with_late_point() == 1).then_some(())
    });
    assert_eq!(warning(), "");
    // The node that ran it is clean last, once it has reported.
    for node in [absent].into_iter().chain(&nodes) {
        wait_clean(node);
    }
}
