//! Scalars, console output, plots and debug images.
//!
//! A scalar's title and series become the metric `title/series`, or just `title` if both are the same.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest as _, Md5};
use serde_json::{Value, json};
use service::{Axis, ErrorKind, Tracker};
use tracking::events::{Event, Figure};
use tracking::{Entity, Id, Kind, Part, Sample};
use types::Timestamp;

use crate::documents::{self, items, required, texts, time};
use crate::{Error, files};

/// The step of values reported with `report_single_value`.
const SINGLE_VALUE_STEP: i64 = i32::MIN as i64;
/// Least events of a page. Each page reads all events of the task, so small pages would take quadratic time.
const MIN_PAGE: usize = 50_000;

fn metric_name(title: &str, series: &str) -> String {
    let name = match title == series && !title.contains('/') {
        true => title.to_owned(),
        false => format!("{title}/{}", series.replace('/', "%2F")),
    };
    name.replace(char::is_control, " ")
}

fn title_and_series(name: &str) -> (&str, String) {
    let (title, series) = name.rsplit_once('/').unwrap_or((name, name));
    (title, series.replace("%2F", "/"))
}

fn number(value: f64) -> Value {
    if value.is_finite() {
        value.into()
    } else {
        value.to_string().to_lowercase().into()
    }
}

/// The `last_metrics` of a task or model, keyed by the MD5 of title and series.
pub(crate) fn last_metrics(entity: &Entity) -> Value {
    let key = |text: &str| {
        Md5::digest(text)
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect::<String>()
    };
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

/// The task or model of an event, and the event unless it is of a type that is not stored.
pub(crate) fn parse(line: &str) -> Option<(Id, Event)> {
    let parse = |line: &str| service::parse_json(line.as_bytes()).into_iter().next();
    // Python writes these numbers as bare words, which JSON does not have.
    let quote = |line: String, word| {
        line.replace(
            &format!("\"value\": {word}"),
            &format!("\"value\": \"{word}\""),
        )
    };
    let event = parse(line).or_else(|| {
        parse(
            &["NaN", "Infinity", "-Infinity"]
                .into_iter()
                .fold(line.to_owned(), quote),
        )
    })?;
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
        "log" => Event::Console(at, text("msg").to_owned()),
        "plot" => Event::Plot(figure("plot_str")),
        "training_debug_image" => Event::Image(figure("url")),
        _ => return None,
    };
    Some((text("task").parse().into_iter().next()?, parsed))
        .filter(|(_, event)| event.check().is_ok())
}

/// One bad event never fails the batch: the SDK would log the error, and send that log as the next batch.
pub(crate) async fn add(
    tracker: &Tracker,
    lines: impl Iterator<Item = &str>,
) -> Result<Value, Error> {
    let mut by_task: BTreeMap<Id, Vec<Event>> = BTreeMap::new();
    let (mut added, mut errors, mut unlocked) = (0, 0, BTreeSet::new());
    for line in lines.filter(|line| !line.trim().is_empty()) {
        match parse(line) {
            // muster records a job's console itself, with its secrets masked.
            Some((id, Event::Console(..))) if tracker.job() == Some(id) => added += 1,
            Some((id, event)) => {
                if line.contains("allow_locked")
                    && service::parse_json(line.as_bytes())?["allow_locked"] == true
                {
                    unlocked.insert(id);
                }
                by_task.entry(id).or_default().push(event);
            }
            None => errors += 1,
        }
    }
    for (id, mut events) in by_task {
        if !unlocked.contains(&id) && is_locked(tracker, id).await? {
            errors += events.len();
            continue;
        }
        keep_order(&mut events);
        match tracker.append(id, &events).await {
            Ok(()) => added += events.len(),
            Err(error) if error.kind == ErrorKind::NotFound => errors += events.len(),
            Err(error) => return Err(error.into()),
        }
    }
    let info = if errors > 0 {
        json!({"unknown or published task, unsupported type, or over a size limit": errors})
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

fn view(task: &str, event: &Event) -> Value {
    let (kind, at, mut view) = match event {
        Event::Point(name, sample) => {
            let (title, series) = title_and_series(name);
            (
                "training_stats_scalar",
                sample.at,
                json!({"metric": title, "variant": series, "iter": sample.step, "value": number(sample.value())}),
            )
        }
        Event::Console(at, text) => ("log", *at, json!({"level": "info", "msg": text})),
        Event::Plot(plot) => (
            "plot",
            plot.at,
            json!({"metric": plot.title, "variant": plot.series, "iter": plot.step, "plot_str": plot.content}),
        ),
        Event::Image(image) => (
            "training_debug_image",
            image.at,
            json!({"metric": image.title, "variant": image.series, "iter": image.step, "url": image.content}),
        ),
    };
    (view["type"], view["task"], view["timestamp"]) = (kind.into(), task.into(), at.0.into());
    view
}

fn kind_of(input: &Value) -> Kind {
    if input["model_events"] == true {
        Kind::Model
    } else {
        Kind::Run
    }
}

async fn read(
    tracker: &Tracker,
    task: &str,
    input: &Value,
    keep: impl Fn(&Event) -> bool,
) -> Result<Vec<Event>, Error> {
    let kind = kind_of(input);
    let mut events = Vec::new();
    tracker
        .events(kind, task, |event| events.extend(Some(event).filter(&keep)))
        .await?;
    Ok(events)
}

fn count(input: &Value, name: &str) -> Option<usize> {
    let count = input[name].as_u64().or(input[name]
        .as_str()
        .and_then(|text| text.parse().into_iter().next()))?;
    usize::try_from(count).into_iter().next()
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "add" => add(tracker, [input.to_string().as_str()].into_iter()).await,
        "get_task_log" => log(tracker, input).await,
        "get_task_events" => page(tracker, input).await,
        "scalar_metrics_iter_histogram" => histogram(tracker, input).await,
        "get_task_single_value_metrics" => single_values(tracker, input).await,
        "get_task_plots" => {
            let task = required(input, "task")?;
            let plots = latest(
                read(tracker, task, input, |event| {
                    matches!(event, Event::Plot(_))
                })
                .await?,
                input,
            );
            Ok(
                json!({"returned": plots.len(), "total": plots.len(), "plots": plots.iter().map(|plot| view(task, plot)).collect::<Value>()}),
            )
        }
        "debug_images" => images(tracker, input).await,
        _ => Err(Error::unsupported()),
    }
}

async fn log(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let task = documents::get(tracker, Kind::Run, required(input, "task")?, Vec::new()).await?;
    let (id, limit) = (
        task.id.to_string(),
        count(input, "batch_size").unwrap_or(500).max(1),
    );
    let mut events = match task.execution {
        Some(_) => tracker
            .console(task.id, 100_000)
            .await?
            .into_iter()
            .map(|(at, text)| Event::Console(at, text))
            .collect(),
        None => {
            read(tracker, &id, input, |event| {
                matches!(event, Event::Console(..))
            })
            .await?
        }
    };
    let (total, from_end) = (events.len(), input["navigate_earlier"] != false);
    if from_end {
        events.reverse();
    }
    if let Some(from) = input["from_timestamp"].as_u64() {
        events.retain(|event| matches!(event, Event::Console(at, _) if at.0 != from && (at.0 < from) == from_end));
    }
    events.truncate(limit);
    if input["order"] == if from_end { "asc" } else { "desc" } {
        events.reverse();
    }
    Ok(
        json!({"returned": events.len(), "total": total, "events": events.iter().map(|event| view(&id, event)).collect::<Value>()}),
    )
}

async fn page(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let task = required(input, "task")?;
    let is_wanted = |event: &Event| match input["event_type"].as_str() {
        Some("training_stats_scalar") => matches!(event, Event::Point(..)),
        Some("log") => matches!(event, Event::Console(..)),
        Some("plot") => matches!(event, Event::Plot(_)),
        Some("training_debug_image") => matches!(event, Event::Image(_)),
        other => other.is_none(),
    };
    let (first, size) = (
        count(input, "scroll_id").unwrap_or(0),
        count(input, "batch_size")
            .unwrap_or(0)
            .clamp(MIN_PAGE, 2 * MIN_PAGE),
    );
    let mut places = first..first.saturating_add(size);
    let is_descending = input["order"] == "desc";
    if is_descending {
        let mut total = 0_usize;
        tracker
            .events(kind_of(input), task, |event| {
                total += usize::from(is_wanted(&event))
            })
            .await?;
        places = total.saturating_sub(places.end)..total.saturating_sub(places.start);
    }
    let (mut page, mut total) = (Vec::new(), 0);
    let take = |event: Event| {
        if is_wanted(&event) {
            page.extend(places.contains(&total).then(|| view(task, &event)));
            total += 1;
        }
    };
    tracker.events(kind_of(input), task, take).await?;
    if is_descending {
        page.reverse();
    }
    let mut answer = json!({"returned": page.len(), "total": total, "scroll_id": first.saturating_add(page.len()).to_string()});
    answer["events"] = page.into();
    Ok(answer)
}

/// At most `samples` points of each series; neighbours are averaged.
async fn histogram(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let by_step = input["key"].as_str().is_none_or(|key| key == "iter");
    let axis = if by_step { Axis::Step } else { Axis::Time };
    let limit = count(input, "samples")
        .filter(|samples| *samples > 0)
        .unwrap_or(6_000);
    let asked = items(&input["metrics"]);
    let is_wanted = |name: &str, sample: &Sample| {
        let is_asked = |one: &Value| {
            let (title, series) = title_and_series(name);
            one["metric"] == title
                && (items(&one["variants"]).is_empty()
                    || texts(&one["variants"]).any(|one| one == series))
        };
        sample.step != SINGLE_VALUE_STEP && (asked.is_empty() || asked.iter().any(is_asked))
    };
    let place = |sample: &Sample| match input["key"].as_str() {
        _ if by_step => json!(sample.step),
        Some("iso_time") => json!(time(sample.at)),
        _ => json!(sample.at),
    };
    let mut answer = json!({});
    for (name, points) in tracker
        .curves(
            kind_of(input),
            required(input, "task")?,
            (axis, limit),
            is_wanted,
        )
        .await?
    {
        let (title, series) = title_and_series(&name);
        let (x, y): (Vec<_>, Vec<_>) = points
            .iter()
            .map(|(first, value)| (place(first), number(*value)))
            .unzip();
        answer[title][&series] = json!({"name": series, "x": x, "y": y});
    }
    Ok(answer)
}

async fn single_values(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let kind = kind_of(input);
    let mut tasks = Vec::new();
    for id in texts(&input["tasks"]) {
        let task = documents::get(tracker, kind, id, vec![Part::Metrics]).await?;
        let single = task
            .metrics
            .into_iter()
            .filter(|(_, summary)| summary.last.step == SINGLE_VALUE_STEP);
        let values: Vec<_> = single
            .map(|(name, summary)| view(id, &Event::Point(name, summary.last)))
            .collect();
        tasks.extend(
            (!values.is_empty())
                .then(|| json!({"task": id, "task_name": task.name, "values": values})),
        );
    }
    Ok(json!({"tasks": tasks}))
}

/// The figures of the last `iters` steps of each series, newest first.
fn latest(events: Vec<Event>, input: &Value) -> Vec<Event> {
    let mut series: BTreeMap<(String, String), BTreeMap<i64, Event>> = BTreeMap::new();
    for event in events {
        if let Event::Plot(figure) | Event::Image(figure) = &event {
            series
                .entry((figure.title.clone(), figure.series.clone()))
                .or_default()
                .insert(figure.step, event);
        }
    }
    let steps = count(input, "iters").unwrap_or(1);
    series
        .into_values()
        .flat_map(|by_step| by_step.into_values().rev().take(steps))
        .collect()
}

/// Everything is in the first page.
async fn images(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let mut metrics = Vec::new();
    for asked in items(&input["metrics"])
        .iter()
        .filter(|_| input["scroll_id"].is_null())
    {
        let task = required(asked, "task")?;
        let is_asked = |event: &Event| {
            matches!(event, Event::Image(image) if asked["metric"].as_str().is_none_or(|title| title == image.title)
                && (items(&asked["variants"]).is_empty() || texts(&asked["variants"]).any(|series| series == image.series)))
        };
        let images = latest(read(tracker, task, input, is_asked).await?, input);
        let iterations = images
            .iter()
            .map(|image| view(task, image))
            .map(|image| json!({"iter": image["iter"], "events": [image]}));
        metrics.push(json!({"task": task, "iterations": iterations.collect::<Value>()}));
    }
    Ok(json!({"metrics": metrics, "scroll_id": "end"}))
}
