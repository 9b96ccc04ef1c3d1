//! Notices a word that may or may not describe the next result too, as in `test acc 0.9, loss 0.3` and `teacher acc 0.9 f1 0.8`.

use std::sync::LazyLock;

use regex::Regex;

use super::compiled;
use crate::curves::names::{is_among, is_evaluation, is_result, is_split, parts};
use crate::events::Scalar;

/// These say how one result is computed, and not of which model or data it is.
const OF_ONE_RESULT: &str = "avg average mean median total overall running current cur final last min max std epoch batch step episode \
    balanced macro micro weighted pixel class classification token word char sequence exact top log root relative absolute normalized";
/// Before a loss, other words name one of its terms.
const OWNERS: &str =
    "teacher student source target baseline best ema swa clean robust ood external unseen";

/// What follows the number of a result, up to the next name in the same group.
static NEXT_NAME: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)^[ :=]+-?[\d.]+(?:e[-+]?\d+)? ?%?,?[ \t]+\(?([a-z][\w@]*)[ :=]+-?\.?\d")
});

#[derive(Debug, Default)]
pub(super) struct InheritedSplit {
    /// A curve with a label that is no split, and the one with a plain name after it.
    after_label: Option<(String, String)>,
    /// The curve of the loss, and that of the name before it.
    names: Option<(String, String)>,
    has_training_loss: bool,
}

/// Whether the label in the name of `first` may also describe the result `next`, which has none.
fn may_share_label(line: &str, first: &str, next: &str) -> bool {
    let Some((label, name)) = first.rsplit_once('_') else {
        return false;
    };
    let is_owner = parts(label).any(|word| is_among(word, OWNERS));
    let is_unknown = |word| {
        !is_among(word, OF_ONE_RESULT) && !is_result(word) && !word.contains(char::is_numeric)
    };
    let is_label = is_owner || !name.contains("loss") && parts(label).all(is_unknown);
    // A record is mostly followed by current results.
    let is_current = next == name || label == "best" && next.contains("loss");
    let follows = || {
        let rest = line.split_once(&first.replace('_', " "));
        rest.and_then(|(_, rest)| NEXT_NAME.captures(rest))
            .is_some_and(|found| &found[1] == next)
    };
    is_label
        && !is_current
        && is_result(name)
        && is_result(next)
        && !next.contains('_')
        && !parts(label).any(is_split)
        && follows()
}

impl InheritedSplit {
    /// `points` are those of a lower-case `line`.
    pub(super) fn see(&mut self, line: &str, points: &[Scalar]) {
        if self.after_label.is_none() {
            let mut pairs = points
                .array_windows()
                .map(|[first, next]| (&first.tag, &next.tag));
            let pair = pairs.find(|(first, next)| may_share_label(line, first, next));
            self.after_label = pair.map(|(first, next)| (first.clone(), next.clone()));
        }
        let is_loss = |name: &str| name.contains("loss") || name.contains("cost");
        for point in points.iter().filter(|point| is_loss(&point.tag)) {
            let Some(split) = parts(&point.tag).find(|word| is_evaluation(word)) else {
                self.has_training_loss = true;
                continue;
            };
            if self.names.is_some() || is_loss(&points[0].tag) {
                continue;
            }
            let is_in_name = line.split_once(split).is_some_and(|(_, rest)| {
                let next = parts(rest.trim_start_matches([' ', '.', '_', '/'])).next();
                let is_label = rest.trim_start().starts_with([':', '|', ']', '-']);
                !is_label && next.is_some_and(is_result) && !parts(rest).any(is_split)
            });
            self.names = is_in_name.then(|| (point.tag.clone(), points[0].tag.clone()));
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let of_label = self.after_label.as_ref().map(|(first, next)| {
            format!("the metric {next} follows {first}, but has no label; if it is of the same model or data, print that before each name, or use --metric-pattern")
        });
        of_label.into_iter().chain(self.split_warning())
    }

    fn split_warning(&self) -> Option<String> {
        let (loss, first) = self.names.as_ref().filter(|_| !self.has_training_loss)?;
        Some(format!(
            "{loss} has that name only because it follows {first}; if it is the loss of training, print `train loss`, or use --metric-pattern"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::TextCurves;

    #[test]
    fn the_only_loss_gets_a_warning_if_its_split_is_a_guess() {
        for (text, count) in [
            ("Epoch: 1, Test Acc: 0.5, Loss: 0.25", 1),
            ("Epoch: 1, Test Acc: 0.5, Test Loss: 0.25", 0),
            ("Epoch: 1, Test: Acc: 0.5, Loss: 0.25", 0),
            (
                "Epoch 1 Train Acc 0.5 Loss 0.5\nEpoch 1 Val Acc 0.5 Loss 0.25",
                0,
            ),
        ] {
            let mut curves = TextCurves::new(false);
            assert!(text.lines().all(|line| curves.read(line).len() == 2));
            assert_eq!(curves.warnings().count(), count, "{text}");
        }
    }
}
