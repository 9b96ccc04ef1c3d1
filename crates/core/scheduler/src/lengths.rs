//! How long experiments run: what those that ended, and the ages of those that run, teach about others of their kind.
//!
//! Nothing is known of a single one, but of ten of a kind some end at each age. From that comes how many still run at an
//! age (the life table of Kaplan and Meier, JASA 1958). A kind that was seen rarely is judged by all kinds, in which each
//! kind counts once: the hundred short tests of last week say little about something new.

use std::collections::BTreeMap;

use types::{DurationMs, ResourceRequest};

/// Ages at which is counted: 15 s, and then each 1.6 times the one before, up to a month.
const AGES: usize = 26;
/// Milliseconds at which each age begins, and the end of the last.
const EDGES: [u64; AGES + 1] = edges();
/// Times in the future that are told apart, from 1 min to 8 days.
const STEPS: usize = 21;
/// Milliseconds from now at which each begins, and the end of the last.
const AHEAD: [u64; STEPS + 1] = ahead();
/// All of them, in millionths.
const ALL: u64 = 1_000_000;
/// One that was seen of a kind says so many times as much about it as all other kinds together. A mean is made by the few
/// that run for days: with more weight on the others, a kind that is always short is expected to run for hours (decision 020).
const OWN_WEIGHT: u64 = 2;

const fn edges() -> [u64; AGES + 1] {
    let mut edges = [0; AGES + 1];
    let (mut at, mut edge) = (1, 24_000);
    while at <= AGES {
        edges[at] = edge;
        edge = edge * 8 / 5;
        at += 1;
    }
    edges
}

const fn ahead() -> [u64; STEPS + 1] {
    let mut edges = [0; STEPS + 1];
    let (mut at, mut edge) = (1, 60_000);
    while at <= STEPS {
        edges[at] = edge;
        edge = edge * 8 / 5;
        at += 1;
    }
    edges
}

/// How many were seen at each age, and how many of them ended there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Counts {
    seen: [u32; AGES],
    ended: [u32; AGES],
}

/// What was seen of each kind: experiments that ask for the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lengths {
    kinds: BTreeMap<ResourceRequest, Counts>,
}

impl Lengths {
    /// One ended after this time.
    pub fn ended(&mut self, needs: &ResourceRequest, after: DurationMs) {
        let counts = self.counts(needs);
        for at in 0..AGES {
            counts.seen[at] += 1;
            if after.0 < EDGES[at + 1] || at + 1 == AGES {
                counts.ended[at] += 1;
                return;
            }
        }
    }

    /// One has run for this time and goes on.
    pub fn runs(&mut self, needs: &ResourceRequest, age: DurationMs) {
        let counts = self.counts(needs);
        let passed = (0..AGES).take_while(|at| EDGES[at + 1] <= age.0);
        for at in passed {
            counts.seen[at] += 1;
        }
    }

    fn counts(&mut self, needs: &ResourceRequest) -> &mut Counts {
        if !self.kinds.contains_key(needs) {
            self.kinds.insert(needs.clone(), Counts::default());
        }
        self.kinds.entry(needs.clone()).or_default()
    }

    /// What that means for others.
    #[must_use]
    pub fn outlooks(&self) -> Outlooks {
        let known = self.kinds.values().filter(|counts| counts.seen[0] > 0);
        // In ten-thousandths of a kind, so that each counts once.
        let (mut seen, mut ended) = ([10_000_u64; AGES], [2_500_u64; AGES]);
        for counts in known {
            let all = u64::from(counts.seen[0]);
            for at in 0..AGES {
                seen[at] += u64::from(counts.seen[at]) * 10_000 / all;
                ended[at] += u64::from(counts.ended[at]) * 10_000 / all;
            }
        }
        let usual: [u64; AGES] = std::array::from_fn(|at| ended[at] * ALL / seen[at]);
        let outlook = |counts: &Counts| Outlook::of(counts, &usual);
        let kinds = self.kinds.iter();
        Outlooks {
            unknown: outlook(&Counts::default()),
            kinds: kinds
                .map(|(needs, counts)| (needs.clone(), outlook(counts)))
                .collect(),
        }
    }
}

/// How long experiments of each kind may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlooks {
    kinds: BTreeMap<ResourceRequest, Outlook>,
    unknown: Outlook,
}

impl Default for Outlooks {
    /// Nothing was seen yet.
    fn default() -> Self {
        Lengths::default().outlooks()
    }
}

impl Outlooks {
    /// Of one that asks for this.
    #[must_use]
    pub fn of(&self, needs: &ResourceRequest, expected: Option<DurationMs>) -> Outlook {
        match expected {
            Some(expected) => Outlook::about(expected),
            None => self.kinds.get(needs).unwrap_or(&self.unknown).clone(),
        }
    }
}

/// How long one of a kind may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// How many still run at each age, in millionths.
    left: [u32; AGES + 1],
    /// How long one runs that begins now, if that is known.
    run: Option<DurationMs>,
}

impl Outlook {
    fn of(counts: &Counts, usual: &[u64; AGES]) -> Self {
        let mut left = [0; AGES + 1];
        let mut still = ALL;
        left[0] = narrow(still);
        for at in 0..AGES {
            let ended = OWN_WEIGHT * u64::from(counts.ended[at]) * ALL + usual[at];
            let part = ended / (OWN_WEIGHT * u64::from(counts.seen[at]) + 1);
            still = (still * (ALL - part.min(ALL * 49 / 50)) / ALL).max(1);
            left[at + 1] = narrow(still);
        }
        let mut outlook = Self { left, run: None };
        if counts.ended.iter().any(|ended| *ended > 0) {
            outlook.run = Some(outlook.left_after(DurationMs(0)));
        }
        outlook
    }

    /// Of one that is expected to run for so long: earlier runs of it did, or its limit says so.
    #[must_use]
    pub fn about(expected: DurationMs) -> Self {
        let run = Some(expected);
        let expected = u128::from(expected.0.max(1));
        let left = EDGES.map(|age| {
            let age = u128::from(age);
            match age * 4 / expected {
                0..3 => 1_000_000,
                3..5 => 400_000,
                // What is overdue goes on for as long again: nobody was right about it.
                _ => u32::try_from(50_000 * expected * expected / (age * age))
                    .unwrap_or(0)
                    .max(1),
            }
        });
        Self { left, run }
    }

    /// How long one is expected to run that begins now; none: nobody knows, since none of its kind has ended yet.
    #[must_use]
    pub fn run(&self) -> Option<DurationMs> {
        self.run
    }

    /// How many still run at an age.
    fn at(&self, age: u64) -> u64 {
        let after = EDGES.partition_point(|edge| *edge <= age);
        let left = |at: usize| u64::from(self.left[at]);
        if after > AGES {
            let last = EDGES[AGES];
            return (u128::from(left(AGES)) * u128::from(last) / u128::from(age))
                .try_into()
                .unwrap_or(0);
        }
        let (from, to) = (EDGES[after - 1], EDGES[after]);
        let fallen = (left(after - 1) - left(after)) * (age - from) / (to - from);
        left(after - 1) - fallen
    }

    /// How long one will run that has run for this time.
    #[must_use]
    pub fn left_after(&self, age: DurationMs) -> DurationMs {
        let mut life = Life::default();
        life.add(self, age);
        life.expected()
    }
}

/// How long a machine stays in use: at each time from now, how likely all of it has ended, in millionths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Life([u64; STEPS]);

impl Default for Life {
    /// Nothing runs there.
    fn default() -> Self {
        Self([ALL; STEPS])
    }
}

impl Life {
    /// One more is on it, of this age.
    pub fn add(&mut self, outlook: &Outlook, age: DurationMs) {
        let now = outlook.at(age.0).max(1);
        for (at, over) in self.0.iter_mut().enumerate() {
            let then = age.0 + u64::midpoint(AHEAD[at], AHEAD[at + 1]);
            let runs = outlook.at(then) * ALL / now;
            *over = *over * ALL.saturating_sub(runs) / ALL;
        }
    }

    /// The time for which it is expected to be in use.
    #[must_use]
    pub fn expected(&self) -> DurationMs {
        let steps = AHEAD.windows(2).zip(&self.0);
        let used = steps.map(|(edges, over)| (edges[1] - edges[0]) * (ALL - over) / ALL);
        DurationMs(used.sum())
    }
}

fn narrow(millionths: u64) -> u32 {
    u32::try_from(millionths).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes(minutes: u64) -> DurationMs {
        DurationMs::from_secs(60 * minutes)
    }

    #[test]
    fn what_ended_teaches_about_its_kind_alone() {
        let (short, long) = (
            ResourceRequest::default(),
            ResourceRequest {
                gpu_milli: 1_000,
                ..ResourceRequest::default()
            },
        );
        let mut lengths = Lengths::default();
        for _ in 0..200 {
            lengths.ended(&short, minutes(3));
            lengths.ended(&long, minutes(600));
        }
        let outlooks = lengths.outlooks();
        let expected = |needs| outlooks.of(needs, None).left_after(DurationMs(0));
        assert!(expected(&short) < minutes(20), "{}", expected(&short));
        assert!(expected(&long) > minutes(400), "{}", expected(&long));
        // Something new may be either.
        let new = ResourceRequest {
            cpu_milli: 7,
            ..ResourceRequest::default()
        };
        assert!(expected(&new) > expected(&short) && expected(&new) < expected(&long));
        assert_eq!(outlooks.of(&new, None).run(), None);
        assert_eq!(outlooks.of(&short, None).run(), Some(expected(&short)));
    }

    #[test]
    fn what_has_run_for_long_runs_on() {
        let outlook = Outlooks::default().unknown;
        let mut before = DurationMs(0);
        for age in [0, 10, 100, 1_000] {
            let left = outlook.left_after(minutes(age));
            assert!(left > before, "{age} min: {left}");
            before = left;
        }
    }

    #[test]
    fn a_machine_is_in_use_until_the_last_ends() {
        let hour = Outlook::about(minutes(60));
        let mut life = Life::default();
        assert_eq!(life.expected(), DurationMs(0));
        life.add(&hour, DurationMs(0));
        let alone = life.expected();
        assert!(alone > minutes(45) && alone < minutes(90), "{alone}");
        life.add(&Outlook::about(minutes(2)), DurationMs(0));
        assert!(life.expected().0 - alone.0 < 120_000, "{}", life.expected());
    }
}
