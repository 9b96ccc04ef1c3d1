//! Units and conversions.

use types::DurationMs;

pub(crate) const MIB: u64 = 1 << 20;
pub(crate) const GIB: u64 = 1 << 30;
pub(crate) const HOUR_MS: u64 = 3_600_000;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;
pub(crate) const HOURS_PER_YEAR: f64 = 8_760.0;

/// The nearest whole number; 0 for a negative one.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates"
)]
pub(crate) fn whole(number: f64) -> u64 {
    number.round() as u64
}

pub(crate) fn seconds(time: DurationMs) -> f64 {
    time.0 as f64 / 1e3
}

pub(crate) fn dollars(microdollars: u64) -> f64 {
    microdollars as f64 / 1e6
}

/// 0 if the divisor is.
pub(crate) fn ratio(dividend: f64, divisor: f64) -> f64 {
    if divisor > 0.0 {
        dividend / divisor
    } else {
        0.0
    }
}
