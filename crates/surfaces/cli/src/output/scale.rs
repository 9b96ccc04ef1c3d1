//! `muster scale` and `muster cost`.

use api::{
    CostView, InstanceView, ProviderCheckView, ScaleHistoryView, ScalePlanView, ScalePolicyView,
    ScaleView,
};
use types::Dollars;

use super::amounts::{ago, moment, plain, span};
use super::look::Look;
use super::sheet::{Sheet, cell, word};

/// Everything about rented machines.
pub(crate) fn scale(view: &ScaleView, look: &Look) -> String {
    let mut text = String::new();
    for alert in &view.alerts {
        text += &format!("attention: {}\n", plain(alert));
    }
    if let Some(paused) = &view.paused {
        text += &format!("paused by {}: no instance is launched\n", plain(paused));
    }
    text += &format!(
        "{}\nspent {} today, {} this month (UTC)\n{}\n",
        policy(&view.policy),
        Dollars(view.today_microdollars),
        Dollars(view.month_microdollars),
        plain(&view.demand),
    );
    if view.voters_microdollars_per_hour > 0 {
        let voters: Vec<_> = view.voters.iter().map(|name| plain(name)).collect();
        text += &format!(
            "fixed cost {} an hour for the voters: {}\n",
            Dollars(view.voters_microdollars_per_hour),
            voters.join(", ")
        );
    }
    if view.providers.is_empty() {
        text += "no node has a provider: run `muster scale init ec2`, or add [providers] to its settings\n";
    }
    for provider in &view.providers {
        let host = provider.host.as_deref().unwrap_or("no live node");
        text += &format!(
            "provider {} at {}: {} offers\n",
            plain(&provider.name),
            plain(host),
            provider.offers
        );
        if provider.offers == 0 {
            text += "  `muster scale doctor` shows what is missing\n";
        }
        for blocked in &provider.blocked {
            text += &format!("  {}\n", plain(blocked));
        }
    }
    if !view.instances.is_empty() {
        text += &format!("\n{}", instances(&view.instances, look));
    }
    text.trim_end().to_owned()
}

fn policy(policy: &ScalePolicyView) -> String {
    let machines = policy.max_instances.unwrap_or(0);
    if machines == 0 {
        return "no instances are allowed: `muster scale policy --max-instances N` allows it"
            .to_owned();
    }
    let mut words = vec![format!("at most {machines} instances")];
    if let Some(gpus) = policy.max_gpus.filter(|gpus| *gpus > 0) {
        words.push(format!("{gpus} GPUs"));
    }
    let limits = [
        (policy.max_microdollars_per_hour, "an hour"),
        (policy.max_microdollars_per_day, "a day"),
        (policy.max_microdollars_per_month, "a month"),
    ];
    let limits = limits
        .into_iter()
        .filter_map(|(limit, of)| Some((limit.filter(|limit| *limit > 0)?, of)));
    words.extend(limits.map(|(limit, of)| format!("{} {of}", Dollars(limit))));
    let daily = policy.max_microdollars_per_day.filter(|limit| *limit > 0);
    let percent = policy.user_percent.filter(|percent| *percent > 0);
    if let Some((_, percent)) = daily.zip(percent) {
        words.push(format!("{percent} % of the daily limit for each user"));
    }
    let queues = policy.queue_microdollars_per_day.iter();
    words.extend(
        queues.map(|(queue, limit)| {
            format!("{} a day for the queue {}", Dollars(*limit), plain(queue))
        }),
    );
    if let Some((from, to)) = policy.quiet_hours.filter(|(from, to)| from != to) {
        words.push(format!("no launches from {from} to {to} h UTC"));
    }
    if let Some(keep) = policy.keep_instances.filter(|keep| *keep > 0) {
        words.push(format!("{keep} kept always"));
    }
    if let Some(limit) = policy.idle_limit_ms.filter(|limit| *limit > 0) {
        words.push(format!("jobs idle for {} are stopped", span(limit)));
    }
    if let Some(spot) = &policy.spot {
        words.push(format!("spot: {}", plain(spot)));
    }
    words.join(", ")
}

fn instances(instances: &[InstanceView], look: &Look) -> String {
    let heads = [
        "ID",
        "STATE",
        "KIND",
        "PROVIDER",
        "PER HOUR",
        "COST",
        "REQUESTED",
        "WHY",
    ];
    let mut sheet = Sheet::new(&heads, look);
    for one in instances {
        let mut kind = one.offer.clone();
        if !one.zone.is_empty() {
            kind = format!("{kind} {}", one.zone);
        }
        if one.spot {
            kind += " spot";
        }
        sheet.row(vec![
            cell(&one.id),
            word(&one.phase),
            cell(kind),
            cell(&one.provider),
            cell(Dollars(one.price_microdollars_per_hour).to_string()),
            cell(Dollars(one.cost_microdollars).to_string()),
            cell(ago(look.now_ms, one.requested_at)),
            cell(&one.why),
        ]);
    }
    sheet.text()
}

/// What would be done now.
pub(crate) fn scale_plan(plan: &ScalePlanView, _look: &Look) -> String {
    let mut lines = Vec::new();
    if let Some(paused) = &plan.paused {
        lines.push(format!(
            "paused by {}: this plan is not carried out",
            plain(paused)
        ));
    }
    for action in plan.actions.iter().chain(&plan.unserved) {
        lines.push(format!(
            "{} {}: {}",
            plain(&action.action),
            plain(&action.what),
            plain(&action.reason)
        ));
    }
    if plan.actions.is_empty() && plan.unserved.is_empty() {
        lines.push("nothing to launch or terminate".to_owned());
    }
    if let Some(time) = plan.look_again_in_ms {
        lines.push(format!(
            "reviewed again in {}, or when something changes",
            span(time)
        ));
    }
    lines.join("\n")
}

/// Machines with the reasons of their lives.
pub(crate) fn scale_history(history: &ScaleHistoryView, _look: &Look) -> String {
    if history.instances.is_empty() {
        return "no instance has been launched yet".to_owned();
    }
    let one = |one: &InstanceView| {
        let mut text = format!(
            "{} {} of {}: {}, cost {}\n  asked for {}: {}\n  {} since {}: {}",
            plain(&one.id),
            plain(&one.offer),
            plain(&one.provider),
            plain(&one.phase),
            Dollars(one.cost_microdollars),
            moment(one.requested_at),
            plain(&one.reason),
            plain(&one.phase),
            moment(one.since),
            plain(&one.why),
        );
        for line in one.console.lines() {
            text += &format!("\n  | {}", plain(line));
        }
        text
    };
    let all: Vec<_> = history.instances.iter().map(one).collect();
    all.join("\n")
}

/// What providers say of themselves.
pub(crate) fn scale_checks(checks: &[ProviderCheckView], look: &Look) -> String {
    if checks.is_empty() {
        return "no node has a provider: run `muster scale init ec2`, or add [providers] to its settings".to_owned();
    }
    let mut sheet = Sheet::new(&["PROVIDER", "CHECK", "STATE", "DETAILS"], look);
    for check in checks {
        sheet.row(vec![
            cell(&check.provider),
            cell(&check.name),
            cell(if check.ok { "ok" } else { "missing" }),
            cell(&check.message),
        ]);
    }
    sheet.text()
}

/// A bill for people.
pub(crate) fn cost(cost: &CostView, look: &Look) -> String {
    let by = cost.by.to_uppercase();
    let heads = [
        by.as_str(),
        "COST",
        "WASTED",
        "GPU IDLE",
        "ATTEMPTS",
        "TIME",
    ];
    let mut sheet = Sheet::new(&heads, look);
    for line in &cost.lines {
        sheet.row(vec![
            cell(&line.key),
            cell(Dollars(line.microdollars).to_string()),
            cell(Dollars(line.wasted_microdollars).to_string()),
            cell(Dollars(line.gpu_idle_microdollars).to_string()),
            cell(line.attempts.to_string()),
            cell(span(line.held_ms)),
        ]);
    }
    let mut text = format!(
        "since {}\n\n{}\n\nexperiments {}, including {} for lost work and {} for idle GPUs\nmachines {}: rented {}, own {}; {} of it used by no experiment",
        moment(cost.since),
        sheet.text().trim_end(),
        Dollars(cost.used_microdollars),
        Dollars(cost.wasted_microdollars),
        Dollars(cost.gpu_idle_microdollars),
        Dollars(
            cost.rented_microdollars
                .saturating_add(cost.owned_microdollars)
        ),
        Dollars(cost.rented_microdollars),
        Dollars(cost.owned_microdollars),
        Dollars(cost.idle_microdollars),
    );
    if cost.always_on_microdollars > 0 {
        let saved = cost
            .always_on_microdollars
            .saturating_sub(cost.rented_microdollars);
        text += &format!(
            "\nsaved {} against renting all the time: {} ({}) less {}",
            Dollars(saved),
            Dollars(cost.always_on_microdollars),
            plain(&cost.always_on_reckoning),
            Dollars(cost.rented_microdollars),
        );
    }
    text
}

/// A bill for programs.
pub(crate) fn cost_csv(cost: &CostView) -> String {
    let mut text = format!(
        "{},microdollars,wasted_microdollars,gpu_idle_microdollars,attempts,held_ms",
        cost.by
    );
    for line in &cost.lines {
        // Always quoted.
        let key = formats::table::without_formula(&plain(&line.key)).replace('"', "\"\"");
        text += &format!(
            "\n\"{key}\",{},{},{},{},{}",
            line.microdollars,
            line.wasted_microdollars,
            line.gpu_idle_microdollars,
            line.attempts,
            line.held_ms
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_part_of_a_user_is_told_only_with_the_daily_limit_of_which_it_is_one() {
        let mut limits = ScalePolicyView {
            max_instances: Some(2),
            max_microdollars_per_month: Some(90_000_000),
            user_percent: Some(50),
            ..ScalePolicyView::default()
        };
        let text = policy(&limits);
        assert!(!text.contains("each user"), "{text}");
        limits.max_microdollars_per_day = Some(9_000_000);
        let text = policy(&limits);
        assert!(
            text.contains("50 % of the daily limit for each user"),
            "{text}"
        );
    }
}
