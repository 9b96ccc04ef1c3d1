//! Follows CSV and JSON tables by epoch or step. Programs rewrite them as often as they append to them, so each change is read whole.

mod recorded;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::time::SystemTime;

use formats::curves::tables::{self, Content, Earlier, TRAINER_STATE};
use types::Source;

use self::recorded::Recorded;
use super::names::Names;
use super::open_logs::OpenLogs;
use super::{BATCH_POINTS, Logged, MAX_FILES, Roots, directory_of};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::workspace::start::is_metric_file;

const MAX_BYTES: u64 = 16 << 20;
/// Lightning's `metrics.csv` may have a row for every step.
const MAX_STEP_LOG_BYTES: u64 = 256 << 20;
/// A file is read further only if this much of it has curves.
const START_BYTES: u64 = 64 << 10;
/// Files whose fingerprints are remembered. Further ones are not looked at.
const MAX_SEEN: usize = 50_000;
/// A killed writer leaves a multiple of this, possibly in the middle of a number.
const BUFFER_BYTES: usize = 4_096;

/// The state of the job at a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    Running,
    Exited,
    Killed,
}

/// The text of a file at one moment.
#[derive(Default)]
pub(super) struct Text {
    /// Its complete lines.
    lines: String,
    /// What follows them, and may be cut off.
    rest: String,
    is_too_large: bool,
    modified: Option<SystemTime>,
}

#[derive(Default)]
struct Followed {
    recorded: Recorded,
    earlier: Earlier,
    /// The index and text of a last line that an earlier attempt left without a line break.
    restored_rest: Option<(usize, String)>,
    /// The modification time that it was restored with.
    restored_time: Option<SystemTime>,
    is_abandoned: bool,
    /// The kinds of faults that the job's log has named.
    warned: BTreeSet<String>,
}

pub(super) struct Tables {
    roots: Roots,
    /// The fingerprint of each candidate at its last read.
    seen: BTreeMap<String, u64>,
    followed: BTreeMap<String, Followed>,
    open: OpenLogs,
    /// Candidates whose last line had no line break.
    unfinished: BTreeSet<String>,
    /// The newest state of the Trainer.
    history: Option<String>,
    /// For all but step logs, which share the names of event files.
    names: Names,
    /// Without any submitted rows.
    earlier: Earlier,
    /// The kinds of warnings that are shown once, and were.
    warned: BTreeSet<&'static str>,
}

impl Tables {
    pub(super) fn new(roots: Roots, earlier_metrics: BTreeSet<String>) -> Self {
        Self {
            roots,
            seen: BTreeMap::new(),
            followed: BTreeMap::new(),
            open: OpenLogs::default(),
            unfinished: BTreeSet::new(),
            history: None,
            names: Names::new(earlier_metrics.clone()),
            earlier: Earlier {
                rows: 0,
                metrics: earlier_metrics.into(),
            },
            warned: BTreeSet::new(),
        }
    }

    pub(super) fn has_read(&self, path: &str, fingerprint: u64) -> bool {
        let is_ignored = self.seen.len() >= MAX_SEEN && !is_metric_file(path);
        self.seen
            .get(path)
            .map_or(is_ignored, |seen| *seen == fingerprint)
    }

    /// The text of a restored file, if it has curves. Parsing all of it can wait until the job has started.
    pub(super) fn restored_text(&self, path: &str) -> Option<Text> {
        (!path.ends_with(TRAINER_STATE) && self.start_of(path, Job::Running).0.is_some())
            .then(|| self.text_of(path, limit_of(path), Job::Running))
    }

    /// Notes the points that an earlier attempt has recorded from this file.
    pub(super) fn skip_restored(&mut self, path: &str, text: Text, file_names: &mut Names) {
        let whole = text.lines.clone() + &text.rest;
        let content = tables::read(path, &whole, &self.earlier, true).unwrap_or_default();
        let (names, place) = names_of(&content, path, &mut self.names, file_names);
        let followed = self.followed.entry(path.to_owned()).or_default();
        for scalar in followed.recorded.news(&content, true) {
            names.note_restored(&place, &scalar);
        }
        followed.recorded.mark_restored();
        followed.earlier = self.earlier.clone();
        followed.restored_time = text.modified;
        followed.restored_rest =
            (!text.rest.is_empty()).then(|| (text.lines.lines().count(), text.rest));
    }

    /// Reads the files that changed, given with their fingerprints, oldest first. At the job's end it reads all once more.
    pub(super) fn read(
        &mut self,
        changed: impl Iterator<Item = (String, u64)>,
        (job, plan): (Job, &WorkspacePlan),
        file_names: &mut Names,
        send: &mut impl FnMut(Logged),
    ) {
        let mut paths = BTreeSet::new();
        for (path, fingerprint) in changed {
            self.seen.insert(path.clone(), fingerprint);
            match path.ends_with(TRAINER_STATE) {
                true => self.history = Some(path),
                false => drop(paths.insert(path)),
            }
        }
        if job != Job::Running {
            paths.append(&mut self.unfinished);
            paths.extend(self.followed.keys().cloned());
        }
        // The older table gets the plain names, whichever was written to last.
        let mut paths = Vec::from_iter(paths);
        paths.sort_by_cached_key(|path| self.roots.created(path));
        paths.extend(self.history.take_if(|_| job != Job::Running));
        for path in paths {
            if !self.followed.contains_key(&path)
                && !self.follow(&path, (job, plan), file_names, send)
            {
                continue;
            }
            // The last rows of a file that was rotated or deleted come first.
            let [former, current] = self.open.reopen(&self.roots, &path);
            if let Some(file) = former {
                let job = if current.is_some() { Job::Running } else { job };
                self.read_followed((&path, &file), job, file_names, send);
            }
            if let Some(file) = current {
                self.read_followed((&path, &file), job, file_names, send);
            }
        }
    }

    /// The files that the job wrote, that look like logs and gave no curves or only those of their JSON lines, with the results that they have series of.
    pub(super) fn unread_logs(&self) -> BTreeMap<String, BTreeSet<String>> {
        const MAX_CANDIDATES: usize = 20;
        let unread = self
            .seen
            .keys()
            .filter(|path| !self.followed.contains_key(*path));
        // Numbered files of samples must not crowd out the log.
        let mut kinds = BTreeMap::new();
        for path in unread {
            let kind = kinds.entry(path.replace(char::is_numeric, ""));
            kind.and_modify(|(_, has_more)| *has_more = true)
                .or_insert((path, false));
        }
        let logs = kinds
            .into_values()
            .take(MAX_CANDIDATES)
            .filter_map(|(path, has_more)| {
                let text = self.text_of(path, START_BYTES, Job::Exited);
                let text = text.lines + &text.rest;
                let mut series = tables::series_in(path, &text);
                if has_more {
                    series.extend(tables::series_across_files(path, &text));
                }
                (!series.is_empty() || tables::resembles_log(path, &text))
                    .then(|| (path.clone(), series))
            });
        let partly_read = self
            .followed
            .keys()
            .take(MAX_CANDIDATES)
            .filter_map(|path| {
                let text = self.text_of(path, START_BYTES, Job::Exited).lines;
                let series = tables::series_beside_objects(path, &text);
                (!series.is_empty()).then(|| (path.clone(), series))
            });
        logs.chain(partly_read).collect()
    }

    /// Starts to follow a file if it has curves.
    fn follow(
        &mut self,
        path: &str,
        (job, plan): (Job, &WorkspacePlan),
        file_names: &mut Names,
        send: &mut impl FnMut(Logged),
    ) -> bool {
        let (start, is_cut) = self.start_of(path, job);
        if is_cut && self.unfinished.len() < MAX_FILES {
            self.unfinished.insert(path.to_owned());
        }
        let Some(start) = start else { return false };

        // Its directory may have been renamed.
        let is_moved = |(known, followed): &(&String, &Followed)| {
            Path::new(known).file_name() == Path::new(path).file_name()
                && !self.roots.exists(known)
                && followed.recorded.starts_like(&start)
        };
        let followed = if let Some(former) = self
            .followed
            .iter()
            .find(is_moved)
            .map(|(known, _)| known.clone())
        {
            self.names
                .rename(without_extension(&former), without_extension(path));
            file_names.rename(directory_of(&former), directory_of(path));
            self.followed.remove(&former).unwrap_or_default()
        } else if self.followed.len() < MAX_FILES {
            let Some(submitted) = self.roots.submitted_start(path, plan) else {
                if !path.ends_with(TRAINER_STATE) && self.warned.insert("older") {
                    send(Logged::of_another_run(path));
                }
                return false;
            };
            let rows =
                tables::count_rows(path, &formats::text::decode(&submitted).unwrap_or_default());
            Followed {
                earlier: Earlier {
                    rows,
                    ..self.earlier.clone()
                },
                ..Followed::default()
            }
        } else {
            if self.warned.insert("too many") {
                send(Logged::too_many_files(path));
            }
            return false;
        };
        self.followed.insert(path.to_owned(), followed);
        true
    }

    fn read_followed(
        &mut self,
        (path, file): (&str, &File),
        job: Job,
        file_names: &mut Names,
        send: &mut impl FnMut(Logged),
    ) {
        if self.followed[path].is_abandoned {
            return;
        }
        let text = Text::read((path, file), limit_of(path), job);
        let followed = self.followed.get_mut(path).expect("it is followed");
        let mut warn = |text: String| send(Logged::warning(format!("warning: {path}: {text}")));
        let is_last_change = job != Job::Running && text.modified != followed.restored_time;
        let content = followed.content_of(path, text, job, &mut warn);
        if followed.recorded.start_over_if_replaced(&content)
            && followed.warned.insert("replaced".to_owned())
        {
            warn("it was overwritten with steps that start over, so its curves go on under names such as `loss/2`".to_owned());
        }

        let (names, place) = names_of(&content, path, &mut self.names, file_names);
        let source = if content.is_step_log {
            Source::File
        } else {
            Source::Table
        };
        let kept = followed.recorded.take_over(&content, is_last_change);
        if !kept.is_empty() {
            let named = kept.iter().filter_map(|last| names.point(&place, last));
            send(Logged {
                kept_rows: named.collect(),
                source,
                ..Logged::default()
            });
        }
        let news = followed.recorded.news(&content, job != Job::Running);
        let mut points = news
            .filter_map(|scalar| Some((names.point(&place, &scalar)?, None)))
            .peekable();
        let is_history = path.ends_with(TRAINER_STATE);
        while points.peek().is_some() {
            send(Logged {
                points: points
                    .by_ref()
                    .take(if is_history { usize::MAX } else { BATCH_POINTS })
                    .collect(),
                source,
                is_history,
                ..Logged::default()
            });
        }
        drop(points);
        if let Some(line) = names.take_collision() {
            send(Logged::warning(line));
        }
        if let Some((name, step)) = (job != Job::Running)
            .then(|| followed.recorded.surplus(&content))
            .flatten()
        {
            send(Logged::warning(format!(
                "warning: {path}: rows were removed from it, but their points stay: {name:?} goes up to step {step}"
            )));
        }
    }

    /// The curves at the start of a file, if it has any, and whether it must be read again at the job's end.
    fn start_of(&self, path: &str, job: Job) -> (Option<Content>, bool) {
        let text = self.text_of(path, START_BYTES, job);
        let content = match tables::read(path, &text.lines, &self.earlier, job != Job::Running) {
            // It is followed at the job's end, which gives the warning.
            Err(error) if error.has_result => {
                return ((job != Job::Running).then(Content::default), true);
            }
            read => read.unwrap_or_default(),
        };
        let has_curves = content.has_curves() || path.ends_with(TRAINER_STATE);
        (has_curves.then_some(content), !text.rest.is_empty())
    }

    /// Empty if the job has deleted the file.
    fn text_of(&self, path: &str, limit: u64, job: Job) -> Text {
        let file = self.roots.open(path);
        file.map(|file| Text::read((path, &file), limit, job))
            .unwrap_or_default()
    }
}

impl Text {
    fn read((path, mut file): (&str, &File), limit: u64, job: Job) -> Self {
        let mut bytes = Vec::new();
        // What cannot be read gives no points.
        drop(
            file.rewind()
                .and_then(|()| file.take(limit).read_to_end(&mut bytes)),
        );
        let is_too_large = bytes.len() as u64 == limit;
        let is_whole = path.ends_with(TRAINER_STATE)
            || job == Job::Exited && !bytes.len().is_multiple_of(BUFFER_BYTES);

        // A crash leaves zeros where data was not written, and the end may be in the middle of a character.
        let is_utf16 = bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff");
        let mut rest = Vec::new();
        if !is_utf16 {
            bytes
                .iter_mut()
                .filter(|byte| **byte == 0)
                .for_each(|byte| *byte = b'?');
            if !is_whole {
                let end = bytes.iter().rposition(|byte| matches!(byte, b'\n' | b'\r'));
                rest = bytes.split_off(end.map_or(0, |at| at + 1));
            }
        } else if !is_whole && job == Job::Running {
            // Its line breaks cannot be found before it is decoded, so it waits for the job's end.
            rest = std::mem::take(&mut bytes);
        }
        Self {
            lines: formats::text::decode(&bytes).unwrap_or_default(),
            rest: String::from_utf8_lossy(&rest).into_owned(),
            is_too_large,
            modified: file.metadata().and_then(|file| file.modified()).ok(), // Without it, only a row shows a change.
        }
    }
}

impl Followed {
    /// Parses the text, and warns once of each kind of fault in it.
    fn content_of(
        &mut self,
        path: &str,
        mut text: Text,
        job: Job,
        warn: &mut impl FnMut(String),
    ) -> Content {
        let mut faults = BTreeMap::new();
        if let Some((index, rest)) = &self.restored_rest {
            let start: usize = text
                .lines
                .split_inclusive('\n')
                .take(*index)
                .map(str::len)
                .sum();
            let line = text.lines[start..].lines().next().unwrap_or_default();
            if line.len() > rest.len() && line.starts_with(rest) {
                text.lines.replace_range(start..start + line.len(), "");
                let fault = format!(
                    "line {} is skipped, because it continues a row that an earlier attempt left unfinished",
                    index + 1
                );
                faults.insert("restored".to_owned(), fault);
            }
        }
        if text.is_too_large {
            self.is_abandoned = true;
            let limit = types::Bytes(limit_of(path));
            faults.insert(
                "size".to_owned(),
                format!("only its first {limit} give metrics"),
            );
        } else if job != Job::Running && !text.rest.trim().is_empty() {
            let fault = "its last row has no line break and may be cut off, so it is skipped";
            faults.insert("end".to_owned(), fault.to_owned());
        }

        let read = tables::read(path, &text.lines, &self.earlier, job != Job::Running);
        let mut content = read.unwrap_or_else(|error| {
            self.is_abandoned = true;
            faults.insert(
                "samples".to_owned(),
                format!("it gives no further metrics, because {error}"),
            );
            Content::default()
        });
        faults.append(&mut content.faults);
        for (kind, fault) in faults {
            if self.warned.insert(kind) {
                warn(format!("{fault} (shown once)"));
            }
        }
        content
    }
}

fn limit_of(path: &str) -> u64 {
    match is_metric_file(path) {
        true => MAX_STEP_LOG_BYTES,
        false => MAX_BYTES,
    }
}

/// Who names the curves of a table, and under which path. [`Names`] keeps directories apart, and one directory may have several tables.
fn names_of<'a>(
    content: &Content,
    path: &str,
    of_tables: &'a mut Names,
    of_files: &'a mut Names,
) -> (&'a mut Names, String) {
    if content.is_step_log {
        return (of_files, path.to_owned());
    }
    let path = if path.ends_with(TRAINER_STATE) {
        TRAINER_STATE
    } else {
        path
    };
    (of_tables, format!("{}/table", without_extension(path)))
}

fn without_extension(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(stem, _)| stem)
}
