//! `muster secret`.

use std::path::PathBuf;

use api::{SecretRequest, SecretView, SetSecretRequest};
use hyper::Method;
use types::{SecretValue, check_secret_name};

use super::Session;
use crate::client::{Payload, Request, encode};
use crate::error::Error;
use crate::{output, secret_input};

/// What to do with secrets, which experiments use by `run --secret`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create or update a secret, from a hidden prompt, a file or standard input
    Set {
        /// Its name, which is also the name of its environment variable
        #[arg(value_parser = name)]
        name: String,
        /// Read it from standard input; a value is rejected here, to keep it out of your shell history
        #[arg(value_name = "-", num_args = 0..)]
        source: Vec<String>,
        /// Read it from a file
        #[arg(long, value_name = "FILE", conflicts_with = "source")]
        from_file: Option<PathBuf>,
        /// Let all members use it; only you and administrators can change it
        #[arg(long)]
        shared: bool,
    },
    /// List your secrets, with who set and last used them
    Ls,
    /// Delete a secret; running jobs keep its value
    Rm {
        /// Its name
        #[arg(value_parser = name)]
        name: String,
        /// Delete the shared secret of this name
        #[arg(long)]
        shared: bool,
    },
}

fn name(text: &str) -> Result<String, String> {
    check_secret_name(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

/// `[VARIABLE=]NAME` of `muster run --secret`.
pub(super) fn secret_request(text: &str) -> Result<SecretRequest, String> {
    let (variable, secret) = text.split_once('=').unwrap_or((text, text));
    let secret = name(secret)
        .map_err(|error| format!("{error}; write NAME or VARIABLE=NAME, never the value itself"))?;
    Ok(SecretRequest {
        variable: name(variable)?,
        name: secret,
    })
}

pub(super) async fn run(command: &Command, session: &Session) -> Result<(), Error> {
    match command {
        Command::Ls => {
            let text = |secrets: &Vec<SecretView>, look: &_| output::secrets(secrets, look);
            session.show("/secrets", "a list of secrets", text).await
        }
        Command::Set {
            name,
            source,
            from_file,
            shared,
        } => {
            if !source.is_empty() && *source != ["-"] {
                return Err(Error::SecretArgument { name: name.clone() });
            }
            let value = secret_input::read(from_file.as_deref(), name, &session.terminal)?;
            set(name, value, *shared, session).await
        }
        Command::Rm { name, shared } => {
            let path = format!("/secrets/{}?shared={shared}", encode(name));
            let remove = || Request::new(Method::DELETE, path.clone(), Payload::empty());
            let left = session.change(remove).await?;
            let text = |_left: &Vec<SecretView>, _look: &_| format!("{name} is forgotten");
            session.print(&left, "a list of secrets", text)
        }
    }
}

async fn set(name: &str, value: SecretValue, shared: bool, session: &Session) -> Result<(), Error> {
    if value.reveal().len() < SecretValue::MIN_HIDDEN_BYTES {
        session.terminal.warn(&format!(
            "it has fewer than {} characters: it is not masked in job output",
            SecretValue::MIN_HIDDEN_BYTES
        ));
    }
    let body = SetSecretRequest { value, shared };
    let path = format!("/secrets/{}", encode(name));
    let bytes = session.change(|| Request::json(&path, &body)).await?;
    let whom = if shared { "all members" } else { "you alone" };
    let text = |_all: &Vec<SecretView>, _look: &_| {
        format!("{name} is set, for {whom}  (muster run --secret {name} …)")
    };
    session.print(&bytes, "a list of secrets", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_used_under_its_name_or_another() {
        let request = secret_request("HF_TOKEN").unwrap();
        assert_eq!(
            (request.name, request.variable),
            ("HF_TOKEN".into(), "HF_TOKEN".into())
        );
        let request = secret_request("TOKEN=HF_TOKEN").unwrap();
        assert_eq!(
            (request.name, request.variable),
            ("HF_TOKEN".into(), "TOKEN".into())
        );
        let error = secret_request("TOKEN=hf-4711").unwrap_err();
        assert!(error.contains("never the value"), "{error}");
    }
}
