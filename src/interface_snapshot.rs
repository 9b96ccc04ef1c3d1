//! Commands, flags, routes and JSON fields never disappear: each is a line of an append-only snapshot.

use std::collections::BTreeSet;
use std::fs;

use clap::CommandFactory as _;
use serde_json::Value;

/// Relative to the package, where cargo runs tests.
const SNAPSHOT: &str = "tests/fixtures/interface.txt";

type Lines = BTreeSet<String>;

/// Aliases count as names, so that a command or flag can be renamed.
fn add_command(lines: &mut Lines, path: &str, command: &clap::Command) {
    lines.insert(path.to_owned());
    for (position, _) in command.get_positionals().enumerate() {
        lines.insert(format!("{path} <{position}>"));
    }
    for flag in command.get_arguments() {
        let long = flag
            .get_long()
            .into_iter()
            .chain(flag.get_all_aliases().unwrap_or_default());
        let short = flag
            .get_short()
            .into_iter()
            .chain(flag.get_all_short_aliases().unwrap_or_default());
        let variable = flag.get_env().map(|name| format!("${}", name.display()));
        let names = long
            .map(|name| format!("--{name}"))
            .chain(short.map(|name| format!("-{name}")));
        for name in names.chain(variable) {
            if !flag.get_action().takes_values() {
                lines.insert(format!("{path} {name}"));
                continue;
            }
            lines.insert(format!("{path} {name} VALUE"));
            for value in flag.get_possible_values() {
                lines.extend(
                    value
                        .get_name_and_aliases()
                        .map(|value| format!("{path} {name} {value}")),
                );
            }
        }
    }
    for below in command.get_subcommands() {
        for name in below.get_all_aliases().chain([below.get_name()]) {
            add_command(lines, &format!("{path} {name}"), below);
        }
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The items of a list, or a single value.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

fn add_schema(lines: &mut Lines, path: &str, schema: &Value) {
    let kinds = ["type", "$ref", "enum"].map(|key| items(&schema[key]));
    for kind in kinds.into_iter().flatten().filter_map(Value::as_str) {
        lines.insert(format!(
            "{path}: {}",
            kind.trim_start_matches("#/components/schemas/")
        ));
    }
    for (name, field) in members(&schema["properties"]) {
        let required = items(&schema["required"]).iter().any(|one| one == name);
        add_schema(
            lines,
            &format!("{path}.{name}{}", if required { "" } else { "?" }),
            field,
        );
    }
    for (key, suffix) in [
        ("oneOf", ""),
        ("allOf", ""),
        ("items", "[]"),
        ("prefixItems", "[]"),
    ] {
        for inner in items(&schema[key]) {
            add_schema(lines, &format!("{path}{suffix}"), inner);
        }
    }
}

fn add_operation(lines: &mut Lines, route: &str, operation: &Value) {
    lines.insert(route.to_owned());
    for parameter in items(&operation["parameters"]) {
        let [place, name] = ["in", "name"].map(|key| parameter[key].as_str().unwrap());
        add_schema(
            lines,
            &format!("{route} {place} {name}"),
            &parameter["schema"],
        );
    }
    let responses = members(&operation["responses"]).map(|(status, body)| (status.as_str(), body));
    for (part, body) in responses.chain([("request", &operation["requestBody"])]) {
        for (media, content) in members(&body["content"]) {
            add_schema(
                lines,
                &format!("{route} {part} {media}"),
                &content["schema"],
            );
        }
    }
}

fn current() -> Lines {
    let mut lines = Lines::new();
    add_command(&mut lines, "muster", &crate::Arguments::command());
    let document = serde_json::to_value(rest::openapi()).unwrap();
    for (path, operations) in members(&document["paths"]) {
        for (method, operation) in members(operations) {
            add_operation(&mut lines, &format!("{path} {method}"), operation);
        }
    }
    for (name, schema) in members(&document["components"]["schemas"]) {
        add_schema(&mut lines, name, schema);
    }
    lines
}

#[test]
fn no_command_flag_route_or_field_disappears() {
    let recorded: Lines = fs::read_to_string(SNAPSHOT)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect();
    let current = current();
    let removed: Vec<_> = recorded.difference(&current).collect();
    assert!(removed.is_empty(), "these must keep working: {removed:#?}");
    if std::env::var_os("UPDATE_INTERFACE").is_some() {
        let text: String = current.iter().map(|line| format!("{line}\n")).collect();
        return fs::write(SNAPSHOT, text).unwrap();
    }
    let added: Vec<_> = current.difference(&recorded).collect();
    assert!(
        added.is_empty(),
        "record these with `UPDATE_INTERFACE=1 cargo test --bins interface`: {added:#?}"
    );
}
