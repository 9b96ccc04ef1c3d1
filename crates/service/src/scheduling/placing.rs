//! The leader's decisions about what waits, proposed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use scheduler::{Experience, Planner, SchedulerConfig, Step};
use state_machine::{ClusterState, Command, PlaceAttempt, PreemptFor};
use tokio::time::Instant;
use types::ResourceRequest;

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

    /// Whether the nodes that are there could run it when empty; else what is missing, in words.
    pub(crate) fn possible_here(
        &self,
        state: &ClusterState,
        request: &ResourceRequest,
    ) -> Result<(), String> {
        let view = self.view();
        let mut offers = scheduler::offers(state, &view, view_now());
        // A GPU that is withheld for now may be large enough.
        for offer in &mut offers {
            let observed = view.get(&offer.node).into_iter();
            for (number, _model) in
                observed.flat_map(|observed| scheduler::recoverable_gpus(&observed.report))
            {
                offer.gpus[number].vram_total_bytes = u64::MAX;
            }
        }
        if offers.is_empty() || scheduler::could_ever_run(&offers, request) {
            return Ok(());
        }
        let large = |offer: &&scheduler::NodeOffer| scheduler::could_ever_fit(offer, request);
        let large = offers.iter().filter(large).count();
        let has = match request.nodes {
            1 => format!("none of {} machines has that", offers.len()),
            _ => format!("{large} of {} machines could run a rank", offers.len()),
        };
        Err(format!("asked for {request}; {has}"))
    }

    /// Proposes the planner's steps until it has none. Returns how many proposals were rejected.
    pub async fn place_waiting(&self, config: &SchedulerConfig, planner: &mut Planner) -> usize {
        loop {
            let state = self.consensus().state();
            let refused = match planner.next_step(&state, &self.view(), view_now(), config) {
                None => return 0,
                Some(Step::Place(mut placements)) => {
                    for placement in &mut placements {
                        self.choose_lease(&state, placement);
                    }
                    propose(self, placements).await
                }
                Some(Step::Preempt(decision)) => preempt(self, decision).await,
            };
            if refused > 0 || !self.is_leader() {
                planner.review_all();
                return refused;
            }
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

/// Proposes a preemption; 1 if it was rejected.
async fn preempt(handle: &Handle, decision: Box<PreemptFor>) -> usize {
    let (experiment_id, victims) = (decision.beneficiary, decision.victims.len());
    let reason = decision.reason.clone();
    let proposed = handle.propose_as_node(Command::PreemptFor(decision)).await;
    match &proposed {
        Ok(_) => tracing::info!(%experiment_id, victims, reason, "attempts preempted"),
        Err(error) => tracing::debug!(%experiment_id, %error, "preemption rejected"),
    }
    usize::from(proposed.is_err())
}
