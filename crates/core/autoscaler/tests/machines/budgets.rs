//! Budgets against the bill that the cloud itself keeps, through the real state, scheduler, decisions and steps.

use std::collections::BTreeMap;

use autoscaler::{Action, Clocks, ListedMachine, ListedState, Listing, Reconciler, Sight, Step};
use proptest::prelude::*;
use scheduler::{SchedulerConfig, place_next};
use state_machine::{
    AdmitNode, Command, Day, EvictNode, EvictedAttempts, Instance, InstanceNews, NoteInstance,
    NoteOffers, SetScalePolicy,
};
use types::{DurationMs, InstanceId, MachineOffer, ScalePolicy, Timestamp};

use super::{Lab, MINUTE, PATIENCE, facts, node, offer};

/// Time between two looks.
const TICK: u64 = 20_000;
/// Two hours of them.
const TICKS: u64 = 360;
/// Millionths of a dollar for a tick of a machine at first: $1.80 an hour.
const PRICE: u64 = 10_000;

#[derive(Clone, Copy, Debug)]
enum Event {
    /// One that needs a machine, never ends, and does not go when it is told to.
    Submit,
    /// The price of spot machines becomes so many percent of the first.
    Price(u64),
    /// The cloud takes a machine back.
    Death,
    Election,
    /// The provider answers nothing for so many ticks, unless it does not already.
    Outage(u64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => Just(Event::Submit),
        // What budgets keep for the end of machines is reckoned at the price of the moment.
        1 => (96_u64..=104).prop_map(Event::Price),
        1 => Just(Event::Death),
        1 => Just(Event::Election),
        2 => (1..=5 * MINUTE / TICK).prop_map(Event::Outage),
    ]
}

struct World {
    lab: Lab,
    reconciler: Reconciler,
    listing: Option<Listing>,
    /// Machines at the cloud: since when, and for how long if they have ended. Only the cloud ends them.
    cloud: BTreeMap<InstanceId, (Timestamp, Option<DurationMs>)>,
    price: u64,
    down_until: Timestamp,
    bill: BTreeMap<Day, u64>,
}

fn name(number: u64) -> String {
    format!("n{number}").replace('0', "z")
}

impl World {
    fn new(begin: Timestamp, policy: ScalePolicy) -> Self {
        let mut lab = Lab::founded(begin);
        lab.apply(Command::SetScalePolicy(SetScalePolicy { policy }));
        Self {
            lab,
            reconciler: Reconciler::default(),
            listing: None,
            cloud: BTreeMap::new(),
            price: PRICE,
            down_until: Timestamp(0),
            bill: BTreeMap::new(),
        }
    }

    fn running(&self) -> Vec<InstanceId> {
        let running = self.cloud.iter().filter(|(_, (_, ran))| ran.is_none());
        running.map(|(id, _)| *id).collect()
    }

    fn end(&mut self, id: InstanceId) {
        let (since, ran) = self.cloud.get_mut(&id).expect("it was started");
        ran.get_or_insert(self.lab.now.since(*since));
    }

    fn happen(&mut self, event: Event) {
        let now = self.lab.now;
        match event {
            Event::Submit => drop(self.lab.submit(12 << 30)),
            Event::Price(percent) if now >= self.down_until => self.price = PRICE * percent / 100,
            Event::Death => self
                .running()
                .into_iter()
                .take(1)
                .for_each(|id| self.end(id)),
            Event::Election => (self.reconciler, self.listing) = Default::default(),
            Event::Outage(ticks) if now > self.down_until => {
                self.down_until = now + DurationMs(ticks * TICK)
            }
            Event::Price(_) | Event::Outage(_) => {}
        }
    }

    fn tick(&mut self) {
        if self.lab.now >= self.down_until {
            self.hear_cloud();
        }
        for id in self.running() {
            let instance = self.lab.state.instance(id).expect("it was asked for");
            if instance.is_starting() && self.lab.now >= self.cloud[&id].0 + offer().boot_ms {
                let (token, node, facts) = (
                    instance.token.clone(),
                    node(&name(id.0)),
                    facts(&name(id.0)),
                );
                self.lab
                    .apply(Command::AdmitNode(AdmitNode { token, node, facts }));
            }
            self.lab.report_of(&name(id.0), 16 << 30, false);
        }
        self.decide();
        let live = self.lab.state.instances().filter(|one| one.is_live());
        for id in live.map(|one| one.id).collect::<Vec<_>>() {
            while let Some(news) = self.advance(id) {
                self.note(id, news);
            }
        }
        let cost = self.price * self.running().len() as u64;
        *self.bill.entry(Day::of(self.lab.now)).or_default() += cost;
        self.lab.now = self.lab.now + DurationMs(TICK);
    }

    fn hear_cloud(&mut self) {
        let offers = vec![MachineOffer {
            spot: true,
            price_microdollars_per_hour: self.price * 60 * MINUTE / TICK,
            ..offer()
        }];
        let provider = offer().provider;
        self.lab
            .apply(Command::NoteOffers(NoteOffers { provider, offers }));
        let machines = self.cloud.iter().map(|(id, (_, ran))| ListedMachine {
            id: id.to_string(),
            client_token: self.lab.state.client_token(*id),
            state: ran.map_or(ListedState::Running, |_| ListedState::Ended),
            ended_because: String::new(),
            ran: *ran,
            addresses: Vec::new(),
            is_marked: true,
        });
        self.listing = Some(Listing {
            asked_at: self.lab.now,
            machines: machines.collect(),
        });
    }

    fn note(&mut self, instance: InstanceId, news: InstanceNews) {
        self.lab
            .apply(Command::NoteInstance(NoteInstance { instance, news }));
    }

    fn decide(&mut self) {
        let lab = &mut self.lab;
        for placement in place_next(&lab.state, &lab.view, lab.now, &SchedulerConfig::default()) {
            lab.apply(Command::PlaceAttempt(placement));
        }
        for action in lab.decide().actions {
            let evacuate = matches!(action, Action::Evacuate { .. });
            match action {
                Action::Launch { offer, serves, .. } => {
                    let token = format!("t-{}", name(self.lab.state.applied().0));
                    self.lab.ask(&token, offer, serves);
                }
                Action::Close { instance, reason } => {
                    self.note(instance, InstanceNews::Close { reason })
                }
                Action::Retire { instance, reason } | Action::Evacuate { instance, reason } => {
                    self.note(instance, InstanceNews::Drain { reason, evacuate });
                }
            }
        }
    }

    /// Takes the next step of a machine; what is to be written down then.
    fn advance(&mut self, id: InstanceId) -> Option<InstanceNews> {
        let (state, now) = (&self.lab.state, self.lab.now);
        let instance: &Instance = state.instance(id).filter(|one| one.is_live())?;
        let is_heard = instance.node.is_some() && self.running().contains(&id);
        let sight = Sight {
            listing: self.listing.as_ref(),
            is_heard,
            is_voter: false,
        };
        let clocks = Clocks {
            cluster: now,
            steady: now,
        };
        match self
            .reconciler
            .step(state, instance, sight, clocks, &PATIENCE)?
        {
            Step::Launch if now >= self.down_until => {
                self.cloud.insert(id, (now, None));
                Some(InstanceNews::Launched {
                    provider_id: id.to_string(),
                })
            }
            Step::Terminate { .. } if now >= self.down_until => {
                self.end(id);
                None
            }
            Step::Launch | Step::Terminate { .. } | Step::Expel { .. } => None,
            Step::Note(news) => Some(news),
            Step::GiveUp { reason } => Some(InstanceNews::Terminate {
                reason,
                console: String::new(),
            }),
            Step::Evict { node, reason, then } | Step::Remove { node, reason, then } => {
                let attempts = EvictedAttempts::Now(Vec::new());
                self.lab.apply(Command::EvictNode(Box::new(EvictNode {
                    node,
                    reason,
                    attempts,
                })));
                Some(then)
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn no_events_pass_a_budget_by_more_than_a_billing_unit(
        events in proptest::collection::vec((0..TICKS, event()), 5..60),
        // Midnight is an hour later, on 30 or 31 January.
        day in 30_u32..=31,
        daily in 600_000_u64..5_000_000,
        monthly in 600_000_u64..8_000_000,
        hourly in prop_oneof![Just(0), Just(5_400_000)],
    ) {
        let policy = ScalePolicy {
            max_instances: 5,
            max_microdollars_per_hour: hourly,
            max_microdollars_per_day: daily,
            max_microdollars_per_month: monthly,
            ..ScalePolicy::default()
        };
        let mut world = World::new(Day(day).start() - DurationMs(60 * MINUTE), policy);
        world.happen(Event::Submit);
        // The least that is billed, a minute, of as many machines as ran at once.
        let mut unit = 0;
        for tick in 0..TICKS {
            world.tick();
            unit = unit.max(world.price * world.running().len() as u64 * MINUTE / TICK);
            events.iter().filter(|(at, _)| *at == tick).for_each(|(_, event)| world.happen(*event));
        }
        prop_assert!(unit > 0, "nothing was rented");
        for (day, spent) in &world.bill {
            let month = world.bill.iter().filter(|(other, _)| other.month() == day.month());
            let month: u64 = month.map(|(_, spent)| spent).sum();
            prop_assert!(*spent <= daily + unit && month <= monthly + unit, "{:?}", world.bill);
        }
    }
}
