//! The ClearML API over muster's tracked entities, for the unmodified SDK and `clearml-agent`. A task is an experiment.
//!
//! This crate translates JSON; `rest` does the HTTP.

pub mod auth;
mod documents;
mod envelope;
mod events;
mod execution;
mod fields;
pub mod files;
#[cfg(fuzzing)]
pub mod fuzzing;
pub mod import;
mod models;
mod projects;
mod query;
mod queues;
mod tasks;
mod workers;

pub use envelope::{Error, envelope};
pub use execution::clone_run;
pub use execution::overrides::{adapt_parameters, adapt_sweep};
use serde_json::Value;
use service::Tracker;

/// The service and action of a path such as `/v2.23/tasks.create`. The version does not matter.
#[must_use]
pub fn endpoint(path: &str) -> Option<(&str, &str)> {
    let path = path.trim_matches('/');
    let name = match path.split_once('/') {
        Some((version, name)) if version.strip_prefix('v')?.parse::<f32>().is_ok() => name,
        _ => path,
    };
    let is_word = |word: &str| {
        !word.is_empty()
            && word
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte == b'_')
    };
    name.split_once('.')
        .filter(|(service, action)| is_word(service) && is_word(action))
}

/// Answers a call with the `data` of its envelope. `origin` is the URL by which the client reached this node.
///
/// # Errors
/// The call is unsupported or invalid, or the service refuses it.
pub async fn call(
    tracker: &Tracker,
    (service, action): (&str, &str),
    body: &[u8],
    origin: &str,
) -> Result<Value, Error> {
    let body = str::from_utf8(body).map_err(|error| Error::invalid(error.to_string()))?;
    if (service, action) == ("events", "add_batch") {
        return events::add(tracker, body.lines()).await;
    }
    let mut input = match files::to_portable(body).trim() {
        "" => Value::Null,
        text => service::parse_json(text.as_bytes())?,
    };
    fields::check(service, action, &input)?;
    import::resolve_ids(tracker, &mut input).await?;
    fields::check_references(tracker, (service, action), &input).await?;
    let is_extended = action == "get_all_ex" && matches!(service, "tasks" | "models");
    let action = if is_extended { "get_all" } else { action };
    let answer = match service {
        "tasks" => Box::pin(tasks::call(tracker, action, &input)).await,
        "events" => Box::pin(events::call(tracker, action, &input)).await,
        "models" => Box::pin(models::call(tracker, action, &input)).await,
        "projects" => Box::pin(projects::call(tracker, action, &input)).await,
        "queues" => Box::pin(queues::call(tracker, action, &input)).await,
        "workers" => Box::pin(workers::call(tracker, action, &input)).await,
        "debug" if action == "ping" => Ok(serde_json::json!({})),
        "users" if action == "get_current_user" => {
            Ok(serde_json::json!({"user": {"id": tracker.user(), "name": tracker.user()}}))
        }
        _ => Err(Error::unsupported()),
    };
    let mut data = answer.map_err(|error| error.at(service, action))?;
    if is_extended {
        query::expand_references(&input, &mut data[service])?;
    }
    files::localize(&mut data, origin);
    Ok(data)
}
