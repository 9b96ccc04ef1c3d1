//! Bytes by their hash: source trees on their way in, results on their way out.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::{BlobHashes, UploadView};
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use tokio_util::io::StreamReader;
use types::BlobHash;

use super::Api;
use crate::answer::Parameters;
use crate::blob_batch::{self, MAX_BATCH_BYTES};
use crate::body::{self, Json, Patience};
use crate::error::Refusal;
use crate::identity::Authenticated;

/// Which of these blobs this node lacks.
#[utoipa::path(post, path = "/api/v1/blobs/missing", tag = "blobs", request_body = BlobHashes,
    responses((status = 200, description = "Those to upload", body = BlobHashes)))]
pub(super) async fn missing(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<BlobHashes>,
) -> Result<Response, Refusal> {
    caller.may_write()?;
    let asked: Result<Vec<BlobHash>, _> =
        request.hashes.iter().map(|text| parse_hash(text)).collect();
    let missing = api.service.missing_blobs(&asked?);
    let hashes = missing.iter().map(ToString::to_string).collect();
    Ok(axum::Json(BlobHashes { hashes }).into_response())
}

/// How many bytes of an interrupted upload this node has kept.
#[utoipa::path(get, path = "/api/v1/blobs/{hash}/upload", tag = "blobs",
    params(("hash" = String, Path, description = "BLAKE3 of the bytes, 64 hexadecimal digits")),
    responses((status = 200, description = "Where to continue; 0 if nothing was kept", body = UploadView)))]
pub(super) async fn upload(
    State(api): State<Arc<Api>>,
    _caller: Authenticated,
    Path(hash): Path<String>,
) -> Result<axum::Json<UploadView>, Refusal> {
    let received_bytes = api.service.received_bytes(&parse_hash(&hash)?);
    Ok(axum::Json(UploadView { received_bytes }))
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct PutQuery {
    /// The body starts at this byte of the blob. With this parameter, an interrupted upload is kept for a day.
    offset: Option<u64>,
}

/// Stores the body as the blob of this hash.
#[utoipa::path(put, path = "/api/v1/blobs/{hash}", tag = "blobs",
    params(("hash" = String, Path, description = "BLAKE3 of the bytes, 64 hexadecimal digits"), PutQuery),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204, description = "Stored")))]
pub(super) async fn put(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(hash): Path<String>,
    Parameters(query): Parameters<PutQuery>,
    request: Request,
) -> Result<StatusCode, Refusal> {
    caller.may_write()?;
    let hash = parse_hash(&hash)?;
    let (frames, too_slow) = body::paced(request.into_body(), Patience::default());
    let reader = StreamReader::new(Box::pin(frames));
    let stored = match query.offset {
        Some(offset) => api.service.resume_blob(hash, offset, reader).await,
        None => api.service.put_blob(hash, reader).await,
    };
    if too_slow.load(Ordering::Relaxed) {
        return Err(Refusal::body_too_slow());
    }
    stored?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stores many small blobs: frames of 32 bytes hash, little-endian `u32` length, that many bytes; 8 MiB in all.
#[utoipa::path(post, path = "/api/v1/blobs/batch", tag = "blobs",
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204, description = "All stored")))]
pub(super) async fn put_batch(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    request: Request,
) -> Result<StatusCode, Refusal> {
    caller.may_write()?;
    let body = body::read_whole(request, MAX_BATCH_BYTES).await?;
    api.service.put_blobs(blob_batch::decode(body)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The bytes of this hash, as a download: a browser never shows them.
#[utoipa::path(get, path = "/api/v1/blobs/{hash}", tag = "blobs",
    params(("hash" = String, Path, description = "BLAKE3 of the bytes, 64 hexadecimal digits")),
    responses((status = 200, description = "The bytes", body = Vec<u8>, content_type = "application/octet-stream")))]
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    _caller: Authenticated,
    Path(hash): Path<String>,
) -> Result<Response, Refusal> {
    let found = api.service.download_blob(parse_hash(&hash)?).await?;
    super::outputs::download(found, &HeaderMap::new()).await
}

fn parse_hash(text: &str) -> Result<BlobHash, Refusal> {
    text.parse().map_err(|error: types::IdError| {
        Refusal::invalid(
            "bad-hash",
            error.to_string(),
            "the BLAKE3 hash of the bytes",
        )
    })
}
