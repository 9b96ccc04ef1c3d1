//! The interim state of a bar of Keras 3, which stays on the screen if a callback prints at the end of an epoch.
//!
//! It looks like a final state, but has other values. Only the backspaces before the bar's next state show that it was none.

use crate::curves::text::KERAS_BAR;
use crate::events::Scalar;

#[derive(Debug, Default)]
pub(super) struct Keras {
    /// The points of a full bar that may still be drawn again.
    pub(super) held: Vec<Scalar>,
    is_continued: bool,
}

impl Keras {
    /// Whether this text shows that the held points are interim ones.
    pub(super) fn see_continuation(&mut self, text: &str) -> bool {
        let continues = text.starts_with('\u{8}') && !self.held.is_empty();
        self.is_continued |= continues;
        continues
    }

    /// Takes a line with its points, and returns those that are now final.
    pub(super) fn settle(&mut self, line: &str, mut points: Vec<Scalar>) -> Vec<Scalar> {
        let is_bar = line.contains('━') && KERAS_BAR.is_match(line);
        let starts_epoch = line
            .strip_prefix("Epoch ")
            .is_some_and(|rest| rest.contains('/') && !rest.contains(' '));
        if !is_bar && !starts_epoch {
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

#[cfg(test)]
mod tests {
    use super::super::overwritten::tests::read;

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
            let points = read(&text).take(u64::MAX).into_iter();
            let points = points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value));
            assert_eq!(Vec::from_iter(points).join(" "), expected);
        }
    }
}
