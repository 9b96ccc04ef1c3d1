//! Reads a ClearML server through its API and its file server.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use api::{ClientVariables, ImportFormat, ImportKind};
use base64::Engine as _;
use reqwest::Method;
use serde_json::{Value, json};

use super::server::{Failure, Login, Server};
use super::transfer::Transfer;
use super::{Item, Source, credentials, list, take, text};
use crate::client::encode;

/// A task may have a diff of 500 kB.
const PAGE_ITEMS: usize = 50;
/// The types of events that are ordered by iteration, with the size of a page.
const EVENT_TYPES: [(&str, usize); 4] = [
    ("training_stats_scalar", 10_000),
    ("training_debug_image", 10_000),
    ("plot", 20),
    ("training_stats_vector", 1_000),
];

pub(super) struct Clearml {
    api: Server,
    /// Gets the same token.
    files: Option<Server>,
    /// Names by id.
    users: BTreeMap<String, String>,
}

impl Clearml {
    pub(super) async fn connect(file: Option<&Path>) -> Result<Self, Failure> {
        let settings = credentials::of_clearml(file)?;
        let api = Server::new(&settings.api, settings.login)?;
        let mut source = Self {
            api,
            files: None,
            users: BTreeMap::new(),
        };
        let login = Login::Bearer(text(&source.call("auth.login", json!({})).await?["token"]));
        source.api.login = login.clone();
        source.files = settings
            .files
            .map(|url| Server::new(&url, login))
            .transpose()?;

        let mut users = source
            .call("users.get_all", json!({"only_fields": ["id", "name"]}))
            .await?;
        let users = list(take(&mut users, "users")).into_iter();
        source.users = users
            .map(|user| (text(&user["id"]), text(&user["name"])))
            .collect();
        Ok(source)
    }

    async fn call(&self, endpoint: &str, input: Value) -> Result<Value, Failure> {
        Ok(take(
            &mut self.api.search(&format!("/{endpoint}"), &input).await?,
            "data",
        ))
    }

    /// Copies the file at a URL of the source's file server, and returns its URL here. Other URLs stay as they are.
    async fn copy_url(
        &self,
        url: &str,
        owner: &str,
        transfer: &mut Transfer<'_>,
    ) -> Result<String, Failure> {
        let found = (self.files.as_ref()).and_then(|files| {
            Some((
                files,
                url.strip_prefix(&files.url)
                    .filter(|path| path.starts_with('/'))?,
            ))
        });
        let Some((files, path)) = found else {
            if let Some((scheme, rest)) = url.split_once("://") {
                let host = rest
                    .split('/')
                    .next()
                    .unwrap_or_default()
                    .rsplit('@')
                    .next()
                    .unwrap_or_default();
                transfer.skipped.insert(format!("its files at {scheme}://{host}, which is not the configured file server, remain links"));
            }
            return Ok(url.to_owned());
        };
        // The SDK stores the files of a task below `PROJECT/NAME.ID/`.
        let inner = path
            .split_once(&format!(".{owner}/"))
            .map_or(&path[1..], |(_, inner)| inner);
        let decoded = percent_encoding::percent_decode_str(inner).decode_utf8_lossy();
        // The SDK does not quote the URL of a model, and cannot download it if a name has special characters.
        let quoted = Vec::from_iter(path.split('/').map(encode)).join("/");
        let requests = [path, &quoted].map(|path| files.request(Method::GET, path));
        transfer.add_file(&decoded, None, requests.into()).await?;
        Ok(format!(
            "{}/imported.{}/{inner}",
            ClientVariables::CLEARML_STORED_FILES,
            transfer.begun.id
        ))
    }

    /// Copies a page of events with the files that they name.
    async fn add_events(
        &self,
        item: &Item,
        mut events: Vec<Value>,
        transfer: &mut Transfer<'_>,
    ) -> Result<(), Failure> {
        for event in &mut events {
            if let Some(url) = event["url"].as_str() {
                event["url"] = self.copy_url(url, owner_of(item), transfer).await?.into();
            }
            if event["type"] == "plot" {
                let mut plot = plot_of(event)?;
                for url in list(take(event, "source_urls")).iter().map(text) {
                    plot =
                        plot.replace(&url, &self.copy_url(&url, owner_of(item), transfer).await?);
                }
                event["plot_str"] = plot.into();
            }
        }
        transfer.add_events(events).await
    }

    /// The server pages by iteration, but starts over after a page that ends at iteration 0. The rest is then read backwards.
    async fn copy_by_iteration(
        &self,
        item: &Item,
        (kind, size): (&str, usize),
        transfer: &mut Transfer<'_>,
    ) -> Result<(), Failure> {
        let is_model = transfer.kind == ImportKind::Model;
        let mut input = json!({"task": item.id, "event_type": kind, "batch_size": size, "order": "asc", "model_events": is_model});
        let (mut read, mut total) = (0, None);
        loop {
            let mut page = self.call("events.get_task_events", input.clone()).await?;
            let total = *total.get_or_insert(page["total"].as_u64().unwrap_or(u64::MAX));
            let mut events = list(take(&mut page, "events"));
            let last = events
                .last()
                .map(|event| event["iter"].as_i64().unwrap_or(0));
            let is_backwards = input["order"] == "desc";
            events.retain(|event| !is_backwards || event["iter"].as_i64() > Some(0));
            read += events.len() as u64;
            self.add_events(item, events, transfer).await?;

            if read >= total || last.is_none_or(|last| is_backwards && last <= 0) {
                // The server returns at most 10,000 events of one iteration.
                transfer.events.source += if total == u64::MAX {
                    0
                } else {
                    total.saturating_sub(read)
                };
                return Ok(());
            }
            if last == Some(0) {
                take(&mut input, "scroll_id");
                input["order"] = "desc".into();
            } else {
                input["scroll_id"] = take(&mut page, "scroll_id");
            }
        }
    }

    async fn copy_console(&self, item: &Item, transfer: &mut Transfer<'_>) -> Result<(), Failure> {
        let mut input = json!({"task": item.id, "navigate_earlier": false, "batch_size": 1_000});
        loop {
            let events = list(take(
                &mut self.call("events.get_task_log", input.clone()).await?,
                "events",
            ));
            let Some(last) = events
                .last()
                .map(|event| event["timestamp"].clone())
                .filter(|last| *last != input["from_timestamp"])
            else {
                return Ok(());
            };
            input["from_timestamp"] = last;
            transfer.add_events(events).await?;
        }
    }
}

impl Source for Clearml {
    const FORMAT: ImportFormat = ImportFormat::Clearml;
    const KINDS: &[ImportKind] = &[ImportKind::Project, ImportKind::Run, ImportKind::Model];

    fn url(&self) -> &str {
        &self.api.url
    }

    async fn page(
        &self,
        kind: ImportKind,
        _projects: &[String],
        cursor: Option<String>,
    ) -> Result<(Vec<Item>, Option<String>), Failure> {
        let service = match kind {
            ImportKind::Run => "tasks",
            ImportKind::Model => "models",
            _ => "projects",
        };
        let page: usize = cursor
            .and_then(|number| number.parse().into_iter().next())
            .unwrap_or(0);
        let mut input =
            json!({"page": page, "page_size": PAGE_ITEMS, "order_by": ["created", "id"]});
        if kind != ImportKind::Model {
            input["search_hidden"] = true.into();
        }
        let documents = list(take(
            &mut self.call(&format!("{service}.get_all"), input).await?,
            service,
        ));
        let next = (documents.len() == PAGE_ITEMS).then(|| (page + 1).to_string());

        let item = |mut document: Value| {
            let metrics = ["last_metrics", "metric_stats", "unique_metrics"]
                .map(|name| take(&mut document, name));
            if let Some(name) = self.users.get(&text(&document["user"])) {
                document["user"] = name.as_str().into();
            }
            for pointer in ["/output/destination", "/default_output_destination"] {
                let files = self.files.as_ref().map(|files| files.url.as_str());
                if let Some(url) = document
                    .pointer_mut(pointer)
                    .filter(|url| Some(text(url).trim_end_matches('/')) == files)
                {
                    *url = ClientVariables::CLEARML_STORED_FILES.into();
                }
            }
            Item {
                id: text(&document["id"]),
                name: text(&document["name"]),
                project: text(&document["project"]),
                events_marker: json!([metrics, document["last_update"], document["started"]]),
                metrics: Value::Null,
                document,
            }
        };
        Ok((
            documents
                .into_iter()
                .filter(Value::is_object)
                .map(item)
                .collect(),
            next,
        ))
    }

    async fn copy_events(&self, item: &Item, transfer: &mut Transfer<'_>) -> Result<(), Failure> {
        for kind in EVENT_TYPES {
            self.copy_by_iteration(item, kind, transfer).await?;
        }
        match transfer.kind {
            ImportKind::Run => self.copy_console(item, transfer).await,
            _ => Ok(()),
        }
    }

    async fn copy_files(
        &self,
        item: &mut Item,
        transfer: &mut Transfer<'_>,
    ) -> Result<(), Failure> {
        let owner = owner_of(item).to_owned();
        let holders = match transfer.kind {
            ImportKind::Run => item
                .document
                .pointer_mut("/execution/artifacts")
                .and_then(Value::as_array_mut)
                .map(Vec::as_mut_slice),
            _ => Some(std::slice::from_mut(&mut item.document)),
        };
        for url in holders
            .into_iter()
            .flatten()
            .filter_map(|holder| holder.get_mut("uri"))
        {
            *url = self.copy_url(&text(url), &owner, transfer).await?.into();
        }
        if transfer.begun.source_events.is_some() {
            transfer.count_files_of_events();
        }
        Ok(())
    }
}

/// The task in whose directory the item's files usually are.
fn owner_of(item: &Item) -> &str {
    item.document["task"].as_str().unwrap_or(&item.id)
}

/// The server compresses large plots, and returns them so from this endpoint.
fn plot_of(event: &mut Value) -> Result<String, Failure> {
    let mut encoded = text(&take(event, "plot_data"));
    if encoded.is_empty() {
        return Ok(text(&event["plot_str"]));
    }
    encoded.retain(|letter| !letter.is_whitespace());
    let damaged = |error: &dyn std::fmt::Display| {
        Failure::Item(format!("the plot {} is damaged: {error}", event["metric"]))
    };
    let compressed = base64::engine::general_purpose::STANDARD
        .decode(encoded)
        .map_err(|error| damaged(&error))?;
    let mut plot = String::new();
    flate2::read::ZlibDecoder::new(compressed.as_slice())
        .read_to_string(&mut plot)
        .map_err(|error| damaged(&error))?;
    Ok(plot)
}
