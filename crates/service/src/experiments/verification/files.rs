//! Which output files a verification compares, and how.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use formats::events::{EventReader, is_event_file};
use types::ExperimentSpec;

use super::judge::{Key, Points};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::views::outputs::holds;

/// Hashes by rank and path.
type Files = BTreeMap<Key, String>;

impl Handle {
    /// Event files differ in their names and timestamps, so their scalars are compared instead. Most are among the recorded
    /// metrics already; those of an experiment from release 0.1 are not.
    pub(super) async fn replace_event_files(
        &self,
        files: &mut Files,
        points: &mut BTreeMap<Key, Points>,
    ) -> Result<(), ServiceError> {
        let recorded: BTreeSet<Key> = points.keys().cloned().collect();
        let events: Vec<_> = files
            .extract_if(.., |(_, path), _| is_event_file(path))
            .collect();
        for ((rank, _), hash) in events {
            let Ok(hash) = hash.parse() else {
                continue; // A link or a directory.
            };
            let file = self.read_blob(hash).await?.1.into_std().await;
            let read = tokio::task::spawn_blocking(move || {
                EventReader::default().read(file, super::MAX_POINTS)
            });
            let scalars = read.await.map_err(std::io::Error::other).flatten();
            let scalars = scalars.map_err(|error| {
                ServiceError::new(ErrorKind::Internal, "outputs", error.to_string())
            })?;
            let mut by_tag: BTreeMap<String, Points> = BTreeMap::new();
            for scalar in scalars {
                by_tag
                    .entry(scalar.tag)
                    .or_default()
                    .push((scalar.step, scalar.value));
            }
            // A recorded name may have a directory before or after its tag.
            let is_recorded = |tag: &str| {
                let (prefix, suffix) = (format!("{tag}/"), format!("/{tag}"));
                recorded.iter().any(|(of, name)| {
                    *of == rank
                        && (name == tag || name.starts_with(&prefix) || name.ends_with(&suffix))
                })
            };
            for (tag, scalars) in by_tag.into_iter().filter(|(tag, _)| !is_recorded(tag)) {
                points.entry((rank, tag)).or_default().extend(scalars);
            }
        }
        Ok(())
    }
}

/// Files that nobody named include logs, dated directories and checkpoints, which differ in every run. Of those, only the
/// models that both runs have are compared.
pub(super) fn keep_comparable(spec: &ExperimentSpec, (original, repeat): &mut (Files, Files)) {
    let mut spec = spec.clone();
    spec.fill_paths();
    let (named, checkpoint) = (&spec.outputs.paths, &spec.policy.checkpoint_directory);
    let is_in =
        |path: &str, ancestor: &str| !ancestor.is_empty() && Path::new(path).starts_with(ancestor);
    let is_named =
        |path: &str| is_in(path, "artifacts") || named.iter().any(|name| is_in(path, name));
    let is_implicit = |path: &str| named.is_empty() || is_in(path, checkpoint);
    let common: BTreeSet<Key> = original
        .keys()
        .filter(|key| repeat.contains_key(key))
        .cloned()
        .collect();
    let is_compared = |key: &Key| {
        let path = key.1.as_str();
        is_named(path)
            || !is_implicit(path)
            || (holds(path) == "model" && !is_in(path, checkpoint) && common.contains(key))
    };
    original.retain(|key, _| is_compared(key));
    repeat.retain(|key, _| is_compared(key));
}
