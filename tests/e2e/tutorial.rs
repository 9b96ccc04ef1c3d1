//! Runs the `sh` blocks of the tutorial.

use std::process::Command;
use std::time::Duration;

use crate::harness::{Lab, run_within};

#[test]
fn the_commands_of_the_tutorial_work() {
    let page = std::fs::read_to_string("docs/tutorial.md").unwrap();
    let blocks: String = page
        .split("```sh\n")
        .skip(1)
        .map(|rest| rest.split_once("```").unwrap().0)
        .collect();
    let lab = Lab::new();
    let node = lab.one();
    let mut shell = node.with_environment(Command::new("sh"));
    shell
        .arg("-ec")
        .arg(format!("muster() {{ \"$0\" \"$@\"; }}\n{blocks}"))
        .arg(env!("CARGO_BIN_EXE_muster"))
        .env("MUSTER_NODE", &node.socket)
        .current_dir(lab.example("digits"));
    let printed = run_within(Duration::from_mins(8), &mut shell, "the tutorial").success();
    for expected in [
        "loss by step",
        "rates.2",
        "missing.csv",
        "identical",
        "/#ticket=",
    ] {
        assert!(
            printed.contains(expected),
            "{expected} is missing in {printed}"
        );
    }
}
