//! Ignored modules, package data and entry points that code discovers.

use super::{checkout, ran};
use crate::harness::Lab;

const FILES: [(&str, &str); 14] = [
    (".gitignore", "mine*\n*-info\n"),
    (
        "setup.cfg",
        "[options.entry_points]\nlab.declared = a = augs\n",
    ),
    ("augs/__init__.py", ""),
    ("augs/mine/__init__.py", "1"),
    ("augs/deep/__init__.py", ""),
    ("augs/deep/mine.py", "1"),
    ("tasks/a.py", ""),
    ("tasks/mine.py", "1"),
    ("prompts/a.txt", ""),
    ("prompts/mine.txt", "1"),
    ("hydra_plugins/a.py", ""),
    ("hydra_plugins/mine.py", "1"),
    ("a-1.dist-info/entry_points.txt", "[lab.augs]\nmix = augs\n"),
    ("b.egg-info/entry_points.txt", "[lab.declared]\na = augs\n"),
];

#[test]
fn an_ignored_plug_in_that_the_code_would_discover_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, options) in [
        (
            "import augs\nwalk_packages(augs.__path__)",
            "--include augs/deep/mine.py --include augs/mine",
        ),
        (
            "import tasks\niter_modules(tasks.__path__)",
            "--include tasks/mine.py",
        ),
        ("resources.contents(package)", "--include prompts/mine.txt"),
        ("import hydra", "--include hydra_plugins/mine.py"),
        ("entry_points(group='lab.augs')", "--include a-1.dist-info"),
        ("entry_points(group='lab.declared')", ""),
        ("import augs, tasks", ""),
    ] {
        let root = checkout(&lab, &[&FILES[..], &[("t.py", code)]].concat());
        let said = ran(&node, &root, "--env-mode none true t.py", &[]).said;
        let advice = said.split('`').find(|part| part.starts_with("--include"));
        assert_eq!(advice.unwrap_or_default(), options, "{code}: {said}");
    }
}
