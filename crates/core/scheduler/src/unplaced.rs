//! Who still waits when everything is placed that fits, and for what: the demand for more machines.

use std::collections::{BTreeMap, BTreeSet};

use membership::View;
use state_machine::{ClusterState, Consumer, Experiment, PlaceAttempt};
use types::{ExperimentId, ResourceRequest, Timestamp};

use crate::backfill::Ends;
use crate::fit::{could_ever_fit, fits};
use crate::limits;
use crate::line::held;
use crate::offer::{NodeOffer, offers};
use crate::place::SchedulerConfig;
use crate::round::Round;

/// What an experiment waits for that is not placed now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waits {
    /// Room, and nobody knows when there will be some.
    ForRoom,
    /// Room that those who run now are expected to leave then.
    Until(Timestamp),
    /// A person or a limit, so that more machines would not help: in words.
    Held(String),
}

/// Everybody who waits when all is placed that fits, and those placements.
#[must_use]
pub fn unplaced(
    state: &ClusterState,
    view: &View,
    now: Timestamp,
    config: &SchedulerConfig,
) -> (BTreeMap<ExperimentId, Waits>, Vec<PlaceAttempt>) {
    let mut round = Round::new(state, offers(state, view, now), config);
    let mut line = round.line();
    // What is held when all of them have a place, so that no machine is for one who then meets a limit.
    let mut wanted = line.shares.clone();
    let (mut unplaced, mut placed) = (BTreeMap::new(), Vec::new());
    let mut for_room = Vec::new();
    let is_closed = round.is_closed();
    while let Some(experiment) = line.next() {
        let over =
            |round: &Round<'_>, shares| Some(round.over_limit(shares, experiment)?.to_string());
        if let Some(why) = round
            .held(experiment)
            .or_else(|| over(&round, &line.shares))
        {
            unplaced.insert(experiment.id, Waits::Held(why));
            continue;
        }
        let more = limits::wanted(round.packing.offers(), experiment);
        if !is_closed && !round.is_passed_over(experiment) {
            if let Some(placement) = round.place(experiment, &line.shares) {
                line.placed(experiment, &placement);
                wanted.add(state, &Consumer::of(experiment), held(&placement));
                placed.push(placement);
                continue;
            }
            round.keep_nodes_for(experiment);
        }
        if let Some(why) = over(&round, &wanted) {
            unplaced.insert(experiment.id, Waits::Held(why));
            continue;
        }
        wanted.add(state, &Consumer::of(experiment), more);
        for_room.push(experiment);
    }
    let mut rooms = ComingRooms::new(&round, state);
    for experiment in for_room {
        let at = rooms.take(&round, experiment);
        unplaced.insert(experiment.id, at.map_or(Waits::ForRoom, Waits::Until));
    }
    (unplaced, placed)
}

/// What nodes will have when those end who say or have taught how long they run.
struct ComingRooms<'a> {
    ends: Ends<'a>,
    nodes: Vec<ComingRoom>,
    /// Nobody with such a request found room: rooms only shrink.
    hopeless: BTreeSet<(&'a ResourceRequest, &'a str)>,
}

/// One node's.
struct ComingRoom {
    /// As it is after so many ends, and with those who wait for it.
    then: NodeOffer,
    ends: usize,
    at: Timestamp,
}

impl<'a> ComingRooms<'a> {
    fn new(round: &Round<'_>, state: &'a ClusterState) -> Self {
        let nodes = round.packing.offers().iter().map(|offer| ComingRoom {
            then: offer.clone(),
            ends: 0,
            at: round.now,
        });
        Self {
            ends: Ends::of(state),
            nodes: nodes.collect(),
            hopeless: BTreeSet::new(),
        }
    }

    /// Takes the room that is there first for one who needs one node, and says when; those before it have taken theirs.
    fn take(&mut self, round: &Round<'a>, experiment: &'a Experiment) -> Option<Timestamp> {
        let who = round.who(experiment);
        let kind = (who.request, who.user);
        if who.request.nodes > 1 || self.hopeless.contains(&kind) {
            return None;
        }
        let nodes = self.nodes.iter().enumerate();
        let open = nodes.filter(|(at, node)| {
            let is_open = node.then.is_open() && could_ever_fit(&node.then, who.request);
            is_open && round.rent_refuses(*at, experiment).is_none()
        });
        let coming = open.filter_map(|(at, node)| {
            if node.ends > 0 && !fits(&node.then, who).is_empty() {
                return Some((node.at, at, node.ends, node.then.clone()));
            }
            let mut then = node.then.clone();
            let ends = self.ends.on(&node.then.node).enumerate();
            for (number, (end, freed)) in ends.skip(node.ends) {
                // Whoever runs for longer than was known may do so for ever.
                let Some(end) = end.filter(|end| *end > round.now) else {
                    continue;
                };
                then.unbook(freed);
                if !fits(&then, who).is_empty() {
                    return Some((end, at, number + 1, then));
                }
            }
            None
        });
        let Some((at, node, ends, mut then)) = coming.min_by_key(|(at, node, ..)| (*at, *node))
        else {
            self.hopeless.insert(kind);
            return None;
        };
        if let Some(resources) = fits(&then, who).first() {
            then.book(resources);
        }
        then.tenants.alone |= who.request.exclusive;
        self.nodes[node] = ComingRoom { then, ends, at };
        Some(at)
    }
}
