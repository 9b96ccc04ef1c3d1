//! Who is gone is found soon; who is slow is not suspected.

use std::collections::{BTreeMap, BTreeSet};

use membership::{Action, Detector, Input, Timing};
use proptest::prelude::*;
use types::{DurationMs, NodeId, Timestamp};

/// Time between two looks.
const LOOK_MS: u64 = 200;

fn id(number: usize) -> NodeId {
    // Base58 has no zero.
    format!("n{number}").replace('0', "z").parse().unwrap()
}

/// What comes back, and when.
#[derive(Clone, Debug)]
struct Answer {
    at: u64,
    input: Input,
}

/// The world of one observer: `n0` watches the others.
struct World {
    detector: Detector,
    answers: Vec<Answer>,
    /// Since when a member is dead.
    dead: BTreeMap<NodeId, u64>,
    /// Members that the observer does not reach itself.
    cut: BTreeSet<NodeId>,
    /// Time until a member answers, by a rule.
    delay: Box<dyn FnMut(&NodeId) -> u64>,
    now: u64,
    suspected: BTreeMap<NodeId, u64>,
    /// Every suspicion so far, including those that were cleared.
    history: Vec<(NodeId, u64)>,
    asked: usize,
}

impl World {
    fn new(members: usize, delay: impl FnMut(&NodeId) -> u64 + 'static) -> Self {
        let mut detector = Detector::new(Timing::lan());
        detector.watch((1..members).map(id), true, Timestamp(0));
        Self {
            detector,
            answers: Vec::new(),
            dead: BTreeMap::new(),
            cut: BTreeSet::new(),
            delay: Box::new(delay),
            now: 0,
            suspected: BTreeMap::new(),
            history: Vec::new(),
            asked: 0,
        }
    }

    fn lives(&self, node: &NodeId) -> bool {
        self.dead.get(node).is_none_or(|since| self.now < *since)
    }

    /// Runs for so long; each look comes late by what `late` says.
    fn run(&mut self, for_ms: u64, mut late: impl FnMut() -> u64) {
        let end = self.now + for_ms;
        while self.now < end {
            let late = late();
            self.now += LOOK_MS + late;
            let (due, rest): (Vec<_>, Vec<_>) = std::mem::take(&mut self.answers)
                .into_iter()
                .partition(|answer| answer.at <= self.now);
            self.answers = rest;
            // Late as it is, it looks before it reads: the order that is worse.
            let look = Input::Look {
                late: DurationMs(late),
            };
            let actions = self.detector.step(Timestamp(self.now), look);
            for answer in due {
                if let Input::Heard(node)
                | Input::Helper {
                    node,
                    reached: Some(true),
                    ..
                } = &answer.input
                {
                    self.suspected.remove(node);
                }
                self.detector.step(Timestamp(self.now), answer.input);
            }
            for action in actions {
                self.act(action);
            }
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Ask { node, .. } => {
                self.asked += 1;
                if self.lives(&node) && !self.cut.contains(&node) {
                    let at = self.now + (self.delay)(&node);
                    let input = Input::Heard(node);
                    self.answers.push(Answer { at, input });
                }
            }
            Action::AskThrough {
                node,
                helpers,
                within,
            } => {
                for helper in helpers {
                    let (mut at, mut reached) = (self.now + within.0, None);
                    if self.lives(&helper) {
                        let there = (self.delay)(&helper);
                        let back = (self.delay)(&node);
                        let half = within.0 / 2;
                        let answered = self.lives(&node) && back <= half;
                        at = self.now + there + if answered { back } else { half };
                        reached = Some(answered);
                    }
                    let input = Input::Helper {
                        node: node.clone(),
                        helper,
                        reached,
                    };
                    self.answers.push(Answer { at, input });
                }
            }
            Action::Suspect(node) => {
                self.history.push((node.clone(), self.now));
                self.suspected.insert(node, self.now);
            }
        }
    }
}

/// A small generator of its own: chance is an argument here too.
fn chance(mut seed: u64) -> impl FnMut(u64) -> u64 {
    move |below| {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        seed % below.max(1)
    }
}

#[test]
fn a_dead_machine_is_suspect_before_its_shortest_lease_is_over() {
    for members in [2, 3, 5, 40] {
        let mut world = World::new(members, |_| 3);
        world.run(10_000, || 0);
        assert!(world.history.is_empty(), "{:?}", world.history);
        let died = world.now;
        world.dead.insert(id(1), died);
        world.run(8_000, || 0);
        let took = world.suspected.get(&id(1)).expect("it is suspect") - died;
        let limit = if members == 2 { 5_600 } else { 4_600 };
        assert!(took <= limit, "{members} members: {took} ms");
        assert_eq!(world.suspected.len(), 1);
    }
}

#[test]
fn who_is_back_is_found_again_and_is_watched_as_before() {
    let mut world = World::new(4, |_| 3);
    world.dead.insert(id(2), 0);
    world.run(20_000, || 0);
    assert!(world.suspected.contains_key(&id(2)));
    world.dead.clear();
    world.run(3_000, || 0);
    assert!(world.suspected.is_empty());
    world.dead.insert(id(2), world.now);
    world.run(6_000, || 0);
    assert!(world.suspected.contains_key(&id(2)));
}

#[test]
fn a_member_that_only_others_reach_is_not_suspect() {
    let mut world = World::new(5, |_| 5);
    world.cut.insert(id(1));
    world.run(120_000, || 0);
    assert!(world.history.is_empty(), "{:?}", world.history);
}

#[test]
fn a_node_that_sleeps_suspects_nobody_for_it() {
    let mut world = World::new(5, |_| 3);
    let mut looks = 0;
    world.run(300_000, move || {
        looks += 1;
        if looks % 40 == 0 { 20_000 } else { 0 }
    });
    assert!(world.history.is_empty(), "{:?}", world.history);
}

#[test]
fn a_slow_node_takes_longer_over_others() {
    let mut detector = Detector::new(Timing::lan());
    detector.watch([id(1)], true, Timestamp(0));
    assert_eq!(detector.unwell(), 0);
    let late = DurationMs(700);
    detector.step(Timestamp(2_000), Input::Look { late });
    detector.step(Timestamp(2_000), Input::InDoubt);
    assert_eq!(detector.unwell(), 2);
    detector.step(Timestamp(2_100), Input::Heard(id(1)));
    assert!(detector.unwell() < 2, "an answer that comes makes it well");
}

#[test]
fn a_helpers_answer_to_an_earlier_probe_does_not_count() {
    // When n1 becomes suspect, if n2 reports at these times that it did not reach it.
    let suspected_at = |answers: [u64; 2]| {
        let mut detector = Detector::new(Timing::lan());
        detector.watch([id(1), id(2)], true, Timestamp(0));
        (0..10_000).step_by(100).find(|&ms| {
            let (now, late) = (Timestamp(ms), DurationMs(0));
            detector.step(now, Input::Heard(id(2)));
            // n2 is asked at 1,500 ms, and again at 3,100 ms after this sign of life.
            if ms == 1_600 {
                detector.step(now, Input::Heard(id(1)));
            }
            if answers.contains(&ms) {
                let (node, helper, reached) = (id(1), id(2), Some(false));
                let answer = Input::Helper {
                    node,
                    helper,
                    reached,
                };
                detector.step(now, answer);
            }
            let actions = detector.step(now, Input::Look { late });
            actions.contains(&Action::Suspect(id(1)))
        })
    };
    assert_eq!(suspected_at([2_000, 3_700]), Some(4_700));
    assert_eq!(suspected_at([3_200, 3_700]), Some(4_700));
}

#[test]
fn however_many_members_there_are_the_questions_are_few() {
    let mut world = World::new(400, |_| 3);
    world.run(60_000, || 0);
    let per_second = world.asked / 60;
    assert!(per_second <= 100, "{per_second} questions in a second");
}

#[test]
fn followers_ask_only_after_reports_have_failed_to_come() {
    let mut detector = Detector::new(Timing::lan());
    detector.watch([id(1)], false, Timestamp(0));
    let look = || Input::Look {
        late: DurationMs(0),
    };
    assert!(detector.step(Timestamp(10_000), look()).is_empty());
    assert_eq!(detector.step(Timestamp(11_000), look()).len(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Answers take up to 1.9 s and the observer wakes up to 1.5 s late, both by chance: ten minutes of a machine under
    /// four times its load. Nobody is suspect, and who then dies is.
    #[test]
    fn overload_is_not_death(seed in 1_u64..u64::MAX, members in 2_usize..12) {
        let mut slow = chance(seed);
        let mut world = World::new(members, move |_| slow(1_900));
        let mut sleepy = chance(seed.rotate_left(32) | 1);
        let mut late = move || if sleepy(4) == 0 { sleepy(1_500) } else { 0 };
        world.run(600_000, &mut late);
        prop_assert!(world.history.is_empty(), "{:?}", world.history);
        world.dead.insert(id(1), world.now);
        world.run(60_000, &mut late);
        prop_assert!(world.suspected.contains_key(&id(1)));
    }
}
