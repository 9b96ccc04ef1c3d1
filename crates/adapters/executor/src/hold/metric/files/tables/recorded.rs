//! Which points of a table are new since it was last read.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use formats::curves::tables::Content;
use formats::events::Scalar;

/// A step and the bits of a value.
type Point = (i64, u64);

/// What was recorded from one table.
#[derive(Default)]
pub(super) struct Recorded {
    /// By the name in the table. They include the steps that a rewrite has removed, which it may still write again.
    curves: BTreeMap<String, Curve>,
    /// Names in the record, including those of runs that the table no longer holds.
    tags: BTreeSet<String>,
    /// All points so far are an earlier attempt's.
    is_restored: bool,
}

struct Curve {
    tag: String,
    points: Vec<Point>,
}

/// The points of each curve of a table.
fn by_curve(content: &Content) -> Vec<Vec<Point>> {
    let mut curves = vec![Vec::new(); content.names.len()];
    for point in &content.points {
        curves[point.curve].push((point.step, point.value.to_bits()));
    }
    curves
}

impl Recorded {
    /// Attributes all points so far to an earlier attempt.
    pub(super) const fn mark_restored(&mut self) {
        self.is_restored = true;
    }

    /// Whether a table has the same first point as this one.
    pub(super) fn starts_like(&self, content: &Content) -> bool {
        content.points.first().is_some_and(|first| {
            let known = self.curves.get(&content.names[first.curve]);
            known.and_then(|curve| curve.points.first())
                == Some(&(first.step, first.value.to_bits()))
        })
    }

    /// If another run has overwritten the table, its curves get new names, so that they do not mix with the longer ones before.
    /// That is so if a curve starts over with another point, and lacks steps that it had.
    pub(super) fn start_over_if_replaced(&mut self, content: &Content) -> bool {
        let is_replaced = |(name, new): (&String, Vec<Point>)| {
            let old = self.curves.get(name).map_or(&[][..], |curve| &curve.points);
            let starts_over = old
                .first()
                .is_some_and(|first| *first != new[0] && new[0].0 <= first.0);
            starts_over && {
                let steps = BTreeSet::from_iter(new.iter().map(|(step, _)| step));
                old.iter().any(|(step, _)| !steps.contains(step))
            }
        };
        let starts_over =
            !self.is_restored && content.names.iter().zip(by_curve(content)).any(is_replaced);
        if starts_over {
            self.curves.clear();
        }
        starts_over
    }

    /// The points to record, in the order of the rows. Afterwards, the last recorded value of each step is that of its last row.
    pub(super) fn news(
        &mut self,
        content: &Content,
        is_final: bool,
    ) -> impl Iterator<Item = Scalar> {
        let mut flags = Vec::new();
        for (name, new) in content.names.iter().zip(by_curve(content)) {
            let curve = self.curves.entry(name.clone()).or_insert_with(|| {
                let (mut tag, mut number) = (name.clone(), 1);
                while !self.tags.insert(tag.clone()) {
                    number += 1;
                    tag = format!("{name}/{number}");
                }
                Curve {
                    tag,
                    points: Vec::new(),
                }
            });
            let is_new = curve.update(new, is_final && !self.is_restored);
            flags.push((curve.tag.clone(), is_new.into_iter()));
        }
        content.points.iter().filter_map(move |point| {
            let (tag, is_new) = &mut flags[point.curve];
            is_new
                .next()?
                .then(|| Scalar::new(tag.clone(), point.step, point.value))
        })
    }

    /// Decides which rows of a restored table are this attempt's, once one differs or its last change is read. All rows from the first
    /// that differs are, even if they are unchanged.
    ///
    /// The attempt may have written the rows before that again, as a seeded run does, and nothing shows it. They are therefore no
    /// abandoned work, and the last point of each curve among them is returned. That does not hold for a table that appends repeated steps.
    pub(super) fn take_over(&mut self, content: &Content, is_last_change: bool) -> Vec<Scalar> {
        if !self.is_restored {
            return Vec::new();
        }
        let mut counts = vec![0; content.names.len()];
        let first_own = content.points.iter().position(|point| {
            let known = self.curves.get(&content.names[point.curve]);
            let is_own = known.and_then(|curve| curve.points.get(counts[point.curve]))
                != Some(&(point.step, point.value.to_bits()));
            counts[point.curve] += usize::from(!is_own);
            is_own
        });
        let Some(first_own) = first_own.or(is_last_change.then_some(content.points.len())) else {
            return Vec::new();
        };
        let mut lowest_steps = BTreeMap::new();
        for point in &content.points[first_own..] {
            let lowest = lowest_steps
                .entry(content.names[point.curve].as_str())
                .or_insert(point.step);
            *lowest = point.step.min(*lowest);
        }
        let lowest_own = lowest_steps.values().min().copied();
        let counts = HashMap::<_, _>::from_iter(content.names.iter().zip(counts));
        for (name, curve) in &mut self.curves {
            let count = counts.get(name).copied().unwrap_or(0);
            // A rewritten table may be sorted by value, so that its first rows have steps which the attempt replaces.
            let replaced = curve.points[..count]
                .iter()
                .position(|(step, _)| lowest_own.is_some_and(|own| *step > own));
            curve.points.truncate(
                replaced
                    .filter(|_| count < curve.points.len())
                    .unwrap_or(count),
            );
        }
        self.is_restored = false;

        if lowest_steps
            .iter()
            .any(|(name, step)| self.is_repeated(name, *step))
        {
            return Vec::new();
        }
        let last_point = |curve: &Curve| {
            let (step, bits) = curve.points.iter().max_by_key(|(step, _)| step)?;
            Some(Scalar::new(curve.tag.clone(), *step, f64::from_bits(*bits)))
        };
        self.curves.values().filter_map(last_point).collect()
    }

    /// Whether a new row goes back to a step of its curve. One that goes back to the start begins a curve such as `loss/2`.
    fn is_repeated(&self, name: &str, step: i64) -> bool {
        let first_run = || {
            let (first, number) = name.rsplit_once('/')?;
            self.curves
                .get(first)
                .filter(|_| number.parse::<u32>().is_ok())
        };
        self.curves
            .get(name)
            .or_else(first_run)
            .is_some_and(|Curve { points, .. }| {
                let has_rows_per_step = points.windows(2).any(|pair| pair[0].0 == pair[1].0);
                points
                    .iter()
                    .any(|(known, _)| *known > step || *known == step && !has_rows_per_step)
            })
    }

    /// A curve whose recorded steps go beyond those of the table, and its highest step.
    pub(super) fn surplus(&self, content: &Content) -> Option<(&str, i64)> {
        let highest = |points: &[Point]| points.iter().map(|(step, _)| *step).max();
        content
            .names
            .iter()
            .zip(by_curve(content))
            .find_map(|(name, new)| {
                let curve = self.curves.get(name)?;
                let recorded = highest(&curve.points).filter(|step| Some(*step) > highest(&new))?;
                Some((curve.tag.as_str(), recorded))
            })
    }
}

impl Curve {
    /// Takes the curve's points as the table has them now, and says of each whether it must be recorded.
    fn update(&mut self, mut new: Vec<Point>, is_final: bool) -> Vec<bool> {
        let mut is_new = vec![false; new.len()];
        let common = new
            .iter()
            .zip(&self.points)
            .take_while(|(a, b)| a == b)
            .count();
        // A rewrite may be under way.
        if common == new.len() && !is_final {
            return is_new;
        }
        if common == self.points.len() {
            is_new[common..].fill(true);
            self.points = new;
            return is_new;
        }

        // It was rewritten. For each step: the recorded values, and the indexes of its points now.
        let mut steps = HashMap::<i64, (Vec<u64>, Vec<usize>)>::new();
        for (index, (step, _)) in new.iter().enumerate() {
            steps.entry(*step).or_default().1.push(index);
        }
        for (step, bits) in std::mem::take(&mut self.points) {
            match steps.get_mut(&step) {
                Some((recorded, _)) => recorded.push(bits),
                None => new.push((step, bits)),
            }
        }
        for (recorded, indexes) in steps.into_values() {
            let values = Vec::from_iter(indexes.iter().map(|index| new[*index].1));
            if values != recorded {
                let same = values
                    .iter()
                    .zip(&recorded)
                    .take_while(|(a, b)| a == b)
                    .count();
                for index in &indexes[same.min(values.len() - 1)..] {
                    is_new[*index] = true;
                }
            }
        }
        self.points = new;
        is_new
    }
}
