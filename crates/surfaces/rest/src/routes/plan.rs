//! Capacity planning. A simulation runs in a child process at the lowest priority, so it cannot slow or crash the node.

#![expect(
    unused_qualifications,
    reason = "`utoipa::path` writes `<T as …>::` around the types in `params`"
)]

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use api::{PlanRequest, PlanView, WorkloadView};
use axum::extract::State;
use serde::Deserialize;
use service::{ErrorKind, ReadOptions, ServiceError};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Semaphore;
use utoipa::IntoParams;

use super::Api;
use super::program::ITSELF;
use crate::answer::{Consistency, Parameters, SeenIndex};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

const TIME_LIMIT: Duration = Duration::from_secs(600);
/// Bounds the history that the node holds in memory.
const MAX_JOBS: usize = 200_000;

static SIMULATING: Semaphore = Semaphore::const_new(1);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct WorkloadQuery {
    /// The earliest submission, in milliseconds since 1970.
    #[serde(default)]
    from: u64,
    /// The `cursor` of the previous page.
    cursor: Option<String>,
    /// `linearizable` by default.
    #[serde(default)]
    #[param(inline)]
    consistency: Consistency,
}

/// The experiments of a period with their run times and waits, and today's machines, offers and policies.
#[utoipa::path(get, path = "/api/v1/workload", tag = "scale", params(WorkloadQuery, SeenIndex),
    responses((status = 200, description = "One page", body = WorkloadView)))]
pub(super) async fn workload(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Parameters(query): Parameters<WorkloadQuery>,
    seen: SeenIndex,
) -> Result<axum::Json<WorkloadView>, Refusal> {
    Ok(axum::Json(
        api.service
            .workload(
                &caller.0,
                query.from,
                query.cursor,
                seen.read(query.consistency),
            )
            .await?,
    ))
}

/// Replays this cluster's history with changes, like `muster what-if`. A node runs one simulation at a time, for at most ten minutes.
#[utoipa::path(post, path = "/api/v1/what-if", tag = "scale", request_body = PlanRequest,
    responses((status = 200, description = "The result", body = PlanView)))]
pub(super) async fn what_if(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Json(request): Json<PlanRequest>,
) -> Result<axum::Json<PlanView>, Refusal> {
    let since =
        types::parse_duration(request.since.as_deref().unwrap_or("30d")).map_err(invalid)?;
    let from = (api.service.cluster_time() - since).0;
    let work = async {
        let _turn = SIMULATING.acquire().await.map_err(failed)?;
        let mut history = api
            .service
            .workload(&caller.0, from, None, ReadOptions::default())
            .await?;
        while let Some(cursor) = history.cursor.take() {
            if history.jobs.len() >= MAX_JOBS {
                return Err(too_large(
                    "more than 200,000 experiments ran in that period",
                ));
            }
            history.append(
                api.service
                    .workload(&caller.0, from, Some(cursor), ReadOptions::default())
                    .await?,
            );
        }
        simulate(history, request).await
    };
    let view = api
        .shutdown
        .run_until_cancelled(tokio::time::timeout(TIME_LIMIT, Box::pin(work)))
        .await;
    let view = view.ok_or_else(|| failed("the node is shutting down"))?;
    Ok(axum::Json(view.map_err(|_elapsed| {
        too_large("the simulation took more than ten minutes")
    })??))
}

async fn simulate(history: WorkloadView, request: PlanRequest) -> Result<PlanView, ServiceError> {
    let input = tokio::task::spawn_blocking(move || serde_json::to_vec(&(history, request)));
    let input = input.await.map_err(failed)?.map_err(failed)?;
    let mut command = tokio::process::Command::new(ITSELF);
    command.arg("plan-worker").env_clear().kill_on_drop(true);
    let piped = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(failed)?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(&input).await.map_err(failed)?;
    }
    let output = child.wait_with_output().await.map_err(failed)?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(failed(format!("{}: {}", output.status, said.trim())));
    }
    let result: Result<PlanView, String> =
        serde_json::from_slice(&output.stdout).map_err(failed)?;
    result.map_err(invalid)
}

fn invalid(reason: impl std::fmt::Display) -> ServiceError {
    ServiceError::new(ErrorKind::Invalid, "invalid", reason.to_string())
}

fn too_large(reason: &str) -> ServiceError {
    invalid(reason).hint("choose a shorter period, or use `muster what-if`, which has no limit")
}

fn failed(reason: impl std::fmt::Display) -> ServiceError {
    ServiceError::new(
        ErrorKind::Internal,
        "simulation",
        format!("the simulation failed: {reason}"),
    )
}
