//! The wish for a rented machine.

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{Dollars, DurationMs, ExperimentId, InstanceId, MachineOffer, Timestamp, TokenId};

use crate::commands::CreateJoinToken;
use crate::event::Event;
use crate::instances::{Instance, InstancePhase};
use crate::outcome::{Outcome, RefusalCode};
use crate::price_history::PriceHistory;
use crate::state::{ClusterState, Context};

/// Asks for a machine: written down before any provider hears of it (invariant 15).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestInstance {
    /// Which kind.
    pub offer: MachineOffer,
    /// For whom.
    pub serves: Vec<ExperimentId>,
    /// Why, with the arithmetic.
    pub reason: String,
    /// From which its join secret is derived.
    pub ticket: [u8; 16],
    /// The token that it joins with, once.
    pub token: TokenId,
    /// Key that checks its proof.
    pub verifier: [u8; 32],
    /// Until when it may join.
    pub joins_until: Timestamp,
    /// It ends itself when it has heard of no cluster for so long.
    pub end_after_ms: DurationMs,
    /// Where it finds members.
    pub addresses: Vec<String>,
}

impl RequestInstance {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if let Some(paused) = &state.scale_paused {
            let message = messages::scaling_paused(&paused.by);
            return Outcome::refused(RefusalCode::OverBudget, message);
        }
        if let Some(why) = state.scale_limit_reason(&self.offer, context.now) {
            return Outcome::refused(RefusalCode::OverBudget, why);
        }
        if let Some((_, why)) = state.closed_reason(&self.offer.provider, context.now) {
            return Outcome::refused(RefusalCode::NotAllowed, why);
        }
        let token = CreateJoinToken {
            id: self.token.clone(),
            verifier: self.verifier,
            uses: 1,
            expires_at: self.joins_until,
        };
        let made = token.apply(state, context);
        if matches!(made, Outcome::Refused(_)) {
            return made;
        }
        let id = InstanceId(context.index.0);
        let detail = messages::instance_requested(
            &id,
            &describe(&self.offer),
            &Dollars(self.offer.price_microdollars_per_hour),
            &self.reason,
        );
        state.put_instance(Instance {
            id,
            offer: self.offer.clone(),
            reason: self.reason.clone(),
            serves: self.serves.clone(),
            ticket: self.ticket,
            token: self.token.clone(),
            addresses: self.addresses.clone(),
            requested_at: context.now,
            prices: PriceHistory::new(self.offer.price_microdollars_per_hour, context.now),
            end_after_ms: self.end_after_ms,
            ends_by: self.joins_until.max(context.now) + self.end_after_ms,
            alive_at: context.now,
            silent_since: None,
            promised_at: None,
            provider_id: None,
            node: None,
            node_name: String::new(),
            joined_at: None,
            phase: InstancePhase::Requested,
            since: context.now,
            why: self.reason.clone(),
            failures: 0,
            failure: String::new(),
            retry_at: Timestamp(0),
            console: String::new(),
        });
        state.record(context, Action::InstanceRequested, None, detail);
        context.events.push(Event::InstancesChanged);
        Outcome::InstanceRequested(id)
    }
}

/// An offer as people read it.
fn describe(offer: &MachineOffer) -> Message {
    let mut text = messages::offer(&offer.name, &offer.provider);
    if !offer.zone.is_empty() {
        text = messages::in_zone(&text, &offer.zone);
    }
    if offer.spot {
        messages::spot(&text)
    } else {
        text
    }
}
