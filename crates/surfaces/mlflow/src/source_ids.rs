//! Translates the ids that imported experiments, runs and models had at their source, which clients may go on using.

use serde_json::Value;
use service::Tracker;
use service::registry::RUN;
use tracking::query::{Field, Filter, Query, Value as Literal};
use tracking::{Entity, Kind, Part};

use crate::input::Input;
use crate::runs::PARENT_TAG;
use crate::{Error, experiments};

/// The input of a call with muster's ids in the links that it stores; `None` if it has no ids of a source.
pub(crate) async fn with_own_ids(
    tracker: &Tracker,
    group: &str,
    input: &Value,
) -> Result<Option<Value>, Error> {
    let mut resolved = with_own_experiments(tracker, input).await?;
    // The points of a batch usually name one model.
    let mut last: Option<(&str, Option<Entity>)> = None;
    for (pointer, kind, text) in links(group, input) {
        if last.as_ref().is_none_or(|(known, _)| *known != text) {
            last = Some((
                text,
                tracker
                    .imported(kind, text.trim_start_matches("m-"), Vec::new())
                    .await?,
            ));
        }
        if let Some((_, Some(entity))) = &last
            && let Some(place) = resolved
                .get_or_insert_with(|| input.clone())
                .pointer_mut(&pointer)
        {
            let prefix = if kind == Kind::Model { "m-" } else { "" };
            *place = format!("{prefix}{}", entity.id).into();
        }
    }
    Ok(resolved)
}

/// The place, kind and text of each link that is long enough to be a source's id.
fn links<'a>(group: &str, input: &'a Value) -> Vec<(String, Kind, &'a str)> {
    let listed = ["metrics", "models", "tags"].into_iter().flat_map(|list| {
        let items = input[list].as_array().into_iter().flatten().enumerate();
        items.map(move |(index, item)| (Some((list, index)), item))
    });
    let mut links = Vec::new();
    for (place, item) in [(None, input)].into_iter().chain(listed) {
        let fields = [
            ("model_id", Kind::Model, true),
            ("value", Kind::Run, item["key"] == PARENT_TAG),
            // Elsewhere it names the run that the call is about.
            ("run_id", Kind::Run, group == "model-versions"),
        ];
        for (field, kind, is_link) in fields {
            if let Some(text) = item[field]
                .as_str()
                .filter(|text| is_link && text.len() >= 32)
            {
                let within = place.map(|(list, index)| format!("/{list}/{index}"));
                links.push((
                    format!("{}/{field}", within.unwrap_or_default()),
                    kind,
                    text,
                ));
            }
        }
    }
    links
}

/// The same for experiments, whose ids at the source are short.
async fn with_own_experiments(tracker: &Tracker, input: &Value) -> Result<Option<Value>, Error> {
    let mut resolved = None;
    for name in ["experiment_id", "experiment_ids"] {
        let mut ids: Vec<_> = Input(input).texts(name).collect();
        if ids.iter().all(|id| id == "0") {
            continue;
        }
        let filters = [Entity::SOURCE_ID.to_owned(), format!("{}*", Entity::JOINED)]
            .map(|name| Field::Attribute(name).among(ids.iter().filter(|id| *id != "0")));
        let query = Query::all(Kind::Project, vec![Filter::Any(filters.into())])
            .with(vec![Part::Attributes(Entity::IMPORTED.to_owned())]);
        let projects = tracker.search(query).await?.entities;
        if projects.is_empty() {
            continue;
        }
        for id in ids.iter_mut().filter(|id| *id != "0") {
            let mut matches = projects.iter().filter(|project| {
                project.attribute(Entity::SOURCE_ID) == id
                    || project
                        .attributes
                        .contains_key(&format!("{}{id}", Entity::JOINED))
            });
            match (matches.next(), matches.next()) {
                (Some(project), None) => *id = experiments::experiment_id(Some(project.id)),
                (Some(_), Some(_)) => {
                    return Err(Error::invalid(format!(
                        "several imported experiments had the id {id}: use the name"
                    )));
                }
                (None, _) => {}
            }
        }
        let value = if input[name].is_array() {
            ids.into()
        } else {
            ids.concat().into()
        };
        resolved.get_or_insert_with(|| input.clone())[name] = value;
    }
    Ok(resolved)
}

/// Replaces the source's ids in the conditions on a version's run and on a run's parent. The index translates the others.
pub(crate) async fn with_own_runs(tracker: &Tracker, mut query: Query) -> Result<Query, Error> {
    let fields = [
        Field::Attribute(RUN.to_owned()),
        Field::Tag(PARENT_TAG.to_owned()),
    ];
    let mut waiting = Vec::from_iter(&mut query.filters);
    while let Some(filter) = waiting.pop() {
        match filter {
            Filter::All(filters) | Filter::Any(filters) => waiting.extend(filters),
            Filter::Not(filter) => waiting.push(filter),
            Filter::Test(field, _, values) if fields.contains(field) => {
                for Literal::Text(id) | Literal::Number(id) in values {
                    if let Some(run) = tracker.imported(Kind::Run, id, Vec::new()).await? {
                        *id = run.id.to_string();
                    }
                }
            }
            Filter::Test(..) => {}
        }
    }
    Ok(query)
}
