//! Sends the events and files of one run or model to the node, and counts them.

use std::collections::BTreeSet;
use std::io::Seek as _;
use std::path::Path;

use api::{ImportEvents, ImportFormat, ImportKind, ImportReply, ImportRequest, ImportState};
use reqwest::RequestBuilder;
use serde_json::Value;

use super::report::Count;
use super::server::{Failure, download, spool_error};
use crate::client::{Request, encode, parse};
use crate::commands::artifact::put_file;
use crate::commands::{Session, WRITE_WINDOW};
use crate::retry::while_unavailable;

/// A batch ends at this many events or bytes, well within the node's limits for a request.
const BATCH_EVENTS: usize = 5_000;
const BATCH_BYTES: usize = 2 << 20;

pub(super) struct Transfer<'a> {
    session: &'a Session,
    format: ImportFormat,
    pub(super) kind: ImportKind,
    /// What the cluster had at the start.
    pub(super) begun: &'a ImportReply,
    /// The paths that were asked for.
    paths: BTreeSet<String>,
    /// Events are only counted.
    is_dry: bool,
    pub(super) events: Count,
    pub(super) files: Count,
    pub(super) bytes: Count,
    pub(super) skipped: BTreeSet<String>,
}

impl<'a> Transfer<'a> {
    pub(super) fn new(
        session: &'a Session,
        request: &ImportRequest,
        begun: &'a ImportReply,
    ) -> Self {
        let source = match begun.state {
            ImportState::Kept => begun.source_events.unwrap_or(begun.events),
            _ => begun.source_events.unwrap_or(0),
        };
        Self {
            session,
            format: request.format,
            kind: request.kind,
            begun,
            paths: BTreeSet::new(),
            is_dry: false,
            events: Count {
                source,
                ..Count::default()
            },
            files: Count::default(),
            bytes: Count::default(),
            skipped: BTreeSet::new(),
        }
    }

    /// One that counts the source's events anew, and sends none.
    pub(super) fn dry(mut self) -> Self {
        (self.is_dry, self.events.source) = (true, 0);
        self
    }

    pub(super) async fn add_events(&mut self, events: Vec<Value>) -> Result<(), Failure> {
        self.events.source += events.len() as u64;
        if self.is_dry {
            return Ok(());
        }
        let path = format!("/imports/{}/events", self.begun.id);
        let mut events = events
            .into_iter()
            .map(|event| (event.to_string().len(), event))
            .peekable();
        while events.peek().is_some() {
            let mut batch = ImportEvents {
                format: self.format,
                kind: self.kind,
                events: Vec::new(),
            };
            let mut bytes = 0;
            while let Some((size, event)) = events.next_if(|(size, _)| {
                bytes == 0 || (bytes + size <= BATCH_BYTES && batch.events.len() < BATCH_EVENTS)
            }) {
                bytes += size;
                batch.events.push(event);
            }
            let answer = self.session.change(|| Request::json(&path, &batch)).await;
            match answer.map_err(Failure::from) {
                Ok(answer) => {
                    let skipped: Vec<String> = parse(&answer, "the events that were left out")?;
                    self.events.copied += batch.events.len().saturating_sub(skipped.len()) as u64;
                    self.skipped.extend(skipped);
                }
                Err(failure) => drop(self.skipped.insert(format!(
                    "{} events: {}",
                    batch.events.len(),
                    failure.of_one_item()?
                ))),
            }
        }
        Ok(())
    }

    /// Copies a file unless the cluster has it. `size` is what the source lists, and `requests` are tried until one finds it.
    pub(super) async fn add_file(
        &mut self,
        path: &str,
        size: Option<u64>,
        requests: Vec<RequestBuilder>,
    ) -> Result<(), Failure> {
        if !self.paths.insert(path.to_owned()) {
            return Ok(());
        }
        let held = self.begun.files.get(path).copied();
        // The files of a run that has changed may have been replaced.
        let held = held.filter(|held| {
            size.is_none_or(|size| size == *held) && self.begun.state != ImportState::Outdated
        });
        let stored = match held {
            Some(held) => Ok(held),
            None if self.begun.state == ImportState::Kept => Err(Failure::Item(
                "the run was changed here, and stays as it is".to_owned(),
            )),
            None => self.copy_file(path, size, requests).await,
        };
        self.files.source += 1;
        self.bytes.source += stored.as_ref().map_or(size.unwrap_or(0), |stored| *stored);
        match stored {
            Ok(_) => {}
            Err(failure) => drop(
                self.skipped
                    .insert(format!("the file {path}: {}", failure.of_one_item()?)),
            ),
        }
        Ok(())
    }

    async fn copy_file(
        &mut self,
        path: &str,
        listed: Option<u64>,
        requests: Vec<RequestBuilder>,
    ) -> Result<u64, Failure> {
        let mut found = Err(Failure::Missing(String::new()));
        for request in requests {
            if matches!(found, Err(Failure::Missing(_))) {
                found = download(request).await;
            }
        }
        let (file, size) = found?;
        if let Some(listed) = listed.filter(|listed| *listed != size) {
            return Err(Failure::Item(format!(
                "the source lists {listed} bytes, but sent {size}"
            )));
        }
        let route = format!("/imports/{}/files?path={}", self.begun.id, encode(path));
        let upload = async || {
            let mut file = file.try_clone().map_err(spool_error)?;
            file.rewind().map_err(spool_error)?;
            put_file(self.session, route.clone(), (file, size), Path::new(path)).await
        };
        while_unavailable(WRITE_WINDOW, &self.session.terminal, upload).await?;
        self.files.copied += 1;
        self.bytes.copied += size;
        Ok(size)
    }

    /// Counts the files that an earlier import found in the events, which are not read again.
    pub(super) fn count_files_of_events(&mut self) {
        for (path, size) in &self.begun.files {
            if self.paths.insert(path.clone()) {
                self.files.source += 1;
                self.bytes.source += size;
            }
        }
    }

    /// Fills in what the node has after its last step.
    pub(super) fn compare(&mut self, reply: &ImportReply) {
        self.events.cluster = reply.events;
        for size in self.paths.iter().filter_map(|path| reply.files.get(path)) {
            self.files.cluster += 1;
            self.bytes.cluster += size;
        }
    }
}
