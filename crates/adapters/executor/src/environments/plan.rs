//! The programs that turn a description into an environment, in order.

use std::io;
use std::path::{Path, PathBuf};

use types::{EnvironmentFile, EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1};

use super::installer::Installer;
use super::project::has_project;
use super::python::Python;
use super::{activation, conda, image, own, uv_lock, uv_wrapper};
use crate::os::durable_file;

/// Writes the dependencies of a `pyproject.toml` as requirements: pip reads no such file itself.
const PROJECT_DEPENDENCIES: &str = "import sys, tomllib; project = tomllib.load(open(sys.argv[1], 'rb')).get('project', {}); open(sys.argv[2], 'w').write('\\n'.join(project.get('dependencies', [])) + '\\n')";
const PACKAGES: &str = include_str!("list_packages.py");
const INSTALL: &str = include_str!("install.py");
const ADD_PIP: &str = include_str!("add_pip.py");
const COPY_TREE: &str = "import shutil, sys; shutil.copytree(*sys.argv[1:])";
/// The file with the packages.
const PACKAGES_FILE: &str = "packages";
/// Ten thousand of them.
const MAX_PACKAGES_BYTES: u64 = 1 << 20;

/// What builds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Builder {
    Uv(PathBuf),
    Pip,
    /// A program of conda.
    Conda(PathBuf),
}

/// Where a build reads and writes.
#[derive(Clone, Debug)]
pub(super) struct Places {
    /// The environment.
    pub(super) environment: PathBuf,
    /// Scratch, gone afterwards.
    pub(super) scratch: PathBuf,
}

impl Places {
    pub(super) fn files(&self) -> PathBuf {
        self.scratch.join("files")
    }

    pub(super) fn packages_file(&self) -> PathBuf {
        self.scratch.join(PACKAGES_FILE)
    }

    pub(super) fn interpreter(&self) -> String {
        text(&self.environment.join("bin/python"))
    }
}

/// The steps, each a program with its arguments.
///
/// # Errors
/// It cannot be built with this builder: why, and what to do.
pub(super) fn steps(
    spec: &EnvironmentSpecV1,
    builder: &Builder,
    python: &Python,
    places: &Places,
) -> Result<Vec<Vec<String>>, String> {
    let mut steps = match builder {
        Builder::Uv(uv) => with_uv(spec, &text(uv), python, places),
        Builder::Pip => with_pip(spec, python, places)?,
        Builder::Conda(program) => conda::steps(program, spec, places),
    };
    if let Some(step) = own::step(&places.interpreter(), spec, &places.files()) {
        steps.insert(1, step); // Where others need it by its name, no index is asked for it.
    }
    let has_local_lines =
        |file: &EnvironmentFile| file.path == EnvironmentSpec::LOCAL && !file.content.is_empty();
    if matches!(builder, Builder::Conda(_)) && spec.files.iter().any(has_local_lines) {
        // They come from requirements files that the conda file includes.
        let pip = [
            &places.interpreter(),
            "-m",
            "pip",
            "install",
            "-r",
            EnvironmentSpec::LOCAL,
        ];
        steps.push(words(&pip));
    }
    if let Builder::Uv(uv) = builder {
        steps.extend(uv_wrapper::steps(spec, &text(uv), places));
    }
    if has_project(spec) {
        let uv = match builder {
            Builder::Uv(uv) => Some(uv.as_path()),
            Builder::Pip | Builder::Conda(_) => None,
        };
        steps.push(conda::if_python(
            Installer::new(uv, &places.environment).detach(&places.files()),
        ));
    }
    let mut list = words(&[
        &places.interpreter(),
        "-I",
        "-c",
        PACKAGES,
        &text(&places.packages_file()),
    ]);
    if python.image.is_some() {
        list = image::step(&places.interpreter(), "finish", &places.packages_file());
    }
    if let Builder::Conda(program) = builder {
        steps.push(activation::step(program, &places.environment));
        list.push("conda".to_owned());
        list = conda::if_python(list);
    }
    steps.push(list);
    // It is none of the listed packages. The environment of a uv project has no pip in a checkout either.
    if matches!(builder, Builder::Uv(_)) && spec.kind != EnvironmentKind::UvLock {
        steps.push(words(&[&places.interpreter(), "-I", "-c", ADD_PIP]));
    }
    Ok(steps)
}

fn with_uv(
    spec: &EnvironmentSpecV1,
    uv: &str,
    python: &Python,
    places: &Places,
) -> Vec<Vec<String>> {
    let environment = text(&places.environment);
    let mut steps = vec![words(&[
        uv,
        "venv",
        "--python",
        &python.executable,
        &environment,
    ])];
    let mut install = words(&[uv, "pip", "install", "--python", &environment]);
    install.push("--compile-bytecode".to_owned());
    let settings = uv_settings(spec).filter(|_| spec.kind != EnvironmentKind::UvLock);
    if !settings
        .is_some_and(|file| String::from_utf8_lossy(&file.content).contains("index-strategy"))
    {
        // As pip does it: of several indexes the one that has the version, and not the first that has the name.
        install.extend(["--index-strategy", "unsafe-best-match"].map(str::to_owned));
    }
    if spec.kind == EnvironmentKind::UvLock {
        steps.extend(uv_lock::steps(spec, uv, install, places));
        return steps;
    }
    let settings = settings.map(|file| text(&places.files().join(&file.path)));
    install.extend(each("--config-file", settings));
    if let Some(project) = given(spec, places)
        .iter()
        .find(|file| file.ends_with(".toml"))
    {
        install.extend(each("--extra", spec.extras.clone()));
        let groups = spec.groups.iter().map(|group| format!("{project}:{group}"));
        install.extend(each("--group", groups));
    }
    if all_hashed(spec) {
        install.push("--require-hashes".to_owned());
    } else if let Some(pins) = pins(spec, places) {
        install.extend(["--constraint".to_owned(), pins]);
    }
    for file in given(spec, places) {
        install.extend(["--requirement".to_owned(), file]);
    }
    let is_complete = spec.kind == EnvironmentKind::Live && spec.requirements.len() == 1;
    let scope = if is_complete { "complete" } else { "partial" };
    let retrying = words(&[&places.interpreter(), "-I", "-c", INSTALL, scope]);
    let installer = Installer::new(Some(Path::new(uv)), &places.environment);
    steps.push(with_local(spec, &installer, [retrying, install].concat()));
    let install = words(&[uv, "pip", "install", "--python", &environment]);
    steps.extend(submitted_packages(spec, &installer, &install, places));
    steps
}

/// The steps that install the packages from outside the code. Their source stays in the environment, where an editable one finds
/// the files beside it.
fn submitted_packages(
    spec: &EnvironmentSpecV1,
    installer: &Installer,
    install: &[String],
    places: &Places,
) -> Vec<Vec<String>> {
    let mut steps = Vec::new();
    for package in &spec.packages {
        let source = text(&places.files().join(package));
        let kept = text(&places.environment.join(package));
        steps.push(words(&[
            &places.interpreter(),
            "-I",
            "-c",
            COPY_TREE,
            &source,
            &kept,
        ]));

        let marker = format!("{package}/{}", EnvironmentSpec::IN_PLACE);
        let mut install = [install, &words(&["--no-deps"])].concat();
        install.extend(has_file(spec, &marker).then(|| "--editable".to_owned()));
        install.push(kept);
        steps.push(installer.retrying(install));
    }
    steps
}

fn with_pip(
    spec: &EnvironmentSpecV1,
    python: &Python,
    places: &Places,
) -> Result<Vec<Vec<String>>, String> {
    if spec.kind == EnvironmentKind::UvLock {
        return Err("uv.lock needs uv, which is not on this machine and could not be installed from its package index: install it there, or submit with the output of `uv export --frozen > requirements.txt` and --env-file requirements.txt".to_owned());
    }
    if spec.kind == EnvironmentKind::Project && has_uv_settings(spec) {
        return Err("the project has settings that only uv applies, and pip installs in an image or on a node without uv: submit the output of `uv export > requirements.txt` with --env-file requirements.txt".to_owned());
    }
    let mut steps = vec![match python.image {
        Some(_) => image::step(&python.executable, "create", &places.environment),
        None => words(&[&python.executable, "-m", "venv", &text(&places.environment)]),
    }];
    let interpreter = places.interpreter();
    let mut install = words(&[
        &interpreter,
        "-m",
        "pip",
        "install",
        "--disable-pip-version-check",
        "--no-input",
        "--progress-bar",
        "off",
    ]);
    let installer = Installer::new(None, &places.environment);
    let packages = submitted_packages(spec, &installer, &install, places);
    if all_hashed(spec) {
        install.push("--require-hashes".to_owned());
    } else if let Some(pins) = pins(spec, places) {
        install.extend(["--constraint".to_owned(), pins]);
    }
    for (number, file) in given(spec, places).into_iter().enumerate() {
        let mut file = file;
        if file.ends_with(".toml") {
            let listed = text(&places.scratch.join(format!("project-{number}.txt")));
            steps.push(words(&[
                &interpreter,
                "-I",
                "-c",
                PROJECT_DEPENDENCIES,
                &file,
                &listed,
            ]));
            file = listed;
        }
        install.extend(["--requirement".to_owned(), file]);
    }
    steps.push(with_local(spec, &installer, install));
    steps.extend(packages);
    Ok(steps)
}

fn has_uv_settings(spec: &EnvironmentSpecV1) -> bool {
    let has_sources = |file: &EnvironmentFile| {
        let project = String::from_utf8_lossy(&file.content).parse::<toml::Table>();
        project.is_ok_and(|project| {
            project
                .get("tool")
                .and_then(|tool| tool.get("uv")?.get("sources"))
                .is_some()
        })
    };
    let mut projects = spec
        .files
        .iter()
        .filter(|file| file.path.ends_with("pyproject.toml"));
    uv_settings(spec).is_some() || projects.any(has_sources)
}

fn with_local(
    spec: &EnvironmentSpecV1,
    installer: &Installer,
    install: Vec<String>,
) -> Vec<String> {
    match has_file(spec, EnvironmentSpec::LOCAL) {
        true => installer.with_local(install),
        false => install,
    }
}

pub(super) fn has_file(spec: &EnvironmentSpecV1, path: &str) -> bool {
    spec.files.iter().any(|file| file.path == path)
}

/// The project's settings for uv. The file is in their directory, so that relative paths hold.
pub(super) fn uv_settings(spec: &EnvironmentSpecV1) -> Option<&EnvironmentFile> {
    let mut files = spec.files.iter();
    files.find(|file| file.path.ends_with(EnvironmentSpec::UV_SETTINGS))
}

fn given(spec: &EnvironmentSpecV1, places: &Places) -> Vec<String> {
    let path = |path: &String| text(&places.files().join(path));
    spec.requirements.iter().map(path).collect()
}

/// The file with the versions that an earlier run had.
fn pins(spec: &EnvironmentSpecV1, places: &Places) -> Option<String> {
    let mut files = spec.files.iter();
    let pins = files.find(|file| file.path == EnvironmentSpec::PINS)?;
    Some(text(&places.files().join(&pins.path)))
}

/// Every requirement has its hash: then nothing without one may come in as a dependency.
fn all_hashed(spec: &EnvironmentSpecV1) -> bool {
    let listed = |path: &String| spec.files.iter().find(|file| file.path == *path);
    let files: Vec<_> = spec.requirements.iter().filter_map(listed).collect();
    let hashed = |content: &[u8]| {
        let text = String::from_utf8_lossy(content).replace("\\\r\n", " ");
        let text = text.replace("\\\n", " ");
        let mut lines = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with(['#', '-']))
            .peekable();
        lines.peek().is_some() && lines.all(|line| line.contains("--hash"))
    };
    !files.is_empty() && files.iter().all(|file| hashed(&file.content))
}

/// The packages as the build listed them; none where it had no Python to ask.
pub(super) fn read_packages(places: &Places) -> io::Result<Vec<(String, String)>> {
    let written = durable_file::read_of_others(&places.scratch, PACKAGES_FILE, MAX_PACKAGES_BYTES)?;
    let pair = |line: &str| {
        line.split_once(' ')
            .map(|(a, b)| (a.to_owned(), b.to_owned()))
    };
    let written = written.unwrap_or_default();
    Ok(written.lines().filter_map(pair).collect())
}

pub(super) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Repeats `option` before each value.
pub(super) fn each(option: &str, values: impl IntoIterator<Item = String>) -> Vec<String> {
    let pairs = values.into_iter().map(|value| [option.to_owned(), value]);
    pairs.flatten().collect()
}

pub(super) fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned() // the data directory is text, which was checked at the start
}

#[cfg(test)]
mod tests;
