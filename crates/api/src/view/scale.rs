//! Rented machines and money.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the cluster may rent; in a change what is absent stays. Limits of 0 are none, but for `max_instances`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ScalePolicyView {
    /// Machines at once; 0: the cluster rents none.
    pub max_instances: Option<u32>,
    /// GPUs of them at once.
    pub max_gpus: Option<u32>,
    /// Millionths of a dollar for an hour of all of them.
    pub max_microdollars_per_hour: Option<u64>,
    /// Millionths of a dollar a day, UTC.
    pub max_microdollars_per_day: Option<u64>,
    /// Millionths of a dollar a month, UTC.
    pub max_microdollars_per_month: Option<u64>,
    /// Part of the daily limit that one user may cause, in percent; 0: all of it.
    pub user_percent: Option<u32>,
    /// Millionths of a dollar that queues may cause in a day; in a change the others stay, and 0 takes a limit away.
    pub queue_microdollars_per_day: Vec<(String, u64)>,
    /// How long an experiment may wait for room that comes free before a machine is started for it.
    pub wait_target_ms: Option<u64>,
    /// `never`, `resumable` (experiments with checkpoints) or `always`.
    pub spot: Option<String>,
    /// No machine is started from the first hour of the day to the second, UTC; the same twice: always allowed.
    pub quiet_hours: Option<(u8, u8)>,
    /// Machines that are kept even when nothing waits.
    pub keep_instances: Option<u32>,
    /// What does nothing for so long on a rented machine is ended, unless it has a limit of its own; 0: nothing is.
    pub idle_limit_ms: Option<u64>,
}

/// A rented machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstanceView {
    /// Its id.
    pub id: String,
    /// `requested`, `launching`, `booted`, `joined`, `draining`, `terminating` or `gone`.
    pub phase: String,
    /// Since when.
    pub since: u64,
    /// Why it is there.
    pub why: String,
    /// Name of the provider.
    pub provider: String,
    /// Kind of machine.
    pub offer: String,
    /// Failure domain.
    pub zone: String,
    /// The provider may take it back.
    pub spot: bool,
    /// Millionths of a dollar per hour.
    pub price_microdollars_per_hour: u64,
    /// What it has cost so far.
    pub cost_microdollars: u64,
    /// Why it was started, with the arithmetic.
    pub reason: String,
    /// For whom.
    pub serves: Vec<String>,
    /// When it was asked for.
    pub requested_at: u64,
    /// When it became a member.
    pub joined_at: Option<u64>,
    /// The provider's name of it.
    pub provider_id: Option<String>,
    /// The member that it is or was.
    pub node: String,
    /// What it printed while it booted, if it never became a member.
    pub console: String,
}

/// A provider of machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProviderView {
    /// Its name.
    pub name: String,
    /// The member that is asked; none: no member that has it is there.
    pub host: Option<String>,
    /// Kinds of machines that it offers.
    pub offers: u64,
    /// Of these, those that are not tried for now, each with the reason.
    pub blocked: Vec<String>,
}

/// Everything about rented machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScaleView {
    /// What may be rented.
    pub policy: ScalePolicyView,
    /// Imported prices by instance type, in millionths of a dollar per hour.
    #[serde(default)]
    pub prices: Vec<(String, u64)>,
    /// Who wants none to be rented for now, and why.
    pub paused: Option<String>,
    /// Who can be asked.
    pub providers: Vec<ProviderView>,
    /// Those that are not gone.
    pub instances: Vec<InstanceView>,
    /// What rented machines have cost today, UTC.
    pub today_microdollars: u64,
    /// What they have cost this month.
    pub month_microdollars: u64,
    /// The standing cost: what an hour of the machines that vote costs, which run as long as the cluster does.
    #[serde(default)]
    pub voters_microdollars_per_hour: u64,
    /// Their names.
    #[serde(default)]
    pub voters: Vec<String>,
    /// What waits for room, in a sentence.
    pub demand: String,
    /// What needs a person: a provider that nobody can reach, a budget that is spent.
    pub alerts: Vec<String>,
}

/// What the autoscaler would do now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScalePlanView {
    /// In the order in which they are done.
    pub actions: Vec<ScaleActionView>,
    /// Experiments for which nothing is started.
    pub unserved: Vec<ScaleActionView>,
    /// Why nothing of it is done, if so.
    pub paused: Option<String>,
    /// Time after which the decision may change without an event.
    pub look_again_in_ms: Option<u64>,
}

/// One thing to do, or not to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScaleActionView {
    /// `launch`, `retire`, `close`, `evacuate` or `wait`.
    pub action: String,
    /// Kind of machine, id of a machine, or id of an experiment.
    pub what: String,
    /// Why, with the arithmetic.
    pub reason: String,
}

/// All rented machines that are remembered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScaleHistoryView {
    /// Newest first.
    pub instances: Vec<InstanceView>,
}

/// What a provider says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProviderCheckView {
    /// Which.
    pub provider: String,
    /// What was looked at.
    pub name: String,
    /// It is there.
    pub ok: bool,
    /// What was found, or what is missing and what to do.
    pub message: String,
}

/// Starts no machines, or goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseScalingRequest {
    /// Why; none: it goes on.
    pub reason: Option<String>,
}

/// Rents nothing for now, and gives back all rented machines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ScaleToZeroRequest {
    /// Why, for the others.
    pub reason: String,
    /// What runs there saves its work and is queued again; else it may finish.
    pub now: bool,
}

/// Ends a rented machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EndInstanceRequest {
    /// Why, for the others.
    pub reason: String,
}

/// Prices that count more than what providers say of machines that are not spot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PricesRequest {
    /// Millionths of a dollar per hour by the name of the kind.
    pub prices: Vec<(String, u64)>,
}

/// A line of a bill.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CostLine {
    /// User, queue, node, day or experiment.
    pub key: String,
    /// Its part of the prices of its machines, millionths of a dollar.
    pub microdollars: u64,
    /// What of it came to nothing: attempts that failed or were lost, since their last checkpoint.
    pub wasted_microdollars: u64,
    /// What of it was paid for GPUs that did nothing while attempts held them, as far as these are over.
    #[serde(default)]
    pub gpu_idle_microdollars: u64,
    /// Attempts.
    pub attempts: u64,
    /// Time that they held their places.
    pub held_ms: u64,
}

/// A bill.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CostView {
    /// By what: `user`, `queue`, `node`, `day` or `experiment`.
    pub by: String,
    /// From then on.
    pub since: u64,
    /// The dearest first; days in order.
    pub lines: Vec<CostLine>,
    /// All attempts together.
    pub used_microdollars: u64,
    /// What of it came to nothing.
    pub wasted_microdollars: u64,
    /// What of it was paid for GPUs that did nothing while attempts held them, as far as these are over.
    #[serde(default)]
    pub gpu_idle_microdollars: u64,
    /// What rented machines cost.
    pub rented_microdollars: u64,
    /// What the machines of the house cost in that time, at the price that their owner has set.
    pub owned_microdollars: u64,
    /// What was paid for machines and used by no attempt.
    pub idle_microdollars: u64,
    /// What the rented machines would have cost if as many as at the busiest moment had run all the time.
    pub always_on_microdollars: u64,
    /// How that was reckoned.
    pub always_on_reckoning: String,
}
