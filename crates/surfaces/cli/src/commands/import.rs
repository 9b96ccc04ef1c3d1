//! `muster import`: reads an MLflow or ClearML server, and has the node store each item.

mod clearml;
mod credentials;
mod mlflow;
mod report;
mod server;
mod transfer;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader, Seek as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use api::{ImportFormat, ImportKind, ImportReply, ImportRequest, ImportState, ImportStep};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;

use self::report::Report;
use self::server::{Failure, spool_error};
use self::transfer::Transfer;
use super::Session;
use crate::client::{Request, parse};
use crate::error::Error;

/// Items whose events and files are copied at the same time.
const CONCURRENCY: usize = 4;

/// The subcommands of `muster import`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Copy experiments, runs, metrics, artifacts, logged models and the registry
    #[command(
        after_help = "Credentials come from MLFLOW_TRACKING_TOKEN, or MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD."
    )]
    Mlflow {
        /// The tracking server, such as `http://mlflow:5000`
        url: String,
    },
    /// Copy projects, tasks, scalars, logs, plots, samples, files and models
    Clearml {
        /// Take the server and credentials from this file (default: ClearML's variables, else ~/clearml.conf)
        #[arg(long, value_name = "FILE")]
        conf: Option<PathBuf>,
    },
}

/// One document of the source.
#[derive(Debug, Default)]
struct Item {
    /// Its id there.
    id: String,
    name: String,
    /// The id of its project there.
    project: String,
    /// Values that change whenever its events do.
    events_marker: Value,
    /// Without its metrics.
    document: Value,
    /// What the source needs to find the events.
    metrics: Value,
}

/// A server whose history can be read.
trait Source {
    const FORMAT: ImportFormat;
    const KINDS: &[ImportKind];

    fn url(&self) -> &str;

    /// A page of items, oldest first, and the cursor of the next. `projects` are the ids of all projects.
    async fn page(
        &self,
        kind: ImportKind,
        projects: &[String],
        cursor: Option<String>,
    ) -> Result<(Vec<Item>, Option<String>), Failure>;

    async fn copy_events(&self, item: &Item, transfer: &mut Transfer<'_>) -> Result<(), Failure>;

    /// Also points the item's document at the copies.
    async fn copy_files(&self, item: &mut Item, transfer: &mut Transfer<'_>)
    -> Result<(), Failure>;
}

pub(super) async fn run(command: &Command, session: &Session) -> Result<ExitCode, Error> {
    match command {
        Command::Mlflow { url } => import(&mlflow::Mlflow::new(url)?, session).await,
        Command::Clearml { conf } => {
            let source = clearml::Clearml::connect(conf.as_deref()).await;
            import(&source.map_err(Failure::into_error)?, session).await
        }
    }
}

async fn import<S: Source>(source: &S, session: &Session) -> Result<ExitCode, Error> {
    let importer = Importer {
        source,
        session,
        report: RefCell::new(Report::new(S::KINDS, &session.terminal)),
        projects: RefCell::default(),
        refused_models: RefCell::default(),
        waiting: RefCell::new(tempfile::tempfile().map_err(spool_error)?),
    };
    session.terminal.note(&format!("reading {}", source.url()));
    importer.import_all().await.map_err(Failure::into_error)?;
    importer.report.into_inner().print()
}

struct Importer<'a, S> {
    source: &'a S,
    session: &'a Session,
    report: RefCell<Report<'a>>,
    /// The id of each project here, by its id at the source.
    projects: RefCell<BTreeMap<String, Option<String>>>,
    /// Registered models that must get no new versions.
    refused_models: RefCell<Vec<String>>,
    /// The last steps of items that refer to later ones, as lines of JSON.
    waiting: RefCell<std::fs::File>,
}

impl<S: Source> Importer<'_, S> {
    async fn import_all(&self) -> Result<(), Failure> {
        for &kind in S::KINDS {
            let projects: Vec<_> = self.projects.borrow().keys().cloned().collect();
            let (mut cursor, mut seen) = (None, BTreeSet::new());
            loop {
                let (mut items, next) = match self.source.page(kind, &projects, cursor).await {
                    // A server may have no registry, or be behind a proxy that hides it.
                    Err(Failure::Missing(reason)) if kind >= ImportKind::Model => {
                        self.report
                            .borrow_mut()
                            .skip(&format!("{}s", report::noun(kind)), &reason);
                        break;
                    }
                    page => page?,
                };
                // An item that is added during the import pushes others onto the next page.
                items.retain(|item| {
                    seen.insert(*blake3::hash(report::title(kind, item).as_bytes()).as_bytes())
                });
                // Items begin one after the other, so that they keep their order.
                let begun = stream::iter(items).then(|item| self.begin(kind, item));
                let copies = begun.map(async |begun| match begun? {
                    Some(begun) => self.copy(begun).await,
                    None => Ok(()),
                });
                copies
                    .buffer_unordered(CONCURRENCY)
                    .try_collect::<()>()
                    .await?;
                cursor = next;
                if cursor.is_none() {
                    break;
                }
            }
        }

        let mut waiting = self.waiting.borrow().try_clone().map_err(spool_error)?;
        waiting.rewind().map_err(spool_error)?;
        for line in BufReader::new(waiting).lines() {
            let (title, request): (String, ImportRequest) =
                parse(line.map_err(spool_error)?.as_bytes(), "a temporary file")?;
            let finished = self.step(&request).await;
            if let Some(reply) = self.unless_skipped(&title, finished)? {
                self.report.borrow_mut().count(request.kind, &reply, &title);
            }
        }
        Ok(())
    }

    async fn step(&self, request: &ImportRequest) -> Result<ImportReply, Failure> {
        let answer = self
            .session
            .change(|| Request::json("/imports", request).making_copies())
            .await?;
        Ok(parse(&answer, "the state of an import")?)
    }

    /// Reports a failure that concerns only one item.
    fn unless_skipped<T>(
        &self,
        title: &str,
        result: Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(failure) => {
                let reason = failure.of_one_item()?;
                self.report.borrow_mut().skip(title, &reason);
                Ok(None)
            }
        }
    }

    /// Returns what [`Self::copy`] needs, if the item is a run or model.
    async fn begin(
        &self,
        kind: ImportKind,
        item: Item,
    ) -> Result<Option<(Item, ImportRequest, ImportReply)>, Failure> {
        let title = report::title(kind, &item);
        self.report.borrow_mut().found(kind);
        let hash = |value: &Value| blake3::hash(value.to_string().as_bytes()).to_string();
        let events_revision = hash(&item.events_marker);
        let request = ImportRequest {
            format: S::FORMAT,
            server: self.source.url().to_owned(),
            kind,
            step: ImportStep::Begin,
            project: self.projects.borrow().get(&item.project).cloned().flatten(),
            revision: hash(&Value::from(vec![
                hash(&item.document),
                events_revision.clone(),
            ])),
            events_revision,
            source_events: None,
            document: item.document.clone(),
        };
        if !item.project.is_empty()
            && kind != ImportKind::Project
            && !self.projects.borrow().contains_key(&item.project)
        {
            let reason = format!(
                "its project {}, which the source did not list; if that is new, repeat the import",
                item.project
            );
            self.report.borrow_mut().skip(&title, &reason);
        }
        let begun = match kind == ImportKind::ModelVersion
            && self.refused_models.borrow().contains(&item.name)
        {
            true => Err(Failure::Item("its registered model was skipped".to_owned())),
            false => self.step(&request).await,
        };
        let reply = self.unless_skipped(&title, begun)?;

        let is_refused = (reply.as_ref())
            .is_none_or(|reply| reply.state == ImportState::Kept && !reply.skipped.is_empty());
        match kind {
            ImportKind::Run | ImportKind::Model => {
                return Ok(reply.map(|reply| (item, request, reply)));
            }
            ImportKind::Project => drop(
                self.projects
                    .borrow_mut()
                    .insert(item.id, reply.as_ref().map(|reply| reply.id.clone())),
            ),
            ImportKind::RegisteredModel if is_refused => {
                self.refused_models.borrow_mut().push(item.name)
            }
            ImportKind::RegisteredModel | ImportKind::ModelVersion => {}
        }
        if let Some(reply) = reply {
            self.report.borrow_mut().count(kind, &reply, &title);
        }
        Ok(None)
    }

    /// Nothing in an MLflow run shows a point that was added below a metric's last step, so its points are counted. If there are
    /// more or fewer than were copied, the node is told to drop its copy.
    async fn recount(
        &self,
        item: &Item,
        request: &ImportRequest,
        begun: ImportReply,
    ) -> Result<ImportReply, Failure> {
        if S::FORMAT != ImportFormat::Mlflow || begun.source_events.is_none() {
            return Ok(begun);
        }
        let mut counter = Transfer::new(self.session, request, &begun).dry();
        self.source.copy_events(item, &mut counter).await?;
        let source_events = Some(counter.events.source);
        if source_events == begun.source_events || begun.state == ImportState::Kept {
            return Ok(ImportReply {
                source_events,
                ..begun
            });
        }
        self.step(&ImportRequest {
            events_revision: "outdated".to_owned(),
            ..request.clone()
        })
        .await
    }

    /// Copies the events and files that a run or model lacks, and finishes it.
    async fn copy(
        &self,
        (mut item, mut request, begun): (Item, ImportRequest, ImportReply),
    ) -> Result<(), Failure> {
        let title = report::title(request.kind, &item);
        let counted = self.recount(&item, &request, begun).await;
        let Some(begun) = self.unless_skipped(&title, counted)? else {
            return Ok(());
        };
        let mut transfer = Transfer::new(self.session, &request, &begun);
        let finished = async {
            if begun.source_events.is_none() && begun.state != ImportState::Kept {
                self.source.copy_events(&item, &mut transfer).await?;
            }
            self.source.copy_files(&mut item, &mut transfer).await?;
            if begun.state == ImportState::Kept
                || (begun.state == ImportState::Unchanged && transfer.files.copied == 0)
            {
                return Ok(begun.clone());
            }
            (request.step, request.document) = (ImportStep::TryFinish, item.document);
            request.source_events = Some(transfer.events.source);
            let mut reply = self.step(&request).await?;
            if reply.events < transfer.events.copied {
                // Forgetting their revision makes the next import copy them again.
                request.source_events = None;
                reply = self.step(&request).await?;
            }
            Ok(reply)
        };
        let finished = finished.await;
        let reply = self.unless_skipped(&title, finished)?;

        let mut report = self.report.borrow_mut();
        report.add_content(&title, transfer, reply.as_ref());
        match reply {
            Some(reply) if reply.state == ImportState::Incomplete => {
                request.step = ImportStep::Finish;
                let line = serde_json::json!([title, request]).to_string() + "\n";
                self.waiting
                    .borrow_mut()
                    .write_all(line.as_bytes())
                    .map_err(spool_error)?;
            }
            Some(reply) => report.count(request.kind, &reply, &title),
            None => {}
        }
        Ok(())
    }
}

/// The items of a JSON list; none if it is absent.
fn list(value: Value) -> Vec<Value> {
    match value {
        Value::Array(items) => items,
        _ => Vec::new(),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Removes a field of a JSON object.
fn take(object: &mut Value, name: &str) -> Value {
    let fields = object.as_object_mut();
    fields
        .and_then(|fields| fields.remove(name))
        .unwrap_or_default()
}
