//! Keeps apart the printed curves that share a name.

use std::collections::{BTreeMap, BTreeSet};

use super::names::{is_among, is_evaluation, is_result, is_split, listed, parts};
use super::steps::starts_over;
use crate::events::Scalar;
use crate::log_directory::is_later_sibling;

/// Curves of one name, such as those of folds or trials.
const MAX_CURVES_OF_NAME: usize = 64;
const MAX_CURVES: usize = 1_000;
/// The steps of each curve that are compared with those of others.
const MAX_COMPARED_STEPS: usize = 256;
/// Describes a bare result whose name the lines of steps or groups have too.
const SUMMARY: &str = "summary";
/// The heading of results that are not those of the model.
pub(super) const BASELINE: &str = "baseline";
/// Starts the name of a result that a resumed attempt prints before any counter.
pub(super) const RESTORED: &str = "restored/";
/// A plain name is expected to be that of lines with these words.
const ORDINARY: &str = "step epoch table train training";

#[derive(Debug)]
struct Curve {
    tag: String,
    first_step: i64,
    last_step: i64,
    /// The first of its steps that were printed.
    steps: BTreeSet<i64>,
    /// [`Curves::restarts`] at its last point.
    restarts: usize,
}

/// Gives each kind of line its own curve, and another whenever its steps start over.
#[derive(Debug, Default)]
pub(super) struct Curves {
    /// By name and by the words that describe the kind of line.
    curves: BTreeMap<(String, Vec<String>), Curve>,
    /// For each name, the words of its first curve and the number of its curves.
    names: BTreeMap<String, (Vec<String>, usize)>,
    tags: BTreeSet<String>,
    /// How often a curve by epochs has started over.
    restarts: usize,
    /// The metrics of the attempts that this one continues.
    pub(super) earlier: BTreeSet<String>,
    /// Where the count starts for each of those, if not at 0.
    pub(super) first_counts: BTreeMap<String, i64>,
    /// Lines of earlier attempts had an epoch or a step.
    pub(super) had_counters: bool,
    /// The line that is being added has an epoch such as 1.5.
    pub(super) has_fraction: bool,
    /// Some values were dropped, because there are too many curves.
    pub(super) is_full: bool,
    /// The first curve whose steps went back without starting over.
    pub(super) disordered: Option<String>,
    /// The names that have further curves such as `loss/2`.
    numbered: BTreeSet<String>,
    /// The curves of several points whose lines had no step.
    counted: BTreeSet<String>,
    /// For each plain name that belongs to one fold, model or split: that group, and the curves of the others.
    grouped: BTreeMap<String, (String, Vec<String>)>,
}

/// Whether earlier attempts had a name such as `fold1/loss`, or its predecessor. The plain name then belongs to another curve.
pub(super) fn continues(earlier: &BTreeSet<String>, name: &str) -> bool {
    earlier.contains(name) || earlier.iter().any(|known| is_later_sibling(name, known))
}

impl Curves {
    /// The name that earlier attempts gave to this kind of line, if it was not the plain one.
    fn earlier_tag(&self, name: &str, words: &[String]) -> Option<String> {
        let has_words = |prefix: &&str| {
            prefix.split('_').all(|part| {
                words
                    .iter()
                    .flat_map(|word| word.split('_'))
                    .any(|word| word == part)
            })
        };
        let prefixes = self
            .earlier
            .iter()
            .filter_map(|tag| tag.strip_suffix(name)?.strip_suffix('/'));
        let known = prefixes.filter(has_words).max_by_key(|prefix| prefix.len());
        let mut tags = known
            .into_iter()
            .chain(words.iter().map(String::as_str))
            .chain(words.is_empty().then_some(SUMMARY))
            .map(|prefix| format!("{prefix}/{name}"));
        tags.find(|tag| continues(&self.earlier, tag))
            .filter(|tag| !self.tags.contains(tag))
    }

    /// About curves that are out of order, were split, or have no steps.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let disorder = self.disordered.as_ref().map(|name| {
            format!("the steps of {name} go back, so its points are shown in another order than they were printed")
        });
        let names = Vec::from_iter(self.numbered.iter().map(String::as_str));
        let restart = names.last().map(|last| {
            let names = listed(names.iter().copied());
            format!("the steps of {names} start over, or lines of several kinds have these names, so some points are in curves such as {last}/2; --metric-pattern can read them otherwise")
        });
        let counted = listed(self.counted.iter().map(String::as_str));
        let counted = (!counted.is_empty()).then(|| {
            format!("no step was found for the printed {counted}, so the points are numbered from 0 or from their last step, also if they are of different models or splits; print `step N` beside them, or use --metric-pattern")
        });
        disorder
            .into_iter()
            .chain(counted)
            .chain(restart)
            .chain(self.group_warning())
            .chain(self.label_warning())
            .chain(self.scatter_warning())
            .chain(self.time_warning())
            .chain(self.gap_warning())
            .chain(self.first_value_warning())
    }

    /// Searches and stop rules use the plain name, which may have only an early value.
    fn first_value_warning(&self) -> Option<String> {
        let mut plain = self.curves.iter().filter(|((name, _), curve)| {
            curve.tag == *name
                && curve.first_step == curve.last_step
                && !self.grouped.contains_key(name)
        });
        plain.find_map(|((name, _), _)| {
            let mut others = self.curves.iter().filter(|((other, _), _)| other == name);
            let (_, longer) = others.find(|(_, curve)| curve.first_step < curve.last_step && curve.tag.ends_with(name))?;
            Some(format!(
                "{name} has only the value of its first line, and the later ones are in {}; print them alike, or use --metric-pattern",
                longer.tag
            ))
        })
    }

    /// A remark that only some lines have, as in `improved acc 0.9`, moves their points to another curve.
    fn gap_warning(&self) -> Option<String> {
        let curves = self.curves.values().filter(|one| !one.steps.is_empty());
        let steps = BTreeMap::from_iter(curves.map(|one| (one.tag.as_str(), &one.steps)));
        let is_remark = |word| {
            !is_split(word) && !is_among(word, ORDINARY) && !is_among(word, "avg average mean")
        };
        steps.iter().find_map(|(long, own)| {
            let mut splits = (long.match_indices(['_', '/'])).map(|(at, _)| long.split_at(at + 1));
            let (_, short) = splits.find(|(start, short)| {
                let is_gap = |other: &&BTreeSet<i64>| {
                    own.is_disjoint(other) && own.first() < other.last() && own.len() + other.len() > 2
                };
                // A single point is a summary, as that of the best iteration is.
                let is_summary = *start == "best/" && own.len() == 1;
                !is_summary && parts(start).all(is_remark) && steps.get(short).is_some_and(is_gap)
            })?;
            Some(format!(
                "{short} lacks the steps at which {long} has a value; if they are the same result, use --metric-pattern"
            ))
        })
    }

    /// A number before a result may be its step, or the Unix time of a logger.
    fn time_warning(&self) -> Option<String> {
        const SECONDS: std::ops::Range<i64> = 1_600_000_000..4_000_000_000;
        let is_time = |step: i64| SECONDS.contains(&step) || SECONDS.contains(&(step / 1_000));
        let curves = self.curves.values().filter(|one| is_time(one.first_step));
        let names = listed(curves.map(|curve| curve.tag.as_str()));
        (!names.is_empty()).then(|| {
            format!("the steps of {names} look like Unix times; if they are, print `step N` beside the values, or use --metric-pattern")
        })
    }

    /// An unknown counter or timestamp before a result, as in `E12 loss`, gives each point a name of its own.
    fn scatter_warning(&self) -> Option<String> {
        const MIN_CURVES: usize = 4;
        let mut by_form = BTreeMap::<String, Vec<&str>>::new();
        for curve in self.curves.values() {
            let start = curve.tag.split('_').next().unwrap_or_default();
            if curve.first_step == curve.last_step && !is_result(start) && !start.contains('/') {
                let form = curve.tag.replace(char::is_numeric, "");
                by_form.entry(form).or_default().push(&curve.tag);
            }
        }
        let names = by_form.values().find(|names| names.len() >= MIN_CURVES)?;
        Some(format!(
            "{} have one point each; if their number is a step or a time, use --metric-pattern",
            listed(names.iter().copied())
        ))
    }

    fn group_warning(&self) -> Option<String> {
        let mut grouped = self.grouped.iter();
        let (name, (group, others)) = grouped.next()?;
        let more = Vec::from_iter(grouped.map(|(name, _)| name.as_str())).join(", ");
        let likewise = if more.is_empty() {
            ""
        } else {
            ". Likewise for "
        };
        Some(format!(
            "the metric {name} is only that of `{group:.80}`; others are in {:.200}{likewise}{more:.200}",
            others.join(", ")
        ))
    }

    /// A name stays plain if no earlier kind of line has it, even beside one such as `target/acc`.
    fn label_warning(&self) -> Option<String> {
        let mut labels = BTreeMap::new();
        for ((name, words), curve) in &self.curves {
            let label = curve
                .tag
                .strip_suffix(name)
                .and_then(|start| start.strip_suffix('/'));
            let is_telling =
                |word: &str| !is_among(word, ORDINARY) && words.iter().any(|own| own == word);
            labels.extend(
                label
                    .filter(|label| label.split('_').any(is_telling))
                    .map(|label| (words, label)),
            );
        }
        let plain = self.curves.iter().filter(|((name, _), curve)| {
            curve.tag == *name
                && is_result(name)
                && !name.contains('_')
                && !self.grouped.contains_key(name)
        });
        let mut labelled = plain.filter_map(|((name, words), _)| Some((name, *labels.get(words)?)));
        let (name, label) = labelled.next()?;
        Some(format!(
            "the metric {name} is that of `{label}`, although its name does not say so"
        ))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.names.contains_key(name) || self.earlier.contains(name)
    }

    /// Without a step, the values of a curve are counted.
    pub(super) fn add(
        &mut self,
        name: &str,
        words: &[String],
        step: Option<i64>,
        value: f64,
    ) -> Option<Scalar> {
        // At step 0, the value of the restored model would replace that of the untrained one.
        if step.is_none()
            && self.had_counters
            && !self.has_fraction
            && self.earlier.contains(name)
            && !name.starts_with(RESTORED)
        {
            return self.add(&format!("{RESTORED}{name}"), words, None, value);
        }
        let key = (name.to_owned(), words.to_vec());
        self.continue_first_evaluation(&key, step);
        let known = self.curves.get(&key);
        let mut next = known.map(|curve| step.unwrap_or(curve.last_step.saturating_add(1)));
        let has = |word: &str| words.iter().any(|own| own == word);
        let goes_back = known
            .zip(next)
            .is_some_and(|(curve, step)| starts_over(curve.first_step, curve.last_step, step));
        // Such a line borrows its epoch, which may by now be that of another training.
        let is_of_next_training = !has("epoch")
            && !has("step")
            && known.zip(step).is_some_and(|(curve, step)| {
                curve.restarts < self.restarts && step >= curve.last_step
            });
        self.restarts +=
            usize::from(goes_back && has("epoch") && !name.contains("best") && !has("best"));
        if known.is_none() || goes_back || is_of_next_training {
            self.curves.remove(&key);
            let tag = self.new_tag(name, words)?;
            let count = (self.first_counts.remove(&tag))
                .filter(|_| !self.had_counters || self.has_fraction);
            let step = *next.insert(step.or(count).unwrap_or(0));
            self.curves.insert(
                key.clone(),
                Curve {
                    tag,
                    first_step: step,
                    last_step: step,
                    steps: BTreeSet::new(),
                    restarts: 0,
                },
            );
        }
        let (printed, is_counted) = (step, step.is_none() && !self.has_fraction);
        let (curve, step) = self.curves.get_mut(&key).zip(next)?;
        if is_counted && step > curve.first_step {
            self.counted.insert(curve.tag.clone());
        }
        if step < curve.last_step {
            self.disordered.get_or_insert_with(|| curve.tag.clone());
        }
        (curve.steps).extend(printed.filter(|_| curve.steps.len() < MAX_COMPARED_STEPS));
        (curve.last_step, curve.restarts) = (step, self.restarts);
        Some(Scalar::new(curve.tag.clone(), step, value))
    }

    /// An evaluation before the first epoch or step lacks only the counter of the later ones, and starts their curve.
    fn continue_first_evaluation(&mut self, key: &(String, Vec<String>), step: Option<i64>) {
        let (name, words) = key;
        let Some((counter, rest)) = words.split_last() else {
            return;
        };
        if !is_among(counter, "epoch step") || self.curves.contains_key(key) {
            return;
        }
        let first = (name.clone(), rest.to_vec());
        let is_start = self.curves.get(&first).is_some_and(|curve| {
            // After a resume, it may have borrowed the epoch of a remark.
            let is_restored = self.earlier.contains(name) && Some(curve.last_step) < step;
            curve.tag == *name
                && curve.first_step == curve.last_step
                && (curve.steps.is_empty() || is_restored)
        });
        if is_start && let Some(curve) = self.curves.remove(&first) {
            self.curves.insert(key.clone(), curve);
            self.names.insert(name.clone(), (words.clone(), 1));
        }
    }

    /// The word without which a name would be taken for the current value, or would hide its split beside `train_loss`.
    fn needed_label<'a>(&self, name: &str, words: &'a [String]) -> Option<&'a String> {
        let mut telling = words
            .iter()
            .filter(|word| !is_among(word, "new save saved saving"));
        let first = telling.next().filter(|word| {
            (*word == BASELINE || is_among(word, "best initial external ood unseen"))
                && !name.contains(*word)
        });
        let is_of_training = |other: &String| {
            let start = other
                .strip_suffix(name)
                .and_then(|start| start.strip_suffix(['_', '/']));
            start.is_some_and(|start| is_among(start, "train training"))
        };
        let split = words.iter().find(|word| is_evaluation(word));
        first.or(split.filter(|_| self.tags.iter().any(is_of_training)))
    }

    /// The name itself, or else with the words that its first curve lacks, or else with a number.
    fn new_tag(&mut self, name: &str, words: &[String]) -> Option<String> {
        if self.tags.len() >= MAX_CURVES
            || self
                .names
                .get(name)
                .is_some_and(|(_, count)| *count >= MAX_CURVES_OF_NAME)
        {
            self.is_full = true;
            return None;
        }
        if let Some(tag) = self.earlier_tag(name, words) {
            self.tags.insert(tag.clone());
            return Some(tag);
        }
        if let Some(word) = self.needed_label(name, words).filter(|_| !self.has(name)) {
            return self.new_tag(&format!("{word}/{name}"), words);
        }
        let (first, count) = self
            .names
            .entry(name.to_owned())
            .or_insert_with(|| (words.to_vec(), 0));
        *count += 1;
        let own: Vec<_> = words
            .iter()
            .filter(|word| !first.contains(word))
            .take(3)
            .map(String::as_str)
            .collect();
        let is_of_group = |word: &&String| !words.contains(word) && !is_among(word, ORDINARY);
        let group = Vec::from_iter(first.iter().filter(is_of_group).cloned()).join(" ");
        let base = match own.is_empty() {
            true if words.is_empty()
                && first
                    .iter()
                    .any(|word| word == "step" || word.starts_with("fold")) =>
            {
                format!("{SUMMARY}/{name}")
            }
            true => name.to_owned(),
            false => format!("{}/{name}", own.join("_")),
        };
        let numbered = (2..).map(|number| format!("{base}/{number}"));
        let tag = [base.clone()]
            .into_iter()
            .chain(numbered)
            .find(|tag| !self.tags.contains(tag))?;
        if !group.is_empty() && tag != format!("{name}/2") {
            let (_, others) = self
                .grouped
                .entry(name.to_owned())
                .or_insert((group, Vec::new()));
            others.push(tag.clone());
        }
        self.numbered.extend((tag != base).then_some(base));
        self.tags.insert(tag.clone());
        Some(tag)
    }
}
