//! `muster doctor --run`.

use std::process::Command;

use fake_nvml::{Fake, World};
use service::view::{CheckView, DoctorView, SubmitReply};

use crate::environments::Index;
use crate::gpus::wait_offered;
use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, cluster_of, run};

/// The driver API as far as the GPU test uses it, on host memory. `cuInit` returns `$INIT`.
const FAKE_CUDA: &str = include_str!("../fixtures/fake-cuda.c");

/// The results of the test jobs, by node.
fn test_jobs(node: &Node) -> Vec<(String, CheckView)> {
    let output = node.muster(&["--json", "doctor", "--run"]);
    let view: DoctorView =
        serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{}", output.err));
    let checks = view.machines.into_iter().flat_map(|machine| {
        machine
            .checks
            .into_iter()
            .map(move |check| (machine.name.clone(), check))
    });
    checks
        .filter(|(_, check)| check.name.starts_with("test "))
        .collect()
}

#[test]
fn a_job_runs_on_each_node_and_across_two_but_not_on_a_drained_one() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let [a, _b, _c] = cluster_of(["a", "b", "c"].map(|name| index.told(lab.machine(name))));
    a.muster(&["node", "drain", "c"]).success();
    let checks = test_jobs(&a);
    let found: Vec<_> = checks
        .iter()
        .map(|(node, check)| format!("{node} {} {}", check.name, check.state))
        .collect();
    assert_eq!(
        found,
        [
            "a test job ok",
            "a test environment missing",
            "a test on 2 nodes ok",
            "b test job ok",
            "b test environment missing",
            "c test job weak"
        ],
        "{checks:#?}"
    );
}

#[test]
fn nodes_with_one_name_each_run_their_own_jobs() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let machines = ["a", "b", "c"].map(|name| {
        let mut node = index.told(lab.machine(name));
        node.name = "ubuntu".to_owned();
        node
    });
    let [a, _b, _c] = cluster_of(machines);
    let view: DoctorView =
        serde_json::from_str(&a.muster(&["--json", "doctor", "--run"]).out).unwrap();
    let ran_on = |id: &str| a.wait_end(id).attempts[0].nodes[0].id.clone();
    let jobs: Vec<_> = a
        .list()
        .into_iter()
        .filter(|job| job.name == "doctor-job")
        .collect();
    let used: Vec<_> = jobs.iter().map(|job| ran_on(&job.id)).collect();
    assert_eq!(view.machines.len(), 3);
    for machine in &view.machines {
        let is_passed = |check: &&CheckView| check.name == "test job" && check.state == "ok";
        assert_eq!(
            machine.checks.iter().filter(is_passed).count(),
            1,
            "{machine:?}"
        );
        assert!(used.contains(&machine.id), "{used:?}");
        let again: SubmitReply = a.ask(&["rerun", &jobs[0].id, "--on", &machine.id]);
        assert_eq!(ran_on(&again.id), machine.id);
    }
}

#[test]
fn a_gpu_that_nvml_lists_but_cuda_cannot_use_is_reported_with_a_remedy() {
    let lab = Lab::new();
    let mut world = World::named("4xa10g").unwrap();
    world.gpus.truncate(1);
    let index = Index::new(&lab);
    let node = index.told(lab.machine("a"));
    let driver = lab.path().join("driver");
    std::fs::create_dir(&driver).unwrap();
    let fake = Fake::new(&driver, &world).unwrap();
    let file = node.data().join("muster.toml");
    let settings = std::fs::read_to_string(&file).unwrap();
    let library = fake.library();
    std::fs::write(
        file,
        format!("{settings}nvml_path = \"{}\"\n", library.display()),
    )
    .unwrap();
    node.up(&["--new"]);
    wait_offered(&node, 1);
    let checks = test_jobs(&node);
    let (_, gpu) = checks
        .iter()
        .find(|(_, check)| check.name == "test on 1 GPU")
        .unwrap_or_else(|| panic!("{checks:#?}"));
    assert!(
        gpu.state == "missing"
            && gpu.found.to_lowercase().contains("cuda")
            && !gpu.advice.is_empty(),
        "{gpu:?}"
    );
}

#[test]
fn the_gpu_test_passes_on_a_working_driver_and_explains_its_errors() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("cuda.c"), FAKE_CUDA).unwrap();
    let mut compile = Command::new("cc");
    run(
        compile
            .args(["-shared", "-fPIC", "-o", "libcuda.so.1", "cuda.c"])
            .current_dir(&directory),
        "cc",
    )
    .success();
    let probe = |init: &str, gpus: &str| {
        let mut python = Command::new("python3");
        python.args(["crates/surfaces/cli/src/commands/doctor/gpu.py", gpus]);
        run(
            python
                .env("LD_LIBRARY_PATH", directory.path())
                .env("CUDA_VISIBLE_DEVICES", "0,1")
                .env("INIT", init),
            "gpu.py",
        )
    };
    assert_eq!(probe("0", "2").success(), "CUDA works\n");
    assert!(probe("0", "3").failure(1).contains("sees 2 of 3"));
    assert!(probe("999", "2").failure(1).contains("nvidia-modprobe"));
}

/// Packs a uv program as a wheel in an index directory.
const UV_WHEEL: &str = r"
import os, sys, zipfile
directory, program = sys.argv[1:]
os.makedirs(directory)
with zipfile.ZipFile(directory + '/uv-1-py3-none-any.whl', 'w') as wheel:
    wheel.write(program, 'uv-1.data/scripts/uv')
    wheel.writestr('uv-1.dist-info/METADATA', 'Metadata-Version: 2.1\nName: uv\nVersion: 1\n')
    wheel.writestr('uv-1.dist-info/WHEEL', 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n')
    wheel.writestr('uv-1.dist-info/RECORD', '')
";

/// A node as on Debian with python3-venv: its Python has no pip module, and uv is not installed.
fn node_without_pip(lab: &Lab, index: &Index) -> Node {
    let python = lab.path().join("python");
    let mut venv = Command::new("/usr/bin/python3");
    venv.args(["-m", "venv", "--without-pip"]).arg(&python);
    run(&mut venv, "venv").success();
    // The node uses an environment's base interpreter, so this one is made its own base.
    let site = std::fs::read_dir(python.join("lib")).unwrap().next();
    std::fs::write(
        site.unwrap().unwrap().path().join("site-packages/base.pth"),
        "import sys; sys._base_executable = sys._base_executable if 'venv' in sys.orig_argv else sys.executable\n",
    )
    .unwrap();
    let mut node = index.told(lab.machine("a"));
    let path = format!("{}/bin:/usr/bin:/bin", python.display());
    node.variables.push(("PATH".to_owned(), path));
    node.up(&["--new"]);
    node
}

fn environment_check(node: &Node) -> CheckView {
    let mut checks = test_jobs(node).into_iter().map(|(_, check)| check);
    checks
        .find(|check| check.name == "test environment")
        .unwrap()
}

#[test]
fn a_node_without_pip_installs_uv_and_builds_a_locked_project() {
    let Ok(uv) = std::env::var("E2E_UV") else {
        say_skipped("E2E_UV does not name a directory with uv");
        return;
    };
    let lab = Lab::new();
    let index = Index::with_slow_uv(&lab);
    let mut pack = Command::new("python3");
    pack.args(["-c", UV_WHEEL])
        .arg(lab.path().join("index/simple/uv"));
    run(pack.arg(format!("{uv}/uv")), "python3").success();
    let node = node_without_pip(&lab, &index);
    // Also for a job without an environment.
    let version = node.muster(&["run", "-f", "--no-source", "--", "uv", "--version"]);
    assert!(version.success().starts_with("uv "));
    let check = environment_check(&node);
    assert!(
        check.state == "missing" && check.found.contains("six"),
        "{check:?}"
    );
    index.offer("six", "1.0");
    let check = environment_check(&node);
    assert_eq!(check.state, "ok", "{check:?}");

    std::fs::remove_dir_all(lab.path().join("index/simple/six")).unwrap();
    let cached = node.muster(&["doctor", "--run"]).success();
    assert!(cached.contains("it does not have six"), "{cached}");

    std::fs::write(lab.path().join("index/overloaded"), "").unwrap();
    let overloaded = node.muster(&["doctor", "--run"]).success();
    assert!(
        overloaded.contains("it answered with an error"),
        "{overloaded}"
    );

    drop(index);
    let offline = node.muster(&["doctor", "--run"]).success();
    assert!(offline.contains("package index"), "{offline}");
    assert!(offline.contains("did not respond"), "{offline}");
}

#[test]
fn an_index_without_uv_is_reported_with_a_remedy() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let check = environment_check(&node_without_pip(&lab, &index));
    assert_eq!(check.state, "missing");
    assert!(check.found.contains("cannot install uv"), "{check:?}");
    assert!(check.advice.contains("PIP_INDEX_URL"), "{check:?}");
}
