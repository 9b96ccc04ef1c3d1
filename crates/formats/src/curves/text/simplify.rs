//! Rewrites common phrasings of a lower-case line into the form `name: value`.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::compiled;
use crate::curves::names::{is_among, is_result, is_split};

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\d{1,4}[-/]\d\d?([-/]\d{2,4})?[ T])?\d\d?:\d\d(:\d\d([.,]\d+)?)?")
});
/// A line of the COCO evaluation, which has its settings between the name and the value.
static COCO: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^ *average \w+ +\((a[pr])\) @\[ iou=([\d.:]+) *\| area= *(\w+) \| maxdets= *(\d+) \]",
    )
});
/// The range of thresholds in `mAP@0.5:0.95`.
static THRESHOLDS: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)(\.50?):(0?\.95)\b"));
/// The samples behind a percentage, as in `90% (45/50)`, which are no progress.
static CORRECT: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)% *\(\d+/\d+\)"));
/// `1,234.5`. Without the fraction it may be a list.
static THOUSANDS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)[ \t:=]-?\d{1,3}(?:,\d{3})+\.\d"));
/// `Accuracy of the network on the 10000 test images:`.
static PHRASE: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(accuracy|loss|error) (?:of|on) ((?:\w+ ){0,8}\w+) ?:"));
static INDEX: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(top|fold|trial|seed|class|rank|run|split|task|client)[ :=#]+(\d+)(/\d+)?([ :,|\])])",
    )
});
/// `loss 2: 0.5`, where the first number is part of the name.
static NUMBERED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b([a-z][\w/]*) (\d+(?:\.\d+)?)( ?[:=] *(?:[-+]?\d*\.\d|nan\b|\d+ ?%))")
});
/// `loss at step 100: 0.5`.
static AT_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^([a-z][a-z_/ ]*?) (?:at|in|after|for) ((?:(?:epoch|step|iteration|iter|batch|episode) \d+,? ?){1,2})(?::|=|is )",
    )
});
/// `accuracy train: 0.9 test: 0.8`, where one name stands for both values.
static TWO_SPLITS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(\w+):? (train\w*) ?[:=] *([-+.\de]+%?),? +(\w+) ?[:=]"));

/// Removes the time, and joins to their names the numbers that belong to those.
pub(super) fn simplified(line: &str) -> String {
    let line = COCO.replace(line, "$1@$2/$3/$4");
    let line = THRESHOLDS.replace_all(&line, "$1-$2");
    let line = CORRECT.replace_all(&line, "% |");
    let line = TIME.replace_all(&line, "|");
    let line = THOUSANDS.replace_all(&line, |found: &Captures<'_>| found[0].replace(',', ""));
    let line = PHRASE.replace(&line, |found: &Captures<'_>| {
        let words = Vec::from_iter(found[2].split(' ').filter(|word| {
            !is_among(word, "the model network on of set data images samples")
                && word.parse::<u64>().is_err()
        }));
        match words[..] {
            [split] if is_split(split) => format!("{split} {}:", &found[1]),
            _ => found[0].to_owned(),
        }
    });
    let line = TWO_SPLITS.replace_all(&line, |found: &Captures<'_>| {
        let (whole, [name, first, value, second]) = found.extract();
        match is_result(name) && is_split(first) && is_split(second) {
            true => format!("{name}_{first}: {value} | {name}_{second}:"),
            false => whole.to_owned(),
        }
    });
    let line = AT_COUNTER.replace(&line, "$2 | $1: ");
    let line = NUMBERED.replace_all(&line, |found: &Captures<'_>| match is_result(&found[1]) {
        true => format!("{}_{}{}", &found[1], &found[2], &found[3]),
        false => found[0].to_owned(),
    });
    let line = INDEX.replace_all(&line, |found: &Captures<'_>| {
        let gap = if &found[1] == "top" { "" } else { " |" };
        format!("{}{}{gap}{}", &found[1], &found[2], &found[4])
    });
    line.into_owned()
}
