//! The variables that Python code reads without naming them: by a prefix, a filter or the fields of a settings class.

use std::path::Path;

use super::{
    READERS, aliases, exported, identifier, identifiers, is_upper_case, reads_variables,
    takes_all_variables,
};
use crate::commands::run::inputs::patterns;

/// The variables that a module selects by a prefix or a computed name.
pub(in crate::commands::run::inputs) fn names_in_python(path: &Path, text: &str) -> Vec<String> {
    if !reads_variables(text) {
        return Vec::new();
    }
    let text = &*aliases::resolved(text);
    let literals = text.split(['"', '\'']);

    // As in `f"APP_{name}"`, and in the options of pydantic, Dynaconf and Click.
    let starts = literals.filter_map(|text| text.split('{').next());
    // Code that goes through all variables may compare their names in any case.
    let lists_variables = [
        "in os.environ",
        "in environ",
        "environ.items(",
        "environ.keys(",
    ]
    .iter()
    .any(|form| text.contains(form));
    let ignores_case = lists_variables
        && [".lower()", ".casefold()"]
            .iter()
            .any(|call| text.contains(call));
    let starts = starts.filter(|start| {
        (is_upper_case(start) || ignores_case) && start.ends_with('_') && !start.starts_with('_')
    });
    let options = [
        "env_prefix",
        "envvar_prefix",
        "env_var_prefix",
        "config(prefix",
    ]
    .into_iter()
    .flat_map(|option| text.split(option).skip(1));
    // The option may be an argument, a key, or an annotated attribute.
    let options = options.filter_map(|rest| {
        let rest = rest.trim_start_matches(['"', '\'', ']']).trim_start();
        let rest = rest.trim_prefix(": str");
        rest.trim_start_matches([' ', '\n', '=', ':'])
            .strip_prefix(['"', '\''])
    });
    let prefixes = starts
        .chain(options.map(identifier))
        .filter(|prefix| !prefix.is_empty());
    let prefixes = prefixes.map(str::to_ascii_uppercase);
    let prefixes = Vec::from_iter(prefixes.chain(default_prefix(path, text)));

    // As in `environ.get(f"{name}_ROOT")`.
    let reading = text
        .lines()
        .filter(|line| READERS.iter().any(|reader| line.contains(reader)));
    let ends = reading.flat_map(|line| line.split(['"', '\'', '}']));
    let suffixes = Vec::from_iter(ends.filter(|end| end.starts_with('_') && is_upper_case(end)));

    let (fields, fragments) = (settings_fields(text), fragments_of_filters(text));
    let is_selected = |name: &String| {
        let name = name.to_ascii_uppercase();
        // `DB__HOST` sets a part of the field `db`.
        let field = name.split("__").next().unwrap_or_default();
        prefixes.iter().any(|prefix| name.starts_with(prefix))
            || suffixes.iter().any(|suffix| name.ends_with(suffix))
            || fragments.iter().any(|fragment| name.contains(fragment))
            || name.contains("DYNACONF") && text.contains("dynaconf")
            || fields.iter().any(|known| known.eq_ignore_ascii_case(field))
    };
    Vec::from_iter(exported().filter(is_selected))
}

/// The words, in upper case, of the strings by which a module filters the names of all variables.
fn fragments_of_filters(text: &str) -> Vec<String> {
    let lines = Vec::from_iter(text.lines());
    let lists = |line: &str| {
        takes_all_variables(line) && (line.contains("for ") || line.contains("filter("))
    };
    let starts = (0..lines.len()).filter(|at| lists(lines[*at]));
    let filters = starts
        .flat_map(|at| lines[at..].iter().take(3))
        .filter(|line| patterns::is_filter(line));
    let strings = filters.flat_map(|line| line.split(['"', '\'']).skip(1).step_by(2));
    let words = strings.flat_map(identifiers).filter(|word| word.len() > 2);
    Vec::from_iter(words.map(str::to_ascii_uppercase))
}

/// The fields of pydantic's settings classes without a prefix. Each is read from the variable of its name.
fn settings_fields(text: &str) -> Vec<&str> {
    let mut fields = Vec::new();
    for class in text.split("class ").skip(1) {
        let (head, body) = class.split_once("):").unwrap_or_default();
        let lines = body
            .lines()
            .take_while(|line| line.is_empty() || line.starts_with([' ', '\t']));
        if head.contains("Settings") && !class.contains("env_prefix") {
            let statements = lines.flat_map(|line| line.split(';'));
            let names = statements.filter_map(|text| Some(text.split_once(':')?.0.trim()));
            fields.extend(names.filter(|name| !name.is_empty()));
        }
    }
    fields
}

/// With `default_env`, jsonargparse reads the variables that start with the script's name, and Lightning's those with `PL`.
fn default_prefix(path: &Path, text: &str) -> Option<String> {
    if !text.contains("default_env") || text.contains("env_prefix") {
        return None;
    }
    let name = match text.contains("LightningCLI") {
        true => "pl",
        false => path.file_stem()?.to_str()?,
    };
    Some(format!("{}_", name.replace('-', "_").to_ascii_uppercase()))
}
