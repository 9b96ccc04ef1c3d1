//! Options without a value that a parameter turns on and off: the word `{--amp}` is `--amp` if `amp` is true, and absent if it is false.
//! `{--amp/--no-amp}` is `--no-amp` if it is false.

use crate::ExperimentSpec;
use crate::arguments::{bare_options, is_same_name};
use crate::parameters::is_name;

/// The options that such a word gives for true and for false.
pub(crate) fn switch_in(word: &str) -> Option<(&str, Option<&str>)> {
    let inside = word.strip_circumfix('{', '}')?;
    let (on, off) = inside
        .split_once('/')
        .map_or((inside, None), |(on, off)| (on, Some(off)));
    let is_option =
        |option: &str| option.starts_with('-') && is_name(option.trim_start_matches('-'));
    (is_option(on) && off.is_none_or(is_option)).then_some((on, off))
}

fn is_named(option: &str, name: &str) -> bool {
    is_same_name(option.trim_start_matches('-'), name)
}

/// Whether a value turns a switch on. `None` if it is no boolean.
#[must_use]
pub fn switch_state(value: &str) -> Option<bool> {
    match &*value.to_ascii_lowercase() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

impl ExperimentSpec {
    /// The option of this name that its command always passes without a value.
    #[must_use]
    pub fn fixed_switch(&self, name: &str) -> Option<&str> {
        let mut options = bare_options(&self.command).map(|at| self.command[at].as_str());
        options.find(|option| is_named(option, name))
    }

    /// Whether a parameter of this name turns an option on and off.
    #[must_use]
    pub fn has_switch(&self, name: &str) -> bool {
        let mut options = self.command.iter().filter_map(|word| switch_in(word));
        options.any(|(option, _)| is_named(option, name))
    }

    /// Lets the parameter turn its [`Self::fixed_switch`] on and off, if there is one.
    pub fn bind_switch(&mut self, name: &str) {
        let own = bare_options(&self.command).filter(|at| is_named(&self.command[*at], name));
        for at in Vec::from_iter(own) {
            self.command[at] = format!("{{{}}}", self.command[at]);
        }
    }

    /// The option that a word of its command stands for, and whether it is passed. `None` for other words.
    pub(crate) fn filled_switch<'a>(&self, word: &'a str) -> Option<(&'a str, bool)> {
        let (on, off) = switch_in(word)?;
        let mut parameters = self.parameters.iter();
        let (_, value) = parameters.find(|(name, _)| is_named(on, name))?;
        Some(match switch_state(value)? {
            true => (on, true),
            false => off.map_or((on, false), |off| (off, true)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_option_of_the_script_without_a_value_is_a_switch() {
        for (command, expected) in [
            ("a.py --ema --use-x --lr 1", "a.py --ema --lr 1"),
            ("a.py -use_x lr=1", "a.py lr=1"),
            (
                "a.py {--use-x/--no-x} {--use-x/a}",
                "a.py --no-x {--use-x/a}",
            ),
            ("a.py --use-x true", "a.py --use-x true"),
            ("a.py --use-x -1", "a.py --use-x -1"),
            ("run --use-x a.py {--other}", "run --use-x a.py {--other}"),
        ] {
            let mut spec = ExperimentSpec {
                command: command.split(' ').map(str::to_owned).collect(),
                parameters: vec![("use_x".to_owned(), "False".to_owned())],
                ..ExperimentSpec::default()
            };
            spec.bind_switch("use_x");
            assert_eq!(spec.filled_command().join(" "), expected);
            assert_eq!(spec.argument("ema"), None);
        }
    }
}
