//! Finds the printed numbers that look like results and are in no curve.
//!
//! It compares each line with the values that were taken from it, and shares no grammar with the readers. So it also notices a
//! phrasing that they misread, since the real value is then left over.

mod counts;
mod pending;
mod ratios;
mod remarks;
mod scan;

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use regex::Regex;

pub(super) use self::scan::names_no_result;
use self::scan::{Unused, scan};
use super::names::{
    has_named_fraction, has_named_quantity, is_among, is_evaluation, is_result, is_setting,
    is_split, may_have_unknown_result, parts,
};
use super::text::{MAX_COUNTED_LINE_BYTES, compiled, normalized, without_other_numbers};

/// Kinds of lines that get a warning. One block of settings or of evaluation results may take a dozen.
const MAX_WARNINGS: usize = 20;
/// Numbers in one warning.
const MAX_QUOTED: usize = 6;
/// Kinds of lines whose numbers are remembered.
const MAX_SHAPES: usize = 1_000;
/// As in `loss-0.5`, which would otherwise be one word.
static JOINED: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([a-z])-(\d+\.\d+(?:[ ,;|]|$))"));
/// As in `acc0.535` and `f10.535`. Shorter fractions are thresholds, as in `ap0.75`.
static GLUED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)((?:^|[ ,;|])(?:f1|[a-z_]+))(\d+\.\d{3,})\b((?u:[^._])|$)"));
/// As in `agreement...0.535`.
static DOTS: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([a-z])\.\.+(\d)"));
/// As in `perte 0,52`.
static DECIMAL_COMMA: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([ :=]0),(\d\d)"));
/// As in `('loss', 0.5)`.
static PAIR: LazyLock<Regex> = LazyLock::new(|| compiled(r"(\('[^']+'),"));
/// It repeats results that other lines report, or is a layer of a printed model.
static REMARK: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^ +\(\w+\): |\b(?:improv|decreas|increas|(?:reduc|adjust)ing learning|sav(?:ed|ing)|stopp)",
    )
});

#[derive(Debug, Default)]
pub(super) struct Unread {
    /// For each line without its digits, the unused numbers that it first had, by their place.
    shapes: HashMap<String, HashMap<usize, String>>,
    reported: BTreeSet<String>,
    lists: BTreeSet<String>,
    /// A line has given points, so the settings have been printed.
    pub(super) has_results: bool,
    has_rounded: bool,
    has_unclear_row: bool,
    counts: counts::Counts,
    ratios: ratios::Ratios,
    pub(super) remarks: remarks::Remarks,
    pub(super) pending: pending::Pending,
    pub(super) warnings: Vec<String>,
}

impl Unread {
    /// Whether a line without the name of a result may have one. Once the training has begun, any fraction beside a word may be.
    pub(super) fn may_be_unknown(&self, line: &[u8]) -> bool {
        static FRACTION: LazyLock<regex::bytes::Regex> = LazyLock::new(|| {
            regex::bytes::Regex::new(r"(?-u)\d(?:\.\d|e-\d| ?%)").expect("the tests compile it")
        });
        // These are part of a printed array.
        const OF_ARRAYS: &str =
            "tensor metatensor array device cuda mps dtype torch float32 float64 grad fn inf nan";
        let is_name = |word: &str| {
            word.starts_with(char::is_alphabetic)
                && !is_among(word, OF_ARRAYS)
                && !word.contains("ackward")
        };
        let has_name = || !line.is_ascii() || parts(&String::from_utf8_lossy(line)).any(is_name);
        may_have_unknown_result(line) || self.has_results && FRACTION.is_match(line) && has_name()
    }

    /// Warns of a field that holds a list of numbers.
    pub(super) fn see_list(&mut self, name: Option<String>) {
        if let Some(name) = name.filter(|_| self.lists.len() < MAX_WARNINGS)
            && self.lists.insert(name.clone())
        {
            let remedy = "give each a field of its own";
            self.warnings.push(format!(
                "no curve has the numbers in {name:.100} and lists like it; {remedy}"
            ));
        }
    }

    /// For the values of a box that gives no points.
    pub(super) fn see_fields(&mut self, values: &[(String, f64)]) {
        for (name, value) in values {
            self.see(&format!("{name}: {value}"), &[], false);
        }
    }

    /// Warns once of a printed row that does not fit its header, or has no counter.
    pub(super) fn see_unclear_row(&mut self, line: &str) {
        if !std::mem::replace(&mut self.has_unclear_row, true) {
            let warning = format!(
                "no curve has the numbers in the table row `{:.160}`; --metric-pattern can read them",
                line.trim()
            );
            let cells = line.split([' ', '\t', '|', ',']);
            let numbers = Vec::from_iter(cells.filter(|cell| cell.contains('.')));
            match numbers.iter().any(|number| is_long(number)) {
                true => self.pending.add(warning, &numbers),
                false => self.warnings.push(warning),
            }
        }
    }

    /// Warns once if `value` is the rounded form of a whole number in `line`.
    pub(super) fn see_rounding(&mut self, line: &str, value: f64) {
        if self.has_rounded || value.abs() < 2_f64.powi(53) {
            return;
        }
        let exact = format!("{:.0}", value.abs());
        let is_rounded = |text: &&str| *text != exact && text.parse() == Ok(value.abs());
        if let Some(text) = line
            .split(|letter: char| !letter.is_ascii_digit())
            .find(is_rounded)
        {
            self.has_rounded = true;
            self.warnings.push(format!(
                "metrics are 64-bit floats, so {text:.60} is recorded as {exact:.60} (shown once)"
            ));
        }
    }

    /// Warns of an unused number that follows the name of a result, or that changes between lines of one kind.
    pub(super) fn see(&mut self, line: &str, used: &[f64], has_counter: bool) {
        if self.reported.len() == MAX_WARNINGS || line.len() > MAX_COUNTED_LINE_BYTES {
            return;
        }
        self.has_results |= !used.is_empty();
        let plain = with_separate_numbers(line);
        // In a later column, a split is the mode of a layer, as in Lightning's summary of a model.
        let has_split = plain.split('|').take(3).flat_map(parts).any(is_split);
        let has_result = parts(&plain).any(|part| is_result(part) || part == "correct");
        let is_of_results = has_counter || !used.is_empty() || has_split || has_result;
        if !is_of_results && !self.may_be_unknown(plain.as_bytes()) {
            return;
        }
        let (shape, unused) = scan(&plain, used, has_counter);
        if used.is_empty() && REMARK.is_match(&plain) {
            return self
                .remarks
                .see(shape, line, results_in_remark(&plain, &unused));
        }
        if self.reported.contains(&shape) {
            return;
        }
        if unused.iter().all(|one| one.is_setting) {
            let ratio = self.ratios.result_in(&plain, used);
            let whole = || {
                self.counts
                    .result_in(has_counter.then_some(plain.as_str())?, used)
            };
            if let Some(count) = ratio.or_else(whole) {
                return self.report(shape, line, &[count], used);
            } else if unused.is_empty() {
                return;
            }
        }

        if self.shapes.len() == MAX_SHAPES {
            self.shapes.clear();
        }
        let is_late_field = self.has_results
            && used.is_empty()
            && (!self.shapes.contains_key(&shape) || unused.iter().any(|one| is_long(one.text)))
            && has_field(&plain, has_counter);
        let is_of_evaluation =
            has_split && parts(&plain).any(is_evaluation) && !parts(&plain).any(is_setting);
        let is_late_evaluation = is_of_evaluation && self.has_results && used.is_empty();
        let is_late_result = self.has_results && has_result;
        // A dict with settings gives no points.
        let is_of_dict = !has_counter && !used.is_empty() && line.trim_end().ends_with('}');
        let first = self.shapes.entry(shape.clone()).or_default();
        let is_suspect = |number: &&Unused<'_>| {
            let earlier = first.entry(number.slot);
            let has_changed = earlier.or_insert_with(|| number.text.to_owned()) != number.text;
            // Settings are mostly round numbers.
            let digits = number.text.trim_matches(['-', '0', '.']).len();
            let is_round = digits < 2;
            // Final results are printed only once.
            let is_beside_result =
                (!used.is_empty() || is_of_evaluation || is_late_result && is_long(number.text))
                    && (digits > 2 || digits > 1 && is_late_evaluation)
                    && number.text.contains('.');
            let is_named =
                number.is_named && (has_counter || !is_round || parts(&plain).any(is_split));
            has_changed
                || !number.is_setting
                    && (is_of_dict || is_beside_result || is_late_field || is_named)
        };
        let mut numbers = Vec::from_iter(unused.iter().filter(is_suspect).map(|one| one.text));
        if !numbers.is_empty() {
            // This kind of line gets no second warning.
            if has_counter && !used.is_empty() {
                let is_quoted = |one: &&Unused<'_>| !one.is_setting || numbers.contains(&one.text);
                numbers = Vec::from_iter(unused.iter().filter(is_quoted).map(|one| one.text));
            }
            self.report(shape, line, &numbers, used);
        }
    }

    fn report(&mut self, shape: String, line: &str, numbers: &[&str], used: &[f64]) {
        let more = if numbers.len() > MAX_QUOTED {
            ", and more"
        } else {
            ""
        };
        // What was taken instead may be the wrong number.
        let taken = match Vec::from_iter(used.iter().map(|value| format!("{value:?}"))).join(", ") {
            values if values.is_empty() => values,
            values => format!(" (that line's points are {values:.200})"),
        };
        let warning = format!(
            "no curve has {:.200}{more} from `{:.160}` and lines like it{taken}; --metric-pattern can read them",
            numbers[..numbers.len().min(MAX_QUOTED)].join(", "),
            line.trim()
        );
        // A short number equals some logged value too easily.
        match (numbers.iter().flat_map(|number| number.split('e').next())).all(is_long) {
            true => self.pending.add(warning, numbers),
            false => self.warnings.push(warning),
        }
        self.reported.insert(shape);
        if self.reported.len() == MAX_WARNINGS {
            let last = "further kinds of lines are not checked for numbers that no curve has";
            self.warnings.push(last.to_owned());
        }
    }
}

/// Whether a line has a named fraction. Beside a counter, a percentage may be progress.
fn has_field(line: &str, has_counter: bool) -> bool {
    let may_have_quantity = !has_counter && line.contains([':', '=']) && line.contains('.');
    has_named_fraction(line.as_bytes()) || may_have_quantity && has_named_quantity(line.as_bytes())
}

fn results_in_remark(plain: &str, unused: &[Unused<'_>]) -> Vec<f64> {
    let is_of_result =
        plain.split([' ', ':', '\'']).any(is_result) && !plain.trim_start().starts_with('(');
    let fractions = unused
        .iter()
        .filter(|one| is_of_result && one.text.contains('.'));
    Vec::from_iter(fractions.flat_map(|one| one.text.parse()))
}

/// The line in lower case, with a space between each name and its number.
fn with_separate_numbers(line: &str) -> String {
    let plain = without_other_numbers(&normalized(line).replace('│', "|"));
    let plain = JOINED.replace_all(&plain, "$1 $2");
    let plain = GLUED.replace_all(&plain, "$1 $2$3");
    let plain = DOTS.replace_all(&plain, "$1: $2");
    let plain = DECIMAL_COMMA.replace_all(&plain, "$1.$2");
    PAIR.replace_all(&plain, "$1:").into_owned()
}

/// Whether a number has more significant digits than settings have.
pub(super) fn is_long(number: &str) -> bool {
    !number.contains('e') && number.trim_matches(['-', '0', '.']).len() > 3
}

#[cfg(test)]
mod tests;
