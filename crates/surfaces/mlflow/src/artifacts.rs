//! Proxied artifacts. They are the files below `artifacts/` of a run or logged model.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Entity, Id, Kind, Part};

use crate::input::Input;
use crate::{Error, logged_models, runs};

/// The route of artifacts; a file's path follows after a slash.
pub const ROUTE: &str = "/api/2.0/mlflow-artifacts/artifacts";
const ROOT: &str = "artifacts";

/// The entity and file path for `EXPERIMENT/RUN/artifacts/…` or `EXPERIMENT/models/MODEL/artifacts/…`.
///
/// # Errors
/// The path has neither form.
pub fn locate(path: &str) -> Result<(Id, String), Error> {
    let located = || {
        let (_experiment, rest) = path.trim_matches('/').split_once('/')?;
        let (id, file) = rest
            .strip_prefix("models/")
            .unwrap_or(rest)
            .split_once('/')?;
        let id = logged_models::parse_id(id).or(id.parse().into_iter().next())?;
        (file.split('/').next() == Some(ROOT)).then(|| (id, file.to_owned()))
    };
    located().ok_or_else(|| {
        Error::invalid(format!(
            "{path:?} is not below the artifact URI of a run or logged model"
        ))
    })
}

/// Lists the directory at `path`, in the form of [`locate`].
///
/// # Errors
/// As for [`locate`], or the service fails.
pub async fn list(tracker: &Tracker, path: &str) -> Result<Value, Error> {
    let (id, directory) = locate(path)?;
    Ok(json!({"files": entries(tracker, id, &directory, "").await?}))
}

/// The entries of a directory, each named with `prefix`.
async fn entries(
    tracker: &Tracker,
    id: Id,
    directory: &str,
    prefix: &str,
) -> Result<Vec<Value>, Error> {
    let mut sizes = BTreeMap::new();
    for (path, file) in tracker.files(id, directory).await? {
        if let Some(below) = path.get(directory.len() + 1..) {
            let (name, size) = below
                .split_once('/')
                .map_or((below, Some(file.bytes)), |(name, _)| (name, None));
            sizes.insert(format!("{prefix}{name}"), size);
        }
    }
    let entry = |(path, size): (String, Option<u64>)| match size {
        Some(size) => json!({"path": path, "is_dir": false, "file_size": size}),
        None => json!({"path": path, "is_dir": true}),
    };
    Ok(sizes.into_iter().map(entry).collect())
}

pub(crate) async fn list_from_root(
    tracker: &Tracker,
    entity: &Entity,
    root: String,
    path: Option<&str>,
) -> Result<Value, Error> {
    let (directory, prefix) = match path.unwrap_or_default().trim_matches('/') {
        "" => (ROOT.to_owned(), String::new()),
        path => (format!("{ROOT}/{path}"), format!("{path}/")),
    };
    let mut answer = json!({"files": entries(tracker, entity.id, &directory, &prefix).await?});
    answer["root_uri"] = root.into();
    Ok(answer)
}

pub(crate) async fn list_of_run(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let run = tracker
        .get(Kind::Run, input.run_id()?, Part::metadata())
        .await?;
    list_from_root(tracker, &run, runs::artifact_uri(&run), input.given("path")).await
}
