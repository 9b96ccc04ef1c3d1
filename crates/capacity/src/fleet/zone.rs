//! Machines that the provider takes back: traces of how many it gave at each time.

use serde_json::Value;
use types::Timestamp;

/// A zone and how many spot machines it gives, over and over again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// The zone of its offers.
    pub name: String,
    gap_ms: u64,
    available: Vec<u32>,
}

impl Zone {
    /// Reads `{"metadata": {"gap_seconds": 600}, "data": [16, 15, …]}`; none: it is nothing of the kind.
    #[must_use]
    pub fn read(name: &str, text: &str) -> Option<Self> {
        let trace: Value = serde_json::from_str(text).ok()?; // The caller says what it should be.
        let number = |value: &Value| u32::try_from(value.as_u64()?).ok(); // The same.
        let gap_s = number(&trace["metadata"]["gap_seconds"]).filter(|gap| *gap > 0)?;
        let available = trace["data"].as_array()?.iter().map(number);
        let available: Vec<_> = available.collect::<Option<_>>()?;
        (!available.is_empty()).then(|| Self {
            name: name.to_owned(),
            gap_ms: u64::from(gap_s) * 1_000,
            available,
        })
    }

    pub(crate) fn at(&self, now: Timestamp) -> u32 {
        let tick = now.0 / self.gap_ms % self.available.len() as u64;
        self.available[usize::try_from(tick).unwrap_or(0)]
    }

    /// When it gives more or fewer than now.
    pub(crate) fn changes_after(&self, now: Timestamp) -> Option<Timestamp> {
        let tick = now.0 / self.gap_ms;
        let mut later =
            (1..=self.available.len() as u64).map(|more| Timestamp((tick + more) * self.gap_ms));
        later.find(|at| self.at(*at) != self.at(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_gives_what_its_trace_says() {
        let zone = Zone::read(
            "a",
            r#"{"metadata": {"gap_seconds": 60}, "data": [2, 2, 0], "prices": [0.91, 0.92, 0.9]}"#,
        )
        .unwrap();
        let at = |minute: u64| zone.at(Timestamp(minute * 60_000));
        assert_eq!([at(0), at(1), at(2), at(3)], [2, 2, 0, 2]);
        assert_eq!(zone.changes_after(Timestamp(5)), Some(Timestamp(120_000)));
        assert_eq!(Zone::read("a", r#"{"data": []}"#), None);
    }
}
