//! Requests that another node has to answer.

use std::time::Duration;

use tokio::time::Instant;

use super::{Reply, Request};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::rpc::arguments::ScaleAsk;
use crate::rpc::caller::Vouched;
use crate::rpc::peer_message::{PeerMessage, PeerReply};
use crate::rpc::tracking::TrackingRequest;

/// Time for one forwarded request; longer than any answer takes on a live node.
pub(crate) const FORWARD_DEADLINE: Duration = Duration::from_secs(5);
/// Of several tries each gets at least this.
const SHORTEST_FORWARD: Duration = Duration::from_secs(1);
/// Time for a slow request: a little less than the command line has.
const SLOW_DEADLINE: Duration = Duration::from_secs(28);

impl Request {
    /// It waits for providers, for other nodes, or for metrics to be indexed.
    fn is_slow(&self) -> bool {
        match self {
            Self::Scale(ask) => **ask == ScaleAsk::Check,
            Self::Tracking(request) => matches!(**request, TrackingRequest::Erase { .. }),
            Self::Experiments(filter, _) => filter.is_search(),
            _ => false,
        }
    }

    /// A live leader answers it at once, and to ask twice is to ask once.
    fn is_quick(&self) -> bool {
        if let Self::Tracking(request) = self {
            return matches!(
                **request,
                TrackingRequest::Find(..) | TrackingRequest::Change { .. }
            );
        }
        matches!(
            self,
            Self::Submit(_)
                | Self::Experiments(..)
                | Self::Experiment(..)
                | Self::Record(..)
                | Self::Why(..)
                | Self::Nodes(_)
                | Self::Queues(_)
                | Self::UserToken(_)
                | Self::JoinTokenHolds(..)
        )
    }
}

impl Handle {
    /// Sends a request to whoever leads until it is answered or the patience is over. Repeats carry the same id.
    pub(super) async fn forward(
        &self,
        vouched: Vouched,
        request: Request,
    ) -> Result<Reply, ServiceError> {
        let deadline = Instant::now() + self.inner.config.write_patience;
        loop {
            let half = deadline.saturating_duration_since(Instant::now()) / 2;
            let one = match request.is_quick() {
                _ if request.is_slow() => SLOW_DEADLINE,
                // The leader that is known may just have died: then there is time left to ask the next one.
                true => half.clamp(SHORTEST_FORWARD, FORWARD_DEADLINE),
                false => FORWARD_DEADLINE,
            };
            match self.forward_once(&vouched, &request, one).await {
                Ok(reply) => return Ok(reply),
                Err(error) if error.kind != ErrorKind::Unavailable => return Err(error),
                Err(error) if !self.wait_for_leader(deadline).await => {
                    // A leader has answered.
                    if ["disk-full", "still-voting"].contains(&error.code.as_str()) {
                        return Err(error);
                    }
                    return Err(self.no_leader(&error.message));
                }
                Err(_) => {}
            }
        }
    }

    async fn forward_once(
        &self,
        vouched: &Vouched,
        request: &Request,
        deadline: Duration,
    ) -> Result<Reply, ServiceError> {
        if self.is_leader() {
            let author = self.author_of(self.node_id(), vouched)?;
            return self
                .execute(&author, vouched.request_id, request.clone())
                .await;
        }
        match self
            .ask_leader(&PeerMessage::Call(vouched.clone()), deadline)
            .await?
        {
            PeerReply::Call(Ok(reply)) => serde_json::from_slice(&reply).map_err(|error| {
                let message =
                    format!("the leader answered what this version does not understand: {error}");
                ServiceError::new(ErrorKind::Internal, "bad-answer", message)
            }),
            PeerReply::Call(Err(error)) => Err(self.follow_hint(error)),
            other => Err(ServiceError::new(
                ErrorKind::Internal,
                "bad-answer",
                format!("the leader answered {other:?}"),
            )),
        }
    }
}
