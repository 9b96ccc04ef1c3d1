//! A provider of machines as clouds are: calls take their time, answers get lost, lists lag, and a repeated client token
//! starts nothing.

use autoscaler::{ListedMachine, ListedState};
use types::{InstanceId, TokenId};

use crate::Random;

/// A machine that was started.
#[derive(Clone, Debug)]
pub(super) struct CloudMachine {
    pub(super) instance: InstanceId,
    pub(super) client_token: String,
    /// With which its node joins.
    pub(super) join: TokenId,
    launched_at: u64,
    boots_at: u64,
    pub(super) has_ended: bool,
}

/// All machines that it ever started, by their number.
#[derive(Debug, Default)]
pub(super) struct Cloud {
    pub(super) machines: Vec<CloudMachine>,
}

impl Cloud {
    /// The machine of a token: a new one, or the one that it stood for before. New ones tell when they are up.
    pub(super) fn launch(
        &mut self,
        (instance, client_token, join): (InstanceId, String, TokenId),
        now: u64,
        random: &mut Random,
    ) -> (usize, Option<u64>) {
        let mut all = self.machines.iter();
        if let Some(known) = all.position(|one| one.client_token == client_token) {
            return (known, None);
        }
        let boots_at = now + random.range(5_000..60_000);
        self.machines.push(CloudMachine {
            instance,
            client_token,
            join,
            launched_at: now,
            boots_at,
            has_ended: false,
        });
        (self.machines.len() - 1, Some(boots_at))
    }

    /// What it lists: machines that are newer than `lag` are not in it yet.
    pub(super) fn list(&self, now: u64, lag: u64) -> Vec<ListedMachine> {
        let known = self.machines.iter().enumerate();
        let known = known.filter(|(_, one)| one.launched_at + lag <= now);
        let listed = known.map(|(number, one)| ListedMachine {
            id: machine_name(number),
            client_token: one.client_token.clone(),
            state: match one {
                one if one.has_ended => ListedState::Ended,
                one if one.boots_at <= now => ListedState::Running,
                _ => ListedState::Starting,
            },
            ended_because: String::new(),
            ran: None,
            addresses: Vec::new(),
            is_marked: true,
        });
        listed.collect()
    }

    /// Client tokens of the machines that run, or are about to: what is paid.
    pub(super) fn paid(&self) -> impl Iterator<Item = &str> {
        let paid = self.machines.iter().filter(|one| !one.has_ended);
        paid.map(|one| one.client_token.as_str())
    }
}

/// The provider's name of a machine.
pub(super) fn machine_name(number: usize) -> String {
    format!("m-{number}")
}
