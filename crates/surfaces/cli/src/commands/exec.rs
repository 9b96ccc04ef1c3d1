//! `muster exec`.

use std::process::ExitCode;

use api::SessionRequest;

use super::{READ_WINDOW, Session, exit_code};
use crate::error::Error;
use crate::inside::{Signals, Talked, Typed, enter, need_terminal, open, talk, terminal_view};
use crate::retry::while_unavailable;

/// What a shell returns for a program that SIGHUP ended.
pub(super) const HUNG_UP: u8 = 128 + 1;

/// Options of `muster exec`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A running experiment: its id, an id prefix or its name
    experiment: String,
    /// Allocate a terminal
    #[arg(short, long)]
    tty: bool,
    /// Accepted so that -it works; standard input is always passed
    #[arg(short, long)]
    interactive: bool,
    /// Rank of a multi-node experiment (default 0)
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// The command and its arguments, run without a shell
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    if arguments.tty {
        need_terminal()?;
    }
    let request = SessionRequest {
        rank: arguments.rank,
        command: arguments.command.clone(),
        terminal: arguments.tty.then(terminal_view),
        port: None,
    };
    let ask = async || open(&session.client, &arguments.experiment, &request).await;
    let opened = while_unavailable(READ_WINDOW, &session.terminal, ask).await?;
    let signals = Signals::catch()?;
    let connection = enter(&session.client, &opened.ticket).await?;
    let mut typed = Typed::start()?;
    match talk(
        connection,
        (&mut typed, signals),
        arguments.tty,
        &session.terminal,
    )
    .await?
    {
        Talked::Ended(code) => Ok(exit_code(code)),
        Talked::Lost => Err(Error::SessionLost),
        Talked::Left | Talked::HungUp => Ok(ExitCode::from(HUNG_UP)),
    }
}
