//! A run's plots, histograms, images and other files by step, for the native API.

mod content;

use std::collections::{BTreeMap, BTreeSet};

use ::records::Stream;
use ::tracking::Part;
use api::{MediaItem, MediaView, OutputView, PlotView};
use percent_encoding::percent_decode_str;
use types::{BlobHash, Media, MediaContent, MediaKind, RecordBody, Source};

use self::content::Locator;
use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::records::outputs::{OutputOptions, file_view};
use crate::records::run::{Run, Selection};
use crate::records::uploads::replaced_upload;
use crate::replica::lookup::Subject;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

/// Titles and series in one answer; each figure may have 8 MiB.
const MAX_PLOTS: usize = 200;

/// Which items to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MediaOptions {
    /// Of this attempt; default: the result of all.
    pub attempt: Option<u32>,
    /// Of this rank; default: the first that has metrics.
    pub rank: Option<u32>,
    /// Only those with this name.
    pub name: Option<String>,
    /// Only those of this kind.
    pub kind: Option<String>,
}

/// Builds the list from a run's records and its files.
struct Listing<'a> {
    run: &'a Run<'a>,
    /// By path and hash.
    files: BTreeMap<(String, String), OutputView>,
    /// The paths that some record names.
    recorded: BTreeSet<String>,
    /// The paths of ClearML's samples, each of which is an upload and an event. The event has its name and step.
    samples: BTreeSet<String>,
    /// The hash of each path's latest upload, among the records so far.
    uploaded: BTreeMap<String, String>,
    /// By what a later item must have in common with an earlier one to replace it, each with its order of arrival.
    items: BTreeMap<String, (usize, MediaItem)>,
}

impl Listing<'_> {
    /// The view of an item, with its key. `None` if its file was replaced or deleted.
    fn view(&mut self, media: &Media) -> Option<(String, MediaItem)> {
        let mut item = MediaItem {
            kind: media.kind.word().to_owned(),
            name: media.title.clone(),
            series: media.series.clone(),
            step: media.step,
            caption: media.caption.clone(),
            ..MediaItem::default()
        };
        let place = format!("{:?} {:?} {:?}", media.title, media.series, media.step);
        let (key, file) = match &media.content {
            MediaContent::Inline(json) => {
                (item.hash, item.bytes) =
                    (BlobHash::of(json.as_bytes()).to_string(), json.len() as u64);
                item.url = format!("/experiments/{}/media/{}", self.run.id, item.hash);
                return Some((format!("plot {place}"), item));
            }
            MediaContent::Summary {
                path,
                offset,
                place: within,
                hash,
                bytes,
            } => {
                (item.hash, item.bytes) = (hash.to_string(), *bytes);
                // Equal items of one step all count. Only the same event, read again, replaces itself.
                return Some((format!("summary {path:?} {offset} {within:?} {hash}"), item));
            }
            MediaContent::File { path, hash } => {
                self.recorded.insert(path.clone());
                self.uploaded.insert(path.clone(), hash.to_string());
                let paths = [path.clone(), format!("uploaded/{path}")];
                let file = paths
                    .into_iter()
                    .find_map(|path| self.files.get(&(path, hash.to_string())))?;
                (format!("file {path:?} {place}"), file)
            }
            MediaContent::Url(url) => {
                let decoded = percent_decode_str(url).decode_utf8_lossy();
                let Some((_, path)) = decoded
                    .split_once(&format!(".{}/", self.run.id))
                    .filter(|_| url.starts_with("muster-files:"))
                else {
                    item.link.clone_from(url);
                    return Some((format!("link {place} {url}"), item));
                };
                self.recorded.insert(path.to_owned());
                self.samples.insert(path.to_owned());
                // ClearML reuses the names of old samples, so an event means the upload before it. Outside a job, uploads have no
                // records, and only the last event of a URL is true.
                let hash = self.uploaded.get(path);
                let mut later = self
                    .files
                    .range((path.to_owned(), hash.cloned().unwrap_or_default())..);
                let (_, file) = later.next().filter(|(_, file)| {
                    file.path == path && hash.is_none_or(|hash| *hash == file.hash)
                })?;
                (format!("sample {path} {}", file.hash), file)
            }
        };
        (item.path, item.hash, item.bytes) = (file.path.clone(), file.hash.clone(), file.bytes);
        item.url = format!("/blobs/{}", file.hash);
        Some((key, item))
    }

    fn add(&mut self, media: &Media, stream: Stream, at: u64, counts: bool) {
        let Some((key, mut item)) = self.view(media).filter(|_| counts) else {
            return;
        };
        if let Some(locator) = Locator::of(media, stream.attempt) {
            item.url = locator.url(self.run.id, self.run.rank, &item.hash);
        }
        (item.at, item.attempt) = (Some(at), Some(stream.attempt).filter(|number| *number > 0));
        item.source = Some(source_word(stream.source).to_owned());
        self.items.insert(key, (self.items.len(), item));
    }

    /// Adds the artifacts and uploads that have no record: those from before data level 9, and uploads from outside a job.
    fn add_unrecorded(&mut self, uploads: &BTreeSet<&str>) {
        for file in self.files.values().cloned().collect::<Vec<_>>() {
            let path = file.path.trim_prefix("uploaded/");
            let is_upload = uploads.contains(path);
            let is_listed =
                (is_upload || path.starts_with("artifacts/")) && !self.recorded.contains(path);
            let Some(hash) = file.hash.parse().into_iter().find(|_| is_listed) else {
                continue;
            };
            let media =
                Media::of_file(path, hash).described(file.step, &file.caption, Some(&file.holds));
            if let Some((key, mut item)) = self.view(&media) {
                item.source = is_upload.then(|| source_word(Source::Client).to_owned());
                self.items.insert(key, (self.items.len(), item));
            }
        }
    }

    fn finish(self) -> Vec<MediaItem> {
        let mut items: Vec<_> = self.items.into_iter().collect();
        items.retain(|(key, (_, item))| {
            !(key.starts_with("file ") && self.samples.contains(&item.path))
        });
        items.sort_by_cached_key(|(_, (order, item))| {
            (item.name.clone(), item.kind.clone(), item.step, *order)
        });
        items.into_iter().map(|(_, (_, item))| item).collect()
    }
}

const fn source_word(source: Source) -> &'static str {
    match source {
        Source::Printed | Source::Text | Source::Counted => "printed",
        Source::File | Source::Table => "file",
        Source::Api => "api",
        Source::Client => "client",
    }
}

impl Handle {
    /// The plots, histograms, images, artifacts and uploads of a run, by name and step.
    ///
    /// # Errors
    /// The experiment, attempt, rank or kind is unknown, its records cannot be read, or there is no quorum.
    pub async fn media(
        &self,
        caller: &Caller,
        id: &str,
        options: &MediaOptions,
    ) -> Result<MediaView, ServiceError> {
        if let Some(kind) = options
            .kind
            .as_ref()
            .filter(|kind| MediaKind::from_word(kind).is_none())
        {
            let kinds = MediaKind::ALL.map(|(_, word)| word).join(", ");
            return Err(invalid(&format!("{kind:?} is none of the kinds {kinds}")));
        }
        let parts = vec![Part::Events, Part::Files(String::new())];
        let subject = self
            .subject(caller, id, parts, ReadOptions::default())
            .await?;
        let selection = Selection {
            attempt: options.attempt,
            rank: options.rank,
        };
        let run = self.open_subject(&subject, selection).await?;
        let mut listing = Listing {
            run: &run,
            files: BTreeMap::new(),
            recorded: BTreeSet::new(),
            samples: BTreeSet::new(),
            uploaded: BTreeMap::new(),
            items: BTreeMap::new(),
        };
        for attempt in BTreeSet::from([None, options.attempt]) {
            let wanted = OutputOptions {
                attempt,
                stale: false,
            };
            let entries = match self.outputs(caller, &subject.id.to_string(), wanted).await {
                Err(error) if error.kind == ErrorKind::NotFound => Vec::new(),
                found => found?.entries,
            };
            let own = entries.into_iter().filter(|file| file.rank == run.rank);
            listing
                .files
                .extend(own.map(|file| ((file.path.clone(), file.hash.clone()), file)));
        }
        for (path, file) in subject.entity.iter().flat_map(|entity| &entity.files) {
            if let Some((_, path)) = replaced_upload(path).filter(|_| run.rank == 0) {
                let file = file_view((path.to_owned(), *file));
                listing
                    .files
                    .insert((file.path.clone(), file.hash.clone()), file);
            }
        }
        run.scan_others(|stream, record, counts| {
            if let RecordBody::Media(_, media) = &record.body {
                listing.add(media, stream, record.at.0, counts);
            }
        })
        .await?;
        if options.attempt.is_none() {
            let uploads = subject.entity.iter().flat_map(|entity| entity.files.keys());
            listing.add_unrecorded(&uploads.map(String::as_str).collect());
        }

        let mut items = listing.finish();
        let fits = |wanted: &Option<String>, actual: &String| {
            wanted.as_ref().is_none_or(|wanted| wanted == actual)
        };
        items.retain(|item| fits(&options.name, &item.name) && fits(&options.kind, &item.kind));
        Ok(MediaView {
            experiment: subject.id.to_string(),
            rank: run.rank,
            items,
            warnings: run.warnings(),
        })
    }

    /// The plot of the highest step of each title and series.
    ///
    /// # Errors
    /// The experiment is unknown, its events cannot be read, or there is no quorum.
    pub async fn plots(
        &self,
        caller: &Caller,
        experiment: &str,
    ) -> Result<Vec<PlotView>, ServiceError> {
        let subject = self
            .subject(
                caller,
                experiment,
                vec![Part::Events],
                ReadOptions::default(),
            )
            .await?;
        let mut plots = BTreeMap::<_, PlotView>::new();
        self.each_plot(&subject, |media, figure, counts| {
            let (key, step) = (
                (media.title.clone(), media.series.clone()),
                media.step.unwrap_or_default(),
            );
            if counts && plots.get(&key).is_none_or(|known| known.step <= step) {
                let (title, series) = key.clone();
                plots.insert(
                    key,
                    PlotView {
                        title,
                        series,
                        step,
                        figure: figure.to_owned(),
                    },
                );
            }
            if plots.len() > MAX_PLOTS {
                plots.pop_last();
            }
        })
        .await?;
        Ok(plots.into_values().collect())
    }

    async fn each_plot(
        &self,
        subject: &Subject,
        mut take: impl FnMut(&Media, &str, bool),
    ) -> Result<(), ServiceError> {
        // Only clients report plots.
        let entity = subject.entity.as_ref();
        if entity.is_none_or(|entity| entity.segments.is_empty() && entity.writers.is_empty()) {
            return Ok(());
        }
        let run = self
            .open_subject(
                subject,
                Selection {
                    attempt: None,
                    rank: Some(0),
                },
            )
            .await?;
        run.scan_others(|_, record, counts| {
            if let RecordBody::Media(_, media) = &record.body
                && let MediaContent::Inline(figure) = &media.content
            {
                take(media, figure, counts);
            }
        })
        .await
    }
}
