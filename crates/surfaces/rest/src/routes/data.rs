//! Data sets.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::{Answer, DataView, OutputsView, PutDataRequest, StorageView};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use service::{DataChange, ReadOptions};
use utoipa::IntoParams;

use super::Api;
use crate::answer::{self, Consistency, Parameters, SeenIndex};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

fn all(answer: &Answer<DataView>) -> Response {
    answer::with_index(StatusCode::OK, answer.index, &answer.body)
}

/// How current the answer must be.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// `linearizable` by default.
    #[serde(default)]
    #[param(inline)]
    consistency: Consistency,
}

/// All versions of all data sets.
#[utoipa::path(get, path = "/api/v1/data", tag = "data", params(ListQuery, SeenIndex),
    responses((status = 200, description = "The versions", body = DataView)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ListQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    Ok(all(&api.service.data(&caller.0, read).await?))
}

/// Adds a version of a data set: its files, and the list of them, were sent as blobs before. The same content as the newest
/// version adds none.
#[utoipa::path(post, path = "/api/v1/data", tag = "data", request_body = PutDataRequest,
    responses((status = 200, description = "All versions", body = DataView)))]
pub(super) async fn put(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<PutDataRequest>,
) -> Result<Response, Refusal> {
    let what = format!("the data set {}", request.name);
    let versions = api.service.put_data(&caller.0, request).await?;
    caller.note_submission(&api, &what).await?;
    Ok(all(&versions))
}

/// Which version.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct FilesQuery {
    /// Number; default: the newest.
    version: Option<u32>,
    /// Entries to skip; default: none.
    offset: Option<u32>,
    /// Most entries to return; default: all.
    limit: Option<u32>,
}

/// The files of a version; each is a blob by its hash.
#[utoipa::path(get, path = "/api/v1/data/{name}/files", tag = "data",
    params(("name" = String, Path, description = "Name of the data set"), FilesQuery),
    responses((status = 200, description = "The files", body = OutputsView)))]
pub(super) async fn files(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    Parameters(query): Parameters<FilesQuery>,
) -> Result<Response, Refusal> {
    let which = (name.as_str(), query.version);
    let read = ReadOptions::default();
    let page = (
        query.offset.unwrap_or(0) as usize,
        query.limit.unwrap_or(u32::MAX) as usize,
    );
    let files = api
        .service
        .data_files_page(&caller.0, which, page, read)
        .await?;
    Ok(axum::Json(files).into_response())
}

/// Removes a version that nobody has pinned and no live experiment reads.
#[utoipa::path(delete, path = "/api/v1/data/{name}/{version}", tag = "data",
    params(("name" = String, Path, description = "Name of the data set"),
        ("version" = u32, Path, description = "Number of the version")),
    responses((status = 200, description = "What is left", body = DataView)))]
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(which): Path<(String, u32)>,
) -> Result<Response, Refusal> {
    change(&api, &caller, which, DataChange::Remove).await
}

/// Has a version stay until it is unpinned.
#[utoipa::path(post, path = "/api/v1/data/{name}/{version}/pin", tag = "data",
    params(("name" = String, Path, description = "Name of the data set"),
        ("version" = u32, Path, description = "Number of the version")),
    responses((status = 200, description = "All versions", body = DataView)))]
pub(super) async fn pin(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(which): Path<(String, u32)>,
) -> Result<Response, Refusal> {
    change(&api, &caller, which, DataChange::Pin).await
}

/// Lets a version be removed again.
#[utoipa::path(post, path = "/api/v1/data/{name}/{version}/unpin", tag = "data",
    params(("name" = String, Path, description = "Name of the data set"),
        ("version" = u32, Path, description = "Number of the version")),
    responses((status = 200, description = "All versions", body = DataView)))]
pub(super) async fn unpin(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(which): Path<(String, u32)>,
) -> Result<Response, Refusal> {
    change(&api, &caller, which, DataChange::Unpin).await
}

/// What the blobs of every machine are there for, and what could go.
#[utoipa::path(get, path = "/api/v1/storage", tag = "data", params(ListQuery, SeenIndex),
    responses((status = 200, description = "By machine", body = StorageView)))]
pub(super) async fn storage(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ListQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    let storage = api.service.storage(&caller.0, false, read).await?;
    Ok(axum::Json(storage).into_response())
}

/// Removes the blobs that nothing needs, on every machine. Each does so every hour anyway.
#[utoipa::path(post, path = "/api/v1/storage/collect", tag = "data",
    responses((status = 200, description = "The deleted blobs, by node", body = StorageView)))]
pub(super) async fn collect(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Result<Response, Refusal> {
    let read = ReadOptions::default();
    let storage = api.service.storage(&caller.0, true, read).await?;
    Ok(axum::Json(storage).into_response())
}

async fn change(
    api: &Api,
    caller: &Authenticated,
    (name, version): (String, u32),
    change: DataChange,
) -> Result<Response, Refusal> {
    let which = (name.as_str(), version);
    let changed = api.service.change_data(&caller.0, which, change).await?;
    Ok(all(&changed))
}
