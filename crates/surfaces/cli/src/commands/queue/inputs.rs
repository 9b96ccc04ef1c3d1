//! `muster queue inputs`.

use api::{SecretRequest, TaskInputs};
use types::HostMount;

use crate::client::{Request, encode, parse};
use crate::commands::Session;
use crate::commands::options::variable;
use crate::commands::secret::secret_request;
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster queue inputs`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The queue
    queue: String,
    /// Set an environment variable, which every user can read (repeatable)
    #[arg(long = "env", value_name = "NAME[=VALUE]", value_parser = variable)]
    variables: Vec<(String, String)>,
    /// Pass a secret of the user who enqueues the task, or a shared one (repeatable)
    #[arg(long = "secret", value_name = "[VARIABLE=]NAME", value_parser = secret_request)]
    secrets: Vec<SecretRequest>,
    /// Use a directory of the node, at TARGET in a container, read-only with :ro (repeatable)
    #[arg(long = "mount", value_name = "PATH[:TARGET][:ro]")]
    mounts: Vec<HostMount>,
    /// Remove all earlier inputs
    #[arg(long)]
    clear: bool,
}

/// Adds what is given, and prints the result.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let path = format!("/queues/{}/inputs", encode(&arguments.queue));
    let mut answer = session.read(&path).await?;
    let known: TaskInputs = parse(&answer, "inputs")?;
    let mut wanted = if arguments.clear {
        TaskInputs::default()
    } else {
        known.clone()
    };
    replace(
        &mut wanted.variables,
        arguments.variables.clone(),
        |(name, _)| name,
    );
    replace(&mut wanted.secrets, arguments.secrets.clone(), variable_of);
    let mounts = arguments.mounts.iter().map(ToString::to_string);
    replace(&mut wanted.mounts, mounts.collect(), |mount| {
        mount
            .trim_end_matches(":ro")
            .rsplit(':')
            .next()
            .unwrap_or_default()
    });
    if wanted != known {
        answer = session.change(|| Request::json(&path, &wanted)).await?;
    }
    session.print(&answer, "inputs", |inputs: &TaskInputs, _| {
        let variables = inputs
            .variables
            .iter()
            .map(|(name, value)| format!("--env {name}={value}"));
        let secrets = inputs
            .secrets
            .iter()
            .map(|secret| format!("--secret {}={}", variable_of(secret), secret.name));
        let mounts = inputs.mounts.iter().map(|mount| format!("--mount {mount}"));
        let all: Vec<_> = variables.chain(secrets).chain(mounts).collect();
        let all = if all.is_empty() {
            "no inputs".to_owned()
        } else {
            all.join(" ")
        };
        plain(&format!("each ClearML task in {}: {all}", arguments.queue))
    })
}

fn variable_of(secret: &SecretRequest) -> &str {
    if secret.variable.is_empty() {
        &secret.name
    } else {
        &secret.variable
    }
}

/// Adds each item in place of any with the same key.
fn replace<T>(items: &mut Vec<T>, new: Vec<T>, key: fn(&T) -> &str) {
    for item in new {
        items.retain(|old| key(old) != key(&item));
        items.push(item);
    }
}
