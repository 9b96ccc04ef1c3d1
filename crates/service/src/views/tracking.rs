//! Presents tracked runs in the same types as scheduled experiments.

use std::sync::Arc;

use ::tracking::{Entity, Part, Status};
use api::{CauseView, ExperimentSummary, FileDifference, MetricView, SourceChanges};
use serde_json::Value;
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
        "hydra" => "Hydra",
        _ => "ClearML",
    };
    let (server, id) = (
        entity.attribute(Entity::SOURCE_SERVER),
        entity.attribute(Entity::SOURCE_ID),
    );
    let reason = match (entity.status, entity.attribute(Entity::REASON)) {
        _ if !server.is_empty() && entity.attribute(Entity::SOURCE_REVISION).is_empty() => {
            format!("its import from {server} is not finished")
        }
        (Status::Lost, _) if !server.is_empty() => {
            format!("imported from {server} while {id} was running there")
        }
        (status, _) if !server.is_empty() && status != Status::Queued => {
            format!("imported from {server}, where it is {id}")
        }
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

/// A client may end a run without giving a time. Its last change then counts.
pub(crate) fn end_time(entity: &Entity) -> Option<types::Timestamp> {
    entity
        .ended
        .or(entity.status.is_final().then_some(entity.last_update()))
}

/// Adds to the reason of a run in `state` what that state does not tell.
pub(crate) fn add_remarks(reason: &mut String, state: &str, entity: &Entity) {
    let status = entity.status.word();
    if entity.attributes.contains_key(Entity::OWN_STATUS)
        && entity.status.is_final()
        && status != state
    {
        *reason = format!("{reason} (its first run {status})");
    }
    if let Some(attempt) = entity.tags.get(Entity::DISCARDED_ATTEMPT) {
        *reason = format!("{reason} (of attempt {attempt}; its job started over)");
    }
    if entity.attributes.contains_key(Entity::EDITED) {
        reason.push_str(" (edited)");
    }
}

/// Adds what is tracked to the summary of the run's execution or [`placeholder`].
pub(crate) fn add_tracked(summary: &mut ExperimentSummary, entity: &Entity, project: String) {
    summary.id = entity.id.to_string();
    summary.name.clone_from(&entity.name);
    summary.user.clone_from(&entity.user);
    summary.submitted_at = entity.created.0;
    summary.project = project;
    summary.tags.clone_from(&entity.tags);
    // The scheduler holds the tasks of a queue that it does not know in its default queue. The search index has the same rule.
    let is_in_named_queue =
        entity.execution == Some(entity.id) && summary.queue != QueueName::default().to_string();
    if let Some(queue) = entity
        .attributes
        .get(Entity::QUEUE)
        .filter(|_| !is_in_named_queue)
    {
        summary.queue.clone_from(queue);
    }
    if entity.execution.is_none() {
        entity.status.word().clone_into(&mut summary.state);
        entity
            .attribute(Entity::QUEUE)
            .clone_into(&mut summary.queue);
        summary.reason = reason_of(entity);
        summary.started_at = entity.started.map(|at| at.0);
        summary.exited_at = None;
        summary.ended_at = end_time(entity).map(|at| at.0);
        summary.resources.clear();
    }
    summary.edited = entity.attributes.contains_key(Entity::EDITED);
    add_remarks(&mut summary.reason, &summary.state, entity);
}

/// The last value of each metric.
pub(crate) fn last_values(entity: &Entity) -> impl Iterator<Item = MetricView> {
    entity.metrics.iter().map(|(name, summary)| MetricView {
        name: name.clone(),
        step: summary.last.step,
        value: summary.last.value(),
    })
}

/// The parts that [`recorded_changes`] and [`recorded_packages`] need.
pub(crate) fn script_parts() -> Vec<Part> {
    [Entity::SCRIPT, Entity::QUEUE]
        .map(|name| Part::Attributes(name.to_owned()))
        .into()
}

fn script_field(entity: &Entity, name: &str) -> Value {
    serde_json::from_str(entity.attribute(&format!("{}{name}", Entity::SCRIPT))).unwrap_or_default()
}

/// The commit and uncommitted changes that a ClearML client recorded. Outside a repository it records the whole script.
pub(crate) fn recorded_changes(entity: &Entity) -> Option<SourceChanges> {
    let text = |name| {
        script_field(entity, name)
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let (commit, diff) = (text("version_num"), text("diff"));
    if commit.is_empty() && !diff.is_empty() && text("repository").is_empty() {
        let path = text("entry_point");
        let head = format!(
            "--- /dev/null\n+++ b/{path}\n@@ -0,0 +1,{} @@\n",
            diff.lines().count()
        );
        let script = FileDifference {
            path,
            change: "added".to_owned(),
            diff: diff
                .lines()
                .fold(head, |text, line| text + "+" + line + "\n"),
            note: String::new(),
        };
        return Some(SourceChanges {
            experiment: entity.id.to_string(),
            untracked: vec![script],
            ..SourceChanges::default()
        });
    }
    (!commit.is_empty()).then(|| SourceChanges {
        experiment: entity.id.to_string(),
        commit,
        branch: text("branch"),
        remote: text("repository"),
        diff_bytes: diff.len() as u64,
        diff,
        ..SourceChanges::default()
    })
}

/// The pinned packages that a ClearML client or agent recorded.
pub(crate) fn recorded_packages(entity: &Entity) -> Vec<(String, String)> {
    let listed = script_field(entity, "requirements")["pip"].take();
    let texts = listed
        .as_array()
        .map_or(std::slice::from_ref(&listed), Vec::as_slice);
    let lines = texts
        .iter()
        .filter_map(Value::as_str)
        .flat_map(str::lines)
        .filter(|line| !line.starts_with('#'));
    let pins = lines.filter_map(|line| line.split_once("=="));
    pins.map(|(name, version)| (name.trim().to_owned(), version.trim().to_owned()))
        .collect()
}
