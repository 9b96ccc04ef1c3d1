//! Prometheus metrics and health probes, at their conventional paths.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use api::{GpuView, NodeView, QueueView, ScaleView};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use service::{ReadOptions, ScaleAnswer, ScaleAsk};

use super::Api;
use crate::error::Refusal;
use crate::identity::Authenticated;

const MEDIA_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
type Labels = Vec<(&'static str, String)>;
/// Name, help, and how to read it.
type Metric<T> = (&'static str, &'static str, fn(&T) -> f64);

const NODES: [Metric<NodeView>; 9] = [
    ("node_up", "Whether the node is live", |node| {
        f64::from(node.health == "live")
    }),
    ("node_draining", "Whether the node is drained", |node| {
        f64::from(node.draining.is_some())
    }),
    ("node_cpus", "Cores that jobs may use", |node| {
        node.cpu_milli as f64 / 1e3
    }),
    ("node_cpus_allocated", "Cores that jobs hold", |node| {
        node.cpu_booked_milli as f64 / 1e3
    }),
    ("node_cpus_busy", "Cores in use", |node| {
        node.cpu_busy_milli as f64 / 1e3
    }),
    ("node_memory_bytes", "Memory that jobs may use", |node| {
        node.memory_bytes as f64
    }),
    (
        "node_memory_allocated_bytes",
        "Memory that jobs hold",
        |node| node.memory_booked_bytes as f64,
    ),
    ("node_memory_used_bytes", "Memory in use", |node| {
        node.memory_used_bytes as f64
    }),
    (
        "node_disk_free_bytes",
        "Free space on the data disk",
        |node| node.disk_free_bytes as f64,
    ),
];
const GPUS: [Metric<GpuView>; 4] = [
    (
        "gpu_allocated_ratio",
        "Share of the GPU that jobs hold",
        |gpu| gpu.booked_milli as f64 / 1e3,
    ),
    ("gpu_utilization_ratio", "Utilization of the GPU", |gpu| {
        f64::from(gpu.utilisation_percent) / 1e2
    }),
    ("gpu_memory_bytes", "Memory of the GPU", |gpu| {
        gpu.vram_total_bytes as f64
    }),
    ("gpu_memory_used_bytes", "GPU memory in use", |gpu| {
        gpu.vram_used_bytes as f64
    }),
];
const QUEUES: [Metric<QueueView>; 3] = [
    (
        "queue_waiting_experiments",
        "Experiments that wait",
        |queue| queue.waiting as f64,
    ),
    (
        "queue_active_experiments",
        "Experiments that are placed or running",
        |queue| queue.active as f64,
    ),
    ("queue_paused", "Whether the queue is paused", |queue| {
        f64::from(queue.paused.is_some())
    }),
];
const CLOUD: [Metric<ScaleView>; 3] = [
    (
        "cloud_instances",
        "Cloud instances that are not gone",
        |scale| scale.instances.len() as f64,
    ),
    (
        "cloud_spend_today_dollars",
        "Cloud spend since midnight UTC",
        |scale| scale.today_microdollars as f64 / 1e6,
    ),
    (
        "cloud_spend_month_dollars",
        "Cloud spend in this month",
        |scale| scale.month_microdollars as f64 / 1e6,
    ),
];

fn add<T>(registry: &mut Registry, metrics: &[Metric<T>], rows: &[(Labels, &T)]) {
    for (name, help, value) in metrics {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for (labels, row) in rows {
            family.get_or_create(labels).set(value(row));
        }
        registry.register(*name, *help, family);
    }
}

/// The whole cluster as this node knows it, so that a scrape also works without a quorum.
pub(super) async fn metrics(
    State(api): State<Arc<Api>>,
    caller: Authenticated,
) -> Result<Response, Refusal> {
    let read = ReadOptions {
        stale: true,
        min_index: 0,
    };
    let mut registry = Registry::with_prefix("muster");
    let ready: Metric<bool> = (
        "ready",
        "Whether this node knows a leader and can take writes",
        |ready| f64::from(*ready),
    );
    add(
        &mut registry,
        &[ready],
        &[(Vec::new(), &problem(&api).is_none())],
    );
    let nodes = api.service.nodes(&caller.0, read).await?.body.nodes;
    let rows: Vec<_> = nodes
        .iter()
        .map(|node| (vec![("node", node.name.clone())], node))
        .collect();
    add(&mut registry, &NODES, &rows);
    let mut gpus = Vec::new();
    for node in &nodes {
        let labels = |gpu: &GpuView| {
            vec![
                ("node", node.name.clone()),
                ("gpu", gpu.index.to_string()),
                ("model", gpu.model.clone()),
            ]
        };
        gpus.extend(node.gpus.iter().map(|gpu| (labels(gpu), gpu)));
    }
    add(&mut registry, &GPUS, &gpus);
    let queues = api.service.queues(&caller.0, read).await?.body;
    let rows: Vec<_> = queues
        .iter()
        .map(|queue| (vec![("queue", queue.name.clone())], queue))
        .collect();
    add(&mut registry, &QUEUES, &rows);
    if let ScaleAnswer::Show(scale) = api
        .service
        .scale(&caller.0, ScaleAsk::Show(read))
        .await?
        .body
    {
        add(&mut registry, &CLOUD, &[(Vec::new(), &scale)]);
    }
    Ok(([(header::CONTENT_TYPE, MEDIA_TYPE)], encode(&registry)).into_response())
}

/// A sample without labels is written as in the releases, `name{} value`, because scripts match that text.
fn encode(registry: &Registry) -> String {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry)
        .expect("a string takes any text");
    let lines = text.split_inclusive('\n').map(|line| {
        if line.contains(['#', '{']) {
            line.to_owned()
        } else {
            line.replacen(' ', "{} ", 1)
        }
    });
    lines.collect()
}

fn problem(api: &Api) -> Option<&'static str> {
    let cluster = api.service.cluster();
    (cluster.leader.is_none() || cluster.problem.is_some()).then_some("{\"status\":\"no-quorum\"}")
}

/// 200 while this node can take writes, otherwise 503. It needs no token, and so tells no details.
pub(super) async fn ready(State(api): State<Arc<Api>>) -> Response {
    match problem(&api) {
        None => super::cluster::health().await,
        Some(body) => (
            StatusCode::SERVICE_UNAVAILABLE,
            [(header::CONTENT_TYPE, "application/json")],
            body,
        )
            .into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_are_escaped_once() {
        let mut registry = Registry::default();
        let labels = vec![("model", "a\"b\\c\nd".to_owned())];
        add(&mut registry, &[("up", "", |()| 1.0)], &[(labels, &())]);
        let text = encode(&registry);
        assert!(text.contains(r#"up{model="a\"b\\c\nd"} 1"#), "{text}");
    }
}
