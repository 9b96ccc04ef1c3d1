//! A job with a `uv.lock` gets the packages that `uv run` gives in the checkout.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::projects::add_uv;
use super::{follow, write};
use crate::environments::{Index, make_wheel_with};
use crate::harness::{Lab, Node, run};

/// Prints every installed package, with the version that its module has.
const LIST: &str = "import importlib, importlib.metadata as m
print(sorted((d.name, importlib.import_module(d.name).version) for d in m.distributions()))";

/// Builds `lib` from its directory without an index.
const BACKEND: &str = r"
import os, zipfile
def build_editable(directory, *_, **__):
    return build(directory, 'lib.pth', os.getcwd())
def build_wheel(directory, *_, **__):
    return build(directory, 'lib.py', 'version = str(1)')
def build(directory, name, content):
    with zipfile.ZipFile(os.path.join(directory, 'lib-1-py3-none-any.whl'), 'w') as wheel:
        wheel.writestr(name, content)
        wheel.writestr('lib-1.dist-info/METADATA', 'Metadata-Version: 2.1\nName: lib\nVersion: 1\n')
        wheel.writestr('lib-1.dist-info/WHEEL', 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n')
        wheel.writestr('lib-1.dist-info/RECORD', '')
    return 'lib-1-py3-none-any.whl'
";
const LIBRARY: &str = "[project]\nname = 'lib'\nversion = '1'\n[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n";

/// Dependencies, the rest of `pyproject.toml`, options of `uv run`, and the packages that result.
const CASES: [(&str, &str, &[&str], &str); 9] = [
    (
        "'parent'",
        "[tool.uv]\noverride-dependencies = ['tiny==2.0']",
        &[],
        "('parent', '1.0'), ('tiny', '2.0')",
    ),
    (
        "'parent'",
        "[tool.uv]\noverride-dependencies = ['tiny; os_name == \"never\"']",
        &[],
        "('parent', '1.0')",
    ),
    (
        "'parent'",
        "[tool.uv]\nfind-links = ['my wheels/simple/tiny']",
        &[],
        "('parent', '1.0'), ('tiny', 'patched')",
    ),
    (
        "'tiny'",
        "[[tool.uv.index]]\nname = 'own'\nurl = './my wheels/simple'",
        &[],
        "('tiny', 'patched')",
    ),
    (
        "'tiny'",
        "[tool.uv.sources]\ntiny = { path = 'my wheels/simple/tiny/tiny-1.0-py3-none-any.whl' }",
        &[],
        "('tiny', 'patched')",
    ),
    (
        "'lib'",
        "[tool.uv.sources]\nlib = { path = 'my lib', editable = true }",
        &[],
        "('lib', 'editable')",
    ),
    (
        "'lib'",
        "[tool.uv.sources]\nlib = { path = 'my lib' }",
        &[],
        "('lib', '1')",
    ),
    (
        "'tiny'",
        "[build-system]\nrequires = ['absent']\n[tool.uv]\npackage=false # a script",
        &[],
        "('tiny', '2.0')",
    ),
    (
        "",
        "[project.optional-dependencies]\nFast_One = ['tiny==1.0']\n[dependency-groups]\nmy-test = ['parent']",
        &["--extra", "fast-one", "--group", "My_Test"],
        "('parent', '1.0'), ('tiny', '1.0')",
    ),
];

/// Writes a project with a patched `tiny` 1.0 and a library among its files.
fn write_project(directory: &Path, dependencies: &str, rest: &str) {
    let project = format!(
        "[project]\nname = 'own'\nversion = '1'\nrequires-python = '>=3.8'\ndependencies = [{dependencies}]\n{rest}\n"
    );
    write(
        directory,
        &[
            ("pyproject.toml", &project),
            ("list.py", LIST),
            ("my lib/pyproject.toml", LIBRARY),
            ("my lib/backend.py", BACKEND),
            ("my lib/lib.py", "version = 'editable'"),
        ],
    );
    make_wheel_with(&directory.join("my wheels"), "tiny", "1.0", ["patched", ""]);
}

fn uv_run(node: &Node, index: &Index, directory: &Path, arguments: &[&str]) -> String {
    let uv = std::env::var("E2E_UV").unwrap();
    let mut command = node.with_environment(Command::new(format!("{uv}/uv")));
    command
        .current_dir(directory)
        .env("UV_DEFAULT_INDEX", &index.url)
        .env("UV_PYTHON_DOWNLOADS", "never");
    let output = run(command.args(arguments), "uv run").success();
    fs::remove_dir_all(directory.join("sub/.venv")).unwrap();
    output
}

#[test]
fn a_job_gets_exactly_the_packages_of_its_lock() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    index.offer("tiny", "2.0");
    make_wheel_with(
        &lab.path().join("index"),
        "parent",
        "1.0",
        ["1.0", "tiny==1.0"],
    );
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);

    let mut wrong = Vec::new();
    for (number, (dependencies, rest, options, packages)) in CASES.into_iter().enumerate() {
        // Paths in a lock are relative to it, not to the root of the code.
        let code = lab.path().join(format!("code-{number}"));
        write_project(&code.join("sub"), dependencies, rest);
        let arguments = [&["run", "--directory", "sub"], options, &["list.py"]].concat();
        let expected = uv_run(&node, &index, &code, &arguments);
        assert_eq!(expected, format!("[{packages}]\n"), "{rest}");
        let job = follow(&node, &code, &[&["--", "uv"], &arguments[..]].concat());
        if job.out != expected
            || job.err.contains("could not be installed")
            || !job.err.contains("packages: sub/uv.lock")
        {
            wrong.push(format!("{rest}\n{}{}", job.out, job.err));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
