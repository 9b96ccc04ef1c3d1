//! The run loop: one task per attempt.

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use types::AttemptToken;

use super::Shared;
use super::adopt::Found;
use super::attempt::{Attempt, finish, launch, supervise};
use super::surroundings::host_python;
use crate::attempt::protocol::Request;
use crate::workspace::start::StartAttempt;

/// An accepted start on its way to its task.
#[derive(Debug)]
pub(super) struct Launch {
    pub(super) attempt: Arc<Attempt>,
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) start: Box<StartAttempt>,
}

/// The executor's loop; see [`Runner::run`].
#[derive(Debug)]
pub struct Runner {
    shared: Arc<Shared>,
    launches: mpsc::Receiver<Launch>,
    found: Vec<Found>,
}

impl Runner {
    pub(super) fn new(
        shared: Arc<Shared>,
        launches: mpsc::Receiver<Launch>,
        found: Vec<Found>,
    ) -> Self {
        Self {
            shared,
            launches,
            found,
        }
    }

    /// Starts, adopts and watches until `shutdown`. Holders live on.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let mut tasks = JoinSet::new();
        for found in std::mem::take(&mut self.found) {
            tasks.spawn(adopt(Arc::clone(&self.shared), found));
        }
        tasks.spawn(Arc::clone(&self.shared.environments).remove_leftovers());
        let shared = Arc::clone(&self.shared);
        // Before the first start is to be told of.
        tasks.spawn(async move {
            let path = shared
                .host_variables
                .iter()
                .find(|(name, _)| name == "PATH");
            let path = path.map_or("", |(_, path)| path.as_str());
            let version = host_python(&shared, path).await;
            tracing::debug!(version, "python of this machine");
        });
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                launched = self.launches.recv() => match launched {
                    Some(Launch { attempt, requests, start }) => {
                        self.shared.accepted.notify_waiters();
                        tasks.spawn(launch(Arc::clone(&self.shared), attempt, start, requests));
                    }
                    None => return,
                },
                Some(ended) = tasks.join_next() => report(ended),
            }
        }
    }
}

impl super::Handle {
    /// Waits until this node has accepted that rank of the attempt.
    pub async fn accepted(&self, token: &AttemptToken, rank: u32) {
        loop {
            let next = self.shared.accepted.notified();
            if self
                .shared
                .attempt(token)
                .is_ok_and(|attempt| attempt.rank == rank)
            {
                return;
            }
            next.await;
        }
    }
}

async fn adopt(shared: Arc<Shared>, found: Found) {
    let Found {
        attempt,
        mut requests,
        ended,
    } = found;
    match ended {
        Some(ended) => finish(&shared, &attempt, ended).await,
        None => supervise(&shared, &attempt, None, &mut requests).await,
    }
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "task of an attempt ended early");
    }
}
