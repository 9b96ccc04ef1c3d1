//! Phrasings in which one name has values of several splits.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::names::{is_result, is_split, parts};
use crate::curves::text::compiled;

/// `accuracy train: 0.9 test: 0.8` or `loss: train 0.25, val 1.25`, where one name stands for both values.
static TWO_SPLITS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(\w+):? (train\w*)(?: ?[:=] *| )([-+.\de]+%?),? +(\w+)(?: ?[:=] *| )([-+]?[.\d]|nan)",
    )
});
/// `loss 0.1 (val 0.9)`, or values with their splits after them: `loss 0.1 (train) 0.9 (val)` and `loss=0.9 [val]`.
static BRACKETED_SPLITS: LazyLock<Regex> = LazyLock::new(|| {
    let value = r"[-+]?(?:\d*\.?\d+(?:e[-+]?\d+)?|nan)%?";
    let labelled = format!(
        r" ?[(\[](?<first>\w+)[)\]](?:,? (?<other>{value}) ?[(\[](?<second>\w+)[)\]]|(?<end>[ \r]*$|[,;]| *\|))"
    );
    compiled(&format!(
        r"(?-u)\b(?<name>[a-z][\w@/-]*) ?[:= ] *(?<value>{value})(?: ?[(\[](?<split>\w+) ?[:= ] *(?<inner>{value})[)\]]|{labelled})"
    ))
});

/// Turns each `(validation)` into a label, if the first stands before the results of the line.
fn with_leading_labels(line: &str) -> Cow<'_, str> {
    static LABEL: LazyLock<Regex> = LazyLock::new(|| {
        compiled(
            r"(?-u)(^|[ \t*>-])\((train(?:ing)?|val|valid|validation|test|eval|dev)\)(?::| |$|([a-z]))",
        )
    });
    let has_final_label = || {
        let last = LABEL.find_iter(line).last();
        last.is_some_and(|last| line[last.end()..].trim().is_empty() && parts(line).any(is_result))
    };
    match LABEL.find(line) {
        Some(first) if !parts(&line[..first.start()]).any(is_result) && !has_final_label() => {
            LABEL.replace_all(line, "$1$2: $3")
        }
        _ => line.into(),
    }
}

/// Puts each split of [`BRACKETED_SPLITS`] before the name. `before` is the start of the line.
fn with_split_first(found: &Captures<'_>, before: &str) -> String {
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
    // After another split, a plain name would get that one.
    let is_training_plain = parts(before).all(|word| !is_split(word) || word.starts_with("train"));
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    let pairs = pairs.map(
        |(split, value)| match split.is_empty() || split.starts_with("train") {
            true if split.is_empty() || is_training_plain => format!("{name}: {value}"),
            true => format!("train: {name}: {value}"),
            false => format!("{split}_{name}: {value}"),
        },
    );
    Vec::from_iter(pairs).join(" | ") + text("end")
}

/// Moves each split before its group of results, in a line such as `loss 1.1 acc 0.4 (val) loss 0.9 acc 0.5 (train)`.
fn with_labels_first(line: &str) -> Option<String> {
    static LABEL: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)([\d%]|nan) ?[(\[](\w+)[)\]]"));
    static WORD: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)[a-z][\w@/-]*"));
    let (mut groups, mut end) = (Vec::new(), 0);
    for found in LABEL
        .captures_iter(line)
        .filter(|found| is_split(&found[2]))
    {
        let group = &line[end..found.get(1)?.end()];
        let name = WORD
            .find_iter(group)
            .find(|word| is_result(word.as_str()))?;
        let (start, results) = group.split_at(name.start());
        groups.push(format!("{start} | {}: {results}", &found[2]));
        end = found.get(0)?.end();
    }
    // Otherwise the labels may stand before their groups.
    (groups.len() > 1 && line[end..].trim().is_empty()).then(|| groups.concat())
}

/// Brackets the splits that end a field, as in `acc 0.9 val | acc 0.8 test`, unless the line's first split precedes its results.
fn with_brackets(line: &str) -> Cow<'_, str> {
    static AFTER_VALUE: LazyLock<Regex> = LazyLock::new(|| {
        compiled(
            r"(?-u)(\.\d+(?:e[-+]?\d+)?|\d%|nan) (train|training|val|valid|validation|test|dev)([,;]| *\|| *\r?$)",
        )
    });
    match AFTER_VALUE.find(line) {
        Some(first) if !parts(&line[..first.start()]).any(is_split) => {
            AFTER_VALUE.replace_all(line, "$1 ($2)$3")
        }
        _ => line.into(),
    }
}

/// Gives each value a name of its own, with its split.
pub(super) fn beside_names(line: &str) -> String {
    let line = with_leading_labels(line);
    let line = &*with_brackets(&line);
    let moved = with_labels_first(line);
    let line = TWO_SPLITS.replace_all(moved.as_deref().unwrap_or(line), |found: &Captures<'_>| {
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
            false => with_split_first(
                found,
                &line[..found.get(0).map_or(0, |whole| whole.start())],
            ),
        }
    });
    line.into_owned()
}
