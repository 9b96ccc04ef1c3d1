//! Applies the flags of `simulate` and `what-if`, or the Plan page's form, to a study.

use api::PlanRequest;
use types::{SpotUse, parse_dollars, parse_duration};

use super::{Alternative, Study};
use crate::error::{Error, invalid};
use crate::fleet::Fleet;
use crate::fleet::catalog::{self, Catalog};
use crate::workload::is_one;

/// The limit where renting is asked for without one.
pub(super) const DEFAULT_MAX_INSTANCES: u32 = 100;

pub(crate) fn spot_use(word: &str) -> Result<SpotUse, Error> {
    match word {
        "never" => Ok(SpotUse::Never),
        "resumable" => Ok(SpotUse::Resumable),
        "always" => Ok(SpotUse::Always),
        _ => Err(invalid(format!(
            "spot is never, resumable or always, not {word:?}"
        ))),
    }
}

pub(super) fn checked_growth(growth: f64) -> Result<f64, Error> {
    match (0.01..=100.0).contains(&growth) {
        true => Ok(growth),
        false => Err(invalid(format!(
            "growth is a factor from 0.01 to 100, not {growth}"
        ))),
    }
}

pub(super) fn checked_seeds(seeds: u32) -> Result<u32, Error> {
    match (1..=100).contains(&seeds) {
        true => Ok(seeds),
        false => Err(invalid(format!(
            "seeds is a number from 1 to 100, not {seeds}"
        ))),
    }
}

/// Gives a fleet that may not rent yet a limit, and one without offers the usual families.
pub(super) fn allow_renting(fleet: &mut Fleet, catalog: &Catalog) {
    if fleet.policy.max_instances == 0 {
        fleet.policy.max_instances = DEFAULT_MAX_INSTANCES;
    }
    if fleet.cloud.offers.is_empty() {
        let usual = catalog::choose(&catalog.offers, &catalog::FAMILIES);
        // A team's own price table need not have EC2's families.
        fleet.cloud.offers = usual.unwrap_or_else(|_other_table| catalog.offers.clone());
    }
}

impl Study {
    /// Changes every alternative. A cluster's history keeps the unchanged cluster beside the changed one.
    ///
    /// # Errors
    /// A value of the request is invalid.
    pub fn change(&mut self, request: &PlanRequest) -> Result<(), Error> {
        self.growth = checked_growth(request.growth.unwrap_or(self.growth))?;
        self.seeds = request.seeds.map(checked_seeds).transpose()?.or(self.seeds);
        if let Some(target) = &request.wait_p95 {
            self.target = parse_duration(target).map_err(invalid)?;
        }
        self.searches |= request.search || !request.buy.is_empty();
        self.forbids_cloud |= request.max_instances == Some(0);
        if !request.buy.is_empty() {
            let types = request.buy.iter().map(|name| self.catalog.machines(name));
            self.buy = types.collect::<Result<_, _>>()?;
        }
        let fleets = || self.alternatives.iter().map(|one| &one.fleet);
        let is_known = |name: &String| {
            fleets()
                .flat_map(|fleet| &fleet.machines)
                .any(|group| group.shape.name == *name)
        };
        if let Some(name) = request.remove.iter().find(|name| !is_known(name)) {
            return Err(invalid(format!("there is no machine {name:?} to remove")));
        }
        let unchanged = self.alternatives[0].clone();
        for alternative in &mut self.alternatives {
            change_fleet(&mut alternative.fleet, request, &self.catalog)?;
            alternative.growth = self.growth;
        }
        change_fleet(&mut self.base, request, &self.catalog)?;
        if self.keeps_baseline {
            self.put_beside(unchanged);
        }
        Ok(())
    }

    fn put_beside(&mut self, today: Alternative) {
        let changed = self
            .alternatives
            .pop()
            .filter(|one| one.fleet != today.fleet);
        let suffix = match is_one(self.growth) {
            true => String::new(),
            false => format!(", {}× the jobs", self.growth),
        };
        let grown = (!suffix.is_empty()).then(|| Alternative {
            name: format!("{}{suffix}", today.name),
            growth: self.growth,
            ..today.clone()
        });
        let changed = changed.map(|one| Alternative {
            name: format!("with the changes{suffix}"),
            ..one
        });
        self.alternatives = [Some(today), grown, changed]
            .into_iter()
            .flatten()
            .collect();
    }
}

fn change_fleet(fleet: &mut Fleet, request: &PlanRequest, catalog: &Catalog) -> Result<(), Error> {
    fleet
        .machines
        .retain(|group| !request.remove.contains(&group.shape.name));
    for text in &request.add {
        fleet.machines.push(catalog.machines(text)?);
    }
    catalog::checked_count(
        fleet
            .machines
            .iter()
            .map(|group| u64::from(group.count))
            .sum(),
    )?;
    if !request.offers.is_empty() {
        fleet.cloud.offers = catalog::choose(&catalog.offers, &request.offers)?;
    }
    let texts = [
        &request.max_per_day,
        &request.max_per_month,
        &request.wait_target,
        &request.spot,
    ];
    if texts.iter().any(|text| text.is_some())
        || !request.offers.is_empty()
        || request.max_instances.is_some_and(|most| most > 0)
    {
        allow_renting(fleet, catalog);
    }
    let policy = &mut fleet.policy;
    policy.max_instances = request.max_instances.unwrap_or(policy.max_instances);
    if let Some(dollars) = &request.max_per_day {
        policy.max_microdollars_per_day = parse_dollars(dollars).map_err(invalid)?;
    }
    if let Some(dollars) = &request.max_per_month {
        policy.max_microdollars_per_month = parse_dollars(dollars).map_err(invalid)?;
    }
    if let Some(time) = &request.wait_target {
        policy.wait_target_ms = parse_duration(time).map_err(invalid)?;
    }
    if let Some(word) = &request.spot {
        policy.spot = spot_use(word)?;
    }
    Ok(())
}
