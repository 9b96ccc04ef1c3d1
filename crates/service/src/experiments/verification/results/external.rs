//! What a job records about files that muster does not hold, and about other experiments.

use ::tracking::Entity;
use api::ClientVariables;
use serde_json::Value;

const MLFLOW_LOCATION: &str = "mlflow/artifact_location";
const CLEARML_WEIGHTS: &str = "clearml/fields/uri";
const CLEARML_ARTIFACTS: &str = "clearml/artifacts/output/";
/// The attributes that these functions read.
pub(super) const ATTRIBUTES: [&str; 4] = [
    MLFLOW_LOCATION,
    CLEARML_WEIGHTS,
    CLEARML_ARTIFACTS,
    Entity::DROPPED,
];

fn artifacts(run: &Entity) -> impl Iterator<Item = (&str, Value)> {
    let stored = run.attributes_under(CLEARML_ARTIFACTS);
    stored.map(|(name, text)| (name, serde_json::from_str(text).unwrap_or_default()))
}

/// Names the files of a run or model that are stored elsewhere, and results that were dropped. `is_output` says whether a URI ends in one of the job's outputs.
pub(super) fn files(entity: &Entity, is_output: impl Fn(&str) -> bool) -> Vec<String> {
    let is_external = |uri: &Value| {
        (uri.as_str()).is_some_and(|uri| {
            !uri.is_empty()
                && !uri.starts_with(ClientVariables::CLEARML_STORED_FILES)
                && !is_output(uri)
        })
    };
    let location = entity.attributes.get(MLFLOW_LOCATION);
    let location = location.filter(|root| !root.starts_with("mlflow-artifacts:"));
    let weights = serde_json::from_str(entity.attribute(CLEARML_WEIGHTS)).unwrap_or_default();

    let mut names = Vec::from_iter(location.map(|root| format!("MLflow's artifacts in {root}")));
    names.extend(
        is_external(&weights).then(|| format!("the model {} (stored elsewhere)", entity.name)),
    );
    let external = artifacts(entity).filter(|(_, artifact)| is_external(&artifact["uri"]));
    names.extend(external.map(|(name, _)| format!("the artifact {name} (stored elsewhere)")));
    let dropped = entity.attributes.get(Entity::DROPPED);
    names.extend(dropped.map(|what| format!("results that were not recorded, such as the {what}")));
    names
}

/// The metadata of a run's artifacts, by name.
pub(super) fn metadata(run: &Entity) -> impl Iterator<Item = (String, String)> {
    artifacts(run).map(|(name, artifact)| {
        (
            format!("metadata of the artifact {name}"),
            artifact["display_data"].to_string(),
        )
    })
}

/// What a job logged to other runs than `runs`, what it submitted, and the `others` that it created. None of it is compared.
pub(super) fn other_work(job: Option<&Entity>, runs: &[Entity], others: &[Entity]) -> Vec<String> {
    let noted = |prefix| {
        job.into_iter()
            .flat_map(move |job| job.attributes_under(prefix))
    };
    let logged = noted(Entity::LOGGED_TO)
        .filter(|(id, _)| runs.iter().all(|run| run.id.to_string() != *id))
        .map(|(id, _)| format!("what it logged to the run {id}"));
    let submitted = noted(Entity::SUBMITTED).map(|(what, _)| format!("{what}, which it submitted"));
    let named = Vec::from_iter(logged.chain(submitted));
    let is_unnamed = |run: &&Entity| named.iter().all(|text| !text.contains(&run.id.to_string()));
    let others = others.iter().filter(is_unnamed).map(|run| {
        format!(
            "the run {} (unfinished in an earlier attempt, or enqueued)",
            run.name
        )
    });
    [others.collect(), named].concat()
}
