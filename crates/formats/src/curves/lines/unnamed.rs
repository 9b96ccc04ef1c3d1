//! Notices a series of rows that have only numbers, as `print(epoch, loss)` or `print(loss)` writes. Without names they give no points.

const MAX_LINE_BYTES: usize = 200;
/// Fewer rows may be a printed sample of the data.
const MIN_ROWS: usize = 3;
/// The same for rows of several fractions without a counter.
const MIN_UNCOUNTED_ROWS: usize = 12;

#[derive(Debug, Default)]
pub(super) struct Unnamed {
    /// The first number of the previous row, and its count of further numbers.
    last: Option<(f64, usize)>,
    rows: usize,
    /// A row of the first series.
    pub(super) example: Option<String>,
    /// A line has given a point since the previous row.
    follows_point: bool,
    /// How many rows of the current series came after a point.
    rows_after_points: usize,
    /// A row of the first series that alternates with results. Unlike a printed sample of the data, it is probably a result too.
    pub(super) among_results: Option<String>,
}

impl Unnamed {
    pub(super) const fn see_point(&mut self) {
        self.follows_point = true;
    }

    /// Notes a line that gave no point.
    pub(super) fn see(&mut self, line: &[u8]) {
        if self.among_results.is_some() || line.len() > MAX_LINE_BYTES {
            return;
        }
        let Some((first, is_fraction, width)) = row(line) else {
            return;
        };

        let last = self.last.replace((first, width));
        let continues = last.is_some_and(|(previous, cells)| {
            (is_fraction || previous < first)
                && (width > 0 || previous.total_cmp(&first).is_ne())
                && cells == width
        });
        self.rows = if continues { self.rows + 1 } else { 1 };
        let needed = if is_fraction && width > 0 {
            MIN_UNCOUNTED_ROWS
        } else {
            MIN_ROWS
        };
        let follows_point = std::mem::take(&mut self.follows_point);
        self.rows_after_points = match continues {
            true => self.rows_after_points + usize::from(follows_point),
            false => 0,
        };
        if self.rows >= needed {
            let text = || String::from_utf8_lossy(line).trim().to_owned();
            self.example.get_or_insert_with(text);
            self.among_results = (self.rows_after_points + 1 >= MIN_ROWS).then(text);
        }
    }
}

fn is_duration(cell: &str) -> bool {
    cell.strip_suffix(['h', 'm', 's'])
        .is_some_and(|count| count.parse::<u32>().is_ok())
}

/// The first number, whether it is a fraction, and the count of further numbers, if the line has only numbers, or a counter, numbers and then words.
fn row(line: &[u8]) -> Option<(f64, bool, usize)> {
    let text = std::str::from_utf8(line).ok()?; // Other bytes are no numbers.
    let tensor = text.strip_prefix("tensor(");
    let text = tensor.map_or(Some(text), |rest| rest.split([',', ')']).next())?;
    let labelled = text
        .strip_prefix('[')
        .filter(|rest| rest.starts_with(char::is_alphabetic));
    let text = labelled
        .and_then(|rest| rest.split_once("] "))
        .map_or(text, |(_, rest)| rest);
    let mut cells = text
        .split([' ', '\t', '\r', ',', '|'])
        .map(|cell| cell.trim_matches(['[', ']', '(', ')', '%']))
        .filter(|cell| !["", "-"].contains(cell) && !is_duration(cell));
    let first = cells.next()?.trim_end_matches(':').split('/').next()?;
    let number = first.parse().ok()?; // Most lines start with a word.

    let cells = Vec::from_iter(cells);
    let is_numeric = |cell: &&str| {
        cell.bytes()
            .all(|byte| b"0123456789.:eE+-[]()".contains(&byte))
    };
    let numbers = &cells[..cells.iter().take_while(|cell| is_numeric(cell)).count()];
    let is_fraction = first.contains('.');
    let is_row = !is_fraction || numbers.len() == cells.len();
    let has_fraction = is_fraction || numbers.iter().any(|cell| cell.contains('.'));
    (is_row && has_fraction).then_some((number, is_fraction, numbers.len()))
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
            ("  N  N0 1.2e+01 1.0e+00 0:00.N", true),
            ("  N | N00 | 1.2E+00 | ideal", true),
            ("0.N", true),
            ("tensor(0.N, grad_fn=<MseLossBackward0>)", true),
            ("0.5", false),
            ("N files of 1.5 MB", false),
            ("7 0.N", false),
            ("0.N 0.5", false),
            ("0.N 0.5\n0.1 0.5\n0.7 0.6\n0.N 0.N", true),
            ("[N, 0.5]", true),
            ("[0m Ns (N00 5%) 2.0000]", true),
            ("0m 1s (- 3m 2s) (N00 3%) 1.5", true),
            ("0m 7s (N000 33%) 0.5123 Yang / Chinese ✓", true),
            ("N 0.5 saved to a file", true),
            ("[N/8] 0.25", true),
            ("[GAN] N 0.5 0.25", true),
            ("N: 0.25", true),
            ("N", false),
        ] {
            let mut metrics = LineMetrics::default();
            for text in ["1", "2", "3"]
                .map(|count| form.replace('N', count))
                .join("\n")
                .lines()
            {
                if !metrics.skips(text.as_bytes(), true, 0) {
                    metrics.read(Line::plain(text));
                }
            }
            assert_eq!(metrics.unnamed().is_some(), warns, "{form}");
        }
    }

    #[test]
    fn bare_numbers_between_results_get_a_warning() {
        for (text, warns) in [
            ("0.9\nstep 1 acc 0.1\n0.8\nstep 2 acc 0.2\n0.7", true),
            ("0 1.5\n1 2.5\n2 0.5\nstep 1 acc 0.1\nstep 2 acc 0.2", false),
            ("epoch  loss\n1  0.5\n2  0.4\n3  0.3\n4  0.2", false),
        ] {
            let mut metrics = LineMetrics::default();
            metrics.read_text(text);
            assert_eq!(metrics.unnamed_among_results().is_some(), warns, "{text}");
        }
    }
}
