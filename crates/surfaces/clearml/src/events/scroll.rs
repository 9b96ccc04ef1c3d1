//! A page of a task's events by iteration, as ClearML's server orders them.

use std::collections::BTreeMap;

use tracking::events::Event;

use crate::Error;

/// The iteration, the number among the events that are no points, and the name of a point's metric. A point's position does not
/// depend on other events, so those that arrive between two pages make the reader neither skip nor repeat it.
type Position = (i64, usize, String);

/// Takes events in any order, and keeps the first ones after a position.
pub(super) struct Scroll {
    after: Option<Position>,
    limit: usize,
    is_descending: bool,
    events: BTreeMap<Position, Event>,
    /// The events so far that are no points.
    others: usize,
    /// All events so far.
    pub(super) total: usize,
}

impl Scroll {
    pub(super) fn new(id: Option<&str>, limit: usize, is_descending: bool) -> Result<Self, Error> {
        let after = id.map(serde_json::from_str).transpose();
        Ok(Self {
            after: after
                .map_err(|_error| Error::invalid("invalid scroll_id".to_owned()))?
                .flatten(),
            limit,
            is_descending,
            events: BTreeMap::new(),
            others: 0,
            total: 0,
        })
    }

    pub(super) fn push(&mut self, event: Event) {
        self.total += 1;
        self.others += usize::from(!matches!(event, Event::Point(..)));
        let position = match &event {
            Event::Point(name, sample) => (sample.step, 0, name.clone()),
            Event::Plot(figure) | Event::Image(figure) => (figure.step, self.others, String::new()),
            Event::Console(..) => (i64::MAX, self.others, String::new()),
        };
        let precedes =
            |one: &Position, other: &Position| one != other && (one < other) != self.is_descending;
        let last = match self.is_descending {
            true => self.events.first_key_value(),
            false => self.events.last_key_value(),
        };
        let is_full = self.events.len() == self.limit;
        if self
            .after
            .as_ref()
            .is_some_and(|after| !precedes(after, &position))
            || is_full && last.is_some_and(|(last, _)| precedes(last, &position))
        {
            return;
        }
        if self.events.insert(position, event).is_none() && is_full {
            match self.is_descending {
                true => self.events.pop_first(),
                false => self.events.pop_last(),
            };
        }
    }

    /// The events, and the id of the next page.
    pub(super) fn finish(self) -> (Vec<Event>, String) {
        let (mut positions, mut events): (Vec<_>, Vec<_>) = self.events.into_iter().unzip();
        if self.is_descending {
            positions.reverse();
            events.reverse();
        }
        (
            events,
            serde_json::json!(positions.pop().or(self.after)).to_string(),
        )
    }
}
