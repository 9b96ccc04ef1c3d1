//! Experiments that go on on another machine from what they have saved.

use service::view::{ExperimentDetail, SeriesView, SubmitReply};

use crate::harness::{Lab, Node, PATIENCE, leader_and_others, wait_until};

/// Counts steps from where it was; what `save` does is for each test to say.
const BEGIN: &str = "n=0; [ -f ckpt/step ] && n=$(cat ckpt/step); \
    echo \"begins at $n from ${MUSTER_RESTORED_FROM:-nothing}\"; \
    save() { echo $n > ckpt/step.new; mv ckpt/step.new ckpt/step; echo \"saved at $n\"; }; ";
/// Saves every two seconds.
const OFTEN: &str = "while :; do n=$((n+1)); echo \"metric: loss=$n step=$n\"; \
    [ $((n % 20)) = 0 ] && save; sleep 0.1; done";

fn submit(node: &Node, options: &[&str], script: &str) -> String {
    let script = format!("{BEGIN}{script}");
    let whole = [
        &["--checkpoint", "ckpt"],
        options,
        &["--", "sh", "-c", &script],
    ]
    .concat();
    node.submit(&whole)
}

fn wait_detail(
    node: &Node,
    id: &str,
    what: &str,
    is_so: impl Fn(&ExperimentDetail) -> bool,
) -> ExperimentDetail {
    wait_until(PATIENCE, what, || {
        let output = node.muster(&["--json", "show", id]);
        let detail: ExperimentDetail = serde_json::from_str(&output.out).ok()?; // an election may be under way
        is_so(&detail).then_some(detail)
    })
}

/// The number after each `begins at`, one for each attempt.
fn begun(logs: &str) -> Vec<u64> {
    let lines = logs
        .lines()
        .filter_map(|line| line.split_once("begins at "));
    let numbers = lines.map(|(_, rest)| rest.split_whitespace().next().unwrap().parse().unwrap());
    numbers.collect()
}

#[test]
fn a_lost_machine_costs_only_what_was_done_since_the_last_checkpoint() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [first, second]) = leader_and_others(&nodes);
    let to_first = ["--prefer-node", &first.name];
    let id = submit(leader, &to_first, OFTEN);
    let detail = wait_detail(leader, &id, "a checkpoint is kept", |detail| {
        !detail.checkpoints.is_empty()
    });
    assert_eq!(detail.attempts[0].nodes[0].name, first.name);
    let page = leader.muster(&["show", &id]).success();
    println!("{page}");
    assert!(
        page.contains("in ckpt; the newest is a checkpoint of attempt 1"),
        "{page}"
    );

    first.burn_down(leader);
    let detail = wait_detail(second, &id, "it goes on", |detail| {
        detail.summary.state == "running" && detail.attempts.len() == 2
    });
    let restored = detail.attempts[1].restored.clone().unwrap();
    assert_eq!(restored.attempt, 1);
    let logs = wait_until(PATIENCE, "it says where it begins", || {
        let logs = second.logs(&id);
        (begun(&logs).len() == 2).then_some(logs)
    });
    let begun = begun(&logs);
    assert!(
        begun[0] == 0 && begun[1] >= 20 && begun[1].is_multiple_of(20),
        "{begun:?}"
    );
    assert!(
        logs.contains(&format!("begins at {} from 1", begun[1])),
        "{logs}"
    );
    let page = second.muster(&["show", &id]).success();
    assert!(
        page.contains("resumes from  a checkpoint of attempt 1"),
        "{page}"
    );
    second.muster(&["stop", &id]).success();
    second.wait_end(&id);
    let list = second.muster(&["get", &id, "--list"]).success();
    assert!(list.contains("attempt 1: its latest changes"), "{list}");
}

#[test]
fn a_move_asks_for_a_checkpoint_by_signal_and_waits_for_no_more_than_that() {
    let lab = Lab::new();
    let nodes = lab.three();
    // It saves when it is asked, and otherwise never; the shell's children have no handler for the signal.
    let script =
        "trap save USR1; while :; do n=$((n+1)); echo \"metric: loss=$n step=$n\"; sleep 0.1; done";
    let options = [
        "--prefer-node",
        "b",
        "--checkpoint-on",
        "USR1",
        "--grace",
        "300s",
    ];
    let id = submit(&nodes[0], &options, script);
    wait_until(PATIENCE, "it has begun", || {
        nodes[0].logs(&id).contains("begins at 0").then_some(())
    });
    let said = nodes[0].muster(&["migrate", &id, "--to", "c"]).success();
    println!("{said}");
    assert!(said.contains("is moved to c by"), "{said}");
    let detail = wait_detail(&nodes[0], &id, "it runs elsewhere", |detail| {
        detail.summary.state == "running" && detail.attempts.len() == 2
    });
    println!("{}", nodes[0].muster(&["show", &id]).success());
    assert_eq!(detail.attempts[1].nodes[0].name, "c");
    assert_eq!(detail.attempts[0].cause.as_ref().unwrap().kind, "moved");
    let logs = wait_until(PATIENCE, "it goes on", || {
        let logs = nodes[1].logs(&id);
        (begun(&logs).len() == 2).then_some(logs)
    });
    let begun = begun(&logs);
    assert!(logs.contains(&format!("saved at {}", begun[1])), "{logs}");
    let evidence = detail.attempts[0]
        .cause
        .as_ref()
        .unwrap()
        .evidence
        .join("\n");
    println!("{evidence}");
    assert!(
        evidence.contains("asked for a checkpoint (SIGUSR1 to "),
        "{evidence}"
    );
    assert!(evidence.contains("its checkpoint is kept"), "{evidence}");
    // What an administrator wants is the same: the machine is emptied, the work goes on.
    nodes[0].muster(&["node", "drain", "c", "--now"]).success();
    let detail = wait_detail(&nodes[0], &id, "it is moved again", |detail| {
        detail.summary.state == "running" && detail.attempts.len() == 3
    });
    assert_ne!(detail.attempts[2].nodes[0].name, "c");
    assert_eq!(detail.attempts[2].restored.as_ref().unwrap().attempt, 2);
    // One series over all attempts, no step of it twice and none missing.
    let series = wait_until(PATIENCE, "it counts on", || {
        let series: SeriesView = nodes[1].ask(&["metrics", &id, "loss", "--points", "2000"]);
        let last = series.points.last()?.last_step;
        (last > i64::try_from(begun[1]).unwrap() + 5).then_some(series)
    });
    let steps: Vec<_> = series
        .points
        .iter()
        .map(|point| (point.first_step, point.count))
        .collect();
    let expected: Vec<_> = (1..=i64::try_from(steps.len()).unwrap())
        .map(|step| (step, 1))
        .collect();
    assert_eq!(steps, expected);
    nodes[0].muster(&["stop", &id]).success();
    nodes[0].wait_end(&id);
}

#[test]
fn a_gang_is_moved_as_far_as_there_are_other_machines_and_goes_on_from_its_checkpoint() {
    let lab = Lab::new();
    let nodes = lab.three();
    let id = submit(&nodes[0], &["--nodes", "2"], OFTEN);
    let detail = wait_detail(&nodes[0], &id, "a checkpoint is kept", |detail| {
        detail.summary.state == "running" && !detail.checkpoints.is_empty()
    });
    let runs_on = |detail: &ExperimentDetail, node: &Node| {
        let mut on = detail.attempts.last().unwrap().nodes.iter();
        on.any(|one| one.name == node.name)
    };
    let (own, free): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| runs_on(&detail, node));
    let [free] = free.as_slice() else {
        panic!("{detail:?}")
    };
    let there = ["migrate", &id, "--to", &own[0].name];
    let said = nodes[0].muster(&there).failure(1);
    assert!(said.contains("runs there already"), "{said}");
    nodes[0].muster(&["node", "drain", &free.name]).success();
    let said = nodes[0].muster(&["migrate", &id]).failure(1);
    assert!(said.contains("no other node can fit"), "{said}");
    nodes[0].muster(&["node", "undrain", &free.name]).success();
    println!("{}", nodes[0].muster(&["migrate", &id]).success());
    let detail = wait_detail(&nodes[0], &id, "it runs elsewhere", |detail| {
        detail.summary.state == "running" && detail.attempts.len() == 2
    });
    assert!(runs_on(&detail, free), "{detail:?}");
    assert_eq!(detail.attempts[0].cause.as_ref().unwrap().kind, "moved");
    assert_eq!(detail.attempts[1].restored.as_ref().unwrap().attempt, 1);
    for rank in ["0", "1"] {
        let begun = wait_until(PATIENCE, "each rank goes on", || {
            let logs = nodes[1].muster(&["logs", &id, "--attempt", "2", "--rank", rank]);
            begun(&logs.out).first().copied()
        });
        assert!(begun >= 20 && begun.is_multiple_of(20), "{rank} {begun}");
    }
    nodes[0].muster(&["stop", &id]).success();
    nodes[0].wait_end(&id);
}

#[test]
fn a_job_that_ends_by_itself_when_it_is_asked_by_file_goes_on_and_one_that_does_nothing_too() {
    let lab = Lab::new();
    let nodes = lab.three();
    let script = "while [ ! -e $MUSTER_CHECKPOINT_REQUEST ]; do n=$((n+1)); sleep 0.1; done; save";
    let options = [
        "--prefer-node",
        "b",
        "--checkpoint-on",
        "file",
        "--grace",
        "300s",
    ];
    let polite = submit(&nodes[0], &options, script);
    // It has no handler at all: it is ended at once, with what it has left before.
    let options = ["--prefer-node", "b", "--checkpoint-on", "USR2"];
    let deaf = submit(&nodes[0], &options, "n=7; save; exec sleep 1000");
    for (id, at) in [(&polite, None), (&deaf, Some(7))] {
        wait_until(PATIENCE, "it has begun", || {
            let logs = nodes[0].logs(id);
            let ready = at.is_none() || logs.contains("saved at 7");
            (ready && logs.contains("begins at 0")).then_some(())
        });
        nodes[0].muster(&["migrate", id]).success();
        let detail = wait_detail(&nodes[0], id, "it runs elsewhere", |detail| {
            detail.summary.state == "running" && detail.attempts.len() == 2
        });
        assert_ne!(detail.attempts[1].nodes[0].name, "b");
        assert_eq!(detail.attempts[0].cause.as_ref().unwrap().kind, "moved");
        let logs = wait_until(PATIENCE, "it goes on", || {
            let logs = nodes[1].logs(id);
            (begun(&logs).len() == 2).then_some(logs)
        });
        println!("{logs}");
        let begins = begun(&logs)[1];
        assert!(at.map_or(begins > 0, |at| begins == at), "{logs}");
        nodes[0].muster(&["stop", id]).success();
    }
}

#[test]
fn who_cannot_be_moved_is_told_why_and_goes_on() {
    let lab = Lab::new();
    let nodes = lab.three();
    let node = &nodes[0];
    let plain = node.submit(&["--prefer-node", "b", "--", "sleep", "1000"]);
    node.wait_state(&plain, &["running"]);
    let saves = submit(node, &["--prefer-node", "b"], "sleep 1000");
    node.wait_state(&saves, &["running"]);
    let waits = submit(node, &["--constraint", "node=nowhere"], "sleep 1000");
    for (arguments, expected) in [
        (vec!["migrate", &plain], "has no checkpoints"),
        (vec!["migrate", &saves, "--to", "b"], "runs there already"),
        (vec!["migrate", &saves, "--to", "nobody"], "nobody"),
        (vec!["migrate", &waits], "waits for a place"),
        (
            vec!["run", "--no-source", "--checkpoint", "../x", "--", "true"],
            "cannot be a directory of checkpoints",
        ),
        (
            vec![
                "run",
                "--no-source",
                "--checkpoint",
                "c",
                "--checkpoint-on",
                "KILL",
                "--",
                "true",
            ],
            "no way to ask",
        ),
    ] {
        let output = node.muster(&arguments);
        println!("{}", output.err);
        assert_ne!(output.code, 0, "{arguments:?}");
        assert!(
            output.err.contains(expected),
            "{expected:?} is not in {}",
            output.err
        );
    }
    for other in ["a", "c"] {
        node.muster(&["node", "drain", other]).success();
    }
    let said = node.muster(&["migrate", &saves]).failure(1);
    println!("{said}");
    assert!(
        said.contains("no other node can fit") && said.contains("it keeps running where it is"),
        "{said}"
    );
    assert_eq!(node.show(&saves).attempts.len(), 1);
    node.muster(&["node", "undrain", "c"]).success();
    node.muster(&["migrate", &plain, "--restart"]).success();
    let detail = wait_detail(node, &plain, "it begins anew elsewhere", |detail| {
        detail.summary.state == "running" && detail.attempts.len() == 2
    });
    assert_eq!(detail.attempts[1].nodes[0].name, "c");
}

#[test]
fn the_example_comes_to_the_same_numbers_however_often_it_is_moved() {
    let lab = Lab::new();
    let nodes = lab.three();
    let source = lab.example("resume");
    let submit = |pause: &str, steps: &str| {
        let own = [
            "run",
            "--source",
            source.to_str().unwrap(),
            "--env-mode",
            "none",
        ];
        let saves = [
            "--checkpoint",
            "saved",
            "--checkpoint-on",
            "USR1",
            "--grace",
            "60s",
        ];
        let command = [
            "--", "python3", "train.py", "--steps", steps, "--pause", pause,
        ];
        let said = nodes[0].muster(&[&own[..], &saves, &command].concat());
        said.success().trim().to_owned()
    };
    let undisturbed = submit("0", "120");
    // Half a minute: the move must come before its end, also on a busy machine.
    let moved = submit("0.25", "120");
    wait_until(PATIENCE, "it has begun", || {
        nodes[0].logs(&moved).contains("step=3").then_some(())
    });
    nodes[0].muster(&["migrate", &moved]).success();
    let detail = nodes[0].wait_end(&moved);
    assert_eq!(detail.summary.state, "finished");
    assert_eq!(detail.attempts.len(), 2);
    assert!(
        detail.checkpoints.is_empty(),
        "nothing goes on from one that finished"
    );
    let logs = nodes[1].logs(&moved);
    assert!(logs.contains("saved by attempt 1"), "{logs}");
    nodes[0].wait_end(&undisturbed);
    let to = lab.path().to_str().unwrap();
    let verify = ["verify", &undisturbed, "--against", &moved, "--report", to];
    let said = nodes[2].muster(&verify);
    println!("{}{}", said.out, said.err);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(
        said.out.starts_with("identical: all 3 metrics and outputs"),
        "{}",
        said.out
    );
    let line = |id: &str| nodes[0].logs(id).lines().last().unwrap().to_owned();
    assert_eq!(line(&moved), line(&undisturbed));
}

#[test]
fn one_whose_time_is_over_saves_and_another_goes_on_from_there() {
    let lab = Lab::new();
    let a = lab.one();
    // It saves when it is asked, and otherwise never.
    let script = "trap 'save; exit 0' USR1; while :; do n=$((n+1)); echo \"metric: loss=$n step=$n\"; sleep 0.1; done";
    let options = ["--checkpoint-on", "USR1", "--time", "3s"];
    let id = submit(&a, &options, script);
    let detail = a.wait_end(&id);
    let cause = detail.cause.clone().unwrap();
    assert_eq!(cause.kind, "time-limit", "{cause:?}");
    let logs = a.logs(&id);
    assert!(!detail.checkpoints.is_empty(), "{detail:?}\n{logs}");
    let line = ["clone", &id, "--from-checkpoint", "--time", "1h"];
    let clone: SubmitReply = a.ask(&line);
    let begins = wait_until(PATIENCE, "it says where it begins", || {
        begun(&a.logs(&clone.id)).first().copied()
    });
    a.muster(&["stop", &clone.id]).success();
    assert!(logs.contains(&format!("saved at {begins}\n")), "{logs}");
    let none = a.submit(&["--", "true"]);
    a.wait_end(&none);
    let refused = a.muster(&["rerun", &none, "--from-checkpoint"]);
    assert!(
        refused.code != 0 && refused.err.contains("no checkpoint to resume from"),
        "{refused:?}"
    );
}

#[test]
fn a_log_and_a_link_beside_the_weights_keep_no_checkpoint_from_being_kept() {
    let lab = Lab::new();
    let nodes = lab.three();
    // The log is open as long as it runs and grows all the time; the link names its target by the whole path.
    let script = "echo \"latest is $(cat ckpt/latest)\"; \
        exec 3>>ckpt/train.log; ln -sfn \"$PWD/ckpt/step\" ckpt/latest; ln -sfn /etc/hostname ckpt/outside; \
        while :; do n=$((n+1)); echo $n >&3; [ $((n % 20)) = 0 ] && save; sleep 0.1; done";
    let id = submit(&nodes[0], &["--prefer-node", "b"], script);
    wait_detail(&nodes[0], &id, "a checkpoint is kept", |detail| {
        !detail.checkpoints.is_empty()
    });
    wait_until(PATIENCE, "what is left out is told", || {
        let logs = nodes[0].muster(&["logs", &id]);
        let said = logs.out + &logs.err;
        said.contains("left out of checkpoints: ckpt/outside")
            .then_some(())
    });
    nodes[0].muster(&["migrate", &id, "--to", "c"]).success();
    let logs = wait_until(PATIENCE, "it goes on", || {
        let logs = nodes[0].logs(&id);
        (begun(&logs).len() == 2 && logs.matches("latest is").count() == 2).then_some(logs)
    });
    let begun = begun(&logs);
    assert!(begun[1] >= 20, "{begun:?}");
    assert!(logs.contains(&format!("latest is {}", begun[1])), "{logs}");
    nodes[0].muster(&["stop", &id]).success();
    nodes[0].wait_end(&id);
}
