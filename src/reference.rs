//! Generates the command reference from the definitions of the command line.

use std::fmt::Write as _;
use std::fs;

use clap::{Arg, Command, CommandFactory as _};

/// Relative to the package, where cargo runs tests.
const PAGE: &str = "docs/commands.md";
const INTRODUCTION: &str = "# Command reference

<!-- Generated from the help texts: UPDATE_INTERFACE=1 cargo test --bins interface -->

`muster COMMAND --help` prints the same. [Settings](settings.md) lists the settings of a node.

## Global options

";

fn row(argument: &Arg) -> String {
    let short = argument
        .get_short()
        .map(|letter| format!("-{letter}, "))
        .unwrap_or_default();
    let mut help = argument
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let default = argument
        .get_default_values()
        .first()
        .filter(|value| !value.is_empty() && argument.get_action().takes_values());
    if let Some(value) = default {
        write!(help, " (default: {})", value.display()).unwrap();
    }
    format!(
        "| `{}` | {} |\n",
        format!("{short}{argument}").replace('|', r"\|"),
        help.replace('|', r"\|")
    )
}

fn table(rows: &[String]) -> String {
    match rows {
        [] => String::new(),
        _ => format!("| Argument | Meaning |\n| --- | --- |\n{}\n", rows.concat()),
    }
}

fn rows(command: &Command, globals: bool) -> Vec<String> {
    let is_listed =
        |one: &&Arg| one.is_global_set() == globals && !one.is_hide_set() && one.get_id() != "help";
    command.get_arguments().filter(is_listed).map(row).collect()
}

fn section(page: &mut String, path: &str, command: &Command, root: &Command) {
    let (mut own, mut about) = (
        rows(command, false),
        command.get_about().unwrap().to_string(),
    );
    if path == "muster clone" {
        let of_run = rows(root.find_subcommand("run").unwrap(), false);
        own.retain(|row| !of_run.contains(row));
        about.push_str(". It also takes most options of [`run`](#muster-run)");
    }
    write!(page, "### {path}\n\n{about}.\n\n{}", table(&own)).unwrap();
    for below in command
        .get_subcommands()
        .filter(|one| !one.is_hide_set() && one.get_name() != "help")
    {
        section(page, &format!("{path} {}", below.get_name()), below, root);
    }
}

#[test]
fn the_reference_matches_the_interface() {
    let mut root = crate::Arguments::command();
    root.build();
    let mut page = format!("{INTRODUCTION}{}", table(&rows(&root, true)));
    for (title, names) in crate::help::GROUPS {
        write!(page, "## {title}\n\n").unwrap();
        for name in names {
            section(
                &mut page,
                &format!("muster {name}"),
                root.find_subcommand(name).unwrap(),
                &root,
            );
        }
    }
    page.pop();
    if std::env::var_os("UPDATE_INTERFACE").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(
        fs::read_to_string(PAGE).unwrap() == page,
        "run `UPDATE_INTERFACE=1 cargo test --bins interface`"
    );
}
