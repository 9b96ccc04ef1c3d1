//! Everyday commands: names, `get`, and `muster` inside a job.

use service::view::GroupView;

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn muster_inside_a_job_submits_as_its_owner_but_gets_no_token() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(
            "outer.sh",
            "./m run -f --no-source --name inner -- echo nested && ! ./m env && ! ./m secret ls",
        )],
    );
    let binary = std::path::Path::new(env!("CARGO_BIN_EXE_muster"));
    // A socket of the machine must not answer in place of the job's node.
    let wrapper = format!(
        "#!/bin/sh\nXDG_RUNTIME_DIR=$PWD exec {} \"$@\"",
        binary.display()
    );
    std::fs::write(root.join("m"), wrapper).unwrap();
    std::fs::set_permissions(
        root.join("m"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    let job = ran(&node, &root, "sh outer.sh", &[]);
    let (outer, inner) = (node.show(&job.id).summary, node.show("inner").summary);
    assert_eq!(
        (outer.state.as_str(), &inner.user),
        ("finished", &outer.user),
        "{}",
        job.log
    );
    assert!(job.log.contains("nested"), "{}", job.log);
}

#[test]
fn a_name_means_the_newest_sweep_or_experiment_and_beats_the_start_of_an_id() {
    let lab = Lab::new();
    let node = lab.one();
    let older = node.submit(&["--name", "train", "--", "sleep", "600"]);
    for name in ["train", &older[..3]] {
        node.muster(&[
            "run",
            "--no-source",
            "--name",
            name,
            "--sweep",
            "s=600",
            "--",
            "sleep",
            "{s}",
        ])
        .success();
        let member = node.show(&format!("{name}.1")).summary.id;
        // It has the member's name, and is no part of the sweep.
        let copy = node.muster(&["clone", &member]).success();
        node.muster(&["stop", copy.trim()]).success();
        let shown = node.muster(&["show", name]).success();
        assert!(
            shown.contains(&member) && !shown.contains(&older),
            "{shown}"
        );
        node.muster(&["stop", name]).success();
        assert_eq!(node.wait_end(&member).summary.state, "stopped");
    }
    let state = node.show(&older).summary.state;
    assert!(!state.starts_with("stop"), "{state}");
    let newer = node.submit(&["--name", "train", "--", "true"]);
    assert_eq!(node.show("train").summary.id, newer);
}

#[test]
fn an_included_directory_is_a_directory_and_no_link() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo found $(find data ../scans -type f -name '*.csv' | sort) $(cat data/raw/../name ../scans/../scans/c.csv)";
    let files = [
        (".gitignore", "data/raw\n"),
        ("train.sh", script),
        ("data/name", "parent "),
        ("data/raw/deep/b.csv", "2"),
        ("../scans/c.csv", "3"),
    ];
    let root = checkout(&lab, &files);
    for included in ["data/raw", "data"] {
        let line = format!("--include {included} --include ../scans sh train.sh");
        let job = ran(&node, &root, &line, &[]);
        let expected = "found ../scans/c.csv data/raw/deep/b.csv parent 3";
        assert!(job.log.contains(expected), "{}", job.log);
        assert_eq!(
            node.show(&job.id).attempts[0]
                .outputs
                .iter()
                .map(|kept| kept.files)
                .sum::<u64>(),
            0
        );
    }
}

#[test]
fn a_job_has_pwd_and_variables_of_a_launcher_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os\nprint('same', os.environ['PWD'] == os.getcwd())\nos.getenv('RANK'), os.getenv('SLURM_ARRAY_TASK_ID')";
    let root = checkout(&lab, &[("sub/train.py", script)]);
    let shell = [("RANK", "2"), ("SLURM_ARRAY_TASK_ID", "3")];
    for (start, line) in [("sub", "python3 train.py"), ("", "python3 sub/train.py")] {
        let job = ran(&node, &root.join(start), line, &shell);
        assert!(job.log.contains("same True"), "{}", job.log);
        let options = "`--env RANK --env SLURM_ARRAY_TASK_ID`";
        assert!(job.said.contains(options), "{}", job.said);
    }
}

#[test]
fn get_writes_the_longest_names_and_touches_no_other_file() {
    let lab = Lab::new();
    let node = lab.one();
    let long = "n".repeat(255);
    let root = checkout(
        &lab,
        &[("train.sh", &format!("echo 1 > {long}; echo 2 > a"))],
    );
    let job = ran(&node, &root, "sh train.sh", &[]);
    std::fs::write(root.join("a.partial"), "mine").unwrap();
    let to = root.to_str().unwrap();
    node.muster(&["get", &job.id, "--to", to]).success();
    for (name, text) in [(&*long, "1\n"), ("a", "2\n"), ("a.partial", "mine")] {
        assert_eq!(std::fs::read_to_string(root.join(name)).unwrap(), text);
    }
}

#[test]
fn the_shells_thread_count_holds_unless_an_option_sets_the_cores() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo $OMP_NUM_THREADS")]);
    for (line, threads) in [("sh t.sh", "3"), ("--cpus 1 sh t.sh", "1")] {
        let job = ran(&node, &root, line, &[("OMP_NUM_THREADS", "3")]);
        assert_eq!(job.log.trim(), threads);
    }
}

#[test]
fn an_estimate_never_exceeds_the_node_on_which_the_job_ran() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    for (name, value) in [("CPUS", "1"), ("MEMORY", "200MiB")] {
        node.variables
            .push((format!("MUSTER_RESOURCES__{name}"), value.to_owned()));
    }
    node.up(&["--new"]);
    let root = checkout(
        &lab,
        &[(
            "t.sh",
            "timeout 3 sh -c 'while :; do :; done'; echo $OMP_NUM_THREADS",
        )],
    );
    ran(&node, &root, "--memory 100MiB sh t.sh", &[]);
    let second = ran(&node, &root, "--fail-if-impossible sh t.sh", &[]);
    assert_eq!(second.log.trim(), "1");
}

#[test]
fn a_name_wins_over_the_prefix_of_a_sweeps_id_and_a_sweep_is_called_one() {
    let lab = Lab::new();
    let node = lab.one();
    let sweep = [
        "run",
        "--no-source",
        "--name",
        "hp",
        "--sweep",
        "x=1,2",
        "true",
    ];
    node.muster(&sweep).success();
    let prefix = &node.ask::<GroupView>(&["show", "hp"]).summary.id[..3];
    let namesake = node.submit(&["--name", prefix, "--", "true"]);
    for command in ["wait", "show"] {
        assert!(
            node.muster(&[command, prefix])
                .success()
                .contains(&namesake)
        );
    }
    let refusal = node.muster(&["logs", "hp"]).err;
    assert!(refusal.contains("is a sweep"), "{refusal}");
}

#[test]
fn a_field_that_no_experiment_has_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let id = node.submit(&["--", "echo", "metric: loss=0.5 step=1"]);
    node.wait_end(&id);
    for (options, name) in [
        ("--sort metrics.los --columns name", "metrics.los"),
        ("--sort metrics.loss,-params.rate", "params.rate"),
        ("--where metrics.los<1", "metrics.los"),
        ("--where metrics.loss>1", ""),
        ("--sort metrics.loss.min --columns name", ""),
    ] {
        let line = format!("ls --all {options}");
        let said = node.muster(&Vec::from_iter(line.split(' '))).err;
        let is_warned = said.contains(&format!("no experiment has {name}"));
        assert_eq!(is_warned, !name.is_empty(), "{options}: {said}");
    }
}

#[test]
fn the_state_and_the_details_of_an_experiment_are_of_one_moment() {
    let lab = Lab::new();
    let node = lab.one();
    for _ in 0..10 {
        let id = node.submit(&["--project", "study", "--", "sleep", "0.2"]);
        let path = format!("/api/v1/experiments/{id}");
        let watch = || {
            let started = std::time::Instant::now();
            // Without a pause, so that some read spans the job's end.
            while started.elapsed() < crate::harness::PATIENCE {
                let detail: service::view::ExperimentDetail = node.poll(&path, &["show", &id]);
                if detail.summary.state == "finished" {
                    return assert!(detail.cause.is_some(), "{detail:?}");
                }
            }
            panic!("{id} has not finished");
        };
        std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(watch))));
    }
}

#[test]
fn muster_inside_a_job_looks_for_no_input_of_its_own() {
    let lab = Lab::new();
    let node = lab.one();
    let script = format!(
        "XDG_RUNTIME_DIR=$PWD {} run -- python3 t.py 2>&1",
        env!("CARGO_BIN_EXE_muster")
    );
    let files = [
        ("outer.sh", &*script),
        ("t.py", "import os"),
        (".env", "A=1"),
        (".gitignore", ".env"),
    ];
    let job = ran(&node, &checkout(&lab, &files), "sh outer.sh", &[]);
    let shown = node.muster(&["show", &job.id]).success();
    assert!(!shown.contains("looked for"), "{shown}");
    assert!(!job.log.contains("warning"), "{}", job.log);
}

#[test]
fn a_job_that_ended_in_the_queue_is_not_said_to_wait() {
    let lab = Lab::new();
    let node = lab.one();
    let id = node.muster(&["run", "--no-source", "--constraint", "a=1", "true"]);
    let id = id.out.trim();
    node.muster(&["stop", id]).success();
    for command in ["get", "metrics", "usage"] {
        let said = node.muster(&[command, id]).err;
        assert!(said.contains("ended before it started"), "{said}");
    }
}
