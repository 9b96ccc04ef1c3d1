//! The series of an unread file whose rows or JSON lines have only numbers.

use std::collections::BTreeSet;

use super::candidates::{is_named_like_log, repeated, stem_and_extension};
use super::rows::{is_counter, is_object_line};
use crate::curves::names::{is_among, is_result, is_split, parts};

/// The rows may stand between other lines and be separated by spaces, which no CSV reader takes.
const DELIMITERS: [char; 5] = ['\t', ';', ',', '|', ' '];

pub(super) fn series_in(path: &str, text: &str) -> BTreeSet<String> {
    let lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
    let table = (lines.array_windows()).find(|[_, first, next]| is_row(first) && is_row(next));
    let mut names = table.map_or_else(|| repeated_keys(&lines), |[header, ..]| names_in(header));

    // Whatever is measured by epoch or step may be a result. In a log, the first column may count them in any language.
    if table.is_some_and(is_counted) && is_named_like_log(path) && !names[0].is_empty() {
        names[0] = "step".to_owned();
    }
    if names.extract_if(.., |name| is_counter(name)).count() > 0 {
        return BTreeSet::from_iter(names.into_iter().filter(|name| !name.is_empty()));
    }

    // Rows may also be classes or samples, whose results have neither a loss nor a split.
    let (stem, extension) = stem_and_extension(path);
    let is_log = extension == "log" || is_of_training(stem) && is_named_like_log(path);
    let results = names.into_iter().filter(|name| {
        is_result(&name.to_ascii_lowercase())
            && (is_log || is_of_training(name) && is_named_like_log(path))
    });
    results.collect()
}

/// The name of a log that has only values, and a column with a rising count. It stands for the unnamed columns.
pub(super) fn series_without_header(path: &str, text: &str) -> BTreeSet<String> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let rows = lines.map(|line| {
        let cells = line.split([' ', '\t', ',', ';', '[', ']']);
        Option::<Vec<f64>>::from_iter(cells.filter(|cell| !cell.is_empty()).map(value_of))
    });
    let rows = Option::<Vec<_>>::from_iter(rows).unwrap_or_default(); // It has other text.
    let counts = |column: usize| {
        let cells = rows.iter().map(|row| row.get(column));
        cells
            .clone()
            .all(|cell| cell.is_some_and(|value| value.fract() == 0.0))
            && cells.is_sorted_by(|one, next| one < next)
    };
    let is_series = rows.len() > 2
        && (0..rows[0].len()).any(counts)
        && rows.iter().flatten().any(|value| value.fract() != 0.0);
    let stem = stem_and_extension(path).0;
    BTreeSet::from_iter((is_series && is_named_like_log(path)).then(|| stem.to_owned()))
}

/// The number in a cell such as `0.5`, `3/29` or `3.2G`, or 0 for a truth value.
fn value_of(cell: &str) -> Option<f64> {
    if is_among(&cell.to_ascii_lowercase(), "true false") {
        return Some(0.0);
    }
    let first = cell.split('/').next()?;
    let without_unit =
        first.trim_end_matches(|letter: char| letter.is_ascii_alphabetic() || letter == '%');
    first.parse().or_else(|_| without_unit.parse()).ok()
}

fn is_row(line: &str) -> bool {
    let has_fraction = line.contains('.') || line.contains(',') && line.contains(';');
    let mut cells = line.split(DELIMITERS);
    has_fraction && cells.all(|cell| cell.is_empty() || cell.parse::<f64>().is_ok())
}

/// It has at least one, which may be empty.
fn names_in(header: &str) -> Vec<String> {
    let delimiter = DELIMITERS.into_iter().find(|one| header.contains(*one));
    let cells = header.split(delimiter.unwrap_or(' '));
    Vec::from_iter(cells.map(|cell| cell.trim_matches([' ', '#', '"']).to_owned()))
}

fn repeated_keys(lines: &[&str]) -> Vec<String> {
    let has_text = |line: &str| line.contains(": \"") || line.contains(":\"");
    let objects = (lines.iter()).filter(|line| is_object_line(line) && !has_text(line));
    repeated(objects.flat_map(|line| {
        BTreeSet::from_iter(line.split('"').skip(1).step_by(2).map(str::to_owned))
    }))
}

/// Whether the rows below a header start with a rising whole number.
fn is_counted([header, first, next]: &[&str; 3]) -> bool {
    let counts = [first, next].map(|row| row.split(DELIMITERS).next().map(str::parse::<u64>));
    header.contains(char::is_alphabetic)
        && !is_row(header)
        && matches!(counts, [Some(Ok(first)), Some(Ok(next))] if first < next)
}

fn is_of_training(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    parts(&name).any(|part| is_split(part) || is_among(part, "loss log logs progress"))
}
