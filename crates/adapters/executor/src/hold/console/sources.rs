//! The best source of each metric so far. Readers would hide the points of a lesser one, so they are not recorded.

use std::collections::{BTreeMap, VecDeque};

use types::{MetricPoint, Source};

use super::precision::Precision;
use crate::hold::metric::files::Timed;

/// Values at each end of a metric among which a hidden one is looked for.
const MAX_RECENT: usize = 512;
/// One of two sources may have percentages.
const SCALES: [f64; 3] = [1.0, 100.0, 0.01];

#[derive(Debug, Default)]
struct Best {
    source: Source,
    count: usize,
    last: f64,
    first: Vec<f64>,
    first_steps: Vec<i64>,
    recent: VecDeque<f64>,
    precision: Precision,
    /// The points of lesser sources.
    hidden: usize,
    first_hidden: Vec<f64>,
    first_hidden_steps: Vec<i64>,
    last_hidden: f64,
    hidden_precision: Precision,
}

impl Best {
    fn add(&mut self, step: i64, value: f64) {
        (self.count, self.last) = (self.count + 1, value);
        if self.first.len() < MAX_RECENT {
            self.first.push(value);
            self.first_steps.push(step);
        }
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front(value);
        if self.count <= MAX_RECENT {
            self.precision = self.precision.or_finer(Precision::of(value));
        }
    }

    /// Whether it has this value near one of its ends, also as a percentage or in fewer digits.
    fn shows(&self, hidden: f64) -> bool {
        // Any small value would round to zero as a hundredth.
        let scales = &SCALES[..if hidden == 0.0 { 1 } else { SCALES.len() }];
        let mut values = self.first.iter().chain(&self.recent);
        values.any(|value| (scales.iter()).any(|scale| self.is_same(*value, *scale, hidden)))
    }

    fn is_same(&self, value: f64, scale: f64, hidden: f64) -> bool {
        let unit = (self.hidden_precision.unit(hidden)).max(self.precision.unit(value) * scale);
        (value * scale - hidden).abs() <= unit / 2.0 + (value * scale).abs() * 1e-6
    }

    /// Whether it has the values of a lesser source at steps that are higher by `shift`.
    fn is_shifted_by(&self, shift: i64) -> bool {
        let own = BTreeMap::from_iter(self.first_steps.iter().zip(&self.first));
        let hidden = self.first_hidden_steps.iter().zip(&self.first_hidden);
        let pairs = hidden
            .filter_map(|(step, hidden)| Some((**own.get(&step.checked_add(shift)?)?, *hidden)));
        let pairs = Vec::from_iter(pairs.filter(|(value, hidden)| (value + hidden).is_finite()));
        pairs.len() > 1 && self.agree(&pairs)
    }

    /// Whether a lesser source has as many points, and if so, whether they are the same ones in the same order.
    fn is_copied(&self) -> Option<bool> {
        let pairs = self.first.iter().zip(&self.first_hidden);
        let pairs = Vec::from_iter(pairs.map(|(value, hidden)| (*value, *hidden)));
        (self.count == self.hidden).then(|| self.agree(&pairs))
    }

    /// Whether one scale makes each finite value equal to its hidden one.
    fn agree(&self, pairs: &[(f64, f64)]) -> bool {
        SCALES.iter().any(|scale| {
            pairs.iter().all(|(value, hidden)| {
                !(value + hidden).is_finite() || self.is_same(*value, *scale, *hidden)
            })
        })
    }
}

/// Whether a name is that of a result on other data than those of training.
fn is_held_out(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace("value", "");
    ["val", "test", "dev"]
        .iter()
        .any(|split| name.contains(split))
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
    pub(super) fn admits(
        &mut self,
        name: &str,
        source: Source,
        step: i64,
        value_bits: u64,
    ) -> bool {
        let source = if source == Source::Counted && !self.are_recorded {
            Source::Printed
        } else {
            source
        };
        let value = f64::from_bits(value_bits);
        if !self.by_name.contains_key(name) && self.by_name.len() < MetricPoint::MAX_NAMES {
            self.by_name.insert(
                name.to_owned(),
                Best {
                    source,
                    ..Best::default()
                },
            );
        }
        let Some(best) = self.by_name.get_mut(name) else {
            return true;
        };
        if best.source.precedence() > source.precedence() {
            (best.hidden, best.last_hidden) = (best.hidden + 1, value);
            if best.hidden <= MAX_RECENT {
                best.first_hidden_steps.push(step);
                best.first_hidden.push(value);
                best.hidden_precision = best.hidden_precision.or_finer(Precision::of(value));
            }
            return false;
        }
        if best.source.precedence() < source.precedence() {
            (best.hidden, best.last_hidden) = (best.hidden.max(best.count), best.last);
            best.first_hidden.append(&mut best.first);
            best.first_hidden_steps.append(&mut best.first_steps);
            best.hidden_precision = std::mem::take(&mut best.precision);
            best.recent.clear();
        }
        if best.source != source {
            (best.source, best.count) = (source, 0);
        }
        best.add(step, value);
        true
    }

    /// Whether a lesser source has a value that the metric lacks, also under a split such as `val/`.
    fn hides_other_values(&self, name: &str, best: &Best) -> bool {
        let ending = format!("/{name}");
        let related = (self.by_name.iter()).filter(|(other, _)| other.ends_with(&ending));
        let related = Vec::from_iter(related.map(|(_, other)| other));
        if related.is_empty()
            && best.first_hidden.len() <= best.hidden
            && best.is_copied() == Some(false)
        {
            return true;
        }
        let is_shown = |value: f64| {
            let has = |other: &&Best| other.first.contains(&value) || other.recent.contains(&value);
            best.shows(value) || related.iter().any(has)
        };
        // Of a longer curve, only the ends are known.
        let compared = if best.count <= 2 * MAX_RECENT {
            MAX_RECENT
        } else {
            1
        };
        let first = best.first_hidden.iter().copied().take(compared);
        best.count <= best.hidden * MAX_RECENT / 2
            && first
                .chain([best.last_hidden])
                .any(|value| value.is_finite() && !is_shown(value))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// The metrics whose best source may hold something else than a lesser one.
    pub(super) fn incomplete(&self) -> Vec<String> {
        let short = self.by_name.iter().filter(|(name, best)| {
            best.hidden > 2 * best.count || *name != "epoch" && self.hides_other_values(name, best)
        });
        short.map(|(name, _)| name.clone()).collect()
    }

    /// Keras, for example, numbers its epochs from 0 in a log file and from 1 on the console.
    pub(super) fn shift_warning(&self) -> Option<String> {
        let mut curves = self.by_name.iter().filter(|(_, best)| best.count > 1);
        let (logged, copied) = curves.clone().find(|(_, best)| {
            (best.is_shifted_by(-1) || best.is_shifted_by(1)) && !best.is_shifted_by(0)
        })?;
        // A curve that goes far beyond those steps counts something else.
        let highest = copied.first_steps.iter().max()?.saturating_add(1);
        let (printed, _) = curves.find(|(_, best)| {
            best.source == Source::Text
                && best.first_steps.get(1).is_some_and(|step| *step <= highest)
        })?;
        Some(format!(
            "warning: the console and another source number the same points differently, so printed curves such as {printed} are one step apart from curves such as {logged}"
        ))
    }

    /// Names the results of overwritten lines that have no curve, or one of no more points than were `lost`. Any other source may have them under other names of the same split.
    pub(super) fn overwritten_warning(&self, (names, lost): (&[String], usize)) -> Option<String> {
        let has_no_curve = |name: &&str| {
            let last_word = name.rsplit(['_', '/']).next().unwrap_or_default();
            let mut curves = self.by_name.iter().filter(|(_, best)| best.count > 1);
            !curves.any(|(other, best)| {
                let is_same = other.contains(last_word) && best.count > lost;
                is_held_out(other) == is_held_out(name) && (is_same || best.source != Source::Text)
            })
        };
        let names =
            Vec::from_iter(names.iter().map(String::as_str).filter(has_no_curve)).join(", ");
        (!names.is_empty()).then(|| format!(
            "warning: the values of {names:.400} in a progress bar or an overwritten line give no curve, at most the last value of each bar; --metric-pattern can read every state, also afterwards with `muster metrics`"
        ))
    }

    /// Names the results of Lightning's progress bar, unless a logger has recorded them.
    pub(super) fn lightning_warning(&self, mut names: Vec<&str>) -> Option<String> {
        names.retain(|name| !self.by_name.keys().any(|curve| curve.contains(name)));
        (!names.is_empty()).then(|| format!(
            "warning: {:.400} in Lightning's progress bar give no curve, because it mixes the values of different epochs; a CSVLogger or TensorBoardLogger records them every `log_every_n_steps`",
            names.join(", ")
        ))
    }

    /// Drops the curves of a saved history that end before their printed ones, which they would hide. Returns a warning about those.
    pub(super) fn keep_covering(&self, points: &mut Vec<Timed<MetricPoint>>) -> Option<String> {
        // Where printed points have their steps, the history adds only those of earlier attempts.
        let has_steps = |best: &Best| best.source == Source::Printed;
        let mut is_shown = BTreeMap::<String, bool>::new();
        points.retain(|(point, _)| {
            let Some(best) = self.by_name.get(&point.name).filter(|best| has_steps(best)) else {
                return true;
            };
            let any = is_shown.entry(point.name.clone()).or_default();
            let value = f64::from_bits(point.value_bits);
            // The history may be that of a later training.
            let mut later =
                (2..).map_while(|number| self.by_name.get(&format!("{}/{number}", point.name)));
            *any = *any
                || !value.is_finite()
                || best.shows(value)
                || later.any(|own| own.shows(value));
            false
        });
        is_shown.retain(|name, is_shown| !*is_shown && name != "epoch");
        let hidden = Vec::from_iter(is_shown.into_keys()).join(", ");
        let hidden = (!hidden.is_empty()).then(|| format!(
            "warning: printed points hide the other values of {hidden:.400} in trainer_state.json; give them different names"
        ));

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
        )).or(hidden)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_that_starts_late_gets_a_warning_unless_a_split_has_the_hidden_value() {
        let mut sources = Sources::new(true);
        for (source, value) in [
            (Source::Text, 0.878),
            (Source::Text, 0.512),
            (Source::Table, 0.512),
        ] {
            sources.admits("loss", source, 0, f64::to_bits(value));
        }
        assert_eq!(sources.incomplete(), ["loss"]);
        sources.admits("val/loss", Source::Printed, 0, f64::to_bits(0.878));
        assert!(sources.incomplete().is_empty());
    }

    #[test]
    fn a_source_that_differs_only_in_the_middle_is_incomplete() {
        let mut sources = Sources::new(true);
        for (source, middle) in [(Source::Text, 0.75), (Source::Table, 0.61)] {
            for value in [0.91, middle, 0.52] {
                sources.admits("loss", source, 0, f64::to_bits(value));
            }
        }
        assert_eq!(sources.incomplete(), ["loss"]);
    }

    #[test]
    fn a_source_with_as_many_points_is_compared_in_order() {
        for (table, printed, is_warned) in [
            ([0.1, 0.2, 0.3], [5.1, 5.2, 5.3], true),
            ([0.913, 0.842, 0.651], [0.9, 0.8, 0.9], true),
            ([0.9132, 0.8421, 0.6514], [0.6514, 0.8421, 0.9132], true),
            ([0.9132, 0.8421, 0.6514], [91.3, 84.2, 65.1], false),
        ] {
            let mut sources = Sources::new(true);
            for (source, values) in [(Source::Text, printed), (Source::Table, table)] {
                for value in values {
                    sources.admits("loss", source, 0, f64::to_bits(value));
                }
            }
            assert_eq!(!sources.incomplete().is_empty(), is_warned, "{printed:?}");
        }
    }

    #[test]
    fn a_printed_curve_beside_a_file_that_counts_from_zero_gets_a_warning() {
        for (shift, printed, is_warned) in [(1, "f1", true), (0, "f1", false), (1, "", false)] {
            let mut sources = Sources::new(true);
            for (epoch, value) in [(1, 0.75_f64), (2, 0.51), (3, 0.42), (4, 0.33)] {
                sources.admits("loss", Source::Text, epoch, value.to_bits());
                sources.admits("loss", Source::Table, epoch - shift, value.to_bits());
                if !printed.is_empty() && epoch % 2 == 0 {
                    sources.admits(printed, Source::Text, epoch, 0);
                }
            }
            assert_eq!(
                sources.shift_warning().is_some(),
                is_warned,
                "{shift} {printed}"
            );
        }
    }

    #[test]
    fn a_curve_does_not_stand_for_the_bar_of_another_split() {
        for (bar, curve, source, is_warned) in [
            ("val_loss", "loss", Source::Text, true),
            ("val_loss", "valid/loss", Source::Text, false),
            ("loss", "val_loss", Source::Text, true),
            ("loss", "val_loss", Source::Table, true),
            ("loss", "train/ce", Source::Table, false),
        ] {
            let mut sources = Sources::new(true);
            for value in [0.5, 0.4] {
                sources.admits(curve, source, 0, f64::to_bits(value));
            }
            let warning = sources.overwritten_warning((&[bar.to_owned()], 0));
            assert_eq!(warning.is_some(), is_warned, "{bar} {curve}");
        }
    }

    #[test]
    fn a_history_is_dropped_where_printed_points_have_steps() {
        let mut sources = Sources::new(true);
        sources.admits("loss", Source::Printed, 0, 0.5_f64.to_bits());
        let mut points = Vec::from(["loss", "acc"].map(|name| {
            let (name, step, value_bits) = (name.to_owned(), 1, 0.9_f64.to_bits());
            (
                MetricPoint {
                    name,
                    step,
                    value_bits,
                },
                None,
            )
        }));
        let warning = sources.keep_covering(&mut points.clone()).unwrap();
        assert!(warning.contains("other values of loss in"), "{warning}");
        sources.admits("loss", Source::Printed, 0, 0.9_f64.to_bits());
        assert_eq!(sources.keep_covering(&mut points), None);
        assert!(matches!(&points[..], [(only, _)] if only.name == "acc"));
    }

    #[test]
    fn a_round_value_is_as_precise_as_the_others_of_its_source() {
        for (table, printed, is_warned) in [
            ([0.31, 0.56], [0.31, 1.0], true),
            ([0.3112, 0.5417], [0.3112, 0.5], true),
            ([0.31, 0.41], [0.31, 0.0], true),
            ([0.31, 1.0], [0.31, 0.83], true),
            ([0.312, 0.999], [0.31, 1.0], false),
            ([0.001_234, 12.34], [0.001_23, 12.3], false),
        ] {
            let mut sources = Sources::new(true);
            for (source, values) in [(Source::Text, printed), (Source::Table, table)] {
                for value in values {
                    sources.admits("acc", source, 0, f64::to_bits(value));
                }
            }
            assert_eq!(!sources.incomplete().is_empty(), is_warned, "{printed:?}");
        }
    }

    #[test]
    fn a_hidden_value_gets_a_warning_unless_the_curve_has_it() {
        for (printed, is_warned) in [
            (0.836, false),
            (83.6, false),
            (0.7512, false),
            (0.841, true),
        ] {
            for position in 0..3 {
                let mut points = vec![(Source::Table, 0.83612), (Source::Table, 0.7512)];
                points.insert(position, (Source::Text, printed));
                let mut sources = Sources::new(true);
                for (source, value) in points {
                    sources.admits("acc", source, 0, f64::to_bits(value));
                }
                assert_eq!(!sources.incomplete().is_empty(), is_warned, "{printed}");
            }
        }
    }
}
