//! A machine is rented for an experiment, used and given back, while the leader dies at any moment between a wish and its
//! answer: the real decisions over the real state, with a simulated provider.

mod calls;
mod cloud;
mod leader;

use std::collections::{BTreeMap, BTreeSet};

use autoscaler::{Listing, Patience, Reconciler};
use membership::View;
use state_machine::{
    AdmitNode, AttemptEnd, AttemptReport, ClusterState, Command, ExperimentPhase, FoundCluster,
    InstanceNews, InstancePhase, LogEntry, NoteInstance, NoteOffers, Outcome, ReportAttempt,
    SetScalePolicy, SubmitExperiment,
};
use types::{
    AttemptToken, Author, Cause, CauseKind, ClusterId, DurationMs, InstanceId, LogIndex,
    MachineOffer, NodeId, Policy, ResourceRequest, ScalePolicy, Timestamp,
};

use crate::Random;
use crate::clients::spec;
use crate::decisions::{facts, node_id, report};
use crate::placement::TraceNode;
use calls::{Answer, Call};
use cloud::Cloud;

/// When a history begins; any time after the first hours of the calendar.
const BEGIN: u64 = 2_000_000_000;
/// A history that takes longer goes in circles.
const LONGEST: u64 = 4 * 3_600_000;
/// Time between two looks of a leader when nothing happens.
const LOOK: u64 = 1_000;
/// Time between two lists, as a real leader has it while something changes.
const LIST_EVERY: u64 = 10_000;
const PATIENCE: Patience = Patience {
    boot: DurationMs::from_secs(600),
    emptying: DurationMs::from_secs(120),
    strays: DurationMs::from_secs(600),
};
const OWN_END: DurationMs = DurationMs::from_secs(1_800);
const PROVIDER: &str = "cloud";

/// What the leader is in the middle of when it dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    /// A machine is wanted, and the provider's answer is not written down.
    Launching,
    /// A machine is to end, and that it has is not written down.
    Ending,
}

/// How it went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rented {
    /// Machines that the provider started.
    pub machines: usize,
    /// Milliseconds after the next election until state and provider agreed about what runs.
    pub agreed_after_ms: u64,
}

/// A history of one seed. The leader dies at `permille` of the span, as long as that is without a death.
///
/// # Errors
/// A machine too many, one that is left, a disagreement of more than 30 s, or work that is not done, in words.
pub fn rent(seed: u64, span: Span, permille: u64) -> Result<Rented, String> {
    let mut calm = World::new(seed);
    calm.run()?;
    let [from, to] = match span {
        Span::Launching => [calm.marks.wanted, calm.marks.promised],
        Span::Ending => [calm.marks.unwanted, calm.marks.gone],
    };
    let (from, to) = from.zip(to).ok_or("no machine was rented")?;
    let mut world = World::new(seed);
    let death = from + (to - from) * permille.min(999) / 1_000;
    world.after(death - world.now, Event::Death);
    world.run()?;
    let agreed = world.agreed_at.ok_or("state and provider never agreed")?;
    let elected = world.elected_at.ok_or("there was no other leader")?;
    let agreed_after_ms = agreed - elected;
    if agreed_after_ms > 30_000 {
        return Err(format!(
            "state and provider agreed after {agreed_after_ms} ms"
        ));
    }
    Ok(Rented {
        machines: world.cloud.machines.len(),
        agreed_after_ms,
    })
}

/// Moments of a history, on its clock.
#[derive(Clone, Copy, Debug, Default)]
struct Marks {
    wanted: Option<u64>,
    promised: Option<u64>,
    unwanted: Option<u64>,
    gone: Option<u64>,
}

#[derive(Clone, Debug)]
enum Event {
    /// The leader looks at everything, and again after a while.
    Look {
        term: u64,
    },
    /// What a leader proposed is committed; with it gone, perhaps.
    Commit {
        term: u64,
        commands: Vec<Command>,
    },
    /// A call reaches the provider.
    Effect {
        term: u64,
        call: Call,
    },
    /// Its answer reaches the leader.
    Answer {
        term: u64,
        answer: Answer,
    },
    /// The node of a machine asks to join.
    Joins {
        machine: usize,
    },
    /// An attempt has done its work, which its node tells.
    Ends {
        token: AttemptToken,
        node: NodeId,
    },
    Death,
    Election,
}

/// What a leader knows beside the state.
#[derive(Debug, Default)]
struct Leader {
    reconciler: Reconciler,
    lists: BTreeMap<String, Listing>,
    asked_for_list_at: Option<u64>,
    /// Machines that the provider is being asked about.
    asking: BTreeSet<InstanceId>,
    /// What it proposed is not committed yet.
    is_proposing: bool,
}

struct World {
    now: u64,
    random: Random,
    queue: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    state: ClusterState,
    view: View,
    cloud: Cloud,
    term: u64,
    leader: Option<Leader>,
    marks: Marks,
    elected_at: Option<u64>,
    agreed_at: Option<u64>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self {
            now: BEGIN,
            random: Random::new(seed),
            queue: BTreeMap::new(),
            scheduled: 0,
            state: ClusterState::default(),
            view: View::default(),
            cloud: Cloud::default(),
            term: 1,
            leader: Some(Leader::default()),
            marks: Marks::default(),
            elected_at: None,
            agreed_at: None,
        };
        world.apply(Command::FoundCluster(FoundCluster {
            cluster: ClusterId([1; 32]),
            public_key: Vec::new(),
            founder: node_id(0),
            facts: facts(0),
            timing: "lan".to_owned(),
        }));
        let policy = ScalePolicy {
            max_instances: 3,
            ..ScalePolicy::default()
        };
        world.apply(Command::SetScalePolicy(SetScalePolicy { policy }));
        world.apply(Command::NoteOffers(NoteOffers {
            provider: PROVIDER.to_owned(),
            offers: vec![offer()],
        }));
        let resources = ResourceRequest {
            cpu_milli: 8_000,
            ..ResourceRequest::default()
        };
        let spec = spec("x", resources, Policy::default());
        world.apply(Command::SubmitExperiment(Box::new(SubmitExperiment {
            spec,
        })));
        world.after(0, Event::Look { term: 1 });
        world
    }

    fn after(&mut self, delay: u64, event: Event) {
        self.scheduled += 1;
        self.queue.insert((self.now + delay, self.scheduled), event);
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let index = LogIndex(self.state.applied().0 + 1);
        let entry = LogEntry {
            time: Timestamp(self.now),
            author: Author::node(node_id(0)),
            request: None,
            command,
        };
        self.state.apply(index, &entry).outcome
    }

    /// Until the work is done and no machine is left.
    fn run(&mut self) -> Result<(), String> {
        while let Some(((at, _), event)) = self.queue.pop_first() {
            self.now = at;
            if at > BEGIN + LONGEST {
                return Err(format!("not done in time: {}", self.unfinished()));
            }
            self.step(event);
            self.note_marks();
            self.check()?;
            if self.is_over() {
                return Ok(());
            }
        }
        Err(format!("nothing happens any more: {}", self.unfinished()))
    }

    fn step(&mut self, event: Event) {
        match event {
            Event::Look { term } if term == self.term && self.leader.is_some() => {
                self.look();
                self.after(LOOK, Event::Look { term });
            }
            Event::Commit { term, commands } => {
                let leads = term == self.term && self.leader.is_some();
                // What a dead leader proposed may have reached a majority, or a part of it in the order of the log.
                let count = match leads {
                    true => commands.len(),
                    false => self.random.index(commands.len() + 1),
                };
                for command in commands.into_iter().take(count) {
                    self.commit(command);
                }
                if leads && let Some(leader) = &mut self.leader {
                    leader.is_proposing = false;
                    self.look();
                }
            }
            Event::Effect { term, call } => self.answer(term, call),
            Event::Answer { term, answer } if term == self.term => self.hear(answer),
            Event::Joins { machine } => self.join(machine),
            Event::Ends { token, node } => match self.leader {
                Some(_) => {
                    let cause = Cause::new(CauseKind::Finished, Vec::new());
                    let end = AttemptEnd::bare(cause, Timestamp(self.now));
                    self.apply(Command::ReportAttempt(Box::new(ReportAttempt {
                        token,
                        node,
                        rank: 0,
                        report: AttemptReport::without_records(end),
                    })));
                }
                None => self.after(1_000, Event::Ends { token, node }),
            },
            Event::Death => {
                self.leader = None;
                let election = self.random.range(300..2_000);
                self.after(election, Event::Election);
            }
            Event::Election => {
                self.term += 1;
                self.leader = Some(Leader::default());
                self.elected_at = Some(self.now);
                self.after(0, Event::Look { term: self.term });
            }
            Event::Look { .. } | Event::Answer { .. } => {} // Of a leader that is gone.
        }
    }

    fn commit(&mut self, command: Command) {
        let placed = match &command {
            Command::PlaceAttempt(placement) => Some(placement.ranks[0].0.node.clone()),
            _ => None,
        };
        if let (Outcome::Placed(token), Some(node)) = (self.apply(command), placed) {
            let work = self.random.range(1_000..120_000);
            self.after(work, Event::Ends { token, node });
        }
    }

    /// The node of a machine joins with its token, or tries again later.
    fn join(&mut self, machine: usize) {
        let one = self.cloud.machines[machine].clone();
        if one.has_ended {
            return;
        }
        let number = u32::try_from(machine).unwrap_or(u32::MAX) + 1;
        let admit = Command::AdmitNode(AdmitNode {
            token: one.join,
            node: node_id(number),
            facts: facts(number),
        });
        if self.leader.is_none() || matches!(self.apply(admit), Outcome::Refused(_)) {
            self.after(3_000, Event::Joins { machine });
        }
    }

    /// All members that are up report.
    fn report_all(&mut self) {
        let now = Timestamp(self.now);
        let own = TraceNode {
            cpu_milli: 4_000,
            memory_mib: 8 << 10,
            gpus: 0,
            model: String::new(),
        };
        let rented = TraceNode {
            cpu_milli: 16_000,
            ..own.clone()
        };
        let up = (1..).zip(&self.cloud.machines);
        let up = up.filter(|(_, machine)| !machine.has_ended);
        let nodes = up.map(|(number, _)| (number, &rented));
        for (number, node) in nodes.chain([(0, &own)]) {
            let mut report = report(number, node);
            if self.state.node(&report.node).is_some() {
                report.sequence = self.now;
                self.view.observe(report, now);
            }
        }
    }

    fn note_marks(&mut self) {
        let phase = self.state.instances().next().map(|one| one.phase);
        let now = self.now;
        let mark = |mark: &mut Option<u64>, from: InstancePhase| {
            if phase.is_some_and(|phase| phase >= from) {
                mark.get_or_insert(now);
            }
        };
        mark(&mut self.marks.wanted, InstancePhase::Requested);
        mark(&mut self.marks.promised, InstancePhase::Launching);
        mark(&mut self.marks.unwanted, InstancePhase::Draining);
        mark(&mut self.marks.gone, InstancePhase::Gone);
        if self.elected_at.is_some() && self.agreed_at.is_none() && self.agrees() {
            self.agreed_at = Some(now);
        }
    }

    /// The provider runs exactly the machines that the state has and knows by their names.
    fn agrees(&self) -> bool {
        let live = self.state.instances().filter(|one| one.is_live());
        let live: Vec<_> = live.collect();
        let tokens = live.iter().map(|one| self.state.client_token(one.id));
        let paid = self.cloud.paid().map(str::to_owned);
        live.iter().all(|one| one.provider_id.is_some())
            && tokens.collect::<BTreeSet<_>>() == paid.collect()
    }

    /// What must hold at every moment: a machine was written down before it was asked for (invariant 15), and one experiment
    /// takes one machine.
    fn check(&self) -> Result<(), String> {
        for machine in &self.cloud.machines {
            if self.state.instance(machine.instance).is_none() {
                return Err(format!("{} was never written down", machine.client_token));
            }
        }
        match self.cloud.machines.len() {
            0 | 1 => Ok(()),
            count => Err(format!("{count} machines for one experiment")),
        }
    }

    fn is_over(&self) -> bool {
        let mut all = self.state.experiments();
        let is_done = all.all(|one| matches!(one.phase, ExperimentPhase::Ended { .. }));
        let mut rented = self.state.instances();
        let waits_for_leader = self.leader.is_none();
        is_done
            && !waits_for_leader
            && rented.all(|one| !one.is_live())
            && self.cloud.paid().next().is_none()
    }

    fn unfinished(&self) -> String {
        let rented: Vec<_> = self
            .state
            .instances()
            .map(|one| (one.id, one.phase))
            .collect();
        let paid: Vec<_> = self.cloud.paid().collect();
        format!("the state has {rented:?}, the provider runs {paid:?}")
    }
}

fn note(instance: InstanceId, news: InstanceNews) -> Command {
    Command::NoteInstance(NoteInstance { instance, news })
}

fn offer() -> MachineOffer {
    MachineOffer {
        provider: PROVIDER.to_owned(),
        name: "large".to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: 16_000,
        memory_bytes: 8 << 30,
        disk_bytes: 0,
        gpus: Vec::new(),
        price_microdollars_per_hour: 1_000_000,
        boot_ms: DurationMs::from_secs(30),
        minimum_billed_ms: DurationMs::from_secs(60),
    }
}
