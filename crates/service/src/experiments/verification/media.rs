//! Compares the series of media that are no files of their own: `TensorBoard`'s items and `ClearML`'s plots.

use std::collections::BTreeMap;

use ::records::journal;
use ::tracking::events::Event;
use ::tracking::{Entity, Id};
use api::VerifiedOutput;
use types::BlobHash;

use super::files::pattern_of;
use super::judge::{DIFFERENT, Key, LEFT_OUT, Limits, is_timing, outputs};
use super::results::Results;
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::media::MediaOptions;
use crate::records::run::Selection;
use crate::rpc::caller::Caller;

impl Handle {
    /// Adds one hash for each kind and name, as in `histogram weights`.
    pub(super) async fn add_media_of(
        &self,
        caller: &Caller,
        id: Id,
        (rank, prefix): (u32, &str),
        results: &mut Results,
    ) -> Result<(), ServiceError> {
        let options = MediaOptions {
            rank: Some(rank),
            ..MediaOptions::default()
        };
        let items = Box::pin(self.media(caller, &id.to_string(), &options))
            .await?
            .items;
        let mut series = BTreeMap::<_, Vec<_>>::new();
        for item in items {
            if !item.path.is_empty() {
                let is_described = item.step.is_some() || !item.caption.is_empty();
                if is_described && item.source.as_deref() != Some("client") {
                    let line = format!("{:?} {:?}\n", item.step, item.caption);
                    let name = format!("{prefix}steps and captions of artifacts");
                    series
                        .entry(name)
                        .or_default()
                        .push(((pattern_of(&item.path), line.clone()), line));
                }
                continue;
            }
            let name = format!("{prefix}{} {}", item.kind, item.name);
            if item.hash.is_empty() {
                results.left_out.push(format!("{name} (stored elsewhere)"));
            } else {
                let place = pattern_of(&format!("{}/", item.series));
                let line = format!("{place:?} {:?} {}\n", item.step, item.hash);
                series
                    .entry(name)
                    .or_default()
                    .push(((place, item.series), line));
            }
        }
        for (name, mut lines) in series {
            // Directories that are named by time sort in the order of their creation, and their items stay in theirs.
            lines.sort_by(|(one, _), (other, _)| one.cmp(other));
            let text = String::from_iter(lines.into_iter().map(|(_, line)| line));
            let hash = BlobHash::of(text.as_bytes());
            results.media.insert((rank, name), hash.to_string());
        }
        Ok(())
    }

    /// One hash of the points and figures of a model, if it has any.
    pub(super) async fn hash_of_events(
        &self,
        model: &Entity,
    ) -> Result<Option<String>, ServiceError> {
        let run = self
            .open_run(model.id, Some(model), None, Selection::default())
            .await?;
        // Names are left out of it, because MLflow's hold the id of a run. The summaries of the metrics have them.
        let mut points: BTreeMap<String, Vec<_>> = BTreeMap::new();
        run.scan(|name, point| {
            points
                .entry(name.to_owned())
                .or_default()
                .push((point.step, point.value.to_bits()))
        })
        .await?;
        let mut parts = Vec::from_iter(points.into_values().map(|mut curve| {
            curve.sort_unstable();
            BlobHash::of(format!("{curve:?}").as_bytes())
        }));
        run.scan_others(|_, record, _| {
            if let Some(Event::Plot(one) | Event::Image(one)) = journal::event_of(record.clone()) {
                parts.push(BlobHash::of(
                    format!("{:?}", (one.title, one.series, one.step, one.content)).as_bytes(),
                ));
            }
        })
        .await?;
        parts.sort();
        Ok((!parts.is_empty()).then(|| {
            BlobHash::of(String::from_iter(parts.iter().map(ToString::to_string)).as_bytes())
                .to_string()
        }))
    }
}

/// Only histograms decide the verdict, because text, plots and images often hold times or ids. A series that one run lacks does
/// not decide either: runs from before data level 9 recorded none.
pub(super) fn judged(
    original: &BTreeMap<Key, String>,
    repeat: &BTreeMap<Key, String>,
    limits: &Limits,
) -> Vec<VerifiedOutput> {
    let mut all = outputs(original, repeat, limits);
    for series in all.iter_mut().filter(|series| series.verdict == DIFFERENT) {
        let of_run = series
            .path
            .strip_prefix("run ")
            .and_then(|rest| rest.split_once('/'));
        let name = of_run.map_or(series.path.as_str(), |(_, name)| name);
        let is_result = name
            .strip_prefix("histogram ")
            .is_some_and(|name| !is_timing(name));
        if !is_result || series.original.is_empty() || series.repeat.is_empty() {
            LEFT_OUT.clone_into(&mut series.verdict);
        }
    }
    all
}
