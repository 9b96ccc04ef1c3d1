//! Metrics from prints and log files.

use super::{points, ran, write};
use crate::harness::{Lab, PATIENCE, wait_until};

/// Writes `TensorBoard` records under a name that differs in every run, then waits for the file in its argument.
const LOGGER: &str = concat!(
    include_str!("../tracking/event_file.py"),
    r"
import os, sys, time
for directory, value in [('train', 0.5), ('validation', 0.75)]:
    os.makedirs(f'logs/{directory}')
    with open(f'logs/{directory}/events.out.tfevents.{time.time_ns()}', 'wb') as file:
        started = b'\x09' + struct.pack('<d', time.time())
        file.write(with_checksum(struct.pack('<Q', len(started))) + with_checksum(started))
        for step in (1, 2):
            file.write(scalar(step, b'loss', value / step))
while not os.path.exists(sys.argv[1]): time.sleep(0.05)
"
);

#[test]
fn event_files_are_read_live_and_verified_by_their_scalars() {
    let lab = Lab::new();
    let node = lab.one();
    let (code, go) = (lab.path().join("code"), lab.path().join("go"));
    write(
        &code,
        &[
            ("train.py", LOGGER),
            ("old/metrics.csv", "step,stale\n1,1\n"),
        ],
    );
    let command = [
        "--env-mode",
        "none",
        "--output",
        "logs",
        "--",
        "python3",
        "train.py",
        go.to_str().unwrap(),
    ];
    let id = node.submit_code(&code, &command);
    wait_until(PATIENCE, "both curves are shown while it runs", || {
        let shown = node.muster(&["metrics", &id]).out;
        (shown.contains("train/loss") && shown.contains("validation/loss")).then_some(())
    });
    std::fs::write(&go, "").unwrap();
    node.wait_end(&id);
    assert_eq!(
        points(&node, &id, "validation/loss"),
        [(1, 0.75), (2, 0.375)]
    );
    assert!(!node.muster(&["metrics", &id]).success().contains("stale"));
    assert!(
        node.muster(&["verify", &id, "--report", lab.path().to_str().unwrap()])
            .success()
            .contains("identical")
    );
}

#[test]
fn prints_and_csv_logs_are_metrics() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"
printf ' 10%%|#  |\r    \rmetric: a=1 phase=train step=1\n'
echo 'INFO:root:metric: a=2, step=2' >&2
echo "{'loss': '2.5', 'grad_norm': nan, 'note': 'x', 'epoch': 0.1}"
echo "{'lr': 0.1, 'epochs': 3}"
echo 'iter 40: ppl 2.31'
printf 'step,a,val\n1,9,\n5,,0.5\n' > metrics.csv
printf 'metric: =1+1 last=7'"#;
    let options = [
        "--metric-pattern",
        r"iter (?<step>\d+): ppl (?<ppl>\S+)",
        "--stop-when",
        "acc > 2",
    ];
    let id = ran(&node, &options, script);
    for (name, expected) in [
        ("a", &[(1, 1.0), (2, 2.0)][..]),
        ("loss", &[(0, 2.5)]),
        ("ppl", &[(40, 2.31)]),
        ("val", &[(5, 0.5)]),
        ("last", &[(0, 7.0)]),
    ] {
        assert_eq!(points(&node, &id, name), expected, "{name}");
    }
    assert!(!node.muster(&["metrics", &id]).success().contains("epochs"));
    assert!(
        node.muster(&["logs", &id])
            .err
            .contains("no metric \"acc\"")
    );
}

#[test]
fn a_tail_shows_the_last_state_of_a_progress_bar() {
    let lab = Lab::new();
    let node = lab.one();
    let id = ran(
        &node,
        &[],
        r"printf 'a\r\n\r1/3'; sleep 0.1; printf '\r2/3\r3/3\n\r1/2\r2/2'",
    );
    assert_eq!(
        node.muster(&["logs", &id, "--tail", "3"]).success(),
        "a\r\n3/3\n2/2"
    );
}

#[test]
fn logs_that_the_job_deletes_keep_their_last_points() {
    const SCRIPT: &str = concat!(
        include_str!("../tracking/event_file.py"),
        r"
import os, shutil, sys, time
os.mkdir('logs')
events, table = open('logs/events.out.tfevents.1', 'wb', 0), open('logs/history.csv', 'wb', 0)
events.write(scalar(1, b'loss', 0.5))
table.write(b'epoch,dice\n1,0.5\n')
while not os.path.exists(sys.argv[1]): time.sleep(0.05)
events.write(scalar(2, b'loss', 0.25))
table.write(b'2,0.25\n')
shutil.rmtree('logs')
"
    );
    let lab = Lab::new();
    let node = lab.one();
    let (code, go) = (lab.path().join("code"), lab.path().join("go"));
    write(&code, &[("train.py", SCRIPT)]);
    let id = node.submit_code(
        &code,
        &[
            "--env-mode",
            "none",
            "--",
            "python3",
            "train.py",
            go.to_str().unwrap(),
        ],
    );
    wait_until(PATIENCE, "both curves are shown", || {
        let shown = node.muster(&["metrics", &id]).out;
        (shown.contains("loss") && shown.contains("dice")).then_some(())
    });
    std::fs::write(go, "").unwrap();
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    for name in ["loss", "dice"] {
        assert_eq!(points(&node, &id, name), [(1, 0.5), (2, 0.25)], "{name}");
    }
}

#[test]
fn folds_that_start_in_another_order_are_named_in_the_log_and_verified_as_identical() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for f in $ORDER; do mkdir fold$f; printf 'epoch,dice\\n1,0.%s\\n' $f > fold$f/history.csv; sleep 0.1; done";
    let [one, other] = ["ORDER=1 2 3", "ORDER=3 1 2"]
        .map(|order| ran(&node, &["--project", "cv", "--env", order], script));
    let log = format!("{:?}", node.muster(&["logs", &other]));
    assert!(
        log.contains("the metric dice is that of ./fold3/history"),
        "{log}"
    );
    let report = lab.path().join("report");
    let verdict = node
        .muster(&[
            "verify",
            &one,
            "--against",
            &other,
            "--report",
            report.to_str().unwrap(),
        ])
        .success();
    assert!(verdict.contains("identical"), "{verdict}");

    let repeat = node.muster(&["rerun", &one]).success();
    assert_eq!(node.wait_end(repeat.trim()).summary.project, "cv");
}
