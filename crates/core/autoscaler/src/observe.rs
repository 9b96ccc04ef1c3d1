//! The situation as the leader sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use membership::View;
use scheduler::{
    Company, NodeOffer, SchedulerConfig, Waits, Who, could_ever_fit, fits, is_part_by_memory,
    most_together, offers, share_of,
};
use state_machine::{
    ClusterState, Experiment, ExperimentPhase, Holding, Instance, InstancePhase, PlaceAttempt,
};
use types::{DurationMs, MachineOffer, NodeId, OfferedGpu, ResourceRequest, Timestamp};

use crate::demand::{Unmet, demand_and_placements};
use crate::situation::{Machine, MachinePhase, Patient, Running, Situation, Spent, Unfit, Waiting};
use crate::stock::LATELY;

/// So long after a machine became a member its driver may still load.
const DRIVER_PATIENCE: DurationMs = DurationMs::from_secs(10 * 60);
/// By then machines have said whom they reach, also for the second time, or that they do not answer.
const ANSWER: DurationMs = DurationMs::from_secs(30);

/// Reads the situation from the state and the reports: `now` is the clock of the state, `view_now` that of the view.
#[must_use]
pub fn situation(
    state: &ClusterState,
    view: &View,
    (now, view_now): (Timestamp, Timestamp),
    config: &SchedulerConfig,
) -> Situation {
    // Who is placed in a moment neither waits for a machine nor runs on one yet.
    let (unmet, soon) = demand_and_placements(state, view, view_now, config);
    let members = offers(state, view, view_now);
    let own = own(state, &members);
    let rented: Vec<_> = members
        .iter()
        .filter(|offer| offer.is_open() && state.instance_of(&offer.node).is_some())
        .map(|offer| &offer.node)
        .collect();
    // What runs on rented machines comes after those who wait for room here, or are about to get some.
    let waits = |unmet: &Unmet| unmet.possible_here && !matches!(unmet.waits, Waits::Held(_));
    let is_free = soon.is_empty() && !unmet.iter().any(waits);
    let free: &[NodeOffer] = if is_free { &own } else { &[] };
    let patience = patience(state, now);
    let mut patient = Vec::new();
    let waiting = unmet.into_iter().filter_map(|unmet| {
        let experiment = state.experiment(unmet.experiment)?;
        let calm = needs_no_machine(state, experiment, &unmet.waits, patience, now);
        let calm = calm.or_else(|| waits_for_an_answer(state, view, &members, experiment, now));
        if let Some(calm) = calm {
            patient.push(calm);
            return None;
        }
        Some(Waiting {
            experiment: unmet.experiment,
            own_nodes: own_nodes(&own, &rented, experiment, now),
            needs: unmet.resources,
            since: unmet.since,
            expected: expected(state, experiment),
            resumes: resumes(experiment),
            queue: experiment.queue.clone(),
            user: experiment.author.user.clone(),
            cost_left_microdollars: cost_left(experiment, now),
        })
    });
    let waiting = waiting.collect();
    let live = state.instances().filter(|instance| instance.is_live());
    let (offers, resting) = state.sorted_offers(now);
    let mut unfit = unfit(state);
    unfit.extend(beyond_limits(state, &offers));
    Situation {
        waiting,
        patient,
        machines: live
            .map(|instance| {
                let mut machine = machine(state, instance, (&members, &soon), now);
                find_own_nodes(&mut machine.running, free, now);
                machine
            })
            .collect(),
        offers,
        resting,
        unfit,
        is_paused: state.scale_paused().is_some(),
        spent: spent(state, now),
        lately: lately(state, &own, now),
        outlooks: Arc::clone(config.experience.outlooks()),
    }
}

/// How long one waits for room that will be free, before a machine is started: as the policy says, or for as long as that
/// machine would take.
fn patience(state: &ClusterState, now: Timestamp) -> DurationMs {
    let offers = state.open_offers(now);
    let soonest = offers.iter().map(|offer| offer.boot_ms).min();
    let target = state.scale_policy().wait_target_ms;
    target.max(soonest.unwrap_or(target))
}

/// Why no machine is for one who waits: it may not run, or has room soon enough without it.
fn needs_no_machine(
    state: &ClusterState,
    experiment: &Experiment,
    waits: &Waits,
    patience: DurationMs,
    now: Timestamp,
) -> Option<Patient> {
    let (reason, until) = match waits {
        Waits::ForRoom => return None,
        Waits::Held(why) => (why.clone(), None),
        Waits::Until(at) => {
            let ExperimentPhase::Queued { since } = experiment.phase else {
                return None;
            };
            let mut coming = state.instances().filter(|one| one.is_starting());
            // What is on its way for it is not sent back.
            let is_served = coming.any(|one| one.serves.contains(&experiment.id));
            if is_served || *at > since + patience {
                return None;
            }
            let left = at.since(now);
            let reason = format!("running jobs should free enough resources in {left}");
            (reason, Some(*at))
        }
    };
    Some(Patient {
        experiment: experiment.id,
        reason,
        until,
    })
}

/// A gang that may have its nodes here already: which of them reach each other is being found out.
fn waits_for_an_answer(
    state: &ClusterState,
    view: &View,
    members: &[NodeOffer],
    experiment: &Experiment,
    now: Timestamp,
) -> Option<Patient> {
    let request = &experiment.spec.resources;
    let is_asked = |offer: &NodeOffer| match offer.company {
        Company::All => false,
        Company::Unknown => true,
        Company::AllBut { .. } => view.contacts.are_doubtful(),
    };
    let mut asked = members
        .iter()
        .filter(|offer| is_asked(offer) && offer.is_open() && could_ever_fit(offer, request));
    let mut live = state.instances().filter(|one| one.is_live());
    let is_served = live.any(|one| one.serves.contains(&experiment.id));
    (request.nodes > 1 && !is_served && asked.next().is_some()).then(|| Patient {
        experiment: experiment.id,
        reason: "nodes are still being probed for direct connections".to_owned(),
        until: Some(now + ANSWER),
    })
}

/// What is left of what an experiment may cost; none: it has no limit.
fn cost_left(experiment: &Experiment, now: Timestamp) -> Option<u64> {
    let limit = experiment.spec.policy.max_cost_microdollars;
    (limit > 0).then(|| limit.saturating_sub(experiment.cost(now)))
}

fn spent(state: &ClusterState, now: Timestamp) -> Spent {
    let (today_microdollars, month_microdollars) = state.surely_spent(now);
    let (_, reserved) = state.spent(now);
    let live = state.instances().filter(|instance| instance.is_live());
    let unsure = live.filter(|instance| !instance.is_promised());
    let prices = unsure.map(|instance| instance.offer.price_microdollars_per_hour);
    let by = state
        .scale_policy()
        .has_parts()
        .then(|| state.spendings(now));
    Spent {
        today_microdollars,
        month_microdollars,
        by: by.unwrap_or_default(),
        unsure_microdollars: reserved.saturating_sub(month_microdollars),
        unsure_microdollars_per_hour: prices.fold(0, u64::saturating_add),
    }
}

/// Members that are not rented, with what they have left.
fn own(state: &ClusterState, members: &[NodeOffer]) -> Vec<NodeOffer> {
    let own = members
        .iter()
        .filter(|offer| offer.is_open() && state.instance_of(&offer.node).is_none());
    own.cloned().collect()
}

fn unfit(state: &ClusterState) -> Vec<Unfit> {
    let all = state.offer_memories().iter();
    let all = all.flat_map(|(key, memory)| {
        memory.unfit.iter().map(|needs| Unfit {
            provider: key.provider.clone(),
            name: key.name.clone(),
            needs: needs.clone(),
            why: "was launched for a similar request and could not run it (`muster scale resume` resets this)"
                .to_owned(),
        })
    });
    all.collect()
}

/// Kinds on whose GPUs a part that is asked for by its memory is more than somebody who waits may hold: he would not be
/// placed there.
fn beyond_limits(state: &ClusterState, offers: &[MachineOffer]) -> Vec<Unfit> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    for experiment in state.waiting() {
        let needs = &experiment.spec.resources;
        let kind = (&experiment.queue, &experiment.author.user, needs);
        if !is_part_by_memory(needs) || !seen.insert(kind) {
            continue;
        }
        for offer in offers {
            let Some(largest) = offer.gpus.iter().map(|gpu| gpu.vram_bytes).max() else {
                continue;
            };
            let (part, _) = share_of(largest, needs);
            let more = Holding {
                gpu_milli: part.min(1_000).saturating_mul(u64::from(needs.nodes)),
                ..Holding::wanted(needs)
            };
            if let Some(over) = state.over_limit(experiment, more) {
                found.push(Unfit {
                    provider: offer.provider.clone(),
                    name: offer.name.clone(),
                    needs: needs.clone(),
                    why: format!("has GPUs on which it would exceed its limit: {over}"),
                });
            }
        }
    }
    found
}

/// How many of these have room for a rank of a gang, and reach each other and the rented machines that are there.
fn own_nodes(
    own: &[NodeOffer],
    rented: &[&NodeId],
    experiment: &Experiment,
    now: Timestamp,
) -> u32 {
    let request = &experiment.spec.resources;
    if request.nodes <= 1 {
        return 0;
    }
    let who = Who {
        request: &one_rank(request),
        user: &experiment.author.user,
        now,
    };
    let with_room = own.iter().filter(|offer| {
        let company = &offer.company;
        rented.iter().all(|node| company.has(node)) && !fits(offer, who).is_empty()
    });
    most_together(&with_room.collect::<Vec<_>>(), request.nodes)
}

/// A rank of it, whoever the others are.
pub(crate) fn one_rank(request: &ResourceRequest) -> ResourceRequest {
    ResourceRequest {
        nodes: 1,
        ..request.clone()
    }
}

/// What was submitted lately, without that for which members that are not rented have room now.
fn lately(
    state: &ClusterState,
    own: &[NodeOffer],
    now: Timestamp,
) -> Vec<(Timestamp, ResourceRequest)> {
    let mut has_room = BTreeMap::new();
    let mut needs_more = |experiment: &Experiment| {
        let request = &experiment.spec.resources;
        let who = Who {
            request,
            user: &experiment.author.user,
            now,
        };
        let known = has_room.entry(request.clone());
        !*known.or_insert_with(|| own.iter().any(|offer| !fits(offer, who).is_empty()))
    };
    let new = state.submitted_after(now - LATELY);
    new.filter(|one| needs_more(one))
        .map(|one| (one.submitted_at, one.spec.resources.clone()))
        .collect()
}

/// How long it will run: as it says, or as earlier runs have taught.
fn expected(state: &ClusterState, experiment: &Experiment) -> Option<DurationMs> {
    let learned = state.lesson(&experiment.spec.fingerprint());
    let learned = learned.map(|lesson| lesson.duration_ms);
    experiment.spec.policy.duration().or(learned)
}

fn resumes(experiment: &Experiment) -> bool {
    !experiment.spec.policy.checkpoint_directory.is_empty()
}

/// What a checkpoint keeps if it is moved now; none: it has none yet.
fn saved_at(experiment: &Experiment, placed_at: Timestamp) -> Option<Timestamp> {
    let newest = experiment.checkpoints.last()?;
    Some(newest.at.max(placed_at))
}

/// The GPUs of a node that work.
pub(crate) fn gpus_of(member: &NodeOffer) -> Vec<OfferedGpu> {
    let working = member.gpus.iter().filter(|gpu| gpu.vram_total_bytes > 0);
    let gpus = working.map(|gpu| OfferedGpu {
        model: gpu.model.clone(),
        vram_bytes: gpu.vram_total_bytes,
    });
    gpus.collect()
}

/// Its GPUs are not there yet, and may come.
pub(crate) fn awaits_gpus(instance: &Instance, member: &NodeOffer, now: Timestamp) -> bool {
    let is_new = |at| now.since(at) < DRIVER_PATIENCE;
    gpus_of(member).len() < instance.offer.gpus.len() && instance.joined_at.is_some_and(is_new)
}

/// A machine as its node reports it, which has less than its provider's name for it says.
fn as_reported(offer: &MachineOffer, member: &NodeOffer) -> MachineOffer {
    if member.capacity.cpu_milli == 0 {
        return offer.clone(); // It has not reported yet.
    }
    MachineOffer {
        cpu_milli: member.capacity.cpu_milli,
        memory_bytes: member.capacity.memory_bytes,
        gpus: match gpus_of(member) {
            gpus if gpus.len() == offer.gpus.len() => gpus,
            _ => offer.gpus.clone(), // Its driver is not there yet.
        },
        ..offer.clone()
    }
}

fn running(
    state: &ClusterState,
    experiment: &Experiment,
    placed_at: Timestamp,
    now: Timestamp,
) -> Running {
    Running {
        experiment: experiment.id,
        user: experiment.author.user.clone(),
        queue: experiment.queue.clone(),
        needs: experiment.spec.resources.clone(),
        since: placed_at,
        expected: expected(state, experiment),
        resumes: resumes(experiment),
        saved_at: saved_at(experiment, placed_at),
        own_node: None,
        cost_left_microdollars: cost_left(experiment, now),
    }
}

/// Says of what runs on a rented machine and could be moved which of these nodes have room for it, each besides those before.
fn find_own_nodes(running: &mut [Running], nodes: &[NodeOffer], now: Timestamp) {
    // As they are with those of them that they would take.
    let mut taken: BTreeMap<usize, NodeOffer> = BTreeMap::new();
    for one in running.iter_mut().filter(|one| one.saved_at.is_some()) {
        let who = Who {
            request: &one.needs,
            user: &one.user,
            now,
        };
        let found = nodes.iter().enumerate().find_map(|(at, node)| {
            let node = taken.get(&at).unwrap_or(node);
            let resources = fits(node, who).into_iter().next()?;
            Some((at, node.clone(), resources))
        });
        let Some((at, mut node, resources)) = found else {
            continue;
        };
        node.book(&resources);
        node.tenants.alone |= one.needs.exclusive;
        one.own_node = Some(node.name.clone());
        taken.insert(at, node);
    }
}

fn phase(state: &ClusterState, instance: &Instance, now: Timestamp) -> MachinePhase {
    let drain = || state.standing(&state.rented_member(instance)?.node).drain;
    match instance.phase {
        InstancePhase::Requested | InstancePhase::Launching | InstancePhase::Booted => {
            let ready_at = instance.requested_at + instance.offer.boot_ms;
            // One that is late is expected at any moment, until it is given up.
            let ready_at = ready_at.max(now);
            MachinePhase::Booting { ready_at }
        }
        InstancePhase::Joined => MachinePhase::Ready,
        InstancePhase::Draining if drain().is_some_and(|told| !told.evacuate) => {
            MachinePhase::Closed
        }
        InstancePhase::Draining | InstancePhase::Terminating | InstancePhase::Gone => {
            MachinePhase::Leaving
        }
    }
}

fn machine(
    state: &ClusterState,
    instance: &Instance,
    (members, soon): (&[NodeOffer], &[PlaceAttempt]),
    now: Timestamp,
) -> Machine {
    let attempts = instance
        .node
        .as_ref()
        .map(|node| state.booking(node).attempts);
    let placed = attempts.into_iter().flatten().filter_map(|token| {
        let experiment = state.experiment(token.experiment)?;
        let placed_at = experiment.current_attempt()?.placed_at;
        Some(running(state, experiment, placed_at, now))
    });
    let node = instance.node.as_ref();
    let comes = |place: &&PlaceAttempt| {
        let mut ranks = place.ranks.iter();
        ranks.any(|(rank, _)| Some(&rank.node) == node)
    };
    let soon = soon.iter().filter(comes);
    let soon = soon.filter_map(|place| {
        let experiment = state.experiment(place.experiment)?;
        Some(running(state, experiment, now, now))
    });
    let member = node.and_then(|node| members.iter().find(|one| one.node == *node));
    let is_settled = member.is_none_or(|member| !awaits_gpus(instance, member, now));
    let empty_since = node.and_then(|node| state.empty_since(node));
    Machine {
        instance: instance.id,
        offer: member.map_or_else(
            || instance.offer.clone(),
            |member| as_reported(&instance.offer, member),
        ),
        requested_at: instance.requested_at,
        phase: phase(state, instance, now),
        is_open: member.is_some_and(|one| one.is_open() && one.reserved.is_none()),
        running: placed.chain(soon).collect(),
        serves: instance.serves.clone(),
        idle_since: empty_since.map(|since| if is_settled { since } else { now }),
    }
}
