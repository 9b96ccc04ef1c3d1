//! Results without a value in this line, as in `val_loss: n/a`. Their names must not become part of the next one.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::compiled;
use crate::curves::names::{is_evaluation, is_result, is_split, parts};

/// Stands for a placeholder, so that the other results get the names that they have beside a number.
pub(super) const ABSENT: f64 = 1.5e-307;

/// A usual word, signs or a bound anywhere; or else any words, or none, that fill a field.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(concat!(
        r"(?-u)(?<name>[\w/@]+)(?:(?<sign>[:= ]+)(?<mark>n/?a|none|null|nil|skip(?:ped)?|pending|tbd|undefined|unknown|missing|off",
        r"|not [a-z]+(?:ed|un|le)|false|x|[(<](?:n/a|none|skipped|no [a-z ]+)[)>]",
        r#"|(?u:[-–—?*_.∅]+)|\[ *\]|\(\)|\{\}|''|""|(?u:[<>≤≥]) ?[\d.]+(?:e-\d+)?%?|-?1\.#\w+)(?<after> *(?:[,;|\t]|\r?$)| +\b)"#,
        r"|(?<colon> ?[:=])(?: *(?<words>[a-z]+(?: [a-z]+){0,2})?(?<end> *[,;|])| *(?<tabbed>[a-z]+(?: [a-z]+){0,2})(?<tab> *\t)|(?<gap>  +\b)))",
    ))
});

/// Whether a match of [`PLACEHOLDER`] is a field without a value, unlike a heading such as `accuracy - top1: 0.9`.
fn is_placeholder(line: &str, found: &Captures<'_>) -> bool {
    let text = |group: &str| found.name(group).map_or("", |part| part.as_str());
    let whole = found.get(0).expect("a match has group 0");
    let (before, rest) = (&line[..whole.start()], &line[whole.end()..]);
    // `loss: nan, …` has a value, and `loss: train, val 0.5, 0.9` has several.
    let mut words = parts(text("words")).chain(parts(text("tabbed")));
    let is_value =
        words.any(|word| word.parse::<f64>().is_ok() || is_split(word) || is_result(word));
    // In `loss -- 0.5`, the dashes are a separator.
    let name = text("name");
    // A plain word may be a heading, as in `validation: - loss 0.5`.
    let is_field = text("sign").contains([':', '='])
        && name.starts_with(char::is_alphabetic)
        && name.contains(|letter: char| !letter.is_alphabetic());
    if !is_result(name) && !is_field
        || is_value
        || rest.starts_with(|letter: char| letter.is_ascii_digit())
    {
        return false;
    }

    let follows_value = before.contains('.') && parts(before).any(is_result);
    let is_one_sign = text("mark").chars().count() == 1 && text("mark") != "?";
    let may_separate = is_one_sign && text("sign").trim().is_empty();
    if !text("gap").is_empty() {
        // The next word is another result, and no part of this one.
        let next = rest.split([' ', ':', '=']).next().unwrap_or_default();
        follows_value && is_result(next) && next.parse::<f64>().is_err()
    } else if may_separate && text("after").trim().is_empty() {
        follows_value && !before.contains(&format!(" {} ", text("mark")))
    } else {
        true
    }
}

/// The line without fields such as `improved=True` and `do_eval=False`, unless they say that it is of an evaluation.
fn without_flags(line: &str) -> Cow<'_, str> {
    static FLAG: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?-u)\b([a-z]\w*) ?[:=] *(true|false|none|null|off)\b"));
    FLAG.replace_all(line, |found: &Captures<'_>| {
        let (whole, [name, value]) = found.extract();
        let names_split =
            parts(name).any(|part| is_split(part) && is_evaluation(part) == (value == "true"));
        // As a field of its own, a flag such as `ema=True` tells two kinds of lines apart.
        let rest = &line[found.get(0).map_or(0, |all| all.end())..];
        let is_label =
            !parts(name).any(is_split) && !rest.trim_start().starts_with(char::is_alphabetic);
        // A result keeps its place, since its split may describe the next ones.
        match names_split || is_label || is_result(name) {
            true => whole.to_owned(),
            false => "|".to_owned(),
        }
    })
}

/// The line without flags, and with [`ABSENT`] for each placeholder.
pub(super) fn filled(line: &str) -> String {
    let line = &*without_flags(line);
    let filled = PLACEHOLDER.replace_all(line, |found: &Captures<'_>| {
        let mut field = String::new();
        match is_placeholder(line, found) {
            true => found.expand(
                &format!("$name$sign${{colon}}{ABSENT:e}$after$end$tab$gap"),
                &mut field,
            ),
            false => field.push_str(&found[0]),
        }
        field
    });
    filled.into_owned()
}

#[cfg(test)]
mod tests {
    use crate::curves::text::tests::read;

    #[test]
    fn a_placeholder_of_any_form_leaves_the_next_name_as_it_is() {
        for mark in [
            "-",
            "—",
            "[]",
            "",
            "...",
            "*",
            "undefined",
            "<0.0001",
            "1.#INF",
            "''",
        ] {
            for form in [
                "epoch 1, loss: 0.3, val_loss: #, acc: 0.7",
                "epoch 1 | loss=0.3 | val_loss=# | acc=0.7",
                "epoch 1 loss: 0.3 val loss: # acc: 0.7",
                "epoch 1 loss 0.3 val_loss # acc 0.7",
            ] {
                if !mark.is_empty() || form.contains([':', '=']) {
                    let line = form.replace('#', mark);
                    assert_eq!(read(&line), "loss@1=0.3 acc@1=0.7", "{line}");
                }
            }
        }
    }

    #[test]
    fn a_flag_or_another_field_without_a_number_changes_no_name() {
        for field in [
            "do_eval=False",
            "test_mode: off,",
            "improved: True",
            "lr: None",
            "val_hd95: -",
            "val_hd95: None,",
            "grad_norm: -",
            "val_loss: not computed",
            "val_loss=False",
            "val_loss (skipped),",
            "val_loss=<none>",
        ] {
            let line = format!("epoch 1 loss 0.3 {field} acc 0.7");
            assert_eq!(read(&line), "loss@1=0.3 acc@1=0.7", "{line}");
        }
        assert_eq!(
            read("epoch 1 ema=True, acc 0.7\nepoch 1 ema=False, acc 0.6")
                .matches(" acc@")
                .count(),
            0
        );
        assert_eq!(read("epoch 1 eval=True, acc 0.7"), "eval_acc@1=0.7");
    }

    #[test]
    fn a_dash_or_spaces_after_a_heading_are_no_placeholder() {
        for (line, other) in [
            (
                "epoch 1 val accuracy - top1: 0.7",
                "epoch 1 val accuracy ; top1: 0.7",
            ),
            (
                "epoch 1 loss: 0.3 val_loss:   0.7",
                "epoch 1 loss: 0.3 val_loss: 0.7",
            ),
            (
                "epoch 1 loss: 0.3 val_loss:   nan",
                "epoch 1 loss: 0.3 val_loss: nan",
            ),
        ] {
            assert_eq!(read(line), read(other), "{line}");
        }
    }
}
