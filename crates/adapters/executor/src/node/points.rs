//! Points of metrics on their way to the holder, which alone writes records: a few at a time, each lot answered. And what
//! the node has to say in the output of a job.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::oneshot;
use types::codec::Requires;
use types::{AttemptToken, Media, MetricPoint};

use super::attempt::Attempt;
use super::handle::{Handle, send};
use crate::attempt::protocol::Request;
use crate::error::Error;
use crate::os::clock::boottime_ms;

/// Points in one message: with the longest names half of the largest message.
const LOT: usize = 200;
/// Longest line of muster itself.
const MAX_LINE_BYTES: usize = 4 << 10;
/// Longest wait for the holder's answer; a live one takes milliseconds.
const PATIENCE: Duration = Duration::from_secs(5);
/// Between two tries while its disk is slow, and how often it is tried: as long as a request may take.
const PAUSE: Duration = Duration::from_millis(50);
const TRIES: u32 = 100;

/// Lots that wait for their answer.
#[derive(Debug)]
pub(super) struct Lots {
    next: AtomicU64,
    waiting: Mutex<BTreeMap<u64, oneshot::Sender<bool>>>,
}

impl Default for Lots {
    fn default() -> Self {
        Self {
            // Answers to the node process before this one must not be taken for answers to this one.
            next: AtomicU64::new(boottime_ms() << 16),
            waiting: Mutex::default(),
        }
    }
}

impl Lots {
    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u64, oneshot::Sender<bool>>> {
        self.waiting
            .lock()
            .expect("no holder of this lock can panic: it only adds and removes")
    }

    /// The holder took a lot, or did not.
    pub(super) fn answer(&self, lot: u64, taken: bool) {
        let waiting = self.waiting().remove(&lot);
        let told = waiting.map(|waiting| waiting.send(taken));
        if told.is_some_and(|told| told.is_err()) {
            tracing::debug!(lot, "whoever sent points is gone");
        }
    }
}

/// Whether its supervisor understands the messages of that data level.
async fn is_of_level_9(attempt: &Attempt) -> Result<bool, Error> {
    let directory = attempt.directory.clone();
    let order = tokio::task::spawn_blocking(move || directory.read_order());
    let order = order.await.map_err(Error::Task)??;
    Ok(order.is_some_and(|order| *order.records_sources))
}

impl Handle {
    /// Adds points of metrics to the records of a running attempt; they are in its files when it returns.
    ///
    /// # Errors
    /// The attempt is not known here or has ended, or its holder does not take them in time.
    pub async fn add_points(
        &self,
        token: &AttemptToken,
        points: &[MetricPoint],
    ) -> Result<(), Error> {
        let attempt = self.attempt(token)?;
        for lot in points.chunks(LOT) {
            let points = lot.to_vec();
            send_lot(&attempt, |lot| Request::Points {
                lot,
                points: points.clone(),
            })
            .await?;
        }
        Ok(())
    }

    /// Shows points to the attempt's stop rule and diagnosis, without recording them. An attempt that started below data level 9
    /// ignores them.
    ///
    /// # Errors
    /// As for [`Self::add_points`].
    pub async fn observe_points(
        &self,
        token: &AttemptToken,
        points: &[MetricPoint],
    ) -> Result<(), Error> {
        let attempt = self.attempt(token)?;
        let is_current = is_of_level_9(&attempt).await?;
        for lot in points.chunks(LOT).filter(|_| is_current) {
            send_lot(&attempt, |number| {
                Request::Observe(Requires, number, lot.to_vec())
            })
            .await?;
        }
        Ok(())
    }

    /// Adds the record of an artifact. An attempt that started below data level 9 ignores it.
    ///
    /// # Errors
    /// The attempt is not known here, or has ended.
    pub async fn add_media(&self, token: &AttemptToken, media: Box<Media>) -> Result<(), Error> {
        let attempt = self.attempt(token)?;
        if is_of_level_9(&attempt).await? {
            send(&attempt, Request::Media(Requires, media)).await;
        }
        Ok(())
    }

    /// Adds a line of muster itself to the output of a running attempt, for whoever reads that.
    ///
    /// # Errors
    /// The attempt is not known here, or has ended.
    pub async fn say(&self, token: &AttemptToken, mut line: String) -> Result<(), Error> {
        let attempt = self.attempt(token)?;
        if attempt.has_ended() {
            return Err(Error::HasEnded { token: *token });
        }
        line.truncate(line.floor_char_boundary(MAX_LINE_BYTES));
        send(&attempt, Request::Say(line)).await;
        Ok(())
    }
}

async fn send_lot(attempt: &Attempt, request: impl Fn(u64) -> Request) -> Result<(), Error> {
    let token = attempt.token;
    for _try in 0..TRIES {
        if attempt.has_ended() {
            return Err(Error::HasEnded { token });
        }
        let (sender, answer) = oneshot::channel();
        let lot = attempt.lots.next.fetch_add(1, Ordering::Relaxed);
        attempt.lots.waiting().insert(lot, sender);
        send(attempt, request(lot)).await;
        let answer = tokio::time::timeout(PATIENCE, answer).await;
        attempt.lots.waiting().remove(&lot);
        match answer {
            Ok(Ok(true)) => return Ok(()),
            // Its disk does not keep up.
            Ok(Ok(false)) => tokio::time::sleep(PAUSE).await,
            Ok(Err(_)) | Err(_) => break,
        }
    }
    match attempt.has_ended() {
        true => Err(Error::HasEnded { token }),
        false => Err(Error::NotTaken { token }),
    }
}
