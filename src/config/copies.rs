//! When copies of blobs are looked after.

use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context as _, bail};

use super::RawConfig;

/// Shortest silence after which copies are made again.
const MIN_REMAKE: Duration = Duration::from_secs(6);

/// As of a single data set.
const MOST_COPIES: usize = 16;

pub(super) fn copy_times(raw: &RawConfig) -> anyhow::Result<service::CopyTimes> {
    let time =
        |text: &String| types::parse_duration(text).map(|time| Duration::from_millis(time.0));
    let remake_after = time(&raw.copies_remade_after).context("copies_remade_after")?;
    let collect = time(&raw.blobs_collected_every).context("blobs_collected_every")?;
    let check = time(&raw.blobs_checked_every).context("blobs_checked_every")?;
    let rate = types::parse_bytes(&raw.blobs_checked_per_second);
    let rate = NonZeroU64::new(rate.context("blobs_checked_per_second")?);
    if remake_after < MIN_REMAKE || collect.is_zero() {
        bail!(
            "copies_remade_after must be at least 6s, since a healthy node may be silent for 5s, and blobs_collected_every more than 0"
        );
    }
    if !(1..=MOST_COPIES).contains(&raw.copies) {
        bail!("copies must be 1 to {MOST_COPIES}, not {}", raw.copies);
    }
    let times = service::CopyTimes::default();
    // A look costs little when nothing has changed.
    let look = times.look.min(remake_after);
    Ok(service::CopyTimes {
        look,
        remake_after,
        copies: raw.copies,
        collect,
        check,
        check_bytes_per_second: rate.context("blobs_checked_per_second must be more than 0")?,
    })
}
