//! Which points of a table are new since it was last read.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use formats::events::Scalar;

/// The hash of a metric's name and a step.
type Place = u64;

#[derive(Clone, Copy)]
struct Cell {
    bits: u64,
    /// An earlier attempt recorded it.
    is_restored: bool,
}

#[derive(Default)]
pub(super) struct Recorded {
    /// By place, and by how many earlier rows of the table have that place.
    cells: HashMap<(Place, u32), Cell>,
    /// The value that this attempt recorded last.
    last: HashMap<Place, u64>,
}

impl Recorded {
    /// Attributes all points so far to an earlier attempt.
    pub(super) fn mark_restored(&mut self) {
        self.last.clear();
        for cell in self.cells.values_mut() {
            cell.is_restored = true;
        }
    }

    /// Takes all points of the table in the order of its rows, and returns those to record.
    ///
    /// A resumed attempt replaces the earlier curve from its own first point on. Restored points that follow one of its own
    /// are therefore recorded again, even if they have not changed.
    pub(super) fn news(&mut self, mut scalars: Vec<Scalar>) -> Vec<Scalar> {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let (mut counts, mut changed) = (HashMap::<Place, u32>::new(), HashSet::new());
        let mut follows_own = false;
        scalars.retain(|one| {
            let (place, bits) = (hasher.hash_one((&one.tag, one.step)), one.value.to_bits());
            let count = counts.entry(place).or_default();
            *count += 1;
            let known = self.cells.get(&(place, *count));
            let known = known.filter(|cell| cell.bits == bits && !changed.contains(&place));
            if known.is_some_and(|cell| cell.is_restored && !follows_own) {
                return false;
            }
            follows_own = true;
            if known.is_some_and(|cell| !cell.is_restored) {
                return false;
            }

            let is_restored = false;
            self.cells
                .insert((place, *count), Cell { bits, is_restored });
            // The later rows of this step must come after it again.
            changed.insert(place);
            self.last.insert(place, bits) != Some(bits)
        });
        scalars
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn news(recorded: &mut Recorded, rows: &[(i64, i32)]) -> String {
        let scalar = |(step, value): &(i64, i32)| Scalar {
            tag: "acc".to_owned(),
            step: *step,
            value: f64::from(*value),
        };
        let found = recorded.news(rows.iter().map(scalar).collect());
        Vec::from_iter(
            found
                .iter()
                .map(|one| format!("{}={}", one.step, one.value)),
        )
        .join(" ")
    }

    #[test]
    fn the_last_recorded_value_of_a_step_is_that_of_its_last_row() {
        let mut recorded = Recorded::default();
        assert_eq!(news(&mut recorded, &[(0, 1), (1, 5)]), "0=1 1=5");
        assert_eq!(news(&mut recorded, &[(0, 1), (1, 7)]), "1=7");
        assert_eq!(news(&mut recorded, &[(0, 1), (1, 5)]), "1=5");
        assert_eq!(
            news(&mut recorded, &[(0, 1), (1, 5), (1, 3), (1, 5), (1, 5)]),
            "1=3 1=5"
        );
        assert_eq!(
            news(&mut recorded, &[(0, 1), (1, 4), (1, 3), (1, 5)]),
            "1=4 1=3 1=5"
        );
        assert_eq!(news(&mut recorded, &[(0, 1), (1, 4), (1, 3), (1, 5)]), "");
    }

    #[test]
    fn a_resumed_attempt_records_the_values_that_it_repeats() {
        let restored = [(0, 1), (1, 2), (2, 9)];
        let appended = [(0, 1), (1, 2), (2, 9), (1, 3), (2, 9)];
        let rewritten = [(0, 1), (1, 3), (2, 9)];
        for rows in [&appended[..], &rewritten] {
            let mut recorded = Recorded::default();
            news(&mut recorded, &restored);
            recorded.mark_restored();
            assert_eq!(news(&mut recorded, &restored), "");
            assert_eq!(news(&mut recorded, &rows[..rows.len() - 1]), "1=3");
            assert_eq!(news(&mut recorded, rows), "2=9");
            assert_eq!(news(&mut recorded, rows), "");
        }
    }
}
