//! Missing inputs that the node notices, because the job looks for them.

use service::view::SubmitReply;

use super::{checkout, ran};
use crate::harness::{Lab, Node};

const TMPFS_MAGIC: i64 = 0x0102_1994;

/// tmpfs does not cache failed lookups.
fn lab() -> Option<Lab> {
    let lab = Lab::new();
    if rustix::fs::statfs(lab.path()).unwrap().f_type == TMPFS_MAGIC {
        eprintln!("skipped: the temporary directory is on tmpfs");
        return None;
    }
    Some(lab)
}

/// The options that the job's log advises.
fn advice(node: &Node, id: &str) -> String {
    let log = node.muster(&["logs", id]).err;
    let warnings = log
        .lines()
        .filter(|line| line.contains("the job looked for"));
    String::from_iter(warnings.map(|line| line.split('`').nth(1).unwrap()))
}

#[test]
fn a_path_that_the_job_looks_for_is_named_with_an_option_that_works() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "*.local\nweights\nscans\n"),
        ("src/train.sh", "mkdir -p weights; xargs cat <list || true"),
        (
            "src/list",
            "../rate.local scans/1/a weights/first typo.local",
        ),
        ("rate.local", "1"),
        ("src/scans/1/a", "2"),
        ("src/weights/first", "3"),
        ("src/weights/other", ""),
        ("src/unused.local", ""),
    ];
    let start = checkout(&lab, &files).join("src");
    let options = "--include ../rate.local --include scans --include weights/first";
    let first = ran(&node, &start, "sh train.sh", &[]);
    assert_eq!(advice(&node, &first.id), options);
    let why = node.muster(&["why", &first.id]).success();
    assert!(why.contains(options), "{why}");

    let clone: SubmitReply = node.ask(&["clone", &first.id]);
    node.wait_end(&clone.id);
    assert_eq!(advice(&node, &clone.id), options);

    let second = ran(&node, &start, &format!("{options} sh train.sh"), &[]);
    assert!(second.log.contains("123"), "{}", second.log);
    assert_eq!(advice(&node, &second.id), "");
}

#[test]
fn settings_above_the_checkout_are_named_if_the_code_searches_there() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        ("t.sh", "n=site; test -f ../$n.cfg; true"),
        (
            "up.py",
            "from pathlib import Path\nfor d in Path.cwd().parents: list(d.glob('lab.t*'))",
        ),
        (
            "loop.py",
            "import os\nd = os.getcwd()\nwhile d != '/' and 'lab.toml' not in os.listdir(d):\n  d = os.path.dirname(d)",
        ),
        ("plain.py", "print('lab.toml')"),
        ("../site.cfg", "1"),
        ("../other.cfg", "1"),
        ("../data/a.csv", "1"),
        ("../../lab.toml", "1"),
    ];
    let root = checkout(&lab, &files);
    // This gives a job of the node's own user a private parent directory, as other jobs have.
    let job = ran(&node, &root, "--include ../data sh t.sh", &[]);
    let log = node.muster(&["why", &job.id]).success();
    assert!(log.contains("looked for ../site.cfg,"), "{log}");
    assert!(log.contains("move") && !log.contains("--include"), "{log}");
    for (script, is_named) in [("up.py", true), ("loop.py", true), ("plain.py", false)] {
        let said = ran(&node, &root, &format!("python3 {script}"), &[]).said;
        let has_name = said.contains("will not have ../../lab.toml");
        assert_eq!(has_name, is_named, "{script}: {said}");
    }
}

#[test]
fn a_module_that_the_job_fails_to_import_is_named_however_its_name_came_about() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let script = "for name in open('modules').read().split():
    try: __import__(name)
    except ImportError: pass";
    let files = [
        (".gitignore", "local.py\nunused.py\nwandb\nsite_a\n"),
        ("t.py", script),
        ("modules", "configs.default configs.local wandb site_a"),
        ("site_a/__init__.py", ""),
        ("configs/default.py", ""),
        ("configs/local.py", ""),
        ("configs/unused.py", ""),
        ("wandb/debug.log", ""),
    ];
    let job = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]);
    assert_eq!(
        advice(&node, &job.id),
        "--include site_a --include configs/local.py"
    );
}

#[test]
fn results_and_excluded_files_are_no_missing_inputs() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let script = "test -d runs || mkdir runs; test -f runs/model.pt || echo new >runs/model.pt
test -f private.txt; test -d plots; test -d .venv; git status; find .";
    let files = [
        (".gitignore", "runs\nplots\n.venv\nnotes.txt\n"),
        (".musterignore", "private.txt\n"),
        ("train.sh", script),
        ("runs/model.pt", ""),
        ("runs/older.pt", ""),
        ("plots/loss.png", ""),
        (".venv/pyvenv.cfg", ""),
        ("private.txt", ""),
        ("notes.txt", ""),
        ("../results/a.csv", ""),
    ];
    let job = ran(
        &node,
        &checkout(&lab, &files),
        "--output plots sh train.sh",
        &[],
    );
    assert!(job.log.contains("./runs/model.pt"), "{}", job.log);
    assert_eq!(advice(&node, &job.id), "");
}

#[test]
fn data_that_the_job_creates_for_want_of_the_submitters_is_named() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "dataset\nplots\n"),
        ("t.sh", "xargs mkdir -p <list"),
        ("list", "dataset plots/data"),
        ("dataset/a", "1"),
        ("plots/data/a", "1"),
    ];
    let job = ran(&node, &checkout(&lab, &files), "sh t.sh", &[]);
    let log = node.muster(&["logs", &job.id]).err;
    assert!(
        log.contains("created its own dataset,") && log.contains("`--include dataset`"),
        "{log}"
    );
}

#[test]
fn a_job_that_starts_its_own_database_says_so_and_show_lists_what_it_lacked() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "*.db\nresults\n"),
        (
            "t.sh",
            "n=stu; echo 2 >>${n}dy.db; mkdir -p results; echo 2 >>results/all.txt",
        ),
        ("study.db", "1"),
        ("results/all.txt", "1"),
        ("../other/a", ""),
    ];
    let id = ran(&node, &checkout(&lab, &files), "sh t.sh", &[]).id;
    let page = node.muster(&["show", &id]).success();
    for text in [
        "created its own study.db,",
        "not submitted results, study.db\n",
    ] {
        assert!(page.contains(text), "{page}");
    }
}

#[test]
fn an_input_that_was_looked_for_before_its_directory_existed_is_noticed() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "saved\nout\n"),
        (
            "t.sh",
            "test -f saved/$1-dataloader.pth; mkdir saved out; touch out/vocab.txt",
        ),
        ("saved/a-dataloader.pth", "1"),
        ("out/vocab.txt", "1"),
    ];
    let id = ran(&node, &checkout(&lab, &files), "sh t.sh a", &[]).id;
    let log = node.muster(&["logs", &id]).err;
    assert!(log.contains("created its own saved, which"), "{log}");
}

#[test]
fn a_directory_among_many_is_named() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let script =
        "import glob, sys\n_, a, b = sys.argv\nglob.glob(a.replace(':', '.') + '_' + b + '/*')";
    let root = checkout(&lab, &[("t.py", script), (".gitignore", "subject_*")]);
    let projects = ('a'..='z').map(|letter| format!("../{letter}{letter}_lab"));
    let series = (1..=20).flat_map(|at| [format!("subject_{at}"), format!("../site_{at}")]);
    for directory in projects.chain(series) {
        std::fs::create_dir(root.join(&directory)).unwrap();
        std::fs::write(root.join(directory).join("a.npy"), "1").unwrap();
    }
    let job = ran(
        &node,
        &root,
        "--include ../aa_lab python3 t.py ::/zz lab",
        &[],
    );
    assert_eq!(advice(&node, &job.id), "--include ../zz_lab");

    let job = ran(&node, &root, "python3 t.py ../site 7", &[]);
    let page = node.muster(&["show", &job.id]).success();
    assert!(
        page.contains("not submitted subject_*, ../site_7\n"),
        "{page}"
    );
}

#[test]
fn an_ignored_package_is_named_by_its_path_in_the_checkout() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("t.py", "import pkg.lib"),
        ("code/pkg/__init__.py", ""),
        ("code/pkg/lib/__init__.py", ""),
        (".gitignore", "lib/"),
    ];
    let job = ran(
        &node,
        &checkout(&lab, &files),
        "python3 t.py",
        &[("PYTHONPATH", "code")],
    );
    let why = node.muster(&["why", &job.id]).success();
    assert!(why.contains("code/pkg/lib is git-ignored"), "{why}");
}
