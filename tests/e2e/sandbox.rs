//! What experiments get of their machine and what they are kept from, and `muster doctor`, which says so.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use service::view::{CheckView, DoctorView, WhyView};

use crate::harness::{Lab, Node};
use crate::secrets::{is_root, leave_out_job_user};

fn checks(node: &Node) -> Vec<CheckView> {
    let mut view: DoctorView = node.ask(&["doctor"]);
    view.machines.swap_remove(0).checks
}

fn state<'a>(checks: &'a [CheckView], name: &str) -> &'a CheckView {
    let found = checks.iter().find(|check| check.name == name);
    found.unwrap_or_else(|| panic!("no {name} in {checks:?}"))
}

/// Directories of a machine that everybody may write to, as far as file rights go.
fn lend(path: &Path) {
    fs::create_dir_all(path).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
    fs::write(path.join("file"), "lent").unwrap();
}

#[test]
fn directories_of_a_machine_are_lent_to_who_asks_and_the_others_are_not_written() {
    if !is_root() {
        return;
    }
    let lab = Lab::new();
    fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let node = lab.machine("a");
    leave_out_job_user(&node);
    // Not below /tmp, of which experiments have one of their own.
    let root = tempfile::tempdir_in("/var/lib").unwrap();
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let (data, scratch) = (root.path().join("data"), root.path().join("scratch"));
    lend(&data);
    lend(&scratch);
    let file = node.data().join("muster.toml");
    let settings = fs::read_to_string(&file).unwrap();
    let (read, write) = (data.display(), scratch.display());
    let mounts = format!("{settings}\n[mounts]\nallowed = [\"{read}\", \"{write}:rw\"]\n");
    fs::write(&file, mounts).unwrap();
    node.up(&["--new"]);

    let found = checks(&node);
    assert_eq!(state(&found, "apart").state, "ok", "{found:?}");
    let limits_writes = state(&found, "writes").found.contains("Landlock: exp");
    let script = format!(
        "cat {read}/file; echo x > {read}/new && echo WRITES data; echo x > {write}/new && echo writes; ls /proc | grep -c '^[0-9]'"
    );
    let run = |mounts: &[&str]| {
        let arguments = [mounts, &["--", "sh", "-c", &script]].concat();
        let experiment = node.submit(&arguments);
        node.wait_end(&experiment);
        node.logs(&experiment)
    };
    let [read_only, written] = [format!("--mount={read}:ro"), format!("--mount={write}")];
    let said = run(&[&read_only, &written]);
    assert!(said.contains("lent") && said.contains("writes\n"), "{said}");
    assert_eq!(said.contains("WRITES data"), !limits_writes, "{said}");
    let without = run(&[]);
    assert_eq!(without.contains("writes\n"), !limits_writes, "{without}");

    let waits = node.submit(&[&format!("--mount={read}"), "--", "true"]);
    let why: WhyView = node.ask(&["why", &waits]);
    let reason = why.nodes[0].reasons.join(" ");
    assert!(reason.contains("does not allow --mount"), "{reason}");
    // A directory that is allowed and gone is missing, and doctor fails for it.
    fs::remove_dir_all(&scratch).unwrap();
    let doctor = node.muster(&["doctor"]);
    assert_eq!(doctor.code, 1, "{}", doctor.out);
    assert!(doctor.out.contains("missing mount"), "{}", doctor.out);
}

#[test]
fn what_an_experiment_leaves_in_shared_memory_is_its_own_and_goes_with_it() {
    if !is_root() {
        return;
    }
    let lab = Lab::new();
    fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let a = lab.machine("a");
    leave_out_job_user(&a);
    a.up(&["--new"]);
    let name = format!("muster-test-{}", std::process::id());
    let script = format!("ls /dev/shm | wc -l; echo x > /dev/shm/{name}; cat /dev/shm/{name}");
    let id = a.submit(&["--", "sh", "-c", &script]);
    assert_eq!(a.wait_end(&id).summary.state, "finished");
    assert_eq!(a.logs(&id), "0\nx\n");
    assert!(!Path::new("/dev/shm").join(&name).exists());

    let script = "cd /dev; mkdir shm/a; cd shm; echo 1 | tee a/fit.pt a/scan.png a/scores.csv pred.csv torch_1_2";
    let id = a.submit(&["--", "sh", "-c", script]);
    a.wait_end(&id);
    let page = a.muster(&["show", &id]).success();
    assert!(
        page.contains(" a/fit.pt, a/scores.csv, pred.csv (in /dev/shm"),
        "{page}"
    );
}
