//! Calls to the provider on their way there and back.

use autoscaler::Listing;
use state_machine::InstanceNews;
use types::{InstanceId, Timestamp, TokenId};

use super::cloud::machine_name;
use super::{Event, PROVIDER, World, note};

/// A call without an answer is given up after this.
const DEADLINE: u64 = 10_000;

#[derive(Clone, Debug)]
pub(super) enum Call {
    List,
    Launch(InstanceId, String, TokenId),
    Terminate(InstanceId, String),
}

#[derive(Clone, Debug)]
pub(super) enum Answer {
    Listed(Listing),
    Launched(InstanceId, String),
    Ended(InstanceId),
    /// Nothing came within the deadline, whatever was done.
    Silence(InstanceId),
}

impl World {
    pub(super) fn call(&mut self, call: Call) {
        let delay = self.random.range(20..1_500);
        let term = self.term;
        self.after(delay, Event::Effect { term, call });
    }

    /// The provider does it, and answers; some answers are lost.
    pub(super) fn answer(&mut self, term: u64, call: Call) {
        let (subject, answer) = match call {
            Call::List => {
                let lag = self.random.range(0..8_000);
                let machines = self.cloud.list(self.now, lag);
                let asked_at = Timestamp(self.now.saturating_sub(1_500));
                (None, Answer::Listed(Listing { asked_at, machines }))
            }
            Call::Launch(id, client_token, join) => {
                let wish = (id, client_token, join);
                let (machine, boots_at) = self.cloud.launch(wish, self.now, &mut self.random);
                if let Some(at) = boots_at {
                    self.after(at - self.now, Event::Joins { machine });
                }
                (Some(id), Answer::Launched(id, machine_name(machine)))
            }
            Call::Terminate(id, name) => {
                let machines = self.cloud.machines.iter_mut().enumerate();
                for (number, machine) in machines {
                    machine.has_ended |= machine_name(number) == name;
                }
                (Some(id), Answer::Ended(id))
            }
        };
        let lost = subject.filter(|_| self.random.chance(100));
        let (delay, answer) = match lost {
            Some(id) => (DEADLINE, Answer::Silence(id)),
            None => (self.random.range(20..1_500), answer),
        };
        self.after(delay, Event::Answer { term, answer });
    }

    pub(super) fn hear(&mut self, answer: Answer) {
        let Some(leader) = &mut self.leader else {
            return;
        };
        let news = match answer {
            Answer::Listed(listing) => {
                leader.lists.insert(PROVIDER.to_owned(), listing);
                None
            }
            Answer::Launched(id, provider_id) => {
                leader.asking.remove(&id);
                Some((id, InstanceNews::Launched { provider_id }))
            }
            Answer::Ended(id) => {
                leader.asking.remove(&id);
                leader.asked_for_list_at = None;
                None
            }
            Answer::Silence(id) => {
                leader.asking.remove(&id);
                let (message, retry_at) = ("no answer".to_owned(), Timestamp(self.now + 1_000));
                Some((id, InstanceNews::CallFailed { message, retry_at }))
            }
        };
        // As on a real leader, answers are proposed beside everything else.
        if let Some((id, news)) = news {
            let commands = vec![note(id, news)];
            let delay = self.random.range(1..30);
            let term = self.term;
            self.after(delay, Event::Commit { term, commands });
        } else {
            self.look();
        }
    }
}
