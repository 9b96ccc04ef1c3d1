//! Rewrites common phrasings of a lower-case line into the form `name: value`.

mod counters;
mod dicts;
mod groups;
mod lists;
pub(super) mod numbers;
mod qualifiers;
mod splits;

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::{COUNTER, compiled};
use crate::curves::names::{is_among, is_result, is_split, parts};

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(\d{1,4}[-/]\d\d?([-/]\d{2,4})?[ T]|\b[iwe]\d{4,8} |^\[?2\d(\d\d)?[01]\d[0-3]\d )?\d\d?:\d\d(:\d\d([.,]\d+)?)?|\b(\d{4}-\d\d-|[a-z]{3})\d\d[_t]\d\d-\d\d-\d\d\b|\b20\d{6}[_t-]\d{6}\b",
    )
});
/// The level, module, function and line in the prefix of a logger.
static LINE_NUMBER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b((?:debug|info|success|warning)[ |\]\[-]+[a-z_][\w.]*):([a-z_<][\w>]*):\d+(?: +[-|]|[\]:])",
    )
});
/// The same in the prefix of glog, as in `solver.cpp:228]`.
static SOURCE_LINE: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\w\.(?:cpp|cc|cu|py)):\d+\]"));
/// The name of a logger or its file, which does not show that a line is about training.
static TRAINING_LOGGER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)[\w./\\]*\btrain(?:er|ing)?(?:\.(?:py|log)\b(?::\d+)?|[ \]\[:|-]+info\b)")
});
/// Otherwise `far` would be the label of the results after `lowest so far:`. After `best`, it shows that the training goes on.
static RECORD: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(best(?: [a-z]+)? so far)\b| so far\b"));
/// `- (Testing)` before the results.
static LEADING_SPLIT: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^([ \t*-]*)\(((?:train|val|test|eval|dev)[a-z]*)\)"));
/// Its full stop is no part of a name.
static ABBREVIATION: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(avg|val|valid|eval|dev|train|test)\. "));
/// As in `e2-val_loss=0.35.ckpt`.
static MODEL_FILE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)[\w./=-]*=[\d.]+[\w.=-]*\.(?:pth?|ckpt|h5|hdf5|keras|safetensors|pkl|npz)\b")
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
/// A count with its share in whole percent, as in `accuracy: 9843/10000 (98%)`.
static ROUNDED_SHARE: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)((?:acc|err)[\w@]*[ :=]+)(\d+)/(\d+) \((\d+) ?%\)"));
/// The samples after any accuracy or error, if the ratio gives that value.
static RATIO: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)((?:acc|err)[\w@]*[ :=]+(\d+\.\d+) ?%?),? *[(\[](\d+) ?/ ?(\d+)[)\]]")
});
/// `loss for this epoch: 0.5` and `loss for final step: 0.5`, where the number is no counter.
static OF_PERIOD: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(loss|acc|accuracy) (?:(?:for|of|in|at|on|over) )?(?:the |this )?(?:(final|last) (?:epoch|step|batch)|(?:current )?(epoch|batch))( ?[:=] *-?\d*\.\d)",
    )
});
/// The level of a confidence interval, which is no value of the name before it.
static INTERVAL: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b9[059] ?% ?(?:ci\b|conf\w*)"));
/// `Accuracy of the network on the 10000 test images:`.
static PHRASE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b(accuracy|loss|error|cost) (?:of|on) ((?:\w+ ){0,8}?\w+)(?: ?:| is\b:?)")
});
static INDEX: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(top|fold|trial|seed|class|rank|run|split|task|client)[ :=#]+(\d+)(/\d+)?([ :,|\])]|-[a-z])",
    )
});
/// `loss 2: 0.5`, where the first number is part of the name.
static NUMBERED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b([a-z][\w/]*) (\d+(?:\.\d+)?)( ?[:=] *(?:[-+]?\d*\.\d|nan\b|\d+ ?%))")
});
/// The same without a colon, as in `recall 20 0.75`.
static CUT_OFF: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(recall|precision|ndcg|map|mrr|acc|accuracy) (\d+) (\d{0,2}\.\d+(?:[ ,\r]|$))",
    )
});
/// `precision at k = 5: 0.9` and `hits @5: 0.9`.
static AT_K: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)([a-z])(?:(?: at | ?@ ?)k ?= ?| @ ?)(\d+) ?:"));
/// `recall @ 20 0.6`.
static SPACED_AT: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)([a-z]) @ (\d+ +\d*\.\d)"));
/// `- loss - 0.91` and `| loss - 0.91`, where a dash separates a name from its value.
static DASHED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)((?: -|\|) (?:[a-z]+[ _])?(?:loss|acc|accuracy)) - (\d*\.\d)")
});
/// The same in a progress bar, as in `, iou_score - 0.91`.
static DASHED_IN_BAR: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)(, [a-z]\w*) - (-?\d)"));
/// `accuracy...0.91`, `acc.0.91` and `val/acc/0.91`.
static DOTTED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b([a-z][\w@]*)(?:\.+|/)(\d+\.\d+(?:[ ,;|%]|\r?$))"));
/// `loss at step 100: 0.5`.
static AT_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(^|[|\]:-][ \t]*)([a-z][a-z_/ ]*?(?:@\d+)?) (?:at|in|after|for) ((?:(?:epoch|step|iteration|iter|batch|episode) +\d+,? *){1,2})(?::|=|is )",
    )
});
/// `0.9 on the test set`, which is `0.9 (test)`.
static ON_SPLIT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\d%?) on (?:the )?(train\w*|val\w*|test|dev)(?: set| data)?([,;]| *\r?$)")
});
/// Counters that are not the line's own: `avg step 120`, `max iter 100`, `next eval at step 500`, and `best so far: epoch 1` before another epoch.
static OTHER_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?:avg|average|mean|max)\.? (?:step|iter|iteration|epoch)[ :=]+[\d.]+|\b(?:until|since) (?:step|iter\w*) \d+|\bnext (?:\w+ ){0,2}(?:at|in) (?:step|epoch|iter\w*) \d+|\bbest[a-z _:(]{0,12}(?:[\d.]+%? (?:at|in))?[ _(]epoch[ :=]+\d+((?u:.)*\bepoch[ :=]+\d)|\b(?:warmup|total|start|decay) step[ :=]+\d+((?u:.)*\bstep[ :=]+\d)",
    )
});
/// The place of a record after the line's own counter or result, as in `epoch 6 … best acc 0.9 at step 400`.
static PLACE_OF_BEST: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)((?:\b(?:epoch|step|iter\w*)[ :=\[]+\d(?u:.)*?\b(?:best|last|prev|peak|lowest|highest|saved)|\.\d+%?[\s,;|(]+(?:best|last improv|peak|lowest|highest))[\w :=.%/@-]{0,40}?)(?: at | from | in | ?@ ?| ?\((?:at )?)(?:step|iter|iteration|epoch|batch)[ :=]+\d+\b",
    )
});
/// The same as a field, as in `loss 0.3, best epoch 5`.
static BEST_EPOCH: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\.\d+%?)[\s,;|(]+best[ _](?:epoch|step|iter|iteration)[ :=]+\d+")
});
/// The same between the line's own counter and its results.
static BEST_AFTER_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(concat!(
        r"(?-u)(^[ \t\[]*(?:epoch|step|iter\w*)[ :=\[]+\d+(?:/\d+)?[\]\s,]+|\b(?:epoch|step|iter\w*)[ :=\[]+\d+(?:/\d+)?\]?\s*[|;(\[]\s*)",
        r"best[ _](?:epoch|step|iter|iteration)[ :=]+\d+ ?([|;,)\]])",
    ))
});
/// A text that the model produced, as in `predicted string: hello,`. Its words do not tell the kind of line.
static SAMPLE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r#"\b(?:pred|predict(?:ed|ion)|sample|generated|guess|output|text)(?: str(?:ing)?| text| word)? ?[:=] *(?:'[^']*'|"[^"]*"|[a-z ]+[,|])"#,
    )
});
/// A remark with the results of an earlier epoch or step, which are not those of the line's own counter.
static OF_PREVIOUS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"[(\[](?:prev|previous|prior|last) (?:epoch|step|iter|iteration)(?: [0-9]+)?[:,] *[a-z][^)\]]*[)\]]",
    )
});
/// The name of a run, or a setting, as in `run=dev`, `test_run_3`, `dev=cpu`, `holdout=0.2` and `val every 5`.
static RUN_NAME: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?:run|exp|experiment|name|env|branch|job|project)(?:_name|_id)?=[a-z][\w-]*|\b(?:test|dev|val|eval)[_-](?:run|exp|job)(?:[_-]?\d+)?\b|\b(?:model|run)[ :=]+(?:test|dev|val|eval)[_-]v?\d+\b|\bdev ?[:=] ?(?:cuda|cpu|mps|gpu)(?::\d+)?|\b(?:test|val|eval)[a-z]*[ _](?:every|interval|freq)[ :=]+\d+\b|\bholdout=0?\.\d\d?\b",
    )
});
/// `time per step 12`, `loss per epoch: 0.5` and `loss per 100 training steps: 0.5`.
static PER_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)([\w/@]*) ?\bper (?:\d+ (?:[a-z]+ )?)?(step|iter|iteration|batch|update|epoch|episode|round)(?:e?s)?\b",
    )
});
/// `loss per image`.
static PER_UNIT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\w) per (image|sample|example|token|word|char|pixel|frame|dim)\b")
});
/// `step: 12 ms`.
static DURATION: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?:step|iter|iteration|batch|update|epoch)[ :=]+\d+ (?:ms|s|secs?|seconds)( *(?:[,;|)\]]|$)| [a-z])",
    )
});
/// A throughput before the next name, as in `812 img/s loss`. Before a number, its unit is a name.
static RATE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b([a-z][\w@/]*[ :=]+)?(\d[\d.,]*[km]?) ?(?:[a-z]*/(?:s|sec|second|min)|(?:[mu]?s|sec)/[a-z]+) +([a-z])",
    )
});
/// The percentage of tqdm, after a description that ends in a value.
static FINISHED_BAR: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"([\w)%]) *: +100%\|([^ A-Za-z])"));
/// The parts before a total, as in `loss 0.5 + 0.25 = 0.75`.
static SUM: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)([:= ])(?:\d*\.\d+ ?\+ ?)+\d*\.\d+ ?= ?"));
/// The parts after a total, as in `loss 0.75 = 0.5 + 0.25`.
static TERMS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(loss[:= ]+\d*\.\d+) ?= ?\d*\.\d+(?: ?\(\w+\))?(?: ?[+*] ?[\w.]+(?: ?\(\w+\))?)+",
    )
});
/// The deviation over folds, which `XGBoost` and `LightGBM` write as `mean + deviation`.
static DEVIATION: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b((?:\w+'s [\w @-]+|(?:train|test)-[\w@.-]+): ?-?[\d.]+(?:e[-+]\d+)?) ?\+ ?[\d.]+(?:e[-+]\d+)?",
    )
});
/// `iter-100`, unless it is part of a longer name.
static HYPHENATED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^| )(epoch|iter|iteration|step)-(\d+)([ \t:,;|]|$)"));
/// `epoch, loss: 3 0.35`.
static COUNTER_IN_LIST: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(epoch|step|iter|iteration), (loss|cost|acc|accuracy):? +(\d+),? +(-?\d*\.\d)",
    )
});
/// `after 100 iterations`, which is `at iteration 100`.
static AFTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\bafter (\d+) (?:training )?(epoch|step|iteration|episode)s? ?[:,]")
});
/// The same as a heading. In other sentences, the number may be a setting.
static EVALUATION_AFTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b((?:eval|valid|test|result)\w*) after (\d+) (epoch|step|iteration|episode)s?[ .=*-]*$",
    )
});
/// `reward (last 100 episodes):`.
static WINDOW: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\w) ?\(last (\d+)(?: [a-z]+)?\)( ?[:=])"));
/// A name with a unit or a variant in brackets, as in `mae (mm):`, `acc [%] 93` or `accuracy (top-5):`.
static QUALIFIED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b([a-z][\w@/-]*) ?[(\[](%|(?:\d+[ -])?[a-z][\w =@-]{0,24})[)\]]( ?[:=]| +\d*\.\d)",
    )
});
/// `1 - dice`, where the number is no counter.
static COMPLEMENT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)([,;|] +|\d[:\])]? +)(1|100) - (dice|m?iou|acc|accuracy|ssim|auc|f1|r2|specificity)\b",
    )
});
/// `-elbo`. Before other names, a hyphen mostly separates fields.
static NEGATED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^|[ \t|,])-(elbo|log|likelihood|reward|entropy)"));
/// `LightGBM`'s `valid_0's l2:`. Elsewhere `l2` is a setting.
static NORM: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)('s l[12]):"));

/// A row of the table that Lightning prints after a test.
static TEST_ROW: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"^[│ ]+((?:test|val)[_/][0-9a-z_/@]+)[│ ]+(-?[0-9][0-9.e+-]*)[│ ]*$")
});
/// timm's `Train: 2 [ 10/50`, or `Train: [2][10/50`, where the first number is the epoch.
static UNNAMED_EPOCH: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\btrain: (?:(\d+) |\[(\d+)\] ?)(\[ *\d+/\d+)"));
/// `Epoch 1: 3/6 Loss`. Before other words, the fraction may count correct samples.
static BARE_BATCH: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(epoch \d+)[:,]? +(\d+ ?/ ?\d+)( +loss\b)"));
/// `loss0.691`.
static TOUCHING: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b(loss|acc)(\d+\.\d+(?:[ ,;|]|-\||$))"));

/// Whether a counter or the name of a result comes before this match.
fn follows_results(line: &str, found: &Captures<'_>) -> bool {
    let before = &line[..found.get(0).map_or(0, |whole| whole.start())];
    COUNTER.is_match(before) || parts(before).any(is_result)
}

/// Joins the words of [`QUALIFIED`] to the name, or puts a counter before it.
fn qualified(found: &Captures<'_>) -> String {
    let (whole, [name, words, sign]) = found.extract();
    if !is_result(name) {
        return whole.to_owned();
    }
    if COUNTER.is_match(words) && !name.starts_with("best") {
        return format!("{words} | {name}{sign}");
    }
    let words = words.replace('=', "");
    Vec::from_iter([name].into_iter().chain(parts(&words))).join("_") + sign
}

/// A result may have such a unit too.
fn without_rate(found: &Captures<'_>) -> String {
    let name = found.get(1).map_or("", |name| name.as_str());
    let value = if is_result(name) { &found[2] } else { "" };
    format!("{name}{value} | {}", &found[3])
}

fn with_split_of_phrase(found: &Captures<'_>) -> String {
    let words = Vec::from_iter(found[2].split(' ').filter(|word| {
        !is_among(word, "the model network on of set data images samples")
            && word.parse::<u64>().is_err()
    }));
    match words[..] {
        [split] if is_split(split) => format!("{split} {}:", &found[1]),
        _ => found[0].to_owned(),
    }
}

/// Joins the words of [`RUN_NAME`], so that none is taken for a split.
fn without_split(found: &Captures<'_>) -> String {
    match parts(&found[0]).any(is_split) && !is_result(&found[0]) {
        true => format!("| {} |", String::from_iter(parts(&found[0]))),
        false => found[0].to_owned(),
    }
}

fn complement(found: &Captures<'_>) -> String {
    let (_, [before, whole, name]) = found.extract();
    let whole = if whole == "1" { "one" } else { "hundred" };
    format!("{before}{whole}_minus_{name}")
}

fn without_ratio(found: &Captures<'_>) -> String {
    let (whole, [result, text, part, all]) = found.extract();
    let [value, part, all] = [text, part, all].map(|text| text.parse().unwrap_or(f64::NAN));
    let unit = text
        .bytes()
        .rev()
        .take_while(u8::is_ascii_digit)
        .fold(1.0, |unit, _| unit / 10.0);
    let is_same = |scale: f64| (part / all * scale - value).abs() <= unit / 2.0 + value * 1e-6;
    match is_same(1.0) || is_same(100.0) {
        true => format!("{result} |"),
        false => whole.to_owned(),
    }
}

/// The exact percentage, since the printed one may be the same in every epoch.
fn with_exact_share(found: &Captures<'_>) -> String {
    let (whole, [name, part, all, printed]) = found.extract();
    let [part, all, printed] = [part, all, printed].map(|text| text.parse().unwrap_or(f64::NAN));
    let exact = part * 100.0 / all;
    match (exact - printed).abs() < 1.0 {
        true => format!("{name}{exact}% |"),
        false => whole.to_owned(),
    }
}

/// Removes the marks that some lines of a kind have and others lack.
pub(in crate::curves) fn without_remarks(line: &str) -> String {
    static REMARK: LazyLock<Regex> = LazyLock::new(|| {
        compiled(
            r"(?-u)new best!|(\d:?) *[(\[](?:new |no |not |model )?(?:best|saved|saving|improved|improvement|checkpoint|ckpt)[)\]]",
        )
    });
    REMARK.replace_all(line, "$1 |").into_owned()
}

/// Removes times of day, line numbers, deviations and the names of model files, and writes numbers plainly.
pub(in crate::curves) fn without_other_numbers(line: &str) -> String {
    let line = LINE_NUMBER.replace(line, "$1 | $2 |");
    let line = SOURCE_LINE.replace(&line, "$1]");
    let line = MODEL_FILE
        .replace_all(&line, "|")
        .replace("round number", "round")
        .replace("time cost", "time")
        .replace("totally cost", "time");
    let line = ROUNDED_SHARE.replace_all(&line, with_exact_share);
    let line = AT_K.replace_all(&line, "$1@$2:");
    let line = SPACED_AT.replace_all(&line, "$1@$2");
    let dashed = if line.contains("it/s,") || line.contains("s/it,") {
        &DASHED_IN_BAR
    } else {
        &DASHED
    };
    let line = dashed.replace_all(&line, "$1: $2");
    let line = DOTTED.replace_all(&line, |found: &Captures<'_>| match is_result(&found[1]) {
        true => format!("{} {}", &found[1], &found[2]),
        false => found[0].to_owned(),
    });
    let line = EVALUATION_AFTER.replace(&line, "$1 at $3 $2");
    let line = AFTER.replace(&line, "at $2 $1:");
    let line = numbers::plain(&TIME.replace_all(&line, "|"));
    DEVIATION.replace_all(&line, "$1 |").into_owned()
}

/// Removes the time, and joins to their names the numbers that belong to those.
pub(super) fn simplified(line: &str) -> String {
    let line = without_remarks(dicts::unquoted(line).as_deref().unwrap_or(line));
    let line = RECORD.replace_all(&line, "$1");
    let line = line.replace("train_and_", "trainand"); // A name such as `train_and_eval` is no split.
    let line = line.replace(" sec(s)", " sec |");
    let line = line.trim_prefix("o "); // It is a bullet.
    let line = OF_PREVIOUS.replace_all(line, "|");
    let line = LEADING_SPLIT.replace(&line, "$1[$2]");
    let line = TRAINING_LOGGER.replace_all(&line, "|");
    let line = ABBREVIATION.replace_all(&line, "$1 ");
    let line = TEST_ROW.replace(&line, "$1: $2");
    let line = UNNAMED_EPOCH.replace(&line, "train epoch $1$2 $3");
    let line = BARE_BATCH.replace(&line, "$1 [$2]$3");
    let line = COCO.replace(&line, "$1@$2/$3/$4");
    let line = counters::plain(&HYPHENATED.replace_all(&line, "$1$2 $3$4"));
    let line = COUNTER_IN_LIST.replace(&line, "$1 $3 $2: $4");
    let line = FINISHED_BAR.replace(&line, "$1 |$2");
    let line = PER_COUNTER.replace_all(&line, |found: &Captures<'_>| match is_result(&found[1]) {
        true => found[1].to_owned(),
        false => format!("{} per_{}", &found[1], &found[2]),
    });
    let line = PER_UNIT.replace_all(&line, "${1}_per_$2");
    let line = SAMPLE.replace_all(&line, "|");
    let line = RUN_NAME.replace_all(&line, without_split);
    let line = groups::with_plain_labels(&line);
    let line = BEST_AFTER_COUNTER.replace(&line, "$1 $2");
    let line = PLACE_OF_BEST.replace(&line, "$1 |");
    let line = BEST_EPOCH.replace(&line, "$1 |");
    let line = DURATION.replace_all(&line, "|$1");
    let line = OTHER_COUNTER.replace_all(&line, "|$1$2");
    let line = ON_SPLIT.replace_all(&line, "$1 ($2)$3");
    let line = THRESHOLDS.replace_all(&line, "$1-$2");
    let line = CORRECT.replace_all(&line, "% |");
    let line = RATIO.replace_all(&line, without_ratio);
    let line = OF_PERIOD.replace_all(&line, "$2${3}_$1$4");
    let line = without_other_numbers(&line);
    let line = RATE.replace_all(&line, without_rate);
    let line = INTERVAL.replace_all(&line, "| interval");
    let line = qualifiers::with_conditions(&line);
    let line = lists::paired(&line);
    let line = PHRASE.replace_all(&line, with_split_of_phrase);
    let line = COMPLEMENT.replace_all(&line, complement);
    let line = qualifiers::with_leading_numbers(&line);
    let line = NEGATED.replace_all(&line, "${1}neg_$2");
    let line = splits::beside_names(&line);
    let line = WINDOW.replace_all(&line, "${1}_last$2$3");
    let line = QUALIFIED.replace_all(&line, qualified);
    let line = NORM.replace_all(&line, "${1}_loss:");
    let line = SUM.replace_all(&line, "$1");
    let line = TERMS.replace_all(&line, "$1 |");
    let line = CUT_OFF.replace_all(&line, "${1}_$2 $3");
    let line = AT_COUNTER.replace(&line, |found: &Captures<'_>| {
        let (whole, [gap, name, counter]) = found.extract();
        match follows_results(&line, found) {
            true => whole.to_owned(),
            false => format!("{gap} {counter} | {name}: ")
                .trim_start()
                .to_owned(),
        }
    });
    let line = TOUCHING.replace_all(&line, "$1 $2");
    let line = NUMBERED.replace_all(&line, |found: &Captures<'_>| match is_result(&found[1]) {
        true => format!("{}_{}{}", &found[1], &found[2], &found[3]),
        false => found[0].to_owned(),
    });
    let line = INDEX.replace_all(&line, |found: &Captures<'_>| {
        let is_in_name = &found[1] == "top" || found[4].starts_with('-');
        let gap = if is_in_name { "" } else { " |" };
        format!("{}{}{gap}{}", &found[1], &found[2], &found[4])
    });
    line.into_owned()
}
