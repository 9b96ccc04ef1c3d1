//! The prefix of a logger, which is no part of its message.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

use super::compiled;

/// Marks the end of a prefix that ends with its level, so that a process or a file in it starts no name.
pub(super) fn separated(line: &str) -> Cow<'_, str> {
    static LEVEL: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)(\w +(?:INFO|DEBUG|WARNING)) +([A-Za-z])"));
    LEVEL.replace(line, "$1 | $2")
}

/// A simplified line, and what follows each word or sign in it that may end a prefix.
pub(super) fn messages_of(line: &str) -> impl Iterator<Item = &str> {
    static END: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)\b(?:info|debug)\b|[\])|]| -+ |\b20\d\d "));
    let rests = END.find_iter(line).map(|found| &line[found.end()..]);
    std::iter::once(line).chain(rests)
}
