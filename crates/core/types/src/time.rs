//! Time as data: the core never reads a clock, it is told the time.

use std::fmt;
use std::ops::{Add, Sub};

use serde::{Deserialize, Serialize};

/// Milliseconds since the Unix epoch, UTC, as the leader resolved it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Timestamp(pub u64);

/// A span of time in milliseconds.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct DurationMs(pub u64);

impl Timestamp {
    /// Time from `earlier` to `self`; zero when `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> DurationMs {
        DurationMs(self.0.saturating_sub(earlier.0))
    }
}

impl Add<DurationMs> for Timestamp {
    type Output = Self;
    fn add(self, rhs: DurationMs) -> Self {
        Self(self.0.saturating_add(rhs.0))
    }
}

impl Sub<DurationMs> for Timestamp {
    type Output = Self;
    fn sub(self, rhs: DurationMs) -> Self {
        Self(self.0.saturating_sub(rhs.0))
    }
}

impl Add for DurationMs {
    type Output = Self;
    fn add(self, rhs: Self) -> Self {
        Self(self.0.saturating_add(rhs.0))
    }
}

impl DurationMs {
    /// A span of whole seconds.
    #[must_use]
    pub const fn from_secs(seconds: u64) -> Self {
        Self(seconds.saturating_mul(1_000))
    }
}

impl From<DurationMs> for std::time::Duration {
    fn from(value: DurationMs) -> Self {
        Self::from_millis(value.0)
    }
}

impl fmt::Display for DurationMs {
    /// People's form: `850 ms`, `12 s`, `3 min 20 s`, `2 h 5 min`, `4 d 2 h`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 / 1_000;
        match seconds {
            0 => write!(f, "{} ms", self.0),
            1..60 => write!(f, "{seconds} s"),
            60..3_600 => write!(f, "{} min {} s", seconds / 60, seconds % 60),
            3_600..86_400 => write!(f, "{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
            _ => write!(f, "{} d {} h", seconds / 86_400, seconds % 86_400 / 3_600),
        }
    }
}

/// The text is not a duration.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "{text:?} is not a duration: write a number and a unit, such as 500ms, 30s, 1h30m, 1.5h or 7d, or [DAYS-]HH:MM:SS"
)]
pub struct ParseDurationError {
    /// What was given.
    pub text: String,
}

/// Parses `90m`, `1.5h`, `1h30m`, `2 days`, or Slurm's `1:30:00` and `2-00:00:00`. Units ignore case.
///
/// # Errors
/// A number or a unit is missing, or the duration is too long.
pub fn parse_duration(text: &str) -> Result<DurationMs, ParseDurationError> {
    let lower = text.trim().to_ascii_lowercase();
    let parsed = match lower.contains(':') {
        true => clock_ms(&lower),
        false => terms_ms(&lower),
    };
    parsed.map(DurationMs).ok_or_else(|| ParseDurationError {
        text: text.to_owned(),
    })
}

/// `[DAYS-]HH:MM:SS`. Two fields are rejected: people read `1:30` as hours, Slurm as minutes.
fn clock_ms(text: &str) -> Option<u64> {
    let (days, clock) = text.split_once('-').unwrap_or(("0", text));
    let fields: Vec<&str> = std::iter::once(days).chain(clock.split(':')).collect();
    let [days, hours, minutes, seconds] = fields[..] else {
        return None;
    };
    let is_number = |field: &&str| field.parse::<u64>().is_ok();
    let all_numbers = fields.iter().all(is_number);
    all_numbers.then(|| terms_ms(&format!("{days}d{hours}h{minutes}m{seconds}s")))?
}

/// The sum of one or more terms such as `1.5h`.
fn terms_ms(mut text: &str) -> Option<u64> {
    let mut sum = None;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
        let end = rest.find(|c: char| !c.is_ascii_alphabetic());
        let (unit, rest) = rest.split_at(end.unwrap_or(rest.len()));
        let unit_ms: u128 = match unit {
            "ms" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
            "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            "w" | "week" | "weeks" => 604_800_000,
            _ => return None,
        };
        let number = number.trim();
        let milli = match number.parse::<u64>() {
            Ok(whole) => u128::from(whole) * 1_000,
            Err(_) => u128::from(crate::resources::parse_milli(number)?),
        };
        let term = u64::try_from(milli * unit_ms / 1_000).ok()?; // Too long is an error like any other.
        sum = Some(term.checked_add(sum.unwrap_or(0))?);
        text = rest;
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_parse_and_print() {
        assert_eq!(parse_duration("2h"), Ok(DurationMs(7_200_000)));
        assert_eq!(parse_duration("500ms"), Ok(DurationMs(500)));
        for text in [
            "1h30m",
            "1.5h",
            "1:30:00",
            "0-01:30:00",
            "90M",
            "1 h 30 min",
        ] {
            assert_eq!(parse_duration(text), Ok(DurationMs(5_400_000)), "{text}");
        }
        assert_eq!(parse_duration("1w"), parse_duration("7-00:00:00"));
        for bad in [
            "",
            "h",
            "2",
            "-2h",
            "1:30",
            "1h30",
            "2 moons",
            "99999999999999999999d",
        ] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
        assert_eq!(DurationMs(200_000).to_string(), "3 min 20 s");
    }
}
