//! An active conda environment, beside an `environment.yml`.

use std::fs;
use std::process::Command;

use crate::harness::skip::say_skipped;
use service::view::SubmitReply;

use super::{checkout, ran};
use crate::environments::CHANNEL;
use crate::harness::{Lab, run};

#[test]
fn an_unpinned_conda_file_gets_the_versions_of_the_active_environment() {
    if Command::new("micromamba")
        .arg("--version")
        .output()
        .is_err()
    {
        return say_skipped("no program micromamba here");
    }
    let lab = Lab::new();
    let root = checkout(
        &lab,
        &[
            (".gitignore", ".venv"),
            ("run.sh", "solver; : .venv/bin/python"),
        ],
    );
    let (channel, place) = (lab.path().join("channel"), root.join(".venv"));
    let mut offer = Command::new("python3");
    offer.args(["-c", CHANNEL]).arg(&channel);
    run(offer.args(["1.0-a", "2.0-a"]), "a channel").success();
    let mut venv = Command::new("python3");
    run(
        venv.args(["-m", "venv", "--without-pip"]).arg(&place),
        "venv",
    )
    .success();
    let node = lab.one();

    for (installed, wanted, expected, has_fallen_back) in [
        ("1.0", "solver", "1.0", false),
        ("1.0", "solver>=2", "2.0", false),
        ("1.5", "solver", "2.0", true),
    ] {
        let records = place.join("conda-meta");
        fs::create_dir_all(&records).unwrap();
        let record = records.join(format!("solver-{installed}-a.json"));
        fs::write(&record, "{}").unwrap();
        let file = format!(
            "channels:\n  - file://{}\n  - nodefaults\ndependencies:\n  - {wanted}\n",
            channel.display()
        );
        fs::write(root.join("environment.yml"), file).unwrap();
        let job = ran(&node, &root, "sh run.sh", &[]);
        let again = node.ask::<SubmitReply>(&["rerun", &job.id]).id;
        node.wait_end(&again);
        for id in [&job.id, &again] {
            let log = node.muster(&["logs", id]);
            assert_eq!(
                log.out,
                format!("solver {expected} a\n"),
                "{}{log:?}",
                job.said
            );
            assert_eq!(
                log.err.contains("versions that may differ"),
                has_fallen_back
            );
        }
        fs::remove_file(record).unwrap();
    }
}
