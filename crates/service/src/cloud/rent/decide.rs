//! What to rent and what to give back, proposed.

use std::time::Duration;

use autoscaler::Action;
use state_machine::{Command, InstanceNews, NoteInstance, RequestInstance};
use types::{ExperimentId, InstanceId, MachineOffer, Timestamp};

use super::Renting;
use crate::auth::tokens::random_token_id;
use crate::error::ServiceError;
use crate::handle::{Handle, now, view_now};

impl Handle {
    /// Decides and proposes; says when time alone may change the decision.
    pub(super) async fn decide_machines(&self, renting: &Renting) -> Option<Duration> {
        let state = self.consensus().state();
        let clock = self.cluster_time();
        let situation = {
            let config = self.scheduler_config(&state);
            autoscaler::situation(&state, &self.view(), (clock, view_now()), &config)
        };
        // What is not tried now is tried later: the decision says when.
        let has_offers = !situation.offers.is_empty() || !situation.resting.is_empty();
        if situation.machines.is_empty() && !has_offers {
            return None;
        }
        let decision = autoscaler::decide(&situation, state.scale_policy(), clock);
        let paused = state.scale_paused().is_some();
        for action in decision.actions {
            let done = match action {
                Action::Launch {
                    offer,
                    serves,
                    reason,
                } if !paused => self.request_machine(renting, offer, serves, reason).await,
                Action::Launch { .. } => continue,
                Action::Close { instance, reason } => {
                    self.tell_of(renting, instance, InstanceNews::Close { reason })
                        .await
                }
                Action::Retire { instance, reason } => {
                    self.drain_machine(renting, instance, reason, false).await
                }
                Action::Evacuate { instance, reason } => {
                    self.drain_machine(renting, instance, reason, true).await
                }
            };
            if let Err(error) = done {
                // It comes again with the next look, decided from what is so by then.
                tracing::debug!(%error, "decision about machines refused");
            }
        }
        let next = decision.look_again_at?;
        Some(Duration::from_millis(next.since(clock).0).max(Duration::from_millis(100)))
    }

    /// Writes down that a machine is wanted, with all that is sent to the provider; [`Self::advance_machines`] sends it.
    async fn request_machine(
        &self,
        renting: &Renting,
        offer: MachineOffer,
        serves: Vec<ExperimentId>,
        reason: String,
    ) -> Result<(), ServiceError> {
        let ticket: [u8; 16] = rand::random();
        let token = random_token_id()?;
        let text = self.instance_token(&ticket, &token, self.joining_addresses())?;
        let patience = self.patience().boot_of(&offer);
        let request = RequestInstance {
            verifier: text.verifier(),
            addresses: text.addresses,
            joins_until: Timestamp(now().0 + patience.0),
            end_after_ms: self.inner.config.rent.end_after,
            offer,
            serves,
            reason,
            ticket,
            token,
        };
        let command = Command::RequestInstance(Box::new(request));
        self.propose_in_term(command, renting.term).await.map(drop)
    }

    async fn drain_machine(
        &self,
        renting: &Renting,
        instance: InstanceId,
        reason: String,
        evacuate: bool,
    ) -> Result<(), ServiceError> {
        let news = InstanceNews::Drain { reason, evacuate };
        self.tell_of(renting, instance, news).await
    }

    /// Writes down what is new about a machine, if this node still leads.
    pub(super) async fn tell_of(
        &self,
        renting: &Renting,
        instance: InstanceId,
        news: InstanceNews,
    ) -> Result<(), ServiceError> {
        let command = Command::NoteInstance(NoteInstance { instance, news });
        self.propose_in_term(command, renting.term).await.map(drop)
    }
}
