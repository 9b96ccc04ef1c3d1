//! Experiments made from others, and side by side. `{id}` is an id, a unique prefix of one, or a name.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::{
    CloneRequest, CompareView, InstalledView, RerunRequest, SignedVerification, SourceChanges,
    SubmitReply,
};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use service::verification::VerificationOptions;
use service::{ErrorKind, ServiceError};
use utoipa::IntoParams;

use super::Api;
use super::experiments::idempotency_key;
use crate::answer::{self, Consistency, Parameters, ReadQuery, SeenIndex};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

/// Submits an experiment that is another with changes; its source is not sent again. The original may be a run whose code
/// ClearML recorded elsewhere. The same `Idempotency-Key` again gets the first outcome.
#[utoipa::path(post, path = "/api/v1/experiments/{id}/clone", tag = "experiments", request_body = CloneRequest,
    operation_id = "clone",
    params(("id" = String, Path, description = "Id, unique prefix, or name"),
        ("Idempotency-Key" = Option<String>, Header, description = "Idempotency key; at most 255 visible ASCII characters")),
    responses((status = 201, description = "Committed on a majority of the voters", body = SubmitReply)))]
pub(super) async fn make_clone(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    headers: HeaderMap,
    Json(mut request): Json<CloneRequest>,
) -> Result<Response, Refusal> {
    let key = idempotency_key(&headers)?;
    let service = &api.service;
    let warnings =
        clearml::adapt_parameters(&service.tracker(&caller.0), &id, &mut request).await?;
    let mut reply = match service
        .clone_experiment(&caller.0, &id, request.clone(), key)
        .await
    {
        Err(error) if error.code == "not-scheduled" => {
            Box::pin(clearml::clone_run(
                &service.tracker(&caller.0),
                &id,
                request,
                key,
            ))
            .await?
        }
        reply => reply?,
    };
    reply.warnings.extend(warnings);
    caller.note_submission(&api, &reply.id).await?;
    Ok(answer::with_index(StatusCode::CREATED, reply.index, &reply))
}

/// Submits an experiment exactly as it was. The same `Idempotency-Key` again gets the first outcome.
#[utoipa::path(post, path = "/api/v1/experiments/{id}/rerun", tag = "experiments", request_body = RerunRequest,
    params(("id" = String, Path, description = "Id, unique prefix, or name"),
        ("Idempotency-Key" = Option<String>, Header, description = "Idempotency key; at most 255 visible ASCII characters")),
    responses((status = 201, description = "Committed on a majority of the voters", body = SubmitReply)))]
pub(super) async fn rerun(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    headers: HeaderMap,
    Json(request): Json<RerunRequest>,
) -> Result<Response, Refusal> {
    let key = idempotency_key(&headers)?;
    let reply = api.service.rerun(&caller.0, &id, request, key).await?;
    caller.note_submission(&api, &reply.id).await?;
    Ok(answer::with_index(StatusCode::CREATED, reply.index, &reply))
}

/// What to compare.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct CompareQuery {
    /// Two to eight ids, unique prefixes or names, with commas between.
    ids: String,
    /// How current the answer must be; `linearizable` by default.
    #[serde(default)]
    #[param(inline)]
    consistency: Consistency,
}

/// Experiments side by side: what was asked for, what ran, what came out, and what differs in the code.
#[utoipa::path(get, path = "/api/v1/compare", tag = "experiments", params(CompareQuery, SeenIndex),
    responses((status = 200, description = "The comparison", body = CompareView)))]
pub(super) async fn compare(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<CompareQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    let ids: Vec<String> = query.ids.split(',').map(str::to_owned).collect();
    let compared = api.service.compare(&caller.0, &ids, read).await?;
    Ok(axum::Json(compared).into_response())
}

/// Where the code of an experiment was taken from, and how it differed from that commit.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/changes", tag = "experiments",
    params(("id" = String, Path), ReadQuery, SeenIndex),
    responses((status = 200, description = "Commit, differences, untracked files", body = SourceChanges)))]
pub(super) async fn changes(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    let changes = api.service.source_changes(&caller.0, &id, read).await?;
    Ok(axum::Json(changes).into_response())
}

/// What was installed where an experiment ran last.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/packages", tag = "experiments",
    params(("id" = String, Path), ReadQuery, SeenIndex),
    responses((status = 200, description = "Names and versions", body = InstalledView)))]
pub(super) async fn packages(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    let installed = api.service.packages(&caller.0, &id, read).await?;
    Ok(axum::Json(installed).into_response())
}

/// What to judge a repetition by.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct VerificationQuery {
    /// The repetition: id, unique prefix, or name.
    repeat: String,
    /// `|a - b| <= t + t * |a|` is within tolerance; 0 or left out: only the same bits are.
    #[serde(default)]
    tolerance: f64,
    /// Others for single metrics: `name=1e-3`, with commas between.
    #[serde(default)]
    tolerances: String,
    /// Metrics and paths of outputs that are not judged, with commas between; a `*` at the end stands for any end.
    #[serde(default)]
    ignore: String,
}

impl VerificationQuery {
    fn options(&self) -> Result<VerificationOptions, Refusal> {
        let list = |text: &str| {
            let parts = text.split(',').filter(|part| !part.is_empty());
            parts.map(str::to_owned).collect::<Vec<_>>()
        };
        let pair = |text: String| {
            let pair = text.rsplit_once('=');
            let read = pair.and_then(|(name, limit)| Some((name.to_owned(), limit.parse().ok()?)));
            read.ok_or_else(|| {
                let message = format!("{text:?} is not a valid metric tolerance");
                let error = ServiceError::new(ErrorKind::Invalid, "bad-tolerance", message);
                error.hint("write NAME=NUMBER, such as loss=1e-3")
            })
        };
        let tolerances: Result<_, ServiceError> =
            list(&self.tolerances).into_iter().map(pair).collect();
        Ok(VerificationOptions {
            tolerance: self.tolerance,
            tolerances: tolerances?,
            ignored: list(&self.ignore),
        })
    }
}

/// Whether a repetition came to the same as what it repeats, signed by the node that answers.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/verification", tag = "experiments",
    params(("id" = String, Path, description = "What was repeated: id, unique prefix, or name"), VerificationQuery),
    responses((status = 200, description = "The result", body = SignedVerification)))]
pub(super) async fn verification(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Parameters(query): Parameters<VerificationQuery>,
) -> Result<Response, Refusal> {
    let options = query.options()?;
    let runs = (id.as_str(), query.repeat.as_str());
    let signed = api.service.verification(&caller.0, runs, options).await?;
    Ok(axum::Json(signed).into_response())
}
