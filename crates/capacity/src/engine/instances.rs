//! The part of the cloud provider: launching, booting, interrupting and billing instances.

use autoscaler::{Action, Decision, decide, situation};
use state_machine::{
    Blame, Command, Instance, InstanceNews, InstancePhase, NoteInstance, Outcome, RemoveNode,
    RequestInstance,
};
use types::{DurationMs, ExperimentId, InstanceId, MachineOffer};

use super::attempts::Attempt;
use super::cluster::{Node, VIEW_NOW, token_id};
use super::{Engine, Event};
use crate::error::Error;
use crate::fleet::Zone;
use crate::numbers::{DAY_MS, whole};

/// A simulated instance never loses contact, so it never shuts itself down.
const FOR_EVER: DurationMs = DurationMs(1_000 * 365 * DAY_MS);

impl Engine<'_> {
    /// Makes one decision of the autoscaler. Returns whether the scheduler and the autoscaler must decide again at once.
    pub(super) fn autoscale(&mut self) -> Result<bool, Error> {
        if !self.fleet.autoscales() {
            self.next_decision = None;
            return Ok(false);
        }
        self.release_drained()?;
        if self.is_quiet && self.cluster.state.waiting_count() == 0 && !self.has_budget() {
            return Ok(false);
        }
        self.record_checkpoints()?;
        let decision = self.decide();
        let zones = self.fleet.cloud.zones.iter();
        let times = zones.filter_map(|zone| zone.changes_after(self.now));
        let next = times.chain(decision.look_again_at).min();
        self.next_decision = next.map(|at| at.max(self.now + DurationMs(1)));
        let mut is_unsettled = false;
        for action in decision.actions {
            is_unsettled |= self.act(action)?;
        }
        Ok(is_unsettled)
    }

    fn decide(&mut self) -> Decision {
        let (cluster, policy) = (&mut self.cluster, &self.fleet.policy);
        cluster.prepare_decision();
        let applied = cluster.state.applied();
        let known = self.seen.take().filter(|(index, _)| *index == applied);
        let clocks = (self.now, VIEW_NOW);
        let seen = known.map_or_else(
            || situation(&cluster.state, &cluster.view, clocks, &cluster.config),
            |(_, seen)| seen,
        );
        let decision = decide(&seen, policy, self.now);
        if self.cluster.state.waiting_count() == 0 && seen.resting.is_empty() && !self.has_budget()
        {
            self.seen = Some((applied, seen));
        }
        decision
    }

    fn has_budget(&self) -> bool {
        let policy = &self.fleet.policy;
        policy.has_parts()
            || policy.max_microdollars_per_day > 0
            || policy.max_microdollars_per_month > 0
    }

    /// Returns whether the action may lead to another one at once.
    fn act(&mut self, action: Action) -> Result<bool, Error> {
        match action {
            Action::Launch { offer, serves, .. } => return self.launch(&offer, serves),
            Action::Close { instance, reason } => {
                self.note(instance, InstanceNews::Close { reason })?
            }
            Action::Retire { instance, .. } => {
                self.release(instance)?;
                return Ok(self.cluster.state.waiting_count() > 0
                    || self.running.values().any(Attempt::has_checkpoint));
            }
            Action::Evacuate { instance, .. } => self.evacuate(instance)?,
        }
        Ok(true)
    }

    fn note(&mut self, instance: InstanceId, news: InstanceNews) -> Result<(), Error> {
        let note = Command::NoteInstance(NoteInstance { instance, news });
        self.cluster.require("news of an instance", note)
    }

    /// Returns whether the zone had no capacity, so that another offer must be chosen.
    fn launch(&mut self, offer: &MachineOffer, serves: Vec<ExperimentId>) -> Result<bool, Error> {
        let is_available = self
            .zone_of(offer)
            .is_none_or(|zone| self.spot_instances(zone).len() < zone.at(self.now) as usize);
        let request = RequestInstance {
            offer: offer.clone(),
            serves,
            reason: String::new(),
            ticket: [0; 16],
            token: token_id(self.cluster.state.applied().0),
            verifier: [0; 32],
            joins_until: self.now + FOR_EVER,
            end_after_ms: DurationMs(0),
            addresses: Vec::new(),
        };
        let request = Command::RequestInstance(Box::new(request));
        let Outcome::InstanceRequested(id) = self.cluster.apply_as(None, request) else {
            return Ok(false);
        };
        if !is_available {
            let (reason, blame) = ("no capacity".to_owned(), Blame::Kind);
            return self
                .note(id, InstanceNews::Gone { reason, blame })
                .map(|()| true);
        }
        let provider_id = String::new();
        self.note(id, InstanceNews::Launched { provider_id })?;
        self.meter.launch(offer);
        self.run.instances += 1;
        // The state has learned the last boot time, and the provider's own is the mean.
        let mut listed = self.fleet.cloud.offers.iter();
        let listed =
            listed.find(|one| (&one.name, &one.provider) == (&offer.name, &offer.provider));
        let mut boot = listed.unwrap_or(offer).boot_ms.0;
        if self.varies_boots {
            boot = self.random.range(boot * 3 / 4..boot * 5 / 4 + 1);
        }
        self.schedule(DurationMs(boot), Event::Booted(id));
        let lifetime = self.fleet.cloud.spot_lifetime.0;
        if offer.spot && lifetime > 0 {
            let after = whole(self.random.exponential(lifetime as f64));
            self.schedule(DurationMs(after), Event::Interrupted(id));
        }
        Ok(false)
    }

    pub(super) fn join(&mut self, id: InstanceId) -> Result<(), Error> {
        let Some(Instance { offer, token, .. }) = self.cluster.state.instance(id).cloned() else {
            return Ok(());
        };
        let node = Node {
            microdollars_per_hour: offer.price_microdollars_per_hour,
            speed_milli: self.fleet.speed_milli(&offer),
            is_rented: true,
        };
        let labels = [
            ("provider", offer.provider.as_str()),
            ("machine", &offer.name),
            ("zone", &offer.zone),
            ("spot", if offer.spot { "yes" } else { "no" }),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let labels = [&labels[..], &super::cluster::runtimes()].concat();
        self.cluster.admit(token, &offer, &labels, node)
    }

    pub(super) fn interrupt(&mut self, id: InstanceId) -> Result<(), Error> {
        self.run.interruptions += 1;
        self.evacuate(id)
    }

    fn evacuate(&mut self, id: InstanceId) -> Result<(), Error> {
        let state = &self.cluster.state;
        let node = state.instance(id).and_then(|one| one.node.as_ref());
        let attempts = node
            .map(|node| state.booking(node).attempts)
            .unwrap_or_default();
        if !attempts.is_empty() {
            self.run.evacuations += 1;
            let (reason, evacuate) = (String::new(), true);
            self.note(id, InstanceNews::Drain { reason, evacuate })?;
            attempts
                .iter()
                .try_for_each(|token| self.stop(token.experiment))?;
        }
        self.release(id)
    }

    /// Terminates an instance that runs nothing, and pays for it.
    fn release(&mut self, id: InstanceId) -> Result<(), Error> {
        let Some(instance) = self.cluster.state.instance(id).cloned() else {
            return Ok(());
        };
        if let Some(node) = instance.node.clone() {
            self.cluster.view.forget(&node);
            self.cluster.nodes.remove(&node);
            let reason = String::new();
            let remove = Command::RemoveNode(RemoveNode { node, reason });
            self.cluster.require("the removal of an instance", remove)?;
        }
        self.run.autoscaled_microdollars += instance.cost(self.now);
        self.meter.terminate(&instance.offer, instance.requested_at);
        let (reason, blame) = (String::new(), Blame::Nobody);
        self.note(id, InstanceNews::Gone { reason, blame })
    }

    fn instances_where(&self, test: impl Fn(&Instance) -> bool) -> Vec<InstanceId> {
        let live = self.cluster.state.instances().filter(|one| one.is_live());
        live.filter(|one| test(one)).map(|one| one.id).collect()
    }

    fn release_drained(&mut self) -> Result<(), Error> {
        let state = &self.cluster.state;
        let drained = self.instances_where(|one| {
            let mut node = one.node.iter();
            one.phase == InstancePhase::Draining
                && node.all(|node| state.booking(node).attempts.is_empty())
        });
        drained.into_iter().try_for_each(|id| self.release(id))
    }

    pub(super) fn release_all(&mut self) -> Result<(), Error> {
        let all = self.instances_where(|_| true);
        all.into_iter().try_for_each(|id| self.release(id))
    }

    fn zone_of(&self, offer: &MachineOffer) -> Option<&Zone> {
        let mut zones = self.fleet.cloud.zones.iter();
        zones.find(|zone| offer.spot && zone.name == offer.zone)
    }

    /// Oldest first.
    fn spot_instances(&self, zone: &Zone) -> Vec<InstanceId> {
        self.instances_where(|one| one.offer.spot && one.offer.zone == zone.name)
    }

    /// Interrupts the newest instances of each zone whose recorded capacity has fallen.
    pub(super) fn reclaim_spot_capacity(&mut self) -> Result<(), Error> {
        for zone in &self.fleet.cloud.zones {
            let instances = self.spot_instances(zone).into_iter();
            instances
                .skip(zone.at(self.now) as usize)
                .try_for_each(|id| self.interrupt(id))?;
        }
        Ok(())
    }
}
