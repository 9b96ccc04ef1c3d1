//! A value of a metric, and the order of values.

use tracking::Sample;
use types::{Record, RecordBody, Source, Timestamp};

/// A value of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// The step, as the run counts.
    pub step: i64,
    /// Milliseconds since 1970, by the clock of whoever recorded it.
    pub at: u64,
    /// The value.
    pub value: f64,
    /// Its place in a supervisor's records. A client's points have none, because its calls may arrive in any order.
    pub sequence: Option<u64>,
    /// It is from a log file. Writers buffer, so its time orders it before its place does.
    pub is_from_file: bool,
}

/// What points are ordered by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Axis {
    /// Steps, as the job counts them.
    #[default]
    Step,
    /// Milliseconds of the wall clock.
    Time,
}

/// A point's position along an axis. Only equal points have equal keys.
pub(crate) type Key = [i64; 4];

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl Point {
    /// When it was recorded, relative to the other points of its attempt and source.
    pub(crate) const fn order(&self) -> (Option<u64>, u64) {
        (self.sequence, self.at)
    }

    /// Whether it comes after `other` along the steps. The last point of a step is its value.
    #[must_use]
    pub fn is_after(&self, other: &Self) -> bool {
        self.cmp_by_step(other).is_gt()
    }

    /// The order along the steps.
    #[must_use]
    pub fn cmp_by_step(&self, other: &Self) -> std::cmp::Ordering {
        self.key(Axis::Step).cmp(&other.key(Axis::Step))
    }

    /// The name and point of a scalar record.
    #[must_use]
    pub fn of(record: &Record) -> Option<(&str, Self)> {
        let RecordBody::Scalar {
            name,
            step,
            value_bits,
        } = &record.body
        else {
            return None;
        };
        let point = Self {
            step: *step,
            at: record.at.0,
            value: f64::from_bits(*value_bits),
            sequence: (record.origin.source != Source::Client).then_some(record.sequence),
            is_from_file: record.origin.source == Source::File,
        };
        Some((name, point))
    }

    /// The point as the tracking APIs use it.
    #[must_use]
    pub const fn sample(self) -> Sample {
        Sample {
            step: self.step,
            at: Timestamp(self.at),
            bits: self.value.to_bits(),
        }
    }

    /// Within a step, printed points keep their order. A client's go by time and then by value, as in `tracking::Summary`.
    pub(crate) fn key(&self, axis: Axis) -> Key {
        let value = self.sample().tie_rank();
        match axis {
            Axis::Step if self.is_from_file => [
                self.step,
                signed(self.at),
                signed(self.sequence.unwrap_or(0)),
                value,
            ],
            Axis::Step => [
                self.step,
                signed(self.sequence.unwrap_or(self.at)),
                value,
                0,
            ],
            Axis::Time => [
                signed(self.at),
                self.step,
                signed(self.sequence.unwrap_or(0)),
                value,
            ],
        }
    }
}

/// The least and greatest step and time of some points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds([(i64, i64); 2]);

impl Bounds {
    /// The bounds of no points.
    pub const EMPTY: Self = Self([(i64::MAX, i64::MIN); 2]);

    /// Widens them to include `point`.
    pub fn include(&mut self, point: &Point) {
        for ((low, high), place) in self.0.iter_mut().zip([point.step, signed(point.at)]) {
            (*low, *high) = (place.min(*low), place.max(*high));
        }
    }

    pub(crate) const fn along(&self, axis: Axis) -> (i64, i64) {
        self.0[axis as usize]
    }
}
