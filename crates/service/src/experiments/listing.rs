//! Lists experiments from the search index, whoever started them and however old they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::tracking::query::{
    Extreme, Field, Filter, Operator, ParseError, Query, Value as Literal, parse_field,
    parse_filter, parse_order,
};
use ::tracking::{Entity, Id, Part, Status};
use api::{Answer, ExperimentFilter, ExperimentList, ExperimentSummary};
use search_index::Index;
use serde_json::Value;
use state_machine::{ClusterState, Experiment};
use types::Timestamp;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::replica::index::experiment_in;
use crate::rpc::call::ReadOptions;
use crate::views::tracking::{add_tracked, placeholder};

/// Experiments in one list unless told otherwise.
const DEFAULT_LIST: usize = 100;
const LIVE_STATES: [&str; 4] = ["queued", "placed", "running", "stopping"];

/// A run with what its summary needs.
pub(super) struct Row {
    pub(super) entity: Entity,
    pub(super) experiment: Option<Arc<Experiment>>,
    project: String,
}

impl Row {
    pub(super) fn load(
        index: &Index,
        state: &ClusterState,
        entity: Entity,
    ) -> Result<Self, search_index::Error> {
        let name_of = |project: Id| {
            index
                .entity(project, &[])
                .map(|found| found.map(|project| project.name))
        };
        Ok(Self {
            experiment: entity
                .execution
                .map(|id| experiment_in(index, state, id))
                .transpose()?
                .flatten(),
            project: entity
                .project
                .map(name_of)
                .transpose()?
                .flatten()
                .unwrap_or_default(),
            entity,
        })
    }
}

/// The parts that a summary shows.
pub(super) fn summary_parts() -> Vec<Part> {
    let attributes = [
        Entity::CLIENT,
        Entity::QUEUE,
        Entity::REASON,
        Entity::EDITED,
        Entity::OWN_STATUS,
        Entity::IMPORTED,
    ]
    .map(|name| Part::Attributes(name.to_owned()));
    [Part::Tags].into_iter().chain(attributes).collect()
}

impl Handle {
    pub(crate) async fn read_experiments(
        &self,
        filter: &ExperimentFilter,
        read: ReadOptions,
    ) -> Result<Answer<ExperimentList>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        let (mut query, columns) = query_of(filter).map_err(|error| {
            ServiceError::new(ErrorKind::Invalid, "bad-query", error.to_string())
        })?;
        if let Some(text) = &filter.group {
            query
                .filters
                .push(Field::Sweep.equals(self.find_sweep(text).await?.id));
        }
        let unknown_state = query.filters.iter().find_map(unknown_state_warning);
        let missing = self.refresh_metrics_for(&query).await?.len();
        let tested = query.filters.iter().flat_map(Filter::fields);
        let used = query.order.iter().map(|order| &order.field).chain(tested);
        let used =
            BTreeMap::from_iter(used.filter_map(|field| Some((heading(field)?, field.clone()))));
        let found = self.with_index(move |index, state| {
            let page = index.search(&query)?;
            let rest = Query {
                cursor: page.cursor.clone(),
                ..query.clone()
            };
            let more = if page.cursor.is_some() {
                index.count(&rest)?
            } else {
                0
            };
            let rows: Result<Vec<_>, _> = page
                .entities
                .into_iter()
                .map(|entity| Row::load(index, state, entity))
                .collect();
            Ok((rows?, page.cursor, more, Arc::clone(state)))
        });
        let (rows, cursor, more, state) = found.await?;
        let columns = expand(columns, &rows);
        let summary = |row: &Row| {
            let mut summary = self.summarise_row(&state, row);
            let values = columns
                .iter()
                .map(|(name, field)| (name.clone(), value_of(field, &row.entity, &summary)));
            summary.columns = values.filter(|(_, value)| !value.is_null()).collect();
            summary
        };
        let warning = format!(
            "the metrics of {missing} experiments may be missing or outdated: they are not indexed yet, or their records are on no reachable node"
        );
        let lost = self.lost_points_warning(&rows).await?;
        let body = ExperimentList {
            experiments: rows.iter().map(summary).collect(),
            more,
            cursor,
            columns: columns.into_iter().map(|(name, _)| name).collect(),
            warnings: Vec::from_iter(
                (missing > 0)
                    .then_some(warning)
                    .into_iter()
                    .chain(lost)
                    .chain(unknown_state)
                    .chain(self.unknown_field_warning(used, &rows).await?),
            ),
        };
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body,
        })
    }

    /// Names the parameters, metrics and tags among `used` that no experiment has. They are probably misspelled.
    async fn unknown_field_warning(
        &self,
        mut used: BTreeMap<String, Field>,
        rows: &[Row],
    ) -> Result<Option<String>, ServiceError> {
        used.retain(|_, field| !rows.iter().any(|row| has_field(&row.entity, field)));
        if used.is_empty() {
            return Ok(None);
        }
        let unknown = self.with_index(move |index, _| {
            let mut names = Vec::new();
            for (name, field) in used.clone() {
                let filters = vec![Filter::Test(field, Operator::Exists, Vec::new())];
                let page = index.search(&Query {
                    filters,
                    limit: 1,
                    ..Query::default()
                })?;
                names.extend(page.entities.is_empty().then_some(name));
            }
            Ok(names)
        });
        let names = unknown.await?;
        Ok((!names.is_empty()).then(|| format!("no experiment has {}", api::abridged(&names))))
    }

    /// Names the listed runs that had an open journal on a node which has left the cluster.
    async fn lost_points_warning(&self, rows: &[Row]) -> Result<Option<String>, ServiceError> {
        let writers = self.with_index(|index, _| index.writers()).await?;
        let members = self.member_facts();
        let lost = writers.iter().filter(|(id, writer)| {
            !members.contains_key(writer) && rows.iter().any(|row| row.entity.id == *id)
        });
        let ids = Vec::from_iter(lost.map(|(id, _)| id.to_string()));
        Ok((!ids.is_empty()).then(|| {
            format!(
                "points of {} may be missing: a node that took them has left the cluster",
                api::abridged(&ids)
            )
        }))
    }

    /// The experiments that have finished or failed since then, oldest first.
    ///
    /// # Errors
    /// This node has no index.
    pub async fn ended_since(
        &self,
        since: Timestamp,
    ) -> Result<Vec<ExperimentSummary>, ServiceError> {
        let mut filter = ExperimentFilter {
            condition: Some(format!(
                "ended >= {} and state in (finished, failed)",
                since.0
            )),
            sort: vec!["ended".to_owned()],
            limit: 5_000,
            ..ExperimentFilter::default()
        };
        let mut ended = Vec::new();
        loop {
            let page = self
                .read_experiments(
                    &filter,
                    ReadOptions {
                        stale: true,
                        min_index: 0,
                    },
                )
                .await?
                .body;
            ended.extend(page.experiments);
            filter.cursor = page.cursor;
            if filter.cursor.is_none() {
                return Ok(ended);
            }
        }
    }

    pub(super) fn summarise_row(&self, state: &ClusterState, row: &Row) -> ExperimentSummary {
        let mut summary = match &row.experiment {
            Some(experiment) => self.summarise(state, experiment),
            None => self.summarise(state, &placeholder(&row.entity, self.node_id())),
        };
        add_tracked(&mut summary, &row.entity, row.project.clone());
        summary
    }
}

/// As far as the parts that were loaded show.
fn has_field(entity: &Entity, field: &Field) -> bool {
    match field {
        Field::Parameter(name) => entity.parameters.contains_key(name),
        Field::Metric(name) | Field::Extreme(name, _) => entity.metrics.contains_key(name),
        Field::Tag(name) => entity.tags.contains_key(name),
        _ => true,
    }
}

fn unknown_state_warning(filter: &Filter) -> Option<String> {
    let values = match filter {
        Filter::Test(Field::State, Operator::In | Operator::NotIn, values) => values,
        Filter::Test(..) => return None,
        Filter::All(filters) | Filter::Any(filters) => {
            return filters.iter().find_map(unknown_state_warning);
        }
        Filter::Not(filter) => return unknown_state_warning(filter),
    };
    let states = BTreeSet::from_iter(Status::ALL.map(Status::word).into_iter().chain(LIVE_STATES));
    let mut texts = values
        .iter()
        .map(|(Literal::Number(text) | Literal::Text(text))| text);
    let unknown = texts.find(|text| !states.contains(text.as_str()))?;
    Some(format!(
        "no state is named {unknown:?}; the states are {}",
        Vec::from_iter(states).join(", ")
    ))
}

/// A column's heading and field.
type Column = (String, Field);

/// Without columns of its own, a list gets the parameters, metrics and tags that it is filtered or sorted by.
fn query_of(filter: &ExperimentFilter) -> Result<(Query, Vec<Column>), ParseError> {
    let resolve = &Field::resolve;
    let exact = [
        (Field::State, &filter.state),
        (Field::User, &filter.user),
        (Field::Queue, &filter.queue),
        (Field::Name, &filter.name),
        (Field::Project, &filter.project),
    ];
    let mut query = Query {
        filters: exact
            .into_iter()
            .filter_map(|(field, value)| Some(field.equals(value.as_ref()?)))
            .collect(),
        order: filter
            .sort
            .iter()
            .map(|text| parse_order(text, resolve))
            .collect::<Result<_, _>>()?,
        cursor: filter.cursor.clone(),
        limit: if filter.limit == 0 {
            DEFAULT_LIST
        } else {
            usize::try_from(filter.limit).unwrap_or(usize::MAX)
        },
        parts: summary_parts(),
        ..Query::default()
    };
    match &filter.condition {
        Some(text) => query.filters.push(parse_filter(text, resolve)?),
        None if filter.all
            || filter.state.is_some()
            || filter.group.is_some()
            || filter.project.is_some() => {}
        None => query.filters.push(Field::State.among(LIVE_STATES)),
    }
    let chosen = filter
        .columns
        .iter()
        .map(|text| Ok((text.trim().to_owned(), parse_field(text, resolve)?)));
    let mut columns: Vec<Column> = chosen.collect::<Result<_, ParseError>>()?;
    if columns.is_empty() {
        let used = query
            .order
            .iter()
            .map(|order| &order.field)
            .chain(query.filters.iter().flat_map(Filter::fields));
        for column in used.filter_map(|field| Some((heading(field)?, field.clone()))) {
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
    }
    for (_, field) in &columns {
        let part = match field {
            Field::Parameter(_) => Part::Parameters,
            Field::Metric(_) | Field::Extreme(..) => Part::Metrics,
            _ => continue,
        };
        if !query.parts.contains(&part) {
            query.parts.push(part);
        }
    }
    Ok((query, columns))
}

fn heading(field: &Field) -> Option<String> {
    match field {
        Field::Parameter(name) => Some(format!("params.{name}")),
        Field::Metric(name) => Some(format!("metrics.{name}")),
        Field::Extreme(name, extreme) => Some(format!("metrics.{}", extreme.name_of(name))),
        Field::Tag(name) => Some(format!("tags.{name}")),
        _ => None,
    }
}

/// Replaces `params.*`, `metrics.*` and `tags.*` by the names that occur in the rows.
fn expand(columns: Vec<Column>, rows: &[Row]) -> Vec<Column> {
    let fields_of = |wildcard: &Field, entity: &Entity| -> Vec<Field> {
        match wildcard {
            Field::Parameter(_) => entity
                .parameters
                .keys()
                .cloned()
                .map(Field::Parameter)
                .collect(),
            Field::Metric(_) => entity.metrics.keys().cloned().map(Field::Metric).collect(),
            _ => entity.tags.keys().cloned().map(Field::Tag).collect(),
        }
    };
    let expanded = columns.into_iter().flat_map(|(name, field)| match &field {
        Field::Parameter(key) | Field::Metric(key) | Field::Tag(key) if key == "*" => {
            let fields = rows.iter().flat_map(|row| fields_of(&field, &row.entity));
            fields
                .filter_map(|field| Some((heading(&field)?, field)))
                .collect()
        }
        _ => BTreeMap::from([(name, field)]),
    });
    expanded.collect()
}

fn value_of(field: &Field, entity: &Entity, summary: &ExperimentSummary) -> Value {
    match field {
        Field::Id => summary.id.clone().into(),
        Field::Name => summary.name.clone().into(),
        Field::State | Field::Status => summary.state.clone().into(),
        Field::User => summary.user.clone().into(),
        Field::Project => summary.project.clone().into(),
        Field::Parent => entity.parent.map(|id| id.to_string()).into(),
        Field::Sweep => summary.group.clone().into(),
        Field::Queue => summary.queue.clone().into(),
        Field::Notes => entity.notes.clone().into(),
        Field::Archived => entity.archived.into(),
        Field::Created => summary.submitted_at.into(),
        Field::Started => summary.started_at.into(),
        Field::Ended => summary.ended_at.into(),
        Field::Parameter(name) => entity.parameters.get(name).cloned().into(),
        Field::Tag(name) => entity.tags.get(name).cloned().into(),
        Field::Metric(name) => number(entity.metrics.get(name).map(|summary| summary.last.value())),
        Field::Extreme(name, extreme) => {
            let whole = entity.metrics.get(&extreme.name_of(name));
            let of_metric = entity.metrics.get(name).map(|summary| match extreme {
                Extreme::Min => summary.min(),
                Extreme::Max => summary.max(),
            });
            number(whole.map(|summary| summary.last.value()).or(of_metric))
        }
        // `Field::resolve` yields none of these.
        Field::ProjectId | Field::Updated | Field::Position | Field::Attribute(_) => Value::Null,
    }
}

/// JSON has no NaN or infinity, so these are text.
fn number(value: Option<f64>) -> Value {
    match value {
        Some(value) if !value.is_finite() => value.to_string().into(),
        value => value.into(),
    }
}
