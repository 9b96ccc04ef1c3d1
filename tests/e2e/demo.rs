//! The demonstration, as a newcomer starts it.

use std::time::Duration;

use crate::harness::{Lab, run_within};

/// What it says, if it ends well and leaves nothing. `patience` is longer than the demo's own, so that it can say itself what
/// it waited for.
fn shown(more: &[&str], patience: Duration) -> String {
    let lab = Lab::new();
    let machine = lab.machine("demo");
    let temporary = lab.path().join("t");
    std::fs::create_dir(&temporary).unwrap();
    let mut command = machine.program_inside();
    command.args(["demo", "--exit"]).args(more);
    command.env("TMPDIR", &temporary);
    let said = run_within(patience, &mut command, "the demo ends").success();
    assert!(!said.contains("FAILED"), "{said}");
    let left: Vec<_> = std::fs::read_dir(&temporary).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
    said
}

#[test]
fn the_demo_shows_a_cluster_that_survives_its_leader_and_cleans_up() {
    let said = shown(&[], Duration::from_secs(330));
    assert!(
        said.contains("done in") && said.contains("/#ticket="),
        "{said}"
    );
}

#[test]
fn the_demo_of_a_cloud_rents_loses_a_spot_machine_and_leaves_none() {
    let said = shown(&["--cloud"], Duration::from_secs(330));
    assert!(
        said.contains("no process of any instance is left"),
        "{said}"
    );
}
