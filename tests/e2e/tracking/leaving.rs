//! Points that a client sends to another node than that of the job, or to one that leaves.

use super::{Client, steps};
use crate::harness::{Lab, PATIENCE, leader_and_others, wait_until};
use crate::members::wait_role;

#[test]
fn a_node_replicates_its_points_when_it_stops_and_before_it_is_removed() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [removed, stopped]) = leader_and_others(&nodes);
    let logged = |node| {
        let client = Client::of(node);
        let run = client.start("open");
        client.log(&run, 1, 0.5);
        run
    };
    let first = logged(removed);
    leader.muster(&["node", "remove", &removed.name]).success();
    removed.wait_gone();
    let second = logged(stopped);
    assert!(stopped.terminate().success());
    for run in [first, second] {
        assert_eq!(steps(leader, &run, "loss"), [1]);
        assert_eq!(leader.muster(&["metrics", &run]).err, "");
    }
}

#[test]
fn points_on_a_dead_node_are_given_up_only_on_request_and_the_run_says_so() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [dead, _]) = leader_and_others(&nodes);
    let client = Client::of(dead);
    let run = client.start("open");
    client.log(&run, 1, 0.5);
    dead.kill();

    let listed = leader.muster(&["ls", "--columns", "metrics.loss"]);
    assert!(
        listed.err.contains("may be missing or outdated"),
        "{listed:?}"
    );
    let refused = leader.muster(&["node", "remove", &dead.name]);
    assert!(
        refused.code != 0 && refused.err.contains(&run),
        "{refused:?}"
    );
    let forced = leader
        .muster(&["node", "remove", &dead.name, "--now"])
        .success();
    assert!(forced.contains(&format!("{run} may be lost")), "{forced}");
    let shown = leader.muster(&["metrics", &run]);
    assert!(shown.err.contains("left the cluster"), "{shown:?}");
    let listed = leader.muster(&["ls", "--columns", "metrics.loss"]);
    assert!(
        listed
            .err
            .contains(&format!("points of {run} may be missing")),
        "{listed:?}"
    );
    let compared = leader.muster(&["compare", &run, &run]).success();
    assert!(compared.contains("left the cluster"), "{compared}");
}

#[test]
fn a_stop_rule_sees_a_client_on_another_node_and_the_sweep_marks_a_later_edit() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [other, _]) = leader_and_others(&nodes);
    let options = format!("machine={}", leader.name);
    let options = [
        "--constraint",
        &options,
        "--stop-when",
        "loss > 2",
        "--sweep",
        "s=600",
    ];
    leader
        .muster(
            &[
                &["run", "--no-source", "--name", "study"],
                &options[..],
                &["--", "sleep", "{s}"],
            ]
            .concat(),
        )
        .success();
    let job = leader.wait_state("study.1", &["running"]).summary.id;

    let client = Client::of(other);
    client.log(&job, 1, 9.0);
    assert_eq!(leader.wait_end(&job).cause.unwrap().kind, "rule-met");
    assert!(
        !leader
            .muster(&["show", "study"])
            .success()
            .contains("edited")
    );
    client.log(&job, 2, 0.1);
    assert!(
        leader
            .muster(&["show", "study"])
            .success()
            .contains("(edited)")
    );
}

#[test]
fn a_clients_search_is_refused_rather_than_incomplete_while_records_are_fetched() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [frozen, _]) = leader_and_others(&nodes);
    // A short record would be in the Raft log itself.
    let jobs =
        [(); 2].map(|()| leader.submit_to(&frozen.name, "seq 20000; echo metric: loss=1 step=1"));
    for job in &jobs {
        leader.wait_end(job);
    }
    let new = lab.machine("d");
    new.up(&["--join", &nodes[0].first_token()]);
    leader.muster(&["node", "promote", "d"]).success();
    wait_role(leader, "d", "voter");
    let client = Client::of(&new);
    frozen.pause();

    let search = r#"{"experiment_ids": ["0"], "filter": "metrics.loss > 0"}"#;
    let found = wait_until(PATIENCE, "it answers", || {
        let (status, body) = client.send("POST", "/api/2.0/mlflow/runs/search", search);
        (status != 503).then_some(body)
    });
    assert!(jobs.iter().all(|job| found.contains(job)), "{found}");
    frozen.resume();
}
