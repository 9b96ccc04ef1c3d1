//! Metric points.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::Tracker;
use tracking::events::Event;
use tracking::{Entity, Id, Kind, Sample};

use crate::evaluations::Evaluation;
use crate::input::{Input, missing};
use crate::{Error, logged_models, search};

/// The points of a call: those of the run, and again those of each logged model that they name.
#[derive(Default)]
pub(crate) struct Points {
    run: Vec<Event>,
    models: BTreeMap<String, Vec<(Evaluation, Sample)>>,
}

impl Points {
    pub(crate) fn read<'a>(items: impl Iterator<Item = Input<'a>>) -> Result<Self, Error> {
        let mut points = Self::default();
        for item in items {
            let sample = sample_of(item)?;
            let event = Event::Point(item.required("key")?.to_owned(), sample);
            event
                .check()
                .map_err(|error| Error::invalid(error.to_string()))?;
            if let Some(model) = item.text("model_id").filter(|id| !id.is_empty()) {
                let evaluation = Evaluation::of(item)?;
                points
                    .models
                    .entry(model.to_owned())
                    .or_default()
                    .push((evaluation, sample));
            }
            points.run.push(event);
        }
        Ok(points)
    }

    /// An unknown model is an error, but the run keeps its points.
    pub(crate) async fn store(self, tracker: &Tracker, run: Id) -> Result<(), Error> {
        tracker.append(run, &self.run).await?;
        for (model, points) in self.models {
            let receiving = logged_models::parse_id(&model).filter(|id| tracker.is_receiving(*id));
            let model = match receiving.filter(|id| *id != run) {
                Some(id) => id,
                None => {
                    tracker
                        .get(Kind::Model, model.trim_start_matches("m-"), Vec::new())
                        .await?
                        .id
                }
            };
            let events = points.into_iter().flat_map(|(evaluation, sample)| {
                evaluation
                    .names(Some(run))
                    .map(|name| Event::Point(name, sample))
            });
            let events: Vec<_> = events.collect();
            tracker.append_evaluation(model, &events).await?;
        }
        Ok(())
    }
}

pub(crate) fn sample_of(item: Input<'_>) -> Result<Sample, Error> {
    let value = match &item.0["value"] {
        Value::String(text) => text.parse().into_iter().next(),
        other => other.as_f64(),
    };
    Ok(Sample {
        step: item.integer("step")?.unwrap_or(0),
        at: item
            .time("timestamp")?
            .ok_or_else(|| missing("timestamp"))?,
        bits: value
            .ok_or_else(|| Error::invalid("the value of a metric must be a number"))?
            .to_bits(),
    })
}

pub(crate) fn view(key: &str, sample: &Sample) -> Value {
    let value = match sample.value() {
        value if value.is_nan() => json!("NaN"),
        f64::INFINITY => json!("Infinity"),
        f64::NEG_INFINITY => json!("-Infinity"),
        value => json!(value),
    };
    json!({"key": key, "value": value, "timestamp": sample.at, "step": sample.step})
}

/// The latest point of each metric.
pub(crate) fn latest(entity: &Entity) -> Vec<Value> {
    entity
        .metrics
        .iter()
        .map(|(key, summary)| view(key, &summary.last))
        .collect()
}

pub(crate) async fn history(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let key = input.required("metric_key")?;
    let limit = input
        .integer("max_results")?
        .and_then(|count| usize::try_from(count).into_iter().next());
    let limit = limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let (samples, next) = tracker
        .history(input.run_id()?, key, input.text("page_token"), limit)
        .await?;
    let points = samples.iter().map(|sample| view(key, sample)).collect();
    Ok(search::paged("metrics", points, next))
}
