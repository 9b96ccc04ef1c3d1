//! What a job saves just before its end.

use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::{checkout, ran};
use crate::harness::{Lab, Node, PATIENCE, processes_whose, run, wait_moment, wait_until};

/// Saves `first`, and runs `end` once that is stored. The file stays open, so that no poll stores a later version.
fn saving(lab: &Lab, node: &Node, options: &[&str], end: &str) -> String {
    let script = format!(
        "[ -e ck/m.pt ] && echo resumed $(cat ck/m.pt) $(ls) && exit
echo first >ck/m.pt; until [ -e .go ]; do sleep 0.1; done; exec 3>>ck/m.pt; {end}"
    );
    let words = [
        "--json",
        "run",
        "--checkpoint",
        "ck",
        "--stop-when",
        "loss < 1",
    ];
    let mut command = node.client(&[&words, options, &["sh", "t.sh"]].concat());
    let reply = run(
        command.current_dir(checkout(lab, &[("t.sh", &script)])),
        "muster run",
    )
    .success();
    let id = serde_json::from_str::<service::view::SubmitReply>(&reply)
        .unwrap()
        .id;
    proceed(node, &id);
    id
}

/// Creates `.go` once a checkpoint is stored.
fn proceed(node: &Node, id: &str) {
    wait_until(PATIENCE, "a checkpoint is stored", || {
        node.show(id).checkpoints.pop()
    });
    // The job's end may end this command too.
    node.muster(&["exec", id, "--", "touch", ".go"]);
}

fn ended(lab: &Lab, node: &Node, options: &[&str], end: &str) -> String {
    let id = saving(lab, node, options, end);
    node.wait_end(&id);
    id
}

fn file(node: &Node, id: &str, path: &str) -> String {
    node.muster(&["get", id, path, "--to", "-"]).success()
}

#[test]
fn the_newest_model_is_kept_after_a_stop_rule_or_an_exception() {
    let lab = Lab::new();
    let node = lab.one();
    for end in [
        "exec 3>&-; echo epoch 2 loss 0.5; exec sleep 600",
        "echo 'RuntimeError: CUDA out of memory. Tried to allocate 2.00 GiB' >&2; exit 1",
    ] {
        let id = ended(&lab, &node, &[], &format!("echo second >ck/m.pt; {end}"));
        assert_eq!(file(&node, &id, "ck/m.pt"), "second\n", "{end}");
    }
}

#[test]
fn a_model_that_may_be_incomplete_is_kept_beside_the_last_complete_one() {
    let lab = Lab::new();
    let node = lab.one();
    for (text, end) in [
        ("second", "echo second >ck/m.pt; kill -9 $$"),
        (
            "second",
            "echo second >ck/m.pt; echo epoch 2 loss 0.5 >line; exec tail -f line",
        ),
        (
            "se",
            "exec 3>&-; trap 'exec >ck/m.pt; echo se; exit 0' TERM; echo epoch 2 loss 0.5; while :; do sleep 0.1; done",
        ),
        // An exception, a launcher that is slow to notice one, and a pipe that hides the exit code.
        ("se", "echo se >ck/m.pt; exit 1"),
        ("se", "echo se >ck/m.pt; exec 3>&-; sleep 4; exit 1"),
        ("PK\x03\x04 longer", r"printf 'PK\3\4 longer' >ck/m.pt"),
    ] {
        let id = ended(&lab, &node, &[], end);
        assert_eq!(file(&node, &id, "ck/m.pt"), "first\n", "{end}");
        assert_eq!(file(&node, &id, "@unconfirmed/ck/m.pt").trim(), text);
        let page = node.muster(&["show", &id]).success();
        assert!(page.contains("under @unconfirmed/"), "{page}");
    }
    let id = ended(
        &lab,
        &node,
        &["--retries", "1"],
        "echo se >ck/m.pt; kill -9 $$",
    );
    let log = node.logs(&id);
    assert!(log.contains("resumed first ck t.sh\n"), "{log}");
}

#[test]
fn a_file_that_only_the_jobs_death_closed_is_no_checkpoint() {
    let lab = Lab::new();
    let node = lab.one();
    let id = saving(&lab, &node, &[], "echo se >ck/m.pt; exec sleep 601");
    let find = |text: &str| {
        processes_whose(|facts| facts.belongs_below(lab.path()) && facts.arguments.contains(text))
    };
    let job = wait_until(PATIENCE, "the job saves", || find("sleep 601").pop());
    let parent_of = |pid: &Pid| {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
        Pid::from_raw(stat.split(' ').nth(3)?.parse().ok()?)
    };
    let helpers = find("hold-attempt");
    let ancestors = std::iter::successors(Some(job), parent_of);
    let holder = ancestors
        .filter(|pid| helpers.contains(pid))
        .last()
        .unwrap();

    // The node polls the checkpoint several times before it learns of the job's end.
    kill_process(holder, Signal::STOP).unwrap();
    kill_process(job, Signal::KILL).unwrap();
    wait_moment(Instant::now() + Duration::from_secs(4));
    kill_process(holder, Signal::CONT).unwrap();

    node.wait_end(&id);
    assert_eq!(file(&node, &id, "ck/m.pt"), "first\n");
    assert_eq!(file(&node, &id, "@unconfirmed/ck/m.pt"), "se\n");
}

#[test]
fn a_successful_job_may_shrink_its_model() {
    let lab = Lab::new();
    let node = lab.one();
    let id = ended(&lab, &node, &[], "echo se >ck/m.pt");
    assert_eq!(file(&node, &id, "ck/m.pt"), "se\n");
}

#[test]
fn a_stop_waits_for_the_further_files_of_a_save() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import time
with open('model.pt', 'w'):
    print('step 1: loss 9')
    time.sleep(3)
time.sleep(0.05)
with open('optimizer.pt', 'w') as file:
    file.write('state')
time.sleep(600)";
    let root = checkout(&lab, &[("train.py", script)]);
    let line = "--env-mode none --stop-when loss>5 --grace 60s python3 train.py";
    let job = ran(&node, &root, line, &[]);
    assert_eq!(file(&node, &job.id, "optimizer.pt"), "state");
}

/// Saves a text as a pickle, or in an archive with the layout of `torch.save`, whose storage may be missing.
const FORMATS: &str = r"import io, os, pathlib, pickle, time, zipfile
def archive(text, has_storage=True):
    class Pickler(pickle.Pickler):
        def persistent_id(self, value):
            return ('storage', 'FloatStorage', '0', 'cpu', 1) if value is ... else None
    content = io.BytesIO()
    with zipfile.ZipFile(content, 'w') as members:
        with members.open('m/data.pkl', 'w') as file:
            Pickler(file, 2).dump([text, ...])
        members.writestr('m/data/0' if has_storage else 'm/version', 'weights')
    return content.getvalue()
def wait():
    while not os.path.exists('.go'):
        time.sleep(0.1)
";

fn submit_python(node: &Node, script: &str) -> String {
    let script = format!("{FORMATS}{script}");
    node.submit(&[
        "--checkpoint",
        "ck",
        "--retries",
        "1",
        "--",
        "python3",
        "-c",
        &script,
    ])
}

#[test]
fn the_content_of_a_file_decides_whether_a_retry_gets_it() {
    let lab = Lab::new();
    let node = lab.one();
    for (name, second, is_complete) in [
        ("m.pt", "archive('second')", true),
        ("m.pkl", "pickle.dumps('second')", true),
        ("actor", "archive('second' * 999, False)", false),
        (
            "m.pt",
            "archive('second' * 999).replace(b'weights', b'damaged')",
            false,
        ),
        ("m.pkl", "pickle.dumps('second' + '.' * 9999)[:-9]", false),
    ] {
        let script = format!(
            "path = pathlib.Path('ck/{name}')
if path.exists():
    exit(print(str(b'second' in path.read_bytes()).lower()))
path.write_bytes(archive('first' * 999))
wait()
path.write_bytes({second})
exit(1)"
        );
        let id = submit_python(&node, &script);
        proceed(&node, &id);
        node.wait_end(&id);
        assert_eq!(node.logs(&id).trim(), is_complete.to_string(), "{second}");
    }
}

#[test]
fn a_broken_first_save_is_no_checkpoint() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "print(os.listdir('ck'))
pathlib.Path('ck/m.pt').write_bytes(archive('first', False))
exit(1)";
    let id = submit_python(&node, script);
    node.wait_end(&id);
    assert_eq!(node.logs(&id).lines().last(), Some("[]"));
    let list = node.muster(&["get", &id, "--list"]).success();
    assert!(list.contains("@unconfirmed/ck/m.pt"), "{list}");
}

#[test]
fn a_save_that_fails_directly_after_a_restore_leaves_the_restored_model() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "path = pathlib.Path('ck/m.pt')
path.write_text('se' if path.exists() else 'first')
exit(1)";
    let id = submit_python(&node, script);
    node.wait_end(&id);
    assert_eq!(file(&node, &id, "ck/m.pt"), "first");
    assert_eq!(file(&node, &id, "@unconfirmed/ck/m.pt"), "se");
}

#[test]
fn a_stop_waits_for_a_checkpoint_without_an_extension() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import time
with open('state/actor', 'w') as file:
    print('step 1: loss 9')
    time.sleep(3)
    file.write('weights')
time.sleep(600)";
    let root = checkout(&lab, &[("train.py", script)]);
    let line = "--env-mode none --checkpoint state --stop-when loss>5 --grace 60s python3 train.py";
    let job = ran(&node, &root, line, &[]);
    assert_eq!(file(&node, &job.id, "state/actor"), "weights");
}

#[test]
#[ignore = "over a minute: .ci/run slow"]
fn a_smaller_model_becomes_the_checkpoint_if_the_job_runs_on() {
    let lab = Lab::new();
    let node = lab.one();
    let id = saving(&lab, &node, &[], "echo se >ck/m.pt; exec sleep 600 3>&-");
    wait_until(PATIENCE + Duration::from_mins(1), "it is stored", || {
        let stored = node.show(&id).checkpoints;
        stored.into_iter().find(|one| one.bytes == 3)
    });
    let log = node.muster(&["logs", &id]).err;
    assert!(log.contains("ck/m.pt is smaller"), "{log}");
}
