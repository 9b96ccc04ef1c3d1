//! Points in time, as every `--since` takes them.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// Parses a timestamp, a date in `zone`, or how long ago. Returns milliseconds since 1970.
pub(super) fn parse_in(text: &str, zone: TimeZone) -> Result<u64, String> {
    // Each form that fails leaves the text to the next.
    let ours = types::parse_duration(text)
        .ok()
        .and_then(|ago| i64::try_from(ago.0).ok());
    let ago = ours
        .map(SignedDuration::from_millis)
        .or_else(|| text.parse().ok());
    let at = match ago {
        Some(ago) => Some(
            Timestamp::now()
                .checked_sub(ago)
                .map_or(Timestamp::UNIX_EPOCH, |at| at.max(Timestamp::UNIX_EPOCH)),
        ),
        None => text.parse().ok().or_else(|| {
            Some(
                text.parse::<DateTime>()
                    .ok()?
                    .to_zoned_datetime(zone)
                    .ok()?
                    .timestamp(),
            )
        }),
    };
    at.and_then(|at| u64::try_from(at.as_millisecond()).ok())
        .ok_or_else(|| {
            "write a time as 2026-11-24T12:00Z, a day as 2026-11-24, or how long ago as 3h or 7d"
                .to_owned()
        })
}

/// [`parse_in`] the local time zone.
pub(super) fn parse(text: &str) -> Result<u64, String> {
    parse_in(text, TimeZone::system())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_timestamp_a_day_or_how_long_ago() {
        assert_eq!(parse("1970-01-01T00:00:05Z"), Ok(5_000));
        assert!(parse("2026-11-24").is_ok());
        assert!(parse("7d").is_ok() && parse("2026-11-24 12:00").is_ok());
        let hour = parse("1h").unwrap();
        let now = parse("0s").unwrap();
        assert!((3_599_000..3_601_000).contains(&(now - hour)));
        assert!(parse("yesterday").unwrap_err().contains("3h"));
        assert!(parse("1900-01-01T00:00Z").is_err(), "before the epoch");
    }
}
