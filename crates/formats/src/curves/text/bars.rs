//! Finished progress bars, which summarize an epoch that they may not name.
//!
//! The line of that epoch may come before its bars, as a heading, or after them, with its results. So the first bars wait for it.

use std::collections::BTreeMap;

use super::position::take_counters;
use super::{TextCurves, calls_best, normalized, position_in, simplified};
use crate::curves::names::{is_evaluation, parts};
use crate::curves::steps::Position;
use crate::events::Scalar;

/// Kinds of finished bars in one epoch.
const MAX_KINDS: usize = 64;
const MAX_HELD: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Bars {
    /// The epoch of the last bar with results, and the first total of each kind in that epoch.
    summaries: (Option<i64>, BTreeMap<Vec<String>, Option<i64>>),
    /// The first bars and their totals, until `is_decided`.
    held: Vec<(String, Option<i64>)>,
    is_decided: bool,
    /// Their points.
    pub(super) released: Vec<Scalar>,
    /// The first epoch, if its line came after its bars, and the totals of those.
    preceding: Option<(i64, Vec<Option<i64>>)>,
    /// The epoch of the last such bar.
    last_epoch: Option<i64>,
    /// The epoch and total of the first bar that has not finished, although that of an earlier epoch did.
    unfinished: Option<(i64, i64)>,
    /// For each total, the last epoch in which such a bar has finished.
    finished: BTreeMap<i64, i64>,
}

pub(super) fn is_finished(own: Position) -> bool {
    own.total.is_some() && own.total == own.step
}

fn first_name(line: &str) -> Option<String> {
    let points = TextCurves::default().read_part(line);
    points.into_iter().next().map(|point| point.tag)
}

impl Bars {
    /// The epoch of a bar that precedes the line of its epoch. `last` is that of the last such line.
    pub(super) fn epoch_of(&mut self, own: Position, last: Option<i64>) -> Option<i64> {
        let (first, totals) = self.preceding.as_ref()?;
        if own.epoch.is_some() || !is_finished(own) || !totals.contains(&own.total) {
            return None;
        }
        self.last_epoch = Some(last.map_or(*first, |last| last.saturating_add(1)));
        self.last_epoch
    }

    /// Whether it is a bar that gets the last epoch that was printed.
    pub(super) fn borrows_epoch(&self, own: Position) -> bool {
        is_finished(own) && own.epoch.is_none() && self.preceding.is_none()
    }

    pub(super) fn warning(&self, last: Option<i64>) -> Option<String> {
        let epoch = self.last_epoch.filter(|_| self.last_epoch > last)?;
        Some(format!(
            "the progress bars come before the line of their epoch, so one after the last such line counts as epoch {epoch}; if it is not, name the epoch in each bar"
        ))
    }

    pub(super) fn unfinished_warning(&self) -> Option<String> {
        let (epoch, _) = self.unfinished?;
        Some(format!(
            "the progress bar of epoch {epoch} ended early, so its values give no point; print them in a line of their own"
        ))
    }

    /// Whether it is a bar like an earlier one of this epoch. Keras prints an evaluation as it prints an epoch.
    pub(super) fn is_second(
        &mut self,
        own: Position,
        epoch: Option<i64>,
        words: &[String],
    ) -> bool {
        if !is_finished(own) || epoch.is_none() && self.preceding.is_none() {
            return false;
        }
        self.unfinished
            .take_if(|bar| Some(*bar) == epoch.zip(own.total));
        if self.finished.len() == MAX_KINDS {
            self.finished.clear();
        }
        self.finished.extend(own.total.zip(epoch));
        if self.summaries.0 != epoch {
            self.summaries = (epoch, BTreeMap::new());
        }
        let totals = &mut self.summaries.1;
        if let Some(total) = totals.get(words) {
            // tqdm draws a finished bar twice, so one that names its epoch is another only if its total differs.
            return own.epoch.is_none() || *total != own.total;
        }
        if totals.len() < MAX_KINDS {
            totals.insert(words.to_vec(), own.total);
        }
        false
    }
}

impl TextCurves {
    /// The last progress bar was not finished after all, or its epoch starts again.
    pub(in crate::curves) fn forget_summaries(&mut self) {
        self.bars.summaries.1.clear();
    }

    /// Follows the epoch of a bar that stays unfinished, as one does after `break`.
    pub(super) fn see_unfinished_bar(&mut self, line: &str) {
        let (Some(current), Some((start, rest))) = (self.epoch, line.split_once("%|")) else {
            return;
        };
        let description = start.trim_end_matches(char::is_numeric);
        let epoch = position_in(description)
            .epoch
            .unwrap_or(current)
            .max(current);
        if epoch > current {
            self.epoch = Some(epoch);
            self.headings.set(None);
        }
        let count = rest
            .split(['|', '['])
            .nth(1)
            .and_then(|count| count.split_once('/'));
        let total = count.and_then(|(_, total)| total.trim().parse().ok()); // It may be scaled, as in `1.2k`.
        let last = total.and_then(|total| self.bars.finished.get(&total));
        if last.is_some_and(|last| *last < epoch) {
            self.bars.unfinished = self.bars.unfinished.or(Some(epoch).zip(total));
        }
    }

    /// The points that still wait, at the end of the output.
    pub(in crate::curves) fn finish(&mut self) -> Vec<Scalar> {
        self.release_bars();
        std::mem::take(&mut self.bars.released)
    }

    /// Whether this line is one of the first bars, and has to wait. Any other with a result or an epoch ends the wait.
    pub(super) fn holds_bar(&mut self, line: &str) -> bool {
        let is_bar = line.contains("100%|");
        if self.bars.is_decided || self.bars.held.is_empty() && !is_bar {
            return false;
        }
        let lower = normalized(line);
        let (counters, rest) = take_counters(&simplified(&lower));
        let (own, held) = (counters.own, &mut self.bars.held);
        let name = first_name(line);
        let has_results = name.is_some();
        if !has_results && own.epoch.is_none() {
            return false;
        }

        let is_new = held.len() < MAX_HELD
            && (held.iter()).all(|(bar, total)| *total != own.total || first_name(bar) != name);
        // An evaluation at the start follows no training.
        let is_baseline = held.is_empty() && parts(&lower).any(is_evaluation);
        let has_counters = self.epoch.or(self.step).or(self.stated.step).is_some();
        if is_bar
            && is_finished(own)
            && own.epoch.is_none()
            && is_new
            && !is_baseline
            && !has_counters
        {
            held.push((line.to_owned(), own.total));
            return true;
        }
        let is_summary = has_results && own.step.is_none() && !calls_best(&rest);
        let totals = Vec::from_iter(held.iter().map(|(_, total)| *total));
        self.bars.preceding = own
            .epoch
            .filter(|_| is_summary && !is_bar)
            .zip(Some(totals));
        self.bars.is_decided = true;
        self.release_bars();
        false
    }

    pub(super) fn release_bars(&mut self) {
        for (line, _) in std::mem::take(&mut self.bars.held) {
            let points = self.read_part(&line);
            self.bars.released.extend(points);
            self.bars.is_decided = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::LineMetrics;
    use crate::curves::text::TextCurves;
    use crate::curves::text::tests::read;

    const TRAIN: &str = "100%|##| 9/9 [00:01<00:00, 9.0it/s, loss=0.5]";
    const VAL: &str = "100%|##| 2/2 [00:01<00:00, 2.0it/s, loss=2]";

    #[test]
    fn bars_above_the_results_of_an_epoch_get_that_epoch() {
        for first in [0, 1, 7] {
            let epochs = [first, first + 1];
            let log = epochs.map(|at| format!("{TRAIN}\n{VAL}\nepoch {at}, acc 3\n"));
            let points =
                epochs.map(|at| format!("loss@{at}=0.5 after_epoch/loss@{at}=2 acc@{at}=3"));
            assert_eq!(read(&log.concat()), points.join(" "));
        }
    }

    #[test]
    fn a_bar_that_ends_early_starts_its_epoch_and_gets_a_warning() {
        let cut = " 22%|# | 2/9 [00:01<00:03, 2.0it/s, loss=0.4]";
        for (start, end) in [
            ("Epoch N: ", ""),
            ("Epoch N/2\nTrain: ", ""),
            ("Epoch N: ", TRAIN),
        ] {
            let [first, second] = ["1", "2"].map(|epoch| start.replace('N', epoch));
            let rest = if end.is_empty() { "" } else { &second };
            let log = format!("{first}{TRAIN}\nval acc 3\n{second}{cut}\n{rest}{end}\nval acc 4");
            assert!(read(&log).ends_with("val_acc@2=4"), "{}", read(&log));
            let mut metrics = LineMetrics::default();
            metrics.read_text(&log);
            let warnings = metrics.disorder().concat();
            assert_eq!(
                warnings.contains("of epoch 2 ended"),
                end.is_empty(),
                "{log}"
            );
        }
    }

    #[test]
    fn bars_of_one_length_with_different_results_all_get_the_epoch_below_them() {
        let other = TRAIN.replace("loss", "dice");
        let log = [1, 2].map(|at| format!("{TRAIN}\n{other}\nepoch {at}, acc 3\n"));
        let points = [1, 2].map(|at| format!("loss@{at}=0.5 dice@{at}=0.5 acc@{at}=3"));
        assert_eq!(read(&log.concat()), points.join(" "));
    }

    #[test]
    fn other_bars_keep_their_order_and_get_a_warning_if_their_steps_are_in_doubt() {
        for (log, expected, warning) in [
            ("B", "loss@0=0.5", ""),
            ("B\nB\nB", "loss@0=0.5 loss@1=0.5 loss@2=0.5", "numbered"),
            ("B\nEpoch 1\nB", "loss@0=0.5 loss@1=0.5", ""),
            (
                "val: B\nepoch 1 acc 3\nval: B",
                "val_loss@0=0.5 acc@1=3 val_loss@1=0.5",
                "",
            ),
            (
                "B\nepoch 1 acc 3\nB",
                "loss@1=0.5 acc@1=3 loss@2=0.5",
                "counts as epoch 2",
            ),
            (
                "B\nepoch 1 done\nB\nepoch 2 done",
                "loss@0=0.5 loss@1=0.5",
                "one epoch too low",
            ),
        ] {
            let log = log.replace('B', TRAIN);
            assert_eq!(read(&log), expected);
            let mut curves = TextCurves::new(false);
            log.lines().for_each(|line| drop(curves.read(line)));
            let warnings = String::from_iter(curves.warnings());
            assert!(warnings.contains(warning), "{log}: {warnings}");
            assert_eq!(warnings.is_empty(), warning.is_empty(), "{log}: {warnings}");
        }
    }
}
