//! Metric points.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use service::{PointCopy, Tracker};
use tracking::events::Event;
use tracking::{Entity, Id, Kind, Sample};

use crate::evaluations::Evaluation;
use crate::input::{Input, missing};
use crate::{Error, logged_models, search};

/// The points of a call, some of which name a logged model.
#[derive(Default)]
pub(crate) struct Points {
    plain: Vec<Event>,
    linked: Vec<Linked>,
}

struct Linked {
    key: String,
    sample: Sample,
    model: String,
    evaluation: Evaluation,
}

impl Points {
    pub(crate) fn read<'a>(items: impl Iterator<Item = Input<'a>>) -> Result<Self, Error> {
        let mut points = Self::default();
        for item in items {
            let (key, sample) = (item.required("key")?.to_owned(), sample_of(item)?);
            let event = Event::Point(key.clone(), sample);
            event
                .check()
                .map_err(|error| Error::invalid(error.to_string()))?;
            match item.text("model_id").filter(|id| !id.is_empty()) {
                Some(model) => points.linked.push(Linked {
                    key,
                    sample,
                    model: model.to_owned(),
                    evaluation: Evaluation::of(item)?,
                }),
                None => points.plain.push(event),
            }
        }
        Ok(points)
    }

    /// `log_model` reads the run's points of one step, and logs them again for its model. If the run took them as new, they would
    /// hide its printed curves and count as a restart.
    async fn copies(&self, tracker: &Tracker, run: Id) -> Result<Vec<PointCopy>, Error> {
        let is_new = |point: &Linked| {
            tracker.is_too_recent_for_copy(&point.sample)
                && logged_models::parse_id(&point.model).is_some_and(|id| tracker.is_receiving(id))
        };
        if self.linked.iter().all(is_new) {
            return Ok(vec![PointCopy::No; self.linked.len()]);
        }
        let points = Vec::from_iter(
            self.linked
                .iter()
                .map(|point| (point.key.as_str(), point.sample)),
        );
        Ok(tracker.find_copies(run, &points).await?)
    }

    /// An unknown model is an error, but the run keeps its points.
    pub(crate) async fn store(mut self, tracker: &Tracker, run: Id) -> Result<(), Error> {
        let copies = Box::pin(self.copies(tracker, run)).await?;
        let mut models = BTreeMap::<_, Vec<_>>::new();
        let mut links = BTreeMap::<_, Vec<_>>::new();
        for (point, copy) in self.linked.into_iter().zip(copies) {
            let event = Event::Point(point.key, point.sample);
            match copy {
                PointCopy::No => self.plain.push(event),
                PointCopy::OfRun => links.entry(point.model.clone()).or_default().push(event),
                PointCopy::OfAbandonedAttempt => {}
            }
            if copy != PointCopy::OfAbandonedAttempt {
                models
                    .entry(point.model)
                    .or_default()
                    .push((point.evaluation, point.sample));
            }
        }
        tracker.append(run, &self.plain).await?;
        for (model, points) in models {
            let linked = links.get(&model);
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
            if let Some(linked) = linked {
                Box::pin(tracker.audit_links(run, model, linked)).await?;
            }
            let events = points.into_iter().flat_map(|(evaluation, sample)| {
                evaluation
                    .names(Some(run))
                    .map(|name| Event::Point(name, sample))
            });
            let events: Vec<_> = events.collect();
            tracker.append_evaluation(run, model, &events).await?;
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
