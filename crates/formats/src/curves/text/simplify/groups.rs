//! Leaves only a word and a colon before a group of results, so that the word becomes part of their names.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::text::{COUNTER, compiled};

/// `| best (epoch 2): acc` and `(teacher: epoch 200 acc`, after a result.
static WITH_COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(\.\d+%?\s*[|;(\[] *)([a-z]+)(?: so far)?(:?) \(?(?:at )?(epoch|step|iter\w*)[ :=]+\d+\)?[:,]?( +[a-z])",
    )
});
/// `| ema (decay 0.99): val acc`.
static WITH_REMARK: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\.\d+%?\s*[|;,] *[a-z]+) \((?u:[^():])*\)(: +(?:train|val|test|eval|dev))")
});
/// `best val acc 0.8 at epoch 2 with test acc`.
static WITH_BEST: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(\bbest [\w :=]{1,20}\d\.\d+%?(?: at \w+ \d+)?),? with (train|val|test|dev)")
});

pub(super) fn with_plain_labels(line: &str) -> String {
    let without_counter = |found: &Captures<'_>| {
        let (whole, [before, label, colon, counter, after]) = found.extract();
        let start = &line[..found.get_match().start()];
        // After another label, a further kind of counter may be the line's own.
        let is_other = label == "best" || !colon.is_empty() && start.contains(counter);
        match is_other && COUNTER.is_match(start) {
            true => format!("{before}{label}:{after}"),
            false => whole.to_owned(),
        }
    };
    let line = WITH_COUNTER.replace_all(line, without_counter);
    let line = WITH_BEST.replace(&line, "$1 | best: $2");
    WITH_REMARK.replace_all(&line, "$1$2").into_owned()
}
