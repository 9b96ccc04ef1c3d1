//! Notations of numbers.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::text::compiled;

/// `1,234.5` or `52,000`.
static THOUSANDS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)([ \t:=]-?[1-9]\d{0,2}(?:,\d{3})+)(\.\d|,? |[\t|]|\r?$)"));
/// `[1,000/2,000]`.
static PROGRESS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)[\[( ] *\d{1,3}(?:,\d{3})* ?/ ?\d{1,3}(?:,\d{3})+\b"));
/// It shows that the other commas of its line may be decimal too.
static DECIMAL_COMMA: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)[ \t:=]-?0,\d\d"));
/// The separator of `2'934`, or a narrow space in its place. A plain space is certain only as in `step 1 000` and `step 1 500 loss`.
static DIGIT_SEPARATOR: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"([0-9])['\x{a0}\x{2009}\x{202f}]([0-9]{3})|((?:step|iter|iteration|batch|update|episode|epoch)[ :=]+(?:[0-9]+ ?/ ?)?[0-9]+) (0[0-9]{2})(?-u:\b)|((?:step|iter|iteration)[ :=]+[0-9]{1,3}) ([0-9]{3}(?:: | \| | loss))",
    )
});
/// `1.5 x 10^-3`.
static POWER: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\d) ?(?:x|\*|(?u:\x{d7})) ?10(?:\^|\*\*)\(?([-+]?\d+)\)?"));

/// `5万` and `step 4 x 1000`.
static MULTIPLE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"([0-9])万|((?:step|iter|iteration)[ :=]+[0-9]+) ?[x*×] ?1(0+)(?-u:\b)")
});

/// `step 4 million` and `step 2 k |`.
static SPELLED_MULTIPLE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)((?:step|iter|iteration)[ :=]+[0-9.]+) (?:(m)illion\b|(k)( ?[|,]| loss))")
});

/// A number without the separators of its digits.
pub(in crate::curves) fn plain_number(text: &str) -> String {
    plain(&format!(" {text}")).split_off(1)
}

/// Removes separators of digits, and writes powers of ten with `e`.
pub(in crate::curves::text) fn plain(line: &str) -> String {
    let with_exponent = |found: &Captures<'_>| match found.get(1) {
        Some(digit) => format!("{}e4", digit.as_str()),
        None => format!("{}e{}", &found[2], found[3].len()),
    };
    let line = SPELLED_MULTIPLE.replace_all(line, "$1$2$3$4");
    let mut line = MULTIPLE.replace_all(&line, with_exponent).into_owned();
    while DIGIT_SEPARATOR.is_match(&line) {
        line = DIGIT_SEPARATOR
            .replace_all(&line, "$1$2$3$4$5$6")
            .into_owned();
    }
    if DECIMAL_COMMA.is_match(&line) {
        return line;
    }
    let line = PROGRESS.replace_all(&line, |found: &Captures<'_>| found[0].replace(',', ""));
    let line = THOUSANDS.replace_all(&line, |found: &Captures<'_>| {
        found[1].replace(',', "") + &found[2]
    });
    POWER.replace_all(&line, "${1}e$2").into_owned()
}
