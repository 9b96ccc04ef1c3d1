//! What a workload runs on: fixed machines, a cloud, and policies.

pub mod catalog;
mod zone;

use api::WorkloadQueue;
use types::{DurationMs, MachineOffer, ScalePolicy, SpotUse, accepts_model};

pub use zone::Zone;

/// Identical machines that are always on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machines {
    /// How many.
    pub count: u32,
    /// One of them. Its price is the running cost: power, or rent.
    pub shape: MachineOffer,
    /// The labels of each.
    pub labels: Vec<(String, String)>,
    /// What one costs to buy; 0 if it is rented or already paid for.
    pub purchase_microdollars: u64,
    /// The time over which the purchase is written off.
    pub lifetime: DurationMs,
}

impl Machines {
    /// Machines that cost only their hourly price.
    #[must_use]
    pub fn new(count: u32, shape: MachineOffer) -> Self {
        Self {
            count,
            shape,
            labels: Vec::new(),
            purchase_microdollars: 0,
            lifetime: catalog::LIFETIME,
        }
    }

    /// The hourly cost of one, with its share of the purchase.
    pub(crate) fn microdollars_per_hour(&self) -> u64 {
        let hours = (self.lifetime.0 / crate::numbers::HOUR_MS).max(1);
        self.shape.price_microdollars_per_hour + self.purchase_microdollars / hours
    }
}

/// What the autoscaler may rent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cloud {
    /// On-demand and spot instance types.
    pub offers: Vec<MachineOffer>,
    /// The mean time until a spot instance is interrupted; 0 for never.
    pub spot_lifetime: DurationMs,
    /// Recorded spot capacity, for the offers in these zones.
    pub zones: Vec<Zone>,
}

/// Everything about a run but its jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fleet {
    /// The fixed machines.
    pub machines: Vec<Machines>,
    /// The instance types.
    pub cloud: Cloud,
    /// The autoscaling policy.
    pub policy: ScalePolicy,
    /// Queues with shares or limits. Other queues are created as jobs name them.
    pub queues: Vec<WorkloadQueue>,
    /// Speeds of GPU models, in thousandths of the speed at which run times were recorded.
    pub speeds: Vec<(String, u64)>,
    /// Shows the scheduler every waiting job, which takes quadratic time on an overloaded fleet.
    pub sees_whole_queue: bool,
}

impl Fleet {
    pub(crate) fn autoscales(&self) -> bool {
        self.policy.max_instances > 0 && !self.cloud.offers.is_empty()
    }

    pub(crate) fn uses_spot(&self) -> bool {
        self.autoscales()
            && self.policy.spot != SpotUse::Never
            && self.cloud.offers.iter().any(|offer| offer.spot)
    }

    pub(crate) fn speed_milli(&self, machine: &MachineOffer) -> u64 {
        let Some(gpu) = machine.gpus.first() else {
            return 1_000;
        };
        let mut speeds = self.speeds.iter();
        let found = speeds.find(|(name, _)| accepts_model(std::slice::from_ref(name), &gpu.model));
        found.map_or(1_000, |(_, speed)| *speed)
    }

    /// Such as `2 × 8xH100 + on-demand and spot`.
    pub(crate) fn describe(&self) -> String {
        const MOST_NAMED: usize = 3;
        let groups = self.machines.iter().filter(|group| group.count > 0);
        let mut parts: Vec<_> = groups
            .map(|group| format!("{} × {}", group.count, group.shape.name))
            .collect();
        if parts.len() > MOST_NAMED {
            let count: u32 = self.machines.iter().map(|group| group.count).sum();
            parts = vec![format!("{count} machines")];
        }
        if self.autoscales() {
            parts.push(self.describe_cloud().to_owned());
        }
        match parts.is_empty() {
            true => "no machines".to_owned(),
            false => parts.join(" + "),
        }
    }

    pub(crate) fn describe_cloud(&self) -> &'static str {
        match self.uses_spot() {
            true => "spot",
            false => "on-demand",
        }
    }
}
