//! Finished progress bars that may be drawn again.
//!
//! To draw a lower bar, tqdm writes a line break and then moves the cursor back up. So a line break alone does not end a bar. Its
//! state waits here until the cursor has left its row for good.

use std::collections::BTreeMap;

use super::Line;
use crate::curves::names::may_have_result;

const CURSOR_UP: &str = "\u{1b}[A";
/// tqdm moves the cursor down and up again within one redraw.
const REDRAW_TIMEOUT_MS: u64 = 500;
const MAX_ROWS: usize = 64;

#[derive(Debug)]
struct State {
    text: String,
    /// Another line has been printed since, which may have started the next epoch.
    is_late: bool,
}

#[derive(Debug, Default)]
pub(super) struct StackedBars {
    /// The finished states that have not been read, by row.
    waiting: BTreeMap<i64, State>,
    /// The stream of those.
    is_stdout: bool,
    cursor: i64,
    /// The row of the last text.
    row: i64,
    /// How far the unfinished line moves the cursor up.
    rows_up: i64,
    last_line_ms: u64,
    /// The states that were read when they were erased. `tqdm.write` draws them again below its message.
    erased: Vec<String>,
    has_dropped: bool,
}

fn is_finished(text: &str) -> bool {
    text.contains("100%|") && text.trim_end().ends_with(']')
}

fn rows_up(text: &str) -> i64 {
    i64::try_from(text.matches(CURSOR_UP).count()).unwrap_or(0)
}

/// Whether they are states of one bar, whose numbers and width may differ.
fn is_same_bar(one: &str, other: &str) -> bool {
    // The rate changes between `it/s` and `s/it`.
    let letters = |text: &str| {
        let text = text.replace("s/it", "it/s");
        String::from_iter(text.chars().filter(|letter| letter.is_alphabetic()))
    };
    letters(one) == letters(other)
}

/// The description and the values of a bar.
fn without_timing(text: &str) -> String {
    let (description, rest) = text.split_once("%|").unwrap_or_default();
    let values = rest.splitn(3, ", ").nth(2).unwrap_or_default();
    format!("{description}{}", values.trim_end())
}

impl StackedBars {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Follows the cursor through a line, which shows `text`. Returns the states that this makes final.
    pub(super) fn advance(&mut self, line: Line<'_>, text: &str) -> Vec<String> {
        if self.waiting.is_empty() {
            self.is_stdout = line.is_stdout;
        }
        let is_drawn = !text.is_empty() || line.text.contains(' ');
        let is_own = line.is_stdout == self.is_stdout;
        if is_own {
            self.rows_up = rows_up(line.text);
            self.last_line_ms = line.at_ms;
        }

        let mut ended = match is_drawn {
            true => self.take_above_cursor(),
            false => Vec::new(),
        };
        let is_message = !text.trim().is_empty() && !(text.contains("%|") && text.ends_with(']'));
        for state in self.waiting.values_mut() {
            state.is_late |= is_message;
        }
        if is_own {
            if is_drawn {
                self.row = self.cursor;
                ended.extend(self.overwrite(text));
            }
            self.cursor += i64::from(!line.is_redrawn) - std::mem::take(&mut self.rows_up);
        }
        ended
    }

    /// Returns the state in the current row, if `text` erases that bar or starts it again.
    fn overwrite(&mut self, text: &str) -> Option<String> {
        if text.contains(" 0%|") {
            self.erased.clear();
        }
        let earlier = self.waiting.remove(&self.row)?;
        if is_finished(text) {
            self.wait(text);
            return None;
        }
        if text.trim().is_empty() {
            self.erased.truncate(MAX_ROWS);
            self.erased.push(without_timing(&earlier.text));
            return Some(earlier.text);
        }
        self.has_dropped |= earlier.is_late;
        (!earlier.is_late).then_some(earlier.text)
    }

    fn wait(&mut self, text: &str) {
        let state = State {
            text: text.to_owned(),
            is_late: false,
        };
        self.waiting.insert(self.row, state);
    }

    /// Whether the text before a line break is a finished bar, which then waits.
    pub(super) fn holds(&mut self, text: &str, is_stdout: bool) -> bool {
        let holds = is_stdout == self.is_stdout
            && self.waiting.len() < MAX_ROWS
            && is_finished(text)
            && may_have_result(text.as_bytes());
        if holds && !self.erased.contains(&without_timing(text)) {
            self.wait(text);
        }
        holds
    }

    /// Takes text that no line break has ended yet.
    pub(super) fn peek(&mut self, text: &str) {
        self.rows_up = self.rows_up.max(rows_up(text));
    }

    /// The states to which the cursor has not returned in time. At `u64::MAX`, all of them.
    pub(super) fn take(&mut self, now_ms: u64) -> Vec<String> {
        if now_ms < self.last_line_ms.saturating_add(REDRAW_TIMEOUT_MS) {
            return Vec::new();
        }
        let mut ended = self.take_above_cursor();
        if now_ms == u64::MAX {
            let rest = std::mem::take(&mut self.waiting).into_values();
            ended.extend(rest.map(|state| state.text));
        }
        ended
    }

    fn take_above_cursor(&mut self) -> Vec<String> {
        let below = self.waiting.split_off(&(self.cursor - self.rows_up));
        let above = std::mem::replace(&mut self.waiting, below).into_values();
        let ended = Vec::from_iter(above.map(|state| state.text));
        // tqdm closes a lower bar by drawing it in the top row, and leaves its old row as it is.
        self.waiting
            .retain(|_, state| !ended.iter().any(|text| is_same_bar(text, &state.text)));
        ended
    }

    pub(super) fn warning(&self) -> Option<String> {
        self.has_dropped.then(|| {
            "some finished progress bars were overwritten before they were closed, so they may have no points; close the bars of each epoch, or print their results".to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::overwritten::tests::read;
    use super::super::{Line, LineMetrics};

    /// What tqdm writes for a bar of four steps in this row.
    fn drawn(row: usize, done: usize, description: &str) -> String {
        let (down, up) = ("\n".repeat(row), "\u{1b}[A".repeat(row));
        let percent = done * 25;
        format!("{down}\r{description}: {percent:3}%|#| {done}/4 [00:01<00:01, 6.5it/s]{up}")
    }

    fn closed(description: &str) -> String {
        drawn(0, 4, description) + "\n"
    }

    fn listed(metrics: &mut LineMetrics, now_ms: u64) -> String {
        let points = metrics.take(now_ms).into_iter();
        Vec::from_iter(points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value)))
            .join(" ")
    }

    /// The points of two epochs, which must be the same on a terminal.
    fn points(epoch: &str) -> String {
        let text = format!("Epoch 1\n{epoch}Epoch 2\n{epoch}");
        let [plain, on_terminal] =
            [&text, &text.replace('\n', "\r\n")].map(|text| listed(&mut read(text), u64::MAX));
        assert_eq!(plain, on_terminal);
        plain
    }

    #[test]
    fn concurrent_bars_give_only_their_last_values_whichever_closes_first() {
        let mut updates = String::new();
        for (done, value) in [(0, 9), (3, 8), (4, 8), (4, 7)] {
            updates += &drawn(0, done, &format!("D loss: 0.{value}"));
            updates += &drawn(1, done, &format!("G loss: 1.{value}"));
        }
        let [first, second] = ["D loss: 0.7", "G loss: 1.7"].map(closed);
        assert_eq!(
            points(&format!("{updates}{first}{second}")),
            "d_loss@1=0.7 g_loss@1=1.7 d_loss@2=0.7 g_loss@2=1.7"
        );
        assert_eq!(
            points(&format!("{updates}{second}{first}")),
            "g_loss@1=1.7 d_loss@1=0.7 g_loss@2=1.7 d_loss@2=0.7"
        );
    }

    #[test]
    fn a_nested_bar_gives_one_point_whether_it_is_left_or_erased() {
        let updates = [(0, 0.9), (4, 0.9), (4, 0.5)]
            .map(|(done, value)| drawn(1, done, &format!("loss {value}")))
            .concat();
        for end in [closed("loss 0.5"), "\n\r        \u{1b}[A".to_owned()] {
            let outer = drawn(0, 1, "all");
            assert_eq!(
                points(&format!("{outer}{updates}{end}{outer}\r   \r")),
                "loss@1=0.5 loss@2=0.5"
            );
        }
    }

    #[test]
    fn a_bar_that_stays_open_during_validation_gives_one_point() {
        let validation = drawn(1, 0, "val") + &drawn(1, 4, "val") + "\n\r     \u{1b}[A";
        let epoch = drawn(0, 4, "loss 0.9") + &validation + &closed("loss 0.5");
        assert_eq!(points(&epoch), "loss@1=0.5 loss@2=0.5");
    }

    #[test]
    fn bars_that_are_drawn_again_below_a_message_give_one_point() {
        let both = |done| drawn(0, done, "D loss: 0.7") + &drawn(1, done, "G loss: 1.7");
        let message = "\r    \r\n\r    \r\u{1b}[Asaved\n";
        let closes = closed("D loss: 0.7") + &closed("G loss: 1.7");
        assert_eq!(
            points(&format!(
                "{}{}{message}{}{closes}",
                both(0),
                both(4),
                both(4)
            )),
            "d_loss@1=0.7 g_loss@1=1.7 d_loss@2=0.7 g_loss@2=1.7"
        );
    }

    #[test]
    fn a_closed_bar_is_read_after_a_timeout_unless_the_cursor_has_returned() {
        for (rest, expected) in [("", "loss@1=0.5"), ("val: 0%|#| 0/4 []\u{1b}[A", "")] {
            let mut metrics = read(&closed("Epoch 1 loss 0.5"));
            metrics.peek(rest, 0);
            assert_eq!(listed(&mut metrics, 1), "");
            assert_eq!(listed(&mut metrics, 60_000), expected);
        }
    }

    #[test]
    fn a_bar_that_is_reset_after_the_next_heading_gets_a_warning_and_no_point() {
        let mut metrics = read(&(drawn(0, 4, "D loss: 0.7") + &drawn(1, 3, "G") + "\r"));
        metrics.read(Line {
            is_stdout: false,
            ..Line::plain("Epoch 2")
        });
        metrics.read(Line::plain(&drawn(0, 0, "D loss: 0.7")[1..]));
        assert_eq!(listed(&mut metrics, u64::MAX), "");
        assert!(metrics.disorder().concat().contains("were overwritten"));
    }
}
