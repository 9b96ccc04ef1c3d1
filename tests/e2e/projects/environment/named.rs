//! Scripts that name an environment, but may not use it.

use super::{SHOW, checkout, environment, further_environment, ran};
use crate::environments::Index;
use crate::harness::Lab;

#[test]
fn an_absolute_path_names_the_environment_however_it_is_spelled() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = super::builder(&lab, &index);
    let script = "import sys, tiny\nprint(tiny.version, sys.argv[0])";
    let root = checkout(&lab, &[("s/t.py", script)]);
    environment(&index, &root.join(".venv"));
    let link = lab.path().join("link");
    std::os::unix::fs::symlink(&root, &link).unwrap();
    for start in [root.join("s/.."), link] {
        let command = format!("{0}/.venv/bin/python {0}/s/t.py", start.display());
        let job = ran(&node, &root, &command, &[]);
        assert!(job.said.contains("is .venv, which the"), "{}", job.said);
        assert!(job.log.starts_with("1.0 "), "{}", job.log);
        assert!(!job.log.contains(start.to_str().unwrap()), "{}", job.log);
    }
}

#[test]
fn a_choice_between_environments_is_certain_or_gets_a_warning() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = super::builder(&lab, &index);
    let root = checkout(&lab, &[("show.py", SHOW)]);
    let path = environment(&index, &lab.path().join("outer"));
    for name in [".venv", "old"] {
        further_environment(&index, &root.join(name));
    }
    let (unsure, both) = ("may not run", "also names .venv");
    for (lines, is_chosen, warning) in [
        (". .venv/bin/activate", true, ""),
        ("if true; then :; fi\n. .venv/bin/activate", true, ""),
        ("echo 'hint: source .venv/bin/activate'", false, ""),
        ("if false; then\n. .venv/bin/activate\nfi", true, unsure),
        ("false && . .venv/bin/activate", true, unsure),
        ("cd . && false && . .venv/bin/activate", true, unsure),
        ("cd . && . .venv/bin/activate", true, ""),
        (": a.venv\nfalse && . .venv/bin/activate", true, unsure),
        (": 'a #' # or .venv/bin/python", false, ""),
        (": 'a #'; . .venv/bin/activate # or old/bin", true, ""),
        (
            "[ -x .venv/bin/python ] || python3 -m venv .venv\n. .venv/bin/activate",
            true,
            "",
        ),
        ("(. .venv/bin/activate)", true, unsure),
        ("cat <<E\n. .venv/bin/activate\nE", true, unsure),
        ("P=${PYTHON:-.venv/bin/python}", true, unsure),
        (". old/bin/activate\n. .venv/bin/activate", true, both),
    ] {
        std::fs::write(root.join("run.sh"), format!("{lines}\npython show.py\n")).unwrap();
        let said = ran(&node, &root, "bash run.sh", &[("PATH", &path)]).said;
        assert_eq!(
            said.contains("which the command names"),
            is_chosen,
            "{said}"
        );
        let is_warned = said.contains("warning: the job uses");
        assert!(
            said.contains(warning) && is_warned != warning.is_empty(),
            "{lines}: {said}"
        );
    }
}
