//! Parameters that are recorded although the code has another value for them, and nothing passes them to it.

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

impl Scan<'_> {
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
