//! What a node does for the rented machine that it runs on: it pushes the machine's own end forward as long as it is of use,
//! and empties it when the cloud takes it back.

use std::path::Path;
use std::time::Duration;

use executor::Phase;
use provisioner::{Metadata, Notice, push_end};
use state_machine::{Command, DrainNode};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;

/// Longest time between two pushes: what is left of the machine's life is known to so much.
const MAX_PUSH_PAUSE: Duration = Duration::from_secs(30);
/// Between two questions whether the machine is taken back: two minutes are left then, and each second is work saved.
const NOTICE_LOOK: Duration = Duration::from_secs(2);

impl Handle {
    /// Keeps the machine alive, each time for `time` more, while a leader answers or an attempt runs under its lease. A machine
    /// with a vote has no end: it is needed most when no leader answers, unless the members refuse it. Until cancelled; the machine then ends in time.
    /// A node that is taken out of its cluster ends its machine at once: that needs no provider.
    pub async fn push_own_end(self, file: &Path, time: Duration, cancel: CancellationToken) {
        tokio::select! {
            biased;
            _ = self.removed() => {
                if let Err(error) = push_end(file, Some(Duration::ZERO)) {
                    tracing::warn!(%error, "this instance runs until its shutdown deadline");
                }
                cancel.cancelled().await;
            }
            () = cancel.cancelled() => {}
            () = self.keep_alive(file, time) => {}
        }
    }

    async fn keep_alive(&self, file: &Path, time: Duration) {
        let pause = (time / 10).min(MAX_PUSH_PAUSE);
        let mut is_refused = false;
        let mut may_be_endless = self.is_voter();
        loop {
            // Only contact with a member ends it: those that refused this node may be switched off later.
            is_refused = self.is_isolated() && (is_refused || self.was_refused_lately());
            let last_deadline = may_be_endless.then_some(Some(time));
            let lives = self.own_life(time, is_refused).await.or(last_deadline);
            may_be_endless = lives == Some(None);
            match lives {
                Some(lives) => match push_end(file, lives) {
                    Ok(()) => tracing::debug!(?lives, "this machine lives on"),
                    Err(error) => {
                        tracing::error!(%error, "cannot extend the shutdown deadline: this instance may shut down while jobs run");
                    }
                },
                None => tracing::warn!(
                    ends_after_s = time.as_secs(),
                    "no leader answers and nothing runs here: this instance will shut down"
                ),
            }
            sleep(pause).await;
        }
    }

    /// How long the machine is to live from now on, if that is to be changed; `Some(None)`: for ever.
    async fn own_life(&self, time: Duration, is_refused: bool) -> Option<Option<Duration>> {
        if self.is_voter() && !is_refused {
            return Some(None);
        }
        // An attempt whose lease ran out is ended by its holder: what runs has one.
        let running = self.executor().running();
        let runs = running
            .iter()
            .any(|status| !matches!(status.phase, Phase::Ended(_)));
        if runs || self.lease(&[]).await.is_ok() && self.is_listed() {
            return Some(Some(time));
        }
        None
    }

    fn is_voter(&self) -> bool {
        self.is_replica() && self.inner.consensus.voters().contains(self.node_id())
    }

    fn is_isolated(&self) -> bool {
        !self.is_leader() && !self.network().peers().iter().any(|peer| peer.connected)
    }

    /// A leader also answers a removed node whose request another member relays.
    fn is_listed(&self) -> bool {
        let is_own = |member: &types::Member| member.node == *self.node_id();
        self.opened_members()
            .is_none_or(|list| list.members.iter().any(is_own))
    }

    /// Drains this node when its cloud says that it takes the machine back: what runs here leaves a checkpoint and goes on
    /// elsewhere. Until cancelled.
    pub async fn heed_notices(self, metadata_url: &str, cancel: CancellationToken) {
        let mut metadata = Metadata::new(metadata_url);
        let mut done = None;
        let mut is_heard = true;
        loop {
            match metadata.notice().await {
                Ok(Some(notice)) => {
                    is_heard = true;
                    let evacuate = self.evacuates_for(&notice);
                    let is_done = done.as_ref().is_some_and(|(known, evacuated)| {
                        *known == notice && (*evacuated || !evacuate)
                    });
                    if !is_done && self.leave(&notice, evacuate).await {
                        done = Some((notice, evacuate));
                    }
                }
                Ok(None) => is_heard = true,
                Err(error) if is_heard => {
                    is_heard = false;
                    tracing::warn!(%error, "spot interruption notices are unavailable");
                }
                Err(error) => tracing::debug!(%error, "still no metadata service"),
            }
            tokio::select! {
                () = cancel.cancelled() => return,
                () = sleep(NOTICE_LOOK) => {}
            }
        }
    }

    /// Asks the cluster to empty this node; whether it was heard.
    async fn leave(&self, notice: &Notice, evacuate: bool) -> bool {
        let reason = match notice {
            Notice::Reclaim { action, time } => {
                format!("its provider reclaims the instance at {time} ({action})")
            }
            Notice::Rebalance { time } => {
                format!("its provider says since {time} that it may soon reclaim the instance")
            }
        };
        tracing::warn!(reason, "leaving this machine");
        let drain = Command::DrainNode(DrainNode {
            node: self.node_id().clone(),
            evacuate,
            reason,
        });
        let asked = self.propose_as_node(drain).await;
        if let Err(error) = &asked {
            tracing::warn!(%error, "the spot interruption is not reported to the cluster yet");
        }
        asked.is_ok()
    }

    /// Whether what runs here is moved because of a notice. A machine that may be taken back some time may stay for hours: it
    /// is left when that loses nothing, as soon as all here have saved their work.
    fn evacuates_for(&self, notice: &Notice) -> bool {
        match notice {
            Notice::Reclaim { .. } => true,
            Notice::Rebalance { .. } => {
                let wanted = self.wanted();
                let wanted = wanted.borrow();
                let mut attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
                attempts.all(|attempt| self.is_saved(attempt))
            }
        }
    }
}
