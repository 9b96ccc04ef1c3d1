//! The model registry.

pub(crate) mod versions;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::registry::{ALIAS, RUN, SOURCE, VERSION, aliases_of};
use service::{ErrorKind, Tracker};
use tracking::query::{Field, Order};
use tracking::{Edit, Entity, Kind, Section};

pub(crate) use self::versions::{call_version, own_directory};
use crate::input::{Input, pairs};
use crate::{Error, search};

const STAGES: [&str; 4] = ["None", "Staging", "Production", "Archived"];
pub(crate) const STAGE: &str = "mlflow/stage";
pub(crate) const RUN_LINK: &str = "mlflow/run_link";
pub(crate) const MODEL_ID: &str = "mlflow/model_id";

fn stage_of(version: &Entity) -> &str {
    version
        .attributes
        .get(STAGE)
        .map_or(STAGES[0], String::as_str)
}

fn parse_stage(text: &str) -> Result<&'static str, Error> {
    let stage = STAGES
        .into_iter()
        .find(|stage| stage.eq_ignore_ascii_case(text));
    stage.ok_or_else(|| {
        Error::invalid(format!(
            "unknown stage {text:?}: use one of {}",
            STAGES.join(", ")
        ))
    })
}

fn version_view(model: Option<&Entity>, version: &Entity) -> Value {
    json!({
        "name": version.name,
        "version": version.attribute(VERSION),
        "creation_timestamp": version.created,
        "last_updated_timestamp": version.last_update(),
        "user_id": version.user,
        "current_stage": stage_of(version),
        "description": version.notes,
        "source": version.attribute(SOURCE),
        "run_id": version.attribute(RUN),
        "run_link": version.attribute(RUN_LINK),
        "model_id": version.attributes.get(MODEL_ID),
        "status": "READY",
        "tags": pairs(&version.tags),
        "aliases": model.map(|model| aliases_of(model, version)),
    })
}

/// The newest version in each of `stages`, or in every stage.
async fn latest_versions(
    tracker: &Tracker,
    model: &Entity,
    stages: &[&str],
) -> Result<Vec<Value>, Error> {
    let versions = tracker.versions(model).await?;
    let newest: BTreeMap<_, _> = versions
        .iter()
        .rev()
        .map(|version| (stage_of(version), version))
        .collect();
    let wanted = newest
        .into_iter()
        .filter(|(stage, _)| stages.is_empty() || stages.contains(stage));
    Ok(wanted
        .map(|(_, version)| version_view(Some(model), version))
        .collect())
}

async fn model_view(tracker: &Tracker, model: &Entity) -> Result<Value, Error> {
    let aliases = model
        .attributes_under(ALIAS)
        .map(|(alias, version)| json!({"alias": alias, "version": version}));
    let aliases: Value = aliases.collect();
    let latest = latest_versions(tracker, model, &[]).await?;
    Ok(json!({
        "name": model.name,
        "creation_timestamp": model.created,
        "last_updated_timestamp": model.last_update(),
        "description": model.notes,
        "latest_versions": latest,
        "tags": pairs(&model.tags),
        "aliases": aliases,
    }))
}

pub(crate) fn description(input: Input<'_>) -> Vec<Edit> {
    Vec::from_iter(
        input
            .given("description")
            .map(|text| Edit::Notes(text.to_owned())),
    )
}

pub(crate) async fn call_model(
    tracker: &Tracker,
    call: (&str, &str),
    input: Input<'_>,
) -> Result<Value, Error> {
    if call == ("GET", "search") {
        return search_models(tracker, input).await;
    }
    let mut name = input.required("name")?;
    let edit =
        async |edits| Ok::<_, Error>(tracker.edit(tracker.model(name).await?.id, edits).await?);
    match call {
        ("POST", "create") => {
            let edits = [
                vec![Edit::Name(name.to_owned())],
                description(input),
                input.edits("tags", Section::Tag)?,
            ];
            tracker
                .create(Kind::RegisteredModel, edits.concat())
                .await?;
        }
        ("GET", "get") => {}
        ("PATCH", "update") => edit(description(input)).await?,
        ("POST", "set-tag") => edit(vec![input.set(Section::Tag)?]).await?,
        ("DELETE", "delete-tag") => {
            edit(vec![Edit::unset(Section::Tag, input.required("key")?)]).await?
        }
        ("POST", "rename") => {
            let new_name = input.required("new_name")?;
            edit_with_versions(tracker, name, Edit::Name(new_name.to_owned())).await?;
            name = new_name;
        }
        ("DELETE", "delete") => {
            return edit_with_versions(tracker, name, Edit::Remove)
                .await
                .map(|()| json!({}));
        }
        ("POST", "alias") => {
            tracker
                .set_alias(name, input.required("alias")?, Some(input.id("version")?))
                .await?
        }
        ("DELETE", "alias") => {
            tracker
                .set_alias(name, input.required("alias")?, None)
                .await?
        }
        ("GET", "alias") => return by_alias(tracker, name, input.required("alias")?).await,
        ("GET" | "POST", "get-latest-versions") => {
            let stages: Vec<_> = input
                .texts("stages")
                .map(|stage| parse_stage(&stage))
                .collect::<Result<_, _>>()?;
            return Ok(
                json!({"model_versions": latest_versions(tracker, &tracker.model(name).await?, &stages).await?}),
            );
        }
        _ => return Err(Error::unsupported()),
    }
    match call.1 {
        "alias" | "set-tag" | "delete-tag" => Ok(json!({})),
        _ => {
            Ok(json!({"registered_model": model_view(tracker, &tracker.model(name).await?).await?}))
        }
    }
}

async fn search_models(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let page = tracker
        .search(search::query(
            Kind::RegisteredModel,
            input,
            vec![Order::by(Field::Name, false)],
        )?)
        .await?;
    let mut models = Vec::new();
    for model in &page.entities {
        models.push(model_view(tracker, model).await?);
    }
    Ok(search::paged("registered_models", models, page.cursor))
}

async fn edit_with_versions(tracker: &Tracker, name: &str, edit: Edit) -> Result<(), Error> {
    let model = tracker.model(name).await?;
    let versions = tracker.versions(&model).await?;
    if edit == Edit::Remove
        && !tracker.is_admin()
        && versions
            .iter()
            .any(|version| version.user != tracker.user())
    {
        let message = format!(
            "other users have registered versions of {name}, so only an administrator can delete it"
        );
        return Err(
            service::ServiceError::new(ErrorKind::Forbidden, "not-allowed", message).into(),
        );
    }
    // Searches put the version that changed last first, so the newest comes last here.
    for entity in [&model].into_iter().chain(versions.iter().rev()) {
        tracker.edit(entity.id, vec![edit.clone()]).await?;
    }
    Ok(())
}

async fn by_alias(tracker: &Tracker, name: &str, alias: &str) -> Result<Value, Error> {
    let model = tracker.model(name).await?;
    let version = match model.attributes.get(&format!("{ALIAS}{alias}")) {
        Some(number) => Some(tracker.version(&model, number).await?),
        None if alias.eq_ignore_ascii_case("latest") => {
            tracker.versions(&model).await?.into_iter().next()
        }
        None => None,
    };
    let version = version.ok_or_else(|| {
        Error::invalid(format!("the registered model {name} has no alias {alias}"))
    })?;
    Ok(json!({"model_version": version_view(Some(&model), &version)}))
}
