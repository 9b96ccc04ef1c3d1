//! The names and versions of packages that a project's files ask for.

use std::collections::BTreeMap;

use types::{EnvironmentSpecV1, python_fits};

use super::requirements::{constraints, joined, parent};

pub(super) fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.'], "-")
}

/// The name of a requirement, and what follows it and its extras.
pub(super) fn split_requirement(line: &str) -> Option<(String, &str)> {
    let line = line.split(" #").next()?.split(" --").next()?.trim();
    let end = line
        .find(|letter: char| !letter.is_ascii_alphanumeric() && !"-_.".contains(letter))
        .unwrap_or(line.len());
    let rest = line[end..].trim_start();
    let rest = rest
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
        .map_or(rest, |(_, rest)| rest);
    let is_name = line.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !rest.starts_with(['+', ':', '/']);
    is_name.then(|| (normalized(&line[..end]), rest.trim()))
}

/// The declared packages, with the versions that they ask for on this minor version of Python.
pub(super) fn requirements_of(spec: &EnvironmentSpecV1, python: &str) -> BTreeMap<String, String> {
    let mut lines = Vec::new();
    for file in spec
        .files
        .iter()
        .filter(|file| !file.path.starts_with("muster-"))
    {
        let text = String::from_utf8_lossy(&file.content);
        if !file.path.ends_with(".toml") && !file.path.ends_with(".lock") {
            lines.extend(text.lines().map(str::to_owned));
            continue;
        }
        let table = text.parse::<toml::Table>().unwrap_or_default(); // The installer reports the error.
        let listed = table
            .get("project")
            .and_then(|project| project.get("dependencies")?.as_array());
        lines.extend(
            listed
                .into_iter()
                .flatten()
                .filter_map(toml::Value::as_str)
                .map(str::to_owned),
        );
        let locked = table
            .get("package")
            .and_then(toml::Value::as_array)
            .into_iter()
            .flatten();
        lines.extend(locked.filter_map(|one| {
            Some(format!(
                "{}=={}",
                one.get("name")?.as_str()?,
                one.get("version")?.as_str()?
            ))
        }));
    }
    let (mut requirements, mut first_pins) = (BTreeMap::new(), BTreeMap::new());
    for (name, wanted) in lines.iter().filter_map(|line| split_requirement(line)) {
        let (version, marker) = wanted.split_once(';').unwrap_or_default();
        let wanted = match super::markers::holds(marker, python) {
            Some(true) => version.trim(),
            Some(false) => continue,
            None => wanted,
        };
        let is_repeated =
            wanted.starts_with("==") && *first_pins.entry(name.clone()).or_insert(wanted) != wanted;
        // Other markers, or the several versions of a lock, may be for other machines.
        let known: &mut String = requirements.entry(name).or_default();
        let is_exact = |text: &str| text.starts_with("==") || text.starts_with('@');
        if wanted.contains(';') || is_repeated {
            known.clear();
        } else if known.is_empty() || is_exact(wanted) {
            wanted.clone_into(known);
        } else if !wanted.is_empty() && !is_exact(known) {
            known.extend([",", wanted]);
        }
    }
    requirements
}

/// The packages that only a file of constraints names. It limits their versions, and installs none.
pub(super) fn only_constrained(spec: &EnvironmentSpecV1, python: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for file in &spec.files {
        let text = String::from_utf8_lossy(&file.content);
        let named = text.lines().filter_map(constraints);
        paths.extend(named.flat_map(|path| joined(parent(&file.path), &path)));
    }

    let mut without = spec.clone();
    without.files.retain(|file| !paths.contains(&file.path));
    let required = requirements_of(&without, python);
    let all = requirements_of(spec, python).into_keys();
    Vec::from_iter(all.filter(|name| !required.contains_key(name)))
}

pub(super) fn fits(wanted: &str, version: &str) -> bool {
    let release = |text: &str| {
        text.split('+')
            .next()
            .unwrap_or_default()
            .trim_matches(['(', ')', ' '])
            .to_owned()
    };
    let is_same = || wanted.trim_start_matches('=').trim() == version;
    !wanted.starts_with('@')
        && python_fits(&release(wanted), &release(version))
            .unwrap_or_else(|| !wanted.starts_with("==") || is_same())
}
