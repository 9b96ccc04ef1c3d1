//! The names and values of results in one line.

mod splits;

use std::sync::LazyLock;

use regex::Regex;

use self::splits::{Label, Run, Written, qualified, split_after, with_splits};
use super::placeholders::{self, ABSENT};
use super::{NOISE, best, compiled, is_noise};
use crate::curves::names::{ends_in_result, is_among, is_result, is_setting, is_split, parts};
use crate::curves::unread::{is_long, names_no_result};

/// Without a counter, a line with more numbers lists settings, unless most are results or a result has many digits.
const MAX_VALUES_WITHOUT_COUNTER: usize = 8;
/// After one of these, a name is part of a sentence.
const PROSE: &str = "with the to from of at and a an in for than by on is was if";
/// These count only beside a result, with a counter or below an epoch.
const OF_OPTIMIZER: [&str; 4] = ["lr", "learning_rate", "grad_norm", "gnorm"];

static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?<name>(?:[23]d|[a-z])[\w@/.()'-]*(?: +(?:[23]d|[a-z])[\w@/.()'-]*)*?)(?:[ \t]*[:=][ \t]*|[ \t]+)(?:(?:tf\.|meta)?tensor\(\[?|array\(|np\.float\d+\(|\[ *)?(?:\d+/\d+(?: \(| ?= ?))?(?<value>[-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|nan\b|inf(?:inity)?\b))",
    )
});

/// What shows that a number is only part of a value: an operation or a change, an exponent, a multiplier or a unit of time.
static CONTINUATION: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"^(?:\s*(?:/|\*|\^|×|·|x |\+ |\+[\d.]|--?>|=>|→)\s*[-.]*\d|\+\d| e[-+]\d| (?:k|thousand|million|billion|m?s|secs?|seconds?|minutes?)\s*(?:$|[,;|]))",
    )
});
/// The real value after a threshold that ends a name, as in `specificity 95%: 0.6`.
static LATER_VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)^ ?%?[)\]]? ?[:=] *[-+]?(?:\d*\.\d|\d+(?: ?%|\s*$|[,;])|nan\b)")
});
/// The real value after a cut-off or a unit in brackets, as in `recall [20] 0.11`.
static AFTER_BRACKET: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)^ ?%?\][ \t]+-?[\d.]+(?:e[-+]?\d+)?%?(?:\s*$|[,;|]|\s+[(\[|\d-]|\s+[a-z]\w{2})")
});
/// The end of the line, or another name with its number.
static FIELD_OR_END: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^%?\]?\.?(?:\s*$|[\s,;|]+[a-z_]+ ?[:=] ?\[?-?\d)"));
/// What shows that a whole number is no value: more digits as in `2 934.5`, a total as in `15 of 100`, a difference, the rest of a word,
/// or the real value after a counter, as in `loss 250 0.35`.
static AFTER_WHOLE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^(?: \d{3}(?:[., ]|\r?$)| (?:out of|of|in|per) \d| (?:h|min|days?|steps|classes|grams?|way|shot) \d*\.\d| - \d*\.\d+(?:[ ,;|]|$)|-[a-z]+(?: |$)|,?\s+(?:\[-?\d*\.\d+\]|tensor\(|nan\s*$|-?\d*\.\d+(?:e[-+]?\d+)?(?:[\s,)]*$| \(|[\s,;|]+(?:[a-z][\w@ ]*[ :=] *)?[-\d])))",
    )
});
/// The rest of a name that has a number in it, as in `auc 30 day: 0.9` or `accuracy 5-way 1-shot: 0.9`.
static REST_OF_NAME: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^((?:[ -][a-z]+| \d+)*[ -][a-z]+) ?[:=] *[-+]?\d"));

static CURRENT_RATE: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\bcurrent (learning rate|lr)\b"));

/// What a line reports.
#[derive(Default)]
pub(super) struct Reported {
    pub(super) values: Vec<(String, f64)>,
    /// The words that tell its kind: those before the first result, and a split after the last.
    pub(super) words: Vec<String>,
}

/// `has_only_metrics`: every field is one, whatever its name.
pub(super) fn values_in(
    line: &str,
    has_counter: bool,
    has_epoch: bool,
    has_only_metrics: bool,
    has_curve: impl Fn(&str) -> bool,
) -> Reported {
    let plain = CURRENT_RATE.replace(line, "$1");
    let is_current = plain != line;
    let line = &placeholders::filled(&plain);
    let mut reported = all_values_in(line, has_counter, has_only_metrics, has_curve);
    (reported.values).retain(|(_, value)| value.to_bits() != ABSENT.to_bits());
    let is_of_optimizer = |(name, _): &(String, f64)| OF_OPTIMIZER.contains(&name.as_str());
    // Alone, a learning rate may be a setting of the next training or epoch.
    let is_alone = reported.values.iter().all(is_of_optimizer) && (has_counter || !is_current);
    if !has_counter && !has_epoch || is_alone {
        reported.values.retain(|value| !is_of_optimizer(value));
    }
    reported
}

fn all_values_in(
    line: &str,
    has_counter: bool,
    has_only_metrics: bool,
    has_curve: impl Fn(&str) -> bool,
) -> Reported {
    let (mut written, mut reported, mut split) = (Vec::new(), Reported::default(), None);
    let (mut end, mut result_end, mut count) = (0, 0, 0);
    let (mut label, mut run) = (None, Run::None);
    for found in VALUE.captures_iter(line) {
        let whole = found.get(0).expect("a match has group 0");
        let (before, after) = (&line[end..whole.start()], &line[whole.end()..]);
        if count == 0 && ends_with_fraction(before) && !whole.as_str().contains([':', '=']) {
            return reported;
        }
        (end, count) = (whole.end(), count + 1);
        if let Some(word) = split_before(before, !written.is_empty()) {
            // Training is what a plain name means.
            split = (!word.starts_with("train")).then_some((word, true));
        }
        label = Label::after(label, before).filter(|_| !written.is_empty());
        split.take_if(|_| best::starts_group(before) && !written.is_empty());
        let words = found.name("name").map_or("", |name| name.as_str());
        let (setting, words) = after_field(words, before);
        let labels = telling_words(before).chain(setting);
        (reported.words).extend(labels.filter(|_| written.is_empty()).map(str::to_owned));
        let words = own_words(words, &line[result_end..whole.start()]);
        let words = without_unit(words, line)
            .filter(|_| count > 1 && before == " ")
            .unwrap_or(words);
        let mut own_split = split_in(words, !has_counter && count == 1);
        let is_label =
            written.is_empty() && may_describe(line, &reported.words, words, has_counter);
        // The split in `eval time 1s` may be that of this field alone, so it only tells the kind of line.
        let is_of_other = |split: &mut &str| {
            is_label && (has_counter || split.starts_with("train")) && measures_work(words)
        };
        (reported.words).extend(own_split.take_if(is_of_other).map(str::to_owned));
        let group = || split_after(split?, (before, words), &written);
        run = run.after(before, words, own_split.is_some() && !written.is_empty());
        split = (own_split.map(|word| (qualified(word, words), is_label))).or_else(group);

        let (text, has_sign) = (&found["value"], whole.as_str().contains([':', '=']));
        let is_metric = || has_only_metrics || is_measured_on_split(line, words, text, &has_curve);
        let is_field = has_sign || !has_only_metrics && words.contains('_');
        let is_named = || has_counter && is_field && is_metric() || is_hit_rate(words, line);
        let name = name_of(words, has_counter).or_else(|| is_named().then(|| words.to_owned()));
        let is_changed = changes_name(before) || is_subtracted(&line[..whole.start()]);
        let Some(name) = name.filter(|_| !is_changed) else {
            continue;
        };
        let is_whole = is_whole(text, after);
        let is_other = !has_counter && is_message(&name, text, after)
            || is_whole && words.ends_with("..")
            || is_whole && !has_counter && is_ambiguous(&name) && !has_curve(&name);
        if let Ok(value) = text.parse()
            && !is_other
            && !is_part(&line[..end - text.len()], is_whole, has_sign, after)
            && stands_alone(after)
        {
            result_end = end;
            written.push(Written {
                name,
                value,
                split,
                run,
                label,
            });
        }
    }

    let rest = &line[end..];
    (reported.words).extend(trailing_split(rest).filter(|_| split.is_none()));
    if !is_reversed(rest) && (has_counter || !lists_settings(&written, count)) {
        reported.values = with_splits(&written);
    }
    reported
}

/// Whether a split in the `name` after these `labels` describes the line. In `train time 9s, eval time 1s, loss 1.4`, neither does.
fn may_describe(line: &str, labels: &[String], name: &str, has_counter: bool) -> bool {
    // Beside a counter, a record is followed by the current results.
    let is_record = has_counter && name.starts_with("best ");
    labels.iter().filter(|word| is_split(word)).count() < 2
        && !is_record
        && (name_of(name, has_counter).is_some()
            || parts(line).filter(|part| is_split(part)).count() < 2)
}

/// Elsewhere, `hr` may be hours or a heart rate.
fn is_hit_rate(name: &str, line: &str) -> bool {
    name == "hr" && line.contains("ndcg")
}

/// The split that the text before a name sets.
fn split_before(text: &str, follows_results: bool) -> Option<&str> {
    // Any word may head a group of results, as in `val: loss 1 | external: loss 2`.
    let is_label = |word: &str| follows_results && text.trim_end().ends_with(&format!("{word}:"));
    telling_words(text)
        .filter(|word| is_split(word) || is_label(word))
        .last()
}

/// At the start of a summary, `best` describes the results after it as a split does, and so does `ema` before an accuracy.
fn split_in(words: &str, starts_summary: bool) -> Option<&str> {
    let is_record = starts_summary && words.trim_start_matches("new ").starts_with("best ");
    let split = words.split(' ').find(|word| is_split(word));
    split
        .or(is_record.then_some("best"))
        .or(words.starts_with("ema acc").then_some("ema"))
}

fn measures_work(words: &str) -> bool {
    let last = parts(words).last().unwrap_or_default();
    is_among(last, "time duration speed samples examples images size")
}

/// A name without a value after the last number shows that each value stands before its name.
fn is_reversed(rest: &str) -> bool {
    let rest = rest.trim_prefix('%');
    rest.starts_with([' ', '\t']) && is_among(rest.trim(), "loss acc accuracy")
}

fn is_whole(number: &str, after: &str) -> bool {
    number.bytes().all(|byte| byte.is_ascii_digit()) && !after.trim_start().starts_with('%')
}

/// Whether the number between these texts belongs to a list, a longer number or a name. `has_sign`: a `:` or `=` precedes it.
fn is_part(before: &str, is_whole: bool, has_sign: bool, after: &str) -> bool {
    let is_in_list = before.trim_end().ends_with('[')
        && (!after.trim_start_matches([' ', '%']).starts_with(']')
            || AFTER_BRACKET.is_match(after));
    is_in_list || is_whole && (AFTER_WHOLE.is_match(after) || !has_sign && is_in_name(after))
}

/// For a line with `count` numbers and no counter.
fn lists_settings(written: &[Written<'_>], count: usize) -> bool {
    let is_measured = |one: &Written<'_>| is_result(&one.name) && is_long(&one.value.to_string());
    // No loss term or option has these names, so several of them are results even if they are round.
    let scores = "f1 recall acc accuracy auc sensitivity specificity";
    let is_score = |one: &&Written<'_>| is_among(&one.name, scores);
    count > MAX_VALUES_WITHOUT_COUNTER.max(written.len() * 3 / 2)
        && !written.iter().any(is_measured)
        && written.iter().filter(is_score).count() < 2
}

/// The words, in any language, that tell lines apart. A single letter counts in brackets or after another word, as in `site b`.
fn telling_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let previous = std::iter::once("").chain(words.clone());
    let is_word =
        |word: &str| word.starts_with(char::is_alphabetic) && word.len() > 1 && !is_noise(word);
    let is_letter = |word: &str| word.len() == 1 && word.starts_with(char::is_alphabetic);
    (words.zip(previous))
        .filter(move |(word, previous)| {
            is_word(word)
                || is_letter(word) && (is_word(previous) || text.contains(&format!("[{word}]")))
        })
        .map(|(word, _)| word)
}

/// With a whole number and no counter it may be a setting or a code, as in `mixed precision: 16` or `HTTP error 404`.
fn is_ambiguous(name: &str) -> bool {
    is_among(name, "cost map ap ar losses f16 f32 f64")
        || !ends_in_result(name) && !name.contains('@') && !parts(name).any(is_split)
        || parts(name).any(|part| is_among(part, "precision error err"))
            && !parts(name).any(is_split)
}

/// Whether it may be source code or a message such as `error: 3.11 is too old`, unlike `error: 0.25` or `error: 0.25 acc: 0.9`.
fn is_message(name: &str, value: &str, after: &str) -> bool {
    let is_result = value.contains(['.', 'e']) && FIELD_OR_END.is_match(after);
    name == "return" || ["error", "err"].contains(&name) && !is_result
}

/// In `0.11 loss 91.5 accuracy`, each value stands before its name.
fn ends_with_fraction(text: &str) -> bool {
    let last = text
        .strip_suffix(' ')
        .and_then(|text| text.rsplit([' ', '\t']).next());
    // Elsewhere, a percentage before a name is the progress of an epoch.
    let last = last.map(|word| {
        word.strip_suffix('%')
            .filter(|_| text.contains('\t'))
            .unwrap_or(word)
    });
    last.is_some_and(|word| word.contains('.') && word.parse::<f64>().is_ok())
}

/// Separates the value of a field from the next name, as in `opt=adam loss`. A split describes that name.
fn after_field<'a>(words: &'a str, before: &str) -> (Option<&'a str>, &'a str) {
    let is_value = (before.strip_suffix('=')).is_some_and(|key| key.ends_with(char::is_alphabetic));
    match words.split_once(' ') {
        Some((value, rest)) if is_value && !is_split(value) => (Some(value), rest),
        _ => (None, words),
    }
}

/// The words before a number, without those that belong to the number before. `gap` is the text since the last result.
fn own_words<'a>(words: &'a str, gap: &str) -> &'a str {
    // In `0.8 (best) acc: 0.1`, the brackets belong to the value before.
    let closed = words
        .split_once(") ")
        .filter(|(label, _)| !label.contains('('));
    let words = closed.map_or(words, |(_, rest)| rest);
    // These are units after a number that is no result, and otherwise part of the name.
    const UNITS: &str = "s second min mins minute minutes h hr hrs hour hours kb mb gb mib gib \
        epochs iterations episodes updates tokens images frames games";
    let unit = words.split_once(' ').filter(|(first, _)| {
        is_among(first.trim_suffix('.'), UNITS) && ends_with_digit(gap.trim_end())
    });
    unit.map_or(words, |(_, rest)| rest)
}

/// The words after a number without the first, if that is a known unit, or also follows the last number of the line.
fn without_unit<'a>(words: &'a str, line: &str) -> Option<&'a str> {
    const UNITS: &str = "mm cm km um nm px pixels voxels deg degrees rad nats bits kg mg ml mmhg bpm hz khz ev mev kcal/mol \
        years months days pp pts m meters percent pct mmol mmol/l mg/dl";
    let (first, rest) = words.split_once(' ')?;
    let start = line.trim_end().strip_suffix(first);
    let ends_line = start.is_some_and(|start| ends_with_digit(start.trim_end()));
    (is_among(first.trim_suffix('.'), UNITS) || ends_line && !is_split(first) && !is_result(first))
        .then_some(rest)
}

fn ends_with_digit(text: &str) -> bool {
    text.ends_with(|letter: char| letter.is_ascii_digit())
}

/// The split in the text after the last number, such as `(validation)` or `on the dev set`.
fn trailing_split(rest: &str) -> Option<String> {
    let mut words = parts(rest).filter(|word| !is_among(word, "on the set data split"));
    let only = words.next().filter(|_| words.next().is_none())?;
    // A remark such as `, validating...` announces what comes next.
    let is_label = is_split(only)
        && !only.starts_with("train")
        && !rest.contains("...")
        && !rest.contains(['=', ':']);
    is_label.then(|| only.to_owned())
}

/// Whether a number is complete, and neither has a unit nor is part of a fraction, a list or a change.
fn stands_alone(after: &str) -> bool {
    let mut letters = after.trim_prefix("db").chars();
    let goes_on = match (letters.next(), letters.next()) {
        (Some(',' | '.' | '-' | ':'), Some(next)) => next.is_ascii_digit(),
        // `***` stands for a masked secret.
        (Some(first), _) => {
            first.is_alphanumeric() || matches!(first, '_' | '#') || after.starts_with("***")
        }
        (None, _) => false,
    };
    !goes_on && !CONTINUATION.is_match(after) && !LATER_VALUE.is_match(after)
}

/// Whether the name goes on after a number, up to a colon that the number itself lacks.
fn is_in_name(after: &str) -> bool {
    let is_own_name =
        |word: &str| is_result(word) || is_among(word, "lr eps epsilon time length steps record");
    (REST_OF_NAME.captures(after)).is_some_and(|found| !parts(&found[1]).any(is_own_name))
}

/// Whether the text before a name makes it an option, a path or part of a formula.
fn changes_name(before: &str) -> bool {
    // As in `Δ loss` and `σ reward`.
    let is_operator = |letter: char| ('Α'..='ω').contains(&letter) || "∆∇√∑∂".contains(letter);
    before.trim_end().ends_with(is_operator)
        || before.ends_with("--")
        || before.ends_with(['\'', '"', '/', '.'])
        || before.strip_suffix('*').is_some_and(ends_with_digit)
}

/// Whether the name after this start of a line is that of a complement, as in `1-acc`.
fn is_subtracted(start: &str) -> bool {
    let number = start.strip_suffix('-').and_then(|start| {
        (start.rsplit(|letter: char| !letter.is_ascii_digit() && letter != '.')).next()
    });
    number.is_some_and(|number| is_among(number, "1 1. 1.0 100 100.0"))
}

/// What is measured on a part of the data is a result whatever its name, as in `val_hd95: 3.5`, and so is `hd95` in the same line.
/// A whole number starts no such curve.
fn is_measured_on_split(
    line: &str,
    name: &str,
    value: &str,
    has_curve: impl Fn(&str) -> bool,
) -> bool {
    let has_counterpart = || {
        let mut words = line.split([' ', ',', ':', '=', '|']);
        words.any(|word| {
            word.strip_suffix(name)
                .and_then(|start| start.strip_suffix(['_', '/']))
                .is_some_and(is_split)
        })
    };
    // A GAN names its losses after their networks, as in `d_real` and `g_l1`.
    let is_of_gan =
        (name.split_once('_')).is_some_and(|(start, _)| is_among(start, "d g cycle idt"));
    let is_measured = (parts(name).any(is_split) || is_of_gan || has_counterpart())
        && !is_setting(name)
        && !names_no_result(name, false, "");
    let is_count = value.bytes().all(|byte| byte.is_ascii_digit()) && !has_curve(name);
    is_measured && !is_count && !name.contains([' ', '(', ')', '.'])
}

/// The name of a result among the words before a number.
fn name_of(written: &str, has_counter: bool) -> Option<String> {
    // In `acc steps 4`, the number is a count.
    if is_among(written.rsplit(' ').next()?, "it samples batches steps eta") {
        return None;
    }
    // `root` is otherwise the name of a logger.
    let written = written
        .replace("root mean", "root_mean")
        .replace("'s ", " ");
    let mut words: Vec<&str> = written
        .split(' ')
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| !["", "done"].contains(word) && (*word == "min" || !is_among(word, NOISE)))
        .collect();
    let link = words.pop_if(|word| ["is", "of", "was"].contains(word));
    if link == Some("is") && words.first() == Some(&"the") {
        words.remove(0);
    }
    if let Some(at) = words.iter().rposition(|word| is_among(word, PROSE)) {
        // `change in loss` and `std of the reward` are other quantities than their last word.
        let link = at - usize::from(at > 0 && is_among(words[at], "the a an"));
        let is_derived = link > 0
            && (is_among(words[link], "of in to from than")
                || words[link] == "at" && is_result(words[link - 1]));
        let qualifier = is_derived.then(|| [words[link - 1], words[link]]);
        words.splice(..=at, qualifier.into_iter().flatten());
        words.retain(|_| has_counter);
    }
    let name = words.join("_");
    // Settings are rarely printed beside a counter.
    let is_result = |name: &str| is_result(name) || has_counter && ends_in_result(name);
    // One short word may follow, as in `loss d` or `accuracy val`.
    let has_result = match words[..] {
        [.., last] if is_result(last) => true,
        [.., kind, "errors"] => is_split(kind),
        [.., kind, "rate"] => is_result(&format!("{kind}_rate")),
        [.., result, last] => {
            is_result(result)
                && (last.len() <= 3 && !is_among(last, "per vs at")
                    || is_split(last)
                    || is_among(
                        last,
                        "estimate mean average total value generator discriminator encoder decoder",
                    )
                    || last.starts_with("coef"))
        }
        _ => false,
    };
    let is_whole = name.matches('(').count() == name.matches(')').count() && !name.contains("--");
    (has_result && is_whole && words.len() <= 4 && is_result(&name)
        || OF_OPTIMIZER.contains(&name.as_str()))
    .then_some(name)
}
