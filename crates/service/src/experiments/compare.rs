//! Experiments side by side: what was asked for, what ran, what came out, and what differs in the code.

mod changes;
mod diff;
mod tracked;
mod trees;

use ::tracking::{Entity, Part};
use api::{CompareView, ComparedView, MetricView, NodeRefView, SourceDifference};
use state_machine::{Attempt, Experiment, ExperimentPhase};
use types::Environment;

use self::trees::different_files;
use crate::error::{ErrorKind, ServiceError};
use crate::experiments::listing::summary_parts;
use crate::experiments::spec_views::{origin_view, source_view};
use crate::handle::{Handle, now};
use crate::records::run::Selection;
use crate::replica::index::index_error;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::views::experiment::{first_facts, reason, state_word};
use crate::views::tracking::{add_remarks, end_time, placeholder, reason_of};

/// Most experiments in one comparison: as many columns as a wide screen has room for.
const MAX_COMPARED: usize = 8;
/// How long it waits for the metrics of each.
const METRICS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(6);

impl Handle {
    /// Puts experiments side by side.
    ///
    /// # Errors
    /// Fewer than two or too many are named, one of them is unknown, or no majority answers (unless a stale answer will
    /// do). Code or metrics that cannot be had are part of the answer.
    pub async fn compare(
        &self,
        caller: &Caller,
        ids: &[String],
        read: ReadOptions,
    ) -> Result<CompareView, ServiceError> {
        if !(2..=MAX_COMPARED).contains(&ids.len()) {
            let message = format!("{} experiments cannot be compared", ids.len());
            let error = ServiceError::new(ErrorKind::Invalid, "bad-number", message);
            return Err(error.hint(format!("name 2 to {MAX_COMPARED} of them")));
        }
        let mut experiments = Vec::with_capacity(ids.len());
        let mut entities = Vec::with_capacity(ids.len());
        for id in ids {
            let subject = self
                .subject(
                    caller,
                    id,
                    [
                        summary_parts(),
                        tracked::parts(),
                        vec![Part::Parameters, Part::Events],
                    ]
                    .concat(),
                    read,
                )
                .await?;
            let stand_in = || Some(placeholder(subject.entity.as_ref()?, self.node_id()));
            experiments.push(
                subject
                    .experiment
                    .or_else(stand_in)
                    .ok_or_else(|| index_error(format!("{id} has no record")))?,
            );
            entities.push(subject.entity);
        }
        let mut compared = Vec::with_capacity(experiments.len());
        for (experiment, entity) in experiments.iter().zip(entities) {
            let mut view = self.compared(experiment);
            let read = tokio::time::timeout(
                METRICS_TIMEOUT,
                self.last_values(entity.as_ref(), experiment),
            );
            match read.await {
                Ok(Ok(found)) => (view.metrics, view.metrics_unknown) = found,
                Ok(Err(error)) => view.metrics_unknown = error.message,
                Err(_late) => "its records were not read in time: try again"
                    .clone_into(&mut view.metrics_unknown),
            }
            if let Some(entity) = entity {
                add_tracked(&mut view, entity);
            }
            match self.installed((experiment.id, experiment)).await {
                Ok(installed) => view.installed = installed,
                Err(error) => tracing::debug!(%error, "list of packages not read"), // Its hash is among the facts.
            }
            compared.push(view);
        }
        let mut sources = Vec::with_capacity(experiments.len() - 1);
        // One after the other: each holds files that differ in memory.
        for other in &experiments[1..] {
            sources.push(self.source_difference(&experiments[0], other).await);
        }
        Ok(CompareView {
            experiments: compared,
            sources,
        })
    }

    /// The last value of each metric, and why some may be missing.
    async fn last_values(
        &self,
        entity: Option<&Entity>,
        experiment: &Experiment,
    ) -> Result<(Vec<MetricView>, String), ServiceError> {
        let id = entity.map_or(experiment.id, |entity| entity.id);
        let run = self
            .open_run(id, entity, Some(experiment), Selection::default())
            .await?;
        let views = run
            .summaries()
            .await?
            .into_iter()
            .map(|(name, points)| MetricView {
                name,
                step: points.last.step,
                value: points.last.value,
            });
        Ok((views.collect(), run.warnings().join("; ")))
    }

    async fn source_difference(&self, first: &Experiment, other: &Experiment) -> SourceDifference {
        let mut difference = SourceDifference {
            experiment: other.id.to_string(),
            files: Vec::new(),
            more: 0,
            unknown: String::new(),
        };
        let trees = (first.spec.source.as_ref(), other.spec.source.as_ref());
        let (Some(old), Some(new)) = trees else {
            if trees.0.is_some() != trees.1.is_some() {
                "one of them has no code".clone_into(&mut difference.unknown);
            }
            return difference;
        };
        if old.tree == new.tree {
            return difference;
        }
        match different_files(self, old.tree, new.tree).await {
            Ok((files, more)) => (difference.files, difference.more) = (files, more),
            Err(error) => difference.unknown = error.message,
        }
        difference
    }

    fn compared(&self, experiment: &Experiment) -> ComparedView {
        let state = self.inner.consensus.state();
        let names = self.member_facts();
        let spec = &experiment.spec;
        let last = experiment.attempts.last();
        let end = last.and_then(|attempt| attempt.end.as_ref());
        let nodes = last.into_iter().flat_map(|attempt| &attempt.ranks);
        let nodes = nodes.map(|rank| {
            let node = &rank.placement.node;
            NodeRefView {
                id: node.to_string(),
                name: names
                    .get(node)
                    .map_or_else(|| node.short().to_owned(), |facts| facts.name.clone()),
            }
        });
        let data = spec.data.iter().map(|data| {
            let version = format!("{} ({})", data.version, data.tree);
            (data.name.clone(), version)
        });
        let variables = spec.variables.iter();
        let variables = variables.map(|(name, value)| {
            (
                name.clone(),
                types::fill_parameters(value, &spec.parameters),
            )
        });
        ComparedView {
            id: experiment.id.to_string(),
            name: spec.name.clone(),
            state: state_word(experiment).to_owned(),
            reason: match &experiment.phase {
                ExperimentPhase::Queued { .. } | ExperimentPhase::Active => String::new(),
                ExperimentPhase::Ended { .. } => reason(&state, experiment),
            },
            user: experiment.author.user.clone(),
            origin: spec.origin.map(origin_view),
            command: spec.command.clone(),
            filled_command: spec.filled_command(),
            working_directory: spec.working_directory.clone(),
            parameters: spec.parameters_and_arguments(),
            variables: spec.variables.clone(),
            filled_variables: variables.collect(),
            environment: match &spec.environment {
                Environment::Host => "host".to_owned(),
                Environment::Locked(lock) => format!("{} ({})", lock.summary, lock.spec),
            },
            installed: Vec::new(),
            data: data.collect(),
            inputs: super::spec_views::other_inputs(spec),
            tracked: Vec::new(),
            source: spec.source.as_ref().map(source_view),
            resources: spec.resources.to_string(),
            attempts: u32::try_from(experiment.attempts.len()).unwrap_or(u32::MAX),
            nodes: nodes.collect(),
            cost_microdollars: experiment.cost(self.cluster_time()),
            facts: last.and_then(first_facts),
            ran_ms: last.and_then(ran_ms),
            cpu_ms: end.map_or(0, |end| end.cpu_ms.0),
            peak_memory_bytes: end.map_or(0, |end| end.peak_memory_bytes),
            metrics: Vec::new(),
            metrics_unknown: String::new(),
        }
    }
}

/// How long it ran, or has run; none if it never started.
fn ran_ms(attempt: &Attempt) -> Option<u64> {
    let started = attempt.all_started_at()?;
    let end = attempt.end.as_ref().map_or_else(now, |end| end.at);
    Some(end.since(started).0)
}

fn add_tracked(view: &mut ComparedView, entity: Entity) {
    if entity.execution.is_none() {
        (view.state, view.reason) = (entity.status.word().to_owned(), reason_of(&entity));
        view.ran_ms = entity
            .started
            .map(|started| end_time(&entity).unwrap_or_else(now).since(started).0);
        view.environment.clear();
        view.resources.clear();
    }
    view.tracked = tracked::details(&entity);
    add_remarks(&mut view.reason, &view.state, &entity);
    (view.id, view.name) = (entity.id.to_string(), entity.name);
    view.parameters = Vec::from_iter(entity.parameters);
}
