//! Importing the history of an MLflow or ClearML server.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::{ImportEvents, ImportFormat, ImportReply, ImportRequest};
use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use service::{ErrorKind, ServiceError};
use tokio_util::io::StreamReader;
use utoipa::IntoParams;

use super::Api;
use crate::answer::Parameters;
use crate::body::{Patience, is_json, paced, read_whole};
use crate::clients::MAX_BODY_BYTES;
use crate::error::Refusal;
use crate::identity::Authenticated;

/// Where a file goes.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct FileQuery {
    /// Its path among the files of the run or model.
    path: String,
}

/// Takes one step in the import of a project, run, model or registry entry. Needs an administrator.
#[utoipa::path(post, path = "/api/v1/imports", tag = "tracking", request_body = ImportRequest,
    responses((status = 200, description = "The item after the step", body = ImportReply)))]
pub(super) async fn step(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    request: Request,
) -> Result<axum::Json<ImportReply>, Refusal> {
    let tracker = api.service.tracker(&caller.0);
    tracker.may_import()?;
    let request: ImportRequest = read_large(request).await?;
    let item = match request.format {
        ImportFormat::Mlflow => Box::pin(mlflow::import::item(&tracker, &request))
            .await
            .map_err(of_mlflow)?,
        ImportFormat::Clearml => Box::pin(clearml::import::item(&tracker, &request)).await?,
    };
    Ok(axum::Json(Box::pin(tracker.import(&request, item)).await?))
}

/// Adds events to an imported run or model. Needs an administrator.
#[utoipa::path(post, path = "/api/v1/imports/{id}/events", tag = "tracking", request_body = ImportEvents,
    params(("id" = String, Path, description = "The id that the first step returned")),
    responses((status = 200, description = "One reason for each event that was left out", body = Vec<String>)))]
pub(super) async fn events(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    request: Request,
) -> Result<axum::Json<Vec<String>>, Refusal> {
    let tracker = api.service.tracker(&caller.0);
    tracker.may_import()?;
    let batch: ImportEvents = read_large(request).await?;
    let id = tracker.import_target(&id).await?;
    let (events, skipped) = match batch.format {
        ImportFormat::Mlflow => mlflow::import::events(&tracker, batch.kind, &batch.events)
            .await
            .map_err(of_mlflow)?,
        ImportFormat::Clearml => clearml::import::events(&batch.events),
    };
    Box::pin(tracker.append(id, &events)).await?;
    Ok(axum::Json(skipped))
}

/// Adds the body as a file of an imported run or model. Needs an administrator.
#[utoipa::path(put, path = "/api/v1/imports/{id}/files", tag = "tracking",
    params(("id" = String, Path, description = "The id that the first step returned"), FileQuery),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204, description = "It is stored")))]
pub(super) async fn file(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    query: Result<Parameters<FileQuery>, Refusal>,
    request: Request,
) -> Result<StatusCode, Refusal> {
    let tracker = api.service.tracker(&caller.0);
    let id = tracker.import_target(&id).await?;
    let content = StreamReader::new(Box::pin(paced(request.into_body(), Patience::default()).0));
    Box::pin(tracker.put_file(id, &query?.0.path, content)).await?;
    tracker.alive(id);
    Ok(StatusCode::NO_CONTENT)
}

/// Reads JSON within the limits of the tracking clients, which a task with its diff or a plot may need.
async fn read_large<T: DeserializeOwned>(request: Request) -> Result<T, Refusal> {
    if !is_json(request.headers()) {
        return Err(Refusal::json_needed());
    }
    let value = service::parse_json(&read_whole(request, MAX_BODY_BYTES).await?)?;
    serde_json::from_value(value)
        .map_err(|error| Refusal::invalid("bad-json", format!("invalid request body: {error}"), ""))
}

fn of_mlflow(error: mlflow::Error) -> ServiceError {
    let kind = if error.status >= 500 {
        ErrorKind::Unavailable
    } else {
        ErrorKind::Invalid
    };
    ServiceError::new(kind, "not-importable", error.into_message())
}
