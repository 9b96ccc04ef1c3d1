//! Training code that knows nothing of muster: its results, metrics, checkout and packages.

mod checkout;
mod flaky_index;
mod frameworks;
mod launchers;
mod locks;
mod metrics;
mod prerequisites;
mod projects;
mod results;

use std::fs;
use std::path::Path;
use std::process::Command;

use service::view::{OutputsView, SeriesView};

use crate::harness::{Node, Output, run};

fn write(directory: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

/// How the machine reaches its package index.
pub(crate) fn index_variables() -> impl Iterator<Item = (String, String)> {
    let names = [
        "PIP_INDEX_URL",
        "PIP_CERT",
        "SSL_CERT_FILE",
        "https_proxy",
        "no_proxy",
        "HOME",
    ];
    names
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?)))
}

pub(crate) fn shell(directory: &Path, script: &str) -> String {
    let mut command = Command::new("sh");
    command
        .args(["-ec", script])
        .current_dir(directory)
        .env("GIT_CONFIG_GLOBAL", "/dev/null");
    for role in ["AUTHOR", "COMMITTER"] {
        command
            .env(format!("GIT_{role}_NAME"), "test")
            .env(format!("GIT_{role}_EMAIL"), "test@example.invalid");
    }
    run(&mut command, script).success()
}

/// `muster run -f` with `directory` as the code.
fn follow(node: &Node, directory: &Path, arguments: &[&str]) -> Output {
    node.muster(
        &[
            &["run", "-f", "--source", directory.to_str().unwrap()],
            arguments,
        ]
        .concat(),
    )
}

/// Runs a script without code to its end, and returns its id.
fn ran(node: &Node, options: &[&str], script: &str) -> String {
    let id = node.submit(&[options, &["--", "sh", "-ec", script]].concat());
    node.wait_end(&id);
    id
}

fn files(node: &Node, id: &str) -> Vec<String> {
    let outputs: OutputsView = node.ask(&["get", id, "--list"]);
    outputs
        .entries
        .into_iter()
        .map(|entry| entry.path)
        .collect()
}

fn file(node: &Node, id: &str, path: &str) -> String {
    node.muster(&["get", id, path, "--to", "-"]).success()
}

/// Step and value of each point.
fn points(node: &Node, id: &str, name: &str) -> Vec<(i64, f64)> {
    let series: SeriesView = node.ask(&["metrics", id, name]);
    series
        .points
        .iter()
        .map(|one| (one.first_step, one.last))
        .collect()
}
