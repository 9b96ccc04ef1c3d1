//! Adds the versions and further packages of an active conda environment to an `environment.yml`.

use std::collections::BTreeMap;

use super::super::conda::CondaFile;
use super::super::declared::{fits, normalized};
use super::super::live::Live;
use super::Active;
use super::conda_file::{ALIASES, requirements};

/// Further items for the file's lists. Builds are left open, since they depend on the machine.
#[derive(Debug, Default)]
pub(super) struct Pins {
    of_conda: Vec<String>,
    of_pip: Vec<String>,
}

/// The name and version of each package that conda has installed, by its name on an index.
/// `None` if the code needs a package of conda that no record accounts for.
fn conda_packages(active: &Active, live: &Live) -> Option<BTreeMap<String, (String, String)>> {
    let prefix = active.python.ancestors().nth(2)?;
    let records = prefix.join("conda-meta").read_dir().ok()?; // The caller warns of the versions instead.
    let records = Vec::from_iter(records.flatten().filter_map(|record| {
        let file = record.file_name().into_string().ok()?; // It is no record.
        let mut parts = file.strip_suffix(".json")?.rsplitn(3, '-').skip(1);
        let (version, name) = (parts.next()?, parts.next()?);
        Some((record.path(), (name.to_owned(), version.to_owned())))
    }));
    let mut packages = BTreeMap::from_iter(records.iter().map(|(_, package)| {
        let alias = ALIASES.iter().find(|(own, _)| *own == package.0);
        let key = alias.map_or_else(|| normalized(&package.0), |(_, other)| (*other).to_owned());
        (key, package.clone())
    }));
    for package in &live.packages {
        let is_of_conda = package.used && package.is_from_index() && !package.is_from_pip();
        if !is_of_conda || packages.contains_key(&package.name) {
            continue;
        }
        // A record lists its files, such as `site-packages/msgpack-1.1.0.dist-info/METADATA` for `msgpack-python`.
        let start = format!("/site-packages/{}-{}", package.name, package.version);
        let plain = |text: &str| text.to_lowercase().replace(['_', '.'], "-");
        let (_, owner) = records.iter().find(|(path, _)| {
            formats::text::read(path).is_ok_and(|text| plain(&text).contains(&plain(&start)))
        })?;
        packages.insert(package.name.clone(), owner.clone());
    }
    Some(packages)
}

impl Pins {
    /// For Python, what the file names, and what the code needs. `None` if the file rules out one of those versions.
    pub(super) fn of(active: &Active, live: &Live, file: &CondaFile) -> Option<Self> {
        let (mut records, wanted) = (conda_packages(active, live)?, requirements(file));
        let is_named = |name: &str| wanted.iter().any(|(own, _)| own == name);
        let is_used = |name: &str| (live.packages.iter()).any(|one| one.used && one.name == name);
        let is_allowed = |name: &str, version: &str| {
            (wanted.iter()).all(|(own, versions)| own != name || fits(versions, version))
        };
        let mut pins = Self::default();
        for package in live.packages.iter().filter(|one| one.is_from_pip()) {
            let (name, version) = (&package.name, &package.version);
            if package.used || is_named(name) {
                is_allowed(name, version).then_some(())?;
                pins.of_pip.push(format!("{name}=={version}"));
                records.remove(name);
            }
        }
        for (key, (name, version)) in &records {
            if key == "python" || is_named(key) || is_used(key) {
                is_allowed(key, version).then_some(())?;
                pins.of_conda.push(format!("{name}=={version}"));
            }
        }
        pins.of_conda.sort();
        pins.of_conda.dedup();
        Some(pins)
    }

    /// The file with these items. `None` if it has a list in YAML's flow style.
    pub(super) fn added_to(&self, text: &str) -> Option<String> {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        let of_conda = self.of_conda.iter().map(|item| format!("- {item}"));
        let of_pip = self.of_pip.iter().map(|item| format!("- {item}"));
        let mut items = Vec::from_iter(of_conda);
        if text.contains("- pip:") {
            insert(&mut lines, "- pip:", of_pip)?;
        } else if !self.of_pip.is_empty() {
            items.extend(["- pip", "- pip:"].map(str::to_owned));
            items.extend(of_pip.map(|item| format!("  {item}")));
        }
        insert(&mut lines, "dependencies:", items.into_iter())?;
        Some(lines.join("\n") + "\n")
    }
}

/// Puts `items` at the start of the list below the line `head`.
fn insert(lines: &mut Vec<String>, head: &str, items: impl Iterator<Item = String>) -> Option<()> {
    let is_head = |line: &String| line.split(" #").next().map(str::trim) == Some(head);
    let start = lines.iter().position(is_head)? + 1;
    let first = (lines[start..].iter()).find(|line| line.trim_start().starts_with('-'))?;
    let indent = first.split('-').next()?.to_owned();
    lines.splice(start..start, items.map(|item| format!("{indent}{item}")));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::Pins;

    #[test]
    fn items_join_their_lists_at_any_indent() {
        let pins = Pins {
            of_conda: vec!["a==1".to_owned()],
            of_pip: vec!["b==2".to_owned()],
        };
        for (text, expected) in [
            (
                "dependencies: # x\r\n  - a\r\n  - pip:\r\n     - b",
                Some("dependencies: # x\n  - a==1\n  - a\n  - pip:\n     - b==2\n     - b\n"),
            ),
            (
                "dependencies:\n- a\nname: x",
                Some("dependencies:\n- a==1\n- pip\n- pip:\n  - b==2\n- a\nname: x\n"),
            ),
            ("dependencies: [a]", None),
            ("dependencies:\n- pip: [b]", None),
        ] {
            assert_eq!(pins.added_to(text).as_deref(), expected);
        }
    }
}
