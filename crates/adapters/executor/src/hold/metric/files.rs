//! Follows the metric files that a job writes in its working tree: `TensorBoard` events, Lightning's `metrics.csv` and other tables.
//!
//! The supervisor's own thread never touches a disk, so a second thread reads them.

mod csv_log;
mod names;
mod tables;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use formats::events::{Batch, EventReader, Item, ItemKind, MAX_RECORD_BYTES, is_event_file};
use types::{BlobHash, Media, MediaContent, MediaKind, MetricPoint, Source};

use self::csv_log::CsvLog;
use self::names::Names;
use self::tables::Tables;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath;
use crate::workspace::outputs::checkout;
use crate::workspace::outputs::walk::{Seen, Walk};
use crate::workspace::outputs::{LeftKind, output_path};
use crate::workspace::start::{is_metric_file, may_hold_metrics};
use crate::workspace::submitted_log;

const INTERVAL: Duration = Duration::from_secs(1);
/// Scanning a large tree takes at most one part in so many of the time.
const IDLE_FACTOR: u32 = 200;
/// The same for reading tables, which are read whole.
const TABLE_IDLE_FACTOR: u32 = 50;
/// How long the job's start waits for restored logs to be read. Its lease runs meanwhile.
const RESTORED_TIMEOUT: Duration = Duration::from_millis(500);
const BATCH_POINTS: usize = 10_000;
const WAITING_BATCHES: usize = 8;
const MAX_FILES: usize = 4_096;

/// What the thread has read.
#[derive(Debug, Default)]
pub(in crate::hold) struct Logged {
    pub(in crate::hold) points: Vec<MetricPoint>,
    pub(in crate::hold) media: Vec<Media>,
    pub(in crate::hold) warning: Option<String>,
    pub(in crate::hold) source: Source,
    /// The points are a whole history, saved at some moment of the job.
    pub(in crate::hold) is_history: bool,
}

/// The supervisor's end of the thread.
#[derive(Debug)]
pub(in crate::hold) struct MetricFiles {
    pub(in crate::hold) batches: Receiver<Logged>,
    /// Dropped when the job has ended. A message before that says that it was killed.
    running: Option<SyncSender<()>>,
}

impl MetricFiles {
    /// Reads the restored logs, which must precede the job's start: its first rows would count as an earlier attempt's.
    /// Returns the function that starts the thread.
    pub(in crate::hold) fn prepare(
        work: PathBuf,
        start: String,
        mut plan: WorkspacePlan,
    ) -> impl FnOnce() -> io::Result<Self> {
        let (sender, batches) = sync_channel(WAITING_BATCHES);
        let (running, ended) = sync_channel(1);
        let mut follower = Follower {
            work,
            start,
            tables: Tables::new(plan.earlier_metrics.clone()),
            names: Names::new(std::mem::take(&mut plan.earlier_metrics)),
            plan,
            sender,
            files: BTreeMap::new(),
            highest_steps: BTreeMap::new(),
            has_too_many: false,
        };
        follower.skip_restored(RESTORED_TIMEOUT);
        move || {
            std::thread::Builder::new()
                .name("metric-files".to_owned())
                .spawn(move || follower.run(&ended))?;
            Ok(Self {
                batches,
                running: Some(running),
            })
        }
    }

    /// Asks for a last pass, after which `batches` ends.
    pub(in crate::hold) fn finish(&mut self, was_killed: bool) {
        if let Some(running) = self.running.take().filter(|_| was_killed) {
            _ = running.try_send(()); // It fails only if the thread is gone.
        }
    }
}

enum Reader {
    Events(EventReader),
    Csv(CsvLog),
}

struct Follower {
    work: PathBuf,
    /// Where the command started, below `work`.
    start: String,
    plan: WorkspacePlan,
    sender: SyncSender<Logged>,
    /// By path, with the fingerprint at the last read.
    files: BTreeMap<String, (Reader, Option<u64>)>,
    names: Names,
    tables: Tables,
    /// By directory, in this attempt.
    highest_steps: BTreeMap<String, i64>,
    has_too_many: bool,
}

impl Follower {
    /// Skips the points that an earlier attempt has recorded, in as many files as the time allows.
    fn skip_restored(&mut self, timeout: Duration) {
        let started = Instant::now();
        // Event files can be large, and a new attempt writes its own.
        let may_wait = |path: &String| timeout < Duration::MAX && is_event_file(path);
        for path in std::mem::take(&mut self.plan.restored_logs) {
            if may_wait(&path) || started.elapsed() > timeout {
                self.plan.restored_logs.insert(path);
                continue;
            }
            self.tables.skip_restored(&self.work, &path);
            if is_metric_file(&path) {
                self.read(&path, None);
            }
            if let Some((Reader::Csv(log), _)) = self.files.get_mut(&path) {
                log.mark_restored();
            }
        }
    }

    fn run(mut self, ended: &Receiver<()>) {
        self.skip_restored(Duration::MAX);
        let (mut pause, mut has_checkout) = (INTERVAL, false);
        loop {
            let end = ended.recv_timeout(pause);
            let is_last = end != Err(RecvTimeoutError::Timeout);
            self.tables.was_killed = end.is_ok();
            let started = Instant::now();
            let mut changed = self.changed_files();
            // After the walk, so that the list covers every checked-out file that the walk saw.
            if !changed.is_empty() && !has_checkout {
                match checkout::fingerprints(&self.work) {
                    Some(code) => {
                        has_checkout = !code.is_empty();
                        changed.retain(|(_, _, fingerprint)| !code.contains(fingerprint));
                        self.plan.baseline.extend(code);
                    }
                    None => changed.clear(),
                }
            }
            pause = INTERVAL.max(started.elapsed() * IDLE_FACTOR);
            let logs = changed.iter().filter(|(_, path, _)| is_metric_file(path));
            logs.clone()
                .for_each(|(_, path, _)| self.names.note_file(path));
            for (_, path, fingerprint) in logs {
                self.read(path, Some(*fingerprint));
            }
            let started = Instant::now();
            for logged in self
                .tables
                .read((&self.work, &self.plan.baseline), changed, is_last)
            {
                // The receiver is gone only when the attempt has ended.
                drop(self.sender.send(logged));
            }
            pause = pause.max(started.elapsed() * TABLE_IDLE_FACTOR);
            if is_last {
                return self.finish_tables(end.is_ok());
            }
        }
    }

    fn finish_tables(&mut self, was_killed: bool) {
        let mut tables = Vec::new();
        for (path, (reader, fingerprint)) in &mut self.files {
            if let (Reader::Csv(log), Some(_)) = (reader, *fingerprint) {
                (log.is_complete, log.was_killed) = (true, was_killed);
                tables.push((path.clone(), *fingerprint));
            }
        }
        for (path, fingerprint) in tables {
            self.read(&path, fingerprint);
        }
    }

    /// Modification time, path and fingerprint, oldest first.
    fn changed_files(&self) -> Vec<(i128, String, u64)> {
        let mut changed = Vec::new();
        let visit = |path: &str, seen| {
            let Seen::Entry(found) = seen else { return };
            let fingerprint = found.fingerprint(path);
            let is_read = self
                .files
                .get(path)
                .is_some_and(|(_, read)| *read == Some(fingerprint))
                || !is_metric_file(path) && self.tables.has_read(path, fingerprint);
            let is_log = matches!(found.kind, LeftKind::File { .. }) && may_hold_metrics(path);
            if is_log && !is_read && !self.plan.baseline.contains(&fingerprint) {
                changed.push((found.modified_ns, path.to_owned(), fingerprint));
            }
        };
        let mut walk = Walk::without_caches(visit).only_files(may_hold_metrics);
        // A tree that cannot be read now is tried again at the next pass.
        drop(beneath::open_start(&self.work, "").and_then(|root| walk.tree(&root)));
        changed.sort();
        changed
    }

    /// Without a fingerprint, skips to the end of a file whose points an earlier attempt has recorded.
    fn read(&mut self, path: &str, fingerprint: Option<u64>) {
        let former = self.former_path(path).unwrap_or_else(|| path.to_owned());
        let known = self.files.remove(&former).map(|(reader, _)| reader);
        if self.files.len() >= MAX_FILES {
            if !std::mem::replace(&mut self.has_too_many, true) {
                let warning = format!(
                    "warning: more than {MAX_FILES} log files: further ones, such as {path}, give no metrics"
                );
                // The receiver is gone only when the attempt has ended.
                drop(self.sender.send(Logged {
                    warning: Some(warning),
                    ..Logged::default()
                }));
            }
            return;
        }
        let mut reader = known.unwrap_or_else(|| match is_event_file(path) {
            true => Reader::Events(EventReader::default()),
            false => Reader::Csv(
                submitted_log::find(&self.work, path, &self.plan.baseline)
                    .map_or_else(CsvLog::default, |(bytes, length)| {
                        CsvLog::after_submitted(&bytes, length)
                    }),
            ),
        });
        loop {
            let batch = beneath::open((&self.work, ""), path).and_then(|file| match &mut reader {
                Reader::Events(events) => events.read_batch(file, BATCH_POINTS),
                Reader::Csv(log) => log.read(file, BATCH_POINTS).map(|scalars| Batch {
                    scalars,
                    damaged: std::mem::take(&mut log.malformed),
                    ..Batch::default()
                }),
            });
            // The job may have deleted or replaced the file.
            let batch = batch.unwrap_or_default();
            if batch.is_empty() {
                break;
            }
            if fingerprint.is_none() {
                for scalar in &batch.scalars {
                    self.names.note_restored(path, scalar);
                }
                continue;
            }
            let logged = Logged {
                points: batch
                    .scalars
                    .iter()
                    .filter_map(|scalar| self.names.point(path, scalar))
                    .collect(),
                media: batch
                    .items
                    .iter()
                    .map(|item| self.media(path, item))
                    .collect(),
                warning: self.warning(path, &batch),
                source: Source::File,
                is_history: false,
            };
            if self.sender.send(logged).is_err() {
                break;
            }
        }
        self.files.insert(path.to_owned(), (reader, fingerprint));
    }

    /// Where a new file was before its directory was renamed. An event file's own name has a time, a host and usually a process
    /// id; a table is known by its first row.
    fn former_path(&mut self, path: &str) -> Option<String> {
        if self.files.contains_key(path) {
            return None;
        }
        let is_moved = |known: &&String| {
            let has_same_start = || match &self.files[*known].0 {
                Reader::Events(_) => true,
                Reader::Csv(log) => {
                    beneath::open((&self.work, ""), path).is_ok_and(|file| log.starts_like(file))
                }
            };
            Path::new(known).file_name() == Path::new(path).file_name()
                && !self.work.join(known).exists()
                && has_same_start()
        };
        let former = self.files.keys().find(is_moved)?.clone();
        self.names.rename(directory_of(&former), directory_of(path));
        Some(former)
    }

    fn warning(&mut self, path: &str, batch: &Batch) -> Option<String> {
        let directory = directory_of(path);
        let before = self.highest_steps.get(directory).copied();
        let steps = batch.scalars.iter().map(|scalar| scalar.step);
        if let Some(highest) = steps.chain(before).max() {
            self.highest_steps.insert(directory.to_owned(), highest);
        }
        if let Some((step, highest)) = batch
            .purge_step
            .zip(before)
            .filter(|(step, highest)| step <= highest)
        {
            return Some(format!(
                "warning: {path} has purge_step={step}, but muster keeps every point of an attempt: \
                the metrics include the earlier values up to step {highest}, which TensorBoard hides"
            ));
        }
        if batch.damaged > 0 {
            return Some(format!(
                "warning: skipped damaged entries, or values of an unknown type, in {path}: {}",
                batch.damaged
            ));
        }
        let limit = types::Bytes(MAX_RECORD_BYTES);
        (batch.oversized > 0)
            .then(|| format!("warning: skipped an entry of more than {limit} in {path}"))
    }

    fn media(&self, path: &str, item: &Item) -> Media {
        let path = output_path(&self.start, path);
        let directory = directory_of(&path);
        let tag = &item.tag[..item.tag.floor_char_boundary(MetricPoint::MAX_NAME_BYTES)];
        Media {
            kind: match item.kind {
                ItemKind::Image => MediaKind::Image,
                ItemKind::Histogram => MediaKind::Histogram,
                ItemKind::Audio => MediaKind::Audio,
                ItemKind::Text => MediaKind::Text,
            },
            // `add_text` appends this to the tag.
            title: tag.strip_suffix("/text_summary").unwrap_or(tag).to_owned(),
            series: directory.to_owned(),
            step: Some(item.step),
            caption: String::new(),
            content: MediaContent::Summary {
                path,
                offset: item.offset,
                place: item.place,
                hash: BlobHash::of(&item.content),
                bytes: item.content.len() as u64,
            },
        }
    }
}

fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}
