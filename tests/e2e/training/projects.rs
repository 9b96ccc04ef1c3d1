//! Packages of the code are installed by the real installer, over cached dependencies.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::{files, follow, write};
use crate::environments::{Index, make_wheel};
use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node};
use crate::secrets::{is_root, leave_out_job_user};

/// A build backend that needs no index. Like `setuptools_scm`, it generates a module and computes the metadata.
const BACKEND: &str = r"
import os, zipfile
def build_editable(directory, *_, **__):
    open('src/generated.py', 'w').write('value = ' + open('value.txt').read())
    info = 'lab-2.3.dist-info/'
    files = {
        'lab.pth': os.path.abspath('src'),
        info + 'METADATA': 'Metadata-Version: 2.1\nName: lab\nVersion: 2.3\nProvides-Extra: more\nRequires-Dist: tiny; extra == \'more\'\n',
        info + 'WHEEL': 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
        info + 'entry_points.txt': '[console_scripts]\nlab-train = lab:main\n',
    }
    with zipfile.ZipFile(os.path.join(directory, 'lab-2.3-py3-none-any.whl'), 'w') as wheel:
        for name, text in {**files, info + 'RECORD': ''.join(f'{name},,\n' for name in files)}.items():
            wheel.writestr(name, text)
    return 'lab-2.3-py3-none-any.whl'
";
const PROJECT: &str =
    "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n";
const MAIN: &str = "\
import generated, importlib.metadata, tiny, vendored
def main(): print(importlib.metadata.version('lab'), tiny.version, vendored.version, generated.value)
";

/// Puts uv, which `.ci/run` installs, on a node's `PATH`. False if there is none.
pub(super) fn add_uv(node: &mut Node) -> bool {
    let (Ok(uv), Ok(path)) = (std::env::var("E2E_UV"), std::env::var("PATH")) else {
        say_skipped("E2E_UV does not name a directory with uv");
        return false;
    };
    let stubs = node.with_environment(std::process::Command::new("true"));
    let own = stubs
        .get_envs()
        .find(|(name, _)| *name == "PATH")
        .and_then(|(_, value)| value?.to_str());
    let path = format!("{uv}:{}", own.unwrap_or(&path));
    node.variables.push(("PATH".to_owned(), path));
    true
}

#[test]
fn a_lock_that_uv_would_update_is_reported_at_submission() {
    let Ok(uv) = std::env::var("E2E_UV") else {
        return say_skipped("E2E_UV does not name a directory with uv");
    };
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let node = index.told(lab.machine("a"));
    node.up(&["--new"]);
    let code = lab.path().join("code");
    let project = "[project]\nname = 'own'\nversion = '1'\nrequires-python = '>=3.8'\ndependencies = ['tiny']\n[tool.uv]\n";
    let with_uv = |mut command: std::process::Command| {
        command
            .current_dir(&code)
            .env("PATH", format!("{uv}:/usr/bin:/bin"))
            .env("UV_DEFAULT_INDEX", &index.url);
        crate::harness::run(&mut command, "a command with uv")
    };
    write(&code, &[("pyproject.toml", project)]);
    let mut lock = node.with_environment(std::process::Command::new(format!("{uv}/uv")));
    lock.arg("lock");
    with_uv(lock).success();

    for (edit, warns) in [
        ("# a comment", false),
        ("override-dependencies = ['tiny==2.0']", true),
    ] {
        write(&code, &[("pyproject.toml", &format!("{project}{edit}\n"))]);
        // As after `git clone`, the lock is the newer file.
        let lock = fs::File::open(code.join("uv.lock")).unwrap();
        lock.set_modified(std::time::SystemTime::now()).unwrap();
        let said = with_uv(node.client(&["run", "--", "true"]));
        assert_eq!(
            (said.code, said.err.contains("`uv lock`")),
            (0, warns),
            "{said:?}"
        );
    }
}

fn install_a_project(with_uv: bool) {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let mut node = index.told(lab.machine("a"));
    if with_uv && !add_uv(&mut node) {
        return;
    }
    // With pip it runs as `nobody`, who cannot reach the tests' uv.
    if is_root() && !with_uv {
        fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
        leave_out_job_user(&node);
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    make_wheel(&code, "vendored", "4.0");
    let lists = "-e .[more]\n./simple/vendored/vendored-4.0-py3-none-any.whl\n";
    write(
        &code,
        &[
            ("pyproject.toml", PROJECT),
            ("backend.py", BACKEND),
            ("src/lab.py", MAIN),
            ("lists/base.txt", lists),
        ],
    );
    let utf16 = "\u{feff}-r \\\r\n lists/base.txt\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes);
    fs::write(code.join("requirements.txt"), utf16.collect::<Vec<u8>>()).unwrap();
    write(&code, &[("value.txt", "1")]);
    assert_eq!(
        follow(&node, &code, &["--", "lab-train"]).success(),
        "2.3 1.0 4.0 1\n"
    );

    node.terminate();
    node.up(&[]);
    write(&code, &[("value.txt", "2")]);
    let launcher = if with_uv { "uv run " } else { "" };
    let script = format!("PYTHONPATH=. {launcher}python -c 'import lab; lab.main()' > result");
    let id = node.submit_code(&code, &["--", "sh", "-c", &script]);
    node.wait_end(&id);
    assert_eq!(files(&node, &id), ["result"]);
    assert_eq!(super::file(&node, &id, "result"), "2.3 1.0 4.0 2\n");
    assert!(
        !node
            .muster(&["logs", &id])
            .err
            .contains("environment: built")
    );
    run_through_the_checkouts_environment(&node, &code);
}

fn run_through_the_checkouts_environment(node: &Node, code: &std::path::Path) {
    let mut venv = std::process::Command::new("python3");
    venv.args(["-m", "venv", "--without-pip"]);
    crate::harness::run(venv.arg(code.join(".venv")), "venv").success();
    write(code, &[(".venv/bin/lab-train", "")]);
    let script = ".venv/bin/lab-train; .venv/bin/python -c 'import lab; lab.main()'
. .venv/bin/activate; lab-train";
    assert_eq!(
        follow(node, code, &["--", "sh", "-c", script]).success(),
        "2.3 1.0 4.0 2\n".repeat(3)
    );
}

#[test]
fn pip_installs_the_project_for_each_attempt() {
    install_a_project(false);
}

#[test]
fn uv_installs_the_project_for_each_attempt() {
    install_a_project(true);
}

#[test]
fn uv_uses_the_index_of_a_requirements_file_and_an_unbuildable_project_is_still_imported() {
    let (lab, other) = (Lab::new(), tempfile::tempdir().unwrap());
    let (machines, own) = (Index::new(&lab), Index::at(other.path()));
    machines.offer("tiny", "2.0");
    own.offer("tiny", "1.0");
    let mut node = machines.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write(
        &code,
        &[(
            "requirements.txt",
            &format!("--index-url {}\ntiny\n", own.url),
        )],
    );
    assert_eq!(
        follow(
            &node,
            &code,
            &["--", "python", "-c", "import tiny; print(tiny.version)"]
        )
        .success(),
        "1.0\n"
    );

    let broken = lab.path().join("broken");
    let project =
        format!("{PROJECT}[project]\nname = 'lab'\nversion = '1'\ndependencies = ['tiny']\n");
    write(
        &broken,
        &[
            ("pyproject.toml", &project),
            ("src/lab.py", "import tiny"),
            ("requirements-docs.txt", "absent"),
        ],
    );
    let output = follow(
        &node,
        &broken,
        &["--", "python", "-c", "import lab; print(lab.tiny.version)"],
    );
    assert!(
        output.err.contains("could not be installed"),
        "{}",
        output.err
    );
    assert_eq!(output.success(), "2.0\n");
}
