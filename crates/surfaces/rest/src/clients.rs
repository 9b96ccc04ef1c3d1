//! The HTTP side of the MLflow and ClearML APIs. Each answers errors in its own form, so requests are routed by path alone.

mod clearml;
mod mlflow;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use service::{ErrorKind, ServiceError, Tracker};

use crate::error::Refusal;
use crate::identity::name_of;
use crate::routes::Api;

/// The ClearML SDK sends batches of up to 15 MiB.
pub(crate) const MAX_BODY_BYTES: usize = 16 << 20;
/// Longest `Authorization` value: ClearML's JWT has about 500 bytes.
const MAX_AUTHORIZATION_BYTES: usize = 2_048;

/// Answers every request that is not for a native route.
pub(crate) async fn fallback(State(api): State<Arc<Api>>, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    if ::mlflow::serves(&path) {
        Box::pin(mlflow::answer(&api, request)).await
    } else if let Some(file) = path.strip_prefix(api::ClientVariables::CLEARML_FILES) {
        Box::pin(clearml::answer_files(&api, file, request)).await
    } else if let Some(endpoint) = ::clearml::endpoint(&path) {
        Box::pin(clearml::answer(&api, endpoint, request)).await
    } else {
        Refusal::no_such_route(&path).into_response()
    }
}

/// The caller, and the token that proved it.
async fn authenticate(api: &Api, parts: &Parts) -> Result<(Tracker, String), ServiceError> {
    let value = parts
        .headers
        .get(header::AUTHORIZATION)
        .filter(|value| value.len() <= MAX_AUTHORIZATION_BYTES);
    let token = value
        .into_iter()
        .flat_map(|value| value.to_str())
        .find_map(::clearml::auth::token_of);
    let token = token.ok_or_else(|| {
        let error = ServiceError::new(
            ErrorKind::Unauthenticated,
            "token-needed",
            "this address needs a token",
        );
        error.hint("run `eval \"$(muster env)\"` before starting the script")
    })?;
    Ok((
        api.service
            .tracker_of(&token, &name_of(parts.extensions.get()))
            .await?,
        token,
    ))
}

fn decode_path(path: &str) -> String {
    percent_encoding::percent_decode_str(path)
        .decode_utf8_lossy()
        .into_owned()
}

fn json_response(status: u16, body: &impl serde::Serialize) -> Response {
    (
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        axum::Json(body),
    )
        .into_response()
}
