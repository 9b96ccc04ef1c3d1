//! Reruns of experiments from release 0.1, whose descriptions hold generated metadata instead of installing the project.

use std::path::Path;

use types::{EnvironmentSpec, EnvironmentSpecV1};

const INSTALL: &str = include_str!("own.py");

/// The step that tells the environment of them; none: there are none.
pub(super) fn step(
    interpreter: &str,
    spec: &EnvironmentSpecV1,
    files: &Path,
) -> Option<Vec<String>> {
    let mut paths = spec.files.iter().map(|file| Path::new(&file.path));
    let _first = paths.find(|path| path.starts_with(EnvironmentSpec::OWN))?;
    let place = files.join(EnvironmentSpec::OWN);
    let step = [interpreter, "-I", "-c", INSTALL, &place.to_string_lossy()];
    Some(step.map(str::to_owned).to_vec())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use types::{EnvironmentFile, EnvironmentKind};

    use super::*;

    #[test]
    fn a_project_that_is_not_installed_has_its_version_and_its_programs() {
        let place = tempfile::tempdir().unwrap();
        let path = |name: &str| place.path().join(name).to_str().unwrap().to_owned();
        let run = |step: &[String]| {
            let mut command = std::process::Command::new(&step[0]);
            command.env("PYTHONPATH", place.path()).args(&step[1..]);
            let output = command.output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        let words = |words: &[&str]| {
            words
                .iter()
                .map(|word| (*word).to_owned())
                .collect::<Vec<_>>()
        };
        run(&words(&[
            "python3",
            "-m",
            "venv",
            "--without-pip",
            &path("env"),
        ]));
        let file = |name: &str, text: &'static str| EnvironmentFile {
            path: format!("{}/own_tools-1.2.dist-info/{name}", EnvironmentSpec::OWN),
            content: Bytes::from_static(text.as_bytes()),
        };
        let points = "[console_scripts]\nown = own:Program.run\npython = own:bad\n[more]\na = b\n";
        let spec = EnvironmentSpecV1 {
            kind: EnvironmentKind::Project,
            python: String::new(),
            files: vec![
                file(
                    "METADATA",
                    "Metadata-Version: 2.1\nName: own-tools\nVersion: 1.2\n",
                ),
                file("entry_points.txt", points),
            ],
            requirements: Vec::new(),
            packages: Vec::new(),
            import_paths: Vec::new(),
            extras: Vec::new(),
            groups: Vec::new(),
        };
        for file in &spec.files {
            let to = place.path().join(&file.path);
            std::fs::create_dir_all(to.parent().unwrap()).unwrap();
            std::fs::write(to, &file.content).unwrap();
        }
        let own = "import importlib.metadata as m\nclass Program:\n    def run():\n        print(m.version('own-tools'), len(m.entry_points(group='more')))\n";
        std::fs::write(place.path().join("own.py"), own).unwrap();
        let python = path("env/bin/python");
        run(&step(&python, &spec, place.path()).unwrap());
        assert_eq!(run(&[path("env/bin/own")]), "1.2 1\n");
        assert_eq!(run(&words(&[&python, "-c", "print(1)"])), "1\n");
        let none = EnvironmentSpecV1 {
            files: Vec::new(),
            ..spec
        };
        assert_eq!(step(&python, &none, place.path()), None);
    }
}
