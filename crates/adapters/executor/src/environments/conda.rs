//! Environments of conda: made by whichever of its programs the machine has.

use std::io;
use std::path::{Path, PathBuf};

use types::{EnvironmentSpec, EnvironmentSpecV1};

use super::plan::{self, Places};
use crate::os::programs::find_conda;

/// Settings of a person, among them the channels that a machine may reach.
const SETTINGS: [&str; 2] = [".condarc", ".mambarc"];
/// Where `conda tos accept` records a user's decisions, as `CHANNEL/VERSION.json`.
const TERMS: [&str; 2] = [".conda/tos", ".config/conda/tos"];
/// What makes a directory an environment for all of them, which the build may not make itself; and what they read versions
/// from that packages must have.
const PREPARE: &str = "mkdir \"$1/conda-meta\" && : > \"$1/conda-meta/history\" && cp \"$2\" \"$1/conda-meta/pinned\"";
/// Installs; where the builds of an earlier run do not fit the machine, which may have no GPU or another processor, packages
/// of the same versions.
const INSTALL: &str = r#"own="$1/conda-meta" pinned="$1/conda-meta/pinned" versions=$2; shift 2
for try in 1 2; do
    "$@" && exit
    code=$?
    # Nothing else to install, or it was pip that failed. A channel that failed for a moment is asked again.
    if [ ! -s "$pinned" ] || ls "$own"/*.json >/dev/null 2>&1; then exit $code; fi
done
echo "the builds that an earlier run had cannot be installed here: others of the same versions are looked for" >&2
cp "$versions" "$pinned" && exec "$@""#;
/// Packages of conda that an earlier run had.
const PINNED: &str = "pinned";
/// The same by their versions alone.
const VERSIONS: &str = "versions";
/// And packages of pip.
const CONSTRAINTS: &str = "constraints";
/// Runs the Python of the environment, if it has one.
const IF_PYTHON: &str = "test ! -x \"$1\" || exec \"$@\"";

/// The first of its programs on the path of a job.
///
/// # Errors
/// There is none: what to do.
pub(crate) fn find(variables: &[(String, String)]) -> Result<PathBuf, String> {
    let path = variables.iter().rev().find(|(name, _)| name == "PATH");
    let path = path.map_or("", |(_, value)| value.as_str());
    let found = find_conda(path).map(|(_, program)| program);
    found.ok_or_else(|| {
        "the environment needs micromamba, mamba or conda on the node's PATH, in a directory that jobs can access (not below /root): install one, choose another node (--constraint, --prefer-node), or submit with --env-mode live or none".to_owned()
    })
}

/// The steps that make the environment, but the last.
pub(super) fn steps(program: &Path, spec: &EnvironmentSpecV1, places: &Places) -> Vec<Vec<String>> {
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    let own = program.to_string_lossy();
    let environment = places.environment.to_string_lossy();
    let environment = environment.as_ref();
    let [pinned, versions] = [PINNED, VERSIONS].map(|name| places.scratch.join(name));
    let listed = spec
        .requirements
        .iter()
        .map(|path| places.files().join(path));
    let prepare = [
        "/bin/sh",
        "-c",
        PREPARE,
        "sh",
        environment,
        &pinned.to_string_lossy(),
    ];
    let mut steps: Vec<Vec<String>> = vec![words(&prepare)];
    for file in listed {
        let file = file.to_string_lossy();
        let versions = versions.to_string_lossy();
        let shell = [
            "/bin/sh",
            "-c",
            INSTALL,
            "sh",
            environment,
            versions.as_ref(),
        ];
        let place = ["--prefix", environment, "--file", file.as_ref()];
        let verb: &[&str] = match program.file_name().and_then(|name| name.to_str()) {
            Some("micromamba") => &["install", "--yes"],
            _ => &["env", "update"],
        };
        steps.push(words(&[&shell[..], &[own.as_ref()], verb, &place].concat()));
    }
    steps
}

/// `step` for an environment that may have no Python.
pub(super) fn if_python(step: Vec<String>) -> Vec<String> {
    let shell = ["/bin/sh", "-c", IF_PYTHON, "sh"].map(str::to_owned);
    shell.into_iter().chain(step).collect()
}

/// Puts the settings of the node's user where the build finds them.
pub(super) fn copy_settings(variables: &[(String, String)], home: &Path) -> io::Result<()> {
    let Some((_, own)) = variables.iter().find(|(name, _)| name == "HOME") else {
        return Ok(());
    };
    for name in SETTINGS {
        match std::fs::copy(Path::new(own).join(name), home.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => {} // Most people have none.
        }
    }
    for name in TERMS {
        match copy_terms(&Path::new(own).join(name), &home.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// Copies the records, because the build's account may not be able to read the node user's home.
fn copy_terms(from: &Path, to: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        std::fs::create_dir_all(to)?;
        if entry.file_type()?.is_dir() {
            copy_terms(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// The remedy for a build that stopped at a channel's terms of service.
pub(super) fn terms_hint(line: &str) -> Option<&'static str> {
    line.contains("CondaToS").then_some(
        "a channel's terms of service are not accepted: review them and run `conda tos accept` as the node's user, or use only the channels conda-forge and nodefaults",
    )
}

/// Lays out the versions that an earlier run had: a line with a build is conda's, one without is pip's.
pub(super) fn lay_out_pins(spec: &EnvironmentSpecV1, scratch: &Path) -> io::Result<()> {
    let mut files = spec.files.iter();
    let pins = files.find(|file| file.path == EnvironmentSpec::PINS);
    let pins = pins.map_or_else(Default::default, |file| {
        String::from_utf8_lossy(&file.content)
    });
    let (mut builds, mut versions, mut of_pip) = (String::new(), String::new(), String::new());
    for (name, version) in pins.lines().filter_map(|line| line.split_once("==")) {
        match version.split_once('=') {
            Some((version, build)) => {
                builds += &format!("{name} {version} {build}\n");
                versions += &format!("{name} {version}\n");
            }
            None => of_pip += &format!("{name}=={version}\n"),
        }
    }
    std::fs::write(scratch.join(PINNED), &builds)?;
    std::fs::write(scratch.join(VERSIONS), versions)?;
    if builds.is_empty() || of_pip.is_empty() {
        return Ok(()); // Lists that were kept before builds were do not say whose a package is.
    }
    let constraints = scratch.join(CONSTRAINTS);
    std::fs::write(&constraints, of_pip)?;
    let listed = |path: &String| spec.files.iter().find(|file| file.path == *path);
    for file in spec.requirements.iter().filter_map(listed) {
        let text = String::from_utf8_lossy(&file.content);
        let place = scratch.join("files").join(&file.path);
        std::fs::write(place, constrained(&text, &constraints.to_string_lossy()))?;
    }
    Ok(())
}

/// An `environment.yml` of which pip installs no other versions than those.
fn constrained(text: &str, constraints: &str) -> String {
    let mut constrained = String::new();
    let mut is_next = false;
    for line in text.lines() {
        let item = line.trim_start();
        if is_next && item.starts_with('-') {
            let indent = &line[..line.len() - item.len()];
            constrained += &format!("{indent}- -c \"{constraints}\"\n");
            is_next = false;
        }
        is_next |= item.split(" #").next().unwrap_or_default().trim_end() == "- pip:";
        constrained += &format!("{line}\n");
    }
    constrained
}

/// What is in an environment, of conda and of pip, and the version of its Python, if it has one.
pub(super) fn installed(places: &Places) -> io::Result<(Vec<(String, String)>, String)> {
    let mut packages = packages(&places.environment)?;
    let own = packages.iter().find(|(name, _)| name == "python");
    let own = own.and_then(|(_, version)| version.split('=').next());
    let python = own.unwrap_or_default().to_owned();
    packages.extend(plan::read_packages(places)?);
    Ok((packages, python))
}

/// Packages of conda in an environment, as its files say: `numpy-1.26.4-py311_0.json` is numpy, `1.26.4=py311_0`.
fn packages(environment: &Path) -> io::Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(environment.join("conda-meta"))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let mut parts = name
            .strip_suffix(".json")
            .unwrap_or_default()
            .rsplitn(3, '-');
        if let (Some(build), Some(version), Some(name)) = (parts.next(), parts.next(), parts.next())
        {
            found.push((name.to_owned(), format!("{version}={build}")));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use types::{EnvironmentFile, EnvironmentKind};

    use super::*;
    use crate::os::programs::conda_label;

    #[test]
    fn a_machine_with_a_program_of_conda_says_which() {
        let tools = tempfile::tempdir().unwrap();
        let path = tools.path().to_str().unwrap();
        assert_eq!(conda_label(path), None);
        let variables = [("PATH".to_owned(), path.to_owned())];
        assert!(find(&variables).unwrap_err().contains("needs micromamba"));
        for (program, first) in [("conda", "conda"), ("mamba", "mamba")] {
            std::fs::write(tools.path().join(program), "").unwrap();
            let expected = ("conda".to_owned(), first.to_owned());
            assert_eq!(conda_label(path), Some(expected));
        }
        assert_eq!(find(&variables).unwrap(), tools.path().join("mamba"));
    }

    #[test]
    fn a_build_gets_only_the_terms_that_the_nodes_user_accepted() {
        let (user, build) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let variables = [("HOME".to_owned(), plan::text(user.path()))];
        copy_settings(&variables, build.path()).unwrap();
        assert_eq!(std::fs::read_dir(build.path()).unwrap().count(), 0);
        let record = ".conda/tos/channel/1.json";
        std::fs::create_dir_all(user.path().join(".conda/tos/channel")).unwrap();
        std::fs::write(user.path().join(record), "{}").unwrap();
        copy_settings(&variables, build.path()).unwrap();
        assert_eq!(std::fs::read(build.path().join(record)).unwrap(), b"{}");
    }

    #[test]
    fn versions_of_an_earlier_run_go_to_conda_and_to_pip() {
        let place = tempfile::tempdir().unwrap();
        let environment = place.path().join("env");
        std::fs::create_dir_all(environment.join("conda-meta")).unwrap();
        std::fs::write(environment.join("conda-meta/x-264-1.2-h1_0.json"), "").unwrap();
        std::fs::write(environment.join("conda-meta/history"), "").unwrap();
        let found = packages(&environment).unwrap();
        assert_eq!(found, [("x-264".to_owned(), "1.2=h1_0".to_owned())]);

        let spec = EnvironmentSpec::V1(EnvironmentSpecV1 {
            kind: EnvironmentKind::Conda,
            python: String::new(),
            files: vec![EnvironmentFile {
                path: "e.yml".to_owned(),
                content: "dependencies:\n- pip\n- pip: # ours\n  - rich\n- numpy\n".into(),
            }],
            requirements: vec!["e.yml".to_owned()],
            packages: Vec::new(),
            import_paths: Vec::new(),
            extras: Vec::new(),
            groups: Vec::new(),
        });
        std::fs::create_dir(place.path().join("files")).unwrap();
        let read = |name| std::fs::read_to_string(place.path().join(name)).unwrap();
        let EnvironmentSpec::V1(first) = spec.clone();
        lay_out_pins(&first, place.path()).unwrap();
        assert_eq!(read(PINNED) + &read(VERSIONS), "");
        assert!(!place.path().join("files/e.yml").exists(), "as it was");

        let EnvironmentSpec::V1(again) = spec.with_pins("x-264==1.2=h1_0\nrich==15.0\n".into());
        lay_out_pins(&again, place.path()).unwrap();
        assert_eq!(read(PINNED), "x-264 1.2 h1_0\n");
        assert_eq!(read(VERSIONS), "x-264 1.2\n");
        assert_eq!(read(CONSTRAINTS), "rich==15.0\n");
        let file = place.path().join(CONSTRAINTS);
        let line = format!("  - -c \"{}\"\n  - rich\n", file.display());
        assert!(
            read("files/e.yml").contains(&line),
            "{}",
            read("files/e.yml")
        );
    }
}
