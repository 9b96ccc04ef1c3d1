//! The models that a run logged. Their ids differ from run to run, so they are paired by name.

use std::collections::BTreeMap;

use ::tracking::query::{Field, Order, Query};
use ::tracking::{Entity, Id, Kind, Part};
use formats::log_directory;
use state_machine::Experiment;

use super::{Parameters, Results, details_of, external, parts};
use crate::error::ServiceError;
use crate::experiments::verification::files::pattern_of;
use crate::handle::Handle;
use crate::rpc::caller::Caller;

impl Handle {
    /// The details of a run, and the settings and last metrics of its models. Renames their files, whose paths start with `prefix`,
    /// and notes which cannot be compared.
    pub(super) async fn details_with_models(
        &self,
        caller: &Caller,
        (job, run): (&Experiment, Option<&Entity>),
        prefix: &str,
        results: &mut Results,
    ) -> Result<Parameters, ServiceError> {
        // A job that no client has edited has no entity, but it may have models.
        let (id, run_name) = run.map_or((job.id, &job.spec.name), |run| (run.id, &run.name));
        let mut query = Query::all(Kind::Model, vec![Field::Parent.equals(id)])
            .with([parts(), vec![Part::Metrics]].concat());
        query.order = vec![Order::by(Field::Position, false)];
        let mut models = self.search_pages(caller, query).await?.entities;
        // The job's own run spans all attempts.
        let last = job.attempts.last().filter(|_| prefix.is_empty());
        models.retain(|model| last.is_none_or(|last| model.created >= last.placed_at));

        let elsewhere = models.iter().chain(run);
        let elsewhere =
            elsewhere.flat_map(|entity| external::files(entity, |uri| results.has_file_at(uri)));
        let elsewhere = Vec::from_iter(elsewhere);
        results.left_out.extend(elsewhere);

        let mut details = run.map(details_of).unwrap_or_default();
        let mut counts = BTreeMap::new();
        for model in models {
            let own_name = own_name(&model.name, run_name);
            let name = pattern_of(own_name);
            let label = match *counts
                .entry(name.clone())
                .and_modify(|count| *count += 1)
                .or_insert(1)
            {
                1 => name,
                count => format!("{name} #{count}"),
            };
            results.rename_directory(
                &format!("{prefix}models/{}/", model.id),
                &format!("{prefix}models/[{label}]/"),
            );

            // MLflow copies the run's parameters.
            let parameters = model.parameters.iter().filter(|(name, value)| {
                run.and_then(|run| run.parameters.get(*name)) != Some(value)
            });
            let parameters =
                parameters.map(|(name, value)| (format!("parameter {name}"), value.clone()));
            let events = self.hash_of_events(&model).await?;
            let all = details_of(&model)
                .into_iter()
                .chain([("the name".to_owned(), log_directory::pattern_of(own_name))])
                .chain(parameters)
                .chain(metrics_of(&model, id))
                .chain(events.map(|hash| ("curves and plots".to_owned(), hash)));
            details.extend(
                all.map(|(name, value)| (format!("{} of model {label}", name.trim_end()), value)),
            );
        }
        Ok(details)
    }
}

/// A model's name without that of its run, which `ClearML` puts in front.
fn own_name<'a>(name: &'a str, run_name: &str) -> &'a str {
    match name.strip_prefix(run_name) {
        Some("") => "model",
        rest => (rest.and_then(|rest| rest.strip_prefix(" - "))).unwrap_or(name),
    }
}

fn metrics_of(model: &Entity, run: Id) -> impl Iterator<Item = (String, String)> {
    model.metrics.iter().map(move |(name, one)| {
        // MLflow's names hold the run and the data set of an evaluation.
        let name = name.replace(&format!("\"{run}\","), "");
        let parts = name
            .strip_prefix('@')
            .map(serde_json::from_str::<Vec<Option<String>>>);
        let name = match parts {
            Some(Ok(parts)) => format!(
                "({})",
                Vec::from_iter(parts.into_iter().flatten()).join(", ")
            ),
            _ => name,
        };
        (
            format!("metric {name}"),
            format!("{} {} {}", one.last.value(), one.min(), one.max()),
        )
    })
}

impl Results {
    fn has_file_at(&self, uri: &str) -> bool {
        let path = uri
            .strip_prefix("file://")
            .filter(|path| path.starts_with(types::WORKSPACE_PATH));
        path.is_some_and(|path| {
            (self.files.keys()).any(|(_, output)| path.ends_with(&format!("/{output}")))
        })
    }

    fn rename_directory(&mut self, from: &str, to: &str) {
        let moved = Vec::from_iter(
            self.files
                .extract_if(.., |(_, path), _| path.starts_with(from)),
        );
        for ((rank, path), hash) in moved {
            self.files.insert((rank, path.replacen(from, to, 1)), hash);
        }
    }
}
