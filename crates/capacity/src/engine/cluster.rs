//! The leader's state, view and planner, without a log or a network.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::{WorkloadLimits, WorkloadQueue};
use membership::View;
use scheduler::{Experience, MachineRoom, NodeOffer, Planner, SchedulerConfig};
use state_machine::{
    AdmitNode, ClusterState, Command, CreateJoinToken, CreateQueue, FoundCluster, Limits, LogEntry,
    NoteOffers, Outcome, SetScalePolicy, ShapeQueue,
};
use types::{
    Author, ClusterId, ExperimentId, GpuReport, LogIndex, MachineOffer, NodeFacts, NodeId,
    NodeReport, QueueName, ResourceRequest, SpotUse, Timestamp, TokenId,
};

use crate::error::Error;
use crate::fleet::Fleet;
use crate::workload::{Job, Kind};

/// The view's clock stands still, so that no node needs to report twice.
pub(super) const VIEW_NOW: Timestamp = Timestamp(0);
/// The scheduler's statistics are renewed when the number of events has grown by a tenth, and at least this often.
const LEARN_EVERY: u64 = 8_192;
const DISK_BYTES: u64 = 1 << 50;

/// A node, as the simulation accounts for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) microdollars_per_hour: u64,
    pub(super) speed_milli: u64,
    pub(super) is_rented: bool,
}

pub(super) struct Cluster {
    pub(super) state: ClusterState,
    pub(super) view: View,
    pub(super) planner: Planner,
    pub(super) config: SchedulerConfig,
    pub(super) now: Timestamp,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    /// Signs the commands that no user gives.
    leader: Author,
    /// The fixed machines while they are empty.
    fixed: Vec<NodeOffer>,
    fitting: BTreeMap<Arc<Kind>, bool>,
    queues: BTreeMap<String, QueueName>,
    nodes_made: u64,
    /// The scheduler copies labels in every round, so nodes get them only if a job asks for one.
    has_labels: bool,
    /// Submissions and ends so far, and their number at which to learn next.
    lessons: (u64, u64),
}

impl Cluster {
    pub(super) fn new(fleet: &Fleet, jobs: &[Job], now: Timestamp) -> Result<Self, Error> {
        let mut cluster = Self {
            state: ClusterState::default(),
            view: View::default(),
            planner: Planner::with_static_view(),
            config: SchedulerConfig::default(),
            now,
            nodes: BTreeMap::new(),
            leader: Author::node(node_id(0)),
            fixed: Vec::new(),
            fitting: BTreeMap::new(),
            queues: BTreeMap::new(),
            nodes_made: 0,
            has_labels: jobs
                .iter()
                .any(|job| !job.kind.needs.constraints.is_empty()),
            lessons: (0, 1),
        };
        cluster.found()?;
        for group in &fleet.machines {
            let node = Node {
                microdollars_per_hour: group.microdollars_per_hour(),
                speed_milli: fleet.speed_milli(&group.shape),
                is_rented: false,
            };
            let labels = match group.labels.is_empty() {
                true => runtimes().to_vec(),
                false => group.labels.clone(),
            };
            for _ in 0..group.count {
                cluster.admit(token_id(0), &group.shape, &labels, node)?;
            }
        }
        cluster.fixed = scheduler::offers(&cluster.state, &cluster.view, VIEW_NOW);
        cluster.fixed.retain(NodeOffer::is_open);
        for queue in &fleet.queues {
            cluster.shape_queue(queue)?;
        }
        if fleet.autoscales() {
            cluster.open_cloud(fleet)?;
        }
        Ok(cluster)
    }

    /// The founder takes no work, so that a fleet may be all rented.
    fn found(&mut self) -> Result<(), Error> {
        let found = FoundCluster {
            cluster: ClusterId([1; 32]),
            public_key: Vec::new(),
            founder: node_id(0),
            facts: NodeFacts {
                takes_work: false,
                ..facts("leader".to_owned(), &[])
            },
            timing: "lan".to_owned(),
        };
        self.require("its founder", Command::FoundCluster(found))?;
        let token = CreateJoinToken {
            id: token_id(0),
            verifier: [0; 32],
            uses: u32::MAX,
            expires_at: Timestamp(u64::MAX),
        };
        self.require("a token", Command::CreateJoinToken(token))
    }

    fn open_cloud(&mut self, fleet: &Fleet) -> Result<(), Error> {
        let policy = fleet.policy.clone();
        let policy = Command::SetScalePolicy(SetScalePolicy { policy });
        self.require("the policy", policy)?;
        let mut providers: BTreeMap<String, Vec<_>> = BTreeMap::new();
        let is_usable = |offer: &&MachineOffer| !offer.spot || fleet.policy.spot != SpotUse::Never;
        for offer in fleet.cloud.offers.iter().filter(is_usable) {
            let offers = providers.entry(offer.provider.clone()).or_default();
            offers.push(offer.clone());
        }
        providers.into_iter().try_for_each(|(provider, offers)| {
            self.require(
                "the offers",
                Command::NoteOffers(NoteOffers { provider, offers }),
            )
        })
    }

    pub(super) fn admit(
        &mut self,
        token: TokenId,
        shape: &MachineOffer,
        labels: &[(String, String)],
        node: Node,
    ) -> Result<(), Error> {
        self.nodes_made += 1;
        let labels = if self.has_labels { labels } else { &[] };
        let id = node_id(self.nodes_made);
        let admit = AdmitNode {
            token,
            node: id.clone(),
            facts: facts(format!("node{}", self.nodes_made), labels),
        };
        self.require(&shape.name, Command::AdmitNode(admit))?;
        self.view.observe(report(id.clone(), shape), VIEW_NOW);
        self.nodes.insert(id, node);
        Ok(())
    }

    /// The queue for a name from a workload, which need not be a valid queue name.
    pub(super) fn queue(&mut self, name: &str) -> Result<QueueName, Error> {
        self.queue_with_priority(name, 0)
    }

    fn queue_with_priority(&mut self, name: &str, priority: i32) -> Result<QueueName, Error> {
        if let Some(known) = self.queues.get(name) {
            return Ok(known.clone());
        }
        let substitute = || format!("renamed-{}", self.queues.len()).parse();
        let queue = match name {
            "" => QueueName::default(),
            _ => name
                .parse()
                .or_else(|_invalid| substitute())
                .map_err(crate::error::invalid)?,
        };
        if self.state.queue(&queue).is_none() {
            let create = CreateQueue {
                name: queue.clone(),
                priority,
            };
            self.require(&format!("the queue {name}"), Command::CreateQueue(create))?;
        }
        self.queues.insert(name.to_owned(), queue.clone());
        Ok(queue)
    }

    fn shape_queue(&mut self, queue: &WorkloadQueue) -> Result<(), Error> {
        let limits = |limits: WorkloadLimits| Limits {
            experiments: limits.jobs,
            cpu_milli: limits.cpu_milli,
            memory_bytes: limits.memory_bytes,
            gpu_milli: limits.gpu_milli,
        };
        let shape = ShapeQueue {
            queue: self.queue_with_priority(&queue.name, queue.priority)?,
            priority: Some(queue.priority),
            weight: Some(queue.weight.max(1)),
            limits: Some(limits(queue.limits)),
            user_limits: Some(limits(queue.user_limits)),
        };
        self.require(
            &format!("the queue {}", queue.name),
            Command::ShapeQueue(shape),
        )
    }

    /// Whether the job could ever start: within its queue's limits, on fixed machines and on instances that the policy allows.
    pub(super) fn could_run(&mut self, fleet: &Fleet, kind: &Arc<Kind>) -> bool {
        if let Some(known) = self.fitting.get(kind) {
            return *known;
        }
        let needs = &kind.needs;
        let fixed = self.fixed.iter();
        let fixed = fixed
            .filter(|node| scheduler::could_ever_fit(node, needs))
            .count();
        let missing = u64::from(needs.nodes).saturating_sub(fixed as u64);
        let fits = needs.nodes <= ResourceRequest::MAX_NODES
            && is_within_limits(fleet, kind)
            && (missing == 0 || could_rent(fleet, kind, missing));
        self.fitting.insert(Arc::clone(kind), fits);
        fits
    }

    pub(super) fn is_waiting(&self, id: ExperimentId) -> bool {
        let experiment = self.state.experiment(id);
        experiment
            .is_some_and(|one| matches!(one.phase, state_machine::ExperimentPhase::Queued { .. }))
    }

    /// Counts a submission or an end, from which the scheduler learns.
    pub(super) fn note_lesson(&mut self) {
        self.lessons.0 += 1;
    }

    /// Brings the scheduler's configuration up to date.
    pub(super) fn prepare_decision(&mut self) {
        self.config.clock = self.now;
        let (count, due) = self.lessons;
        if count >= due {
            self.config.experience = Arc::new(Experience::of(&self.state));
            self.lessons.1 = count + (count / 10).clamp(1, LEARN_EVERY);
        }
    }

    pub(super) fn apply_as(&mut self, user: Option<&str>, command: Command) -> Outcome {
        let mut author = self.leader.clone();
        if let Some(user) = user {
            user.clone_into(&mut author.user);
        }
        let entry = LogEntry {
            time: self.now,
            author,
            request: None,
            command,
        };
        let applied = self
            .state
            .apply(LogIndex(self.state.applied().0 + 1), &entry);
        self.state.discard_history();
        applied
            .events
            .iter()
            .for_each(|event| self.planner.note(event));
        applied.outcome
    }

    /// Applies a command that must not be rejected.
    pub(super) fn require(&mut self, what: &str, command: Command) -> Result<(), Error> {
        match self.apply_as(None, command) {
            outcome @ Outcome::Refused(_) => Err(rejected(what, &outcome)),
            _ => Ok(()),
        }
    }
}

pub(super) fn rejected(what: &str, outcome: &Outcome) -> Error {
    Error::Rejected {
        what: what.to_owned(),
        reason: match outcome {
            Outcome::Refused(refusal) => refusal.message.text(),
            other => format!("{other:?}"),
        },
    }
}

fn is_within_limits(fleet: &Fleet, kind: &Kind) -> bool {
    let is_own = |queue: &&WorkloadQueue| {
        queue.name == kind.queue
            || kind.queue.is_empty() && queue.name == QueueName::default().to_string()
    };
    let queues = fleet.queues.iter().filter(is_own);
    let needs = &kind.needs;
    queues
        .flat_map(|queue| [queue.limits, queue.user_limits])
        .all(|limits| {
            let pairs = [
                (needs.cpu_milli, limits.cpu_milli),
                (needs.memory_bytes, limits.memory_bytes),
                (needs.gpu_milli, limits.gpu_milli),
            ];
            let mut pairs = pairs.into_iter();
            pairs.all(|(each, limit)| is_within(each.saturating_mul(u64::from(needs.nodes)), limit))
        })
}

fn is_within(amount: u64, limit: u64) -> bool {
    limit == 0 || amount <= limit
}

fn could_rent(fleet: &Fleet, kind: &Kind, count: u64) -> bool {
    let policy = &fleet.policy;
    let may_use_spot = match policy.spot {
        SpotUse::Never => false,
        SpotUse::Resumable => kind.checkpoint_interval.0 > 0,
        SpotUse::Always => true,
    };
    let is_allowed = |offer: &MachineOffer| {
        (may_use_spot || !offer.spot)
            && is_within(count * offer.gpus.len() as u64, policy.max_gpus.into())
            && is_within(
                count.saturating_mul(offer.price_microdollars_per_hour),
                policy.max_microdollars_per_hour,
            )
            && MachineRoom::of(offer).fits(offer, &kind.needs)
    };
    count <= u64::from(policy.max_instances) && fleet.cloud.offers.iter().any(is_allowed)
}

/// New machines are assumed to run containers and conda environments.
pub(super) fn runtimes() -> [(String, String); 2] {
    [types::CONTAINER_LABEL, types::CONDA_LABEL].map(|name| (name.to_owned(), "yes".to_owned()))
}

/// Base58 has no zero.
fn node_id(number: u64) -> NodeId {
    let digits = format!("n{}", 100_000_000 + number).replace('0', "z");
    digits.parse().expect("letters and digits of base58")
}

pub(super) fn token_id(number: u64) -> TokenId {
    let digits = format!("t-{number}").replace('0', "z");
    digits.parse().expect("letters and digits of base58")
}

fn facts(name: String, labels: &[(String, String)]) -> NodeFacts {
    NodeFacts {
        name,
        version: String::new(),
        control_addresses: Vec::new(),
        bulk_addresses: Vec::new(),
        takes_work: true,
        may_vote: true,
        keeps_blobs: true,
        labels: labels.to_vec(),
        price_microdollars_per_hour: 0,
        providers: Vec::new(),
    }
}

fn report(node: NodeId, shape: &MachineOffer) -> NodeReport {
    let gpus = shape.gpus.iter().map(|gpu| GpuReport {
        uuid: String::new(),
        model: gpu.model.clone(),
        vram_total_bytes: gpu.vram_bytes,
        vram_used_bytes: 0,
        vram_foreign_bytes: 0,
        utilisation_percent: 0,
        foreign_busy_percent: 0,
        links: 0,
        pcie_switch: None,
        numa_node: None,
    });
    NodeReport {
        node,
        node_started_at: VIEW_NOW,
        sequence: 1,
        taken_at: VIEW_NOW,
        boot_id: 1,
        cpu_milli: shape.cpu_milli,
        cpu_busy_milli: 0,
        memory_bytes: shape.memory_bytes,
        memory_used_bytes: 0,
        memory_unbooked_bytes: 0,
        disk_free_bytes: DISK_BYTES,
        disk_bytes: DISK_BYTES,
        gpus: gpus.collect(),
        declared: Vec::new(),
        warnings: Vec::new(),
        refuses_work: false,
    }
}
