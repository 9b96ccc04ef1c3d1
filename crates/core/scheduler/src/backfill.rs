//! Room that is kept for who waits in front, and who may use it meanwhile (EASY backfill: Lifka, "The ANL/IBM SP
//! scheduling system", JSSPP 1995).

use std::collections::BTreeMap;

use state_machine::{ClusterState, Experiment};
use types::{DurationMs, ExperimentId, NodeId, RankPlacement, Resources, Timestamp};

use crate::company::{Company, circle};
use crate::fit::{Who, could_ever_fit, fits};
use crate::offer::NodeOffer;

/// When what runs on each node is expected to end.
pub(crate) struct Ends<'a> {
    state: &'a ClusterState,
    /// Placements that are not in the state yet, by node, in the order of [`Self::on`].
    placed: BTreeMap<NodeId, Vec<(Option<Timestamp>, Resources)>>,
}

impl<'a> Ends<'a> {
    pub(crate) fn of(state: &'a ClusterState) -> Self {
        let placed = BTreeMap::new();
        Self { state, placed }
    }

    /// Adds a placement that is not in the state yet.
    pub(crate) fn add(&mut self, placement: RankPlacement, end: Option<Timestamp>) {
        let ends = self.placed.entry(placement.node).or_default();
        let at = ends.partition_point(|(other, _)| other.unwrap_or(NEVER) <= end.unwrap_or(NEVER));
        ends.insert(at, (end, placement.resources));
    }

    /// The ends on a node, with what each frees. The earliest is first, and unknown ends are last.
    pub(crate) fn on<'s>(
        &'s self,
        node: &NodeId,
    ) -> impl Iterator<Item = (Option<Timestamp>, &'s Resources)> + use<'s> {
        let mut running = self.state.expected_ends(node).peekable();
        let placed = self.placed.get(node).into_iter().flatten();
        let mut placed = placed.map(|(end, freed)| (*end, freed)).peekable();
        std::iter::from_fn(move || {
            let other = running.peek().map(|(end, _)| end.unwrap_or(NEVER));
            let earlier =
                placed.next_if(|(end, _)| other.is_none_or(|other| end.unwrap_or(NEVER) < other));
            earlier.or_else(|| running.next())
        })
    }
}

/// Nobody knows when.
pub(crate) const NEVER: Timestamp = Timestamp(u64::MAX);

/// A node that is kept for one experiment.
#[derive(Clone, Debug)]
pub(crate) struct Reservation {
    /// For whom.
    pub(crate) experiment: ExperimentId,
    /// When it is expected to start there; none: nobody knows.
    pub(crate) shadow: Option<Timestamp>,
    /// The node as it will be then, without it.
    then: NodeOffer,
}

/// When the experiment would fit on the node if nothing else was placed there, and what the node has then. None if that is
/// after `latest`.
fn shadow(
    offer: &NodeOffer,
    ends: &Ends<'_>,
    who: Who<'_>,
    latest: Timestamp,
) -> Option<(Option<Timestamp>, NodeOffer)> {
    let ends = ends.on(&offer.node);
    let mut ends = ends
        .take_while(|(end, _)| end.unwrap_or(NEVER) <= latest)
        .peekable();
    if !offer.is_open() || ends.peek().is_none() || !could_ever_fit(offer, who.request) {
        return None;
    }
    let mut then = offer.clone();
    for (end, freed) in ends {
        then.unbook(freed);
        if !fits(&then, who).is_empty() {
            // An overdue job may end at any time.
            return Some((end.map(|end| end.max(who.now)), then));
        }
    }
    None
}

/// The same for a gang, of which a node that has room waits for the others.
pub(crate) fn shadow_of_rank(
    offer: &NodeOffer,
    ends: &Ends<'_>,
    who: Who<'_>,
    latest: Timestamp,
) -> Option<(Option<Timestamp>, NodeOffer)> {
    // Whom it reaches will be known by then.
    let asked = (offer.company == Company::Unknown).then(|| NodeOffer {
        company: Company::All,
        ..offer.clone()
    });
    let offer = asked.as_ref().unwrap_or(offer);
    if who.request.nodes > 1 && !fits(offer, who).is_empty() {
        return Some((Some(who.now), offer.clone()));
    }
    shadow(offer, ends, who, latest)
}

impl Reservation {
    /// Keeps the node that is ready first for the experiment, or as many as it needs, by their places; when nobody knows,
    /// the smallest that is large enough. All of a gang's are needed when the last of them is ready. None: it fits too few.
    pub(crate) fn choose<'a>(
        experiment: &Experiment,
        offers: impl Iterator<Item = (usize, &'a NodeOffer)>,
        ends: &Ends<'_>,
        who: Who<'_>,
    ) -> Option<Vec<(usize, Self)>> {
        let ranks = experiment.spec.resources.nodes as usize;
        let mut latest = NEVER;
        let mut candidates: Vec<_> = offers
            .filter_map(|(at, offer)| {
                let (shadow, then) = shadow_of_rank(offer, ends, who, latest)?;
                if ranks == 1 {
                    // A node that is ready later than this one cannot be chosen.
                    latest = shadow.unwrap_or(NEVER);
                }
                Some((at, offer, shadow.unwrap_or(NEVER), then))
            })
            .collect();
        // By size and id, not by what is free just now: the choice must not move while the node empties.
        candidates.sort_by_key(|(_, offer, shadow, _)| {
            let size = &offer.capacity;
            let node = &offer.node;
            let size = (size.gpus.len(), size.cpu_milli, size.memory_bytes);
            (*shadow, size, node)
        });
        let mut candidates = circle(candidates, ranks, |(_, offer, ..)| *offer)?;
        candidates.truncate(ranks);
        let last = candidates.last()?.2;
        let shadow = (last != NEVER).then_some(last);
        let reserve = |(at, _, _, then): (usize, &NodeOffer, Timestamp, NodeOffer)| {
            let reservation = Self {
                experiment: experiment.id,
                shadow,
                then,
            };
            (at, reservation)
        };
        Some(candidates.into_iter().map(reserve).collect())
    }

    /// Whether `resources` may be taken on the node for `duration` without delaying whom it is kept for: they are back
    /// by then, or both fit.
    pub(crate) fn allows(
        &self,
        resources: &Resources,
        duration: Option<DurationMs>,
        owner: Who<'_>,
    ) -> bool {
        if self.is_back(duration, owner.now) {
            return true;
        }
        let mut then = self.then.clone();
        then.book(resources);
        !fits(&then, owner).is_empty()
    }

    /// Whether what begins now for a duration is over before the node is needed.
    pub(crate) fn is_back(&self, duration: Option<DurationMs>, now: Timestamp) -> bool {
        let both = self.shadow.zip(duration);
        both.is_some_and(|(shadow, duration)| now.0.saturating_add(duration.0) <= shadow.0)
    }

    /// Something was placed on the node that outlives the wait.
    pub(crate) fn book(&mut self, resources: &Resources) {
        self.then.book(resources);
    }
}
