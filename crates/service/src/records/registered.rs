//! Which files the versions of registered models name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ::tracking::query::{Field, Filter, Operator, Query, Value};
use ::tracking::{Entity, File, Id, Kind, Part};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

/// Attribute of a version: its number.
pub const VERSION: &str = "version";
/// Attribute of a version: the URI of its files.
pub const SOURCE: &str = "source";
/// Attribute of a version: where its files are, if its source names another model.
pub const STORAGE: &str = "mlflow/storage_location";
/// Attribute of a version: the experiment that made it.
pub const RUN: &str = "run_id";
/// Attribute of a version: the attempt whose final outputs it holds.
pub(crate) const ATTEMPT: &str = "attempt";

/// Where the files of a version are.
#[must_use]
pub fn storage_of(version: &Entity) -> &str {
    version
        .attributes
        .get(STORAGE)
        .map_or(version.attribute(SOURCE), String::as_str)
}

/// Whether a version comes from no run or model of the cluster.
pub(crate) fn names_no_run(version: &Entity) -> bool {
    let is_own = |scheme: &&str| version.attribute(SOURCE).starts_with(scheme);
    version.attribute(RUN).is_empty()
        && !["runs:", "models:", "mlflow-artifacts:"].iter().any(is_own)
}

/// The versions whose files belong to this run or logged model, or that name it as their run.
pub(crate) fn versions_of(id: Id) -> Query {
    let mentions = |name: &str| {
        Filter::Test(
            Field::Attribute(name.to_owned()),
            Operator::Like,
            vec![Value::Text(format!("%{id}%"))],
        )
    };
    let filter = Filter::Any([SOURCE, STORAGE, RUN].map(mentions).into());
    Query::all(Kind::ModelVersion, vec![filter]).with(vec![
        Part::Attributes(String::new()),
        Part::Files(String::new()),
    ])
}

/// The files that versions hold themselves. Only the final files of `attempt` have their paths among its outputs: a version may be of
/// another attempt, or of a moment while the job ran.
pub(crate) fn files_of(versions: Vec<Entity>, attempt: u32) -> BTreeMap<String, File> {
    let is_of_attempt = |version: &Entity| version.attribute(ATTEMPT) == attempt.to_string();
    let (own, others): (Vec<_>, Vec<_>) = versions.into_iter().partition(is_of_attempt);
    let mut files = BTreeMap::from_iter(own.into_iter().flat_map(|version| version.files));
    for version in others {
        let directory = format!("registered/{}/{}", version.name, version.attribute(VERSION));
        for (path, file) in version.files {
            if files.get(&path) != Some(&file) {
                files.insert(format!("{directory}/{path}"), file);
            }
        }
    }
    files
}

/// A version as messages name it.
pub(crate) fn title(version: &Entity) -> String {
    format!(
        "version {} of the model {}",
        version.attribute(VERSION),
        version.name
    )
}

/// Whether a URI such as `runs:/ID/model` or `mlflow-artifacts:/0/ID/artifacts/model` covers a file of `id`.
fn covers(uri: &str, id: Id, path: &str) -> bool {
    let Some((_, named)) = uri.split_once(&id.to_string()) else {
        return false;
    };
    let decoded = percent_encoding::percent_decode_str(named).decode_utf8_lossy();
    let path = Path::new(path);
    [named, &decoded].map(normalized).iter().any(|named| {
        let inner = |path| Path::strip_prefix(path, "artifacts").unwrap_or(path);
        // muster's own URIs have the whole path.
        path.starts_with(named)
            || !uri.starts_with("muster:/") && inner(path).starts_with(inner(named))
    })
}

/// The files of a logged model that a URI such as `runs:/RUN/NAME` names. Release 0.2 stored no more than that of a version.
fn by_name(uri: &str, run: Id, (model, name): (Id, &str)) -> Option<String> {
    let path = normalized(uri.strip_prefix(&format!("runs:/{run}/"))?);
    let inside = path.strip_prefix(name).into_iter().next()?;
    Some(format!("muster:/{model}/artifacts/{}", inside.display()))
}

/// A path without `.` and `..`, which clients resolve before they ask for it.
pub(crate) fn normalized(path: &str) -> PathBuf {
    let mut parts = PathBuf::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop(),
            name => parts.push(name),
        }
    }
    parts
}

impl Handle {
    /// Refuses to purge the outputs of `id` if a version depends on them. One that release 0.2 registered has no files of its own.
    pub(crate) async fn refuse_registered(&self, id: Id) -> Result<(), ServiceError> {
        let versions = self.versions_here(id).await?.versions;
        let depends = |version: &&Entity| {
            version.files.is_empty() && version.attribute(SOURCE).starts_with("muster:/")
        };
        let Some(version) = versions.iter().find(depends) else {
            return Ok(());
        };
        let message = format!("{} needs the outputs of {id}", title(version));
        Err(
            ServiceError::new(ErrorKind::Conflict, "registered", message)
                .hint("register it again, and delete that version"),
        )
    }

    /// The versions of a run or logged model, from this replica's index.
    pub(crate) async fn versions_here(&self, id: Id) -> Result<Versions, ServiceError> {
        let found = self.with_index(move |index, _| {
            let mut versions = index.all(&versions_of(id))?;
            let model = index
                .entity(id, &[])?
                .filter(|entity| entity.kind == Kind::Model);
            if let Some((run, name)) = model.and_then(|model| Some((model.parent?, model.name))) {
                let of_run = index.all(&versions_of(run))?.into_iter();
                for mut version in of_run.filter(|version| version.files.is_empty()) {
                    if let Some(storage) = by_name(storage_of(&version), run, (id, &name)) {
                        version.attributes.insert(STORAGE.to_owned(), storage);
                        versions.push(version);
                    }
                }
            }
            Ok(versions)
        });
        let versions = found.await?;
        Ok(Versions { id, versions })
    }
}

pub(crate) struct Versions {
    id: Id,
    versions: Vec<Entity>,
}

impl Versions {
    /// The title of one that would gain a new file at this path. One that names a whole run does not count, or the run could upload nothing
    /// more. muster's own URIs come with a fixed list of files.
    pub(crate) fn gaining(&self, kind: Kind, path: &str) -> Option<String> {
        let gains = |uri: &str| {
            let is_whole_run = kind == Kind::Run && covers(uri, self.id, "artifacts/\0");
            !uri.starts_with("muster:/") && !is_whole_run && covers(uri, self.id, path)
        };
        let mut versions = self.versions.iter();
        versions
            .find(|version| {
                [SOURCE, STORAGE]
                    .iter()
                    .any(|name| gains(version.attribute(name)))
            })
            .map(title)
    }

    /// The title of one that names this uploaded file.
    pub(crate) fn naming(&self, path: &str) -> Option<String> {
        let names_it = |version: &&Entity| {
            let has_own_list =
                version.attribute(SOURCE).starts_with("muster:/") && !version.files.is_empty();
            let covers_it = |name: &&str| covers(version.attribute(name), self.id, path);
            [SOURCE, STORAGE].iter().any(covers_it)
                && (!has_own_list || version.files.contains_key(path))
        };
        self.versions.iter().find(names_it).map(title)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_from_before_sources_were_pinned_protects_the_logged_model_of_its_name() {
        let [run, model] = [1, 2].map(Id::from_bits);
        for (source, is_protected) in [
            ("net", true),
            ("net/w.pt", true),
            ("net/other", false),
            ("netz", false),
        ] {
            let storage = by_name(&format!("runs:/{run}/{source}"), run, (model, "net"));
            assert_eq!(
                storage.is_some_and(|uri| covers(&uri, model, "artifacts/w.pt")),
                is_protected,
                "{source}"
            );
        }
    }
}
