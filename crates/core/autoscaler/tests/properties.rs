//! What holds for every history of submissions, ends and machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use autoscaler::{Action, Machine, MachinePhase, Running, Situation, Spent, Waiting, decide};
use proptest::prelude::*;
use scheduler::{Life, MachineRoom, Newcomer, Tenancy};
use state_machine::RESERVE;
use types::{
    DurationMs, ExperimentId, InstanceId, MachineOffer, OfferedGpu, QueueName, ResourceRequest,
    ScalePolicy, Timestamp,
};

const MINUTE: u64 = 60_000;
/// The first minute of a day and of a month.
const START: Timestamp = Timestamp(1_767_225_600_000);

fn offer(name: &str, cpus: u64, gpus: usize, price: u64) -> MachineOffer {
    let gpu = OfferedGpu {
        model: "T4".to_owned(),
        vram_bytes: 16 << 30,
    };
    MachineOffer {
        provider: "cloud".to_owned(),
        name: name.to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: cpus * 1_000,
        memory_bytes: cpus * (4 << 30),
        disk_bytes: 0,
        gpus: vec![gpu; gpus],
        price_microdollars_per_hour: price,
        boot_ms: DurationMs(3 * MINUTE),
        minimum_billed_ms: DurationMs(MINUTE),
    }
}

fn offers() -> Vec<MachineOffer> {
    vec![
        offer("plain", 4, 0, 170_000),
        offer("small", 4, 1, 526_000),
        offer("large", 48, 4, 3_912_000),
    ]
}

fn waiting(id: u64, gpus: u64, since: Timestamp) -> Waiting {
    Waiting {
        experiment: ExperimentId::from_bits(id),
        needs: ResourceRequest {
            gpu_milli: gpus * 1_000,
            ..ResourceRequest::default()
        },
        own_nodes: 0,
        since,
        expected: None,
        resumes: false,
        queue: QueueName::default(),
        user: "ada".to_owned(),
        cost_left_microdollars: None,
    }
}

/// It starts, if need be from a checkpoint.
fn begun(waiting: Waiting, now: Timestamp) -> Running {
    Running {
        experiment: waiting.experiment,
        user: waiting.user,
        queue: waiting.queue,
        needs: waiting.needs,
        since: now,
        expected: waiting.expected,
        resumes: waiting.resumes,
        saved_at: None,
        own_node: None,
        cost_left_microdollars: waiting.cost_left_microdollars,
    }
}

/// Machines and experiments, a minute at a time.
struct World {
    now: Timestamp,
    policy: ScalePolicy,
    situation: Situation,
    /// Machines that were told to end, and when they do.
    ending: Vec<(InstanceId, Timestamp)>,
    ends: Vec<(ExperimentId, Timestamp)>,
    microdollars: u64,
    launches: u64,
}

impl World {
    fn new(policy: ScalePolicy) -> Self {
        Self {
            now: START,
            policy,
            situation: Situation {
                offers: offers(),
                ..Situation::default()
            },
            ending: Vec::new(),
            ends: Vec::new(),
            microdollars: 0,
            launches: 0,
        }
    }

    fn submit(&mut self, id: u64, gpus: u64, minutes: u64) {
        let waiting = waiting(id, gpus, self.now);
        self.situation
            .lately
            .push((self.now, waiting.needs.clone()));
        self.ends
            .push((waiting.experiment, Timestamp(minutes * MINUTE)));
        self.situation.waiting.push(waiting);
    }

    /// A minute passes: machines are paid, what is over ends, who waits starts on an empty machine that is ready.
    fn pass(&mut self) {
        let machines = &mut self.situation.machines;
        let prices = machines
            .iter()
            .map(|one| one.offer.price_microdollars_per_hour);
        self.microdollars += prices.sum::<u64>() / 60;
        self.now = self.now + DurationMs(MINUTE);
        let (now, ending, ends) = (self.now, &self.ending, &self.ends);
        machines.retain(|one| {
            !ending
                .iter()
                .any(|(id, at)| *id == one.instance && *at <= now)
        });
        let length = |id| {
            ends.iter()
                .find(|(one, _)| *one == id)
                .map_or(0, |(_, at)| at.0)
        };
        for machine in machines.iter_mut() {
            machine
                .running
                .retain(|one| now.since(one.since).0 < length(one.experiment));
            if matches!(machine.phase, MachinePhase::Booting { ready_at } if ready_at <= now) {
                machine.phase = MachinePhase::Ready;
            }
            if machine.phase != MachinePhase::Ready || !machine.running.is_empty() {
                continue;
            }
            machine.idle_since.get_or_insert(now);
            let gpus = machine.offer.gpus.len() as u64 * 1_000;
            let waiting = &mut self.situation.waiting;
            if let Some(at) = waiting.iter().position(|one| one.needs.gpu_milli <= gpus) {
                let started = waiting.remove(at);
                machine.idle_since = None;
                machine.running.push(begun(started, now));
            }
        }
        self.situation.spent = Spent {
            today_microdollars: self.microdollars,
            month_microdollars: self.microdollars,
            ..Spent::default()
        };
    }

    fn decide(&mut self) {
        for action in decide(&self.situation, &self.policy, self.now).actions {
            let (instance, evacuate) = match action {
                Action::Launch { offer, serves, .. } => {
                    self.launches += 1;
                    self.situation.machines.push(Machine {
                        instance: InstanceId(self.launches),
                        requested_at: self.now,
                        phase: MachinePhase::Booting {
                            ready_at: self.now + offer.boot_ms,
                        },
                        offer,
                        serves,
                        is_open: true,
                        running: Vec::new(),
                        idle_since: None,
                    });
                    continue;
                }
                Action::Close { reason, .. } => unreachable!("no limit changes: {reason}"),
                Action::Retire { instance, .. } => (instance, false),
                Action::Evacuate { instance, .. } => (instance, true),
            };
            let mut machines = self.situation.machines.iter_mut();
            let machine = machines
                .find(|one| one.instance == instance)
                .expect("it is there");
            assert!(
                evacuate || machine.running.is_empty(),
                "somebody works on {instance}"
            );
            machine.phase = MachinePhase::Leaving;
            if !self.ending.iter().any(|(known, _)| *known == instance) {
                // As late as it may be.
                let takes = if evacuate {
                    RESERVE
                } else {
                    DurationMs(MINUTE)
                };
                self.ending.push((instance, self.now + takes));
            }
        }
    }
}

/// Machines whose work goes on from checkpoints, half an hour at a time: nobody comes, and nobody ends.
struct Workshop {
    now: Timestamp,
    policy: ScalePolicy,
    situation: Situation,
    rented: u64,
    /// How often each had to leave its machine.
    moves: BTreeMap<ExperimentId, usize>,
}

impl Workshop {
    /// For each number a large machine with so many experiments, or a small one with its only one.
    fn new(used: &[u64], price: u64, hours: u64) -> Self {
        let small = offer("small", 4, 1, 526_000);
        let large = offer("large", 48, 4, price);
        let mut workshop = Self {
            now: START,
            policy: ScalePolicy {
                max_instances: 50,
                ..ScalePolicy::default()
            },
            situation: Situation {
                offers: vec![small.clone(), large.clone()],
                ..Situation::default()
            },
            rented: 0,
            moves: BTreeMap::new(),
        };
        for (number, used) in (0..).zip(used) {
            let offer = if *used == 0 { &small } else { &large };
            workshop.rent(offer.clone(), Vec::new());
            let ids = (0..(*used).max(1)).map(|id| 10 * number + id);
            let begun = ids.map(|id| begun(resumable(id, hours, START), START));
            let machine = workshop.situation.machines.last_mut();
            machine.expect("it was rented").running.extend(begun);
        }
        workshop
    }

    fn rent(&mut self, offer: MachineOffer, serves: Vec<ExperimentId>) {
        self.rented += 1;
        self.situation.machines.push(Machine {
            instance: InstanceId(self.rented),
            offer,
            requested_at: self.now,
            phase: MachinePhase::Ready,
            serves,
            is_open: true,
            running: Vec::new(),
            idle_since: None,
        });
    }

    /// Everybody saves his work, and what is decided is done at once.
    fn pass(&mut self) {
        self.now = self.now + DurationMs(30 * MINUTE);
        for machine in &mut self.situation.machines {
            for running in &mut machine.running {
                running.saved_at = Some(self.now);
            }
        }
        loop {
            self.place();
            let actions = decide(&self.situation, &self.policy, self.now).actions;
            if actions.is_empty() {
                return;
            }
            for action in actions {
                match action {
                    Action::Launch { offer, serves, .. } => self.rent(offer, serves),
                    Action::Close { reason, .. } => unreachable!("no limit changes: {reason}"),
                    Action::Retire { instance, .. } | Action::Evacuate { instance, .. } => {
                        self.empty(instance);
                    }
                }
            }
        }
    }

    fn empty(&mut self, instance: InstanceId) {
        let machines = &mut self.situation.machines;
        let at = machines.iter().position(|one| one.instance == instance);
        for moved in machines.remove(at.expect("it is there")).running {
            *self.moves.entry(moved.experiment).or_default() += 1;
            let hours = moved.expected.map_or(0, |time| time.0 / (60 * MINUTE));
            let waiting = resumable(moved.experiment.bits(), hours, self.now);
            self.situation.waiting.push(waiting);
        }
    }

    /// Puts those who wait where the scheduler does: where they cost least, if that is less than a machine of their own.
    fn place(&mut self) {
        let (now, outlooks) = (self.now, Arc::clone(&self.situation.outlooks));
        for waiting in std::mem::take(&mut self.situation.waiting) {
            let outlook = outlooks.of(&waiting.needs, waiting.expected);
            let own = self.situation.offers.first();
            let newcomer = Newcomer::new(outlook, own, &self.policy);
            let machines = self.situation.machines.iter().enumerate();
            let costs = machines.filter_map(|(at, machine)| {
                let mut room = MachineRoom::of(&machine.offer);
                let mut life = Life::default();
                for one in &machine.running {
                    room.take(&machine.offer, &one.needs);
                    let outlook = outlooks.of(&one.needs, one.expected);
                    life.add(&outlook, now.since(one.since));
                }
                let tenancy = Tenancy {
                    microdollars_per_hour: machine.offer.price_microdollars_per_hour,
                    life,
                    is_its_own: machine.serves.contains(&waiting.experiment),
                };
                let has_room = room.fits(&machine.offer, &waiting.needs);
                let cost = tenancy.accepts(&newcomer).ok().filter(|_| has_room)?;
                Some((cost, at))
            });
            match costs.min() {
                Some((_, at)) => {
                    let running = &mut self.situation.machines[at].running;
                    running.push(begun(waiting, now));
                }
                None => self.situation.waiting.push(waiting),
            }
        }
    }
}

/// One that needs a GPU for so long and goes on from checkpoints.
fn resumable(id: u64, hours: u64, since: Timestamp) -> Waiting {
    Waiting {
        expected: Some(DurationMs(hours * 60 * MINUTE)),
        resumes: true,
        ..waiting(id, 1, since)
    }
}

/// Ten thousand of 200 kinds wait, 500 machines work, and 100 kinds of machine are offered.
#[test]
fn a_long_queue_gets_no_more_machines_than_are_allowed() {
    let offers = (1..=100).map(|size| offer(&format!("m{size}"), size, 4, 100_000 * size));
    let waiting = (0..10_000).map(|id| {
        let mut waiting = waiting(id, id % 5, START);
        waiting.needs.cpu_milli = 100 + id % 40 * 100;
        waiting
    });
    let machines = (0..500).map(|id| Machine {
        instance: InstanceId(id),
        offer: offer("m9", 9, 4, 900_000),
        requested_at: START,
        phase: MachinePhase::Ready,
        serves: Vec::new(),
        is_open: true,
        running: vec![Running {
            experiment: ExperimentId::from_bits(id + 20_000),
            user: String::new(),
            queue: QueueName::default(),
            needs: ResourceRequest::default(),
            since: START,
            expected: None,
            resumes: false,
            saved_at: None,
            own_node: None,
            cost_left_microdollars: None,
        }],
        idle_since: None,
    });
    let situation = Situation {
        offers: offers.collect(),
        waiting: waiting.collect(),
        machines: machines.collect(),
        ..Situation::default()
    };
    let decide = |max_instances: u32| {
        let policy = ScalePolicy {
            max_instances,
            ..ScalePolicy::default()
        };
        decide(&situation, &policy, START).actions.len()
    };
    assert_eq!(decide(500), 0);
    assert_eq!(decide(1_000), 500);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn everybody_is_served_or_told_why_and_no_limit_is_passed(
        asked in proptest::collection::vec(0_u64..10, 0..40),
        max_instances in 0_u32..8,
        max_gpus in 0_u32..8,
        hourly in 0_u64..6_000_000,
    ) {
        let policy = ScalePolicy {
            max_instances,
            max_gpus,
            max_microdollars_per_hour: hourly,
            ..ScalePolicy::default()
        };
        let mut situation = Situation { offers: offers(), ..Situation::default() };
        situation.waiting = (0..).zip(&asked).map(|(id, gpus)| waiting(id, *gpus, START)).collect();
        let decision = decide(&situation, &policy, START);
        let launches = decision.actions.iter().map(|action| match action {
            Action::Launch { offer, serves, .. } => (offer, serves),
            other => panic!("{other:?}"),
        });
        let launches: Vec<_> = launches.collect();
        let mut answered = BTreeSet::new();
        let served = launches.iter().flat_map(|(_, serves)| serves.iter());
        for id in served.chain(decision.unserved.iter().map(|(id, _)| id)) {
            prop_assert!(answered.insert(*id), "{id} twice");
        }
        prop_assert_eq!(answered.len(), asked.len());
        prop_assert!(launches.len() <= max_instances as usize);
        let gpus: usize = launches.iter().map(|(offer, _)| offer.gpus.len()).sum();
        prop_assert!(max_gpus == 0 || gpus <= max_gpus as usize);
        let price: u64 = launches.iter().map(|(offer, _)| offer.price_microdollars_per_hour).sum();
        prop_assert!(hourly == 0 || price <= hourly);
    }

    #[test]
    fn no_history_passes_the_budget_of_a_day(
        jobs in proptest::collection::vec((0_u64..600, 0_u64..5, 1_u64..600), 1..40),
        budget in 100_000_u64..20_000_000,
    ) {
        let policy = ScalePolicy {
            max_instances: 20,
            max_microdollars_per_day: budget,
            ..ScalePolicy::default()
        };
        let mut world = World::new(policy);
        let mut minute_of_all = 0;
        for minute in 0..1_430 {
            for (id, (_, gpus, minutes)) in (0..).zip(&jobs).filter(|(_, job)| job.0 == minute) {
                world.submit(id, *gpus, *minutes);
            }
            world.decide();
            let machines = world.situation.machines.iter();
            let prices = machines.map(|one| one.offer.price_microdollars_per_hour);
            minute_of_all = minute_of_all.max(prices.sum::<u64>() / 60);
            world.pass();
            prop_assert!(world.microdollars <= budget + minute_of_all, "{} of {budget}", world.microdollars);
        }
    }

    #[test]
    fn nobody_is_moved_to_and_fro(
        used in proptest::collection::vec(0_u64..5, 2..6),
        price in 600_000_u64..3_000_000,
        hours in 100_u64..400,
    ) {
        let mut workshop = Workshop::new(&used, price, hours);
        for _ in 0..48 {
            workshop.pass();
        }
        // Who is moved goes where more are, or to a machine of his own, and then stays.
        let most = workshop.moves.values().max().copied().unwrap_or(0);
        prop_assert!(most <= used.len(), "{:?}", workshop.moves);
        prop_assert_eq!(workshop.situation.waiting, []);
    }

    #[test]
    fn no_load_however_it_swings_makes_machines_come_and_go(
        period in 1_u64..180,
        batch in 1_u64..4,
        minutes in 1_u64..90,
    ) {
        let mut world = World::new(ScalePolicy { max_instances: 50, ..ScalePolicy::default() });
        let (mut submitted, mut quiet) = (0, 0);
        // Where more comes than the limit lets work, it takes longer than the day.
        for minute in 0.. {
            if minute < 720 && minute % period == 0 {
                for _ in 0..batch {
                    submitted += 1;
                    world.submit(submitted, 1, minutes);
                }
            }
            world.decide();
            world.pass();
            let situation = &world.situation;
            let works = situation.machines.iter().any(|one| !one.running.is_empty());
            quiet = if minute < 720 || works || !situation.waiting.is_empty() { 0 } else { quiet + 1 };
            if quiet == 360 {
                break;
            }
            prop_assert!(minute < 10_000, "{} wait for ever", situation.waiting.len());
        }
        // One for each at the worst, and one more for who comes next.
        prop_assert!(world.launches <= 2 * submitted, "{} for {submitted}", world.launches);
        prop_assert!(world.situation.machines.is_empty(), "machines are left when all is over");
    }
}
