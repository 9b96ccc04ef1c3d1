//! Installs the packages of a `uv.lock`, and no others.
//!
//! `uv sync` would use the addresses in the lock instead of this node's index, so the lock is exported. The export is installed
//! without dependencies: resolving them again would undo the project's overrides and exclusions.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use types::{EnvironmentSpec, EnvironmentSpecV1};

use super::plan::{Places, has_file, text, words};

const LOCK: &str = "uv.lock";
const PROJECT: &str = "pyproject.toml";
const SPLIT_EXPORT: &str = include_str!("split_export.py");

/// The packages of a lock that do not come from a server.
#[derive(Debug, Default)]
struct LocalPackages {
    /// Names of the projects in directories. Each attempt installs them from its own code.
    projects: Vec<String>,
    /// `name==version` of those from an index that is a directory. The lock has no hashes for them.
    vendored: Vec<String>,
    /// The directories of their files, relative to the lock.
    directories: BTreeSet<PathBuf>,
}

impl LocalPackages {
    /// Relies on the layout that uv writes: one key or file per line.
    fn read(lock: &str) -> Self {
        let mut found = Self::default();
        for package in lock.split("\n[[package]]") {
            let lines = || package.lines().map(str::trim);
            let value = |start: &str| lines().find_map(|line| string_after(line, start));
            let name = value("name = ").unwrap_or_default();
            if value("source = { editable = ")
                .or(value("source = { directory = "))
                .is_some()
            {
                found.projects.push(name.to_owned());
            }

            let Some(index) =
                value("source = { registry = ").filter(|index| !index.contains("://"))
            else {
                continue;
            };
            let version = value("version = ").unwrap_or_default();
            found.vendored.push(format!("{name}=={version}"));
            let files = lines()
                .filter_map(|line| string_after(line.trim_start_matches("sdist = "), "{ path = "));
            let directories =
                files.filter_map(|file| Some(Path::new(index).join(Path::new(file).parent()?)));
            found.directories.extend(directories);
        }
        found
    }
}

/// The quoted string that follows `start` at the beginning of `line`.
fn string_after<'a>(line: &'a str, start: &str) -> Option<&'a str> {
    line.strip_prefix(start)?
        .strip_prefix('"')?
        .split('"')
        .next()
}

/// The steps that fill an empty environment. `install` is the command that installs into it.
pub(super) fn steps(
    spec: &EnvironmentSpecV1,
    uv: &str,
    install: Vec<String>,
    places: &Places,
) -> Vec<Vec<String>> {
    let lock = spec.files.iter().find(|file| file.path.ends_with(LOCK));
    let local = lock.map(|lock| LocalPackages::read(&String::from_utf8_lossy(&lock.content)));
    let local = local.unwrap_or_default();
    let exported = text(&places.scratch.join("exported.txt"));
    let mut steps = vec![export(spec, uv, &local.projects, &exported, places)];

    // Paths in the export are relative to the lock.
    let root = directory_of(lock.map(|lock| lock.path.as_str()), places);
    let install = [install, words(&["--no-deps", "--directory", &root])].concat();

    // An index may have other files of the same name and version. Descriptions of older releases lack the code.
    if !local.vendored.is_empty() && has_file(spec, EnvironmentSpec::LOCAL) {
        let vendored = text(&places.scratch.join("vendored.txt"));
        let split = words(&[
            &places.interpreter(),
            "-I",
            "-c",
            SPLIT_EXPORT,
            &exported,
            &vendored,
        ]);
        let options = words(&["--no-index", "--requirement", &vendored]);
        let directories = local
            .directories
            .iter()
            .map(|directory| text(&Path::new(&root).join(directory)));
        steps.push([split, local.vendored].concat());
        steps.push([install.clone(), options, each("--find-links", directories)].concat());
    }

    // The other requirements files name indexes.
    let others = spec.requirements.iter().filter(|path| !is_project(path));
    let files = others.map(|path| text(&places.files().join(path)));
    steps.push([install, each("--requirement", files.chain([exported]))].concat());
    steps
}

fn export(
    spec: &EnvironmentSpecV1,
    uv: &str,
    omitted: &[String],
    output: &str,
    places: &Places,
) -> Vec<String> {
    // In a workspace, the lock is that of its root, and the project is the member that the requirements name.
    let project = spec.requirements.iter().find(|path| is_project(path));
    let project = directory_of(project.map(String::as_str), places);
    [
        words(&[uv, "export", "--frozen", "--quiet", "--no-emit-workspace"]),
        words(&["--python", &places.interpreter()]),
        words(&["--project", &project, "--output-file", output]),
        each("--extra", spec.extras.clone()),
        each("--group", spec.groups.clone()),
        each("--no-emit-package", omitted.to_vec()),
    ]
    .concat()
}

fn is_project(path: &str) -> bool {
    path.ends_with(LOCK) || path.ends_with(PROJECT)
}

fn directory_of(file: Option<&str>, places: &Places) -> String {
    let directory = file.and_then(|file| Path::new(file).parent());
    text(&places.files().join(directory.unwrap_or(Path::new(""))))
}

/// Repeats `option` before each value.
fn each(option: &str, values: impl IntoIterator<Item = String>) -> Vec<String> {
    let pairs = values.into_iter().map(|value| [option.to_owned(), value]);
    pairs.flatten().collect()
}
