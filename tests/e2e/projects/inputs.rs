//! Inputs and results that are not part of the code.

use super::{checkout, ran};
use crate::harness::{Lab, run};

const TRAIN: &str = r#"import os, settings
for path in (os.path.join("conf", "local.json"), "../scans/a.txt", "data/b.txt"):
    print(open(path).read() if os.path.exists(path) else "missing")
print(os.environ.get("STUDY_FOLD"), os.getenv("HUB_TOKEN"), os.environ.get("HOME") is None)
open("model.pt", "w").write("weights")
"#;

#[test]
fn what_the_code_reads_and_the_job_lacks_is_named_with_the_option_that_adds_it() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "local.json\ndata\n*.pt\nnotes.txt\n"),
        ("train.py", TRAIN),
        ("settings.py", "import os\nos.getenv('STUDY_RATE')\n"),
        ("conf/base.json", "{}"),
        ("conf/local.json", "local"),
        ("../scans/a.txt", "beside"),
        ("data/b.txt", "ignored"),
        ("model.pt", "of the last direct run"),
        ("notes.txt", "unrelated"),
    ];
    let root = checkout(&lab, &files);
    let shell = [
        ("STUDY_FOLD", "3"),
        ("STUDY_RATE", "1"),
        ("HUB_TOKEN", "hush"),
        ("UNRELATED", "1"),
    ];
    let first = ran(&node, &root, "python3 train.py", &shell);
    let included = "--include conf/local.json --include data/b.txt --include ../scans";
    for options in [
        included,
        "--env STUDY_FOLD --env STUDY_RATE`",
        "--secret HUB_TOKEN`",
    ] {
        assert!(first.said.contains(options), "{}", first.said);
    }
    assert!(
        ["model.pt", "notes", "UNRELATED"]
            .iter()
            .all(|name| !first.said.contains(name)),
        "{}",
        first.said
    );
    assert!(!first.log.contains("hush"));

    let second = ran(
        &node,
        &root,
        "--include conf/local.json --include data --include ../scans --env STUDY_FOLD --env STUDY_RATE python3 train.py",
        &shell[..2],
    );
    assert!(!second.said.contains("warning"), "{}", second.said);
    assert!(
        second.log.contains("local\nbeside\nignored\n3 "),
        "{}",
        second.log
    );
}

#[test]
fn a_search_path_into_the_code_is_passed_and_an_earlier_result_is_no_input() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "runs\n"),
        (
            "train.py",
            "import lab, os\nprint(lab.NAME, os.environ['PYTHONPATH'])",
        ),
        ("lib/lab.py", "NAME = 'imported'"),
        ("runs/model.pt", "of the last direct run"),
        ("../other/tool.py", ""),
    ];
    let root = checkout(&lab, &files);
    let shell = [("PYTHONPATH", "../other:lib")];
    let job = ran(
        &node,
        &root,
        "python3 train.py --output-dir runs log_dir=runs",
        &shell,
    );
    assert!(
        job.log.contains("imported ") && !job.log.contains("other"),
        "{}",
        job.log
    );
    assert!(!job.said.contains("warning"), "{}", job.said);

    let job = ran(
        &node,
        &root,
        "--env PYTHONPATH= python3 train.py --resume runs",
        &shell,
    );
    assert!(!job.log.contains("imported"), "{}", job.log);
    assert!(job.said.contains("--include runs"), "{}", job.said);
}

#[test]
fn models_outside_the_working_tree_are_kept_and_other_results_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p $TMPDIR/results $TMPDIR/plots; cd $TMPDIR; echo w > results/model.pt; echo c > results/config.json
echo hush > token.json; echo p > plots/roc.png; echo b > best.pth.tar; echo z > plots/zoo; mkdir -p ~/study; echo h > ~/study/home.pt
echo w > clf.pkl.gz; echo z > ppo.zip; echo 1 > server.pid
mkdir .study tmp_results tmpx7k2m9qa; for d in .study/best .study/model tmp_results/model tmpx7k2m9qa/model; do echo w > $d.pkl; done
cd $OLDPWD; mkdir @tmp; echo own > @tmp/best.pth.tar";
    let job = ran(
        &node,
        &checkout(&lab, &[("train.sh", script)]),
        "sh train.sh",
        &[],
    );
    assert_eq!(
        node.muster(&["get", &job.id, "@tmp/results/model.pt", "--to", "-"])
            .success(),
        "w\n"
    );
    let listed = node.muster(&["get", &job.id, "--list"]).success();
    for name in [
        "@tmp/results/config.json",
        "@tmp/best.pth.tar",
        "@tmp/.study/best.pkl",
        "@tmp/clf.pkl.gz",
        "@tmp/tmp_results/model.pkl",
        "not kept: .study/model.pkl, plots/roc.png, plots/zoo, ppo.zip, tmpx7k2m9qa/model.pkl, token.json (",
        "study/home.pt",
        "not kept: @tmp/best.pth.tar (of the working directory",
    ] {
        assert!(listed.contains(name), "{listed}");
    }
    assert!(
        !listed.contains("@tmp/token") && !listed.contains("@tmp/tmpx7"),
        "{listed}"
    );
}

#[test]
fn why_quotes_a_traceback_that_went_to_a_file() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[("train.sh", "python3 -c 'raise KeyError(7)' > log.txt 2>&1")],
    );
    let why = node
        .muster(&["why", &ran(&node, &root, "sh train.sh", &[]).id])
        .success();
    assert!(
        why.contains("log.txt ends in a traceback: KeyError: 7"),
        "{why}"
    );
}

#[test]
fn joined_paths_tested_variables_and_modules_from_outside_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"import os, pathlib, tool
os.path.exists(os.path.join("..", "first", "a.txt"))
(pathlib.Path(__file__).resolve().parent.parent / "second" / "b.txt").exists()
os.path.exists("checkpoints/best.cfg"), open("study.toml")
print("USE_EMA" in os.environ, os.environ.get(
    "FOLD", "0"), [c for c in ("a.cfg", "b.cfg", "c.cfg", "d.cfg")])
"#;
    let mut files = vec![
        (".gitignore", "*.cfg"),
        ("train.py", script),
        ("study.toml", "labels = 'labels.cfg'"),
        ("labels.cfg", ""),
        ("checkpoints/best.cfg", ""),
    ];
    files.extend(
        [
            "../first/a.txt",
            "../second/b.txt",
            "../fork/tool.py",
            "a.cfg",
            "b.cfg",
            "c.cfg",
            "d.cfg",
        ]
        .map(|path| (path, "")),
    );
    let shell = [
        ("USE_EMA", "1"),
        ("FOLD", "3"),
        ("PYTHONHASHSEED", "0"),
        ("PYTHONPATH", "../fork"),
    ];
    let root = checkout(&lab, &files);
    let said = ran(&node, &root, "python3 train.py", &shell).said;
    for options in [
        "--include checkpoints",
        "--include d.cfg --include labels.cfg --include ../first --include ../second",
        "--env FOLD --env PYTHONHASHSEED --env USE_EMA",
        "not have: add `--include ../fork`",
    ] {
        assert!(said.contains(options), "{said}");
    }
    let job = ran(&node, &root, "--include ../fork python3 train.py", &shell);
    assert!(
        !job.said.contains("imports tool") && job.log.contains("False 0"),
        "{}",
        job.said
    );
}

#[test]
fn a_file_of_an_ignored_repository_can_be_included() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(".gitignore", "third\n"), ("third/a.txt", "vendored")],
    );
    let mut git = std::process::Command::new("git");
    run(git.arg("init").arg(root.join("third")), "git").success();
    let job = ran(&node, &root, "--include third/a.txt cat third/a.txt", &[]);
    assert!(job.log.contains("vendored"), "{}{}", job.said, job.log);
}

#[test]
fn an_included_file_or_search_path_arrives_wherever_it_is() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "*.pt\n"),
        ("w[1].pt", "odd "),
        ("nested/.gitignore", "*.pt\n"),
        ("nested/start.pt", "warm"),
        ("../fork/patched.py", "print('patched')"),
        ("train.py", "import patched"),
    ];
    let root = checkout(&lab, &files);
    let mut git = std::process::Command::new("git");
    run(git.arg("init").arg(root.join("nested")), "git").success();
    let line = "--include w[1].pt --include nested/start.pt cat w[1].pt nested/start.pt";
    let job = ran(&node, &root, line, &[]);
    assert!(job.log.contains("odd warm"), "{}{}", job.said, job.log);

    let fork = root.with_file_name("fork");
    let shell = [("PYTHONPATH", fork.to_str().unwrap())];
    let job = ran(&node, &root, "--include ../fork python3 train.py", &shell);
    assert!(job.log.contains("patched"), "{}{}", job.said, job.log);
}

#[test]
fn a_directory_that_is_partly_ignored_is_named_and_can_be_included() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[
            (".gitignore", "*.csv\n__pycache__"),
            ("data/labels.json", "{}"),
            ("data/train.txt", ""),
            ("data/val.txt", ""),
            ("data/a.csv", "1"),
            ("conf/a.yaml", ""),
            (
                "Makefile",
                "LR ?= 0.1\nSEED = 1\nall:\n\techo $(LR) $(SEED)",
            ),
            ("conf/__pycache__/a.pyc", ""),
            (
                "count.py",
                "import os\nos.listdir('conf')\nprint(len(os.listdir('data')), 'files')",
            ),
        ],
    );
    for command in ["python3 count.py", "ls data conf"] {
        let said = ran(&node, &root, command, &[]).said;
        assert!(
            said.matches("--include").count() == 1 && said.contains("such as data/a.csv"),
            "{said}"
        );
    }
    for word in ["@data/a.csv", "conf/a.yaml,data/a.csv"] {
        let said = ran(&node, &root, &format!("echo {word}"), &[]).said;
        assert!(said.contains("`--include data/a.csv`"), "{said}");
    }
    let said = ran(&node, &root, "make", &[("LR", "1"), ("SEED", "2")]).said;
    assert!(said.contains("add `--env LR`"), "{said}");
    let job = ran(&node, &root, "--include data python3 count.py", &[]);
    assert!(
        job.log.contains("4 files") && !job.said.contains("warning"),
        "{}{}",
        job.said,
        job.log
    );
}

#[test]
fn the_job_has_the_empty_directories_of_the_checkout() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        "echo w > checkpoints/model.pt; echo l > src/logs/fold0/train.log; cat data/a.txt; ls";
    let files = [
        (".gitignore", "checkpoints\nold\n"),
        (".musterignore", "private/\n"),
        ("src/train.sh", script),
        ("old/model.pt", "ignored"),
        ("../scans/a.txt", "scan\n"),
    ];
    let root = checkout(&lab, &files);
    for directory in [
        "checkpoints",
        "src/logs/fold0",
        "data",
        "private",
        "old/empty",
    ] {
        std::fs::create_dir_all(root.join(directory)).unwrap();
    }
    let scans = root.join("../scans");
    node.muster(&["data", "put", scans.to_str().unwrap(), "--name", "scans"])
        .success();

    let options = "--data scans:data --checkpoint checkpoints sh -e src/train.sh";
    let job = ran(&node, &root, options, &[]);
    assert!(
        job.log.contains("scan\ncheckpoints\ndata\nsrc\n"),
        "{}",
        job.log
    );
}

#[test]
fn ignored_files_that_a_glob_or_a_one_line_import_finds_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import glob; import settings; print(glob.glob('site*_*.csv'), '*.txt')\nglob.glob('lab*/*.csv')\nglob.glob('**/b.txt')";
    let files = [
        (".gitignore", "*.csv\n*.txt\nlocal.py\n"),
        ("train.py", script),
        (
            "settings.py",
            "try: import local\nexcept ImportError: pass\n",
        ),
        ("local.py", ""),
        ("site_a.csv", "1"),
        ("other.csv", "2"),
        ("lab1/a.csv", "1"),
        ("x/y/b.txt", "1"),
        ("results/b.txt", "1"),
        ("notes.txt", "3"),
    ];
    let job = ran(&node, &checkout(&lab, &files), "python3 train.py", &[]);
    let options = "`--include lab1/a.csv --include local.py --include results/b.txt --include site_a.csv --include x/y/b.txt`";
    assert!(job.said.contains(options), "{}", job.said);
}

#[test]
fn inputs_of_the_shell_and_of_a_sweep_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[
            ("rows.txt", "1"),
            ("empty.txt", ""),
            ("../scans/a.csv", "1"),
        ],
    );
    let warnings = |arguments: &[&str], input: &str| {
        let mut command = node.client(arguments);
        command
            .current_dir(&root)
            .stdin(std::fs::File::open(root.join(input)).unwrap());
        run(&mut command, "muster").err
    };
    let said = warnings(&["run", "true"], "rows.txt");
    assert!(said.contains("standard input"), "{said}");
    let said = warnings(
        &["run", "--sweep", "data=none,../scans", "true", "{data}"],
        "empty.txt",
    );
    assert!(
        said.contains("--include ../scans`") && !said.contains("standard input"),
        "{said}"
    );

    let private = tempfile::tempdir_in("/tmp").unwrap();
    std::fs::write(private.path().join("a.csv"), "1").unwrap();
    let said = ran(
        &node,
        &root,
        &format!("true --data {}", private.path().display()),
        &[],
    )
    .said;
    assert!(said.contains("its own /tmp"), "{said}");
}

#[test]
fn modules_on_a_search_path_or_in_an_included_directory_are_read_too() {
    let lab = Lab::new();
    let node = lab.one();
    let reader = "import os\nos.path.expandvars('runs/$STUDY_FOLD')";
    let files = [
        (".gitignore", "vendor\n"),
        ("train.py", "import shared"),
        (
            "job.sh",
            "export PYTHONPATH=$PYTHONPATH:$PWD/code/common\npython3 train.py",
        ),
        ("code/common/shared.py", reader),
        ("vendor/shared.py", reader),
    ];
    let root = checkout(&lab, &files);
    for (line, search_path, expected) in [
        ("python3 train.py", "code/common", "--env STUDY_FOLD"),
        (
            "--env PYTHONPATH=code/common python3 train.py",
            "",
            "--env STUDY_FOLD",
        ),
        ("sh job.sh", "", "--env STUDY_FOLD"),
        (
            "--include vendor python3 train.py",
            "vendor",
            "--env STUDY_FOLD",
        ),
        ("python3 train.py", "vendor", "--include vendor"),
    ] {
        let shell = [("STUDY_FOLD", "3"), ("PYTHONPATH", search_path)];
        let said = ran(&node, &root, &format!("--env-mode none {line}"), &shell).said;
        assert!(said.contains(expected), "{line}: {said}");
    }
}

#[test]
fn the_advice_for_an_input_behind_a_link_or_beside_the_checkout_works() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("train.py", "print(open('scans/a.csv').read())"),
        ("beside.py", "open('../site.yaml')"),
        ("../site.yaml", ""),
        ("../../store/a.csv", "linked"),
    ];
    let root = checkout(&lab, &files);
    std::os::unix::fs::symlink("../../store", root.join("scans")).unwrap();
    let said = ran(&node, &root, "python3 train.py", &[]).said;
    assert!(
        said.contains("`--include scans`") && !said.contains("--include scans/"),
        "{said}"
    );

    let job = ran(&node, &root, "--include scans python3 train.py", &[]);
    assert!(
        job.log.contains("linked") && !job.said.contains("warning"),
        "{}{}",
        job.said,
        job.log
    );

    let mut command = node.client(&["run", "--include", "scans/a.csv", "true"]);
    let said = run(command.current_dir(&root), "muster run").err;
    assert!(
        said.contains("behind the link") && !said.contains("submitted"),
        "{said}"
    );

    let said = ran(&node, &root, "python3 beside.py", &[]).said;
    assert!(
        said.contains("../site.yaml") && !said.contains("--include ../site"),
        "{said}"
    );
}

#[test]
fn a_variable_is_named_whichever_alias_or_library_reads_it() {
    let lab = Lab::new();
    let node = lab.one();
    let shell = [
        "FOLD",
        "rate",
        "MATPLOTLIBRC",
        "NLTK_DATA",
        "STUDY_ROOT",
        "SSL_CERT_FILE",
    ]
    .map(|name| (name, "3"));
    for (script, expected) in [
        ("from study import E\nE.get('FOLD')", "FOLD"),
        ("import os\nE = os.environ\nE['rate']", "rate"),
        ("Namespace(**os.environ).FOLD", "FOLD"),
        ("'runs/{FOLD}'.format(**os.environ)", "FOLD"),
        (
            "import matplotlib.pyplot, nltk",
            "MATPLOTLIBRC --env NLTK_DATA",
        ),
        ("import ssl, study\nFOLD = rate = 1\nf'{FOLD} {rate}'", ""),
        ("print('FOLD')", ""),
    ] {
        let files = [
            ("train.py", script),
            ("study.py", "from os import environ as E"),
        ];
        let said = ran(
            &node,
            &checkout(&lab, &files),
            "--env-mode none true train.py",
            &shell,
        )
        .said;
        let options = said.split("`--env ").nth(1).unwrap_or_default();
        assert_eq!(options.split('`').next(), Some(expected), "{script}");
    }
}

#[test]
fn a_pickle_in_a_scratch_or_cache_directory_is_named_whatever_its_name() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os, pickle, tempfile
for directory in (tempfile.mkdtemp(), '.cache', os.path.expanduser('~/.cache/study'), os.path.expanduser('~/study')):
    os.makedirs(directory, exist_ok=True)
    pickle.dump([0.5], open(directory + '/lda', 'wb'))
pickle.dump([0.5], open(os.environ['TMPDIR'] + '/tmpx7k2m9qa', 'wb'))
open('.cache/stamp', 'w').write('1')";
    let job = ran(
        &node,
        &checkout(&lab, &[("t.py", script)]),
        "--env-mode none python3 t.py",
        &[],
    );
    let listed = node.muster(&["get", &job.id, "--list"]).success();
    assert_eq!(listed.matches("/lda").count(), 4, "{listed}");
    assert!(
        listed.contains("tmpx7k2m9qa") && !listed.contains("stamp"),
        "{listed}"
    );
}

#[test]
fn a_url_with_a_password_is_a_secret_and_a_listing_of_pathlib_names_ignored_files() {
    let lab = Lab::new();
    let script = "getenv('DB')\n[p for p in Path().iterdir() if p.suffix == '.json']";
    let root = checkout(
        &lab,
        &[("t.py", script), (".gitignore", "*.json"), ("a.json", "1")],
    );
    let said = ran(
        &lab.one(),
        &root,
        "true t.py",
        &[("DB", "postgres://u:p@x/y")],
    )
    .said;
    assert!(
        said.contains("--secret DB") && said.contains("--include a.json"),
        "{said}"
    );
}
