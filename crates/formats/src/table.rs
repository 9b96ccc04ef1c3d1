//! CSV tables as spreadsheets save and open them.

/// Delimiters in order of preference.
const DELIMITERS: [u8; 3] = *b",;\t";

/// A row has more cells than the header, so its values cannot be assigned to columns.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line} has {found} cells, but the header has {expected}; quote values that contain the delimiter"
)]
pub struct TableError {
    /// The row's line, from 1.
    pub line: u64,
    found: usize,
    expected: usize,
}

/// A header and the rows that are not blank.
#[derive(Debug, Default)]
pub struct Table {
    /// Column names, trimmed.
    pub header: Vec<String>,
    /// The rows after the header.
    pub rows: Vec<Row>,
}

/// One row of a [`Table`].
#[derive(Debug)]
pub struct Row {
    /// Line on which it starts, from 1.
    pub line: u64,
    cells: csv::StringRecord,
    /// Where the comma is not the delimiter, it may be the decimal separator.
    decimal_comma: bool,
}

impl Table {
    /// Parses text from [`crate::text::decode`]. The delimiter is the one that splits the header into most columns.
    ///
    /// # Errors
    /// A row is longer than the header.
    pub fn parse(text: &str) -> Result<Self, TableError> {
        Self::parse_with(text, delimiter_of(text))
    }

    /// Parses text with a known delimiter. Between `|`, as Slurm prints, quotes are ordinary characters.
    ///
    /// # Errors
    /// A row is longer than the header.
    pub fn parse_with(text: &str, delimiter: u8) -> Result<Self, TableError> {
        let mut rows = rows(text, delimiter);
        let Some(first) = rows.next() else {
            return Ok(Self::default());
        };
        let header = Vec::from_iter(first.cells().map(str::to_owned));
        let rows = rows.map(|row| row.check_length(header.len()).map(|()| row));
        let rows = rows.collect::<Result<_, _>>()?;
        Ok(Self { header, rows })
    }

    /// The index of a column, ignoring case.
    #[must_use]
    pub fn column(&self, name: &str) -> Option<usize> {
        let mut names = self.header.iter();
        names.position(|known| known.eq_ignore_ascii_case(name))
    }
}

pub(crate) fn delimiter_of(text: &str) -> u8 {
    let columns = |delimiter: &u8| rows(text, *delimiter).next().map(|row| row.cells.len());
    let delimiter = DELIMITERS.into_iter().rev().max_by_key(columns);
    delimiter.unwrap_or(b',')
}

/// The rows that are not blank, the header first.
pub(crate) fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Row> {
    let reader = csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .quoting(delimiter != b'|')
        .has_headers(false)
        .flexible(true)
        .trim(csv::Trim::All)
        .from_reader(text.as_bytes());
    // A flexible reader of valid UTF-8 in memory has no errors.
    let records = reader.into_records().flatten();
    let filled = records.filter(|cells| cells.iter().any(|cell| !cell.is_empty()));
    filled.map(move |cells| {
        // The position of a record precedes the empty lines that the reader skipped.
        let position = cells.position().cloned().unwrap_or_else(csv::Position::new);
        let start = usize::try_from(position.byte()).unwrap_or(text.len());
        let skipped = text.bytes().skip(start).take_while(|byte| *byte == b'\n');
        Row {
            line: position.line() + skipped.count() as u64,
            cells,
            decimal_comma: delimiter != b',',
        }
    })
}

impl Row {
    pub(crate) fn cells(&self) -> impl Iterator<Item = &str> {
        self.cells.iter()
    }

    /// Fails if a cell beyond the header's is not empty.
    pub(crate) fn check_length(&self, expected: usize) -> Result<(), TableError> {
        match self.cells().skip(expected).all(str::is_empty) {
            true => Ok(()),
            false => Err(TableError {
                line: self.line,
                found: self.cells.len(),
                expected,
            }),
        }
    }

    /// The text of a cell; empty if the row is shorter.
    #[must_use]
    pub fn text(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }

    /// The number in a cell, such as `3`, `3.0`, `5.26E-01` or, between semicolons, `0,526`.
    #[must_use]
    pub fn number(&self, column: usize) -> Option<f64> {
        let text = self.text(column);
        let text = text.trim_start_matches('$').trim_start();
        // Anything else is not a number, which the caller reports.
        match self.decimal_comma {
            true => text.replacen(',', ".", 1).parse().ok(),
            false => text.parse().ok(),
        }
    }

    /// The number in a cell times `scale`, rounded. `None` if it is negative or too large to be exact.
    #[must_use]
    pub fn scaled(&self, column: usize, scale: f64) -> Option<u64> {
        let number = (self.number(column)? * scale).round();
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "whole and in range"
        )]
        (0.0..=9e15).contains(&number).then_some(number as u64)
    }
}

/// Prefixes an apostrophe to text that spreadsheets would evaluate as a formula.
#[must_use]
pub fn without_formula(text: &str) -> String {
    match text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        true => format!("'{text}"),
        false => text.to_owned(),
    }
}

/// A user's text as a CSV cell.
#[must_use]
pub fn text_cell(text: &str) -> String {
    let text = without_formula(text);
    match text.contains([',', '"', '\n', '\r']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spreadsheet_variants_give_the_same_table() {
        for text in [
            "name,price\n\"a, b\",0.526\n",
            "\"Name\",\"PRICE\"\n,\n\n\"a, b\",\"5.26E-01\",\n",
            "name;price\na, b;0,526\n",
            "name\tprice\na, b\t$0.526\n",
        ] {
            let table = Table::parse(text).unwrap();
            let [row] = &table.rows[..] else {
                panic!("{table:?}")
            };
            assert_eq!(row.text(table.column("name").unwrap()), "a, b");
            assert_eq!(
                row.scaled(table.column("price").unwrap(), 1e6),
                Some(526_000)
            );
        }
    }

    #[test]
    fn a_row_with_an_extra_cell_is_named() {
        let error = Table::parse("name,price\n\nx,0,526\n").unwrap_err();
        assert!(
            error.to_string().starts_with("line 3 has 3 cells"),
            "{error}"
        );
    }

    #[test]
    fn text_is_never_a_formula() {
        for text in ["=1+1", "+2", "-3+3", "@SUM(1)"] {
            assert_eq!(text_cell(text), format!("'{text}"));
        }
        assert_eq!(text_cell("=a,\"b\""), "\"'=a,\"\"b\"\"\"");
        assert_eq!(text_cell("val/loss"), "val/loss");
    }
}
