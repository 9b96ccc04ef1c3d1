//! A run's plots, histograms, images and other files by step.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::MediaView;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use service::MediaOptions;
use utoipa::IntoParams;

use super::Api;
use crate::answer::Parameters;
use crate::error::Refusal;
use crate::identity::Authenticated;

/// Which items.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub(super) struct MediaQuery {
    /// Only those with this name.
    name: Option<String>,
    /// Only those of this kind.
    kind: Option<String>,
    /// Only what this attempt recorded; by default the result of all.
    attempt: Option<u32>,
    /// The rank; by default the first that has metrics.
    rank: Option<u32>,
}

/// The parameters in an item's `url`.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub(super) struct ContentQuery {
    /// The rank.
    rank: u32,
    /// Its place in a `TensorBoard` file.
    at: Option<String>,
}

/// The plots, histograms, images, video, audio, tables, artifacts and uploads of a run, by name and step.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/media", tag = "experiments",
    params(("id" = String, Path, description = "Id, unique prefix, or name"), MediaQuery),
    responses((status = 200, description = "The items", body = MediaView)))]
pub(super) async fn media(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Parameters(query): Parameters<MediaQuery>,
) -> Result<axum::Json<MediaView>, Refusal> {
    let MediaQuery {
        name,
        kind,
        attempt,
        rank,
    } = query;
    let options = MediaOptions {
        attempt,
        rank,
        name,
        kind,
    };
    Ok(axum::Json(
        api.service.media(&caller.0, &id, &options).await?,
    ))
}

/// The content of a plot or of an item in a `TensorBoard` file, as a download. Use the item's `url`.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/media/{hash}", tag = "experiments",
    params(("id" = String, Path, description = "Id, unique prefix, or name"), ("hash" = String, Path, description = "The item's hash"), ContentQuery),
    responses((status = 200, description = "The bytes", body = Vec<u8>, content_type = "application/octet-stream")))]
pub(super) async fn media_content(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path((id, hash)): Path<(String, String)>,
    Parameters(query): Parameters<ContentQuery>,
) -> Result<Response, Refusal> {
    let content = api
        .service
        .media_content(&caller.0, &id, &hash, query.rank, query.at.as_deref())
        .await?;
    Ok(([(header::CONTENT_DISPOSITION, "attachment")], content).into_response())
}
