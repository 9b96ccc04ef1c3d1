//! The autoscaler of muster, and its rule for who may go onto a rented machine.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use autoscaler::{Action, Machine, MachinePhase, Running, Situation, Waiting, decide};
use scheduler::{Lengths, Life, MachineRoom, Newcomer, Outlooks, Tenancy};
use types::{
    DurationMs, ExperimentId, InstanceId, MachineOffer, QueueName, ResourceRequest, ScalePolicy,
    Timestamp,
};

use super::fleet::{Event, Fleet, Rented};
use super::spot::Zones;

/// So long is used what was learned, as by the leader.
const LEARNED_FOR: DurationMs = DurationMs::from_secs(600);
/// What came earlier says nothing.
const LATELY: DurationMs = DurationMs::from_secs(2 * 3_600);

/// Time between two checkpoints of a job.
const SAVE_EVERY: DurationMs = DurationMs::from_secs(600);

/// When a job saved its work last; none: it has not yet.
fn saved_at(since: Timestamp, now: Timestamp) -> Option<Timestamp> {
    let ran = now.since(since).0;
    let saved = ran / SAVE_EVERY.0 * SAVE_EVERY.0;
    (saved > 0).then(|| since + DurationMs(saved))
}

/// What it knows.
#[derive(Debug)]
pub(super) struct Ours<'a> {
    offers: &'a [MachineOffer],
    /// Where spot machines come and go; without any, nothing here may be moved.
    zones: &'a Zones,
    policy: ScalePolicy,
    lengths: Lengths,
    outlooks: Arc<Outlooks>,
    learned_at: Option<Timestamp>,
    lately: VecDeque<(Timestamp, ResourceRequest)>,
    /// Which machine of its own would do for each kind, by its needs.
    own: BTreeMap<ResourceRequest, Option<&'a MachineOffer>>,
}

impl<'a> Ours<'a> {
    pub(super) fn new(
        offers: &'a [MachineOffer],
        zones: &'a Zones,
        wait_target: DurationMs,
    ) -> Self {
        let policy = ScalePolicy {
            max_instances: u32::MAX,
            wait_target_ms: wait_target,
            ..ScalePolicy::default()
        };
        Self {
            offers,
            zones,
            policy,
            lengths: Lengths::default(),
            outlooks: Arc::default(),
            learned_at: None,
            lately: VecDeque::new(),
            own: BTreeMap::new(),
        }
    }

    /// Acts on what has happened; when to look again if nothing does.
    pub(super) fn act(&mut self, fleet: &mut Fleet<'a>, event: Option<Event>) -> Option<Timestamp> {
        match event {
            Some(Event::Ended(job)) => {
                let job = &fleet.jobs[job];
                self.lengths.ended(&job.needs, job.duration);
            }
            Some(Event::Arrived(job)) => {
                let needs = fleet.jobs[job].needs.clone();
                self.lately.push_back((fleet.now, needs));
            }
            Some(Event::Ready(_)) | None => {}
        }
        self.zones.take_back(fleet);
        self.learn(fleet);
        loop {
            self.place(fleet);
            let situation = self.situation(fleet);
            let decision = decide(&situation, &self.policy, fleet.now);
            if self.follow(fleet, decision.actions) {
                let changes = self.zones.changes_after(fleet.now);
                return decision.look_again_at.into_iter().chain(changes).min();
            }
        }
    }

    /// Does what was decided; false: a machine was not to be had, or what was moved looks for a place, and it must be decided
    /// again.
    fn follow(&self, fleet: &mut Fleet<'a>, actions: Vec<Action>) -> bool {
        let number = |id: u64| usize::try_from(id).unwrap_or(usize::MAX);
        for action in actions {
            match action {
                Action::Launch { offer, serves, .. } => {
                    if !self.zones.gives(fleet, &offer) {
                        return false;
                    }
                    let known = self.offers.iter().find(|one| **one == offer);
                    let known = known.expect("it was offered");
                    let serves = serves.into_iter().map(|id| number(id.bits()));
                    fleet.launch(known, serves.collect());
                }
                Action::Close { reason, .. } => unreachable!("there is no limit: {reason}"),
                Action::Retire { instance, .. } => fleet.terminate(number(instance.0)),
                Action::Evacuate { instance, .. } => {
                    assert!(!self.zones.0.is_empty(), "a job is moved that cannot be");
                    fleet.take_back(number(instance.0));
                    return false;
                }
            }
        }
        true
    }

    fn learn(&mut self, fleet: &Fleet<'_>) {
        let now = fleet.now;
        if self
            .learned_at
            .is_some_and(|at| now.since(at) < LEARNED_FOR)
        {
            return;
        }
        self.learned_at = Some(now);
        let mut lengths = self.lengths.clone();
        for tenant in fleet.machines.values().flat_map(|machine| &machine.tenants) {
            lengths.runs(&fleet.jobs[tenant.job].needs, now.since(tenant.since));
        }
        self.outlooks = Arc::new(lengths.outlooks());
    }

    /// Starts who may go onto a machine that is there, where it costs least.
    fn place(&mut self, fleet: &mut Fleet<'a>) {
        for job in fleet.waiting.clone() {
            let needs = &fleet.jobs[job].needs;
            let offers = self.offers;
            let own = self.own.entry(needs.clone()).or_insert_with(|| {
                let large = offers
                    .iter()
                    .filter(|offer| MachineRoom::of(offer).fits(offer, needs));
                large.min_by_key(|offer| offer.price_microdollars_per_hour)
            });
            let newcomer = Newcomer::new(self.outlooks.of(needs, None), *own, &self.policy);
            let open = fleet.machines.iter();
            let open = open.filter(|(_, machine)| fleet.has_room(machine, job));
            let costs = open.filter_map(|(number, machine)| {
                let tenancy = Tenancy {
                    microdollars_per_hour: machine.offer.price_microdollars_per_hour,
                    life: self.life(fleet, machine),
                    is_its_own: machine.serves.contains(&job),
                };
                let cost = tenancy.accepts(&newcomer).ok()?; // Too dear for it.
                Some((cost, *number))
            });
            if let Some((_, number)) = costs.min() {
                fleet.start(job, number);
            }
        }
    }

    fn life(&self, fleet: &Fleet<'_>, machine: &Rented<'_>) -> Life {
        let mut life = Life::default();
        for tenant in &machine.tenants {
            let outlook = self.outlooks.of(&fleet.jobs[tenant.job].needs, None);
            life.add(&outlook, fleet.now.since(tenant.since));
        }
        life
    }

    fn situation(&mut self, fleet: &Fleet<'_>) -> Situation {
        let now = fleet.now;
        while self
            .lately
            .front()
            .is_some_and(|(at, _)| now.since(*at) >= LATELY)
        {
            self.lately.pop_front();
        }
        let waiting = fleet.waiting.iter().map(|job| Waiting {
            experiment: ExperimentId::from_bits(*job as u64),
            needs: fleet.jobs[*job].needs.clone(),
            own_nodes: 0,
            since: fleet.jobs[*job].arrival,
            expected: None,
            resumes: !self.zones.0.is_empty(),
            queue: QueueName::default(),
            user: String::new(),
            cost_left_microdollars: None,
        });
        let machines = fleet.machines.iter().map(|(number, machine)| Machine {
            instance: InstanceId(*number as u64),
            offer: machine.offer.clone(),
            requested_at: machine.asked_at,
            phase: match machine.ready_at {
                ready_at if ready_at > now => MachinePhase::Booting { ready_at },
                _ => MachinePhase::Ready,
            },
            serves: machine
                .serves
                .iter()
                .map(|job| ExperimentId::from_bits(*job as u64))
                .collect(),
            is_open: true,
            running: machine
                .tenants
                .iter()
                .map(|tenant| Running {
                    experiment: ExperimentId::from_bits(tenant.job as u64),
                    user: String::new(),
                    queue: QueueName::default(),
                    needs: fleet.jobs[tenant.job].needs.clone(),
                    since: tenant.since,
                    expected: None,
                    resumes: !self.zones.0.is_empty(),
                    saved_at: saved_at(tenant.since, now),
                    own_node: None,
                    cost_left_microdollars: None,
                })
                .collect(),
            idle_since: machine.idle_since,
        });
        Situation {
            waiting: waiting.collect(),
            machines: machines.collect(),
            offers: self
                .offers
                .iter()
                .filter(|one| self.zones.gives(fleet, one))
                .cloned()
                .collect(),
            lately: self.lately.iter().cloned().collect(),
            outlooks: Arc::clone(&self.outlooks),
            ..Situation::default()
        }
    }
}
