//! `muster edit`.

use api::{EditRequest, ExperimentDetail, ExperimentSummary};

use super::{Session, sweep_members};
use crate::client::{Request, encode, parse};
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster edit`.
#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("change").required(true).multiple(true)))]
pub struct Arguments {
    /// Ids, id prefixes or names of experiments, or ids of sweeps
    #[arg(required = true, value_name = "EXPERIMENT")]
    experiments: Vec<String>,
    /// Rename it
    #[arg(long, group = "change")]
    name: Option<String>,
    /// Move it to this project, which is created if necessary; '' for none
    #[arg(long, group = "change")]
    project: Option<String>,
    /// Replace its notes
    #[arg(long, group = "change", value_name = "TEXT")]
    notes: Option<String>,
    /// Add a tag; may be repeated
    #[arg(long = "tag", group = "change", value_name = "NAME[=VALUE]")]
    tags: Vec<String>,
    /// Remove a tag; may be repeated
    #[arg(long = "untag", group = "change", value_name = "NAME")]
    removed_tags: Vec<String>,
    /// Set a parameter, for example of a ClearML draft; may be repeated
    #[arg(long = "param", group = "change", value_name = "NAME=VALUE", value_parser = assignment)]
    parameters: Vec<(String, String)>,
    /// Remove a parameter; may be repeated
    #[arg(long = "unset-param", group = "change", value_name = "NAME")]
    removed_parameters: Vec<String>,
}

/// The project and tags of a new experiment.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Labels {
    /// Put it into this project, which is created if necessary
    #[arg(long, help_heading = None)]
    project: Option<String>,
    /// Add a tag (repeatable)
    #[arg(long = "tag", value_name = "NAME[=VALUE]", help_heading = None)]
    tags: Vec<String>,
}

impl Labels {
    /// The same for a copy of `original`, which stays in its project unless another is given.
    pub(super) async fn for_copy_of(
        &self,
        original: &str,
        session: &Session,
    ) -> Result<Self, Error> {
        let bytes = session
            .read(&format!("/experiments/{}", encode(original)))
            .await?;
        let summary = parse::<ExperimentDetail>(&bytes, "an experiment")?.summary;
        // Copies keep the name, so it may mean an earlier copy with other parameters.
        if !summary.id.starts_with(original) {
            let note = format!("copying {}, the newest experiment of that name", summary.id);
            session.terminal.note(&note);
        }
        let inherited = summary.project;
        Ok(Self {
            project: (self.project.clone()).or((!inherited.is_empty()).then_some(inherited)),
            tags: self.tags.clone(),
        })
    }

    /// The experiments run anyway, so a failure is only a warning.
    pub(super) async fn apply(&self, ids: &[String], session: &Session) {
        let request = EditRequest {
            project: self.project.clone(),
            tags: self
                .tags
                .iter()
                .map(|text| tag(text))
                .map(|(name, value)| (name, Some(value)))
                .collect(),
            ..EditRequest::default()
        };
        for id in ids.iter().filter(|_| request != EditRequest::default()) {
            let path = format!("/experiments/{}/edit", encode(id));
            if let Err(error) = session.change(|| Request::json(&path, &request)).await {
                return session.terminal.warn(&format!(
                    "{id} lacks its project and tags, which `muster edit` can add: {error}"
                ));
            }
        }
    }
}

/// A plain label has an empty value.
fn tag(text: &str) -> (String, String) {
    assignment(text).unwrap_or_else(|_label| (text.to_owned(), String::new()))
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let changes = |set: Vec<(String, String)>, removed: &[String]| {
        let removed = removed.iter().map(|name| (name.clone(), None));
        removed
            .chain(set.into_iter().map(|(name, value)| (name, Some(value))))
            .collect()
    };
    let request = EditRequest {
        name: arguments.name.clone(),
        project: arguments.project.clone(),
        notes: arguments.notes.clone(),
        tags: changes(
            arguments.tags.iter().map(|text| tag(text)).collect(),
            &arguments.removed_tags,
        ),
        parameters: changes(arguments.parameters.clone(), &arguments.removed_parameters),
    };
    for text in &arguments.experiments {
        let ids = match sweep_members::sweep(text, session).await? {
            Some(sweep) => sweep
                .experiments
                .into_iter()
                .map(|member| member.id)
                .collect(),
            None => vec![text.clone()],
        };
        for id in ids {
            let path = format!("/experiments/{}/edit", encode(&id));
            let bytes = session.change(|| Request::json(&path, &request)).await?;
            session.print(&bytes, "an experiment", |edited: &ExperimentSummary, _| {
                format!("{}  {}  edited", plain(&edited.id), plain(&edited.name))
            })?;
        }
    }
    Ok(())
}
