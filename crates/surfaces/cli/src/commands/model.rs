//! `muster model`.

use api::{AliasRequest, ExperimentDetail, ModelVersionView, ModelView, RegisterModelRequest};

use super::Session;
use crate::client::{Request, encode, parse};
use crate::error::Error;
use crate::output;
use crate::output::amounts::plain;

/// The subcommands of `muster model`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List registered models with their versions and aliases
    Ls,
    /// Register an output of an experiment as the next version of a model
    Register {
        /// The model, which is created if necessary
        name: String,
        /// Id, id prefix or name of the experiment
        experiment: String,
        /// A file or directory that `muster get --list` shows
        path: String,
        /// Take the files of this attempt (default: the last)
        #[arg(long, value_name = "NUMBER")]
        attempt: Option<u32>,
    },
    /// Point an alias, such as `production`, at a version
    Alias {
        /// The model
        name: String,
        /// The alias
        alias: String,
        /// The version
        #[arg(required_unless_present = "remove")]
        version: Option<u32>,
        /// Remove the alias
        #[arg(long, conflicts_with = "version")]
        remove: bool,
    },
}

pub(super) async fn run(command: &Command, session: &Session) -> Result<(), Error> {
    match command {
        Command::Ls => {
            session
                .show(
                    "/models",
                    "a list of models",
                    |models: &Vec<ModelView>, look| output::models(models, look),
                )
                .await
        }
        Command::Register {
            name,
            experiment,
            path,
            attempt,
        } => {
            let request = RegisterModelRequest {
                experiment: experiment.clone(),
                path: super::get::output_name(experiment, path, session).await?,
                attempt: *attempt,
            };
            let bytes = session
                .change(|| Request::json(&format!("/models/{}/versions", encode(name)), &request))
                .await?;
            let shown = session
                .read(&format!("/experiments/{}", encode(experiment)))
                .await?;
            let ExperimentDetail {
                cause,
                origin,
                summary,
                ..
            } = parse(&shown, "an experiment")?;
            if let Some(origin) = origin.filter(|_| summary.name == *experiment) {
                let note = format!(
                    "these are the files of {}, a {} of {}",
                    summary.id, origin.how, origin.experiment
                );
                session.terminal.note(&plain(&note));
            }
            if cause.is_none() {
                let warning = "the experiment has not ended: the version keeps the files as they are now, while its outputs may still change";
                session.terminal.warn(warning);
            }
            session.print(&bytes, "a model version", |new: &ModelVersionView, _| {
                format!("registered {} version {}", plain(name), new.version)
            })
        }
        Command::Alias {
            name,
            alias,
            version,
            ..
        } => {
            let path = format!("/models/{}/aliases/{}", encode(name), encode(alias));
            session
                .change(|| Request::json(&path, &AliasRequest { version: *version }))
                .await?;
            session.terminal.note(&plain(&match version {
                Some(version) if alias.parse::<u64>().is_ok() => format!(
                    "the alias {alias} is version {version} for MLflow clients; in muster's commands, {name}@{alias} still means version {alias}"
                ),
                Some(version) => format!("{name}@{alias} is version {version}"),
                None => format!("{name}@{alias} is removed"),
            }));
            Ok(())
        }
    }
}
