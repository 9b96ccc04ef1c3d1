//! One-time links, for where a browser cannot send a token: signing in, and downloads.

use std::sync::Arc;
use std::time::Duration;

use api::{DownloadLink, DownloadRequest, LoginLink, LoginReply, LoginRequest};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use service::{Caller, OutputOptions};

use super::{Api, download};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::{Authenticated, bearer};
use crate::tickets::Tickets;

#[derive(Debug)]
pub(crate) struct Links {
    /// Tokens.
    logins: Tickets<String>,
    downloads: Tickets<(Arc<Caller>, String, DownloadRequest)>,
}

impl Default for Links {
    fn default() -> Self {
        Self {
            logins: Tickets::new(Duration::from_hours(1)),
            downloads: Tickets::new(Duration::from_mins(1)),
        }
    }
}

/// Creates a link that signs a browser in as the caller. It works once, on this node, within an hour.
#[utoipa::path(post, path = "/api/v1/login-links", tag = "users",
    responses((status = 200, description = "The link", body = LoginLink)))]
pub(super) async fn login_link(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let (origin, token) = if let Some(value) = headers.get(header::AUTHORIZATION) {
        let host = headers
            .get(header::HOST)
            .map(|host| String::from_utf8_lossy(host.as_bytes()));
        (
            format!("{}://{}", api.scheme, host.unwrap_or_default()),
            bearer(value)?.to_owned(),
        )
    } else {
        api.service.url_and_token(&caller.0).await?
    };
    // In the fragment, which browsers do not send to proxies or servers.
    let url = format!("{origin}/#ticket={}", api.links.logins.issue(token));
    Ok(axum::Json(LoginLink { url }).into_response())
}

/// Exchanges the ticket of a login link for a token.
#[utoipa::path(post, path = "/api/v1/login", tag = "users", security(()), request_body = LoginRequest,
    responses((status = 200, description = "The token", body = LoginReply)))]
pub(super) async fn login(
    State(api): State<Arc<Api>>,
    Json(request): Json<LoginRequest>,
) -> Result<Response, Refusal> {
    let token = api.links.logins.take(&request.ticket);
    let token = token.ok_or_else(|| used("run `muster ui` for a new one"))?;
    Ok(axum::Json(LoginReply { token }).into_response())
}

/// Creates a link to an output file. It works once, on this node, within a minute.
#[utoipa::path(post, path = "/api/v1/experiments/{id}/outputs/link", tag = "experiments", request_body = DownloadRequest,
    params(("id" = String, Path, description = "Id, unique prefix, or name")),
    responses((status = 200, description = "The link", body = DownloadLink)))]
pub(super) async fn download_link(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Json(request): Json<DownloadRequest>,
) -> Response {
    let path = format!(
        "/api/v1/downloads/{}",
        api.links.downloads.issue((caller.0, id, request))
    );
    axum::Json(DownloadLink { path }).into_response()
}

/// Downloads the file of a link.
#[utoipa::path(get, path = "/api/v1/downloads/{ticket}", tag = "experiments", security(()),
    params(("ticket" = String, Path, description = "From the link")),
    responses((status = 200, description = "The bytes", body = Vec<u8>, content_type = "application/octet-stream")))]
pub(super) async fn linked_file(
    State(api): State<Arc<Api>>,
    Path(ticket): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let found = api.links.downloads.take(&ticket);
    let (caller, id, file) = found.ok_or_else(|| used("start the download again"))?;
    let at = (file.path.as_str(), file.rank);
    download(
        api.service
            .output_file(&caller, &id, at, OutputOptions::default())
            .await?,
        &headers,
    )
    .await
}

fn used(hint: &str) -> Refusal {
    Refusal::invalid("link-used", "this link has been used or has expired", hint)
}
