//! Finds the printed numbers that look like results and are in no curve.
//!
//! It compares each line with the values that were taken from it, and shares no grammar with the readers. So it also notices a
//! phrasing that they misread, since the real value is then left over.

mod counts;
mod pending;
mod ratios;
mod remarks;

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use regex::Regex;

use super::names::{
    ends_in_result, has_named_fraction, is_among, is_evaluation, is_result, is_setting, is_split,
    may_have_unknown_result, parts,
};
use super::text::{MAX_COUNTED_LINE_BYTES, compiled, normalized, without_other_numbers};

/// Kinds of lines that get a warning. One block of settings or of evaluation results may take a dozen.
const MAX_WARNINGS: usize = 20;
/// Numbers in one warning.
const MAX_QUOTED: usize = 6;
/// Kinds of lines whose numbers are remembered.
const MAX_SHAPES: usize = 1_000;
/// Between the name of a result and its number.
const MAX_WORDS_AFTER_NAME: usize = 4;
const COUNTERS: &str = "epoch ep iter iteration itr batch episode round fold trial seed";
/// Their numbers become part of a name.
const GROUPS: &str = "top fold trial seed class rank run split task client";
const UNITS: &str = "s ms us ns sec secs second seconds min mins minutes m h hours it iter batch batches step steps samples \
    examples im img imgs image images tok tokens fps x b kb mb gb g mib gib";
/// Beside those of settings, these words name numbers that are no results.
const OTHER_NUMBERS: &str = "lr learning epsilon elapsed eta took spent taken dur duration runtime remaining speed throughput fps data mem memory \
    progress pid ms sec gpu cpu util usage wps wpb ups bsz gb wall";
/// These name settings, but also quantities that a model learns, which then change from line to line.
const LEARNED: &str = "lambda alpha beta gamma weight factor threshold target";
/// Without a counter, these may be part of a message or of source code.
const AMBIGUOUS: &str = "error err return cost map ap ar precision score";

static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(?<number>(?:\d+(?:\.\d+)*|\.\d+)(?:e[-+]?\d+)?|\b(?:nan|inf)\b)|(?<word>[a-z_][\w@/.-]*)|[,;|:=\t]",
    )
});
/// As in `loss-0.5`, which would otherwise be one word.
static JOINED: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([a-z])-(\d+\.\d+(?:[ ,;|]|$))"));
/// As in `acc0.535` and `f10.535`. Shorter fractions are thresholds, as in `ap0.75`.
static GLUED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)((?:^|[ ,;|])(?:f1|[a-z_]+))(\d+\.\d{3,})\b((?u:[^._])|$)"));
/// As in `agreement...0.535`.
static DOTS: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([a-z])\.\.+(\d)"));
/// As in `('loss', 0.5)`.
static PAIR: LazyLock<Regex> = LazyLock::new(|| compiled(r"(\('[^']+'),"));
/// It repeats results that other lines report, or is a layer of a printed model.
static REMARK: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^ +\(\w+\): |\b(?:improv|decreas|increas|(?:reduc|adjust)ing learning|sav(?:ed|ing)|stopp)",
    )
});

/// A number that no point has.
struct Unused<'a> {
    /// Its place among the numbers of its line.
    slot: usize,
    text: &'a str,
    /// It follows the name of a result that got no value.
    is_named: bool,
    /// As in `45/50`.
    is_in_ratio: bool,
    /// It is named like a setting, so it counts only if it changes.
    is_setting: bool,
}

/// The name of a result whose value is still to come.
#[derive(Default)]
struct OpenName {
    /// Where the numbers after it start, among the unused ones.
    first: usize,
    words: usize,
    signs: usize,
}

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

    /// Warns once of a printed row that does not fit its header, or has no counter.
    pub(super) fn see_unclear_row(&mut self, line: &str) {
        if !std::mem::replace(&mut self.has_unclear_row, true) {
            self.warnings.push(format!(
                "no curve has the numbers in the table row `{:.160}`; --metric-pattern can read them",
                line.trim()
            ));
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
        if !is_of_results && !may_have_unknown_result(plain.as_bytes()) {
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
            && has_named_fraction(plain.as_bytes());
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
    PAIR.replace_all(&plain, "$1:").into_owned()
}

/// Whether a number has more significant digits than settings have.
pub(super) fn is_long(number: &str) -> bool {
    !number.contains('e') && number.trim_matches(['-', '0', '.']).len() > 3
}

/// The line without its digits, and those of its numbers that could be results or counters and are not among `used`.
fn scan<'a>(line: &'a str, used: &[f64], has_counter: bool) -> (String, Vec<Unused<'a>>) {
    let (mut shape, mut unused) = (String::new(), Vec::<Unused<'a>>::new());
    let (mut name, mut last_word, mut slot) = (None::<OpenName>, "", 0);
    let mut is_unit = false;
    for token in TOKEN.captures_iter(line) {
        let whole = token.get(0).expect("a match has group 0");
        let text = whole.as_str();
        if token.name("number").is_none() {
            // The unit of a duration changes with its value.
            let kind = if is_among(text, "us ms") { "s" } else { text };
            shape.extend(kind.chars().filter(|letter| !letter.is_ascii_digit()));
            if !matches!(text, ":" | "=") {
                let before = line[..whole.start()].trim_end();
                is_unit =
                    text == "steps" && before.ends_with(|letter: char| letter.is_ascii_digit());
                last_word = text;
            }
            name = after_token(name, text, has_counter, unused.len())
                .or_else(|| after_verb(text, &line[..whole.start()], unused.len()));
            continue;
        }

        shape.push('#');
        slot += 1;
        let Ok(value) = text.parse::<f64>() else {
            continue; // It is a version or an address.
        };
        let is_same = |other: &f64| other.abs().total_cmp(&value).is_eq();
        if used.iter().any(is_same) && !line[whole.end()..].starts_with('k') {
            // Numbers between a name and its value are part of the name.
            let first = name.take().map_or(unused.len(), |name| name.first);
            let mut between = unused.split_off(first);
            between.retain_mut(|number| {
                number.is_named = false;
                !number.is_in_ratio || number.text.contains('.')
            });
            unused.append(&mut between);
            continue;
        }
        let (before, after) = (&line[..whole.start()], &line[whole.end()..]);
        let is_in_ratio = before.ends_with('/') || after.starts_with('/');
        let is_fraction =
            !text.bytes().all(|byte| byte.is_ascii_digit()) || is_percentage(before, after);
        // Where the points are merely counted, a whole number may be their step or their group.
        let may_count =
            !has_counter && !used.is_empty() && !is_in_ratio && !is_among(last_word, GROUPS);
        // A number of steps is whole.
        let is_unit = is_unit || last_word == "steps" && text.contains('.');
        let is_other = names_no_result(last_word, is_unit, before);
        let is_count = may_count
            && !is_fraction
            && parts(last_word).any(|part| is_counter(part.trim_end_matches('s')));
        // As in `epoch 1 errors: 91`.
        let is_only_field = has_counter && used.is_empty() && is_tally(last_word, before);
        let is_setting = is_other
            && name.is_none()
            && has_counter
            && !used.is_empty()
            && may_be_learned(last_word, text);
        // An error has the unit of its target, as in `MAE: 0.67m`.
        let is_adjacent = |name: &OpenName| name.words == 0 && name.first == unused.len();
        if (!has_unit(after) || name.as_ref().is_some_and(is_adjacent))
            && !is_incidental(before, text, after, name.is_some())
            && (name.is_some()
                || is_count
                || is_setting
                || !is_other && (is_fraction || may_count || is_only_field))
        {
            unused.push(Unused {
                slot,
                text: &line[whole.start() - usize::from(ends_with_minus(before))..whole.end()],
                is_named: name.is_some(),
                is_in_ratio,
                is_setting,
            });
        }
        // A counter names one number, whereas a duration also names its mean, as in `time 0.5 (0.4)`.
        if is_counter(last_word) || after.starts_with(": ") {
            last_word = "";
        }
    }
    (shape, unused)
}

/// Whether the number between these texts is a count of parameters as in `1.2 K`, a format, a bar's progress, the best epoch, or a large step.
fn is_incidental(before: &str, number: &str, after: &str, has_name: bool) -> bool {
    let field = before.trim_end_matches([' ', ':', '=']);
    let is_large_step = (after.starts_with('k') || number.contains("e+"))
        && ["step", "steps", "iter"]
            .iter()
            .any(|name| field.ends_with(name));
    !has_name && (after.starts_with(" k ") || field.ends_with("best epoch") || is_large_step)
        || before.ends_with("{:")
        || after.starts_with("%|")
}

fn may_be_learned(name: &str, number: &str) -> bool {
    let mut stems = parts(name).map(|part| part.trim_end_matches(char::is_numeric));
    number.contains('.') && stems.any(|stem| is_among(stem, LEARNED))
}

/// Whether the text ends with the sign of a number, unlike a hyphen.
fn ends_with_minus(text: &str) -> bool {
    text.strip_suffix('-')
        .is_some_and(|rest| rest.ends_with([' ', ':', '=', '(', '[']))
}

fn is_counter(word: &str) -> bool {
    word.ends_with("step") || is_among(word, COUNTERS)
}

/// A count of this name is a result even if it only grows.
fn is_success(name: &str) -> bool {
    let endings = ["correct", "solved", "wins", "won", "successes"];
    parts(name)
        .last()
        .is_some_and(|last| endings.contains(&last))
        || name.ends_with("correct")
}

/// Whether the text `before` a whole number ends with `word` and a sign, as a field other than a counter does.
fn is_tally(word: &str, before: &str) -> bool {
    let name = before.trim_end().strip_suffix([':', '=']);
    !word.is_empty()
        && !parts(word).any(is_counter)
        && name.is_some_and(|name| name.trim_end().ends_with(word))
}

/// In `accuracy for class: plane is 49.6`, the verb refers to the result at the start of the field.
fn after_verb(token: &str, before: &str, unused: usize) -> Option<OpenName> {
    let starts_with_result = || {
        let field = before.rsplit([',', ';', '|']).next().unwrap_or_default();
        let mut words = parts(field).take(3);
        words.any(|word| is_result(word) && !is_among(word, AMBIGUOUS))
    };
    (is_among(token, "is was") && starts_with_result()).then(|| OpenName {
        first: unused,
        ..OpenName::default()
    })
}

/// Whether the number between these texts is a field such as `valid: 51%`, unlike the progress in `[50%]` or `epoch 1: 50%`.
fn is_percentage(before: &str, after: &str) -> bool {
    let has_name = before
        .trim_end_matches([' ', ':', '='])
        .ends_with(char::is_alphabetic);
    has_name && after.starts_with('%') && !after.starts_with("%|")
}

/// Whether `word`, the last of the text `before` a number, makes that a setting or a duration.
pub(super) fn names_no_result(word: &str, is_unit: bool, before: &str) -> bool {
    // In `loss over 100 steps: 0.4`, the word is the unit of the number before it.
    is_setting(word) && !is_unit && !may_be_measured(word)
        || parts(word).any(|part| is_among(part, OTHER_NUMBERS) || part == "epoch")
        || word.ends_with("/s")
        || word.ends_with("/sec")
        || word == "norm" && before.contains("grad")
        || word == "rate" && is_rate_of_setting(before)
        || word == "to"
            && [" rate to ", "lr to "]
                .iter()
                .any(|end| before.ends_with(end))
}

/// Whether a name with a word of settings may be that of a result, as `sharpe_ratio` is.
fn may_be_measured(name: &str) -> bool {
    ends_in_result(name)
        || name.contains('@')
        || ["n-", "k-", "loss_"]
            .iter()
            .any(|start| name.starts_with(start))
        || parts(name).any(|part| part.starts_with("coef") || is_among(part, "ratio margin delta"))
}

/// Whether the `rate` that ends this text is a setting or a speed, unlike a success rate.
fn is_rate_of_setting(text: &str) -> bool {
    let kind = Vec::from_iter(parts(text)).into_iter().nth_back(1);
    kind.is_none_or(|kind| {
        !kind.starts_with(char::is_alphabetic)
            || is_among(kind, "learning learn exploration dropout frame data")
    })
}

/// The name that is open after a word or a sign. `unused` numbers came before it.
fn after_token(
    name: Option<OpenName>,
    token: &str,
    has_counter: bool,
    unused: usize,
) -> Option<OpenName> {
    let token = token.trim_end_matches('.');
    // In `loss=mse`, the second word is the value.
    let is_value = (name.as_ref()).is_some_and(|name| name.signs > 0 && name.first == unused);
    if !is_value && is_result(token) && (has_counter || !is_among(token, AMBIGUOUS)) {
        let first = name.map_or(unused, |name| name.first);
        return Some(OpenName {
            first,
            ..OpenName::default()
        });
    }
    let mut name = name?;
    match token {
        "," | ";" | "|" => return None,
        ":" | "=" => name.signs += 1,
        _ if is_setting(token) || is_among(token, COUNTERS) => return None,
        // In `loss=mse dropout=0.25`, the second sign starts another field.
        _ if name.signs > 0 && !is_wrapper(token) => return None,
        _ => name.words += 1,
    }
    (name.words <= MAX_WORDS_AFTER_NAME).then_some(name)
}

/// Whether it is the type that Python prints around a number, as in `np.float64(0.4)`.
fn is_wrapper(token: &str) -> bool {
    token.contains("tensor") || token.starts_with("np.") || is_among(token, "array decimal")
}

fn has_unit(after: &str) -> bool {
    let after = after.trim_prefix(' ');
    let mut words = after.split(|letter: char| !letter.is_ascii_alphabetic());
    let unit = words.next().unwrap_or_default();
    // In `0.5 step 3`, the word starts another field.
    let rest = after[unit.len()..].trim_start_matches([' ', ':', '=']);
    // So it does in `0.5 g_loss` and `0.5 k@10`.
    let is_in_name = rest.starts_with(['_', '@']) && !rest.starts_with("_per");
    let is_rate = rest.starts_with("/s");
    (is_among(unit, UNITS) || is_rate)
        && !is_in_name
        && !rest.starts_with(|letter: char| letter.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    /// The warnings for two lines of this form, in which `N` is 1 and then 2.
    fn warnings(form: &str) -> Vec<String> {
        let mut metrics = LineMetrics::default();
        for number in ["1", "2"] {
            for text in form.replace('N', number).lines() {
                if metrics.skips(text.as_bytes(), true, 0) {
                    continue;
                }
                metrics.read(Line::plain(text));
            }
        }
        metrics.take_warnings()
    }

    /// Lines, and the numbers that their warning quotes.
    const UNREAD: &[(&str, &str)] = &[
        ("epoch N val loss 0.5 -> 0.4", "0.5, 0.4"),
        ("epoch N val loss 0.5k", "0.5"),
        ("It: N, Loss: 0.5, Lambda_1: 0.6N, beta: 0.9", "0.62"),
        ("epoch N val loss 0.5, acc 9/10", "9, 10"),
        ("epoch N accuracy 5-shot: 0.3", "5, 0.3"),
        (r#"{"test_acc": 0.9, "seed": 1}"#, "0.9"),
        (
            r#"{"step": N, "dice": [0.5, 0.25], "shape": [2, 3]}"#,
            "the numbers in dice",
        ),
        (
            "loss 0.5\nThe error of ['low', 'high'] is [0.006785 0.008396]",
            "0.006785, 0.008396",
        ),
        (
            "loss 0.5\n{'dice': np.float64(0.41), 'TP': np.float32(0.0), 'TN': np.float64(358.0), 'FP': np.float32(2.0), 'FN': np.float64(30.0), 'threshold': 0.5, 'latency': 0.0, 'a': 1, 'b': 2}",
            "0.41",
        ),
        ("Got 91N / 1000 correct (91.N0)", "91.20"),
        ("Epoch N loss-0.9", "0.9"),
        ("Epoch N : 9N / 500", "92"),
        ("Epoch N loss 0.5\nTest: 900N / 10000", "9002"),
        ("Epoch N loss 0.5 correct 9N of 100", "91"),
        ("Epoch N acc 452/500 loss 0.1860", "452"),
        ("Epoch N loss 0.5\npassed 9N out of 100", "92"),
        ("-- Generation N --\n  Max 8N.0", "82.0"),
        ("agreement 0.N1 with the raters", "0.21"),
        ("Loss, mean of the last 100 steps: 2.4N", "2.42"),
        ("Accuracy for k=N: 44.3N% (+-3.5%)", "44.32"),
        ("K@5:0.N1 K@10:0.N3", "0.21, 0.23"),
        ("epoch N real: 0.N1 g_loss: 0.5", "0.21"),
        ("Epoch N errors: 9N", "92"),
        ("{'fdr': 0.25, 'tpr': 0.95, 'shd': 7}", "0.25, 7"),
        ("Epoch N: loss 0.4, correct 68N", "682"),
        ("Epoch N loss 0.4, SHD 9\nEpoch N loss 0.3, SHD 4", "4"),
        ("Episode N: cleared 68\nEpisode N: cleared 5", "5"),
        ("Epoch N loss delta 0.N", "0.2"),
        ("准确率0.617N", "0.6172"),
        ("loss 0.5\ntest l1 0.31", "0.31"),
        ("Epoch N loss 0.5\nagreement...0.617N", "0.6171"),
        ("Epoch N loss 0.5 F10.535", "0.535"),
        ("Epoch N loss 0.5 tau0.535, ap0.75 0.5", "0.535"),
        ("python eval.py --kl 0.5 seed=1 gave acc 0.9375", "0.9375"),
        ("epoch N acc 0.5, current_norm_ed : 0.3N", "0.32"),
        ("epoch N residual norm: 0.3N", "0.32"),
        ("Epoch N, Loss: 0.5, Train: 6N%, Valid: 5N%", "62, 52"),
        ("Epoch N loss 0.5 MAE: 0.67m", "0.67"),
        ("loss N50 0.35", "150, 0.35"),
        ("AUC (<65): 0.83", "65, 0.83"),
        ("  accuracy: 0.93", "0.93"),
        (r#"{"test_acc": 0.85, "seed": 1}"#, "0.85"),
        ("loss array([0.25, 0.5])", "0.25"),
        ("epoch N loss 0.5 tau -0.N", "-0.2"),
        ("epoch N | rec 14.71, adv 0.6N, loss 21.5", "14.71, 0.61"),
        ("Epoch N hits@1/3: 0.N1/0.N3 MRR 0.5", "0.21, 0.23"),
        ("Test scores: (0.0, 16.667)", "16.667"),
        ("test\tmae\trmse\nmean\t0.68\t0.64", "the numbers"),
        (
            "| model | acc | f1 |\n|---|---|---|\n| ours | 0.68 | 0.64 |",
            "the numbers",
        ),
        ("Epoch N: 2.7N", "2.72"),
        ("target_acc: 0.N", "0.2"),
        ("Error (n-MPJPE): 25N.7 mm", "252.7"),
        ("epoch N loss 0.5 loss_size 0.N", "0.2"),
        ("k-nn: 0.N", "0.2"),
        ("J-index: 0.N", "0.2"),
        ("purity = 0.N", "0.2"),
        ("Accuracy for class: plane is 49.6 %", "49.6"),
        ("Recall for label: dog was 0.75", "0.75"),
        ("dropout: 0.25\nloss 0.5\nTest MASE: 0.41", "0.41"),
        ("mse:0.0678, mase:0.267, dropout:0.25", "0.267"),
        ("Iteration N, inertia 54.2N.", "54.22"),
        ("row correct: ['9N.5', '4N.5']", "92.5, 42.5"),
        ("hits = [0.N 0.5]", "0.2"),
        ("准确率：0.N", "0.2"),
        ("Точность: 0.N", "0.2"),
        ("cure_rate: 0.N", "0.2"),
        ("Evaluation over 10 episodes: -14.N", "-14.1"),
        ("Average loss over the last 100 steps: 0.N", "0.2"),
        ("N00: acc 0.5", "200"),
        ("site N auc 0.5", "2"),
        ("num_steps: N00, loss: 0.5", "200"),
        ("epochs_done N loss 0.5", "2"),
        ("loss N00: 0.9", "200"),
        ("epoch loss acc\nN 0.5", "the numbers"),
        (
            "{'step': N, 'loss': 0.5, 'acc': [0.25, 0.75]}",
            "0.25, 0.75",
        ),
    ];

    #[test]
    fn a_result_that_no_curve_gets_is_named_with_its_line() {
        for (form, numbers) in UNREAD {
            let found = warnings(form);
            let start = format!("no curve has {numbers} ");
            assert!(
                matches!(&found[..], [only] if only.starts_with(&start)),
                "{form}: {found:?}"
            );
        }
    }

    #[test]
    fn a_whole_number_that_is_rounded_gets_one_warning() {
        for (form, count) in [
            ("metric: sum=9007199254740993 step=N", 1),
            (r#"{"step": N, "sum": -9007199254740993}"#, 1),
            ("metric: sum=9007199254740992 loss=1e30 step=N", 0),
        ] {
            assert_eq!(warnings(form).len(), count, "{form}");
        }
    }

    #[test]
    fn durations_settings_and_remarks_get_no_warning() {
        for form in [
            "iter N: loss 2.3N, time 1N.5ms, lr 0.00N, grad norm 0.N",
            "2026-03-01 10:00:0N,123 INFO epoch N/9 loss=-1,234.5 (0.Ns) 1N.5 it/s mem: 1.N GB",
            "9/9 [=====] - 1s 1Nms/step - loss: 0.N - val_acc: 0.5",
            "Test set: Average loss: 0.0N, Accuracy: 980N/10000 (98%)",
            "Epoch N: val_loss improved from 0.5N to 0.4N, saving model to m-0.4N.h5",
            "epoch N mAP (IoU=0.5): 0.6N",
            "loss=mse dropout=0.25 loss_weight=0.75",
            "  box_loss: 0.5",
            "{'loss': 'mse', 'dropout': 0.25}",
            "HTTP error 404",
            "Epoch: [0]  [N/5]  img/s: 2N.504304  loss: 1.8023",
            "loss 0.5\nadam_beta2=0.999,",
            "steps: N.5k, reward: 2\niter N.0e+03 loss 0.5",
            "epoch N loss 0.5\n*** Best Val Loss: 2.4N Best Test Loss: 3.0N Best epoch N",
            "python train.py --dice 0.N25 --top1 -1 'kl=0.N25' data/x loss=0.N",
            "Hits @3: 0.41N",
            "Total time spent: 0.978N",
            "Epoch N [N0%] loss 0.5, gpu 9N%",
            "epoch N learning rate: 0.0N",
            "Time: 1.N, elapsed=2.N, size: 3.N MB",
            "│ 1N │ train_loss │ MeanMetric │      0 │ train │",
            "N | net.layer.N | Linear | 1.N K | train",
            "Loss after N00 iterations: 0.7",
            "[N] train-rmse:0.5N+0.0N",
            "Removing ckpt/eN-val_loss=0.3N.pt",
            "[Info] Start training from score -0.125",
            "epoch N | ms/batch 1N.5 | loss 0.5",
            "ERROR: Python 3.11 is too old",
            "{'loss': 0.N, 'grad_norm': 1.N, 'epoch': 0.N}",
            "Downloading: 1N.5%",
            "Epoch: N, Steps: N40, seen: N00 samples",
            "epoch N loss 0.5, 1N.5 samples_per_second",
            "loss 0.5\n  (drop): Dropout(p=0.N, inplace=False)",
            "Epoch[N] Time cost=1N.5",
            "Epoch 1 loss 0.5\nTest: [N00/500]",
            "Epoch 1 loss 0.5\nEvaluating N0 of 100",
            "Epoch 9N / 100\nstep 10N of 500",
            "Finished training it 2N/60 of epoch 0, loss 0.5",
            "Updating learning rate to 0.00N",
            "Python 3.11 with torch 2.1, took 1.N s",
            "Class mAP50): 100%|###|",
            "Epoch N loss 0.5, tokens N000",
            "loss 0.5\nm.py:7N: DeprecationWarning: This will error in future. (Deprecated NumPy 1.25.)",
            "Epoch N loss 0.5, patience 3\nEpoch N loss 0.5, patience 0",
        ] {
            assert_eq!(warnings(form), [""; 0], "{form}");
        }
    }
}
