//! `muster ls` with chosen columns, as a table or as CSV.

use api::{ExperimentList, ExperimentSummary};
use formats::table::text_cell;
use serde_json::Value;

use super::amounts::moment;
use super::groups::number;
use super::look::Look;
use super::sheet::{Sheet, cell, word};

/// These lead every row, unless they were chosen for another position.
const LEADING: [&str; 3] = ["id", "name", "state"];
/// What a CSV file has besides them, without `--columns`.
const CSV_DEFAULT: [&str; 5] = ["user", "project", "submitted", "started", "ended"];
const TIMES: [&str; 4] = ["created", "submitted", "started", "ended"];

fn headings<'a>(list: &'a ExperimentList, default: &[&'a str]) -> Vec<&'a str> {
    let chosen = list
        .columns
        .iter()
        .map(String::as_str)
        .chain(default.iter().copied().filter(|_| list.columns.is_empty()));
    let leading = LEADING
        .into_iter()
        .filter(|name| list.columns.iter().all(|chosen| chosen != name));
    leading.chain(chosen).collect()
}

fn value(experiment: &ExperimentSummary, heading: &str) -> Value {
    match heading {
        "id" => experiment.id.as_str().into(),
        "name" => experiment.name.as_str().into(),
        "state" => experiment.state.as_str().into(),
        "user" => experiment.user.as_str().into(),
        "project" => experiment.project.as_str().into(),
        "submitted" => experiment.submitted_at.into(),
        "started" => experiment.started_at.into(),
        "ended" => experiment.ended_at.into(),
        _ => experiment.columns.get(heading).cloned().unwrap_or_default(),
    }
}

/// The table.
pub(crate) fn experiment_columns(list: &ExperimentList, look: &Look) -> String {
    let headings = headings(list, &[]);
    let heads: Vec<_> = headings
        .iter()
        .map(|name| {
            if name.contains('.') {
                super::amounts::plain(name)
            } else {
                name.to_uppercase()
            }
        })
        .collect();
    let mut sheet = Sheet::new(&heads.iter().map(String::as_str).collect::<Vec<_>>(), look);
    for experiment in &list.experiments {
        let cells = headings
            .iter()
            .map(|heading| match value(experiment, heading) {
                Value::String(state) if *heading == "state" => word(&state),
                Value::String(text) => cell(text),
                Value::Number(at) if TIMES.contains(heading) => {
                    cell(moment(at.as_u64().unwrap_or(0)))
                }
                Value::Number(value) => cell(number(value.as_f64().unwrap_or(f64::NAN))),
                Value::Null => cell("-"),
                other => cell(other.to_string()),
            });
        sheet.short_row(cells.collect());
    }
    sheet.text() + &super::experiments::more(list)
}

/// Numbers keep every digit, and times are RFC 3339.
pub(crate) fn experiments_csv(list: &ExperimentList) -> String {
    let headings = headings(list, &CSV_DEFAULT);
    let mut lines = vec![
        headings
            .iter()
            .map(|heading| text_cell(heading))
            .collect::<Vec<_>>()
            .join(","),
    ];
    for experiment in &list.experiments {
        let cells = headings
            .iter()
            .map(|heading| match value(experiment, heading) {
                Value::String(text) if text.parse::<f64>().is_ok() => text,
                Value::String(text) => text_cell(&text),
                Value::Number(at) if TIMES.contains(heading) => {
                    jiff::Timestamp::from_millisecond(at.as_i64().unwrap_or(0))
                        .unwrap_or_default()
                        .to_string()
                }
                Value::Null => String::new(),
                other => other.to_string(),
            });
        lines.push(cells.collect::<Vec<_>>().join(","));
    }
    lines.join("\n") + "\n"
}
