//! Lists the numbers of a line that no point has, except counters, durations and constant settings.

use std::sync::LazyLock;

use regex::Regex;

use crate::curves::names::{ends_in_result, is_among, is_result, is_setting, parts};
use crate::curves::text::compiled;

/// Between the name of a result and its number.
const MAX_WORDS_AFTER_NAME: usize = 4;
const COUNTERS: &str = "epoch ep iter iteration itr batch episode round fold trial seed";
/// Their numbers become part of a name.
pub(super) const GROUPS: &str = "top fold trial seed class rank run split task client";
const UNITS: &str = "s ms us ns sec secs second seconds min mins minutes m h hours it iter batch batches step steps samples \
    examples im img imgs image images tok tokens fps x b kb mb gb g mib gib";
/// Beside those of settings, these words name numbers that are no results.
const OTHER_NUMBERS: &str = "lr learning epsilon elapsed eta took spent taken dur duration runtime remaining speed throughput fps data mem memory \
    progress pid ms sec gpu cpu util wps wpb ups bsz gb wall";
/// Their usage is no result, unlike that of a codebook.
const RESOURCES: &str = "gpu cpu cuda mem memory ram vram disk swap power cache token";
/// These name settings, but also quantities that a model learns, which then change from line to line.
const LEARNED: &str = "lambda alpha beta gamma weight factor threshold target";
/// Without a counter, these may be part of a message or of source code.
const AMBIGUOUS: &str = "error err return cost map ap ar precision score";

static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(?<number>(?:\d+(?:\.\d+)*|\.\d+)(?:e[-+]?\d+)?|\b(?:nan|inf)\b)|(?<word>[a-z_][\w@/.-]*)|[,;|:=\t]",
    )
});

/// A number that no point has.
pub(super) struct Unused<'a> {
    /// Its place among the numbers of its line.
    pub(super) slot: usize,
    pub(super) text: &'a str,
    /// It follows the name of a result that got no value.
    pub(super) is_named: bool,
    /// As in `45/50`.
    is_in_ratio: bool,
    /// It is named like a setting, so it counts only if it changes.
    pub(super) is_setting: bool,
}

/// The name of a result whose value is still to come.
#[derive(Default)]
struct OpenName {
    /// Where the numbers after it start, among the unused ones.
    first: usize,
    words: usize,
    signs: usize,
}

/// The line without its digits, and those of its numbers that could be results or counters and are not among `used`.
pub(super) fn scan<'a>(
    line: &'a str,
    used: &[f64],
    has_counter: bool,
) -> (String, Vec<Unused<'a>>) {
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
            let first = name.take().map_or(unused.len(), |name| name.first);
            drop_parts_of_name(&mut unused, first);
            continue;
        }
        let (before, after) = (&line[..whole.start()], &line[whole.end()..]);
        name = name.or_else(|| after_condition(before, unused.len()));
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
        let is_plain = !has_unit(after) || is_in_meters(last_word, text, after);
        if (is_plain || name.as_ref().is_some_and(is_adjacent))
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

/// The numbers from `first` on stand between a name and its value, so they are part of that name.
fn drop_parts_of_name(unused: &mut Vec<Unused<'_>>, first: usize) {
    let mut between = unused.split_off(first);
    between.retain_mut(|number| {
        number.is_named = false;
        !number.is_in_ratio || number.text.contains('.')
    });
    unused.append(&mut between);
}

/// Whether the number between these texts is a count of parameters as in `1.2 K`, a format, a bar's progress, the best epoch, or a large step.
fn is_incidental(before: &str, number: &str, after: &str, has_name: bool) -> bool {
    let field = before.trim_end_matches([' ', ':', '=']);
    let is_large_step = (after.starts_with('k') || number.contains("e+"))
        && ["step", "steps", "iter"]
            .iter()
            .any(|name| field.ends_with(name));
    !has_name
        && (after.starts_with(" k ")
            || is_progress(before, after)
            || field.ends_with("best epoch")
            || is_large_step)
        || before.ends_with("{:")
        || after.starts_with("%|")
}

/// Whether the number between these texts is a percentage of the work done.
fn is_progress(before: &str, after: &str) -> bool {
    const DOING: &str = "downloading uploading loading processing extracting converting writing copying installing \
        building generating preparing parsing caching scanning indexing fetching receiving resolving compressing unpacking";
    const OBJECTS: &str = "data dataset file files image images model weights checkpoint shard shards split objects deltas progress";
    const DONE: &str = "download downloaded uploaded loaded processed complete completed done finished deflated stored";
    let mut neighbors = parts(before).last().into_iter().chain(parts(after).next());
    let field = before.trim_end_matches([' ', ':', '=', '|']);
    let field = field.rsplit([',', ';', ':', '|', ']']).next();
    // In `parsing UAS`, the verb names a task.
    let is_object = |word: &str| word.contains(['.', '/', '_']) || is_among(word, OBJECTS);
    let mut words = field.unwrap_or_default().split_whitespace();
    let verb = words.next().and_then(|word| parts(word).next());
    let verb = verb.filter(|_| words.last().is_none_or(is_object));
    after.trim_prefix(' ').starts_with('%')
        && (after.starts_with("%[")
            || after.ends_with("), done.")
            || verb.is_some_and(|word| is_among(word, DOING))
            || neighbors.any(|word| is_among(word, DONE)))
}

/// After the name of a duration or a size, `m` means minutes or millions.
fn is_in_meters(name: &str, number: &str, after: &str) -> bool {
    const OTHERS: &str =
        "in after for params parameters tokens flops macs steps frames samples seen total";
    let unit = after.trim_prefix(' ').strip_prefix('m');
    unit.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
        && number.contains('.')
        && name.starts_with(char::is_alphabetic)
        && !parts(name).any(|part| is_among(part, OTHERS))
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

pub(super) fn is_counter(word: &str) -> bool {
    word.ends_with("step") || is_among(word, COUNTERS)
}

/// A count of this name is a result even if it only grows.
pub(super) fn is_success(name: &str) -> bool {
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

/// In `accuracy (eps=8/255): 0.7`, the settings in brackets do not end the name.
fn after_condition(before: &str, unused: usize) -> Option<OpenName> {
    let inside = (before.trim_end_matches([' ', ':', '='])).strip_suffix([')', ']'])?;
    let (start, _) = inside.rsplit_once(['(', '['])?;
    let name = start.trim_end().rsplit([' ', '\t', ',', '|']).next()?;
    (is_result(name) && !is_among(name, AMBIGUOUS) && !name.contains([':', '='])).then(|| {
        OpenName {
            first: unused,
            ..OpenName::default()
        }
    })
}

/// Whether the number between these texts is a field such as `valid: 51%`, unlike the progress in `[50%]` or `epoch 1: 50%`.
fn is_percentage(before: &str, after: &str) -> bool {
    let has_name = before
        .trim_end_matches([' ', ':', '='])
        .ends_with(char::is_alphabetic);
    has_name && after.trim_prefix(' ').starts_with('%') && !after.starts_with("%|")
}

/// Whether `word`, the last of the text `before` a number, makes that a setting or a duration.
pub(in crate::curves) fn names_no_result(word: &str, is_unit: bool, before: &str) -> bool {
    // In `loss over 100 steps: 0.4`, the word is the unit of the number before it.
    is_setting(word) && !is_unit && !may_be_measured(word)
        || parts(word).any(|part| is_among(part, OTHER_NUMBERS) || part == "epoch")
        || word.ends_with("/s")
        || word.ends_with("/sec")
        || word == "norm" && before.contains("grad")
        || parts(word).any(|part| part == "usage")
            && parts(before).any(|part| is_among(part, RESOURCES))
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

pub(super) fn has_unit(after: &str) -> bool {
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
