//! A later attempt leaves alone what it does not repeat.

use serde_json::json;
use service::view::{ClientVariables, OutputsView, SeriesView};

use super::integrity::finished_job;
use super::media::listed;
use super::{Client, names, steps};
use crate::harness::{Lab, PATIENCE, read_lossy, wait_until};

#[test]
fn each_fold_keeps_its_curve_when_a_resumed_attempt_starts_with_a_later_one() {
    let lab = Lab::new();
    let node = lab.one();
    let fold = |number: u32, loss: u32| json!(["scalar", format!("runs/fold{number}"), loss]);
    let save = json!(["shell", "mkdir -p ckpt; echo 1 > ckpt/state"]);
    let (one, two) = (
        json!([save, fold(0, 10)]),
        json!([save, fold(0, 10), fold(1, 11)]),
    );
    for (attempts, expected) in [
        (json!([one, [fold(1, 21), fold(2, 22)]]), [10.0, 21.0, 22.0]),
        (json!([two, [fold(1, 21), fold(2, 22)]]), [10.0, 21.0, 22.0]),
        (json!([two, [fold(2, 22)]]), [10.0, 11.0, 22.0]),
    ] {
        let id = finished_job(&node, &["--checkpoint", "ckpt"], &attempts);
        let last = |name| node.ask::<SeriesView>(&["metrics", &id, name]).points[0].last;
        assert_eq!(
            ["loss", "fold1/loss", "fold2/loss"]
                .map(last)
                .map(f64::to_bits),
            expected.map(f64::to_bits)
        );
    }
}

#[test]
fn an_upload_that_a_later_attempt_replaces_stays_with_its_own_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let attempt = |step: u32| {
        json!([
            ["print", "loss", step, 1],
            ["mlflow", "acc", step, 1],
            ["sample", step, step],
            ["upload", "model.txt", 0],
            ["upload", "model.txt", step]
        ])
    };
    let id = finished_job(&node, &[], &json!([attempt(1), attempt(2), attempt(3)]));
    for number in ["1", "2", "3"] {
        let get = [
            "get",
            &id,
            "artifacts/model.txt",
            "--to",
            "-",
            "--attempt",
            number,
        ];
        assert_eq!(node.muster(&get).success(), number);
    }
    let files = node.muster(&["get", &id, "--list"]).success();
    assert_eq!(files.matches("model.txt").count(), 1, "{files}");

    let sample = |step: u32| format!(r#"image mask [{step},{step},"client"] {step}"#);
    assert_eq!(listed(&node, &id, &["mask"]), [1, 2, 3].map(sample));
    assert_eq!(listed(&node, &id, &["mask", "--attempt", "1"]), [sample(1)]);
    let to = lab.path().join("samples");
    node.muster(&["media", &id, "mask", "--to", to.to_str().unwrap()])
        .success();
    let saved =
        ["0.png", "0-2.png", "0-3.png"].map(|name| read_lossy(&to.join("artifacts").join(name)));
    assert_eq!(saved, ["1", "2", "3"]);
    let asked = json!({"metrics": [{"task": id}], "iters": 10});
    let shown = Client::of(&node).post("/v2.23/events.debug_images", &asked);
    let shown = shown["data"]["metrics"][0]["iterations"]
        .as_array()
        .unwrap();
    let content = |step: &serde_json::Value| {
        let (_, path) = step["events"][0]["url"]
            .as_str()
            .unwrap()
            .split_once("/muster/p/")
            .unwrap();
        Client::of(&node)
            .send(
                "GET",
                &format!("{}/p/{path}", ClientVariables::CLEARML_FILES),
                "",
            )
            .1
    };
    assert_eq!(Vec::from_iter(shown.iter().map(content)), ["3", "2", "1"]);
}

#[test]
fn a_resume_in_one_fold_keeps_the_media_of_the_others() {
    let lab = Lab::new();
    let node = lab.one();
    let fold = |fold: &str, steps: std::ops::Range<i64>, mark: &str| {
        let items = |step| {
            [
                json!(["tensorboard", step, mark, fold]),
                json!(["plot", step, mark, fold]),
            ]
        };
        Vec::from_iter(steps.flat_map(items))
    };
    let save = vec![json!(["shell", "mkdir -p ckpt; echo 1 > ckpt/state"])];
    let first = [save, fold("fold0", 0..3, "a"), fold("fold1", 0..3, "b")].concat();
    let second = [fold("fold1", 1..2, "c"), fold("fold2", 0..1, "d")].concat();
    let id = finished_job(&node, &["--checkpoint", "ckpt"], &json!([first, second]));
    for name in ["mask", "roc"] {
        let mut marks = Vec::from_iter(
            listed(&node, &id, &[name])
                .iter()
                .filter_map(|item| item.chars().last()),
        );
        marks.sort_unstable();
        assert_eq!(String::from_iter(marks), "aaabcd", "{name}");
    }
}

#[test]
fn a_restarted_run_does_not_find_the_table_of_the_failed_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let start = json!(["start", "train"]);
    let id = finished_job(
        &node,
        &[],
        &json!([[start, ["table", 1]], [start, ["upload", "other", 2]]]),
    );
    let files = node.muster(&["get", &id, "--list"]).success();
    assert!(!files.contains("t.json"), "{files}");
    let earlier = [
        "get",
        &id,
        "artifacts/t.json",
        "--to",
        "-",
        "--attempt",
        "1",
    ];
    assert_eq!(node.muster(&earlier).success(), "1");
}

#[test]
fn rows_that_were_submitted_with_the_code_are_not_the_jobs() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    std::fs::create_dir(&code).unwrap();
    std::fs::write(code.join("metrics.csv"), "step,loss\n0,900\n1,901\n").unwrap();
    for (script, expected) in [
        ("printf '0,1\\n' >> metrics.csv", &[0][..]),
        (
            "printf 'step,loss\\n0,900\\n1,901\\n2,902\\n' > metrics.csv",
            &[0, 1, 2],
        ),
    ] {
        let id = node.submit_code(&code, &["--", "sh", "-c", script]);
        node.wait_end(&id);
        assert_eq!(steps(&node, &id, "loss"), expected);
    }
}

const OLD_EVENTS: &str = r#"
version = b"\x09" + struct.pack("<d", 1.6e9) + field(3, b"brain.Event:2")
start = with_checksum(struct.pack("<Q", len(version))) + with_checksum(version)
open("runs/events.out.tfevents.1", "wb").write(start + scalar(0, b"acc", 900))
"#;

#[test]
fn logs_of_another_run_that_a_job_moves_or_copies_are_not_its_own() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    std::fs::create_dir_all(code.join("runs")).unwrap();
    std::fs::write(code.join("runs/log.csv"), "epoch,acc\n0,900\n").unwrap();
    std::fs::write(
        code.join("old.py"),
        [include_str!("event_file.py"), OLD_EVENTS].concat(),
    )
    .unwrap();
    crate::training::shell(&code, "python3 old.py");
    for setup in [
        "mv runs before",
        "cp -r runs before",
        "printf 'step,acc\\n0,7\\n' > metrics.csv; touch -d 2020-01-01 metrics.csv",
    ] {
        let script = format!("({setup}); printf 'epoch,acc\\n1,2\\n' > results.csv");
        let id = node.submit_code(&code, &["--", "sh", "-ec", &script]);
        assert_eq!(node.wait_end(&id).summary.state, "finished");
        assert_eq!(steps(&node, &id, "acc"), [1], "{setup}");
        let log = node.muster(&["logs", &id]).err;
        assert!(log.contains("from before this attempt"), "{setup}: {log}");
    }
}

#[test]
fn the_log_warns_of_steps_that_start_over_within_an_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    for (steps, warns) in [
        ("0 0 1 40", false),
        ("25 40 25", true),
        ("10 40 25 50", true),
    ] {
        let script = format!("for step in {steps}; do echo metric: loss=1 step=$step; done");
        let id = node.submit(&["--", "sh", "-c", &script]);
        node.wait_end(&id);
        let log = node.muster(&["logs", &id]).err;
        assert_eq!(log.contains("at step 25 after step 40"), warns, "{log}");
    }
}

#[test]
fn metrics_names_a_curve_whose_earlier_points_a_later_attempts_source_hides() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"if [ $MUSTER_ATTEMPT = 1 ]; then mkdir ck; echo > ck/state; echo iter 1: loss 2; exit 1; fi; echo metric: loss=1 step=2";
    let id = node.submit(&[
        "--retries",
        "1",
        "--checkpoint",
        "ck",
        "--",
        "sh",
        "-c",
        script,
    ]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    assert_eq!(steps(&node, &id, "loss"), [2]);
    for view in [&[][..], &["loss"], &["loss", "--csv"]] {
        let warning = node.muster(&[&["metrics", &id], view].concat()).err;
        assert!(
            warning.contains("a later attempt replaced points of loss"),
            "{view:?}: {warning}"
        );
    }
}

#[test]
fn a_table_in_a_renamed_directory_is_read_once() {
    let lab = Lab::new();
    let node = lab.one();
    let signal = lab.path().join("rename");
    let script = "mkdir a; printf 'step,loss\\n0,1\\n' > a/metrics.csv; until [ -e $0 ]; do sleep 0.1; done; mv a b; echo 1,2 >> b/metrics.csv";
    let id = node.submit(&["--", "sh", "-c", script, signal.to_str().unwrap()]);
    wait_until(PATIENCE, "the row is recorded", || {
        node.muster(&["metrics", &id])
            .out
            .contains("loss")
            .then_some(())
    });
    std::fs::write(signal, "").unwrap();
    node.wait_end(&id);
    assert_eq!(steps(&node, &id, "loss"), [0, 1]);
}

#[test]
fn lines_that_several_processes_print_stay_whole() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os\nname = 'a' if os.fork() else 'b'\nfor step in range(3000): print('{\"step\":', step, f', \"{name}\": 1', '}')\nif name == 'a': os.wait()";
    let id = node.submit(&["--", "python3", "-c", script]);
    node.wait_end(&id);
    for name in ["a", "b"] {
        assert_eq!(steps(&node, &id, name).len(), 3_000);
    }
}

#[test]
fn a_child_run_that_a_later_attempt_resumes_loses_its_abandoned_steps() {
    let lab = Lab::new();
    let node = lab.one();
    let loss = |step: u32, value: u32| json!(["mlflow", "loss", step, value]);
    let first = json!([
        ["start", "cv"],
        ["start", "fold"],
        loss(0, 10),
        loss(1, 11),
        loss(2, 1),
        loss(3, 13)
    ]);
    finished_job(
        &node,
        &[],
        &json!([first, [["resume", "fold"], loss(2, 22), ["finish"]]]),
    );
    let values = |words: &[&str]| {
        let series: SeriesView = node.ask(&[&["metrics", "fold", "loss"], words].concat());
        Vec::from_iter(series.points.iter().map(|point| point.last.to_string())).join(" ")
    };
    assert_eq!(values(&[]), "10 11 22");
    assert_eq!(values(&["--attempt", "1"]), "10 11 1 13");
    let filter = "metrics.loss = 22 and metrics.loss.min = 10";
    assert_eq!(names(&node, &["--all", "--where", filter]), ["fold"]);
}

#[test]
fn a_retry_does_not_take_over_a_failed_trial_that_the_job_has_left_behind() {
    let lab = Lab::new();
    let node = lab.one();
    let (start, lr) = (json!(["start", "trial"]), |value| {
        json!(["param", "lr", value])
    });
    let attempts = json!([
        [start, lr("10"), ["fail"], start, lr("0.1")],
        [start, lr("0.1"), ["finish"]]
    ]);
    let id = finished_job(&node, &[], &attempts);
    let found = names(
        &node,
        &["--all", "--where", &format!("id = {id} and params.lr = 10")],
    );
    assert_eq!(found, ["trial"]);
}

#[test]
fn metrics_names_the_curves_that_lost_points_to_a_later_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let point = |name: &str, step: u32| json!(["print", name, step, 1]);
    let first = json!([
        point("setup", 0),
        point("loss", 0),
        point("loss", 1),
        point("loss", 2)
    ]);
    for (resumed_at, is_named) in [(2, true), (3, false)] {
        let id = finished_job(&node, &[], &json!([first, [point("loss", resumed_at)]]));
        let warning = node.muster(&["metrics", &id]).err;
        assert_eq!(
            warning.contains("replaced points of loss;"),
            is_named,
            "{warning}"
        );
    }
}

#[test]
fn files_that_only_a_failed_attempt_wrote_are_no_result_of_the_last() {
    let lab = Lab::new();
    let node = lab.one();
    let attempts = json!([
        [[
            "shell",
            "mkdir m; echo 1 > m/best7.pt; echo 1 > m/same; echo 1 > results.json"
        ]],
        [["shell", "mkdir m; echo 2 > m/best3.pt; echo 1 > m/same"]]
    ]);
    let id = finished_job(&node, &[], &attempts);
    let files = |id: &str, more: &[&str]| {
        let view: OutputsView = node.ask(&[&["get", id, "--list"], more].concat());
        let entries = view.entries.into_iter();
        Vec::from_iter(entries.map(|file| format!("{} {:?}", file.path, file.earlier_attempt)))
    };
    let own = ["m/best3.pt None", "m/same None"];
    assert_eq!(
        files(&id, &[]),
        [own[0], "m/best7.pt Some(1)", own[1], "results.json Some(1)"]
    );
    assert_eq!(files(&id, &["--attempt", "2"]), own);
    let printed = node.muster(&["get", &id, "results.json", "--to", "-"]);
    assert!(
        printed
            .err
            .contains("only an earlier attempt wrote results.json"),
        "{}",
        printed.err
    );

    let after = [
        "run",
        "-f",
        "--no-source",
        "--after",
        &format!("{id}:in"),
        "--",
        "find",
        "-L",
        "in",
        "-type",
        "f",
    ];
    let seen = node.muster(&after).success();
    assert!(seen.contains("best3") && !seen.contains("best7"), "{seen}");

    let refused = node
        .muster(&["model", "register", "net", &id, "results.json"])
        .err;
    assert!(refused.contains("--attempt 1"), "{refused}");
    node.muster(&["model", "register", "net", &id, "m"])
        .success();
    node.muster(&[
        "model",
        "register",
        "net",
        &id,
        "results.json",
        "--attempt",
        "1",
    ])
    .success();
    node.muster(&["purge", &id, "--reason", "test"]).success();
    assert_eq!(
        files(&id, &[]),
        [own[0], own[1], "registered/net/2/results.json None"]
    );
}

#[test]
fn a_restart_with_other_parameters_does_not_inherit_the_metrics_of_the_failed_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let first = json!([
        ["start", "own"],
        ["param", "batch", "64"],
        ["mlflow", "acc", 1, 0.9]
    ]);
    let again = |batch: &str| json!([["start", "own"], ["param", "batch", batch]]);
    for (attempts, is_kept, note) in [
        (json!([first, again("64")]), true, "only an earlier attempt"),
        (json!([first, again("32")]), false, "replaced points of acc"),
        (
            json!([first, again("32"), again("32")]),
            false,
            "replaced points of acc",
        ),
    ] {
        let id = finished_job(&node, &[], &attempts);
        let filter = format!("id = '{id}' and metrics.acc = 0.9");
        let found = names(&node, &["--all", "--where", &filter]);
        assert_eq!(!found.is_empty(), is_kept, "{attempts}");
        let shown = node.muster(&["metrics", &id]);
        assert_eq!(shown.out.contains("0.9"), is_kept, "{shown:?}");
        assert!(shown.err.contains(note), "{shown:?}");
    }
}

#[test]
fn points_without_steps_are_counted_on_after_a_resume_and_from_zero_after_a_restart() {
    let lab = Lab::new();
    let node = lab.one();
    let job = |options: &[&str], first: &str, second: &str| {
        let print = |lines| {
            json!([[
                "shell",
                format!("mkdir -p ckpt; echo 1 > ckpt/state; printf \"{lines}\"")
            ]])
        };
        let id = finished_job(&node, options, &json!([print(first), print(second)]));
        let curve = node.ask::<SeriesView>(&["metrics", &id, "loss"]).points;
        let points = curve
            .iter()
            .map(|one| format!("{}={}", one.last_step, one.last));
        Vec::from_iter(points).join(" ")
    };
    let resume = ["--checkpoint", "ckpt"];
    for form in ["metric: loss=X", "{'loss': X}", "loss: X"] {
        let lines = |values: &[&str]| {
            String::from_iter(values.iter().map(|one| form.replace('X', one) + "\\n"))
        };
        let (first, second) = (lines(&["9.5", "8.5", "7.5"]), lines(&["6.5"]));
        assert_eq!(
            job(&resume, &first, &second),
            "0=9.5 1=8.5 2=7.5 3=6.5",
            "{form}"
        );
        assert_eq!(job(&[], &first, &second), "0=6.5", "{form}");
    }

    // An evaluation before the first counter stays at the start of its curve.
    for (stepless, form) in [
        ("loss: 9.5", "epoch N\\nloss: N.5"),
        ("metric: loss=9.5", "metric: loss=N.5 step=N"),
    ] {
        let lines = |steps: [&str; 3]| {
            format!(
                "{stepless}\\n{}\\n",
                steps.map(|step| form.replace('N', step)).join("\\n")
            )
        };
        let curve = job(&resume, &lines(["1", "2", "3"]), &lines(["3", "4", "5"]));
        assert_eq!(curve, "0=9.5 1=1.5 2=2.5 3=3.5 4=4.5 5=5.5", "{form}");
    }
}
