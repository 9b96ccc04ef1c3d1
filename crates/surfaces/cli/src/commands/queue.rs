//! `muster queue`.

mod inputs;
mod resources;

use api::{
    CreateQueueRequest, ExperimentSummary, LimitsView, MoveRequest, OrderRequest, PauseRequest,
    QueueView, ShapeQueueRequest,
};
use hyper::Method;
use serde::Serialize;
use types::{parse_bytes, parse_cpus, parse_gpus};

use super::{READ_WINDOW, Session};
use crate::client::{Payload, Request, encode, parse};
use crate::error::Error;
use crate::output;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;

/// What to do with queues.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List queues
    Ls,
    /// Create a queue
    Create {
        /// Its name
        name: String,
        /// Queues of higher priority are served first
        #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
        priority: i32,
    },
    /// Stop starting a queue's experiments; running ones continue
    Pause {
        /// The queue
        queue: String,
        /// The reason, shown to other users
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Resume a paused queue
    Resume {
        /// The queue
        queue: String,
    },
    /// Change a queue's priority, weight or limits
    Set(Shape),
    /// Show or set the GPUs, CPUs and memory of each ClearML task in a queue
    Resources(resources::Arguments),
    /// Show or set the variables, secrets and mounts of each ClearML task in a queue
    Inputs(inputs::Arguments),
    /// Reorder a waiting experiment; only administrators can overtake other users
    Reorder {
        /// An experiment: its id, an id prefix or its name
        experiment: String,
        #[command(flatten)]
        place: Place,
    },
    /// Move a waiting experiment to another queue
    Move {
        /// An experiment: its id, an id prefix or its name
        experiment: String,
        /// The destination
        queue: String,
    },
}

/// Where in the queue.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Place {
    /// Move it to the front
    #[arg(long)]
    first: bool,
    /// Move it to the back
    #[arg(long)]
    last: bool,
    /// Move it directly before this experiment
    #[arg(long, value_name = "EXPERIMENT")]
    before: Option<String>,
    /// Restore the order by priority and age
    #[arg(long)]
    ordinary: bool,
}

/// What a queue is to be.
#[derive(Debug, clap::Args)]
pub struct Shape {
    /// The queue
    queue: String,
    /// Queues of higher priority are served first
    #[arg(long, allow_negative_numbers = true)]
    priority: Option<i32>,
    /// Its fair-share weight among queues of the same priority (default 1)
    #[arg(long, value_name = "NUMBER")]
    weight: Option<u32>,
    /// Maximum running experiments (0: no limit)
    #[arg(long, value_name = "NUMBER")]
    max_running: Option<u64>,
    /// Maximum GPUs (0: no limit)
    #[arg(long, value_name = "NUMBER", value_parser = parse_gpus)]
    max_gpus: Option<u64>,
    /// Maximum CPU cores (0: no limit)
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    max_cpus: Option<u64>,
    /// Maximum memory (0: no limit)
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    max_memory: Option<u64>,
    /// Maximum running experiments per user (0: no limit)
    #[arg(long, value_name = "NUMBER")]
    max_running_per_user: Option<u64>,
    /// Maximum GPUs per user (0: no limit)
    #[arg(long, value_name = "NUMBER", value_parser = parse_gpus)]
    max_gpus_per_user: Option<u64>,
    /// Maximum CPU cores per user (0: no limit)
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    max_cpus_per_user: Option<u64>,
    /// Maximum memory per user (0: no limit)
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    max_memory_per_user: Option<u64>,
    /// Remove all limits except those given here
    #[arg(long)]
    no_limits: bool,
}

pub(super) async fn run(command: &Command, session: &Session) -> Result<(), Error> {
    match command {
        Command::Ls => {
            let text = |queues: &Vec<QueueView>, look: &_| output::queues(queues, look);
            session.show("/queues", "a list of queues", text).await
        }
        Command::Create { name, priority } => {
            let body = CreateQueueRequest {
                name: name.clone(),
                priority: *priority,
            };
            let bytes = session.change(|| Request::json("/queues", &body)).await?;
            session.print(&bytes, "a queue", |queue: &QueueView, _look| {
                format!("made queue {}", plain(&queue.name))
            })
        }
        Command::Pause { queue, reason } => {
            let body = PauseRequest {
                reason: reason.clone(),
            };
            change(session, queue, "pause", &body).await
        }
        Command::Resume { queue } => {
            let path = format!("/queues/{}/resume", encode(queue));
            let request = || Request::new(Method::POST, path.clone(), Payload::empty());
            let bytes = session.change(request).await?;
            session.print(&bytes, "a queue", text)
        }
        Command::Resources(arguments) => resources::run(arguments, session).await,
        Command::Inputs(arguments) => inputs::run(arguments, session).await,
        Command::Set(shape) => {
            let known = known(session, &shape.queue).await?;
            let body = shape.request(known.as_ref());
            change(session, &shape.queue, "shape", &body).await
        }
        Command::Reorder { experiment, place } => {
            let path = format!("/experiments/{}/order", encode(experiment));
            let body = place.request();
            let bytes = session.change(|| Request::json(&path, &body)).await?;
            session.print(
                &bytes,
                "an experiment",
                |moved: &ExperimentSummary, _look| {
                    let (id, queue) = (plain(&moved.id), plain(&moved.queue));
                    format!("{id} has another place in queue {queue}: `muster why {id}` shows it")
                },
            )
        }
        Command::Move { experiment, queue } => {
            let path = format!("/experiments/{}/move", encode(experiment));
            let body = MoveRequest {
                queue: queue.clone(),
            };
            let bytes = session.change(|| Request::json(&path, &body)).await?;
            session.print(
                &bytes,
                "an experiment",
                |moved: &ExperimentSummary, _look| {
                    format!("{} is in queue {}", plain(&moved.id), plain(&moved.queue))
                },
            )
        }
    }
}

impl Place {
    fn request(&self) -> OrderRequest {
        let place = match (self.first, self.last, self.ordinary) {
            (true, _, _) => Some("first"),
            (_, true, _) => Some("last"),
            (_, _, true) => Some("ordinary"),
            _ => None,
        };
        OrderRequest {
            place: place.map(str::to_owned),
            before: self.before.clone(),
        }
    }
}

impl Shape {
    /// Limits are changed as a whole: those that are not given stay as they are.
    fn request(&self, known: Option<&QueueView>) -> ShapeQueueRequest {
        let known = known.filter(|_| !self.no_limits);
        let (all, each) = known
            .map(|known| (known.limits, known.user_limits))
            .unwrap_or_default();
        let limits = LimitsView {
            experiments: self.max_running.unwrap_or(all.experiments),
            cpu_milli: self.max_cpus.unwrap_or(all.cpu_milli),
            memory_bytes: self.max_memory.unwrap_or(all.memory_bytes),
            gpu_milli: self.max_gpus.unwrap_or(all.gpu_milli),
        };
        let user_limits = LimitsView {
            experiments: self.max_running_per_user.unwrap_or(each.experiments),
            cpu_milli: self.max_cpus_per_user.unwrap_or(each.cpu_milli),
            memory_bytes: self.max_memory_per_user.unwrap_or(each.memory_bytes),
            gpu_milli: self.max_gpus_per_user.unwrap_or(each.gpu_milli),
        };
        ShapeQueueRequest {
            priority: self.priority,
            weight: self.weight,
            limits: self.says_limits().then_some(limits),
            user_limits: self.says_limits().then_some(user_limits),
        }
    }

    fn says_limits(&self) -> bool {
        let given = [
            self.max_running,
            self.max_gpus,
            self.max_cpus,
            self.max_memory,
            self.max_running_per_user,
            self.max_gpus_per_user,
            self.max_cpus_per_user,
            self.max_memory_per_user,
        ];
        self.no_limits || given.iter().any(Option::is_some)
    }
}

/// The queue as it is.
async fn known(session: &Session, name: &str) -> Result<Option<QueueView>, Error> {
    let get = async || session.client.get("/queues").await;
    let bytes = while_unavailable(READ_WINDOW, &session.terminal, get).await?;
    let queues: Vec<QueueView> = parse(&bytes, "a list of queues")?;
    Ok(queues.into_iter().find(|queue| queue.name == name))
}

async fn change(
    session: &Session,
    queue: &str,
    verb: &str,
    body: &impl Serialize,
) -> Result<(), Error> {
    let path = format!("/queues/{}/{verb}", encode(queue));
    let bytes = session.change(|| Request::json(&path, body)).await?;
    session.print(&bytes, "a queue", text)
}

fn text(queue: &QueueView, _look: &output::Look) -> String {
    let name = plain(&queue.name);
    match &queue.paused {
        Some(word) => format!("queue {name} is paused by {}", plain(word)),
        None => format!(
            "queue {name} is active: priority {}, weight {}, at once {}",
            queue.priority,
            queue.weight,
            output::queue_limits(queue)
        ),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Program {
        #[command(subcommand)]
        command: Command,
    }

    #[test]
    fn each_limit_of_a_user_can_be_set_and_the_others_stay() {
        let known = LimitsView {
            gpu_milli: 2_000,
            ..LimitsView::default()
        };
        let queue = QueueView {
            name: "night".to_owned(),
            priority: 0,
            weight: 1,
            paused: None,
            limits: LimitsView::default(),
            user_limits: known,
            waiting: 0,
            active: 0,
            created_by: String::new(),
        };
        let set = |flag: &str, value: &str| {
            let words = ["queue", "set", "night", flag, value];
            match Program::try_parse_from(words).unwrap().command {
                Command::Set(shape) => shape.request(Some(&queue)).user_limits.unwrap(),
                other => panic!("{other:?}"),
            }
        };
        let experiments = 3;
        let expected = LimitsView {
            experiments,
            ..known
        };
        assert_eq!(set("--max-running-per-user", "3"), expected);
        let cpu_milli = 1_500;
        let expected = LimitsView { cpu_milli, ..known };
        assert_eq!(set("--max-cpus-per-user", "1.5"), expected);
        let memory_bytes = 2 << 30;
        let expected = LimitsView {
            memory_bytes,
            ..known
        };
        assert_eq!(set("--max-memory-per-user", "2GiB"), expected);
    }
}
