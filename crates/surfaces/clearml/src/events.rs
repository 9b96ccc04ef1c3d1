//! Scalars, console output, plots and debug images.
//!
//! A scalar's title and series become the metric `title/series`, or just `title` if both are the same.

mod read;
mod scroll;

use std::collections::BTreeMap;

use md5::{Digest as _, Md5};
use serde_json::{Value, json};
use service::{ErrorKind, Tracker};
use tracking::events::{Event, Figure};
use tracking::{Entity, Id, Kind, Part, Sample};
use types::{LogLevel, Timestamp};

pub(crate) use self::read::call;
use crate::documents;
use crate::{Error, files, import};

/// `report_single_value` uses the least 32-bit step, to which a continued task adds its last iteration.
const fn is_single_value(sample: &Sample) -> bool {
    sample.step < i32::MIN as i64 / 2
}

fn metric_name(title: &str, series: &str) -> String {
    let name = match title == series && !title.contains('/') {
        true => title.to_owned(),
        false => format!("{title}/{}", escape_slashes(series)),
    };
    name.replace(char::is_control, " ")
}

fn title_and_series(name: &str) -> (&str, String) {
    // The title `a` with the series `a` is the metric `a`, so another source's `a/a` must not be split.
    let parts = name
        .rsplit_once('/')
        .filter(|(title, series)| title != series);
    let (title, series) = parts.unwrap_or((name, name));
    (title, unescape_slashes(series))
}

/// Whether the text after a `%` is `2F`, `252F`, `25252F` and so on. No other `%` is escaped, so that names stay readable.
fn is_slash_code(text: &str) -> bool {
    text.trim_start_matches("25").starts_with("2F")
}

fn escape_slashes(series: &str) -> String {
    let parts = series
        .split('%')
        .enumerate()
        .map(|(index, part)| match index {
            0 => part.to_owned(),
            _ if is_slash_code(part) => format!("%25{part}"),
            _ => format!("%{part}"),
        });
    String::from_iter(parts).replace('/', "%2F")
}

fn unescape_slashes(series: &str) -> String {
    let parts = series
        .split('%')
        .enumerate()
        .map(|(index, part)| match index {
            0 => part.to_owned(),
            _ if part.starts_with("2F") => format!("/{}", &part[2..]),
            _ if is_slash_code(part) => format!("%{}", &part[2..]),
            _ => format!("%{part}"),
        });
    parts.collect()
}

fn number(value: f64) -> Value {
    if value.is_finite() {
        value.into()
    } else {
        value.to_string().to_lowercase().into()
    }
}

/// The fields of `last_metrics` that only [`add_statistics`] fills.
pub(crate) const STATISTICS: [&str; 6] = [
    "count",
    "mean_value",
    "first_value",
    "first_value_iteration",
    "min_value_iteration",
    "max_value_iteration",
];

fn key(text: &str) -> String {
    Md5::digest(text)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Adds to a task's `last_metrics` what can only be computed from its points.
pub(crate) async fn add_statistics(tracker: &Tracker, task: &Entity, metrics: &mut Value) {
    // A running task reloads itself at each change.
    if task.status == tracking::Status::Running || task.metrics.is_empty() {
        return;
    }
    for (name, all) in tracker.statistics(task.id).await {
        let (title, series) = title_and_series(&name);
        let values = [
            json!(all.count),
            json!(all.mean()),
            json!(all.first.value),
            json!(all.first.step),
            json!(all.min.step),
            json!(all.max.step),
        ];
        if let Some(known) = metrics
            .get_mut(key(title))
            .and_then(|variants| variants.get_mut(key(&series)))
        {
            for (field, value) in STATISTICS.into_iter().zip(values) {
                known[field] = value;
            }
        }
    }
}

/// The `last_metrics` of a task or model, keyed by the MD5 of title and series.
pub(crate) fn last_metrics(entity: &Entity) -> Value {
    let mut metrics = json!({});
    for (name, summary) in &entity.metrics {
        let (title, series) = title_and_series(name);
        // The SDK's schema accepts only numbers here.
        metrics[key(title)][key(&series)] = json!({
            "metric": title,
            "variant": series,
            "value": summary.last.value(),
            "min_value": summary.min(),
            "max_value": summary.max(),
        });
    }
    metrics
}

fn json_of(line: &str) -> Option<Value> {
    let parse = |line: &str| service::parse_json(line.as_bytes()).into_iter().next();
    // Python writes these numbers as bare words, which JSON does not have.
    let quote = |line: String, word| {
        line.replace(
            &format!("\"value\": {word}"),
            &format!("\"value\": \"{word}\""),
        )
    };
    parse(line).or_else(|| {
        parse(
            &["NaN", "Infinity", "-Infinity"]
                .into_iter()
                .fold(line.to_owned(), quote),
        )
    })
}

/// The task or model of an event, whether that may be published, and the event unless it is of a type that is not stored.
pub(crate) fn parse(line: &str) -> Option<(String, bool, Event)> {
    let event = json_of(line)?;
    let id = event["task"].as_str()?.to_owned();
    level_of(&event)?;
    Some((id, event["allow_locked"] == true, event_of(&event)?))
}

/// The task of a result that [`parse`] rejects, and a description of that result.
fn rejected_result(line: &str) -> Option<(String, String)> {
    let event = json_of(line)?;
    let [task, kind, title] = ["task", "type", "metric"].map(|name| event[name].as_str());
    let (kind, title) = (
        kind.filter(|kind| *kind != "log")?,
        title.unwrap_or_default(),
    );
    let [kind, title] = [kind, title].map(|text| String::from_iter(text.chars().take(60)));
    Some((task?.to_owned(), format!("{kind} {title:?}")))
}

/// `None` if it has a level that ClearML's API does not list.
fn level_of(event: &Value) -> Option<LogLevel> {
    let name = event["level"].as_str().unwrap_or("info").to_lowercase();
    serde_json::from_value(name.into()).into_iter().next()
}

/// `None` if its type is not stored or it is over a limit.
pub(crate) fn event_of(event: &Value) -> Option<Event> {
    let text = |name: &str| event[name].as_str().unwrap_or_default();
    let at = event["timestamp"]
        .as_u64()
        .map_or_else(service::now, Timestamp);
    let step = event["iter"].as_i64().unwrap_or(0);
    let figure = |content: &str| Figure {
        title: text("metric").to_owned(),
        series: text("variant").to_owned(),
        step,
        at,
        content: files::to_portable(text(content)).into_owned(),
    };
    let parsed = match text("type") {
        "training_stats_scalar" => {
            let bits = event["value"]
                .as_f64()
                .or(text("value").parse().into_iter().next())?
                .to_bits();
            Event::Point(
                metric_name(text("metric"), text("variant")),
                Sample { step, at, bits },
            )
        }
        // An import keeps a line whatever its level.
        "log" => Event::Console(
            at,
            text("msg").to_owned(),
            level_of(event).unwrap_or_default(),
        ),
        "plot" => Event::Plot(figure("plot_str")),
        "training_debug_image" => Event::Image(figure("url")),
        _ => return None,
    };
    parsed.check().is_ok().then_some(parsed)
}

/// One bad event never fails the batch: the SDK would log the error, and send that log as the next batch.
pub(crate) async fn add(
    tracker: &Tracker,
    lines: impl Iterator<Item = &str>,
) -> Result<Value, Error> {
    let mut by_task: BTreeMap<String, Vec<(bool, Event)>> = BTreeMap::new();
    let (mut added, mut errors, mut rejected) = (0, 0, BTreeMap::new());
    for line in lines.filter(|line| !line.trim().is_empty()) {
        match parse(line) {
            // muster records a job's console itself, with its secrets masked.
            Some((id, _, Event::Console(..)))
                if tracker.job().is_some_and(|job| job.to_string() == id) =>
            {
                added += 1
            }
            Some((id, allow_locked, event)) => {
                by_task.entry(id).or_default().push((allow_locked, event))
            }
            None => {
                errors += 1;
                if let Some((task, what)) = rejected_result(line) {
                    rejected.entry(task).or_insert(what);
                }
            }
        }
    }
    // The SDK does not show the errors of a batch.
    for (task, what) in rejected {
        tracker.note_dropped(&task, &what).await?;
    }
    for (given, mut sent) in by_task {
        let Some(id) = import::own_id(tracker, &given).await? else {
            errors += sent.len();
            continue;
        };
        for (_, event) in &mut sent {
            if let Event::Image(image) = event {
                image.content = image
                    .content
                    .replace(&format!(".{given}/"), &format!(".{id}/"));
            }
        }
        let (count, is_locked) = (sent.len(), is_locked(tracker, id).await?);
        let accepted = sent
            .into_iter()
            .filter(|(allow_locked, _)| *allow_locked || !is_locked);
        let mut events: Vec<_> = accepted.map(|(_, event)| event).collect();
        errors += count - events.len();
        keep_order(&mut events);
        match tracker.append(id, &events).await {
            Ok(()) => added += events.len(),
            Err(error) if error.kind == ErrorKind::NotFound => errors += events.len(),
            Err(error) => return Err(error.into()),
        }
    }
    let info = if errors > 0 {
        json!({"unknown or published task, unsupported type or level, or over a size limit": errors})
    } else {
        json!({})
    };
    Ok(json!({"added": added, "errors": errors, "errors_info": info}))
}

/// Whether it is a published task or model. Publishing closes the journals, so one that is receiving events is not.
async fn is_locked(tracker: &Tracker, id: Id) -> Result<bool, Error> {
    if tracker.is_receiving(id) {
        return Ok(false);
    }
    let text = id.to_string();
    for kind in [Kind::Run, Kind::Model] {
        match tracker
            .get(
                kind,
                &text,
                vec![Part::Attributes(documents::FIELDS.to_owned())],
            )
            .await
        {
            Ok(found) if kind == Kind::Run => return Ok(crate::tasks::is_published(&found)),
            Ok(found) => return Ok(found.status == tracking::Status::Finished),
            Err(error) if error.kind == ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}

/// Of several values for one iteration, ClearML keeps the last. Those of the same millisecond get later times, so that it wins here too.
fn keep_order(events: &mut [Event]) {
    let mut latest = BTreeMap::new();
    for event in events {
        if let Event::Point(name, sample) = event {
            let next = latest.entry((&*name, sample.step)).or_insert(0);
            sample.at.0 = sample.at.0.max(*next);
            *next = sample.at.0.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_series_comes_back_as_it_was_reported() {
        for series in ["b/c", "b%2Fc", "b%252Fc", "50%/c", "%25", "%/2F"] {
            assert_eq!(
                title_and_series(&metric_name("a", series)),
                ("a", series.to_owned())
            );
        }
        assert_eq!(metric_name("a", "50%/c"), "a/50%%2Fc");
    }
}
