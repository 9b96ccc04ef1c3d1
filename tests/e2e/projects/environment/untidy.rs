//! Environments that work, although no installer would make them again.

use super::{SHOW, builder, checkout, environment, install, ran};
use crate::environments::Index;
use crate::harness::Lab;
use crate::harness::skip::say_skipped;

#[test]
fn an_unused_package_that_cannot_be_installed_changes_no_version() {
    let lab = Lab::new();
    let (index, private) = (Index::new(&lab), Index::at(&lab.path().join("private")));
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    private.offer("internal", "1.0");
    install(&place, &["--index-url", &private.url, "internal"]);

    // A text file in the command is no shell script.
    for file in [
        ("words.txt", "uv run"),
        ("requirements.txt", "tiny\n"),
        ("requirements.txt", "tiny\nother\n"),
    ] {
        let root = checkout(&lab, &[("show.py", SHOW), file]);
        let job = ran(&node, &root, "python show.py words.txt", &[("PATH", &path)]);
        let log = job.log + &node.muster(&["logs", &job.id]).err;
        assert!(log.contains("got 1.0 1.0"), "{log}");
        assert!(
            log.contains("does not import, such as internal==1.0"),
            "{log}"
        );
    }
}

#[test]
fn packages_that_break_each_others_requirements_are_installed_as_they_are() {
    if std::env::var_os("E2E_UV").is_none() {
        return say_skipped("E2E_UV is not set");
    }
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    index.offer_with_dependency("viewer", "other");
    index.offer("other_cpu", "1.0");
    install(
        &place,
        &[
            "--index-url",
            &index.url,
            "--no-deps",
            "viewer",
            "other-cpu",
        ],
    );
    let job = ran(
        &node,
        &checkout(&lab, &[("show.py", SHOW)]),
        "python show.py",
        &[("PATH", &path)],
    );
    let packages = node.muster(&["show", &job.id, "--packages"]).success();
    assert!(
        packages.contains("cpu") && packages.matches("other").count() == 1,
        "{packages}"
    );

    index.offer_with_dependency("strict", "tiny>=2");
    install(&place, &["--index-url", &index.url, "--no-deps", "strict"]);

    let root = checkout(&lab, &[("show.py", &format!("import strict\n{SHOW}"))]);
    let log = ran(&node, &root, "python show.py", &[("PATH", &path)]).log;
    assert!(log.contains("got 1.0 1.0"), "{log}");
}
