//! Going inside a running experiment: first the right to, then a connection that stops being HTTP.

use std::sync::Arc;

use api::{EnterRequest, SessionRequest, SessionView};
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;

use super::Api;
use crate::body::{Json, read_json};
use crate::error::Refusal;
use crate::identity::Authenticated;

/// Sessions through one node at once: a quarter of a usual limit of descriptors, with the two that each has.
pub(super) const MAX_SESSIONS: usize = 128;

/// What the connection speaks after the answer: `types::SessionFrame`, or the bytes of a port.
const PROTOCOL: HeaderValue = HeaderValue::from_static("muster-session");

/// Writes down that somebody goes inside a running experiment, and gives a ticket for it.
#[utoipa::path(post, path = "/api/v1/experiments/{id}/sessions", tag = "sessions", request_body = SessionRequest,
    params(("id" = String, Path, description = "Id, unique prefix, or name")),
    responses((status = 201, description = "The ticket", body = SessionView)))]
pub(super) async fn open(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Json(request): Json<SessionRequest>,
) -> Result<Response, Refusal> {
    let opened = api.service.open_session(&caller.0, &id, request).await?;
    Ok((StatusCode::CREATED, axum::Json(opened)).into_response())
}

/// Goes inside with a ticket. Asked with `Connection: upgrade` and `Upgrade: muster-session`; from the answer on the
/// connection carries the bytes of a port, or pieces `kind (1 byte) | length (4, little-endian) | content`: 0 input, 1 end of
/// it, 2 size of the terminal, 3 hung up, 4 output, 5 error output, 6 a line of muster, 7 exit code.
#[utoipa::path(post, path = "/api/v1/sessions", tag = "sessions", request_body = EnterRequest,
    responses((status = 101, description = "The connection is upgraded to the session")))]
pub(super) async fn enter(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    mut request: Request,
) -> Result<Response, Refusal> {
    caller.may_write()?;
    let upgrade = request.extensions_mut().remove::<OnUpgrade>();
    let upgrade = upgrade.filter(|_| request.headers().get(header::UPGRADE) == Some(&PROTOCOL));
    let EnterRequest { ticket } = read_json(request).await?;
    let upgrade = upgrade.ok_or_else(|| {
        let hint = "send `Connection: upgrade` and `Upgrade: muster-session`, over HTTP/1.1";
        Refusal::invalid("no-upgrade", "a session needs a connection upgrade", hint)
    })?;
    let place = Arc::clone(&api.sessions).try_acquire_owned();
    let place = place.map_err(|_full| Refusal::too_many_connections())?;
    let entered = api.service.enter_session(&caller.0, &ticket).await?;
    let shutdown = api.shutdown.clone();
    tokio::spawn(async move {
        match upgrade.await {
            Ok(person) => {
                tokio::select! {
                    () = entered.carry(TokioIo::new(person)) => {}
                    () = shutdown.cancelled() => {}
                }
            }
            Err(error) => tracing::debug!(%error, "nobody came for a session"),
        }
        drop(place);
    });
    let headers = [
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::UPGRADE, PROTOCOL),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response())
}
