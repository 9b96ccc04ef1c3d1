//! Lets a command that takes an experiment take a sweep too.

use api::{GroupMemberView, GroupView};

use super::Session;
use crate::client::{encode, parse};
use crate::error::Error;

/// The sweep that `text` names; `None` if it names none, and may name an experiment.
pub(super) async fn sweep(text: &str, session: &Session) -> Result<Option<GroupView>, Error> {
    // The id of an experiment needs no request.
    if text.parse::<types::ExperimentId>().is_ok()
        && text.contains(|letter: char| letter.is_ascii_digit())
    {
        return Ok(None);
    }
    match session.read(&format!("/groups/{}", encode(text))).await {
        Ok(bytes) => parse(&bytes, "a sweep").map(Some),
        Err(error) if error.is_unknown() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Runs `work` for each member. One that has nothing to give is a warning, unless all are like that.
pub(super) async fn for_each<'a, T>(
    sweep: &'a GroupView,
    session: &Session,
    work: impl AsyncFn(&GroupMemberView) -> Result<T, Error>,
) -> Result<Vec<(&'a GroupMemberView, T)>, Error> {
    let (mut results, mut absent) = (Vec::new(), Vec::new());
    for member in &sweep.experiments {
        match work(member).await {
            Ok(result) => results.push((member, result)),
            Err(error) if error.is_unknown() || matches!(error, Error::NoSuchOutput { .. }) => {
                absent.push(error)
            }
            Err(error) => return Err(error),
        }
    }
    if let Some(error) = absent.pop_if(|_| results.is_empty()) {
        return Err(error);
    }
    for error in absent {
        session.terminal.warn(&error.to_string());
    }
    Ok(results)
}

/// The JSON document for a sweep.
pub(super) fn json(sweep: &GroupView, members: &[impl serde::Serialize]) -> String {
    serde_json::json!({"group": sweep.summary.id, "experiments": members}).to_string()
}
