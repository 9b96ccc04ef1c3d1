//! Space can be freed on a full disk, and backups say what they lack.

use serde_json::json;

use super::erasure::files_with;
use super::integrity::finished_job;
use super::{Client, steps, submit_job};
use crate::harness::{Lab, Node, PATIENCE, leader_and_others, wait_three_voters, wait_until};

#[test]
fn purge_and_delete_free_space_at_once_on_nodes_below_their_reserve() {
    let lab = Lab::new();
    let nodes = lab.three();
    // The marks are in no command line.
    let job = |name: &str| json!([[["shell", format!("echo {name} | rev > model.pt")]]]);
    let [purged, erased, kept, missed] = ["1-degrup", "2-desare", "3-tpek", "5-dessim"]
        .map(|name| finished_job(&nodes[0], &[], &job(name)));
    let client = Client::of(&nodes[0]);
    let run = client.start("tracked");
    assert_eq!(client.upload(&run, "model.pt", "uploaded-4"), 200);
    for node in &nodes {
        assert!(node.terminate().success());
        node.settings("disk=full", "900TiB");
        node.up(&[]);
        wait_three_voters(&nodes);
    }
    let (leader, others) = leader_and_others(&nodes);
    let copies = |mark| {
        nodes
            .iter()
            .map(|node| files_with(&node.data().join("blobs"), mark).len())
            .sum::<usize>()
    };

    leader.muster(&["stop", &run]).success();
    for (command, id, mark) in [
        ("purge", &purged, "purged-1"),
        ("delete", &erased, "erased-2"),
        ("purge", &run, "uploaded-4"),
    ] {
        assert!(copies(mark) > 0);
        leader.muster(&[command, id]).success();
        wait_until(PATIENCE, &format!("every {mark} is deleted"), || {
            (copies(mark) == 0).then_some(())
        });
    }

    // A node that misses the purge frees the space when it returns.
    let has_copy = |node: &&Node| !files_with(&node.data().join("blobs"), "missed-5").is_empty();
    let absent = others.into_iter().find(has_copy).unwrap();
    assert!(absent.terminate().success());
    leader.muster(&["purge", &missed]).success();
    absent.up(&[]);
    wait_until(PATIENCE, "the last copy is deleted", || {
        (copies("missed-5") == 0).then_some(())
    });
    assert!(copies("kept-3") > 0, "{kept}");
}

#[test]
fn a_backup_has_the_points_of_a_running_job_and_names_those_that_it_lacks() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [_, absent]) = leader_and_others(&nodes);
    let go = lab.path().join("go");
    let wait = format!("until [ -e {} ]; do sleep 0.1; done", go.display());
    let script = json!([[
        ["print", "loss", 1, 0.5],
        ["shell", wait],
        ["print", "loss", 2, 0.5]
    ]]);
    let job = submit_job(
        leader,
        &["--constraint", &format!("machine={}", leader.name)],
        &script,
    );
    wait_until(PATIENCE, "it has a point", || {
        (leader.muster(&["metrics", &job, "loss"]).code == 0).then_some(())
    });
    let client = Client::of(absent);
    let run = client.start("tracked");
    client.log(&run, 1, 0.5);
    absent.kill();

    let (backup, restored) = (lab.path().join("backup"), lab.machine("d"));
    let made = leader.muster(&["backup", backup.to_str().unwrap(), "--with-blobs"]);
    assert!(
        made.err
            .contains(&format!("may lack the latest points of {run}")),
        "{made:?}"
    );
    std::fs::write(go, "").unwrap();
    leader.wait_end(&job);
    assert_eq!(steps(leader, &job, "loss"), [1, 2]);
    assert_eq!(leader.logs(&job).matches("step=1").count(), 1);

    crate::backups::restore(&restored, &backup, &[]).success();
    restored.up(&[]);
    let exported = restored
        .muster(&["metrics", &job, "loss", "--csv", "--attempt", "1"])
        .success();
    assert_eq!(exported.lines().count(), 2, "{exported}");
}

#[test]
fn what_only_the_mirror_of_a_job_has_is_called_incomplete() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [_, absent]) = leader_and_others(&nodes);
    let job = leader.submit_to(&absent.name, "echo metric: loss=1 step=1; sleep 600");
    let metrics = || leader.muster(&["metrics", &job]);
    wait_until(PATIENCE, "it has a point", || {
        metrics().out.contains("loss").then_some(())
    });
    assert_eq!(metrics().err, "");
    absent.kill_machine();

    let shown = metrics();
    assert!(shown.err.contains("may have further points"), "{shown:?}");
    let backup = lab.path().join("backup");
    let made = leader.muster(&["backup", backup.to_str().unwrap(), "--with-blobs"]);
    assert!(
        made.err
            .contains(&format!("may lack the latest output of {job}")),
        "{made:?}"
    );
}

#[test]
fn a_backup_has_the_log_of_a_job_whose_start_is_not_recorded_yet() {
    let lab = Lab::new();
    let (_index, node, job, _) = crate::environments::endless(&lab, &[]);
    let log = |node: &Node| {
        let shown = node.muster(&["logs", &job, "--attempt", "1"]);
        shown.out + &shown.err
    };
    let line = wait_until(PATIENCE, "the build is in the log", || {
        let log = log(&node);
        let line = log.lines().find(|line| line.contains("requirements.txt"));
        line.map(str::to_owned)
    });
    assert_eq!(node.show(&job).summary.state, "placed");

    let (backup, restored) = (lab.path().join("backup"), lab.machine("d"));
    let made = node.muster(&["backup", backup.to_str().unwrap(), "--with-blobs"]);
    assert!(!made.err.contains("may lack"), "{made:?}");
    crate::backups::restore(&restored, &backup, &[]).success();
    node.muster(&["stop", &job]).success();
    restored.up(&[]);
    assert!(log(&restored).contains(&line), "{}", log(&restored));
}

#[test]
fn a_backup_has_the_artifacts_that_a_running_job_has_just_got() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [other, _]) = leader_and_others(&nodes);
    let job = leader.submit_to(&other.name, "echo started; sleep 600");
    wait_until(PATIENCE, "it runs", || {
        leader.logs(&job).contains("started").then_some(())
    });
    let upload = |name: &str, content: &str| {
        let path = format!("/api/v1/experiments/{job}/artifacts?name={name}");
        assert!(leader.http_put(&path, content).0 < 300);
    };
    // After it has replicated one, the node pauses.
    upload("first.txt", "1");
    wait_until(PATIENCE, "one is replicated", || {
        let listed = leader.muster(&["get", &job, "--list"]);
        listed.out.contains("first.txt").then_some(())
    });
    upload("large.bin", &"x".repeat(9 << 20));
    upload("second.txt", "2");

    let (backup, restored) = (lab.path().join("backup"), lab.machine("d"));
    let made = leader.muster(&["backup", backup.to_str().unwrap(), "--with-blobs"]);
    crate::backups::restore(&restored, &backup, &[]).success();
    restored.up(&[]);
    let get = |path: &str| restored.muster(&["get", &job, path, "--to", "-"]);
    assert_eq!(get("artifacts/second.txt").success(), "2");
    assert!(
        made.err.contains("large.bin") || get("artifacts/large.bin").code == 0,
        "{made:?}"
    );
}
