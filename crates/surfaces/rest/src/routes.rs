//! Every route and the document that describes them, made from the same list.

mod again;
mod artifacts;
mod backup;
mod blobs;
mod cluster;
mod data;
mod experiments;
mod groups;
mod imports;
mod ledger;
mod links;
mod logs;
mod machines;
mod media;
mod metrics;
mod monitoring;
mod nodes;
pub(crate) mod outputs;
mod plan;
mod program;
mod queues;
mod samples;
mod scale;
mod secrets;
mod sessions;
mod steering;
mod tokens;
mod tracking;
mod users;

use std::sync::Arc;

use api::ErrorView;
use axum::Router;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use utoipa::OpenApi as _;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ContentBuilder, OpenApi, PathItem, Ref, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub(crate) use self::outputs::download;
use crate::error::Refusal;

/// What the handlers share.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    /// The one door to the cluster.
    pub(crate) service: service::Handle,
    /// Ends bodies that would not end by themselves.
    pub(crate) shutdown: CancellationToken,
    /// Places for those who go inside experiments through this node.
    pub(crate) sessions: Arc<Semaphore>,
    /// `http` or `https`, as on the TCP port.
    pub(crate) scheme: &'static str,
    /// One-time links that have not been used.
    pub(crate) links: Arc<links::Links>,
}

#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "muster",
        description = "The native API of a node. Over TCP each request carries a token; over the Unix socket the user of the connecting process is known. Responses carry X-Muster-Index; a client that sends back the highest one never reads older state."
    ),
    components(schemas(ErrorView))
)]
struct Base;

/// The `OpenAPI` document of every route.
#[must_use]
pub fn openapi() -> OpenApi {
    let (_, mut document) = documented().split_for_parts();
    let scheme = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build();
    let components = document.components.get_or_insert_default();
    components.add_security_scheme(TOKEN, SecurityScheme::Http(scheme));
    for item in document.paths.paths.values_mut() {
        operations(item).for_each(complete);
    }
    document
}

/// Name of the security scheme in the document.
const TOKEN: &str = "token";

/// Adds what is the same everywhere: the token, unless the route says otherwise, the error body, and the group
/// to the name, which must be the only one of the document.
fn complete(operation: &mut Operation) {
    let tag = operation.tags.iter().flatten().next();
    let name = tag.zip(operation.operation_id.as_ref());
    operation.operation_id = name.map(|(tag, verb)| format!("{tag}_{verb}"));
    if operation.security.is_none() {
        let no_scopes: [&str; 0] = [];
        operation.security = Some(vec![SecurityRequirement::new(TOKEN, no_scopes)]);
    }
    let body = ContentBuilder::new()
        .schema(Some(Ref::from_schema_name("ErrorView")))
        .build();
    let response = ResponseBuilder::new()
        .description("The error and a hint")
        .content("application/json", body)
        .build();
    operation
        .responses
        .responses
        .insert("default".to_owned(), response.into());
}

fn operations(item: &mut PathItem) -> impl Iterator<Item = &mut Operation> {
    let PathItem {
        get,
        put,
        post,
        delete,
        ..
    } = item;
    [get, put, post, delete].into_iter().flatten()
}

#[expect(clippy::too_many_lines, reason = "one line per route")]
fn documented() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::with_openapi(Base::openapi())
        .routes(routes!(cluster::health))
        .routes(routes!(cluster::document))
        .routes(routes!(program::get))
        .routes(routes!(cluster::show))
        .routes(routes!(cluster::nodes))
        .routes(routes!(machines::list))
        .routes(routes!(machines::doctor))
        .routes(routes!(nodes::drain))
        .routes(routes!(nodes::undrain))
        .routes(routes!(nodes::pin))
        .routes(routes!(nodes::remove))
        .routes(routes!(nodes::label))
        .routes(routes!(nodes::reserve))
        .routes(routes!(nodes::unreserve))
        .routes(routes!(queues::list, queues::create))
        .routes(routes!(queues::pause))
        .routes(routes!(queues::resume))
        .routes(routes!(queues::shape))
        .routes(routes!(experiments::list, experiments::submit))
        .routes(routes!(experiments::show, tracking::erase))
        .routes(routes!(tracking::edit))
        .routes(routes!(tracking::client_variables))
        .routes(routes!(tracking::projects))
        .routes(routes!(tracking::models))
        .routes(routes!(tracking::register))
        .routes(routes!(tracking::alias))
        .routes(routes!(imports::step))
        .routes(routes!(imports::events))
        .routes(routes!(imports::file))
        .routes(routes!(
            tracking::task_resources,
            tracking::set_task_resources
        ))
        .routes(routes!(tracking::task_inputs, tracking::set_task_inputs))
        .routes(routes!(experiments::why))
        .routes(routes!(experiments::stop))
        .routes(routes!(experiments::move_to))
        .routes(routes!(steering::hold))
        .routes(routes!(steering::release))
        .routes(routes!(steering::order))
        .routes(routes!(steering::priority))
        .routes(routes!(steering::migrate))
        .routes(routes!(experiments::accept))
        .routes(routes!(sessions::open))
        .routes(routes!(sessions::enter))
        .routes(routes!(again::make_clone))
        .routes(routes!(again::rerun))
        .routes(routes!(again::compare))
        .routes(routes!(again::changes))
        .routes(routes!(again::packages))
        .routes(routes!(again::verification))
        .routes(routes!(groups::list, groups::submit))
        .routes(routes!(groups::show))
        .routes(routes!(groups::stop))
        .routes(routes!(logs::read))
        .routes(routes!(samples::samples))
        .routes(routes!(metrics::metrics, metrics::add_metrics))
        .routes(routes!(metrics::metric_series))
        .routes(routes!(metrics::metric_points))
        .routes(routes!(artifacts::add))
        .routes(routes!(outputs::outputs, outputs::purge))
        .routes(routes!(outputs::output_file))
        .routes(routes!(data::list, data::put))
        .routes(routes!(data::files))
        .routes(routes!(data::remove))
        .routes(routes!(data::pin))
        .routes(routes!(data::unpin))
        .routes(routes!(data::storage))
        .routes(routes!(data::collect))
        .routes(routes!(scale::show))
        .routes(routes!(scale::plan))
        .routes(routes!(scale::history))
        .routes(routes!(scale::checks))
        .routes(routes!(scale::policy))
        .routes(routes!(scale::pause))
        .routes(routes!(scale::to_zero))
        .routes(routes!(scale::prices))
        .routes(routes!(scale::end))
        .routes(routes!(scale::costs))
        .routes(routes!(plan::workload))
        .routes(routes!(plan::what_if))
        .routes(routes!(secrets::list))
        .routes(routes!(secrets::set, secrets::remove))
        .routes(routes!(backup::take))
        .routes(routes!(ledger::list))
        .routes(routes!(ledger::records))
        .routes(routes!(ledger::head))
        .routes(routes!(tokens::list_join, tokens::create_join))
        .routes(routes!(links::login_link))
        .routes(routes!(links::login))
        .routes(routes!(links::download_link))
        .routes(routes!(links::linked_file))
        .routes(routes!(tracking::plots))
        .routes(routes!(media::media))
        .routes(routes!(media::media_content))
        .routes(routes!(users::me))
        .routes(routes!(users::list, users::create))
        .routes(routes!(users::remove))
        .routes(routes!(steering::weigh))
        .routes(routes!(tokens::revoke))
        .routes(routes!(blobs::missing))
        .routes(routes!(blobs::put, blobs::get))
        .routes(routes!(blobs::put_batch))
        .routes(routes!(blobs::upload))
}

/// All routes, answering from `service`.
pub(crate) fn router(
    service: service::Handle,
    scheme: &'static str,
    shutdown: CancellationToken,
) -> Router {
    let (router, _) = documented().split_for_parts();
    router
        .route("/metrics", axum::routing::get(monitoring::metrics))
        .route("/healthz", axum::routing::get(cluster::health))
        .route("/readyz", axum::routing::get(monitoring::ready))
        .fallback(crate::clients::fallback)
        .method_not_allowed_fallback(async || Refusal::wrong_method())
        .with_state(Arc::new(Api {
            service,
            shutdown,
            scheme,
            links: Arc::default(),
            sessions: Arc::new(Semaphore::new(sessions::MAX_SESSIONS)),
        }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const ROUTES: [&str; 114] = [
        "POST /login-links",
        "POST /login",
        "POST /experiments/{id}/outputs/link",
        "GET /downloads/{ticket}",
        "GET /experiments/{id}/plots",
        "GET /experiments/{id}/media",
        "GET /experiments/{id}/media/{hash}",
        "POST /scale/instances/{id}/end",
        "GET /scale",
        "GET /scale/plan",
        "GET /scale/history",
        "GET /scale/checks",
        "POST /scale/policy",
        "POST /scale/pause",
        "POST /scale/to-zero",
        "POST /scale/prices",
        "GET /costs",
        "GET /workload",
        "POST /what-if",
        "GET /health",
        "GET /openapi.json",
        "GET /program",
        "GET /cluster",
        "GET /nodes",
        "POST /nodes/{id}/drain",
        "POST /nodes/{id}/undrain",
        "POST /nodes/{id}/pin",
        "POST /nodes/{id}/remove",
        "POST /nodes/{id}/label",
        "POST /nodes/{id}/reserve",
        "POST /nodes/{id}/unreserve",
        "POST /queues/{name}/pause",
        "POST /queues/{name}/resume",
        "POST /queues/{name}/shape",
        "POST /experiments/{id}/hold",
        "POST /experiments/{id}/release",
        "POST /experiments/{id}/order",
        "POST /experiments/{id}/priority",
        "POST /experiments/{id}/migrate",
        "POST /users/{name}/weight",
        "GET /queues",
        "GET /queues/{name}/resources",
        "POST /queues/{name}/resources",
        "GET /queues/{name}/inputs",
        "POST /queues/{name}/inputs",
        "POST /imports",
        "POST /imports/{id}/events",
        "PUT /imports/{id}/files",
        "POST /client-variables",
        "GET /projects",
        "GET /models",
        "POST /models/{name}/versions",
        "POST /models/{name}/aliases/{alias}",
        "POST /experiments/{id}/edit",
        "DELETE /experiments/{id}",
        "POST /queues",
        "GET /experiments",
        "POST /experiments",
        "GET /experiments/{id}",
        "GET /experiments/{id}/why",
        "POST /experiments/{id}/stop",
        "POST /experiments/{id}/move",
        "POST /experiments/{id}/accept",
        "POST /experiments/{id}/clone",
        "POST /experiments/{id}/rerun",
        "GET /compare",
        "GET /experiments/{id}/changes",
        "GET /experiments/{id}/packages",
        "GET /experiments/{id}/verification",
        "GET /groups",
        "POST /groups",
        "GET /groups/{id}",
        "POST /groups/{id}/stop",
        "GET /experiments/{id}/logs",
        "GET /experiments/{id}/samples",
        "GET /experiments/{id}/metrics",
        "POST /experiments/{id}/metrics",
        "GET /experiments/{id}/metrics/series",
        "GET /experiments/{id}/metrics/points",
        "PUT /experiments/{id}/artifacts",
        "GET /experiments/{id}/outputs",
        "DELETE /experiments/{id}/outputs",
        "GET /experiments/{id}/outputs/file",
        "GET /data",
        "GET /storage",
        "POST /storage/collect",
        "POST /data",
        "GET /data/{name}/files",
        "DELETE /data/{name}/{version}",
        "POST /data/{name}/{version}/pin",
        "POST /data/{name}/{version}/unpin",
        "GET /secrets",
        "POST /secrets/{name}",
        "DELETE /secrets/{name}",
        "GET /backup",
        "GET /ledger",
        "GET /ledger/records",
        "GET /ledger/head",
        "GET /join-tokens",
        "POST /join-tokens",
        "GET /me",
        "GET /user-tokens",
        "DELETE /users/{name}",
        "POST /user-tokens",
        "DELETE /tokens/{id}",
        "POST /blobs/missing",
        "PUT /blobs/{hash}",
        "GET /blobs/{hash}",
        "POST /blobs/batch",
        "GET /blobs/{hash}/upload",
        "GET /doctor",
        "GET /machines",
        "POST /experiments/{id}/sessions",
        "POST /sessions",
    ];

    #[test]
    fn the_document_lists_every_route_with_its_method() {
        let mut document = openapi();
        let mut found = BTreeSet::new();
        for (path, item) in &mut document.paths.paths {
            let PathItem {
                get,
                put,
                post,
                delete,
                ..
            } = item;
            for (method, operation) in [
                ("GET", get),
                ("PUT", put),
                ("POST", post),
                ("DELETE", delete),
            ] {
                if operation.is_some() {
                    found.insert(format!(
                        "{method} {}",
                        path.strip_prefix("/api/v1").unwrap()
                    ));
                }
            }
        }
        assert_eq!(found, ROUTES.map(str::to_owned).into());
    }

    #[test]
    fn every_reference_of_the_document_leads_somewhere_and_every_error_is_described() {
        let text = serde_json::to_string(&openapi()).unwrap();
        let document: serde_json::Value = serde_json::from_str(&text).unwrap();
        for part in text.split("\"$ref\":\"#").skip(1) {
            let pointer = part.split('"').next().unwrap();
            assert!(document.pointer(pointer).is_some(), "{pointer} is missing");
        }
        assert!(text.contains("#/components/schemas/ErrorView"));
        let mut names = BTreeSet::new();
        for item in openapi().paths.paths.values_mut() {
            for operation in operations(item) {
                let name = operation.operation_id.clone().unwrap();
                assert!(names.insert(name.clone()), "{name} twice");
                assert!(operation.responses.responses.contains_key("default"));
                assert!(operation.security.is_some());
            }
        }
    }
}
