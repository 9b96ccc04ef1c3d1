//! Data sets: put at one node, read by jobs on others, fetched anywhere.

use std::fs;
use std::path::{Path, PathBuf};

use service::view::{DataView, SubmitReply};

use crate::harness::{Lab, Node, PATIENCE, cluster_of, leader_and_others, wait_until};

/// A directory with small and large files, an empty one, a program and a link.
fn directory(lab: &Lab, name: &str, seed: u8) -> PathBuf {
    let root = lab.path().join(name);
    fs::create_dir_all(root.join("deep/er")).unwrap();
    fs::create_dir_all(root.join("empty")).unwrap();
    let large: Vec<u8> = (0..3_000_000_u32)
        .map(|at| u8::try_from((at * 7 + at / 251) % 251).unwrap())
        .collect();
    fs::write(root.join("large.bin"), &large).unwrap();
    fs::write(
        root.join("deep/er/labels.csv"),
        format!("id,class\n1,{seed}\n"),
    )
    .unwrap();
    std::os::unix::fs::symlink("labels.csv", root.join("deep/er/latest.csv")).unwrap();
    root
}

fn versions(node: &Node) -> Vec<(String, u32)> {
    let view: DataView = node.ask(&["data", "ls"]);
    let versions = view.versions.into_iter();
    versions.map(|one| (one.name, one.version)).collect()
}

fn put(node: &Node, directory: &Path) -> String {
    let path = directory.to_str().unwrap();
    node.muster(&["data", "put", path, "--name", "cells"])
        .success()
}

#[test]
fn a_data_set_is_read_on_another_machine_in_the_version_of_its_submission() {
    let lab = Lab::new();
    let nodes = lab.three();
    let first = directory(&lab, "first", 1);
    let said = put(&nodes[0], &first);
    println!("{said}");
    assert!(
        said.starts_with("cells@1  3 files") || said.starts_with("cells@1  2 files"),
        "{said}"
    );
    let script = "cat $MUSTER_DATA_CELLS/deep/er/latest.csv; cat data/cells/deep/er/labels.csv; \
        wc -c < data/cells/large.bin; test -d data/cells/empty && echo empty; \
        stat -L -c 'mode %a' data/cells/deep/er/labels.csv; \
        test -e data/cells/deep/cache || { echo cached > data/cells/deep/cache; cat data/cells/deep/cache; }";
    let read = |options: &[&str]| {
        let whole = [options, &["--", "sh", "-c", script]].concat();
        nodes[1].submit(&whole)
    };
    let old = read(&["--data", "cells:data/cells", "--prefer-node", "c"]);
    let detail = nodes[1].wait_end(&old);
    println!(
        "{}{}",
        nodes[1].muster(&["show", &old]).success(),
        nodes[1].logs(&old)
    );
    assert_eq!(detail.summary.state, "finished");
    assert_eq!(detail.attempts[0].nodes[0].name, "c");
    let logs = nodes[1].logs(&old);
    assert_eq!(logs.matches("1,1").count(), 2, "{logs}");
    assert!(
        logs.contains("3000000\nempty\nmode 444\ncached\n"),
        "{logs}"
    );

    // A new version changes nothing of what was submitted before, nor of its repetition.
    assert!(
        put(&nodes[1], &first).starts_with("cells@1"),
        "the same is no new version"
    );
    let second = directory(&lab, "second", 2);
    fs::write(second.join("added.txt"), "more").unwrap();
    assert!(put(&nodes[2], &second).starts_with("cells@2"));
    assert_eq!(
        versions(&nodes[0]),
        [("cells".to_owned(), 1), ("cells".to_owned(), 2)]
    );
    let new = read(&["--data", "cells:data/cells"]);
    let again = nodes[1]
        .muster(&["rerun", &old])
        .success()
        .trim()
        .to_owned();
    // A clone may read another one in the same place.
    let changed: SubmitReply = nodes[1].ask(&["clone", &old, "--data", "cells"]);
    for (id, class) in [(&new, "1,2"), (&again, "1,1"), (&changed.id, "1,2")] {
        assert_eq!(nodes[1].wait_end(id).summary.state, "finished");
        let logs = nodes[1].logs(id);
        assert_eq!(logs.matches(class).count(), 2, "{logs}");
    }
    let difference = nodes[0]
        .muster(&["data", "diff", "cells@1", "cells@2"])
        .success();
    println!("{difference}");
    assert!(
        difference.contains("added    added.txt (4 B)"),
        "{difference}"
    );
    assert!(
        difference.contains("changed  deep/er/labels.csv"),
        "{difference}"
    );
    assert!(!difference.contains("large.bin"), "{difference}");
}

#[test]
fn a_data_set_outlives_the_machine_that_had_it_and_is_fetched_where_it_was_cut_off() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [first, second]) = leader_and_others(&nodes);
    let source = directory(&lab, "source", 5);
    put(first, &source);
    first.kill_machine();
    fs::remove_dir_all(first.data()).unwrap();
    let to = lab.path().join("fetched");
    // Some of it is there already, whole; another file is not what it should be.
    fs::create_dir_all(to.join("deep/er")).unwrap();
    fs::copy(source.join("large.bin"), to.join("large.bin")).unwrap();
    let get = ["data", "get", "cells", to.to_str().unwrap()];
    let said = wait_until(PATIENCE, "a majority answers", || {
        let said = second.muster(&get);
        (said.code == 0).then_some(said.out)
    });
    println!("{said}");
    assert!(
        said.contains("of cells@1 in") && said.contains("1 was there already"),
        "{said}"
    );
    for path in ["large.bin", "deep/er/labels.csv", "deep/er/latest.csv"] {
        assert_eq!(
            fs::read(to.join(path)).unwrap(),
            fs::read(source.join(path)).unwrap()
        );
    }
    assert!(to.join("empty").is_dir());
    fs::write(to.join("large.bin"), "damaged").unwrap();
    let refused = leader.muster(&get).failure(1);
    assert!(refused.contains("large.bin exists already"), "{refused}");
}

#[test]
#[expect(clippy::too_many_lines, reason = "a list of refusals")]
fn versions_are_pinned_removed_and_refused_with_their_reasons() {
    let lab = Lab::new();
    let node = lab.one();
    let none = node.muster(&["data", "ls"]).success();
    assert!(none.contains("muster data put"), "{none}");
    put(&node, &directory(&lab, "source", 1));
    node.muster(&["data", "pin", "cells@1"]).success();
    let waits = node.submit(&[
        "--data",
        "cells",
        "--constraint",
        "node=nowhere",
        "--",
        "true",
    ]);
    for (arguments, expected) in [
        (vec!["data", "rm", "cells@1"], "pinned by"),
        (vec!["data", "rm", "cells"], "give a version"),
        (vec!["data", "rm", "cells@9"], "there is no cells@9"),
        (
            vec!["data", "get", "other", "/tmp/never"],
            "there is no data set other",
        ),
        (
            vec!["data", "put", "/nonexistent", "--name", "x"],
            "/nonexistent",
        ),
        (
            vec!["data", "put", ".", "--name", "../x"],
            "no name of a data set",
        ),
        (
            vec!["run", "--no-source", "--data", "other", "--", "true"],
            "there is no data set other",
        ),
        (
            vec![
                "run",
                "--no-source",
                "--data",
                "cells:in/../x",
                "--",
                "true",
            ],
            "cannot be a path",
        ),
        (
            vec![
                "run",
                "--no-source",
                "--data",
                "cells",
                "--data",
                "cells",
                "--",
                "true",
            ],
            "named twice",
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
    node.muster(&["data", "unpin", "cells@1"]).success();
    let refused = node.muster(&["data", "rm", "cells@1"]).failure(1);
    assert!(
        refused.contains(&format!("is read by {waits}")),
        "{refused}"
    );
    node.muster(&["stop", &waits]).success();
    node.muster(&["data", "rm", "cells@1"]).success();
    assert!(versions(&node).is_empty());
    let ledger = node.muster(&["audit"]).success();
    for word in ["data-put", "data-pinned", "data-unpinned", "data-removed"] {
        assert!(ledger.contains(word), "{word} is not in\n{ledger}");
    }
}

#[test]
fn a_data_set_has_as_many_copies_and_versions_as_was_said_and_the_rest_can_go() {
    let lab = Lab::new();
    let mut machines = ["a", "b", "c"].map(|name| lab.machine(name));
    for machine in &mut machines {
        let looks_often = ("MUSTER_COPIES_REMADE_AFTER".to_owned(), "6s".to_owned());
        machine.variables.push(looks_often);
    }
    // At first the last one keeps none for others: it must fetch.
    set_keeps_blobs(&machines[2], false);
    let nodes = cluster_of(machines);
    let root = directory(&lab, "first", 1);
    // Large enough to come in parts from everybody who has it.
    let large: Vec<u8> = (0..36_000_000_u32).map(|at| (at / 7 % 253) as u8).collect();
    fs::write(root.join("shard.bin"), &large).unwrap();
    let path = root.to_str().unwrap();
    let put = |more: &[&str]| {
        let words = [&["data", "put", path, "--name", "cells"], more].concat();
        nodes[0].muster(&words).success()
    };
    put(&[]);
    let last = &nodes[2];
    assert!(!has_blob(last, &large));
    let read = ["--data", "cells", "--prefer-node", &last.name];
    let script = ["--", "sh", "-c", "wc -c < $MUSTER_DATA_CELLS/shard.bin"];
    let id = nodes[0].submit(&[&read[..], &script].concat());
    assert_eq!(nodes[0].wait_end(&id).summary.state, "finished");
    assert!(nodes[0].logs(&id).contains("36000000"));
    assert!(
        last.log().contains("large blob fetched"),
        "it did not come in parts"
    );

    last.terminate();
    set_keeps_blobs(last, true);
    last.up(&[]);
    fs::write(root.join("added.txt"), "more").unwrap();
    put(&["--copies", "3", "--keep", "1"]);
    assert_eq!(versions(&nodes[0]), [("cells".to_owned(), 2)]);
    wait_until(PATIENCE, "all three have the new file", || {
        nodes
            .iter()
            .all(|node| has_blob(node, b"more"))
            .then_some(())
    });
    let view: service::view::StorageView = nodes[1].ask(&["data", "gc", "--dry-run"]);
    println!(
        "{}",
        nodes[1].muster(&["data", "gc", "--dry-run"]).success()
    );
    assert_eq!(view.nodes.len(), 3);
    for node in &view.nodes {
        assert!(
            node.named.bytes > 36_000_000 && node.silent.is_empty(),
            "{node:?}"
        );
    }
    assert!(!view.removed);
}

fn has_blob(node: &Node, content: &[u8]) -> bool {
    let name = types::BlobHash::of(content).to_string();
    let (shard, rest) = name.split_at(2);
    node.data().join("blobs").join(shard).join(rest).exists()
}

/// Machines a, b and c, of which c alone keeps blobs for others.
fn with_one_storage_machine(lab: &Lab) -> [Node; 3] {
    let machines = ["a", "b", "c"].map(|name| lab.machine(name));
    for node in &machines[..2] {
        set_keeps_blobs(node, false);
    }
    cluster_of(machines)
}

/// Whether it keeps blobs for others, from its next start on.
fn set_keeps_blobs(node: &Node, keeps: bool) {
    let file = node.data().join("muster.toml");
    let settings = fs::read_to_string(&file).unwrap();
    let [now, was] = [keeps, !keeps].map(|keeps| format!("keeps_blobs = {keeps}"));
    fs::write(&file, settings.replace(&was, &now)).unwrap();
}

#[test]
fn a_rerun_leaves_the_data_where_it_is() {
    let lab = Lab::new();
    let [a, b, _c] = with_one_storage_machine(&lab);
    let source = directory(&lab, "source", 6);
    put(&b, &source);
    let id = b.submit(&["--constraint", "machine=c", "--data", "cells", "--", "true"]);
    b.wait_end(&id);
    let large = fs::read(source.join("large.bin")).unwrap();
    assert!(has_blob(&b, &large) && !has_blob(&a, &large));
    for again in ["rerun", "clone"] {
        let reply: SubmitReply = a.ask(&[again, &id]);
        let ended = a.wait_end(&reply.id);
        assert_eq!(ended.summary.state, "finished", "{ended:?}");
        assert!(!has_blob(&a, &large), "{again} brought it here");
    }
}

#[test]
fn one_that_reads_a_data_set_goes_where_that_is() {
    let lab = Lab::new();
    let nodes = with_one_storage_machine(&lab);
    for (seed, name) in [(1, "one"), (2, "two"), (3, "three")] {
        let path = directory(&lab, name, seed);
        let path = path.to_str().unwrap();
        let line = ["data", "put", path, "--name", name];
        nodes[0].muster(&line).success();
        let id = nodes[0].submit(&["--data", name, "--", "true"]);
        let detail = nodes[0].wait_end(&id);
        assert_eq!(detail.summary.state, "finished", "{detail:?}");
        assert_eq!(detail.attempts[0].nodes[0].name, "c");
    }
}

#[test]
fn an_interrupted_upload_continues_where_it_stopped_and_starts_again_if_that_part_is_damaged() {
    use std::io::Write as _;

    let lab = Lab::new();
    let node = lab.one();
    for (fill, sent_before) in [(1, 1), (2, 9)] {
        let root = lab.path().join(format!("shards{fill}"));
        fs::create_dir(&root).unwrap();
        let (content, part) = (vec![fill; 33 << 20], vec![sent_before; 20 << 20]);
        fs::write(root.join("shard.tar"), &content).unwrap();
        let path = format!("/api/v1/blobs/{}", types::BlobHash::of(&content));
        let mut stream = std::os::unix::net::UnixStream::connect(&node.socket).unwrap();
        let head = format!(
            "PUT {path}?offset=0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
            content.len()
        );
        stream
            .write_all(&[head.as_bytes(), &part].concat())
            .unwrap();
        let received = || node.get(&format!("{path}/upload")).1;
        wait_until(PATIENCE, "the first part is stored", || {
            received().contains(&part.len().to_string()).then_some(())
        });
        drop(stream);
        let partial = crate::harness::entries(&node.data().join("blobs/partial")).remove(0);
        let kept = fs::File::open(partial).unwrap();

        put(&node, &root);
        assert_eq!(
            kept.metadata().unwrap().len(),
            content.len() as u64,
            "the kept part was continued"
        );
        let copy = lab.path().join(format!("copy{fill}"));
        node.muster(&["data", "get", "cells", copy.to_str().unwrap()])
            .success();
        assert!(fs::read(copy.join("shard.tar")).unwrap() == content);
    }
    let (_, page) = node.get("/api/v1/data/cells/files?offset=1&limit=1");
    assert!(page.contains(r#""entries":[]"#), "{page}");
    assert_eq!(
        node.get(&format!("/api/v1/blobs/{}", "0".repeat(64))).0,
        404
    );
}
