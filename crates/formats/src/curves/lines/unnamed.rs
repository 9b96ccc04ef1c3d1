//! Notices a series of rows that have only numbers, as `print(epoch, loss)` writes. Without names they give no points.

const MAX_LINE_BYTES: usize = 200;
/// Fewer rows may be a printed sample of the data.
const MIN_ROWS: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Unnamed {
    /// The counter of the previous row, and its number of cells.
    last: Option<(u64, usize)>,
    rows: usize,
    /// A row of the first series.
    pub(super) example: Option<String>,
}

impl Unnamed {
    pub(super) fn see(&mut self, line: &[u8]) {
        if self.example.is_some() || line.len() > MAX_LINE_BYTES {
            return;
        }
        let is_numeric = |byte: &u8| byte.is_ascii_digit() || b" \t\r,|.e+-[]()".contains(byte);
        if !line.iter().all(is_numeric) || !line.contains(&b'.') {
            return;
        }
        let text = String::from_utf8_lossy(line);
        let mut cells = text
            .split([' ', '\t', '\r', ',', '|'])
            .filter(|cell| !cell.is_empty());
        let Some(Ok(counter)) = cells.next().map(str::parse) else {
            return;
        };

        let width = cells.count();
        let last = self.last.replace((counter, width));
        let continues = last.is_some_and(|last| last.0 < counter && last.1 == width);
        self.rows = if continues { self.rows + 1 } else { 1 };
        self.example = (self.rows == MIN_ROWS).then(|| text.trim().to_owned());
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    #[test]
    fn rows_without_names_are_noticed_if_their_first_number_grows() {
        for (form, warns) in [
            ("N00 0.5", true),
            ("+---+\n| N | 12.5 | 3e-4 |", true),
            ("N | 0.5 | [+0.4, +0.2]", true),
            ("7 0.N", false),
            ("0.N 0.5", false),
            ("N", false),
        ] {
            let mut metrics = LineMetrics::default();
            for text in ["1", "2", "3"]
                .map(|count| form.replace('N', count))
                .join("\n")
                .lines()
            {
                if !metrics.skips(text.as_bytes(), true, 0) {
                    metrics.read(Line {
                        text,
                        is_stdout: true,
                        is_redrawn: false,
                        at_ms: 0,
                    });
                }
            }
            assert_eq!(metrics.unnamed().is_some(), warns, "{form}");
        }
    }
}
