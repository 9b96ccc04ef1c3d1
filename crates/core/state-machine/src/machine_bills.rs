//! What machines cost whether they work or not, by day: rented ones, and those of the house at their owner's price.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{MachineOffer, Timestamp};

use crate::instances::{Instance, OfferKey};
use crate::money::{DAYS_KEPT, Day, days, price_of, time_on};
use crate::price_history::PriceHistory;
use crate::state::ClusterState;

/// What machines cost on a day, or on several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineBill {
    /// Millionths of a dollar for rented ones.
    pub rented_microdollars: u64,
    /// Millionths of a dollar for those of the house.
    pub owned_microdollars: u64,
    /// The rented ones of the dearest moment.
    pub peak: Fleet,
    /// The first moment at which one was rented; none: none was.
    pub rented_from: Option<Timestamp>,
}

/// Machines that are rented at the same time; ordered by their price.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fleet {
    /// What an hour of all costs, in millionths of a dollar.
    pub microdollars_per_hour: u64,
    /// How many.
    pub machines: u64,
}

impl MachineBill {
    fn plus(self, other: Self) -> Self {
        Self {
            rented_microdollars: self
                .rented_microdollars
                .saturating_add(other.rented_microdollars),
            owned_microdollars: self
                .owned_microdollars
                .saturating_add(other.owned_microdollars),
            peak: self.peak.max(other.peak),
            rented_from: self.rented_from.into_iter().chain(other.rented_from).min(),
        }
    }
}

/// What a rented machine costs on each day, if it ends then.
fn rents(instance: &Instance, end: Timestamp) -> impl Iterator<Item = (Day, MachineBill)> {
    let (from, to) = (instance.requested_at, instance.paid_until(end));
    days(from, to).map(move |day| {
        let bill = MachineBill {
            rented_microdollars: instance.prices.cost_on(day, from, to),
            rented_from: Some(from.max(day.start())),
            ..MachineBill::default()
        };
        (day, bill)
    })
}

impl ClusterState {
    /// What machines have cost from a day on.
    #[must_use]
    pub fn machine_bill(&self, first: Day, now: Timestamp) -> MachineBill {
        let open = self
            .promised()
            .flat_map(|one| rents(one, one.ends_by.min(now)));
        let open = open.chain(self.owned(now)).chain([self.peak(now)]);
        let all = self.booked().chain(open).filter(|(day, _)| *day >= first);
        all.fold(MachineBill::default(), |sum, (_, more)| sum.plus(more))
    }

    /// What rented machines have cost today, and this month, if all still run that were asked for and are not known to be
    /// gone: budgets reserve that.
    #[must_use]
    pub fn spent(&self, now: Timestamp) -> (u64, u64) {
        let live = self.instances.values().filter(|one| one.is_live());
        self.today_and_month(live.flat_map(|one| rents(one, now)), now)
    }

    /// The same without machines that no provider has promised, and without the time after their own end.
    #[must_use]
    pub fn surely_spent(&self, now: Timestamp) -> (u64, u64) {
        let open = self
            .promised()
            .flat_map(|one| rents(one, one.ends_by.min(now)));
        self.today_and_month(open, now)
    }

    fn today_and_month(
        &self,
        open: impl Iterator<Item = (Day, MachineBill)>,
        now: Timestamp,
    ) -> (u64, u64) {
        let (today, mut of_day, mut of_month) = (Day::of(now), 0_u64, 0_u64);
        for (day, bill) in self.booked().chain(open) {
            if day == today {
                of_day = of_day.saturating_add(bill.rented_microdollars);
            }
            if day.month() == today.month() {
                of_month = of_month.saturating_add(bill.rented_microdollars);
            }
        }
        (of_day, of_month)
    }

    fn booked(&self) -> impl Iterator<Item = (Day, MachineBill)> {
        self.machine_bills.iter().map(|(day, bill)| (*day, *bill))
    }

    fn promised(&self) -> impl Iterator<Item = &Instance> {
        self.instances
            .values()
            .filter(|one| one.is_live() && one.is_promised())
    }

    /// Those that are not known to be gone and ran at a moment. The most run just before one ends, or now.
    fn peak(&self, at: Timestamp) -> (Day, MachineBill) {
        let mut bill = MachineBill::default();
        for one in self.promised().filter(|one| one.requested_at <= at) {
            let price = &mut bill.peak.microdollars_per_hour;
            *price = price.saturating_add(one.offer.price_microdollars_per_hour);
            bill.peak.machines += 1;
        }
        (Day::of(at), bill)
    }

    /// What members of the house have cost that is not booked yet. One that was woken is paid as a rented one meanwhile.
    fn owned(&self, now: Timestamp) -> impl Iterator<Item = (Day, MachineBill)> {
        let owned = self.nodes.values().filter(|one| {
            one.facts.price_microdollars_per_hour > 0 && self.instance_of(&one.node).is_none()
        });
        owned.flat_map(move |one| {
            let from = one.admitted_at.max(self.owned_booked_until);
            days(from, now).map(move |day| {
                let price = one.facts.price_microdollars_per_hour;
                let bill = MachineBill {
                    owned_microdollars: price_of(price, time_on(day, from, now)),
                    ..MachineBill::default()
                };
                (day, bill)
            })
        })
    }

    /// Books what members of the house have cost so far: before one leaves or gets another price.
    pub(crate) fn book_owned(&mut self, now: Timestamp) {
        self.book_machines(self.owned(now).collect(), now);
        self.owned_booked_until = now;
    }

    /// Books a rented machine that is about to be gone.
    pub(crate) fn book_rented(&mut self, instance: &Instance, now: Timestamp) {
        let end = instance.ends_by.min(now);
        let bills = rents(instance, end).chain([self.peak(end)]);
        self.book_machines(bills.collect(), now);
    }

    fn book_machines(&mut self, bills: Vec<(Day, MachineBill)>, now: Timestamp) {
        for (day, more) in bills {
            let sum = self.machine_bills.entry(day).or_default();
            *sum = sum.plus(more);
        }
        let oldest = Day(Day::of(now).0.saturating_sub(DAYS_KEPT));
        while let Some((day, _)) = self.machine_bills.get_min().copied()
            && day < oldest
        {
            self.machine_bills.remove(&day);
        }
    }

    /// Takes the prices that a provider tells now for those of its spot machines that run, and for what runs on them.
    pub(crate) fn follow_spot_prices(&mut self, offers: &[MachineOffer], now: Timestamp) {
        let prices: BTreeMap<_, _> = offers
            .iter()
            .filter(|offer| {
                offer.spot && offer.price_microdollars_per_hour < MachineOffer::UNPRICED
            })
            .map(|offer| (OfferKey::from(offer), offer.price_microdollars_per_hour))
            .collect();
        let live = self.instances.values().filter(|one| one.is_live());
        let moved = live.filter_map(|one| {
            let price = *prices.get(&OfferKey::from(&one.offer))?;
            (price != one.offer.price_microdollars_per_hour).then(|| (one.clone(), price))
        });
        for (mut instance, price) in moved.collect::<Vec<_>>() {
            let before = u128::from(instance.offer.price_microdollars_per_hour.max(1));
            self.change_ranks_on(&instance, |rank| {
                let part = u128::from(rank.prices.microdollars_per_hour());
                let part = u64::try_from(part * u128::from(price) / before);
                rank.prices.change(part.unwrap_or(u64::MAX), now);
            });
            // What nobody has promised yet comes at the price of the moment in which somebody does.
            match instance.is_promised() {
                true => instance.prices.change(price, now),
                false => instance.prices = PriceHistory::new(price, instance.requested_at),
            }
            instance.offer.price_microdollars_per_hour = price;
            self.put_instance(instance);
        }
    }
}
