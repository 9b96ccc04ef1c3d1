//! Dicts of results that have no reader of their own, such as `{'auc': 0.9}`, or JSON after the prefix of a logger.

use std::sync::LazyLock;

use regex::Regex;

use crate::curves::names::{is_among, is_result, is_setting, parts};
use crate::curves::text::compiled;

/// Keys with these words show that a dict holds settings.
const SETTINGS: &str = "epochs seed dropout optimizer device dir path";

static KEY: LazyLock<Regex> = LazyLock::new(|| compiled(r#"(?-u)['"]([\w@/ .-]+)['"]:"#));

/// Between a key and its number in an `OrderedDict`.
static PAIR: LazyLock<Regex> = LazyLock::new(|| compiled("', ([^'])"));
/// With any other step, the values would be put at a wrong one.
static WHOLE_STEP: LazyLock<Regex> =
    LazyLock::new(|| compiled(r#"(?-u)step['"]: ?['"]?\d+['"]?(?:,|$)"#));
/// fairseq's step.
static UPDATES: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)\w*num_updates"));

/// The line without the braces and quotes of a flat dict at its end, if that holds results.
pub(super) fn unquoted(line: &str) -> Option<String> {
    if let Some((before, items)) = line.split_once("ordereddict(") {
        let items = items
            .trim_end()
            .strip_suffix(')')?
            .replace("[('", "{'")
            .replace("), ('", ", '");
        let items = PAIR.replace_all(&items, "': $1").replace(")]", "}");
        return flat(&format!("{before}{items}"));
    }
    flat(line)
}

fn flat(line: &str) -> Option<String> {
    let (before, items) = line.trim_end().strip_suffix('}')?.split_once('{')?;
    let keys = Vec::from_iter(
        KEY.captures_iter(items)
            .map(|found| found.extract::<1>().1[0]),
    );
    let count = |test: fn(&str) -> bool| keys.iter().filter(|key| test(key)).count();
    let results = count(is_result);
    let is_of_settings = count(|key| parts(key).any(|part| is_among(part, SETTINGS))) > 0
        || count(|key| is_setting(key) && !key.ends_with("step")) > results
        || count(|key| is_among(key, "epoch lr")) > 0 && count(|key| key.ends_with("loss")) == 0
        || parts(before).any(|word| {
            is_among(
                word,
                "args config params parameters hyperparameters weights weight",
            )
        });
    let has_bad_step = keys.contains(&"step") && !WHOLE_STEP.is_match(items);
    (results > 0 && !has_bad_step && !is_of_settings && !items.contains(['{', '['])).then(|| {
        format!(
            "{before}| {}",
            UPDATES
                .replace(items, "global_step")
                .replace(['\'', '"'], "")
        )
    })
}
