//! The MLflow REST API over muster's tracked entities. An MLflow experiment is a project, and a run is an experiment.
//!
//! This crate translates JSON; `rest` does the HTTP.

pub mod artifacts;
mod error;
mod evaluations;
mod experiments;
mod fields;
#[cfg(fuzzing)]
pub mod fuzzing;
pub mod import;
mod input;
mod logged_models;
mod metrics;
mod registry;
mod restart;
mod runs;
mod search;
mod source_ids;

pub use error::Error;
use serde_json::Value;
use service::Tracker;

use crate::input::Input;

/// Whether a request's path belongs to this API.
#[must_use]
pub fn serves(path: &str) -> bool {
    path.starts_with("/api/2.0/mlflow") || path.starts_with("/api/3.0/mlflow")
}

/// Answers a call. `input` is the JSON body, or the query string as an object.
///
/// # Errors
/// The call is unsupported or invalid, or the service refuses it.
pub async fn call(
    tracker: &Tracker,
    method: &str,
    path: &str,
    input: &Value,
) -> Result<Value, Error> {
    let respelled = input::has_camel_case(input).then(|| input::in_snake_case(input));
    let input = respelled.as_ref().unwrap_or(input);
    let endpoint = path.strip_prefix("/api/2.0/mlflow/").unwrap_or_default();
    let (group, action) = endpoint.split_once('/').unwrap_or((endpoint, ""));
    fields::check(group, action, input)?;
    let resolved = Box::pin(source_ids::with_own_ids(tracker, group, input)).await?;
    let input = Input(resolved.as_ref().unwrap_or(input));
    let call = (method, action);
    let answer = match group {
        "experiments" => Box::pin(experiments::call(tracker, call, input)).await,
        "runs" => Box::pin(runs::call(tracker, call, input)).await,
        "metrics" if call == ("GET", "get-history") => metrics::history(tracker, input).await,
        "artifacts" if call == ("GET", "list") => artifacts::list_of_run(tracker, input).await,
        "logged-models" => Box::pin(logged_models::call(tracker, call, input)).await,
        "registered-models" => Box::pin(registry::call_model(tracker, call, input)).await,
        "model-versions" => Box::pin(registry::call_version(tracker, call, input)).await,
        _ => Err(Error::unsupported()),
    };
    answer.map_err(|error| error.at(method, path))
}
