//! Projects, models, edits and erasure of experiments, and the settings of tracking clients.

use std::sync::Arc;

use api::{
    AliasRequest, ClientVariables, EditRequest, ErasureView, ExperimentSummary, ModelVersionView,
    ModelView, ProjectView, RegisterModelRequest, ResourcesView, TaskInputs,
};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use service::ReadOptions;
use tracking::Entity;

use super::Api;
use super::outputs::PurgeQuery;
use crate::answer::{Parameters, ReadQuery};
use crate::body::Json;
use crate::error::Refusal;
use crate::identity::Authenticated;

type Answer<T> = Result<axum::Json<T>, Refusal>;

/// The variables that point ClearML and MLflow clients at this node, with a token for the user of the Unix socket.
#[utoipa::path(post, path = "/api/v1/client-variables", tag = "tracking",
    responses((status = 200, description = "The variables", body = ClientVariables)))]
pub(super) async fn client_variables(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Answer<ClientVariables> {
    Ok(axum::Json(api.service.client_variables(&caller.0).await?))
}

/// Changes the name, project, notes, tags or parameters of an experiment.
#[utoipa::path(post, path = "/api/v1/experiments/{id}/edit", tag = "experiments", request_body = EditRequest,
    params(("id" = String, Path, description = "Id, unique prefix, or name")),
    responses((status = 200, description = "The experiment after the change", body = ExperimentSummary)))]
pub(super) async fn edit(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Json(request): Json<EditRequest>,
) -> Answer<ExperimentSummary> {
    caller.may_write()?;
    let id = api
        .service
        .tracker(&caller.0)
        .edit_experiment(&id, request)
        .await?;
    Ok(axum::Json(
        api.service
            .experiment(&caller.0, &id, ReadOptions::default())
            .await?
            .body
            .summary,
    ))
}

/// Erases an ended experiment from every node. Needs an administrator. Repeat it to see the progress.
#[utoipa::path(delete, path = "/api/v1/experiments/{id}", tag = "experiments",
    params(("id" = String, Path, description = "The whole id"), PurgeQuery),
    responses((status = 200, description = "What is left to erase, and what cannot be", body = ErasureView)))]
pub(super) async fn erase(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
    Parameters(query): Parameters<PurgeQuery>,
) -> Answer<ErasureView> {
    Ok(axum::Json(
        api.service.erase(&caller.0, &id, query.reason).await?,
    ))
}

/// Lists projects.
#[utoipa::path(get, path = "/api/v1/projects", tag = "tracking", params(ReadQuery),
    responses((status = 200, description = "By name", body = Vec<ProjectView>)))]
pub(super) async fn projects(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Answer<Vec<ProjectView>> {
    Ok(axum::Json(api.service.tracker(&caller.0).projects().await?))
}

/// Lists registered models with their versions.
#[utoipa::path(get, path = "/api/v1/models", tag = "tracking", params(ReadQuery),
    responses((status = 200, description = "By name", body = Vec<ModelView>)))]
pub(super) async fn models(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Answer<Vec<ModelView>> {
    Ok(axum::Json(api.service.tracker(&caller.0).models().await?))
}

/// Registers outputs of an experiment as the next version of a model.
#[utoipa::path(post, path = "/api/v1/models/{name}/versions", tag = "tracking", request_body = RegisterModelRequest,
    params(("name" = String, Path, description = "The model, which is created if necessary")),
    responses((status = 200, description = "The new version", body = ModelVersionView)))]
pub(super) async fn register(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    Json(request): Json<RegisterModelRequest>,
) -> Answer<ModelVersionView> {
    caller.may_write()?;
    let tracker = api.service.tracker(&caller.0);
    let version = tracker.register(&name, &request).await?;
    caller
        .note_submission(&api, Entity::REGISTRY_CHANGES)
        .await?;
    Ok(axum::Json(version))
}

/// Points an alias at a version of a model, or removes it.
#[utoipa::path(post, path = "/api/v1/models/{name}/aliases/{alias}", tag = "tracking", request_body = AliasRequest,
    params(("name" = String, Path, description = "The model"), ("alias" = String, Path, description = "The alias")),
    responses((status = 204, description = "Done")))]
pub(super) async fn alias(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path((name, alias)): Path<(String, String)>,
    Json(request): Json<AliasRequest>,
) -> Result<StatusCode, Refusal> {
    caller.may_write()?;
    let version = request.version.map(|number| number.to_string());
    api.service
        .tracker(&caller.0)
        .set_alias(&name, &alias, version)
        .await?;
    caller
        .note_submission(&api, Entity::REGISTRY_CHANGES)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The resources of each task that a ClearML client puts into a queue.
#[utoipa::path(get, path = "/api/v1/queues/{name}/resources", tag = "queues",
    params(("name" = String, Path, description = "The queue")),
    responses((status = 200, description = "Absent fields take the defaults", body = ResourcesView)))]
pub(super) async fn task_resources(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
) -> Answer<ResourcesView> {
    Ok(axum::Json(
        api.service.tracker(&caller.0).task_resources(&name).await?,
    ))
}

/// Sets those resources. Needs an administrator.
#[utoipa::path(post, path = "/api/v1/queues/{name}/resources", tag = "queues", request_body = ResourcesView,
    params(("name" = String, Path, description = "The queue")),
    responses((status = 200, description = "As set", body = ResourcesView)))]
pub(super) async fn set_task_resources(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    Json(resources): Json<ResourcesView>,
) -> Answer<ResourcesView> {
    api.service
        .tracker(&caller.0)
        .set_task_resources(&name, &resources)
        .await?;
    Ok(axum::Json(resources))
}

/// The variables, secrets and mounts of each task that a ClearML client puts into a queue.
#[utoipa::path(get, path = "/api/v1/queues/{name}/inputs", tag = "queues",
    params(("name" = String, Path, description = "The queue")),
    responses((status = 200, description = "Secrets by name, without their values", body = TaskInputs)))]
pub(super) async fn task_inputs(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
) -> Answer<TaskInputs> {
    Ok(axum::Json(
        api.service.tracker(&caller.0).task_inputs(&name).await?,
    ))
}

/// Replaces those inputs. Needs an administrator.
#[utoipa::path(post, path = "/api/v1/queues/{name}/inputs", tag = "queues", request_body = TaskInputs,
    params(("name" = String, Path, description = "The queue")),
    responses((status = 200, description = "As set", body = TaskInputs)))]
pub(super) async fn set_task_inputs(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(name): Path<String>,
    Json(inputs): Json<TaskInputs>,
) -> Answer<TaskInputs> {
    api.service
        .tracker(&caller.0)
        .set_task_inputs(&name, &inputs)
        .await?;
    Ok(axum::Json(inputs))
}

/// The plots that a ClearML client reported: that of the highest step of each title and series.
#[utoipa::path(get, path = "/api/v1/experiments/{id}/plots", tag = "experiments",
    params(("id" = String, Path, description = "Id, unique prefix, or name")),
    responses((status = 200, description = "The plots", body = [api::PlotView])))]
pub(super) async fn plots(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
    Path(id): Path<String>,
) -> Result<axum::Json<Vec<api::PlotView>>, Refusal> {
    Ok(axum::Json(api.service.plots(&caller.0, &id).await?))
}
