//! `muster queue resources`.

use api::ResourcesView;
use types::{parse_bytes, parse_cpus, parse_gpus};

use crate::client::{Request, encode, parse};
use crate::commands::Session;
use crate::error::Error;
use crate::output::amounts::{bytes, milli, plain};

/// Options of `muster queue resources`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The queue
    queue: String,
    /// GPUs for each task, such as 1 or 0.5
    #[arg(long, alias = "gpu", value_name = "NUMBER", value_parser = parse_gpus)]
    gpus: Option<u64>,
    /// CPU cores for each task
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    cpus: Option<u64>,
    /// Memory for each task, such as 16GiB
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    memory: Option<u64>,
    /// Accepted GPU model; may be repeated
    #[arg(long = "gpu-model", value_name = "MODEL")]
    gpu_models: Vec<String>,
}

/// Changes what is given, and prints the result.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let path = format!("/queues/{}/resources", encode(&arguments.queue));
    let mut answer = session.read(&path).await?;
    let known: ResourcesView = parse(&answer, "resources")?;
    let wanted = ResourcesView {
        gpu_milli: arguments.gpus.or(known.gpu_milli),
        cpu_milli: arguments.cpus.or(known.cpu_milli),
        memory_bytes: arguments.memory.or(known.memory_bytes),
        gpu_models: if arguments.gpu_models.is_empty() {
            &known.gpu_models
        } else {
            &arguments.gpu_models
        }
        .clone(),
        ..known.clone()
    };
    if wanted != known {
        answer = session.change(|| Request::json(&path, &wanted)).await?;
    }
    session.print(&answer, "resources", |resources: &ResourcesView, _| {
        let amount = |amount: Option<u64>, format: fn(u64) -> String| {
            amount.map_or_else(|| "default".to_owned(), format)
        };
        let (cpus, memory) = (
            amount(resources.cpu_milli, milli),
            amount(resources.memory_bytes, bytes),
        );
        let gpus = format!(
            "{} {}",
            milli(resources.gpu_milli.unwrap_or(0)),
            resources.gpu_models.join(" or ")
        );
        plain(&format!(
            "each ClearML task in {}: GPUs {}, CPUs {cpus}, memory {memory}",
            arguments.queue,
            gpus.trim_end()
        ))
    })
}
