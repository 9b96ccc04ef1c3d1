//! Modules, programs and variables that take the place of others with the same name.

use std::os::unix::fs::PermissionsExt as _;

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn an_ignored_module_that_python_prefers_or_loads_unasked_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (ignored, expected) in [
        ("config/__init__.py", "`--include config`"),
        ("config.abi3.so", "`--include config.abi3.so`"),
        ("sitecustomize.py", "`--include sitecustomize.py`"),
        // Python prefers the module to both.
        ("config.pyc", ""),
        ("config/notes.txt", ""),
    ] {
        let files = [
            (".gitignore", "config/\n*.so\n*.pyc\nsitecustomize.py"),
            ("t.py", "import config"),
            ("config.py", ""),
            (ignored, "#"),
        ];
        let root = checkout(&lab, &files);
        let said = ran(&node, &root, "true t.py", &[("PYTHONPATH", ".")]).said;
        assert!(
            said.contains(expected) && said.contains("--include") != expected.is_empty(),
            "{ignored}: {said}"
        );
        assert!(!said.contains("--include ''"), "{said}");
        std::fs::remove_dir_all(root).unwrap();
    }
}

#[test]
fn an_ignored_copy_of_a_package_that_another_may_import_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "parser/\ntool/\ndatasets/\n"),
        ("t.py", "print(1)"),
        ("parser/__init__.py", "#"),
        ("tool/__init__.py", "#"),
        ("datasets/notes.txt", "#"),
        ("../env/bin/python3", ""),
        ("../env/lib/python3.12/site-packages/parser/__init__.py", ""),
        (
            "../env/lib/python3.12/site-packages/datasets/__init__.py",
            "",
        ),
    ];
    let root = checkout(&lab, &files);
    let programs = root.with_file_name("env").join("bin");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let said = ran(
        &node,
        &root,
        "--env-mode none true t.py",
        &[("PATH", &path)],
    )
    .said;
    assert!(said.contains("`--include parser`"), "{said}");
}

#[test]
fn a_program_that_hides_one_of_the_system_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("bin/sort", "#!/bin/sh\necho mine")]);
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(root.join("bin/sort"), mode).unwrap();
    let path = format!("{}/bin:{}", root.display(), std::env::var("PATH").unwrap());
    let shell = [("PATH", path.as_str())];
    for (script, text, is_named) in [
        ("t.py", "subprocess.run(['sort', name])", true),
        ("t.py", "os.system(f'sort {name}')", true),
        ("t.py", "options['sort'] = True", false),
        ("t.sh", "echo sort", false),
        ("t.sh", "echo a | sort", true),
    ] {
        checkout(&lab, &[(script, text)]);
        let said = ran(&node, &root, &format!("true {script}"), &shell).said;
        assert_eq!(said.contains("bin/sort"), is_named, "{text}: {said}");
    }
    let job = ran(&node, &root, "--env PATH sh t.sh", &shell);
    assert_eq!(job.log, "mine\n", "{}", job.said);
}

#[test]
fn a_variable_that_the_command_or_the_code_replaces_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, text, is_warned) in [
        ("t.sh", "export FOLD=1\necho $FOLD", true),
        ("t.sh", "FOLD=${FOLD:-1}\necho $FOLD", false),
        ("t.sh", "[ -n \"$FOLD\" ] || exit\nFOLD=1", false),
        ("t.py", "os.environ['FOLD'] = '1'", true),
        ("t.py", "os.environ.setdefault('FOLD', '1')", false),
    ] {
        let root = checkout(&lab, &[(script, text)]);
        let said = ran(&node, &root, &format!("--env FOLD=7 true {script}"), &[]).said;
        assert_eq!(said.contains("sets FOLD"), is_warned, "{text}: {said}");
    }

    let job = ran(&node, &checkout(&lab, &[]), "env FOLD=1 true", &[]);
    for (change, is_warned) in [
        (&["--env", "FOLD=7"][..], true),
        (&["--sweep", "k=2,3", "--env", "FOLD={k}"], true),
        (&["--env", "FOLD=7", "--", "sh", "-c", "FOLD=1 true"], true),
        (&["--env", "FOLD=7", "--", "true", "FOLD=1"], false),
        (&["--env", "FOLD=1"], false),
    ] {
        let said = node.muster(&[&["clone", &job.id], change].concat()).err;
        assert_eq!(said.contains("sets FOLD"), is_warned, "{change:?}: {said}");
    }
}

#[test]
fn what_a_search_path_has_beside_the_checkout_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let advice = "`--include ../lib`";
    for (file, variable, entry, expected) in [
        ("../lib/settings.py", "PYTHONPATH", "../lib", advice),
        ("../lib/settings/extra.py", "PYTHONPATH", "../lib", advice),
        ("../lib/sitecustomize.py", "PYTHONPATH", "../lib", advice),
        ("../lib/plugin.py", "PYTHONPATH", "../lib", advice),
        ("../lib/other.py", "PYTHONPATH", "../lib", ""),
        ("../lib.zip", "PYTHONPATH", "../lib.zip", "a file beside"),
        (
            "../../far/settings.py",
            "PYTHONPATH",
            "../../far",
            "more than one level",
        ),
        (
            "../lib/libfast.so",
            "LD_LIBRARY_PATH",
            "../lib",
            "../lib/libfast.so",
        ),
    ] {
        let files = [
            ("t.py", "import settings, six"),
            ("../lib/six.py", ""),
            ("../lib/six-1.0.dist-info/RECORD", "six.py,,"),
            (file, ""),
        ];
        let root = checkout(&lab, &files);
        let line = "--env-mode none true t.py plugin";
        let said = ran(&node, &root, line, &[(variable, entry)]).said;
        assert!(
            said.contains(expected) && said.contains("warning") != expected.is_empty(),
            "{file}: {said}"
        );
        std::fs::remove_dir_all(root.with_file_name("lib")).unwrap();
    }
}
