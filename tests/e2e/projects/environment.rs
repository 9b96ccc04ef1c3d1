//! The active environment, beside the project's own list of packages.

mod conda;
mod interpreters;
mod locked;
mod named;
mod own_packages;
mod through_uv;
mod untidy;

use std::path::Path;
use std::process::Command;

use service::view::SubmitReply;

use super::{checkout, ran};
use crate::environments::Index;
use crate::harness::{Lab, Node, run};

const SHOW: &str =
    "import sys, tiny, extra\nprint('got', tiny.version, extra.version, sys.prefix)\n";

/// A virtual environment with `tiny` 1.0 and `extra` 1.0, of which the index has newer versions. Returns a `PATH` that activates it.
fn environment(index: &Index, place: &Path) -> String {
    for (name, version) in [
        ("tiny", "1.0"),
        ("tiny", "2.0"),
        ("extra", "1.0"),
        ("extra", "2.0"),
        ("other", "1.0"),
    ] {
        index.offer(name, version);
    }
    further_environment(index, place)
}

/// The same from the wheels that the index has by now. New ones would have other hashes.
fn further_environment(index: &Index, place: &Path) -> String {
    run(
        Command::new("python3")
            .args(["-m", "venv", "--without-pip"])
            .arg(place),
        "venv",
    )
    .success();
    install(
        place,
        &["--index-url", &index.url, "tiny==1.0", "extra==1.0"],
    );
    format!(
        "{}:{}",
        place.join("bin").display(),
        std::env::var("PATH").unwrap()
    )
}

/// Installs into the environment at `place`, with uv if that is here.
fn install(place: &Path, arguments: &[&str]) {
    let mut installer = match std::env::var("E2E_UV") {
        Ok(directory) => {
            let mut uv = Command::new(format!("{directory}/uv"));
            uv.args(["--no-config", "--no-cache", "pip", "install", "--python"]);
            uv.arg(place);
            uv
        }
        Err(_unset) => {
            let mut pip = Command::new("python3");
            pip.args([
                "-m",
                "pip",
                "--isolated",
                "--disable-pip-version-check",
                "--python",
            ]);
            pip.arg(place.join("bin/python")).arg("install");
            pip
        }
    };
    let installer = installer.args(arguments).env_remove("UV_DEFAULT_INDEX");
    run(installer, "install").success();
}

/// It builds with uv if that is here, which is much faster than pip.
fn builder(lab: &Lab, index: &Index) -> Node {
    let mut node = index.told(lab.machine("a"));
    if let Ok(uv) = std::env::var("E2E_UV") {
        let path = format!("{uv}:{}", std::env::var("PATH").unwrap());
        node.variables.push(("PATH".to_owned(), path));
    }
    node.up(&[]);
    node
}

#[test]
fn an_optional_import_that_only_the_job_has_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let optional = "import tiny\ntry:\n    import other\nexcept ImportError:\n    pass\n";
    for (code, is_named) in [(optional, true), (SHOW, false)] {
        let files = [
            ("requirements.txt", "tiny\nother\n"),
            ("t.py", code),
            ("tests/test_t.py", "import other\n"),
        ];
        let root = checkout(&lab, &files);
        let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
        let listed = node.muster(&["show", &job.id, "--packages"]);
        assert!(listed.out.contains("other==1.0"), "{}", listed.out);
        assert!(listed.err.contains("submitted code are not listed"));
        let said = job.said;
        assert_eq!(
            said.contains("other, which your environment lacks"),
            is_named,
            "{said}"
        );
    }
}

#[test]
fn the_job_gets_the_active_versions_unless_the_files_rule_them_out() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    for (requirements, expected, note) in [
        (
            "tiny>=1\nother\n",
            "got 1.0 1.0",
            "versions and further packages of your environment",
        ),
        (
            "tiny==2.0\n",
            "got 2.0 1.0",
            "your environment has tiny 1.0",
        ),
        (
            "tiny==2.0 ; sys_platform == 'linux'\nextra==2.0; python_version < '3'\n",
            "got 2.0 1.0",
            "your environment has tiny 1.0, but",
        ),
        (
            "tiny==0.1\n",
            "got 1.0 1.0",
            "cannot be installed as submitted",
        ),
    ] {
        let root = checkout(
            &lab,
            &[("requirements.txt", requirements), ("show.py", SHOW)],
        );
        let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
        let all = job.said + &job.log + &node.muster(&["logs", &job.id]).err;
        assert!(all.contains(expected) && all.contains(note), "{all}");
        let failures = all.matches("trying ").count();
        assert!(
            failures <= 1 || std::env::var_os("E2E_UV").is_none(),
            "{all}"
        );
        for (command, text) in [
            ("show", "a fallback: "),
            ("why", "not installed as submitted"),
        ] {
            let page = node.muster(&[command, &job.id]).success();
            assert_eq!(page.contains(text), note.contains("cannot"), "{page}");
        }
        let again = node.muster(&["rerun", "-f", &job.id]).err;
        assert_eq!(
            again.matches("cannot be installed").count(),
            again.matches("within the last hour").count(),
            "{again}"
        );
        let packages = node.muster(&["show", &job.id, "--packages"]).success();
        assert_eq!(
            packages.contains("other"),
            requirements.contains("other"),
            "{packages}"
        );

        let clone: SubmitReply = node.ask(&["clone", &job.id]);
        node.wait_end(&clone.id);
        let line = job
            .log
            .lines()
            .find(|line| line.contains(expected))
            .unwrap();
        assert!(
            node.logs(&clone.id).contains(line),
            "the clone has another environment than {line}"
        );
    }
}

#[test]
fn a_command_or_script_may_name_the_checkouts_own_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let files = [
        (".gitignore", ".venv\n"),
        ("show.py", SHOW),
        (
            "launch.sh",
            "set -e\n. .venv/bin/activate\npython show.py\n",
        ),
        (
            "path.sh",
            "export PATH=\"$PWD/.venv/bin:$PATH\"\npython show.py\n",
        ),
        (
            "variable.sh",
            "V=\"${VENV_DIR:-.venv}\"\n. \"$V/bin/activate\"\npython show.py\n",
        ),
    ];
    let root = checkout(&lab, &files);
    environment(&index, &root.join(".venv"));
    std::fs::write(root.join("tool.py"), format!("#!.venv/bin/python\n{SHOW}")).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(root.join("tool.py"), executable).unwrap();
    for line in [
        "./tool.py",
        ".venv/bin/python show.py",
        "bash launch.sh",
        "bash path.sh",
        "bash variable.sh",
    ] {
        let job = ran(&node, &root, line, &[]);
        assert!(
            job.log.contains("got 1.0 1.0") && !job.said.contains("warning"),
            "{}{}",
            job.said,
            job.log
        );
        assert_eq!(node.show(&job.id).attempts[0].outputs, []);
    }

    for (script, is_warned) in [
        (". .venv/bin/activate; python show.py; deactivate", false),
        (". .venv/bin/activate; deactivate; python3 show.py", true),
        (".venv/bin/python show.py; python3 show.py", true),
        ("[ -x .venv/bin/python ] || python3 -m venv .venv", false),
    ] {
        std::fs::write(root.join("two.sh"), script).unwrap();
        let said = ran(&node, &root, "bash two.sh", &[]).said;
        assert_eq!(said.contains("outside .venv"), is_warned, "{said}");
    }

    std::fs::write(root.join("outer.sh"), ". ./path.sh\n").unwrap();
    let said = ran(&node, &root, "bash outer.sh", &[]).said;
    assert!(said.contains(".venv, which is not active"), "{said}");
    std::fs::create_dir(lab.path().join("other")).unwrap();
    std::fs::write(lab.path().join("other/pyvenv.cfg"), "").unwrap();
    let line = format!("{}/other/bin/python show.py", lab.path().display());
    let said = ran(&node, &root, &line, &[]).said;
    assert!(
        said.contains("other, which is outside the checkout"),
        "{said}"
    );

    let script = root.join(".venv/bin/activate");
    std::fs::write(
        &script,
        std::fs::read_to_string(&script).unwrap() + "export STUDY_MODE=full\n",
    )
    .unwrap();
    let said = ran(&node, &root, "bash launch.sh", &[]).said;
    assert!(said.contains("exports STUDY_MODE,"), "{said}");
}

#[test]
fn a_script_without_packages_gets_an_environment_and_an_edited_package_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("env");
    let path = environment(&index, &place);
    let root = checkout(
        &lab,
        &[(
            "train.py",
            "import sys\nprint('apart', sys.prefix != sys.base_prefix)",
        )],
    );
    std::fs::write(root.join("train.sh"), "python train.py").unwrap();
    for command in ["python train.py", "sh train.sh"] {
        let job = ran(&node, &root, command, &[("PATH", &path)]);
        assert!(
            job.said.contains("as in your environment") && job.log.contains("apart True"),
            "{}",
            job.said
        );
    }

    // Only what the script reaches needs its imports.
    std::fs::write(root.join("other.py"), "import absent_module").unwrap();
    std::fs::write(root.join("main.py"), "try: import other\nexcept: pass").unwrap();
    for (command, expected) in [
        ("python train.py", "as in your environment"),
        ("python main.py", "may not be your Python 3."),
    ] {
        let said = ran(&node, &root, command, &[("PATH", &path)]).said;
        assert!(said.contains(expected), "{said}");
    }

    let edit = "import tiny; open(tiny.__file__, 'a').write('# edited')";
    run(
        Command::new(place.join("bin/python")).args(["-c", edit]),
        "python",
    )
    .success();
    for script in [
        SHOW,
        "import importlib\nimportlib.import_module('ti' + 'ny')",
    ] {
        std::fs::write(root.join("train.py"), script).unwrap();
        let said = ran(&node, &root, "python train.py", &[("PATH", &path)]).said;
        assert!(
            said.contains("the job gets the published tiny") && !said.contains("published extra"),
            "{said}"
        );
    }
}

#[test]
fn an_edited_settings_file_of_a_package_is_named_and_so_is_an_added_package() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let (node, place) = (builder(&lab, &index), lab.path().join("venv"));
    let path = environment(&index, &place);
    let edit = "cd lib/*/site-packages; echo tinyrc,sha256=x,1 >>$(ls tiny-*/RECORD); echo 2 >tinyrc; touch -d tomorrow tinyrc";
    run(
        Command::new("sh").args(["-c", edit]).current_dir(&place),
        "sh",
    )
    .success();
    let root = checkout(&lab, &[("t.py", SHOW), ("requirements.txt", "tiny\nother")]);
    let said = ran(&node, &root, "python t.py", &[("PATH", &path)]).said;
    assert!(
        said.contains("tinyrc is edited") && said.contains("(you lack other)"),
        "{said}"
    );

    let packages = std::fs::read_dir(place.join("lib"))
        .unwrap()
        .next()
        .unwrap();
    let delete = "rm tinyrc; echo fast.so,sha256=x,1 >>$(ls tiny-*/RECORD)";
    let mut shell = Command::new("sh");
    shell.current_dir(packages.unwrap().path().join("site-packages"));
    run(shell.args(["-c", delete]), "sh").success();
    let said = ran(&node, &root, "python t.py", &[("PATH", &path)]).said;
    assert!(said.contains("fast.so is edited or deleted"), "{said}");
}

#[test]
fn packages_are_found_without_an_import_statement_in_a_python_file() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("env"));
    let root = checkout(&lab, &[("job", "")]);
    for (command, text) in [
        (
            "sh job",
            "python - <<END\nimport tiny\nprint('found')\nEND\n",
        ),
        ("sh job", "python -c 'import tiny' && echo found"),
        (
            "python job.py",
            "import importlib.util as u\nprint(u.find_spec('tiny') and 'found')",
        ),
    ] {
        std::fs::write(root.join(command.split_once(' ').unwrap().1), text).unwrap();
        let job = ran(&node, &root, command, &[("PATH", &path)]);
        assert!(
            job.log.contains("found\n"),
            "{text}: {}{}",
            job.said,
            job.log
        );
    }
}

#[test]
fn uv_run_without_a_project_gets_the_versions_of_the_nearest_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let files = [
        (".gitignore", ".venv"),
        ("requirements.txt", "tiny"),
        ("train.py", SHOW),
    ];
    let root = checkout(&lab, &files);
    environment(&index, &root.join(".venv"));
    let job = ran(&node, &root, "uv run train.py", &[]);
    assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
}

#[test]
fn only_the_script_that_is_started_decides_whether_the_active_environment_fits() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("venv"));
    let files = [
        ("requirements.txt", "tiny>=1\nextra\n"),
        ("show.py", SHOW),
        ("vision/show.py", SHOW),
        ("games/show.py", "import absent"),
    ];
    let root = checkout(&lab, &files);
    for command in ["python show.py", "python ./vision/show.py"] {
        let job = ran(&node, &root, command, &[("PATH", &path)]);
        assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
    }
    let job = ran(&node, &root, "python games/show.py", &[("PATH", &path)]);
    assert!(job.said.contains("imports absent"), "{}", job.said);
}

#[test]
fn an_environment_outside_the_checkout_that_the_script_activates_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("parent/venv");
    let path = environment(&index, &place);
    for line in [
        ". ../venv/bin/activate".to_owned(),
        format!("export PATH={}/bin:$PATH", place.display()),
    ] {
        let script = format!("{line}\npython show.py\n");
        let root = checkout(&lab, &[("show.py", SHOW), ("job.sh", &script)]);
        let said = ran(&node, &root, "bash job.sh", &[]).said;
        assert!(
            said.contains("parent/venv, which is outside") && said.contains("imports extra"),
            "{said}"
        );
        let said = ran(&node, &root, "bash job.sh", &[("PATH", &path)]).said;
        assert!(
            said.contains("which is outside") && !said.contains("imports extra"),
            "{said}"
        );
    }
    // The warning's advice gives the job the environment's packages.
    let root = checkout(&lab, &[("show.py", SHOW), ("job.sh", "python show.py\n")]);
    let job = ran(&node, &root, "bash job.sh", &[("PATH", &path)]);
    assert!(!job.said.contains("which is outside"), "{}", job.said);
    assert!(job.log.contains("got 1.0 1.0"), "{}", job.log);
}

#[test]
fn a_poetry_project_without_a_lock_gets_the_versions_of_the_active_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("env"));
    let project = "[tool.poetry]\nname = 'study'\nversion = '1'\npackage-mode = false\n\
        [tool.poetry.dependencies]\ntiny = '*'\nextra = '>=1'\nother = '*'\n";
    let script = format!("{SHOW}if True:\n    import other\n");
    let root = checkout(&lab, &[("pyproject.toml", project), ("show.py", &script)]);
    let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
    assert!(job.log.contains("got 1.0 1.0"), "{}{}", job.said, job.log);
    assert_eq!(node.show(&job.id).summary.state, "finished");
}

#[test]
fn a_constraint_limits_a_version_and_neither_adds_nor_removes_a_package() {
    let files = [
        ("requirements.txt", "-c limits.txt\ntiny\n"),
        ("limits.txt", "extra>1\nother==1.0\n"),
        ("show.py", SHOW),
        (".gitignore", ".venv"),
    ];
    for (place, expected) in [("../venv", "got 1.0 2.0"), (".venv", "got 1.0 1.0")] {
        let lab = Lab::new();
        let index = Index::new(&lab);
        let node = builder(&lab, &index);
        let root = checkout(&lab, &files);
        let path = environment(&index, &root.join(place));
        let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
        assert!(job.log.contains(expected), "{}{}", job.said, job.log);
        let packages = node.muster(&["show", &job.id, "--packages"]).success();
        assert!(!packages.contains("other"), "{packages}");
    }
}

#[test]
fn two_builds_of_one_package_are_not_installed_over_each_other() {
    let files = [
        (".gitignore", ".venv\n"),
        ("requirements.txt", "tiny-gpu\nother\n"),
        ("show.py", SHOW),
    ];
    for (place, is_own) in [(".venv", true), ("../venv", false)] {
        let lab = Lab::new();
        let index = Index::new(&lab);
        index.offer("tiny_gpu", "1.0");
        let node = builder(&lab, &index);
        let root = checkout(&lab, &files);
        let path = environment(&index, &root.join(place));
        let script = "import site; open(site.getsitepackages()[0] + '/noise.pth', 'w').write('import os; print(1, end=str())')";
        run(
            Command::new(root.join(place).join("bin/python")).args(["-c", script]),
            "python",
        )
        .success();
        let job = ran(&node, &root, "python show.py", &[("PATH", &path)]);
        let packages = node.muster(&["show", &job.id, "--packages"]).success();
        let builds = Vec::from_iter(packages.lines().filter(|line| line.contains("tiny")));
        assert!(
            matches!(builds[..], [only] if only.contains("gpu") != is_own),
            "{packages}"
        );
        assert_eq!(job.said.contains("environment has tiny 1.0"), !is_own);
    }
}

#[test]
fn a_module_that_belongs_to_no_package_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("env");
    let path = environment(&index, &place);
    let root = checkout(
        &lab,
        &[
            (
                "t.py",
                "import json, tiny\ntry:\n  import fast, copied\nexcept ImportError: pass",
            ),
            ("../lib/fast.py", ""),
        ],
    );
    let add = "import os, site, sys; os.chdir(site.getsitepackages()[0]); open('own.pth', 'w').write(sys.argv[1]); open('copied.py', 'w'); open('usercustomize.py', 'w'); \
        open('seed.pth', 'w').write('import random'); os.makedirs(sys.prefix + '/nltk_data'); open(sys.prefix + '/nltk_data/stop.txt', 'w')";
    run(
        Command::new(place.join("bin/python"))
            .args(["-c", add])
            .arg(root.with_file_name("lib")),
        "python",
    )
    .success();
    let said = ran(&node, &root, "python t.py", &[("PATH", &path)]).said;
    assert!(
        said.contains("lib/fast.py") && said.contains("/copied.py"),
        "{said}"
    );
    assert_eq!(said.matches("no installed package").count(), 3, "{said}");
    assert!(
        said.contains("/seed.pth") && said.contains("/nltk_data"),
        "{said}"
    );
}

#[test]
fn live_mode_shares_the_build_of_detection() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let path = environment(&index, &lab.path().join("env"));
    let root = checkout(
        &lab,
        &[
            ("t.py", "import sys, tiny\nprint('at', sys.prefix)"),
            ("t.sh", "python t.py"),
        ],
    );
    let [explicit, detected] = ["--env-mode live sh t.sh", "python t.py"].map(|line| {
        let log = ran(&node, &root, line, &[("PATH", &path)]).log;
        log.lines()
            .find(|line| line.starts_with("at "))
            .unwrap()
            .to_owned()
    });
    assert_eq!(explicit, detected);
}

#[test]
fn a_conda_environment_adds_the_packages_that_no_import_names() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("conda");
    let path = environment(&index, &place);
    // These two marks tell it from a virtual environment.
    std::fs::create_dir(place.join("conda-meta")).unwrap();
    let library = place
        .join("lib")
        .read_dir()
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    std::fs::write(
        library.join("site-packages/base.pth"),
        "import sys; sys.base_prefix = sys.prefix",
    )
    .unwrap();
    // conda-forge's builds of PyTorch report versions that no index has.
    let metadata = "site-packages/tiny-1.0.dist-info/METADATA";
    let text = "Metadata-Version: 2.1\nName: tiny\nVersion: 1.0.post104\n";
    std::fs::write(library.join(metadata), text).unwrap();
    let record = format!(r#"{{"files": ["lib/python3/{metadata}"]}}"#);
    std::fs::write(place.join("conda-meta/pytiny-1.0-cpu_104.json"), record).unwrap();

    let root = checkout(&lab, &[("requirements.txt", "tiny"), ("t.py", SHOW)]);
    let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
    assert!(job.log.contains("got 1.0 1.0"), "{}", job.log);

    let root = checkout(
        &lab,
        &[("requirements.txt", "tiny"), ("t.py", "import tiny")],
    );
    let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
    let packages = node.muster(&["show", &job.id, "--packages"]).success();
    assert!(packages.contains("extra"), "{}{packages}", job.said);

    for (specs, is_warned) in [("'python=3', 'pip'", false), ("'python', 'ffmpeg'", true)] {
        let history = format!("# update specs: [{specs}]\n");
        std::fs::write(place.join("conda-meta/history"), history).unwrap();
        let said = ran(&node, &root, "python t.py", &[("PATH", &path)]).said;
        assert_eq!(said.contains("only its Python"), is_warned, "{said}");
    }
}
