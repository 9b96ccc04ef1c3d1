//! Packages that the user has installed from a directory.

use std::process::Command;

use super::{builder, environment, install};
use crate::environments::Index;
use crate::harness::{Lab, run};
use crate::projects::{checkout, ran};

const PROJECT: &str =
    "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n";
/// Builds a wheel with the code alone, as setuptools does by default.
const BACKEND: &str = r#"import zipfile
def build_wheel(directory, *others, **named):
    with zipfile.ZipFile(directory + "/lab-1-py3-none-any.whl", "w") as wheel:
        wheel.write("src/lab/__init__.py", "lab/__init__.py")
        wheel.writestr("lab-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: lab\nVersion: 1\n")
        wheel.writestr("lab-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("lab-1.dist-info/RECORD", "lab/__init__.py,,\n")
    return "lab-1-py3-none-any.whl"
def build_editable(directory, *others, **named):
    import os
    with zipfile.ZipFile(directory + "/lab-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("lab.pth", os.path.abspath("src"))
        wheel.writestr("lab-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: lab\nVersion: 1\n")
        wheel.writestr("lab-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("lab-1.dist-info/RECORD", "lab.pth,,\n")
    return "lab-1-py3-none-any.whl"
"#;

#[test]
fn the_build_of_a_package_beside_the_checkout_may_import_a_dependency() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    for name in ["setuptools", "wheel"] {
        index.offer(name, "1.0");
    }
    let files = [
        ("train.py", "import lab\nprint(lab.tiny.version)"),
        ("../lab/pyproject.toml", PROJECT),
        ("../lab/backend.py", &format!("import tiny\n{BACKEND}")),
        ("../lab/src/lab/__init__.py", "import tiny\n"),
    ];
    let root = checkout(&lab, &files);
    let source = root.join("../lab");
    let options = ["--no-index", "--no-build-isolation", "--editable"];
    install(
        &place,
        &[&options[..], &[source.to_str().unwrap()]].concat(),
    );
    let job = ran(&node, &root, "python train.py", &[("PATH", &path)]);
    assert_eq!(job.log, "1.0\n", "{}", job.said);
}

#[test]
fn a_package_beside_the_checkout_has_the_files_that_it_has_here_or_is_named() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    let root = checkout(
        &lab,
        &[
            (
                "train.py",
                "import os, lab\nprint('settings', *(os.path.exists(lab.__path__[0] + f) for f in ['/conf/a.yaml', '/../../b.yaml']))",
            ),
            ("../lab/pyproject.toml", PROJECT),
            ("../lab/backend.py", BACKEND),
            ("../lab/src/lab/__init__.py", "RATE = 1\n"),
            ("../lab/src/lab/conf/a.yaml", "a: 1\n"),
            ("../lab/b.yaml", "b: 1\n"),
        ],
    );
    for (options, expected) in [
        (&["--editable"][..], "settings True True"),
        (&[], "settings False False"),
    ] {
        let source = root.join("../lab");
        install(
            &place,
            &[&["--no-index"], options, &[source.to_str().unwrap()]].concat(),
        );
        let job = ran(&node, &root, "python train.py", &[("PATH", &path)]);
        assert!(
            job.log.contains(expected) && !job.said.contains("warning"),
            "{}{}",
            job.said,
            job.log
        );
    }

    std::fs::write(root.join("../lab/src/lab/__init__.py"), "RATE = 2\n").unwrap();
    let said = ran(&node, &root, "python train.py", &[("PATH", &path)]).said;
    assert!(
        said.contains("lab/__init__.py differs from its source"),
        "{said}"
    );
}

#[test]
fn a_large_package_does_not_cost_the_job_its_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    let files = [
        ("train.py", "import lab\nprint('rate', lab.RATE)"),
        (
            "other.py",
            "import sys\nprint('prefix', sys.prefix != sys.base_prefix)",
        ),
        ("../lab/pyproject.toml", PROJECT),
        ("../lab/backend.py", BACKEND),
        (
            "../lab/src/lab/__init__.py",
            "RATE = open(__path__[0] + '/conf/rate').read()",
        ),
        ("../lab/src/lab/conf/rate", "7"),
        ("../lab/docs/talk.mp4", &"0".repeat(17 << 20)),
    ];
    let root = checkout(&lab, &files);
    let source = root.join("../lab");
    install(
        &place,
        &["--no-index", "--editable", source.to_str().unwrap()],
    );
    let job = ran(&node, &root, "python train.py", &[("PATH", &path)]);
    assert!(job.log.contains("rate 7"), "{}{}", job.said, job.log);
    assert!(job.said.contains("without docs/talk.mp4"), "{}", job.said);

    std::fs::rename(source.join("docs/talk.mp4"), source.join("src/lab/big.py")).unwrap();
    for line in ["python other.py", "--env-mode live python other.py"] {
        let job = ran(&node, &root, line, &[("PATH", &path)]);
        assert!(job.log.contains("prefix True"), "{}{}", job.said, job.log);
        assert!(
            job.said.contains("does not get your package lab"),
            "{}",
            job.said
        );
    }
}

#[test]
fn the_inputs_of_an_installed_package_of_the_user_are_named() {
    for (directory, remedy) in [
        ("../lab", ".musterignore"),
        ("libs/lab", "--include libs/lab/src"),
    ] {
        let lab = Lab::new();
        let index = Index::new(&lab);
        let node = builder(&lab, &index);
        let place = lab.path().join("venv");
        let path = environment(&index, &place);
        let files = [
            ("pyproject.toml", PROJECT),
            ("backend.py", BACKEND),
            (".gitignore", "local.yaml\nnotes.txt\n*.dat"),
            ("src/lab/__init__.py", "import os\nprint('has', [os.path.exists(os.path.join(__path__[0], f)) for f in ['a.yaml', 'local.yaml']])"),
            ("src/lab/nets/unet.py", "from ..folds import FOLD"),
            ("src/lab/folds.py", "import os\nFOLD = os.getenv('STUDY_FOLD')\nNAME = f'{FOLD}.dat'"),
            ("src/lab/3.dat", "1"),
            ("src/lab/a.yaml", "a: 1"),
            ("src/lab/local.yaml", "a: 2"),
            ("src/lab/notes.txt", "unused"),
        ].map(|(name, text)| (format!("{directory}/{name}"), text));
        let files = files.iter().map(|(name, text)| (name.as_str(), *text));
        let root = checkout(
            &lab,
            &Vec::from_iter(files.chain([("t.py", "import lab.nets.unet")])),
        );
        let source = root.join(directory);
        if remedy == ".musterignore" {
            run(Command::new("git").arg("init").arg(&source), "git init").success();
        }
        install(
            &place,
            &["--no-index", "--editable", source.to_str().unwrap()],
        );

        let said = ran(
            &node,
            &root,
            "python t.py",
            &[("PATH", &path), ("STUDY_FOLD", "3")],
        )
        .said;
        for expected in ["--env STUDY_FOLD", "lab/local.yaml", remedy] {
            assert!(said.contains(expected), "{expected}: {said}");
        }
        assert!(
            !said.contains("a.yaml") && !said.contains("notes"),
            "{said}"
        );
        if remedy == ".musterignore" {
            assert!(said.contains("lab/3.dat"), "{said}");
            std::fs::write(source.join(remedy), "!src/lab/local.yaml\n!src/lab/*.dat").unwrap();
            let job = ran(&node, &root, "python t.py", &[("PATH", &path)]);
            assert!(
                job.log.contains("has [True, True]") && !job.said.contains("warning"),
                "{}{}",
                job.said,
                job.log
            );
        }
    }
}

#[test]
fn an_editable_installation_wins_over_what_the_requirements_name() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    let script =
        "import os, lab\nprint('in place', os.path.exists(lab.__path__[0] + '/../../backend.py'))";
    let root = checkout(
        &lab,
        &[
            ("train.py", script),
            ("lib/pyproject.toml", PROJECT),
            ("lib/backend.py", BACKEND),
            ("lib/src/lab/__init__.py", ""),
        ],
    );
    let source = root.join("lib");
    install(
        &place,
        &["--no-index", "--editable", source.to_str().unwrap()],
    );
    let published = format!("lab==1 --hash=sha256:{}\n", index.offer("lab", "1"));
    for requirements in ["./lib\n", "lab\n", &published] {
        std::fs::write(root.join("requirements.txt"), requirements).unwrap();
        let job = ran(&node, &root, "python train.py", &[("PATH", &path)]);
        assert!(job.log.contains("in place True"), "{}{}", job.said, job.log);
        let is_copy = job.said.contains("your copy of lab");
        assert_eq!(is_copy, requirements.starts_with("lab"), "{}", job.said);
    }
}

#[test]
fn credentials_in_a_package_beside_the_checkout_get_a_warning() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let node = builder(&lab, &index);
    let place = lab.path().join("venv");
    let path = environment(&index, &place);
    let files = [
        ("train.py", "import tiny"),
        ("../lab/pyproject.toml", PROJECT),
        ("../lab/backend.py", BACKEND),
        ("../lab/src/lab/__init__.py", ""),
        ("../lab/.env", "HUB_TOKEN=abc123"),
    ];
    let root = checkout(&lab, &files);
    let source = root.join("../lab");
    install(&place, &["--no-index", "-e", source.to_str().unwrap()]);
    let said = ran(&node, &root, "python train.py", &[("PATH", &path)]).said;
    assert!(
        said.contains("lab/.env is submitted with HUB_TOKEN"),
        "{said}"
    );
}
