//! What a task's status permits. A job is exempt for its own task, whose status muster sets as attempts start and end.

use serde_json::Value;
use service::Tracker;
use tracking::Entity;

use super::status::word;
use crate::Error;
use crate::documents::items;

/// The statuses that may follow each one without `force`.
fn successors(status: &str) -> &'static [&'static str] {
    match status {
        "created" => &["queued", "in_progress"],
        "queued" => &["created", "in_progress", "stopped"],
        "in_progress" => &["created", "stopped", "failed", "completed"],
        "stopped" => &[
            "created",
            "queued",
            "in_progress",
            "failed",
            "completed",
            "published",
        ],
        "failed" => &["created", "queued", "stopped", "published"],
        "completed" => &["created", "in_progress", "published"],
        _ => &[],
    }
}

fn refusal(task: &Entity, action: &str) -> String {
    format!("{} is {}, so {action} is not possible", task.id, word(task))
}

pub(super) fn check_change(
    tracker: &Tracker,
    task: &Entity,
    action: &str,
    input: &Value,
) -> Result<(), Error> {
    let (status, is_forced) = (
        word(task),
        input["force"] == true || tracker.job() == Some(task.id),
    );
    let may_become =
        |new: &str| successors(status).contains(&new) || new == status && new != "published";
    let is_allowed = match action {
        "dequeue" => status == "queued",
        _ if is_forced => true,
        "delete" if status != "created" && !task.archived => {
            return Err(Error::undeletable(format!(
                "{} without force",
                refusal(task, action)
            )));
        }
        "delete" => true,
        "started" => may_become("in_progress"),
        "stop" => may_become("stopped"),
        "publish" => may_become("published"),
        "reset" => may_become("created"),
        new => may_become(new),
    };
    is_allowed
        .then_some(())
        .ok_or_else(|| Error::wrong_status(refusal(task, action)))
}

pub(super) fn check_edit(
    tracker: &Tracker,
    task: &Entity,
    action: &str,
    input: &Value,
) -> Result<(), Error> {
    let (status, is_forced) = (word(task), input["force"] == true);
    let is_live = matches!(status, "queued" | "in_progress");
    let is_property = |item: &Value| {
        item["section"]
            .as_str()
            .is_some_and(|section| section.eq_ignore_ascii_case("properties"))
    };
    let is_allowed = match action {
        _ if status == "created" || tracker.job() == Some(task.id) && status != "published" => true,
        "update" | "set_requirements" => true,
        "edit" => is_forced,
        "add_or_update_model"
        | "delete_models"
        | "add_or_update_artifacts"
        | "delete_artifacts" => is_live,
        "edit_hyper_params" | "delete_hyper_params"
            if items(&input["hyperparams"]).iter().all(is_property)
                && input["replace_hyperparams"] != "all" =>
        {
            true
        }
        _ => is_forced && is_live,
    };
    is_allowed
        .then_some(())
        .ok_or_else(|| Error::wrong_status(refusal(task, action)))
}
