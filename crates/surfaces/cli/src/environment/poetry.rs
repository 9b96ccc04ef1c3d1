//! `poetry.lock`: its packages of the groups that are wanted, as requirements.

mod project;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::declared::normalized;
use super::locks::{Locked, Package, Versions};
use super::{markers, problem};
use crate::error::Error;

pub(super) use project::{is_project, unlocked};

/// The group of what the project itself needs.
const MAIN: &str = "main";
/// A marker that holds everywhere.
const ALWAYS: &str = "python_version >= \"3\"";

#[derive(Debug, Deserialize)]
struct Lock {
    #[serde(default)]
    package: Vec<Entry>,
    #[serde(default)]
    metadata: Metadata,
}

#[derive(Debug, Default, Deserialize)]
struct Metadata {
    #[serde(default, rename = "python-versions")]
    python: String,
    /// Those of each package, as poetry 1.1 writes them.
    #[serde(default)]
    files: BTreeMap<String, Vec<File>>,
}

#[derive(Debug, Deserialize)]
struct Entry {
    name: String,
    version: String,
    /// For an extra only.
    #[serde(default)]
    optional: bool,
    /// Its group, as written before there were several.
    category: Option<String>,
    groups: Option<Vec<String>>,
    #[serde(default)]
    markers: Markers,
    #[serde(default)]
    files: Vec<File>,
    #[serde(default)]
    source: Source,
    #[serde(default)]
    dependencies: toml::Table,
}

/// Where a package is wanted.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Markers {
    Same(String),
    /// One for each group; a group that is not there wants it everywhere.
    OfGroups(BTreeMap<String, String>),
}

impl Default for Markers {
    fn default() -> Self {
        Self::Same(String::new())
    }
}

#[derive(Debug, Deserialize)]
struct File {
    hash: String,
}

#[derive(Debug, Default, Deserialize)]
struct Source {
    #[serde(default, rename = "type")]
    kind: String,
    #[serde(default)]
    url: String,
    #[serde(default)]
    resolved_reference: String,
}

/// Reads the packages of the main group, of the wanted groups and extras, and those of any other that are `installed`.
pub(super) fn read(text: &str, wanted: &[String], installed: &Versions) -> Result<Locked, Error> {
    let lock: Lock = toml::from_str(text).map_err(|error| {
        problem(
            format!("poetry.lock cannot be read: {}", error.message()),
            "`poetry lock` writes it again",
        )
    })?;
    let is_known = |group: &String| {
        lock.package
            .iter()
            .any(|entry| entry.is_in(group) == Some(true) || entry.is_of_extra(group))
    };
    if let Some(missing) = wanted.iter().find(|group| !is_known(group)) {
        return Err(problem(
            format!("poetry.lock has no group {missing:?}, nor such an extra"),
            "a lock from before Poetry 2 does not say what an extra needs: install it, activate that environment, and leave out --env-extra",
        ));
    }
    let groups: Vec<&str> = wanted.iter().map(String::as_str).chain([MAIN]).collect();
    let mut locked = Locked {
        python: lock.metadata.python,
        hashed: true,
        lines: Vec::new(),
    };
    let mut hashes = lock.metadata.files;
    let is_exact = |entry: &Entry| installed.get(&normalized(&entry.name)) == Some(&entry.version);
    let exact = BTreeSet::from_iter(
        lock.package
            .iter()
            .filter(|entry| is_exact(entry))
            .map(|entry| entry.name.clone()),
    );
    // A lock may have several versions of a package.
    let is_installed = |entry: &Entry| {
        installed.contains_key(&normalized(&entry.name))
            && (is_exact(entry) || !exact.contains(&entry.name))
            && !["directory", "file"].contains(&entry.source.kind.as_str())
    };
    let needed = needed_by(&lock.package, is_installed);
    for mut entry in lock.package {
        if entry.files.is_empty() {
            entry.files = hashes.remove(&entry.name).unwrap_or_default();
        }
        let is_needed = needed.contains(&(entry.name.clone(), entry.version.clone()));
        if let Some(package) = entry.package(&groups, is_needed) {
            locked.take(&package)?;
        }
    }
    if locked.lines.is_empty() {
        return Err(problem(
            "poetry.lock names no packages",
            "is it a lock of poetry 1.1 or later? `poetry lock` writes it again",
        ));
    }
    Ok(locked)
}

/// The names and versions of the installed packages, and of all that their locked versions require, which may be more than is installed.
fn needed_by(
    entries: &[Entry],
    is_installed: impl Fn(&Entry) -> bool,
) -> BTreeSet<(String, String)> {
    let mut waiting = Vec::from_iter(entries.iter().filter(|entry| is_installed(entry)));
    let mut names = BTreeSet::from_iter(waiting.iter().map(|entry| normalized(&entry.name)));
    let mut needed = BTreeSet::new();
    while let Some(entry) = waiting.pop() {
        needed.insert((entry.name.clone(), entry.version.clone()));
        for name in entry.required().map(normalized) {
            if names.insert(name.clone()) {
                waiting.extend(entries.iter().filter(|one| normalized(&one.name) == name));
            }
        }
    }
    needed
}

impl Entry {
    /// The dependencies that are neither for an extra nor only for other systems.
    fn required(&self) -> impl Iterator<Item = &str> {
        let applies = |constraint: &toml::Value| {
            let marker = constraint.get("markers").and_then(toml::Value::as_str);
            let may_hold = |marker| {
                (8..20).any(|minor| markers::holds(marker, &format!("3.{minor}")) != Some(false))
            };
            constraint.get("optional") != Some(&true.into()) && marker.is_none_or(may_hold)
        };
        let required = self.dependencies.iter().filter(move |(_, constraint)| {
            let several = constraint.as_array();
            several.map_or_else(|| applies(constraint), |all| all.iter().any(applies))
        });
        required.map(|(name, _)| name.as_str())
    }

    /// None: it does not say for which groups it is.
    fn is_in(&self, group: &str) -> Option<bool> {
        match (&self.groups, &self.category) {
            (Some(groups), _) => Some(groups.iter().any(|one| one == group)),
            (None, Some(category)) => Some(category == group),
            (None, None) => None,
        }
    }

    fn is_of_extra(&self, name: &str) -> bool {
        self.markers(&[MAIN]).contains(&extra_marker(name))
    }

    /// Where any of these groups wants it.
    fn markers(&self, groups: &[&str]) -> String {
        match &self.markers {
            Markers::Same(marker) => marker.clone(),
            Markers::OfGroups(markers) => {
                // One group that wants it everywhere is enough.
                let all: Option<Vec<&String>> =
                    groups.iter().map(|group| markers.get(*group)).collect();
                either(all.unwrap_or_default())
            }
        }
    }

    /// None: these groups and extras do not want it, and it is not installed.
    fn package(self, selected: &[&str], is_installed: bool) -> Option<Package> {
        let mut groups = selected.to_vec();
        groups.retain(|group| self.is_in(group) != Some(false));
        let has_extra = selected.iter().any(|name| self.is_of_extra(name));
        let is_wanted = !groups.is_empty() && (!self.optional || has_extra);
        if !is_wanted && !is_installed {
            return None;
        }

        // An installer knows of no extras in a plain list.
        let mut markers = self.markers(&groups);
        for name in selected {
            markers = markers.replace(&extra_marker(name), ALWAYS);
        }
        if is_installed && markers.contains("extra ") {
            markers.clear();
        }
        Some(Package {
            name: self.name,
            version: self.version,
            markers,
            hashes: self.files.into_iter().map(|file| file.hash).collect(),
            source_type: self.source.kind,
            source_url: self.source.url,
            source_reference: self.source.resolved_reference,
        })
    }
}

fn extra_marker(name: &str) -> String {
    format!("extra == \"{}\"", normalized(name))
}

/// One marker for any of them.
fn either(mut markers: Vec<&String>) -> String {
    markers.sort();
    markers.dedup();
    match &markers[..] {
        [] => String::new(),
        [only] => (*only).clone(),
        several => {
            let parts: Vec<_> = several.iter().map(|marker| format!("({marker})")).collect();
            parts.join(" or ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POETRY: &str = r#"# This file is automatically @generated by Poetry 2.1.1
[[package]]
name = "colorama"
version = "0.4.6"
optional = false
python-versions = "!=3.0.*,>=2.7"
groups = ["main", "dev", "docs"]
markers = {main = "platform_system == \"Windows\"", dev = "sys_platform == \"win32\""}
files = [
    {file = "colorama-0.4.6-py2.py3-none-any.whl", hash = "sha256:4f1d"},
    {file = "colorama-0.4.6.tar.gz", hash = "sha256:0869"},
]

[[package]]
name = "pytest"
version = "8.0.0"
optional = false
groups = ["dev"]
markers = "python_version >= \"3.9\""
files = [{file = "pytest-8.0.0.tar.gz", hash = "sha256:249b"}]

[package.dependencies]
colorama = {version = "*", markers = "sys_platform == \"win32\""}

[[package]]
name = "own"
version = "1.0"
optional = false
groups = ["main", "docs"]
files = []

[package.source]
type = "git"
url = "https://host/own.git"
reference = "main"
resolved_reference = "0123abcd"

[metadata]
lock-version = "2.1"
python-versions = ">=3.9"
"#;

    fn lines(wanted: &[&str]) -> Vec<String> {
        let wanted: Vec<_> = wanted.iter().map(|group| (*group).to_owned()).collect();
        read(POETRY, &wanted, &Versions::new()).unwrap().lines
    }

    #[test]
    fn the_wanted_groups_give_their_packages_with_their_markers_and_hashes() {
        let own = "own @ git+https://host/own.git@0123abcd";
        let hashes = "--hash=sha256:4f1d --hash=sha256:0869";
        let windows = "platform_system == \"Windows\"";
        assert_eq!(
            lines(&[]),
            [
                format!("colorama==0.4.6 ; {windows} {hashes}"),
                own.to_owned()
            ]
        );
        assert_eq!(
            lines(&["dev"]),
            [
                format!("colorama==0.4.6 ; ({windows}) or (sys_platform == \"win32\") {hashes}"),
                "pytest==8.0.0 ; python_version >= \"3.9\" --hash=sha256:249b".to_owned(),
                own.to_owned(),
            ]
        );
        assert_eq!(lines(&["docs"])[0], format!("colorama==0.4.6 {hashes}"));
        let locked = read(POETRY, &[], &Versions::new()).unwrap();
        assert_eq!((locked.python.as_str(), locked.hashed), (">=3.9", false));
    }

    #[test]
    fn an_extra_or_another_group_counts_if_it_is_chosen_or_installed() {
        let optional = |version: &str, extra: &str| {
            format!(
                "[[package]]\nname = 'Fast_JSON'\nversion = '{version}'\noptional = true\ngroups = ['main']\nmarkers = 'extra == \"{extra}\"'\n"
            )
        };
        let text = optional("1.0", "cpu") + &optional("2.0", "gpu") + POETRY;
        let has = |wanted: &[String], installed: &[(&str, &str)], name: &str| {
            let installed = installed
                .iter()
                .map(|(name, version)| ((*name).to_owned(), (*version).to_owned()));
            let mut lines = read(&text, wanted, &installed.collect()).unwrap().lines;
            lines.retain(|line| line.starts_with(name));
            lines.join("\n")
        };
        assert_eq!(has(&[], &[], "Fast"), "");
        assert_eq!(
            has(&["gpu".to_owned()], &[], "Fast"),
            format!("Fast_JSON==2.0 ; {ALWAYS}")
        );
        assert_eq!(has(&[], &[("fast-json", "1.0")], "Fast"), "Fast_JSON==1.0");
        assert!(
            has(&[], &[("pytest", "7.0")], "pytest").starts_with("pytest==8.0.0 ; python_version")
        );
    }

    #[test]
    fn an_installed_package_brings_what_its_locked_version_requires() {
        let entry = |name: &str, rest: &str| {
            format!("[[package]]\nname = '{name}'\nversion = '1'\ncategory = 'dev'\n{rest}\n")
        };
        let requires = "[package.dependencies]\nSniff_IO = '>=1'\ntrio = {version = '*', optional = true}\n\
            pywin = [{version = '*', markers = 'sys_platform == \"win32\"'}]";
        let text = [
            ("anyio", requires),
            ("sniff-io", "dependencies = {deep = '*'}"),
            ("deep", ""),
            ("trio", ""),
            ("pywin", ""),
        ]
        .map(|(name, rest)| entry(name, rest));
        let installed = Versions::from([("anyio".to_owned(), "4".to_owned())]);
        let locked = read(&text.concat(), &[], &installed).unwrap();
        assert_eq!(locked.lines, ["anyio==1", "sniff-io==1", "deep==1"]);
    }

    #[test]
    fn what_cannot_be_taken_is_said() {
        for text in ["", "[[package]\n"] {
            assert!(read(text, &[], &Versions::new()).is_err(), "{text:?}");
        }
        let error = read(POETRY, &["gpu".to_owned()], &Versions::new()).unwrap_err();
        assert!(error.to_string().contains("no group \"gpu\""), "{error}");
        let local = POETRY.replace("type = \"git\"", "type = \"directory\"");
        let error = read(&local, &[], &Versions::new()).unwrap_err();
        assert!(error.to_string().contains("local package"), "{error}");
    }

    #[test]
    fn an_old_lock_has_its_hashes_at_the_end_and_other_indexes_are_named() {
        let text = r#"
[[package]]
name = "torch"
version = "1.13"
category = "main"
optional = false
[package.source]
type = "legacy"
url = "https://download.pytorch.org/whl/cu117"
reference = "torch"
[[package]]
name = "black"
version = "22.1"
category = "dev"
optional = false
[metadata]
python-versions = "^3.9"
[metadata.files]
torch = [{file = "torch-1.13.whl", hash = "sha256:11"}]
"#;
        assert_eq!(
            read(text, &[], &Versions::new()).unwrap().lines,
            [
                "--extra-index-url https://download.pytorch.org/whl/cu117",
                "torch==1.13 --hash=sha256:11"
            ]
        );
    }
}
