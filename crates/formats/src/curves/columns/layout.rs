//! What the header of a printed table shares with its rows: the prefix of a logger, and commas between the cells.

use std::borrow::Cow;

use super::{BORDERS, COUNTERS, header};
use crate::curves::names::is_among;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Layout {
    /// As the header had it. Its numbers, such as the time, differ from row to row.
    prefix: String,
    has_commas: bool,
}

impl Layout {
    /// The layout and the lower-case names, if the line is a header.
    pub(super) fn of_header(line: &str) -> Option<(Self, Vec<String>)> {
        let lower = line.to_ascii_lowercase();
        let is_padding = |letter| letter == ' ' || BORDERS.contains(&letter);
        let mut starts = std::iter::once(0).chain(
            (lower.match_indices(|letter| is_padding(letter) || ":]".contains(letter)))
                .map(|(at, sign)| at + sign.len()),
        );
        let is_at_counter = |at: &usize| {
            let mut words = lower[*at..].split(|letter| is_padding(letter) || letter == ',');
            words.next().is_some_and(|word| is_among(word, COUNTERS))
        };
        let at = starts.find(is_at_counter)?;

        let prefix = line[..at].trim_end_matches(is_padding);
        let layout = Self {
            prefix: prefix.to_owned(),
            has_commas: lower[at..].contains(',') && !lower[at..].contains(BORDERS),
        };
        let text = layout.with_borders(&line[at..]).to_lowercase();
        // After other text, only aligned words are a header.
        let is_aligned = text.contains(BORDERS) || text.trim_end().contains("  ");
        let is_header = prefix.is_empty() || is_aligned && !is_column(prefix);
        Some((layout, header(&text).filter(|_| is_header)?))
    }

    /// The line as it would be without this layout. One with another prefix keeps that.
    pub(super) fn plain<'a>(&self, line: &'a str) -> Cow<'a, str> {
        let text = self.without_prefix(line).unwrap_or(line);
        let is_sentence = text.trim_start().starts_with(char::is_alphabetic) && text.contains(", ");
        match is_sentence {
            true => text.into(),
            false => self.with_borders(text),
        }
    }

    fn with_borders<'a>(&self, text: &'a str) -> Cow<'a, str> {
        match self.has_commas {
            true => text.replace(',', "\t").into(),
            false => text.into(),
        }
    }

    fn without_prefix<'a>(&self, line: &'a str) -> Option<&'a str> {
        let is_digit = |letter: char| letter.is_ascii_digit();
        let (mut rest, mut is_in_number) = (line, false);
        for letter in self.prefix.chars() {
            if !is_digit(letter) {
                rest = rest.strip_prefix(letter)?;
            } else if !is_in_number {
                rest = rest.strip_prefix(is_digit)?.trim_start_matches(is_digit);
            }
            is_in_number = is_digit(letter);
        }
        Some(rest)
    }
}

/// Whether the text before a counter is rather the name of another column, such as `model` or `| fold`, than a prefix.
fn is_column(prefix: &str) -> bool {
    let is_plain =
        |letter: char| letter.is_alphabetic() || " _".contains(letter) || BORDERS.contains(&letter);
    prefix.chars().all(is_plain) && !["INFO", "DEBUG"].iter().any(|level| prefix.contains(level))
}
