//! An ordinary project behaves under `muster run` as it does in its checkout.

mod absolute_paths;
mod aliases;
mod computed_names;
mod curves;
mod daily;
mod environment;
mod file_system;
mod inputs;
mod last_checkpoint;
mod launchers;
mod listings;
mod lookups;
mod node_results;
mod own_files;
mod parameters;
mod places;
mod plugins;
mod probes;
mod resuming;
mod shadowing;
mod shell_settings;
mod slurm;
mod stages;
mod stop_rules;
mod verify;
mod wildcards;
mod written_inputs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use service::view::{SeriesView, SubmitReply};

use crate::harness::{Lab, Node, run};

/// A git checkout with these files.
fn checkout(lab: &Lab, files: &[(&str, &str)]) -> PathBuf {
    let root = lab.path().join("parent/code");
    for (path, text) in files {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    run(Command::new("git").args(["init", "-q"]).arg(&root), "git").success();
    root
}

/// A job that has ended.
struct Ran {
    id: String,
    /// What the submission printed.
    said: String,
    log: String,
}

/// Submits from `root`, with these variables in the shell. The words of `line` are separated by spaces.
fn ran(node: &Node, root: &Path, line: &str, variables: &[(&str, &str)]) -> Ran {
    let mut command =
        node.client(&[&["--json", "run"][..], &Vec::from_iter(line.split(' '))].concat());
    let output = run(
        command.current_dir(root).envs(variables.iter().copied()),
        "muster run",
    );
    let said = output.err.clone();
    let id = serde_json::from_str::<SubmitReply>(&output.success())
        .unwrap()
        .id;
    node.wait_end(&id);
    Ran {
        log: node.logs(&id),
        id,
        said,
    }
}

/// Every point, as `step=value`.
fn points(node: &Node, arguments: &[&str]) -> String {
    let series: SeriesView = node.ask(&[&["metrics"], arguments].concat());
    Vec::from_iter(
        series
            .points
            .iter()
            .map(|point| format!("{}={}", point.last_step, point.last)),
    )
    .join(" ")
}
