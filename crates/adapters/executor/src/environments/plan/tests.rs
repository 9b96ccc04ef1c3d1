use bytes::Bytes;
use types::EnvironmentFile;

use super::*;

fn spec(kind: EnvironmentKind, files: &[(&str, &'static str)]) -> EnvironmentSpecV1 {
    let file = |(path, content): &(&str, &'static str)| EnvironmentFile {
        path: (*path).to_owned(),
        content: Bytes::from_static(content.as_bytes()),
    };
    EnvironmentSpecV1 {
        kind,
        python: String::new(),
        files: files.iter().map(file).collect(),
        requirements: files.iter().map(|(path, _)| (*path).to_owned()).collect(),
        packages: Vec::new(),
        import_paths: Vec::new(),
        extras: Vec::new(),
        groups: Vec::new(),
    }
}

fn planned(spec: &EnvironmentSpecV1, builder: &Builder) -> Result<String, String> {
    let python = Python {
        executable: "/usr/bin/python3".to_owned(),
        version: "3.11.7".to_owned(),
        platform: "linux".to_owned(),
        image: None,
    };
    let places = Places {
        environment: "/e/env".into(),
        scratch: "/e/build".into(),
    };
    let steps = steps(spec, builder, &python, &places)?;
    Ok(steps.iter().map(|step| step.join(" ") + "\n").collect())
}

#[test]
fn hashes_are_required_where_every_requirement_has_one() {
    let uv = Builder::Uv("/usr/bin/uv".into());
    for (lines, required) in [
        (
            "a==1 --hash=sha256:00\nb==2 \\\n    --hash=sha256:11\n",
            true,
        ),
        ("# a\n-i http://x/\na==1 --hash=sha256:00\n", true),
        ("a==1 --hash=sha256:00\nb==2\n", false),
        ("a\n", false),
        ("", false),
    ] {
        let spec = spec(
            EnvironmentKind::Requirements,
            &[("requirements.txt", lines)],
        );
        for builder in [&uv, &Builder::Pip] {
            let plan = planned(&spec, builder).unwrap();
            assert_eq!(
                plan.contains("--require-hashes"),
                required,
                "{lines:?}\n{plan}"
            );
        }
    }
}

#[test]
fn a_uv_lock_is_exported_and_installed_from_the_machines_index() {
    let lock = spec(
        EnvironmentKind::UvLock,
        &[("sub/pyproject.toml", ""), ("sub/uv.lock", "")],
    );
    let plan = planned(&lock, &Builder::Uv("/usr/bin/uv".into())).unwrap();
    assert!(
        plan.contains("uv export --quiet --no-emit-workspace --frozen"),
        "{plan}"
    );
    assert!(
        plan.contains("--project /e/build/files/sub --output-file /e/build/exported.txt"),
        "{plan}"
    );
    assert!(
        plan.contains("--requirement /e/build/exported.txt\n")
            && !plan.contains("--requirement /e/build/files/sub/uv.lock"),
        "{plan}"
    );
    let why = planned(&lock, &Builder::Pip).unwrap_err();
    assert!(why.contains("needs uv"), "{why}");
}

#[test]
fn local_packages_of_a_lock_are_not_installed_and_versions_of_before_are_kept() {
    let lock =
        "[[package]]\nname = \"mine\"\nversion = \"1\"\nsource = { editable = \"libs/mine\" }\n";
    let spec = spec(
        EnvironmentKind::UvLock,
        &[("pyproject.toml", ""), ("uv.lock", lock)],
    );
    let uv = Builder::Uv("/usr/bin/uv".into());
    let plan = planned(&spec, &uv).unwrap();
    assert!(plan.contains("--no-emit-package mine\n"), "{plan}");
    let spec = self::spec(
        EnvironmentKind::Requirements,
        &[("requirements.txt", "a\n")],
    );
    let EnvironmentSpec::V1(spec) =
        EnvironmentSpec::V1(spec).with_pins(Bytes::from_static(b"a==1\n"));
    for builder in [uv, Builder::Pip] {
        let plan = planned(&spec, &builder).unwrap();
        assert!(
            plan.contains("--constraint /e/build/files/muster-pins.txt"),
            "{plan}"
        );
    }
}

#[test]
fn a_project_of_a_workspace_gets_its_own_packages_by_the_lock_of_all() {
    let mut lock = spec(
        EnvironmentKind::UvLock,
        &[("uv.lock", ""), ("apps/a/pyproject.toml", "")],
    );
    lock.requirements.remove(0);
    let plan = planned(&lock, &Builder::Uv("/usr/bin/uv".into())).unwrap();
    assert!(
        plan.contains("--project /e/build/files/apps/a --output-file"),
        "{plan}"
    );
    assert!(!plan.contains("--requirement /e/build/files"), "{plan}");
}

#[test]
fn projects_of_the_code_are_known_before_anything_is_installed() {
    let own = ("muster-own/own-1.dist-info/METADATA", "");
    let spec = spec(EnvironmentKind::Project, &[own]);
    for builder in [Builder::Uv("/usr/bin/uv".into()), Builder::Pip] {
        let plan = planned(&spec, &builder).unwrap();
        let known = plan.find("/e/build/files/muster-own\n").unwrap();
        assert!(known < plan.find(" install ").unwrap(), "{plan}");
    }
}

#[test]
fn each_program_of_conda_is_asked_in_its_own_words() {
    let spec = spec(EnvironmentKind::Conda, &[("environment.yml", "")]);
    for (program, words) in [("micromamba", "install --yes"), ("conda", "env update")] {
        let plan = planned(&spec, &Builder::Conda(program.into())).unwrap();
        let line =
            format!("{program} {words} --prefix /e/env --file /e/build/files/environment.yml\n");
        assert!(plan.contains(&line), "{plan}");
    }
}

#[test]
fn pip_gets_the_dependencies_of_a_project_as_requirements() {
    let project = spec(
        EnvironmentKind::Project,
        &[("pyproject.toml", "[project]\n")],
    );
    let plan = planned(&project, &Builder::Pip).unwrap();
    assert!(
        plan.contains("/e/build/files/pyproject.toml /e/build/project-0.txt"),
        "{plan}"
    );
    assert!(
        plan.contains("--requirement /e/build/project-0.txt"),
        "{plan}"
    );
}

#[test]
fn pip_refuses_a_project_whose_packages_only_uv_can_find() {
    let sources = (
        "pyproject.toml",
        "[tool.uv.sources]\na = { index = 'own' }\n",
    );
    for file in [sources, ("sub/muster-uv.toml", "no-index = true\n")] {
        let why = planned(&spec(EnvironmentKind::Project, &[file]), &Builder::Pip).unwrap_err();
        assert!(why.contains("only uv applies"), "{why}");
    }
}
