//! Absolute paths lead a job past its submitted code, its recorded packages and its outputs.

use std::os::unix::fs::PermissionsExt as _;

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn the_path_of_the_checkout_gets_one_warning_however_it_is_written() {
    let lab = Lab::new();
    let node = lab.one();
    let home = lab.path().join("parent");
    let home = home.to_str().unwrap();
    for (name, line, count) in [
        ("a.sh", "cd @/code", 1),
        ("a.sh", "cd @/code/", 1),
        ("a.slurm", "cd '@/code/src'", 1),
        ("a.sbatch", "cd ~/code && true", 1),
        ("a.sh", "cd \"${HOME}\"/code", 1),
        ("a.sh", "cd @/code-old # or ~/codes", 0),
    ] {
        let root = checkout(&lab, &[(name, &line.replace('@', home))]);
        let said = ran(&node, &root, &format!("sh {name}"), &[("HOME", home)]).said;
        assert_eq!(said.matches("warning").count(), count, "{line}: {said}");
        std::fs::remove_file(root.join(name)).unwrap();
    }
}

#[test]
fn a_path_into_the_checkout_leads_to_the_submitted_code_after_any_prefix() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [(".gitignore", "*.db\n"), ("d.txt", ""), ("study.db", "")];
    let root = checkout(&lab, &files).canonicalize().unwrap();
    let here = root.to_str().unwrap();
    let redirected = "file://#/d.txt sqlite:///#/d.txt?mode=ro @#/d.txt -I# --to=file:#/d.txt";
    let others =
        "/backup#/d.txt https://host#/d.txt sqlite:///#/study.db?mode=ro".replace('#', here);
    let command = format!("echo {} {others}", redirected.replace('#', here));
    let job = ran(&node, &root, &command, &[]);
    let expected = redirected.replace('#', types::WORKSPACE_PATH);
    assert_eq!(job.log, format!("{expected} {others}\n"));
    assert!(job.said.contains("study.db is not"), "{}", job.said);
}

#[test]
fn a_link_to_the_checkout_is_treated_like_the_checkout() {
    let lab = Lab::new();
    let node = lab.one();
    let link = lab.path().join("link").display().to_string();
    let files = [
        (".gitignore", "local.yaml\n"),
        ("local.yaml", ""),
        ("a.sh", "echo $1; exit; cat local.yaml"),
        ("b.sh", &format!("true {link}/a.sh")),
    ];
    let root = checkout(&lab, &files);
    std::os::unix::fs::symlink(&root, &link).unwrap();

    let said = ran(&node, &root, &format!("sh {link}/a.sh"), &[]).said;
    assert!(said.contains("the code names local.yaml"), "{said}");
    assert_eq!(said.matches("warning").count(), 1, "{said}");
    let said = ran(&node, &root, "sh b.sh", &[]).said;
    assert!(said.contains("is written in b.sh"), "{said}");

    let values = format!("path={link}/a.sh,{}/b.sh", root.display());
    let mut sweep = node.client(&["run", "-f", "--sweep", &values, "--", "echo", "{path}"]);
    let printed = crate::harness::run(sweep.current_dir(&root), "sweep").success();
    assert_eq!(
        printed.matches(types::WORKSPACE_PATH).count(),
        2,
        "{printed}"
    );
}

#[test]
fn an_environment_that_the_job_takes_from_its_node_gets_a_warning_even_if_it_is_active() {
    let lab = Lab::new();
    let node = lab.one();
    let place = lab.path().join("parent/env").display().to_string();
    let path = format!("{place}/bin:{}", std::env::var("PATH").unwrap());
    for (script, is_warned) in [
        ("#!/bin/sh\n. @/bin/activate", true),
        ("#!@/bin/python", true),
        ("#!/usr/bin/python3", true),
        ("#!/bin/sh\n/usr/bin/python3 -V", true),
        ("#!/bin/sh\nexit\nconda activate study", true),
        ("#!/bin/sh\n# . @/bin/activate", false),
    ] {
        let root = checkout(
            &lab,
            &[
                ("job", &script.replace('@', &place)),
                ("../env/pyvenv.cfg", ""),
                ("../env/bin/python", ""),
            ],
        );
        std::fs::set_permissions(root.join("job"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let said = ran(&node, &root, "./job", &[("PATH", &path)]).said;
        assert_eq!(
            said.contains("neither records nor pins"),
            is_warned,
            "{script}: {said}"
        );
    }
}

#[test]
fn results_in_shared_memory_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "true")]);
    for (option, is_warned) in [("--save_dir", true), ("--data", false)] {
        let said = ran(&node, &root, &format!("sh t.sh {option} /dev/shm/a"), &[]).said;
        assert_eq!(said.contains("/dev/shm"), is_warned, "{said}");
    }
}

#[test]
fn an_input_in_the_temporary_directory_of_the_shell_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    std::fs::write(scratch.path().join("features.npy"), "1").unwrap();
    let variables = [("TMPDIR", scratch.path().to_str().unwrap())];
    for (name, is_warned) in [("features.npy", true), ("absent.npy", false)] {
        let code = format!("load(os.path.join(tempfile.gettempdir(), '{name}'))");
        let root = checkout(&lab, &[("t.py", &code)]);
        let said = ran(&node, &root, "true t.py", &variables).said;
        assert_eq!(said.contains("the job has its own"), is_warned, "{said}");
    }
}

#[test]
fn results_at_an_absolute_path_of_the_node_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    std::fs::write(scratch.path().join("old.pt"), "1").unwrap();
    let (place, home) = (scratch.path().to_str().unwrap(), lab.path().join("parent"));
    for (name, line, is_warned) in [
        ("a.py", "torch.save(model, '@/old.pt')", true),
        ("a.py", "open(f'@/{seed}.txt', 'w')", true),
        ("a.py", "add('--out_dir', default='@/a/b')", true),
        ("a.sh", "python a.py --save-dir=@ --data data", true),
        ("a.sh", "python a.py > @/a.txt", true),
        ("a.yaml", "checkpoint_dir: @", true),
        ("a.py", "torch.load('@/old.pt'); open('@/old.pt')", false),
        (
            "a.py",
            "train(data='@', output='runs', cache_dir='@')",
            false,
        ),
        ("a.py", "out = root + '@'", false),
        ("a.sh", "mkdir \"$OUT\"@", false),
        (
            "a.py",
            "add('--out_dir', default='/home/absent/runs')",
            false,
        ),
        (
            "a.sh",
            "python a.py --ckpt @/old.pt --data @ --out runs",
            false,
        ),
        ("a.sh", "export DATA=@; python a.py 2> /dev/null", false),
    ] {
        let root = checkout(&lab, &[(name, &line.replace('@', place))]);
        let variables = [("HOME", home.to_str().unwrap())];
        let said = ran(&node, &root, &format!("echo {name}"), &variables).said;
        assert_eq!(said.contains("is not kept"), is_warned, "{line}: {said}");
    }
}

#[test]
fn a_pytorch_file_in_tmp_is_kept_whatever_its_name() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os, zipfile\nfor name, entry in ('lm', 'archive/data.pkl'), ('scans', 'a.png'):\n  \
        with zipfile.ZipFile(os.environ['TMPDIR'] + '/' + name, 'w') as file: file.writestr(entry, '1')";
    let id = ran(
        &node,
        &checkout(&lab, &[("t.py", script)]),
        "python3 t.py",
        &[],
    )
    .id;
    let list = node.muster(&["get", &id, "--list"]).success();
    assert!(
        list.contains("@tmp/lm") && !list.contains("@tmp/scans"),
        "{list}"
    );
}

#[test]
fn a_clone_names_the_paths_that_its_job_may_lack() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[
            (".gitignore", "scans"),
            ("scans/1", ""),
            ("old.yaml", ""),
            ("conf/a/b.yaml", ""),
            ("../far/1", ""),
        ],
    );
    let id = ran(&node, &root, "echo --input a --out b", &[]).id;
    std::fs::write(root.join("new.yaml"), "").unwrap();
    std::fs::write(root.join("conf/a/b.yaml"), "edited").unwrap();
    for (option, value, expected) in [
        ("--param", "input=conf", "in which conf may"),
        (
            "--sweep",
            "input=old.yaml,new.yaml,scans,../far",
            "in which ../far, new.yaml, scans may",
        ),
        ("--param", "out=/dev/shm/models", "/dev/shm is not kept"),
        ("--param", "out=scans", ""),
    ] {
        let mut command = node.client(&["clone", "-f", &id, option, value]);
        let said = crate::harness::run(command.current_dir(&root), "muster clone").err;
        assert!(said.contains(expected), "{said}");
        assert_eq!(said.contains("warning"), !expected.is_empty(), "{said}");
    }
}

#[test]
fn an_input_in_a_directory_that_is_private_to_the_job_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for place in ["/tmp", "/var/tmp", "/dev/shm"] {
        let directory = tempfile::Builder::new()
            .prefix("scans")
            .tempdir_in(place)
            .unwrap();
        std::fs::write(directory.path().join("c.json"), "{}").unwrap();
        let whole = directory.path().to_str().unwrap();
        let name = whole.rsplit('/').next().unwrap();
        let joined = format!("p = os.path.join('{place}', '{name}', 'c.json')");
        for (file, line, arguments, count) in [
            ("a.py", "p = '@/c.json'", "", 1),
            ("a.py", "rows = glob(f'@/{part}*.json')", "", 1),
            ("a.py", joined.as_str(), "", 1),
            ("a.yaml", "root: @", "", 1),
            ("a.sh", "cat ${DATA:-@}/c.json", "", 1),
            ("a.py", "", " --root @", 1),
            ("a.py", "root = '@'", " --root=@", 1),
            ("a.py", "p = '@/absent.json'", "", 0),
            ("a.py", "open('@/c.json', 'w')", " --out @", 0),
        ] {
            let root = checkout(&lab, &[(file, &line.replace('@', whole))]);
            let command = format!("true {file}{}", arguments.replace('@', whole));
            let said = ran(&node, &root, &command, &[]).said;
            let warning = format!("its own {place}, without {whole}");
            assert_eq!(
                said.matches(&warning).count(),
                count,
                "{line} {arguments}: {said}"
            );
        }
    }
}
