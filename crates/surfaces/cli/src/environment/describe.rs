//! What a list of packages says, with all that the build needs of the code.

use std::collections::BTreeSet;
use std::path::Path;

use types::{EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, narrowed_python, python_fits};

use super::detect::{below, has_dependencies, side_file, upwards};
use super::extras::Extras;
use super::local::Local;
use super::locks::{Locked, Versions};
use super::requirements::{Files, joined, read, without_credentials};
use super::workspace::{
    LOCK, PROJECT, UvLock, build_settings, conflicting_defaults, default_groups, lock_of,
    outdated_lock, settings, venv_python,
};
use super::{Found, active_python, conda, locks, poetry, problem, uv_settings};
use crate::error::Error;

/// The list that is made of a Poetry project without a lock.
pub(super) const UNLOCKED_POETRY: &str = "poetry-requirements.txt";

/// Reads what the file `path` says.
pub(super) fn describe(
    root: &Path,
    path: &str,
    kind: EnvironmentKind,
    extras: &[String],
) -> Result<Found, Error> {
    let has_extras = [
        EnvironmentKind::UvLock,
        EnvironmentKind::PoetryLock,
        EnvironmentKind::Project,
    ];
    if !extras.is_empty() && !has_extras.contains(&kind) {
        return Err(problem(
            format!("{path} has no extras or groups"),
            "name the file that has what you need with --env-file, without --env-extra",
        ));
    }
    match kind {
        EnvironmentKind::Conda => conda::describe(root, path),
        _ => describe_packages(root, path, kind, extras),
    }
}

/// Reads the lock of Poetry or Pipenv.
pub(super) fn read_lock(
    root: &Path,
    path: &str,
    kind: EnvironmentKind,
    extras: &[String],
    installed: &Versions,
) -> Result<Locked, Error> {
    let text = without_credentials(&read(root, path)?);
    match kind {
        EnvironmentKind::PoetryLock => poetry::read(&text, extras, installed),
        _ => locks::pipfile(&text, installed),
    }
}

/// The files of a list of packages, as they are gathered.
struct Listing<'a> {
    root: &'a Path,
    directory: &'a str,
    /// Its `pyproject.toml`; empty: there is none.
    project: String,
    files: Files,
    requirements: Vec<String>,
    python: Option<String>,
    /// Those that the build asks uv for.
    extras: Extras,
}

fn describe_packages(
    root: &Path,
    path: &str,
    kind: EnvironmentKind,
    extras: &[String],
) -> Result<Found, Error> {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let project_path = below(directory, PROJECT);
    let project = match root.join(&project_path).is_file() {
        true => read(root, &project_path)?,
        false => String::new(),
    };
    let mut listing = Listing {
        root,
        directory,
        python: key(&project, "requires-python"),
        project,
        files: Files::default(),
        requirements: vec![path.to_owned()],
        extras: Extras::default(),
    };
    let what = listing.take(path, kind, extras)?;
    if kind == EnvironmentKind::Project {
        let warning = uv_settings::other_indexes_warning(&listing.project);
        listing.files.warnings.extend(warning);
    }
    let kind = match kind {
        EnvironmentKind::Project if listing.is_of_poetry() => EnvironmentKind::PoetryLock,
        kind => kind,
    };
    if [EnvironmentKind::Project, EnvironmentKind::Requirements].contains(&kind) {
        uv_settings::add(&mut listing.files, root, directory);
    }
    let import_paths = listing.import_paths(kind);
    let mut warnings = std::mem::take(&mut listing.files.warnings);
    let python = wanted_python(root, directory, listing.python, &mut warnings);
    let with = match extras {
        [] => String::new(),
        extras => format!(" with {}", extras.join(", ")),
    };
    Ok(Found {
        libraries: Vec::new(),
        spec: Some(EnvironmentSpecV1 {
            kind,
            python,
            files: listing.files.finish(),
            requirements: listing.requirements,
            packages: Vec::new(),
            import_paths,
            extras: listing.extras.extras,
            groups: listing.extras.groups,
        }),
        summary: format!("{path}{with}, {what}"),
        warnings,
    })
}

impl Listing<'_> {
    /// Its project says only in the words of poetry what it needs.
    fn is_of_poetry(&self) -> bool {
        !has_dependencies(&self.project) && poetry::is_project(&self.project)
    }

    /// Takes what the file says; in a line for people.
    fn take(
        &mut self,
        path: &str,
        kind: EnvironmentKind,
        extras: &[String],
    ) -> Result<String, Error> {
        match kind {
            EnvironmentKind::UvLock => self.take_uv_lock(extras),
            EnvironmentKind::PoetryLock | EnvironmentKind::PipfileLock => {
                let locked = read_lock(self.root, path, kind, extras, &Versions::new())?;
                self.python = Some(locked.python).filter(|python| !python.is_empty());
                self.requirements.clear();
                self.require(locks::LIST, &(locked.lines.join("\n") + "\n"));
                let hashes = if locked.hashed { ", with hashes" } else { "" };
                Ok(format!(
                    "{}{hashes}",
                    api::counted(locked.lines.len(), "package")
                ))
            }
            EnvironmentKind::Project if self.is_of_poetry() => {
                let listed = poetry::unlocked(&without_credentials(&self.project), extras)?;
                self.python = Some(listed.python).filter(|python| !python.is_empty());
                self.requirements.clear();
                self.require(UNLOCKED_POETRY, &(listed.lines.join("\n") + "\n"));
                Ok("of poetry, not locked".to_owned())
            }
            EnvironmentKind::Project if !has_dependencies(&self.project) => {
                // Only the project's build backend knows its dependencies.
                let extras = if extras.is_empty() {
                    String::new()
                } else {
                    format!("[{}]", extras.join(","))
                };
                self.files
                    .local
                    .push(Local::editable(&format!("{}{extras}", self.directory)));
                self.requirements.clear();
                self.require("project-requirements.txt", "");
                self.take_side_file()
            }
            EnvironmentKind::Project => {
                self.files.add(self.root, path)?;
                self.files.needs_code = ["path =", "path=", "workspace =", "file:"]
                    .iter()
                    .any(|word| self.project.contains(word));
                let selected = Extras::of(&self.project, extras)?;
                let more = selected.requirements(&self.project);
                if super::extras::has_source(&self.project, &more) {
                    // uv applies a source only to a requirement that it reads from the project.
                    self.extras = selected;
                }
                if !more.is_empty() {
                    self.require("extra-requirements.txt", &(more.join("\n") + "\n"));
                }
                self.take_side_file()
            }
            EnvironmentKind::Requirements | EnvironmentKind::Live | EnvironmentKind::Conda => {
                self.files.add_requirements(self.root, path)?;
                let hashes = if self.files.hashed {
                    ", with hashes"
                } else {
                    ""
                };
                Ok(format!(
                    "{}{hashes}",
                    api::counted(self.files.count, "requirement")
                ))
            }
        }
    }

    /// Adds a file such as `requirements-gpu.txt` to the project's own dependencies.
    fn take_side_file(&mut self) -> Result<String, Error> {
        let Some(path) = side_file(self.root, self.directory) else {
            return Ok("not locked".to_owned());
        };
        self.files.add_requirements(self.root, &path)?;
        self.requirements.push(path.clone());
        Ok(format!("with {path}, not locked"))
    }

    fn take_uv_lock(&mut self, extras: &[String]) -> Result<String, Error> {
        let above = lock_of(self.root, self.directory).unwrap_or_else(|| self.directory.to_owned());
        let lock = self.files.add(self.root, &below(&above, LOCK))?;
        let workspace = self.files.add(self.root, &below(&above, PROJECT))?;
        self.files.add(self.root, &below(self.directory, PROJECT))?;
        self.python = key(&lock, "requires-python").or(self.python.take());
        self.extras = Extras::of(&self.project, extras)?;
        let lock = UvLock::read(&lock)?;
        let inside = self.directory.strip_prefix(&*above).unwrap_or_default();
        let inside = inside.trim_start_matches('/');
        self.files
            .warnings
            .extend(outdated_lock(&self.root.join(&above)));
        self.files.needs_code |= lock.has_local_archives();
        for local in lock.needed_by(inside, &self.take_default_groups()) {
            let mut package = Local::editable(&joined(&above, &local)?);
            package.is_editable = !lock.is_built(&local);
            self.files.editable.push(package);
        }
        let uv_toml = formats::text::read(&self.root.join(below(&above, "uv.toml"))).ok(); // Usually absent.
        let mut indexes = BTreeSet::new();
        for (project, uv_toml) in [
            (&workspace, None),
            (&self.project, None),
            (&workspace, uv_toml.as_deref()),
        ] {
            indexes.extend(locks::indexes(&settings(project, uv_toml)));
        }
        let indexes: String = indexes.into_iter().collect();
        if !indexes.is_empty() {
            self.require("locked-indexes.txt", &indexes);
        }
        let by = match above == self.directory {
            true => String::new(),
            false => format!("locked by {}, ", below(&above, LOCK)),
        };
        let settings = settings(&workspace, uv_toml.as_deref());
        self.files
            .warnings
            .extend(locks::default_index_warning(&settings));
        let build = build_settings(settings);
        if !build.is_empty() {
            self.files
                .add_made(EnvironmentSpec::UV_SETTINGS, build.to_string());
        }
        self.warn_of_other_files(&lock, &indexes);
        let hashes = if lock.unverified().is_empty() {
            ", with hashes"
        } else {
            ""
        };
        Ok(format!(
            "{by}{}{hashes}",
            api::counted(lock.packages(), "package")
        ))
    }

    /// Tells the build which default groups to leave out, and returns all that it installs.
    fn take_default_groups(&mut self) -> Extras {
        let mut selected = self.extras.clone();
        let mut excluded = conflicting_defaults(&self.project, &selected);
        excluded.append(&mut selected.excluded_groups);
        selected.groups.extend(default_groups(&self.project));
        selected.groups.retain(|group| !excluded.contains(group));
        if !excluded.is_empty() {
            self.files
                .add_made(EnvironmentSpec::UV_EXCLUDED_GROUPS, excluded.join("\n"));
        }
        selected
    }

    /// Warns where the job may get other files than `uv run`, under the same names and versions.
    fn warn_of_other_files(&mut self, lock: &UvLock, indexes: &str) {
        let mut unverified = lock.unverified();
        unverified.retain(|(_, index)| !indexes.contains(index.trim_end_matches('/')));
        if let [(name, index), rest @ ..] = &unverified[..] {
            let more = match rest.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            self.files.warnings.push(format!(
                "{LOCK} has no hashes for {name}{more} of {index}, so the node's index may supply other files: declare that index under [[tool.uv.index]], without `default`"
            ));
        }
    }

    /// Adds requirements that are in no file of the code, without passwords in their addresses.
    fn require(&mut self, name: &str, text: &str) {
        let made = below(self.directory, name);
        self.files.add_made(&made, without_credentials(text));
        self.requirements.push(made);
    }

    /// Has the project itself installed. Returns where the command imports from if that fails: nowhere if a package has
    /// compiled code, which its directory would lack.
    fn import_paths(&mut self, kind: EnvironmentKind) -> Vec<String> {
        let has_source = self.root.join(below(self.directory, "src")).is_dir();
        let is_listed = self
            .files
            .local
            .iter()
            .any(|local| local.path.split('[').next() == Some(self.directory));
        let is_wanted =
            is_package(&self.project) || (kind == EnvironmentKind::Project && has_source);
        if kind != EnvironmentKind::Requirements && is_wanted && !is_listed {
            self.files
                .editable
                .insert(0, Local::editable(self.directory));
        }
        let local = self.files.local.iter().filter(|_| self.files.hashed);
        let packages = self.files.editable.iter().chain(local);
        if packages.clone().any(|local| local.is_compiled(self.root)) {
            return Vec::new();
        }
        packages
            .map(|local| import_path(self.root, &local.path))
            .collect()
    }
}

/// The Python that a job gets if it is submitted from `directory`; empty for any.
pub(crate) fn python_for(directory: &Path) -> String {
    let is_project = |above: &&Path| {
        [PROJECT, ".python-version"]
            .iter()
            .any(|name| above.join(name).is_file())
    };
    let root = directory.ancestors().find(is_project).unwrap_or(directory);
    let project = formats::text::read(&root.join(PROJECT)).unwrap_or_default(); // Often absent.
    let wanted = wanted_python(root, "", key(&project, "requires-python"), &mut Vec::new());
    let of_uv = lock_of(root, "").and_then(|_| venv_python(root));
    match of_uv.or_else(active_python) {
        Some(minor) => narrowed_python(&wanted, &minor),
        None => wanted,
    }
}

/// `.python-version`, else what the lock or project says.
pub(super) fn wanted_python(
    root: &Path,
    directory: &str,
    locked: Option<String>,
    warnings: &mut Vec<String>,
) -> String {
    let pinned = upwards(directory).find_map(|above| {
        let text = formats::text::read(&root.join(below(above, ".python-version"))).ok()?; // mostly there is none
        let mut lines = text.lines().map(str::trim);
        Some(
            pinned_version(lines.find(|line| !line.is_empty() && !line.starts_with('#'))?)
                .to_owned(),
        )
    });
    let Some(wanted) = pinned.or(locked) else {
        return String::new();
    };
    let wanted = match wanted.strip_prefix('^') {
        Some(version) => {
            let major: u32 = version
                .split('.')
                .next()
                .and_then(|part| part.parse().ok())
                .unwrap_or(3);
            format!(">={version},<{}", major + 1)
        }
        None => wanted,
    };
    if python_fits(&wanted, "3.11.0").is_none() {
        warnings.push(format!(
            "{wanted:?} is not a Python version that muster can parse: the machine's own is used"
        ));
        return String::new();
    }
    wanted
}

/// The version in uv's spellings of the standard interpreter: `python3.10`, `cpython@3.10` and `cpython-3.10.13-linux-x86_64-gnu`.
pub(super) fn pinned_version(request: &str) -> &str {
    match ["cpython", "python"]
        .iter()
        .find_map(|name| request.strip_prefix(name))
    {
        Some(rest) => rest
            .trim_start_matches(['@', '-'])
            .split('-')
            .next()
            .unwrap_or(rest),
        None => request,
    }
}

/// It is meant to be imported by its name, as `uv sync` and `poetry install` make it.
fn is_package(project: &str) -> bool {
    let project = project.parse::<toml::Table>().unwrap_or_default(); // The installer reports the error.
    let tool = |name: &str| project.get("tool")?.get(name);
    let chosen = [("uv", "package"), ("poetry", "package-mode")]
        .iter()
        .find_map(|(name, key)| tool(name)?.get(key)?.as_bool());
    chosen.unwrap_or_else(|| project.contains_key("build-system") || tool("poetry").is_some())
}

/// Where the code of a project in `directory` is imported from.
pub(super) fn import_path(root: &Path, directory: &str) -> String {
    let source = below(directory, "src");
    if root.join(&source).is_dir() {
        source
    } else {
        directory.to_owned()
    }
}

/// The value of the first line `key = "value"`, however it is spaced and quoted.
fn key(text: &str, key: &str) -> Option<String> {
    let value = text.lines().find_map(|line| {
        let rest = line.trim().strip_prefix(key)?.trim_start();
        Some(rest.strip_prefix('=')?.trim_start())
    })?;
    let quote = value
        .chars()
        .next()
        .filter(|quote| ['"', '\''].contains(quote))?;
    Some(
        value[1..]
            .split(quote)
            .next()
            .unwrap_or_default()
            .to_owned(),
    )
}
