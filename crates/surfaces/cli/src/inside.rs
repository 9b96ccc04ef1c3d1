//! Inside a running experiment: the way there, and what goes back and forth.

mod keys;
mod talk;
mod terminal;

use api::{EnterRequest, SessionRequest, SessionView};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;

use crate::client::{Client, Request, encode, parse};
use crate::error::Error;

pub(crate) use talk::{Signals, Talked, Typed, talk};
pub(crate) use terminal::{need_terminal, terminal_name, terminal_view};

/// Asks for the right to go inside.
///
/// # Errors
/// It does not run, is another user's, or the cluster does not answer.
pub(crate) async fn open(
    client: &Client,
    experiment: &str,
    request: &SessionRequest,
) -> Result<SessionView, Error> {
    let path = format!("/experiments/{}/sessions", encode(experiment));
    let answer = client.ask(Request::json(&path, request)).await?;
    parse(&answer, "a ticket for a session")
}

/// Goes inside.
///
/// # Errors
/// It is over, or its node does not answer.
pub(crate) async fn enter(client: &Client, ticket: &str) -> Result<TokioIo<Upgraded>, Error> {
    let ticket = ticket.to_owned();
    let request = Request::json("/sessions", &EnterRequest { ticket });
    client.upgrade(request).await
}
