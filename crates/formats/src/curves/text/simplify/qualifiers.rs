//! Joins to the name of a result the numbers that qualify it, so that none is taken for its value.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::names::{is_among, is_result};
use crate::curves::text::{COUNTER, compiled};

/// Rates that are traded against each other by a threshold.
const RATES: &str =
    "sensitivity specificity recall precision tpr fpr tnr fnr ppv npv tar far frr fp fps fppi";

/// `5-shot acc`. A name cannot start with a digit.
static LEADING_NUMBER: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^|[ \t,|])((?:\d+-[a-z]+ )+)([a-z]\w*)( ?[:=]| +\d*\.\d)"));
/// `1px error` and `95% hausdorff`, where the number follows no name of its own. Before other names, a percentage is progress.
static LEADING_MEASURE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)((?:^|[,;|]|\d[:\]%]? |\b(?:train|val|test) ) *)(\d+(?:\.\d+)?(?:px|x|mm|cm|deg|nn|bit|%)) ([a-z]\w*)((?: distance)?(?: ?[:=]| +\d*\.\d))",
    )
});
/// `recall at 95% specificity` and `tpr at 0.1 fpr`, where the second name is only the operating point.
static OPERATING_POINT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b([a-z]\w*)( at | ?@ ?)(\d+(?:\.\d+)?)( ?%|) ([a-z]+)\b( ?[:=]|)")
});
/// `map@iou=0.5:`, `ap at iou 0.75 =` and `map (iou=0.5):`, where the first number is a condition.
static CONDITION: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b([a-z]\w*)(?: at | ?[@(\[] ?)([a-z]+) ?[= ] ?(\d*\.\d+|\d+ ?%)[)\]]?( ?[:=] *[-+]?(?:\.?\d|nan\b)| +\d*\.\d)",
    )
});

pub(super) fn with_conditions(line: &str) -> String {
    let line = OPERATING_POINT.replace_all(line, with_operating_point);
    CONDITION.replace_all(&line, with_condition).into_owned()
}

pub(super) fn with_leading_numbers(line: &str) -> String {
    let line = LEADING_MEASURE.replace_all(line, with_measure_last);
    LEADING_NUMBER
        .replace_all(&line, with_numbers_last)
        .into_owned()
}

fn with_operating_point(found: &Captures<'_>) -> String {
    let (whole, [name, link, level, percent, rate, sign]) = found.extract();
    // A count after `@` is a cut-off.
    let is_level = link == " at " || level.contains('.') || !percent.is_empty();
    let is_rate = is_among(rate, RATES)
        && (is_result(name) || is_among(name, RATES))
        && !name.ends_with("loss");
    match is_level && is_rate || !percent.is_empty() && !sign.is_empty() {
        true => format!("{name}@{level}_{rate}{sign}"),
        false => whole.to_owned(),
    }
}

fn with_measure_last(found: &Captures<'_>) -> String {
    let (whole, [before, measure, name, after]) = found.extract();
    match is_result(name) && (!measure.ends_with('%') || name.starts_with("hausdorff")) {
        true => format!("{before}{name}_{}{after}", measure.trim_suffix('%')),
        false => whole.to_owned(),
    }
}

/// Joins the words of [`CONDITION`] to the name, unless they are a counter.
fn with_condition(found: &Captures<'_>) -> String {
    let (whole, [name, word, limit, value]) = found.extract();
    let is_measure = is_result(name) || is_among(name, "fpr tpr fnr ppv npv");
    // In `loss (avg 0.5) 0.6`, the brackets may hold a value.
    let is_unclear = whole.contains(['(', '[']) && !value.contains([':', '=']);
    match !is_measure || is_unclear || COUNTER.is_match(&format!("{word} 1")) {
        true => whole.to_owned(),
        false => format!("{name}@{word}{}{value}", limit.trim_end_matches([' ', '%'])),
    }
}

/// Moves the words of [`LEADING_NUMBER`] behind the name.
fn with_numbers_last(found: &Captures<'_>) -> String {
    let (whole, [before, words, name, after]) = found.extract();
    let words = words.trim_end().replace('-', "").replace(' ', "_");
    match is_result(name) {
        true => format!("{before}{name}_{words}{after}"),
        false => whole.to_owned(),
    }
}
