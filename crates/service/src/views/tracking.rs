//! Presents tracked runs in the same types as scheduled experiments.

use std::sync::Arc;

use ::tracking::{Entity, Status};
use api::{CauseView, ExperimentSummary, MetricView};
use state_machine::{Experiment, ExperimentPhase};
use types::{Author, ExperimentSpec, LogIndex, NodeId, QueueName};

/// An experiment without command or attempts, for a run that muster does not execute.
pub(crate) fn placeholder(entity: &Entity, node: &NodeId) -> Experiment {
    Experiment {
        id: entity.id,
        spec: Arc::new(ExperimentSpec::default()),
        group: None,
        author: Author {
            user: entity.user.clone(),
            ..Author::node(node.clone())
        },
        request: None,
        submitted_at: entity.created,
        submitted_index: LogIndex(0),
        queue: QueueName::default(),
        priority: 0,
        rank: 0,
        held: None,
        yields: None,
        moving: None,
        checkpoints: Vec::new(),
        phase: ExperimentPhase::Active,
        stop_requested: None,
        attempts: Vec::new(),
    }
}

/// Why a run that muster does not execute has its status.
pub(crate) fn reason_of(entity: &Entity) -> String {
    let client = match entity.attribute(Entity::CLIENT) {
        "mlflow" => "MLflow",
        _ => "ClearML",
    };
    let reason = match (entity.status, entity.attribute(Entity::REASON)) {
        (Status::Draft, _) => format!("a {client} draft"),
        (Status::Queued, _) => format!(
            "waiting for a clearml-agent on queue {}",
            entity.attribute(Entity::QUEUE)
        ),
        (Status::Lost, _) => format!("its {client} client stopped reporting"),
        (_, "") => format!("tracked by {client}"),
        (_, reason) => format!("tracked by {client}: {reason}"),
    };
    if entity.archived {
        format!("{reason} (archived)")
    } else {
        reason
    }
}

/// How such a run ended.
pub(crate) fn end_of(entity: &Entity) -> Option<CauseView> {
    let has_ended = entity.status.is_final() || entity.status == Status::Lost;
    has_ended.then(|| CauseView {
        kind: entity.status.word().to_owned(),
        text: entity.status.word().to_owned(),
        evidence: Vec::new(),
        exit_code: i32::from(entity.status != Status::Finished),
        advice: Vec::new(),
        findings: Vec::new(),
    })
}

/// Adds what is tracked to the summary of the run's execution or [`placeholder`].
pub(crate) fn add_tracked(summary: &mut ExperimentSummary, entity: &Entity, project: String) {
    summary.id = entity.id.to_string();
    summary.name.clone_from(&entity.name);
    summary.user.clone_from(&entity.user);
    summary.submitted_at = entity.created.0;
    summary.project = project;
    summary.tags.clone_from(&entity.tags);
    if entity.execution.is_none() {
        entity.status.word().clone_into(&mut summary.state);
        entity
            .attribute(Entity::QUEUE)
            .clone_into(&mut summary.queue);
        summary.reason = reason_of(entity);
        summary.started_at = entity.started.map(|at| at.0);
        summary.ended_at = entity.ended.map(|at| at.0);
        summary.resources.clear();
    }
}

/// The last value of each metric.
pub(crate) fn last_values(entity: &Entity) -> impl Iterator<Item = MetricView> {
    entity.metrics.iter().map(|(name, summary)| MetricView {
        name: name.clone(),
        step: summary.last.step,
        value: summary.last.value(),
    })
}
