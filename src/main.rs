//! `muster`: one binary for nodes, holders and people.

mod adapter_settings;
mod announcing;
mod config;
mod data_directory;
mod demo;
mod executing;
mod help;
#[cfg(test)]
mod interface_snapshot;
mod joining;
mod limits;
mod logging;
mod loops;
mod node;
mod offline;
mod providing;
mod raft_transport;
#[cfg(test)]
mod reference;
mod removal;
mod signals;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

/// A cluster for AI experiments out of your own machines, with no central server.
#[derive(Debug, Parser)]
#[command(name = "muster", version, about, arg_required_else_help = true)]
struct Arguments {
    #[command(flatten)]
    globals: cli::Globals,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start this machine's node; create a cluster, or join one with --join
    Up(Box<config::UpFlags>),
    /// Create a one-node cluster from a backup, in an empty data directory
    Restore(offline::RestoreFlags),
    /// Recover a cluster that has permanently lost its quorum
    ///
    /// Run it on a stopped voter. Without --force it only reports what the voter holds and what would be lost.
    Recover(offline::RecoverFlags),
    /// Start a three-node demo cluster on this machine
    Demo(demo::DemoFlags),
    /// Post a test message to a webhook
    TestWebhook {
        /// The address, as in the settings `webhook` and `experiment_webhook`
        url: String,
    },
    /// Print a shell completion script
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the manual pages, for packagers
    #[command(hide = true)]
    ManPages {
        /// The directory for them
        directory: PathBuf,
    },
    /// Print the description of the HTTP API, for code generators
    #[command(hide = true)]
    Openapi,
    /// (internal) Hold one attempt.
    #[command(hide = true)]
    HoldAttempt {
        /// Directory of the attempt.
        directory: PathBuf,
    },
    /// (internal) The provider whose machines are processes of this one.
    #[command(hide = true)]
    ProvideLocal {
        /// PROGRAM DIRECTORY, and OFFERS if there are others than the usual ones
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
    /// (internal) The provider of machines of the house that sleep.
    #[command(hide = true)]
    ProvideWake {
        /// Which, as in deploy/wake.toml.
        settings: PathBuf,
    },
    /// Runs one simulation for a node.
    #[command(hide = true)]
    PlanWorker,
    #[command(flatten)]
    Client(cli::Command),
}

fn main() -> ExitCode {
    // The holder is small: no runtime, no argument parser, decided before anything else is set up.
    let mut arguments = std::env::args_os().skip(1);
    if arguments
        .next()
        .is_some_and(|first| first == "hold-attempt")
        && let Some(directory) = arguments.next()
    {
        return executor::hold(directory.as_ref());
    }
    let matches = help::grouped(Arguments::command()).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    #[cfg(target_env = "gnu")]
    limits::release_large_buffers();
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error.into()),
    };
    match arguments.command {
        Command::Up(flags) => {
            let end = runtime.block_on(up(&flags, arguments.globals.no_color));
            drop(runtime); // What still ran may log; why the node ended is its last word.
            report(end)
        }
        Command::Restore(flags) => report(runtime.block_on(Box::pin(offline::restore(flags)))),
        Command::Recover(flags) => report(runtime.block_on(Box::pin(offline::recover(flags)))),
        Command::Demo(flags) => runtime
            .block_on(demo::run(&flags))
            .unwrap_or_else(|error| fail(&error)),
        Command::TestWebhook { url } => {
            report(runtime.block_on(loops::webhooks::send_test(&url, arguments.globals.json)))
        }
        Command::Openapi => report(
            serde_json::to_writer(std::io::stdout(), &rest::openapi_with_bounds())
                .map_err(Into::into),
        ),
        Command::Completions { shell } => {
            report(help::print_completions(shell, Arguments::command()))
        }
        Command::ManPages { directory } => {
            report(help::write_man_pages(Arguments::command(), &directory))
        }
        Command::HoldAttempt { directory } => executor::hold(&directory),
        Command::ProvideLocal { arguments } => {
            let provided = provisioner::provide_local(&["provide-local"], arguments);
            report(runtime.block_on(provided).map_err(Into::into))
        }
        Command::ProvideWake { settings } => {
            let provided = provisioner::provide_wake(&settings);
            report(runtime.block_on(provided).map_err(Into::into))
        }
        Command::PlanWorker => cli::plan_worker().unwrap_or_else(|error| fail(&error.into())),
        Command::Client(command) => runtime.block_on(cli::execute(command, arguments.globals)),
    }
}

/// Two worker threads: a node mostly waits, and each thread costs memory.
fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
}

async fn up(flags: &config::UpFlags, no_color: bool) -> anyhow::Result<()> {
    let config = config::Config::load(flags)?;
    logging::start(&config.log_filter, no_color)?;
    limits::raise_open_files();
    Box::pin(node::run(config)).await
}

fn report(end: anyhow::Result<()>) -> ExitCode {
    match end {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error),
    }
}

fn fail(error: &anyhow::Error) -> ExitCode {
    // Nowhere is left to say that standard error is closed.
    drop(writeln!(std::io::stderr(), "error: {error:#}"));
    ExitCode::FAILURE
}
