//! Follows tables by epoch or step. Programs rewrite them as often as they append to them, so each change is read whole.

mod recorded;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;

use formats::curves::tables::{self, TRAINER_STATE};
use formats::events::Scalar;
use formats::table::Table;
use types::Source;

use self::recorded::Recorded;
use super::names::Names;
use super::{Logged, MAX_FILES};
use crate::os::beneath;
use crate::workspace::submitted_log;

const MAX_BYTES: u64 = 16 << 20;
/// A file is read further only if this much of it has curves.
const START_BYTES: u64 = 64 << 10;
/// Files whose fingerprints are remembered. Further ones are not looked at.
const MAX_SEEN: usize = 50_000;
/// A killed writer leaves a multiple of this, possibly in the middle of a number.
const BUFFER_BYTES: usize = 4_096;

#[derive(Default)]
struct Followed {
    recorded: Recorded,
    /// Its length in the submitted code.
    old_bytes: usize,
    is_abandoned: bool,
    /// Why some rows give no points, and whether the job's log has said so.
    fault: Option<String>,
    has_warned: bool,
}

pub(super) struct Tables {
    /// The fingerprint of each candidate at its last read.
    seen: BTreeMap<String, u64>,
    followed: BTreeMap<String, Followed>,
    /// Those whose last line had no line break.
    unfinished: BTreeSet<String>,
    /// The newest state of the Trainer.
    history: Option<String>,
    names: Names,
    /// A last row may be cut off, and so needs a line break even at the job's end.
    pub(super) was_killed: bool,
}

impl Tables {
    pub(super) fn new(earlier_metrics: BTreeSet<String>) -> Self {
        Self {
            seen: BTreeMap::new(),
            followed: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            history: None,
            names: Names::new(earlier_metrics),
            was_killed: false,
        }
    }

    pub(super) fn has_read(&self, path: &str, fingerprint: u64) -> bool {
        self.seen
            .get(path)
            .map_or(self.seen.len() >= MAX_SEEN, |seen| *seen == fingerprint)
    }

    /// Notes the points that an earlier attempt has recorded from this file.
    pub(super) fn skip_restored(&mut self, work: &Path, path: &str) {
        if !path.ends_with(TRAINER_STATE) {
            for scalar in self
                .new_scalars((work, &BTreeSet::new()), path, true)
                .unwrap_or_default()
            {
                self.names.note_restored(&as_directory(path), &scalar);
            }
            if let Some(followed) = self.followed.get_mut(path) {
                followed.recorded.mark_restored();
            }
        }
    }

    /// Reads the files that changed, oldest first. `is_last`: the job has ended.
    pub(super) fn read(
        &mut self,
        tree: (&Path, &BTreeSet<u64>),
        changed: Vec<(i128, String, u64)>,
        is_last: bool,
    ) -> Vec<Logged> {
        let mut paths = Vec::new();
        for (_, path, fingerprint) in changed
            .into_iter()
            .filter(|(_, path, _)| tables::may_hold_curves(path))
        {
            self.seen.insert(path.clone(), fingerprint);
            match path.ends_with(TRAINER_STATE) {
                true => self.history = Some(path),
                false => paths.push(path),
            }
        }
        // The older table gets the plain names, whichever was written to last.
        paths.sort_by_cached_key(|path| {
            let file = tree.0.join(path).symlink_metadata();
            file.and_then(|file| file.created()).ok() // Some file systems do not record it.
        });
        if is_last {
            paths.extend(
                std::mem::take(&mut self.unfinished)
                    .into_iter()
                    .chain(self.history.take()),
            );
        }
        let read = |path: String| {
            let mut logged = Logged {
                source: Source::Table,
                is_history: path.ends_with(TRAINER_STATE),
                ..Logged::default()
            };
            match self.new_scalars(tree, &path, is_last && !self.was_killed) {
                Ok(scalars) => {
                    logged.warning = self.new_fault(&path);
                    let place = as_directory(if logged.is_history {
                        TRAINER_STATE
                    } else {
                        &path
                    });
                    logged.points = scalars
                        .iter()
                        .filter_map(|scalar| self.names.point(&place, scalar))
                        .collect();
                }
                Err(why) => {
                    logged.warning =
                        Some(format!("warning: {path} gives no further metrics: {why}"))
                }
            }
            logged
        };
        paths
            .into_iter()
            .map(read)
            .filter(|logged| !logged.points.is_empty() || logged.warning.is_some())
            .collect()
    }

    /// Fails once, if a file that had curves cannot be followed further.
    fn new_scalars(
        &mut self,
        (work, baseline): (&Path, &BTreeSet<u64>),
        path: &str,
        is_last: bool,
    ) -> Result<Vec<Scalar>, String> {
        let is_history = path.ends_with(TRAINER_STATE);
        if !self.followed.contains_key(path) {
            let (start, is_cut) = text_of(work, path, START_BYTES, is_last);
            self.note_end(path, is_cut);
            // `CsvLog` reads that one.
            let is_log = path.rsplit('/').next() == Some("metrics.csv")
                && Table::parse(start.lines().next().unwrap_or_default()).is_ok_and(|table| {
                    table.column("step").is_some() && !tables::has_groups(&table.header)
                });
            let has_curves = is_history
                || tables::read(path, &start, 0).is_ok_and(|scalars| !scalars.is_empty());
            if is_log || !has_curves || self.followed.len() >= MAX_FILES {
                return Ok(Vec::new());
            }
            let followed = self.renamed(work, path).unwrap_or_else(|| Followed {
                old_bytes: submitted_log::find(work, path, baseline)
                    .map_or(0, |(_, length)| length),
                ..Followed::default()
            });
            self.followed.insert(path.to_owned(), followed);
        }
        if self.followed[path].is_abandoned {
            return Ok(Vec::new());
        }

        let (text, is_cut) = text_of(work, path, MAX_BYTES, is_last || is_history);
        self.note_end(path, is_cut);
        let followed = self.followed.get_mut(path).expect("it was just looked up");
        let is_too_large = work
            .join(path)
            .symlink_metadata()
            .is_ok_and(|file| file.len() > MAX_BYTES);
        let read = match is_too_large {
            true => Err(format!("it has more than {}", types::Bytes(MAX_BYTES))),
            false => {
                tables::read(path, &text, followed.old_bytes).map_err(|error| error.to_string())
            }
        };
        let scalars = read.inspect_err(|_| followed.is_abandoned = true)?;
        if !followed.has_warned {
            followed.fault = tables::fault(&text);
        }
        Ok(followed.recorded.news(scalars))
    }

    fn new_fault(&mut self, path: &str) -> Option<String> {
        let followed = self.followed.get_mut(path)?;
        let fault = followed.fault.take()?;
        followed.has_warned = true;
        Some(format!(
            "warning: {path} has rows that give no metrics: {fault}"
        ))
    }

    fn note_end(&mut self, path: &str, is_cut: bool) {
        if is_cut && self.unfinished.len() < MAX_FILES {
            self.unfinished.insert(path.to_owned());
        }
    }

    /// What is known of a table from before its directory was renamed.
    fn renamed(&mut self, work: &Path, path: &str) -> Option<Followed> {
        let is_moved = |known: &&String| {
            Path::new(known).file_name() == Path::new(path).file_name()
                && !work.join(known).exists()
        };
        let former = self.followed.keys().find(is_moved)?.clone();
        self.names
            .rename(without_extension(&former), without_extension(path));
        self.followed.remove(&former)
    }
}

fn without_extension(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(stem, _)| stem)
}

/// [`Names`] keeps the curves of directories apart, and one directory may have several tables.
fn as_directory(path: &str) -> String {
    format!("{}/table", without_extension(path))
}

/// The whole lines at the start of a file, and whether anything follows them. The job may have deleted the file.
fn text_of(work: &Path, path: &str, limit: u64, is_complete: bool) -> (String, bool) {
    let mut bytes = Vec::new();
    drop(beneath::open((work, ""), path).and_then(|file| file.take(limit).read_to_end(&mut bytes)));
    let length = bytes.len();
    if !is_complete || length % BUFFER_BYTES == 0 {
        bytes.truncate(
            bytes
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |at| at + 1),
        );
    }
    (
        formats::text::decode(&bytes).unwrap_or_default(),
        bytes.len() < length,
    )
}
