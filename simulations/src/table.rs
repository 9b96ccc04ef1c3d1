//! Files of comma separated fields with a line of names first: traces of clusters, lists of tasks and prices.

use formats::table;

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
pub(crate) struct Table {
    /// Names and where they are; a column that may be missing is nowhere.
    columns: Vec<(&'static str, Option<usize>)>,
    rows: Vec<table::Row>,
}

/// One row, whose cells are numbered as the wanted columns.
pub(crate) struct Row<'r> {
    columns: &'r [(&'static str, Option<usize>)],
    cells: &'r table::Row,
}

impl Table {
    pub(crate) fn read(
        text: &str,
        wanted: &[&'static str],
        optional: &[&'static str],
    ) -> Result<Self, TableError> {
        let table = table::Table::parse(text)?;
        if let Some(missing) = wanted.iter().find(|name| table.column(name).is_none()) {
            let wanted = wanted.join(",");
            return Err(TableError::Column { wanted, missing });
        }
        if table.rows.is_empty() {
            return Err(TableError::Empty);
        }
        let columns = wanted
            .iter()
            .chain(optional)
            .map(|name| (*name, table.column(name)));
        Ok(Self {
            columns: columns.collect(),
            rows: table.rows,
        })
    }

    pub(crate) fn rows<T>(
        &self,
        row: impl Fn(Row<'_>) -> Result<T, TableError>,
    ) -> Result<Vec<T>, TableError> {
        let columns = &self.columns;
        self.rows
            .iter()
            .map(|cells| row(Row { columns, cells }))
            .collect()
    }
}

impl Row<'_> {
    pub(crate) fn text(&self, column: usize) -> &str {
        self.columns[column].1.map_or("", |at| self.cells.text(at))
    }

    /// A whole number, also if it is written as `3.0`.
    pub(crate) fn number(&self, column: usize, most: u64) -> Result<u64, TableError> {
        let at = self.columns[column].1.filter(|at| {
            self.cells
                .number(*at)
                .is_some_and(|number| number.fract() == 0.0)
        });
        let number = at.and_then(|at| self.cells.scaled(at, 1.0));
        number
            .filter(|number| *number <= most)
            .ok_or_else(|| self.not_a_number(column, most))
    }

    /// A price in millionths of a dollar.
    pub(crate) fn microdollars(&self, column: usize) -> Result<u64, TableError> {
        let price = self.columns[column]
            .1
            .and_then(|at| self.cells.scaled(at, 1e6));
        price.ok_or_else(|| self.not_a_number(column, 1_000_000_000))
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
