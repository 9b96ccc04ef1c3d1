//! uv's settings for dependencies that have no lock: indexes, overrides and build options.

use std::path::Path;

use toml::{Table, Value};
use types::EnvironmentSpec;

use super::detect::{below, upwards};
use super::requirements::{Files, without_credentials};
use super::workspace::{PROJECT, settings};

/// Prefixes of the settings that choose or build packages. The others describe the submitter's machine or the project's layout.
const APPLIED: &str = "index extra-index-url no-index find-links resolution prerelease fork-strategy dependency-metadata \
    override-dependencies constraint-dependencies build-constraint-dependencies exclude-dependencies no-sources no-binary \
    only-binary no-build config-settings extra-build- torch-backend allow-insecure-host";

/// Adds the settings that uv would use in `directory`, as a configuration file at the place of theirs.
pub(super) fn add(files: &mut Files, root: &Path, directory: &str) {
    let Some((above, mut table)) = find(root, directory) else {
        return;
    };
    if values(&table, "exclude-newer").next().is_some() {
        // The node's index has no upload times.
        let warning = "uv's `exclude-newer` is applied only through a lock: run `uv lock`";
        files.warnings.push(warning.to_owned());
    }
    keep_applied(&mut table);
    if table.is_empty() {
        return;
    }

    let has_priority = |index: &Value| index.get("explicit") != Some(&true.into());
    let has_index = values(&table, "index").any(has_priority)
        || values(&table, "extra-index-url").next().is_some();
    if has_index {
        // The node otherwise chooses among indexes as pip does.
        let strategy = table.entry("index-strategy");
        strategy.or_insert_with(|| "first-index".into());
    }
    let places = ["index", "index-url", "extra-index-url", "find-links"];
    files.needs_code |= (places.iter().flat_map(|name| values(&table, name)))
        .filter_map(address)
        .any(|address| !address.contains("://"));

    let text = table.to_string();
    let clean = without_credentials(&text);
    if clean != text {
        let warning = "passwords in uv's index settings are not sent: pass them as secrets";
        files.warnings.push(warning.to_owned());
    }
    files.add_made(&below(above, EnvironmentSpec::UV_SETTINGS), clean);
}

/// A warning if an unlocked project names indexes that only its own package manager reads.
pub(super) fn other_indexes_warning(project: &str) -> Option<String> {
    let project = project.parse::<Table>().unwrap_or_default(); // The installer reports the error.
    let has_index = |name: &&str| {
        let sources =
            (project.get("tool")).and_then(|tool| tool.get(name)?.get("source")?.as_array());
        let mut urls = sources.into_iter().flatten().filter_map(address);
        urls.any(|url| !is_pypi(url))
    };
    let tool = ["poetry", "pdm"].into_iter().find(has_index)?;
    Some(format!(
        "the indexes under [[tool.{tool}.source]] are not used, so the node's index may supply other packages: export the dependencies to requirements.txt"
    ))
}

/// The directory and settings of the workspace's root, or else of the nearest directory that has any.
fn find<'a>(root: &Path, directory: &'a str) -> Option<(&'a str, Table)> {
    let read = |above, name| formats::text::read(&root.join(below(above, name))).ok(); // Usually absent.
    let mut nearest = None;
    for above in upwards(directory) {
        let project = read(above, PROJECT).unwrap_or_default();
        let table = settings(&project, read(above, "uv.toml").as_deref());
        if settings(&project, None).contains_key("workspace") {
            return Some((above, table));
        }
        if !table.is_empty() {
            nearest.get_or_insert((above, table));
        }
    }
    nearest
}

fn keep_applied(table: &mut Table) {
    if let Some(Value::Table(pip)) = table.get_mut("pip") {
        keep_applied(pip);
    }
    // The node's index takes the place of PyPI, which uv asks last.
    if let Some(Value::Array(indexes)) = table.get_mut("index") {
        let is_flagged = |index: &Value, flag| index.get(flag) == Some(&true.into());
        let is_other = |index: &Value| !address(index).is_some_and(is_pypi);
        let last =
            (indexes.iter()).rposition(|index| is_other(index) && !is_flagged(index, "explicit"));
        let mut positions = 0..;
        indexes.retain(|index| {
            let precedes_other = positions.next() < last;
            is_other(index) || (precedes_other && !is_flagged(index, "default"))
        });
    }
    table.retain(|name, value| match value {
        Value::Table(pip) if name == "pip" => !pip.is_empty(),
        Value::Array(list) if list.is_empty() => false,
        Value::String(url) if is_pypi(url) => false,
        _ => APPLIED.split(' ').any(|prefix| name.starts_with(prefix)),
    });
}

/// The values of a setting, which may be a list, at the top level and under `pip`.
fn values<'a>(table: &'a Table, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    let of_pip = table.get("pip").and_then(|pip| pip.get(name));
    let found = table.get(name).into_iter().chain(of_pip);
    found.flat_map(|value| {
        value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice)
    })
}

fn address(index: &Value) -> Option<&str> {
    index.get("url").unwrap_or(index).as_str()
}

fn is_pypi(url: &str) -> bool {
    url.contains("://pypi.org/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(uv_toml: &str) -> (String, Vec<String>) {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("uv.toml"), uv_toml).unwrap();
        let mut files = Files::default();
        add(&mut files, root.path(), "sub");
        let warnings = std::mem::take(&mut files.warnings);
        let texts = files.finish().into_iter();
        let texts = texts.map(|file| String::from_utf8_lossy(&file.content).into_owned());
        (texts.collect(), warnings)
    }

    #[test]
    fn settings_of_the_machine_pypi_and_passwords_are_not_sent() {
        let pypi = "[[index]]\nurl = 'https://pypi.org/simple'\n";
        let own = "[[index]]\nurl = 'https://a:secret@own.example/simple'\n";
        let machine = format!("cache-dir = '/x'\n[pip]\nsystem = true\n{pypi}");
        assert_eq!(sent(&machine), (String::new(), Vec::new()));

        let (text, warnings) = sent(&format!("{own}{pypi}"));
        assert!(
            text.contains("https://own.example/") && !text.contains("pypi"),
            "{text}"
        );
        assert!(warnings[0].contains("passwords"), "{warnings:?}");
        assert!(sent(&format!("{pypi}{own}")).0.contains("pypi"));
    }

    #[test]
    fn settings_that_cannot_be_applied_are_named() {
        assert!(sent("exclude-newer = '2024-01-01'").1[0].contains("uv lock"));
        let project = "[[tool.pdm.source]]\nurl = 'https://own.example/simple'";
        assert!(other_indexes_warning(project).unwrap().contains("tool.pdm"));
        assert_eq!(
            other_indexes_warning(&project.replace("own.example", "pypi.org")),
            None
        );
    }
}
