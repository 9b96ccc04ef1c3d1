//! What a project needs only for some purposes: its extras (`[project.optional-dependencies]`) and its groups
//! (`[dependency-groups]`, PEP 735).

use toml::{Table, Value};

use super::problem;
use crate::error::Error;

/// Marks a group that has the name of an extra.
pub(super) const GROUP_PREFIX: &str = "group:";
/// Marks a default group of uv that is left out.
pub(super) const NO_GROUP_PREFIX: &str = "no-group:";

/// The form in which the names of projects, extras and groups are compared (PEP 503, 685 and 735).
pub(super) fn normalized(name: &str) -> String {
    let parts = name.trim().split(['-', '_', '.']);
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    parts.join("-").to_lowercase()
}

/// The normalized names of a project's extras, and of its groups.
pub(super) fn names(project: &str) -> (Vec<String>, Vec<String>) {
    let tables = Tables::read(project);
    let keys = |table: &Table| table.keys().cloned().collect();
    (keys(&tables.extras), keys(&tables.groups))
}

/// Those that somebody wants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Extras {
    pub(super) extras: Vec<String>,
    pub(super) groups: Vec<String>,
    pub(super) excluded_groups: Vec<String>,
}

impl Extras {
    /// Finds each name in a `pyproject.toml`.
    ///
    /// # Errors
    /// There is none with that name: which there are.
    pub(super) fn of(project: &str, names: &[String]) -> Result<Self, Error> {
        let tables = Tables::read(project);
        let mut found = Self::default();
        for name in names {
            let extra = normalized(name);
            let group = extra.trim_prefix(GROUP_PREFIX);
            let excluded = extra
                .strip_prefix(NO_GROUP_PREFIX)
                .filter(|name| tables.groups.contains_key(*name));
            if let Some(excluded) = excluded {
                found.excluded_groups.push(excluded.to_owned());
            } else if tables.extras.contains_key(&extra) {
                found.extras.push(extra);
            } else if tables.groups.contains_key(group) {
                found.groups.push(group.to_owned());
            } else {
                let known = tables.extras.keys().chain(tables.groups.keys());
                let known: Vec<_> = known.map(String::as_str).collect();
                return Err(problem(
                    format!("the project has no extra or group {name:?}"),
                    match known.is_empty() {
                        true => "its pyproject.toml names none".to_owned(),
                        false => format!("it has {}", known.join(", ")),
                    },
                ));
            }
        }
        Ok(found)
    }

    /// What they list, as requirements. One that names the project itself, as in `all = ["own[gpu,dev]"]`, stands for its extras: an
    /// index would give whatever has that name there.
    pub(super) fn requirements(&self, project: &str) -> Vec<String> {
        let tables = Tables::read(project);
        let mut lines = Vec::new();
        let (mut extras, mut groups) = (self.extras.clone(), self.groups.clone());
        let mut seen = Vec::new();
        loop {
            let (table, name, is_extra) = if let Some(name) = extras.pop() {
                (&tables.extras, name, true)
            } else if let Some(name) = groups.pop() {
                (&tables.groups, name, false)
            } else {
                return lines;
            };
            if seen.contains(&(is_extra, name.clone())) {
                continue;
            }
            for line in strings(table, &name) {
                match extras_of(&tables.name, &line) {
                    Some(own) => extras.extend(own),
                    None => lines.push(line),
                }
            }
            let parts = table.get(&name).and_then(Value::as_array);
            let included = parts.into_iter().flatten();
            let included = included.filter_map(|part| part.get("include-group")?.as_str());
            groups.extend(included.map(normalized));
            seen.push((is_extra, name));
        }
    }
}

/// Whether `[tool.uv.sources]` names the package of one of the requirements.
pub(super) fn has_source(project: &str, requirements: &[String]) -> bool {
    let settings = super::workspace::settings(project, None);
    let sources = settings.get("sources").and_then(Value::as_table);
    let mut names = sources.into_iter().flat_map(Table::keys);
    names.any(|name| {
        requirements
            .iter()
            .any(|line| extras_of(name, line).is_some())
    })
}

/// The extras that a requirement wants of the project itself; none: it is another package.
fn extras_of(project: &str, line: &str) -> Option<Vec<String>> {
    let end = line.find(|c: char| !c.is_alphanumeric() && !"-_.".contains(c));
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    if project.is_empty() || normalized(name) != normalized(project) {
        return None;
    }
    let inside = rest
        .trim_start()
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    let extras = inside.map_or("", |(extras, _)| extras).split(',');
    let extras = extras.map(normalized);
    Some(extras.filter(|extra| !extra.is_empty()).collect())
}

#[derive(Default)]
struct Tables {
    /// Name of the project.
    name: String,
    extras: Table,
    groups: Table,
}

impl Tables {
    /// Nothing of a file that cannot be read: whoever builds with it says why.
    fn read(project: &str) -> Self {
        let project = project.parse::<Table>().unwrap_or_default();
        let table = |value: Option<&Value>| {
            let entries = value.and_then(Value::as_table).into_iter().flatten();
            entries
                .map(|(name, list)| (normalized(name), list.clone()))
                .collect()
        };
        let own = project.get("project");
        let extras = own.and_then(|own| own.get("optional-dependencies"));
        let name = own.and_then(|own| own.get("name")?.as_str());
        Self {
            name: name.unwrap_or_default().to_owned(),
            extras: table(extras),
            groups: table(project.get("dependency-groups")),
        }
    }
}

fn strings(table: &Table, name: &str) -> Vec<String> {
    let entries = table
        .get(name)
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let texts = entries.filter_map(Value::as_str);
    texts.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROJECT: &str = r#"
[project]
name = "own_one"
[project.optional-dependencies]
gpu = ["torch==2.4", "triton"]
all = ["Own-One[gpu, all]", "own-one-tools"]
[dependency-groups]
base = ["pytest"]
dev = ["ruff", { include-group = "base" }, { include-group = "dev" }]
"#;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn extras_and_groups_are_told_apart_and_list_their_requirements() {
        let chosen = Extras::of(PROJECT, &names(&["gpu", "dev"])).unwrap();
        assert_eq!(chosen.extras, ["gpu"]);
        assert_eq!(chosen.groups, ["dev"]);
        let lines = chosen.requirements(PROJECT);
        assert_eq!(lines, ["torch==2.4", "triton", "ruff", "pytest"]);
        let all = Extras::of(PROJECT, &names(&["all"])).unwrap();
        assert_eq!(
            all.requirements(PROJECT),
            ["own-one-tools", "torch==2.4", "triton"]
        );
    }

    #[test]
    fn a_name_that_is_none_is_refused_with_those_that_are() {
        let error = Extras::of(PROJECT, &names(&["cuda"])).unwrap_err();
        assert_eq!(error.hint(), "it has all, gpu, base, dev");
        assert!(error.to_string().contains("\"cuda\""), "{error}");
        assert!(Extras::of("", &names(&["cuda"])).is_err());
    }
}
