//! Secrets by name. No answer has a value.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::{SecretView, SetSecretRequest};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Deserialize;
use utoipa::IntoParams;

use super::Api;
use super::experiments::idempotency_key;
use crate::answer::{self, Parameters, ReadQuery, SeenIndex};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

/// The secrets that the caller may use: own ones, and those that are shared with all members.
#[utoipa::path(get, path = "/api/v1/secrets", tag = "secrets", params(ReadQuery, SeenIndex),
    responses((status = 200, description = "The secrets, without their values", body = [SecretView])))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    let secrets = api.service.secrets(&caller.0, read).await?;
    Ok(answer::of_read(&secrets, query.consistency))
}

/// Keeps a secret, or gives it another value. The same `Idempotency-Key` again gets the first outcome.
#[utoipa::path(post, path = "/api/v1/secrets/{name}", tag = "secrets", request_body = SetSecretRequest,
    params(("name" = String, Path, description = "Its name, as of a variable"),
        ("Idempotency-Key" = Option<String>, Header, description = "Idempotency key; at most 255 visible ASCII characters")),
    responses((status = 200, description = "The secrets that the caller may use now", body = [SecretView])))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(request): Json<SetSecretRequest>,
) -> Result<Response, Refusal> {
    caller.may_write()?;
    let key = idempotency_key(&headers)?;
    let set = api.service.set_secret(&caller.0, (&name, request), key);
    let left = set.await?;
    Ok(answer::with_index(StatusCode::OK, left.index, &left.body))
}

/// Which of two secrets of one name.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub(super) struct RemoveQuery {
    /// The one that all members may use; default: the caller's own.
    shared: bool,
}

/// Forgets a secret. What runs with it keeps it.
#[utoipa::path(delete, path = "/api/v1/secrets/{name}", tag = "secrets",
    params(("name" = String, Path, description = "Its name"), RemoveQuery,
        ("Idempotency-Key" = Option<String>, Header, description = "Idempotency key; at most 255 visible ASCII characters")),
    responses((status = 200, description = "The secrets that the caller may still use", body = [SecretView])))]
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    Parameters(query): Parameters<RemoveQuery>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let key = idempotency_key(&headers)?;
    let which = (name.as_str(), query.shared);
    let left = api.service.remove_secret(&caller.0, which, key).await?;
    Ok(answer::with_index(StatusCode::OK, left.index, &left.body))
}
