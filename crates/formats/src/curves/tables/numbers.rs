//! The numbers in the cells of a table, as programs and spreadsheets write them.

use std::collections::HashMap;

/// Reads the cells of one CSV file. The file's decimal separator decides what `1,234` means; `1.234` is always a fraction.
pub(super) struct Numbers {
    delimiter: u8,
    /// That of the last cell which showed one.
    decimal: Option<char>,
    /// For each column, whether its first percentage or fraction of one was a percentage.
    percentages: HashMap<String, bool>,
}

/// Whether it may be a whole number whose thousands are separated by this character.
fn is_grouped(text: &str, separator: char) -> bool {
    let mut groups = text.trim_start_matches('-').split(separator);
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    let first = groups.next().unwrap_or_default();
    text.contains(separator)
        && (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && is_digits(first)
        && groups.all(|group| group.len() == 3 && is_digits(group))
}

fn without_unit(text: &str) -> &str {
    text.trim_start_matches('$').trim_end_matches('%').trim()
}

impl Numbers {
    pub(super) fn new(delimiter: u8) -> Self {
        Self {
            delimiter,
            decimal: None,
            percentages: HashMap::new(),
        }
    }

    /// Looks for the decimal separator in a row. Between commas it is always the point.
    pub(super) fn learn<'a>(&mut self, cells: impl Iterator<Item = &'a str>) {
        for text in cells.filter(|_| self.delimiter != b',') {
            let shows = |separator: &char| {
                text.contains(*separator)
                    && !is_grouped(text, *separator)
                    && text.replacen(',', ".", 1).parse::<f64>().is_ok()
            };
            // Whole numbers such as `2.0` also occur among decimal commas.
            let found = ['.', ',']
                .into_iter()
                .find(shows)
                .filter(|_| !text.ends_with(".0"));
            self.decimal = found.or(self.decimal);
        }
    }

    /// Whether the cell could be read as a number that is 1,000 times as large or as small. Other cells are only a hint: `0,1` may be a list.
    pub(super) fn is_guess(&self, text: &str) -> bool {
        let text = without_unit(text);
        let separator = if self.decimal == Some(',') { '.' } else { ',' };
        self.delimiter != b','
            && is_grouped(text, separator)
            && text.matches(separator).count() == 1
    }

    /// Whether a column has now had both a percentage and a fraction of one.
    pub(super) fn mixes_units(&mut self, column: &str, text: &str) -> bool {
        let is_percentage = text.ends_with('%');
        let is_fraction = text.starts_with("0.") && !text.trim_matches(['0', '.']).is_empty();
        match self.percentages.get(column) {
            _ if !is_percentage && !is_fraction => false,
            Some(first) => *first != is_percentage,
            None => self
                .percentages
                .insert(column.to_owned(), is_percentage)
                .is_some(),
        }
    }

    pub(super) fn read(&self, text: &str) -> Option<f64> {
        let text = without_unit(text);
        // Anything else is not a number, which the caller reports.
        let number = match self.decimal {
            Some('.') if is_grouped(text, ',') => text.replace(',', "").parse(),
            Some(',') if is_grouped(text, '.') && text.matches('.').count() > 1 => {
                text.replace('.', "").parse()
            }
            _ if self.delimiter != b',' => text.replacen(',', ".", 1).parse(),
            _ => text.parse(),
        };
        number.ok().or_else(|| wrapped_number(text))
    }

    /// A step is a whole number, so any separator in `1.199` or `1,199` is that of thousands.
    pub(super) fn read_step(&self, text: &str) -> Option<f64> {
        match is_grouped(text, ',') || self.delimiter == b';' && is_grouped(text, '.') {
            true => self.read(&text.replace(['.', ','], "")),
            false => self.read(text),
        }
    }
}

/// The one number in `0.7`, `70%`, `[0.7]`, `np.float32(0.7)` or `tensor(0.7, device='cuda:0')`.
pub(super) fn wrapped_number(text: &str) -> Option<f64> {
    let call = text.strip_suffix(')').and_then(|call| call.split_once('('));
    let inner = match call {
        Some((function, arguments)) => {
            let is_known =
                ["tensor", "metatensor", "array"].contains(&function.to_ascii_lowercase().as_str());
            let mut arguments = arguments.split(',');
            let first = arguments.next()?;
            let has_one = arguments.all(|keyword| keyword.contains('='));
            (has_one && (is_known || function.starts_with("np."))).then_some(first)?
        }
        None => text.trim_suffix('%'),
    };
    inner.trim_matches(['[', ']', ' ']).parse().ok()
}

/// Whether a cell holds a measurement in some form, such as `3 px`, `0.5±0.1` or `Decimal('1.5')`, unlike a date, a path or a sentence.
pub(super) fn has_measurement(text: &str) -> bool {
    const MAX_WORDS: usize = 5;
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || "._-/".contains(letter);
    let words = || {
        text.split(|letter| !is_part(letter))
            .filter(|word| !word.is_empty())
    };
    let is_number = |word: &str| {
        let number = word.trim_end_matches(char::is_alphabetic);
        number.parse::<f64>().is_ok() && (number == word || number.contains('.'))
    };
    let is_first = !text.contains(':') && text.split([' ', ',', '/']).next().is_some_and(is_number);
    let names = words().filter(|word| word.starts_with(char::is_alphabetic));
    let is_time = text.starts_with(char::is_numeric) && text.contains(':');
    names.count() <= MAX_WORDS
        && !is_time
        && (is_first || words().any(|word| word.contains('.') && is_number(word)))
}
