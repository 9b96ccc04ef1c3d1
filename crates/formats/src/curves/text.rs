//! Results in lines that were written for people, such as `iter 40: loss 2.31`.
//!
//! Only a number that directly follows the name of a result counts. The other words of a line tell its kind, so that the
//! losses of a batch, an epoch and a test do not end up in one curve.

mod simplify;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::{Captures, Regex};

use self::simplify::simplified;
use super::boxes::{Boxes, Read};
use super::json;
use super::names::{is_among, is_result, is_split, may_have_result, parts, split_field};
use super::steps::{Curves, Position, Steps};
use crate::events::Scalar;

/// Longer lines are data or settings.
const MAX_LINE_BYTES: usize = 1_000;
/// Without a counter, a line with more numbers lists settings.
const MAX_VALUES_WITHOUT_COUNTER: usize = 8;
/// Kinds of finished progress bars in one epoch.
const MAX_SUMMARIES: usize = 64;
/// Words of log prefixes and units, which are no part of a name.
const NOISE: &str = "info debug warning warn root am pm utc ms us sec secs seconds min it samples batches steps eta \
    mon tue wed thu fri sat sun jan feb mar apr may jun jul aug sep oct nov dec";
/// After one of these, a name is part of a sentence.
const PROSE: &str = "with the to from of at and a an in for than by on is was if";
const RATES: [&str; 2] = ["lr", "learning_rate"];

fn compiled(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the tests compile every pattern")
}

/// It repeats the results of an earlier run or epoch.
static RESTORED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?:loaded|loading|resum\w+|restor\w+)(?: \w+){0,3}? (?:checkpoint|ckpt|model|weights|from)\b",
    )
});
static COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(?:^|[ \t|,;:(\[*>=-])(?<name>epoch|ep|global[_ ]step|step|iteration|iter|itr|batch|update|episode|round)(?:\((?<split>\w+)\))? *(?<sign>[:=#]?) *\[? *(?<value>\d{1,3}(?:,\d{3})+\b|\d+(?:\.\d+)?(?:e\+?\d+|k)\b|\d+)(?<rest>\.\d+|[a-z]+)?(?: *(?:/|of) *(?<total>\d+))?",
    )
});
/// `100/600`, and at the start of a line `[3]`, `[3, 2000]` and `3 |`.
static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)^\[? *(\d+)(?:, +(\d+))?(?:\]| \|)|(?:^|[\[(|]) *(\d+) */ *(\d+)(?:[\]) ]|$)")
});
static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?<name>[a-z][\w@/.()'-]*(?: +[a-z][\w@/.()'-]*)*?)(?:[ \t]*[:=][ \t]*|[ \t]+)(?:tensor\(|np\.float\d+\(|\[ *)?(?:\d+/\d+ (?:\(|= ))?(?<value>[-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|nan\b|inf\b))",
    )
});

/// Reads the lines of one program.
#[derive(Debug, Default)]
pub(super) struct TextCurves {
    steps: Steps,
    curves: Curves,
    /// The last epoch and step that were printed. They apply to lines that have none.
    epoch: Option<i64>,
    step: Option<i64>,
    is_resumed: bool,
    /// The previous line named a place in a traceback, so this one is source code.
    pub(super) is_source: bool,
    /// The epoch of the last finished progress bar with results, and the first total of each kind in that epoch.
    summaries: (Option<i64>, BTreeMap<Vec<String>, Option<i64>>),
    /// A heading such as `Validation`, which describes the next results.
    heading: Option<String>,
    pub(super) boxes: Boxes,
}

impl TextCurves {
    pub(super) fn new(is_resumed: bool) -> Self {
        let steps = if is_resumed {
            Steps::resumed()
        } else {
            Steps::default()
        };
        Self {
            steps,
            is_resumed,
            ..Self::default()
        }
    }

    pub(super) fn continue_metrics(&mut self, earlier: BTreeSet<String>) {
        self.curves.earlier = earlier;
    }

    pub(super) const fn is_full(&self) -> bool {
        self.curves.is_full
    }

    pub(super) fn read(&mut self, line: &str) -> Vec<Scalar> {
        match self.boxes.read(line) {
            Read::Other => self.read_line(line),
            Read::Part => Vec::new(),
            Read::Complete(step, values) => {
                let words = ["table".to_owned()];
                let add = |(name, value): (String, f64)| {
                    self.curves.add(&name, &words, Some(step), value)
                };
                values.into_iter().filter_map(add).collect()
            }
        }
    }

    fn read_line(&mut self, line: &str) -> Vec<Scalar> {
        let is_source = std::mem::replace(
            &mut self.is_source,
            line.trim_start().starts_with("File \"") || line.contains("Warning: "),
        );
        // The state of an unfinished progress bar depends on timing.
        let is_unfinished = line.contains("%|") && !line.contains("100%|");
        if is_source && line.starts_with(' ')
            || is_unfinished
            || line.len() > MAX_LINE_BYTES
            || line.contains("Namespace(")
        {
            return Vec::new();
        }
        let line = line.to_ascii_lowercase();
        if !may_have_result(line.as_bytes()) || RESTORED.is_match(&line) {
            return Vec::new();
        }
        let (
            Counters {
                own,
                is_setting,
                fraction,
            },
            line,
        ) = take_counters(&simplified(&line));
        let has_counter = own != Position::default();
        let (mut values, mut words) = values_in(&line, has_counter);
        // Steps are whole, so a curve of epochs shows where these points are.
        let fraction = fraction.filter(|_| !has_counter && !values.is_empty());
        values.extend(fraction.map(|epoch| ("epoch".to_owned(), epoch)));
        if values.is_empty() {
            self.read_announcement(own, is_setting, &line);
            return Vec::new();
        }
        self.epoch = own.epoch.or(self.epoch);
        let heading = self
            .heading
            .take()
            .filter(|_| !has_counter && !parts(&line).any(is_split));
        words.extend(heading.or_else(|| split_field(&line).map(str::to_owned)));
        let is_indented = line.starts_with([' ', '\t']);
        if is_indented && !has_counter && self.epoch.or(self.step).is_none() {
            return Vec::new();
        }

        let step = self.step_of(own).filter(|_| fraction.is_none());
        words.extend(match (own.step, own.epoch) {
            (Some(_), _) => Some("step".to_owned()),
            (None, epoch) => epoch.map(|_| "epoch".to_owned()),
        });
        if self.is_second_summary(own, &words) {
            words.push("after_epoch".to_owned());
        }
        let mut scalars = Vec::new();
        for (at, (name, value)) in values.iter().enumerate() {
            let repeats = values[..at]
                .iter()
                .filter(|(other, _)| other == name)
                .count();
            let words = [
                words.clone(),
                Vec::from_iter((repeats > 0).then(|| (repeats + 1).to_string())),
            ]
            .concat();
            scalars.extend(self.curves.add(name, &words, step, *value));
        }
        scalars
    }

    /// Whether it is a finished progress bar like an earlier one of this epoch. Keras prints an evaluation as it prints an epoch.
    fn is_second_summary(&mut self, own: Position, words: &[String]) -> bool {
        if own.total.is_none() || own.total != own.step || self.epoch.is_none() {
            return false;
        }
        if self.summaries.0 != self.epoch {
            self.summaries = (self.epoch, BTreeMap::new());
        }
        let totals = &mut self.summaries.1;
        if let Some(total) = totals.get(words) {
            // tqdm draws a finished bar twice, so one that names its epoch is another only if its total differs.
            return own.epoch.is_none() || *total != own.total;
        }
        if totals.len() < MAX_SUMMARIES {
            totals.insert(words.to_vec(), own.total);
        }
        false
    }

    /// A line without results, and without its counters. It may say where the next ones belong.
    fn read_announcement(&mut self, own: Position, is_setting: bool, line: &str) {
        let words = Vec::from_iter(
            parts(line)
                .filter(|word| word.starts_with(char::is_alphabetic) && !is_among(word, NOISE)),
        );
        let is_start = ["start", "begin", "train"]
            .iter()
            .any(|word| line.contains(word));
        if let Some(epoch) = own.epoch {
            let follows = epoch <= 1 || self.is_resumed || self.epoch == Some(epoch - 1);
            // As in `No improvement since epoch 1`.
            let looks_back = Some(epoch) < self.epoch && words.len() >= 3 && !is_start;
            if (follows || !is_setting) && !looks_back {
                (self.epoch, self.heading) = (Some(epoch), None);
            }
        }
        let Some(split) = words
            .iter()
            .rfind(|word| is_split(word) && !word.starts_with("train"))
        else {
            return;
        };
        if own.total.is_none() && self.epoch.is_none() {
            self.step = self.step.max(own.step);
        }
        let is_heading =
            words.len() <= 5 && !is_start && !line.contains(|letter: char| letter.is_ascii_digit());
        self.heading = is_heading.then(|| (*split).to_owned());
    }

    fn step_of(&mut self, own: Position) -> Option<i64> {
        let position = Position {
            epoch: self.epoch,
            ..own
        };
        // Finished progress bars without an epoch all show the same count.
        if position.epoch.is_none()
            && own.total.is_some()
            && own.total == own.step
            && self.step.is_none()
        {
            return None;
        }
        let step = self.steps.of(position);
        self.step = step.filter(|_| own.step.is_some()).or(self.step);
        step.or(self.step)
    }
}

struct Counters {
    own: Position,
    /// The epoch is written like a setting.
    is_setting: bool,
    /// An epoch such as 1.5.
    fraction: Option<f64>,
}

/// The counters in the text before a dict.
pub(super) fn position_in(text: &str) -> Position {
    take_counters(&simplified(&text.to_ascii_lowercase())).0.own
}

/// `1,000`, `1e+06` or `1.5k`.
fn number(found: Option<regex::Match<'_>>) -> Option<i64> {
    let text = found?.as_str().replace(',', "").replace('k', "e3");
    json::whole(&text.parse::<f64>().ok()?.into()) // The patterns match only numbers.
}

/// The counters of a line, and the line without them.
fn take_counters(line: &str) -> (Counters, String) {
    let mut fraction = None;
    let (mut position, mut is_setting, mut is_global) = (Position::default(), false, false);
    let rest = COUNTER.replace_all(line, |found: &Captures<'_>| {
        let (name, value, total) = (
            &found["name"],
            number(found.name("value")),
            number(found.name("total")),
        );
        let is_size = name == "batch" && &found["sign"] == "=" && total.is_none();
        if found.name("rest").is_some() || is_size {
            // It is a fraction, or has a unit.
            let text = [
                &found["value"],
                found.name("rest").map_or("", |rest| rest.as_str()),
            ]
            .concat();
            fraction = fraction.or(text.parse().into_iter().find(|_| name == "epoch"));
        } else if ["epoch", "ep"].contains(&name) {
            position.epoch = position.epoch.or(value);
            is_setting = total.is_none() && !found["sign"].is_empty();
        } else if position.step.is_none() || name.starts_with("global") && !is_global {
            is_global = name.starts_with("global");
            (position.step, position.total) = (value, total.filter(|_| !is_global));
        }
        format!(
            "|{}|",
            found.name("split").map_or("", |split| split.as_str())
        )
    });
    if position.step.is_none() {
        let mut unnamed = Vec::new();
        for found in PROGRESS.captures_iter(&rest.replace("][", "] [")) {
            unnamed.extend(
                [1, 2]
                    .into_iter()
                    .filter_map(|group| Some((number(found.get(group))?, None))),
            );
            let fraction = number(found.get(3)).zip(number(found.get(4)));
            unnamed.extend(
                fraction
                    .filter(|(done, total)| done <= total)
                    .map(|(done, total)| (done, Some(total))),
            );
        }
        if position.epoch.is_none() && unnamed.len() > 1 {
            position.epoch = Some(unnamed.remove(0).0);
        }
        if let Some((step, total)) = unnamed.first() {
            (position.step, position.total) = (Some(*step), *total);
        }
    }
    (
        Counters {
            own: position,
            is_setting,
            fraction,
        },
        rest.into_owned(),
    )
}

/// The results of a line, and the words before the first of them.
fn values_in(line: &str, has_counter: bool) -> (Vec<(String, f64)>, Vec<String>) {
    let (mut values, mut words, mut split, mut end, mut count) =
        (Vec::new(), Vec::new(), None, 0, 0);
    let mut result_end = 0;
    for found in VALUE.captures_iter(line) {
        let whole = found.get(0).expect("a match has group 0");
        let (before, after) = (&line[end..whole.start()], &line[whole.end()..]);
        // In `0.11 loss 91.5 accuracy`, each value stands before its name.
        let previous = before
            .strip_suffix(' ')
            .and_then(|text| text.rsplit(' ').next());
        let follows_number =
            previous.is_some_and(|word| word.contains('.') && word.parse::<f64>().is_ok());
        if count == 0 && follows_number && !whole.as_str().contains([':', '=']) {
            return (Vec::new(), Vec::new());
        }
        (end, count) = (whole.end(), count + 1);
        for word in parts(before).filter(|word| {
            word.starts_with(char::is_alphabetic) && word.len() > 1 && !is_among(word, NOISE)
        }) {
            if is_split(word) {
                // Training is what a plain name means.
                split = Some(word).filter(|word| !word.starts_with("train"));
            }
            words.extend(values.is_empty().then(|| word.to_owned()));
        }
        let written = found.name("name").map_or("", |name| name.as_str());
        // In `0.8 (val) acc: 0.1`, the brackets belong to the value before.
        let closed = written
            .split_once(") ")
            .filter(|(label, _)| !label.contains('('));
        let written = closed.map_or(written, |(_, rest)| rest);
        // `min` is a unit after a number that is no result, and otherwise a minimum.
        let gap = line[result_end..whole.start()].trim_end();
        let is_unit = gap.ends_with(|letter: char| letter.is_ascii_digit());
        let written = (written.strip_prefix("min ").filter(|_| is_unit)).unwrap_or(written);
        split = written.split(' ').find(|word| is_split(word)).or(split);
        let text = &found["value"];
        let is_whole =
            text.bytes().all(|byte| byte.is_ascii_digit()) && !after.trim_start().starts_with('%');
        let is_option = before.ends_with("--") || before.ends_with(['\'', '"', '/', '.']);
        let is_in_list = line[..end - text.len()].trim_end().ends_with('[')
            && !after.trim_start_matches([' ', '%']).starts_with(']');
        let is_value = !is_option && !is_in_list && stands_alone(after);
        let name = name_of(written, has_counter).filter(|_| is_value && (has_counter || !is_whole));
        if let Some((name, value)) = name.zip(text.parse().ok()) {
            result_end = end;
            let has_split = RATES.contains(&name.as_str()) || parts(&name).any(is_split);
            let with_split = |split: &str| format!("{split}_{name}");
            // In `val loss 2.0 | loss 1.0`, the split describes only the first.
            split = split.filter(|split| {
                has_split || values.iter().all(|(known, _)| *known != with_split(split))
            });
            let name = (split.filter(|_| !has_split)).map_or(name.clone(), with_split);
            values.push((name, value));
        }
    }
    let has_result = values
        .iter()
        .any(|(name, _)| !RATES.contains(&name.as_str()));
    // A name without a value at the end shows that each value stands before its name.
    let rest = &line[end..];
    let is_reversed = rest.starts_with(' ')
        && !rest.trim().contains(' ')
        && is_among(rest.trim(), "loss acc accuracy");
    if !has_result || is_reversed || !has_counter && count > MAX_VALUES_WITHOUT_COUNTER {
        values.clear();
    }
    if !has_counter {
        values.retain(|(name, _)| !RATES.contains(&name.as_str()));
    }
    (values, words)
}

/// Whether a number is complete, and neither has a unit nor is part of a fraction, a list or a change.
fn stands_alone(after: &str) -> bool {
    let mut letters = after.chars();
    let goes_on = match (letters.next(), letters.next()) {
        (Some(',' | '.' | '-' | ':'), Some(next)) => next.is_ascii_digit(),
        (Some(first), _) => first.is_alphanumeric() || first == '_',
        (None, _) => false,
    };
    !goes_on
        && !["/", "* ", "->", "-->", "=>", "\u{2192}"]
            .iter()
            .any(|sign| after.trim_start().starts_with(sign))
}

/// The name of a result among the words before a number.
fn name_of(written: &str, has_counter: bool) -> Option<String> {
    let mut words: Vec<&str> = written
        .split(' ')
        .filter(|word| !word.is_empty() && (*word == "min" || !is_among(word, NOISE)))
        .collect();
    words.pop_if(|word| ["is", "of", "was"].contains(word));
    if let Some(at) = words.iter().rposition(|word| is_among(word, PROSE)) {
        words.drain(..=at);
        words.retain(|_| has_counter);
    }
    let name = words.join("_");
    // One short word may follow, as in `loss d` or `accuracy val`.
    let ends_in_result = match words[..] {
        [.., last] if is_result(last) => true,
        [.., result, last] => {
            is_result(result) && (last.len() <= 3 || is_split(last) || last == "estimate")
        }
        _ => false,
    };
    let is_code = !has_counter && ["return", "error", "err"].contains(&name.as_str());
    (ends_in_result && words.len() <= 4 && is_result(&name) && !is_code
        || RATES.contains(&name.as_str()))
    .then_some(name)
}

#[cfg(test)]
mod tests;
