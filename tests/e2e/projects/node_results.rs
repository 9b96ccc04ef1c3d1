//! Results that a job leaves outside its working tree are kept or named.

use std::fs;
use std::path::Path;

use super::{checkout, ran};
use crate::harness::{Lab, Node};

/// A directory that jobs share with the node, whether or not they have their own `/tmp`.
fn scratch() -> (tempfile::TempDir, String) {
    let parent = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let place = parent.path().canonicalize().unwrap().join("study");
    fs::create_dir(&place).unwrap();
    (parent, place.display().to_string())
}

fn listing(node: &Node, root: &Path, line: &str) -> String {
    let job = ran(node, root, line, &[]);
    assert_eq!(node.show(&job.id).summary.state, "finished", "{}", job.log);
    node.muster(&["show", &job.id]).success()
}

#[test]
fn a_result_at_a_computed_absolute_path_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let save = "os.makedirs(os.path.dirname(p), exist_ok=True); open(p, 'w').write('1')";
    for (code, options, written) in [
        ("b = '@'\np = os.path.join(b, str(1 + 1), 'w')", "", "/2/w"),
        ("p = f'@/fold{1 + 1}/a/b/w.pt'", "", "/fold2/a/b/w.pt"),
        ("p = '@/scans/1.nii'[:-4] + '_m.nii'", "", "/scans/1_m.nii"),
        ("p = os.path.dirname('@/scans') + '/a.csv'", "", "/a.csv"),
        ("b = '@'\np = b + '/scans/1.nii'", "", "/scans/1.nii"),
        ("p = os.environ['B'] + '/x/w'", "--env B=@ ", "/x/w"),
        ("p = open('c.yaml').read()[3:] + '/w'", "", "/w"),
        ("p = open('out.txt').read() + '/w'", "", "/w"),
        ("p = open('.env').read()[2:] + '/w'", "", "/w"),
        (
            "import sys; p = open(sys.argv[1][1:]).read() + '/w'",
            "",
            "/w",
        ),
        ("b = '@'; p = b + '/mamba/w.pt'", "", "/mamba/w.pt"),
    ] {
        let (_scratch, place) = &scratch();
        fs::create_dir(format!("{place}/scans")).unwrap();
        fs::write(format!("{place}/scans/1.nii"), "old").unwrap();
        fs::write(format!("{place}/scans/earlier.pt"), "old").unwrap();
        let code = format!("import os\n{code}\n{save}").replace('@', place);
        let (yaml, dotenv) = (format!("b: {place}"), format!("B={place}"));
        let files = [
            ("t.py", &code),
            ("c.yaml", &yaml),
            (".env", &dotenv),
            ("out.txt", place),
            ("args", place),
        ];
        let root = checkout(&lab, &files.map(|(name, text)| (name, text.as_str())));
        let arguments = if code.contains("argv") { " @args" } else { "" };
        let line = format!("{}python3 t.py{arguments}", options.replace('@', place));
        let shown = listing(&node, &root, &line);
        let expected = format!("  {place}{written} (");
        assert!(shown.contains(&expected), "{code}: {shown}");
    }
}

#[test]
fn a_copy_that_keeps_its_modification_time_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let (_scratch, place) = &scratch();
    let script = format!("B={place}; echo w > m.pt; touch -d 2020-01-01 m.pt; mv m.pt $B");
    let shown = listing(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh");
    assert!(shown.contains(&format!("{place}/m.pt (")), "{shown}");
}

#[test]
fn inputs_caches_and_declared_directories_are_not_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, options) in [
        ("cat @/model.pt", ""),
        ("B=@; mkdir $B/hub; echo 1 > $B/hub/a.pt; : > $B/done", ""),
        ("B=@; echo 1 > $B/a.lock; echo 1 > $B/a; rm $B/a", ""),
        ("B=@; echo 1 > $B/last.pt", "--checkpoint @ "),
    ] {
        let (_scratch, place) = &scratch();
        fs::write(format!("{place}/model.pt"), "old").unwrap();
        let root = checkout(&lab, &[("t.sh", &script.replace('@', place))]);
        let line = format!("{options}sh t.sh").replace('@', place);
        let shown = listing(&node, &root, &line);
        assert!(!shown.contains("not kept"), "{script}: {shown}");
    }
}

/// A node whose `/var/tmp` is empty, except for what the shell code `setup` puts there.
fn with_own_var_tmp(lab: &Lab, setup: &str) -> Node {
    let mut node = lab.machine("a");
    let script = format!("mount -t tmpfs none /var/tmp; {setup}; exec \"$@\"");
    let wrapper = ["unshare", "--mount", "sh", "-ec", &script, "sh"];
    node.wrapper = wrapper.map(str::to_owned).to_vec();
    node.up(&["--new"]);
    node
}

#[test]
fn a_job_without_its_own_tmp_shares_no_new_file_above_the_checkout() {
    if !crate::secrets::is_root() {
        return;
    }
    let lab = Lab::new();
    let node = with_own_var_tmp(
        &lab,
        "cd /var/tmp; mkdir old; echo dir > old/a; echo file > b; ln -s b link; mkfifo pipe; cd /",
    );
    let script =
        "up=..; [ -e $up/cache/x ] || { mkdir $up/cache; echo $1 > $up/cache/x; }; cat $up/cache/x
mkdir $up/results; echo 1 > $up/results/roc.svg; echo 1 > $up/bert.model.ep0";
    // The path is computed, as a library's would be.
    let of_node = "v=$(printf '\\57var\\57tmp'); cat $v/old/a $v/b $v/link; echo new >> $v/old/a";
    let root = checkout(&lab, &[("t.sh", script), ("node.sh", of_node)]);
    for project in ["A", "B"] {
        let job = ran(&node, &root, &format!("sh t.sh {project}"), &[]);
        assert_eq!(job.log, format!("{project}\n"));
        let shown = node.muster(&["show", &job.id]).success();
        assert!(shown.contains("bert.model.ep0"), "{shown}");
        let kept = node.muster(&["get", &job.id, "--list"]).success();
        assert!(kept.contains("@tmp/results/roc.svg"), "{kept}");
    }

    // What the node has there stays shared.
    for expected in ["dir\nfile\nfile\n", "dir\nnew\nfile\nfile\n"] {
        assert_eq!(ran(&node, &root, "sh node.sh", &[]).log, expected);
    }
}

#[test]
fn a_job_without_its_own_tmp_can_empty_its_temporary_directory() {
    if !crate::secrets::is_root() {
        return;
    }
    let lab = Lab::new();
    let node = with_own_var_tmp(&lab, "mkdir /var/tmp/old");
    for code in [
        "rm -rf \"${TMPDIR:?}\"/*",
        "find $TMPDIR -mindepth 1 -delete",
        "scratch=$TMPDIR\nrm -rf ${scratch:?}/*",
    ] {
        let root = checkout(&lab, &[("t.sh", &format!("{code} && echo empty"))]);
        assert_eq!(ran(&node, &root, "sh t.sh", &[]).log, "empty\n", "{code}");
    }
}

#[test]
fn a_result_that_root_writes_two_levels_above_the_checkout_is_named() {
    if !crate::secrets::is_root() {
        return;
    }
    let lab = Lab::new();
    let setup = "cd /; mount -t tmpfs none /var; mkdir /var/tmp /var/log";
    let node = with_own_var_tmp(&lab, setup);
    let script = "mkdir -p ../../study; echo 1 > ../../study/w.pt; echo 1 > ../../log/other.csv";
    let root = checkout(&lab, &[("t.sh", script)]);
    // The second job overwrites the file.
    for _ in 0..2 {
        let shown = listing(&node, &root, "sh t.sh");
        assert!(shown.contains("/var/study/w.pt"), "{shown}");
        assert!(!shown.contains("other.csv"), "{shown}");
    }
}

#[test]
fn a_job_without_its_own_tmp_has_its_results_in_tmp_and_above_the_checkout_named() {
    if !crate::secrets::is_root() {
        return;
    }
    // A file in the place of the mount point keeps the node from mounting the working tree.
    for (obstacle, up, place) in [
        ("true", "/var/tmp/", "/var/tmp"),
        ("touch /var/tmp/muster-workspace", "..", ".."),
    ] {
        let lab = Lab::new();
        let node = with_own_var_tmp(&lab, obstacle);

        let own = lab.path().join("last.pt").display().to_string();
        let script = format!(
            "up={up}; mkdir $up/out; for f in best.pt out/loss.png out/w.pt; do echo 1 > $up/$f; done; F={own}; echo 1 > $F"
        );
        let root = checkout(&lab, &[("t.sh", &script), ("quiet.sh", "echo 1 > w.pt")]);
        let shown = listing(&node, &root, "sh t.sh");
        for name in ["best.pt", "out/loss.png", "out/w.pt"] {
            assert!(shown.contains(&format!("{place}/{name}")), "{shown}");
        }
        assert!(shown.contains(&own), "{shown}");
        let shown = listing(&node, &root, "sh quiet.sh");
        assert!(!shown.contains("not kept"), "{shown}");
    }
}

#[test]
fn scratch_files_do_not_push_a_result_out_of_the_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let long = "a".repeat(190);
    let script = format!(
        "cd $TMPDIR; mkdir -p extracted/{long} processed submission tmpx7k2m9qa; echo 1 > extracted/{long}/a.arrow
for i in $(seq 40); do echo 1 > extracted/image_$i.jpg; done
for f in processed/data.arrow submission/test.csv tmpx7k2m9qa/model.pt extracted/z_scores.csv; do echo 1 > $f; done"
    );
    let shown = listing(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh");
    for name in ["data.arrow", "test.csv", "model.pt", "z_scores.csv"] {
        assert!(shown.contains(name), "{shown}");
    }
}

#[test]
fn models_outside_the_working_tree_are_named_if_the_outputs_are_narrowed() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        "for f in a.txt own.pt $TMPDIR/b.txt $TMPDIR/above.pt ~/home.pt; do echo 1 > $f; done";
    let root = checkout(&lab, &[("t.sh", script)]);
    let shown = listing(&node, &root, "--output a.txt sh t.sh");
    let named = ["above.pt", "home.pt", "own.pt", "b.txt"].map(|name| shown.contains(name));
    assert_eq!(named, [true, true, false, false], "{shown}");
    let shown = listing(&node, &root, "--no-outputs sh t.sh");
    assert!(!shown.contains("not kept"), "{shown}");
}

#[test]
fn a_model_in_tmp_is_kept_with_the_files_of_its_name_and_found_by_its_path() {
    let lab = Lab::new();
    let node = lab.one();
    let kept = ["net.pt", "net.opt", "torch_run/m.pt", "triton_ft/m.pt"];
    let script = format!(
        "cd $TMPDIR; mkdir torch_run triton_ft torchinductor_a; for f in {} torchinductor_a/m.pt; do echo $f > $f; done",
        kept.join(" ")
    );
    let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
    for name in kept {
        let got = node.muster(&["get", &job.id, &format!("/tmp/{name}"), "--to", "-"]);
        assert_eq!(got.success().trim(), name);
    }
    let list = node.muster(&["get", &job.id, "--list"]).success();
    assert!(!list.contains("@tmp/torchinductor"), "{list}");
}

#[test]
fn links_among_the_results_above_the_checkout_are_kept() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "up=..; mkdir -p $up/results/step_5; cd $up/results; echo 2 > step_5/e2.pt
ln -s step_5/e2.pt best.pt; ln -s $PWD/step_5 latest; ln -s /etc/hosts other
mkdir ../links; ln -s ../results/step_5/e2.pt ../links/chosen; ln -s results/step_5 ../newest";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let listed = node.muster(&["get", &job.id, "--list"]).success();
    assert!(listed.contains("other (a link that leads out"), "{listed}");

    let to = lab.path().join("got");
    let get = ["get", &job.id, "--to", to.to_str().unwrap()];
    node.muster(&get).success();
    for path in [
        "best.pt",
        "latest/e2.pt",
        "../links/chosen",
        "../newest/e2.pt",
    ] {
        let text = fs::read_to_string(to.join("@tmp/results").join(path));
        assert_eq!(text.unwrap(), "2\n", "{path}");
    }
}

#[test]
fn models_above_the_checkout_that_no_search_enters_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "up=..; mkdir -p $up/results/.cache $up/results/env; cd $up/results; echo 1 > .cache/best.pt
touch env/pyvenv.cfg; echo 1 > env/last.pt; odd=$(printf 'caf\\351'); mkdir $odd; echo 1 > $odd/m.pt";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let listed = node.muster(&["get", &job.id, "--list"]).success();
    for text in [".cache/best.pt", "env/last.pt", "its name is not UTF-8"] {
        assert!(listed.contains(text), "{text}: {listed}");
    }
}

#[test]
fn an_output_option_with_a_path_of_the_submitter_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let (_home, home) = scratch();
    let root = checkout(&lab, &[("t.sh", "true")]);
    for (option, is_output) in [
        ("--output_dir", true),
        ("--model_dir", true),
        ("--data_dir", false),
    ] {
        let line = format!("sh t.sh {option} {home}/new");
        let said = ran(&node, &root, &line, &[("HOME", &home)]).said;
        assert_eq!(said.contains("stays on its node"), is_output, "{said}");
    }
}

#[test]
fn the_logs_beside_a_directory_of_checkpoints_are_kept() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p $TMPDIR/run/0/checkpoints; cd $TMPDIR/run/0; echo 1 | tee hparams.yaml checkpoints/a.ckpt";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let list = node.muster(&["get", &job.id, "--list"]).success();
    assert!(list.contains("@tmp/run/0/hparams.yaml"), "{list}");
}
