//! What the leader does with its machines, by the decisions of `autoscaler`.

use autoscaler::{Action, Clocks, Listing, Sight, Step, decide, lessons, situation};
use membership::Health;
use scheduler::{SchedulerConfig, place_next};
use state_machine::{
    Command, EvictNode, EvictedAttempts, Instance, InstanceNews, ReapInstance, RemoveNode,
    RequestInstance,
};
use types::{InstanceId, NodeId, Timestamp};

use super::{Call, Event, LIST_EVERY, OWN_END, PATIENCE, PROVIDER, World, note};

impl World {
    fn clocks(&self) -> Clocks {
        Clocks {
            cluster: Timestamp(self.now),
            steady: Timestamp(self.now),
        }
    }

    /// What the leader does on each change: decides, and when nothing new is to be written down, takes machines further.
    pub(super) fn look(&mut self) {
        if self
            .leader
            .as_ref()
            .is_none_or(|leader| leader.is_proposing)
        {
            return;
        }
        let now = Timestamp(self.now);
        let config = SchedulerConfig {
            clock: now,
            ..SchedulerConfig::default()
        };
        self.report_all();
        let placements = place_next(&self.state, &self.view, now, &config);
        let mut commands: Vec<_> = placements.into_iter().map(Command::PlaceAttempt).collect();
        let situation = situation(&self.state, &self.view, (now, now), &config);
        let decision = decide(&situation, self.state.scale_policy(), now);
        for action in decision.actions {
            commands.push(self.command_for(action));
        }
        let lessons = lessons(&self.state, &self.view, (now, now));
        commands.extend(lessons.into_iter().map(|(id, news)| note(id, news)));
        if commands.is_empty() {
            commands = self.advance();
        }
        self.propose(commands);
    }

    fn propose(&mut self, commands: Vec<Command>) {
        if commands.is_empty() {
            return;
        }
        if let Some(leader) = &mut self.leader {
            leader.is_proposing = true;
        }
        let delay = self.random.range(1..30);
        let term = self.term;
        self.after(delay, Event::Commit { term, commands });
    }

    fn command_for(&mut self, action: Action) -> Command {
        let (instance, reason, evacuate) = match action {
            Action::Launch {
                offer,
                serves,
                reason,
            } => {
                let number = self.random.draw();
                let ticket = u128::from(number).to_le_bytes();
                let token = format!("t-{number:x}").replace('0', "z");
                return Command::RequestInstance(Box::new(RequestInstance {
                    joins_until: Timestamp(self.now) + PATIENCE.boot_of(&offer),
                    end_after_ms: OWN_END,
                    offer,
                    serves,
                    reason,
                    ticket,
                    token: token.parse().expect("a token id"),
                    verifier: [0; 32],
                    addresses: Vec::new(),
                }));
            }
            Action::Close { instance, reason } => {
                return note(instance, InstanceNews::Close { reason });
            }
            Action::Retire { instance, reason } => (instance, reason, false),
            Action::Evacuate { instance, reason } => (instance, reason, true),
        };
        note(instance, InstanceNews::Drain { reason, evacuate })
    }

    fn hears(&self, machine: &Instance) -> bool {
        let node = machine.node.as_ref();
        let health = node.map(|node| self.view.health(node, Timestamp(self.now)));
        health == Some(Health::Live)
    }

    fn sight_of<'a>(&self, machine: &Instance, listing: Option<&'a Listing>) -> Sight<'a> {
        Sight {
            listing,
            is_heard: self.hears(machine),
            is_voter: false,
        }
    }

    /// Asks for lists, takes every machine a step further, and ends those that nobody wants: what is to be written down.
    fn advance(&mut self) -> Vec<Command> {
        let Some(mut leader) = self.leader.take() else {
            return Vec::new();
        };
        if leader
            .asked_for_list_at
            .is_none_or(|at| at + LIST_EVERY <= self.now)
        {
            leader.asked_for_list_at = Some(self.now);
            self.call(Call::List);
        }
        let clocks = self.clocks();
        let live = self.state.instances().filter(|one| one.is_live());
        let live: Vec<Instance> = live.cloned().collect();
        let mut commands = Vec::new();
        for one in live {
            let sight = self.sight_of(&one, leader.lists.get(PROVIDER));
            let step = leader
                .reconciler
                .step(&self.state, &one, sight, clocks, &PATIENCE);
            let Some(step) = step else { continue };
            let call = match step {
                Step::Launch => {
                    Call::Launch(one.id, self.state.client_token(one.id), one.token.clone())
                }
                Step::Terminate { provider_id } => Call::Terminate(one.id, provider_id),
                Step::Note(news) => {
                    commands.push(note(one.id, news));
                    continue;
                }
                Step::GiveUp { reason } => {
                    let console = "nothing".to_owned();
                    commands.push(note(one.id, InstanceNews::Terminate { reason, console }));
                    continue;
                }
                Step::Evict { node, reason, then } => {
                    commands.push(evict(node, reason, EvictedAttempts::Now(Vec::new())));
                    commands.push(note(one.id, then));
                    continue;
                }
                Step::Expel { node, reason } => {
                    commands.push(evict(node, reason, EvictedAttempts::WhenLeasesEnd));
                    continue;
                }
                Step::Remove { node, reason, then } => {
                    commands.push(Command::RemoveNode(RemoveNode { node, reason }));
                    commands.push(note(one.id, then));
                    continue;
                }
            };
            if leader.asking.insert(one.id) {
                self.call(call);
            }
        }
        let strays = leader
            .reconciler
            .strays(&self.state, &leader.lists, clocks, &PATIENCE);
        for stray in strays {
            commands.push(Command::ReapInstance(ReapInstance {
                provider: stray.provider,
                provider_id: stray.id.clone(),
                client_token: stray.client_token,
                reason: stray.reason.to_owned(),
            }));
            self.call(Call::Terminate(InstanceId(0), stray.id));
        }
        self.leader = Some(leader);
        commands
    }
}

fn evict(node: NodeId, reason: String, attempts: EvictedAttempts) -> Command {
    Command::EvictNode(Box::new(EvictNode {
        node,
        reason,
        attempts,
    }))
}
