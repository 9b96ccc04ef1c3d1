//! `muster delete`.

use std::process::ExitCode;

use api::ErasureView;
use hyper::Method;

use super::Session;
use crate::client::{Payload, Request, encode, parse};
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "This cannot be undone. The exit code is 3 while a node still holds data; the leader keeps trying, and \
                        running the command again shows the progress."
)]
pub struct Arguments {
    /// Whole ids of ended experiments, or of models that were logged outside a run
    #[arg(required = true, value_name = "ID")]
    experiments: Vec<String>,
    /// The reason, which stays in the audit log
    #[arg(long, default_value = "", value_name = "TEXT")]
    reason: String,
}

/// The exit code while a node has not confirmed; 2 is for usage errors.
const INCOMPLETE: u8 = 3;

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let mut is_complete = true;
    for experiment in &arguments.experiments {
        let path = format!(
            "/experiments/{}?reason={}",
            encode(experiment),
            encode(&arguments.reason)
        );
        let bytes = session
            .change(|| Request::new(Method::DELETE, path.clone(), Payload::empty()).making_copies())
            .await?;
        is_complete &= parse::<ErasureView>(&bytes, "an erasure")?
            .pending
            .is_empty();
        session.print(&bytes, "an erasure", |erasure, _| report(erasure))?;
    }
    Ok(if is_complete {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(INCOMPLETE)
    })
}

fn report(erasure: &ErasureView) -> String {
    let list = |lines: &[String]| {
        lines
            .iter()
            .map(|line| format!("  - {}\n", plain(line)))
            .collect::<String>()
    };
    let id = plain(&erasure.experiment);
    let progress = match erasure.pending.as_slice() {
        [] => format!("{id} is erased from every node.\n"),
        pending => format!(
            "{id} is deleted, but these nodes still hold data and will erase it when they can:\n{}",
            list(pending)
        ),
    };
    let related = match erasure.related.join(", ") {
        ids if ids.is_empty() => ids,
        ids => format!(
            "So are its runs, models and registered versions: {}.\n",
            plain(&ids)
        ),
    };
    format!(
        "{progress}{related}Not erased:\n{}",
        list(&erasure.not_reached)
    )
}
