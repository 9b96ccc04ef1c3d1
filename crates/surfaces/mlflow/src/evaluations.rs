//! The metrics of a logged model, each of which comes from a run and may be of a data set.
//!
//! A point is stored twice on the model: under its key, which searches use, and under `@[key, run, data set, digest]`.

use std::cmp::Ordering;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Filter, Operator, Order, Query, Value as Literal};
use tracking::{Entity, Id, Sample};

use crate::input::Input;
use crate::{Error, metrics};

pub(crate) struct Evaluation {
    key: String,
    run: Option<String>,
    dataset: Option<String>,
    digest: Option<String>,
}

/// A name and an optional digest. With none, every data set counts.
type Datasets<'a> = Vec<(&'a str, Option<&'a str>)>;

impl Evaluation {
    pub(crate) fn of(metric: Input<'_>) -> Result<Self, Error> {
        let text = |name| metric.text(name).map(str::to_owned);
        Ok(Self {
            key: metric.required("key")?.to_owned(),
            run: None,
            dataset: text("dataset_name"),
            digest: text("dataset_digest"),
        })
    }

    pub(crate) fn names(self, run: Option<Id>) -> [String; 2] {
        [
            format!("@{}", json!([self.key, run, self.dataset, self.digest])),
            self.key,
        ]
    }

    fn parse(name: &str) -> Option<Self> {
        let (key, run, dataset, digest) = serde_json::from_str(name.strip_prefix('@')?)
            .into_iter()
            .next()?;
        Some(Self {
            key,
            run,
            dataset,
            digest,
        })
    }

    fn is_of(&self, datasets: &Datasets<'_>) -> bool {
        let is_named = |(name, digest): &(&str, Option<&str>)| {
            self.dataset.as_deref() == Some(name)
                && digest.is_none_or(|digest| self.digest.as_deref() == Some(digest))
        };
        datasets.is_empty() || datasets.iter().any(is_named)
    }
}

fn all(model: &Entity) -> impl Iterator<Item = (Evaluation, &Sample)> {
    model
        .metrics
        .iter()
        .filter_map(|(name, summary)| Some((Evaluation::parse(name)?, &summary.last)))
}

/// The latest point of each metric, run and data set. Release 0.2 stored only keys.
pub(crate) fn views(model: &Entity) -> Vec<Value> {
    let plain = model
        .metrics
        .iter()
        .filter(|(key, _)| !key.starts_with('@') && all(model).all(|(one, _)| one.key != **key));
    let plain = plain.map(|(key, summary)| metrics::view(key, &summary.last));
    let detailed = all(model).map(|(one, sample)| {
        let mut view = metrics::view(&one.key, sample);
        (view["run_id"], view["dataset_name"], view["dataset_digest"]) =
            (json!(one.run), json!(one.dataset), json!(one.digest));
        view
    });
    plain.chain(detailed).collect()
}

fn latest(model: &Entity, key: &str, scopes: [&Datasets<'_>; 2]) -> Option<f64> {
    let points = all(model)
        .filter(|(one, _)| one.key == key && scopes.iter().all(|datasets| one.is_of(datasets)));
    points
        .map(|(_, sample)| sample)
        .max_by_key(|sample| (sample.at, sample.step))
        .map(|sample| sample.value())
}

fn dataset_of(item: Input<'_>) -> Option<(&str, Option<&str>)> {
    Some((item.text("dataset_name")?, item.text("dataset_digest")))
}

/// Whether a search names data sets, so that the index cannot answer it.
pub(crate) fn names_datasets(input: Input<'_>) -> bool {
    input.list("datasets").next().is_some()
        || input
            .list("order_by")
            .any(|order| dataset_of(order).is_some())
}

fn take_metric_tests(filters: &mut Vec<Filter>) -> Vec<(String, Operator, f64)> {
    let mut tests = Vec::new();
    filters.retain_mut(|filter| match filter {
        Filter::All(inner) => {
            tests.extend(take_metric_tests(inner));
            true
        }
        Filter::Test(Field::Metric(key), operator, values) => {
            let numbers = values
                .iter()
                .flat_map(|(Literal::Number(text) | Literal::Text(text))| text.parse());
            let before = tests.len();
            tests.extend(numbers.map(|number| (key.clone(), *operator, number)));
            tests.len() == before
        }
        _ => true,
    });
    tests
}

fn holds(value: f64, operator: Operator, bound: f64) -> bool {
    let order = value.partial_cmp(&bound);
    match operator {
        Operator::In => order == Some(Ordering::Equal),
        Operator::NotIn => order != Some(Ordering::Equal),
        Operator::Less => value < bound,
        Operator::AtMost => value <= bound,
        Operator::Greater => value > bound,
        Operator::AtLeast => value >= bound,
        Operator::Exists | Operator::Like | Operator::LikeIgnoringCase => false,
    }
}

/// A page of a search that [names data sets](names_datasets), and the token of the next. Metrics must be its first sort keys.
pub(crate) async fn search(
    tracker: &Tracker,
    input: Input<'_>,
    mut query: Query,
) -> Result<(Vec<Entity>, Option<String>), Error> {
    let datasets: Option<Datasets<'_>> = input.list("datasets").map(dataset_of).collect();
    let datasets =
        datasets.ok_or_else(|| Error::invalid("each item of datasets needs a dataset_name"))?;
    let start = query
        .cursor
        .take()
        .map_or(Ok(0), |token| token.parse::<usize>());
    let start = start.map_err(|error| Error::invalid(format!("invalid page token: {error}")))?;
    let (tests, size) = (
        take_metric_tests(&mut query.filters),
        std::mem::replace(&mut query.limit, usize::MAX),
    );
    let is_metric = |order: &Order| matches!(order.field, Field::Metric(_));
    let by_metrics: Vec<_> = query
        .order
        .drain(
            ..query
                .order
                .iter()
                .take_while(|order| is_metric(order))
                .count(),
        )
        .collect();
    if query.order.iter().any(is_metric) {
        return Err(Error::invalid(
            "with data sets, metrics must come first in order_by",
        ));
    }

    let mut models = tracker.search(query).await?.entities;
    models.retain(|model| {
        let passes = |(key, operator, bound): &(String, Operator, f64)| {
            latest(model, key, [&datasets; 2]).is_some_and(|value| holds(value, *operator, *bound))
        };
        tests.iter().all(passes)
            && (datasets.is_empty() || all(model).any(|(one, _)| one.is_of(&datasets)))
    });
    let orders: Vec<_> = by_metrics.iter().zip(input.list("order_by")).collect();
    for (order, given) in orders.into_iter().rev() {
        let (Field::Metric(key), own) = (&order.field, Datasets::from_iter(dataset_of(given)))
        else {
            continue;
        };
        let value =
            |model: &Entity| latest(model, key, [&datasets, &own]).filter(|value| !value.is_nan());
        models.sort_by(|one, other| match (value(one), value(other)) {
            (Some(one), Some(other)) if order.descending => other.total_cmp(&one),
            (Some(one), Some(other)) => one.total_cmp(&other),
            (one, other) => one.is_none().cmp(&other.is_none()),
        });
    }
    let end = start.saturating_add(size);
    let next = (end < models.len()).then(|| end.to_string());
    Ok((models.into_iter().skip(start).take(size).collect(), next))
}
