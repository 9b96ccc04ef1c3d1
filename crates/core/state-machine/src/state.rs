//! The hot state: what can still change, in persistent maps, so that a clone is cheap and a reader or
//! a snapshot never stalls apply.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet, Vector};
use ledger::{Action, LedgerEntry, Message};
use serde::{Deserialize, Serialize};
use types::{
    AttemptToken, Author, BlobHash, ClusterId, ClusterLevel, ExperimentId, GroupId, Incarnation,
    InstanceId, LogIndex, NodeId, QueueName, RequestId, ScalePolicy, Timestamp, TokenId, codec,
};

use crate::archive::{self, ArchiveFile, ArchiveRef};
use crate::archived_ids::ArchivedIds;
use crate::bills::{CostKey, CostSum};
use crate::command::LogEntry;
use crate::commands::Budget;
use crate::data::DataSet;
use crate::event::Event;
use crate::group::Group;
use crate::instances::{Instance, OfferKey, ProviderOffers};
use crate::machine_bills::MachineBill;
use crate::money::Day;
use crate::offers::OfferMemory;
use crate::outcome::Outcome;
use crate::queue::{Holding, Queue, Word};
use crate::records::{
    Booking, EndKey, Experiment, ExperimentPhase, JoinToken, KeptPlace, NodeRecord, PlacementHold,
    UserToken, UserTokenTerms,
};
use crate::secret::{Secret, SecretPlace};
use crate::snapshot::Snapshot;
use crate::standing::{Departure, NodeStanding};
use crate::tracking::Tracking;
use crate::usage::{Consumer, Hours, Lesson};
use crate::waiting::WaitingList;

/// Requests whose outcome is remembered. At 100 submits a second it covers three minutes of retries, at the
/// pace of a team of fifty several days; about 2 MiB.
pub const REQUEST_WINDOW: usize = 16_384;

/// What applying a command did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Answer to the proposer.
    pub outcome: Outcome,
    /// What to wake for.
    pub events: Vec<Event>,
    /// Files to store before this part of the log is purged.
    pub archives: Vec<ArchiveFile>,
}

/// The state that every replica holds in memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(into = "Snapshot", try_from = "Snapshot")]
pub struct ClusterState {
    pub(crate) level: ClusterLevel,
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) cluster_public_key: Vec<u8>,
    pub(crate) incarnation: Incarnation,
    pub(crate) timing: String,
    pub(crate) applied: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) members_version: u64,
    pub(crate) nodes: OrdMap<NodeId, NodeRecord>,
    pub(crate) join_tokens: OrdMap<TokenId, JoinToken>,
    pub(crate) user_tokens: OrdMap<TokenId, UserToken>,
    pub(crate) user_token_terms: OrdMap<TokenId, UserTokenTerms>,
    pub(crate) standings: OrdMap<NodeId, NodeStanding>,
    pub(crate) departures: OrdMap<NodeId, Departure>,
    pub(crate) queues: OrdMap<QueueName, Queue>,
    pub(crate) experiments: OrdMap<ExperimentId, Arc<Experiment>>,
    pub(crate) ended: Vector<ExperimentId>,
    pub(crate) ledger: Vector<LedgerEntry>,
    pub(crate) ledger_head: [u8; 32],
    pub(crate) ledger_length: u64,
    pub(crate) ledger_archives: Vector<ArchiveRef>,
    pub(crate) experiment_archives: Vector<ArchiveRef>,
    pub(crate) requests: OrdMap<RequestId, Outcome>,
    pub(crate) request_order: Vector<RequestId>,
    pub(crate) placement_hold: Option<PlacementHold>,
    pub(crate) user_weights: OrdMap<String, u32>,
    pub(crate) usage: OrdMap<Consumer, Hours>,
    pub(crate) lessons: OrdMap<[u8; 32], Lesson>,
    pub(crate) lesson_order: Vector<[u8; 32]>,
    pub(crate) kept: OrdMap<ExperimentId, KeptPlace>,
    pub(crate) groups: OrdMap<GroupId, Arc<Group>>,
    pub(crate) data_sets: OrdMap<String, DataSet>,
    pub(crate) scale_policy: ScalePolicy,
    pub(crate) scale_paused: Option<Word>,
    pub(crate) instances: OrdMap<InstanceId, Instance>,
    pub(crate) provider_offers: OrdMap<String, ProviderOffers>,
    pub(crate) offer_memories: OrdMap<OfferKey, OfferMemory>,
    pub(crate) costs: OrdMap<CostKey, CostSum>,
    pub(crate) machine_bills: OrdMap<Day, MachineBill>,
    pub(crate) owned_booked_until: Timestamp,
    /// Since when members run nothing that have run something.
    pub(crate) emptied: OrdMap<NodeId, Timestamp>,
    pub(crate) prices: OrdMap<String, u64>,
    pub(crate) budget_notes: OrdMap<Budget, (Day, u32)>,
    pub(crate) secrets: OrdMap<SecretPlace, Secret>,
    /// Ended experiments whose outputs somebody had deleted.
    pub(crate) purged: OrdMap<ExperimentId, Word>,
    pub(crate) archived_ids: ArchivedIds,
    pub(crate) tracking: Tracking,
    // Derived from the fields above; rebuilt when a snapshot is read.
    pub(crate) waiting: WaitingList,
    pub(crate) active: OrdSet<ExperimentId>,
    pub(crate) bookings: OrdMap<NodeId, Booking>,
    pub(crate) names: OrdSet<(Arc<str>, LogIndex, ExperimentId)>,
    pub(crate) holdings: OrdMap<Consumer, Holding>,
}

/// Facts of the entry being applied, for the commands.
pub(crate) struct Context<'a> {
    pub(crate) index: LogIndex,
    pub(crate) now: Timestamp,
    pub(crate) author: &'a Author,
    pub(crate) request: Option<RequestId>,
    pub(crate) events: Vec<Event>,
}

impl ClusterState {
    /// Applies the entry at `index`. Total: a refused command is an outcome.
    pub fn apply(&mut self, index: LogIndex, entry: &LogEntry) -> Applied {
        self.applied = index;
        self.time = self.time.max(entry.time);
        self.forget_kept();
        if let Some(outcome) = entry
            .request
            .and_then(|request| self.requests.get(&request))
        {
            return Applied {
                outcome: outcome.clone(),
                events: Vec::new(),
                archives: Vec::new(),
            };
        }
        let (author, request) = (&entry.author, entry.request);
        let mut context = Context {
            index,
            now: self.time,
            author,
            request,
            events: Vec::new(),
        };
        let mut outcome = entry.command.apply(self, &mut context);
        self.update_followers(&context);
        if let Outcome::Refused(refusal) = &mut outcome {
            refusal.message = std::mem::take(&mut refusal.message).at_level(self.data_level());
        }
        if let Some(request) = entry.request {
            self.remember(request, outcome.clone());
        }
        Applied {
            outcome,
            events: context.events,
            archives: archive::seal(self).into_iter().collect(),
        }
    }

    /// Marks an entry without a command (a blank one, a membership change) as applied.
    pub fn skip(&mut self, index: LogIndex) {
        self.applied = index;
    }

    /// BLAKE3 of the encoded state; O(size of the hot state).
    #[must_use]
    pub fn state_hash(&self) -> [u8; 32] {
        *blake3::hash(&codec::encode(self)).as_bytes()
    }

    fn remember(&mut self, request: RequestId, outcome: Outcome) {
        self.requests.insert(request, outcome);
        self.request_order.push_back(request);
        if self.request_order.len() > REQUEST_WINDOW
            && let Some(oldest) = self.request_order.pop_front()
        {
            self.requests.remove(&oldest);
        }
    }

    pub(crate) fn record(
        &mut self,
        context: &Context<'_>,
        action: Action,
        experiment: Option<ExperimentId>,
        detail: Message,
    ) {
        let mut entry = LedgerEntry {
            sequence: self.ledger_length,
            index: context.index,
            at: context.now,
            author: context.author.to_string(),
            action,
            experiment,
            detail: detail.at_level(self.data_level()),
            hash: [0; 32],
        };
        entry.hash = entry.chain_hash(&self.ledger_head);
        self.ledger_head = entry.hash;
        self.ledger_length += 1;
        self.ledger.push_back(entry);
    }

    /// Stores a changed experiment and keeps the derived indexes in step.
    pub(crate) fn put(&mut self, experiment: Experiment) {
        let (id, experiment) = (experiment.id, Arc::new(experiment));
        if !matches!(experiment.phase, ExperimentPhase::Queued { .. }) {
            // It has its place, or needs none any more.
            self.kept.remove(&id);
        }
        if let Some(old) = self.experiments.get(&id).cloned() {
            self.unindex(&old);
        }
        self.index(&experiment).expect(
            "a placement that does not fit is refused, and no state with larger sums is read",
        );
        self.experiments.insert(id, experiment);
    }

    /// Takes an ended experiment out of the hot state.
    pub(crate) fn forget(&mut self, id: ExperimentId) -> Option<Arc<Experiment>> {
        let experiment = self.experiments.remove(&id)?;
        self.unindex(&experiment);
        self.names.remove(&name_key(&experiment));
        Some(experiment)
    }

    /// Adds it to the derived indexes, or names the node whose bookings are too many.
    pub(crate) fn index(&mut self, experiment: &Arc<Experiment>) -> Result<(), NodeId> {
        self.names.insert(name_key(experiment));
        match &experiment.phase {
            ExperimentPhase::Queued { .. } => {
                let key = self.waiting_key(experiment);
                self.waiting.0.insert(key, Arc::clone(experiment));
            }
            ExperimentPhase::Active => {
                self.active.insert(experiment.id);
                self.book(experiment)?;
                self.hold(experiment);
            }
            ExperimentPhase::Ended { .. } => {}
        }
        Ok(())
    }

    fn unindex(&mut self, experiment: &Experiment) {
        match &experiment.phase {
            ExperimentPhase::Queued { .. } => {
                self.waiting.0.remove(&self.waiting_key(experiment));
            }
            ExperimentPhase::Active => {
                self.active.remove(&experiment.id);
                self.unbook(experiment);
                self.unhold(experiment);
            }
            ExperimentPhase::Ended { .. } => {}
        }
    }

    /// Books what an active experiment holds, or names the node on which a sum does not fit into 64 bits.
    fn book(&mut self, experiment: &Arc<Experiment>) -> Result<(), NodeId> {
        for (token, key, rank) in booked_ranks(experiment) {
            let booking = self.bookings.entry(rank.node.clone()).or_default();
            booking
                .add(&rank.resources)
                .map_err(|_what| rank.node.clone())?;
            booking.attempts.insert(token);
            booking.ends.insert(key, Arc::clone(experiment));
            self.emptied.remove(&rank.node);
        }
        Ok(())
    }

    /// Takes away just what was booked: each token is of one experiment, and what a state holds was booked by it.
    fn unbook(&mut self, experiment: &Experiment) {
        for (token, key, rank) in booked_ranks(experiment) {
            let Some(booking) = self.bookings.get_mut(&rank.node) else {
                continue;
            };
            booking.subtract(&rank.resources);
            booking.attempts.remove(&token);
            booking.ends.remove(&key);
            if booking.attempts.is_empty() {
                self.bookings.remove(&rank.node);
                self.emptied.insert(rank.node.clone(), self.time);
            }
        }
    }
}

fn name_key(experiment: &Experiment) -> (Arc<str>, LogIndex, ExperimentId) {
    (
        experiment.spec.name.as_str().into(),
        experiment.submitted_index,
        experiment.id,
    )
}

/// Ranks that hold resources: those of the current attempt that have not reported their end.
fn booked_ranks(
    experiment: &Experiment,
) -> impl Iterator<Item = (AttemptToken, EndKey, &types::RankPlacement)> {
    let duration = experiment.spec.policy.duration();
    let attempt = experiment.current_attempt();
    attempt.into_iter().flat_map(move |attempt| {
        let ranks = attempt.ranks.iter().enumerate();
        ranks
            .filter(|(_, rank)| !rank.ended)
            .map(move |(number, rank)| {
                let begun = rank.started_at.unwrap_or(attempt.placed_at);
                let key = EndKey {
                    at: Timestamp(
                        duration.map_or(u64::MAX, |length| begun.0.saturating_add(length.0)),
                    ),
                    experiment: experiment.id,
                    rank: number,
                };
                (attempt.token, key, &rank.placement)
            })
    })
}

impl ClusterState {
    /// Names and hashes of all archive files, oldest first.
    pub fn archives(&self) -> impl Iterator<Item = (&str, BlobHash)> {
        let all = self
            .ledger_archives
            .iter()
            .chain(&self.experiment_archives)
            .chain(&self.tracking.archives);
        all.map(|archive| (archive.name.as_str(), archive.hash))
    }
}
