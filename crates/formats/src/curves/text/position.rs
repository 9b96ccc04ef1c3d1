//! The epoch and the step that a line names.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::compiled;
use crate::curves::json;
use crate::curves::names::{is_among, is_result, may_have_result, parts};
use crate::curves::steps::Position;

pub(super) static COUNTER: LazyLock<Regex> = LazyLock::new(|| {
    let name = r"(?-u)(?:^|\.\.|[ \t|,;:(\[\]}*<>=-])(?<name>epoch|ep|global[_ ]step|step|iteration|iter|itr|^it\b|batch|update|episode|game|round|generation|^gen\b)(?:\((?<split>\w+)\))? *(?<sign>(?:# *)?[:=]?)[ \t]*\[? *";
    let count = r"\d{1,3}(?:[,_]\d{3})+\b|\d+(?:\.\d+)?(?:e\+?\d+|k|m)\b|\d+";
    compiled(&format!(
        r"{name}(?<value>{count})(?<rest>\.\d+|[a-z]+)?(?: *(?:/|of) *(?<total>{count}))?"
    ))
});
/// `100/600`, and at the start of a line `[3]`, `[3, 2000]` and `3 |`.
static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^\[? *(\d+)(?:, +(\d+))?(?:\]| \|)|(?:^\t*|[\[(|]) *(\d+) */ *(\d+)(?:[\]) ]|[:,] |$)",
    )
});

pub(super) struct Counters {
    pub(super) own: Position,
    /// The epoch is written like a setting.
    pub(super) is_setting: bool,
    /// The step is stated to count through all epochs.
    pub(super) is_global: bool,
    /// The line calls its counter a step or an iteration, unlike a progress bar.
    pub(super) is_named: bool,
    /// An epoch such as 1.5.
    pub(super) fraction: Option<f64>,
    /// The 5 of `epoch 2/5`.
    pub(super) epochs: Option<i64>,
}

/// `1,000`, `1e+06`, `1.5k` or `1.5m`.
fn number(found: Option<regex::Match<'_>>) -> Option<i64> {
    let text = found?
        .as_str()
        .replace([',', '_'], "")
        .replace('k', "e3")
        .replace('m', "e6");
    json::whole(&text.parse::<f64>().ok()?.into()) // The patterns match only numbers.
}

/// The 240 of `epoch: 1, steps: 240`.
pub(super) fn epoch_length(line: &str) -> Option<i64> {
    static LENGTH: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)\b(?:steps|batches) ?[:=] *(\d+)"));
    number(LENGTH.captures(line)?.get(1))
}

/// The counters of a line, and the line without them.
pub(super) fn take_counters(line: &str) -> (Counters, String) {
    let mut fraction = None;
    let (mut position, mut is_setting, mut is_global) = (Position::default(), false, false);
    let (mut round, mut epoch_total, mut is_named) = (None, None, false);
    let rest = COUNTER.replace_all(line, |found: &Captures<'_>| {
        let (name, value, total) = (
            &found["name"],
            number(found.name("value")),
            number(found.name("total")),
        );
        let is_size = name == "batch" && &found["sign"] == "=" && total.is_none();
        let is_minutes = found["value"].ends_with('m') && !name.ends_with("step");
        if found.name("rest").is_some() || is_size || is_minutes {
            // It is a fraction, or has a unit.
            let text = [
                &found["value"],
                found.name("rest").map_or("", |rest| rest.as_str()),
            ]
            .concat();
            fraction = fraction.or(text.parse().into_iter().find(|_| name == "epoch"));
        } else if ["epoch", "ep"].contains(&name) {
            (position.epoch, epoch_total) = (position.epoch.or(value), epoch_total.or(total));
            is_setting = total.is_none() && !found["sign"].is_empty();
        } else if is_among(name, "round generation gen") && position.epoch.is_none() {
            round = round.or(value);
            is_setting = total.is_none() && !found["sign"].is_empty();
        } else if position.step.is_none() || name.starts_with("global") && !is_global {
            is_global = name.starts_with("global");
            is_named = is_among(name, "step iter iteration");
            (position.step, position.total) = (value, total.filter(|_| !is_global));
        }
        format!(
            "|{}|",
            found.name("split").map_or("", |split| split.as_str())
        )
    });
    // A round of federated or active learning, or a generation, contains epochs or steps. With both, each round starts its curves over.
    let has_epoch = position.epoch.is_some();
    position.epoch = position.epoch.or(round);
    if position.step.is_none() {
        add_unnamed_counters(&mut position, &rest);
    }
    if round.is_some() && has_epoch && position.step.is_none() {
        (position.epoch, position.step) = (round, position.epoch);
        position.total = epoch_total;
    }
    (
        Counters {
            own: position,
            is_setting,
            is_global,
            is_named,
            fraction,
            epochs: epoch_total.filter(|_| round.is_none()),
        },
        rest.into_owned(),
    )
}

/// Takes the step, and perhaps the epoch, from the numbers of [`PROGRESS`].
fn add_unnamed_counters(position: &mut Position, line: &str) {
    let mut unnamed = Vec::new();
    let line = line.replace("][", "] [");
    for found in PROGRESS.captures_iter(&line) {
        unnamed.extend(
            [1, 2]
                .into_iter()
                .filter_map(|group| Some((number(found.get(group))?, None))),
        );
        let fraction = number(found.get(3)).zip(number(found.get(4)));
        // The total may be an estimate, or count batches while the counter counts samples.
        let before = &line[..found.get(0).map_or(0, |whole| whole.start())];
        let may_count_samples = || position.epoch.is_some() && !may_have_result(before.as_bytes());
        unnamed.extend(
            fraction
                .filter(|_| found[0].starts_with('|') || !names_other_count(before))
                .filter(|(done, total)| done / 2 <= *total || may_count_samples())
                .map(|(done, total)| (done, Some(total))),
        );
    }
    if position.epoch.is_none() && unnamed.len() > 1 {
        position.epoch = Some(unnamed.remove(0).0);
    }
    if let Some((step, total)) = unnamed.first() {
        (position.step, position.total) = (Some(*step), *total);
    }
}

/// Whether the last word of the text before a fraction shows that it does not count steps, as in `patience (4/5)`.
fn names_other_count(before: &str) -> bool {
    const OF_STEPS: &str = "batch batches step steps iter iteration it progress samples nan inf";
    const OTHERS: &str = "patience wait stop stopping improvement counter correct";
    let (start, word) = before
        .trim_end_matches([' ', ':', '='])
        .rsplit_once([' ', '|'])
        .unwrap_or_default();
    let follows_value = start.contains('.') && parts(start).any(is_result);
    let is_word = !word.is_empty()
        && word
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || b"/_".contains(&byte));
    is_word
        && (is_among(word, OTHERS)
            || word.contains('/')
            || follows_value && !is_among(word, OF_STEPS))
}
