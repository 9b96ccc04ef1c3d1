//! Lists and shows sweeps, including those whose members are archived.

use std::sync::Arc;

use ::tracking::query::{Field, Query};
use ::tracking::{Entity, Id, Kind, Part};
use api::{Answer, GroupMemberView, GroupSummary, GroupView, StateCount};
use search_index::Sweep;
use state_machine::{Attempt, ClusterState, Experiment, ExperimentPhase, Group};
use types::GroupId;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::replica::index::experiment_in;
use crate::rpc::call::ReadOptions;
use crate::views::experiment::{node_ref, reason, state_word};
use crate::views::tracking::last_values;

/// Most sweeps in a list: an answer stays under 8 MiB.
const MAX_SWEEPS: u32 = 10_000;
/// Longest description of an archived sweep.
const MAX_DESCRIPTION: usize = 300;

/// Metrics of one member that are shown: a table has no room for more.
const MAX_METRICS: usize = 64;

/// The last values of a member's metrics.
struct Metrics {
    values: Vec<api::MetricView>,
    are_partial: bool,
    is_edited: bool,
}

impl Handle {
    /// A sweep by its id, by a name that no newer experiment has, or else by a unique prefix of its id.
    pub(super) async fn find_sweep(&self, text: &str) -> Result<Sweep, ServiceError> {
        let mut prefix = text.to_owned();
        if text.parse::<GroupId>().is_err() {
            let is_free = Box::pin(self.find_subject(text, Vec::new()))
                .await
                .is_err_and(|error| error.kind == ErrorKind::NotFound);
            let named = self.with_index(move |index, _| index.sweep_named(&prefix));
            let own = text.starts_with("g-").then(|| text.to_owned());
            prefix =
                (named.await?.or(own).filter(|_| is_free)).ok_or_else(|| unknown_group(text))?;
        }
        let mut found = self
            .with_index(move |index, _| index.sweeps(&prefix, 8))
            .await?;
        match found.len() {
            0 => Err(unknown_group(text)),
            1 if text != "g-" => Ok(found.remove(0)),
            _ => Err(ambiguous_group(
                text,
                found.into_iter().map(|sweep| sweep.id),
            )),
        }
    }

    pub(super) async fn sweep_summary(&self, text: &str) -> Result<GroupSummary, ServiceError> {
        Ok(summary(
            &self.inner.consensus.state(),
            &self.find_sweep(text).await?,
        ))
    }

    pub(super) async fn read_groups(
        &self,
        read: ReadOptions,
    ) -> Result<Answer<Vec<GroupSummary>>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        self.with_index(move |index, state| {
            let body = index
                .sweeps("", MAX_SWEEPS)?
                .iter()
                .map(|sweep| summary(state, sweep))
                .collect();
            Ok(Answer {
                index: state.applied().0,
                age_ms,
                body,
            })
        })
        .await
    }

    /// The members of a sweep, in order.
    pub(super) async fn sweep_members(
        &self,
        sweep: &Sweep,
    ) -> Result<Vec<Arc<Experiment>>, ServiceError> {
        let query = Query::all(Kind::Run, vec![Field::Sweep.equals(&sweep.id)]);
        let found = self.with_index(move |index, state| {
            index
                .all(&query)?
                .iter()
                .map(|entity| experiment_in(index, state, entity.id))
                .collect::<Result<Vec<_>, _>>()
        });
        let mut members: Vec<_> = found.await?.into_iter().flatten().collect();
        members.sort_by_key(|member| member.group.map(|place| place.number));
        Ok(members)
    }

    async fn last_metrics(&self, ids: Vec<Id>) -> Result<Vec<Metrics>, ServiceError> {
        let missing = self.refresh_metrics(Some(ids.clone())).await?;
        let read = self.with_index(move |index, _| {
            let load = |id: &Id| {
                let parts = [Part::Metrics, Part::Attributes(Entity::EDITED.to_owned())];
                let entity = index.entity(*id, &parts)?;
                Ok(Metrics {
                    values: entity
                        .iter()
                        .flat_map(last_values)
                        .take(MAX_METRICS)
                        .collect(),
                    are_partial: missing.contains(id),
                    is_edited: entity
                        .is_some_and(|run| run.attributes.contains_key(Entity::EDITED)),
                })
            };
            ids.iter().map(load).collect()
        });
        read.await
    }

    pub(super) async fn read_group(
        &self,
        text: &str,
        read: ReadOptions,
    ) -> Result<Answer<GroupView>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        let sweep = self.find_sweep(text).await?;
        let members = self.sweep_members(&sweep).await?;
        let state = self.inner.consensus.state();
        let varied = match hot_group(&state, &sweep) {
            Some(group) => group.varied.clone(),
            None => sweep.varied.iter().map(|(name, _)| name.clone()).collect(),
        };
        let members: Vec<&Experiment> = members.iter().map(AsRef::as_ref).collect();
        let metrics = self
            .last_metrics(members.iter().map(|member| member.id).collect())
            .await?;
        let rows = members
            .iter()
            .zip(metrics)
            .map(|(member, metrics)| member_view(&state, &varied, member, metrics));
        let mut summary = summary(&state, &sweep);
        // From the same read as the rows.
        summary.states = state_counts(|word| {
            members.iter().filter(|one| state_word(one) == word).count() as u64
        });
        let body = GroupView {
            experiments: rows.collect(),
            summary,
        };
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body,
        })
    }
}

pub(super) fn unknown_group(text: &str) -> ServiceError {
    let error = ServiceError::new(
        ErrorKind::NotFound,
        "unknown-group",
        format!("there is no group {text:?}"),
    );
    error.hint("`muster ls --groups` lists them")
}

fn ambiguous_group(text: &str, ids: impl Iterator<Item = String>) -> ServiceError {
    let message = format!(
        "{text:?} matches several groups ({}): give more characters",
        ids.collect::<Vec<_>>().join(", ")
    );
    ServiceError::new(ErrorKind::Conflict, "ambiguous", message)
}

fn hot_group<'a>(state: &'a ClusterState, sweep: &Sweep) -> Option<&'a Arc<Group>> {
    sweep
        .id
        .parse::<GroupId>()
        .into_iter()
        .find_map(|id| state.group(id))
}

fn state_counts(count_of: impl Fn(&str) -> u64) -> Vec<StateCount> {
    let order = [
        "queued", "placed", "running", "stopping", "finished", "failed", "stopped",
    ];
    let counts = order.map(|word| StateCount {
        state: word.to_owned(),
        count: count_of(word),
    });
    counts.into_iter().filter(|one| one.count > 0).collect()
}

/// An archived sweep has no record of its own, so its members describe it.
fn summary(state: &ClusterState, sweep: &Sweep) -> GroupSummary {
    let (name, description) = match hot_group(state, sweep) {
        Some(group) => (group.name.clone(), group.sweep.clone()),
        None => {
            let varied: Vec<_> = sweep
                .varied
                .iter()
                .map(|(name, values)| format!("{name}={values}"))
                .collect();
            (
                sweep
                    .name
                    .rsplit_once('.')
                    .map_or(&*sweep.name, |(name, _number)| name)
                    .to_owned(),
                varied.join(" ").chars().take(MAX_DESCRIPTION).collect(),
            )
        }
    };
    GroupSummary {
        id: sweep.id.clone(),
        name,
        sweep: description,
        user: sweep.user.clone(),
        submitted_at: sweep.created.0,
        states: state_counts(|word| {
            sweep
                .states
                .iter()
                .filter(|(state, _)| state == word)
                .map(|(_, count)| count)
                .sum()
        }),
    }
}

fn member_view(
    state: &ClusterState,
    varied: &[String],
    experiment: &Experiment,
    metrics: Metrics,
) -> GroupMemberView {
    let last = experiment.attempts.last();
    let rank = last.and_then(|attempt| attempt.ranks.first());
    let parameters = experiment.spec.parameters.iter();
    GroupMemberView {
        number: experiment.group.map_or(0, |place| place.number.into()),
        id: experiment.id.to_string(),
        state: state_word(experiment).to_owned(),
        reason: reason(state, experiment) + if metrics.is_edited { " (edited)" } else { "" },
        node: rank.map(|rank| node_ref(state, &rank.placement.node)),
        parameters: parameters
            .filter(|(name, _)| varied.contains(name))
            .cloned()
            .collect(),
        started_at: last.and_then(Attempt::all_started_at).map(|at| at.0),
        exited_at: last.and_then(|last| last.end.as_ref()).map(|end| end.at.0),
        ended_at: match &experiment.phase {
            ExperimentPhase::Ended { at, .. } => Some(at.0),
            ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
        },
        metrics: metrics.values,
        metrics_unknown: match metrics.are_partial {
            true => "its metrics may be missing or outdated: its records could not all be read"
                .to_owned(),
            false => String::new(),
        },
    }
}
