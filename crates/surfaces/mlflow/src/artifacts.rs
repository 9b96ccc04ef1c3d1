//! Proxied artifacts. They are the files below `artifacts/` of a run or logged model.

mod listed;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Entity, Id, Kind, Part};

pub use self::listed::stored_path;
use crate::input::Input;
use crate::{Error, import, logged_models, registry, runs};

/// The route of artifacts; a file's path follows after a slash.
pub const ROUTE: &str = "/api/2.0/mlflow-artifacts/artifacts";
const ROOT: &str = "artifacts";
/// The directory below which a version has the files that it holds itself.
pub(crate) const VERSIONS: &str = "versions/";

/// What a path may mean: each id that `artifacts` follows, with the rest. An experiment's artifact location may come before it.
fn candidates(path: &str) -> Vec<(Id, String)> {
    let parts: Vec<_> = path
        .split('/')
        .filter(|part| !matches!(*part, "" | "."))
        .collect();
    let owners = parts
        .windows(2)
        .enumerate()
        .filter(|(_, pair)| pair[1] == ROOT);
    let located = owners.filter_map(|(place, pair)| {
        let id = logged_models::parse_id(pair[0]).or(pair[0].parse().into_iter().next())?;
        Some((id, parts[place + 1..].join("/")))
    });
    located.collect()
}

/// The entity and file path for `…/RUN/artifacts/…` or `…/MODEL/artifacts/…`, by the path alone.
///
/// # Errors
/// The path has neither form.
pub fn locate(path: &str) -> Result<(Id, String), Error> {
    let first = candidates(path).into_iter().next();
    first.ok_or_else(|| {
        Error::invalid(format!(
            "{path:?} is not below the artifact URI of a run or logged model"
        ))
    })
}

/// As [`locate`], but it skips a directory whose name only looks like an id, and finds the files of a version that muster registered.
///
/// # Errors
/// As for [`locate`], or the service fails.
pub async fn resolve(tracker: &Tracker, path: &str) -> Result<(Id, String), Error> {
    if let Some(found) = import::artifact(tracker, path).await? {
        return Ok(found);
    }
    let (mut id, mut file) = locate(path)?;
    if path.trim_start_matches('/').starts_with(VERSIONS)
        && let Some(version) = tracker
            .get(Kind::ModelVersion, &id.to_string(), Part::details())
            .await
            .into_iter()
            .next()
    {
        let own = registry::own_directory(tracker, &version).await?;
        return Ok((
            id,
            file.replacen(ROOT, &own, 1)
                .trim_start_matches('/')
                .to_owned(),
        ));
    }
    for next in candidates(path).into_iter().skip(1) {
        if tracker.exists(id).await? {
            break;
        }
        (id, file) = next;
    }
    Ok((id, file))
}

/// Lists the directory at `path`, in the form of [`locate`].
///
/// # Errors
/// As for [`locate`], or the service fails.
pub async fn list(tracker: &Tracker, path: &str) -> Result<Value, Error> {
    let (id, directory) = resolve(tracker, path).await?;
    Ok(json!({"files": entries(tracker, id, &directory, "").await?}))
}

/// The entries of a directory, each named with `prefix`.
async fn entries(
    tracker: &Tracker,
    id: Id,
    directory: &str,
    prefix: &str,
) -> Result<Vec<Value>, Error> {
    let directory = &stored_path(tracker, id, directory).await?;
    let files = tracker.files(id, directory).await?;
    listed::check_distinct(files.iter().map(|(path, _)| path.as_str()))?;
    let mut sizes = BTreeMap::new();
    for (path, file) in files {
        if let Some(below) = path
            .get(directory.len() + usize::from(!directory.is_empty())..)
            .filter(|below| !below.is_empty())
        {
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
        "" | "." => (ROOT.to_owned(), String::new()),
        path if path.split('/').any(|part| part == "..") => {
            return Err(Error::invalid("Invalid path"));
        }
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
