//! The progress of an import, and the comparison at its end.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use api::{ImportKind, ImportReply, ImportState};
use serde::Serialize;

use super::Item;
use super::transfer::Transfer;
use crate::error::Error;
use crate::output::amounts::{bytes, plain};
use crate::output::sheet::{Sheet, cell};
use crate::terminal::Terminal;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Count {
    pub(super) source: u64,
    pub(super) cluster: u64,
    /// Written by this import.
    pub(super) copied: u64,
}

impl Count {
    const fn add(&mut self, other: Self) {
        self.source += other.source;
        self.cluster += other.cluster;
        self.copied += other.copied;
    }
}

#[derive(Serialize)]
pub(super) struct Report<'a> {
    #[serde(skip)]
    terminal: &'a Terminal,
    #[serde(skip)]
    shown: Instant,
    #[serde(flatten)]
    items: BTreeMap<ImportKind, Count>,
    events: Count,
    files: Count,
    bytes: Count,
    /// How many warnings named something that was left out.
    skipped: u64,
}

pub(super) const fn noun(kind: ImportKind) -> &'static str {
    match kind {
        ImportKind::Project => "project",
        ImportKind::Run => "run",
        ImportKind::Model => "model",
        ImportKind::RegisteredModel => "registered model",
        ImportKind::ModelVersion => "model version",
    }
}

/// An item as messages name it.
pub(super) fn title(kind: ImportKind, item: &Item) -> String {
    format!("{} {:?} {}", noun(kind), item.name, item.id)
        .trim_end()
        .to_owned()
}

impl<'a> Report<'a> {
    pub(super) fn new(kinds: &[ImportKind], terminal: &'a Terminal) -> Self {
        Self {
            terminal,
            shown: Instant::now(),
            items: kinds.iter().map(|kind| (*kind, Count::default())).collect(),
            events: Count::default(),
            files: Count::default(),
            bytes: Count::default(),
            skipped: 0,
        }
    }

    /// Counts an item of the source.
    pub(super) fn found(&mut self, kind: ImportKind) {
        let count = self.items.entry(kind).or_default();
        count.source += 1;
        if self.shown.elapsed() >= PROGRESS_INTERVAL {
            self.shown = Instant::now();
            let (events, size) = (self.events.source, bytes(self.bytes.source));
            self.terminal.note(&format!(
                "{} {}; {events} events and {size} so far",
                noun(kind),
                count.source
            ));
        }
    }

    pub(super) fn skip(&mut self, title: &str, reason: &str) {
        self.skipped += 1;
        self.terminal
            .warn(&plain(&format!("{title}: skipped: {reason}")));
    }

    /// Counts an item after its last step.
    pub(super) fn count(&mut self, kind: ImportKind, reply: &ImportReply, title: &str) {
        let count = self.items.entry(kind).or_default();
        count.cluster += u64::from(reply.state != ImportState::Kept || reply.skipped.is_empty());
        count.copied += u64::from(reply.state == ImportState::Imported);
        for reason in &reply.skipped {
            self.skip(title, reason);
        }
    }

    pub(super) fn add_content(
        &mut self,
        title: &str,
        mut transfer: Transfer<'_>,
        reply: Option<&ImportReply>,
    ) {
        if let Some(reply) = reply {
            transfer.compare(reply);
        }
        let Count {
            source, cluster, ..
        } = transfer.events;
        if reply.is_some() && source != cluster {
            self.skip(
                title,
                &format!("the source has {source} events, and the cluster {cluster}"),
            );
        }
        for reason in &transfer.skipped {
            self.skip(title, reason);
        }
        self.events.add(transfer.events);
        self.files.add(transfer.files);
        self.bytes.add(transfer.bytes);
    }

    /// Prints the comparison. The command fails if anything was left out.
    pub(super) fn print(self) -> Result<ExitCode, Error> {
        let mut sheet = Sheet::new(
            &["WHAT", "SOURCE", "CLUSTER", "COPIED NOW"],
            &self.terminal.look(),
        );
        let items = self
            .items
            .iter()
            .map(|(kind, count)| (format!("{}s", noun(*kind)), *count));
        let content = [
            ("events", self.events),
            ("files", self.files),
            ("bytes", self.bytes),
        ];
        let mut is_complete = self.skipped == 0;
        for (name, count) in items.chain(content.map(|(name, count)| (name.to_owned(), count))) {
            is_complete &= count.source == count.cluster;
            let numbers =
                [count.source, count.cluster, count.copied].map(|number| number.to_string());
            sheet.row([name].into_iter().chain(numbers).map(cell).collect());
        }
        self.terminal.print(&match self.terminal.json {
            true => serde_json::json!(self).to_string(),
            false => sheet.text(),
        })?;
        if is_complete {
            return Ok(ExitCode::SUCCESS);
        }
        self.terminal
            .note("the import is incomplete: the warnings above name what was skipped");
        Ok(ExitCode::from(3))
    }
}
