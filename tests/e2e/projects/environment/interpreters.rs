//! Nodes that lack the Python of the active environment.

use std::process::Command;

use super::{SHOW, checkout, environment, ran};
use crate::environments::Index;
use crate::harness::{Lab, Node, run};

/// A node that has no Python on its `PATH`, which is `bin`, or in its home, and cannot download one.
fn node_without_python(lab: &Lab, index: &Index) -> Node {
    let programs = lab.path().join("bin");
    std::fs::create_dir(&programs).unwrap();
    for program in std::fs::read_dir("/usr/bin").unwrap().flatten() {
        let name = program.file_name();
        if !name.to_string_lossy().starts_with("py") {
            std::os::unix::fs::symlink(program.path(), programs.join(name)).unwrap();
        }
    }
    let uv = std::env::var("E2E_UV").map_or_else(|_| String::new(), |uv| uv + ":");
    let inside = |name| lab.path().join(name).display().to_string();
    let mut node = index.told(lab.machine("a"));
    node.variables.extend([
        ("PATH".to_owned(), uv + &inside("bin")),
        ("HOME".to_owned(), inside("home")),
        ("PYENV_ROOT".to_owned(), inside("pyenv")),
        ("UV_PYTHON_DOWNLOADS".to_owned(), "never".to_owned()),
    ]);
    node.up(&[]);
    node
}

#[test]
fn a_python_of_pyenv_or_conda_is_used_if_none_can_be_downloaded() {
    for prefix in ["pyenv/versions/3", "envs/study"] {
        let lab = Lab::new();
        let index = Index::new(&lab);
        let path = environment(&index, &lab.path().join("venv"));
        let python = lab.path().join("venv/bin/python").canonicalize().unwrap();
        let [programs, conda] = [&format!("{prefix}/bin"), "home/.conda"].map(|name| {
            std::fs::create_dir_all(lab.path().join(name)).unwrap();
            lab.path().join(name)
        });
        std::os::unix::fs::symlink(python, programs.join("python3")).unwrap();
        let list = format!("{0}/envs/gone\n{0}/envs/study\n", lab.path().display());
        std::fs::write(conda.join("environments.txt"), list).unwrap();
        let node = node_without_python(&lab, &index);
        let root = checkout(&lab, &[("show.py", SHOW)]);

        let line = "--retries-node-lost 0 python show.py";
        let log = ran(&node, &root, line, &[("PATH", &path)]).log;

        assert!(log.contains("got 1.0 1.0"), "{prefix}: {log}");
    }
}

#[test]
fn a_python_that_was_missing_is_used_with_all_packages_once_it_is_installed() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let path = environment(&index, &lab.path().join("venv"));
    let node = node_without_python(&lab, &index);
    let root = checkout(&lab, &[("show.py", "import tiny")]);
    let line = "--retries-node-lost 0 python show.py";

    let first = ran(&node, &root, line, &[("PATH", &path)]);
    let page = node.muster(&["why", &first.id]).success();
    assert!(page.contains("no Python that matches"), "{page}");

    let python = lab.path().join("venv/bin/python").canonicalize().unwrap();
    std::os::unix::fs::symlink(python, lab.path().join("bin/python3")).unwrap();
    let second = ran(&node, &root, line, &[("PATH", &path)]);
    let packages = node.muster(&["show", &second.id, "--packages"]).success();
    assert!(packages.contains("extra"), "{packages}");
}

#[test]
fn python_runs_on_a_node_that_only_has_python3() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[
            ("train.py", "print('trained')"),
            ("job.sh", "python train.py"),
        ],
    );
    let programs = lab.path().join("programs");
    std::fs::create_dir(&programs).unwrap();
    let mut ask = Command::new("python3");
    let python = run(
        ask.args(["-c", "import sys; print(sys.executable)"]),
        "python3",
    )
    .success();
    std::os::unix::fs::symlink(python.trim(), programs.join("python3")).unwrap();
    for command in ["python train.py", "/bin/sh job.sh"] {
        let line = format!("--env PATH={} {command}", programs.display());
        let job = ran(&node, &root, &line, &[]);
        assert!(job.log.contains("trained"), "{}{}", job.said, job.log);
    }
}
