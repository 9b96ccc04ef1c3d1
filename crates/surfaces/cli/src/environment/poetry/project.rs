//! A project of poetry without a lock: what its `pyproject.toml` asks for, as requirements.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::MAIN;
use crate::environment::locks::Locked;
use crate::environment::problem;
use crate::error::Error;

#[derive(Debug, Default, Deserialize)]
struct Project {
    #[serde(default)]
    tool: Tool,
}

#[derive(Debug, Default, Deserialize)]
struct Tool {
    poetry: Option<Poetry>,
}

#[derive(Debug, Deserialize)]
struct Poetry {
    dependencies: Option<BTreeMap<String, Wanted>>,
    #[serde(default)]
    group: BTreeMap<String, Group>,
}

#[derive(Debug, Deserialize)]
struct Group {
    #[serde(default)]
    dependencies: BTreeMap<String, Wanted>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Wanted {
    Version(String),
    Table(Box<Table>),
    /// One for each platform or Python.
    Several(Vec<Table>),
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Table {
    version: Option<String>,
    extras: Vec<String>,
    markers: Option<String>,
    python: Option<String>,
    platform: Option<String>,
    optional: bool,
    /// The index that it comes from.
    source: Option<String>,
    git: Option<String>,
    rev: Option<String>,
    tag: Option<String>,
    branch: Option<String>,
    url: Option<String>,
    path: Option<String>,
}

fn read(text: &str) -> Option<Poetry> {
    let project: Project = toml::from_str(text).ok()?; // not readable: it asks for nothing that can be had
    project
        .tool
        .poetry
        .filter(|poetry| poetry.dependencies.is_some())
}

/// Whether poetry's own part says what it needs.
pub(in crate::environment) fn is_project(text: &str) -> bool {
    read(text).is_some()
}

/// What it asks for, with these groups.
pub(in crate::environment) fn unlocked(text: &str, wanted: &[String]) -> Result<Locked, Error> {
    let mut poetry = read(text).ok_or_else(|| {
        problem(
            "pyproject.toml has no dependencies of poetry",
            "`poetry lock` creates a lock file, which muster also reads",
        )
    })?;
    let mut all = poetry.dependencies.take().unwrap_or_default();
    let python = match all.remove("python") {
        Some(Wanted::Version(version)) => range(&version),
        _ => String::new(),
    };
    for name in wanted.iter().filter(|name| *name != MAIN) {
        let group = poetry.group.remove(name).ok_or_else(|| {
            problem(
                format!("pyproject.toml has no group {name:?} of poetry"),
                "leave out --env-extra, or lock the extras by `poetry lock`",
            )
        })?;
        all.extend(group.dependencies);
    }
    let mut lines = Vec::new();
    for (name, wanted) in all {
        let tables = match wanted {
            Wanted::Version(version) => vec![Table {
                version: Some(version),
                ..Table::default()
            }],
            Wanted::Table(table) => vec![*table],
            Wanted::Several(tables) => tables,
        };
        for table in tables.iter().filter(|table| !table.optional) {
            lines.push(table.line(&name)?);
        }
    }
    Ok(Locked {
        python,
        hashed: false,
        lines,
    })
}

impl Table {
    /// As a line of requirements.
    fn line(&self, name: &str) -> Result<String, Error> {
        let source = self.source.as_ref();
        if let Some(source) = source.filter(|name| !name.eq_ignore_ascii_case("pypi")) {
            return Err(problem(
                format!("{name} comes from {source}, an index that only poetry knows"),
                "`poetry lock` records its location, which muster then uses",
            ));
        }
        if let Some(path) = &self.path {
            return Err(problem(
                format!("{name} is a local package ({path}), which no index has"),
                "install it here and take the active Python's packages with --env-mode live",
            ));
        }
        let extras = match self.extras.is_empty() {
            true => String::new(),
            false => format!("[{}]", self.extras.join(",")),
        };
        let from = match (&self.git, &self.url) {
            (Some(git), _) => {
                let at = self
                    .rev
                    .as_ref()
                    .or(self.tag.as_ref())
                    .or(self.branch.as_ref());
                let at = at.map_or(String::new(), |at| format!("@{at}"));
                // `git@host:ours.git` is the short form of ssh alone.
                let url = match git.split_once("://") {
                    Some(_) => git.clone(),
                    None => format!("ssh://{}", git.replacen(':', "/", 1)),
                };
                format!(" @ git+{url}{at}")
            }
            (None, Some(url)) => format!(" @ {url}"),
            (None, None) => range(self.version.as_deref().unwrap_or("*")),
        };
        let python = self.python.as_deref().map(range);
        let python = python.filter(|range| !range.is_empty()).map(|range| {
            let parts = range.split(',').map(|part| {
                let version = part.trim_start_matches(['<', '>', '=', '!', '~']);
                let how = &part[..part.len() - version.len()];
                format!("python_version {how} \"{version}\"")
            });
            parts.collect::<Vec<_>>().join(" and ")
        });
        let platform = self.platform.as_ref();
        let platform = platform.map(|platform| format!("sys_platform == \"{platform}\""));
        let own = self
            .markers
            .as_ref()
            .map(|markers| match markers.contains(" or ") {
                true => format!("({markers})"),
                false => markers.clone(),
            });
        let markers: Vec<String> = python.into_iter().chain(platform).chain(own).collect();
        Ok(match markers.is_empty() {
            true => format!("{name}{extras}{from}"),
            false => format!("{name}{extras}{from} ; {}", markers.join(" and ")),
        })
    }
}

/// A constraint of poetry in the words of pip (<https://python-poetry.org/docs/dependency-specification/>); of alternatives the
/// last, which is the newest.
fn range(constraint: &str) -> String {
    let last = constraint.split("||").last().unwrap_or_default();
    let mut parts: Vec<String> = Vec::new();
    let mut operator = String::new();
    for part in last.split([',', ' ']).filter(|part| !part.is_empty()) {
        let version = part.trim_start_matches(['<', '>', '=', '!', '~', '^']);
        operator.push_str(&part[..part.len() - version.len()]);
        if version.is_empty() {
            continue; // A space follows it.
        }
        parts.extend(match operator.as_str() {
            "" if version == "*" => None,
            "" | "=" => Some(format!("=={version}")),
            "^" => Some(format!(
                ">={version},<{}",
                after(version, Keeps::LeftmostNumber)
            )),
            "~" => Some(format!(">={version},<{}", after(version, Keeps::Minor))),
            operator => Some(format!("{operator}{version}")),
        });
        operator.clear();
    }
    parts.join(",")
}

/// What an upper bound leaves as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keeps {
    /// Up to the leftmost number that is not 0.
    LeftmostNumber,
    /// Major and minor.
    Minor,
}

/// The first version that is not meant any more.
fn after(version: &str, keeps: Keeps) -> String {
    let numbers = version.split('.').map(|part| part.parse().unwrap_or(0)); // `1.2rc1` counts as `1.0`
    let mut numbers: Vec<u64> = numbers.collect();
    let last = numbers.len() - 1;
    let at = match keeps {
        Keeps::LeftmostNumber => numbers
            .iter()
            .position(|number| *number > 0)
            .unwrap_or(last),
        Keeps::Minor => last.min(1),
    };
    numbers.truncate(at + 1);
    numbers[at] += 1;
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    numbers.join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_are_said_in_pips_words() {
        for (poetry, pip) in [
            ("^1.2.3", ">=1.2.3,<2"),
            ("^0.2.3", ">=0.2.3,<0.3"),
            ("^0.0.3", ">=0.0.3,<0.0.4"),
            ("^0", ">=0,<1"),
            ("~1.2.3", ">=1.2.3,<1.3"),
            ("~1", ">=1,<2"),
            ("~=1.4", "~=1.4"),
            ("*", ""),
            ("1.2.*", "==1.2.*"),
            (">= 1.2, < 3", ">=1.2,<3"),
            ("=1.2", "==1.2"),
            ("≥1", "==≥1"),
            ("^2.7 || ^3.9", ">=3.9,<4"),
        ] {
            assert_eq!(range(poetry), pip, "{poetry}");
        }
    }

    #[test]
    fn a_project_asks_for_its_dependencies_and_those_of_wanted_groups() {
        let text = r#"
[tool.poetry]
name = "x"
[tool.poetry.dependencies]
python = "^3.9"
torch = {version = "^2.1", extras = ["opt"], markers = "sys_platform == 'linux'"}
ours = {git = "https://host/ours.git", tag = "v1"}
near = {git = "git@host:near.git"}
numpy = [{version = "1.26.*", python = "<3.12"}, {version = "^2.0", python = ">=3.12"}]
later = {version = "*", optional = true}
[tool.poetry.group.dev.dependencies]
pytest = "*"
"#;
        assert!(is_project(text) && !is_project("[project]\nname = \"x\"\n"));
        let own = [
            "near @ git+ssh://git@host/near.git",
            "numpy==1.26.* ; python_version < \"3.12\"",
            "numpy>=2.0,<3 ; python_version >= \"3.12\"",
            "ours @ git+https://host/ours.git@v1",
            "torch[opt]>=2.1,<3 ; sys_platform == 'linux'",
        ];
        let found = unlocked(text, &[]).unwrap();
        assert_eq!(
            (found.python.as_str(), &found.lines[..]),
            (">=3.9,<4", &own.map(str::to_owned)[..])
        );
        let with = unlocked(text, &["dev".to_owned()]).unwrap();
        assert!(with.lines.contains(&"pytest".to_owned()), "{with:?}");
        assert!(unlocked(text, &["gpu".to_owned()]).is_err());
        let elsewhere = text.replace("optional = true", "source = \"ours\"");
        let error = unlocked(&elsewhere, &[]).unwrap_err();
        assert!(
            error.to_string().contains("index that only poetry knows"),
            "{error}"
        );
    }
}
