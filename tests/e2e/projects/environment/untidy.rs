//! Environments that work, although no installer would make them again.

use super::{SHOW, builder, checkout, environment, install, ran};
use crate::environments::Index;
use crate::harness::Lab;
use crate::harness::skip::say_skipped;

#[test]
fn a_package_that_only_a_pickle_or_a_text_names_is_installed() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, path) = (
        builder(&lab, &index),
        environment(&index, &lab.path().join("venv")),
    );
    for script in [
        "import pickle\nprint('got', pickle.loads(b'ctiny\\nversion\\n.'))",
        "import pydoc\nprint('got', pydoc.locate('tiny.version'))",
        "import os\nos.system('python -c \"print(\\'got\\', __imp\"\"ort__(\\'tiny\\').version)\"')",
        "from unittest import mock\nprint('got', mock.patch('tiny.version').get_original()[0])",
        "print('got', __import__('TINY'.lower()).version)",
        "exec('import ' + 'tiny')\nprint('got', tiny.version)",
    ] {
        let root = checkout(&lab, &[("show.py", script)]);
        let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
        assert!(job.log.contains("got 1.0"), "{script}: {}", job.log);
    }
}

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

    // The file needs a resolver, which cannot keep the dependency. The other versions stay.
    let code = "import strict, extra\nprint('got', extra.version)";
    index.offer("absent", "1.0");
    let files = [("requirements.txt", "extra\nabsent"), ("t.py", code)];
    let root = checkout(&lab, &files);
    std::fs::remove_file(root.join("show.py")).unwrap();
    let log = ran(&node, &root, "python t.py", &[("PATH", &path)]).log;
    assert!(log.contains("got 1.0"), "{log}");
}

#[test]
fn pip_in_a_job_is_that_of_its_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    index.offer("wheel", "1.0");
    install(&place, &["--index-url", &index.url, "wheel"]);
    let script = "set -e\npip install --no-index -r requirements.txt\npython show.py\n\
        pip3 freeze | xargs echo first\npython -m pip freeze | xargs echo second";
    let code = format!("import wheel\n{SHOW}");
    let files = [
        ("requirements.txt", "tiny\nwheel"),
        ("show.py", &code),
        ("run.sh", script),
    ];

    let job = ran(
        &node,
        &checkout(&lab, &files),
        "sh run.sh",
        &[("PATH", &path)],
    );

    for form in ["first", "second"] {
        let frozen = format!("{form} extra==1.0 tiny==1.0");
        assert!(job.log.contains(&frozen), "{}", job.log);
    }
}

#[test]
fn a_package_that_a_job_installs_stays_its_own() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let script = format!(
        "python -c 'import other' || echo absent\npip install -q --index-url {} other\n\
        python -c 'import other; print(\"got\", other.version)'",
        index.url
    );
    let root = checkout(&lab, &[("requirements.txt", "tiny"), ("run.sh", &script)]);
    for _ in 0..2 {
        let log = ran(&node, &root, "sh run.sh", &[("PATH", &path)]).log;
        assert!(log.contains("absent") && log.contains("got 1.0"), "{log}");
    }
}

#[test]
fn a_version_that_a_job_installs_hides_that_of_its_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let script = format!(
        "pip install -q --index-url {} --ignore-installed tiny==2.0\npython show.py",
        index.url
    );
    let root = checkout(&lab, &[("show.py", SHOW), ("run.sh", &script)]);
    let log = ran(&node, &root, "sh run.sh", &[("PATH", &path)]).log;
    assert!(log.contains("got 2.0 1.0"), "{log}");
}

#[test]
fn a_constraint_on_one_requirement_leaves_the_other_versions() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    for required in ["tiny", "tiny>=1"] {
        let requirements = format!("{required}\nextra\n-c c.txt");
        let files = [
            ("requirements.txt", requirements.as_str()),
            ("c.txt", "tiny>=2"),
            ("show.py", SHOW),
        ];
        let root = checkout(&lab, &files);
        let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
        assert!(job.log.contains("got 2.0 1.0"), "{}", job.log);
        assert!(job.said.contains("has tiny 1.0"), "{}", job.said);
    }
}

/// Replaces the wheel of `legacy` with a source archive whose build fails with setuptools 82, as those that import `pkg_resources` do.
const MAKE_LEGACY: &str = r#"
import os, pathlib, shutil, sys
os.chdir(sys.argv[1] + '/simple/legacy')
wheel, source = 'legacy-1.0-py3-none-any.whl', pathlib.Path('legacy-1.0')
os.renames(wheel, source / wheel)
(source / 'pyproject.toml').write_text('[build-system]\nrequires = ["setuptools"]\nbuild-backend = "backend"\nbackend-path = ["."]')
(source / 'backend.py').write_text(f'''import setuptools, shutil
if setuptools.version == '82.0': import pkg_resources
def build_wheel(directory, *rest, **more): return shutil.copy({wheel!r}, directory) and {wheel!r}''')
shutil.make_archive(str(source), 'gztar', base_dir=str(source))
pathlib.Path('index.html').write_text('<a href=legacy-1.0.tar.gz>legacy-1.0.tar.gz</a>')
"#;

#[test]
fn a_build_that_needs_pkg_resources_gets_an_older_setuptools() {
    if std::env::var_os("E2E_UV").is_none() {
        return say_skipped("E2E_UV is not set");
    }
    let lab = Lab::new();
    let index = Index::new(&lab);
    for (name, version) in [
        ("setuptools", "80.0"),
        ("setuptools", "82.0"),
        ("legacy", "1.0"),
    ] {
        index.offer(name, version);
    }
    index.script(MAKE_LEGACY, &[]);
    let files = [
        ("requirements.txt", "legacy\n"),
        ("show.py", "import legacy\nprint('got', legacy.version)"),
    ];
    let node = builder(&lab, &index);
    let log = ran(&node, &checkout(&lab, &files), "python show.py", &[]).log;
    assert!(log.contains("got 1.0"), "{log}");
}

#[test]
fn included_code_gets_the_environment_and_an_untracked_environment_is_no_code() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let files = [
        (".gitignore", "third"),
        ("third/lib.py", SHOW),
        ("t.py", "from third import lib"),
    ];
    let root = checkout(&lab, &files);
    let path = environment(&index, &root.join("venv"));
    let job = ran(
        &node,
        &root,
        "--include third python t.py",
        &[("PATH", &path)],
    );
    assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
    assert!(!job.said.contains("warning"), "{}", job.said);
}

#[test]
fn a_python_without_importlib_metadata_lists_its_packages() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let hook = "import sys\nsys.modules['importlib.metadata'] = None";
    let root = checkout(
        &lab,
        &[("show.py", SHOW), ("../old/sitecustomize.py", hook)],
    );
    let job = ran(
        &node,
        &root,
        "python show.py",
        &[("PATH", &path), ("PYTHONPATH", "../old")],
    );
    assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
}

#[test]
fn the_active_environment_replaces_a_conda_file_that_no_node_can_build() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let mut node = index.told(lab.machine("a"));
    let Ok(uv) = std::env::var("E2E_UV") else {
        return say_skipped("E2E_UV is not set");
    };
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    let programs = lab.path().join("programs");
    std::fs::create_dir(&programs).unwrap();
    let python = place.join("bin/python").canonicalize().unwrap();
    std::os::unix::fs::symlink(python, programs.join("python3")).unwrap();
    node.variables.push((
        "PATH".to_owned(),
        format!("{uv}:{}:/usr/bin:/bin", programs.display()),
    ));
    node.up(&[]);

    let files = [
        ("environment.yml", "dependencies: [zlib, tiny]\n"),
        ("show.py", SHOW),
    ];
    let job = ran(
        &node,
        &checkout(&lab, &files),
        "--fail-if-impossible python show.py",
        &[("PATH", &path)],
    );
    assert!(job.said.contains("no node has conda"), "{}", job.said);
    assert!(job.log.contains("got 1.0 1.0"), "{}", job.log);
}

#[test]
fn the_active_environment_is_used_if_it_has_all_that_a_conda_file_asks_for() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let file = "channels: [./none]\ndependencies:\n- python\n- tiny=1\n- pip:\n  - extra\n";
    let root = checkout(&lab, &[("environment.yml", file), ("show.py", SHOW)]);
    let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
    assert!(job.said.contains("it has all"), "{}", job.said);
    assert!(job.log.contains("got 1.0 1.0"), "{}", job.log);
}

#[test]
fn a_module_on_the_search_path_of_an_option_does_not_rule_out_the_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let script = format!("import sitelib\n{SHOW}");
    let root = checkout(&lab, &[("t.py", &script), ("../far/sitelib.py", "")]);
    let far = root.with_file_name("far");
    let command = format!("--env PYTHONPATH={} python t.py", far.display());
    let said = ran(&node, &root, &command, &[("PATH", &path)]).said;
    assert!(
        said.contains("packages:") && !said.contains("the node's own"),
        "{said}"
    );
}

#[test]
fn a_module_that_was_added_to_an_installed_package_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    let edit = "cd lib/*/site-packages; mkdir part; touch part/__init__.py; echo part/__init__.py,, >>$(ls tiny-*/RECORD)
touch -d tomorrow part/patch.py part";
    let mut shell = std::process::Command::new("sh");
    crate::harness::run(shell.args(["-c", edit]).current_dir(&place), "sh").success();
    let root = checkout(&lab, &[("t.py", SHOW)]);
    let said = ran(&node, &root, "python t.py", &[("PATH", &path)]).said;
    assert!(said.contains("part/patch.py"), "{said}");
    assert!(!said.contains("__init__"), "{said}");
}

#[test]
fn a_package_whose_code_differs_from_that_of_the_index_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    let wheels = lab.path().join("wheels");
    crate::environments::make_wheel_with(&wheels, "other", "1.0", ["patched", ""]);
    let links = wheels.join("simple/other").display().to_string();
    install(&place, &["--no-index", "--find-links", &links, "other"]);

    // The second job's environment is cached.
    for files in [
        ("t.txt", ""),
        ("t.txt", ""),
        ("requirements.txt", "extra>=1"),
    ] {
        let root = checkout(&lab, &[("t.py", "import tiny, other"), files]);
        let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
        let log = node.muster(&["logs", &job.id]).err;
        assert!(log.contains("your other-1.0 has other code"), "{log}");
    }
}
