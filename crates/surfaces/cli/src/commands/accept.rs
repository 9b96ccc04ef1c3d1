//! `muster accept`.

use api::ExperimentSummary;
use hyper::Method;

use super::Session;
use crate::client::{Payload, Request, encode};
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster accept`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// Attempt number (default: the newest that succeeded after it was marked lost)
    #[arg(long, value_name = "N")]
    attempt: Option<u32>,
}

/// Takes a success that came after its attempt was given up for the result.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let mut path = format!("/experiments/{}/accept", encode(&arguments.experiment));
    if let Some(attempt) = arguments.attempt {
        path = format!("{path}?attempt={attempt}");
    }
    let accept = || Request::new(Method::POST, path.clone(), Payload::empty());
    let bytes = session.change(accept).await?;
    session.print(
        &bytes,
        "an experiment",
        |accepted: &ExperimentSummary, _look| {
            let (id, state) = (plain(&accepted.id), plain(&accepted.state));
            format!("{id}  {}  {state}", plain(&accepted.name))
        },
    )
}
