//! Scripts with inline dependencies (PEP 723).

use std::os::unix::fs::PermissionsExt;

use service::view::SubmitReply;

use super::{LIST, add_uv, follow, in_checkout, write, write_project};
use crate::environments::Index;
use crate::harness::{Lab, run};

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

/// Metadata, arguments, the version of `tiny`, and what muster says. uv would keep an installed version that satisfies the next script.
const IN_TURN: [(&str, &[&str], &str, &str); 5] = [
    (
        "dependencies = ['tiny==1.0']",
        &["--env-mode", "none", "--", "uv", "run", "list.py"],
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
];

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

    for (number, (metadata, arguments, version, notice)) in IN_TURN.into_iter().enumerate() {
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

/// What the user has done, the job, its version of `tiny`, and what muster says.
const CHECKOUTS: [(&str, &str, &str, &str); 9] = [
    (
        "UV_RESOLUTION=lowest uv run -q s.py > /dev/null",
        "-- uv run s.py",
        "1.0",
        "versions that it has here",
    ),
    (
        "export UV_RESOLUTION=lowest",
        "-- uv run s.py",
        "2.0",
        "your shell's UV_RESOLUTION",
    ),
    (
        "true",
        "--env UV_DEFAULT_INDEX --env UV_RESOLUTION=lowest -- uv run s.py",
        "1.0",
        "uv installs the packages of s.py",
    ),
    (
        "echo 'resolution = \"lowest\"' > ../uv.toml",
        "-- uv run s.py",
        "2.0",
        "does not get uv's settings in",
    ),
    (
        "true",
        "-- sh -c 'uv run s.py | cat'",
        "2.0",
        "1 inline requirements",
    ),
    (
        "uv venv -q && uv pip install -q tiny==1.0",
        "-- uv run list.py",
        "1.0",
        "live Python",
    ),
    (
        "uv init -q --bare && uv add -q tiny==2.0 && uv pip install -q tiny==1.0",
        "-- python list.py",
        "2.0",
        "does not get, such as tiny",
    ),
    (
        "uv init -q --bare && uv add -q tiny==2.0",
        "--env UV_DEFAULT_INDEX -- uv run --with more list.py",
        "2.0",
        "packages of --with are not listed",
    ),
    (
        "uv init -q --bare && uv add -q tiny==2.0",
        "--env UV_DEFAULT_INDEX -- sh -c 'uv add more && uv run list.py'",
        "2.0",
        "what `uv add` changes",
    ),
];

#[test]
fn a_job_gets_the_versions_of_the_checkout_or_a_warning() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    for (name, version) in [("tiny", "1.0"), ("tiny", "2.0"), ("more", "1.0")] {
        index.offer(name, version);
    }
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let submit = format!(
        "{} --node {} run -f",
        node.binary.display(),
        node.socket.display()
    );
    let path = format!(
        "{}:{}",
        std::env::var("E2E_UV").unwrap(),
        std::env::var("PATH").unwrap()
    );

    for (number, (before, job, version, notice)) in CHECKOUTS.into_iter().enumerate() {
        let code = lab.path().join(format!("{number}/code"));
        let listing = format!("import tiny\n{LIST}");
        write(
            &code,
            &[
                ("s.py", &script("dependencies = ['tiny']")),
                ("list.py", &listing),
            ],
        );
        let mut shell = node.with_environment(std::process::Command::new("sh"));
        shell
            .current_dir(&code)
            .args(["-c", &format!("{before} && {submit} {job}")]);
        let variables = [
            ("PATH", &*path),
            ("UV_DEFAULT_INDEX", &index.url),
            ("UV_PYTHON_DOWNLOADS", "never"),
        ];
        let output = run(shell.envs(variables), job);
        let has_version = output.out.contains(&format!("('tiny', '{version}')"));
        assert!(
            has_version && output.err.contains(notice),
            "{before}; {job}: {output:?}"
        );
    }
}
