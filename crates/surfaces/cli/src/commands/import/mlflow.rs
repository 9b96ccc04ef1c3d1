//! Reads an MLflow tracking server through its REST API.

use std::collections::BTreeSet;

use api::{ImportFormat, ImportKind};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::server::{Failure, Server};
use super::transfer::Transfer;
use super::{Item, Source, credentials, list, take, text};
use crate::client::encode;
use crate::error::Error;

const API: &str = "/api/2.0/mlflow";
const PROXY: &str = "/api/2.0/mlflow-artifacts/artifacts";
const PAGE_ITEMS: &str = "100";
const PAGE_POINTS: &str = "25000";
const PROMPT_TAG: &str = "mlflow.prompt.is_prompt";
/// Starts the cursors of the pages of prompts.
const PROMPT_PAGES: &str = "prompts ";

pub(super) struct Mlflow(Server);

impl Mlflow {
    pub(super) fn new(url: &str) -> Result<Self, Error> {
        Server::new(url, credentials::of_mlflow(url)).map(Self)
    }

    async fn get(
        &self,
        endpoint: &str,
        query: &[(&str, &str)],
        cursor: Option<&str>,
    ) -> Result<Value, Failure> {
        let query: Vec<_> = query
            .iter()
            .copied()
            .chain(cursor.map(|token| ("page_token", token)))
            .collect();
        self.0.get(&format!("{API}/{endpoint}"), &query).await
    }

    async fn search(
        &self,
        endpoint: &str,
        mut body: Value,
        cursor: Option<&str>,
    ) -> Result<Value, Failure> {
        body["max_results"] = 100.into();
        if let Some(token) = cursor {
            body["page_token"] = token.into();
        }
        self.0
            .search(&format!("{API}/{endpoint}/search"), &body)
            .await
    }

    async fn predates_logged_models(&self) -> bool {
        let version = async {
            self.0
                .request(Method::GET, "/version")
                .send()
                .await?
                .text()
                .await
        };
        version
            .await
            .is_ok_and(|version| version.starts_with("1.") || version.starts_with("2."))
    }

    /// Prompts are entries of the registry that a search returns only if it asks for them. Their pages follow the others.
    async fn search_registry(
        &self,
        endpoint: &str,
        order: &[(&str, &str)],
        cursor: Option<&str>,
    ) -> Result<Value, Failure> {
        let of_prompts = cursor.and_then(|cursor| cursor.strip_prefix(PROMPT_PAGES));
        let filter = format!("tag.`{PROMPT_TAG}` = 'true'");
        let mut query = [&[("max_results", PAGE_ITEMS)], order].concat();
        query.extend(of_prompts.map(|_| ("filter", filter.as_str())));
        let token = of_prompts.or(cursor).filter(|token| !token.is_empty());
        let mut page = self
            .get(&format!("{endpoint}/search"), &query, token)
            .await?;

        // Some servers return them in any case.
        let is_prompt = |entry: &Value| {
            list(entry["tags"].clone())
                .iter()
                .any(|tag| tag["key"] == PROMPT_TAG && tag["value"] == "true")
        };
        if let Some(Value::Array(entries)) = page.get_mut(endpoint.replace('-', "_")) {
            entries.retain(|entry| is_prompt(entry) == of_prompts.is_some());
        }
        page["next_page_token"] = match (next_cursor(&page), of_prompts) {
            (Some(token), Some(_)) => format!("{PROMPT_PAGES}{token}").into(),
            (None, None) => PROMPT_PAGES.into(),
            (token, _) => token.into(),
        };
        Ok(page)
    }

    /// Adds what the search leaves out.
    async fn complete(&self, kind: ImportKind, mut document: Value) -> Result<Value, Failure> {
        let (name, version) = (text(&document["name"]), text(&document["version"]));
        match kind {
            // Searches lack the models that a run used, and in some versions a model's aliases.
            ImportKind::Run => {
                let id = text(&document["info"]["run_id"]);
                document = take(
                    &mut self.get("runs/get", &[("run_id", &id)], None).await?,
                    "run",
                );
            }
            ImportKind::RegisteredModel => {
                document = take(
                    &mut self
                        .get("registered-models/get", &[("name", &name)], None)
                        .await?,
                    "registered_model",
                );
            }
            ImportKind::ModelVersion => {
                match self
                    .get(
                        "model-versions/get-download-uri",
                        &[("name", &name), ("version", &version)],
                        None,
                    )
                    .await
                {
                    Ok(mut answer) => document["download_uri"] = take(&mut answer, "artifact_uri"),
                    // The node then goes by the version's source, and says if it cannot.
                    Err(failure) => drop(failure.of_one_item()?),
                }
            }
            ImportKind::Project | ImportKind::Model => {}
        }
        Ok(document)
    }

    /// The entries of a directory of artifacts, with their whole paths.
    async fn entries(
        &self,
        kind: ImportKind,
        item: &Item,
        directory: &str,
    ) -> Result<Vec<Value>, Failure> {
        let (mut entries, mut cursor) = (Vec::new(), None);
        loop {
            let mut page = match kind {
                ImportKind::Run => {
                    self.get(
                        "artifacts/list",
                        &[("run_id", &item.id), ("path", directory)],
                        cursor.as_deref(),
                    )
                    .await?
                }
                _ => {
                    let endpoint = format!("logged-models/{}/artifacts/directories", item.id);
                    let query = Vec::from_iter(
                        (!directory.is_empty()).then_some(("artifact_directory_path", directory)),
                    );
                    self.get(&endpoint, &query, cursor.as_deref()).await?
                }
            };
            entries.extend(list(take(&mut page, "files")));
            cursor = next_cursor(&page);
            if cursor.is_none() {
                return Ok(entries);
            }
        }
    }

    /// The server reads a file that it does not proxy from its store, as it does for its web UI.
    fn file_request(&self, kind: ImportKind, item: &Item, path: &str) -> RequestBuilder {
        let root = text(&item.document["info"]["artifact_uri"]);
        let get = |path: &str| self.0.request(Method::GET, path);
        match (
            root.strip_prefix("mlflow-artifacts:/")
                .filter(|root| !root.starts_with('/')),
            kind,
        ) {
            (Some(root), _) => {
                let parts: Vec<_> = path.split('/').map(encode).collect();
                get(&format!("{PROXY}/{root}/{}", parts.join("/")))
            }
            (None, ImportKind::Run) => {
                get("/get-artifact").query(&[("run_uuid", item.id.as_str()), ("path", path)])
            }
            (None, _) => get(&format!(
                "/ajax-api/2.0/mlflow/logged-models/{}/artifacts/files",
                item.id
            ))
            .query(&[("artifact_file_path", path)]),
        }
    }
}

impl Source for Mlflow {
    const FORMAT: ImportFormat = ImportFormat::Mlflow;
    const KINDS: &[ImportKind] = &[
        ImportKind::Project,
        ImportKind::Run,
        ImportKind::Model,
        ImportKind::RegisteredModel,
        ImportKind::ModelVersion,
    ];

    fn url(&self) -> &str {
        &self.0.url
    }

    async fn page(
        &self,
        kind: ImportKind,
        projects: &[String],
        cursor: Option<String>,
    ) -> Result<(Vec<Item>, Option<String>), Failure> {
        let cursor = cursor.as_deref();
        let (answer, field) = match kind {
            ImportKind::Project => {
                let body = json!({"view_type": "ALL", "order_by": ["creation_time ASC"]});
                (
                    self.search("experiments", body, cursor).await,
                    "experiments",
                )
            }
            ImportKind::Run => {
                let body = json!({"experiment_ids": projects, "run_view_type": "ALL", "order_by": ["attributes.start_time ASC"]});
                (self.search("runs", body, cursor).await, "runs")
            }
            ImportKind::Model => {
                let body = json!({"experiment_ids": projects, "order_by": [{"field_name": "creation_timestamp", "ascending": true}]});
                (self.search("logged-models", body, cursor).await, "models")
            }
            ImportKind::RegisteredModel => (
                self.search_registry("registered-models", &[], cursor).await,
                "registered_models",
            ),
            ImportKind::ModelVersion => {
                let order = [("order_by", "creation_timestamp ASC")];
                (
                    self.search_registry("model-versions", &order, cursor).await,
                    "model_versions",
                )
            }
        };
        let mut answer = match answer {
            Err(Failure::Missing(_))
                if kind == ImportKind::Model && self.predates_logged_models().await =>
            {
                return Ok((Vec::new(), None));
            }
            answer => answer?,
        };
        let mut items = Vec::new();
        for document in list(take(&mut answer, field)) {
            items.push(item_of(kind, self.complete(kind, document).await?));
        }
        Ok((items, next_cursor(&answer)))
    }

    async fn copy_events(&self, item: &Item, transfer: &mut Transfer<'_>) -> Result<(), Failure> {
        let latest = list(item.metrics.clone());
        if transfer.kind == ImportKind::Model {
            return transfer.add_events(latest).await; // A model lists all of its points.
        }
        let mut points = Vec::new();
        for key in latest.iter().map(|metric| text(&metric["key"])) {
            let mut cursor = None;
            loop {
                let query = [
                    ("run_id", item.id.as_str()),
                    ("metric_key", &key),
                    ("max_results", PAGE_POINTS),
                ];
                let mut page = self
                    .get("metrics/get-history", &query, cursor.as_deref())
                    .await?;
                // A file store repeats the points of a call that was sent again, which count once here.
                let mut seen = BTreeSet::new();
                let history = list(take(&mut page, "metrics")).into_iter();
                points.extend(history.filter(|point| seen.insert(point.to_string())));
                if points.len() >= 5_000 {
                    transfer.add_events(std::mem::take(&mut points)).await?;
                }
                cursor = next_cursor(&page);
                if cursor.is_none() {
                    break;
                }
            }
        }
        transfer.add_events(points).await
    }

    async fn copy_files(
        &self,
        item: &mut Item,
        transfer: &mut Transfer<'_>,
    ) -> Result<(), Failure> {
        if item.document["info"]["lifecycle_stage"] == "deleted" {
            for link in list(item.document["outputs"]["model_outputs"].clone()) {
                let id = text(&link["model_id"]);
                if let Err(failure) = self.get(&format!("logged-models/{id}"), &[], None).await {
                    failure.of_one_item()?;
                    transfer.skipped.insert(format!(
                        "its logged model {id}, which MLflow hides while the model or its experiment is deleted"
                    ));
                }
            }
        }
        let mut directories = vec![String::new()];
        while let Some(directory) = directories.pop() {
            let entries = match self.entries(transfer.kind, item, &directory).await {
                Ok(entries) => entries,
                Err(failure) => {
                    transfer.skipped.insert(format!(
                        "the artifacts below /{directory}: {}",
                        failure.of_one_item()?
                    ));
                    continue;
                }
            };
            for entry in entries {
                let path = text(&entry["path"]);
                if entry["is_dir"] == true {
                    directories.extend(Some(path).filter(|path| path.len() > directory.len()));
                    continue;
                }
                let size = entry["file_size"]
                    .as_u64()
                    .or(text(&entry["file_size"]).parse().into_iter().next());
                let request = self.file_request(transfer.kind, item, &path);
                transfer
                    .add_file(&format!("artifacts/{path}"), size, vec![request])
                    .await?;
            }
        }
        Ok(())
    }
}

fn next_cursor(page: &Value) -> Option<String> {
    Some(text(&page["next_page_token"])).filter(|token| !token.is_empty())
}

fn item_of(kind: ImportKind, mut document: Value) -> Item {
    // The order of these lists is not defined, and must not count as a change.
    for pointer in [
        "/tags",
        "/aliases",
        "/info/tags",
        "/data/tags",
        "/data/params",
        "/data/metrics",
    ] {
        if let Some(Value::Array(items)) = document.pointer_mut(pointer) {
            items.sort_by_cached_key(Value::to_string);
        }
    }
    let metrics = document
        .get_mut("data")
        .map(|data| take(data, "metrics"))
        .unwrap_or_default();
    let info = document.get("info").unwrap_or(&document);
    let (id, name) = match kind {
        ImportKind::Project => ("experiment_id", "name"),
        ImportKind::Run => ("run_id", "run_name"),
        ImportKind::Model => ("model_id", "name"),
        ImportKind::RegisteredModel | ImportKind::ModelVersion => ("version", "name"),
    };
    Item {
        id: text(&info[id]),
        name: text(&info[name]),
        project: text(&document["info"]["experiment_id"]),
        events_marker: json!([metrics, info["end_time"]]),
        metrics,
        document,
    }
}
