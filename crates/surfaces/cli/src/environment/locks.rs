//! Locks of other tools as requirements: every package with its exact version and its hashes.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::declared::normalized;
use super::problem;
use super::requirements::without_credentials;
use crate::error::Error;

/// The list that is made of the lock of Poetry or Pipenv, in its directory.
pub(super) const LIST: &str = "locked-requirements.txt";

/// Installed versions, by normalized name.
pub(super) type Versions = BTreeMap<String, String>;

/// Requirements out of a lock.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Locked {
    pub(super) lines: Vec<String>,
    /// Which Python it is for; empty: any.
    pub(super) python: String,
    /// Every one has its hashes.
    pub(super) hashed: bool,
}

/// One package of a lock.
#[derive(Debug, Default)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) version: String,
    pub(super) markers: String,
    pub(super) hashes: Vec<String>,
    pub(super) source_type: String,
    pub(super) source_url: String,
    pub(super) source_reference: String,
}

/// What poetry calls an index that is not the main one.
const OTHER_INDEX: &str = "legacy";

impl Package {
    fn line(&self) -> Result<String, Error> {
        let Self { name, version, .. } = self;
        let marker = match self.markers.as_str() {
            "" => String::new(),
            markers => format!(" ; {markers}"),
        };
        let (url, reference) = (&self.source_url, &self.source_reference);
        Ok(match self.source_type.as_str() {
            "git" => format!("{name} @ git+{url}@{reference}{marker}"),
            "url" => format!("{name} @ {url}{marker}"),
            "directory" | "file" => {
                return Err(problem(
                    format!("{name} is a local package ({url}), which a lock does not hold"),
                    "install it here and take the active Python's packages with --env-mode live",
                ));
            }
            _ => {
                let hashes = self.hashes.iter().map(|hash| format!(" --hash={hash}"));
                format!("{name}=={version}{marker}{}", hashes.collect::<String>())
            }
        })
    }
}

/// The indexes that a project of uv names besides its main one, as lines for pip.
pub(super) fn indexes(settings: &toml::Table) -> Vec<String> {
    let setting = |name: &str| {
        let value = settings.get(name);
        value.and_then(toml::Value::as_array).into_iter().flatten()
    };
    let indexes = setting("index").filter_map(|index| {
        let option = match (index.get("format"), index.get("default")) {
            (Some(toml::Value::String(format)), _) if format == "flat" => "find-links",
            (_, Some(toml::Value::Boolean(true))) => return None,
            _ => "extra-index-url",
        };
        Some((option, index.get("url")?))
    });
    let lists = ["extra-index-url", "find-links"]
        .into_iter()
        .flat_map(|option| setting(option).map(move |url| (option, url)));
    let line = |(option, url): (&str, &toml::Value)| {
        // The node finds the files of a directory through the lock.
        let url = url.as_str().filter(|url| url.contains("://"))?;
        Some(format!("--{option} {url}\n"))
    };
    indexes.chain(lists).filter_map(line).collect()
}

/// A warning if a uv project replaces `PyPI` by an index that the node will not contact.
pub(super) fn default_index_warning(settings: &toml::Table) -> Option<String> {
    let indexes = settings.get("index").and_then(toml::Value::as_array);
    let is_default = |index: &&toml::Value| {
        index.get("default") == Some(&true.into()) && index.get("format") != Some(&"flat".into())
    };
    let default = indexes.into_iter().flatten().find(is_default);
    let url = default
        .map_or(settings.get("index-url"), |index| index.get("url"))?
        .as_str()?;
    (url.contains("://") && !url.contains("://pypi.org/")).then(|| {
        format!(
            "the node installs from its own index, not from the project's default {}: if that has other packages, declare it under [[tool.uv.index]] without `default`",
            without_credentials(url).trim_end()
        )
    })
}

pub(super) fn extra_index(url: &str) -> String {
    format!("--extra-index-url {url}\n")
}

impl Locked {
    pub(super) fn take(&mut self, package: &Package) -> Result<(), Error> {
        self.hashed &= !package.hashes.is_empty() && package.source_type != "git";
        if package.source_type == OTHER_INDEX {
            let line = extra_index(&package.source_url).trim_end().to_owned();
            if !self.lines.contains(&line) {
                self.lines.insert(0, line);
            }
        }
        self.lines.push(package.line()?);
        Ok(())
    }
}

/// The parts of a `Pipfile.lock` that count.
#[derive(Debug, Deserialize)]
struct Pipfile {
    #[serde(rename = "_meta")]
    meta: PipfileMeta,
    #[serde(default)]
    default: BTreeMap<String, PipfilePackage>,
    /// `develop` and custom categories.
    #[serde(flatten)]
    categories: BTreeMap<String, BTreeMap<String, PipfilePackage>>,
}

#[derive(Debug, Deserialize)]
struct PipfileMeta {
    #[serde(default)]
    requires: PipfileRequires,
    #[serde(default)]
    sources: Vec<PipfileSource>,
}

#[derive(Debug, Deserialize)]
struct PipfileSource {
    #[serde(default)]
    name: String,
    url: String,
}

#[derive(Debug, Default, Deserialize)]
struct PipfileRequires {
    #[serde(default)]
    python_version: String,
    #[serde(default)]
    python_full_version: String,
}

#[derive(Debug, Deserialize)]
struct PipfilePackage {
    #[serde(default)]
    version: String,
    #[serde(default)]
    hashes: Vec<String>,
    #[serde(default)]
    markers: String,
    #[serde(default)]
    git: String,
    #[serde(default, rename = "ref")]
    reference: String,
    #[serde(default)]
    path: String,
    #[serde(default)]
    index: String,
}

/// Reads a `Pipfile.lock`: its default packages, and those of other categories that are `installed`.
pub(super) fn pipfile(text: &str, installed: &Versions) -> Result<Locked, Error> {
    let pipfile: Pipfile = serde_json::from_str(text).map_err(|error| {
        problem(
            format!("Pipfile.lock cannot be read: {error}"),
            "`pipenv lock` writes it again",
        )
    })?;
    let requires = &pipfile.meta.requires;
    let mut locked = Locked {
        python: match requires.python_full_version.is_empty() {
            true => requires.python_version.clone(),
            false => requires.python_full_version.clone(),
        },
        hashed: true,
        lines: Vec::new(),
    };
    // The first is the main one, for which a machine has its own.
    let others = pipfile.meta.sources.iter().skip(1);
    let others: Vec<_> = others
        .map(|one| (one.name.as_str(), one.url.as_str()))
        .collect();
    let mut packages = pipfile.default;
    for mut category in pipfile.categories.into_values() {
        category.retain(|name, found| !found.version.is_empty() && !packages.contains_key(name));
        // The lock does not say what a package requires, and another version may require more than is installed.
        let has_other_version = category.iter().any(|(name, found)| {
            let version = installed.get(&normalized(name));
            version.is_some_and(|version| version != found.version.trim_start_matches("=="))
        });
        category.retain(|name, _| has_other_version || installed.contains_key(&normalized(name)));
        packages.extend(category);
    }
    for (name, found) in packages {
        let other = others.iter().find(|(name, _)| *name == found.index);
        let source_type = match (found.git.is_empty(), found.path.is_empty()) {
            (false, _) => "git",
            (true, false) => "directory",
            (true, true) if other.is_some() => OTHER_INDEX,
            (true, true) => "",
        };
        let package = Package {
            name,
            version: found.version.trim_start_matches("==").to_owned(),
            markers: found.markers,
            hashes: found.hashes,
            source_type: source_type.to_owned(),
            source_url: match other {
                Some((_, url)) => (*url).to_owned(),
                None => format!("{}{}", found.git, found.path),
            },
            source_reference: found.reference,
        };
        locked.take(&package)?;
    }
    Ok(locked)
}

#[cfg(test)]
mod tests {
    use super::super::workspace::settings;
    use super::*;

    #[test]
    fn every_further_server_of_a_uv_project_is_named() {
        let project = "[tool.uv]
find-links = ['https://a/links.html', 'vendor']
extra-index-url = ['https://b/simple']
index = [{ url = 'https://c/flat', format = 'flat' }, { url = 'https://d', default = true }, { url = './own' }]";
        assert_eq!(
            indexes(&settings(project, None)).concat(),
            "--find-links https://c/flat\n--extra-index-url https://b/simple\n--find-links https://a/links.html\n"
        );
    }

    #[test]
    fn a_default_index_other_than_pypi_is_warned_about() {
        let warning = |setting: &str| default_index_warning(&settings("", Some(setting)));
        for setting in [
            "index = [{ url = 'https://me:secret@own/simple', default = true }]",
            "index-url = 'https://own/simple'",
        ] {
            let warning = warning(setting).unwrap();
            assert!(
                warning.contains("own/simple: ") && !warning.contains("secret"),
                "{warning}"
            );
        }
        assert_eq!(warning("index = [{ url = 'https://own/simple' }]"), None);
        assert_eq!(warning("index-url = 'https://pypi.org/simple'"), None);
    }

    #[test]
    fn a_pipfile_lock_gives_its_default_packages_with_hashes() {
        let text = r#"{"_meta": {"hash": {"sha256": "x"}, "requires": {"python_version": "3.11"}, "sources": []},
            "default": {"idna": {"hashes": ["sha256:11", "sha256:22"], "index": "pypi", "markers": "python_version >= '3.6'", "version": "==3.7"}},
            "develop": {"pytest": {"version": "==8.0.0"}}}"#;
        let locked = pipfile(text, &Versions::new()).unwrap();
        assert_eq!(
            locked.lines,
            ["idna==3.7 ; python_version >= '3.6' --hash=sha256:11 --hash=sha256:22"]
        );
        assert_eq!((locked.python.as_str(), locked.hashed), ("3.11", true));
        assert!(pipfile("{", &Versions::new()).is_err());
    }

    #[test]
    fn a_category_is_taken_whole_if_its_installed_package_has_another_version() {
        let text = r#"{"_meta": {}, "develop": {"anyio": {"version": "==3"}, "sniffio": {"version": "==1"}}}"#;
        for (version, expected) in [("3", "anyio==3"), ("4", "anyio==3 sniffio==1")] {
            let installed = Versions::from([("anyio".to_owned(), version.to_owned())]);
            assert_eq!(pipfile(text, &installed).unwrap().lines.join(" "), expected);
        }
    }

    #[test]
    fn other_indexes_of_a_project_are_found() {
        let project = r#"
            [[tool.uv.index]]
            name = "pytorch-cu121"
            url = "https://download.pytorch.org/whl/cu121"
            explicit = true
            [[tool.uv.index]]
            url = "https://mirror/simple"
            default = true"#;
        let line = "--extra-index-url https://download.pytorch.org/whl/cu121";
        assert_eq!(indexes(&settings(project, None)), [format!("{line}\n")]);
        let pipfile_lock = r#"{"_meta": {"sources": [{"name": "pypi", "url": "https://pypi.org/simple"},
            {"name": "torch", "url": "https://download.pytorch.org/whl/cu121"}]},
            "default": {"torch": {"index": "torch", "version": "==2.4.0"}, "idna": {"index": "pypi", "version": "==3.7"}}}"#;
        assert_eq!(
            pipfile(pipfile_lock, &Versions::new()).unwrap().lines,
            [line, "idna==3.7", "torch==2.4.0"]
        );
    }
}
