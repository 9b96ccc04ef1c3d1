//! Splits the text of a table into rows of named cells.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::groups::{NAME_COLUMNS, group_of};
use super::header::{delimiter_of, is_next_header, make_unique, names_in, own_counter, with_level};
use super::numbers::{Numbers, has_measurement, wrapped_number};
use super::summaries::Summaries;
use super::{STEP_COLUMNS, TRAINER_STATE, stem_and_extension};
use crate::curves::json;
use crate::curves::names::{is_among, is_result, split_of_flag};
use crate::table;

/// The cells of one row.
#[derive(Default)]
pub(super) struct Row {
    /// From 1.
    pub(super) line: u64,
    pub(super) numbers: Vec<(String, f64)>,
    pub(super) texts: Vec<(String, String)>,
    /// The kind of what is wrong with it, and a description.
    pub(super) fault: Option<(&'static str, String)>,
}

impl Row {
    /// The number in a column, ignoring case.
    pub(super) fn number(&self, column: &str) -> Option<f64> {
        let mut numbers = self.numbers.iter();
        let (_, number) = numbers.find(|(name, _)| name.eq_ignore_ascii_case(column))?;
        Some(*number)
    }

    pub(super) fn remove(&mut self, column: &str) {
        self.numbers
            .retain(|(name, _)| !name.eq_ignore_ascii_case(column));
    }

    fn faulty(line: u64, kind: &'static str, text: String) -> Self {
        Self {
            line,
            fault: Some((kind, text)),
            ..Self::default()
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    TrainerState,
    JsonLines,
    /// The `monitor.csv` of Gym and Stable-Baselines3.
    Episodes,
    Csv {
        delimiter: u8,
        is_step_log: bool,
        /// An unnamed first column counts epochs, as where pandas saves the history of Keras.
        has_epoch_index: bool,
    },
}

impl Format {
    pub(super) fn of(path: &str, text: &str) -> Self {
        if path.ends_with(TRAINER_STATE) {
            return Self::TrainerState;
        }
        if text.starts_with('#')
            && text
                .lines()
                .nth(1)
                .is_some_and(|line| line.starts_with("r,l,t"))
        {
            return Self::Episodes;
        }
        // A comment above the header does not show the delimiter.
        let comments = text
            .split_inclusive('\n')
            .take_while(|line| line.starts_with('#'));
        let rest = &text[comments.map(str::len).sum()..];
        let has_header = rest
            .trim_start_matches([' ', '"'])
            .starts_with(char::is_alphabetic);
        let delimiter = delimiter_of(if has_header { rest } else { text });
        let header = table::rows(text, delimiter).next();
        let has = |list: &str| {
            let mut names = header.iter().flat_map(table::Row::cells);
            names.any(|name| is_among(&name.to_ascii_lowercase(), list))
        };
        let has_groups = has("split phase fold") || has(NAME_COLUMNS) && has("value");
        let is_step_log =
            stem_and_extension(path) == ("metrics", "csv") && has("step") && !has_groups;
        // XGBoost and LightGBM cross-validate with a row for each round.
        let is_of_rounds = header.as_ref().is_some_and(|header| {
            let mut names = header.cells().skip(1).peekable();
            names.peek().is_some()
                && names.all(|name| {
                    ["-mean", "-std", "-stdv"]
                        .iter()
                        .any(|end| name.ends_with(end))
                })
        });
        let stem = stem_and_extension(path).0.to_ascii_lowercase();
        let has_epoch_index = (stem.contains("history") || is_of_rounds)
            && !header.iter().flat_map(table::Row::cells).any(is_counter);
        let is_object = |line: &str| line.starts_with('{') && json::read(line).is_some();
        match !is_step_log && text.lines().any(is_object) {
            true => Self::JsonLines,
            false => Self::Csv {
                delimiter,
                is_step_log,
                has_epoch_index,
            },
        }
    }

    pub(super) const fn is_step_log(self) -> bool {
        matches!(
            self,
            Self::Csv {
                is_step_log: true,
                ..
            }
        )
    }

    /// A quoted cell may span lines, so the row of an open quote may still be written, and the text ends before it. In a final text,
    /// the first line of that row is emptied instead, and its number is returned.
    pub(super) fn without_open_quotes(
        self,
        text: &str,
        is_final: bool,
    ) -> (Cow<'_, str>, Option<usize>) {
        let Self::Csv { delimiter, .. } = self else {
            return (text.into(), None);
        };
        let Some(start) = open_row(text, delimiter) else {
            return (text.into(), None);
        };
        let (before, row) = text.split_at(start);
        if !is_final {
            return (before.into(), None);
        }
        let rest = &row[row.find('\n').unwrap_or(row.len())..];
        (
            format!("{before}{rest}").into(),
            Some(before.lines().count() + 1),
        )
    }

    pub(super) fn rows<'a>(self, text: &'a str) -> Box<dyn Iterator<Item = Row> + 'a> {
        match self {
            Self::TrainerState => Box::new(history_rows(text)),
            Self::Episodes => Box::new(episode_rows(text)),
            Self::JsonLines => {
                let lines = (1..)
                    .zip(text.lines())
                    .filter(|(_, text)| is_object_line(text));
                Box::new(lines.map(|(line, text)| match json::read(text) {
                    Some(object) => object_row(line, &object),
                    None => Row::faulty(
                        line,
                        "json",
                        format!("line {line} is not valid JSON, and is skipped"),
                    ),
                }))
            }
            Self::Csv {
                delimiter,
                has_epoch_index,
                ..
            } => {
                let stand_in =
                    has_epoch_index.then(|| own_counter(text, delimiter).unwrap_or_default());
                let is_index = stand_in.as_ref().is_some_and(String::is_empty);
                let rows = csv_rows(text, delimiter, stand_in);
                if is_index {
                    Box::new(with_index_faults(rows))
                } else {
                    Box::new(rows)
                }
            }
        }
    }
}

/// Marks the rows at which an index that stands for the epoch goes on into another fold or seed, as after `pd.concat`.
fn with_index_faults(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    let mut previous = None;
    rows.map(move |mut row| {
        let (group, index) = (group_of(&row), row.number("epoch"));
        if previous.as_ref().is_some_and(|(other, last)| *other != group && index > *last) {
            let text = format!(
                "it has no epoch column, so its steps are its row numbers, which go on into another group in line {}; add such a column",
                row.line
            );
            row.fault.get_or_insert(("index", text));
        }
        previous = index.map(|_| (group, index)).or(previous.take());
        row
    })
}

/// An indented line may also be part of a larger document.
pub(super) fn is_object_line(line: &str) -> bool {
    line.starts_with('{') || line.trim_start().starts_with('{') && json::read(line).is_some()
}

/// Where the row starts whose quote is open at the end. A quote opens a cell only at its start, and two inside it stand for one.
fn open_row(text: &str, delimiter: u8) -> Option<usize> {
    let (mut start, mut is_quoted, mut may_open) = (0, false, true);
    for (at, byte) in text.bytes().enumerate() {
        if byte == b'"' && (is_quoted || may_open) {
            (is_quoted, may_open) = (!is_quoted, true);
        } else {
            may_open = byte == delimiter || byte == b'\n';
        }
        if byte == b'\n' && !is_quoted {
            start = at + 1;
        }
    }
    is_quoted.then_some(start)
}

fn history_rows(text: &str) -> impl Iterator<Item = Row> {
    let entries = match json::read(text).and_then(|mut state| state.remove("log_history")) {
        Some(Value::Array(entries)) => entries,
        _ => Vec::new(),
    };
    (1..).zip(entries).filter_map(|(line, entry)| {
        let mut row = object_row(line, entry.as_object()?);
        for (name, _) in row.numbers.iter_mut().filter(|(name, _)| name == "step") {
            STEP_COLUMNS[0].clone_into(name);
        }
        Some(row)
    })
}

/// Each row has the reward, length and end time of an episode. Its step is the episode's number: each environment has its own file,
/// so the lengths do not add up to the steps of the training.
fn episode_rows(text: &str) -> impl Iterator<Item = Row> {
    let mut episode = 0.0;
    csv_rows(&text[text.find('\n').unwrap_or(0)..], b',', None).map(move |mut row| {
        episode += 1.0;
        row.remove("t");
        for (name, _) in &mut row.numbers {
            match name.as_str() {
                "r" => "episode_reward".clone_into(name),
                "l" => "episode_length".clone_into(name),
                _ => {}
            }
        }
        row.numbers.push(("episode".to_owned(), episode));
        row
    })
}

fn object_row(line: u64, object: &Map<String, Value>) -> Row {
    let fields = json::fields(object, &|_| false);
    let mut row = Row {
        line,
        numbers: fields.values,
        ..Row::default()
    };
    let inner = object.iter().flat_map(|(outer, value)| {
        let members = value.as_object().into_iter().flatten();
        members.filter_map(move |(name, value)| Some((format!("{outer}/{name}"), value.as_str()?)))
    });
    for (name, text) in inner.filter(|(_, text)| has_measurement(text)) {
        if row.number(&name).is_none() {
            row.texts.push((name, text.to_owned()));
        }
    }
    for (name, value) in object {
        let text = match value {
            Value::String(text) if row.number(name).is_none() => text.clone(),
            Value::Array(_) => value.to_string(),
            Value::Bool(flag) if split_of_flag(name, &flag.to_string()).is_some() => {
                flag.to_string()
            }
            _ => continue,
        };
        // Other strings of digits are identifiers.
        let number = (is_counter(name) || is_result(&name.to_ascii_lowercase()))
            .then(|| wrapped_number(&text));
        match number.flatten().or_else(|| written_count(name, &text)) {
            Some(number) => row.numbers.push((name.clone(), number)),
            None => row.texts.push((name.clone(), text)),
        }
    }
    if let Some(name) = fields.list.filter(|name| row.number(name).is_none()) {
        row.fault = Some((
            "list",
            format!(
                "{name:.100} and lists like it give no curves; give each number a field of its own"
            ),
        ));
    }
    make_unique(row.numbers.iter_mut().map(|(name, _)| name));
    row
}

/// The count in a cell of a counter's column, such as `1/3` or `Epoch 1`.
fn written_count(column: &str, text: &str) -> Option<f64> {
    let text = is_counter(column).then(|| text.to_ascii_lowercase())?;
    let text = text.trim_start_matches(&column.to_ascii_lowercase());
    let text = text.trim_matches([' ', '_', ':', '[', ']']);
    let (count, total) = text.split_once('/').unwrap_or((text, text));
    let [count, total] = [count, total].map(|part| part.trim().parse::<u32>().ok());
    count.filter(|_| count <= total).map(f64::from)
}

pub(super) fn is_counter(name: &str) -> bool {
    let mut counters = ["epoch"].iter().chain(&STEP_COLUMNS);
    counters.any(|counter| counter.eq_ignore_ascii_case(name))
}

fn csv_rows(text: &str, delimiter: u8, stand_in: Option<String>) -> impl Iterator<Item = Row> {
    let mut header: Vec<String> = Vec::new();
    // The header as it is written, until a row of values follows.
    let mut above = Vec::new();
    let mut numbers = Numbers::new(delimiter);
    let mut summaries = Summaries::default();
    table::rows(text, delimiter).filter_map(move |cells| {
        let (line, count) = (cells.line, cells.cells().count());
        if let Some(joined) = with_level(&std::mem::take(&mut above), &cells) {
            above = joined;
            header = names_in(above.clone(), stand_in.as_deref());
            return None;
        }
        if header.is_empty() || is_next_header(&cells, &header) {
            let had_counter = header.iter().any(|name| is_counter(name));
            above = Vec::from_iter(cells.cells().map(str::to_owned));
            header = names_in(above.clone(), stand_in.as_deref());
            let fault = || format!("line {line} starts another table, which has no step or epoch and is skipped");
            let is_skipped = had_counter && !header.iter().any(|name| is_counter(name));
            return is_skipped.then(|| Row::faulty(line, "header", fault()));
        }
        // R's `write.table` numbers the rows, in a column that the header lacks.
        if count == header.len() + 1 && cells.text(0) == "1" && text.lines().nth(1).is_some_and(|row| row.starts_with("\"1\"")) {
            header.insert(0, String::new());
        }
        let mut row = Row { line, ..Row::default() };
        if let Err(error) = cells.check_length(header.len()) {
            let has_counter = header.iter().any(|name| is_counter(name));
            let has_result = header.iter().any(|name| is_result(&name.to_ascii_lowercase()));
            let kind = if has_result { "long" } else { "extra" };
            row.fault = has_counter.then(|| (kind, format!("{error}. The row is skipped")));
            return Some(row);
        }

        if header.iter().skip(count).any(|name| !name.is_empty()) {
            let expected = header.len();
            let text = format!("line {line} has only {count} of {expected} cells, which are taken as the first columns");
            row.fault = Some(("short", text));
        }
        // The first may be pandas' index, or the time of a logger.
        let mut later = header.iter().zip(cells.cells()).skip_while(|(name, _)| name.is_empty());
        if let Some((_, text)) = later.find(|(name, text)| name.is_empty() && has_measurement(text)) {
            let fault = format!("{text:?} in line {line} gives no point, since its column has no name");
            row.fault = Some(("unnamed", fault));
        }
        numbers.learn(cells.cells());
        for (name, text) in header.iter().zip(cells.cells()) {
            if name.is_empty() || text.is_empty() {
                continue;
            }
            let is_step = is_counter(name) && !name.eq_ignore_ascii_case("epoch");
            let number = if is_step { numbers.read_step(text) } else { numbers.read(text) };
            if let Some(number) = number.filter(|_| !is_step && numbers.is_guess(text)) {
                row.fault = Some(("comma", format!("{text:?} in line {line} is ambiguous, and is read as {number}")));
            }
            if number.is_some() && numbers.mixes_units(name, text) {
                row.fault = Some(("units", format!("{name:?} has fractions and percentages, which are not converted")));
            }
            match number.or_else(|| written_count(name, text)) {
                Some(number) => row.numbers.push((name.clone(), number)),
                None => row.texts.push((name.clone(), text.to_owned())),
            }
        }
        let first = header.first().zip(cells.cells().next());
        if first.is_some_and(|(column, cell)| summaries.includes(&row, (column, cell))) {
            return Some(Row::faulty(line, "summary", format!("line {line} looks like a summary of other rows, and is skipped")));
        }
        Some(row)
    })
}

/// Whether a cell says that it has no value.
pub(super) fn is_missing(text: &str) -> bool {
    text.is_empty() || is_among(&text.to_ascii_lowercase(), "none null na n/a <na> - --")
}
