//! Lines that have several names first and then their values, as in `loss/acc: 0.5/0.9` or `train (val) loss: 0.5 (0.9)`.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::names::{is_among, is_result, is_split, parts};
use crate::curves::text::{COUNTER, compiled, is_noise};

const NUMBER: &str = r"[-+]?(?:\d+\.?\d*(?:e[-+]?\d+)?|nan|inf)%?";
const SEPARATOR: &str = r" *[,|&;] *| +(?:-|and|vs\.?) +| *[(\[]";
/// It stands for values that cannot be paired with names. As a fraction, it is reported as skipped.
const UNREADABLE: &str = "0/0 |";
/// Words that may stand before the name of a result.
const MODIFIERS: &str = "avg average mean total final best last running max";
/// Names whose kind may follow in brackets, as in `loss (mse)`.
const GENERIC: &str = "loss cost error err score acc accuracy";

/// Words, two or more numbers, and the letter or bracket that follows.
static LIST: LazyLock<Regex> = LazyLock::new(|| {
    let word = r"[a-z][\w@-]*";
    compiled(&format!(
        r"(?-u)\b(?<names>{word}(?:[ ,/|&;()\[\]-]+{word})+)[)\]]? ?[:= ] *(?<open>[\[(]?) *(?<values>{NUMBER}(?:(?:{SEPARATOR}| */ *| +){NUMBER})+)(?<end> ?[a-z]| *[\])])?"
    ))
});
static NUMBERS: LazyLock<Regex> = LazyLock::new(|| compiled(NUMBER));
static SEPARATORS: LazyLock<Regex> = LazyLock::new(|| compiled(&format!(r"{SEPARATOR}|[)\]] *")));

/// Puts each value beside its name.
pub(super) fn paired(line: &str) -> String {
    /// The value of an earlier field, which looks like a name.
    static NOT_FINITE: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)\b(?:nan|inf) *[,|;]"));
    let (mut text, mut done) = (String::new(), 0);
    while let Some(found) = LIST.captures_at(line, done) {
        let whole = found.get(0).expect("a match has group 0");
        text += &line[done..whole.start()];
        text += &match NOT_FINITE.find(&found["names"]) {
            Some(value) => found[0][..value.end()].to_owned() + &paired(&found[0][value.end()..]),
            None => pairs_of(&found).unwrap_or_else(|| found[0].to_owned()),
        };
        done = whole.end();
        // The letter after the values may start another list.
        if (found.name("end")).is_some_and(|end| end.as_str().ends_with(char::is_alphabetic)) {
            text.pop();
            done -= 1;
        }
    }
    text + &line[done..]
}

/// `None` if the first number belongs to the last name, and the others to something else.
fn pairs_of(found: &Captures<'_>) -> Option<String> {
    let (names, written) = (&found["names"], &found["values"]);
    let values = Vec::from_iter(NUMBERS.find_iter(written).map(|value| value.as_str()));
    let are_decimals = values.iter().all(|value| value.contains(['.', '%', 'n']));
    let end = found.name("end").map_or("", |end| end.as_str());
    let next_word = Some(end).filter(|end| end.ends_with(char::is_alphabetic));
    // As in `12.5ms` and `12 samples`.
    let has_unit = next_word.is_some_and(|word| !word.starts_with(' ') || !are_decimals);
    // In `loss 0.5 (0.4)`, the second number is a running mean.
    let is_remark = written.contains(['(', '[']) && !names.contains(['(', '[']);
    let is_counter =
        (parts(names).last()).is_some_and(|word| COUNTER.is_match(&format!("{word} 1")));
    if has_unit || is_remark || is_counter || !parts(names).any(is_result) {
        return None;
    }

    let unreadable = format!("{names}: {UNREADABLE}{end}");
    // A slash is also part of names such as `val/loss`.
    let items = (SEPARATORS.split(names))
        .flat_map(|item| item.split(|letter| letter == '/' && written.contains('/')));
    let items = Vec::from_iter(items.filter(|item| !item.is_empty()));
    let count = |is_one: fn(&str) -> bool| parts(names).filter(|word| is_one(word)).count();
    let is_plain_list = written.contains(',') && (are_decimals || !found["open"].is_empty());
    let lists = |is_one: fn(&str) -> bool| {
        let named = items.iter().filter(|item| parts(item).any(is_one));
        named.count() > 1
    };
    let is_list = lists(is_result) || lists(is_split) || is_plain_list && names.contains(',');
    if !is_list {
        // `loss acc: 0.5 0.9` has two names, and `mse loss: 0.5 0.9` has one.
        let is_ambiguous = are_decimals && count(is_result).max(count(is_split)) == values.len();
        return is_ambiguous.then_some(unreadable);
    }

    let paired = match lists(is_split) && count(is_result) == 1 {
        true => by_splits(names, &values),
        false if names.contains(['(', '[']) && names_its_kind(&items) => None,
        false => by_names(&items, &values, written.contains('/')),
    };
    Some(paired.map_or(unreadable, |pairs| pairs + next_word.unwrap_or_default()))
}

/// Whether the last item only says which kind of result the one before it is. The second number is then a running mean.
fn names_its_kind(items: &[&str]) -> bool {
    let is_generic = |item: &str| parts(item).any(|word| is_among(word, GENERIC));
    matches!(items, [.., outer, inner] if is_generic(outer) && !is_generic(inner))
}

/// Whether an item is a name, unlike `computing accuracy` or `best acc updated`.
fn is_name(item: &str) -> bool {
    let is_part = |word: &str| {
        word.len() <= 3
            || is_result(word)
            || is_split(word)
            || is_among(word, MODIFIERS)
            || is_noise(word)
    };
    !item.trim().contains(' ') || item.split(' ').all(is_part)
}

/// One result with a value for each split.
fn by_splits(names: &str, values: &[&str]) -> Option<String> {
    let words = names.split(|letter: char| " ,/|&;()[]".contains(letter));
    let words = words.filter(|word| !["", "-", "and", "vs"].contains(word));
    let (splits, name): (Vec<_>, Vec<_>) = words.partition(|word| is_split(word));
    // In `eval (val)` and `evaluation | test`, the first word is the activity and not another split.
    let training = splits.iter().filter(|split| split.starts_with("train"));
    if training.count() != 1 && names.contains(['(', '[', '|', '-']) {
        return None;
    }
    let name = name.join(" ");
    let pairs = splits.iter().zip(values);
    let pairs = pairs.map(|(split, value)| format!(" | {split} {name}: {value}"));
    (splits.len() == values.len()).then(|| String::from_iter(pairs))
}

/// The last items name the values. Any before them describe the line.
fn by_names(items: &[&str], values: &[&str], has_slashes: bool) -> Option<String> {
    let (before, names) = items.split_at(items.len().checked_sub(values.len())?);
    let pairs = names.iter().zip(values);
    // In `best rmse/mae` and `val loss/acc`, the first word describes both. In `val_acc, loss`, it does not.
    let is_gap = |letter| letter == ' ' || letter == '_' && has_slashes;
    let (start, _) = names.first()?.rsplit_once(is_gap).unwrap_or_default();
    let is_shared = |word: &&str| is_split(word) || is_among(word, "best final last");
    let shared = String::from_iter(parts(start).filter(is_shared).flat_map(|word| [word, " "]));
    let pairs = pairs.map(|(name, value)| {
        let is_bare = parts(name).count() == 1 && !names[0].ends_with(name);
        match is_bare && is_result(name) {
            true => format!(" | {shared}{name}: {value}"),
            false => format!(" | {name}: {value}"),
        }
    });
    (names.iter().all(|name| is_name(name)) && !before.iter().any(|item| is_result(item)))
        .then(|| before.join(", ") + &String::from_iter(pairs))
}
