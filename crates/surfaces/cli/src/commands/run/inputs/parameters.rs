//! Parameters that are recorded although the code may use another value.

use std::collections::BTreeMap;

use api::SubmitRequest;

use super::Scan;
use super::source::source_of;

/// The names and values in a text. An option loses its dashes, and `batch-size` becomes `batch_size`.
fn words(text: &str) -> impl Iterator<Item = String> {
    let words =
        text.split(|letter: char| letter.is_whitespace() || "\"'=:,;()[]{}".contains(letter));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

fn is_name(word: &str, name: &str) -> bool {
    let last = |text: &str| {
        let last = text.rsplit(['.', '/']).next().unwrap_or_default();
        last.trim_start_matches('-')
            .replace('-', "_")
            .to_lowercase()
    };
    last(word) == last(name)
}

fn is_value(word: &str, value: &str) -> bool {
    let number = |text: &str| text.replace('_', "").parse::<f64>().ok();
    word == value.to_lowercase() || number(word).is_some() && number(word) == number(value)
}

/// Whether the code defines an option or a setting of this name, and has the value nowhere.
fn is_contradicted(code: &str, name: &str, value: &str) -> bool {
    let defines = |line: &str| {
        // `model = Net()` is no setting.
        let setting = line
            .split_once(['=', ':'])
            .filter(|(_, rest)| !rest.contains('('));
        let setting = setting.map_or("", |(start, _)| start);
        let is_option = |word: &String| word.starts_with("--");
        let mut names = words(line).filter(is_option).chain(words(setting).last());
        names.any(|word| is_name(&word, name))
    };
    let has_value = |line: &str| {
        words(line).any(|word| is_name(&word, name))
            && words(line).any(|word| is_value(&word, value))
    };
    words(value).count() == 1
        && !value.starts_with(['[', '{'])
        && code.lines().any(defines)
        && !code.lines().any(has_value)
}

/// The names of each option that the code declares for argparse or Click.
fn declared_options(code: &str) -> Vec<Vec<&str>> {
    let calls = ["add_argument(", "option("].map(|call| code.split(call).skip(1));
    let names_of = |call| {
        let literals =
            str::split(call, ',').map(|name| name.trim().trim_start_matches(['"', '\'']));
        let names = literals.take_while(|name| name.starts_with('-'));
        Vec::from_iter(names.filter_map(|name| name.split(['"', '\'']).next()))
    };
    Vec::from_iter(calls.into_iter().flatten().map(names_of))
}

/// The declaration that has this name, or else the only one that it abbreviates.
fn declaration_of(name: &str, declared: &[Vec<&str>]) -> Option<usize> {
    let is_abridged = |full: &&str| name.starts_with("--") && full.starts_with(name);
    let mut abridged = (0..declared.len()).filter(|at| declared[*at].iter().any(is_abridged));
    let exact = declared.iter().position(|names| names.contains(&name));
    exact.or_else(|| abridged.next().filter(|_| abridged.next().is_none()))
}

impl Scan<'_> {
    /// Each name becomes a parameter, although the program keeps only the last value.
    pub(super) fn option_alias_warning(&self, command: &[String]) -> Option<String> {
        let words = command.iter().filter_map(|word| word.split('=').next());
        let given = Vec::from_iter(words.filter(|word| word.starts_with('-')));
        given.get(1)?;
        let code = Vec::from_iter(self.files.iter().map(|file| source_of(file).1)).join("\n");
        let declared = declared_options(&code);
        let mut first_names = BTreeMap::new();
        given.into_iter().find_map(|name| {
            let first = *first_names.entry(declaration_of(name, &declared)?).or_insert(name);
            (first != name).then(|| format!(
                "{first} and {name} are one option, so the recorded parameter of the first may be unused, also in a clone; give only one"
            ))
        })
    }

    pub(super) fn parameter_warning(&self, request: &SubmitRequest) -> Option<String> {
        request.parameters.first()?;
        let values = request.variables.iter().map(|(_, value)| value);
        let given = Vec::from_iter(request.command.iter().chain(values).cloned()).join(" ");
        let code = Vec::from_iter(self.files.iter().map(|file| source_of(file).1)).join("\n");
        if [&given, &code]
            .iter()
            .any(|text| text.contains("MUSTER_PARAM"))
        {
            return None;
        }
        let is_unused = |(name, value): &&(String, String)| {
            !words(&given).any(|word| is_name(&word, name) || is_value(&word, value))
                && !(request.variables.iter()).any(|(variable, _)| is_name(variable, name))
                && is_contradicted(&code, name, value)
        };
        let unused = request.parameters.iter().filter(is_unused);
        let names = Vec::from_iter(unused.map(|(name, _)| name.clone()));
        let first = names.first()?;
        Some(format!(
            "the code has its own value for {}, so the recorded parameter may not be what the job uses; pass it in the command, as in `--{first} {{{first}}}`",
            api::abridged(&names)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_definition_with_another_value_contradicts_a_parameter() {
        for (code, expected) in [
            ("p.add_argument('--base-lr', default=1)", true),
            ("BASE_LR = 0.1", true),
            ("base_lr = Schedule()", false),
            ("optim:\n  base_lr: 0.1", true),
            ("p.add_argument('--base_lr', default=5e-1)", false),
            ("base_lr = settings['base_lr']\n{\"base_lr\": 0.5}", false),
            ("lr = 0.1\nprint(base_lr)", false),
        ] {
            assert_eq!(
                is_contradicted(code, "optim.base_lr", "0.5"),
                expected,
                "{code}"
            );
        }
    }
}
