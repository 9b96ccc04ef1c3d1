//! Places of parameters in a command: what a person may have mistyped.

use types::{ExperimentSpec, parameter_places, parameter_variable, switch_state};

/// Most that is said at once: a program that is full of braces needs no page of warnings.
const MAX_WARNINGS: usize = 3;

/// What in a submission probably has another effect than its author expects.
pub(crate) fn surprises(spec: &ExperimentSpec) -> Vec<String> {
    let gpus = usize::try_from(spec.resources.gpu_milli.div_ceil(1_000)).unwrap_or(usize::MAX);
    let mut warnings = unknown_places(spec);
    for (name, value) in &spec.parameters {
        let is_fixed =
            |other: &String| other != value && !parameter_places(other).contains(&name.as_str());
        let switch = (spec.fixed_switch(name)).filter(|_| switch_state(value) == Some(false));
        warnings.extend(switch.map(|option| format!("the parameter {name} is {value}, but the command passes {option}: write {{{option}}} there")));
        // A sweep's parameter has no value yet.
        let value = if value.is_empty() { "varied" } else { value };
        let other = spec.argument(name).filter(is_fixed);
        warnings.extend(other.map(|other| format!("the parameter {name} is {value}, but the command passes {other}: write {{{name}}} there")));
    }
    warnings.extend(spec.repeated_options().into_iter().map(|name| {
        let value = spec.argument(name).unwrap_or_default();
        format!("the command gives {name} several times, and its parameter is only the one with the value {value}")
    }));
    warnings.extend(argument_file_warning(spec));
    warnings.extend(replaced_variable_warning(spec));
    let paths = spec
        .outputs
        .paths
        .iter()
        .chain([&spec.policy.checkpoint_directory]);
    for name in paths
        .flat_map(|path| parameter_places(path))
        .filter(|_| spec.parameters.is_empty())
    {
        warnings.extend(spec.argument(name).map(|value| {
            format!("an argument does not fill {{{name}}} in a path: add `--param {name}={value}`")
        }));
    }
    let is_multirun = spec.command.iter().any(|word| word == "--multirun")
        || spec
            .command
            .windows(2)
            .any(|pair| pair[0] == "-m" && pair[1].contains('='));
    let keeps_trials = spec
        .outputs
        .selection()
        .iter()
        .any(|path| path == types::Outputs::CHANGED || path == "multirun");
    warnings.extend((is_multirun && !keeps_trials).then(|| {
        "Hydra's trials become child runs only if their directory is among the outputs, as with `--output multirun`".to_owned()
    }));
    warnings.extend(spec.names_other_gpus(gpus).then(|| {
        "CUDA_VISIBLE_DEVICES names a GPU that is not reserved for this job: it may belong to another job, and `show` does not \
        record it. Leave the variable out, and choose with --gpus and --gpu-model".to_owned()
    }));
    warnings
}

/// A warning if `env`, or a shell's inline code, gives a variable of the job another value.
fn replaced_variable_warning(spec: &ExperimentSpec) -> Option<String> {
    let after_env = spec
        .command
        .iter()
        .skip_while(|word| word.rsplit('/').next() != Some("env"));
    let of_env = after_env
        .skip(1)
        .take_while(|word| word.contains('=') || word.starts_with('-'));
    let scripts = spec
        .command
        .windows(3)
        .filter(|words| words[0].ends_with("sh") && words[1].ends_with('c'));
    let of_shell = scripts
        .flat_map(|words| words[2].split([';', '&', '|', '\n']))
        .flat_map(|command| {
            let words = command.split_whitespace();
            words.take_while(|word| word.contains('=') || ["env", "export"].contains(word))
        });
    let words = of_env.map(String::as_str).chain(of_shell);
    let (name, value) = words
        .filter_map(|word| word.split_once('='))
        .find(|(name, value)| {
            let mut variables = spec.variables.iter();
            !value.contains('$') && variables.any(|(known, given)| known == name && given != value)
        })?;
    Some(format!(
        "the command sets {name}={value}, so the job does not use the recorded value of that variable; change it in the command"
    ))
}

/// argparse reads more arguments from `@FILE`, and the last value of an option counts.
fn argument_file_warning(spec: &ExperimentSpec) -> Option<String> {
    let is_file = |pair: &[String]| {
        pair[1].starts_with('@') && (!pair[0].starts_with('-') || pair[0].contains('='))
    };
    let at = spec.command.windows(2).rposition(is_file)? + 1;
    let (before, file) = (spec.command[..at].to_vec(), &spec.command[at]);
    let earlier = ExperimentSpec {
        command: before,
        ..ExperimentSpec::default()
    }
    .arguments();
    let (name, _) = earlier.first()?;
    Some(format!(
        "the arguments in {file} may override earlier ones such as {name}, whose recorded values are then wrong; put {file} first"
    ))
}

/// What looks like a place of a parameter and is none. Said only where there are parameters: without any, braces are
/// text.
fn unknown_places(spec: &ExperimentSpec) -> Vec<String> {
    if spec.parameters.is_empty() {
        return Vec::new();
    }
    let names: Vec<&str> = spec
        .parameters
        .iter()
        .map(|(name, _)| name.as_str())
        .collect();
    let texts = spec.command.iter();
    let texts = texts.chain(spec.variables.iter().map(|(_, value)| value));
    let texts = texts
        .chain(&spec.outputs.paths)
        .chain([&spec.policy.checkpoint_directory]);
    let mut unknown: Vec<&str> = Vec::new();
    for place in texts.flat_map(|text| parameter_places(text)) {
        if !names.contains(&place) && !unknown.contains(&place) {
            unknown.push(place);
        }
    }
    let known = names.join(", ");
    let warning = |place: &&str| {
        format!("{{{place}}} names no parameter ({known}): it is passed to the command unchanged")
    };
    unknown.iter().take(MAX_WARNINGS).map(warning).collect()
}

/// Warns of the parameters that a clone or sweep changes, and that the command does not pass on.
pub(crate) fn useless_parameters(
    known: impl Fn(&str) -> bool,
    clone: &ExperimentSpec,
) -> Vec<String> {
    let names = clone.parameters.iter().map(|(name, _)| name);
    let useless = names.filter(|name| {
        let variable = parameter_variable(name);
        let is_read = clone.command.iter().any(|word| word.contains(&variable));
        !known(name) && !is_read && !clone.has_placeholder(name) && clone.argument(name).is_none()
    });
    let warning = |name: &String| {
        let variable = parameter_variable(name);
        let mut options = clone.command.iter().filter(|word| word.starts_with('-'));
        if let Some(option) = options.find(|word| word.trim_start_matches('-') == name) {
            return format!(
                "the parameter {name} does not change {option}, which may be a switch or take a list: give the whole command. It is passed only as the variable {variable}"
            );
        }
        if clone
            .command
            .iter()
            .any(|word| word.split('=').next() == Some(name))
        {
            return format!(
                "the parameter {name} does not change the word {name} of the command: give the command with `{{{name}}}` in place of its value. It is passed only as the variable {variable}"
            );
        }
        if clone.variables.iter().any(|(known, _)| known == name) {
            return format!(
                "the parameter {name} does not change the variable {name}: use `--env {name}={{{name}}}`. It is passed only as the variable {variable}"
            );
        }
        if matches!(&clone.command[..], [_, option, _, file, ..] if option == "-c" && file.ends_with(".ipynb"))
        {
            return format!(
                "the parameter {name} has no default in a cell with the tag `parameters`: it is passed only as the variable {variable}"
            );
        }
        // Hydra and similar programs take `name=value`.
        let arguments = clone.command.iter().skip(1);
        let has_settings = arguments
            .clone()
            .any(|word| word.contains('=') && !word.contains(' '))
            && !arguments.clone().any(|word| word.starts_with("--"));
        let (option, setting) = (
            format!("`--{name} {{{name}}}`"),
            format!("`{name}={{{name}}}`"),
        );
        let form = match has_settings {
            true => setting,
            false if arguments.clone().any(|word| word.starts_with("--")) => option,
            false => format!("{option}, or for Hydra {setting}"),
        };
        format!(
            "the parameter {name} does not appear in the command: it is passed only as the variable {variable}. To pass an option, give the command with {form}"
        )
    };
    useless.take(MAX_WARNINGS).map(warning).collect()
}

/// A warning if one of `values` removes a switch of `original`. Only the program knows whether that turns the setting off.
pub(crate) fn removed_switch<'a>(
    original: &ExperimentSpec,
    name: &str,
    mut values: impl Iterator<Item = &'a String>,
) -> Option<String> {
    let option = original.fixed_switch(name)?;
    let own = option.trim_start_matches('-');
    let is_negative = ["no-", "no_", "disable"]
        .iter()
        .any(|start| own.starts_with(start));
    let value = values.find(|value| !is_negative && switch_state(value) == Some(false))?;
    Some(format!(
        "{name}={value} only leaves out {option}. If the program has that on by default, give the command with its opposite, as in `{{{option}/--no-{own}}}`"
    ))
}

/// A range without its kind is a single value.
pub(crate) fn range_as_text(names: &[String], rows: &[Vec<String>]) -> Option<String> {
    let is_range = |value: &str| {
        let ends = value
            .split(':')
            .next()
            .and_then(|range| range.split_once(".."));
        ends.is_some_and(|(low, high)| low.parse::<f64>().is_ok() && high.parse::<f64>().is_ok())
    };
    let mut values = rows.iter().flat_map(|row| names.iter().zip(row));
    let (name, value) = values.find(|(_, value)| is_range(value))?;
    Some(format!(
        "{name} gets the text `{value}`; a range starts with `lin:`, `log:` or `int:`"
    ))
}

/// The members of a sweep share the words of their command, so a value cannot become several words as in a clone.
pub(crate) fn unsplit_list(
    spec: &ExperimentSpec,
    names: &[String],
    rows: &[Vec<String>],
) -> Option<String> {
    let is_list = |value: &str| {
        value.contains(' ') && value.split(' ').all(|word| word.parse::<f64>().is_ok())
    };
    let (name, value) = (rows.iter().flat_map(|row| names.iter().zip(row)))
        .find(|(name, value)| is_list(value) && spec.command.contains(&format!("{{{name}}}")))?;
    Some(format!(
        "the command gets `{value}` as one argument; for several, run it through a shell, as in `sh -c 'python train.py --{name} ${}'`",
        parameter_variable(name)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_without_its_kind_gets_a_warning() {
        for (value, is_warned) in [("0.0..1.0", true), ("1..9:3", true), ("../a", false)] {
            let warning = range_as_text(&["a".to_owned()], &[vec![value.to_owned()]]);
            assert_eq!(warning.is_some(), is_warned, "{value}");
        }
    }

    #[test]
    fn a_placeholder_in_an_output_needs_a_declared_parameter() {
        let mut spec = ExperimentSpec::default();
        spec.command
            .extend(["t.py", "--id", "7"].map(str::to_owned));
        spec.outputs.paths.push("runs/{id}".to_owned());
        assert!(surprises(&spec)[0].contains("`--param id=7`"));
    }

    #[test]
    fn the_advice_for_an_unused_parameter_has_the_syntax_of_the_command() {
        for (command, name, advice) in [
            ("t.py --lr=1 a=1", "wd", "`--wd {wd}`"),
            ("t.py lr=1", "wd", "`wd={wd}`"),
            ("t.py", "LR", "`--env LR={LR}`"),
            ("t.py", "lr", "`--lr {lr}`, or for Hydra `lr={lr}`"),
        ] {
            let spec = ExperimentSpec {
                command: command.split(' ').map(str::to_owned).collect(),
                parameters: vec![(name.to_owned(), "0.5".to_owned())],
                variables: vec![("LR".to_owned(), "0.1".to_owned())],
                ..ExperimentSpec::default()
            };
            let warnings = useless_parameters(|_| false, &spec);
            assert!(warnings[0].contains(advice), "{warnings:?}");
        }
    }

    #[test]
    fn a_repeated_option_is_named_since_a_program_may_collect_its_values() {
        for (command, count) in [
            ("t.py --seed 1 --seed 2", 1),
            ("t.py --seed 1 seed=2", 1),
            ("t.py --lr 1 --opts lr=2", 1),
            ("t.py --lr 1 --name lr=1", 0),
            ("t.py seed=1 seed=2", 0),
        ] {
            let spec = ExperimentSpec {
                command: command.split(' ').map(str::to_owned).collect(),
                ..ExperimentSpec::default()
            };
            assert_eq!(surprises(&spec).len(), count, "{command}");
        }
    }

    #[test]
    fn a_multirun_is_warned_of_if_its_trials_are_not_kept() {
        for (output, count) in [(None, 0), (Some("multirun"), 0), (Some("model.pt"), 1)] {
            let mut spec = ExperimentSpec::default();
            spec.command
                .extend(["t.py", "-m", "lr=1,2"].map(str::to_owned));
            spec.outputs.paths.extend(output.map(str::to_owned));
            assert_eq!(surprises(&spec).len(), count);
        }
    }

    #[test]
    fn an_argument_that_keeps_its_value_is_named_although_the_parameter_is_used_elsewhere() {
        for (command, count) in [
            ("t.py --lr 0.1 --out runs/{lr}", 1),
            ("t.py --lr {lr} --out runs/{lr}", 0),
        ] {
            let spec = ExperimentSpec {
                command: command.split(' ').map(str::to_owned).collect(),
                parameters: vec![("lr".to_owned(), "0.5".to_owned())],
                ..ExperimentSpec::default()
            };
            assert_eq!(surprises(&spec).len(), count, "{command}");
        }
    }
}
