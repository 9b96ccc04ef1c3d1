//! What cannot be started now: whether it is worth waiting for, and what people are told of it.

use scheduler::{MachineRoom, cost, worth_of_waiting};
use types::{Bytes, Dollars, DurationMs, MachineOffer, ResourceRequest};

use crate::launch::{expected_cost, priced};
use crate::plan::{Plan, Wish};

/// Nobody waits longer than this for a kind of machine that there was none of: the pauses between tries double, and it may
/// take days.
const MOST_PATIENT: DurationMs = DurationMs::from_secs(5 * 60);

/// A machine is waited for only if the one that is there costs more than so many times as much.
const FAR_DEARER: u64 = 2;

impl Plan<'_> {
    /// Whether the cheapest machine that is to be had is started, or a cheaper one waited for that is tried again soon.
    ///
    /// # Errors
    /// Why it is waited for, with the arithmetic.
    pub(crate) fn pays_to_start(&self, wish: &Wish<'_>, own: &MachineOffer) -> Result<(), String> {
        let needs = &wish.waiting.needs;
        let outlook = &wish.newcomer.outlook;
        let (run, is_known) = (outlook.left_after(DurationMs(0)), outlook.run().is_some());
        let costs = |offer: &MachineOffer, wait: DurationMs| {
            let worth = worth_of_waiting(self.policy, offer.boot_ms);
            expected_cost(offer, run, is_known) + cost(worth, offer.boot_ms + wait)
        };
        let now = costs(own, DurationMs(0));
        let resting = self.situation.resting.iter();
        // Instead of a spot machine one on demand is taken at once.
        let scarce = resting.filter(|one| one.is_scarce && !one.offer.spot);
        let later = scarce.filter_map(|one| {
            let wait = one.until.since(self.now);
            let price = one.offer.price_microdollars_per_hour;
            let may = wait <= MOST_PATIENT
                && own.price_microdollars_per_hour > price.saturating_mul(FAR_DEARER)
                && self.catalogue.takes(&one.offer, needs);
            may.then(|| (costs(&one.offer, wait), wait, &one.offer))
        });
        match later.min() {
            Some((cheaper, wait, offer)) if cheaper < now => Err(format!(
                "{} was unavailable and is retried in {wait}: {} with the wait, and {} on {} now",
                priced(offer),
                Dollars(cheaper),
                Dollars(now),
                priced(own),
            )),
            _ => Ok(()),
        }
    }

    /// Why no machine that can be started is large enough.
    pub(crate) fn too_large(&self, wish: &Wish<'_>) -> String {
        let needs = &wish.waiting.needs;
        let text = match self.catalogue.offers.len() {
            0 => "no provider offers an instance now".to_owned(),
            all => format!("none of {all} available instance types has {needs}"),
        };
        let mut resting = self.situation.resting.iter();
        if let Some(one) = resting.find(|one| self.catalogue.takes(&one.offer, needs)) {
            let left = one.until.since(self.now);
            return format!(
                "{text}; {} is not retried for another {left}: {}",
                one.offer.name, one.why
            );
        }
        let mut unfit = self.situation.unfit.iter();
        if let Some(one) = unfit.find(|one| one.needs == *needs) {
            return format!("{text}; {} {}", one.name, one.why);
        }
        // By its name a machine has more memory than its system leaves.
        let small = ResourceRequest {
            memory_bytes: 0,
            ..needs.clone()
        };
        let offers = self.catalogue.offers.iter();
        let fitting = offers.filter(|offer| MachineRoom::of(offer).fits(offer, &small));
        match fitting.max_by_key(|offer| offer.memory_bytes) {
            Some(largest) => format!(
                "{text}; the largest memory is that of {}, {}",
                largest.name,
                Bytes(largest.memory_bytes)
            ),
            None => text,
        }
    }
}
