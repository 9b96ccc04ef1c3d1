//! The calls that read a task's events.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::{Axis, Tracker};
use tracking::events::Event;
use tracking::{Entity, Kind, Part, Sample, Summary};

use super::scroll::Scroll;
use super::{add, is_single_value, number, title_and_series};
use crate::Error;
use crate::documents::{self, entries, items, required, texts, time};

/// Events of a page whose `batch_size` is at least [`BULK_BATCH`]. Each page reads all events of the task, so smaller ones would be
/// slow, and each event takes about 2 KiB until it is sent.
const PAGE: usize = 30_000;
/// The default `batch_size`, and the least with which the SDK reads all events.
const BULK_BATCH: usize = 500;
/// The title under which the SDK reports single values.
const SINGLE_VALUE_TITLE: &str = "Summary";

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
        Event::Console(at, text, level) => ("log", *at, json!({"level": level, "msg": text})),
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

/// Whether `metrics`, a list of titles with optional series, selects this series. An empty list selects all.
fn is_selected(metrics: &[Value], title: &str, series: &str) -> bool {
    let selects = |one: &Value| {
        one["metric"].as_str().is_none_or(|asked| asked == title)
            && (items(&one["variants"]).is_empty()
                || texts(&one["variants"]).any(|asked| asked == series))
    };
    metrics.is_empty() || metrics.iter().any(selects)
}

fn is_metric_selected(metrics: &[Value], name: &str) -> bool {
    metrics.is_empty() || {
        let (title, series) = title_and_series(name);
        is_selected(metrics, title, &series)
    }
}

fn is_event_selected(metrics: &[Value], event: &Event) -> bool {
    match event {
        Event::Point(name, _) => is_metric_selected(metrics, name),
        Event::Plot(figure) | Event::Image(figure) => {
            is_selected(metrics, &figure.title, &figure.series)
        }
        Event::Console(..) => metrics.is_empty(),
    }
}

/// Refuses the options that a call would ignore.
fn check_options(action: &str, input: &Value) -> Result<(), Error> {
    let own = match action {
        "get_task_log" => "task metrics batch_size order navigate_earlier from_timestamp",
        "get_task_events" => {
            "task metrics batch_size order event_type scroll_id count_total model_events"
        }
        "scalar_metrics_iter_histogram" => "task metrics samples key model_events",
        "get_task_single_value_metrics" => "tasks metrics model_events",
        "get_task_latest_scalar_values" => "task",
        "get_task_plots" => "task metrics iters no_scroll model_events",
        "debug_images" => "metrics iters scroll_id navigate_earlier refresh model_events",
        _ => return Ok(()),
    };
    let is_supported = |name: &str, value: &Value| match (name, action) {
        ("method", _) => true,
        _ if !own.split(' ').any(|known| known == name) => false,
        ("navigate_earlier", "debug_images") => value == true,
        ("refresh", _) => value == false,
        ("event_type", _) => {
            "* log plot training_stats_scalar training_stats_vector training_debug_image"
                .split(' ')
                .any(|kind| value == kind)
        }
        ("order", _) => value == "asc" || value == "desc",
        ("key", _) => ["iter", "timestamp", "iso_time"]
            .iter()
            .any(|key| value == key),
        ("metrics", _) => value.as_array().is_some_and(|all| {
            // Only `debug_images` selects by task. Elsewhere an item may repeat that of the call.
            let has_own_task = |one: &Value| {
                action == "debug_images" || one["task"].is_null() || one["task"] == input["task"]
            };
            all.iter().all(|one| one.is_object() && has_own_task(one))
                && service::check_fields(value, &["task metric variants"], |_| None).is_ok()
        }),
        _ => true,
    };
    match entries(input).find(|(name, value)| !value.is_null() && !is_supported(name, value)) {
        Some((name, value)) => Err(Error::invalid(format!(
            "unknown or unsupported option: {name} = {value}"
        ))),
        None => Ok(()),
    }
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    check_options(action, input)?;
    match action {
        "add" => add(tracker, [input.to_string().as_str()].into_iter()).await,
        "get_task_log" => log(tracker, input).await,
        "get_task_events" => page(tracker, input).await,
        "scalar_metrics_iter_histogram" => histogram(tracker, input).await,
        "get_task_single_value_metrics" => single_values(tracker, input).await,
        "get_task_latest_scalar_values" => latest_values(tracker, input).await,
        "get_task_plots" => {
            let task = required(input, "task")?;
            let is_asked = |event: &Event| {
                matches!(event, Event::Plot(_))
                    && is_event_selected(items(&input["metrics"]), event)
            };
            let plots = latest(read(tracker, task, input, is_asked).await?, input);
            Ok(
                json!({"returned": plots.len(), "total": plots.len(), "plots": plots.iter().map(|plot| view(task, plot)).collect::<Value>()}),
            )
        }
        "debug_images" => images(tracker, input).await,
        _ => Err(Error::unsupported()),
    }
}

async fn log(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let parts = [Entity::EARLIER_JOBS, Entity::QUEUE]
        .map(|name| Part::Attributes(name.to_owned()))
        .into();
    let task = documents::get(tracker, Kind::Run, required(input, "task")?, parts).await?;
    let (id, limit) = (
        task.id.to_string(),
        count(input, "batch_size").unwrap_or(500).max(1),
    );
    let of_jobs = tracker.console(&task, 100_000).await?;
    let mut events = Vec::new();
    if task.execution.is_none() || !task.attribute(Entity::QUEUE).is_empty() {
        // A task may have run elsewhere before it was enqueued. What its SDK sends from a job is in that job's console too.
        let start = of_jobs
            .first()
            .filter(|_| task.execution.is_some())
            .map(|(at, _)| *at);
        let is_own = |event: &Event| matches!(event, Event::Console(at, ..) if start.is_none_or(|start| *at < start));
        events = read(tracker, &id, input, is_own).await?;
    }
    let of_jobs = of_jobs.into_iter();
    events.extend(of_jobs.map(|(at, text)| Event::Console(at, text, types::LogLevel::Info)));
    // The batches of several processes overlap, and pages go by time.
    let time_of = |event: &Event| {
        if let Event::Console(at, ..) = event {
            at.0
        } else {
            0
        }
    };
    events.sort_by_key(time_of);
    events.retain(|event| is_event_selected(items(&input["metrics"]), event));
    let (total, from_end) = (events.len(), input["navigate_earlier"] != false);
    if from_end {
        events.reverse();
    }
    if let Some(from) = input["from_timestamp"].as_u64() {
        events.retain(|event| time_of(event) != from && (time_of(event) < from) == from_end);
    }
    // The next page starts after this one's last millisecond, so that must be whole.
    if let Some(last) = events.get(limit - 1).map(time_of) {
        let ties = events[limit..]
            .iter()
            .take_while(|event| time_of(event) == last);
        events.truncate(limit + ties.count());
    }
    if input["order"] == if from_end { "asc" } else { "desc" } {
        events.reverse();
    }
    Ok(
        json!({"returned": events.len(), "total": total, "events": events.iter().map(|event| view(&id, event)).collect::<Value>()}),
    )
}

/// ClearML keeps one value for each step. This has the last one, for the steps of each metric that may have several.
struct Repeated(BTreeMap<String, BTreeMap<i64, Sample>>);

impl Repeated {
    fn replaces(&self, name: &str, sample: &Sample) -> bool {
        let last = self.0.get(name).and_then(|steps| steps.get(&sample.step));
        last.is_some_and(|last| last != sample)
    }
}

async fn repeated_steps(tracker: &Tracker, task: &str, input: &Value) -> Result<Repeated, Error> {
    Ok(Repeated(match input["event_type"].as_str() {
        None | Some("*" | "training_stats_scalar") => {
            tracker.last_of_repeated_steps(kind_of(input), task).await?
        }
        Some(_) => BTreeMap::new(),
    }))
}

async fn page(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let task = required(input, "task")?;
    let is_of_type = |event: &Event| match input["event_type"].as_str() {
        Some("training_stats_scalar") => matches!(event, Event::Point(..)),
        Some("log") => matches!(event, Event::Console(..)),
        Some("plot") => matches!(event, Event::Plot(_)),
        Some("training_debug_image") => matches!(event, Event::Image(_)),
        other => other.is_none_or(|kind| kind == "*"),
    };
    let repeated = repeated_steps(tracker, task, input).await?;
    let is_wanted = |event: &Event| {
        let is_replaced =
            matches!(event, Event::Point(name, sample) if repeated.replaces(name, sample));
        is_of_type(event) && !is_replaced && is_event_selected(items(&input["metrics"]), event)
    };
    let size = count(input, "batch_size").filter(|size| (1..BULK_BATCH).contains(size));
    let scroll_id = input["scroll_id"].as_str().filter(|id| !id.is_empty());
    let mut page = Scroll::new(scroll_id, size.unwrap_or(PAGE), input["order"] == "desc")?;
    let take = |event: Event| {
        if is_wanted(&event) {
            page.push(event);
        }
    };
    tracker.events(kind_of(input), task, take).await?;
    let total = page.total;
    let (events, scroll_id) = page.finish();
    let mut answer = json!({"returned": events.len(), "total": total, "scroll_id": scroll_id});
    answer["events"] = events.into_iter().map(|event| view(task, &event)).collect();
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
    let repeated = repeated_steps(tracker, required(input, "task")?, input).await?;
    let is_wanted = |name: &str, sample: &Sample| {
        !is_single_value(sample)
            && is_metric_selected(asked, name)
            && !repeated.replaces(name, sample)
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
        // A metric may have ordinary points too, so its last point need not be the single value.
        let mut single = BTreeMap::<String, Sample>::new();
        let take = |event| {
            if let Event::Point(name, sample) = event
                && is_single_value(&sample)
                && is_metric_selected(items(&input["metrics"]), &name)
                && single
                    .get(&name)
                    .is_none_or(|known| (known.step, known.at) <= (sample.step, sample.at))
            {
                single.insert(name, sample);
            }
        };
        let may_hide_one = |(name, summary): (&String, &Summary)| {
            title_and_series(name).0 == SINGLE_VALUE_TITLE && !is_single_value(&summary.last)
        };
        if task.metrics.iter().any(may_hide_one) {
            tracker.events(kind, id, take).await?;
        }
        let last = task
            .metrics
            .into_iter()
            .map(|(name, summary)| (name, summary.last));
        single.extend(last.filter(|(name, last)| {
            is_single_value(last) && is_metric_selected(items(&input["metrics"]), name)
        }));
        let values = Vec::from_iter(
            single
                .into_iter()
                .map(|(name, sample)| view(id, &Event::Point(name, sample))),
        );
        tasks.extend(
            (!values.is_empty())
                .then(|| json!({"task": id, "task_name": task.name, "values": values})),
        );
    }
    Ok(json!({"tasks": tasks}))
}

async fn latest_values(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let task = documents::get(
        tracker,
        Kind::Run,
        required(input, "task")?,
        Part::details(),
    )
    .await?;
    let mut titles: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, summary) in &task.metrics {
        let (title, series) = title_and_series(name);
        titles
            .entry(title)
            .or_default()
            .push(json!({"name": series, "last_value": summary.last.value()}));
    }
    let metrics = titles
        .into_iter()
        .map(|(title, variants)| json!({"name": title, "variants": variants}));
    let document = crate::tasks::document::view(&task);
    Ok(json!({
        "metrics": metrics.collect::<Value>(),
        "name": task.name,
        "status": document["status"],
        "last_iter": document["last_iteration"],
        "last_timestamp": task.metrics.values().map(|summary| summary.last.at.0).max().unwrap_or(0),
    }))
}

/// The figures of `iters` steps of each series, newest first.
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

/// The scroll id counts the steps that were returned, and is `end` after the last page.
async fn images(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let skipped = match input["scroll_id"].as_str() {
        Some("end") => usize::MAX,
        _ => count(input, "scroll_id").unwrap_or(0),
    };
    let next = skipped.saturating_add(count(input, "iters").unwrap_or(1));
    let (mut metrics, mut has_more) = (Vec::new(), false);
    for asked in items(&input["metrics"]) {
        let task = required(asked, "task")?;
        let is_asked = |event: &Event| {
            matches!(event, Event::Image(_))
                && is_event_selected(std::slice::from_ref(asked), event)
        };
        let mut by_step: BTreeMap<i64, BTreeMap<(String, String), Value>> = BTreeMap::new();
        for event in read(tracker, task, input, is_asked).await? {
            if let Event::Image(image) = &event {
                let series = (image.title.clone(), image.series.clone());
                by_step
                    .entry(image.step)
                    .or_default()
                    .insert(series, view(task, &event));
            }
        }
        has_more |= by_step.len() > next;
        let page = by_step.into_iter().rev().take(next).skip(skipped);
        let iterations = page.map(
            |(step, images)| json!({"iter": step, "events": Vec::from_iter(images.into_values())}),
        );
        metrics.push(json!({"task": task, "iterations": iterations.collect::<Value>()}));
    }
    let scroll_id = if has_more {
        next.to_string()
    } else {
        "end".to_owned()
    };
    Ok(json!({"metrics": metrics, "scroll_id": scroll_id}))
}
