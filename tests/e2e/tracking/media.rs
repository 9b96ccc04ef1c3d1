//! Images, plots and files come back with their step, attempt and source, and follow the rules for points.

use serde_json::json;
use service::view::MediaView;

use super::integrity::finished_job;
use super::{Client, submit_job};
use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, PATIENCE, leader_and_others, read_lossy, wait_until};

/// A line for each item, with its content.
pub(super) fn listed(node: &Node, id: &str, options: &[&str]) -> Vec<String> {
    let view: MediaView = node.ask(&[&["media", id], options].concat());
    let lines = view.items.into_iter().map(|item| {
        let (status, content) = node.get(&format!("/api/v1{}", item.url));
        assert_eq!(
            (status, content.len() as u64),
            (200, item.bytes),
            "{content}"
        );
        let place = json!([item.step, item.attempt, item.source]);
        format!("{} {} {place} {content}", item.kind, item.name)
    });
    lines.collect()
}

#[test]
fn a_resume_replaces_the_steps_that_it_repeats_whatever_their_source() {
    let lab = Lab::new();
    let node = lab.one();
    let attempt = |steps: std::ops::Range<i64>, mark: &str| {
        let steps = steps.flat_map(|step| {
            let line = json!({"name": "sample", "text": mark, "step": step});
            [
                json!(["print", "loss", step, 1]),
                json!(["tensorboard", step, mark]),
                json!(["plot", step, mark]),
                json!(["shell", format!("echo '{line}'")]),
            ]
        });
        let upload = json!(["upload", format!("{mark}.mp4"), 1]);
        steps.chain([upload]).collect::<Vec<_>>()
    };
    let id = finished_job(&node, &[], &json!([attempt(1..4, "a"), attempt(2..3, "b")]));

    let expected = [
        r#"video a.mp4 [null,1,"client"] 1"#,
        r#"video b.mp4 [null,2,"client"] 1"#,
        r#"image mask [1,1,"file"] a"#,
        r#"image mask [2,2,"file"] b"#,
        r#"plot roc [1,1,"client"] a"#,
        r#"plot roc [2,2,"client"] b"#,
        r#"text sample [1,1,"printed"] a"#,
        r#"text sample [2,2,"printed"] b"#,
    ];
    assert_eq!(listed(&node, &id, &[]), expected);
    assert_eq!(listed(&node, &id, &["--attempt", "1"]).len(), 10);
    for (attempt, uploads) in [("1", [true, false]), ("2", [false, true])] {
        let files = node
            .muster(&["get", &id, "--list", "--attempt", attempt])
            .success();
        assert_eq!(
            ["a.mp4", "b.mp4"].map(|name| files.contains(name)),
            uploads,
            "{files}"
        );
    }
    let plots = Client::of(&node).post("/v2.23/events.get_task_plots", &json!({"task": id}));
    assert_eq!(plots["data"]["plots"][0]["plot_str"], "b");

    let to = lab.path().join("media");
    node.muster(&["media", &id, "--to", to.to_str().unwrap()])
        .success();
    let files = ["runs/1/mask/1.png", "roc/2.json", "artifacts/sample/2.txt"];
    assert_eq!(
        files.map(|file| read_lossy(&to.join(file))),
        ["a", "b", "b"]
    );
    assert!(
        node.muster(&["media", &id, "--kind", "movie"])
            .err
            .contains("none of the kinds")
    );

    let view: MediaView = node.ask(&["media", &id, "mask"]);
    node.muster(&["purge", &id]).success();
    assert_eq!(node.get(&format!("/api/v1{}", view.items[0].url)).0, 404);
}

#[test]
fn every_node_serves_the_images_of_a_running_job() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, _) = leader_and_others(&nodes);
    let id = submit_job(
        leader,
        &[],
        &json!([[["tensorboard", 7, "pixels"], ["shell", "sleep 600"]]]),
    );
    for node in &nodes {
        let items = wait_until(PATIENCE, "the image is recorded", || {
            Some(listed(node, &id, &[])).filter(|items| !items.is_empty())
        });
        assert_eq!(items, [r#"image mask [7,1,"file"] pixels"#]);
    }
    for (step, node) in nodes.iter().enumerate() {
        let path = format!("/api/v1/experiments/{id}/artifacts?name=clip/{step}.wav&step={step}");
        assert!(node.http_put(&path, "sound").0 < 300);
    }
    leader.muster(&["stop", &id]).success();
    leader.wait_end(&id);
    let expected = [0, 1, 2].map(|step| format!(r#"audio clip [{step},1,"api"] sound"#));
    assert_eq!(listed(leader, &id, &["--kind", "audio"]), expected);
}

#[test]
fn a_clearml_sample_is_listed_once_and_never_with_the_file_of_a_later_step() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("train");
    for (step, content) in [(1, "old"), (2, "new")] {
        assert_eq!(client.upload(&id, "a%20b.mp4", content), 200);
        let files = &super::variables(&node)["CLEARML_FILES_HOST"];
        let url = format!("{files}/project/train.{id}/artifacts/a%20b.mp4");
        let event = json!({"task": id, "type": "training_debug_image", "metric": "clip", "variant": "x", "iter": step, "url": url});
        client.post("/v2.23/events.add", &event);
    }
    assert_eq!(
        listed(&node, &id, &[]),
        [r#"video clip [2,null,"client"] new"#]
    );
}

#[test]
fn verify_compares_media_or_names_them_as_left_out() {
    let Ok(clients) = std::env::var("E2E_CLIENTS") else {
        return say_skipped("E2E_CLIENTS names no virtual environment with tensorboardX");
    };
    let lab = Lab::new();
    let node = lab.one();
    let verify = |id: &str| {
        let output = node.muster(&["verify", id, "--report", lab.path().to_str().unwrap()]);
        (
            output.code,
            output.out.lines().next().unwrap_or(&output.err).to_owned(),
        )
    };
    let python = format!("{clients}/bin/python");
    let run = |kind: &str| {
        let id = node.submit(&["--", &python, "-c", include_str!("summaries.py"), kind]);
        assert_eq!(node.wait_end(&id).summary.state, "finished");
        id
    };
    for (kind, code, end) in [
        (
            "none",
            0,
            "all 3 metrics and outputs are the same, bit by bit (the console counts only by its metrics)",
        ),
        ("rounded", 3, "loss (TensorBoard) is different"),
        ("histogram", 3, "histogram weights is different"),
        ("image", 0, "not shown to be the same: image mask"),
        (
            "curve",
            0,
            "not shown to be the same: TensorBoard's pr_curves",
        ),
    ] {
        let (got, verdict) = verify(&run(kind));
        assert!(got == code && verdict.ends_with(end), "{kind}: {verdict}");
    }
    let [first, second] =
        ["a", "b"].map(|figure| finished_job(&node, &[], &json!([[["plot", 1, figure]]])));
    let report = lab.path().to_str().unwrap();
    let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
    assert!(output.out.contains("the same: plot roc"), "{output:?}");

    let logs = node.muster(&["logs", &run("purge")]);
    assert!(logs.err.contains("purge_step=2"), "{logs:?}");
    let damaged = run("damaged");
    let logs = node.muster(&["logs", &damaged]);
    assert!(logs.err.contains("skipped damaged entries"), "{logs:?}");
    assert!(
        !node
            .muster(&["metrics", &damaged])
            .success()
            .contains("lost")
    );
}

#[test]
fn a_renamed_log_directory_is_read_once() {
    let Ok(clients) = std::env::var("E2E_CLIENTS") else {
        return say_skipped("E2E_CLIENTS names no virtual environment with tensorboardX");
    };
    let lab = Lab::new();
    let node = lab.one();
    let python = format!("{clients}/bin/python");
    let signal = lab.path().join("rename");
    let script = include_str!("summaries.py");
    let renamed = node.submit(&[
        "--",
        &python,
        "-c",
        script,
        "renamed",
        signal.to_str().unwrap(),
    ]);
    wait_until(PATIENCE, "the image is recorded", || {
        node.muster(&["media", &renamed])
            .out
            .contains("mask")
            .then_some(())
    });
    std::fs::write(signal, "").unwrap();
    node.wait_end(&renamed);
    assert_eq!(super::steps(&node, &renamed, "loss"), [0, 1, 2, 3]);
    assert_eq!(listed(&node, &renamed, &["--kind", "histogram"]).len(), 1);
}

#[test]
fn equal_items_of_one_step_are_all_listed_and_verify_compares_their_order() {
    let Ok(clients) = std::env::var("E2E_CLIENTS") else {
        return say_skipped("E2E_CLIENTS names no virtual environment with tensorboardX");
    };
    let lab = Lab::new();
    let node = lab.one();
    // Each argument is a log directory, and each of its digits a histogram at step 1.
    let script = "import sys, time, numpy, tensorboardX
for sizes in sys.argv[1:]:
    with tensorboardX.SummaryWriter(f'runs/{time.time_ns()}') as writer:
        for size in sizes:
            writer.add_histogram('h', numpy.arange(int(size)), 1)";
    let python = format!("{clients}/bin/python");
    let run = |sizes: &[&str]| {
        let id = node.submit(&[&["--", &python, "-c", script], sizes].concat());
        assert_eq!(node.wait_end(&id).summary.state, "finished");
        id
    };
    let repeated = run(&["353"]);
    let items = listed(&node, &repeated, &[]);
    assert!(items.len() == 3 && items[0] == items[2], "{items:?}");

    let two = run(&["3", "5"]);
    for (first, second, code) in [
        (&repeated, run(&["335"]), 3),
        (&two, run(&["5", "3"]), 3),
        (&two, run(&["3", "5"]), 0),
    ] {
        let report = lab.path().to_str().unwrap();
        let output = node.muster(&["verify", first, "--against", &second, "--report", report]);
        assert_eq!(output.code, code, "{output:?}");
    }
}
