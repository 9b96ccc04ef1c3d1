//! A job with a `uv.lock` gets the packages that `uv run` gives in the checkout.

mod local;
mod scripts;
mod unlocked;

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
const CASES: [(&str, &str, &[&str], &str); 13] = [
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
        "[project.optional-dependencies]\nfast = ['lib']\n[tool.uv.sources]\nlib = { path = 'my lib' }",
        &[],
        "('tiny', '2.0')",
    ),
    (
        "",
        "[dependency-groups]\nours = ['lib']\n[tool.uv]\ndefault-groups = ['ours']\nsources.lib = { path = 'my lib' }",
        &[],
        "('lib', '1')",
    ),
    (
        "'tiny'",
        "[dependency-groups]\ndev = ['parent']",
        &["--no-dev"],
        "('tiny', '1.0')",
    ),
    (
        "",
        "[dependency-groups]\ncpu = ['tiny==1.0']\ngpu = ['tiny==2.0']\n[tool.uv]\ndefault-groups = ['cpu']\nconflicts = [[{ group = 'cpu' }, { group = 'gpu' }]]",
        &["--no-group", "cpu", "--group", "gpu"],
        "('tiny', '2.0')",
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

/// Runs a shell command as a user would in the checkout.
fn in_checkout(node: &Node, index: &Index, directory: &Path, line: &str) -> String {
    let uv = std::env::var("E2E_UV").unwrap();
    let mut command = node.with_environment(Command::new("sh"));
    command
        .current_dir(directory)
        .env("PATH", format!("{uv}:{}", std::env::var("PATH").unwrap()))
        .env("UV_DEFAULT_INDEX", &index.url)
        .env("UV_PYTHON_DOWNLOADS", "never");
    let clean = "find . -name .venv -prune -exec rm -r {} +";
    run(command.args(["-c", &format!("({line}) && {clean}")]), line).success()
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
        let expected = in_checkout(&node, &index, &code, &format!("uv {}", arguments.join(" ")));
        assert_eq!(expected, format!("[{packages}]\n"), "{rest}");
        let job = follow(&node, &code, &[&["--", "uv"], &arguments[..]].concat());
        if job.out != expected
            || job.err.contains("could not be installed")
            || job.err.contains("uv creates its own")
            || !job.err.contains("packages: sub/uv.lock")
        {
            wrong.push(format!("{rest}\n{}{}", job.out, job.err));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_lock_that_is_limited_to_other_platforms_is_refused() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    for (platform, expected) in [
        ("darwin", "not compatible with the lockfile"),
        ("linux", "[('tiny', '1.0')]"),
    ] {
        let code = lab.path().join(platform);
        write_project(
            &code,
            "'tiny'",
            &format!("[tool.uv]\nenvironments = ['sys_platform == \"{platform}\"']"),
        );
        in_checkout(&node, &index, &code, "uv lock");
        let job = follow(&node, &code, &["--", "python", "list.py"]);
        assert!(
            format!("{}{}", job.out, job.err).contains(expected),
            "{job:?}"
        );
    }
}

#[test]
fn each_package_comes_from_the_index_that_its_lock_names() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let mut sources = "[project.optional-dependencies]\ncpu = ['fast']\ncu = ['fast']\n[tool.uv]
conflicts = [[{ extra = 'cpu' }, { extra = 'cu' }]]
sources = { fast = [{ index = 'cpu', extra = 'cpu' }, { index = 'cu', extra = 'cu' }] }\n"
        .to_owned();
    for name in ["cpu", "cu"] {
        for package in ["fast", "tiny"] {
            make_wheel_with(
                &lab.path().join("index").join(name),
                package,
                "1.0",
                [name, ""],
            );
        }
        let url = index.url.replace("/simple", &format!("/{name}/simple"));
        sources += &format!("[[tool.uv.index]]\nname = '{name}'\nurl = '{url}'\nexplicit = true\n");
    }
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(&code, "'tiny'", &sources);

    for extra in ["cpu", "cu"] {
        let expected = in_checkout(
            &node,
            &index,
            &code,
            &format!("uv run --extra {extra} list.py"),
        );
        assert_eq!(
            expected,
            format!("[('fast', '{extra}'), ('tiny', '1.0')]\n")
        );
        let job = follow(
            &node,
            &code,
            &["--env-extra", extra, "--", "python", "list.py"],
        );
        assert_eq!(job.out, expected, "{}", job.err);
        let line = format!("uv run --extra {extra} list.py");
        let default_index = format!("UV_DEFAULT_INDEX={}", index.url);
        let options = ["--env", &default_index, "--env-extra", "cpu", "--"];
        let job = follow(&node, &code, &[&options[..], &["sh", "-c", &line]].concat());
        let got = (job.out, job.err.contains("uv creates its own"));
        assert_eq!(got, (expected, extra != "cpu"), "{}", job.err);
    }
}

#[test]
fn a_package_is_built_with_the_settings_of_the_project() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    // Like flash-attn, its build imports a package that it does not declare.
    let backend = BACKEND.replace(
        "'version = str(1)'",
        "'version = %r' % __import__('tiny').version",
    );
    let source = lab.path().join("lib-1");
    let metadata = "Metadata-Version: 2.2\nName: lib\nVersion: 1\n";
    write(
        &source,
        &[
            ("pyproject.toml", LIBRARY),
            ("backend.py", &backend),
            ("PKG-INFO", metadata),
        ],
    );
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    let pack = "mkdir index/simple/lib && tar czf index/simple/lib/lib-1.tar.gz lib-1";
    in_checkout(&node, &index, lab.path(), pack);
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(
        &code,
        "'tiny', 'lib'",
        "[tool.uv]\nno-build-isolation-package = ['lib']",
    );

    let expected = in_checkout(&node, &index, &code, "uv run list.py");
    assert_eq!(expected, "[('lib', '1.0'), ('tiny', '1.0')]\n");
    let job = follow(&node, &code, &["--", "python", "list.py"]);
    assert_eq!(job.out, expected, "{}", job.err);
}

#[test]
fn every_uv_command_of_a_job_gets_the_packages_that_it_gets_in_the_checkout() {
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
    let code = lab.path().join("code");
    write_project(
        &code,
        "'tiny==2.0'",
        "[dependency-groups]\nplots = ['more']",
    );
    write_project(&code.join("old"), "'tiny==1.0'", "");
    in_checkout(&node, &index, &code, "uv lock && uv lock --project old");
    let default_index = format!("UV_DEFAULT_INDEX={}", index.url);

    // Shell code hides its options from the submission, as a Makefile or a shebang does.
    for (line, is_shared) in [
        ("uv run list.py", true),
        (
            "uv sync --locked && uv run -q python list.py --group plots",
            true,
        ),
        ("uv run --no-dev -m list", true),
        ("uv run --group plots list.py", false),
        ("uv sync --group=plots && uv run list.py", false),
        ("uv run old/list.py", false),
        ("env -C old uv run list.py", false),
        ("UV_PROJECT=old uv run list.py", false),
        ("uv run --isolated list.py", false),
        (
            "mkdir old/saved; cp pyproject.toml uv.lock old/saved; sed -i s/2.0/1.0/ pyproject.toml; uv run list.py; mv old/saved/* .; rmdir old/saved",
            false,
        ),
        (
            "export UV_NO_SYNC=1; uv sync --group plots; uv run list.py",
            false,
        ),
        ("uv sync --group plots; uv pip freeze", false),
        // A uv that the wrapper does not see says nothing, and installs what it needs.
        ("uv run sh -c '$UV run --group plots list.py'", true),
    ] {
        let expected = in_checkout(&node, &index, &code, line);
        let job = follow(
            &node,
            &code,
            &["--env", &default_index, "--", "sh", "-c", line],
        );
        let got = (job.out, !job.err.contains("uv creates its own"));
        assert_eq!(got, (expected, is_shared), "{line}\n{}", job.err);
    }

    // The job need not know the index of a lock that is current.
    let locked = ["--", "uv", "run", "--locked", "list.py"];
    let job = follow(&node, &code, &locked);
    assert_eq!(job.out, "[('tiny', '2.0')]\n", "{}", job.err);
    write_project(&code, "'tiny==1.0'", "");
    let arguments = [&["run", "-f", "--env", &default_index], &locked[..]].concat();
    let job = run(node.client(&arguments).current_dir(&code), "muster run");
    assert_eq!(job.out, "");
    assert!(job.err.contains("needs to be updated"), "{}", job.err);
}

#[test]
fn packages_that_only_the_checkout_has_are_reported() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("more", "1.0");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(
        &code.join("sub"),
        "",
        "[dependency-groups]\nplots = ['more']",
    );
    let uv = std::env::var("E2E_UV").unwrap();
    let mut sync = node.with_environment(Command::new(format!("{uv}/uv")));
    sync.args(["sync", "--group", "plots", "--default-index", &index.url]);
    run(sync.current_dir(code.join("sub")), "uv sync").success();
    let submit = |options: &[&str]| {
        let mut command =
            node.client(&[&["run", "-f", "--", "uv", "run"], options, &["sub/list.py"]].concat());
        run(
            command
                .current_dir(&code)
                .env("PATH", format!("{uv}:/usr/bin:/bin")),
            "muster run",
        )
    };

    let job = submit(&["--group", "plots"]);
    assert!(!job.err.contains("does not get"), "{}", job.err);
    assert_eq!(job.out, "[('more', '1.0')]\n", "{}", job.err);
    for (options, expected) in [(&[][..], "[('more', '1.0')]\n"), (&["--exact"], "[]\n")] {
        let job = submit(options);
        assert_eq!(job.out, expected, "{}", job.err);
    }

    // The script's project counts also below another one.
    write_project(&code, "", "");
    let mut lock = node.with_environment(Command::new(format!("{uv}/uv")));
    lock.args(["lock", "--offline"]).current_dir(&code);
    run(&mut lock, "uv lock").success();
    let said = submit(&["--no-sync"]).err;
    assert!(said.contains("not get, such as more:"), "{said}");
}
