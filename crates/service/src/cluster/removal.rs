//! Taking machines out of the cluster: what would be refused is refused before anything is done, the vote is given back first.

use std::time::Duration;

use api::{Answer, NodeChangeView, NodeRefView, RemoveNodeRequest};
use membership::Health;
use state_machine::{
    ClusterState, Command, Departure, DrainNode, EvictNode, EvictedAttempts, NodeRecord, Outcome,
    RemoveNode,
};
use tokio::time::Instant;
use types::{Author, LogIndex, NodeId, RequestId};

use crate::cluster::members::line;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, view_now};

/// How long a removal waits for the node's vote to be given back: some elections, and less than a forwarded request has.
const VOTE_PATIENCE: Duration = Duration::from_secs(4);
/// Time between two looks whether the vote is back.
const VOTE_LOOK: Duration = Duration::from_millis(50);

impl Handle {
    /// The answer to a removal that was done, and whose first answer was lost.
    pub(crate) async fn removed_already(
        &self,
        request_id: RequestId,
        text: &str,
    ) -> Result<Option<Answer<NodeChangeView>>, ServiceError> {
        if self.first_outcome(request_id).await? != Some(Outcome::Done) {
            return Ok(None);
        }
        let state = self.inner.consensus.state();
        let is_meant = |(node, was): &(&NodeId, &Departure)| {
            was.name.starts_with(text) || node.as_str().starts_with(text) || node.short() == text
        };
        let gone = state.departures().filter(is_meant);
        let gone = gone.max_by_key(|(_, was)| (was.name == text, was.at));
        Ok(gone.map(|(node, was)| removed(state.applied(), (node, &was.name), "")))
    }

    pub(crate) async fn execute_remove(
        &self,
        author: &Author,
        request_id: RequestId,
        node: &NodeId,
        request: RemoveNodeRequest,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        let reason = line(request.reason)?;
        let state = self.inner.consensus.state();
        let record = state.node(node).cloned().ok_or_else(|| {
            ServiceError::new(
                ErrorKind::NotFound,
                "unknown-node",
                "it was removed just now",
            )
        })?;
        let name = record.facts.name.clone();
        self.check_removal(&state, &record, request.now, request.is_dead)?;
        let is_forced = request.now || request.is_dead;
        // First, because a refusal leaves the node as it was; and last, because it may have taken points meanwhile.
        let mut loss = Box::pin(self.secure_journals(&record, is_forced)).await?;
        self.take_vote_back(author, node, &name).await?;
        if loss.is_empty() {
            loss = Box::pin(self.secure_journals(&record, is_forced)).await?;
        }
        let state = self.inner.consensus.state();
        let running = state.booking(node).attempts.len();
        let command = if request.is_dead {
            self.eviction_of_dead(&state, node, reason).await
        } else if request.now {
            evict(node, reason, EvictedAttempts::WhenLeasesEnd)
        } else {
            Command::RemoveNode(RemoveNode {
                node: node.clone(),
                reason,
            })
        };
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        let more = match (running, request.is_dead) {
            (0, _) => String::new(),
            (_, true) => format!("; its {running} attempts are placed again now"),
            (_, false) => {
                format!("; its {running} attempts are placed again when their leases expire")
            }
        };
        Ok(removed(index, (node, &name), &(more + &loss)))
    }

    /// Replicates the points that only this node has. Returns what a forced removal loses, to be appended to its answer.
    async fn secure_journals(
        &self,
        record: &NodeRecord,
        is_forced: bool,
    ) -> Result<String, ServiceError> {
        let open = self.close_journals_of(&record.node).await?;
        let runs = api::abridged(&Vec::from_iter(open.iter().map(ToString::to_string)));
        if open.is_empty() {
            return Ok(runs);
        }
        if is_forced {
            return Ok(format!("; the latest points of {runs} may be lost with it"));
        }
        let message = format!(
            "{} may have the only copy of the latest points of {runs}, and has not replicated them",
            record.facts.name
        );
        Err(
            ServiceError::new(ErrorKind::Conflict, "node-in-use", message)
                .hint("try again while it runs; --now or --is-dead gives them up"),
        )
    }

    /// Takes out a member that is proven to run nothing any more, and has what ran there placed again at once.
    pub(crate) async fn evict_dead(
        &self,
        node: &NodeId,
        reason: String,
    ) -> Result<(), ServiceError> {
        let state = self.inner.consensus.state();
        let command = self.eviction_of_dead(&state, node, reason).await;
        self.propose_as_node(command).await.map(drop)
    }

    /// With what the mirrors have of the output of its attempts.
    async fn eviction_of_dead(
        &self,
        state: &ClusterState,
        node: &NodeId,
        reason: String,
    ) -> Command {
        let sealing = state.active().filter_map(|(_, attempt)| {
            let rank = attempt.rank_on(node)?;
            Some(async move { (attempt.token, self.seal_mirror_of(attempt, rank).await) })
        });
        let sealed = futures::future::join_all(sealing).await;
        evict(node, reason, EvictedAttempts::Now(sealed))
    }

    /// Refuses, before anything is done, what would be refused in the end.
    fn check_removal(
        &self,
        state: &ClusterState,
        record: &NodeRecord,
        now: bool,
        is_dead: bool,
    ) -> Result<(), ServiceError> {
        let conflict = |code, message, hint| {
            Err(ServiceError::new(ErrorKind::Conflict, code, message).hint(hint))
        };
        let (node, name) = (&record.node, &record.facts.name);
        if state.nodes().count() == 1 {
            let message = format!("{name} is the only machine of the cluster");
            let hint =
                "without it there is no cluster: stop muster there and delete its data directory";
            return conflict("last-node", message, hint.to_owned());
        }
        let running = state.booking(node).attempts.len();
        if running > 0 && !now && !is_dead {
            let message = format!("{name} still runs {running} attempts");
            let hint = format!(
                "`muster node drain {name} --wait` lets them finish; --now reschedules them when their leases expire; --is-dead at once, if the machine will never run again"
            );
            return conflict("node-in-use", message, hint);
        }
        if is_dead && self.is_there(node) {
            let message = format!("{name} is not dead: it answers");
            let hint = "its jobs would run twice: remove it without --is-dead".to_owned();
            return conflict("node-alive", message, hint);
        }
        let (mut members, replicas, _) = self.voter_plan(state);
        let leaving = members.iter_mut().find(|member| member.node == *node);
        if let Some(member) = leaving {
            member.barred = Some("it is removed".to_owned());
        }
        if membership::choose_voters(&members, &replicas)
            .voters
            .contains(node)
        {
            let message = format!("{name} holds the only vote, and no other member can take it");
            let hint = "add a machine that may vote, or start one that is down".to_owned();
            return conflict("last-voter", message, hint);
        }
        Ok(())
    }

    fn is_there(&self, node: &NodeId) -> bool {
        let connected = self.is_connected(node);
        *node == *self.node_id()
            || connected && self.view().health(node, view_now()) == Health::Live
    }

    /// Drains the node and waits until it neither votes nor stands by, so that its absence is missed by nobody. The leader
    /// itself hands over on the way: then the next leader is asked again.
    async fn take_vote_back(
        &self,
        author: &Author,
        node: &NodeId,
        name: &str,
    ) -> Result<(), ServiceError> {
        let consensus = &self.inner.consensus;
        let is_replica = || {
            let (voters, learners) = (consensus.voters(), consensus.learners());
            voters.contains(node) || learners.contains(node)
        };
        if !is_replica() {
            return Ok(());
        }
        let drain = Command::DrainNode(DrainNode {
            node: node.clone(),
            evacuate: false,
            reason: "to be removed".to_owned(),
        });
        // Not under the request's id: that is for the removal itself.
        self.propose(author, None, drain).await?;
        let deadline = Instant::now() + VOTE_PATIENCE;
        while is_replica() {
            if !self.is_leader() {
                return Err(self.not_leader());
            }
            if Instant::now() >= deadline {
                let message = format!("{name} is still a voter");
                return Err(ServiceError::new(ErrorKind::Unavailable, "still-voting", message)
                    .hint("it is drained, and another machine takes its place: try again in a moment; `muster nodes` shows it"));
            }
            tokio::time::sleep(VOTE_LOOK).await;
        }
        Ok(())
    }
}

/// The answer to a removal; `more` is said of its attempts.
fn removed(index: LogIndex, (node, name): (&NodeId, &str), more: &str) -> Answer<NodeChangeView> {
    Answer {
        index: index.0,
        age_ms: 0,
        body: NodeChangeView {
            node: NodeRefView {
                id: node.to_string(),
                name: name.to_owned(),
            },
            text: format!("{name} is no longer a member{more}"),
        },
    }
}

pub(crate) fn evict(node: &NodeId, reason: String, attempts: EvictedAttempts) -> Command {
    Command::EvictNode(Box::new(EvictNode {
        node: node.clone(),
        reason,
        attempts,
    }))
}
