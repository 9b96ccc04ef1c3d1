//! The next points of a metric in order, in memory that does not grow with the metric.

use std::collections::BTreeMap;

use crate::point::Key;
use crate::{Axis, Bounds, Point, Range};

/// Takes points in any order, and keeps the first ones after a cursor.
#[derive(Clone, Debug)]
pub struct Page {
    axis: Axis,
    range: Range,
    after: Option<Key>,
    limit: usize,
    /// One more than the limit if there is another page. Equal points are counted, so that no page ends among them.
    points: BTreeMap<Key, (Point, usize)>,
}

impl Page {
    /// Up to `limit` different points after `cursor`. None if that is not a cursor.
    #[must_use]
    pub fn new(axis: Axis, range: Range, cursor: Option<&str>, limit: usize) -> Option<Self> {
        let parse = |text: &str| {
            let parts: Result<Vec<i64>, _> = text.split('_').map(str::parse).collect();
            Key::try_from(parts.ok()?).ok() // Malformed.
        };
        let after = match cursor {
            Some(text) => Some(parse(text)?),
            None => None,
        };
        Some(Self {
            axis,
            range,
            after,
            limit: limit.max(1),
            points: BTreeMap::new(),
        })
    }

    fn last_wanted(&self) -> Option<&Key> {
        self.points
            .keys()
            .next_back()
            .filter(|_| self.points.len() > self.limit)
    }

    /// Whether points within these bounds could be on the page.
    #[must_use]
    pub fn wants(&self, bounds: &Bounds) -> bool {
        let (low, high) = bounds.along(self.axis);
        let from = self
            .after
            .map_or(i64::MIN, |key| key[0])
            .max(self.range.from);
        let to = self.last_wanted().map_or(self.range.to, |key| key[0]);
        low <= to && from <= high
    }

    /// Offers a point.
    pub fn push(&mut self, point: Point) {
        let key = point.key(self.axis);
        if !self.range.contains(key[0])
            || self.after.is_some_and(|after| key <= after)
            || self.last_wanted().is_some_and(|last| key > *last)
        {
            return;
        }
        self.points.entry(key).or_insert((point, 0)).1 += 1;
        if self.points.len() - 1 > self.limit {
            self.points.pop_last();
        }
    }

    /// The points, each with how often it was recorded, and the cursor of the next page if there is one.
    #[must_use]
    pub fn finish(mut self) -> (Vec<(Point, usize)>, Option<String>) {
        let has_more = self.points.len() > self.limit && self.points.pop_last().is_some();
        let last = self.points.keys().next_back().filter(|_| has_more);
        let cursor = last.map(|key| key.map(|part| part.to_string()).join("_"));
        (self.points.into_values().collect(), cursor)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_pages_have_every_point_in_order(
            pieces in prop::collection::vec(prop::collection::vec((-3..9_i64, 0..3_u64, -2..2_i8), 0..6), 0..6),
            limit in 1..5_usize,
        ) {
            let point = |(step, at, value): &(i64, u64, i8)| Point { step: *step, at: *at, value: f64::from(*value), sequence: None, is_from_file: false };
            let (mut read, mut cursor) = (Vec::new(), None::<String>);
            loop {
                let mut page = Page::new(Axis::Step, Range::ALL, cursor.as_deref(), limit).unwrap();
                for piece in &pieces {
                    let mut bounds = Bounds::EMPTY;
                    piece.iter().for_each(|one| bounds.include(&point(one)));
                    if page.wants(&bounds) {
                        piece.iter().for_each(|one| page.push(point(one)));
                    }
                }
                let (points, next) = page.finish();
                read.extend(points.into_iter().flat_map(|(point, count)| vec![point; count]));
                cursor = next;
                if cursor.is_none() {
                    break;
                }
            }
            let mut all = pieces.concat();
            all.sort_unstable();
            prop_assert_eq!(read, all.iter().map(point).collect::<Vec<_>>());
        }
    }
}
