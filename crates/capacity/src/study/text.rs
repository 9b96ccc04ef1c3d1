//! A result as tables of text, for the terminal, the HTML report and CSV.

use std::fmt::Write as _;

use api::{PlanOption, PlanView, PlanWaits};
use formats::table::text_cell;

use crate::numbers::{ratio, whole};

pub use super::report::html;

/// A longer list of options is cut to those on the frontier.
const MOST_OPTIONS: usize = 8;
const MOST_GROUPS: usize = 10;

/// A table to show.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its column headings.
    pub headings: Vec<&'static str>,
    /// Its cells.
    pub rows: Vec<Vec<String>>,
}

pub(crate) fn count(number: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        grouped(number),
        if number == 1 { "" } else { "s" }
    )
}

fn grouped(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}

pub(super) fn money(dollars: f64) -> String {
    match dollars {
        0.005..10.0 => format!("${dollars:.2}"),
        _ => format!("${}", grouped(whole(dollars))),
    }
}

/// A time with two or three digits.
pub(super) fn span(seconds: f64) -> String {
    let units = [
        (172_800.0, 86_400.0, "days"),
        (5_400.0, 3_600.0, "h"),
        (60.0, 60.0, "min"),
    ];
    let unit = units.into_iter().find(|(from, ..)| seconds >= *from);
    let (_, length, name) = unit.unwrap_or((0.0, 1.0, "s"));
    let digits = if seconds < 10.0 * length { 10.0 } else { 1.0 };
    format!("{} {name}", (seconds / length * digits).round() / digits)
}

/// The workload in one line.
#[must_use]
pub fn summary(view: &PlanView) -> String {
    let jobs = count(view.recommended.jobs, "job");
    let seeds = match view.seeds {
        1 => String::new(),
        seeds => format!(", mean of {seeds} seeds"),
    };
    format!("{jobs} in {}{seeds}", span(view.period_seconds))
}

/// The options to show. Of many, those on the frontier of cost against wait, and the references of the recommendation.
pub(super) fn shown(view: &PlanView) -> Vec<&PlanOption> {
    let (buying, reference) = super::advice::buying_and_not(&view.options, view.recommended.growth);
    let options = view.options.iter().enumerate().filter(|(number, option)| {
        let is_cited = [buying, reference, Some(&view.recommended)].contains(&Some(option));
        view.options.len() <= MOST_OPTIONS
            || option.on_frontier
            || is_cited
            || *number == 0 && view.actual.is_some()
    });
    options.map(|(_, option)| option).collect()
}

/// One row for the record, if any, and one for each shown option. The recommended one is marked with `*`.
#[must_use]
pub fn options(view: &PlanView) -> Table {
    let shown = shown(view);
    let has_lost = shown
        .iter()
        .any(|option| option.unfit_jobs + option.unfinished_jobs > 0);
    let actual = view.actual.iter().map(|actual| {
        let cost = actual.cost_per_year_dollars.map(money).unwrap_or_default();
        vec![
            "what happened".to_owned(),
            cost,
            span(actual.wait_mean_seconds),
            span(actual.wait_p95_seconds),
        ]
    });
    let simulated = shown.iter().map(|option| {
        let is_marked = shown.len() > 1 && **option == view.recommended;
        let idle = ratio(option.idle_dollars, option.cost_dollars) * option.cost_per_year_dollars;
        vec![
            format!("{}{}", option.name, if is_marked { " *" } else { "" }),
            money(option.cost_per_year_dollars),
            span(option.wait_mean_seconds),
            span(option.wait_p95_seconds),
            format!("{:.0}%", option.utilization * 100.0),
            money(idle),
            grouped(option.unfit_jobs + option.unfinished_jobs),
        ]
    });
    let mut headings = vec![
        "OPTION",
        "COST/YEAR",
        "MEAN WAIT",
        "P95 WAIT",
        "UTILIZATION",
        "IDLE/YEAR",
    ];
    headings.extend(has_lost.then_some("NOT RUN"));
    let rows = actual.chain(simulated).map(|mut row| {
        row.resize(headings.len(), String::new());
        row
    });
    Table {
        rows: rows.collect(),
        headings,
    }
}

/// The recommended option's waits by queue and by user, where there are several. Long lists keep the longest waits.
#[must_use]
pub fn waits(view: &PlanView) -> Vec<Table> {
    let groups = [
        ("QUEUE", &view.recommended.by_queue),
        ("USER", &view.recommended.by_user),
    ];
    let tables = groups
        .into_iter()
        .filter(|(_, groups)| groups.len() > 1)
        .map(|(heading, groups)| {
            let mut groups: Vec<&PlanWaits> = groups.iter().collect();
            groups.sort_by(|a, b| b.wait_mean_seconds.total_cmp(&a.wait_mean_seconds));
            let rows = groups.iter().take(MOST_GROUPS).map(|group| {
                vec![
                    group.name.clone(),
                    grouped(group.jobs),
                    span(group.wait_mean_seconds),
                    span(group.wait_p95_seconds),
                ]
            });
            let rest = groups.len().saturating_sub(MOST_GROUPS);
            let rest = (rest > 0).then(|| vec![format!("and {rest} more")]);
            Table {
                headings: vec![heading, "JOBS", "MEAN WAIT", "P95 WAIT"],
                rows: rows.chain(rest).collect(),
            }
        });
    tables.collect()
}

/// Sentences about the recommended option: its spread over seeds, and what it lost.
#[must_use]
pub fn details(view: &PlanView) -> Vec<String> {
    let option = &view.recommended;
    let mut lines = Vec::new();
    if view.seeds > 1 {
        let (cost, wait) = (
            option.cost_per_year_range_dollars,
            option.wait_p95_range_seconds,
        );
        let range = |low: String, high: String| {
            if low == high {
                low
            } else {
                format!("{low} to {high}")
            }
        };
        let (cost, wait) = (
            range(money(cost.0), money(cost.1)),
            range(span(wait.0), span(wait.1)),
        );
        lines.push(format!(
            "Across the seeds, the recommended option costs {cost} a year, with a 95th percentile wait of {wait}."
        ));
    }
    if option.lost_work_hours > 0.0 {
        let causes = [
            (option.preemptions, "preemption"),
            (option.interruptions, "spot interruption"),
        ];
        let causes = causes.iter().filter(|(number, _)| *number > 0);
        let causes: Vec<_> = causes.map(|(number, noun)| count(*number, noun)).collect();
        let causes = match causes.is_empty() {
            true => "moves between instances".to_owned(),
            false => causes.join(" and "),
        };
        let lost = span(option.lost_work_hours * 3_600.0);
        lines.push(format!("Jobs repeat {lost} of work after {causes}."));
    }
    lines
}

/// One row for every option.
#[must_use]
pub fn csv(view: &PlanView) -> String {
    const COLUMNS: [&str; 22] = [
        "name",
        "fleet",
        "growth",
        "meets_target",
        "on_frontier",
        "jobs",
        "unfit_jobs",
        "unfinished_jobs",
        "wait_mean_seconds",
        "wait_p50_seconds",
        "wait_p95_seconds",
        "wait_p99_seconds",
        "makespan_seconds",
        "utilization",
        "cost_dollars",
        "autoscaled_dollars",
        "idle_dollars",
        "cost_per_year_dollars",
        "purchase_dollars",
        "break_even_month",
        "preemptions",
        "interruptions",
    ];
    let mut csv = COLUMNS.join(",") + "\n";
    for option in &view.options {
        let fields = serde_json::json!(option);
        let cells = COLUMNS.map(|column| match &fields[column] {
            serde_json::Value::String(text) => text_cell(text),
            serde_json::Value::Null => String::new(),
            value => value.as_f64().map_or_else(
                || value.to_string(),
                |number| ((number * 1e3).round() / 1e3).to_string(),
            ),
        });
        writeln!(csv, "{}", cells.join(",")).expect("a string takes any text");
    }
    csv
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_rounded_for_reading() {
        assert_eq!(
            [0.0, 1.5, 1_234_567.4].map(money),
            ["$0", "$1.50", "$1,234,567"]
        );
        let times = [0.0, 2.54, 45.2, 180.0, 900.0, 9_000.0, 2_592_000.0].map(span);
        assert_eq!(
            times,
            [
                "0 s", "2.5 s", "45 s", "3 min", "15 min", "2.5 h", "30 days"
            ]
        );
    }
}
