//! Results in printed rows below a header, as fastai and skorch write:
//!
//! ```text
//! epoch  train_loss  valid_loss  time
//! 0      0.52        0.41        00:01
//! ```

mod cells;
mod layout;

use std::collections::HashSet;

use self::cells::{Alignment, cells, is_remark, with_joined_units};
use self::layout::Layout;
use super::names::{is_among, is_result, is_split, parts};
use super::steps::Position;
use super::tables::position;
use super::unread::names_no_result;

/// A header starts with one of these.
const COUNTERS: &str = "epoch step iter itr iteration global_step episode";
/// These columns count results. Other whole numbers mostly count work.
const TALLIES: &str = "errors mistakes wrong correct solved wins";
const MAX_LINE_BYTES: usize = 1_000;
/// Rows that are remembered.
const MAX_ROWS: usize = 2_000;
const BORDERS: [char; 4] = ['|', '│', '┃', '\t'];

/// What a line is to a table.
pub(super) enum Row {
    /// It is no part of one.
    Other,
    /// A header, or a rule below it.
    Part,
    /// A row whose cells cannot be matched with the header, or that has no counter.
    Unclear,
    Complete(Position, Vec<(String, f64)>),
}

#[derive(Debug, Default)]
pub(super) struct Columns {
    /// The lower-case names of the last header.
    names: Vec<String>,
    layout: Layout,
    alignment: Alignment,
    /// The columns that have had a number.
    numeric: HashSet<usize>,
    /// How many cells of the last row were fractions.
    fractions: usize,
    /// The count of the last row, and its distance from the one before.
    last: Option<(u32, u32)>,
    /// Programs print a growing table again after each epoch.
    printed: HashSet<String>,
    /// The previous line belonged to the table.
    is_adjacent: bool,
    /// The previous line was a header that lacks either a counter or a known result.
    follows_summary_header: bool,
    /// The last line with words may be the header of another table that is as wide as this one.
    follows_other_header: bool,
}

impl Columns {
    /// Whether the line has the two cells of a box, but belongs to a table.
    pub(super) fn claims(&self, line: &str) -> bool {
        line.starts_with('|')
            && line.len() <= MAX_LINE_BYTES
            && (self.names.len() == 2
                && cells(line)
                    .first()
                    .is_some_and(|cell| count(cell).is_some())
                || Layout::of_header(line).is_some())
    }

    /// Whether a row may follow.
    pub(super) const fn is_open(&self) -> bool {
        !self.names.is_empty() || self.follows_summary_header
    }

    pub(super) fn read(&mut self, line: &str) -> Row {
        let is_candidate = line.len() <= MAX_LINE_BYTES && !line.contains("%|");
        let header = is_candidate.then(|| Layout::of_header(line)).flatten();
        if let Some((layout, names)) = &header {
            self.alignment = Alignment::of(&layout.plain(line), names.len());
        }
        let line = &*self.layout.plain(line);
        let row = match header {
            Some((layout, names)) => {
                if names != self.names {
                    self.printed.clear();
                    self.numeric.clear();
                }
                (self.layout, self.names, self.last) = (layout, names, None);
                Row::Part
            }
            None if is_candidate => self.row_of(line),
            None => Row::Other,
        };
        self.is_adjacent = !matches!(row, Row::Other);
        if !self.names.is_empty() && line.contains(char::is_alphanumeric) {
            // pandas prints the name of its index on a line of its own, below the header.
            let is_index_name = self.follows_other_header && !line.trim().contains(' ');
            self.follows_other_header =
                !self.is_adjacent && (is_index_name || self.is_other_header(line));
        }
        match !self.is_adjacent && self.is_row_of_summary(line) {
            true => Row::Unclear,
            false => row,
        }
    }

    /// pandas prints no name above its index. Single spaces separate the words of a message too.
    fn is_other_header(&self, line: &str) -> bool {
        let lower = line[..line.floor_char_boundary(MAX_LINE_BYTES)].to_ascii_lowercase();
        let cells = cells(&lower);
        let is_aligned = lower.contains(BORDERS) || lower.trim().contains("  ");
        let is_message = !is_aligned
            && (cells.iter().all(|cell| !is_result(cell))
                || ["best", "sav", "improv"]
                    .iter()
                    .any(|word| lower.contains(word)));
        // The columns of a matrix are numbered.
        let is_numbered = cells.len() > 2 && cells[1..].iter().all(|cell| count(cell).is_some());
        let is_name =
            |cell: &&str| cell.starts_with(char::is_alphabetic) && !cell.contains([':', '=']);
        (cells.len()..=cells.len() + 1).contains(&self.names.len())
            && (is_numbered || cells.iter().all(is_name))
            && !is_message
    }

    /// Whether it is the first row of a table of results that has no counter, as for final results by model or class,
    /// or of one that has a counter and no known result.
    fn is_row_of_summary(&mut self, line: &str) -> bool {
        if line.len() > MAX_LINE_BYTES || !line.contains(char::is_alphanumeric) {
            return false;
        }
        let follows_header = std::mem::take(&mut self.follows_summary_header);
        if line.contains([':', '=']) || !line.contains(BORDERS) && !line.contains("  ") {
            return false;
        }
        let lower = line.to_ascii_lowercase();
        let cells = cells(&lower);
        let has_result = cells.iter().any(|cell| is_result(cell));
        let is_fraction = |cell: &&str| {
            cell.contains('.') && cell.starts_with(|first: char| first.is_ascii_digit())
        };
        let has_value = cells.iter().any(is_fraction);
        let has_counter = cells.first().is_some_and(|cell| is_among(cell, COUNTERS));
        self.follows_summary_header = (has_result || has_counter)
            && !cells.iter().any(|cell| cell.parse::<f64>().is_ok())
            && !line.contains('.');
        follows_header && has_value && !has_result
    }

    fn cells_of<'a>(&self, line: &'a str) -> Vec<&'a str> {
        if let Some(cells) = self.alignment.cells(line) {
            return cells;
        }
        // A star marks the best row.
        let start =
            line.trim_start_matches(|letter| " *".contains(letter) || BORDERS.contains(&letter));
        // DeepXDE prints each value as a list.
        let cells = cells(start).into_iter();
        let mut cells = Vec::from_iter(cells.map(|cell| cell.trim_matches(['[', ']'])));
        let width = self.names.len();
        // A remark such as `saved` or `*` may follow the last column.
        let has_digit = |cell: &&str| cell.contains(|letter: char| letter.is_ascii_digit());
        if cells.len() > width && !cells[width..].iter().any(has_digit) {
            cells.truncate(width);
        }
        if start.matches(['|', '│', '┃']).count() == width {
            cells.resize(width, "");
        }
        // In place of a number, it shows that the row lacks a cell.
        if !start.contains(BORDERS) && cells.len() == width {
            let mut places = 1..width;
            let first = places.find(|at| is_remark(cells[*at]) && self.is_numeric(*at));
            cells.truncate(first.unwrap_or(width));
        }
        cells
    }

    fn is_numeric(&self, column: usize) -> bool {
        let name = &self.names[column];
        self.numeric.contains(&column)
            || is_result(name)
            || parts(name).any(|part| is_among(part, "lr time dur duration elapsed"))
    }

    fn row_of(&mut self, line: &str) -> Row {
        // The rows of scikit-learn's report are classes.
        if line.contains("f1-score") {
            self.names.clear();
        }
        if self.names.is_empty() {
            return Row::Other;
        }
        if self.is_adjacent && !line.contains(char::is_alphanumeric) {
            return Row::Part;
        }

        let line = with_joined_units(line);
        let cells = self.cells_of(&line);
        let fractions = cells.iter().filter(|cell| cell.contains('.')).count();
        // A name shows an ordinary line, such as `3 loss 0.5`.
        let has_name = cells.iter().any(|cell| is_result(&cell.to_lowercase()));
        let Some(first) = cells
            .first()
            .filter(|_| !has_name)
            .and_then(|cell| count(cell))
        else {
            // As in a row for the `best` epoch, or for epoch -1.
            let is_number = |cell: &&&str| cell.parse::<f64>().is_ok();
            let numbers = cells.iter().rev().take_while(is_number).count();
            let has_values = cells.len() == self.names.len() && numbers + 1 >= cells.len();
            // Or it has a prefix that the header lacks.
            let ends_in_row = numbers >= self.names.len() && fractions > 0;
            return if (self.is_adjacent && has_values || ends_in_row) && !has_name {
                Row::Unclear
            } else {
                Row::Other
            };
        };
        let is_numeric = (cells.iter().skip(1))
            .find(|cell| !cell.is_empty())
            .is_some_and(|cell| cell.trim_end_matches(',').parse::<f64>().is_ok());
        // After fractions, a row of whole numbers is rather that of a confusion matrix.
        let is_alike = !self.follows_other_header && (fractions > 0 || self.fractions == 0);
        match self.values_of(&cells) {
            Some(row) if self.is_adjacent || self.is_next(first) && is_alike => {
                self.fractions = fractions;
                let is_number = |at: &usize| cells[*at].parse::<f64>().is_ok();
                if cells.len() == self.names.len() {
                    self.numeric.extend((0..cells.len()).filter(is_number));
                }
                let before = self.last.map_or(0, |(last, _)| last);
                self.last = Some((first, first.saturating_sub(before)));
                let is_new = self.printed.len() == MAX_ROWS || self.printed.insert(cells.join(" "));
                if is_new { row } else { Row::Part }
            }
            None if self.is_adjacent && is_numeric => Row::Unclear,
            None => Row::Other,
            Some(_) => {
                self.names.clear();
                Row::Unclear
            }
        }
    }

    /// Whether a row with this count continues the table. After other lines, any other may be of a table such as that of classes.
    fn is_next(&self, count: u32) -> bool {
        let has_inner_counter = self
            .names
            .iter()
            .skip(1)
            .any(|name| is_among(name, COUNTERS));
        self.last
            .is_none_or(|(last, stride)| match count.checked_sub(last) {
                Some(0) => has_inner_counter,
                gap => gap == Some(1) || gap == Some(stride),
            })
    }

    fn values_of(&self, cells: &[&str]) -> Option<Row> {
        // skorch's column `cp` is mostly empty.
        let has_mark = cells.len() == self.names.len();
        let names = Vec::from_iter(self.names.iter().filter(|name| has_mark || *name != "cp"));
        if names.len() != cells.len() {
            return None;
        }
        let (mut counters, mut values) = (Vec::new(), Vec::new());
        for (name, cell) in names.into_iter().zip(cells) {
            if is_among(name, COUNTERS) {
                counters.push((name.clone(), count(cell)?.into()));
            } else if is_result(name) || name == "lr" {
                match cell.trim_end_matches('%').parse() {
                    Ok(value) => values.push((name.clone(), value)),
                    Err(_) if cell.contains(|letter: char| letter.is_ascii_digit()) => return None,
                    Err(_) => {} // It is a placeholder.
                }
            } else if cell.contains('.')
                && (!names_no_result(name, false, "") || name == "step_norm")
                || parts(name).any(|part| is_among(part, TALLIES))
            {
                values.extend(cell.parse().map(|value| (name.clone(), value)));
            }
        }
        let has_result = values.iter().any(|(name, _)| is_result(name));
        has_result.then(|| Row::Complete(position(&counters).0, values))
    }
}

/// `3`, `3/10` or `3*`.
fn count(cell: &str) -> Option<u32> {
    cell.trim_matches('*')
        .split('/')
        .next()?
        .parse()
        .into_iter()
        .next()
}

/// The names in a lower-case line that has a counter, a result and no number.
fn header(line: &str) -> Option<Vec<String>> {
    if !is_among(
        line.split(|letter| letter == ' ' || BORDERS.contains(&letter))
            .next()?,
        COUNTERS,
    ) {
        return None;
    }
    let mut names = Vec::<String>::new();
    // If wide gaps separate the names, a single space is within one, unless that would join two results.
    let spaced = Vec::from_iter(
        line.split("  ")
            .map(str::trim)
            .filter(|cell| !cell.is_empty()),
    );
    let is_one_name = |cell: &&str| {
        let has_own_column =
            |word: &&str| is_result(word) || is_among(word, COUNTERS) || *word == "lr";
        cell.split(' ').filter(has_own_column).count() < 2 && cell.split(' ').count() <= 2
    };
    let is_spaced = !line.contains(BORDERS) && spaced.len() > 2 && spaced.iter().all(is_one_name);
    for cell in if is_spaced { spaced } else { cells(line) } {
        let words = cell.split([' ', '(', ')', '%', '[', ']']);
        let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_");
        // Between spaces, `val loss` is one name.
        match names.last_mut() {
            Some(last) if is_split(last) && !line.contains(BORDERS) => *last += &format!("_{name}"),
            _ if name.is_empty() && !line.contains(BORDERS) => {}
            _ => names.push(name),
        }
    }
    let is_name = |name: &String| {
        let is_prose = parts(name).any(|part| is_among(part, "is was the a has"));
        let has_number = (name.split('_')).any(|word| word.parse::<f64>().is_ok());
        name.starts_with(char::is_alphabetic)
            && !name.contains([':', '=', ','])
            && !is_prose
            && !has_number
    };
    (names.iter().all(is_name) && names.iter().any(|name| is_result(name))).then_some(names)
}
