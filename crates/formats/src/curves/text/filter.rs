//! Finds the part of a line that may report new results, unlike source code, data, a progress bar or a loaded checkpoint.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

use super::{COUNTER, compiled};
use crate::curves::names::{is_evaluation, is_result, is_split, parts};

/// Longer lines are data or settings, unless they start with a counter.
const MAX_LINE_BYTES: usize = 1_000;
pub(in crate::curves) const MAX_COUNTED_LINE_BYTES: usize = 8_000;
/// Of a logger's prefix with a counter, or of a name on a line of its own.
const MAX_START_BYTES: usize = 100;

/// The numbers of a line with one of these are versions.
const OF_VERSIONS: [&str; 3] = [
    ": DeprecationWarning: ",
    ": FutureWarning: ",
    " upgrading to ",
];

static BAR: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"([0-9]+)%(?:\|[^|A-Za-z.]*(?:\||$)| [0-9]+/[0-9]+ \[[0-9:]+<)"));
pub(in crate::curves) static KERAS_BAR: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"^ *([0-9]+)/([0-9]+) (?:\[[=>.]+\]|━)"));
/// tqdm writes no line break, so a message on the same stream follows its statistics.
static MESSAGE_AFTER_BAR: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?:[0-9]|it) \[[0-9:]{5,}(?:<[0-9:?]+)?, [^\[\]]*/(?:[^\[\]]|\[[^\[\]]*\])*\]( *)([^ ,].*)",
    )
});
/// It names a place in the code, which the next line quotes.
static PLACE: LazyLock<Regex> = LazyLock::new(|| compiled(r#"(?-u)^\s*File "|:\d+: \w*Warning: "#));
/// The arguments of a program, as argparse, Hydra's launcher or a script prints them.
static ARGUMENTS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)Namespace\(|\[HYDRA\]\s+#\d+ :|\b(?:python[\d.]*|torchrun)(?: -[\w=-]+)* (?:-m |[\w./-]+\.py )|^\++ (?:export )?\w+=",
    )
});
/// An echoed command up to its last option or setting, and the rest of the line.
static COMMAND: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u:\b)(?:python[0-9.]*|torchrun) (?:.* (?:--?[a-zA-Z][^ ]*(?: +[^ ]+)?|[^ ]+=[^ ]*))?(.*)",
    )
});
/// What follows repeats the results of an earlier run or epoch.
static RESTORED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?i-u)\b(?:loaded|loading|resum\w+|restor\w+)(?: \w+){0,3}? (?:checkpoint|ckpt|model|weights|from)\b",
    )
});

pub(super) enum Part<'a> {
    Readable(Cow<'a, str>),
    /// It gives no points, but a warning if it has a result.
    Doubtful(&'a str),
    Nothing,
}

/// What the previous line says of the next.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::curves) enum Filter {
    #[default]
    Any,
    Source,
    /// The results of the best iteration, as `LightGBM` prints them.
    Best,
    /// The value of this name.
    ValueOf(String),
}

/// Whether it is the line that Keras prints for an epoch or an evaluation.
pub(in crate::curves) fn is_of_keras(line: &str) -> bool {
    static START: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"^ *[0-9]+/[0-9]+ [^:]*[0-9][mu]?s/(?:step|sample) - [a-z_]"));
    START.is_match(line)
}

fn start_of(line: &str, bytes: usize) -> &str {
    &line[..line.floor_char_boundary(bytes)]
}

impl Filter {
    fn after(line: &str) -> Self {
        let line = line.trim_end();
        let is_name = || {
            let lower = line.to_ascii_lowercase();
            !line.contains('.') && parts(&lower).last().is_some_and(is_result)
        };
        // Without a colon, only a split tells a name from a remark such as `Computing loss`.
        let is_label = || {
            let start = line
                .split_once(' ')
                .filter(|(_, rest)| !rest.contains([' ', ':', '=']));
            line.ends_with(':')
                || start.is_some_and(|(word, _)| is_split(&word.to_ascii_lowercase()))
        };
        if PLACE.is_match(line) {
            Self::Source
        } else if line.ends_with("est iteration is:") || line.ends_with("est iteration:") {
            Self::Best
        } else if line.len() <= MAX_START_BYTES && is_label() && is_name() {
            Self::ValueOf(line.to_owned())
        } else {
            Self::Any
        }
    }

    pub(super) fn part_of<'a>(&mut self, line: &'a str) -> Part<'a> {
        match std::mem::replace(self, Self::after(line)) {
            Self::Source if line.starts_with(' ') => Part::Nothing,
            Self::Best if line.starts_with('[') => {
                Part::Readable(format!("best iteration {line}").into())
            }
            Self::ValueOf(name) if line.trim().parse::<f64>().is_ok() => {
                Part::Readable(format!("{name} {line}").into())
            }
            _ if OF_VERSIONS.iter().any(|part| line.contains(part)) => Part::Nothing,
            _ if ARGUMENTS.is_match(line) => {
                let rest = COMMAND
                    .captures(line)
                    .map(|found| found.extract::<1>().1[0]);
                let after_settings = || Some(line.split_once("Namespace(")?.1.rsplit_once(')')?.1);
                rest.or_else(after_settings)
                    .map_or(Part::Nothing, Part::Doubtful)
            }
            _ => without_bar(without_place(line)).map_or(Part::Nothing, own_results),
        }
    }
}

/// The message of a Python warning, without a place such as `loss.py:48`.
fn without_place(line: &str) -> &str {
    let is_path = |place: &regex::Match<'_>| !line[..place.start()].contains(' ');
    let place = PLACE.find(line).filter(|place| place.start() > 0);
    place
        .filter(is_path)
        .map_or(line, |place| &line[place.end()..])
}

/// The state of an unfinished progress bar depends on timing.
fn without_bar(line: &str) -> Option<&str> {
    if KERAS_BAR
        .captures(line)
        .is_some_and(|found| found[1] != found[2] || line.contains(" - ETA: "))
    {
        return None;
    }
    let percentage = BAR.captures(line).map(|found| found.extract::<1>().1[0]);
    let is_unfinished = percentage.is_some_and(|percentage| percentage != "100");
    let has_counter = |message: &str| message.to_ascii_lowercase().starts_with("epoch");
    match MESSAGE_AFTER_BAR
        .captures(line)
        .map(|found| found.extract().1)
    {
        Some([gap, message]) if is_unfinished || gap.is_empty() || has_counter(message) => {
            (!BAR.is_match(message)).then_some(message)
        }
        _ => (!is_unfinished).then_some(line),
    }
}

fn own_results(line: &str) -> Part<'_> {
    let is_counted = |text: &str| {
        let lower = text.to_ascii_lowercase();
        COUNTER
            .captures(&lower)
            .is_some_and(|found| &found["sign"] != "=")
    };
    if line.len() > MAX_COUNTED_LINE_BYTES
        || line.len() > MAX_LINE_BYTES && !is_counted(start_of(line, MAX_START_BYTES))
    {
        return Part::Doubtful(start_of(line, MAX_LINE_BYTES));
    }
    let Some(found) = RESTORED.find(line) else {
        return Part::Readable(line.into());
    };
    let lower = line.to_ascii_lowercase();
    let before = &lower[..found.start()];
    if COUNTER.is_match(before) && parts(before).any(is_result) && !before.contains("best") {
        Part::Readable(line[..found.start()].into())
    } else if parts(before).any(is_result)
        || lower.split(' ').any(is_evaluation)
        || parts(&lower).any(|part| part == "test")
    {
        Part::Doubtful(line)
    } else {
        Part::Nothing
    }
}
