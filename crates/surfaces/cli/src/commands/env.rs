//! `muster env`.

use api::ClientVariables;

use super::Session;
use crate::client::{Request, parse};
use crate::error::Error;

/// Prints `export` lines. Over HTTP they hold the address and token that this command itself uses.
pub(super) async fn run(session: &Session) -> Result<(), Error> {
    let variables = match session.client.url_and_token() {
        Some((url, token)) => session
            .read("/me")
            .await
            .map(|_| ClientVariables::new(&url, token))?,
        None => parse(
            &session
                .change(|| Request::json("/client-variables", &()))
                .await?,
            "variables",
        )?,
    };
    if session.terminal.json {
        return session
            .terminal
            .print(&serde_json::to_string(&variables).expect("wire types have string keys only"));
    }
    let lines = variables
        .variables
        .iter()
        .map(|(name, value)| format!("export {name}='{}'\n", value.replace('\'', r"'\''")));
    session.terminal.print(&lines.collect::<String>())
}
