//! Results that a job leaves at absolute paths of its node are named.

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
    ] {
        let (_scratch, place) = &scratch();
        fs::create_dir(format!("{place}/scans")).unwrap();
        fs::write(format!("{place}/scans/1.nii"), "old").unwrap();
        fs::write(format!("{place}/scans/earlier.pt"), "old").unwrap();
        let code = format!("import os\n{code}\n{save}").replace('@', place);
        let root = checkout(&lab, &[("t.py", &code), ("c.yaml", &format!("b: {place}"))]);
        let line = format!("{options}python3 t.py").replace('@', place);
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

#[test]
fn a_job_without_its_own_tmp_has_its_results_in_tmp_and_above_the_checkout_named() {
    if !crate::secrets::is_root() {
        return;
    }
    // A file in the place of the mount point keeps the node from mounting the working tree.
    for (obstacle, place) in [
        ("true", "/var/tmp"),
        ("touch /var/tmp/muster-workspace", ".."),
    ] {
        let lab = Lab::new();
        let mut node = lab.machine("a");
        let script = format!("mount -t tmpfs none /var/tmp; {obstacle}; exec \"$@\"");
        let wrapper = ["unshare", "--mount", "sh", "-ec", &script, "sh"];
        node.wrapper = wrapper.map(str::to_owned).to_vec();
        node.up(&["--new"]);

        let own = lab.path().join("last.pt").display().to_string();
        let script = format!(
            "up=..; mkdir $up/out; for f in best.pt out/loss.png out/w.pt; do echo 1 > $up/$f; done; F={own}; echo 1 > $F"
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
