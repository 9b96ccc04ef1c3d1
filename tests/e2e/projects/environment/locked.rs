//! The active environment, beside the lock of Poetry or Pipenv.

use std::os::unix::fs::PermissionsExt as _;

use super::{builder, environment};
use crate::environments::Index;
use crate::harness::Lab;
use crate::projects::{checkout, ran};

const OPTIONAL: &str = "import tiny\ntry:\n    import extra\n    print('with', extra.version)\nexcept ImportError:\n    print('without')\n";
const MAIN: &str = "[[package]]\nname = 'tiny'\nversion = '1.0'\ngroups = ['main']\n";
const EXTRA: &str = "[[package]]\nname = 'extra'\nversion = '1.0'\ngroups = ['main']\noptional = true\nmarkers = 'extra == \"fast\"'\n";
const PIPFILE: &str = r#"{"_meta": {}, "default": {"tiny": {"version": "==1.0"}},
    "develop": {"extra": {"version": "==1.0"}, "absent": {"version": "==1.0"}}}"#;

#[test]
fn an_optional_import_finds_its_installed_package_or_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("env"));
    for (name, lock, printed) in [
        ("Pipfile.lock", PIPFILE, "with 1.0\n"),
        ("poetry.lock", &[MAIN, EXTRA].concat(), "with 1.0\n"),
        ("poetry.lock", MAIN, "without\n"),
    ] {
        let root = checkout(&lab, &[(name, lock), ("t.py", OPTIONAL)]);
        let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
        assert_eq!(job.log, printed, "{}", job.said);
        let is_named = job.said.contains("the code imports extra,");
        assert_eq!(is_named, lock == MAIN, "{}", job.said);
    }
}

#[test]
fn poetry_run_names_the_environment_and_needs_no_poetry_on_the_node() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("env");
    environment(&index, &place);
    let answer = format!("#!/bin/sh\necho {}/bin/python\n", place.display());
    let lock = [MAIN, EXTRA].concat();
    let root = checkout(
        &lab,
        &[
            ("poetry.lock", &lock),
            ("t.py", OPTIONAL),
            ("../tools/poetry", &answer),
        ],
    );
    let tools = root.join("../tools");
    std::fs::set_permissions(tools.join("poetry"), std::fs::Permissions::from_mode(0o755)).unwrap();

    // The shell's Python has another version, and Poetry does not use that one.
    let other = lab.path().join("other");
    let of_shell = super::further_environment(&index, &other);
    super::install(&other, &["--index-url", &index.url, "tiny==2.0"]);
    let path = format!("{}:{of_shell}", tools.display());
    let job = ran(&node, &root, "poetry run python t.py", &[("PATH", &path)]);
    assert_eq!(job.log, "with 1.0\n", "{}", job.said);
    assert!(!job.said.contains("shell's Python"), "{}", job.said);
}

#[test]
fn a_directory_outside_the_search_path_does_not_stand_in_for_an_imported_package() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("env"));
    let files = [
        ("poetry.lock", MAIN),
        ("vendored/extra/__init__.py", ""),
        ("show.py", super::SHOW),
    ];
    let root = checkout(&lab, &files);
    let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
    assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
}
