//! The commands of the client, one file each.

mod accept;
mod again;
mod artifact;
mod attach;
mod audit;
mod backup;
mod compare;
mod cost;
mod data;
mod delete;
mod doctor;
mod edit;
mod env;
mod exec;
mod forward;
mod get;
mod import;
mod logs;
mod ls;
mod media;
mod metrics;
mod model;
mod moment;
mod node;
mod nodes;
mod options;
mod plan;
mod purge;
mod queue;
mod run;
mod scale;
mod secret;
mod show;
mod steer;
mod stop;
mod sweep_members;
mod token;
mod top;
mod ui;
mod usage;
mod user;
mod verify;
mod wait;
mod why;

use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{HeaderName, HeaderValue};
use serde::de::DeserializeOwned;

use crate::client::{Client, Request, parse};
use crate::error::Error;
use crate::globals::Globals;
use crate::output::Look;
use crate::retry::while_unavailable;
use crate::surroundings::Surroundings;
use crate::terminal::Terminal;

pub use plan::plan_worker;

/// Names a request, so that a repeated one is the same.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// What the id of a group begins with.
const GROUP_PREFIX: &str = "g-";
/// How long a reading command waits for a leader: several elections.
const READ_WINDOW: Duration = Duration::from_secs(5);
/// How long a writing command waits for a leader.
const WRITE_WINDOW: Duration = Duration::from_secs(15);
/// What a shell returns for a program that SIGPIPE ended.
const CLOSED_OUTPUT: u8 = 128 + 13;
/// What a shell returns for a program that Ctrl-C ended.
const INTERRUPTED: u8 = 128 + 2;

/// The commands that talk to a node.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Submit a command with the code of this directory
    Run(Box<run::Arguments>),
    /// Open the web UI, signed in as you
    Ui(ui::Arguments),
    /// List experiments
    Ls(ls::Arguments),
    /// Show the details of an experiment or a sweep
    Show(show::Arguments),
    /// Show an experiment's CPU, memory, disk, GPU and network use
    Usage(usage::Arguments),
    /// Show the metrics of an experiment or a sweep
    Metrics(metrics::Arguments),
    /// List or download images, histograms, plots and other media by step
    Media(media::Arguments),
    /// Print the console output of an experiment
    Logs(logs::Arguments),
    /// Wait until experiments or sweeps have ended
    Wait(wait::Arguments),
    /// Download the outputs of an experiment or a sweep, or a model as NAME@ALIAS
    Get(get::Arguments),
    /// Add a plot, table or other file to a running experiment
    Artifact(artifact::Arguments),
    /// Run a command, such as a shell, inside a running experiment
    Exec(exec::Arguments),
    /// Forward a local port to a running experiment
    Forward(forward::Arguments),
    /// Attach to the terminal of an experiment submitted with `run --tty`
    Attach(attach::Arguments),
    /// Submit a copy of an experiment with changed options
    Clone(Box<again::Clone>),
    /// Run an experiment again, unchanged
    Rerun(again::Rerun),
    /// Compare the code, parameters, machines and metrics of experiments
    Compare(compare::Arguments),
    /// Rerun an experiment and compare the results in a signed report
    Verify(verify::Arguments),
    /// Stop experiments or sweeps
    Stop(stop::Arguments),
    /// Keep a queued experiment from starting
    Hold(steer::Hold),
    /// Release a held experiment
    Release(steer::Release),
    /// Change the priority of a queued experiment
    Priority(steer::Priority),
    /// Move a running experiment to other nodes and resume from its checkpoint
    Migrate(steer::Migrate),
    /// Delete the outputs, artifacts and checkpoints of ended experiments
    Purge(purge::Arguments),
    /// Change the name, project, notes, tags or parameters of experiments
    Edit(edit::Arguments),
    /// Erase ended experiments from every node (administrators only)
    Delete(delete::Arguments),
    /// Print the variables that point ClearML and MLflow clients at muster
    #[command(after_help = "Example:\n  eval \"$(muster env)\"\n  python train.py")]
    Env,
    /// Copy the history of an MLflow or ClearML server (administrators only)
    #[command(subcommand)]
    Import(import::Command),
    /// List projects
    Projects,
    /// List and register model versions, and set aliases
    #[command(subcommand)]
    Model(model::Command),
    /// Accept a successful result from an attempt already marked lost
    Accept(accept::Arguments),
    /// List the nodes of the cluster
    Nodes,
    /// Show the current resource use of every node
    Top(top::Arguments),
    /// Check each node's job account, isolation and software
    Doctor(doctor::Arguments),
    /// Drain, label, reserve, remove, promote and demote nodes
    #[command(subcommand)]
    Node(node::Command),
    /// Explain why an experiment is waiting, was placed, or ended
    Why(why::Arguments),
    /// Manage queues and the order of experiments in them
    #[command(subcommand)]
    Queue(queue::Command),
    /// Upload, list and download data sets
    #[command(subcommand)]
    Data(data::Command),
    /// Show and configure autoscaling
    Scale {
        /// What to do; nothing: show it all.
        #[command(subcommand)]
        command: Option<scale::Command>,
    },
    /// Show the cost of experiments and machines
    Cost(cost::Arguments),
    /// Simulate a workload on owned and rented machines, without a cluster
    Simulate(Box<plan::Simulate>),
    /// Replay this cluster's history with other machines, budgets or load
    WhatIf(Box<plan::WhatIf>),
    /// Manage the secrets that `run --secret` passes to jobs
    #[command(subcommand)]
    Secret(secret::Command),
    /// Manage the tokens with which machines join
    #[command(subcommand)]
    Token(token::Command),
    /// Show your identity, and manage users and their tokens
    User(user::Arguments),
    /// Print, export or verify the audit log
    #[command(visible_alias = "ledger")]
    Audit(audit::Arguments),
    /// Create or verify a backup of the cluster
    Backup(backup::Arguments),
}

/// What every command works with.
pub(crate) struct Session {
    client: Client,
    terminal: Terminal,
    surroundings: Surroundings,
}

/// Runs a command to its end and says how it went: 0, 1 after an error (which it printed), or, when it followed an
/// experiment, the experiment's exit code.
pub async fn execute(command: Command, globals: Globals) -> ExitCode {
    let surroundings = Surroundings::read();
    let terminal = Terminal::new(&globals, &surroundings);
    if let Command::Audit(arguments) = &command
        && let Some(file) = arguments.offline()
    {
        let report = audit::verify_file(file).and_then(|report| terminal.print(&report));
        return code_of(report.map(|()| ExitCode::SUCCESS), &terminal);
    }
    if let Command::Backup(arguments) = &command
        && let Some(file) = arguments.offline()
    {
        let report = backup::verify(file, &terminal);
        return code_of(report.map(|()| ExitCode::SUCCESS), &terminal);
    }
    if let Command::Verify(arguments) = &command
        && let Some(file) = arguments.offline()
    {
        let report = verify::check(file).and_then(|report| terminal.print(&report));
        return code_of(report.map(|()| ExitCode::SUCCESS), &terminal);
    }
    if let Command::Simulate(arguments) = &command {
        let done = plan::simulate(arguments, &terminal);
        return code_of(done.map(|()| ExitCode::SUCCESS), &terminal);
    }
    let done = match Client::locate(&globals, &surroundings).await {
        Ok(client) => {
            let session = Session {
                client,
                terminal,
                surroundings,
            };
            dispatch(command, &session).await
        }
        Err(error) => Err(error),
    };
    code_of(done, &terminal)
}

fn code_of(done: Result<ExitCode, Error>, terminal: &Terminal) -> ExitCode {
    match done {
        Ok(code) => code,
        Err(error) if error.is_closed_output() => ExitCode::from(CLOSED_OUTPUT),
        Err(error) => {
            terminal.error(&error);
            ExitCode::FAILURE
        }
    }
}

async fn dispatch(command: Command, session: &Session) -> Result<ExitCode, Error> {
    match command {
        Command::Run(arguments) => return Box::pin(run::run(*arguments, session)).await,
        Command::Clone(arguments) => {
            return Box::pin(again::make_clone(&arguments, session)).await;
        }
        Command::Rerun(arguments) => return Box::pin(again::rerun(&arguments, session)).await,
        Command::Doctor(arguments) => return doctor::run(&arguments, session).await,
        Command::Verify(arguments) => return verify::run(&arguments, session).await,
        Command::Logs(arguments) => return logs::run(arguments, session).await,
        Command::Wait(arguments) => return wait::run(&arguments, session).await,
        Command::Exec(arguments) => return exec::run(&arguments, session).await,
        Command::Attach(arguments) => return attach::run(&arguments, session).await,
        Command::Forward(arguments) => return forward::run(&arguments, session).await,
        Command::Stop(arguments) => return stop::run(&arguments, session).await,
        Command::Import(command) => return Box::pin(import::run(&command, session)).await,
        Command::Ui(arguments) => ui::run(&arguments, session).await?,
        Command::Ls(arguments) => ls::run(&arguments, session).await?,
        Command::Show(arguments) => show::run(&arguments, session).await?,
        Command::Get(arguments) => get::run(&arguments, session).await?,
        Command::Artifact(arguments) => artifact::run(&arguments, session).await?,
        Command::Compare(arguments) => compare::run(&arguments, session).await?,
        Command::Hold(arguments) => steer::hold(&arguments, session).await?,
        Command::Release(arguments) => steer::release(&arguments, session).await?,
        Command::Priority(arguments) => steer::priority(&arguments, session).await?,
        Command::Migrate(arguments) => steer::migrate(&arguments, session).await?,
        Command::Usage(arguments) => usage::run(&arguments, session).await?,
        Command::Media(arguments) => media::run(&arguments, session).await?,
        Command::Metrics(arguments) => metrics::run(&arguments, session).await?,
        Command::Purge(arguments) => purge::run(&arguments, session).await?,
        Command::Accept(arguments) => accept::run(&arguments, session).await?,
        Command::Edit(arguments) => edit::run(&arguments, session).await?,
        Command::Delete(arguments) => return delete::run(&arguments, session).await,
        Command::Env => env::run(session).await?,
        Command::Projects => {
            session
                .show("/projects", "a list of projects", |all: &Vec<_>, look| {
                    crate::output::projects(all, look)
                })
                .await?
        }
        Command::Model(command) => model::run(&command, session).await?,
        Command::Nodes => nodes::run(session).await?,
        Command::Top(arguments) => top::run(&arguments, session).await?,
        Command::Node(command) => node::run(&command, session).await?,
        Command::Why(arguments) => why::run(&arguments, session).await?,
        Command::Data(command) => data::run(&command, session).await?,
        Command::Secret(command) => secret::run(&command, session).await?,
        Command::Queue(command) => queue::run(&command, session).await?,
        Command::Scale { command } => return scale::run(command.as_ref(), session).await,
        Command::Cost(arguments) => cost::run(&arguments, session).await?,
        Command::Simulate(arguments) => plan::simulate(&arguments, &session.terminal)?,
        Command::WhatIf(arguments) => plan::what_if(&arguments, session).await?,
        Command::Token(command) => token::run(&command, session).await?,
        Command::User(arguments) => user::run(&arguments, session).await?,
        Command::Backup(arguments) => backup::run(&arguments, session).await?,
        Command::Audit(arguments) => audit::run(&arguments, session).await?,
    }
    Ok(ExitCode::SUCCESS)
}

impl Session {
    /// Reads `path` and prints it: as it came with `--json`, else by `text`.
    async fn show<T: DeserializeOwned>(
        &self,
        path: &str,
        what: &'static str,
        text: impl FnOnce(&T, &Look) -> String,
    ) -> Result<(), Error> {
        self.print(&self.read(path).await?, what, text)
    }

    /// Gets an answer, also over an election.
    async fn read(&self, path: &str) -> Result<Bytes, Error> {
        let get = async || self.client.get(path).await;
        while_unavailable(READ_WINDOW, &self.terminal, get).await
    }

    /// Prints an answer: as it came with `--json`, else by `text`.
    fn print<T: DeserializeOwned>(
        &self,
        bytes: &Bytes,
        what: &'static str,
        text: impl FnOnce(&T, &Look) -> String,
    ) -> Result<(), Error> {
        if self.terminal.json {
            return self.terminal.print(&String::from_utf8_lossy(bytes));
        }
        let value = parse(bytes, what)?;
        self.terminal.print(&text(&value, &self.terminal.look()))
    }

    /// Asks for a change, waiting for a leader. Asked twice it is the same request: what the first one did is not an
    /// error of the second.
    async fn change(&self, request: impl Fn() -> Request) -> Result<Bytes, Error> {
        let key = HeaderValue::try_from(uuid::Uuid::new_v4().to_string())
            .expect("a UUID is visible ASCII");
        let ask = async || {
            let request = request().header(IDEMPOTENCY_KEY, key.clone());
            self.client.ask(request).await
        };
        while_unavailable(WRITE_WINDOW, &self.terminal, ask).await
    }
}

/// The exit code of this process for that of an experiment.
fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}
