//! `muster verify` compares the results of an ordinary project.

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn verify_takes_the_finished_rerun_of_a_stopped_experiment_by_its_name() {
    let lab = Lab::new();
    let node = lab.one();
    let go = lab.path().join("go");
    let script = format!(
        "until [ -e {} ]; do sleep 0.05; done; echo loss 0.5",
        go.display()
    );
    let first = node.submit(&["--name", "fit", "--", "sh", "-c", &script]);
    node.wait_state(&first, &["running"]);
    node.muster(&["stop", "fit"]).success();
    node.wait_end(&first);
    std::fs::write(go, "").unwrap();
    node.muster(&["rerun", "fit"]).success();
    node.muster(&["wait", "fit"]).success();
    node.muster(&["verify", "fit", "--report", lab.path().to_str().unwrap()])
        .success();
}

#[test]
fn the_repetition_of_verify_stays_in_the_project() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo 1 > out.txt")]);
    let job = ran(&node, &root, "--project study sh t.sh", &[]);
    let mut verify = node.client(&["verify", &job.id]);
    super::run(verify.current_dir(lab.path()), "muster verify").success();
    let list = node
        .muster(&["ls", "--all", "--project", "study"])
        .success();
    assert_eq!(list.matches("t.sh").count(), 2, "{list}");
}

#[test]
fn verify_pairs_a_model_with_a_short_id_only_if_it_is_the_same() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "n=$(echo $MUSTER_EXPERIMENT_ID | cksum | cut -c2-6); echo ${1:-$n} >run_$n.ckpt";
    let root = checkout(&lab, &[("t.sh", script)]);
    for (line, code) in [("sh t.sh same", 0), ("sh t.sh", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(
            (report.code, report.out.contains("the name of")),
            (code, code == 0),
            "{report:?}"
        );
    }
}

#[test]
fn verify_fails_on_other_predictions_in_a_text_file_but_not_on_another_duration() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo step 1 loss 0.5; n=$(echo $MUSTER_EXPERIMENT_ID | cksum | cut -c2-7)\n\
        echo $1 0.$n >predictions.txt";
    let root = checkout(&lab, &[("t.sh", script)]);
    for (line, code) in [("sh t.sh elapsed", 0), ("sh t.sh cat", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{report:?}");
    }
}

#[test]
fn verify_compares_the_content_of_compressed_results() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"
import gzip, io, os, sys, tarfile, time, zipfile
print("step 1 loss 0.5")
path, member, varies = sys.argv[1:]
text = f"id,dice\n1,0.{time.time_ns() if varies == 'content' else 5}\n".encode()
if ".tar" in path or path.endswith(".tgz"):
    with tarfile.open(path, "w:gz" if path.endswith("gz") else "w") as archive:
        entry = tarfile.TarInfo(member)
        entry.size, entry.mtime = len(text), time.time_ns() % 10**9
        archive.addfile(entry, io.BytesIO(text))
elif varies == "order":
    with zipfile.ZipFile(path, "w") as archive:
        for number, name in enumerate(sorted("abcdefghijklmnop", key=lambda _: os.urandom(8))):
            archive.writestr(name + member, str(number))
elif path.endswith(".gz"):
    with gzip.GzipFile(path, "wb", mtime=time.time_ns() % 10**9) as file:
        file.write(text)
else:
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr(member, text)
        archive.writestr("data", str(time.time_ns()))
"#;
    let root = checkout(&lab, &[("t.py", script)]);
    for (arguments, code) in [
        ("mask.nii.gz - content", 3),
        ("mask.nii.gz - time", 0),
        ("scores.csv.gz - content", 3),
        ("scores.csv.gz - time", 0),
        ("train.log.gz - content", 0),
        ("submission.zip test.csv content", 3),
        ("submission.zip test.csv time", 0),
        ("ppo.zip policy.pth content", 3),
        ("logs.zip train.csv content", 0),
        ("submission.zip .csv order", 3),
        ("model.tar.gz model.pth content", 3),
        ("model.tgz model.pth time", 0),
        ("predictions.tar test.csv content", 3),
    ] {
        let job = ran(&node, &root, &format!("python3 t.py {arguments}"), &[]);
        let mut command = node.client(&["verify", &job.id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{arguments}: {report:?}");
    }
}

#[test]
fn verify_accepts_a_pytorch_model_that_only_stores_another_file_name() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os, sys, zipfile\nown = os.environ['MUSTER_EXPERIMENT_ID']\nprint('step 1 loss 0.5')\n\
        with zipfile.ZipFile('m.pt', 'w') as file: file.writestr(own + '/data.pkl', own * len(sys.argv[1:]))";
    let root = checkout(&lab, &[("t.py", script)]);
    for (line, code) in [("python3 t.py", 0), ("python3 t.py other", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{report:?}");
    }
}
