//! What is kept of a working tree, and what a resumed attempt finds.

use std::fs;

use service::view::{GroupReply, SubmitReply};

use super::{file, files, follow, ran, write};
use crate::harness::{Lab, PATIENCE, wait_until};

#[test]
fn new_and_changed_files_are_kept_without_caches() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    write(
        &code,
        &[
            ("src/same.txt", "same"),
            ("src/notes.txt", "old\n"),
            ("top.txt", "top"),
        ],
    );
    super::shell(&code, "git init -q; git add .; git commit -qm code");
    let script = "mkdir -p env __pycache__ ../logs; touch env/pyvenv.cfg env/x __pycache__/x.pyc; \
        echo new >> notes.txt; echo weights > model.pt; echo log > ../logs/a.log";
    let id = node.submit_code(&code.join("src"), &["--", "sh", "-ec", script]);
    node.wait_end(&id);
    assert_eq!(
        files(&node, &id),
        ["@root/logs/a.log", "model.pt", "notes.txt"]
    );
    assert_eq!(file(&node, &id, "@root/logs/a.log"), "log\n");

    let clone: SubmitReply = node.ask(&["clone", &id, "--output", "same.txt"]);
    node.wait_end(&clone.id);
    assert_eq!(
        files(&node, &clone.id),
        ["@root/logs/a.log", "model.pt", "notes.txt", "same.txt"]
    );

    let nothing = ran(&node, &["--no-outputs"], "touch model.pt");
    assert!(node.muster(&["get", &nothing]).err.contains("--no-outputs"));
}

#[test]
fn outputs_take_globs_and_parameters_and_losses_are_reported() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p runs/3 a/b; touch runs/3/m a/b/x.png a/y.txt top.png";
    let options = [
        "--param",
        "seed=3",
        "--output",
        "runs/{seed}",
        "--output",
        "**/*.png",
    ];
    assert_eq!(
        files(&node, &ran(&node, &options, script)),
        ["a/b/x.png", "runs/3/m", "top.png"]
    );
    let escape = [
        "run",
        "--no-source",
        "--param",
        "to=..",
        "--checkpoint",
        "{to}/x",
        "--",
        "true",
    ];
    assert!(node.muster(&escape).err.contains("../x"));

    let code = lab.path().join("code");
    write(&code, &[("a.txt", "")]);
    let script = "head -c 900 /dev/zero > a.dat; head -c 900 /dev/zero > z.pt";
    let options = [
        "--output",
        ".",
        "--output",
        "*.onnx",
        "--output-limit",
        "1KiB",
        "--",
        "sh",
        "-c",
        script,
    ];
    let said = follow(&node, &code, &options).err;
    for part in ["outputs: 1 file", "not kept: *.onnx", "not kept: a.dat"] {
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn a_sweep_is_fetched_and_measured_as_a_whole() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo '{w}' > w.txt; echo metric: loss=2 step=1";
    let sweep: GroupReply = node.ask(&[
        "run",
        "--no-source",
        "--sweep",
        "w=[1,2],[3]",
        "--",
        "sh",
        "-c",
        script,
    ]);
    let to = lab.path().join("all");
    for id in &sweep.experiments {
        node.wait_end(id);
    }
    node.muster(&["get", &sweep.id, "--to", to.to_str().unwrap()])
        .success();
    let read = |id: &String| fs::read_to_string(to.join(id).join("w.txt")).unwrap();
    assert_eq!(
        sweep.experiments.iter().map(read).collect::<Vec<_>>(),
        ["[1,2]\n", "[3]\n"]
    );
    let csv = node.muster(&["metrics", &sweep.id, "--csv"]).success();
    let starts: Vec<_> = csv
        .lines()
        .map(|line| line.split(',').next().unwrap())
        .collect();
    assert_eq!(
        starts,
        ["experiment", &sweep.experiments[0], &sweep.experiments[1]]
    );
    assert!(
        node.muster(&["metrics", &sweep.id])
            .success()
            .contains("w=[1,2]")
    );
}

#[test]
fn a_resumed_attempt_finds_its_path_its_outputs_and_its_checkpoint_file() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo $MUSTER_ATTEMPT >> state-7.json; pwd >> paths.txt; test $MUSTER_ATTEMPT = 3";
    let options = [
        "--retries",
        "2",
        "--param",
        "n=7",
        "--checkpoint",
        "state-{n}.json",
    ];
    let id = ran(&node, &options, script);
    assert_eq!(file(&node, &id, "state-7.json"), "1\n2\n3\n");
    let paths = file(&node, &id, "paths.txt");
    assert_eq!(paths.lines().count(), 3);
    // Where the machine has no mount namespaces, the job is told instead.
    let is_stable = paths == format!("{}\n", types::WORKSPACE_PATH).repeat(3);
    assert_ne!(
        is_stable,
        node.muster(&["logs", &id]).err.contains("fixed path"),
        "{paths}"
    );

    let script = "mkdir out; touch out/$MUSTER_ATTEMPT; test $MUSTER_ATTEMPT = 2";
    let restarted = ran(&node, &["--retries", "1"], script);
    assert_eq!(node.show(&restarted).summary.state, "finished");
    assert_eq!(files(&node, &restarted), ["out/1", "out/2"]);
}

#[test]
fn a_stopped_trainer_saves_before_its_workers_and_its_pipe_end() {
    let trainer = "\
import concurrent.futures, signal, time
if __name__ == '__main__':
    loader = concurrent.futures.ProcessPoolExecutor(1)
    loader.submit(int).result()
    asked = []
    signal.signal(signal.SIGTERM, lambda *_: asked.append(1))
    print('ready')
    while not asked:
        loader.submit(time.sleep, 0.1).result()
    loader.submit(time.sleep, 0.3).result()
    print('saving')
    open('model.txt', 'w').write('saved')
";
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    write(
        &code,
        &[
            ("train.py", trainer),
            ("launch.sh", "python3 train.py | cat\ntouch next-stage\n"),
        ],
    );
    let id = node.submit_code(
        &code,
        &[
            "--env-mode",
            "none",
            "--grace",
            "60s",
            "--",
            "sh",
            "launch.sh",
        ],
    );
    wait_until(PATIENCE, "the trainer is ready", || {
        node.muster(&["logs", &id])
            .out
            .contains("ready")
            .then_some(())
    });
    node.muster(&["stop", &id]).success();
    node.wait_end(&id);
    assert_eq!(files(&node, &id), ["model.txt"]);
}

#[test]
fn a_file_that_keeps_its_size_and_time_is_stored_with_its_new_content() {
    let lab = Lab::new();
    let node = lab.one();
    let (code, go) = (lab.path().join("code"), lab.path().join("go"));
    write(&code, &[("model.pt", "old"), ("a", "one"), ("b", "two")]);
    let script = format!(
        "cp -p model.pt time; for f in a b; do cp $f $f.pt; touch -r time $f.pt; done; cp -p a.pt ckpt/best.pt
        until [ -e {} ]; do sleep 0.05; done; cp -p b.pt ckpt/best.pt; cp -p b.pt model.pt",
        go.display()
    );
    let id = node.submit_code(
        &code,
        &[
            "--env-mode",
            "none",
            "--checkpoint",
            "ckpt",
            "--",
            "sh",
            "-ec",
            &script,
        ],
    );
    wait_until(PATIENCE, "the first checkpoint is stored", || {
        node.muster(&["show", &id])
            .out
            .contains("the newest is")
            .then_some(())
    });
    fs::write(go, "").unwrap();
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    assert_eq!(
        [
            file(&node, &id, "model.pt"),
            file(&node, &id, "ckpt/best.pt")
        ],
        ["two", "two"]
    );
    assert!(!files(&node, &id).contains(&"a".to_owned()));
}

#[test]
fn results_in_a_virtual_environment_are_named_unless_they_belong_to_it() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p run1/plots run1/lib/x; cd run1; echo 1 | tee pyvenv.cfg plots/roc.png lib/x/scores.csv";
    let page = node.muster(&["show", &ran(&node, &[], script)]).success();
    assert!(page.contains(" run1/plots/roc.png (in a cache"), "{page}");
}
