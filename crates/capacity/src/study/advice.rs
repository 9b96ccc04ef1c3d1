//! Chooses among the simulated options, and states why and under which assumptions.

use std::collections::BTreeSet;

use api::{PlanOption, PlanView};

use super::text::{count, money, span};
use super::{Alternative, Evaluated, Study};
use crate::fleet::Fleet;
use crate::numbers::{DAY_MS, dollars, seconds, whole};
use crate::workload::is_one;

fn lost(option: &PlanOption) -> u64 {
    option.unfit_jobs + option.unfinished_jobs
}

/// The cheapest that meets the target; otherwise the quickest of those that lose the fewest jobs.
pub(super) fn best<'a>(options: impl Iterator<Item = &'a PlanOption>) -> Option<&'a PlanOption> {
    options.min_by_key(|option| {
        let wait = if option.meets_target {
            0
        } else {
            whole(option.wait_p95_seconds)
        };
        let cost = whole(option.cost_per_year_dollars * 100.0);
        (
            !option.meets_target,
            lost(option),
            wait,
            cost,
            whole(option.wait_mean_seconds * 1e3),
        )
    })
}

/// The best option that buys something, and the best of those that buy the least.
pub(super) fn buying_and_not(
    options: &[PlanOption],
    growth: f64,
) -> (Option<&PlanOption>, Option<&PlanOption>) {
    let rivals = || {
        options
            .iter()
            .filter(move |option| is_one(option.growth / growth))
    };
    let least = rivals().map(|option| whole(option.purchase_dollars)).min();
    let buys = |option: &&PlanOption| Some(whole(option.purchase_dollars)) > least;
    (
        best(rivals().filter(buys)),
        best(rivals().filter(|option| !buys(option))),
    )
}

pub(super) fn conclude(
    study: &Study,
    alternatives: &[Alternative],
    results: Vec<Evaluated>,
    mut view: PlanView,
) -> PlanView {
    view.warnings.clone_from(&study.workload.warnings);
    if study.searches && study.buy.is_empty() && view.unit != "GPUs" {
        view.warnings.push(
            "The search tried no purchase, because no job has a GPU: name a type with --buy."
                .to_owned(),
        );
    }
    let overflowed = results.iter().filter(|(_, overflowed)| *overflowed);
    let overflowed: Vec<_> = overflowed.map(|(option, _)| option.name.clone()).collect();
    let mut options: Vec<_> = results.into_iter().map(|(option, _)| option).collect();
    rate(&mut options, seconds(study.target));
    if let Some(reference) = buying_and_not(&options, study.growth).1.cloned() {
        for (option, alternative) in options.iter_mut().zip(alternatives) {
            option.break_even_month = break_even(option, &reference, &alternative.fleet);
        }
    }
    let rivals = options
        .iter()
        .filter(|option| is_one(option.growth / study.growth));
    view.recommended = best(rivals).cloned().unwrap_or_default();
    view.options = options;
    view.recommendation = recommendation(&view);
    view.warnings
        .extend(warnings(&view, overflowed.contains(&view.recommended.name)));
    view.assumptions = assumptions(study, alternatives);
    view
}

fn rate(options: &mut [PlanOption], target_seconds: f64) {
    let figures = options.iter().map(|one| {
        (
            one.growth,
            lost(one),
            one.cost_per_year_dollars,
            one.wait_p95_seconds,
        )
    });
    let figures: Vec<_> = figures.collect();
    for option in options {
        let rivals = || {
            figures
                .iter()
                .filter(|rival| is_one(rival.0 / option.growth))
        };
        let is_complete =
            rivals().all(|rival| lost(option) <= rival.1) && lost(option) < option.jobs.max(1);
        let (cost, wait) = (option.cost_per_year_dollars, option.wait_p95_seconds);
        let is_beaten = rivals().any(|rival| {
            rival.1 <= lost(option)
                && rival.2 <= cost
                && rival.3 <= wait
                && (rival.2 < cost || rival.3 < wait)
        });
        option.meets_target = is_complete
            && option.unfinished_jobs == 0
            && option.wait_p95_range_seconds.1 <= target_seconds;
        option.on_frontier = is_complete && !is_beaten;
    }
}

fn break_even(option: &PlanOption, reference: &PlanOption, fleet: &Fleet) -> Option<u32> {
    let outlay = option.purchase_dollars - reference.purchase_dollars;
    let monthly_saving =
        (reference.running_per_year_dollars - option.running_per_year_dollars) / 12.0;
    let bought = fleet
        .machines
        .iter()
        .filter(|group| group.purchase_microdollars > 0);
    let months = bought
        .map(|group| group.lifetime.0 * 12 / (365 * DAY_MS))
        .min()?;
    let is_comparable = outlay > 0.0 && is_one(option.growth / reference.growth);
    let mut months = (1..).take_while(|month| u64::from(*month) <= months);
    months.find(|month| is_comparable && f64::from(*month) * monthly_saving >= outlay)
}

fn recommendation(view: &PlanView) -> Vec<String> {
    let chosen = &view.recommended;
    let is_rival = |option: &&PlanOption| is_one(option.growth / chosen.growth);
    let rivals = view.options.iter().filter(is_rival).count();
    let jobs = match lost(chosen) {
        0 => "the jobs".to_owned(),
        lost => format!("the jobs that run ({lost} of {} do not)", chosen.jobs),
    };
    let target = format!(
        "the target of {} for 95% of {jobs}",
        span(view.target_wait_p95_seconds)
    );
    let figures = format!(
        "{} a year, and 95% of the jobs start within {}",
        money(chosen.cost_per_year_dollars),
        span(chosen.wait_p95_seconds)
    );
    let name = &chosen.name;
    let mut sentences = vec![match (chosen.meets_target, rivals) {
        _ if chosen.jobs > 0 && chosen.unfit_jobs == chosen.jobs => {
            format!("No job fits the machines of \"{name}\".")
        }
        (true, 1) => format!("\"{name}\" meets {target}. It costs {figures}."),
        (false, 1) => format!(
            "\"{name}\" misses {target}. It costs {figures}. A search finds a fleet that meets the target."
        ),
        (true, _) => format!(
            "Choose \"{name}\", the cheapest option that meets {target}. It costs {figures}."
        ),
        (false, _) => {
            format!("No option meets {target}. The closest is \"{name}\". It costs {figures}.")
        }
    }];
    if let (Some(buying), Some(reference)) = buying_and_not(&view.options, chosen.growth) {
        let outlay = money(buying.purchase_dollars - reference.purchase_dollars);
        let start = format!(
            "Against \"{}\", the purchase of {outlay} for \"{}\"",
            reference.name, buying.name
        );
        sentences.push(match buying.break_even_month {
            Some(month) => format!("{start} breaks even in month {month}."),
            None if buying.meets_target && !reference.meets_target => {
                format!("{start} shortens waits, but saves no money.")
            }
            None => format!("{start} does not break even within its lifetime."),
        });
    }
    sentences
}

fn warnings(view: &PlanView, overflowed: bool) -> Vec<String> {
    let chosen = &view.recommended;
    let mut warnings = Vec::new();
    if chosen.unfit_jobs > 0 {
        let jobs = count(chosen.unfit_jobs, "job");
        let examples = chosen.unfit.join("; ");
        warnings.push(format!(
            "No machine or limit has room for {jobs}, which the figures leave out: {examples}."
        ));
    }
    if chosen.unfinished_jobs > 0 {
        let jobs = count(chosen.unfinished_jobs, "job");
        warnings.push(format!(
            "A budget or repeated interruptions kept {jobs} from finishing."
        ));
    }
    if overflowed {
        warnings.push("The queue grew beyond 512 jobs. The scheduler saw only the oldest, so waits by user and priority are approximate.".to_owned());
    }
    if view.period_seconds < 7.0 * 86_400.0 {
        let period = span(view.period_seconds);
        warnings.push(format!(
            "Yearly figures are extrapolated from only {period}."
        ));
    }
    warnings.extend(backlog_warning(chosen, view.period_seconds));
    warnings
}

/// A fleet can absorb a short trace that it could not keep up with, because it starts empty and may finish late.
fn backlog_warning(option: &PlanOption, period_seconds: f64) -> Option<String> {
    let overrun = option.makespan_seconds / period_seconds;
    let load = option.utilization * overrun;
    let is_fixed = option.instances == 0;
    let is_overloaded = is_fixed && load >= 1.01;
    let outlook = match is_overloaded {
        true => format!(
            "they would need {:.0}% of \"{}\", and waits would grow without limit",
            load * 100.0,
            option.name
        ),
        false => "utilization and waits would be higher".to_owned(),
    };
    (period_seconds > 0.0 && (overrun > 1.5 || is_overloaded)).then(|| format!(
        "The jobs arrive within {}, but the figures cover the {} until the last one ends. If jobs kept arriving at that rate, {outlook}.",
        span(period_seconds),
        span(option.makespan_seconds)
    ))
}

fn assumptions(study: &Study, alternatives: &[Alternative]) -> Vec<String> {
    let fleets = || alternatives.iter().map(|one| &one.fleet);
    let speeds = study.base.speeds.iter();
    let speeds: Vec<_> = speeds
        .map(|(model, speed)| format!("{}× on {model}", *speed as f64 / 1e3))
        .collect();
    let mut lines = vec![match speeds.is_empty() {
        true => "A job takes the same time on every GPU that it fits.".to_owned(),
        false => format!("Jobs run at {}, and at 1× elsewhere.", speeds.join(", ")),
    }];
    let groups = fleets().flat_map(|fleet| &fleet.machines);
    let prices: BTreeSet<_> = groups.filter(|group| group.count > 0).map(price).collect();
    lines.extend(prices.into_iter().take(6));
    let boots = fleets()
        .filter(|fleet| fleet.autoscales())
        .flat_map(|fleet| &fleet.cloud.offers);
    if let Some(boot) = boots.map(|offer| offer.boot_ms).max() {
        let most = fleets()
            .map(|fleet| fleet.policy.max_instances)
            .max()
            .unwrap_or_default();
        let (most, boot) = (count(most.into(), "instance"), span(seconds(boot)));
        lines.push(format!("Up to {most} can be rented at once, and each boots in about {boot}. Storage and traffic are not priced."));
    }
    let lifetime = study.base.cloud.spot_lifetime;
    let recorded = &study.workload.recorded;
    if fleets().any(|fleet| fleet.uses_spot() && fleet.policy.spot == types::SpotUse::Resumable)
        && recorded
            .iter()
            .map(|job| job.kind.checkpoint_interval.0)
            .max()
            == Some(0)
    {
        lines.push("No recorded job has checkpoints, so none uses a spot instance without `--spot always`.".to_owned());
    }
    if fleets().any(Fleet::uses_spot) && lifetime.0 > 0 {
        let lifetime = span(seconds(lifetime));
        lines.push(format!("A spot instance is interrupted after {lifetime} on average. Jobs lose their work since the last checkpoint."));
    }
    if !study.workload.recorded.is_empty() {
        lines.push(
            "Users submit the same jobs at the same times, however long they wait.".to_owned(),
        );
    }
    lines
}

fn price(group: &crate::Machines) -> String {
    let (name, hourly) = (
        &group.shape.name,
        dollars(group.shape.price_microdollars_per_hour),
    );
    match (
        group.purchase_microdollars,
        group.shape.price_microdollars_per_hour,
    ) {
        (0, 0) => "Machines without a price cost nothing.".to_owned(),
        (0, _) => format!("{name} is always on, at ${hourly:.2} an hour."),
        (purchase, _) => format!(
            "{name} costs {} over {} years, and ${hourly:.2} an hour to run.",
            money(dollars(purchase)),
            (group.lifetime.0 as f64 / (36.5 * DAY_MS as f64)).round() / 10.0
        ),
    }
}
