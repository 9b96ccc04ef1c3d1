//! The changes of a clone whose script reads its parameters from its ClearML task.

use std::collections::BTreeSet;

use api::{CloneRequest, GroupRequest};
use serde_json::Value;
use service::{ErrorKind, ServiceError, Tracker};
use tracking::Entity;

use super::{launch_settings, unrunnable};
use crate::documents::read_map;
use crate::tasks::document::SCRIPT;
use crate::tasks::hyperparameters;

/// The SDK copies the parameters of this section into the environment of a remote task.
const ENVIRONMENT: &str = "Environment/";

/// Gives the changed parameters the names and forms that the script of `id` expects. Returns warnings for the user.
///
/// # Errors
/// The script would ignore a value, or the cluster is unavailable.
pub async fn adapt_parameters(
    tracker: &Tracker,
    id: &str,
    changes: &mut CloneRequest,
) -> Result<Vec<String>, ServiceError> {
    match task_of(tracker, id).await? {
        Some(task) => adapt(&task, changes),
        None => Ok(Vec::new()),
    }
}

/// The same for a sweep of clones. Its values are stored as they are written, so one that needs another form is refused.
///
/// # Errors
/// The sweep is invalid, the script would ignore a value, or the cluster is unavailable.
pub async fn adapt_sweep(
    tracker: &Tracker,
    request: &mut GroupRequest,
) -> Result<BTreeSet<String>, ServiceError> {
    let Some(original) = &mut request.original else {
        return Ok(BTreeSet::new());
    };
    let Some(task) = task_of(tracker, &original.experiment).await? else {
        return Ok(BTreeSet::new());
    };
    let mut warnings = BTreeSet::from_iter(adapt(&task, &mut original.changes)?);
    let common = original.changes.parameters.clone();

    for varied in BTreeSet::from_iter(service::sweep_values(request)?) {
        let parameters = [common.as_slice(), std::slice::from_ref(&varied)].concat();
        let mut member = CloneRequest {
            parameters,
            ..CloneRequest::default()
        };
        warnings.extend(adapt(&task, &mut member)?);
        if let Some((name, value)) = member.parameters.pop().filter(|adapted| *adapted != varied) {
            let why = format!(
                "in a sweep, write {}={} as {name}={value:?}",
                varied.0, varied.1
            );
            return Err(unrunnable(&task, &why));
        }
    }
    Ok(warnings)
}

async fn task_of(tracker: &Tracker, id: &str) -> Result<Option<Entity>, ServiceError> {
    match tracker.find_run(id).await {
        Ok(run) if run.execution.is_none() || !run.attribute(Entity::QUEUE).is_empty() => {
            Ok(Some(run))
        }
        Err(error) if error.kind == ErrorKind::Unavailable => Err(error),
        Ok(_) | Err(_) => Ok(None), // It is no such task.
    }
}

fn adapt(task: &Entity, changes: &mut CloneRequest) -> Result<Vec<String>, ServiceError> {
    let old = task.attribute(Entity::QUEUE);
    let other = changes
        .queue
        .as_ref()
        .filter(|new| task.execution.is_some() && *new != old);
    let mut warnings = Vec::from_iter(other.map(|new| {
        format!("it keeps the resources and inputs that it had in the queue {old}: options such as --gpus change them, and `Task.enqueue` gives a task those of {new}")
    }));
    override_environment(task, changes)?;
    if changes.parameters.is_empty() {
        return Ok(warnings);
    }

    for (name, value) in &mut changes.parameters {
        hyperparameters::adapt(task, name, value).map_err(|why| unrunnable(task, &why))?;
    }
    hyperparameters::check_overridable(task, &changes.parameters)
        .map_err(|why| unrunnable(task, &why))?;
    warnings.extend(hyperparameters::unchanged_copies(task, &changes.parameters));
    warnings.extend(hyperparameters::integer_keys(task, &changes.parameters));
    warnings.extend(hyperparameters::textual_nulls(task, &changes.parameters));
    let script = Value::from(read_map(task, SCRIPT));
    warnings.extend(
        launch_settings(task, &script, None)["note"]
            .as_str()
            .map(str::to_owned),
    );
    Ok(warnings)
}

/// A variable that the task recorded would replace the one that the job is given, so it is changed too.
fn override_environment(task: &Entity, changes: &mut CloneRequest) -> Result<(), ServiceError> {
    let recorded = |variable: &str| {
        Some(format!("{ENVIRONMENT}{variable}")).filter(|name| task.parameters.contains_key(name))
    };
    for secret in &changes.secrets {
        let variable = if secret.variable.is_empty() {
            &secret.name
        } else {
            &secret.variable
        };
        if let Some(name) = recorded(variable) {
            let error = unrunnable(
                task,
                &format!(
                    "its parameter {name} would replace the secret {}",
                    secret.name
                ),
            );
            return Err(
                error.hint("remove it from a copy of the task, with `Task.delete_parameter`")
            );
        }
    }
    for (variable, value) in &changes.variables {
        let is_new = |name: &String| changes.parameters.iter().all(|(given, _)| given != name);
        if let Some(name) = recorded(variable).filter(is_new) {
            changes.parameters.push((name, value.clone()));
        }
    }
    Ok(())
}
