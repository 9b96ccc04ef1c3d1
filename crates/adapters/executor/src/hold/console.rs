//! Console output: from the pipes into records.

mod flood;
mod precision;
mod printed;
mod scalars;
mod sources;
mod stop_rule;
mod tail;
mod trials;

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use bytes::Bytes;
use diagnosis::{LossWatch, Said};
use formats::curves::lines::{Form, WARNED, WARNED_OF_FILES};
use types::codec::Requires;
use types::{ConsoleStream, Media, RecordBody, Source, StopRule};

use self::flood::{Allowance, Verdict};
use self::sources::Sources;
use self::tail::{Tail, place};
use super::keeper::Keeper;
use super::metric::files::{Logged, MetricFiles, Timed};
use super::metric::{RecordLines, Told};
use super::points::{self, PointQuota};
use super::recorder::Recorder;
use super::screen::Screen;
use crate::attempt::stored::OrderV1;
use crate::os::clock::boottime_ms;
use crate::secrets::hidden::{Hidden, HiddenStream};

/// Largest console record; also what one read takes off a pipe.
const MAX_CONSOLE_BYTES: usize = 64 << 10;
/// Images, histograms and the like that an attempt records: 200 layers in 1,000 epochs.
const MAX_MEDIA: u32 = 200_000;

/// Reads the pipes; memory is bounded by one read each and by the recorder, the pipe itself holds the job back.
#[derive(Debug)]
pub(super) struct Console {
    buffer: Vec<u8>,
    /// Standard output that waits for one read of standard error.
    held: Vec<u8>,
    lines: RecordLines,
    files: MetricFiles,
    sources: Sources,
    printed: printed::Printed,
    /// Metrics that a tracking client logs.
    of_clients: BTreeSet<String>,
    artifacts: Keeper,
    /// The kinds of warnings that are shown once, and were.
    warned: BTreeSet<&'static str>,
    /// The lines of evidence that point to the warnings about metrics.
    pub(super) notices: BTreeSet<&'static str>,
    /// What the metrics say of losses.
    pub(super) losses: LossWatch,
    tail: Tail,
    /// Bytes since they were last asked for.
    written: u64,
    /// Of standard output and of standard error: who prints too much is still heard when he fails.
    allowances: [Allowance; 2],
    points: PointQuota,
    restarts: points::Restarts,
    media_count: u32,
    /// Whether records may say where they came from.
    records_sources: bool,
    stop_rule: Option<StopRule>,
    /// The metric of the rule has had no point yet.
    awaits_rule_metric: bool,
    /// What the rule to stop by found, until it is taken.
    met_rule: Option<String>,
    /// Finds secrets in standard output, in standard error, and in what comes by requests; none: it has none.
    hidden: Option<([HiddenStream; 2], Arc<Hidden>)>,
}

impl Console {
    pub(super) fn new(
        order: &OrderV1,
        hidden: Option<Arc<Hidden>>,
        artifacts: Keeper,
        (lines, files): (RecordLines, MetricFiles),
    ) -> Self {
        let stream = |hidden: &Arc<Hidden>| HiddenStream::new(Arc::clone(hidden));
        Self {
            buffer: vec![0; MAX_CONSOLE_BYTES],
            held: Vec::new(),
            lines,
            files,
            sources: Sources::new(*order.records_sources),
            printed: printed::Printed::default(),
            of_clients: BTreeSet::new(),
            awaits_rule_metric: order.stop_rule.is_some(),
            artifacts,
            notices: BTreeSet::new(),
            warned: BTreeSet::new(),
            losses: LossWatch::default(),
            tail: Tail::default(),
            written: 0,
            allowances: [boottime_ms(); 2].map(Allowance::new),
            points: PointQuota::new(boottime_ms()),
            restarts: points::Restarts::default(),
            media_count: 0,
            records_sources: *order.records_sources,
            stop_rule: order.stop_rule.clone(),
            met_rule: None,
            hidden: hidden.map(|hidden| ([stream(&hidden), stream(&hidden)], hidden)),
        }
    }

    /// Takes what one read gives and appends it as a record, unless the job floods; reads nothing while the recorder is
    /// full. Closes the pipe at end of file. True if there was something.
    pub(super) fn read(
        &mut self,
        pipe: &mut Option<OwnedFd>,
        (stream, screen): (ConsoleStream, Option<&Screen>),
        recorder: &mut Recorder,
    ) -> io::Result<bool> {
        let Some(open) = pipe else {
            return Ok(false);
        };
        if self.rest_until_ms().is_some() || recorder.is_full() {
            return Ok(false);
        }
        let length = match rustix::io::read(&*open, &mut self.buffer) {
            // EIO: a terminal that nobody has open any more.
            Ok(0) | Err(rustix::io::Errno::IO) => {
                *pipe = None;
                if let Some((streams, _)) = &mut self.hidden {
                    let rest = streams[place(stream)].finish();
                    self.take(stream, &rest, recorder);
                }
                mark(recorder, self.allowances[place(stream)].take_dropped());
                return Ok(false);
            }
            Ok(length) => length,
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        if let Some(screen) = screen {
            screen.show(&self.buffer[..length]);
        }
        self.written = self.written.saturating_add(length as u64);
        // Lent for a moment: nothing is copied that is not kept.
        let buffer = std::mem::take(&mut self.buffer);
        match &mut self.hidden {
            None => self.take_or_hold(stream, &buffer[..length], recorder),
            Some((streams, _)) => {
                let shown = streams[place(stream)].take(&buffer[..length]);
                self.take_or_hold(stream, &shown, recorder);
            }
        }
        self.buffer = buffer;
        Ok(true)
    }

    /// Takes output in which no secret is left.
    fn take(&mut self, stream: ConsoleStream, bytes: &[u8], recorder: &mut Recorder) {
        if bytes.is_empty() {
            return;
        }
        // Also what is dropped: the last words of a job that floods say why it failed.
        self.tail.add(stream, bytes, boottime_ms());
        let length = bytes.len() as u64;
        if let Verdict::Keep { dropped } =
            self.allowances[place(stream)].judge(length, boottime_ms())
        {
            mark(recorder, dropped);
            recorder.append(RecordBody::Console {
                stream,
                bytes: Bytes::copy_from_slice(bytes),
            });
        }
        // Also of what is dropped: metrics have a quota of their own.
        self.take_lines(stream, bytes, recorder);
    }

    fn take_lines(&mut self, stream: ConsoleStream, bytes: &[u8], recorder: &mut Recorder) {
        let all = self.lines.take(stream, bytes);
        self.take_told(all, recorder);
    }

    fn take_told(&mut self, all: Vec<Told>, recorder: &mut Recorder) {
        for told in all {
            match told {
                Told::Scalar(point, form) => {
                    let source = match form {
                        Form::Stated => Source::Printed,
                        Form::Counted => Source::Counted,
                        Form::Text => Source::Text,
                    };
                    if let Some(scalar) = self.scalar_of(point, recorder) {
                        self.take_scalar(source, (scalar, None), recorder);
                    }
                }
                Told::Unread(line) if self.warned.insert("unread") => {
                    let line: String = line.chars().take(100).collect();
                    let hint = "write `metric: loss=0.5 accuracy=0.9 step=3` (shown once)";
                    say(
                        recorder,
                        &format!("skipped what is not name=number in {line:?}: {hint}"),
                    );
                }
                Told::Warning(line) => {
                    self.notices.insert(WARNED);
                    say(recorder, &line);
                }
                Told::Unread(_) => {}
                Told::Artifact(printed) => {
                    if let Err(line) = self.artifacts.take(printed) {
                        say(recorder, &line);
                    }
                }
            }
        }
    }

    /// Records what was read from metric files, while the disk keeps up.
    pub(super) fn read_files(&mut self, recorder: &mut Recorder) {
        let waiting = self.lines.waiting(boottime_ms());
        self.take_told(waiting, recorder);
        while !recorder.is_full()
            && let Ok(batch) = self.files.batches.try_recv()
        {
            self.take_batch(batch, recorder);
        }
    }

    fn take_batch(&mut self, batch: Logged, recorder: &mut Recorder) {
        for media in batch.media {
            self.take_media(Source::File, media, recorder);
        }
        if let Some(line) = batch.warning {
            self.notices
                .extend(line.starts_with("warning").then_some(WARNED_OF_FILES));
            say(recorder, &line);
        }
        let mut unread = batch.unread_logs;
        unread.retain(|_, names| {
            self.points.is_empty() || names.iter().any(|name| !self.points.has_similar(name))
        });
        if !unread.is_empty() && self.of_clients.is_empty() {
            let paths = Vec::from_iter(unread.into_keys()).join(", ");
            let remedy = "print them too, or write CSV or JSON lines with an `epoch` or `step` column, and `log` in the file's name";
            let line = format!("warning: the results in {paths:.400} give no curves: {remedy}");
            self.notices.insert(WARNED_OF_FILES);
            say(recorder, &self.hide(&line));
        }
        for mut last in batch.kept_rows.into_iter().filter(|_| self.records_sources) {
            last.name = self.hide(&last.name);
            recorder.append_from(batch.source, RecordBody::KeptRows(Requires, last), None);
        }
        let mut points = batch.points;
        if batch.is_history
            && let Some(line) = self.sources.keep_covering(&mut points)
        {
            say(recorder, &line);
        }
        for (point, at) in points {
            self.lines.see_logged(&point);
            if let Some(scalar) = self.scalar_of(point, recorder) {
                self.take_scalar(batch.source, (scalar, at), recorder);
            }
        }
    }

    /// Records the artifacts that were kept, and says which were not.
    pub(super) fn record_artifacts(&mut self, recorder: &mut Recorder) {
        for outcome in self.artifacts.outcomes() {
            self.take_artifact(outcome, recorder);
        }
    }

    fn take_artifact(&mut self, outcome: Result<Media, String>, recorder: &mut Recorder) {
        match outcome {
            Ok(media) => self.take_media(Source::Printed, (media, None), recorder),
            Err(line) => say(recorder, &line),
        }
    }

    pub(super) fn take_media(
        &mut self,
        source: Source,
        (mut media, at): Timed<Media>,
        recorder: &mut Recorder,
    ) {
        if !self.records_sources || self.media_count > MAX_MEDIA {
            return;
        }
        self.media_count += 1;
        if self.media_count > MAX_MEDIA {
            let line = format!(
                "more than {MAX_MEDIA} images, histograms and artifacts: `muster media` omits further ones"
            );
            return say(recorder, &line);
        }
        if let Some((_, hidden)) = &self.hidden {
            media.title = hidden.hide(&media.title).into_owned();
            media.caption = hidden.hide(&media.caption).into_owned();
        }
        recorder.append_from(source, RecordBody::Media(Requires, Box::new(media)), at);
    }

    /// The text without the job's secrets.
    pub(super) fn hide(&self, text: &str) -> String {
        self.hidden.as_ref().map_or_else(
            || text.to_owned(),
            |(_, hidden)| hidden.hide(text).into_owned(),
        )
    }

    /// Takes what was held back, and marks what was dropped last, when nothing more is read; waits for its artifacts.
    /// A killed job's last line may end in the middle of a number, so without a line break it gives no metrics.
    pub(super) fn close(&mut self, recorder: &mut Recorder, was_killed: bool) {
        for stream in [ConsoleStream::Stdout, ConsoleStream::Stderr] {
            if let Some((streams, _)) = &mut self.hidden {
                let rest = streams[place(stream)].finish();
                self.take(stream, &rest, recorder);
            }
            if !was_killed {
                self.take_lines(stream, b"\n", recorder);
            } else if self.lines.has_unfinished_metrics(stream) {
                say(
                    recorder,
                    "warning: the last line has no line break and may be cut off, so it gives no metrics",
                );
            }
        }
        let waiting = self.lines.finish();
        self.take_told(waiting, recorder);
        self.files.finish(was_killed);
        while let Ok(batch) = self.files.batches.recv() {
            self.take_batch(batch, recorder);
        }
        let held = self.lines.warnings(u64::MAX);
        self.take_told(held, recorder);
        let of_bars = self
            .sources
            .lightning_warning(self.lines.shown_by_lightning())
            .or_else(|| self.sources.overwritten_warning(self.lines.overwritten()));
        let of_rows = self.lines.unnamed_warning(self.points.has_curve);
        let unread = of_bars.or(of_rows).filter(|_| self.of_clients.is_empty());
        for line in self
            .record_hidden_curves(recorder)
            .into_iter()
            .chain(self.sources.shift_warning())
            .chain(unread)
        {
            self.notices.insert(WARNED);
            say(recorder, &line);
        }
        self.warn_of_unused_rule(recorder);
        for allowance in &mut self.allowances {
            mark(recorder, allowance.take_dropped());
        }
        for outcome in self.artifacts.finish() {
            self.take_artifact(outcome, recorder);
        }
    }

    /// Until when the pipes are left alone, because the job floods them: it waits for its own output meanwhile.
    pub(super) fn rest_until_ms(&self) -> Option<u64> {
        let now_ms = boottime_ms();
        let rests = self.allowances.iter();
        rests.filter_map(|one| one.rest_until_ms(now_ms)).max()
    }

    /// The last of what it said.
    pub(super) fn last_words(&self) -> Vec<Said> {
        self.tail.said(boottime_ms())
    }

    /// Bytes that it wrote since the last call.
    pub(super) fn take_written(&mut self) -> u64 {
        std::mem::take(&mut self.written)
    }
}

/// Marks where output was dropped.
fn mark(recorder: &mut Recorder, dropped: u64) {
    if dropped > 0 {
        recorder.append(RecordBody::Gap { bytes: dropped });
    }
}

/// Appends a line of muster itself.
pub(super) fn say(recorder: &mut Recorder, line: &str) {
    recorder.append(RecordBody::Console {
        stream: ConsoleStream::Muster,
        bytes: Bytes::from(format!("{line}\n")),
    });
}
