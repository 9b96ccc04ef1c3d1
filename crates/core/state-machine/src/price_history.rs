//! A price that changes while it is paid: that of a spot machine follows the market.

use serde::{Deserialize, Serialize};
use types::Timestamp;

use crate::money::{Day, price_of};

/// Prices that are told apart, about 1 KiB: a market moves a few times a day.
const MOST_PRICES: usize = 64;

/// Millionths of a dollar an hour, each with the moment from which it holds, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriceHistory(Vec<(Timestamp, u64)>);

impl PriceHistory {
    pub(crate) fn new(microdollars_per_hour: u64, from: Timestamp) -> Self {
        Self(vec![(from, microdollars_per_hour)])
    }

    /// Millionths of a dollar that an hour costs now.
    #[must_use]
    pub fn microdollars_per_hour(&self) -> u64 {
        self.0.last().map_or(0, |(_, price)| *price)
    }

    /// What the time from one moment to another costs.
    pub(crate) fn cost(&self, from: Timestamp, to: Timestamp) -> u64 {
        let ends = self.0.iter().skip(1).map(|(at, _)| *at).chain([to]);
        let spans = self.0.iter().zip(ends);
        let costs = spans
            .map(|((start, price), end)| price_of(*price, end.min(to).since(from.max(*start))));
        costs.fold(0, u64::saturating_add)
    }

    /// What of that is of one day.
    pub(crate) fn cost_on(&self, day: Day, from: Timestamp, to: Timestamp) -> u64 {
        self.cost(from.max(day.start()), to.min(day.end()))
    }

    /// Another price holds from now on. Of too many, the two neighbours that held shortest become their mean: the sum stays.
    pub(crate) fn change(&mut self, microdollars_per_hour: u64, now: Timestamp) {
        self.0.push((now, microdollars_per_hour));
        if self.0.len() <= MOST_PRICES {
            return;
        }
        let held = |from: usize, to: usize| u128::from(self.0[to].0.since(self.0[from].0).0);
        let shortest = (0..self.0.len() - 2).min_by_key(|at| held(*at, at + 2));
        let at = shortest.unwrap_or(0);
        let paid = |at: usize| u128::from(self.0[at].1) * held(at, at + 1);
        let mean = paid(at).saturating_add(paid(at + 1)) / held(at, at + 2).max(1);
        self.0[at].1 = u64::try_from(mean).unwrap_or(u64::MAX);
        self.0.remove(at + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hour(number: u64) -> Timestamp {
        Timestamp(number * 3_600_000)
    }

    #[test]
    fn each_hour_has_its_price_and_its_day() {
        let mut prices = PriceHistory::new(2_000_000, hour(22));
        prices.change(500_000, hour(23));
        assert_eq!(prices.cost(hour(0), hour(23)), 2_000_000);
        let days = [0, 1].map(|day| prices.cost_on(Day(day), hour(22), hour(26)));
        assert_eq!(days, [2_500_000, 1_000_000]);
    }

    #[test]
    fn a_restless_market_takes_bounded_room_and_the_sum_stays() {
        let price = |hour: u64| 100_000 + hour * 7_919 % 900_000;
        let mut prices = PriceHistory::new(price(0), hour(0));
        (1..1_000).for_each(|at| prices.change(price(at), hour(at)));
        assert_eq!(prices.0.len(), MOST_PRICES);
        let exact: u64 = (0..1_000).map(price).sum();
        let off = prices.cost(hour(0), hour(1_000)).abs_diff(exact);
        assert!(off < 10_000, "{off} of {exact}");
    }
}
