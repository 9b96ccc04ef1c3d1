//! Commands that reach their environment through uv, make or a condition. The direct run shows which one that is.

use std::path::Path;
use std::process::Command;

use super::{builder, environment, further_environment, install};
use crate::environments::Index;
use crate::harness::{Lab, Node, run};
use crate::projects::{checkout, ran};

const SHOW: &str = "import tiny\ntry:\n    import extra\nexcept ImportError:\n    extra = None\nprint('got', tiny.version, bool(extra))\n";
const PROJECT: &str = "[project]\nname = 'own'\nversion = '1'\ndependencies = ['tiny']\n";
const MAKEFILE: &str = "train:\n\t@python t.py\nlint:\n\tuv run ruff\n\told/bin/python -m ruff\n";
const GUARDED: &str = "if [ -z \"$VIRTUAL_ENV\" ]; then . old/bin/activate; fi\npython t.py\n";
const FILES: &[(&str, &str)] = &[
    (".gitignore", ".venv\nold\n"),
    ("requirements.txt", "tiny"),
    ("t.py", SHOW),
    ("go.sh", "uv -q run t.py"),
    ("guarded.sh", GUARDED),
    ("enter.sh", "cd sub; . .venv/bin/activate; python t.py"),
    ("advice.sh", "echo run uv sync first >&2; python t.py"),
    ("inside.sh", "cd sub && uv run t.py"),
    ("create.sh", "python3 -m venv old; old/bin/python t.py"),
    (
        "sub/launch.py",
        "import subprocess\nsubprocess.run(['uv', 'run', 't.py'])",
    ),
    ("sub/default.sh", "PY=${PY:-.venv/bin/python}\n$PY t.py"),
    (
        "sub/list.py",
        "import subprocess\nPY = '.venv/bin/python'\nsubprocess.run([PY, 't.py'])",
    ),
    (
        "sub/line.py",
        "import os\nos.system('.venv/bin/python t.py')",
    ),
    (
        "usage.py",
        "'old/bin/python usage.py'\nimport subprocess, t",
    ),
    ("Makefile", MAKEFILE),
    ("sub/requirements.txt", "tiny"),
    ("sub/t.py", SHOW),
    ("tools/pyproject.toml", "[tool.ruff]"),
    ("tools/requirements.txt", "tiny"),
    ("tools/t.py", SHOW),
    ("unlocked/pyproject.toml", PROJECT),
    ("unlocked/t.py", SHOW),
];

fn directly(node: &Node, root: &Path, line: &str, variables: &[(&str, &str)]) -> String {
    let mut command = node.with_environment(Command::new("sh"));
    command
        .args(["-c", line])
        .current_dir(root)
        .envs(variables.iter().copied());
    run(command.env("UV_PYTHON_DOWNLOADS", "never"), line).success()
}

#[test]
fn the_job_gets_the_environment_of_the_direct_run() {
    let Ok(uv) = std::env::var("E2E_UV") else {
        return;
    };
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let root = checkout(&lab, FILES);
    let outside = lab.path().join("outside");
    let active = format!("{uv}:{}", environment(&index, &outside));
    for place in ["sub/.venv", "tools/.venv", "unlocked/.venv", "old"] {
        further_environment(&index, &root.join(place));
    }
    install(&root.join("old"), &["--index-url", &index.url, "tiny==2.0"]);
    let active = [
        ("PATH", &*active),
        ("VIRTUAL_ENV", outside.to_str().unwrap()),
    ];
    let path = format!("{uv}:{}", std::env::var("PATH").unwrap());
    let inactive = [("PATH", &*path)];

    for (start, line, variables) in [
        ("", "sh go.sh", &active[..]),
        ("", "make train", &active),
        ("", "sh guarded.sh", &active),
        ("", "sh advice.sh", &active),
        ("", "sh inside.sh", &inactive),
        ("", "sh enter.sh", &inactive),
        ("", "uv run --directory sub t.py", &inactive),
        ("", "python usage.py", &active),
        ("sub", "sh default.sh", &inactive),
        ("sub", "python3 list.py", &inactive),
        ("sub", "python3 line.py", &inactive),
        ("sub", "sh ../go.sh", &inactive),
        ("tools", "uv run t.py", &inactive),
        ("unlocked", "uv run --no-sync t.py", &inactive),
    ] {
        let start = root.join(start);
        let expected = directly(&node, &start, line, variables);
        assert_eq!(expected, "got 1.0 True\n", "{line}");
        let job = ran(&node, &start, line, variables);
        assert_eq!(job.log, expected, "{line}: {}", job.said);
    }
    for (start, line, warning) in [
        (
            "",
            "sh create.sh",
            "old has extra 1.0, tiny 2.0, which the job may lack",
        ),
        (
            "sub",
            "python3 launch.py",
            ".venv has extra 1.0, tiny 1.0, which the job may lack",
        ),
    ] {
        let said = ran(&node, &root.join(start), line, &inactive).said;
        assert!(said.contains(warning), "{line}: {said}");
    }
}

#[test]
fn packages_of_the_direct_run_that_the_job_lacks_are_named() {
    let Ok(uv) = std::env::var("E2E_UV") else {
        return;
    };
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let root = checkout(&lab, &[("pyproject.toml", PROJECT), ("t.py", SHOW)]);
    let outside = lab.path().join("outside");
    let active = format!("{uv}:{}", environment(&index, &outside));
    let path = format!("{uv}:{}", std::env::var("PATH").unwrap());
    let of_uv = [("PATH", &*path), ("UV_DEFAULT_INDEX", &index.url)];
    directly(
        &node,
        &root,
        "uv lock && uv pip install --python python3 --target ../libs tiny==1.0 extra==1.0",
        &of_uv,
    );
    let (outside, libraries) = (outside.to_str().unwrap(), root.join("../libs"));

    let of_shell = "your shell's Python has extra 1.0, tiny 1.0";
    for (line, variables, warning) in [
        (
            "python3 t.py",
            &[("PYTHONPATH", libraries.to_str().unwrap())][..],
            of_shell,
        ),
        (
            "uv run --no-project t.py",
            &[("PATH", &active), ("VIRTUAL_ENV", outside)],
            of_shell,
        ),
        (
            "uv run t.py",
            &[
                ("PATH", &path),
                ("UV_PROJECT_ENVIRONMENT", outside),
                ("UV_NO_SYNC", "1"),
            ],
            "does not get, such as extra, tiny",
        ),
    ] {
        assert_eq!(directly(&node, &root, line, variables), "got 1.0 True\n");
        let said = ran(&node, &root, line, variables).said;
        assert!(said.contains(warning), "{line}: {said}");
    }
    let said = ran(&node, &root, "uv run t.py", &[("PATH", &active)]).said;
    assert!(!said.contains("warning"), "{said}");
}
