//! Divides a line of a printed table into cells.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use super::BORDERS;
use crate::curves::names::is_among;
use crate::curves::text::compiled;

pub(super) fn cells(line: &str) -> Vec<&str> {
    match line.contains(BORDERS) {
        true => {
            let inner = line.trim_matches(|letter| letter == ' ' || BORDERS.contains(&letter));
            Vec::from_iter(inner.split(BORDERS).map(str::trim))
        }
        false => Vec::from_iter(line.split_whitespace()),
    }
}

/// Makes one cell of `12.4 s`, and leaves the others in their places.
pub(super) fn with_joined_units(line: &str) -> Cow<'_, str> {
    static UNIT: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)(\d) (%|[mu]?s|secs?|min|h|[KMG]i?B|[a-z]+/s)( |$)"));
    UNIT.replace_all(line, "$1$2 $3")
}

/// Whether a cell is neither a number nor a usual sign for a missing one.
pub(super) fn is_remark(cell: &str) -> bool {
    let start = cell.trim_start_matches(|sign| "+-–—?_./(".contains(sign));
    start.starts_with(|letter: char| !letter.is_ascii_digit())
        && !is_among(
            &start.to_lowercase(),
            "nan inf none null n/a na skip skipped pending",
        )
}

/// Where the words of a line are. Spaces within a gap narrower than `gap` do not divide them.
fn spans(line: &str, gap: usize) -> Vec<Range<usize>> {
    let mut spans = Vec::<Range<usize>>::new();
    for (at, letter) in line.char_indices().filter(|(_, letter)| *letter != ' ') {
        match spans.last_mut() {
            Some(last) if at - last.end < gap => last.end = at + letter.len_utf8(),
            _ => spans.push(at..at + letter.len_utf8()),
        }
    }
    spans
}

/// Where the names are in a header that is aligned by spaces.
#[derive(Debug, Default)]
pub(super) struct Alignment(Vec<Range<usize>>);

impl Alignment {
    pub(super) fn of(header: &str, columns: usize) -> Self {
        let is_aligned =
            header.is_ascii() && header.trim().contains("  ") && !header.contains(BORDERS);
        let mut choices = [1, 2].into_iter().map(|gap| spans(header, gap));
        let spans = choices.find(|spans| is_aligned && spans.len() == columns);
        Self(spans.unwrap_or_default())
    }

    /// The cells of a row that has blank ones, if each of the others stands below one name.
    pub(super) fn cells<'a>(&self, line: &'a str) -> Option<Vec<&'a str>> {
        // A shorter row may have left out a value instead of its cell.
        let last = self.0.last().filter(|last| line.len() > last.start)?;
        let mut cells = vec![""; self.0.len()];
        for word in spans(line, 1) {
            let text = &line[word.clone()];
            let is_below =
                |at: &usize| self.0[*at].start < word.end && word.start < self.0[*at].end;
            match Vec::from_iter((0..cells.len()).filter(is_below))[..] {
                _ if text == "*" => {}
                [at] if cells[at].is_empty() && !is_remark(text) => cells[at] = text,
                [] if word.start >= last.end && is_remark(text) => break,
                _ => return None,
            }
        }
        (cells.contains(&"") && !line.contains(BORDERS)).then_some(cells)
    }
}
