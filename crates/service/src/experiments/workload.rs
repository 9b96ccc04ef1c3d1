//! The cluster's history in the form that capacity planning replays.

use ::tracking::Kind;
use ::tracking::query::{Field, Filter, Operator, Order, Query, Value};
use api::{WorkloadJob, WorkloadLimits, WorkloadMachine, WorkloadQueue, WorkloadView};
use state_machine::{Attempt, ClusterState, Day, Experiment, Limits};
use types::{MachineOffer, Timestamp};

use crate::cloud::rent::policy_view;
use crate::error::ServiceError;
use crate::handle::{Handle, view_now};
use crate::replica::index::experiment_in;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::tracking::{TrackingReply, TrackingRequest};

const PAGE: usize = 1_000;

impl Handle {
    /// One page of the experiments that were submitted from `from` on, with today's machines and policies.
    ///
    /// # Errors
    /// There is no quorum, or the cursor is invalid.
    pub async fn workload(
        &self,
        caller: &Caller,
        from: u64,
        cursor: Option<String>,
        read: ReadOptions,
    ) -> Result<WorkloadView, ServiceError> {
        match self
            .ask_tracking(
                caller,
                TrackingRequest::Workload(Timestamp(from), cursor, read),
            )
            .await?
        {
            TrackingReply::Workload(view) => Ok(*view),
            other => Err(other.unexpected()),
        }
    }

    pub(crate) async fn read_workload(
        &self,
        from: Timestamp,
        cursor: Option<String>,
        read: ReadOptions,
    ) -> Result<WorkloadView, ServiceError> {
        self.freshen(read).await?;
        let now = self.cluster_time();
        let filters = vec![
            Filter::Test(
                Field::Created,
                Operator::AtLeast,
                vec![Value::Number(from.0.to_string())],
            ),
            Filter::Test(Field::Queue, Operator::Exists, Vec::new()),
        ];
        let query = Query {
            order: vec![Order::by(Field::Position, false)],
            cursor,
            limit: PAGE,
            ..Query::all(Kind::Run, filters)
        };
        let (experiments, cursor) = self
            .with_index(move |index, state| {
                let page = index.search(&query)?;
                let found = page
                    .entities
                    .iter()
                    .map(|entity| experiment_in(index, state, entity.id));
                Ok((found.collect::<Result<Vec<_>, _>>()?, page.cursor))
            })
            .await?;
        let (started, unstarted): (Vec<_>, Vec<_>) = experiments
            .into_iter()
            .flatten()
            .partition(|one| !one.attempts.is_empty());
        let state = self.consensus().state();
        let founded = state
            .nodes()
            .map(|node| node.admitted_at)
            .min()
            .unwrap_or(now);
        let first = started
            .iter()
            .map(|one| one.submitted_at)
            .min()
            .unwrap_or(now);
        let from = from.max(founded.min(first)).min(now);
        let bill = state.machine_bill(Day::of(from), now);
        Ok(WorkloadView {
            from: from.0,
            to: now.0,
            machines: self.own_machines(&state),
            offers: state.known_offers().iter().map(offer).collect(),
            policy: policy_view(state.scale_policy()),
            queues: state.queues().map(queue).collect(),
            spent_microdollars: bill
                .rented_microdollars
                .saturating_add(bill.owned_microdollars),
            jobs: started.iter().map(|one| job(one, now)).collect(),
            unstarted_jobs: unstarted.len() as u64,
            cursor,
        })
    }

    /// Also those that are drained or silent now, as far as their size is known.
    fn own_machines(&self, state: &ClusterState) -> Vec<WorkloadMachine> {
        let nodes = scheduler::offers(state, &self.view(), view_now()).into_iter();
        let own = nodes.filter(|node| {
            node.takes_work
                && node.capacity.cpu_milli > 0
                && state.instance_of(&node.node).is_none()
        });
        let machines = own.map(|node| WorkloadMachine {
            cpu_milli: node.capacity.cpu_milli,
            memory_bytes: node.capacity.memory_bytes,
            gpus: node
                .gpus
                .into_iter()
                .map(|gpu| (gpu.model, gpu.vram_total_bytes))
                .collect(),
            labels: [
                node.labels,
                vec![(scheduler::NODE_LABEL.to_owned(), node.name.clone())],
            ]
            .concat(),
            microdollars_per_hour: state.hourly_price(&node.node),
            name: node.name,
            ..WorkloadMachine::default()
        });
        machines.collect()
    }
}

fn offer(offer: &MachineOffer) -> WorkloadMachine {
    WorkloadMachine {
        name: offer.name.clone(),
        provider: offer.provider.clone(),
        zone: offer.zone.clone(),
        cpu_milli: offer.cpu_milli,
        memory_bytes: offer.memory_bytes,
        gpus: offer
            .gpus
            .iter()
            .map(|gpu| (gpu.model.clone(), gpu.vram_bytes))
            .collect(),
        labels: Vec::new(),
        microdollars_per_hour: offer.price_microdollars_per_hour,
        spot: offer.spot,
        boot_ms: offer.boot_ms.0,
        minimum_billed_ms: offer.minimum_billed_ms.0,
    }
}

fn queue(queue: &state_machine::Queue) -> WorkloadQueue {
    let limits = |limits: &Limits| WorkloadLimits {
        jobs: limits.experiments,
        cpu_milli: limits.cpu_milli,
        memory_bytes: limits.memory_bytes,
        gpu_milli: limits.gpu_milli,
    };
    WorkloadQueue {
        name: queue.name.to_string(),
        priority: queue.priority,
        weight: queue.weight,
        limits: limits(&queue.limits),
        user_limits: limits(&queue.user_limits),
    }
}

/// A job holds its resources from its placement until its end is committed, so that includes the time to start and to store results.
fn job(experiment: &Experiment, now: Timestamp) -> WorkloadJob {
    let (attempts, spec) = (&experiment.attempts, &experiment.spec);
    let released = match experiment.phase {
        state_machine::ExperimentPhase::Ended { at, .. } => at,
        _ => attempts
            .last()
            .and_then(|last| last.end.as_ref())
            .map_or(now, |end| end.at),
    };
    let last = attempts
        .last()
        .map_or(0, |last| released.since(last.placed_at).0);
    let earlier: u64 = attempts
        .windows(2)
        .map(|pair| useful_ms(&pair[0], &pair[1]))
        .sum();
    let needs = &spec.resources;
    WorkloadJob {
        id: experiment.id.to_string(),
        user: experiment.author.user.clone(),
        queue: experiment.queue.to_string(),
        priority: experiment.priority,
        submitted_at: experiment.submitted_at.0,
        wait_ms: attempts
            .first()
            .map_or(0, |first| first.placed_at.since(experiment.submitted_at).0),
        duration_ms: earlier + last,
        expected_ms: spec.policy.duration().unwrap_or_default().0,
        checkpoints: !spec.policy.checkpoint_directory.is_empty(),
        cpu_milli: needs.cpu_milli,
        memory_bytes: needs.memory_bytes,
        gpu_milli: needs.gpu_milli,
        vram_bytes: needs.vram_bytes,
        gpu_models: needs.gpu_models.clone(),
        constraints: needs.constraints.clone(),
        nodes: needs.nodes,
        exclusive: needs.exclusive,
    }
}

/// An attempt that was moved or lost counts up to the checkpoint that the next one resumed from. One that failed by itself would
/// fail on any cluster, and counts whole.
fn useful_ms(attempt: &Attempt, next: &Attempt) -> u64 {
    let until = match &attempt.end {
        Some(end) if !end.cause.is_move() && !end.cause.is_node_failure() => Some(end.at),
        _ => next.restored.as_ref().map(|checkpoint| checkpoint.at),
    };
    until.map_or(0, |until| until.since(attempt.placed_at).0)
}
