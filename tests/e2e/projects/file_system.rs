//! What a direct run takes from the user's machine, other than the contents of files.

use std::fs;

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn a_split_of_an_unsorted_directory_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_warned) in [
        ("names = os.listdir('d')\nrandom.shuffle(names)", true),
        ("names = glob.glob('d/*')[:1]", true),
        (
            "names = os.listdir('d')\nnames.sort()\nrandom.shuffle(names)",
            false,
        ),
        ("print(len(os.listdir('d')))", false),
    ] {
        let script = format!("import glob, os, random\n{code}");
        let root = checkout(&lab, &[("t.py", &script), ("d/a", "1"), ("d/b", "2")]);
        let said = ran(&node, &root, "python3 t.py", &[]).said;
        assert_eq!(said.contains("sorted(…)"), is_warned, "{code}: {said}");
    }
}

#[test]
fn hard_links_that_the_code_names_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("both.sh", "echo 2 >> a.txt; cat b.txt"),
        ("one.sh", "cat b.txt"),
        ("a.txt", "1"),
    ];
    let root = checkout(&lab, &files);
    fs::hard_link(root.join("a.txt"), root.join("b.txt")).unwrap();
    for (line, is_warned) in [("sh both.sh", true), ("sh one.sh", false)] {
        let said = ran(&node, &root, line, &[]).said;
        assert_eq!(said.contains("hard links"), is_warned, "{said}");
    }
}

#[test]
fn an_optional_program_on_the_users_path_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (
            "t.py",
            "import shutil\nshutil.which('scorer'), shutil.which('sh')",
        ),
        ("t.sh", "command -v scorer || true"),
        ("../../tools/scorer", "#!/bin/sh"),
    ];
    let root = checkout(&lab, &files);
    let tools = lab.path().join("tools");
    let path = format!("{}:/usr/bin:/bin", tools.display());
    for (line, is_warned) in [
        ("python3 t.py", true),
        ("sh t.sh", true),
        ("--env PATH sh t.sh", false),
    ] {
        let said = ran(&node, &root, line, &[("PATH", &path)]).said;
        assert_eq!(said.contains("tools/scorer, but"), is_warned, "{said}");
    }
}

#[test]
fn an_ignored_compiled_module_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let module = "pkg/fast.cpython-311-x86_64-linux-gnu.so";
    let files = [
        (".gitignore", "*.so"),
        (
            "t.py",
            "try:\n  from pkg.fast import X\nexcept ImportError:\n  X = 1",
        ),
        ("pkg/__init__.py", ""),
        (module, "1"),
    ];
    let said = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]).said;
    assert!(said.contains(&format!("--include {module}")), "{said}");
}

#[test]
fn an_ignored_directory_of_samples_beside_submitted_ones_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "oslo/\nplots/"),
        (
            "t.py",
            "import os\nprint(sorted(os.listdir('cohort_' + str(2024))))",
        ),
        ("cohort_2024/bern/x.txt", "1"),
        ("cohort_2024/oslo/x.txt", "2"),
        ("cohort_2024/plots/x.png", "3"),
    ];
    let root = checkout(&lab, &files);
    let said = ran(&node, &root, "python3 t.py", &[]).said;
    assert!(
        said.contains("--include cohort_2024") && !said.contains("plots"),
        "{said}"
    );

    let job = ran(&node, &root, "--include cohort_2024 python3 t.py", &[]);
    let page = node.muster(&["show", &job.id]).success();
    assert!(
        !page.contains("not submitted") && !job.said.contains("warning"),
        "{page}{}",
        job.said
    );
}
