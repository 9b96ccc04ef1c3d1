//! Help: the top-level page with its commands grouped by task, shell completions and manual pages.

use std::fmt::Write as _;

pub(crate) const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Run experiments",
        &["run", "clone", "rerun", "wait", "stop", "migrate"],
    ),
    (
        "Inspect experiments",
        &[
            "ui", "ls", "show", "why", "logs", "metrics", "usage", "compare", "verify", "exec",
            "attach", "forward",
        ],
    ),
    ("Tracking", &["env", "edit", "import", "projects", "model"]),
    (
        "Inputs and outputs",
        &["get", "media", "artifact", "purge", "data", "secret"],
    ),
    (
        "Queues, cost and capacity",
        &[
            "queue", "hold", "release", "priority", "accept", "scale", "cost", "simulate",
            "what-if",
        ],
    ),
    (
        "Machines",
        &["up", "demo", "nodes", "node", "top", "doctor", "token"],
    ),
    (
        "Administration",
        &[
            "user",
            "audit",
            "delete",
            "backup",
            "restore",
            "recover",
            "test-webhook",
            "completions",
        ],
    ),
];

/// Commands that talk to no running node, and so have no use for the global options.
const OFFLINE: [&str; 6] = [
    "up",
    "demo",
    "restore",
    "recover",
    "test-webhook",
    "completions",
];

/// Replaces the flat list of subcommands in the help of `command`, and hides the global options where they do nothing.
pub(crate) fn grouped(mut command: clap::Command) -> clap::Command {
    let hidden: Vec<_> = command
        .get_arguments()
        .map(|global| global.clone().hide(true))
        .collect();
    for name in OFFLINE {
        command = command.mut_subcommand(name, |subcommand| subcommand.args(&hidden));
    }
    let heading = *command.get_styles().get_header();
    let mut list = String::new();
    for (title, names) in GROUPS {
        writeln!(list, "\n{heading}{title}:{heading:#}").expect("a string takes any text");
        for subcommand in names
            .iter()
            .filter_map(|name| command.find_subcommand(name))
        {
            let about = subcommand.get_about().cloned().unwrap_or_default();
            writeln!(list, "  {:<12} {about}", subcommand.get_name())
                .expect("a string takes any text");
        }
    }
    command.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n{list}\n{heading}Options:{heading:#}\n{{options}}"))
}

pub(crate) fn print_completions(
    shell: clap_complete::Shell,
    mut command: clap::Command,
) -> anyhow::Result<()> {
    // The generator panics if it cannot write.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "muster", &mut script);
    Ok(std::io::Write::write_all(&mut std::io::stdout(), &script)?)
}

pub(crate) fn write_man_pages(
    command: clap::Command,
    directory: &std::path::Path,
) -> anyhow::Result<()> {
    std::fs::create_dir_all(directory)?;
    Ok(clap_mangen::generate_to(command, directory)?)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn up_accepts_the_global_options_but_does_not_list_them() {
        let mut command = super::grouped(crate::Arguments::command());
        let help = command
            .try_get_matches_from_mut(["muster", "up", "--help"])
            .unwrap_err()
            .to_string();
        assert!(
            help.contains("--join") && !help.contains("--stale"),
            "{help}"
        );
        command
            .try_get_matches_from_mut(["muster", "up", "--no-color"])
            .unwrap();
    }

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
