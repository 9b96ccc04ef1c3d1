//! What renting means for an experiment that waits.

use api::WhyView;
use autoscaler::Action;
use scheduler::MachineRoom;
use state_machine::{ClusterState, Experiment, Instance};
use types::{ExperimentId, MachineOffer, ResourceRequest};

use crate::handle::{Handle, view_now};
use crate::views::experiment::{not_before, with_names};

/// Whether the cluster may rent machines that could run it.
pub(crate) fn is_rentable(state: &ClusterState, request: &ResourceRequest) -> bool {
    let offers = state.known_offers();
    let unfit = |offer: &MachineOffer| {
        let mut memories = state.offer_memories().iter();
        memories.any(|(key, memory)| {
            key.provider == offer.provider
                && key.name == offer.name
                && memory.unfit.contains(request)
        })
    };
    // Machines of one's own may take some ranks of a gang.
    let own = state
        .nodes()
        .filter(|node| state.instance_of(&node.node).is_none());
    let own = u32::try_from(own.count()).unwrap_or(u32::MAX);
    let rented = match request.nodes {
        0 | 1 => 1,
        several => several.saturating_sub(own).max(1),
    };
    rented <= state.scale_policy().max_instances
        && offers
            .iter()
            .any(|offer| MachineRoom::of(offer).fits(offer, request) && !unfit(offer))
}

/// The newest machine that was asked for because of it and is no member yet.
fn starting_for(state: &ClusterState, experiment: ExperimentId) -> Option<&Instance> {
    let mut starting = state.instances().rev().filter(|one| one.is_starting());
    starting.find(|one| one.serves.contains(&experiment))
}

/// That a machine `starts`, unless its provider has not promised it and is `lost`: out of reach for this reason.
fn told(starts: &str, is_promised: bool, lost: Option<&str>) -> String {
    match lost {
        None => starts.to_owned(),
        Some(lost) if is_promised => format!("{starts}; {lost}"),
        Some(lost) => format!("was requested and cannot start: {lost}"),
    }
}

impl Handle {
    /// Why one that is queued waits, in a few words.
    pub(crate) fn why_queued(&self, state: &ClusterState, experiment: &Experiment) -> String {
        if let Some(why) = not_before(state, experiment) {
            return why;
        }
        if let Some(machine) = starting_for(state, experiment.id) {
            let provider = &machine.offer.provider;
            let is_lost = !machine.is_promised() && self.lost_provider(provider).is_some();
            let how = match is_lost {
                true => "whose provider is unreachable",
                false => "which starts for it",
            };
            return format!("waits for {}, {how}", machine.id);
        }
        let request = &experiment.spec.resources;
        if self.possible_here(state, request).is_err() {
            return match request.nodes {
                _ if is_rentable(state, request) => "waits for an instance to be launched",
                1 => "no machine could ever run it",
                _ => "too few machines could ever run it",
            }
            .to_owned();
        }
        let last = experiment.attempts.last();
        match last.and_then(|last| last.end.as_ref()) {
            Some(end) => {
                let cause = with_names(state, &end.cause.to_string());
                format!("waits for free resources again: {cause}")
            }
            None => "waits for free resources".to_owned(),
        }
    }

    /// Adds to the reasons of one that is queued what is rented for it, or why nothing is.
    pub(crate) fn add_renting(
        &self,
        state: &ClusterState,
        experiment: &Experiment,
        why: &mut WhyView,
    ) {
        if state.provider_offers().is_empty() || not_before(state, experiment).is_some() {
            return;
        }
        if !why.possible_ever && is_rentable(state, &experiment.spec.resources) {
            why.possible_ever = true;
            why.summary = format!(
                "waits for an instance: no existing node could run it ({})",
                experiment.spec.resources
            );
            why.estimate = "when a machine was started for it".to_owned();
        }
        why.renting = self.renting_for(state, experiment.id);
    }

    fn told_of(&self, machine: &Instance, starts: &str) -> String {
        let lost = self.lost_provider(&machine.offer.provider);
        told(starts, machine.is_promised(), lost.as_deref())
    }

    fn renting_for(&self, state: &ClusterState, experiment: ExperimentId) -> String {
        let now = self.cluster_time();
        if let Some(machine) = starting_for(state, experiment) {
            let (id, offer) = (machine.id, &machine.offer);
            let starts = format!(
                "starts for it: requested {} ago, and this type usually takes {}",
                now.since(machine.requested_at),
                offer.boot_ms
            );
            let told = self.told_of(machine, &starts);
            return format!("{id} ({} of {}) {told}", offer.name, offer.provider);
        }
        let situation = {
            let config = self.scheduler_config(state);
            autoscaler::situation(state, &self.view(), (now, view_now()), &config)
        };
        let decision = autoscaler::decide(&situation, state.scale_policy(), now);
        let mut unserved = decision.unserved.into_iter();
        if let Some((_, why)) = unserved.find(|(id, _)| *id == experiment) {
            return format!("no instance is launched for it: {why}");
        }
        let is_for_it = |action: &Action| match action {
            Action::Launch { serves, .. } => serves.contains(&experiment),
            Action::Close { .. } | Action::Retire { .. } | Action::Evacuate { .. } => false,
        };
        match decision.actions.iter().find(|action| is_for_it(action)) {
            Some(action) => match state.scale_paused() {
                Some(paused) => format!("no instance is launched for it: paused by {paused}"),
                None => format!("an instance is requested: {}", action.reason()),
            },
            None => {
                // It is planned on a machine that is on its way for another.
                let mut starting = state.instances().filter(|one| one.is_starting());
                let coming = starting.next_back();
                coming.map_or_else(String::new, |machine| {
                    let starts = "starts for other experiments, and can also fit it";
                    format!("{} {}", machine.id, self.told_of(machine, starts))
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_nobody_can_ask_for_is_not_said_to_start() {
        assert_eq!(told("starts for it", false, None), "starts for it");
        let lost = "nobody can ask the cloud";
        let asked_for = told("starts for it", false, Some(lost));
        assert_eq!(
            asked_for,
            "was requested and cannot start: nobody can ask the cloud"
        );
        // It comes all the same.
        let promised = told("starts for it", true, Some(lost));
        assert_eq!(promised, "starts for it; nobody can ask the cloud");
    }
}
