//! Keeps apart the printed dicts that have the same keys, such as those of training and validation.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::names::{is_among, is_result, is_split, parts, split_field};
use super::text::{compiled, is_noise, without_remarks};

/// More names are a mistake.
const MAX_NAMES: usize = 1_000;
/// Words before a dict that do not tell its kind.
const NEUTRAL: &str = "epoch ep step iter iteration batch of at metrics results stats logs";

/// A result with its value, and any unit.
static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)([a-z][\w@/-]*)[ :=]+(?:\w+\()?[-+]?(?:\d*\.?\d+(?:e[-+]?\d+)?|nan\b|inf\b)")
});

/// The part of the text before a dict that describes the dict, in lower case. The words before a result describe that.
pub(super) fn own_label(before: &str) -> String {
    let before = without_remarks(&before.to_ascii_lowercase());
    let results = (VALUE.captures_iter(&before)).filter(|found| is_result(&found[1]));
    let last = results.last().and_then(|found| found.get(0));
    let Some(last) = last else {
        return before;
    };
    // A split that stands alone at the start, as in `[val] loss 0.5 {…}`, describes the whole line.
    let start = VALUE
        .find_iter(&before)
        .find(|found| parts(found.as_str()).any(is_result));
    let start = &before[..start.map_or(0, |found| found.start())];
    let is_whole_line = start.trim_end().ends_with([':', ']', '|', ',']);
    let split = split_before(start).filter(|_| is_whole_line);
    format!("{} {}", split.unwrap_or_default(), &before[last.end()..])
}

/// For each name, the words before the first dict that had it.
#[derive(Debug, Default)]
pub(super) struct Kinds(BTreeMap<String, Vec<String>>);

impl Kinds {
    /// Puts before each name the words of `label` that its first dict lacked, as in `student/loss`.
    pub(super) fn named(
        &mut self,
        label: &str,
        mut values: Vec<(String, f64)>,
    ) -> Vec<(String, f64)> {
        let is_telling = |word: &&str| {
            word.starts_with(char::is_alphabetic)
                && word.len() > 1
                && !(is_split(word) || is_noise(word) || is_among(word, NEUTRAL))
        };
        // The text of a progress bar varies, and tells nothing about a dict that follows it.
        let words = parts(label)
            .filter(is_telling)
            .filter(|_| !label.contains("%|"));
        let words = Vec::from_iter(words.map(str::to_owned));
        let split = split_before(label).unwrap_or_default();

        for (name, _) in values.iter_mut().filter(|(name, _)| name != "epoch") {
            let key = format!("{split}/{name}");
            if self.0.len() >= MAX_NAMES && !self.0.contains_key(&key) {
                continue;
            }
            let first = self.0.entry(key).or_insert_with(|| words.clone());
            let own = words.iter().filter(|word| !first.contains(word)).take(3);
            let own = Vec::from_iter(own.map(String::as_str)).join("_");
            if !own.is_empty() {
                *name = format!("{own}/{name}");
            } else if *first != words {
                name.push_str("/2");
            }
        }
        values
    }
}

/// The last split in the lower-case text before a dict. Training is what a plain name means.
fn split_before(label: &str) -> Option<&str> {
    let last = parts(label).filter(|word| is_split(word)).last();
    last.filter(|split| !split.starts_with("train"))
}

/// Names the values of a line after the part of the data that it names, as in `val/loss`.
pub(super) fn in_split(
    label: &str,
    line: &str,
    mut values: Vec<(String, f64)>,
) -> Vec<(String, f64)> {
    if let Some(split) = split_field(line).or_else(|| split_before(label)) {
        let is_plain = |name: &str| name != "epoch" && !parts(name).any(is_split);
        for (name, _) in values.iter_mut().filter(|(name, _)| is_plain(name)) {
            *name = format!("{split}/{name}");
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::LineMetrics;

    #[test]
    fn dicts_with_different_labels_never_share_a_curve() {
        for (labels, expected) in [
            (["Epoch 3 train:", "Epoch 3 val:"], "loss val/loss"),
            (["[Validation]", "[Train]"], "validation/loss loss"),
            (["teacher", "student"], "loss student/loss"),
            (["ema:", ""], "loss loss/2"),
            (["Epoch 1", "Best epoch 1"], "loss best/loss"),
            (["Epoch 1", "Epoch 2 (best)"], "loss loss"),
            (["Epoch 1 val_acc 0.8", "Epoch 2 val acc 0.8"], "loss loss"),
            (["acc: 0.5 |", "acc: nan |"], "loss loss"),
            (["[train] acc 0.5", "[val] acc 0.5"], "loss val/loss"),
            (
                ["train: epoch 1, acc 0.5,", "val: epoch 1, acc 0.5,"],
                "loss val/loss",
            ),
            (["acc 0.5 train:", "acc 0.5 val:"], "loss val/loss"),
            (["", "Evaluation done\n"], "loss loss"),
            (["Mon 10:00 INFO epoch 3", "Tue 11:00 INFO"], "loss loss"),
            (
                ["", " 10%|#  | 1/10 [00:01<00:09, 9.9it/s, lr=1]"],
                "loss loss",
            ),
        ] {
            for dict in ["{'loss': 0.5}", "{'loss': 0.5, 'step': 3}"] {
                let mut metrics = LineMetrics::default();
                let mut names = Vec::new();
                for label in labels {
                    metrics.read_text(&format!("{label} {dict}"));
                    // A stated point also keeps its plain name, in a form that yields to others.
                    let points = metrics.take(u64::MAX).into_iter();
                    names.extend(
                        points
                            .max_by_key(|(_, form)| *form)
                            .map(|(point, _)| point.tag),
                    );
                }
                assert_eq!(names.join(" "), expected, "{labels:?} {dict}");
            }
        }
    }
}
