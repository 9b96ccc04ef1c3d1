//! Runs once more, and whether they came to the same.

use std::fs;

use service::view::SignedVerification;

use crate::harness::{Lab, Node};

/// Prints a loss that depends on a file beside the data directories, so that a test can change the world.
const TRAINS: &str = "for step in 0 1 2; do echo \"metric: loss=0.$step$OFFSET step=$step\"; \
    echo \"metric: seconds=$(date +%N | sed 's/^0*//') step=$step\"; done; mkdir -p out; \
    printf weights > out/model.pt; date +%s%N > out/log.txt; ";

fn report(lab: &Lab, original: &str, repeat: &str, kind: &str) -> std::path::PathBuf {
    lab.path()
        .join(format!("reports/verification-{original}-{repeat}.{kind}"))
}

fn read(lab: &Lab, original: &str, repeat: &str) -> SignedVerification {
    let text = fs::read(report(lab, original, repeat, "json")).unwrap();
    serde_json::from_slice(&text).unwrap()
}

/// Verifies and gives the exit code, what was printed, and the id of the repetition.
fn verify(lab: &Lab, node: &Node, id: &str, options: &[&str]) -> (i32, String, String) {
    let to = lab.path().join("reports");
    let arguments = [&["verify", id, "--report", to.to_str().unwrap()], options].concat();
    let output = node.muster(&arguments);
    println!("{}\n{}", output.out, output.err);
    let again = output.err.lines().find_map(|line| {
        let (_, rest) = line.split_once("is run again as ")?;
        Some(rest.split(';').next()?.to_owned())
    });
    (output.code, output.out, again.unwrap_or_default())
}

#[test]
fn a_repetition_is_judged_point_by_point_and_the_report_is_signed() {
    let lab = Lab::new();
    let nodes = lab.three();
    let options = [
        "--output", "out", "--env", "OFFSET=5", "--", "sh", "-c", TRAINS,
    ];
    let id = nodes[0].submit(&options);
    nodes[0].wait_end(&id);

    // The clock differs: it is named, and what is not judged decides nothing.
    let (code, text, again) = verify(&lab, &nodes[1], &id, &["--on", "c"]);
    assert_eq!(code, 3, "{text}");
    assert!(
        text.starts_with(
            "different: out/log.txt is different; left out, and not shown to be the same: seconds"
        ),
        "{text}"
    );
    let seen = read(&lab, &id, &again).verification;
    assert_eq!(seen.repeat.nodes, ["c"]);
    let loss = seen
        .metrics
        .iter()
        .find(|metric| metric.name == "loss")
        .unwrap();
    assert_eq!(
        (loss.verdict.as_str(), loss.original_points),
        ("identical", 3)
    );
    let model = seen
        .outputs
        .iter()
        .find(|output| output.path == "out/model.pt")
        .unwrap();
    assert_eq!(model.verdict, "identical");
    assert_eq!(model.original, blake3_of("weights"));

    let ignoring = [
        "--against",
        &again,
        "--ignore",
        "seconds",
        "--ignore",
        "out/log*",
    ];
    let (code, text, _) = verify(&lab, &nodes[2], &id, &ignoring);
    assert_eq!(code, 0, "{text}");
    assert!(
        text.starts_with("identical: all 2 metrics and outputs are the same"),
        "{text}"
    );
    let signed = read(&lab, &id, &again);
    assert_eq!(signed.signature.name, "c");

    // Anybody can check both files; a changed byte is found.
    for kind in ["json", "html"] {
        let file = report(&lab, &id, &again, kind);
        let path = file.to_str().unwrap();
        let said = nodes[0].muster(&["verify", "--check", path]).success();
        assert!(said.contains("the report is as it was signed"), "{said}");
        assert!(said.contains(&signed.signature.node), "{said}");
        let good = fs::read_to_string(&file).unwrap();
        let forged = good.replacen("identical", "different", 1);
        assert_ne!(forged, good);
        fs::write(&file, forged).unwrap();
        let said = nodes[0].muster(&["verify", "--check", path]).failure(1);
        println!("{said}");
        assert!(said.contains("changed"), "{said}");
        fs::write(&file, good).unwrap();
    }
}

fn blake3_of(text: &str) -> String {
    types::BlobHash::of(text.as_bytes()).to_string()
}

#[test]
fn near_numbers_other_ends_and_what_cannot_be_compared_are_told_apart() {
    let lab = Lab::new();
    let node = lab.one();
    let submit = |script: &str| {
        let id = node.submit(&["--", "sh", "-c", script]);
        node.wait_end(&id);
        id
    };
    let exact = submit("echo 'metric: loss=0.5 step=1'");
    let near = submit("echo 'metric: loss=0.5000001 step=1'");
    let against = |first: &str, second: &str, more: &[&str]| {
        verify(&lab, &node, first, &[&["--against", second], more].concat())
    };
    let (code, text, _) = against(&exact, &near, &[]);
    assert_eq!(code, 3, "{text}");
    let (code, text, _) = against(&exact, &near, &["--tolerance", "1e-6"]);
    assert_eq!(code, 0, "{text}");
    assert!(text.starts_with("within-tolerance: 1 of 1"), "{text}");
    assert!(text.contains("at step 1"), "{text}");
    let kept = fs::read_dir(lab.path().join("reports")).unwrap();
    assert_eq!(kept.count(), 4, "the report with the other verdict is gone");
    let (code, _, _) = against(&exact, &near, &["--tolerance-of", "loss=1e-6"]);
    assert_eq!(code, 0);
    let reports = lab.path().to_str().unwrap();
    let warnings = |options: &str| {
        let command = ["verify", &exact, "--against", &near, "--report", reports];
        let options = Vec::from_iter(options.split(' '));
        node.muster(&[&command[..], &options].concat()).err
    };
    let said = warnings("--tolerance-of los=0 --ignore log/*");
    for option in ["--tolerance-of los", "--ignore log/*"] {
        assert!(
            said.contains(&format!("{option} matches nothing")),
            "{said}"
        );
    }
    let said = warnings("--tolerance-of loss=0 --ignore lo*");
    assert!(!said.contains("warning"), "{said}");

    let failed = submit("echo 'metric: loss=0.5 step=1'; exit 3");
    let (code, text, _) = against(&exact, &failed, &[]);
    assert_eq!(code, 3);
    assert!(text.contains("it ended otherwise"), "{text}");
    let silent = submit("echo nothing");
    let (code, text, again) = verify(&lab, &node, &silent, &[]);
    assert_eq!(code, 4);
    assert!(text.starts_with("nothing-to-compare"), "{text}");
    assert_eq!(node.show(&again).origin.unwrap().experiment, silent);

    let runs = node.submit(&["--", "sleep", "600"]);
    node.wait_state(&runs, &["running"]);
    let said = node.muster(&["verify", &runs]).failure(1);
    println!("{said}");
    assert!(said.contains("is running"), "{said}");
    node.muster(&["stop", &runs]).success();
    node.wait_end(&runs);
    for (arguments, expected) in [
        (vec!["verify", &runs], "is stopped"),
        (
            vec!["verify", &exact, "--against", &runs],
            "did not end by itself",
        ),
        (
            vec!["verify", &exact, "--against", &exact],
            "compared with itself",
        ),
        (
            vec!["verify", &exact, "--report", "Cargo.toml/reports"],
            "cannot write into Cargo.toml/reports",
        ),
        (
            vec!["verify", "--check", "Cargo.toml"],
            "not a report of `muster verify`",
        ),
    ] {
        let said = node.muster(&arguments).failure(1);
        println!("{said}");
        assert!(said.contains(expected), "{expected:?} is not in {said}");
    }
    let said = node.muster(&["verify", &exact, "--tolerance", "-1"]);
    assert_ne!(said.code, 0, "{said:?}");
}
