//! For `python -m MODULE`, the SDK records the arguments twice: as parameters, and in the entry point after two spaces. There they
//! are unquoted, and would win over changed parameters.

use serde_json::Value;

use crate::documents::entries;

/// The entry point without its recorded arguments, and those.
pub(super) fn split(entry_point: &str) -> Option<(&str, &str)> {
    let (module, arguments) = entry_point.split_once("  ")?;
    let is_module = module
        .strip_prefix("-m ")
        .is_some_and(|name| !name.contains(' '));
    is_module.then_some((module, arguments.trim()))
}

/// The arguments that none of `parameters`, the section `Args`, is known to hold.
pub(super) fn without_parameters(arguments: &str, parameters: &Value) -> String {
    let mut values = entries(parameters).filter_map(|(_, parameter)| parameter["value"].as_str());
    // The SDK records a subcommand as the list of all words from there on, and cannot restore it.
    let is_subcommand = |value: &str| {
        let list = value
            .strip_prefix("['")
            .and_then(|value| value.strip_suffix("']"));
        list.is_some_and(|list| arguments.ends_with(&list.replace("', '", " ")))
    };
    if values.any(is_subcommand) {
        return arguments.to_owned();
    }

    let words = Vec::from_iter(arguments.split(' '));
    let (mut kept, mut rest) = (Vec::new(), &words[..]);
    while let [word, following @ ..] = rest {
        let (option, has_value) = word
            .split_once('=')
            .map_or((*word, false), |(option, _)| (option, true));
        let value_of = |name: &str| parameters[name.replace('-', "_")]["value"].as_str();
        let operands = following.iter().take_while(|word| !is_option(word)).count();
        let is_dropped;
        (is_dropped, rest) = match option.strip_prefix("--").and_then(value_of) {
            Some(value) => (
                true,
                &following[value_length(value, has_value, &following[..operands])..],
            ),
            // The SDK restores the false of a `BooleanOptionalAction` as `None`, so its flag stays unless it was changed.
            None if option.starts_with("--no-") => (
                value_of(&option[5..]).is_some_and(|value| value != "False"),
                following,
            ),
            // Short options and positional arguments do not name their parameter, and an equal value may be another's.
            None => (false, following),
        };
        kept.extend((!is_dropped).then(|| (*word).to_owned()));
    }
    kept.join(" ")
}

fn is_option(word: &str) -> bool {
    word.starts_with('-') && word.parse::<f64>().is_err()
}

/// How many of the words after an option belong to its value, which may have been changed since.
fn value_length(value: &str, has_value: bool, operands: &[&str]) -> usize {
    let is_flag =
        |word: &&str| ["true", "false", "0", "1"].contains(&word.to_ascii_lowercase().as_str());
    let spaces = value.matches(' ').count();
    let length = if value.starts_with('[') && !has_value {
        operands
            .iter()
            .take_while(|word| !word.contains('='))
            .count()
    } else if ["True", "False"].contains(&value) {
        usize::from(!has_value && operands.first().is_some_and(is_flag))
    } else {
        spaces + usize::from(!has_value)
    };
    length.min(operands.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_arguments_that_a_parameter_holds_are_dropped() {
        let values = json!({"lr": "0.5", "batch_size": "8", "amp": "True", "ema": "False", "layers": "[1, 2]", "note": "a b", "data": "cells"});
        let parameters = Value::from_iter(
            entries(&values).map(|(name, value)| (name.clone(), json!({"value": value}))),
        );
        for (arguments, kept) in [
            (
                "cells --lr 5e-1 --batch-size=8 --amp --layers 1 2 --note a b",
                "cells",
            ),
            ("-x 8 --lr -1 --note=a b", "-x 8"),
            ("--lr 0.5 --data_dir cells -v", "--data_dir cells -v"),
            (
                "--amp model.depth=50 --layers 1 2 wd=0.1 --seed=8",
                "model.depth=50 wd=0.1 --seed=8",
            ),
            ("--no-ema --no-amp --no-aug", "--no-ema --no-aug"),
        ] {
            assert_eq!(without_parameters(arguments, &parameters), kept);
        }
        assert_eq!(without_parameters("--lr 1", &Value::Null), "--lr 1");
    }
}
