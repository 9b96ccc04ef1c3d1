//! The fields of each call. MLflow's server ignores any other, so that a misspelled filter selects every run.

use serde_json::Value;

use crate::Error;

const SEARCH: &str = "filter max_results order_by page_token";

fn of_call(group: &str, action: &str) -> Option<[&'static str; 2]> {
    let (common, own) = match group {
        _ if action == "search" => (
            SEARCH,
            match group {
                "experiments" => "view_type",
                "runs" => "experiment_ids run_view_type view_type",
                "logged-models" => "experiment_ids datasets",
                _ => "",
            },
        ),
        "experiments" => (
            "experiment_id",
            match action {
                "create" => "name artifact_location tags",
                "get-by-name" => "experiment_name",
                "get" | "delete" | "restore" => "",
                "update" => "new_name",
                "set-experiment-tag" => "key value",
                "delete-experiment-tag" => "key",
                _ => return None,
            },
        ),
        "runs" | "metrics" | "artifacts" => ("run_id run_uuid", of_run(action)?),
        "logged-models" => (
            "model_id",
            match action.split_once('/').map(|(_, rest)| rest) {
                None if action.is_empty() => {
                    "experiment_id name model_type source_run_id params tags"
                }
                None => "status",
                Some("tags") => "tags",
                Some("params") => "params",
                Some("artifacts/directories") => "artifact_directory_path page_token",
                Some(_) => "tag_key",
            },
        ),
        "registered-models" | "model-versions" => (
            "name",
            match (group, action) {
                ("registered-models", "create") => "tags description deployment_job_id",
                ("registered-models", "update") => "description deployment_job_id",
                (_, "create") => "source run_id tags run_link description model_id",
                (_, "update") => "version description",
                ("registered-models", "get" | "delete") => "",
                (_, "get" | "delete" | "get-download-uri") => "version",
                ("registered-models", "set-tag") => "key value",
                ("registered-models", "delete-tag") => "key",
                (_, "set-tag") => "version key value",
                (_, "delete-tag") => "version key",
                (_, "rename") => "new_name",
                (_, "get-latest-versions") => "stages",
                (_, "transition-stage") => "version stage archive_existing_versions",
                (_, "alias") => "alias version",
                _ => return None,
            },
        ),
        _ => return None,
    };
    Some([common, own])
}

fn of_run(action: &str) -> Option<&'static str> {
    Some(match action {
        "create" => "experiment_id user_id run_name start_time tags",
        "update" => "status end_time run_name",
        "get" | "delete" | "restore" => "",
        "log-metric" => return of_object("metrics"),
        "log-parameter" | "set-tag" => "key value",
        "delete-tag" => "key",
        "log-batch" => "metrics params tags",
        "log-model" => "model_json",
        "log-inputs" => "datasets models",
        "outputs" => "models",
        "get-history" => "metric_key page_token max_results",
        "list" => "path page_token",
        _ => return None,
    })
}

fn of_object(name: &str) -> Option<&'static str> {
    Some(match name {
        "tags" | "params" => "key value",
        "metrics" => "key value timestamp step model_id dataset_name dataset_digest run_id",
        "datasets" => "tags dataset dataset_name dataset_digest",
        "dataset" => "name digest source_type source schema profile",
        "models" => "model_id step",
        "order_by" => "field_name ascending dataset_name dataset_digest",
        _ => return None,
    })
}

/// An unknown call passes, and is refused as such later.
pub(crate) fn check(group: &str, action: &str, input: &Value) -> Result<(), Error> {
    of_call(group, action).map_or(Ok(()), |known| {
        Ok(service::check_fields(input, &known, of_object)?)
    })
}
