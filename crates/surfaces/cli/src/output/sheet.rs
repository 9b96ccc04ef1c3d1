//! A table without lines.

use comfy_table::{Attribute, Cell, Color, ColumnConstraint, ContentArrangement, Row, Table};

use super::amounts::plain;
use super::look::{Look, Mood, wrapped};

/// A table without lines: bold heads, two spaces between columns.
pub(crate) struct Sheet {
    table: Table,
    look: Look,
}

/// A cell of text that may come from others.
pub(crate) fn cell(text: impl AsRef<str>) -> Cell {
    Cell::new(plain(text.as_ref()))
}

/// A cell of several lines.
pub(crate) fn lines(texts: &[String]) -> Cell {
    let texts: Vec<String> = texts.iter().map(|text| plain(text)).collect();
    Cell::new(texts.join("\n"))
}

/// A word in the colour of its mood.
pub(crate) fn word(text: &str) -> Cell {
    let cell = cell(text);
    match Mood::of(text) {
        Mood::Good => cell.fg(Color::DarkGreen),
        Mood::Busy => cell.fg(Color::DarkYellow),
        Mood::Bad => cell.fg(Color::DarkRed),
        Mood::Quiet => cell.add_attribute(Attribute::Dim),
        Mood::Plain => cell,
    }
}

impl Sheet {
    /// An empty table with these heads.
    pub(crate) fn new(heads: &[&str], look: &Look) -> Self {
        let mut table = Table::new();
        table.load_style(comfy_table::presets::NOTHING);
        table.set_truncation_indicator("…");
        table.set_header(
            heads
                .iter()
                .map(|head| Cell::new(head).add_attribute(Attribute::Bold)),
        );
        if look.color {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        match look.width {
            Some(width) => {
                table.set_content_arrangement(ContentArrangement::Dynamic);
                table.set_width(width);
            }
            None => {
                table.set_content_arrangement(ContentArrangement::Disabled);
            }
        }
        Self { table, look: *look }
    }

    /// Adds a line.
    pub(crate) fn row(&mut self, cells: Vec<Cell>) {
        self.table.add_row(cells);
    }

    /// Adds a line that is cut short rather than wrapped.
    pub(crate) fn short_row(&mut self, cells: Vec<Cell>) {
        let mut row = Row::from(cells);
        row.max_height(1);
        self.table.add_row(row);
    }

    /// Leaves these columns out, by number from 0, and gives each other but the last the room that it wants.
    pub(crate) fn squeeze(&mut self, hidden: &[usize]) {
        let last = self.table.column_count() - 1;
        for (number, column) in self.table.column_iter_mut().enumerate() {
            if hidden.contains(&number) {
                column.set_constraint(ColumnConstraint::Hidden);
            } else if number < last {
                column.set_constraint(ColumnConstraint::ContentWidth);
            }
        }
    }

    /// Like [`Self::text`], for a table whose last column has sentences. On a terminal they follow the table, each after the first
    /// `naming` cells of its row.
    pub(crate) fn text_with_notes(mut self, naming: usize) -> String {
        let Some(column) = self
            .table
            .column_iter_mut()
            .last()
            .filter(|_| self.look.width.is_some())
        else {
            return self.text();
        };
        column.set_constraint(ColumnConstraint::Hidden);
        let mut notes = String::new();
        for row in self.table.row_iter() {
            let cells: Vec<_> = row.cell_iter().map(Cell::content).collect();
            let name = format!("{}: ", cells[..naming].join(" "));
            for note in cells.last().into_iter().flat_map(|cell| cell.lines()) {
                notes += &wrapped(&name, note, self.look.width);
            }
        }
        self.text() + &notes
    }

    /// The text, each line ended, without spaces at the ends of lines.
    pub(crate) fn text(mut self) -> String {
        for column in self.table.column_iter_mut() {
            column.set_padding((0, 2));
        }
        let mut text = String::new();
        for line in self.table.lines() {
            // A coloured last cell ends in its reset code, after which there is nothing to trim.
            let line = if self.look.color {
                line.as_str()
            } else {
                line.trim_end()
            };
            text.push_str(line);
            text.push('\n');
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_follow_the_table_on_a_terminal_and_are_a_column_in_a_pipe() {
        let text = |width| {
            let look = Look {
                width,
                ..Look::plain_at(0)
            };
            let mut sheet = Sheet::new(&["NAME", "ROLE", "NOTES"], &look);
            sheet.row(vec![
                cell("a"),
                cell("leader"),
                cell("no driver (libnvidia-ml.so.1)"),
            ]);
            sheet.row(vec![cell("b"), cell("voter"), cell("")]);
            sheet.text_with_notes(1)
        };
        assert_eq!(
            text(Some(24)),
            "NAME  ROLE\na     leader\nb     voter\na: no driver\n   (libnvidia-ml.so.1)\n"
        );
        assert_eq!(
            text(None),
            "NAME  ROLE    NOTES\na     leader  no driver (libnvidia-ml.so.1)\nb     voter\n"
        );
    }
}
