//! `muster run --after`.

use service::view::{GroupReply, SubmitReply};

use super::ran;
use crate::harness::Lab;

#[test]
fn an_experiment_waits_for_another_and_reads_its_outputs() {
    let lab = Lab::new();
    let node = lab.one();
    let go = lab.path().join("go");
    let script = format!(
        "until [ -e {} ]; do sleep 0.05; done; echo weights > model.pt",
        go.display()
    );
    let train = node.submit(&["--", "sh", "-c", &script]);
    let read = "cat trained/model.pt $MUSTER_AFTER_DIR/model.pt";
    let evaluate = node.submit(&[
        "--after",
        &format!("{train}:trained"),
        "--",
        "sh",
        "-c",
        read,
    ]);
    node.wait_state(&train, &["running"]);
    assert!(
        node.muster(&["why", &evaluate])
            .success()
            .contains(&format!("when {train} has succeeded"))
    );
    std::fs::write(&go, "").unwrap();
    node.wait_end(&evaluate);
    assert_eq!(node.logs(&evaluate), "weights\nweights\n");

    let clone: SubmitReply = node.ask(&["clone", &evaluate]);
    node.wait_end(&clone.id);
    assert_eq!(node.logs(&clone.id), "weights\nweights\n");

    let in_place = ran(&node, &["--after", &format!("{train}:.")], "cat model.pt");
    assert_eq!(node.logs(&in_place), "weights\n");

    let sweep: GroupReply = node.ask(&[
        "run",
        "--no-source",
        "--sweep",
        "n=1,2",
        "--",
        "sh",
        "-c",
        "echo {n} > n",
    ]);
    let sum = ran(
        &node,
        &["--after", &format!("{}:runs", sweep.id)],
        "cat runs/*/n | sort",
    );
    assert_eq!(node.logs(&sum), "1\n2\n");
}

#[test]
fn a_failure_stops_everything_that_waits_for_it() {
    let lab = Lab::new();
    let node = lab.one();
    let first = node.submit(&["--", "sleep", "600"]);
    let second = node.submit(&["--after", &first, "--", "true"]);
    let third = node.submit(&["--after", &second, "--", "true"]);
    node.muster(&["stop", &first]).success();
    assert!(node.wait_end(&third).attempts.is_empty());
    assert!(
        node.muster(&["why", &second])
            .success()
            .contains(&format!("the failure of {first}"))
    );
    let late = node.muster(&["run", "--no-source", "--after", &first, "--", "true"]);
    assert!(late.err.contains("did not succeed"), "{}", late.err);
}

#[test]
fn a_job_saves_its_model_beside_that_of_its_prerequisite() {
    let lab = Lab::new();
    let node = lab.one();
    let first = ran(&node, &[], "mkdir -p out/pre; echo 1 >out/pre/m.pt");
    // Root could write to a read-only directory.
    let script = "find -L out -maxdepth 0 -perm -200; mkdir out/fine; echo 2 >out/fine/m.pt";
    let second = ran(&node, &["--after", &format!("{first}:.")], script);
    assert_eq!(node.logs(&second), "out\n");
    let listed = node.muster(&["get", &second, "--list"]).success();
    assert!(
        listed.contains("out/fine/m.pt") && !listed.contains("not kept"),
        "{listed}"
    );
}
