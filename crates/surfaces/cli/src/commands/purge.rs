//! `muster purge`.

use api::ExperimentSummary;
use hyper::Method;

use super::Session;
use crate::client::{Payload, Request, encode};
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster purge`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Experiments: ids, id prefixes or names
    #[arg(required = true, value_name = "EXPERIMENT")]
    experiments: Vec<String>,
    /// The reason, for the audit log
    #[arg(long, default_value = "", value_name = "TEXT")]
    reason: String,
}

/// Deletes what ended experiments left, one after the other.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    for experiment in &arguments.experiments {
        let (id, reason) = (encode(experiment), encode(&arguments.reason));
        let path = format!("/experiments/{id}/outputs?reason={reason}");
        let purge = || Request::new(Method::DELETE, path.clone(), Payload::empty());
        let bytes = session.change(purge).await?;
        session.print(
            &bytes,
            "an experiment",
            |purged: &ExperimentSummary, _look| {
                let (id, name) = (plain(&purged.id), plain(&purged.name));
                format!("{id}  {name}  outputs deleted, except any that a model version names; the disk space is freed within a day")
            },
        )?;
    }
    Ok(())
}
