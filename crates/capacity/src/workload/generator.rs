//! Synthetic workloads: Poisson arrivals of single jobs or sweeps.

use std::sync::Arc;

use types::{DurationMs, Timestamp};

use super::{Job, Kind};
use crate::numbers::{DAY_MS, HOUR_MS, whole};
use crate::random::Random;

/// Generated workloads start on Monday, 1 January 2024.
pub(crate) const START: Timestamp = Timestamp(19_723 * DAY_MS);
/// Monday to Friday, from 9 to 18 o'clock.
const WORKING_SHARE: f64 = 45.0 / 168.0;

/// How run times vary around their mean.
#[derive(Clone, Copy, Debug, Default, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Distribution {
    /// Two thirds of the jobs are within a factor of 1.65 of the median.
    #[default]
    Lognormal,
    Exponential,
    Fixed,
}

/// One kind of submission.
#[derive(Clone, Debug)]
pub(crate) struct Stream {
    pub(crate) name: Arc<str>,
    /// One for each user. A submission takes one at random.
    pub(crate) kinds: Vec<Arc<Kind>>,
    pub(crate) submissions_per_week: f64,
    pub(crate) jobs_per_submission: u32,
    pub(crate) working_hours: bool,
    pub(crate) mean_duration: DurationMs,
    pub(crate) distribution: Distribution,
}

impl Stream {
    pub(super) fn mean_jobs(&self, period: DurationMs) -> f64 {
        let weeks = period.0 as f64 / (7 * DAY_MS) as f64;
        weeks * self.submissions_per_week * f64::from(self.jobs_per_submission)
    }

    pub(super) fn generate(
        &self,
        (start, period): (Timestamp, DurationMs),
        growth: f64,
        random: &mut Random,
        jobs: &mut Vec<Job>,
    ) {
        let share = if self.working_hours {
            WORKING_SHARE
        } else {
            1.0
        };
        let mean_gap = (7 * DAY_MS) as f64 * share / (self.submissions_per_week * growth);
        let mut offset = random.exponential(mean_gap);
        while offset < period.0 as f64 {
            let arrival = start + DurationMs(whole(offset));
            offset += random.exponential(mean_gap);
            if self.working_hours && !is_working_hour(arrival) {
                continue;
            }
            let kind = &self.kinds[random.index(self.kinds.len())];
            jobs.extend((0..self.jobs_per_submission).map(|_| Job {
                name: Arc::clone(&self.name),
                arrival,
                duration: self.duration(random),
                expected: DurationMs(0),
                recorded_wait: None,
                kind: Arc::clone(kind),
            }));
        }
    }

    fn duration(&self, random: &mut Random) -> DurationMs {
        let mean = self.mean_duration.0 as f64;
        DurationMs(whole(match self.distribution {
            Distribution::Lognormal => random.lognormal(mean, 0.5),
            Distribution::Exponential => random.exponential(mean),
            Distribution::Fixed => mean,
        }))
    }
}

fn is_working_hour(at: Timestamp) -> bool {
    // 1970 began on a Thursday.
    let weekday = (at.0 / DAY_MS + 3) % 7;
    weekday < 5 && (9..18).contains(&(at.0 % DAY_MS / HOUR_MS))
}
