//! Follows the metric files that a job writes in its working tree and its data sets: `TensorBoard` events, Lightning's `metrics.csv` and other tables.
//!
//! The supervisor's own thread never touches a disk, so a second thread reads them.

mod names;
mod open_logs;
mod roots;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant, UNIX_EPOCH};

use formats::events::{Batch, EventReader, Item, ItemKind, MAX_RECORD_BYTES, is_event_file};
use types::{BlobHash, Media, MediaContent, MediaKind, MetricPoint, Source, Timestamp};

use self::names::Names;
use self::open_logs::OpenLogs;
pub(in crate::hold) use self::roots::Roots;
use self::tables::{Job, Tables, Text};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath;
use crate::workspace::outputs::checkout;
use crate::workspace::outputs::walk::{Seen, Walk};
use crate::workspace::outputs::{ADDED, HOME, LeftKind, TEMPORARY, output_path};
use crate::workspace::start::may_hold_metrics;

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

/// An item of a log file, with the time at which it was logged if the file has that.
pub(in crate::hold) type Timed<T> = (T, Option<Timestamp>);

/// What the thread has read.
#[derive(Debug, Default)]
pub(in crate::hold) struct Logged {
    pub(in crate::hold) points: Vec<Timed<MetricPoint>>,
    pub(in crate::hold) media: Vec<Timed<Media>>,
    /// For [`types::RecordBody::KeptRows`].
    pub(in crate::hold) kept_rows: Vec<MetricPoint>,
    pub(in crate::hold) warning: Option<String>,
    /// In the last batch, the files that look like logs and gave no points, with the results that they have series of.
    pub(in crate::hold) unread_logs: BTreeMap<String, BTreeSet<String>>,
    pub(in crate::hold) source: Source,
    /// The points are a whole history, saved at some moment of the job.
    pub(in crate::hold) is_history: bool,
}

impl Logged {
    fn warning(line: String) -> Self {
        Self {
            warning: Some(line),
            ..Self::default()
        }
    }

    fn of_another_run(path: &str) -> Self {
        Self::warning(format!(
            "{path} gives no metrics, because it is a copy of a log from before this attempt (shown once)"
        ))
    }

    fn too_many_files(path: &str) -> Self {
        Self::warning(format!(
            "warning: more than {MAX_FILES} log files: further ones, such as {path}, give no metrics"
        ))
    }
}

/// The supervisor's end of the thread.
#[derive(Debug)]
pub(in crate::hold) struct MetricFiles {
    pub(in crate::hold) batches: Receiver<Logged>,
    /// Dropped when the job has ended. A message before that says that it was killed.
    running: Option<SyncSender<()>>,
}

impl MetricFiles {
    /// Reads the restored tables, which must precede the job's start: its first rows would count as an earlier attempt's.
    /// Returns the function that starts the thread.
    pub(in crate::hold) fn prepare(
        roots: Roots,
        start: String,
        mut plan: WorkspacePlan,
    ) -> impl FnOnce() -> io::Result<Self> {
        let (sender, batches) = sync_channel(WAITING_BATCHES);
        let (running, ended) = sync_channel(1);
        let mut follower = Follower {
            start,
            tables: Tables::new(roots.clone(), plan.additions.earlier_metrics.clone()),
            names: Names::new(std::mem::take(&mut plan.additions.earlier_metrics)),
            roots,
            plan,
            sender,
            files: BTreeMap::new(),
            open: OpenLogs::default(),
            highest_steps: BTreeMap::new(),
            warned: BTreeSet::new(),
        };
        let restored = follower.restored_tables(RESTORED_TIMEOUT);
        move || {
            std::thread::Builder::new()
                .name("metric-files".to_owned())
                .spawn(move || follower.run(restored, &ended))?;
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

struct Follower {
    roots: Roots,
    /// Where the command started, below the working tree.
    start: String,
    plan: WorkspacePlan,
    sender: SyncSender<Logged>,
    /// Event files by path, with the fingerprint at the last read.
    files: BTreeMap<String, (EventReader, Option<u64>)>,
    open: OpenLogs,
    names: Names,
    tables: Tables,
    /// By directory, in this attempt.
    highest_steps: BTreeMap<String, i64>,
    /// The kinds of warnings that are shown once, and were.
    warned: BTreeSet<&'static str>,
}

impl Follower {
    /// The text of as many restored tables as the time allows. Event files can wait, because a new attempt writes its own.
    fn restored_tables(&mut self, timeout: Duration) -> Vec<(String, Text)> {
        let started = Instant::now();
        let is_due = |path: &String| !is_event_file(path) && started.elapsed() < timeout;
        let paths = self.plan.restored_logs.extract_if(.., is_due);
        paths
            .filter_map(|path| self.tables.restored_text(&path).map(|text| (path, text)))
            .collect()
    }

    fn run(mut self, mut restored: Vec<(String, Text)>, ended: &Receiver<()>) {
        restored.extend(self.restored_tables(Duration::MAX));
        for (path, text) in restored {
            self.tables.skip_restored(&path, text, &mut self.names);
        }
        for path in std::mem::take(&mut self.plan.restored_logs) {
            self.read(&path, None);
        }

        let (mut pause, mut has_checkout) = (INTERVAL, false);
        loop {
            let job = match ended.recv_timeout(pause) {
                Err(RecvTimeoutError::Timeout) => Job::Running,
                Err(RecvTimeoutError::Disconnected) => Job::Exited,
                Ok(()) => Job::Killed,
            };
            let started = Instant::now();
            let mut changed = self.changed_files(job);
            // After the walk, so that the list covers every checked-out file that the walk saw.
            if !changed.is_empty() && !has_checkout {
                match checkout::fingerprints(&self.roots.work) {
                    Some(code) => {
                        has_checkout = !code.is_empty();
                        changed.retain(|(_, _, fingerprint)| !code.contains(fingerprint));
                        self.plan.baseline.extend(code);
                    }
                    None => changed.clear(),
                }
            }
            pause = INTERVAL.max(started.elapsed() * IDLE_FACTOR);
            let changed = changed
                .into_iter()
                .map(|(_, path, fingerprint)| (path, fingerprint));
            let (events, tables): (Vec<_>, Vec<_>) =
                changed.partition(|(path, _)| is_event_file(path));

            let started = Instant::now();
            // The receiver is gone only when the attempt has ended.
            let mut send = |logged| drop(self.sender.send(logged));
            let context = (job, &self.plan);
            self.tables
                .read(tables.into_iter(), context, &mut self.names, &mut send);
            pause = pause.max(started.elapsed() * TABLE_IDLE_FACTOR);
            self.read_events(events, job);
            if job != Job::Running {
                return drop(self.sender.send(Logged {
                    unread_logs: self.tables.unread_logs(),
                    ..Logged::default()
                }));
            }
        }
    }

    /// The results of `add_hparams` wait for the job's end, so that they do not take the names of the curves that they summarize.
    fn read_events(&mut self, mut files: Vec<(String, u64)>, job: Job) {
        // At once, because an open file that was deleted still takes disk space.
        for path in self.open.lost_paths(&self.roots) {
            match self.files.get(&path) {
                Some((_, fingerprint)) => self.read(&path, fingerprint.or(Some(0))),
                None => drop(self.open.reopen(&self.roots, &path)),
            }
        }
        for (path, _) in &files {
            self.names.note_file(path);
        }
        // As for tables, the older file comes first, so that a renamed log keeps its curves and its copy does not take them.
        files.sort_by_cached_key(|(path, _)| {
            (self.names.is_of_hparams(path), self.roots.created(path))
        });
        for (path, fingerprint) in files {
            if job != Job::Running || !self.names.is_of_hparams(&path) {
                self.read(&path, Some(fingerprint));
            }
        }
    }

    /// Modification time, path and fingerprint, oldest first.
    fn changed_files(&self, job: Job) -> Vec<(i128, String, u64)> {
        let mut changed = self.changed_below(&self.roots.work, "", "");
        // Without an overlay the walk covers whole data sets, which would delay the other logs.
        if self.roots.has_overlay() || job != Job::Running {
            let start = self.plan.written.unwrap_or(UNIX_EPOCH);
            let start = start.duration_since(UNIX_EPOCH).unwrap_or_default();
            let mut added = self.changed_below(self.roots.added(), "", ADDED);
            added.retain(|(modified, ..)| *modified > start.as_nanos().cast_signed());
            changed.append(&mut added);
        }
        for (below, prefix) in self.roots.temporary_directories() {
            changed.extend(self.changed_below(&self.roots.temporary, &below, &prefix));
        }
        changed.sort();
        changed
    }

    fn changed_below(&self, root: &Path, below: &str, prefix: &str) -> Vec<(i128, String, u64)> {
        let mut changed = Vec::new();
        let visit = |path: &str, seen| {
            let Seen::Entry(found) = seen else { return };
            let path = &format!("{prefix}{path}");
            let fingerprint = found.fingerprint(path);
            let is_read = self
                .files
                .get(path)
                .is_some_and(|(_, read)| *read == Some(fingerprint))
                || !is_event_file(path) && self.tables.has_read(path, fingerprint);
            let is_log = matches!(found.kind, LeftKind::File { .. }) && may_hold_metrics(path);
            if is_log
                && !is_read
                && !found.is_unchanged_input(&roots::from_root(path), &self.plan)
                && !self.plan.baseline.contains(&fingerprint)
            {
                changed.push((found.modified_ns, path.clone(), fingerprint));
            }
        };
        let mut walk = Walk::without_caches(visit).only_files(may_hold_metrics);
        // A tree that cannot be read now is tried again at the next pass.
        drop(beneath::open_start(root, below).and_then(|root| walk.tree(&root)));
        changed
    }

    /// Without a fingerprint, skips to the end of an event file whose points an earlier attempt has recorded.
    fn read(&mut self, path: &str, fingerprint: Option<u64>) {
        let former = self.former_path(path).unwrap_or_else(|| path.to_owned());
        let known = self.files.remove(&former).map(|(reader, _)| reader);
        if self.files.len() >= MAX_FILES {
            if self.warned.insert("too many") {
                // The receiver is gone only when the attempt has ended.
                drop(self.sender.send(Logged::too_many_files(path)));
            }
            return;
        }
        if known.is_none() && fingerprint.is_some() && self.has_deleted_sibling(path) {
            self.warn_of_replacement(path);
        }
        let mut reader = known.unwrap_or_default();
        for file in self.open.reopen(&self.roots, path).into_iter().flatten() {
            self.read_to_end((path, &file), &mut reader, fingerprint.is_none());
        }
        self.files.insert(path.to_owned(), (reader, fingerprint));
    }

    fn read_to_end(
        &mut self,
        (path, file): (&str, &File),
        reader: &mut EventReader,
        is_restored: bool,
    ) {
        loop {
            let batch = reader.read_batch(file, BATCH_POINTS);
            // The job may have truncated the file meanwhile.
            let batch = batch.unwrap_or_default();
            if batch.is_empty() {
                break;
            }
            if is_restored {
                for scalar in &batch.scalars {
                    self.names.note_restored(path, scalar);
                }
                continue;
            }
            let is_older = |created| {
                let age = self.plan.written.map(|start| start.duration_since(created));
                age.is_some_and(|age| age.is_ok_and(|age| age > Duration::from_secs(1)))
            };
            if reader.created().is_some_and(is_older) {
                if self.warned.insert("older") {
                    // The receiver is gone only when the attempt has ended.
                    drop(self.sender.send(Logged::of_another_run(path)));
                }
                continue;
            }
            if batch.is_rewritten {
                self.warn_of_replacement(path);
            }
            let logged = Logged {
                points: batch
                    .scalars
                    .iter()
                    .filter_map(|scalar| {
                        Some((
                            self.names.point(path, scalar)?,
                            scalar.logged_ms.map(Timestamp),
                        ))
                    })
                    .collect(),
                media: batch
                    .items
                    .iter()
                    .map(|item| (self.media(path, item), item.logged_ms.map(Timestamp)))
                    .collect(),
                warning: self
                    .warning(path, &batch)
                    .or_else(|| self.names.take_collision()),
                source: Source::File,
                ..Logged::default()
            };
            if self.sender.send(logged).is_err() {
                break;
            }
        }
    }

    /// Whether the first event file that was read in the directory of this one is gone.
    fn has_deleted_sibling(&self, path: &str) -> bool {
        let mut known = self.files.keys();
        let sibling = known.find(|known| directory_of(known) == directory_of(path));
        sibling.is_some_and(|known| !self.roots.exists(known))
    }

    fn warn_of_replacement(&mut self, path: &str) {
        if self.warned.insert("replaced") {
            // The receiver is gone only when the attempt has ended.
            drop(self.sender.send(Logged::warning(format!(
                "warning: {path} replaces an earlier event file: the points that were read from that one stay in the same curves, \
                and any others are lost (shown once)"
            ))));
        }
    }

    /// Where a new file was before its directory was renamed. An event file's own name has a time, a host and usually a process id.
    fn former_path(&mut self, path: &str) -> Option<String> {
        if self.files.contains_key(path) {
            return None;
        }
        let is_moved = |known: &&String| {
            Path::new(known).file_name() == Path::new(path).file_name() && !self.roots.exists(known)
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
        let path = match self
            .roots
            .among_data(path)
            .or(path.strip_prefix(TEMPORARY))
            .or(path.strip_prefix(HOME))
        {
            Some(_) => path.to_owned(),
            None => output_path(&self.start, path),
        };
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
            title: tag.trim_suffix("/text_summary").to_owned(),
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
