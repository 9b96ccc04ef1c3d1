//! A directory of inputs takes results, checkpoints and artifacts like any other.

use std::path::PathBuf;

use service::view::ExperimentDetail;

use super::{checkout, points, ran};
use crate::harness::{Lab, Node, PATIENCE, wait_until};
use crate::secrets::node_of_nobody;

/// A checkout with `t.sh`, and the options that give a job its ignored directory `log`, which has a tracked file too if `is_shared`.
fn project(lab: &Lab, node: &Node, script: &str, is_shared: bool) -> (PathBuf, Vec<String>) {
    let make = "mkdir -p log/ck; echo 0 >log/old.pt; echo 1 >log/ck/1.pt; printf 'epoch,loss\n1,0.9\n2,0.8\n3,0.7\n' >log/results.csv";
    let ignored = if is_shared { "*.pt\n*.csv" } else { "log" };
    let files = [
        (".gitignore", ignored),
        ("log/plot.py", ""),
        ("log/old.pt", "0\n"),
        ("log/ck/1.pt", "1\n"),
        ("log/results.csv", "epoch,loss\n1,0.9\n2,0.8\n3,0.7\n"),
        ("make.sh", make),
        ("t.sh", script),
    ];
    let root = checkout(lab, &files);
    let first = ran(node, &root, "sh make.sh", &[]).id;
    (
        root,
        vec![format!("--after {first}:."), "--include log".to_owned()],
    )
}

fn fetched(lab: &Lab, node: &Node, id: &str) -> String {
    let to = lab.path().join(id);
    node.muster(&["get", id, "--to", to.to_str().unwrap()])
        .success();
    let mut find = std::process::Command::new("sh");
    find.args(["-c", "find * ! -type d | LC_ALL=C sort | xargs"]);
    crate::harness::run(find.current_dir(to), "find")
        .success()
        .trim()
        .to_owned()
}

#[test]
fn every_change_is_an_output_at_the_path_that_the_job_used() {
    let script = "find log -type l; [ $(id -u) = 0 ] || grep -q 'CapEff:.0*$' /proc/self/status; \
        echo 2 >log/ck/2.pt; ln -s 2.pt log/ck/best.pt; touch log/DONE; mv log/old.pt log/moved.pt; \
        rm log/ck/1.pt; printf '1,0.5\n2,0.4\n' >>log/results.csv";
    let is_root = rustix::process::geteuid().is_root();
    for (is_shared, as_nobody) in [(false, false), (true, false), (false, is_root)] {
        let lab = Lab::new();
        let node = if as_nobody {
            let node = node_of_nobody(&lab);
            node.up(&["--new"]);
            node
        } else {
            lab.one()
        };
        let (root, sources) = project(&lab, &node, script, is_shared);
        for source in sources {
            let all = "log/DONE log/ck/2.pt log/ck/best.pt log/moved.pt log/results.csv";
            let job = ran(&node, &root, &format!("{source} sh -e t.sh"), &[]);
            assert_eq!(job.log, "", "{source}");
            assert_eq!(fetched(&lab, &node, &job.id), all, "{source}");
            assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.5 2=0.4", "{source}");
            let next = format!("{source} --after {}:. cat log/ck/best.pt", job.id);
            assert_eq!(ran(&node, &root, &next, &[]).log, "2\n", "{source}");

            for (output, expected) in [
                ("log/ck", "log/ck/2.pt log/ck/best.pt"),
                ("**/m*.pt", "log/moved.pt"),
            ] {
                let job = ran(
                    &node,
                    &root,
                    &format!("{source} --output {output} sh t.sh"),
                    &[],
                );
                assert_eq!(fetched(&lab, &node, &job.id), expected, "{source}");
                let shown = node.muster(&["show", &job.id]).success();
                assert!(!shown.contains("not kept"), "{shown}");
            }
        }
    }
}

#[test]
fn a_retry_continues_from_a_checkpoint_among_its_inputs() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo saw $(ls log/ck) $(cat log/old.pt); [ -e log/ck/2.pt ] && exit; \
        echo 2 >log/ck/2.pt; rm log/ck/1.pt; echo new >log/old.pt; exit 1";
    let (root, sources) = project(&lab, &node, script, false);
    for source in sources {
        for checkpoint in ["log/ck", "log"] {
            let line = format!("{source} --checkpoint {checkpoint} --retries 1 sh t.sh");
            let job = ran(&node, &root, &line, &[]);
            assert!(job.log.contains("saw 2.pt new\n"), "{line}: {}", job.log);
            let first = node.muster(&["logs", &job.id, "--attempt", "1"]).success();
            assert!(first.contains("saw 1.pt 0\n"), "{line}: {first}");
        }
    }
}

#[test]
fn an_artifact_is_taken_from_among_inputs() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo 1 >log/plot.png; echo artifact: log/plot.png; touch other";
    let (root, sources) = project(&lab, &node, script, false);
    for source in sources {
        let job = ran(
            &node,
            &root,
            &format!("{source} --output other sh t.sh"),
            &[],
        );
        assert!(
            fetched(&lab, &node, &job.id).contains("plot.png"),
            "{}",
            job.log
        );
    }
}

#[test]
fn a_table_beside_the_checkout_is_continued() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "printf '1,0.5\n2,0.4\n' >>../study/all.csv";
    let files = [
        ("t.sh", script),
        ("../study/all.csv", "epoch,loss\n1,0.9\n2,0.8\n3,0.7\n"),
    ];
    let root = checkout(&lab, &files);
    let job = ran(&node, &root, "--include ../study sh t.sh", &[]);
    assert_eq!(fetched(&lab, &node, &job.id), "@tmp/study/all.csv");
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.5 2=0.4");
    let next = format!(
        "--include ../study --after {}:. grep -c , ../study/all.csv",
        job.id
    );
    assert_eq!(ran(&node, &root, &next, &[]).log, "6\n");
}

#[test]
fn a_data_set_inside_another_and_files_written_through_a_variable_arrive() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "cat data/a data/more/a; touch $MUSTER_DATA_SCANS/index own";
    let root = checkout(&lab, &[("t.sh", script), ("../scans/a", "1\n")]);
    for name in ["scans", "more"] {
        node.muster(&[
            "data",
            "put",
            root.join("../scans").to_str().unwrap(),
            "--name",
            name,
        ])
        .success();
    }
    let line = "--data scans:data --data more:data/more sh t.sh";
    let job = ran(&node, &root, line, &[]);
    assert_eq!(job.log, "1\n1\n");
    assert_eq!(fetched(&lab, &node, &job.id), "@data/scans/index own");

    let job = ran(&node, &root, &format!("--output own {line}"), &[]);
    let shown = node.muster(&["show", &job.id]).success();
    assert!(shown.contains("@data/scans/index (added to"), "{shown}");
}

#[test]
fn a_small_directory_can_be_overwritten_with_or_without_overlayfs() {
    if !crate::secrets::is_root() {
        return crate::harness::skip::say_skipped("mounting a file system needs root");
    }
    // An overlay cannot be the upper layer of another.
    let nested = "cd $0; mkdir ../upper ../scratch; mount -t overlay -o lowerdir=.,upperdir=../upper,workdir=../scratch none $0; cd /;";
    for mount in ["", nested] {
        let lab = Lab::new();
        let mut node = node_of_nobody(&lab);
        let script = format!("{mount} chown --reference $0/muster.toml $0; exec \"$@\"");
        let data = node.data();
        let outer = [
            "unshare",
            "--mount",
            "sh",
            "-ec",
            &script,
            data.to_str().unwrap(),
        ];
        node.wrapper.splice(..0, outer.map(str::to_owned));
        node.up(&["--new"]);

        let names = Vec::from_iter((0..200).map(|number| format!("log/{number}.png")));
        let mut files = Vec::from_iter(names.iter().map(|name| (name.as_str(), "old")));
        files.extend([
            (".gitignore", "log"),
            ("t.sh", "find log -type f | wc -l; echo new >log/7.png"),
        ]);
        let job = ran(&node, &checkout(&lab, &files), "--include log sh t.sh", &[]);
        assert_eq!(job.log, "200\n");
        assert_eq!(fetched(&lab, &node, &job.id), "log/7.png");
    }
}

#[test]
fn a_checkpoint_among_inputs_is_not_stored_while_it_is_open() {
    let lab = Lab::new();
    let node = lab.one();
    // The file does not change during several polls.
    let script = "exec 3>log/state.pt; echo half >&3; sleep 4; echo rest >&3; exec 3>&-; sleep 600";
    let root = checkout(&lab, &[("t.sh", script), ("log/old.pt", "")]);
    let mut command = node.client(&[
        "run",
        "--include",
        "log",
        "--checkpoint",
        "log/state.pt",
        "sh",
        "t.sh",
    ]);
    let id = crate::harness::run(command.current_dir(root), "muster run").success();
    let first = wait_until(PATIENCE, "a checkpoint is stored", || {
        let detail: ExperimentDetail = node.ask(&["show", id.trim()]);
        detail.checkpoints.iter().map(|one| one.bytes).min()
    });
    assert_eq!(first, 10);
    node.muster(&["stop", id.trim()]).success();
    node.wait_end(id.trim());
}

#[test]
fn an_included_directory_lacks_what_the_checkout_excludes() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[
            (".gitignore", "data"),
            ("data/.env", "API_TOKEN=abc123"),
            ("data/a.npy", "1"),
            ("data/site/patients.csv", "1"),
        ],
    );
    for (rules, has_patients) in [
        ("data/site/patients.csv", false),
        ("data/\n*.csv", false),
        ("site/", false),
        ("data/", true),
        ("/patients.csv", true),
    ] {
        std::fs::write(root.join(".musterignore"), rules).unwrap();
        let job = ran(&node, &root, "--include data find -L data -type f", &[]);
        assert!(job.log.contains("a.npy"), "{rules}: {}", job.log);
        assert_eq!(job.log.contains("patients"), has_patients, "{rules}");
        assert_eq!(
            job.said.contains("data/site/patients.csv"),
            !has_patients,
            "{}",
            job.said
        );
        assert!(job.said.contains("API_TOKEN"), "{}", job.said);
    }

    std::fs::write(root.join(".musterignore"), "data/*").unwrap();
    let mut command = node.client(&["run", "--include", "data", "true"]);
    let refusal = crate::harness::run(command.current_dir(&root), "muster run").err;
    assert!(refusal.contains("excludes everything in data"), "{refusal}");
}

#[test]
fn a_directory_that_no_job_can_get_is_neither_advised_nor_uploaded() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[("t.sh", ""), ("../other/a", "1"), ("../../far/a", "1")],
    );
    let said = ran(&node, &root, "true --root ..", &[]).said;
    assert!(said.contains("`--include ../NAME`"), "{said}");
    for path in ["..", "../../far"] {
        let mut command = node.client(&["run", "--include", path, "true"]);
        let refusal = crate::harness::run(command.current_dir(&root), "muster run").err;
        assert!(refusal.contains("cannot be included"), "{refusal}");
    }
    assert!(!node.muster(&["data", "ls"]).out.contains('@'));
}
