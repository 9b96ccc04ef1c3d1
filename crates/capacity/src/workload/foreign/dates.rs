//! Dates as schedulers and spreadsheets write them. One without a zone is taken as UTC.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;

const DAY_FIRST: &str = "%d/%m/%Y";
const MONTH_FIRST: &str = "%m/%d/%Y";
const UNAMBIGUOUS: [&str; 6] = [
    "%Y-%m-%d",
    "%Y/%m/%d",
    "%d.%m.%Y",
    "%d %b %Y",
    "%d-%b-%Y",
    "%b %d, %Y",
];
const TIMES: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];

/// How one table writes its dates.
#[derive(Clone, Copy)]
pub(super) struct Dates {
    /// The format of `01/02/2026`, if a day above 12 shows it.
    slashes: Option<&'static str>,
    /// Every number is a date such as `20260301`, `2026030110` or `20260301103000`.
    pub(super) are_compact: bool,
}

impl Dates {
    pub(super) fn of<'a>(cells: impl Iterator<Item = &'a str> + Clone) -> Self {
        let is_number = |text: &&str| text.parse().is_ok_and(|number: f64| number > 0.0);
        let mut numbers = cells.clone().filter(is_number).peekable();
        let are_compact = numbers.peek().is_some() && numbers.all(|text| compact(text).is_some());
        let mut with_slashes = cells.filter(|text| text.contains('/'));
        let slashes = with_slashes.find_map(|text| {
            match (parse(text, DAY_FIRST), parse(text, MONTH_FIRST)) {
                (Some(_), None) => Some(DAY_FIRST),
                (None, Some(_)) => Some(MONTH_FIRST),
                (Some(_), Some(_)) | (None, None) => None,
            }
        });
        Self {
            slashes,
            are_compact,
        }
    }

    /// Whether either number of this date may be the month.
    pub(super) fn is_ambiguous(self, text: &str) -> bool {
        self.slashes.is_none() && parse(text, DAY_FIRST).is_some()
    }

    /// Seconds since 1970.
    pub(super) fn seconds(self, text: &str) -> Option<f64> {
        // The caller reports a text that has none of these formats.
        let civil = || {
            let mut formats = self.slashes.into_iter().chain(UNAMBIGUOUS);
            let time = compact(text).or_else(|| text.parse().ok());
            let time = time.or_else(|| formats.find_map(|format| parse(text, format)))?;
            TimeZone::UTC.to_timestamp(time).ok()
        };
        let time: jiff::Timestamp = text.parse().ok().or_else(civil)?;
        Some(time.as_millisecond() as f64 / 1e3)
    }
}

fn compact(text: &str) -> Option<DateTime> {
    let is_compact = [8, 10, 12, 14].contains(&text.len())
        && ["199", "20"].iter().any(|start| text.starts_with(start));
    let whole = is_compact.then(|| format!("{text:0<14}"))?;
    DateTime::strptime("%Y%m%d%H%M%S", whole).ok() // Then it is another number.
}

/// A date in this format, with or without a time of day.
fn parse(text: &str, format: &str) -> Option<DateTime> {
    let clock = text.find(':').and_then(|colon| text[..colon].rfind(' '));
    let (date, time) = clock.map_or((text, "0:00"), |at| text.split_at(at));
    let date = Date::strptime(format, date.trim_end_matches([' ', ','])).ok()?; // It has another format.
    let mut times = TIMES
        .iter()
        .flat_map(|format| Time::strptime(format, time.trim()));
    // With two digits, any of the three numbers may be the year.
    times
        .next()
        .filter(|_| date.year() >= 1970)
        .map(|time| date.to_datetime(time))
}
