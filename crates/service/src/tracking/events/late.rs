//! The audit of events that arrive after the end of their run.

use std::collections::BTreeMap;

use ::records::{Point, journal};
use ::tracking::events::{Event, Figure};
use ::tracking::{Edit, Entity, Id, Kind, Part, Sample, Summary};

use crate::error::ServiceError;
use crate::tracking::client::Tracker;
use crate::tracking::review::{joined, quoted};

impl Tracker {
    /// A later evaluation may add metrics and figures to the model of an ended run. Changing those that it has is an edit of the run.
    pub(super) async fn audit_model_events(
        &self,
        run: Option<Id>,
        model: &Entity,
        events: &[Event],
    ) -> Result<(), ServiceError> {
        let Some(run) = self.handle.settled_run(run).await? else {
            return Ok(());
        };
        let before = self
            .get(
                Kind::Model,
                &model.id.to_string(),
                vec![Part::Metrics, Part::Attributes(Entity::IMPORTED.to_owned())],
            )
            .await?;
        // What an import copies is no change that was made here.
        if before.is_being_imported() {
            return Ok(());
        }
        let has_known_metric = events.iter().any(
            |event| matches!(event, Event::Point(name, _) if before.metrics.contains_key(name)),
        );
        let is_edit = has_known_metric
            || self
                .earlier_figures(model, events)
                .await?
                .values()
                .any(Option::is_some);
        let text = format!(
            "model {}: {}",
            model.id,
            self.describe_late(&before, events).await?
        );
        let mut edits = vec![Edit::attribute(Entity::REPLACED, text)];
        edits.extend(is_edit.then(|| Edit::attribute(Entity::EDITED, "")));
        self.edit(run, edits).await
    }

    /// A reopened run may go on with new steps. Figures, and points at steps that it has passed, may hide what it had.
    pub(super) async fn audit_replacements(
        &self,
        id: Id,
        events: &[Event],
    ) -> Result<(), ServiceError> {
        let before = self
            .get(Kind::Run, &id.to_string(), vec![Part::Metrics])
            .await?;
        let replaces = |event: &&Event| match event {
            Event::Point(name, sample) => before
                .metrics
                .get(name)
                .is_some_and(|known| sample.step <= known.last.step),
            Event::Plot(_) | Event::Image(_) => true,
            Event::Console(..) => false,
        };
        let replacing: Vec<_> = events.iter().filter(replaces).cloned().collect();
        if replacing.is_empty() {
            return Ok(());
        }
        let text = self.describe_late(&before, &replacing).await?;
        self.edit(id, vec![Edit::attribute(Entity::REPLACED, text)])
            .await
    }

    /// For each metric, the last new point beside the value that its step had, or else the metric's last.
    pub(super) async fn describe_late(
        &self,
        run: &Entity,
        events: &[Event],
    ) -> Result<String, ServiceError> {
        let mut logged = BTreeMap::new();
        for event in events {
            if let Event::Point(name, sample) = event {
                Summary::add_to(&mut logged, name, *sample);
            }
        }
        let mut old: BTreeMap<&str, Sample> = (run.metrics.iter())
            .map(|(name, summary)| (name.as_str(), summary.last))
            .collect();
        let mut others = Vec::new();
        for (name, steps) in self.repeated_steps(run, events, &logged).await? {
            for (step, (before, new)) in steps {
                match before {
                    Some(before) if step == logged[name].last.step => {
                        old.insert(name, before.sample());
                    }
                    Some(before) => others.push(format!(
                        "metric {name} at step {step}: {} -> {new}",
                        before.value
                    )),
                    None => {}
                }
            }
        }
        let figures = self.earlier_figures(run, events).await?;
        let last = describe_events((&old, &figures), &logged, events);
        let gaps = self.gaps_of(run).await?.into_iter();
        let doubts = gaps.map(|gap| format!("the old values may be wrong: {gap}"));
        Ok(joined(doubts.chain([last]).chain(others)))
    }

    /// Why some of a run's points cannot be read now.
    async fn gaps_of(&self, run: &Entity) -> Result<Vec<String>, ServiceError> {
        let stored = self.handle.entity(run.id, vec![Part::Events]).await?;
        let mut writers = stored.iter().flat_map(|stored| &stored.writers);
        if writers.all(|writer| writer == self.handle.node_id()) {
            return Ok(Vec::new());
        }
        Ok(self.open(run.kind, &run.id.to_string()).await?.1.gaps)
    }

    /// The old point and the new value at each step of `events` that its metric has reached, unless that step is the last of both.
    async fn repeated_steps<'a>(
        &self,
        run: &Entity,
        events: &'a [Event],
        logged: &BTreeMap<String, Summary>,
    ) -> Result<Repeated<'a>, ServiceError> {
        let mut steps = Repeated::new();
        for event in events {
            if let Event::Point(name, sample) = event
                && let Some(known) = run.metrics.get(name)
                && (sample.step < known.last.step
                    || sample.step == known.last.step && sample.step < logged[name].last.step)
            {
                steps
                    .entry(name)
                    .or_default()
                    .insert(sample.step, (None, sample.value()));
            }
        }
        if !steps.is_empty() {
            let (_, stored) = self.open(run.kind, &run.id.to_string()).await?;
            let note = |name: &str, point: Point| {
                if let Some((old, _)) = steps.get_mut(name).and_then(|all| all.get_mut(&point.step))
                    && old.is_none_or(|old| point.is_after(&old))
                {
                    *old = Some(point);
                }
            };
            stored.scan(note).await?;
        }
        Ok(steps)
    }

    /// The content of the figures that `events` replace.
    async fn earlier_figures(
        &self,
        of: &Entity,
        events: &[Event],
    ) -> Result<Figures, ServiceError> {
        let mut figures: Figures = events
            .iter()
            .filter_map(figure_of)
            .map(|figure| (place_of(figure), None))
            .collect();
        if !figures.is_empty() {
            let (_, run) = self.open(of.kind, &of.id.to_string()).await?;
            run.scan_others(|_, record, counts| {
                if let Some(figure) = journal::event_of(record.clone())
                    .as_ref()
                    .and_then(figure_of)
                    .filter(|_| counts)
                {
                    figures
                        .entry(place_of(figure))
                        .and_modify(|old| *old = Some(figure.content.clone()));
                }
            })
            .await?;
        }
        Ok(figures)
    }
}

/// By metric and step.
type Repeated<'a> = BTreeMap<&'a str, BTreeMap<i64, (Option<Point>, f64)>>;

/// The content of figures, by [`place_of`].
type Figures = BTreeMap<String, Option<String>>;

const fn figure_of(event: &Event) -> Option<&Figure> {
    match event {
        Event::Plot(figure) | Event::Image(figure) => Some(figure),
        Event::Point(..) | Event::Console(..) => None,
    }
}

fn place_of(figure: &Figure) -> String {
    format!(
        "figure {}/{} at step {}",
        figure.title, figure.series, figure.step
    )
}

fn describe_events(
    (old, figures): (&BTreeMap<&str, Sample>, &Figures),
    logged: &BTreeMap<String, Summary>,
    events: &[Event],
) -> String {
    let place = |sample: &Sample| format!("{} at step {}", sample.value(), sample.step);
    let metrics = logged.iter().map(|(name, new)| {
        let old = old
            .get(name.as_str())
            .map_or_else(|| "none".to_owned(), place);
        let range = (new.min_bits != new.max_bits)
            .then(|| format!(", among values from {} to {}", new.min(), new.max()));
        format!(
            "metric {name}: was {old}, logged {}{}",
            place(&new.last),
            range.unwrap_or_default()
        )
    });
    let others = events.iter().filter_map(|event| match event {
        Event::Point(..) => None,
        Event::Plot(figure) | Event::Image(figure) => {
            let place = place_of(figure);
            let [old, new] = quoted(&[
                figures.get(&place).cloned().flatten(),
                Some(figure.content.clone()),
            ]);
            Some(format!("{place}: {old} -> {new}"))
        }
        Event::Console(_, text, _) => Some(format!("console: {} bytes added", text.len())),
    });
    joined(metrics.chain(others))
}
