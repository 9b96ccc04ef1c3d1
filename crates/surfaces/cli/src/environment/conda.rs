//! `environment.yml`, as far as muster needs to understand it: which Python, what is conda's, and what is pip's.

use std::path::Path;

use types::{EnvironmentKind, EnvironmentSpecV1, python_fits};

use super::Found;
use super::describe::wanted_python;
use super::detect::below;
use super::local::Local;
use super::requirements::{Files, included, joined, relative_links};
use crate::error::Error;

/// Packages that every Python has, or that only install others.
const OWN_OF_PYTHON: [&str; 5] = ["python", "pip", "setuptools", "wheel", "uv"];

/// What an environment of conda consists of.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CondaFile {
    /// The version of Python, as conda writes it without its `=`; empty: any.
    pub(super) python: String,
    /// Packages that only conda brings.
    pub(super) packages: Vec<String>,
    /// Requirements for pip.
    pub(super) pip: Vec<String>,
    /// The installers among conda's packages, as requirements for pip.
    pub(super) tools: Vec<String>,
}

/// An `environment.yml`: where conda brings nothing but Python, pip does it all on any machine.
pub(super) fn describe(root: &Path, path: &str) -> Result<Found, Error> {
    let mut files = Files::default();
    let text = files.add(root, path)?;
    let conda = read(&text);
    let only_pip = conda.packages.is_empty();
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let made = below(directory, "environment-requirements.txt");
    if only_pip {
        files.add_lines(root, &made, &conda.pip.join("\n"))?;
    }
    // A file in YAML's flow style is not taken apart.
    files.needs_code |= !only_pip && conda.pip.is_empty() && text.contains("pip:");
    for line in conda.pip.iter().filter(|_| !only_pip) {
        files.needs_code |= Local::parse(line).is_some() || relative_links(line).is_some();
        if let Some(other) = included(line) {
            files.add_requirements(root, &joined(directory, other.trim_start_matches("file:"))?)?;
        }
    }
    let mut spec = EnvironmentSpecV1 {
        kind: EnvironmentKind::Conda,
        python: String::new(), // Conda brings its own.
        files: Vec::new(),
        requirements: vec![path.to_owned()],
        packages: Vec::new(),
        import_paths: Vec::new(),
        extras: Vec::new(),
        groups: Vec::new(),
    };
    let mut warnings = std::mem::take(&mut files.warnings);
    let what = if only_pip {
        spec.kind = EnvironmentKind::Requirements;
        spec.requirements = vec![made];
        let tools = conda.missing_tools();
        // They have no hashes.
        if !tools.is_empty() && !files.hashed {
            let path = below(directory, "environment-tools.txt");
            files.add_made(&path, tools.join("\n"));
            spec.requirements.push(path);
        }
        if text.lines().any(|line| line.starts_with("variables:")) {
            warnings.push(format!(
                "{path} is installed without conda, so its `variables` are not set: pass them with --env"
            ));
        }
        spec.python = wanted_python(root, directory, Some(conda.python.clone()), &mut warnings);
        if spec.python != conda.python && python_fits(&conda.python, &spec.python) == Some(false) {
            warnings.push(format!(
                "{path} asks for Python {}, but .python-version wins with {}",
                conda.python, spec.python
            ));
        }
        format!("{} of pip", api::counted(conda.pip.len(), "requirement"))
    } else {
        warnings.extend(overridden_variables(&text).map(|name| {
            format!("muster sets {name}, in place of the value in {path}: pass yours with --env")
        }));
        let (own, pip) = (
            api::counted(conda.packages.len(), "package"),
            conda.pip.len(),
        );
        format!("{own} of conda and {pip} of pip, on a machine with micromamba, mamba or conda")
    };
    spec.files = files.finish();
    Ok(Found {
        libraries: Vec::new(),
        spec: Some(spec),
        summary: format!("{path}, {what}"),
        warnings,
    })
}

fn name_of(requirement: &str) -> Option<&str> {
    requirement
        .split(|letter: char| !letter.is_alphanumeric() && !"-_.".contains(letter))
        .next()
}

/// Reads the `dependencies` of the file: a list with one item a line, and one inner list of pip's. Written in another of
/// YAML's ways, all of it counts as conda's, which reads them all.
pub(super) fn read(text: &str) -> CondaFile {
    let mut file = CondaFile::default();
    let mut is_inside = false;
    let mut pip_indent = None;
    for line in text.lines() {
        let line = line.split(" #").next().unwrap_or_default().trim_end();
        let item = line.trim_start();
        if item.is_empty() || item.starts_with('#') {
            continue;
        }
        let indent = line.len() - item.len();
        let Some(item) = item.strip_prefix('-') else {
            if indent == 0 {
                is_inside = item == "dependencies:";
                if !is_inside && item.starts_with("dependencies:") {
                    file.packages.push(item.to_owned());
                }
            }
            continue;
        };
        if !is_inside {
            continue;
        }
        let item = item.trim().trim_matches(['"', '\'']).to_owned();
        if pip_indent.is_some_and(|pip| indent > pip) {
            file.pip.push(item);
            continue;
        }
        pip_indent = (item == "pip:").then_some(indent);
        if pip_indent.is_none() {
            file.add(item);
        }
    }
    file
}

/// The names under `variables` that muster gives every job, or every job with a GPU.
fn overridden_variables(text: &str) -> impl Iterator<Item = &str> {
    const PREFIXES: &str = "CUDA_VISIBLE_DEVICES CUDA_DEVICE_ORDER PET_NPROC_PER_NODE MLFLOW_TRACKING_ CLEARML_API_ CLEARML_WEB_HOST \
        CLEARML_FILES_HOST";
    let section = text
        .lines()
        .skip_while(|line| !line.starts_with("variables:"))
        .skip(1);
    let entries = section.take_while(|line| !line.starts_with(char::is_alphabetic));
    let names = entries.filter_map(|line| Some(line.split_once(':')?.0.trim()));
    names.filter(|name| PREFIXES.split(' ').any(|prefix| name.starts_with(prefix)))
}

impl CondaFile {
    /// The installers for which pip's section has no version of its own.
    fn missing_tools(&self) -> Vec<&str> {
        let tools = self.tools.iter().map(String::as_str);
        tools
            .filter(|tool| self.pip.iter().all(|line| name_of(line) != name_of(tool)))
            .collect()
    }

    fn add(&mut self, item: String) {
        match split_item(&item) {
            ("python", version) => self.python = plain_version(version),
            (name, _) if OWN_OF_PYTHON.contains(&name) => self.tools.push(as_requirement(&item)),
            _ => self.packages.push(item),
        }
    }
}

fn split_item(item: &str) -> (&str, &str) {
    item.split_at(
        item.find(['=', '<', '>', '!', ' ', '['])
            .unwrap_or(item.len()),
    )
}

/// A dependency in pip's notation.
pub(super) fn as_requirement(item: &str) -> String {
    let (name, version) = split_item(item);
    match plain_version(version) {
        version if version.starts_with(char::is_numeric) => format!("{name}=={version}.*"),
        version => format!("{name}{version}"),
    }
}

/// `=3.11` and `=3.11.*=h123` of conda are `3.11`; clauses such as `>=3.10` stay.
fn plain_version(version: &str) -> String {
    let version = version.trim();
    if version.starts_with(['<', '>', '!']) {
        return version.to_owned();
    }
    let number = version.trim_start_matches('=').split('=').next();
    number.unwrap_or_default().trim_end_matches(".*").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_that_muster_sets_itself_are_found() {
        let text = "variables:\n  SEED: 1\n  # CLEARML_API_HOST: x\n  MLFLOW_TRACKING_URI: file:./mlruns\nname: x\n";
        assert_eq!(
            Vec::from_iter(overridden_variables(text)),
            ["MLFLOW_TRACKING_URI"]
        );
    }

    #[test]
    fn what_is_condas_is_told_from_what_is_pips() {
        let text = "name: x\nchannels:\n  - conda-forge\ndependencies:\n  - python=3.11 # ours\n  - pip\n  - cudatoolkit=11.8\n  - pip:\n      - torch==2.1\n      - -r more.txt\nprefix: /x\n";
        let file = read(text);
        assert_eq!(file.python, "3.11");
        assert_eq!(file.packages, ["cudatoolkit=11.8"]);
        assert_eq!(file.tools, ["pip"]);
        assert_eq!(
            read("dependencies:\n- setuptools=69.5=h1\n- wheel<1\n").tools,
            ["setuptools==69.5.*", "wheel<1"]
        );
        assert_eq!(file.pip, ["torch==2.1", "-r more.txt"]);
        let short = read("dependencies: [python, numpy]\n");
        assert_eq!(short.packages.len(), 1);
        let flat = read("dependencies:\n- python>=3.10,<3.13\n- pip:\n  - a\n- numpy\n");
        assert_eq!((flat.python.as_str(), flat.pip.len()), (">=3.10,<3.13", 1));
        assert_eq!(flat.packages, ["numpy"]);
    }
}
