//! Files of comma separated fields with a line of names first: traces of clusters, lists of tasks and prices.

use formats::table;

use crate::numbers::whole;

/// A file that is no table of the kind that is wanted.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// The first line lacks a column.
    #[error("the first line must name the columns {wanted}: {missing} is missing")]
    Column {
        /// All of them.
        wanted: String,
        /// The first that is not there.
        missing: &'static str,
    },
    /// A field is no number, or too large.
    #[error("line {line}: {column} is {text:?}, not a number from 0 to {most}")]
    Number {
        /// From 1.
        line: usize,
        /// Which.
        column: &'static str,
        /// What is there.
        text: String,
        /// Largest.
        most: u64,
    },
    /// A cell has the wrong form.
    #[error("line {line}: {column} is {text:?}, not {expected}")]
    Cell {
        /// From 1.
        line: u64,
        /// Its column.
        column: &'static str,
        /// Its text.
        text: String,
        /// What it should be.
        expected: &'static str,
    },
    /// A row does not match the header.
    #[error(transparent)]
    Shape(#[from] table::TableError),
    /// Nothing after the first line.
    #[error("there is nothing after the first line")]
    Empty,
    /// No GPU in the cluster.
    #[error("the cluster has no GPU: nothing can be allocated")]
    NoGpus,
}

/// A CSV table and the columns that are wanted of it.
#[derive(Debug)]
pub struct Table {
    /// Names and where they are; a column that may be missing is nowhere.
    columns: Vec<(&'static str, Option<usize>)>,
    rows: Vec<table::Row>,
    /// The decimal separator, if the delimiter or a number shows it.
    decimal: Option<char>,
}

/// One row, whose cells are numbered as the wanted columns.
#[derive(Debug)]
pub struct Row<'r> {
    columns: &'r [(&'static str, Option<usize>)],
    cells: &'r table::Row,
    decimal: Option<char>,
}

/// The header may follow so many lines, such as a title or Excel's `sep=;`.
const MAX_LINES_BEFORE_HEADER: usize = 20;
const SPACES: [char; 3] = [' ', '\u{a0}', '\u{202f}'];

/// The separator of a whole number whose digits may be grouped by thousands, as in `86,400`.
fn grouping(text: &str) -> Option<char> {
    let mark = text.chars().find(|letter| !letter.is_ascii_digit())?;
    let (first, rest) = text
        .split_once(mark)
        .filter(|_| ".,".contains(mark) || SPACES.contains(&mark))?;
    let is_group = |part: &str| part.len() == 3 && part.bytes().all(|digit| digit.is_ascii_digit());
    ((1..=3).contains(&first.len()) && !first.starts_with('0') && rest.split(mark).all(is_group))
        .then_some(mark)
}

/// The separator of a number that can only be a decimal fraction, as `0,5`.
fn decimal_mark(text: &str) -> Option<char> {
    ['.', ','].into_iter().find(|mark| {
        let is_digits =
            |part: &str| !part.is_empty() && part.bytes().all(|digit| digit.is_ascii_digit());
        let parts = text.split_once(*mark);
        parts.is_some_and(|(whole, part)| is_digits(whole) && is_digits(part))
            && grouping(text).is_none()
    })
}

/// Blanks any titles above the header, which keeps the line numbers.
pub(crate) fn from_header(text: &str, is_header: impl Fn(&str) -> bool) -> String {
    let lines = || text.split_inclusive('\n');
    let skipped = lines()
        .take(MAX_LINES_BEFORE_HEADER)
        .position(is_header)
        .unwrap_or(0);
    std::iter::repeat_n("\n", skipped)
        .chain(lines().skip(skipped))
        .collect()
}

impl Table {
    /// Finds the columns, ignoring case. A name that ends with `*` is the first column that begins with it.
    ///
    /// # Errors
    /// A wanted column is missing, a row is too long, or there are no rows.
    pub fn read(
        text: &str,
        wanted: &[&'static str],
        optional: &[&'static str],
    ) -> Result<Self, TableError> {
        let is_header = |line: &str| {
            wanted
                .first()
                .is_none_or(|name| line.to_ascii_lowercase().contains(name))
        };
        let text = from_header(text, is_header);
        let mut table = Self::of(table::Table::parse(&text)?, wanted, optional)?;
        if text
            .trim_start()
            .lines()
            .next()
            .is_some_and(|header| !header.contains([';', '\t']))
        {
            table.decimal = Some('.');
        }
        Ok(table)
    }

    pub(crate) fn of(
        table: table::Table,
        wanted: &[&'static str],
        optional: &[&'static str],
    ) -> Result<Self, TableError> {
        let find = |name: &str| match name.strip_suffix('*') {
            Some(prefix) => {
                let mut names = table.header.iter();
                names.position(|known| known.to_ascii_lowercase().starts_with(prefix))
            }
            None => table.column(name),
        };
        if let Some(missing) = wanted.iter().find(|name| find(name).is_none()) {
            let wanted = wanted.join(",");
            return Err(TableError::Column { wanted, missing });
        }
        if table.rows.is_empty() {
            return Err(TableError::Empty);
        }
        let columns = wanted
            .iter()
            .chain(optional)
            .map(|name| (*name, find(name)));
        let columns: Vec<_> = columns.collect();
        let places = || columns.iter().filter_map(|(_, at)| *at);
        let mut cells = table
            .rows
            .iter()
            .flat_map(|row| places().map(|at| row.text(at)));
        let decimal = cells.find_map(decimal_mark);
        drop(cells);
        Ok(Self {
            decimal,
            columns,
            rows: table.rows,
        })
    }

    /// Converts every row.
    ///
    /// # Errors
    /// The first error of `row`.
    pub fn rows<T>(
        &self,
        mut row: impl FnMut(Row<'_>) -> Result<T, TableError>,
    ) -> Result<Vec<T>, TableError> {
        let (columns, decimal) = (&self.columns, self.decimal);
        self.rows
            .iter()
            .map(|cells| {
                row(Row {
                    columns,
                    cells,
                    decimal,
                })
            })
            .collect()
    }
}

impl Row<'_> {
    /// The text of a cell; empty if its column is missing.
    #[must_use]
    pub fn text(&self, column: usize) -> &str {
        self.columns[column].1.map_or("", |at| self.cells.text(at))
    }

    /// A whole number, also if it is written as `3.0`.
    ///
    /// # Errors
    /// It is none, or above `most`.
    pub fn number(&self, column: usize, most: u64) -> Result<u64, TableError> {
        let number = self.amount(column, most)?;
        match number.fract() == 0.0 {
            true => Ok(whole(number)),
            false => Err(self.unexpected(column, "a whole number")),
        }
    }

    fn amount(&self, column: usize, most: u64) -> Result<f64, TableError> {
        let text = self.text(column);
        let number = match grouping(text).filter(|mark| Some(*mark) != self.decimal) {
            Some(mark)
                if self.decimal.is_none()
                    && !SPACES.contains(&mark)
                    && text.matches(mark).count() == 1 =>
            {
                return Err(self.unexpected(
                    column,
                    "clearly a fraction or thousands: save the file without thousands separators",
                ));
            }
            Some(mark) => text.replace(mark, "").parse().ok(), // Reported below.
            None => self.columns[column].1.and_then(|at| self.cells.number(at)),
        };
        number
            .filter(|number| (0.0..=most as f64).contains(number))
            .ok_or_else(|| self.not_a_number(column, most))
    }

    /// A price in millionths of a dollar.
    pub(crate) fn microdollars(&self, column: usize) -> Result<u64, TableError> {
        let price = self.columns[column]
            .1
            .and_then(|at| self.cells.scaled(at, 1e6));
        price.ok_or_else(|| self.not_a_number(column, 1_000_000_000))
    }

    /// Seconds, which may have a fraction, as milliseconds.
    pub(crate) fn milliseconds(&self, column: usize) -> Result<u64, TableError> {
        Ok(whole(self.amount(column, 1 << 34)? * 1e3))
    }

    pub(crate) fn line(&self) -> u64 {
        self.cells.line
    }

    /// An error that names this cell and what it should be.
    pub(crate) fn unexpected(&self, column: usize, expected: &'static str) -> TableError {
        TableError::Cell {
            line: self.cells.line,
            column: self.columns[column].0,
            text: self.text(column).to_owned(),
            expected,
        }
    }

    fn not_a_number(&self, column: usize, most: u64) -> TableError {
        TableError::Number {
            line: usize::try_from(self.cells.line).unwrap_or(usize::MAX),
            column: self.columns[column].0,
            text: self.text(column).to_owned(),
            most,
        }
    }
}
