//! Five nodes under jobs, tracking clients and kills: nothing acknowledged is lost, and nothing leaks.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use serde_json::json;
use service::view::{ClientVariables, SeriesView, SubmitReply};

use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, PATIENCE, entries, read_lossy, run, wait_moment, wait_until};
use crate::tracking::Client;

/// Each has one kill. `SOAK_ROUNDS` changes it.
const ROUNDS: usize = 18;
const ROUND: Duration = Duration::from_secs(20);
const JOBS_PER_ROUND: u32 = 16;
/// Growth of resident memory over the last third of the run, for the history that it added and for the allocator.
const MEMORY_SLACK_KIB: u64 = 24 << 10;
/// Connections come and go.
const DESCRIPTOR_SLACK: u64 = 16;
/// The log's store grows in steps.
const DISK_SLACK_KIB: u64 = 16 << 10;

#[derive(Clone, Copy, Debug)]
struct Usage {
    memory_kib: u64,
    descriptors: u64,
    disk_kib: u64,
}

fn usage(node: &Node) -> Usage {
    let process = Path::new("/proc").join(node.process_id().to_string());
    let first_number = |text: &str| text.split_whitespace().next().unwrap().parse().unwrap();
    Usage {
        memory_kib: first_number(
            read_lossy(&process.join("status"))
                .split_once("RssAnon:")
                .unwrap()
                .1,
        ),
        descriptors: entries(&process.join("fd")).len() as u64,
        disk_kib: first_number(&run(Command::new("du").arg("-sk").arg(node.data()), "du").out),
    }
}

fn tracking_client(lab: &Lab, node: &Node, environment: &Path) -> Child {
    let mut python = node.with_environment(Command::new(environment.join("bin/python")));
    python
        .arg("tests/tracking/soak_client.py")
        .arg(lab.path().join("stop"));
    python
        .envs(node.ask::<ClientVariables>(&["env"]).variables)
        .env("MLFLOW_SUPPRESS_PRINTING_URL_TO_STDOUT", "true");
    python
        .stdout(File::create(lab.path().join(format!("{}.runs", node.name))).unwrap())
        .spawn()
        .unwrap()
}

/// Submits a job that prints and keeps its number. None if the submission was not acknowledged.
fn submit(node: &Node, number: usize) -> Option<String> {
    let script =
        format!("echo job {number}; echo metric: loss=1; echo {number} > out.txt; sleep 1");
    let flags = [
        "--json",
        "run",
        "--no-source",
        "--cpus",
        "0.1",
        "--memory",
        "64MiB",
        "--retries-node-lost",
        "20",
    ];
    let output = node.muster(&[&flags[..], &["--", "sh", "-c", &script]].concat());
    (output.code == 0).then(|| serde_json::from_str::<SubmitReply>(&output.out).unwrap().id)
}

/// Compares the lowest values of three periods. The first is the warm-up, and disk use may grow only linearly, with the history.
fn assert_levels_off(name: &str, samples: &[Usage]) {
    let third = samples.len() / 3;
    let low = |end: usize, of: fn(&Usage) -> u64| {
        samples[end * third - third / 2..end * third]
            .iter()
            .map(of)
            .min()
            .unwrap()
    };
    let thirds = |of| [low(1, of), low(2, of), low(3, of)];
    let (memory, descriptors, disk) = (
        thirds(|one| one.memory_kib),
        thirds(|one| one.descriptors),
        thirds(|one| one.disk_kib),
    );
    println!("{name}: memory {memory:?} KiB, descriptors {descriptors:?}, disk {disk:?} KiB");
    assert!(
        memory[2] <= memory[1] + MEMORY_SLACK_KIB,
        "{name}: {samples:?}"
    );
    assert!(
        descriptors[2] <= descriptors[0] + DESCRIPTOR_SLACK,
        "{name}: {samples:?}"
    );
    assert!(
        disk[2].saturating_sub(disk[1]) <= disk[1].saturating_sub(disk[0]) + DISK_SLACK_KIB,
        "{name}: {samples:?}"
    );
}

fn assert_nothing_lost(lab: &Lab, nodes: &[Node], jobs: &BTreeMap<usize, String>) {
    for (number, id) in jobs {
        let node = &nodes[number % nodes.len()];
        let detail = node.wait_end(id);
        assert_eq!(detail.summary.state, "finished", "{detail:?}");
        let file = node.get(&format!(
            "/api/v1/experiments/{id}/outputs/file?path=out.txt"
        ));
        assert_eq!(file, (200, format!("{number}\n")));
        assert!(node.logs(id).contains(&format!("job {number}\n")));
    }
    let runs = ["a.runs", "e.runs"]
        .map(|file| read_lossy(&lab.path().join(file)))
        .concat();
    for (id, node) in std::iter::zip(runs.lines(), nodes.iter().cycle()) {
        let read = |below: &str| node.get(&format!("/api/v1/experiments/{id}{below}")).1;
        assert!(read("").contains(r#""state":"finished""#), "{}", read(""));
        assert_eq!(read("/outputs/file?path=artifacts/id.txt"), id);
        let series: SeriesView = serde_json::from_str(&read("/metrics/series?name=loss")).unwrap();
        assert_eq!(
            series.points.iter().map(|point| point.count).sum::<u64>(),
            200,
            "{id}"
        );
    }
    println!(
        "{} jobs and {} tracked runs were acknowledged",
        jobs.len(),
        runs.lines().count()
    );
    assert!(!jobs.is_empty() && !runs.is_empty());
}

#[test]
#[ignore = "takes eight minutes: .ci/run soak"]
fn five_nodes_under_load_and_kills_lose_nothing_and_leak_nothing() {
    let Some(environment) = std::env::var_os("E2E_CLIENTS") else {
        return say_skipped("E2E_CLIENTS names no virtual environment with mlflow");
    };
    let rounds = std::env::var("SOAK_ROUNDS").map_or(ROUNDS, |text| text.parse().unwrap());
    let lab = Lab::alone();
    let mut nodes = Vec::from(lab.three());
    for name in ["d", "e"] {
        let node = lab.machine(name);
        node.up(&["--join", &nodes[0].first_token()]);
        nodes.push(node);
    }
    // A voter and a worker that serve the clients live throughout, so that a leak would add up there.
    let (measured, killed) = ([&nodes[0], &nodes[4]], &nodes[1..4]);
    let clients = measured.map(|node| tracking_client(&lab, node, environment.as_ref()));
    let (mut jobs, mut samples) = (BTreeMap::new(), [Vec::new(), Vec::new()]);
    for (round, victim) in killed.iter().cycle().take(rounds).enumerate() {
        let began = Instant::now();
        for step in 0..JOBS_PER_ROUND {
            match step {
                4 if round % 2 == 0 => victim.kill(),
                4 => victim.kill_machine(),
                10 => victim.up(&[]),
                _ => {}
            }
            let number = round * 100 + step as usize;
            jobs.extend(submit(measured[number % 2], number).map(|id| (number, id)));
            wait_moment(began + ROUND * (step + 1) / JOBS_PER_ROUND);
        }
        std::iter::zip(&mut samples, measured)
            .for_each(|(samples, node)| samples.push(usage(node)));
    }
    fs::write(lab.path().join("stop"), "").unwrap();
    for mut client in clients {
        assert!(client.wait().unwrap().success());
    }

    std::iter::zip(measured, &samples)
        .for_each(|(node, samples)| assert_levels_off(&node.name, samples));
    assert_nothing_lost(&lab, &nodes, &jobs);
    wait_until(PATIENCE, "no attempt has left its directory behind", || {
        let attempts = nodes
            .iter()
            .flat_map(|node| entries(&node.data().join("attempts")));
        attempts
            .filter(|path| !path.file_name().unwrap().to_string_lossy().starts_with('.'))
            .count()
            .eq(&0)
            .then_some(())
    });
}

/// The hot state keeps 8,192 ended experiments and the outcomes of 16,384 requests.
const HOT_EXPERIMENTS: usize = 8_192;

#[test]
#[ignore = "takes half an hour: .ci/run soak"]
fn memory_levels_off_once_the_hot_state_is_full() {
    const THREADS: usize = 8;
    const PER_SAMPLE: usize = HOT_EXPERIMENTS / 4;
    let lab = Lab::alone();
    let nodes = lab.three();
    // Most experiments end in the queue, which is a hundred times faster than running them.
    let work = |node: &Node| {
        let client = Client::of(node);
        let post = |path: &str, body: &str| {
            let (status, answer) =
                node.door("POST", path, &[("Content-Type", "application/json")], body);
            assert!(status < 300, "{answer}");
            answer
        };
        for number in 0..PER_SAMPLE / THREADS {
            let runs = number % 128 == 0;
            let cpus = if runs { 100 } else { 64_000 };
            let request =
                json!({"command": ["echo", "metric: loss=1"], "resources": {"cpu_milli": cpus}});
            let answer = post("/api/v1/experiments", &request.to_string());
            let id = serde_json::from_str::<SubmitReply>(&answer).unwrap().id;
            if runs {
                node.wait_end(&id);
            } else {
                post(&format!("/api/v1/experiments/{id}/stop"), "{}");
            }
            if number % 16 == 0 {
                let run = client.start("tracked");
                client.log(&run, 0, 0.5);
                client.finish(&run);
            }
        }
    };
    let mut samples = [Vec::new(), Vec::new(), Vec::new()];
    // Each third has three times the hot state. The caches of the log and the search index fill later than it does.
    for _ in 0..36 {
        std::thread::scope(|scope| {
            for node in nodes.iter().cycle().take(THREADS) {
                scope.spawn(|| work(node));
            }
        });
        std::iter::zip(&mut samples, &nodes).for_each(|(samples, node)| samples.push(usage(node)));
    }
    for (node, samples) in std::iter::zip(&nodes, &samples) {
        println!(
            "{}: {:?} MiB",
            node.name,
            Vec::from_iter(samples.iter().map(|one| one.memory_kib >> 10))
        );
    }
    std::iter::zip(&nodes, &samples)
        .for_each(|(node, samples)| assert_levels_off(&node.name, samples));
}
