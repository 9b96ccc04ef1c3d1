//! The rented machines of the baseline policies, which have no scheduler, and what they cost.

use std::collections::{BTreeMap, BTreeSet};

use scheduler::{Held, MachineRoom, cost};
use types::{DurationMs, MachineOffer, Timestamp};

use capacity::Job;

/// Something that happens; of those at one moment, the first in this order goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// A job is over.
    Ended(usize),
    /// A machine takes work.
    Ready(usize),
    /// A job comes.
    Arrived(usize),
}

/// A job on a machine.
#[derive(Clone, Debug)]
pub(crate) struct Tenant {
    pub(crate) job: usize,
    pub(crate) since: Timestamp,
    held: Held,
}

/// A machine that is paid for.
#[derive(Clone, Debug)]
pub(crate) struct Rented<'a> {
    pub(crate) offer: &'a MachineOffer,
    pub(crate) asked_at: Timestamp,
    pub(crate) ready_at: Timestamp,
    /// For whom it was started.
    pub(crate) serves: Vec<usize>,
    pub(crate) tenants: Vec<Tenant>,
    pub(crate) room: MachineRoom,
    pub(crate) idle_since: Option<Timestamp>,
}

/// All of it.
#[derive(Debug)]
pub(crate) struct Fleet<'a> {
    pub(crate) jobs: &'a [Job],
    pub(crate) now: Timestamp,
    /// By their numbers.
    pub(crate) machines: BTreeMap<usize, Rented<'a>>,
    /// Jobs that have come and not started, in this order.
    pub(crate) waiting: BTreeSet<usize>,
    /// Time from the request to the first job, for each machine in turn.
    boots: Vec<DurationMs>,
    events: BTreeSet<(Timestamp, Event)>,
    where_is: BTreeMap<usize, usize>,
    asked: usize,
    pub(crate) microdollars: u64,
    pub(crate) waits: Vec<DurationMs>,
}

impl<'a> Fleet<'a> {
    /// `boots` are drawn from in turn.
    pub(crate) fn new(jobs: &'a [Job], boots: Vec<DurationMs>) -> Self {
        let arrivals = jobs.iter().enumerate();
        Self {
            jobs,
            now: Timestamp(0),
            machines: BTreeMap::new(),
            waiting: BTreeSet::new(),
            boots,
            events: arrivals
                .map(|(at, job)| (job.arrival, Event::Arrived(at)))
                .collect(),
            where_is: BTreeMap::new(),
            asked: 0,
            microdollars: 0,
            waits: vec![DurationMs(0); jobs.len()],
        }
    }

    /// Goes on to the next event, or to `look` if nothing happens before; nothing: all is over.
    pub(crate) fn next(&mut self, look: Option<Timestamp>) -> Option<Option<Event>> {
        let Some((at, event)) = self.events.first().copied() else {
            // Those that wait may get a machine later.
            self.now = look.filter(|_| !self.waiting.is_empty())?.max(self.now);
            return Some(None);
        };
        if let Some(look) = look.filter(|look| *look < at) {
            self.now = look.max(self.now);
            return Some(None);
        }
        self.events.pop_first();
        self.now = at;
        match event {
            Event::Ended(job) => self.end(job),
            Event::Ready(machine) => {
                if let Some(machine) = self.machines.get_mut(&machine) {
                    machine.idle_since = Some(at);
                }
            }
            Event::Arrived(job) => {
                self.waiting.insert(job);
            }
        }
        Some(Some(event))
    }

    pub(crate) fn launch(&mut self, offer: &'a MachineOffer, serves: Vec<usize>) -> usize {
        let number = self.asked;
        self.asked += 1;
        let ready_at = self.now + self.boots[number % self.boots.len()];
        self.events.insert((ready_at, Event::Ready(number)));
        let machine = Rented {
            offer,
            asked_at: self.now,
            ready_at,
            serves,
            tenants: Vec::new(),
            room: MachineRoom::of(offer),
            idle_since: None,
        };
        self.machines.insert(number, machine);
        number
    }

    /// Ends a machine, which must be empty.
    pub(crate) fn terminate(&mut self, number: usize) {
        let Some(machine) = self.machines.remove(&number) else {
            return;
        };
        assert!(
            machine.tenants.is_empty(),
            "a job runs on a machine that ends"
        );
        let paid = self
            .now
            .since(machine.asked_at)
            .max(machine.offer.minimum_billed_ms);
        self.microdollars += cost(machine.offer.price_microdollars_per_hour, paid);
    }

    /// Whether the job could start there now.
    pub(crate) fn has_room(&self, machine: &Rented<'a>, job: usize) -> bool {
        machine.ready_at <= self.now && machine.room.fits(machine.offer, &self.jobs[job].kind.needs)
    }

    pub(crate) fn start(&mut self, job: usize, number: usize) {
        let (now, needs) = (self.now, &self.jobs[job].kind.needs);
        let Some(machine) = self.machines.get_mut(&number) else {
            return;
        };
        let held = machine.room.take(machine.offer, needs);
        let held = held.expect("the policy looked for room");
        assert!(
            machine.ready_at <= now,
            "a job starts on a machine that boots"
        );
        machine.tenants.push(Tenant {
            job,
            since: now,
            held,
        });
        machine.idle_since = None;
        self.waiting.remove(&job);
        self.where_is.insert(job, number);
        self.waits[job] = now.since(self.jobs[job].arrival);
        let end = now + self.jobs[job].duration;
        self.events.insert((end, Event::Ended(job)));
    }

    fn end(&mut self, job: usize) {
        let number = self.where_is.remove(&job);
        let machine = number.and_then(|number| self.machines.get_mut(&number));
        let Some(machine) = machine else {
            return;
        };
        let Some(at) = machine.tenants.iter().position(|tenant| tenant.job == job) else {
            return;
        };
        let tenant = machine.tenants.remove(at);
        machine.room.give_back(&tenant.held);
        if machine.tenants.is_empty() {
            machine.idle_since = Some(self.now);
        }
    }

    /// Ends all that is left when nothing comes any more.
    pub(crate) fn close(&mut self) {
        let left: Vec<_> = self.machines.keys().copied().collect();
        for number in left {
            self.terminate(number);
        }
    }
}
