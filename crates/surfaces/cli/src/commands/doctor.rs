//! `muster doctor`.

mod environment;
mod jobs;

use std::process::ExitCode;

use api::DoctorView;

use super::Session;
use crate::client::{encode, parse};
use crate::error::Error;
use crate::output;

/// Options of `muster doctor`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Only these nodes: names, ids or prefixes
    #[arg(value_name = "NODE")]
    machines: Vec<String>,
    /// Also test each node with real jobs: a plain one, a Python environment, its free GPUs, and one across two nodes
    #[arg(long)]
    run: bool,
    /// How long those jobs may take
    #[arg(long, value_name = "TIME", value_parser = types::parse_duration, default_value = "5m", requires = "run")]
    timeout: types::DurationMs,
}

/// Fails when something is missing that a machine's settings ask for.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let names: Vec<_> = arguments.machines.iter().map(|name| encode(name)).collect();
    let path = match names.is_empty() {
        true => "/doctor".to_owned(),
        false => format!("/doctor?node={}", names.join(",")),
    };
    let mut bytes = session.read(&path).await?;
    let mut view: DoctorView = parse(&bytes, "a list of checks")?;
    if arguments.run {
        let results = jobs::run(&view, arguments.timeout.into(), session).await?;
        // The nodes have learned from the jobs whether their package index responds.
        view = parse(&session.read(&path).await?, "a list of checks")?;
        for (node, check) in results {
            let mut machines = view.machines.iter_mut();
            if let Some(machine) = machines.find(|machine| machine.id == node) {
                machine.checks.push(check);
            }
        }
        bytes = serde_json::to_vec(&view)
            .expect("a view has only text keys")
            .into();
    }
    session.print(&bytes, "a list of checks", output::doctor)?;
    let mut checks = view.machines.iter().flat_map(|machine| &machine.checks);
    Ok(match checks.any(|check| check.state == "missing") {
        true => ExitCode::FAILURE,
        false => ExitCode::SUCCESS,
    })
}
