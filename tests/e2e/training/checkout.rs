//! The working tree of a job behaves like the checkout that it came from.

use super::{follow, shell, write};
use crate::harness::{Lab, run};
use crate::secrets::{is_root, leave_out_job_user};

#[test]
fn git_answers_as_in_the_checkout_without_the_contents_of_excluded_files() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    write(
        &code,
        &[
            ("a/b.txt", "old\n"),
            ("c.txt", "c"),
            ("private.env", "x"),
            (".musterignore", "\u{feff}private.env\r"),
        ],
    );
    shell(
        &code,
        "git init -q; git add .; git commit -qm one; git tag -am v v1.2; git commit -qm two --allow-empty; echo new > a/b.txt",
    );
    let questions = "git rev-parse HEAD; git rev-parse --abbrev-ref HEAD; git describe --dirty; git status -s; git diff; \
        git log --format=%s; test \"$(git rev-parse --show-toplevel)\" = \"$PWD\"";
    assert_eq!(
        follow(&node, &code, &["--", "sh", "-ec", questions]).success(),
        shell(&code, questions)
    );
    let secret = "! test -e private.env && ! git show HEAD:private.env";
    follow(&node, &code, &["--", "sh", "-c", secret]).success();

    let questions = "git describe --dirty; git status -s; git diff; git diff --cached --name-status; git diff HEAD --stat";
    for change in [
        "git checkout -q .; echo n > new.py; git add new.py",
        "echo m >> new.py",
        "echo s > a/b.txt; git add a; git rm -q --cached c.txt; seq 300000 > large; git add large",
    ] {
        shell(&code, change);
        let job = follow(&node, &code, &["--", "sh", "-ec", questions]);
        assert_eq!(job.success(), shell(&code, questions), "{change}");
    }

    // dulwich, which DVC uses, fails on an empty `packed-refs`.
    shell(&code, "git tag -d v1.2");
    let empty = ["--", "find", ".git", "-type", "f", "-empty"];
    assert_eq!(follow(&node, &code, &empty).success(), "");
}

#[test]
fn git_answers_as_in_a_checkout_without_commits() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    write(&code, &[("a/b.txt", "b\n"), ("c.txt", "c\n")]);
    let questions = "git branch --show-current; git ls-files; git status -s; git diff; git diff --cached; \
        test \"$(git rev-parse --show-toplevel)\" = \"$PWD\"; ! git rev-parse -q --verify HEAD";
    for change in ["git init -q -b study", "git add a; echo new >> a/b.txt"] {
        shell(&code, change);
        let job = follow(&node, &code, &["--", "sh", "-ec", questions]);
        assert_eq!(job.success(), shell(&code, questions), "{change}");
    }
}

#[test]
fn absolute_paths_lead_to_the_submitted_code() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    write(&code, &[("configs/v2/net.txt", "submitted\n")]);
    shell(&code, "ln -s \"$PWD/configs/v2\" current");
    let script = format!(
        "echo job > configs/v2/net.txt; cat current/net.txt; cd /; cat {}/configs/v2/net.txt $NET",
        code.display()
    );
    let variable = format!("NET={}/current/net.txt", code.display());
    assert_eq!(
        follow(
            &node,
            &code,
            &["--env", &variable, "--", "sh", "-ec", &script]
        )
        .success(),
        "job\n".repeat(3)
    );
}

#[test]
fn ignored_scripts_run_and_ignored_inputs_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    let scripts = [
        ("scratch/try.sh", ". ./lib.sh"),
        ("scratch/lib.sh", "echo ran; cat ../data/train.csv"),
    ];
    write(
        &code,
        &[
            (".gitignore", "scratch/\ndata/\n"),
            ("data/train.csv", ""),
            scripts[0],
            scripts[1],
        ],
    );
    shell(&code, "git init -q; git add .; git commit -qm one");
    let output = follow(
        &node,
        &code.join("scratch"),
        &["--", "sh", "try.sh", "--in=../data"],
    );
    assert_eq!(output.out, "ran\n");
    for part in ["../data is not submitted", "data/train.csv is git-ignored"] {
        assert!(output.err.contains(part), "{}", output.err);
    }
}

#[test]
fn a_data_set_sits_on_a_placeholder_or_beside_code() {
    let lab = Lab::new();
    let node = lab.one();
    let (code, set) = (lab.path().join("code"), lab.path().join("set"));
    write(&set, &[("raw/train.csv", "rows\n")]);
    node.muster(&["data", "put", set.to_str().unwrap(), "--name", "rows"])
        .success();
    write(
        &code,
        &[
            ("empty/raw/.gitkeep", ""),
            ("used/prepare.sh", "code\n"),
            ("used/raw/.gitkeep", ""),
        ],
    );
    assert_eq!(
        follow(
            &node,
            &code,
            &["--data", "rows:empty", "--", "cat", "empty/raw/train.csv"]
        )
        .success(),
        "rows\n"
    );
    let both = [
        "--data",
        "rows:used",
        "--",
        "cat",
        "used/raw/train.csv",
        "used/prepare.sh",
    ];
    assert_eq!(follow(&node, &code, &both).success(), "rows\ncode\n");
}

#[test]
fn sbatch_directives_are_applied_or_named() {
    let lab = Lab::new();
    let node = lab.one();
    let code = lab.path().join("code");
    let script = "#!/bin/sh\n#SBATCH -J probe --mem=200 # MiB\n#SBATCH --time 5\n#SBATCH -pgpu\ntrue\n#SBATCH --gpus=9\n";
    write(&code, &[("job.sh", script)]);
    let said = follow(&node, &code, &["--time", "1h", "--", "sh", "job.sh"]).err;
    assert!(
        said.contains("applied: -J probe, --mem 200") && said.contains("ignored: --time 5, -p gpu"),
        "{said}"
    );
    assert_eq!(
        node.show("probe").options.resources.memory_bytes,
        Some(200 << 20)
    );
}

#[test]
fn a_job_has_a_persistent_cache_the_nodes_settings_and_passed_variables() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    if is_root() {
        leave_out_job_user(&node);
    }
    let home = node.data().to_str().unwrap().to_owned();
    for (name, value) in [
        ("HOME", home.as_str()),
        ("HF_ENDPOINT", "hub"),
        ("https_proxy", "proxy"),
        ("HF_TOKEN", "secret"),
    ] {
        node.variables.push((name.to_owned(), value.to_owned()));
    }
    node.up(&["--new"]);
    let script = "mkdir -p ~/.cache/hub; echo $HF_ENDPOINT $https_proxy $HF_TOKEN $MINE >> ~/.cache/hub/seen; cat ~/.cache/hub/seen";
    for runs in 1..=2 {
        let mut client = node.client(&[
            "run",
            "-f",
            "--no-source",
            "--env",
            "MINE",
            "--",
            "sh",
            "-ec",
            script,
        ]);
        assert_eq!(
            run(client.env("MINE", "a b"), "muster run").success(),
            "hub proxy a b\n".repeat(runs)
        );
    }
}
