//! Scripts with inline dependencies (PEP 723).

use std::os::unix::fs::PermissionsExt;

use service::view::SubmitReply;

use super::{LIST, add_uv, follow, in_checkout, write, write_project};
use crate::environments::Index;
use crate::harness::Lab;

fn script(metadata: &str) -> String {
    let block: String = metadata.lines().map(|line| format!("# {line}\n")).collect();
    format!("#!/usr/bin/env -S uv run --script\n# /// script\n{block}# ///\n{LIST}\n")
}

#[test]
fn a_script_gets_its_own_dependencies_and_a_rerun_gets_the_same_versions() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    index.offer("more", "1.0");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(&code, "'more'", "");
    write(
        &code,
        &[("sub/list.py", &script("dependencies = [\n'tiny',\n]"))],
    );
    std::fs::set_permissions(code.join("sub/list.py"), PermissionsExt::from_mode(0o755)).unwrap();
    let expected = in_checkout(&node, &index, &code, "uv lock && uv run sub/list.py");
    assert_eq!(expected, "[('tiny', '1.0')]\n");

    for command in [
        "uv run sub/list.py -s",
        "uv -q run --no-project --directory sub -- list.py",
        "./sub/list.py",
    ] {
        let words: Vec<_> = ["--"].into_iter().chain(command.split(' ')).collect();
        let job = follow(&node, &code, &words);
        assert_eq!(job.out, expected, "{command}: {}", job.err);
        assert!(
            !job.err.contains("warning") && !job.err.contains("uv creates"),
            "{}",
            job.err
        );
    }
    let first = node.list().remove(0).id;
    let listed = node.muster(&["show", &first, "--packages"]).success();
    assert!(
        listed.contains("tiny") && !listed.contains("more"),
        "{listed}"
    );

    index.offer("tiny", "2.0");
    let again = node.ask::<SubmitReply>(&["rerun", &first]).id;
    node.wait_end(&again);
    assert_eq!(node.logs(&again), expected);
}

#[test]
fn an_environment_that_uv_creates_for_a_script_is_not_shared_with_other_jobs() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    index.offer("tiny", "2.0");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let default_index = format!("UV_DEFAULT_INDEX={}", index.url);

    // uv keeps an installed version that satisfies the script.
    for (number, (metadata, arguments, version, notice)) in [
        (
            "dependencies = ['tiny==1.0']",
            &["--env-mode", "none", "--", "uv", "run", "list.py"][..],
            "1.0",
            "as requested",
        ),
        (
            "dependencies = ['tiny']",
            &["--env-mode", "none", "--", "uv", "run", "list.py"],
            "2.0",
            "as requested",
        ),
        (
            "dependencies = ['tiny']\n[tool.uv]\nresolution = 'lowest'",
            &["--", "uv", "run", "list.py"],
            "1.0",
            "because of its [tool.uv] settings",
        ),
        (
            "dependencies = ['tiny']",
            &["--", "sh", "-c", "uv run list.py"],
            "2.0",
            "not built for the script list.py",
        ),
        (
            "dependencies = ['tiny']",
            &[
                "--env-mode",
                "none",
                "--env",
                "UV_CACHE_DIR=own",
                "--",
                "sh",
                "-c",
                "uv run list.py && test -d own",
            ],
            "2.0",
            "finished",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let code = lab.path().join(format!("code-{number}"));
        write(
            &code,
            &[
                ("list.py", &script(metadata)),
                ("requirements.txt", "tiny==1.0\n"),
            ],
        );
        let job = follow(
            &node,
            &code,
            &[&["--env", &default_index], arguments].concat(),
        );
        assert_eq!(
            job.out,
            format!("[('tiny', '{version}')]\n"),
            "{arguments:?}: {}",
            job.err
        );
        assert!(job.err.contains(notice), "{arguments:?}: {}", job.err);
    }
}
