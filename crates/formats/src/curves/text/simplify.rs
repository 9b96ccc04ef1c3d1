//! Rewrites common phrasings of a lower-case line into the form `name: value`.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::compiled;
use crate::curves::names::{is_among, is_result, is_split, parts};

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
/// `1,234.5` or `52,000`.
static THOUSANDS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)([ \t:=]-?[1-9]\d{0,2}(?:,\d{3})+)(\.\d|,? |[\t|]|\r?$)"));
/// The level of a confidence interval, which is no value of the name before it.
static INTERVAL: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b9[059] ?% ?(?:ci\b|conf\w*)"));
/// `1.5 x 10^-3`.
static POWER: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\d) ?(?:x|\*|(?u:\x{d7})) ?10(?:\^|\*\*)\(?([-+]?\d+)\)?"));
/// `recall at 95% specificity`, where the second name is only the operating point.
static OPERATING_POINT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b([a-z]\w*)(?: at | ?@ ?)(\d+(?:\.\d+)?) ?% ([a-z]+)( ?[:=])")
});
/// `test loss, test acc: [0.35, 0.88]`: a list of names, and then one of values.
static LISTS: LazyLock<Regex> = LazyLock::new(|| {
    let name = r"[a-z][\w@/-]*(?: [a-z][\w@/-]*){0,2}";
    let value = r"[-+]?(?:\d+\.?\d*(?:e[-+]?\d+)?|nan|inf)%?";
    compiled(&format!(
        r"(?-u)\b({name}(?:, ?{name})+) ?[:= ] *[\[(]? *({value}(?:(?:, *| +){value})+)( *[\])])?"
    ))
});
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
/// The same without a colon, as in `recall 20 0.75`.
static CUT_OFF: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b(recall|precision|ndcg|map|mrr|acc|accuracy) (\d+) (0?\.\d+(?:[ ,\r]|$))")
});
/// `loss at step 100: 0.5`.
static AT_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^([a-z][a-z_/ ]*?) (?:at|in|after|for) ((?:(?:epoch|step|iteration|iter|batch|episode) \d+,? ?){1,2})(?::|=|is )",
    )
});
/// `accuracy train: 0.9 test: 0.8` or `loss: train 0.25, val 1.25`, where one name stands for both values.
static TWO_SPLITS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(\w+):? (train\w*)(?: ?[:=] *| )([-+.\de]+%?),? +(\w+)(?: ?[:=] *| )([-+]?[.\d]|nan)",
    )
});
/// `train/val loss: 0.25/1.25`.
static SLASHED_SPLITS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b(train\w*)/(\w+) (\w+) ?[:= ] *(\d*\.\d[-+\de]*%?) ?/ ?(\d*\.\d)")
});
/// `loss train/val:`, which is `train/val loss:`.
static NAME_BEFORE_SPLITS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(\w+) \(?(train\w*/\w+)\)? ?([:=])"));
/// `loss 0.1 (val 0.9)`, or values with their splits after them: `loss 0.1 (train) 0.9 (val)` and `loss=0.9 [val]`.
static BRACKETED_SPLITS: LazyLock<Regex> = LazyLock::new(|| {
    let value = r"[-+]?(?:\d*\.?\d+(?:e[-+]?\d+)?|nan)%?";
    let labelled = format!(
        r" ?[(\[](?<first>\w+)[)\]](?:,? (?<other>{value}) ?[(\[](?<second>\w+)[)\]]|(?<end>[ \r]*$|[,;]))"
    );
    compiled(&format!(
        r"(?-u)\b(?<name>[a-z][\w@/-]*) ?[:= ] *(?<value>{value})(?: ?[(\[](?<split>\w+) ?[:= ] *(?<inner>{value})[)\]]|{labelled})"
    ))
});
/// `0.9 on the test set`, which is `0.9 (test)`.
static ON_SPLIT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\d%?) on (?:the )?(train\w*|val\w*|test|dev)(?: set| data)?([,;]| *\r?$)")
});
/// Counters that are not the line's own: `next eval at step 500`, and `best epoch 1` before another epoch.
static OTHER_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\bnext (?:\w+ ){0,2}(?:at|in) (?:step|epoch|iter\w*) \d+|\bbest[ _]epoch[ :=]+\d+((?u:.)*\bepoch[ :=]+\d)",
    )
});
/// The percentage of tqdm, after a description that ends in a value.
static FINISHED_BAR: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)(\.\d+): +100%\|"));
/// The parts before a total, as in `loss 0.5 + 0.25 = 0.75`.
static SUM: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)([:= ])(?:\d*\.\d+ ?\+ ?)+\d*\.\d+ ?= ?"));
/// `after 100 iterations`, which is `at iteration 100`.
static AFTER: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\bafter (\d+) (epoch|step|iteration|episode)s? ?:"));
/// `reward (last 100 episodes):`.
static WINDOW: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\w) ?\(last (\d+)(?: [a-z]+)?\)( ?[:=])"));
/// `LightGBM`'s `valid_0's l2:`. Elsewhere `l2` is a setting.
static NORM: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)('s l[12]):"));

/// Puts each value of [`LISTS`] beside its name. Lists that cannot be paired give nothing.
fn paired(found: &Captures<'_>) -> String {
    let names = Vec::from_iter(found[1].split(',').map(str::trim));
    let values = Vec::from_iter(found[2].split([',', ' ']).filter(|value| !value.is_empty()));
    // In `done, loss: 0.5 12 samples`, the second number belongs to what follows.
    let is_list = names.iter().filter(|name| is_result(name)).count() > 1
        || found[2].contains(',') && found.get(3).is_some()
        || found[2].contains(',') && values.iter().all(|value| value.contains('.'));
    if !is_list {
        return found[0].to_owned();
    }
    let Some(first) = names.len().checked_sub(values.len()) else {
        return "|".to_owned();
    };
    if names[..first].iter().any(|name| is_result(name)) {
        return "|".to_owned();
    }
    let pairs = names[first..].iter().zip(values);
    let pairs = pairs.map(|(name, value)| format!(" | {name}: {value}"));
    names[..first].join(", ") + &String::from_iter(pairs)
}

/// Puts each split of [`BRACKETED_SPLITS`] before the name.
fn with_split_first(found: &Captures<'_>) -> String {
    let text = |group: &str| found.name(group).map_or("", |text| text.as_str());
    let pairs = [
        (text("first"), text("value")),
        (text("second"), text("other")),
        (text("split"), text("inner")),
    ];
    let name = text("name");
    let is_known = |(split, _): &(&str, &str)| split.is_empty() || is_split(split);
    if !is_result(name) || parts(name).any(is_split) || !pairs.iter().all(is_known) {
        return found[0].to_owned();
    }
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    let pairs = pairs.map(
        |(split, value)| match split.is_empty() || split.starts_with("train") {
            true => format!("{name}: {value}"),
            false => format!("{split}_{name}: {value}"),
        },
    );
    Vec::from_iter(pairs).join(" | ") + text("end")
}

/// Removes the time, and joins to their names the numbers that belong to those.
pub(super) fn simplified(line: &str) -> String {
    let line = line.replace('\u{2212}', "-");
    let line = COCO.replace(&line, "$1@$2/$3/$4");
    let line = FINISHED_BAR.replace(&line, "$1 |");
    let line = OTHER_COUNTER.replace_all(&line, "|$1");
    let line = ON_SPLIT.replace_all(&line, "$1 ($2)$3");
    let line = THRESHOLDS.replace_all(&line, "$1-$2");
    let line = CORRECT.replace_all(&line, "% |");
    let line = TIME.replace_all(&line, "|");
    let line = THOUSANDS.replace_all(&line, |found: &Captures<'_>| {
        found[1].replace(',', "") + &found[2]
    });
    let line = INTERVAL.replace_all(&line, "| interval");
    let line = POWER.replace_all(&line, "${1}e$2");
    let line = OPERATING_POINT.replace_all(&line, "$1@${2}_$3$4");
    let line = LISTS.replace_all(&line, paired);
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
        let (whole, [name, first, value, second, next]) = found.extract();
        match is_result(name) && is_split(first) && is_split(second) {
            true => format!("{name}_{first}: {value} | {name}_{second}: {next}"),
            false => whole.to_owned(),
        }
    });
    // The only split of a line, at its end, describes all its results.
    let has_one_split = || parts(&line).filter(|word| is_split(word)).count() == 1;
    let line = BRACKETED_SPLITS.replace_all(&line, |found: &Captures<'_>| {
        let is_last = found
            .name("end")
            .is_some_and(|end| end.as_str().trim().is_empty());
        match is_last && has_one_split() {
            true => found[0].to_owned(),
            false => with_split_first(found),
        }
    });
    let line =
        NAME_BEFORE_SPLITS.replace_all(&line, |found: &Captures<'_>| match is_result(&found[1]) {
            true => format!("{} {}{}", &found[2], &found[1], &found[3]),
            false => found[0].to_owned(),
        });
    let line = SLASHED_SPLITS.replace_all(&line, |found: &Captures<'_>| {
        let (whole, [first, second, name, value, next]) = found.extract();
        match is_split(first) && is_split(second) {
            true => format!("{first} {name}: {value} | {second} {name}: {next}"),
            false => whole.to_owned(),
        }
    });
    let line = WINDOW.replace_all(&line, "${1}_last$2$3");
    let line = NORM.replace_all(&line, "${1}_loss:");
    let line = SUM.replace_all(&line, "$1");
    let line = CUT_OFF.replace_all(&line, "${1}_$2 $3");
    let line = AFTER.replace(&line, "at $2 $1:");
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
