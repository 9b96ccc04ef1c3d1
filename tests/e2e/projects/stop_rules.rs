//! How stops and stop rules end a training.

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn a_trial_that_its_rule_stopped_is_no_failure() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "touch model; echo \"step 1: loss {rate}\"; [ {rate} = 1 ] || sleep 60";
    let sweep = [
        "run",
        "--no-source",
        "--name",
        "hp",
        "--sweep",
        "rate=1,90",
        "--stop-when",
        "loss > 5",
        "--",
        "sh",
        "-c",
        script,
    ];
    node.muster(&sweep).success();
    let next = node.submit(&[
        "--after",
        "hp:trials",
        "--",
        "sh",
        "-c",
        "ls trials/*/model | wc -l; exit 3",
    ]);
    node.muster(&["wait", "hp"]).success();
    node.muster(&["wait", "hp", &next]).failure(3);
    assert!(node.logs(&next).contains("2\n"));
    let slow = node.submit(&["--", "sleep", "60"]);
    node.muster(&["wait", &slow, "--timeout", "1s"])
        .failure(124);
}

#[test]
fn a_stop_lets_a_model_be_written_to_its_end_or_names_it() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import sys, time
log = open('checkpoint.log', 'w')
with open(sys.argv[2], 'w', buffering=1) as file:
    print('first', file=file)
    print('step 1: loss 9')
    time.sleep(float(sys.argv[1]))
    print('second', file=file)
time.sleep(600)";
    let root = checkout(&lab, &[("train.py", script)]);
    for (grace, seconds, name, content) in [
        ("60s", "2", "ckpt.pth.tar", "first\nsecond\n"),
        ("60s", "2", "w1.npy", "first\nsecond\n"),
        ("2s", "600", "best_model", "first\n"),
    ] {
        let line = format!(
            "--env-mode none --stop-when loss>5 --grace {grace} python3 train.py {seconds} {name}"
        );
        let job = ran(&node, &root, &line, &[]);
        let kept = node.muster(&["get", &job.id, name, "--to", "-"]);
        assert_eq!(kept.success(), content, "{}", job.log);
        let is_named = (node.muster(&["logs", &job.id]).err)
            .contains(&format!("{name} is still being written"));
        assert_eq!(is_named, seconds == "600", "{}", job.log);
    }
}

#[test]
fn a_stop_rule_says_that_it_does_not_cover_a_further_curve_that_meets_it() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for loss in 1.5 $1; do echo epoch 1 loss $loss; echo epoch 2 loss $loss; done";
    let root = checkout(&lab, &[("train.sh", script)]);
    for (loss, warnings) in [("9.5", 1), ("0.5", 0)] {
        let job = ran(
            &node,
            &root,
            &format!("--stop-when loss>5 sh train.sh {loss}"),
            &[],
        );
        let log = node.muster(&["logs", &job.id]).err;
        let warning = "loss/2 = 9.5 at step 1 does not stop the job";
        assert_eq!(log.matches(warning).count(), warnings, "{log}");
        assert_eq!(log.matches("does not stop").count(), warnings, "{log}");
    }
}
