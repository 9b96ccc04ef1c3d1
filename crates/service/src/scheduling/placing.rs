//! The leader's decisions about what waits, proposed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use scheduler::{Experience, Memory, SchedulerConfig};
use state_machine::{ClusterState, Command, PlaceAttempt, class};
use tokio::time::Instant;
use types::{ExperimentId, ResourceRequest};

use crate::handle::{Handle, lock, view_now};

/// Time for which what the state teaches is used: reading it takes some milliseconds with thousands of experiments.
const EXPERIENCE_LIFE: Duration = Duration::from_secs(30);

/// A node that runs for so long has heard of all that live.
const OLD_ENOUGH: Duration = Duration::from_secs(15);

/// Versions of a data set for which it is known who keeps them, the newest; others are sought where they were used.
const VERSIONS_PLACED: usize = 3;

/// What the state taught, when, and how many versions of data sets there had been.
pub(crate) type Learned = (Instant, u64, Arc<Experience>);

impl Handle {
    /// How this node decides, or would if it led: what `why` explains and what the leader does come from the same.
    #[must_use]
    pub fn scheduler_config(&self, state: &ClusterState) -> SchedulerConfig {
        SchedulerConfig {
            clock: self.cluster_time(),
            experience: self.experience(state),
            ..SchedulerConfig::default()
        }
    }

    fn experience(&self, state: &ClusterState) -> Arc<Experience> {
        let mut learned = lock(&self.inner.scheduling.experience);
        let known = learned.take();
        let versions = state.data_sets().map(|(_, set)| u64::from(set.next)).sum();
        let (at, experience) = match known {
            Some((at, seen, known)) if at.elapsed() < EXPERIENCE_LIFE && seen == versions => {
                (at, known)
            }
            older => {
                let mut new = Experience::of(state);
                self.add_stored_data(&mut new, state);
                // The same again keeps what was found out by it.
                let same = older.map(|(_, _, old)| old).filter(|old| **old == new);
                (Instant::now(), same.unwrap_or_else(|| Arc::new(new)))
            }
        };
        *learned = Some((at, versions, Arc::clone(&experience)));
        experience
    }

    /// Tells which nodes keep the newest versions of data sets.
    fn add_stored_data(&self, experience: &mut Experience, state: &ClusterState) {
        let newest = state.data_sets().flat_map(|(_, set)| {
            let versions = set.versions.iter().rev().take(VERSIONS_PLACED);
            versions.map(|version| (version.tree, set.copies))
        });
        let storage = self.storage_nodes(state);
        for (tree, own_copies) in newest {
            let copies = match own_copies {
                0 => self.inner.config.copies.copies,
                own => own as usize,
            };
            let homes = blobs::homes(&tree, &storage);
            experience.stores(tree, homes.into_iter().take(copies));
        }
    }

    /// On the leader: names new mirrors for the records of attempts that have none, or whose mirror is away.
    pub async fn renew_mirrors(&self) {
        if !self.is_leader() || self.uptime() < OLD_ENOUGH {
            return;
        }
        let state = self.consensus().state();
        let chosen = scheduler::missing_mirrors(&state, &self.view(), view_now());
        let proposals = chosen.into_iter().map(async |choice| {
            let (token, mirror) = (choice.token, choice.mirror.clone());
            match self.propose_as_node(Command::ChooseMirror(choice)).await {
                Ok(_) => tracing::info!(%token, node_id = %mirror, "its records have a new mirror"),
                Err(error) => tracing::debug!(%token, %error, "new mirror refused"),
            }
        });
        join_all(proposals).await;
    }

    /// Decides and proposes until nothing more fits, then lets others make room; how many proposals were refused.
    /// `new`: only these were queued since the last look, and nothing was freed.
    pub async fn place_waiting(
        &self,
        config: &SchedulerConfig,
        memory: &mut Memory,
        new: Option<&[ExperimentId]>,
    ) -> usize {
        place(self, config, memory, new).await
    }

    /// Whether the nodes that are there could run it when empty; else what is missing, in words.
    pub(crate) fn possible_here(
        &self,
        state: &ClusterState,
        request: &ResourceRequest,
    ) -> Result<(), String> {
        let offers = scheduler::offers(state, &self.view(), view_now());
        if offers.is_empty() || scheduler::could_ever_run(&offers, request) {
            return Ok(());
        }
        let large = |offer: &&scheduler::NodeOffer| scheduler::could_ever_fit(offer, request);
        let large = offers.iter().filter(large).count();
        let has = match request.nodes {
            1 => format!("none of {} machines has that", offers.len()),
            _ => format!(
                "{large} of {} machines could run a part of it",
                offers.len()
            ),
        };
        Err(format!("asked for {request}; {has}"))
    }
}

async fn place(
    handle: &Handle,
    config: &SchedulerConfig,
    memory: &mut Memory,
    new: Option<&[ExperimentId]>,
) -> usize {
    let state = handle.consensus().state();
    if state.waiting_count() == 0 {
        return 0;
    }
    if let Some(new) = new {
        let placements = scheduler::place_new(&state, &handle.view(), view_now(), config, new);
        // A node that is kept free only takes away: without a placement there is no need to walk the queue for one.
        let view = handle.view();
        let keeps_free = || scheduler::keeps_nodes_free(&state, &view, view_now(), new);
        let all_placed = placements.len() == new.len();
        // Of several new ones that do not all fit, the line says who goes first.
        let is_contended = !all_placed && !placements.is_empty();
        let may_take = !all_placed && is_of_higher_class(&state, new);
        if !is_contended && !may_take && (placements.is_empty() || !keeps_free()) {
            return propose(handle, placements).await;
        }
    }
    loop {
        let state = handle.consensus().state();
        let placements =
            scheduler::place_next_with(&state, &handle.view(), view_now(), config, memory);
        // A round that is not full leaves nothing that fits.
        let is_last = placements.len() < config.max_placements_per_round;
        let refused = propose(handle, placements).await;
        if refused > 0 || !handle.is_leader() {
            return refused;
        }
        if is_last {
            return make_room(handle, config).await;
        }
    }
}

/// Whether one of these is of a higher class than something that runs, whose place it may take as soon as it waits.
fn is_of_higher_class(state: &ClusterState, new: &[ExperimentId]) -> bool {
    let new = new.iter().filter_map(|id| state.experiment(*id));
    let highest = new.map(|one| class(one)).max();
    highest.is_some_and(|highest| state.active().any(|(one, _)| class(one) < highest))
}

/// Lets attempts make room for those in front, when nothing more can be placed; 1 if that was refused.
async fn make_room(handle: &Handle, config: &SchedulerConfig) -> usize {
    let state = handle.consensus().state();
    let decision = scheduler::preempt_next(&state, &handle.view(), view_now(), config);
    let Some(decision) = decision else {
        return 0;
    };
    let (experiment_id, victims) = (decision.beneficiary, decision.victims.len());
    let reason = decision.reason.clone();
    match handle
        .propose_as_node(Command::PreemptFor(Box::new(decision)))
        .await
    {
        Ok(_) => {
            tracing::info!(%experiment_id, victims, reason, "attempts make room");
            0
        }
        Err(error) => {
            tracing::debug!(%experiment_id, %error, "making room refused");
            1
        }
    }
}

/// Proposes all at once; how many were refused.
async fn propose(handle: &Handle, placements: Vec<PlaceAttempt>) -> usize {
    let proposals = placements.into_iter().map(|place| async {
        let experiment_id = place.experiment;
        let proposed = handle.propose_as_node(Command::PlaceAttempt(place)).await;
        proposed
            .inspect_err(|error| tracing::debug!(%experiment_id, %error, "placement refused"))
            .is_ok()
    });
    let accepted = join_all(proposals).await;
    accepted.iter().filter(|accepted| !**accepted).count()
}
