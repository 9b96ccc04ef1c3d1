//! A later attempt leaves alone what it does not repeat.

use serde_json::json;
use service::view::SeriesView;

use super::integrity::finished_job;
use super::media::listed;
use crate::harness::Lab;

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
}
