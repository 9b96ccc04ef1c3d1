//! The fields of each call, except for searches and reads of events, which check their own. ClearML's server ignores any other.

use serde_json::Value;
use service::Tracker;
use tracking::{Id, Kind};

use crate::Error;
use crate::query::schema::inner_fields;

/// The agent sends these with many calls that do not have them.
const OF_TASKS: &str = "task force status_reason status_message";

fn of_task_call(action: &str) -> Option<&'static str> {
    Some(match action {
        // `validate` is not listed: it changes nothing, and gets whole documents.
        "create" | "edit" | "update" => {
            "name comment project parent type tags system_tags script execution container hyperparams configuration models runtime \
             output_dest"
        }
        "clone" => {
            "new_task_name new_task_comment new_task_project new_project_name new_task_parent new_task_tags new_task_system_tags \
             new_task_hyperparams new_task_configuration new_task_container new_task_script new_task_execution new_task_input_models \
             execution_overrides validate_references"
        }
        "get_by_id" => "only_fields",
        "get_hyper_params" => "tasks",
        "ping" | "started" | "stop" | "stopped" | "failed" => "",
        "completed" => "publish",
        "publish" => "publish_model",
        // Whatever the last two say, a deletion only hides the task and its files. The SDK sends them with every call.
        "reset" | "delete" => "delete_output_models delete_external_artifacts move_to_trash",
        // Every queue is watched, and a task is in one queue at most.
        "enqueue" => "queue queue_name verify_watched_queue",
        "dequeue" => "new_status remove_from_all_queues",
        "set_requirements" => "requirements",
        "edit_hyper_params" => "hyperparams replace_hyperparams",
        "delete_hyper_params" => "hyperparams",
        "edit_configuration" => "configuration replace_configuration",
        "delete_configuration" => "configuration",
        "add_or_update_artifacts" | "delete_artifacts" => "artifacts",
        "add_or_update_model" => "name model type iteration",
        "delete_models" => "models",
        _ => return None,
    })
}

fn of_call(service: &str, action: &str) -> Option<&'static str> {
    Some(match (service, action) {
        ("tasks", _) => return of_task_call(action),
        ("models", "create" | "edit" | "update") => {
            "model name comment project parent task tags system_tags uri framework design labels metadata ready iteration"
        }
        ("models", "get_by_id") => "model",
        ("models", "delete") => "model force delete_external_artifacts",
        ("models", "set_ready") => "model publish_task force_publish_task",
        ("models", "archive_many" | "unarchive_many") => "ids",
        ("models", "add_or_update_metadata") => "model metadata replace_metadata",
        ("models", "delete_metadata") => "model keys",
        ("projects", "create" | "update") => {
            "project name description tags system_tags default_output_destination"
        }
        ("projects", "get_by_id") => "project",
        ("queues", "create") => "name",
        ("queues", "get_by_id" | "get_num_entries") => "queue",
        ("queues", "get_next_task") => "queue get_task_info",
        // An agent's reports are not checked: its versions add measurements that no schema lists.
        ("workers", "get_all") => "last_seen worker_pattern",
        _ => return None,
    })
}

/// Whether muster does what this value of an option asks, although it does not read the option.
fn is_default(name: &str, value: &Value) -> bool {
    match name {
        "clear_all" | "public" | "include_pipeline_steps" | "return_file_urls" => value == false,
        // The data views of HyperDatasets. The SDK sends an empty one with each new task.
        "input" => is_blank(value),
        // A typing error in the tests of ClearML's server, which muster must pass. It asks nothing of a server.
        "delete_paramse" => true,
        "update_execution_queue" => value == true,
        "tags" | "system_tags" => value.as_array().is_some_and(Vec::is_empty),
        _ => false,
    }
}

fn is_blank(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().all(is_blank),
        Value::Array(items) => items.is_empty(),
        other => other.is_null(),
    }
}

/// Refuses a value that is not among those of its field.
fn check_choices(service: &str, action: &str, input: &Value) -> Result<(), Error> {
    const TASK_TYPES: &str = "training testing inference data_processing application monitor controller report optimizer service qc \
        custom";
    let artifacts =
        [&input["artifacts"], &input["execution"]["artifacts"]].map(crate::documents::items);
    let modes = artifacts
        .into_iter()
        .flatten()
        .map(|artifact| (artifact, "mode", "input output"));
    let is_task = service == "tasks" && action != "add_or_update_model";
    let own = [(input, "replace_hyperparams", "none section all")]
        .into_iter()
        .chain(is_task.then_some((input, "type", TASK_TYPES)));
    for (object, name, choices) in own.chain(modes) {
        let value = &object[name];
        if !value.is_null() && !choices.split_whitespace().any(|choice| value == choice) {
            let choices = choices.replace(' ', ", ");
            return Err(Error::invalid(format!(
                "{name} is one of {choices}, not {value}"
            )));
        }
    }
    Ok(())
}

/// Checks the items of a list. Other calls have maps of the same names, whose keys are the user's.
fn check_items(action: &str, input: &Value) -> Result<(), Error> {
    let (list, known) = match action {
        "edit_hyper_params" | "delete_hyper_params" => {
            ("hyperparams", "section name value type description")
        }
        "edit_configuration" => ("configuration", "name value type description"),
        "add_or_update_artifacts" | "delete_artifacts" => (
            "artifacts",
            "key type mode uri content_size hash timestamp type_data display_data",
        ),
        "add_or_update_metadata" => ("metadata", "key type value"),
        _ => return Ok(()),
    };
    match &input[list] {
        items @ Value::Array(_) => Ok(service::check_fields(items, &[known], |_| None)?),
        _ => Ok(()),
    }
}

/// An unknown call passes, and is refused as such later.
pub(crate) fn check(service: &str, action: &str, input: &Value) -> Result<(), Error> {
    let Some(own) = of_call(service, action) else {
        return Ok(());
    };
    check_choices(service, action, input)?;
    check_items(action, input)?;
    let defaults = crate::documents::entries(input).filter(|(name, value)| is_default(name, value));
    let common = if service == "tasks" { OF_TASKS } else { "" };
    let known = [own, common, "method"]
        .into_iter()
        .chain(defaults.map(|(name, _)| name.as_str()));
    Ok(service::check_fields(
        input,
        &Vec::from_iter(known),
        of_object,
    )?)
}

/// Refuses a project that does not exist, and a link to a task that is no id. Either would be stored as none.
pub(crate) async fn check_references(
    tracker: &Tracker,
    call: (&str, &str),
    input: &Value,
) -> Result<(), Error> {
    let links: &[&str] = match call {
        ("tasks", "create" | "validate" | "edit" | "update" | "clone") => {
            &["parent", "new_task_parent"]
        }
        ("models", "create" | "edit" | "update") => &["task"],
        _ => return Ok(()),
    };
    let given = |name: &&str| input[*name].as_str().filter(|text| !text.is_empty());
    for id in ["project", "new_task_project"].iter().filter_map(given) {
        tracker.get(Kind::Project, id, Vec::new()).await?;
    }
    match links
        .iter()
        .filter_map(given)
        .find(|text| text.parse::<Id>().is_err())
    {
        Some(text) => Err(Error::with_subcode(
            101,
            format!("there is no task with the id {text:?}"),
        )),
        None => Ok(()),
    }
}

fn of_object(name: &str) -> Option<&'static str> {
    match name {
        "script" | "new_task_script" => inner_fields("script"),
        "execution" | "new_task_execution" | "execution_overrides" => inner_fields("execution"),
        "models" => Some("input output name type"),
        _ => None,
    }
}
