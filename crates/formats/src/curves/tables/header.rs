//! The header of a CSV table: its delimiter, its names, and the rows that continue or replace it.

use std::collections::HashSet;

use super::numbers::wrapped_number;
use super::rows::{is_counter, is_missing};
use crate::curves::names::{is_among, is_result, parts};
use crate::table;

/// Lines of a title above a table in Markdown.
const MAX_TITLE_LINES: usize = 10;

/// Whether a column has only words of counters, as `Epoch #` and `n_iter` do and `epoch_time` does not.
fn is_like_counter(name: &str) -> bool {
    const COUNTERS: &str = "epoch epochs ep iter iters iteration iterations update updates";
    let name = name.to_ascii_lowercase();
    let mut words =
        parts(&name).filter(|word| !is_among(word, "n no nr num number idx index current global"));
    words.next().is_some_and(|word| is_among(word, COUNTERS)) && words.next().is_none()
}

/// The column that counts the rows of a history under a name of its own. A constant one, such as `epochs`, is a setting.
pub(super) fn own_counter(text: &str, delimiter: u8) -> Option<String> {
    let header = table::rows(text, delimiter).next()?;
    let is_constant = |column: usize| {
        let mut values = table::rows(text, delimiter).filter_map(|row| row.number(column));
        let first = values.next();
        let mut later = values.peekable();
        later.peek().is_some() && later.all(|value| Some(value) == first)
    };
    let mut names = header.cells().enumerate();
    let (_, name) = names.find(|(column, name)| is_like_counter(name) && !is_constant(*column))?;
    Some(name.to_owned())
}

/// Loggers separate their prefix with bars too, so a bar counts only if it sets the name of a counter apart.
pub(super) fn delimiter_of(text: &str) -> u8 {
    let usual = table::delimiter_of(text);
    let has_counter = |delimiter: u8| {
        let mut lines = text.lines().take(MAX_TITLE_LINES);
        lines.any(|line| {
            let mut cells = line.split(char::from(delimiter));
            cells.any(|cell| is_counter(cell.trim_matches([' ', '"'])))
        })
    };
    if !has_counter(usual) && has_counter(b'|') {
        b'|'
    } else {
        usual
    }
}

/// The cells of a header joined with those of the row below, if that is a further level of pandas' columns or the name of its index.
pub(super) fn with_level(above: &[String], row: &table::Row) -> Option<Vec<String>> {
    let cells = Vec::from_iter(row.cells());
    let ((upper_first, upper), (lower_first, lower)) =
        above.split_first().zip(cells.split_first())?;
    let is_name = |cell: &&str| {
        cell.is_empty()
            || cell.starts_with(char::is_alphabetic)
                && wrapped_number(cell).is_none()
                && !is_missing(cell)
    };
    let has_repeats = HashSet::<&String>::from_iter(upper).len() < upper.len();
    let is_level = upper_first.is_empty() && !is_counter(lower_first)
        || lower_first.is_empty()
        || has_repeats
        || is_counter(lower_first) && lower.iter().all(|cell| cell.is_empty());
    if !is_level || lower.len() != upper.len() || lower == upper || !cells.iter().all(is_name) {
        return None;
    }

    // The other cells of the first column name the levels.
    let counter = [upper_first, *lower_first]
        .into_iter()
        .find(|name| is_counter(name));
    let (mut names, mut group) = (vec![counter.unwrap_or_default().to_owned()], "");
    for (upper, lower) in upper.iter().zip(lower) {
        // A spreadsheet writes a merged cell only once.
        if !upper.is_empty() || lower.is_empty() {
            group = upper;
        }
        let gap = if group.is_empty() || lower.is_empty() {
            ""
        } else {
            "/"
        };
        names.push(format!("{group}{gap}{lower}"));
    }
    Some(names)
}

/// A later stage may append a table with its own header.
pub(super) fn is_next_header(row: &table::Row, header: &[String]) -> bool {
    let count = row.cells().count();
    if (0..count).any(|column| row.number(column).is_some()) {
        return false;
    }
    // pandas leaves the first name empty.
    let names = Vec::from_iter(row.cells().skip_while(|cell| cell.is_empty()));
    let is_name = |cell: &&str| {
        cell.starts_with(char::is_alphabetic) && !is_missing(cell) && wrapped_number(cell).is_none()
    };
    let has_result = names
        .iter()
        .any(|name| is_result(&name.to_ascii_lowercase()));
    // NumPy's `savetxt` writes every line of a header as a comment.
    let is_first = !header.iter().any(|name| is_counter(name));
    let is_commented = |name: &&str| name.strip_prefix("# ").is_some_and(is_counter);
    names.iter().any(|name| is_counter(name))
        || is_first && names.len() > 1 && names.first().is_some_and(is_commented)
        || header.iter().any(|name| is_counter(name))
            && (count == header.len() || has_result)
            && names.iter().all(is_name)
            && HashSet::<&&str>::from_iter(&names).len() == names.len()
            && names.len() > 1
}

/// The names of a header's columns. Those that give no curve are empty. `stand_in` names the column that is the epoch if there
/// is no counter, and is empty for pandas' index.
pub(super) fn names_in(mut header: Vec<String>, stand_in: Option<&str>) -> Vec<String> {
    // pandas gives this name to an index that it has read back.
    header
        .iter_mut()
        .filter(|name| name.starts_with("Unnamed: "))
        .for_each(String::clear);
    // NumPy's `savetxt` writes the header as a comment.
    if let Some(name) = header
        .first()
        .and_then(|name| name.strip_prefix("# "))
        .filter(|name| is_counter(name))
    {
        header[0] = name.to_owned();
    }
    let has_counter = header.iter().any(|name| is_counter(name));
    let at = header.iter().position(|name| Some(&**name) == stand_in);
    if let Some(at) = at.filter(|at| !has_counter && (*at == 0 || !header[*at].is_empty())) {
        "epoch".clone_into(&mut header[at]);
    }
    // A logger also starts the header with its time, which may have a comma, and with numbers such as its process id.
    if header
        .first()
        .is_some_and(|name| name.matches(':').count() >= 2)
    {
        let prefix = header.iter_mut().take_while(|name| !is_counter(name));
        prefix
            .filter(|name| !name.starts_with(char::is_alphabetic))
            .for_each(String::clear);
    }
    make_unique(header.iter_mut());
    header
}

/// Numbers repeated names as pandas does: `loss`, `loss.1`.
pub(super) fn make_unique<'a>(names: impl Iterator<Item = &'a mut String>) {
    let mut used = HashSet::new();
    for name in names.filter(|name| !name.is_empty()) {
        let (length, mut number) = (name.len(), 0);
        while !used.insert(name.clone()) {
            number += 1;
            *name = format!("{}.{number}", &name[..length]);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::tables::tests::points;

    #[test]
    fn the_levels_of_a_header_are_joined() {
        let expected = "train/loss@1=0.5 val/loss@1=0.75 val/acc@1=0.25";
        for header in [
            "epoch,train,val,val\n,loss,loss,acc",
            ",train,val,val\n,loss,loss,acc\nepoch,,,",
            ",train,val,val\n,loss,loss,acc",
            "epoch,train,val,\n,loss,loss,acc",
            "epoch,train,val,val\nepoch,loss,loss,acc",
            "split,train,val,val\nmetric,loss,loss,acc\nepoch,,,",
            ",train,val,val\nmetric,loss,loss,acc\nepoch,,,",
        ] {
            let text = format!("{header}\n1,0.5,0.75,0.25\n");
            assert_eq!(points("history.csv", &text, 0), expected, "{header}");
        }
    }

    #[test]
    fn bars_separate_cells_unless_they_are_in_the_prefix_of_a_logger() {
        for (path, text) in [
            ("metrics.csv", "epoch|acc\n1|0.5\n"),
            (
                "results.md",
                "# Results\n\n| epoch | acc |\n|---:|:---|\n| 1 | 0.5 |\n",
            ),
            ("results.csv", "# lr=0.1\n# epoch,acc\n1.0e+00,5.0e-01\n"),
            ("metrics.dat", "# epoch,acc\n1.0e+00,5.0e-01\n"),
            ("log.csv", "a | b | c | d,epoch,acc\na | b | c | d,1,0.5\n"),
        ] {
            assert!(crate::curves::tables::may_hold_curves(path), "{path}");
            assert_eq!(points(path, text, 0), "acc@1=0.5", "{path}");
        }
    }
}
