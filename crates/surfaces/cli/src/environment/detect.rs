//! The file that says which packages the code needs: the nearest one at or above the directory of the command.

use std::path::Path;

use types::{EnvironmentKind, narrowed_python};

use super::describe::describe;
use super::requirements::parent;
use super::uv_venv::installed_extras;
use super::workspace::{LOCK, PROJECT, lock_of, venv_python};
use super::{EnvironmentOptions, Found, Mode, active, live, poetry, problem};
use crate::error::Error;

/// Locks in the order in which they are taken, then requirements.
const LOCKS: [(&str, EnvironmentKind); 3] = [
    (LOCK, EnvironmentKind::UvLock),
    ("poetry.lock", EnvironmentKind::PoetryLock),
    ("Pipfile.lock", EnvironmentKind::PipfileLock),
];
/// The requirements file that is taken before others.
const REQUIREMENTS: &str = "requirements.txt";
/// Files of conda.
const CONDA: [&str; 2] = ["environment.yml", "environment.yaml"];

const NEVER_FOR_JOBS: [&str; 3] = ["doc", "docs", "lint"];

/// A file that was found.
enum Candidate {
    /// Path from the root.
    File(String, EnvironmentKind),
    /// Several requirements files, of which none is the one.
    Several(Vec<String>),
}

/// Finds the file, reads it, and says what it is.
pub(super) fn detect(options: &EnvironmentOptions, root: &Path) -> Result<Found, Error> {
    let candidate = match &options.file {
        Some(file) => Some(named(options, root, file)?),
        None => nearest(root, &options.working_directory),
    };
    let is_asked = options.mode == Mode::Lock || options.file.is_some();
    let live = (candidate.is_none() && !is_asked && options.extras.is_empty())
        .then(|| live_packages(options, root));
    let candidate = candidate.or_else(|| {
        let has_packages = live.as_ref().is_some_and(|found| found.spec.is_some());
        upwards(&options.working_directory)
            .filter(|_| !has_packages)
            .find_map(|directory| built_project(root, directory))
    });
    match candidate {
        Some(Candidate::File(path, kind)) => {
            let follows_venv = kind == EnvironmentKind::UvLock && !is_asked && options.extras.is_empty();
            let installed = follows_venv.then(|| installed_extras(root, parent(&path), &options.code.command));
            let mut found = describe(root, &path, kind, installed.as_ref().unwrap_or(&options.extras))?;
            if installed.is_some_and(|names| !names.is_empty()) {
                found.summary += ", as in your .venv";
            }
            let conda = CONDA.map(|name| below(parent(&path), name));
            let passed_over = conda.iter().find(|conda| **conda != path && root.join(conda).is_file());
            found.warnings.extend(passed_over.filter(|_| options.file.is_none()).map(|conda| {
                format!("{conda} is not used, because {path} comes first: choose one with --env-file")
            }));
            let directory = lock_of(root, parent(&path));
            let of_uv = directory.and_then(|directory| venv_python(&root.join(directory)));
            let found = with_python(found, || of_uv.or_else(|| active::minor_version(options)));
            match is_asked || !options.extras.is_empty() {
                true => Ok(found),
                false => Ok(active::complete(found, root, &options.code)),
            }
        }
        _ if !options.extras.is_empty() => Err(problem(
            "extras and groups need a project, and the code has none",
            "they are in a pyproject.toml; leave out --env-extra",
        )),
        Some(Candidate::Several(paths)) => {
            let text = format!(
                "{} are there, and none is {REQUIREMENTS}",
                paths.join(" and ")
            );
            let hint = format!("choose one with --env-file {}", paths[0]);
            if is_asked {
                return Err(problem(text, hint));
            }
            let live = options.code.active.is_some().then(|| live_packages(options, root));
            Ok(live.filter(|found| found.spec.is_some()).unwrap_or_else(|| unused(format!("{text}: {hint}"))))
        }
        None => live.ok_or_else(|| problem(
            "the code has no lock or requirements file",
            "uv.lock, poetry.lock, Pipfile.lock, requirements*.txt, pyproject.toml and environment.yml are looked for; --env-mode live takes the active Python's packages",
        )),
    }
}

fn live_packages(options: &EnvironmentOptions, root: &Path) -> Found {
    live::capture_needed(root, &options.code).unwrap_or_else(|error| {
        let hint = error.hint();
        unused(format!(
            "the packages of your Python are not used: {error} ({hint})"
        ))
    })
}

/// Something is there, and is not used, which the user should know.
fn unused(warning: String) -> Found {
    Found {
        warnings: vec![warning],
        ..Found::machine("the machine's own")
    }
}

/// Has it built for the Python that the code runs with here, where that is what the code wants.
pub(super) fn with_python(mut found: Found, active: impl FnOnce() -> Option<String>) -> Found {
    let spec = found.spec.as_mut();
    if let Some(spec) = spec.filter(|spec| spec.kind != EnvironmentKind::Conda) {
        if let Some(minor) = active() {
            spec.python = narrowed_python(&spec.python, &minor);
        }
        if !spec.python.is_empty() {
            found.summary.push_str(&format!(", Python {}", spec.python));
        }
    }
    found
}

/// A directory of the code and those above it, up to its root.
pub(super) fn upwards(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |directory| {
        let above = directory.rsplit_once('/').map_or("", |(above, _)| above);
        (!directory.is_empty()).then_some(above)
    })
}

fn nearest(root: &Path, working_directory: &str) -> Option<Candidate> {
    upwards(working_directory).find_map(|directory| in_directory(root, directory))
}

fn in_directory(root: &Path, directory: &str) -> Option<Candidate> {
    let there = |name: &str| root.join(directory).join(name).is_file();
    let path = |name: &str| below(directory, name);
    if let Some(above) = lock_of(root, directory) {
        let name = if above == directory { LOCK } else { PROJECT };
        return Some(Candidate::File(path(name), EnvironmentKind::UvLock));
    }
    for (name, kind) in LOCKS {
        if there(name) && kind != EnvironmentKind::UvLock {
            return Some(Candidate::File(path(name), kind));
        }
    }
    if there(REQUIREMENTS) {
        return Some(Candidate::File(
            path(REQUIREMENTS),
            EnvironmentKind::Requirements,
        ));
    }
    // Unreadable: refused with the code.
    let project = formats::text::read(&root.join(directory).join(PROJECT)).unwrap_or_default();
    let others: Vec<String> = requirements_files(&root.join(directory))
        .iter()
        .map(|name| path(name))
        .collect();
    let is_built = !others.is_empty() && built_project(root, directory).is_some();
    let is_poetry = poetry::is_project(&project) && others.iter().all(|path| is_for_tools(path));
    if has_dependencies(&project) || is_poetry {
        return Some(Candidate::File(path(PROJECT), EnvironmentKind::Project));
    }
    let conda = CONDA.into_iter().find(|name| there(name));
    if let Some(name) = conda.filter(|_| others.len() != 1 || is_for_tools(&others[0])) {
        return Some(Candidate::File(path(name), EnvironmentKind::Conda));
    }
    match others.as_slice() {
        _ if is_built => built_project(root, directory),
        [] => None,
        [only] => Some(Candidate::File(only.clone(), EnvironmentKind::Requirements)),
        _ => Some(Candidate::Several(others)),
    }
}

/// A project that declares its dependencies only to its build backend.
fn built_project(root: &Path, directory: &str) -> Option<Candidate> {
    let marks = [
        (PROJECT, "\"dependencies\""),
        ("setup.cfg", "install_requires"),
        ("setup.py", "install_requires"),
    ];
    marks.into_iter().find_map(|(name, mark)| {
        let path = below(directory, name);
        let has_mark = formats::text::read(&root.join(&path)).is_ok_and(|text| text.contains(mark));
        has_mark.then_some(Candidate::File(path, EnvironmentKind::Project))
    })
}

fn has_word(path: &str, words: &[&str]) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.split(['-', '_', '.'])
        .any(|word| words.contains(&word))
}

fn is_for_tools(path: &str) -> bool {
    has_word(path, &["dev", "test", "tests", "ci"]) || has_word(path, &NEVER_FOR_JOBS)
}

/// The only `requirements*.txt` beside a project, unless it is for documentation or linters.
pub(super) fn side_file(root: &Path, directory: &str) -> Option<String> {
    match requirements_files(&root.join(directory)).as_slice() {
        [only] if only != REQUIREMENTS && !has_word(only, &NEVER_FOR_JOBS) => {
            Some(below(directory, only))
        }
        _ => None,
    }
}

fn requirements_files(directory: &Path) -> Vec<String> {
    // A directory that cannot be read was refused when its code was captured.
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok()); // not text: not captured
    let mut names: Vec<String> = names
        .filter(|name| name.starts_with("requirements") && name.ends_with(".txt"))
        .collect();
    names.sort();
    names
}

/// A `pyproject.toml` that only sets tools needs no packages.
pub(super) fn has_dependencies(text: &str) -> bool {
    let mut section = "";
    text.lines().map(str::trim).any(|line| {
        if line.starts_with('[') {
            section = line;
        }
        section == "[project]" && line.starts_with("dependencies")
    })
}

/// The file that a person names, from where the command starts.
fn named(options: &EnvironmentOptions, root: &Path, file: &Path) -> Result<Candidate, Error> {
    let full = file.canonicalize().map_err(|source| Error::Source {
        step: "find",
        path: file.to_owned(),
        source,
    })?;
    let inside = full.strip_prefix(root).ok().and_then(Path::to_str); // outside or not text
    let Some(path) = inside else {
        return Err(problem(
            format!("{} is not in the code", file.display()),
            format!("the code is {} (--source chooses another)", root.display()),
        ));
    };
    let name = path.rsplit('/').next().unwrap_or_default();
    let lock = LOCKS.iter().find(|(lock, _)| *lock == name);
    let kind = match lock {
        Some((_, kind)) => *kind,
        None if name == PROJECT => {
            let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
            match lock_of(root, directory) {
                // That of its workspace says where the others of it are.
                Some(above) if above != directory => EnvironmentKind::UvLock,
                Some(_) | None => EnvironmentKind::Project,
            }
        }
        None if name.ends_with(".yml") || name.ends_with(".yaml") => EnvironmentKind::Conda,
        None if name == "setup.py" || name == "setup.cfg" => EnvironmentKind::Project,
        None if name.ends_with(".txt") || name.ends_with(".in") => EnvironmentKind::Requirements,
        None => {
            return Err(problem(
                format!("{path} lists no packages that muster can read"),
                "name a requirements file (.txt, .in), uv.lock, poetry.lock, Pipfile.lock, pyproject.toml or environment.yml",
            ));
        }
    };
    debug_assert_ne!(options.mode, Mode::Live);
    Ok(Candidate::File(path.to_owned(), kind))
}

pub(super) fn below(directory: &str, name: &str) -> String {
    match directory {
        "" => name.to_owned(),
        directory => format!("{directory}/{name}"),
    }
}
