//! An active conda environment, beside an `environment.yml`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::skip::say_skipped;
use service::view::SubmitReply;

use super::{checkout, ran};
use crate::environments::CHANNEL;
use crate::harness::{Lab, entries, run};

/// A checkout with an environment `.venv`, and a channel. `None` without micromamba.
fn project(lab: &Lab, files: &[(&str, &str)]) -> Option<(PathBuf, PathBuf)> {
    if Command::new("micromamba")
        .arg("--version")
        .output()
        .is_err()
    {
        say_skipped("no program micromamba here");
        return None;
    }
    let root = checkout(lab, &[&[(".gitignore", ".venv")], files].concat());
    let channel = lab.path().join("channel");
    let mut offer = Command::new("python3");
    offer.args(["-c", CHANNEL]).arg(&channel);
    run(offer.args(["1.0-a", "2.0-a"]), "a channel").success();
    let mut venv = Command::new("python3");
    venv.args(["-m", "venv", "--without-pip", ".venv"]);
    run(venv.current_dir(&root), "venv").success();
    fs::create_dir(root.join(".venv/conda-meta")).unwrap();
    Some((root, channel))
}

fn write_conda_file(root: &Path, channel: &Path, wanted: &str) {
    let file = format!(
        "channels:\n  - file://{}\n  - nodefaults\ndependencies:\n  - {wanted}\n",
        channel.display()
    );
    fs::write(root.join("environment.yml"), file).unwrap();
}

#[test]
fn a_package_is_pinned_under_the_name_that_conda_has_for_it() {
    let lab = Lab::new();
    let files = [
        ("run.sh", "solver; : .venv/bin/python t.py"),
        ("t.py", "import solve"),
    ];
    let Some((root, channel)) = project(&lab, &files) else {
        return;
    };
    let packages = entries(&root.join(".venv/lib"))[0].join("site-packages");
    let info = packages.join("Py_Solve-1.0.dist-info");
    fs::create_dir(&info).unwrap();
    fs::write(packages.join("solve.py"), "").unwrap();
    fs::write(info.join("METADATA"), "Name: Py_Solve\nVersion: 1.0\n").unwrap();
    fs::write(info.join("INSTALLER"), "conda").unwrap();
    fs::write(info.join("RECORD"), "solve.py,,\n").unwrap();
    write_conda_file(&root, &channel, "solver>=1");
    let node = lab.one();

    let said = ran(&node, &root, "sh run.sh", &[]).said;
    assert!(
        said.contains("py-solve 1.0, which environment.yml does not pin"),
        "{said}"
    );

    let record = serde_json::json!({"files": [info.join("METADATA")]}).to_string();
    fs::write(root.join(".venv/conda-meta/solver-1.0-a.json"), record).unwrap();
    let job = ran(&node, &root, "sh run.sh", &[]);
    assert_eq!(node.logs(&job.id), "solver 1.0 a\n", "{}", job.said);
    assert!(!job.said.contains("does not pin"), "{}", job.said);
}

#[test]
fn an_unpinned_conda_file_gets_the_versions_of_the_active_environment() {
    let lab = Lab::new();
    let Some((root, channel)) = project(&lab, &[("run.sh", "solver; : .venv/bin/python")]) else {
        return;
    };
    let node = lab.one();

    for (installed, wanted, expected, has_fallen_back) in [
        ("1.0", "solver", "1.0", false),
        ("1.0", "solver>=2", "2.0", false),
        ("1.5", "solver", "2.0", true),
    ] {
        let record = root.join(format!(".venv/conda-meta/solver-{installed}-a.json"));
        fs::write(&record, "{}").unwrap();
        write_conda_file(&root, &channel, wanted);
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
