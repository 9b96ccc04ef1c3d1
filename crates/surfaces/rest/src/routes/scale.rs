//! Rented machines and money.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::sync::Arc;

use api::{
    Answer, CostView, EndInstanceRequest, PauseScalingRequest, PricesRequest, ProviderCheckView,
    ScaleHistoryView, ScalePlanView, ScalePolicyView, ScaleToZeroRequest, ScaleView,
};
use axum::extract::{Path, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use service::{CostRequest, ScaleAnswer, ScaleAsk};
use utoipa::IntoParams;

use super::Api;
use crate::answer::{self, Consistency, Parameters, ReadQuery, SeenIndex};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

async fn ask(
    api: &Api,
    caller: &Authenticated,
    ask: ScaleAsk,
    consistency: Consistency,
) -> Result<Response, Refusal> {
    let answer = api.service.scale(&caller.0, ask).await?;
    Ok(match &answer.body {
        ScaleAnswer::Show(view) => respond(&answer, view, consistency),
        ScaleAnswer::Plan(view) => respond(&answer, view, consistency),
        ScaleAnswer::History(view) => respond(&answer, view, consistency),
        ScaleAnswer::Cost(view) => respond(&answer, view, consistency),
        ScaleAnswer::Checks(view) => respond(&answer, view, consistency),
    })
}

fn respond<T: Serialize>(
    answer: &Answer<ScaleAnswer>,
    body: &T,
    consistency: Consistency,
) -> Response {
    let (index, age_ms) = (answer.index, answer.age_ms);
    let answer = Answer {
        index,
        age_ms,
        body,
    };
    answer::of_read(&answer, consistency)
}

/// What may be rented, what is rented, and what it has cost.
#[utoipa::path(get, path = "/api/v1/scale", tag = "scale", operation_id = "scale", params(ReadQuery, SeenIndex),
    responses((status = 200, description = "The autoscaling policy, instances and budgets", body = ScaleView)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    ask(&api, &caller, ScaleAsk::Show(read), query.consistency).await
}

/// What the autoscaler would do now, and why; nothing is done.
#[utoipa::path(get, path = "/api/v1/scale/plan", tag = "scale", operation_id = "scale_plan", params(ReadQuery, SeenIndex),
    responses((status = 200, description = "The decision", body = ScalePlanView)))]
pub(super) async fn plan(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    ask(&api, &caller, ScaleAsk::Plan(read), query.consistency).await
}

/// Rented machines, also those that are gone, newest first.
#[utoipa::path(get, path = "/api/v1/scale/history", tag = "scale", operation_id = "scale_history", params(ReadQuery, SeenIndex),
    responses((status = 200, description = "The machines", body = ScaleHistoryView)))]
pub(super) async fn history(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<ReadQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let read = seen.read(query.consistency);
    ask(&api, &caller, ScaleAsk::History(read), query.consistency).await
}

/// Whether providers have what a launch needs: credentials, permissions, images, networks.
#[utoipa::path(get, path = "/api/v1/scale/checks", tag = "scale", operation_id = "scale_checks",
    responses((status = 200, description = "The checks", body = [ProviderCheckView])))]
pub(super) async fn checks(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Result<Response, Refusal> {
    ask(&api, &caller, ScaleAsk::Check, Consistency::Linearizable).await
}

/// Changes what may be rented; what is absent stays.
#[utoipa::path(post, path = "/api/v1/scale/policy", tag = "scale", operation_id = "scale_policy", request_body = ScalePolicyView,
    responses((status = 200, description = "The current settings", body = ScaleView)))]
pub(super) async fn policy(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<ScalePolicyView>,
) -> Result<Response, Refusal> {
    let change = ScaleAsk::Policy(request);
    ask(&api, &caller, change, Consistency::Linearizable).await
}

/// Rents no machines for now, or goes on.
#[utoipa::path(post, path = "/api/v1/scale/pause", tag = "scale", operation_id = "scale_pause", request_body = PauseScalingRequest,
    responses((status = 200, description = "The current settings", body = ScaleView)))]
pub(super) async fn pause(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<PauseScalingRequest>,
) -> Result<Response, Refusal> {
    let change = ScaleAsk::Pause(request);
    ask(&api, &caller, change, Consistency::Linearizable).await
}

/// Rents no machines for now, and gives back all that are rented.
#[utoipa::path(post, path = "/api/v1/scale/to-zero", tag = "scale", operation_id = "scale_to_zero", request_body = ScaleToZeroRequest,
    responses((status = 200, description = "The current settings", body = ScaleView)))]
pub(super) async fn to_zero(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<ScaleToZeroRequest>,
) -> Result<Response, Refusal> {
    let change = ScaleAsk::ToZero(request);
    ask(&api, &caller, change, Consistency::Linearizable).await
}

/// Replaces the table of prices, which counts more than what providers say of machines that are not spot.
#[utoipa::path(post, path = "/api/v1/scale/prices", tag = "scale", operation_id = "scale_prices", request_body = PricesRequest,
    responses((status = 200, description = "The current settings", body = ScaleView)))]
pub(super) async fn prices(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<PricesRequest>,
) -> Result<Response, Refusal> {
    let change = ScaleAsk::Prices(request);
    ask(&api, &caller, change, Consistency::Linearizable).await
}

/// Ends a rented machine; what runs there goes on elsewhere.
#[utoipa::path(post, path = "/api/v1/scale/instances/{id}/end", tag = "scale", operation_id = "scale_end", request_body = EndInstanceRequest,
    params(("id" = String, Path, description = "Id of the machine, or the name of its node")),
    responses((status = 200, description = "The current settings", body = ScaleView)))]
pub(super) async fn end(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Json(request): Json<EndInstanceRequest>,
) -> Result<Response, Refusal> {
    let change = ScaleAsk::End(id, request);
    ask(&api, &caller, change, Consistency::Linearizable).await
}

/// What a bill is made for.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct CostQuery {
    /// `user`, `queue`, `node`, `day` or `experiment`; `user` by default.
    #[serde(default = "by_user")]
    by: String,
    /// Milliseconds back from now, cut to whole days, UTC; 0, the default: today.
    #[serde(default)]
    since_ms: u64,
    /// `linearizable` by default.
    #[serde(default)]
    #[param(inline)]
    consistency: Consistency,
}

fn by_user() -> String {
    "user".to_owned()
}

/// What experiments and machines have cost.
#[utoipa::path(get, path = "/api/v1/costs", tag = "scale", operation_id = "costs", params(CostQuery, SeenIndex),
    responses((status = 200, description = "The bill", body = CostView)))]
pub(super) async fn costs(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<CostQuery>,
    seen: SeenIndex,
) -> Result<Response, Refusal> {
    let request = CostRequest {
        by: query.by,
        since_ms: query.since_ms,
    };
    let cost = ScaleAsk::Cost(request, seen.read(query.consistency));
    ask(&api, &caller, cost, query.consistency).await
}
