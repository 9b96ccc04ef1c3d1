//! Where the code of an experiment came from.

use std::fs;

use crate::experiments::git;
use crate::harness::{Lab, run};

#[test]
fn show_gives_back_the_changes_that_an_experiment_ran_with() {
    let lab = Lab::new();
    let node = lab.one();
    let (code, copy) = (lab.path().join("code"), lab.path().join("copy"));
    fs::create_dir(&code).unwrap();
    git(&code, &["init", "-q", "-b", "main"]);
    fs::write(code.join("train.py"), "print(1)\nprint(2)\n").unwrap();
    git(&code, &["add", "."]);
    git(&code, &["commit", "-q", "-m", "first"]);
    git(
        lab.path(),
        &[
            "clone",
            "-q",
            code.to_str().unwrap(),
            copy.to_str().unwrap(),
        ],
    );
    git(&code, &["config", "diff.context", "0"]);
    // Changes that git hides count too.
    for mark in ["--skip-worktree", "--assume-unchanged"] {
        git(&code, &["update-index", mark, "train.py"]);
    }
    fs::write(code.join("train.py"), "print(1)\nprint(3)\nprint(2)\n").unwrap();
    fs::write(code.join("model.bin"), [0_u8, 1, 2, 255]).unwrap();
    fs::write(code.join("latin.csv"), b"K\xf6ln\n").unwrap();
    git(&code, &["add", "model.bin", "latin.csv"]);
    fs::write(code.join("new.py"), "x = 1\n").unwrap();

    let id = node.submit_code(&code, &["--", "true"]);
    node.wait_end(&id);
    let shown = node.muster(&["show", &id, "--diff"]);
    println!("{}{}", shown.err, shown.out);
    assert!(shown.err.contains("of branch main"), "{}", shown.err);
    assert!(shown.out.contains("+print(3)"), "{}", shown.out);
    // What it prints is all that is needed to have the same code.
    let patch = lab.path().join("patch");
    fs::write(&patch, shown.success()).unwrap();
    git(&copy, &["apply", patch.to_str().unwrap()]);
    for name in ["train.py", "model.bin", "latin.csv", "new.py"] {
        assert_eq!(
            fs::read(copy.join(name)).unwrap(),
            fs::read(code.join(name)).unwrap()
        );
    }

    git(&code, &["config", "core.autocrlf", "input"]);
    fs::write(code.join("train.py"), "print(1)\r\nprint(4)\r\n").unwrap();
    let id = node.submit_code(&code, &["--", "true"]);
    let patch = node.muster(&["show", &id, "--diff"]).success();
    assert!(patch.contains("# \"train.py\" had CRLF"), "{patch}");
}

#[test]
fn a_change_that_a_git_filter_hides_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    fs::create_dir(&code).unwrap();
    git(&code, &["init", "-q", "-b", "main"]);
    git(&code, &["config", "filter.strip.clean", "grep -v LOCAL"]);
    git(&code, &["config", "filter.code.clean", "tr a-y b-z"]);
    git(&code, &["config", "filter.code.smudge", "tr b-z a-y"]);
    for (name, text) in [
        (".gitattributes", "*.py filter=strip\n*.txt filter=code\n"),
        ("train.py", "lr = 0.1\n"),
        ("same.py", "lr = 0.1\n"),
        ("encoded.txt", "abc\n"),
    ] {
        fs::write(code.join(name), text).unwrap();
    }
    git(&code, &["add", "."]);
    git(&code, &["commit", "-q", "-m", "first"]);
    let shown = || {
        let id = node.submit_code(&code, &["--", "true"]);
        node.muster(&["show", &id, "--diff"])
    };
    assert!(shown().err.contains("nothing was changed"));

    fs::write(code.join("train.py"), "lr = 0.1\nlr = 0.5 # LOCAL\n").unwrap();
    let shown = shown();
    assert!(!shown.err.contains("nothing was changed"), "{}", shown.err);
    assert!(
        shown.out.contains("changes to \"train.py\" out of"),
        "{}",
        shown.out
    );
}

#[test]
fn the_cells_of_a_notebook_run_and_report_metrics() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    fs::create_dir(&code).unwrap();
    let notebook = r#"{"cells":[
        {"cell_type":"code","source":["import sys\n","x = float(sys.argv[1])"]},
        {"cell_type":"code","source":["[x, 'shown']"]},
        {"cell_type":"code","source":["'hidden';"]},
        {"cell_type":"code","source":["print(f'metric: loss={x}')"]}]}"#;
    fs::write(code.join("train.ipynb"), notebook).unwrap();
    let id = node.submit_code(&code, &["--env-mode", "none", "train.ipynb", "0.5"]);
    let detail = node.wait_end(&id);
    assert_eq!(
        (detail.summary.name.as_str(), detail.summary.state.as_str()),
        ("train", "finished")
    );
    for (option, warning) in [
        ("--param", "no cell reads `--param lr`"),
        ("--sweep", "the tag `parameters`"),
    ] {
        let mut command = node.client(&[
            "run",
            "--env-mode",
            "none",
            option,
            "lr=1,2",
            "train.ipynb",
            "1",
        ]);
        let said = run(command.current_dir(&code), "muster run").err;
        assert!(said.contains(warning), "{said}");
    }
    let page = node.muster(&["show", &id]).success();
    assert!(page.contains("  train.ipynb 0.5\n"), "{page}");
    assert_eq!(node.logs(&id), "[0.5, 'shown']\nmetric: loss=0.5\n");
    let metrics = node.muster(&["metrics", &id]).success();
    assert!(
        metrics.contains("loss") && metrics.contains("0.5"),
        "{metrics}"
    );
}
