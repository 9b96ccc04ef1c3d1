//! What release 0.1.0 stored opens whole. See `tests/fixtures/level-7/README.md`.

mod level_8;

use std::fs;
use std::process::Command;

use serde::de::DeserializeOwned;
use serde_json::Value;
use service::view::{SubmitReply, TokenCreated};

use crate::harness::{Lab, Node, run};
use crate::upgrade::wait_upgraded;

const MODEL: &str = "1,2,3\nlr=0.1\n";

/// A machine whose home holds the fixture of a data level.
fn unpacked(lab: &Lab, level: u32) -> Node {
    let node = lab.machine("a");
    let archive = format!("tests/fixtures/level-{level}/node.tar.xz");
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xf", &archive, "-C"]);
    run(tar.arg(&node.home), "tar").success();
    node
}

fn path(home: &Node, name: &str) -> String {
    home.home.join(name).display().to_string()
}

/// What the released build printed.
fn expected(home: &Node, name: &str) -> Value {
    serde_json::from_slice(&fs::read(path(home, &format!("expected/{name}.json"))).unwrap())
        .unwrap()
}

/// Later builds may add fields; every other value must be equal.
fn assert_contains(now: &Value, released: &Value, at: &str) {
    match (now, released) {
        (Value::Object(now), Value::Object(released)) => {
            for (name, value) in released {
                let found = now
                    .get(name)
                    .unwrap_or_else(|| panic!("{at}.{name} is gone"));
                assert_contains(found, value, &format!("{at}.{name}"));
            }
        }
        (Value::Array(now), Value::Array(released)) if now.len() == released.len() => {
            for (now, released) in now.iter().zip(released) {
                assert_contains(now, released, at);
            }
        }
        // Release 0.2 also moved this time for tags and aliases, which MLflow's server does not.
        _ if at.ends_with("registered_model.last_updated_timestamp") => {
            assert!(
                (1..=released.as_u64().unwrap()).contains(&now.as_u64().unwrap()),
                "{at}"
            );
        }
        _ => assert_eq!(now, released, "{at}"),
    }
}

fn id(home: &Node, name: &str) -> String {
    expected(home, name)["summary"]["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn output(node: &Node, id: &str, file: &str) -> String {
    node.muster(&["get", id, file, "--to", "-"]).success()
}

/// Runs a command as `root`, who owns the fixture's secret, whichever user runs the test.
fn ask_as_owner<T: DeserializeOwned>(node: &Node, arguments: &[&str]) -> T {
    let created: TokenCreated = node.ask(&["user", "add", "root"]);
    let mut command = node.program();
    command.env("MUSTER_TOKEN", created.token);
    command.args(["--json", "--node", &format!("http://{}", node.tcp())]);
    serde_json::from_str(&run(command.args(arguments), "muster").success()).unwrap()
}

/// Reads the archived experiments and reruns them, which needs their code, secret, data set and checkpoint.
fn check_archived(node: &Node, home: &Node) {
    let archived = id(home, "archived");
    assert_contains(
        &node.ask(&["metrics", &archived]),
        &expected(home, "metrics"),
        "metrics",
    );
    assert!(node.logs(&archived).ends_with("1999\n2000\n"));
    assert_eq!(output(node, &archived, "model.txt"), MODEL);
    let rerun: SubmitReply = ask_as_owner(node, &["rerun", &archived]);
    assert_eq!(node.wait_end(&rerun.id).summary.state, "finished");
    assert_eq!(output(node, &rerun.id, "model.txt"), MODEL);
    let resumed: SubmitReply = ask_as_owner(
        node,
        &["rerun", &id(home, "resumable"), "--from-checkpoint"],
    );
    node.wait_end(&resumed.id);
    assert!(node.logs(&resumed.id).ends_with("41\n"));
}

#[test]
fn a_released_data_directory_opens_whole() {
    let lab = Lab::new();
    let a = unpacked(&lab, 7);
    a.up(&[]);
    for name in ["archived", "resumable", "snapshotted", "logged", "waiting"] {
        // The release omitted archived history.
        let (mut now, released): (Value, _) = (a.ask(&["show", &id(&a, name)]), expected(&a, name));
        let history = now["history"].as_array_mut().unwrap();
        assert_eq!(history[0]["action"], "experiment-submitted");
        history.drain(..history.len() - released["history"].as_array().unwrap().len());
        assert_contains(&now, &released, name);
    }
    assert_contains(&a.ask(&["data", "ls"]), &expected(&a, "data"), "data");
    assert_contains(
        &ask_as_owner(&a, &["secret", "ls"]),
        &expected(&a, "secrets"),
        "secrets",
    );

    let unreported = a.wait_end("unreported");
    assert_eq!(
        (&*unreported.summary.state, unreported.attempts.len()),
        ("finished", 1)
    );
    assert_eq!(a.logs("unreported"), "before\nafter\n");
    assert_eq!(output(&a, "unreported", "late.txt"), "kept\n");
    wait_upgraded(&a);
    check_archived(&a, &a);
    // The log now has entries of both levels.
    a.kill();
    a.up(&[]);

    check_audit_log(&a);
}

/// The hash of the last released record covers all before it, including those that this build replayed from the log.
fn check_audit_log(a: &Node) {
    let export = path(a, "now.jsonl");
    a.muster(&["audit", "export", &export]).success();
    a.muster(&["audit", "verify", &export]).success();
    let last = expected(a, "last-record");
    assert!(
        fs::read_to_string(export)
            .unwrap()
            .contains(last["record"]["hash"].as_str().unwrap())
    );
}

/// A new node that runs on the fixture's backup.
fn restored(lab: &Lab, home: &Node) -> Node {
    let b = lab.machine("b");
    let (backup, key) = (path(home, "cluster.backup"), path(home, "data/cluster.key"));
    b.muster(&["backup", "verify", &backup]).success();
    b.muster(&[
        "restore",
        &backup,
        "--with-blobs",
        "--same-cluster",
        "--cluster-key",
        &key,
        "--data-dir",
        &path(&b, "data"),
    ])
    .success();
    b.up(&[]);
    b
}

#[test]
fn a_released_backup_restores_whole() {
    let lab = Lab::new();
    let home = unpacked(&lab, 7);
    let b = restored(&lab, &home);
    assert_eq!(output(&b, "snapshotted", "model.txt"), MODEL);
    check_archived(&b, &home);
    b.muster(&["audit", "verify"]).success();
}

#[test]
fn released_signed_exports_verify_and_edits_are_detected() {
    let lab = Lab::new();
    check_signed_exports(&unpacked(&lab, 7), "archived");
}

/// Each export verifies, and no longer does once the name of `experiment` in it is changed.
fn check_signed_exports(a: &Node, experiment: &str) {
    for (command, file) in [
        (["audit", "verify"], "audit.jsonl"),
        (["verify", "--check"], "verification.json"),
        (["verify", "--check"], "verification.html"),
    ] {
        let file = path(a, file);
        let check = || a.muster(&[command[0], command[1], &file]);
        check().success();
        fs::write(
            &file,
            fs::read_to_string(&file)
                .unwrap()
                .replace(experiment, "tampered"),
        )
        .unwrap();
        assert_ne!(check().code, 0, "{file}");
    }
}

#[test]
fn released_archives_are_searched_and_can_be_erased_from() {
    let lab = Lab::new();
    let a = unpacked(&lab, 7);
    a.up(&[]);
    let archived = id(&a, "archived");
    let all = a.muster(&["ls", "--all", "--csv"]).success();
    assert!(all.lines().count() > 8_200 && all.contains(&archived));
    let metric = &expected(&a, "metrics")["metrics"][0];
    let condition = format!("metrics.{} = {}", metric["name"], metric["points"]["last"]);
    assert!(
        a.muster(&["ls", "--where", &condition])
            .success()
            .contains(&archived)
    );
    let sweeps: Vec<service::view::GroupSummary> = a.ask(&["ls", "--groups"]);
    let oldest: service::view::GroupView = a.ask(&["show", &sweeps.last().unwrap().id]);
    assert!(
        oldest
            .experiments
            .iter()
            .all(|member| member.state == "stopped" && !member.parameters.is_empty())
    );

    wait_upgraded(&a);
    // Its reruns printed the same.
    let consoles = || crate::tracking::erasure::files_with(&a.data(), "1999\n2000\n").len();
    let before = consoles();
    a.muster(&["delete", &archived]).success();
    assert_eq!(consoles(), before - 1);
    a.kill();
    fs::remove_dir_all(a.data().join("index")).unwrap();
    a.up(&[]);
    let rest = a.muster(&["ls", "--all", "--csv"]).success();
    assert!(rest.lines().count() + 1 == all.lines().count() && !rest.contains(&archived));
    a.muster(&["audit", "verify"]).success();
}
