//! Generates the settings reference: names and defaults from the code, descriptions from the sample file.

use std::fmt::Write as _;
use std::fs;

use serde_json::Value;

use super::RawConfig;

const PAGE: &str = "docs/settings.md";
const INTRODUCTION: &str = "# Settings reference

<!-- Generated from the code and deploy/muster.toml: UPDATE_INTERFACE=1 cargo test --bins interface -->

A node reads `muster.toml` in its data directory at startup. Variables such as `MUSTER_PORT` and `MUSTER_RESOURCES__CPUS` override the file,
and flags override both. An unknown key is an error. [The sample file](../deploy/muster.toml) has an example of each setting.

| Setting | Default | Meaning |
| --- | --- | --- |
";

/// The dotted name and description of every table and key of the sample. Keys that follow each other share a description.
fn described(sample: &str) -> Vec<(String, String)> {
    let (mut found, mut table, mut text, mut is_used) =
        (Vec::new(), String::new(), String::new(), false);
    for line in sample.lines() {
        if line.is_empty() || (is_used && line.starts_with("# ")) {
            (text, is_used) = (String::new(), false);
        }
        let bare = line.trim_start_matches('#');
        if bare.starts_with(' ') {
            text.push_str(bare);
        } else if let Some(name) = bare
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
        {
            found.push((name.to_owned(), std::mem::take(&mut text)));
            table = format!("{name}.");
        } else if let Some((key, _)) = bare.split_once(" = ") {
            found.push((format!("{table}{key}"), text.clone()));
            is_used = true;
        }
    }
    found
}

fn names(prefix: &str, value: &Value, found: &mut Vec<String>) {
    for (key, value) in value.as_object().into_iter().flatten() {
        found.push(format!("{prefix}{key}"));
        names(&format!("{prefix}{key}."), value, found);
    }
}

fn default_of(defaults: &Value, name: &str) -> String {
    match defaults.pointer(&format!("/{}", name.replace('.', "/"))) {
        None | Some(Value::Null | Value::Object(_)) => String::new(),
        Some(Value::Array(items)) if items.is_empty() => String::new(),
        Some(value) => format!("`{}`", value.to_string().replace(",\"", ", \"")),
    }
}

#[test]
fn the_settings_reference_matches_the_interface() {
    let mut defaults = serde_json::to_value(RawConfig::default()).unwrap();
    let renting = defaults["renting"].as_object_mut().unwrap();
    renting["boot_timeout"] = renting.remove("boot_patience").unwrap();
    let described = described(&fs::read_to_string("deploy/muster.toml").unwrap());
    let mut expected = Vec::new();
    names("", &defaults, &mut expected);
    for name in expected {
        let is_it = |(known, _): &(String, String)| {
            *known == name || known.starts_with(&format!("{name}."))
        };
        assert!(
            described.iter().any(is_it),
            "deploy/muster.toml lacks {name}"
        );
    }
    let mut page = INTRODUCTION.to_owned();
    for (name, text) in described.iter().filter(|(_, text)| !text.is_empty()) {
        let text = text
            .trim()
            .replace('|', r"\|")
            .replace('<', "&lt;")
            .replace('*', r"\*");
        writeln!(
            page,
            "| `{name}` | {} | {text} |",
            default_of(&defaults, name)
        )
        .unwrap();
    }
    if std::env::var_os("UPDATE_INTERFACE").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    let is_current = fs::read_to_string(PAGE).unwrap() == page;
    assert!(
        is_current,
        "run `UPDATE_INTERFACE=1 cargo test --bins interface`"
    );
}
