//! Runs, with their parameters, tags and inputs.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Order};
use tracking::{Edit, Entity, Kind, Part, Section, Status};

use crate::experiments::{self, ARTIFACT_LOCATION, check_active, experiment_id, lifecycle};
use crate::input::{Input, pairs};
use crate::metrics::{self, Points};
use crate::{Error, restart, search, source_ids};

pub(crate) const NAME_TAG: &str = "mlflow.runName";
pub(crate) const NOTES_TAG: &str = "mlflow.note.content";
pub(crate) const PARENT_TAG: &str = "mlflow.parentRunId";
/// The models that MLflow 2 logged, as a JSON list.
const HISTORY_TAG: &str = "mlflow.log-model.history";
/// Prefix of empty attributes by which searches find runs that used a dataset.
pub(crate) const DATASET: &str = "mlflow/dataset_";
/// Prefixes of attributes that hold inputs and outputs as JSON.
pub(crate) const DATASET_INPUT: &str = "mlflow/input/";
/// A field of a stored input: how many were logged before it.
const POSITION: &str = "position";
pub(crate) const MODEL_INPUT: &str = "mlflow/model_input/";
pub(crate) const MODEL_OUTPUT: &str = "mlflow/model_output/";

pub(crate) const fn status_word(status: Status) -> &'static str {
    match status {
        Status::Draft | Status::Queued => "SCHEDULED",
        Status::Running => "RUNNING",
        Status::Finished => "FINISHED",
        Status::Failed => "FAILED",
        Status::Stopped | Status::Lost => "KILLED",
    }
}

pub(crate) fn artifact_uri(run: &Entity) -> String {
    let own = || format!("mlflow-artifacts:/{}", experiment_id(run.project));
    let root = run
        .attributes
        .get(ARTIFACT_LOCATION)
        .cloned()
        .unwrap_or_else(own);
    format!("{}/{}/artifacts", root.trim_end_matches('/'), run.id)
}

fn info(run: &Entity) -> Value {
    let mut info = json!({
        "run_id": run.id,
        "run_uuid": run.id,
        "run_name": run.name,
        "experiment_id": experiment_id(run.project),
        "user_id": run.user,
        "status": status_word(run.status),
        "start_time": run.started.unwrap_or(run.created),
        "artifact_uri": artifact_uri(run),
        "lifecycle_stage": lifecycle(run),
    });
    if let Some(ended) = run.ended {
        info["end_time"] = json!(ended);
    }
    info
}

fn view(run: &Entity) -> Value {
    let mut tags = pairs(&run.tags);
    tags.push(json!({"key": NAME_TAG, "value": run.name}));
    tags.extend((!run.notes.is_empty()).then(|| json!({"key": NOTES_TAG, "value": run.notes})));
    let stored = |prefix| {
        let mut items: Vec<Value> = run
            .attributes_under(prefix)
            .flat_map(|(_, text)| serde_json::from_str(text))
            .collect();
        items.sort_by_key(|item| item[POSITION].as_u64());
        items
            .iter_mut()
            .filter_map(Value::as_object_mut)
            .for_each(|item| drop(item.remove(POSITION)));
        Value::from(items)
    };
    let mut view = json!({
        "inputs": {"dataset_inputs": stored(DATASET_INPUT), "model_inputs": stored(MODEL_INPUT)},
        "outputs": {"model_outputs": stored(MODEL_OUTPUT)},
    });
    // Assigned, because `json!` would copy them.
    view["info"] = info(run);
    view["data"]["metrics"] = metrics::latest(run).into();
    view["data"]["params"] = pairs(&run.parameters).into();
    view["data"]["tags"] = tags.into();
    view
}

pub(crate) fn tags<'a>(items: impl Iterator<Item = Input<'a>>) -> Result<Vec<Edit>, Error> {
    let mut edits = Vec::new();
    for item in items {
        match item.pair()? {
            (NAME_TAG, "") => {}
            (NAME_TAG, name) => edits.push(Edit::Name(name.to_owned())),
            (NOTES_TAG, notes) => edits.push(Edit::Notes(notes.to_owned())),
            (PARENT_TAG, parent) => edits.extend([
                Edit::tag(PARENT_TAG, parent),
                Edit::Parent(parent.parse().into_iter().next()),
            ]),
            (key, value) => edits.push(Edit::tag(key, value)),
        }
    }
    Ok(edits)
}

pub(crate) async fn call(
    tracker: &Tracker,
    call: (&str, &str),
    input: Input<'_>,
) -> Result<Value, Error> {
    let only = |name: &str| (call.1 == name).then_some(input).into_iter();
    match call {
        ("POST", "create") => return create(tracker, input).await,
        ("GET", "get") => {
            let run = tracker
                .get(Kind::Run, input.run_id()?, Part::details())
                .await?;
            let mut view = view(&run);
            // An imported run's files keep the id by which it was asked for: see `import::artifact`.
            if input.run_id()? == run.attribute(Entity::SOURCE_ID) {
                view["info"]["artifact_uri"] = artifact_uri(&run)
                    .replace(&run.id.to_string(), input.run_id()?)
                    .into();
            }
            return Ok(json!({"run": view}));
        }
        ("POST", "search") => {
            let mut query = search::query(Kind::Run, input, vec![Order::by(Field::Started, true)])?;
            query.filters.insert(0, experiments::members(input));
            let query = source_ids::with_own_runs(tracker, query).await?;
            return Ok(search::results("runs", &tracker.search(query).await?, view));
        }
        ("POST", "update") => return update(tracker, input).await,
        ("POST", "log-batch" | "log-metric" | "log-parameter" | "set-tag") => {
            let points = Points::read(input.list("metrics").chain(only("log-metric")))?;
            let parameters: Vec<_> = input
                .list("params")
                .chain(only("log-parameter"))
                .map(Input::pair)
                .collect::<Result<_, _>>()?;
            log(
                tracker,
                input.run_id()?,
                points,
                &parameters,
                &tags(input.list("tags").chain(only("set-tag")))?,
            )
            .await?;
        }
        ("POST", "delete" | "restore") => {
            let run = tracker.get(Kind::Run, input.run_id()?, Vec::new()).await?;
            tracker
                .edit(run.id, vec![Edit::Archived(call.1 == "delete")])
                .await?;
        }
        ("POST", "delete-tag" | "log-inputs" | "outputs" | "log-model") => {
            let decide =
                |run: &Entity| check_active(run).and_then(|()| annotate(run, call.1, input));
            tracker
                .update(Kind::Run, input.run_id()?, Part::metadata(), decide)
                .await?;
        }
        _ => return Err(Error::unsupported()),
    }
    Ok(json!({}))
}

async fn create(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let id = if input.0["experiment_id"].is_null() {
        "0".to_owned()
    } else {
        input.id("experiment_id")?
    };
    let project = experiments::get(tracker, &id).await?;
    check_active(&project)?;
    let mut edits = vec![
        Edit::attribute(Entity::CLIENT, "mlflow"),
        Edit::Status(Status::Running),
        Edit::Started(Some(input.time("start_time")?.unwrap_or_else(service::now))),
    ];
    edits.extend(experiments::membership(&project).map(|id| Edit::Project(Some(id))));
    edits.extend(
        project
            .attributes
            .get(ARTIFACT_LOCATION)
            .map(|location| Edit::attribute(ARTIFACT_LOCATION, location)),
    );
    edits.extend(tags(input.list("tags"))?);
    edits.extend(
        input
            .text("run_name")
            .map(|name| Edit::Name(name.to_owned())),
    );
    let source = input
        .list("tags")
        .find(|tag| tag.given("key") == Some("mlflow.source.name"));
    let script = source.and_then(|tag| tag.text("value")?.rsplit(['/', '\\']).next());
    let name = script
        .filter(|name| Edit::Name((*name).to_owned()).check().is_ok())
        .unwrap_or("run");
    let id = tracker.create_run(name, edits).await?;
    if tracker.starts_over(id).await? {
        restart::start_over(tracker, id).await?;
    }
    let run = tracker
        .get(Kind::Run, &id.to_string(), Part::metadata())
        .await?;
    Ok(json!({"run": view(&run)}))
}

async fn update(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let run = tracker.get(Kind::Run, input.run_id()?, Vec::new()).await?;
    check_active(&run)?;
    let mut edits = Vec::from_iter(
        input
            .text("run_name")
            .map(|name| Edit::Name(name.to_owned())),
    );
    if let Some(word) = input.choice(
        "status",
        &["RUNNING", "SCHEDULED", "FINISHED", "FAILED", "KILLED"],
    )? {
        let status = Status::ALL
            .into_iter()
            .find(|status| status_word(*status) == word);
        let status =
            status.ok_or_else(|| Error::invalid(format!("unknown run status {word:?}")))?;
        edits.push(Edit::Status(status));
    }
    edits.extend(input.time("end_time")?.map(|at| Edit::Ended(Some(at))));
    tracker.edit(run.id, edits).await?;
    let parts = vec![Part::Attributes(ARTIFACT_LOCATION.to_owned())];
    Ok(json!({"run_info": info(&tracker.get(Kind::Run, input.run_id()?, parts).await?)}))
}

async fn log(
    tracker: &Tracker,
    run: &str,
    points: Points,
    parameters: &[(&str, &str)],
    tags: &[Edit],
) -> Result<(), Error> {
    // The common call, with points only, needs neither a read nor the leader.
    let receiving = run.parse().into_iter().find(|id| tracker.is_receiving(*id));
    if let Some(id) = receiving.filter(|_| parameters.is_empty() && tags.is_empty()) {
        return points.store(tracker, id).await;
    }
    let submitted = match tracker
        .job()
        .filter(|id| id.to_string() == run && !parameters.is_empty())
    {
        Some(id) => tracker.submitted_parameters(id).await?,
        None => Vec::new(),
    };
    let decide = |run: &Entity| {
        check_active(run)?;
        // A resumed job logs its parameters again, and some, such as a checkpoint's path, will differ.
        let may_change = tracker.repeats(run.id);
        // The leader keeps a submitted parameter, and files the job's own value beside it.
        let is_submitted = |(key, _): &(&str, &str)| submitted.iter().any(|name| name == key);
        let (kept, own): (Vec<_>, Vec<_>) = parameters.iter().copied().partition(is_submitted);
        let edits = [
            new_parameters(run, &kept, true)?,
            new_parameters(run, &own, may_change)?,
            tags.to_vec(),
        ];
        Ok::<_, Error>(edits.concat())
    };
    let parts = Vec::from_iter((!parameters.is_empty()).then_some(Part::Parameters));
    let run = tracker.update(Kind::Run, run, parts, decide).await?;
    points.store(tracker, run.id).await
}

/// MLflow's parameters are written once.
pub(crate) fn new_parameters(
    entity: &Entity,
    parameters: &[(&str, &str)],
    may_change: bool,
) -> Result<Vec<Edit>, Error> {
    let mut added = BTreeMap::new();
    for (key, value) in parameters.iter().copied() {
        match added
            .get(key)
            .copied()
            .or(entity.parameters.get(key).map(String::as_str))
        {
            Some(known) if known == value => {}
            Some(known) if !may_change => {
                return Err(Error::invalid(format!(
                    "Changing param values is not allowed. The param {key:?} of {} is {known:?}, and cannot become {value:?}",
                    entity.id
                )));
            }
            _ => drop(added.insert(key, value)),
        }
    }
    Ok(added
        .into_iter()
        .map(|(key, value)| Edit::parameter(key, value))
        .collect())
}

fn annotate(run: &Entity, action: &str, input: Input<'_>) -> Result<Vec<Edit>, Error> {
    let mut edits = Vec::new();
    match action {
        "delete-tag" => match input.required("key")? {
            NOTES_TAG => edits.push(Edit::Notes(String::new())),
            key if run.tags.contains_key(key) => edits.push(Edit::unset(Section::Tag, key)),
            key => return Err(Error::missing(format!("{} has no tag {key:?}", run.id))),
        },
        "log-model" => {
            let mut history: Vec<Value> = run
                .tags
                .get(HISTORY_TAG)
                .into_iter()
                .flat_map(|text| serde_json::from_str(text))
                .next()
                .unwrap_or_default();
            history.push(
                serde_json::from_str(input.required("model_json")?)
                    .map_err(|error| Error::invalid(error.to_string()))?,
            );
            edits.push(Edit::tag(HISTORY_TAG, Value::from(history).to_string()));
        }
        _ => {
            let prefix = if action == "outputs" {
                MODEL_OUTPUT
            } else {
                MODEL_INPUT
            };
            for model in input.list("models") {
                edits.push(Edit::attribute(
                    format!("{prefix}{}", model.required("model_id")?),
                    model.0.to_string(),
                ));
            }
        }
    }
    edits.extend(datasets(&run.attributes, input.list("datasets"))?);
    Ok(edits)
}

/// Adds the data sets that a run with these attributes lacks.
pub(crate) fn datasets<'a>(
    attributes: &BTreeMap<String, String>,
    items: impl Iterator<Item = Input<'a>>,
) -> Result<Vec<Edit>, Error> {
    let known = attributes
        .keys()
        .filter(|name| name.starts_with(DATASET_INPUT))
        .count();
    let mut edits = Vec::new();
    for (number, item) in items.enumerate() {
        let dataset = Input(&item.0["dataset"]);
        let (name, digest) = (dataset.required("name")?, dataset.required("digest")?);
        let key = format!("{DATASET_INPUT}{name}/{digest}");
        if !attributes.contains_key(&key) {
            let context = item
                .list("tags")
                .find(|tag| tag.given("key") == Some("mlflow.data.context"));
            let searchable = [
                ("name", Some(name)),
                ("digest", Some(digest)),
                ("context", context.and_then(|tag| tag.text("value"))),
            ];
            edits.extend(searchable.into_iter().filter_map(|(field, value)| {
                Some(Edit::attribute(format!("{DATASET}{field}/{}", value?), ""))
            }));
            let mut stored = item.0.clone();
            stored[POSITION] = (known + number).into();
            edits.push(Edit::attribute(key, stored.to_string()));
        }
    }
    Ok(edits)
}
