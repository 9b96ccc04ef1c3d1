use types::EnvironmentKind;

use super::*;

pub(super) fn write(root: &std::path::Path, path: &str, text: &str) {
    let path = root.join(path);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

pub(super) fn options(root: &std::path::Path, working_directory: &str) -> EnvironmentOptions {
    EnvironmentOptions {
        mode: Mode::Auto,
        file: None,
        extras: Vec::new(),
        root: Some(root.canonicalize().unwrap()),
        working_directory: working_directory.to_owned(),
        code: Code::default(),
        job_variables: Vec::new(),
        active_python: || None,
    }
}

pub(super) const UV_LOCK: &str = "version = 1\nrequires-python = \">=3.10\"\n\n[[package]]\nname = \"a\"\n\n[[package]]\nname = \"b\"\n";

#[test]
fn a_lock_whose_files_the_node_may_not_reproduce_is_reported() {
    let root = tempfile::tempdir().unwrap();
    let source =
        "source = { registry = 'https://own/simple' }\nwheels = [{ url = 'https://own/b.whl' }]\n";
    write(root.path(), "uv.lock", &format!("{UV_LOCK}{source}"));
    let warnings = |settings: &str| {
        write(
            root.path(),
            "pyproject.toml",
            &format!("[project]\nname = 'a'\n[tool.uv]\n{settings}"),
        );
        let found = find(&options(root.path(), "")).unwrap();
        assert!(!found.summary.contains("hashes"), "{}", found.summary);
        found.warnings.join("\n")
    };
    assert!(warnings("").contains("no hashes for b of https://own/simple"));
    let declared = "index = [{ url = 'https://own/simple/' }]\n";
    assert!(!warnings(declared).contains("no hashes"));
}

#[test]
fn the_python_of_a_uv_project_is_the_one_that_uv_would_use() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    write(root, "uv.lock", UV_LOCK);
    write(root, "pyproject.toml", "[project]\nname = 'a'\n");
    write(
        root,
        ".venv/pyvenv.cfg",
        "uv = 0.9.0\nversion_info = 3.12.4\n",
    );
    let python = |command: &str| {
        let mut options = options(root, "");
        options.active_python = || Some("3.11".to_owned());
        options.code.command = shlex::split(command).unwrap();
        find(&options).unwrap().spec.unwrap().python
    };
    assert_eq!(python("uv run x.py"), "3.12");
    assert_eq!(python("sh run.sh"), "3.12");
    for pin in [
        "# pinned\n3.10",
        "cpython@3.10",
        "python3.10",
        "cpython-3.10-linux-x86_64-gnu",
    ] {
        write(root, ".python-version", pin);
        assert_eq!(python("uv run x.py"), "3.10", "{pin}");
    }
    assert_eq!(python("uv run --python 3.13 t.py"), "3.13");
}

#[test]
fn the_nearest_file_above_the_command_counts_and_locks_come_first() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    std::fs::create_dir_all(root.join("a/b")).unwrap();
    let summary = |directory: &str| find(&options(root, directory)).unwrap().summary;
    assert_eq!(
        summary("a/b"),
        "the node's own: the code has no list of packages, and imports none"
    );
    write(root, "requirements.txt", "numpy\ntorch==2.0\n");
    assert_eq!(summary("a/b"), "requirements.txt, 2 requirements");
    write(root, "a/requirements-gpu.txt", "x==1 --hash=sha256:00\n");
    assert_eq!(
        summary("a/b"),
        "a/requirements-gpu.txt, 1 requirement, with hashes"
    );
    write(root, "a/uv.lock", UV_LOCK);
    assert_eq!(
        summary("a/b"),
        "a/requirements-gpu.txt, 1 requirement, with hashes",
        "uv.lock without its project is none"
    );
    write(
        root,
        "a/pyproject.toml",
        "[project]\nname = \"own\"\n[build-system]\n",
    );
    assert_eq!(
        summary("a/b"),
        "a/uv.lock, 2 packages, with hashes, Python >=3.10"
    );
    let spec = find(&options(root, "a")).unwrap().spec.unwrap();
    assert_eq!(spec.import_paths, ["a"]);
    std::fs::create_dir(root.join("a/src")).unwrap();
    let spec = find(&options(root, "a")).unwrap().spec.unwrap();
    assert_eq!(spec.import_paths, ["a/src"]);
    write(root, "a/.python-version", "3.12\n");
    assert_eq!(
        summary("a"),
        "a/uv.lock, 2 packages, with hashes, Python 3.12"
    );
    assert_eq!(summary(""), "requirements.txt, 2 requirements");
}

#[test]
fn what_is_there_and_not_used_is_said() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let conda = "dependencies:\n  - python=3.11\n  - pip:\n    - a==1\n";
    write(root, "environment.yml", conda);
    let spec = find(&options(root, "")).unwrap().spec.unwrap();
    assert_eq!(
        (spec.kind, spec.python.as_str()),
        (EnvironmentKind::Requirements, "3.11")
    );
    write(
        root,
        "environment.yml",
        &format!("{conda}  - cudatoolkit\n"),
    );
    let found = find(&options(root, "")).unwrap();
    assert_eq!(found.spec.unwrap().kind, EnvironmentKind::Conda);
    assert!(
        found.summary.contains("1 package of conda and 1 of pip"),
        "{}",
        found.summary
    );
    std::fs::remove_file(root.join("environment.yml")).unwrap();
    let lock = |file: Option<&str>| {
        let mode = Mode::Lock;
        let file = file.map(|file| root.join(file));
        find(&EnvironmentOptions {
            mode,
            file,
            ..options(root, "")
        })
    };
    assert!(lock(None).unwrap_err().to_string().contains("no lock"));
    write(root, "requirements-a.txt", "a\n");
    write(root, "requirements-b.txt", "b\n");
    let found = find(&options(root, "")).unwrap();
    assert!(
        found.warnings[0].contains("--env-file requirements-a.txt"),
        "{found:?}"
    );
    let several = lock(None).unwrap_err();
    assert!(several.hint().contains("--env-file"), "{several:?}");
    let chosen = lock(Some("requirements-b.txt")).unwrap();
    assert_eq!(chosen.summary, "requirements-b.txt, 1 requirement");
    let outside = EnvironmentOptions {
        file: Some("/etc/hostname".into()),
        ..options(root, "")
    };
    assert!(
        find(&outside)
            .unwrap_err()
            .to_string()
            .contains("not in the code")
    );
}

#[test]
fn a_project_that_only_sets_tools_asks_for_no_packages() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    write(root, "pyproject.toml", "[tool.ruff]\nline-length = 100\n");
    assert!(find(&options(root, "")).unwrap().spec.is_none());
    write(
        root,
        "pyproject.toml",
        "[project]\nname = \"x\"\nrequires-python = \">=3.9\"\ndependencies = [\"a\"]\n",
    );
    let found = find(&options(root, "")).unwrap();
    assert_eq!(found.summary, "pyproject.toml, not locked, Python >=3.9");
    let captured = found.captured().unwrap().unwrap();
    let Content::Memory(bytes) = &captured.blob.content else {
        panic!("{captured:?}");
    };
    let spec: EnvironmentSpec = codec::decode(bytes, codec::MAX_MESSAGE_BYTES).unwrap();
    assert_eq!(Some(spec), found.spec.map(EnvironmentSpec::V1));
}

#[test]
fn nothing_is_looked_for_where_nobody_asks() {
    let root = tempfile::tempdir().unwrap();
    write(root.path(), "requirements.txt", "numpy\n");
    let none = EnvironmentOptions {
        mode: Mode::None,
        ..options(root.path(), "")
    };
    assert!(find(&none).unwrap().captured().unwrap().is_none());
    let no_code = EnvironmentOptions {
        root: None,
        ..options(root.path(), "")
    };
    assert!(find(&no_code).unwrap().spec.is_none());
    let lock = EnvironmentOptions {
        mode: Mode::Lock,
        ..no_code
    };
    assert!(find(&lock).unwrap_err().hint().contains("--no-source"));
}

#[test]
fn a_build_has_the_python_of_the_submitter_where_the_code_wants_it() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let python = |active: fn() -> Option<String>| {
        let found = find(&EnvironmentOptions {
            active_python: active,
            ..options(root, "")
        });
        found.unwrap().spec.unwrap().python
    };
    write(root, "requirements.txt", "numpy\n");
    assert_eq!(python(|| Some("3.12".to_owned())), "3.12");
    write(
        root,
        "pyproject.toml",
        "[project]\nrequires-python = \">=3.10,<3.12\"\n",
    );
    assert_eq!(python(|| Some("3.11".to_owned())), "3.11");
    assert_eq!(python(|| Some("3.12".to_owned())), ">=3.10,<3.12");
    assert_eq!(python(|| None), ">=3.10,<3.12");
    write(root, ".python-version", "3.10\n");
    assert_eq!(python(|| Some("3.11".to_owned())), "3.10");
    assert!(active_python().is_some_and(|minor| minor.starts_with("3.")));
}

#[test]
fn a_project_of_a_workspace_is_installed_by_the_lock_above_it() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    write(root, "pyproject.toml", "[tool.uv.workspace]\n");
    let lock = r#"
requires-python = ">=3.10"
[[package]]
name = "app"
source = { editable = "apps/app" }
dependencies = [{ name = "lib" }]
[[package]]
name = "lib"
source = { editable = "libs/lib" }
[[package]]
name = "other"
source = { editable = "libs/other" }
"#;
    write(root, "uv.lock", lock);
    let project = |name: &str| {
        format!(
            "[project]\nname = \"{name}\"\nversion = \"1\"\ndependencies = [\"lib\"]\n[build-system]\n"
        )
    };
    write(root, "apps/app/pyproject.toml", &project("app"));
    write(root, "libs/lib/pyproject.toml", &project("lib"));
    write(root, "apps/stranger/pyproject.toml", &project("stranger"));
    let named = EnvironmentOptions {
        file: Some(root.join("apps/app/pyproject.toml")),
        ..options(root, "")
    };
    for found in [options(root, "apps/app"), named] {
        let found = find(&found).unwrap();
        assert_eq!(
            found.summary,
            "apps/app/pyproject.toml, locked by uv.lock, 3 packages, with hashes, Python >=3.10"
        );
        let spec = found.spec.unwrap();
        assert_eq!(spec.kind, EnvironmentKind::UvLock);
        assert_eq!(spec.requirements, ["apps/app/pyproject.toml"]);
        assert_eq!(spec.import_paths, ["apps/app", "libs/lib"]);
        let paths: Vec<_> = spec.files.iter().map(|file| file.path.as_str()).collect();
        assert!(paths.contains(&"uv.lock") && paths.contains(&"pyproject.toml"));
        assert!(paths.contains(&"muster-editable.txt"), "{paths:?}");
    }
    let stranger = find(&options(root, "apps/stranger")).unwrap().spec.unwrap();
    assert_eq!(stranger.kind, EnvironmentKind::Project);
}

#[test]
fn local_packages_go_to_the_installer_and_side_files_hide_nothing() {
    let described = |files: &[(&str, &str)]| {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            write(root.path(), name, text);
        }
        let found = find(&options(root.path(), "")).unwrap();
        let texts = found.spec.iter().flat_map(|spec| &spec.files);
        let texts =
            texts.map(|file| format!("{}: {}", file.path, String::from_utf8_lossy(&file.content)));
        texts.collect::<String>() + &found.warnings.join("\n")
    };
    let setup = ("setup.py", "setup(install_requires=['six'])\n");
    let project = ("pyproject.toml", "[project]\ndependencies = ['six']\n");
    let conda = ("environment.yml", "dependencies:\n- pip:\n  - extern/knn\n");
    let frozen = (
        "requirements.txt",
        "six @ file:///nowhere/conda-bld/six_1/work\n",
    );
    for (files, expected) in [
        (
            &[setup, ("requirements.txt", "-e .[train]\n")][..],
            "muster-local.txt: -e ./[train]\n",
        ),
        (&[setup], "muster-local.txt: -e ./\n"),
        (
            &[setup, ("requirements-dev.txt", "pytest\n")],
            "muster-local.txt: -e ./\n",
        ),
        (
            &[project, ("requirements-gpu.txt", "torch\n")],
            "['six']\nrequirements-gpu.txt: torch\n",
        ),
        (
            &[conda, ("requirements-dev.txt", "pytest\n")],
            "muster-local.txt: ./extern/knn\n",
        ),
        (
            &[frozen],
            "requirements.txt: six\npackages that point to a conda build directory are installed without a version: six",
        ),
    ] {
        let text = described(files);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn conda_variables_that_will_not_be_set_are_reported() {
    let root = tempfile::tempdir().unwrap();
    let file = "dependencies:\n  - python=3.11\n  - pip:\n    - six\nvariables:\n  SEED: 1\n";
    write(root.path(), "environment.yml", file);
    let warnings = find(&options(root.path(), "")).unwrap().warnings;
    assert!(
        warnings[0].contains("`variables` are not set"),
        "{warnings:?}"
    );
}

#[test]
fn a_conda_file_that_another_file_overrules_is_named() {
    let root = tempfile::tempdir().unwrap();
    let warnings = || find(&options(root.path(), "")).unwrap().warnings.concat();
    write(
        root.path(),
        "environment.yml",
        "dependencies:\n  - python=3.10\n",
    );
    assert_eq!(warnings(), "");
    write(root.path(), ".python-version", "3.11\n");
    assert!(
        warnings().contains("asks for Python 3.10"),
        "{}",
        warnings()
    );
    write(root.path(), "requirements.txt", "six\n");
    assert!(
        warnings().contains("environment.yml is not used"),
        "{}",
        warnings()
    );
}

#[test]
fn the_pip_section_of_a_conda_file_gets_the_files_that_it_names() {
    let root = tempfile::tempdir().unwrap();
    write(root.path(), "limits.txt", "a<2\n");
    let found = |pip: &str| {
        let text = format!("dependencies:\n- six\n- pip:{pip}\n");
        write(root.path(), "environment.yml", &text);
        find(&options(root.path(), "")).unwrap()
    };
    for (pip, needed) in [
        ("\n  - --find-links wheels", EnvironmentSpec::LOCAL),
        (" ['-f wheels', a]", EnvironmentSpec::LOCAL),
        ("\n  - -c limits.txt", "limits.txt"),
    ] {
        let files = found(pip).spec.unwrap().files;
        assert!(files.iter().any(|file| file.path == needed), "{pip}");
    }
    let linked = found("\n  - -f ./wheels");
    linked.check_local_paths(|path| path == "wheels").unwrap();
    let error = linked.check_local_paths(|_| false).unwrap_err();
    assert!(error.to_string().contains("missing or ignored"), "{error}");
}
