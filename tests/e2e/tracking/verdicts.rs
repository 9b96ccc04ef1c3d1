//! `verify` compares or names everything that a job logged.

use serde_json::{Value, json};

use super::Client;
use super::integrity::finished_job;
use crate::harness::Lab;

#[test]
fn verify_compares_or_names_everything_that_a_job_logged() {
    let lab = Lab::new();
    let node = lab.one();
    let existing = Client::of(&node).start("existing");
    let same = json!(["print", "rate", 1, 0.1]);
    let trials = |sizes: [&str; 2]| {
        let trial = |size: &str| {
            let score: f64 = size.parse().unwrap();
            [
                json!(["start", "trial"]),
                json!(["param", "size", size]),
                json!(["mlflow", "score", 0, score]),
                json!(["finish"]),
            ]
        };
        Value::from_iter(
            [json!(["start", "search"])]
                .into_iter()
                .chain(sizes.into_iter().flat_map(trial)),
        )
    };
    let hidden = json!([["print", "acc", 5, "random"], ["mlflow", "acc", 0, 1]]);
    let elsewhere = json!([same, ["use", existing], ["mlflow", "acc", 0, "random"]]);
    let timings = json!([same, ["print", "latency_p99", 0, "random"]]);
    let with = |step: Value| json!([same, step]);

    for (first, second, code, text) in [
        (
            with(json!(["batch", [0.9, 1], [0.1, 1]])),
            with(json!(["batch", [0.9, 1], [0.1, 2]])),
            3,
            "another order",
        ),
        (hidden.clone(), hidden, 3, "acc (printed) is different"),
        (
            elsewhere.clone(),
            elsewhere,
            0,
            &format!("the same: what it logged to the run {existing}"),
        ),
        (
            with(json!(["param", "best", "1"])),
            with(json!(["param", "best", "2"])),
            0,
            "the same: parameter best",
        ),
        (
            trials(["1", "2"]),
            trials(["2", "1"]),
            0,
            "all 2 metrics and outputs are the same",
        ),
        (timings.clone(), timings, 0, "the same: latency_p99"),
        (
            with(json!(["shell", "echo epoch 1 loss 0.5 tau 0.123"])),
            with(json!(["shell", "echo epoch 1 loss 0.5 tau 0.456"])),
            0,
            "the same: any numbers that are in no curve",
        ),
    ] {
        let [first, second] =
            [first, second].map(|steps| finished_job(&node, &[], &json!([steps])));
        let report = lab.path().to_str().unwrap();
        let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
        assert!(
            output.code == code && output.out.contains(text),
            "{text}: {output:?}"
        );
    }
}

/// The steps of a job whose runs start in this order.
fn pool(seeds: [&str; 3]) -> Value {
    let run = |seed: &str| {
        [
            json!(["start", "seed"]),
            json!(["param", "seed", seed]),
            json!(["mlflow", "score", 0, seed]),
            json!(["upload", "model.pt", seed]),
            json!(["finish"]),
        ]
    };
    Value::from_iter(
        [json!(["print", "rate", 1, 0.1])]
            .into_iter()
            .chain(seeds.into_iter().flat_map(run)),
    )
}

#[test]
fn verify_pairs_names_with_times_and_covers_the_status_and_tags_of_runs() {
    let lab = Lab::new();
    let node = lab.one();
    let same = json!(["print", "rate", 1, 0.1]);
    let verify = |first: &str, second: &str, code, text: &str| {
        let output = node.muster(&[
            "verify",
            first,
            "--against",
            second,
            "--report",
            lab.path().to_str().unwrap(),
        ]);
        assert!(
            output.code == code && output.out.contains(text),
            "{text}: {output:?}"
        );
    };
    let child = |end: &str| json!([same, ["start", "own"], ["start", "child"], [end]]);
    let named = |number: &str| json!([["shell", format!("echo 1 > selected_{number}.bin")]]);
    let caption = |text: &str| {
        json!([[
            "shell",
            format!("echo 1 > m.bin; echo artifact: m.bin caption={text}")
        ]])
    };
    let tag = |value: &str| json!([same, ["tag", "auc", value]]);
    let writers = |day: u32| {
        json!([
            ["scalar", format!("runs/Dec{day}_10-00-01"), 1],
            ["scalar", format!("runs/Dec{day}_10-00-02"), 2]
        ])
    };
    let speed = json!([
        same,
        ["print", "it_per_s", 0, "random"],
        ["print", "sec_per_batch", 0, "random"]
    ]);
    for (first, second, code, text) in [
        (caption("0.8"), caption("0.9"), 0, "captions of artifacts"),
        (
            child("finish"),
            child("fail"),
            3,
            "the status of run 2 is different",
        ),
        (
            pool(["1", "2", "3"]),
            pool(["3", "1", "2"]),
            0,
            "all 7 metrics and outputs are the same, bit by bit (the console counts only by its metrics)\n",
        ),
        (
            named("4264204398"),
            named("2899893389"),
            0,
            "the same: the name of selected_4264204398.bin (selected_2899893389.bin in",
        ),
        (tag("0.7"), tag("0.9"), 0, "the same: tag auc"),
        (writers(27), writers(28), 0, "all 2 metrics"),
        (speed.clone(), speed, 0, "the same: it_per_s, sec_per_batch"),
    ] {
        let [first, second] =
            [first, second].map(|steps| finished_job(&node, &[], &json!([steps])));
        verify(&first, &second, code, text);
    }

    let [edited, other] =
        [(); 2].map(|()| finished_job(&node, &[], &json!([[same, ["upload", "model.pt", 1]]])));
    assert_eq!(Client::of(&node).upload(&edited, "signoff.txt", "ok"), 200);
    verify(&edited, &other, 0, "it was edited");
    verify(&other, &edited, 0, "it was edited");
}

#[test]
fn the_order_in_which_folds_start_does_not_decide_the_verdict() {
    let lab = Lab::new();
    let node = lab.one();
    let job = |folds: [(u32, u32); 2]| {
        let steps = folds.map(|(fold, loss)| json!(["scalar", format!("runs/fold{fold}"), loss]));
        finished_job(&node, &[], &json!([steps]))
    };
    let original = job([(0, 10), (1, 11)]);
    for (folds, code) in [
        ([(1, 11), (0, 10)], 0),
        ([(1, 10), (0, 11)], 3),
        ([(2, 11), (0, 10)], 3),
    ] {
        let output = node.muster(&[
            "verify",
            &original,
            "--against",
            &job(folds),
            "--report",
            lab.path().to_str().unwrap(),
        ]);
        assert_eq!(output.code, code, "{output:?}");
    }
}

#[test]
fn verify_names_a_model_that_is_stored_elsewhere() {
    let lab = Lab::new();
    let node = lab.one();
    let steps = json!([[
        ["start", "train"],
        ["print", "loss", 0, 1],
        ["weights", "file:///shared/model.pt"]
    ]]);
    let [first, second] = [(); 2].map(|()| finished_job(&node, &[], &steps));
    let output = node.muster(&[
        "verify",
        &first,
        "--against",
        &second,
        "--report",
        lab.path().to_str().unwrap(),
    ]);
    assert!(
        output.out.contains("the model net (stored elsewhere)"),
        "{output:?}"
    );
}

#[test]
fn verify_compares_the_scalars_that_a_table_of_the_same_name_hides() {
    let lab = Lab::new();
    let node = lab.one();
    let table = json!([
        "shell",
        "printf 'step,loss\\n0,1\\n' > metrics.csv; sleep 0.1"
    ]);
    // A curve that starts with another point would get a name of its own.
    let steps = |loss| json!([[table, ["scalar", "tb", 1], ["scalar", "tb", loss]]]);
    let [first, second] = [0.25, 0.5].map(|loss| finished_job(&node, &[], &steps(loss)));
    let report = lab.path().to_str().unwrap();
    let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
    assert!(
        output.code == 3 && output.out.contains("loss (TensorBoard) is different"),
        "{output:?}"
    );
}

#[test]
fn verify_pairs_the_last_attempt_and_sees_the_plots_of_models_and_the_steps_of_images() {
    let lab = Lab::new();
    let node = lab.one();
    let same = json!(["print", "loss", 0, 1]);
    let save = |time: u32, weights: &str| {
        json!([
            same,
            [
                "shell",
                format!("mkdir out-{time}; echo {weights} > out-{time}/model.pt")
            ]
        ])
    };
    let plot = |content: &str| json!([[same, ["model_plot", content]]]);
    let image = |step: u32| {
        json!([[
            same,
            [
                "upload",
                format!("images/a+step+{step}+timestamp+1798444527351.png"),
                1
            ]
        ]])
    };
    for (first, second, code, text) in [
        (
            json!([save(105_101, "partial"), save(105_102, "final")]),
            json!([save(105_103, "final")]),
            0,
            "out-105101/model.pt",
        ),
        (
            json!([save(105_101, "final"), save(105_102, "other")]),
            json!([save(105_103, "final")]),
            3,
            "model.pt is different",
        ),
        (plot("1"), plot("2"), 0, "curves and plots of model net"),
        (
            json!([[same, ["shell", "echo [1] > results.json"]]]),
            json!([[same]]),
            3,
            "results.json is different",
        ),
        (plot("1"), plot("1"), 0, "bit by bit"),
        (image(3), image(7), 3, "step+3"),
    ] {
        let [first, second] = [first, second].map(|attempts| finished_job(&node, &[], &attempts));
        let report = lab.path().display().to_string();
        let verified = node.muster(&["verify", &first, "--against", &second, "--report", &report]);
        assert!(
            verified.code == code && verified.out.contains(text),
            "{text}: {verified:?}"
        );
    }
}

#[test]
fn a_tag_on_one_job_does_not_make_its_parameters_differ() {
    let lab = Lab::new();
    let node = lab.one();
    let script = json!([[["print", "loss", 0, 1]]]);
    let [first, second] = [(); 2].map(|()| finished_job(&node, &["--param", "lr=1"], &script));
    node.muster(&["edit", &first, "--tag", "ok"]).success();
    let report = lab.path().to_str().unwrap();
    let verdict = node
        .muster(&["verify", &first, "--against", &second, "--report", report])
        .success();
    assert!(!verdict.contains("parameter lr"), "{verdict}");
}

#[test]
fn verify_reads_every_page_of_a_jobs_models() {
    let lab = Lab::new();
    let node = lab.one();
    // A page of search results ends at 5 MiB.
    let [first, second] = ["a", "b"].map(|last| {
        let mut steps = vec![json!(["start", "own"]), json!(["mlflow", "rate", 0, 1])];
        steps.extend(vec![json!(["large_design", "a"]); 7]);
        steps.push(json!(["large_design", last]));
        finished_job(&node, &[], &json!([steps]))
    });
    let report = lab.path().join("report");
    let report = report.to_str().unwrap();
    let verdict = node.muster(&["verify", &first, "--against", &second, "--report", report]);
    assert!(verdict.out.contains("of model net #8"), "{verdict:?}");
}

#[test]
fn verify_names_the_files_that_only_an_earlier_attempt_wrote() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo metric: loss=1; [ $MUSTER_ATTEMPT = 2 ] || { echo $MUSTER_EXPERIMENT_ID > model.pt; exit 1; }";
    let [original, repeat] =
        [(); 2].map(|()| node.submit(&["--retries", "1", "--", "sh", "-c", script]));
    for id in [&original, &repeat] {
        assert_eq!(node.wait_end(id).summary.state, "finished");
    }
    let directory = lab.path().to_str().unwrap();
    let report = node
        .muster(&[
            "verify",
            &original,
            "--against",
            &repeat,
            "--report",
            directory,
        ])
        .out;
    assert!(
        report
            .lines()
            .next()
            .unwrap()
            .contains("model.pt (of attempt 1)"),
        "{report}"
    );
}

#[test]
fn verify_pairs_models_by_name_and_compares_their_content() {
    let lab = Lab::new();
    let node = lab.one();
    let two = |first: &str, second: &str| json!([["model", first, 1], ["model", second, 2]]);
    let one = |kind: &str, value: &str| json!([["print", "rate", 1, 0.1], [kind, value]]);
    let directory = |name: &str| {
        one(
            "shell",
            &format!("mkdir -p models/{name}; echo w > models/{name}/model.pt"),
        )
    };
    let reversed = |first: &str, second: &str| json!([["model", second, 2], ["model", first, 1]]);
    for (first, second, code, text) in [
        (two("a", "b"), reversed("a", "b"), 0, "all 2 "),
        (two("a", "b"), two("b", "a"), 3, "models/[a]/model.pt"),
        (two("m", "m"), reversed("m", "m"), 3, "[m #2]/model.pt"),
        // These names have the form of ids.
        (directory("resnet18"), directory("resnet50"), 3, "resnet18"),
        (
            one("threshold", "1"),
            one("threshold", "2"),
            0,
            "parameter cut of model m",
        ),
        (
            one("skops", "a"),
            one("skops", "a"),
            0,
            "the same: model.skops",
        ),
        (
            one("skops", "a"),
            one("skops", "b"),
            3,
            "model.skops is different",
        ),
    ] {
        let [first, second] =
            [first, second].map(|steps| finished_job(&node, &[], &json!([steps])));
        let report = lab.path().to_str().unwrap();
        let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
        assert!(
            output.code == code && output.out.contains(text),
            "{text}: {output:?}"
        );
    }
}

#[test]
fn verify_pairs_runs_by_name_and_names_numbers_that_were_rounded_or_dropped() {
    let lab = Lab::new();
    let node = lab.one();
    let sites = |sites: [(&str, f64); 2], own: &str| {
        let run = |(name, dice)| [json!(["nested", name]), json!(["mlflow", "dice", 0, dice])];
        let steps = sites.into_iter().flat_map(run);
        Value::from_iter([json!(["start", own])].into_iter().chain(steps))
    };
    let first = sites([("a", 0.9), ("b", 0.6)], "all");
    let too_long = json!([["print", "a", 0, 1], ["clearml", "b".repeat(1_100), 0, 1]]);
    let sum = |value: u64| json!([["print", "sum", 0, value]]);
    for (first, second, code, text) in [
        (&first, sites([("b", 0.9), ("a", 0.6)], "all"), 3, "dice"),
        (&first, sites([("b", 0.6), ("a", 0.9)], "all"), 0, "all 2"),
        (&first, sites([("all", 0.9), ("b", 0.6)], "a"), 0, "2/name"),
        (&too_long, too_long.clone(), 0, "were not recorded"),
        (&sum(1 << 53), sum((1 << 53) + 1), 0, "last digits of sum"),
    ] {
        let [first, second] = [first, &second].map(|one| finished_job(&node, &[], &json!([one])));
        let report = lab.path().to_str().unwrap();
        let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
        assert!(
            output.code == code && output.out.contains(text),
            "{text}: {output:?}"
        );
    }
}

#[test]
fn verify_names_numbers_in_paths_and_changes_to_the_registry() {
    let lab = Lab::new();
    let node = lab.one();
    let model = json!({"name": "risk"});
    Client::of(&node).mlflow("registered-models/create", &model);
    let shell = |script: &str| json!([["shell", script]]);
    let saved = |directory: &str| shell(&format!("d={directory}; mkdir -p $d; echo 1 > $d/w.bin"));
    let site = |id: &str| json!([["print", format!("site_{id}/auc"), 1, 0.9]]);
    let registered = json!([["upload", "model/w.bin", 1], ["register", "risk"]]);
    let promoted = shell(concat!(
        "echo 1 > w.bin; XDG_RUNTIME_DIR=$PWD ",
        env!("CARGO_BIN_EXE_muster"),
        " model alias risk production 1"
    ));
    for (first, second, text) in [
        (
            saved("step-120000"),
            saved("step-450000"),
            "the name of step-120000/ (step-450000/ in",
        ),
        (
            site("10484350"),
            site("10979305"),
            "the name of site_10484350/ (site_10979305/ in",
        ),
        (
            saved("$(date -d yesterday +%F)/10-00-00/$(date +%s)1"),
            saved("$(date +%F)/11-00-00/$(date +%s)2"),
            "bit by bit (the console counts only by its metrics)\n",
        ),
        (
            saved("1048221101"),
            saved("1059330702"),
            "the name of 1048221101/",
        ),
        (
            saved("2019-03-01"),
            saved("2019-03-02"),
            "the name of 2019-03-01/",
        ),
        (
            registered.clone(),
            registered,
            "changes to the model registry",
        ),
        (promoted.clone(), promoted, "changes to the model registry"),
    ] {
        let [first, second] =
            [first, second].map(|steps| finished_job(&node, &[], &json!([steps])));
        let report = lab.path().to_str().unwrap();
        let output = node.muster(&["verify", &first, "--against", &second, "--report", report]);
        assert!(
            output.out.contains(text),
            "{text}: {output:?} {}",
            node.logs(&first)
        );
        assert_eq!(
            node.show(&first).changed_registry,
            text.contains("registry")
        );
    }
}

#[test]
fn verify_names_other_inputs_a_first_checkpoint_and_a_common_failure() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p ckpt; echo 1 > ckpt/state; echo metric: acc=1; exit 1";
    let ended = |id: String| node.wait_end(&id).summary.id;
    let job = |options: &[&str]| {
        ended(node.submit(&[options, &["--checkpoint", "ckpt", "--", "sh", "-c", script]].concat()))
    };
    let upstream = ended(node.submit(&["--", "touch", "model.pt"]));
    let plain = job(&["--env", "SITE=north"]);
    let other = job(&["--env", "SITE=south", "--after", &format!("{upstream}:in")]);
    let resumed = ended(
        node.muster(&["rerun", &plain, "--from-checkpoint"])
            .success()
            .trim()
            .to_owned(),
    );
    for (repeat, input, named) in [
        (other, "prerequisites", "variable SITE"),
        (
            resumed,
            "first checkpoint",
            "the work before the checkpoint",
        ),
    ] {
        let report = lab.path().to_str().unwrap();
        let verdict = node
            .muster(&["verify", &plain, "--against", &repeat, "--report", report])
            .success();
        let has_all = [input, named, "both failed"]
            .iter()
            .all(|text| verdict.contains(text));
        assert!(has_all && !verdict.contains("south"), "{verdict}");
        assert!(
            node.muster(&["compare", &plain, &repeat])
                .success()
                .contains(input)
        );
    }
}
