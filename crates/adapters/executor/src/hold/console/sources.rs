//! The best source of each metric so far. Readers would hide the points of a lesser one, so they are not recorded.

use std::collections::BTreeMap;

use types::{MetricPoint, Source};

use crate::hold::metric::files::Timed;

#[derive(Debug)]
struct Best {
    source: Source,
    count: usize,
    last: f64,
    /// The points of lesser sources.
    hidden: usize,
}

#[derive(Debug)]
pub(super) struct Sources {
    by_name: BTreeMap<String, Best>,
    /// Whether records say where they came from. Otherwise every printed point wins over files.
    are_recorded: bool,
}

impl Sources {
    pub(super) const fn new(are_recorded: bool) -> Self {
        Self {
            by_name: BTreeMap::new(),
            are_recorded,
        }
    }

    /// Notes a point, and says whether it counts.
    pub(super) fn admits(&mut self, name: &str, source: Source, value_bits: u64) -> bool {
        let source = if source == Source::Counted && !self.are_recorded {
            Source::Printed
        } else {
            source
        };
        let new = Best {
            source,
            count: 1,
            last: f64::from_bits(value_bits),
            hidden: 0,
        };
        let has_room = self.by_name.len() < MetricPoint::MAX_NAMES;
        match self.by_name.get_mut(name) {
            Some(best) if best.source.precedence() > source.precedence() => {
                best.hidden += 1;
                return false;
            }
            Some(best) if best.source == source => {
                *best = Best {
                    count: best.count + 1,
                    hidden: best.hidden,
                    ..new
                }
            }
            Some(best) => {
                let is_lesser = best.source.precedence() < source.precedence();
                let hidden = best.hidden.max(if is_lesser { best.count } else { 0 });
                *best = Best { hidden, ..new };
            }
            None if has_room => drop(self.by_name.insert(name.to_owned(), new)),
            None => {}
        }
        true
    }

    /// Names the metrics whose best source has far fewer points than a lesser one, and so may hold something else.
    pub(super) fn warning(&self) -> Option<String> {
        let short = self
            .by_name
            .iter()
            .filter(|(_, best)| best.hidden > 2 * best.count);
        let names = Vec::from_iter(short.map(|(name, _)| name.as_str())).join(", ");
        (!names.is_empty()).then(|| format!(
            "warning: a table, dict or log file with far fewer points hides the printed values of {names:.400}; give them different names, or read the lines with --metric-pattern"
        ))
    }

    /// Names the results of overwritten lines that have no curve. Any other source may have them under other names.
    pub(super) fn overwritten_warning(&self, names: &[String]) -> Option<String> {
        let has_no_curve = |name: &&str| {
            let last_word = name.rsplit(['_', '/']).next().unwrap_or_default();
            let mut curves = self.by_name.iter().filter(|(_, best)| best.count > 1);
            !curves.any(|(other, best)| other.contains(last_word) || best.source != Source::Text)
        };
        let names =
            Vec::from_iter(names.iter().map(String::as_str).filter(has_no_curve)).join(", ");
        (!names.is_empty()).then(|| format!(
            "warning: the values of {names:.400} in a progress bar or an overwritten line give no curve; --metric-pattern can read every state, also afterwards with `muster metrics`"
        ))
    }

    /// Drops the curves of a saved history that end before their printed ones, which they would hide. Returns a warning about those.
    pub(super) fn keep_covering(&self, points: &mut Vec<Timed<MetricPoint>>) -> Option<String> {
        let mut saved: BTreeMap<String, (usize, f64)> = BTreeMap::new();
        for (point, _) in points.iter() {
            let (count, last) = saved.entry(point.name.clone()).or_default();
            (*count, *last) = (*count + 1, f64::from_bits(point.value_bits));
        }
        let short = saved.extract_if(.., |name, (count, last)| {
            let printed = self
                .by_name
                .get(name)
                .filter(|best| best.source == Source::Counted);
            // Printed values are rounded.
            printed.is_some_and(|best| {
                let has_last = (best.last - *last).abs() <= 1e-4 + last.abs() * 1e-2;
                *count < best.count || !has_last
            })
        });
        let names =
            Vec::from_iter(short.map(|(name, _)| name).filter(|name| name != "epoch")).join(", ");
        points.retain(|(point, _)| saved.contains_key(&point.name));
        (!names.is_empty()).then(|| format!(
            "warning: the steps of {names:.400} are counted, since trainer_state.json lacks some of their points; the Trainer's progress bar gives the real steps"
        ))
    }
}
