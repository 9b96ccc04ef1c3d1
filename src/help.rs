//! The top-level help, with the commands grouped by task. clap itself lists them under one heading.

use std::fmt::Write as _;

const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Run experiments",
        &["run", "clone", "rerun", "stop", "migrate"],
    ),
    (
        "Inspect experiments",
        &[
            "ui", "ls", "show", "why", "logs", "metrics", "usage", "compare", "verify", "exec",
            "attach", "forward",
        ],
    ),
    ("Tracking", &["env", "edit", "projects", "model"]),
    (
        "Inputs and outputs",
        &["get", "artifact", "purge", "data", "secret"],
    ),
    (
        "Queues and cost",
        &[
            "queue", "hold", "release", "priority", "accept", "scale", "cost",
        ],
    ),
    (
        "Machines",
        &["up", "demo", "nodes", "node", "top", "doctor", "token"],
    ),
    (
        "Administration",
        &["user", "audit", "delete", "backup", "restore", "recover"],
    ),
];

/// Replaces the flat list of subcommands in the help of `command`.
pub(crate) fn grouped(command: clap::Command) -> clap::Command {
    let heading = *command.get_styles().get_header();
    let mut list = String::new();
    for (title, names) in GROUPS {
        writeln!(list, "\n{heading}{title}:{heading:#}").expect("a string takes any text");
        for subcommand in names
            .iter()
            .filter_map(|name| command.find_subcommand(name))
        {
            let about = subcommand.get_about().cloned().unwrap_or_default();
            writeln!(list, "  {:<9} {about}", subcommand.get_name())
                .expect("a string takes any text");
        }
    }
    command.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n{list}\n{heading}Options:{heading:#}\n{{options}}"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn every_visible_command_is_listed_once_within_100_columns() {
        let command = crate::Arguments::command();
        let help = super::grouped(command.clone()).render_help().to_string();
        for name in command
            .get_subcommands()
            .filter(|one| !one.is_hide_set())
            .map(clap::Command::get_name)
        {
            let lines: Vec<_> = help
                .lines()
                .filter(|line| line.starts_with(&format!("  {name} ")))
                .collect();
            assert!(
                matches!(lines[..], [line] if line.len() <= 100),
                "{name}: {lines:?}"
            );
        }
    }
}
