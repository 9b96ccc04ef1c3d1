//! Which results of a line a split describes.

use super::{OF_OPTIMIZER, PROSE, best, is_noise, telling_words};
use crate::curves::names::{is_among, is_result, is_split, parts};

/// Less common names for a part of the data.
const OTHER_DATA: &str = "tr trn va vld te tst cv oof oob ood held external unseen";

/// Before a split, these do not describe the results after its first.
const OF_ONE_RESULT: &str =
    "avg average mean total overall current cur best new final last min max running epoch done";
/// As labels, these say nothing about the results after them.
const GENERIC: &str = "metric metrics result results score scores stats summary performance phase split mode stage set";
/// After a split, these describe the further results too, unlike the name of a loss.
const VARIANTS: &str = "adv adversarial robust clean pgd fgsm ood ema swa teacher student";

/// A result as it is written.
pub(super) struct Written<'a> {
    pub(super) name: String,
    pub(super) value: f64,
    /// The last split that the line named before it, and whether that stands for all results after it.
    pub(super) split: Option<(&'a str, bool)>,
    pub(super) run: Run,
    pub(super) label: Option<Label<'a>>,
}

/// The word before a later group of results, as in `| teacher: …` and `best so far: …`.
#[derive(Clone, Copy)]
pub(super) struct Label<'a> {
    word: &'a str,
    /// Where only commas separate the groups, it may be of the first result alone.
    goes_on: bool,
}

impl<'a> Label<'a> {
    /// The label of the field that follows the text `before`.
    pub(super) fn after(previous: Option<Self>, before: &'a str) -> Option<Self> {
        if best::starts_group(before) {
            let (word, goes_on) = ("best", true);
            return Some(Self { word, goes_on });
        }
        let Some(start) = before.trim_end().strip_suffix(':') else {
            return previous.filter(|label| label.goes_on && !before.contains(['|', ')', ';']));
        };
        let is_telling = |word: &&str| {
            start.ends_with(word) && !is_among(word, OF_ONE_RESULT) && !is_among(word, GENERIC)
        };
        let word = telling_words(start).last().filter(is_telling);
        let goes_on = before.contains(['|', ';', '(']);
        match word {
            Some(word) if !is_split(word) => Some(Self { word, goes_on }),
            // As in `best: val: acc 0.5, test: acc 0.4`.
            _ => previous.filter(|label| label.word == "best" && !before.contains(['|', ')', ';'])),
        }
    }

    fn prefixed(self, name: String) -> String {
        // Without a split in its name, a result has taken the label for one.
        let is_missing = !name.contains(self.word)
            && (self.word == "best" || parts(&name).any(is_split))
            && !OF_OPTIMIZER.contains(&&*name);
        match is_missing {
            true => format!("{}_{name}", self.word),
            false => name,
        }
    }
}

/// Results that directly follow one whose split is not the line's first, as `auc` does in `loss 1 | val acc 2 auc 3`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Run {
    None,
    Plain,
    AfterBar,
}

impl Run {
    /// At the field with these `words`, which follow the text `before`.
    pub(super) fn after(self, before: &str, words: &str, has_later_split: bool) -> Self {
        if !is_result(words) || words.starts_with("train") {
            Self::None
        } else if has_later_split && before.contains('|') {
            Self::AfterBar
        } else if has_later_split {
            Self::Plain
        } else if ["", ","].contains(&before.trim()) && !parts(words).any(is_split) {
            self
        } else {
            Self::None
        }
    }
}

/// Gives a name without a split that of the results before it, as in `valid loss 5.5, ppl 254`, unless the line also has that name.
///
/// Where other results come first, as in `loss 1, val loss 2, acc 3`, a split in one name describes only names that are repeated,
/// with or without a split, and those in its own group between bars.
pub(super) fn with_splits(written: &[Written<'_>]) -> Vec<(String, f64)> {
    let name = |at: usize, one: &Written<'_>| {
        let has_split = OF_OPTIMIZER.contains(&one.name.as_str()) || parts(&one.name).any(is_split);
        let (split, is_label) = one.split.filter(|_| !has_split)?;
        let split = split.replace(' ', "_");
        if parts(&one.name).next() == Some(&split) {
            return None;
        }
        if split == "best"
            && parts(&one.name).any(|part| is_among(part, "best cur current last final"))
        {
            return None;
        }
        let name = format!("{split}_{}", one.name);
        // In `train loss 1, loss 2, recall 3`, the plain `loss` starts other results.
        let has_ended = (1..at).any(|plain| {
            let described = format!("{split}_{}", written[plain].name);
            written[..plain].iter().any(|other| other.name == described)
        });
        let is_label = (is_label || one.run == Run::AfterBar) && !has_ended;
        let is_same = |(place, other): (usize, &Written<'_>)| {
            let rest = parts(&other.name).filter(|part| !is_split(part));
            place != at && rest.eq(parts(&one.name))
        };
        let is_repeated = written[..at].iter().any(|other| other.name == one.name)
            || one.run == Run::Plain && written.iter().enumerate().any(is_same);
        ((is_label || is_repeated) && written.iter().all(|other| other.name != name))
            .then_some(name)
    };
    let named = written.iter().enumerate();
    Vec::from_iter(named.map(|(at, one)| {
        let name = name(at, one).unwrap_or_else(|| one.name.clone());
        (
            one.label
                .into_iter()
                .fold(name, |name, label| label.prefixed(name)),
            one.value,
        )
    }))
}

/// The `split` in the name `words`, with the words that tell which model or data it is of, as in `teacher val` or `test adv`.
pub(super) fn qualified<'a>(split: &'a str, words: &'a str) -> &'a str {
    let mut range = words.substr_range(split).unwrap_or_default();
    let before = words[..range.start].split_whitespace().next_back();
    let after = words[range.end..].split_whitespace().next();
    if !is_split(split) || range.is_empty() {
        return split;
    }
    let describes = |word: &&str| {
        word.chars().all(char::is_alphanumeric)
            && !is_noise(word)
            && !is_among(word, PROSE)
            && !is_among(word, OF_ONE_RESULT)
    };
    range.start -= before.filter(describes).map_or(0, |word| word.len() + 1);
    range.end += (after.filter(|word| is_among(word, VARIANTS))).map_or(0, |word| word.len() + 1);
    &words[range]
}

/// What becomes of `split` at a name without one. In `train loss 1 | cv loss 2 acc 3`, another group starts at `cv`.
pub(super) fn split_after<'a>(
    split: (&'a str, bool),
    (before, words): (&str, &'a str),
    written: &[Written<'_>],
) -> Option<(&'a str, bool)> {
    let is_same = |word: &&str| {
        word.get(..3)
            .is_some_and(|start| split.0.starts_with(start))
    };
    let first = parts(words).next().filter(|word| !is_same(word));
    let Some((first, last)) = first.zip(parts(words).skip(1).last()) else {
        return Some(split);
    };
    let repeats = |one: &Written<'_>| parts(&one.name).last() == Some(last);
    if is_split(first) || is_among(first, OTHER_DATA) {
        Some((first, false))
    } else if split.0.starts_with("train") && written.iter().any(repeats) {
        // It may only be a part of the loss, but training is also what a plain name means.
        before.contains(['|', ';']).then_some((first, false))
    } else if is_among(first, "batch minibatch running") && written.iter().any(repeats) {
        None
    } else {
        Some(split)
    }
}
