//! Capacity planning: a cluster's history, a question about it, and the answer.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ScalePolicyView;

/// The jobs of a period, and the machines and policies that they would run on today.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkloadView {
    /// The start of the period, in milliseconds since 1970; not before the first node joined.
    pub from: u64,
    /// The end of the period.
    pub to: u64,
    /// The nodes that take work and are not rented.
    pub machines: Vec<WorkloadMachine>,
    /// What the providers offer.
    pub offers: Vec<WorkloadMachine>,
    /// The autoscaling policy.
    pub policy: ScalePolicyView,
    /// The queues.
    pub queues: Vec<WorkloadQueue>,
    /// What machines cost in the period, counted in whole days (UTC).
    pub spent_microdollars: u64,
    /// One page of the jobs that were submitted in the period and have started.
    pub jobs: Vec<WorkloadJob>,
    /// Jobs of this page that have not started, so that their run time is unknown.
    pub unstarted_jobs: u64,
    /// Continues with the next page; none on the last.
    pub cursor: Option<String>,
}

impl WorkloadView {
    /// Adds the next page.
    pub fn append(&mut self, page: Self) {
        self.jobs.extend(page.jobs);
        self.unstarted_jobs += page.unstarted_jobs;
        self.to = page.to;
        self.cursor = page.cursor;
    }
}

/// A node, or an instance type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkloadMachine {
    /// Its name.
    pub name: String,
    /// Its provider; empty for a node.
    pub provider: String,
    /// Its zone, if any.
    pub zone: String,
    /// Thousandths of cores.
    pub cpu_milli: u64,
    /// Main memory.
    pub memory_bytes: u64,
    /// The model and memory of each GPU.
    pub gpus: Vec<(String, u64)>,
    /// Its labels.
    pub labels: Vec<(String, String)>,
    /// Its price.
    pub microdollars_per_hour: u64,
    /// The provider may interrupt it.
    pub spot: bool,
    /// The time from its launch to its first job.
    pub boot_ms: u64,
    /// The shortest time that is billed.
    pub minimum_billed_ms: u64,
}

/// A queue's share and limits. A limit of 0 means none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkloadQueue {
    /// Its name.
    pub name: String,
    /// Higher goes first.
    pub priority: i32,
    /// Its fair-share weight.
    pub weight: u32,
    /// What all of its jobs may hold.
    pub limits: WorkloadLimits,
    /// What each user may hold in it.
    pub user_limits: WorkloadLimits,
}

/// The most that may be held at once; 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkloadLimits {
    /// Running jobs.
    pub jobs: u64,
    /// Thousandths of cores.
    pub cpu_milli: u64,
    /// Main memory.
    pub memory_bytes: u64,
    /// Thousandths of GPUs.
    pub gpu_milli: u64,
}

/// An experiment that has run. Its resources are per node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkloadJob {
    /// Its id.
    pub id: String,
    /// Who submitted it.
    pub user: String,
    /// Its queue.
    pub queue: String,
    /// Higher goes first.
    pub priority: i32,
    /// Milliseconds since 1970.
    pub submitted_at: u64,
    /// From its submission to its first placement.
    pub wait_ms: u64,
    /// How long it held its resources, without work that had to be repeated. So far, if it still runs.
    pub duration_ms: u64,
    /// Its time limit or learned run time; 0 if the scheduler knew neither.
    pub expected_ms: u64,
    /// It can resume from a checkpoint.
    pub checkpoints: bool,
    /// Thousandths of cores.
    pub cpu_milli: u64,
    /// Main memory.
    pub memory_bytes: u64,
    /// Thousandths of GPUs.
    pub gpu_milli: u64,
    /// Memory on each GPU.
    pub vram_bytes: u64,
    /// Accepted GPU models; any if empty.
    pub gpu_models: Vec<String>,
    /// Labels that its nodes must have.
    pub constraints: Vec<(String, String)>,
    /// Its number of nodes.
    pub nodes: u32,
    /// It shares its nodes with no other job.
    pub exclusive: bool,
}

/// Changes to simulate. Texts are written as for the flags of `muster what-if`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PlanRequest {
    /// How much history to replay; 30 days by default.
    pub since: Option<String>,
    /// Machines to add, such as `2x8xH100` or `8xg5.xlarge`.
    pub add: Vec<String>,
    /// Names of machines to leave out.
    pub remove: Vec<String>,
    /// Multiplies the number of jobs.
    #[schema(minimum = 0.01, maximum = 100)]
    pub growth: Option<f64>,
    /// Instance types or families that may be rented.
    pub offers: Vec<String>,
    /// Maximum instances; 0 turns autoscaling off.
    pub max_instances: Option<u32>,
    /// The daily budget in dollars.
    pub max_per_day: Option<String>,
    /// The monthly budget in dollars.
    pub max_per_month: Option<String>,
    /// The autoscaler's wait target.
    pub wait_target: Option<String>,
    /// `never`, `resumable` or `always`.
    pub spot: Option<String>,
    /// Search for the cheapest mix of owned, on-demand and spot machines.
    pub search: bool,
    /// Machine types that the search may buy, such as `8xH100`.
    pub buy: Vec<String>,
    /// The longest acceptable 95th percentile of the wait; 15 minutes by default.
    pub wait_p95: Option<String>,
    /// Runs per option.
    #[schema(minimum = 1, maximum = 100)]
    pub seeds: Option<u32>,
}

/// The result of a simulation. The fields of the recommended option are repeated at the top level.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanView {
    /// What was simulated.
    pub title: String,
    /// The recommended option.
    #[serde(flatten)]
    pub recommended: PlanOption,
    /// The recommendation, in sentences.
    pub recommendation: Vec<String>,
    /// Every option that was simulated.
    pub options: Vec<PlanOption>,
    /// What really happened, if the workload is a record.
    pub actual: Option<PlanActual>,
    /// The longest acceptable 95th percentile of the wait.
    pub target_wait_p95_seconds: f64,
    /// The length of the workload.
    pub period_seconds: f64,
    /// What utilization and the timeline count: `GPUs`, or `cores` if no job uses a GPU.
    pub unit: String,
    /// Runs per option.
    pub seeds: u32,
    /// What the figures assume.
    pub assumptions: Vec<String>,
    /// What was left out, or makes the figures uncertain.
    pub warnings: Vec<String>,
}

/// One fleet and policy. Figures are means over the seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanOption {
    /// Its name.
    pub name: String,
    /// Its machines and cloud policy.
    pub fleet: String,
    /// The factor on the number of jobs.
    pub growth: f64,
    /// Jobs that were submitted.
    pub jobs: u64,
    /// Jobs that fit no machine.
    pub unfit_jobs: u64,
    /// Their requests, most frequent first, with the names of a few.
    pub unfit: Vec<String>,
    /// Jobs that fit, but never finished because of a limit or of repeated interruptions.
    pub unfinished_jobs: u64,
    /// From submission to the first start.
    pub wait_mean_seconds: f64,
    /// Its median.
    pub wait_p50_seconds: f64,
    /// Its 95th percentile.
    pub wait_p95_seconds: f64,
    /// Its 99th percentile.
    pub wait_p99_seconds: f64,
    /// Its maximum.
    pub wait_max_seconds: f64,
    /// The least and greatest 95th percentile among the seeds.
    pub wait_p95_range_seconds: (f64, f64),
    /// Every seed met the target and finished every job that any option can run.
    pub meets_target: bool,
    /// No other option is both cheaper and quicker.
    pub on_frontier: bool,
    /// From the first submission to the last end.
    pub makespan_seconds: f64,
    /// The allocated share of what was paid for, from 0 to 1.
    pub utilization: f64,
    /// The cost until the period is over and the last job has ended.
    pub cost_dollars: f64,
    /// The part of that for autoscaled instances.
    pub autoscaled_dollars: f64,
    /// The part of that for capacity that was booting or not allocated.
    pub idle_dollars: f64,
    /// The cost of a year of this workload, with purchases spread over their lifetime.
    pub cost_per_year_dollars: f64,
    /// Its least and greatest value among the seeds.
    pub cost_per_year_range_dollars: (f64, f64),
    /// The price of the machines that it buys.
    pub purchase_dollars: f64,
    /// The cost of a year without the purchase: power and rent.
    pub running_per_year_dollars: f64,
    /// The month in which it has cost less in all than the best option that buys nothing; none if that is beyond its lifetime.
    pub break_even_month: Option<u32>,
    /// Instances that were launched.
    pub instances: u64,
    /// Attempts that were preempted by other jobs.
    pub preemptions: u64,
    /// Spot instances that the provider took back.
    pub interruptions: u64,
    /// Run time that was lost since the last checkpoint.
    pub lost_work_hours: f64,
    /// Waits by queue.
    pub by_queue: Vec<PlanWaits>,
    /// Waits by user.
    pub by_user: Vec<PlanWaits>,
    /// The first seed's period in equal steps.
    pub timeline: Vec<PlanPoint>,
}

/// The waits of a queue or user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanWaits {
    /// The queue or user.
    pub name: String,
    /// Its jobs that started.
    pub jobs: u64,
    /// Their mean wait.
    pub wait_mean_seconds: f64,
    /// Its 95th percentile.
    pub wait_p95_seconds: f64,
}

/// Means over one step of the timeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanPoint {
    /// The middle of the step, from the start of the period.
    pub seconds: f64,
    /// GPUs or cores that were paid for.
    pub capacity: f64,
    /// GPUs or cores that were allocated.
    pub allocated: f64,
    /// Jobs that waited.
    pub waiting: f64,
}

/// What a record says happened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanActual {
    /// Jobs that started.
    pub jobs: u64,
    /// From submission to the first start.
    pub wait_mean_seconds: f64,
    /// Its 95th percentile.
    pub wait_p95_seconds: f64,
    /// From the first submission to the last end.
    pub makespan_seconds: f64,
    /// The recorded cost, scaled to a year; none if the record has no costs.
    pub cost_per_year_dollars: Option<f64>,
}
