//! The bars of Keras that look like the end of an epoch, and are none. Only later lines show that.
//!
//! An interim state stays on the screen if a callback prints at the end of an epoch; backspaces then precede the bar's next state.
//! An evaluation before the training is followed by the heading of the first epoch.

use std::sync::LazyLock;

use regex::Regex;

use crate::curves::text::{KERAS_BAR, compiled, is_of_keras};
use crate::events::Scalar;

/// Further bars without an epoch are of a loop that fits one epoch at a time, and must not wait.
const MAX_EARLY_BARS: usize = 2;

const MAX_INTERRUPTED: usize = 64;

/// A field of a bar. Its value has four decimals, so a message may follow without a gap.
static FIELD: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"^( - [^ :]+: )(?:-?[0-9]+\.[0-9]{4}(?:e[-+][0-9]{2})?|nan|-?inf)"));

#[derive(Debug, Default)]
pub(super) struct Keras {
    /// What followed the rate in the unfinished states of the current bar that stayed on the screen.
    interrupted: Vec<String>,
    /// The points of a full bar that may still be drawn again.
    held: Vec<Scalar>,
    is_continued: bool,
    /// The points of the bars before any epoch.
    early: Vec<Scalar>,
    early_bars: usize,
    is_training: bool,
}

impl Keras {
    /// Whether this text shows that the held points are interim ones.
    pub(super) fn see_continuation(&mut self, text: &str) -> bool {
        let continues = text.starts_with('\u{8}') && !self.held.is_empty();
        self.is_continued |= continues;
        continues
    }

    /// For a line that stays on the screen. If it ends a bar, returns the messages that were printed behind unfinished states.
    ///
    /// Only the final state shows which fields are the bar's own.
    pub(super) fn messages_before(&mut self, line: &str) -> Vec<String> {
        let Some(counts) = KERAS_BAR.captures(line) else {
            return Vec::new();
        };
        if counts[1] != counts[2] {
            let rest = line.find(" - ").map(|at| &line[at..]);
            let rest = rest
                .filter(|_| !line.contains(" - ETA: ") && self.interrupted.len() < MAX_INTERRUPTED);
            self.interrupted.extend(rest.map(str::to_owned));
            return Vec::new();
        }
        let message = |state: String| {
            let mut rest = state.as_str();
            while let Some(field) = FIELD
                .captures(rest)
                .filter(|field| line.contains(&field[1]))
            {
                rest = &rest[field[0].len()..];
            }
            rest.trim_start_matches([' ', '-', '—']).to_owned()
        };
        Vec::from_iter(
            self.interrupted
                .drain(..)
                .map(message)
                .filter(|text| !text.is_empty()),
        )
    }

    /// Takes a line with its points, and returns those that are now final.
    pub(super) fn settle(
        &mut self,
        line: &str,
        points: Vec<Scalar>,
        has_counters: bool,
    ) -> Vec<Scalar> {
        let is_summary = !points.is_empty() && (is_of_keras(line) || KERAS_BAR.is_match(line));
        let ready = self.without_interim(line, points);
        if self.is_training || !is_summary && !starts_epoch(line) {
            return ready;
        }
        self.early.extend(ready);
        self.early_bars += 1;
        if starts_epoch(line) {
            for point in &mut self.early {
                point.tag.insert_str(0, "before_training/");
            }
        } else if !has_counters && !line.contains(" - val_") && self.early_bars <= MAX_EARLY_BARS {
            return Vec::new();
        }
        self.is_training = true;
        std::mem::take(&mut self.early)
    }

    /// The points that still wait, at the end of the output.
    pub(super) fn finish(&mut self) -> impl Iterator<Item = Scalar> {
        self.early.drain(..).chain(self.held.drain(..))
    }

    fn without_interim(&mut self, line: &str, mut points: Vec<Scalar>) -> Vec<Scalar> {
        let is_bar = line.contains('━') && KERAS_BAR.is_match(line);
        if !is_bar && !starts_epoch(line) {
            return points;
        }
        let mut ready = std::mem::take(&mut self.held);
        if std::mem::take(&mut self.is_continued) {
            // A callback may have added its own result to the interim line.
            ready.retain(|old| points.iter().all(|new| new.tag != old.tag));
        } else if line.contains("━ 0s ") && !line.contains(" - val_loss") {
            self.held = std::mem::take(&mut points);
        }
        ready.append(&mut points);
        ready
    }
}

pub(super) fn starts_epoch(line: &str) -> bool {
    let count = line.strip_prefix("Epoch ");
    count.is_some_and(|count| count.contains('/') && !count.contains(' '))
}

#[cfg(test)]
mod tests {
    use super::super::overwritten::tests::read;

    fn points(text: &str) -> String {
        let points = read(text).take(u64::MAX).into_iter();
        let points = points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value));
        Vec::from_iter(points).join(" ")
    }

    #[test]
    fn a_message_behind_an_unfinished_bar_is_read() {
        for (message, expected) in [
            (" - val_f1: 0.15", " val_f1@1=0.15"),
            (" — val_f1: 0.1500", " val_f1@1=0.15"),
            ("auc: 0.15", " auc@1=0.15"),
            ("", ""),
        ] {
            let bar = "━━━━ 0s 26ms/step - loss:";
            let text = format!(
                "Epoch 1/3\n\r1/2 {bar} 0.7859{message}\n\u{8}\r2/2 {bar} 0.8209 - val_loss: 0.7296\n"
            );
            assert_eq!(
                points(&text),
                format!("loss@1=0.8209 val_loss@1=0.7296{expected}")
            );
        }
    }

    #[test]
    fn an_epoch_that_a_second_fit_repeats_is_no_evaluation() {
        let bar = "4/4 ━━━━ 1s 6ms/step - loss:";
        let text = format!("Epoch 1/1\n{bar} 0.75\nEpoch 1/2\n{bar} 0.5\n{bar} 0.25\n");
        assert_eq!(
            points(&text),
            "loss@1=0.75 loss@1=0.5 after_epoch/loss@1=0.25"
        );
    }

    #[test]
    fn an_evaluation_before_the_first_epoch_has_its_own_curve() {
        for bar in [
            "4/4 ━━━━ 0s 6ms/step",
            "4/4 ━━━━ 1s 6ms/step",
            "4/4 - 0s - 6ms/step",
            "4/4 [====] - 0s 6ms/step",
        ] {
            let text = format!("{bar} - loss: 4.5\nEpoch 1/2\n{bar} - loss: 0.5\n");
            assert_eq!(points(&text), "before_training/loss@0=4.5 loss@1=0.5");
            let text = format!("{bar} - loss: 4.5\n").repeat(3);
            assert_eq!(points(&text), "loss@0=4.5 loss@1=4.5 loss@2=4.5");
        }
    }

    #[test]
    fn a_full_bar_that_is_drawn_again_after_a_message_gives_its_final_values() {
        for (backspaces, expected) in [
            ("\u{8}\u{8}", "loss@1=0.49 loss@2=0.25"),
            ("", "loss@1=0.51 after_epoch/loss@1=0.49 loss@2=0.25"),
        ] {
            let bar = "\r15/15 ━━━━ 0s 64ms/step - loss:";
            let text = format!(
                "Epoch 1/2\n{bar} 0.51\nEpoch 1: saving model to a/b.keras\n{backspaces}{bar} 0.49\nEpoch 2/2\n{bar} 0.25\n"
            );
            assert_eq!(points(&text), expected);
        }
    }
}
