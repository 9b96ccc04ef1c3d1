//! Experiments as people see them.

use std::sync::Arc;

use std::collections::BTreeMap;

use ::tracking::query::{Field, Query};
use ::tracking::{Entity, Id, Kind, Part};
use api::{
    Answer, ExperimentDetail, ExperimentFilter, ExperimentList, ExperimentSummary, LedgerEntryView,
    LoggedModelView, NodeRefView, WhyNodeView, WhyView,
};
use state_machine::{Attempt, ClusterState, Experiment, ExperimentPhase, LedgerEntry, RankRecord};

use crate::auth::secrets::secret_request;
use crate::error::ServiceError;
use crate::experiments::listing::{Row, summary_parts};
use crate::experiments::spec_views::{
    data_request, mount_texts, origin_view, request_of, resources_view, source_view,
};
use crate::handle::{Handle, view_now};
use crate::replica::index::index_error;
use crate::replica::lookup::Subject;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::storage::environment::installed_environment;
use crate::views::experiment::{
    attempt_view, checkpoint_view, ledger_view, named_cause_view, node_ref, reason, state_word,
    with_names,
};
use crate::views::overuse;
use crate::views::tracking::{end_of, placeholder, reason_of, recorded_changes, script_parts};

impl Handle {
    /// Lists experiments.
    ///
    /// # Errors
    /// No majority answers (unless a stale answer will do).
    pub async fn experiments(
        &self,
        caller: &Caller,
        filter: ExperimentFilter,
        read: ReadOptions,
    ) -> Result<Answer<ExperimentList>, ServiceError> {
        if filter.is_search() && !self.is_replica() {
            self.require_tracking()?;
        }
        match self
            .call(caller, Request::Experiments(filter, read), None)
            .await?
        {
            Reply::Experiments(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    /// Explains where an experiment stands.
    ///
    /// # Errors
    /// Nothing or several fit the text, or no majority answers.
    pub async fn why(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<Answer<WhyView>, ServiceError> {
        match self
            .call(caller, Request::Why(id.to_owned(), read), None)
            .await?
        {
            Reply::Why(mut answer) => {
                answer.body.findings = self.live_findings(caller, &answer.body).await;
                Ok(answer)
            }
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn read_record(
        &self,
        text: &str,
        read: ReadOptions,
    ) -> Result<Answer<Experiment>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        Ok(Answer {
            index: self.inner.consensus.state().applied().0,
            age_ms,
            body: self.find(text).await?,
        })
    }

    pub(crate) async fn read_experiment(
        &self,
        text: &str,
        read: ReadOptions,
    ) -> Result<Answer<ExperimentDetail>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        let mut parts = summary_parts();
        parts.extend([
            Part::Parameters,
            Part::Attributes(Entity::SUBMITTED.to_owned()),
        ]);
        let Subject {
            id,
            entity,
            experiment,
        } = self.find_subject(text, parts).await?;
        let (state, experiment) = (self.inner.consensus.state(), experiment.map(Arc::new));
        let mut body = match (&experiment, &entity) {
            (Some(experiment), _) => self.detail(&state, experiment),
            (None, Some(entity)) => self.detail(&state, &placeholder(entity, self.node_id())),
            (None, None) => return Err(index_error(format!("{id} has no record"))),
        };
        let ids = [
            Some(id),
            experiment
                .as_ref()
                .map(|one| one.id)
                .filter(|execution| *execution != id),
        ];
        body.history = self
            .history(&state, ids.into_iter().flatten().collect())
            .await?;
        if let Some(entity) = entity {
            self.add_tracked_detail(&state, &mut body, entity, experiment)
                .await?;
        }
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body,
        })
    }

    async fn history(
        &self,
        state: &ClusterState,
        ids: Vec<Id>,
    ) -> Result<Vec<LedgerEntryView>, ServiceError> {
        let hot = state
            .ledger()
            .filter(|entry| entry.experiment.is_some_and(|id| ids.contains(&id)));
        let mut entries: Vec<LedgerEntry> = hot.cloned().collect();
        let end = state.first_hot_sequence();
        if end > 0 {
            let archived = self.with_index(move |index, _| {
                ids.iter()
                    .map(|id| index.archived_history(*id, end))
                    .collect::<Result<Vec<_>, _>>()
            });
            entries.extend(archived.await?.into_iter().flatten());
        }
        entries.sort_by_key(|entry| entry.sequence);
        self.ledger_views(state, entries).await
    }

    /// Audit entries, with the old and new values of edits. These are kept outside the audit log, so that they can be erased.
    pub(crate) async fn ledger_views(
        &self,
        state: &ClusterState,
        entries: Vec<LedgerEntry>,
    ) -> Result<Vec<LedgerEntryView>, ServiceError> {
        let mut views: Vec<_> = entries
            .iter()
            .map(|entry| ledger_view(state, entry))
            .collect();
        let is_edit = |entry: &LedgerEntry| entry.action == state_machine::Action::Changed;
        if entries.iter().any(is_edit) {
            let replaced = self.with_index(move |index, _| {
                let read = |entry: &LedgerEntry| {
                    if is_edit(entry) {
                        index.replaced(entry.index)
                    } else {
                        Ok(None)
                    }
                };
                entries.iter().map(read).collect::<Result<Vec<_>, _>>()
            });
            for (view, text) in views.iter_mut().zip(replaced.await?) {
                view.detail.extend(text.map(|text| format!(" ({text})")));
            }
        }
        Ok(views)
    }

    /// `body` was made from `experiment`.
    async fn add_tracked_detail(
        &self,
        state: &ClusterState,
        body: &mut ExperimentDetail,
        entity: Entity,
        experiment: Option<Arc<Experiment>>,
    ) -> Result<(), ServiceError> {
        let models =
            Query::all(Kind::Model, vec![Field::Parent.equals(entity.id)]).with(vec![Part::Tags]);
        let found = self.with_index(move |index, state| {
            Ok((
                Row::load(index, state, entity.clone())?,
                index.search(&models)?,
            ))
        });
        let (mut row, mut models) = found.await?;
        // A newer state would not match the attempts and the cause.
        row.experiment = experiment;
        (models.entities).retain(|model| !model.tags.contains_key(Entity::DISCARDED_ATTEMPT));
        body.summary = self.summarise_row(state, &row);
        let entity = row.entity;
        if entity.execution.is_none() {
            body.submitted_by.clone_from(&entity.user);
            body.cause = end_of(&entity);
        }
        // A task that names only a branch learns its commit when it runs.
        let unresolved = body
            .source
            .as_mut()
            .filter(|source| source.revision.is_empty() && !source.remote.is_empty());
        if let Some(source) = unresolved {
            let task = self
                .find_subject(&entity.id.to_string(), script_parts())
                .await?
                .entity;
            if let Some(code) = task.as_ref().and_then(recorded_changes) {
                source.revision = code.commit + if code.diff.is_empty() { "" } else { "+" };
            }
        }
        body.executed_as = entity
            .execution
            .filter(|id| *id != entity.id)
            .map(|id| id.to_string());
        body.parent = entity.parent.map(|id| id.to_string());
        body.changed_registry = (entity.attributes_under(Entity::SUBMITTED))
            .any(|(what, _)| what == Entity::REGISTRY_CHANGES);
        body.notes = entity.notes;
        body.parameters = Vec::from_iter(entity.parameters);
        let view = |model: Entity| LoggedModelView {
            id: model.id.to_string(),
            name: model.name,
        };
        body.models = models.entities.into_iter().map(view).collect();
        Ok(())
    }

    fn detail(&self, state: &ClusterState, experiment: &Experiment) -> ExperimentDetail {
        let spec = &experiment.spec;
        let stop_rule = spec.policy.stop_rule.as_ref();
        let gone = state.outputs_gone(experiment, self.cluster_time());
        ExperimentDetail {
            summary: self.summarise(state, experiment),
            options: request_of(spec).into(),
            submitted_by: with_names(state, &experiment.author.to_string()),
            command: spec.command.clone(),
            filled_command: spec.filled_command(),
            origin: spec.origin.map(origin_view),
            stop_when: stop_rule.map(ToString::to_string).unwrap_or_default(),
            cost_microdollars: experiment.cost(self.cluster_time()),
            max_cost_microdollars: spec.policy.max_cost_microdollars,
            outputs: crate::experiments::spec_views::output_texts(&spec.outputs),
            data: spec.data.iter().map(data_request).collect(),
            working_directory: spec.working_directory.clone(),
            variables: spec.variables.clone(),
            secrets: spec.sandbox.secrets.iter().map(secret_request).collect(),
            parameters: spec.parameters_and_arguments(),
            source: spec.source.as_ref().map(source_view),
            environment: installed_environment(experiment),
            mounts: mount_texts(&spec.sandbox),
            container: spec.sandbox.container.clone(),
            resources: resources_view(&spec.resources),
            retries_node_lost: spec.policy.retries_node_lost,
            retries_failed: spec.policy.retries_failed,
            time_limit_ms: spec.policy.time_limit_ms.0,
            idle_limit_ms: spec.policy.idle_limit_ms.0,
            priority: experiment.priority,
            checkpoint_directory: spec.policy.checkpoint_directory.clone(),
            checkpoint_request: spec
                .policy
                .checkpoint_request
                .map_or_else(String::new, |request| request.to_string()),
            checkpoints: experiment.checkpoints.iter().map(checkpoint_view).collect(),
            attempts: experiment
                .attempts
                .iter()
                .map(|attempt| attempt_view(state, attempt, gone.as_deref(), self.cluster_time()))
                .collect(),
            cause: match &experiment.phase {
                ExperimentPhase::Ended { cause, .. } => Some(named_cause_view(state, cause)),
                ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
            },
            stop_requested_by: experiment
                .stop_requested
                .as_ref()
                .map(|stop| with_names(state, &stop.by)),
            history: Vec::new(),
            notes: String::new(),
            parent: None,
            executed_as: None,
            changed_registry: false,
            not_submitted: super::spec_views::not_submitted(spec),
            models: Vec::new(),
        }
    }

    pub(crate) async fn read_why(
        &self,
        text: &str,
        read: ReadOptions,
    ) -> Result<Answer<WhyView>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        let subject = self.find_subject(text, summary_parts()).await?;
        let tracked = subject.entity.filter(|entity| entity.execution.is_none());
        let experiment = subject
            .experiment
            .or_else(|| Some(placeholder(tracked.as_ref()?, self.node_id())));
        let experiment =
            experiment.ok_or_else(|| index_error(format!("{} has no record", subject.id)))?;
        let state = self.inner.consensus.state();
        let mut body = WhyView {
            id: experiment.id.to_string(),
            state: state_word(&experiment).to_owned(),
            summary: reason(&state, &experiment),
            position: 0,
            rule: String::new(),
            estimate: String::new(),
            renting: String::new(),
            possible_ever: true,
            nodes: Vec::new(),
            warnings: experiment
                .current_attempt()
                .map_or_else(Vec::new, |attempt| overuse::of_attempt(&state, attempt)),
            cause: match &experiment.phase {
                ExperimentPhase::Ended { cause, .. } => Some(named_cause_view(&state, cause)),
                ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
            },
            findings: Vec::new(),
        };
        if let Some(entity) = &tracked {
            (body.state, body.summary) = (entity.status.word().to_owned(), reason_of(entity));
        }
        if matches!(experiment.phase, ExperimentPhase::Queued { .. }) {
            self.explain_wait(&state, &experiment, &mut body);
        } else if body.state == "placed" {
            body.summary += &format!(
                "; it starts once its packages, code and data are in place, and `muster logs {}` shows any build",
                body.id
            );
        }
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body,
        })
    }

    fn explain_wait(&self, state: &ClusterState, experiment: &Experiment, body: &mut WhyView) {
        let view = self.view();
        let config = self.scheduler_config(state);
        let explanation = scheduler::explain(state, &view, view_now(), experiment, &config);
        body.summary = with_names(state, &explanation.summary);
        body.position = explanation.position as u64;
        body.rule = explanation.rule;
        body.estimate = explanation.estimate;
        body.possible_ever = explanation.possible_ever;
        let node = |node: scheduler::NodeExplanation| {
            let (verdict, reasons) = match node.verdict {
                scheduler::Verdict::Fits => ("fits", Vec::new()),
                scheduler::Verdict::Short(reasons) => ("short", reasons),
                scheduler::Verdict::Impossible(reasons) => ("impossible", reasons),
            };
            let id = node.node.to_string();
            WhyNodeView {
                node: NodeRefView {
                    id,
                    name: node.name,
                },
                verdict: verdict.to_owned(),
                reasons,
            }
        };
        body.nodes = explanation.nodes.into_iter().map(node).collect();
        self.add_renting(state, experiment, body);
    }

    pub(crate) fn summarise(
        &self,
        state: &ClusterState,
        experiment: &Experiment,
    ) -> ExperimentSummary {
        let last = experiment.attempts.last();
        let ranks = || last.into_iter().flat_map(|attempt| &attempt.ranks);
        let node = |rank: &RankRecord| node_ref(state, &rank.placement.node);
        ExperimentSummary {
            id: experiment.id.to_string(),
            edited: false,
            name: experiment.spec.name.clone(),
            state: state_word(experiment).to_owned(),
            user: experiment.author.user.clone(),
            group: experiment.group.map(|place| place.group.to_string()),
            queue: experiment.queue.to_string(),
            node: ranks().next().map(node),
            nodes: ranks().map(node).collect(),
            submitted_at: experiment.submitted_at.0,
            started_at: last.and_then(Attempt::all_started_at).map(|at| at.0),
            exited_at: last.and_then(|last| last.end.as_ref()).map(|end| end.at.0),
            ended_at: match &experiment.phase {
                ExperimentPhase::Ended { at, .. } => Some(at.0),
                ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
            },
            attempts: u32::try_from(experiment.attempts.len()).unwrap_or(u32::MAX),
            reason: match &experiment.phase {
                ExperimentPhase::Queued { .. } => self.why_queued(state, experiment),
                ExperimentPhase::Active | ExperimentPhase::Ended { .. } => {
                    reason(state, experiment)
                }
            },
            resources: experiment.spec.resources.to_string(),
            project: String::new(),
            tags: BTreeMap::new(),
            columns: BTreeMap::new(),
        }
    }
}
