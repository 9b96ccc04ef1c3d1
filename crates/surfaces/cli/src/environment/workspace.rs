//! `uv.lock`: of which projects of the code it is, and which packages of the code each of them needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;

use super::detect::{below, upwards};
use super::extras::{Extras, normalized};
use super::problem;
use crate::error::Error;

pub(super) const LOCK: &str = "uv.lock";
pub(super) const PROJECT: &str = "pyproject.toml";

/// What it holds, as far as muster looks at it.
#[derive(Debug, Deserialize)]
pub(super) struct UvLock {
    #[serde(default)]
    package: Vec<Package>,
}

#[derive(Debug, Deserialize)]
struct Package {
    name: String,
    #[serde(default)]
    source: Source,
    sdist: Option<Archive>,
    #[serde(default)]
    wheels: Vec<Archive>,
    #[serde(default)]
    dependencies: Vec<Dependency>,
    #[serde(default, rename = "optional-dependencies")]
    extras: BTreeMap<String, Vec<Dependency>>,
    #[serde(default, rename = "dev-dependencies")]
    groups: BTreeMap<String, Vec<Dependency>>,
}

/// Where it comes from; all empty: not from the code.
#[derive(Debug, Default, Deserialize)]
struct Source {
    editable: Option<String>,
    directory: Option<String>,
    /// It has code that is run, and none that is imported.
    r#virtual: Option<String>,
    /// A wheel or source archive.
    path: Option<String>,
    /// A URL, or a directory of such files.
    registry: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Archive {
    url: Option<String>,
    hash: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
    #[serde(default)]
    extra: Vec<String>,
}

impl Package {
    fn imported_from(&self) -> Option<&str> {
        let source = self.source.editable.as_ref();
        source
            .or(self.source.directory.as_ref())
            .map(String::as_str)
    }

    fn requires<'a>(&'a self, extras: &'a [String]) -> impl Iterator<Item = &'a Dependency> {
        let more = extras.iter().filter_map(|name| self.extras.get(name));
        self.dependencies.iter().chain(more.flatten())
    }

    fn is_at(&self, path: &str) -> bool {
        let path = if path.is_empty() { "." } else { path };
        self.imported_from() == Some(path) || self.source.r#virtual.as_deref() == Some(path)
    }
}

impl UvLock {
    pub(super) fn read(text: &str) -> Result<Self, Error> {
        toml::from_str(text).map_err(|error| {
            problem(
                format!("uv.lock cannot be read: {}", error.message()),
                "`uv lock` writes it again",
            )
        })
    }

    pub(super) fn packages(&self) -> usize {
        self.package.len()
    }

    /// Whether a package comes from a wheel or source archive on disk.
    pub(super) fn has_local_archives(&self) -> bool {
        self.package.iter().any(|Package { source, .. }| {
            let is_directory = |index: &String| !index.contains("://");
            source.path.is_some() || source.registry.as_ref().is_some_and(is_directory)
        })
    }

    /// The name and index of each package that is downloaded and has no hash.
    pub(super) fn unverified(&self) -> Vec<(&str, &str)> {
        let lacks_hash = |package: &&Package| {
            let mut archives = package.wheels.iter().chain(&package.sdist);
            archives.any(|archive| archive.url.is_some() && archive.hash.is_none())
        };
        let packages = self.package.iter().filter(lacks_hash);
        packages
            .filter_map(|package| {
                Some((package.name.as_str(), package.source.registry.as_deref()?))
            })
            .collect()
    }

    /// Whether the package in `path` is installed as a built wheel, which may have other files than its directory.
    pub(super) fn is_built(&self, path: &str) -> bool {
        let mut sources = self.package.iter().map(|package| &package.source);
        sources.any(|source| source.directory.as_deref() == Some(path))
    }

    /// Directories of the packages of the code that the project in `path` needs with `selected`, both from where the lock is;
    /// all where no project is there, as in the root of some workspaces.
    pub(super) fn needed_by(&self, path: &str, selected: &Extras) -> Vec<String> {
        let Some(own) = self.package.iter().find(|package| package.is_at(path)) else {
            let all = self.package.iter().filter_map(Package::imported_from);
            return all.map(str::to_owned).collect();
        };
        let groups = selected
            .groups
            .iter()
            .filter_map(|name| own.groups.get(name));
        let mut waiting: Vec<_> = own
            .requires(&selected.extras)
            .chain(groups.flatten())
            .collect();
        let (mut seen, mut found) = (BTreeSet::new(), BTreeSet::new());
        while let Some(wanted) = waiting.pop() {
            if !seen.insert((&wanted.name, &wanted.extra)) {
                continue;
            }
            for package in self
                .package
                .iter()
                .filter(|package| package.name == wanted.name)
            {
                found.extend(package.imported_from().filter(|_| package.name != own.name));
                waiting.extend(package.requires(&wanted.extra));
            }
        }
        found.into_iter().map(str::to_owned).collect()
    }
}

/// The groups that uv installs unless told otherwise.
pub(super) fn default_groups(project: &str) -> Vec<String> {
    match settings(project, None).get("default-groups") {
        Some(toml::Value::Array(names)) => names
            .iter()
            .filter_map(toml::Value::as_str)
            .map(normalized)
            .collect(),
        Some(_all) => super::extras::names(project).1,
        None => vec!["dev".to_owned()],
    }
}

/// The default groups that the project declares as conflicting with something in `selected`.
pub(super) fn conflicting_defaults(project: &str, selected: &Extras) -> Vec<String> {
    let settings = settings(project, None);
    let sets = settings.get("conflicts").and_then(toml::Value::as_array);
    let sets: Vec<_> = sets
        .into_iter()
        .flatten()
        .filter_map(toml::Value::as_array)
        .collect();
    let has = |set: &[toml::Value], kind: &str, names: &[String]| {
        let mut members = set.iter().filter_map(|member| member.get(kind)?.as_str());
        members.any(|name| names.contains(&normalized(name)))
    };
    let mut defaults = default_groups(project);
    defaults.retain(|group| {
        let conflicts = |set: &&Vec<toml::Value>| {
            has(set, "group", std::slice::from_ref(group))
                && (has(set, "group", &selected.groups) || has(set, "extra", &selected.extras))
        };
        !selected.groups.contains(group) && sets.iter().any(conflicts)
    });
    defaults
}

/// A warning if `uv run` would update the lock in `directory`. Without uv, only the times of the files can tell.
pub(super) fn outdated_lock(directory: &Path) -> Option<String> {
    /// A checkout writes both files within this time.
    const SLACK: std::time::Duration = std::time::Duration::from_secs(10);
    let mut uv = Command::new("uv");
    uv.args(["lock", "--check", "--offline"])
        .current_dir(directory);
    // Other failures, such as a missing Python, have the code 2.
    let finding = match uv.stdin(Stdio::null()).output() {
        Ok(output) => (output.status.code() == Some(1)).then_some("does not match"),
        Err(_) => {
            let modified = |name| {
                directory
                    .join(name)
                    .metadata()
                    .and_then(|file| file.modified())
                    .into_iter()
                    .next()
            };
            (modified(PROJECT)? > modified(LOCK)? + SLACK).then_some("is older than")
        }
    };
    finding.map(|finding| {
        format!(
            "{LOCK} {finding} {PROJECT}: the job gets the locked packages unless you run `uv lock`"
        )
    })
}

/// uv's settings for a project: those of `uv.toml` if there is one, else `[tool.uv]`.
pub(super) fn settings(project: &str, uv_toml: Option<&str>) -> toml::Table {
    let parse = |text: &str| text.parse::<toml::Table>().unwrap_or_default(); // uv reports the error.
    uv_toml.map(parse).unwrap_or_else(|| {
        let project = parse(project);
        let table = project.get("tool").and_then(|tool| tool.get("uv"));
        table
            .and_then(toml::Value::as_table)
            .cloned()
            .unwrap_or_default()
    })
}

/// Those that change how uv builds packages.
pub(super) fn build_settings(mut settings: toml::Table) -> toml::Table {
    const PREFIXES: [&str; 5] = [
        "build-constraint-dependencies",
        "no-binary",
        "no-build-isolation",
        "config-settings",
        "extra-build-",
    ];
    settings.retain(|name, _| PREFIXES.iter().any(|prefix| name.starts_with(prefix)));
    settings
}

/// The minor version of Python in the `.venv` of `directory`, which uv keeps using.
pub(super) fn venv_python(directory: &Path) -> Option<String> {
    python_of(&directory.join(".venv"))
}

/// The minor version of Python in a virtual environment.
pub(super) fn python_of(environment: &Path) -> Option<String> {
    let config = formats::text::read(&environment.join("pyvenv.cfg")).ok()?; // Often absent.
    let version = config.lines().find_map(|line| {
        let (name, value) = line.split_once('=')?;
        ["version", "version_info"]
            .contains(&name.trim())
            .then_some(value.trim())
    })?;
    Some(version.split('.').take(2).collect::<Vec<_>>().join("."))
}

/// Where the lock is that counts for the project in `directory`: beside it, or above if the project is of that workspace.
pub(super) fn lock_of(root: &Path, directory: &str) -> Option<String> {
    let is_there = |above: &str, name| root.join(above).join(name).is_file();
    if !is_there(directory, PROJECT) {
        return None;
    }
    let mut all =
        upwards(directory).filter(|above| is_there(above, LOCK) && is_there(above, PROJECT));
    let found = all.find(|above| {
        let inside = directory.strip_prefix(above).unwrap_or_default();
        let inside = inside.trim_start_matches('/');
        let text = formats::text::read(&root.join(below(above, LOCK))).unwrap_or_default();
        if inside.is_empty() {
            // uv writes a lock without packages beside a `pyproject.toml` that only sets tools.
            return !text.starts_with("version = ") || text.contains("[[package]]");
        }
        // One that cannot be read is no reason to refuse what may not belong to it.
        UvLock::read(&text)
            .is_ok_and(|lock| lock.package.iter().any(|package| package.is_at(inside)))
    });
    found.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_needs_those_of_the_code_that_its_dependencies_name() {
        let lock = r#"
[[package]]
name = "top"
source = { virtual = "." }
dependencies = [{ name = "numpy" }]
[[package]]
name = "app"
source = { virtual = "apps/app" }
dependencies = [{ name = "lib" }, { name = "numpy" }]
[package.optional-dependencies]
all = [{ name = "lib", extra = ["fast"] }]
[[package]]
name = "lib"
source = { editable = "libs/lib" }
[package.optional-dependencies]
fast = [{ name = "core" }]
[[package]]
name = "core"
source = { directory = "libs/core" }
dependencies = [{ name = "lib" }]
[[package]]
name = "other"
source = { editable = "libs/other" }
[[package]]
name = "numpy"
source = { registry = "https://pypi.org/simple" }
"#;
        let lock = UvLock::read(lock).unwrap();
        let mut selected = Extras::default();
        assert_eq!(lock.needed_by("apps/app", &selected), ["libs/lib"]);
        assert_eq!(lock.needed_by("libs/core", &selected), ["libs/lib"]);
        assert!(lock.needed_by("", &selected).is_empty());
        let all = ["libs/lib", "libs/core", "libs/other"];
        assert_eq!(lock.needed_by("nowhere", &selected), all);
        selected.extras.push("all".to_owned());
        assert_eq!(
            lock.needed_by("apps/app", &selected),
            ["libs/core", "libs/lib"]
        );
        assert!(UvLock::read("[[package]\n").is_err());
    }
}
