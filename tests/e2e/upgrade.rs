//! Rolling upgrade and rollback with real builds of every release, which are below `RELEASED_BUILDS`.

use std::fs;
use std::path::{Path, PathBuf};

use service::view::{NodesView, SubmitReply};
use types::codec::DATA_LEVEL;

use crate::harness::{
    Lab, Node, PATIENCE, cluster_of, counted, counting, leader_and_others, read_lossy, wait_lines,
    wait_until,
};
use crate::tracking::{Client, steps};

/// The first data level with tracked runs.
const TRACKING_LEVEL: u32 = 8;

/// A binary, with its version and the highest data level that it supports.
struct Build {
    binary: PathBuf,
    version: &'static str,
    level: u32,
}

const RELEASES: [(&str, u32); 2] = [("0.1.0", 7), ("0.2.0", 8)];

fn released((version, level): (&'static str, u32)) -> Build {
    let directory = std::env::var_os("RELEASED_BUILDS").expect("run by `.ci/run upgrade`");
    Build {
        binary: Path::new(&directory).join(version).join("muster"),
        version,
        level,
    }
}

fn current() -> Build {
    Build {
        binary: env!("CARGO_BIN_EXE_muster").into(),
        version: env!("CARGO_PKG_VERSION"),
        level: DATA_LEVEL,
    }
}

fn machine(lab: &Lab, name: &str, build: &Build) -> Node {
    let mut node = lab.machine(name);
    node.binary.clone_from(&build.binary);
    node
}

/// Restarts a node with another build, and waits until the cluster has recorded its version.
fn install(node: &mut Node, build: &Build) {
    assert!(node.terminate().success());
    node.binary.clone_from(&build.binary);
    node.up(&[]);
    wait_until(PATIENCE, "the node is live with its new version", || {
        let view: NodesView = serde_json::from_str(&node.muster(&["--json", "nodes"]).out).ok()?; // an election
        let own = view.nodes.iter().find(|one| one.name == node.name)?;
        (own.health == "live" && own.version.starts_with(build.version)).then_some(())
    });
}

pub(crate) fn wait_upgraded(node: &Node) {
    wait_until(PATIENCE, "the data directory has the new level", || {
        (read_lossy(&node.data().join("level")).trim() == DATA_LEVEL.to_string()).then_some(())
    });
    assert_eq!(node.ask::<NodesView>(&["nodes"]).data_level, DATA_LEVEL);
}

/// Waits until the cluster stays at the level of `released`, and names `members` if they prevent a higher one.
fn wait_held_back_by(node: &Node, released: &Build, members: &str) {
    if released.level < DATA_LEVEL {
        wait_until(PATIENCE, members, || {
            node.muster(&["nodes"])
                .out
                .contains(&format!("waiting for {members};"))
                .then_some(())
        });
    }
    assert_eq!(node.ask::<NodesView>(&["nodes"]).data_level, released.level);
}

/// Every node submits work for its neighbour and reads the result, and all replicas sign the same audit log.
fn exercise(nodes: &[Node; 3]) {
    for (node, next) in nodes.iter().zip(nodes.iter().cycle().skip(1)) {
        let id = node.submit_to(&next.name, "echo $WORD");
        let clone: SubmitReply = node.ask(&["clone", &id, "--env", "WORD=mixed"]);
        assert_eq!(node.wait_end(&clone.id).summary.state, "finished");
        assert_eq!(node.logs(&clone.id), "mixed\n");
        node.muster(&["top"]).success();
    }
    if nodes[0].ask::<NodesView>(&["nodes"]).data_level >= TRACKING_LEVEL {
        track_through_every_node(nodes);
    }
    let verified = nodes[0].muster(&["audit", "verify"]).success();
    assert_eq!(verified.matches("signed  by").count(), 3, "{verified}");
}

/// The current command line names the directories beside the code, which a released node cannot store.
fn submit_with_an_omitted_path(lab: &Lab, nodes: &mut [Node; 3], current: &Build) {
    let code = lab.path().join("project/code");
    fs::create_dir_all(&code).unwrap();
    fs::create_dir(lab.path().join("project/data")).unwrap();
    fs::write(code.join("job.sh"), "true").unwrap();
    for node in nodes {
        let own = std::mem::replace(&mut node.binary, current.binary.clone());
        let job: SubmitReply =
            node.ask(&["run", "--source", code.to_str().unwrap(), "sh", "job.sh"]);
        node.binary = own;
        assert_eq!(node.wait_end(&job.id).summary.state, "finished");
    }
}

/// A released node would pass the placeholder of a switch to the job as text.
fn clone_with_a_switch(node: &Node, released_node: &str) {
    let place = format!("--constraint=machine={released_node}");
    let job: SubmitReply = node.ask(&["run", "--no-source", &place, "echo", "a.py", "--amp"]);
    let clone: SubmitReply = node.ask(&["clone", &job.id, "--param", "amp=true"]);
    assert_eq!(node.wait_end(&clone.id).summary.state, "finished");
    assert_eq!(node.logs(&clone.id), "a.py --amp\n");
}

/// Every node takes a point of one run and serves all of them, before and after they are sealed.
fn track_through_every_node(nodes: &[Node; 3]) {
    let client = Client::of(&nodes[0]);
    let id = client.start("mixed");
    for (step, node) in (0..).zip(nodes) {
        client.at(node).log(&id, step, 0.5);
    }
    let check = || {
        for node in nodes {
            assert_eq!(steps(node, &id, "loss"), [0, 1, 2], "{}", node.name);
        }
    };
    check();
    client.finish(&id);
    check();
}

/// Restarts leaders until `name` leads.
fn make_leader(nodes: &[Node; 3], name: &str) {
    wait_until(PATIENCE * 3, "the chosen node leads", || {
        nodes[0].list();
        let (leader, [other, _]) = leader_and_others(nodes);
        if leader.name == name {
            return Some(());
        }
        leader.kill();
        other.list();
        leader.up(&[]);
        leader.list();
        None
    });
}

#[test]
#[ignore = "needs the released builds: .ci/run upgrade"]
fn a_released_cluster_is_upgraded_node_by_node_while_it_works() {
    for release in RELEASES {
        upgrade_node_by_node(&released(release), &current());
    }
}

fn upgrade_node_by_node(released: &Build, current: &Build) {
    let lab = Lab::new();
    let outdated = |name: &str| format!("{name} (runs {})", released.version);
    let mut nodes = cluster_of(["a", "b", "c"].map(|name| machine(&lab, name, released)));
    let stop = lab.path().join("stop");
    let jobs = nodes
        .each_ref()
        .map(|node| node.submit_to(&node.name, &counting(&stop)));
    for job in &jobs {
        wait_lines(&nodes[0], job, 1);
    }

    install(&mut nodes[1], current);
    wait_held_back_by(&nodes[1], released, &["a", "c"].map(outdated).join(", "));
    exercise(&nodes);
    submit_with_an_omitted_path(&lab, &mut nodes, current);
    install(&mut nodes[2], current);
    make_leader(&nodes, "b");
    clone_with_a_switch(&nodes[1], "a");
    exercise(&nodes);

    // The released build takes over the log, the job and the backup of the new one.
    let adopted = nodes[1].submit_to("b", &counting(&stop));
    wait_lines(&nodes[0], &adopted, 1);
    let backup = lab.path().join("backup").display().to_string();
    nodes[1].muster(&["backup", &backup]).success();
    install(&mut nodes[1], released);
    nodes[1].muster(&["backup", "verify", &backup]).success();
    exercise(&nodes);

    install(&mut nodes[1], current);
    wait_held_back_by(&nodes[1], released, &outdated("a"));
    install(&mut nodes[0], current);
    nodes.iter().for_each(wait_upgraded);
    exercise(&nodes);
    fs::write(&stop, "").unwrap();
    for job in jobs.iter().chain([&adopted]) {
        let detail = nodes[0].wait_end(job);
        assert_eq!(
            (&*detail.summary.state, detail.attempts.len()),
            ("finished", 1)
        );
        counted(&nodes[0].logs(job));
    }
    train_digits_through_a_failover(&nodes, &lab.example("digits"));
}

/// The steps of `muster demo`, which itself always creates a new cluster.
fn train_digits_through_a_failover(nodes: &[Node; 3], digits: &Path) {
    let (leader, [runner, reader]) = leader_and_others(nodes);
    let place = format!("machine={}", runner.name);
    let id = reader.submit_code(
        digits,
        &[
            "--env-mode",
            "none",
            "--constraint",
            &place,
            "--",
            "python3",
            "train.py",
        ],
    );
    wait_until(PATIENCE, "it trains", || {
        reader.logs(&id).contains("metric:").then_some(())
    });
    leader.kill();
    assert_eq!(reader.wait_end(&id).summary.state, "finished");
    assert!(reader.logs(&id).contains("test accuracy 0.9"));
}

#[test]
#[ignore = "needs the released builds: .ci/run upgrade"]
fn only_a_busy_absent_worker_delays_the_upgrade_and_old_builds_are_refused_after_it() {
    for release in RELEASES
        .into_iter()
        .filter(|(_, level)| *level < DATA_LEVEL)
    {
        upgrade_with_absent_workers(&released(release), &current());
    }
}

fn upgrade_with_absent_workers(released: &Build, current: &Build) {
    let lab = Lab::new();
    let [mut a, mut busy, mut laptop, late] =
        ["a", "busy", "laptop", "late"].map(|name| machine(&lab, name, released));
    a.up(&["--new"]);
    busy.up(&["--join", &a.first_token()]);
    // Not `--no-work`: a restart without that flag would make a cluster of three voters.
    for setting in ["MUSTER_TAKES_WORK", "MUSTER_MAY_VOTE"] {
        laptop.variables.push((setting.into(), "false".into()));
    }
    laptop.up(&["--join", &a.first_token()]);
    a.wait_state(&a.submit_to("busy", "sleep 600"), &["running"]);
    for node in [&mut busy, &mut laptop] {
        install(node, current);
    }
    busy.pause();
    laptop.pause();
    install(&mut a, current);
    wait_held_back_by(&a, released, "busy (unreachable)");
    busy.resume();
    wait_upgraded(&a);
    laptop.resume();
    wait_upgraded(&laptop);

    let token: service::view::TokenCreated = a.ask(&["token", "new"]);
    let said = late.up_in_vain(&["--join", &token.token]).failure(1);
    assert!(said.contains("upgrade it first"), "{said}");
    laptop.terminate();
    laptop.binary.clone_from(&released.binary);
    let said = laptop.up_in_vain(&[]).failure(1);
    assert!(said.contains("nothing was changed"), "{said}");
}
