//! `muster doctor --run`.

use std::process::Command;

use fake_nvml::World;
use service::view::{CheckView, DoctorView};

use crate::gpus::{machine_with, wait_offered};
use crate::harness::{Lab, Node, run};

/// The driver API as far as the GPU test uses it, on host memory. `cuInit` returns `$INIT`.
const FAKE_CUDA: &str = r#"
#include <stdlib.h>
#include <string.h>
int cuInit(unsigned flags) { return atoi(getenv("INIT")); }
int cuDeviceGetCount(int *count) { *count = 2; return 0; }
int cuDeviceGet(int *device, int number) { *device = number; return number < 2 ? 0 : 101; }
int cuCtxCreate_v2(void **context, unsigned flags, int device) { *context = malloc(1); return 0; }
int cuCtxDestroy_v2(void *context) { free(context); return 0; }
int cuMemAlloc_v2(void **memory, size_t bytes) { *memory = malloc(bytes); return 0; }
int cuMemsetD32_v2(unsigned *memory, unsigned word, size_t count) { while (count--) memory[count] = word; return 0; }
int cuMemcpyDtoH_v2(void *to, void *from, size_t bytes) { memcpy(to, from, bytes); return 0; }
"#;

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
    let [a, _b, _c] = lab.three();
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
            "a test on 2 nodes ok",
            "b test job ok",
            "c test job weak"
        ],
        "{checks:#?}"
    );
}

#[test]
fn a_gpu_that_nvml_lists_but_cuda_cannot_use_is_reported_with_a_remedy() {
    let lab = Lab::new();
    let mut world = World::named("4xa10g").unwrap();
    world.gpus.truncate(1);
    let (node, _fake) = machine_with(&lab, &world, &[]);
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
                .env("INIT", init),
            "gpu.py",
        )
    };
    assert_eq!(probe("0", "2").success(), "CUDA works\n");
    assert!(probe("0", "3").failure(1).contains("sees 2 of 3"));
    assert!(probe("999", "2").failure(1).contains("nvidia-modprobe"));
}
