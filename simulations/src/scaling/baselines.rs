//! What others do, to compare with.

use scheduler::MachineRoom;
use types::{DurationMs, MachineOffer, Timestamp};

use super::fleet::{Event, Fleet, Rented};

/// An idle machine is kept for so long by those that use machines again.
const IDLE: DurationMs = DurationMs::from_secs(300);

/// A simple policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Baseline {
    /// The cheapest machine for each job, which ends with it.
    OnePerJob,
    /// The fullest machine that has room, else the cheapest new one.
    Reuse,
    /// The same, but no machine that costs more than twice what the dearest job on it needs.
    Guarded,
    /// The same as reuse, with new machines that have room for two.
    Larger,
    /// Knows how long each job runs, and that it comes: no job waits.
    Clairvoyant,
}

impl Baseline {
    pub(super) const ALL: [Self; 5] = [
        Self::OnePerJob,
        Self::Reuse,
        Self::Guarded,
        Self::Larger,
        Self::Clairvoyant,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::OnePerJob => "one-per-job",
            Self::Reuse => "reuse",
            Self::Guarded => "guarded-reuse",
            Self::Larger => "larger-reuse",
            Self::Clairvoyant => "clairvoyant-greedy",
        }
    }

    /// Acts on what has happened; when to look again if nothing does.
    pub(super) fn act<'a>(
        self,
        fleet: &mut Fleet<'a>,
        offers: &'a [MachineOffer],
        event: Option<Event>,
    ) -> Option<Timestamp> {
        match event {
            Some(Event::Arrived(job)) => self.serve(fleet, offers, job),
            Some(Event::Ready(number)) => {
                let serves = fleet.machines.get(&number).map(|one| one.serves.clone());
                for job in serves.into_iter().flatten() {
                    fleet.start(job, number);
                }
            }
            Some(Event::Ended(_)) | None => {}
        }
        self.end_idle(fleet)
    }

    fn serve<'a>(self, fleet: &mut Fleet<'a>, offers: &'a [MachineOffer], job: usize) {
        let open = fleet.machines.iter();
        let open = open.filter(|(_, machine)| fleet.has_room(machine, job));
        let allowed = open.filter(|(_, machine)| self.allows(fleet, offers, machine, job));
        let left = |machine: &Rented<'_>| {
            let used: u64 = machine
                .tenants
                .iter()
                .map(|one| fleet.jobs[one.job].kind.needs.cpu_milli)
                .sum();
            (machine.offer.cpu_milli - used) * 1_000 / machine.offer.cpu_milli
        };
        let best = match self {
            Self::OnePerJob => None,
            Self::Reuse | Self::Guarded | Self::Larger => {
                allowed.min_by_key(|(number, machine)| (left(machine), **number))
            }
            Self::Clairvoyant => {
                allowed.min_by_key(|(number, machine)| (longer(fleet, machine, job), **number))
            }
        };
        if let Some((number, _)) = best {
            fleet.start(job, *number);
            return;
        }
        let copies = if self == Self::Larger { 2 } else { 1 };
        let offer =
            cheapest(fleet, offers, job, copies).or_else(|| cheapest(fleet, offers, job, 1));
        let offer = offer.expect("jobs that fit nothing are left out");
        fleet.launch(offer, vec![job]);
    }

    fn allows(
        self,
        fleet: &Fleet<'_>,
        offers: &[MachineOffer],
        machine: &Rented<'_>,
        job: usize,
    ) -> bool {
        let price = |job: usize| {
            cheapest(fleet, offers, job, 1).map_or(0, |offer| offer.price_microdollars_per_hour)
        };
        match self {
            Self::OnePerJob | Self::Reuse | Self::Larger => true,
            Self::Guarded => {
                let tenants = machine.tenants.iter().map(|tenant| tenant.job);
                let dearest = tenants.chain([job]).map(price).max();
                machine.offer.price_microdollars_per_hour <= 2 * dearest.unwrap_or(0)
            }
            Self::Clairvoyant => {
                let own = u128::from(price(job)) * u128::from(fleet.jobs[job].duration.0);
                longer(fleet, machine, job) <= own
            }
        }
    }

    fn end_idle(self, fleet: &mut Fleet<'_>) -> Option<Timestamp> {
        let keeps = match self {
            Self::OnePerJob | Self::Clairvoyant => DurationMs(0),
            Self::Reuse | Self::Guarded | Self::Larger => IDLE,
        };
        let idle = fleet.machines.iter();
        let idle =
            idle.filter_map(|(number, machine)| Some((machine.idle_since? + keeps, *number)));
        let idle: Vec<_> = idle.collect();
        let (over, kept): (Vec<_>, Vec<_>) =
            idle.iter().partition(|(until, _)| *until <= fleet.now);
        for (_, number) in over {
            fleet.terminate(number);
        }
        kept.into_iter().map(|(until, _)| until).min()
    }
}

/// Price times the time for which a machine is in use for longer because of a job, when all ends are known.
fn longer(fleet: &Fleet<'_>, machine: &Rented<'_>, job: usize) -> u128 {
    let ends = machine
        .tenants
        .iter()
        .map(|one| one.since + fleet.jobs[one.job].duration);
    let end = ends.max().unwrap_or(fleet.now);
    let more = (fleet.now + fleet.jobs[job].duration).since(end);
    u128::from(machine.offer.price_microdollars_per_hour) * u128::from(more.0)
}

/// The cheapest that has room for so many of the job.
fn cheapest<'a>(
    fleet: &Fleet<'_>,
    offers: &'a [MachineOffer],
    job: usize,
    copies: usize,
) -> Option<&'a MachineOffer> {
    let needs = &fleet.jobs[job].kind.needs;
    let large = offers.iter().filter(|offer| {
        let mut room = MachineRoom::of(offer);
        (0..copies).all(|_| room.take(offer, needs).is_some())
    });
    large.min_by_key(|offer| offer.price_microdollars_per_hour)
}
