//! Joins the rows of a message that Rich's log handler has wrapped.

use std::sync::LazyLock;

use regex::Regex;

use super::Line;
use crate::curves::fields::without_escapes;
use crate::curves::text::compiled;

/// Rich writes all rows at once.
const ROW_TIMEOUT_MS: u64 = 500;
/// Rich's own width without a terminal, and the one that a job's `sitecustomize.py` gives it.
const DEFAULT_COLUMNS: [usize; 2] = [80, 200];
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// The columns of the time, which is blank if it repeats, and of the level.
static START: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^[\[\]\d/:., -]*(?:INFO {5}|DEBUG {4}|WARNING {2})"));
static SOURCE: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u) [\w.-]+\.py:\d+$"));

/// A message that may get more rows.
#[derive(Debug)]
pub(super) struct Message {
    text: String,
    indent: usize,
    width: usize,
    last_row: String,
    is_stdout: bool,
    at_ms: u64,
}

impl Message {
    pub(super) fn start(line: Line<'_>) -> Option<Self> {
        let text = without_escapes(line.text);
        let indent = START.find(&text)?.end();
        let rest = &text[indent..];
        let is_padded = || DEFAULT_COLUMNS.contains(&text.chars().count()) && rest.ends_with(' ');
        let end = SOURCE.find(rest).map(|source| source.start());
        let cell = &rest[..end.or_else(|| is_padded().then_some(rest.len()))?];
        Some(Self {
            text: cell.trim_end().to_owned(),
            indent,
            width: cell.chars().count(),
            last_row: cell.trim_end().to_owned(),
            is_stdout: line.is_stdout,
            at_ms: line.at_ms,
        })
    }

    /// Returns whether the line is part of the message.
    pub(super) fn add(&mut self, line: Line<'_>) -> bool {
        let text = without_escapes(line.text);
        // On a terminal, this is the second half of a line break.
        if text.is_empty() {
            return true;
        }
        let is_open = line.is_stdout == self.is_stdout && self.text.len() < MAX_MESSAGE_BYTES;
        let row = text.strip_prefix(&" ".repeat(self.indent));
        let Some(row) = row.filter(|_| is_open).map(str::trim_end) else {
            return false;
        };
        let used = self.last_row.chars().count();
        let first_word = row.chars().take_while(|letter| *letter != ' ').count();
        // A break before a word that would have fitted is the program's own, and only a word as wide as the cell is split.
        if used + first_word + 1 < self.width {
            self.text.push('\n');
        } else if used < self.width || self.last_row.contains(' ') {
            self.text.push(' ');
        }
        self.text.push_str(row);
        row.clone_into(&mut self.last_row);
        true
    }

    pub(super) const fn is_complete(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.at_ms) >= ROW_TIMEOUT_MS
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = Line<'_>> {
        self.text.lines().map(|text| Line {
            text,
            is_stdout: self.is_stdout,
            is_redrawn: false,
            at_ms: self.at_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Line, LineMetrics};

    #[test]
    fn a_wrapped_message_is_read_whole_and_without_its_source() {
        let log = "\
[01/01/27 08:52:11] INFO     Epoch 1/3 | train loss: 1.0000 | train     fit.py:4
                             acc: 0.1111 | val loss: 2.0000 | val acc:
                             0.1000
                    INFO     Epoch 2: test_f1 0.5000, test_auc 0.2500   fit.py:5";
        let mut metrics = LineMetrics::default();
        for text in log.lines() {
            assert!(!metrics.skips(text.as_bytes(), true, 0));
            metrics.read(Line::plain(text));
        }
        let points = metrics.take(1_000).into_iter();
        let points = points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value));
        assert_eq!(
            Vec::from_iter(points).join(" "),
            "train_loss@1=1 train_acc@1=0.1111 val_loss@1=2 val_acc@1=0.1 test_f1@2=0.5 test_auc@2=0.25"
        );
        assert!(metrics.take_warnings().is_empty());
    }
}
