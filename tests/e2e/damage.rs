//! A file of a stopped node that its disk has changed: the node does not start, and says why in one line.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use crate::harness::{FAR, Lab, Node, PATIENCE, entries, run, wait_until};

/// The one snapshot of a node that was restored: its store begins with it.
fn snapshot_of(node: &Node) -> PathBuf {
    let mut found = entries(&node.data().join("raft/snapshots"));
    found.retain(|path| path.extension().is_some_and(|end| end == "snap"));
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

#[test]
fn a_failed_checksum_ends_the_process_with_one_line_that_says_where_and_what_to_do() {
    let lab = Lab::new();
    let a = lab.one();
    let queued = a.submit(&FAR);
    let backup = lab.path().join("all.backup");
    a.muster(&["backup", &backup.display().to_string()])
        .success();
    let copy = lab.machine("r");
    let mut restore = copy.program();
    restore.arg("restore").arg(&backup);
    restore.arg("--data-dir").arg(copy.data());
    run(&mut restore, "muster restore").success();

    let file = snapshot_of(&copy);
    let whole = fs::read(&file).unwrap();
    let mut damaged = whole.clone();
    let at = whole.len() - 100;
    damaged[at] ^= 0x10;
    fs::write(&file, &damaged).unwrap();
    copy.spawn(&[]);
    let ended = copy.wait_gone();
    assert_eq!(ended.code(), Some(1), "{ended}");
    let log = copy.log();
    let name = file.display().to_string();
    let why: Vec<_> = log
        .lines()
        .filter(|line| line.starts_with("error: "))
        .collect();
    let [line] = why[..] else {
        panic!("not one line that says why: {log}")
    };
    for word in [
        &*name,
        "the snapshot",
        "checksum",
        "--rejoin",
        "muster restore",
    ] {
        assert!(line.contains(word), "{word} is not in {line}");
    }
    assert_eq!(fs::read(&file).unwrap(), damaged, "it is left as it is");

    // With the bit as it was it starts, and has everything.
    fs::write(&file, &whole).unwrap();
    copy.up(&[]);
    assert_eq!(copy.show(&queued).summary.state, "queued");
}

#[test]
fn code_that_was_damaged_on_its_disk_comes_whole_from_another_machine() {
    let lab = Lab::new();
    let nodes = lab.three();
    let code = lab.path().join("code");
    fs::create_dir(&code).unwrap();
    fs::write(code.join("train.sh"), "echo whole and sound\n").unwrap();
    let run = |node: &Node| {
        let place = format!("machine={}", node.name);
        let line = ["--constraint", &place, "--", "sh", "train.sh"];
        let id = nodes[0].submit_code(&code, &line);
        let detail = nodes[0].wait_end(&id);
        (detail.summary.state, nodes[0].logs(&id))
    };
    let hash = types::BlobHash::of(b"echo whole and sound\n").to_string();
    let file_at = |node: &Node| node.data().join("blobs").join(&hash[..2]).join(&hash[2..]);
    let sound = ("finished".to_owned(), "whole and sound\n".to_owned());
    for node in &nodes {
        assert_eq!(run(node), sound);
    }
    let file = file_at(&nodes[1]);
    // Written over in place, as a disk does it.
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    fs::write(&file, "echo broken and bad!\n").unwrap();
    assert_eq!(run(&nodes[1]), sound);
    assert_eq!(fs::read(&file).unwrap(), b"echo whole and sound\n");
}

#[test]
fn a_damaged_file_is_never_downloaded_whole() {
    let lab = Lab::new();
    let nodes = lab.three();
    let node = &nodes[0];
    for bytes in [100, 65 << 20] {
        let content = "a".repeat(bytes);
        let id = node.submit(&[
            "--",
            "sh",
            "-c",
            &format!("head -c {bytes} /dev/zero | tr '\\0' a > model.pt"),
        ]);
        node.wait_end(&id);
        let get = |node: &Node| node.muster(&["get", &id, "model.pt", "--to", "-"]);
        assert!(nodes.iter().all(|node| get(node).success() == content));

        let hash = types::BlobHash::of(content.as_bytes()).to_string();
        let file = node.data().join("blobs").join(&hash[..2]).join(&hash[2..]);
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        fs::write(&file, content.replacen('a', "b", 1)).unwrap();
        let first = get(node);
        assert_eq!(
            (first.code == 0, first.out.len() == bytes),
            (bytes == 100, bytes == 100)
        );
        assert!(first.code != 0 || first.out == content);
        wait_until(PATIENCE, "the damaged file is set aside", || {
            file.with_extension("damaged").exists().then_some(())
        });
        assert!(get(node).success() == content);
    }
}
