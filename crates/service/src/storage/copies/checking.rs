//! Blobs are read again, each once in a time; damaged ones are had again from another machine.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use types::{BlobHash, Timestamp};

use super::failed_to;
use crate::error::ServiceError;
use crate::handle::{Handle, now};

/// Looks within the time in which each blob is read once: what is read in one is a small part.
const LOOKS: u32 = 1_000;
/// Shortest and longest time between two looks.
const BETWEEN_LOOKS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(10));

impl Handle {
    /// Reads blobs again until cancelled.
    pub async fn check_blobs(self, cancel: CancellationToken) {
        let period = self.inner.config.copies.check;
        let (shortest, longest) = BETWEEN_LOOKS;
        let mut looks = tokio::time::interval((period / LOOKS).clamp(shortest, longest));
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let work = async {
            let mut checked_to = now();
            loop {
                looks.tick().await;
                let until = now();
                if let Err(error) = self.check_due(checked_to, until).await {
                    tracing::warn!(%error, "blobs not checked for damage");
                }
                checked_to = until;
                if let Err(error) = self.repair_blobs().await {
                    tracing::warn!(%error, "damaged blobs not looked for");
                }
            }
        };
        cancel.run_until_cancelled(work).await;
    }

    /// Reads those again whose turn comes in this time.
    async fn check_due(&self, from: Timestamp, until: Timestamp) -> Result<(), ServiceError> {
        let times = self.inner.config.copies;
        let store = self.inner.blobs.clone();
        let listed = tokio::task::spawn_blocking(move || store.list()).await;
        let listed = listed.map_err(|error| failed_to("list blobs", &error))?;
        let mut hashes = listed.map_err(|error| failed_to("list blobs", &error))?;
        hashes.retain(|hash| is_due(hash, (from, until), times.check));
        for hash in hashes {
            let checked = self.inner.blobs.check(&hash, times.check_bytes_per_second);
            match checked.await {
                Ok(_) => {}
                Err(blobs::Error::Damaged { .. }) => {} // Told where it is moved aside; repaired below.
                Err(error) => tracing::error!(%hash, %error, "blob cannot be read: check the disk"),
            }
        }
        Ok(())
    }

    /// Has those again that were found damaged, by whoever read them.
    async fn repair_blobs(&self) -> Result<(), ServiceError> {
        let store = self.inner.blobs.clone();
        let damaged = tokio::task::spawn_blocking(move || store.damaged()).await;
        let damaged = damaged.map_err(|error| failed_to("list damaged blobs", &error))?;
        for hash in damaged.map_err(|error| failed_to("list damaged blobs", &error))? {
            match self.fetch_blobs(&[hash], &[]).await {
                Ok(()) => tracing::info!(%hash, "damaged blob was fetched again"),
                Err(error) => tracing::warn!(%hash, %error, "damaged blob not fetched again yet"),
            }
        }
        Ok(())
    }
}

/// Whether the turn of a blob comes in this time: each has one in every period, by its name. So nothing need be stored,
/// and a node that starts often comes to all of them.
fn is_due(hash: &BlobHash, (from, until): (Timestamp, Timestamp), period: Duration) -> bool {
    let mut first = [0; 8];
    first.copy_from_slice(&hash.0[..8]);
    let period = period.as_millis().max(1);
    let turn = (u128::from(u64::from_be_bytes(first)) * period) >> 64;
    let (from, until) = (u128::from(from.0), u128::from(until.0));
    let wait = (turn + period - from % period) % period;
    from + wait < until
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_blob_has_one_turn_in_a_period_wherever_it_begins() {
        let period = Duration::from_secs(1_000);
        for number in 0..500_u32 {
            let hash = BlobHash::of(&number.to_le_bytes());
            let begin = 1_700_000_000_123 + u64::from(number) * 7_919;
            let looks = (0..10).map(|look| {
                let from = begin + look * 100_000;
                (Timestamp(from), Timestamp(from + 100_000))
            });
            let due = looks.filter(|span| is_due(&hash, *span, period)).count();
            assert_eq!(due, 1, "{hash}");
        }
    }

    #[test]
    fn nothing_is_due_in_no_time_or_when_the_clock_went_back() {
        let hash = BlobHash::of(b"a blob");
        let period = Duration::from_secs(10);
        let at = Timestamp(1_700_000_000_000);
        assert!(!is_due(&hash, (at, at), period));
        assert!(!is_due(&hash, (at, Timestamp(at.0 - 60_000)), period));
        assert!(is_due(&hash, (at, Timestamp(at.0 + 60_000)), period));
    }
}
