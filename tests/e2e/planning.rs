//! `muster simulate` and `muster what-if`.

use std::fs;
use std::time::{Duration, Instant};

use service::view::PlanView;

use crate::harness::{Lab, Node, PATIENCE, wait_moment, wait_until};

#[test]
fn a_trace_is_simulated_without_a_cluster_and_a_bad_row_is_named() {
    let lab = Lab::new();
    let offline = lab.machine("never-started");
    let (trace, report) = (lab.path().join("jobs.csv"), lab.path().join("plan.html"));
    let rows =
        "\u{feff}arrival_s;duration_s;num_gpu\r\n0;3600;1\r\n0;3600;1\r\n0;3600;1\r\n9;1;8\r\n";
    fs::write(&trace, rows).unwrap();
    let command = [
        "simulate",
        "--trace",
        trace.to_str().unwrap(),
        "--add",
        "2xg5.xlarge",
    ];
    let json: serde_json::Value = offline.ask(&command);
    assert_eq!(
        (&json["wait_mean_seconds"], &json["unfit_jobs"]),
        (&1200.0.into(), &1.into())
    );
    assert_eq!(json["cost_dollars"], 4.024);

    let shown = offline.muster(&[&command[..], &["--report", report.to_str().unwrap()]].concat());
    assert!(shown.err.contains("(line 5)"), "{}", shown.err);
    let shown = shown.success();
    assert!(
        shown.contains("misses the target")
            && shown.lines().all(|line| line.chars().count() <= 100),
        "{shown}"
    );
    assert!(fs::read_to_string(report).unwrap().contains("<svg"));

    fs::write(&trace, format!("{rows}5;#REF!;1\r\n")).unwrap();
    let said = offline.muster(&command).failure(1);
    assert!(
        said.contains("jobs.csv") && said.contains("line 6: duration_s"),
        "{said}"
    );
}

fn wait_idle(node: &Node, count: usize) {
    wait_until(PATIENCE * 2, "all jobs have finished", || {
        let all = node.list();
        (all.len() == count && all.iter().all(|one| one.state == "finished")).then_some(())
    });
}

/// The cores of each node, as the scheduler counts them.
fn cores(node: &Node) -> u64 {
    let workload: service::view::WorkloadView =
        serde_json::from_str(&node.get("/api/v1/workload").1).unwrap();
    workload.machines[0].cpu_milli / 1_000
}

#[test]
fn history_is_replayed_with_changes_by_the_command_and_by_the_node_and_can_be_exported() {
    let lab = Lab::new();
    let node = lab.one();
    assert!(
        node.muster(&["what-if"])
            .failure(1)
            .contains("no experiment ran")
    );
    let all = cores(&node).to_string();
    for _ in 0..3 {
        node.submit(&["--cpus", &all, "--", "sleep", "1"]);
    }
    wait_idle(&node, 3);
    let plan: PlanView = node.ask(&["what-if", "--add", "8x8xH100"]);
    let [today, changed] = &plan.options[..] else {
        panic!("{plan:?}")
    };
    assert_eq!((plan.actual.as_ref().unwrap().jobs, today.jobs), (3, 3));
    assert!(
        today.makespan_seconds >= 3.0 && changed.wait_max_seconds < 1e-9,
        "{plan:?}"
    );

    let (status, body) = node.post("/api/v1/what-if", r#"{"add": ["8x8xH100"]}"#);
    assert_eq!(status, 200, "{body}");
    let served: PlanView = serde_json::from_str(&body).unwrap();
    assert!((served.options[0].wait_mean_seconds - today.wait_mean_seconds).abs() < 1e-9);
    let (status, body) = node.post("/api/v1/what-if", r#"{"growth": 1e9}"#);
    assert!(status == 400 && body.contains("growth"), "{body}");

    let trace = lab.path().join("history.csv");
    let trace = trace.to_str().unwrap();
    node.muster(&["what-if", "--stale", "--export", trace])
        .success();
    let exported: PlanView = node.ask(&["simulate", "--trace", trace, "--add", "8x8xH100"]);
    assert!((exported.recommended.makespan_seconds - changed.makespan_seconds).abs() < 1e-9);
}

#[test]
#[ignore = "takes three minutes on an otherwise idle machine: .ci/run load"]
fn a_live_run_of_200_jobs_on_three_nodes_is_predicted_within_ten_percent() {
    let lab = Lab::alone();
    let nodes = lab.three();
    let node = &nodes[0];
    let cores = cores(node);
    let begun = Instant::now();
    let mut trace = "arrival_s,duration_s,num_gpu,cpu_milli,mem_mib\n".to_owned();
    for number in 0..200_u32 {
        // Bursts of 20, slightly above the cluster's capacity. A quarter of the jobs take a whole node, the others half of one.
        let arrival = Duration::from_millis(u64::from(number / 20 * 15_000 + number % 20 * 100));
        let seconds = f64::from(1_500 + number * 7_919 % 5_000) / 1e3;
        let cpu_milli = cores * if number % 4 == 0 { 1_000 } else { 500 };
        wait_moment(begun + arrival);
        let cpus = (cpu_milli as f64 / 1e3).to_string();
        node.submit(&[
            "--cpus",
            &cpus,
            "--memory",
            "64M",
            "--",
            "sleep",
            &seconds.to_string(),
        ]);
        trace += &format!("{},{seconds},0,{cpu_milli},64\n", arrival.as_secs_f64());
    }
    wait_idle(node, 200);
    let replayed: PlanView = node.ask(&["what-if"]);
    let actual = replayed.actual.unwrap();
    // The plan alone, without the measured run times.
    let scenario = format!(
        "workload.trace = 'planned.csv'\nmachines = [{{ count = 3, cpus = {cores}, memory = '8G' }}]"
    );
    fs::write(lab.path().join("planned.csv"), trace).unwrap();
    let path = lab.path().join("planned.toml");
    fs::write(&path, scenario).unwrap();
    let planned: PlanView = node.ask(&["simulate", path.to_str().unwrap()]);
    let (replayed, planned) = (replayed.recommended, planned.recommended);
    let waits = [
        actual.wait_mean_seconds,
        replayed.wait_mean_seconds,
        planned.wait_mean_seconds,
    ];
    let makespans = [
        actual.makespan_seconds,
        replayed.makespan_seconds,
        planned.makespan_seconds,
    ];
    println!("live, replayed and planned: mean wait {waits:?} s, makespan {makespans:?} s");
    for [live, replayed, _] in [waits, makespans] {
        assert!(
            (replayed / live - 1.0).abs() < 0.1,
            "{waits:?} {makespans:?}"
        );
    }
}

#[test]
fn a_fleet_that_only_absorbs_a_short_trace_gets_a_warning() {
    let lab = Lab::new();
    let (offline, trace) = (lab.machine("never-started"), lab.path().join("jobs.csv"));
    for (seconds, is_warned) in [(864_000, true), (3_600, false)] {
        fs::write(
            &trace,
            format!("arrival_s,duration_s,num_gpu\n0,{seconds},1\n86400,{seconds},1\n"),
        )
        .unwrap();
        let said = offline
            .muster(&[
                "simulate",
                "--trace",
                trace.to_str().unwrap(),
                "--add",
                "2xg5.xlarge",
            ])
            .err;
        assert_eq!(said.contains("waits would grow"), is_warned, "{said}");
    }
}

#[test]
fn a_simulation_says_if_no_job_can_use_spot_instances() {
    let lab = Lab::new();
    let (offline, trace) = (lab.machine("never-started"), lab.path().join("jobs.csv"));
    fs::write(&trace, "arrival_s,duration_s,num_gpu\n0,3600,1\n").unwrap();
    for spot in ["resumable", "always"] {
        let shown = offline
            .muster(&[
                "simulate",
                "--trace",
                trace.to_str().unwrap(),
                "--spot",
                spot,
            ])
            .success();
        assert_eq!(
            shown.contains("No recorded job has checkpoints"),
            spot == "resumable",
            "{shown}"
        );
    }
}
