//! GPUs as real machines have them: with a desktop, beside a display card, or before their fabric is ready.

use std::fs;
use std::process::Command;

use fake_nvml::{Fake, Process, World};
use service::view::{NodesView, WhyView};

use crate::gpus::{GIB, machine_with, wait_offered};
use crate::harness::{Lab, Node, PATIENCE, wait_until};

/// Runs a job to its end, and returns the numbers of its GPUs in order.
fn gpus_given(node: &Node, options: &[&str]) -> Vec<u32> {
    let command = ["--", "sh", "-c", "echo $CUDA_VISIBLE_DEVICES"];
    let id = node.submit(&[options, &command].concat());
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    let mut numbers: Vec<_> = node
        .logs(&id)
        .trim()
        .split(',')
        .map(|number| number.parse().unwrap())
        .collect();
    numbers.sort_unstable();
    numbers
}

/// Waits until `nodes`, `why` and `doctor` all give this explanation.
fn wait_explained(node: &Node, id: &str, explanation: &str) -> WhyView {
    for command in [&["nodes"][..], &["why", id], &["doctor"]] {
        wait_until(
            PATIENCE,
            &format!("{command:?} says {explanation:?}"),
            || {
                node.muster(&[&["--json"], command].concat())
                    .out
                    .contains(explanation)
                    .then_some(())
            },
        );
        println!("{}", node.muster(command).out);
    }
    node.ask(&["why", id])
}

#[test]
fn a_node_started_with_cuda_visible_devices_names_the_setting_that_limits_it() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    node.wrapper = vec!["env".to_owned(), "CUDA_VISIBLE_DEVICES=1".to_owned()];
    node.up(&["--new"]);
    wait_until(PATIENCE, "`nodes` warns", || {
        let nodes = node.muster(&["--json", "nodes"]).success();
        nodes.contains("use `exclude_gpus`").then_some(())
    });
}

#[test]
fn a_desktop_reduces_the_memory_of_its_gpu_but_does_not_occupy_it() {
    let lab = Lab::new();
    let (node, _fake) = machine_with(&lab, &World::named("desktop").unwrap(), &[]);
    wait_offered(&node, 1);
    assert_eq!(gpus_given(&node, &["--gpus", "1"]), [0]);
    assert_eq!(gpus_given(&node, &["--vram", "8GiB"]), [0]);
    // 10,240 MiB, less 180 for the driver and 1,300 for the desktop, rounded up to 1,536.
    let gpu = node
        .ask::<NodesView>(&["nodes"])
        .nodes
        .remove(0)
        .gpus
        .remove(0);
    assert_eq!(
        (
            gpu.vram_total_bytes >> 20,
            gpu.vram_used_bytes,
            gpu.withheld
        ),
        (8_524, 0, false)
    );
    let too_large = node.submit(&["--vram", "9GiB", "--", "true"]);
    assert_eq!(
        wait_explained(&node, &too_large, "a desktop keeps 1.5 GiB").state,
        "queued"
    );
}

#[test]
fn outside_training_or_a_game_occupies_a_desktop_gpu_and_every_screen_says_so() {
    let lab = Lab::new();
    let desktop = World::named("desktop").unwrap();
    let (node, fake) = machine_with(&lab, &desktop, &[]);
    for (draws, gib) in [(false, 2), (true, 6)] {
        let mut world = desktop.clone();
        world.gpus[0].vram_used_bytes += gib * GIB;
        world.gpus[0].processes.push(Process {
            pid: 4_000_009,
            vram_bytes: Some(gib * GIB),
            draws,
            ..Process::default()
        });
        fake.set(&world).unwrap();
        wait_until(PATIENCE, "the GPU is withheld", || {
            let view: NodesView = node.ask(&["nodes"]);
            view.nodes[0].gpus.first()?.withheld.then_some(())
        });
        let id = node.submit(&["--gpus", "1", "--", "true"]);
        assert_eq!(
            wait_explained(&node, &id, "stop them (`muster top` lists those").state,
            "queued"
        );
        fake.set(&desktop).unwrap();
        assert_eq!(node.wait_end(&id).summary.state, "finished");
    }
}

#[test]
fn a_display_card_is_never_given_to_a_job() {
    let lab = Lab::new();
    let (node, _fake) = machine_with(&lab, &World::named("dgx-station").unwrap(), &[]);
    wait_offered(&node, 4);
    assert_ne!(gpus_given(&node, &["--gpus", "1"]), [3]);
    assert_eq!(gpus_given(&node, &["--gpus", "4"]), [0, 1, 2, 4]);
    assert_eq!(
        gpus_given(&node, &["--gpus", "4", "--env", "CUDA_VISIBLE_DEVICES=3"]),
        [4]
    );
    let five = node.submit(&["--gpus", "5", "--", "true"]);
    let why = wait_explained(
        &node,
        &five,
        "GPU 3 (NVIDIA DGX Display): excluded as a display card",
    );
    assert!(!why.possible_ever, "{why:?}");
    assert!(node.muster(&["top"]).success().contains("withheld"));
    let four = node.submit(&["--gpus", "4", "--", "sleep", "1000"]);
    node.wait_state(&four, &["running"]);
    let placed = node.muster(&["--json", "why", &four]).success();
    assert!(placed.contains("and 0 gpus free"), "{placed}");
}

#[test]
fn a_job_with_its_own_device_order_gets_its_gpus_by_uuid() {
    let lab = Lab::new();
    let world = World::named("desktop").unwrap();
    let (node, _fake) = machine_with(&lab, &world, &[]);
    let id = node.submit(&[
        "--gpus",
        "1",
        "--env",
        "CUDA_DEVICE_ORDER=FASTEST_FIRST",
        "--",
        "printenv",
        "CUDA_VISIBLE_DEVICES",
    ]);
    node.wait_end(&id);
    assert_eq!(node.logs(&id).trim(), world.gpus[0].uuid);
}

#[test]
fn gpus_that_the_driver_does_not_list_in_pci_order_are_named_by_uuid() {
    let lab = Lab::new();
    let mut world = World::named("dgx-station").unwrap();
    world.gpus.swap(0, 3);
    let (node, _fake) = machine_with(&lab, &world, &[]);
    let id = node.submit(&["--gpus", "1", "--", "printenv", "CUDA_VISIBLE_DEVICES"]);
    node.wait_end(&id);
    assert!(node.logs(&id).starts_with("GPU-"), "{}", node.logs(&id));
}

#[test]
fn a_small_card_is_the_last_choice_unless_the_job_says_that_it_suffices() {
    let lab = Lab::new();
    let mut world = World::named("dgx-station").unwrap();
    (world.gpus[3].name, world.gpus[3].vram_total_bytes) = ("RTX A2000".to_owned(), 12 * GIB);
    let (node, _fake) = machine_with(&lab, &world, &[]);
    wait_offered(&node, 5);
    assert_ne!(gpus_given(&node, &["--gpus", "1"]), [3]);
    assert_eq!(gpus_given(&node, &["--gpus", "1", "--vram", "4GiB"]), [3]);
}

#[test]
fn beside_mig_instances_jobs_and_the_doctor_take_the_whole_card() {
    let lab = Lab::new();
    let world = World::named("mig").unwrap();
    let (node, _fake) = machine_with(&lab, &world, &[]);
    wait_offered(&node, 4);
    let id = node.submit(&["--gpus", "1", "--", "printenv", "CUDA_VISIBLE_DEVICES"]);
    node.wait_end(&id);
    assert_eq!(node.logs(&id).trim(), world.gpus[1].uuid);
    let doctor = node.muster(&["--json", "doctor", "--run"]).out;
    assert!(
        doctor.contains("test on 1 GPU") && !doctor.contains("did not finish"),
        "{doctor}"
    );
}

#[test]
fn why_points_at_a_driver_that_is_not_loaded() {
    let lab = Lab::new();
    let (node, _fake) = machine_with(&lab, &World::named("driver-not-loaded").unwrap(), &[]);
    let id = node.submit(&["--gpus", "1", "--", "true"]);
    let why = wait_explained(&node, &id, "modprobe nvidia");
    assert!(why.summary.contains("notes on its GPUs"), "{why:?}");
}

#[test]
fn a_job_gets_one_model_unless_the_node_has_too_few_and_never_an_excluded_gpu() {
    let lab = Lab::new();
    let mut world = World::named("dgx-station").unwrap();
    (world.gpus[3].name, world.gpus[3].vram_total_bytes) = ("NVIDIA L4".to_owned(), 24 * GIB);
    let (node, _fake) = machine_with(&lab, &world, &[]);
    wait_offered(&node, 5);
    assert_eq!(gpus_given(&node, &["--gpus", "4"]), [0, 1, 2, 4]);
    assert_eq!(gpus_given(&node, &["--gpus", "5"]), [0, 1, 2, 3, 4]);

    let holder = node.submit(&["--gpus", "1", "--gpu-model", "A100", "--", "sleep", "1000"]);
    node.wait_state(&holder, &["running"]);
    let four = node.submit(&["--gpus", "4", "--", "true"]);
    let why: WhyView = node.ask(&["why", &four]);
    assert!(why.nodes[0].reasons[0].contains("of one model"), "{why:?}");
    node.muster(&["stop", &holder]).success();
    assert_eq!(node.wait_end(&four).summary.state, "finished");

    assert!(node.terminate().success());
    let file = node.data().join("muster.toml");
    let settings = fs::read_to_string(&file).unwrap() + "exclude_gpus = [0, \"NVIDIA L4\"]\n";
    fs::write(file, settings).unwrap();
    node.up(&[]);
    wait_offered(&node, 3);
    assert_eq!(gpus_given(&node, &["--gpus", "3"]), [1, 2, 4]);
}

#[test]
fn gpus_are_withheld_until_their_fabric_is_ready() {
    let lab = Lab::new();
    let mut world = World::named("fabric-not-ready").unwrap();
    // One has completed its registration, with an error.
    (world.gpus[7].fabric_state, world.gpus[7].fabric_status) = (Some(3), 999);
    let (node, fake) = machine_with(&lab, &world, &[]);
    let id = node.submit(&["--gpus", "8", "--", "true"]);
    let explanation =
        "GPUs 0, 1, 2, 3, 4, 5, 6, 7 (NVIDIA H100 80GB HBM3): the NVSwitch fabric is not ready";
    let why = wait_explained(&node, &id, explanation);
    assert!(why.state == "queued" && why.possible_ever, "{why:?}");
    node.submit(&["--gpus", "1", "--fail-if-impossible", "--", "true"]);
    for gpu in &mut world.gpus {
        (gpu.fabric_state, gpu.fabric_status) = (Some(3), 0);
    }
    fake.set(&world).unwrap();
    let ended = node.wait_end(&id);
    assert_eq!(
        (ended.summary.state.as_str(), ended.attempts.len()),
        ("finished", 1)
    );
}

#[test]
fn a100s_are_withheld_while_cuda_fails_with_802_and_a_job_that_meets_it_is_retried() {
    let lab = Lab::new();
    let (driver, down) = (lab.path().join("driver"), lab.path().join("fabric-down"));
    fs::create_dir(&driver).unwrap();
    let source = format!(
        "#include <unistd.h>\nint cuInit(int flags) {{ return access({down:?}, F_OK) ? 0 : 802; }}\n"
    );
    fs::write(driver.join("cuda.c"), source).unwrap();
    let compiled = Command::new("cc")
        .args(["-shared", "-fPIC", "-o", "libcuda.so.1", "cuda.c"])
        .current_dir(&driver)
        .status();
    assert!(compiled.unwrap().success());
    fs::write(&down, "").unwrap();
    let fake = Fake::new(&driver, &World::named("dgx-station").unwrap()).unwrap();
    let mut node = lab.machine("a");
    for (name, path) in [
        ("LD_LIBRARY_PATH", driver.as_path()),
        ("MUSTER_RESOURCES__NVML_PATH", fake.library()),
    ] {
        node.variables
            .push((name.to_owned(), path.display().to_string()));
    }
    node.up(&["--new"]);

    let script = "[ $MUSTER_ATTEMPT = 2 ] && exit; until [ -e $0 ]; do sleep 0.1; done
        echo 'RuntimeError: Unexpected error from cudaGetDeviceCount(). Error 802: system not yet initialized' >&2; exit 1";
    let id = node.submit(&[
        "--gpus",
        "1",
        "--",
        "sh",
        "-c",
        script,
        down.to_str().unwrap(),
    ]);
    assert_eq!(
        wait_explained(&node, &id, "systemctl status nvidia-fabricmanager").state,
        "queued"
    );
    fs::remove_file(&down).unwrap();
    node.wait_state(&id, &["running"]);

    fs::write(&down, "").unwrap();
    node.wait_state(&id, &["queued"]);
    wait_explained(
        &node,
        &id,
        "the NVSwitch fabric is not ready, so CUDA would fail",
    );
    fs::remove_file(&down).unwrap();
    let ended = node.wait_end(&id);
    assert_eq!(ended.attempts[0].cause.as_ref().unwrap().kind, "gpu-failed");
    assert_eq!(
        (ended.summary.state.as_str(), ended.attempts.len()),
        ("finished", 2)
    );
}

#[test]
fn a_submission_that_names_a_gpu_beyond_its_own_is_warned() {
    let lab = Lab::new();
    let node = lab.one();
    for (gpus, visible, is_warned) in [
        ("0", "0", true),
        ("1", "3", true),
        ("2", "1", false),
        ("0", "", false),
    ] {
        let variable = format!("CUDA_VISIBLE_DEVICES={visible}");
        let said = node.muster(&[
            "run",
            "--no-source",
            "--gpus",
            gpus,
            "--env",
            &variable,
            "--",
            "true",
        ]);
        assert_eq!(
            said.err.contains("not reserved for this job"),
            is_warned,
            "{said:?}"
        );
    }
}
