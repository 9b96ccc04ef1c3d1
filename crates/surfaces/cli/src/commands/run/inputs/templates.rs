//! Patterns with parts that the code computes, such as `f"{name}_*.pt"` and `$1_*.csv`.

use std::collections::BTreeSet;
use std::path::Path;

use api::SubmitRequest;

use super::Scan;
use super::lines::{has_output_word, identifier};
use super::patterns::entries_of;
use super::source::{extension, source_of};

/// Stands for a computed part of a template.
pub(super) const COMPUTED: char = '\0';

/// Replaces each part that `length` measures at the start of the remaining text.
fn marked(mut text: &str, length: impl Fn(&str) -> Option<usize>) -> String {
    let mut template = String::new();
    while let Some(letter) = text.chars().next() {
        let computed = length(text);
        template.push(computed.map_or(letter, |_| COMPUTED));
        text = &text[computed.unwrap_or(letter.len_utf8())..];
    }
    template
}

/// The template of a Python string with `{name}` or `%s`.
pub(super) fn of_python(literal: &str) -> String {
    marked(literal, |rest| match rest.as_bytes()[0] {
        b'{' => Some(rest.find('}')? + 1),
        b'%' => Some(
            rest.find(char::is_alphabetic)
                .filter(|at| rest[*at..].is_ascii())?
                + 1,
        ),
        _ => None,
    })
}

/// The template of a shell word with `$1`, `$NAME` or `${NAME}`.
fn of_shell(word: &str) -> String {
    marked(word, |rest| {
        let name = rest.strip_prefix('$')?;
        Some(match name.bytes().next()? {
            b'{' => rest.find('}')? + 1,
            b'0'..=b'9' => 2,
            _ => identifier(name).len() + 1,
        })
    })
}

/// The pattern in which any text may take the place of a computed part.
pub(super) fn widest(template: &str) -> String {
    let pieces = Vec::from_iter(template.split(COMPUTED));
    let mut pattern = pieces[0].to_owned();
    for piece in &pieces[1..] {
        let has_wildcard = pattern.ends_with('*') || piece.starts_with('*');
        pattern.extend((!has_wildcard).then_some('*'));
        pattern += piece.trim_start_matches(|letter| letter == '*' && pattern.ends_with('*'));
    }
    pattern
}

/// The patterns that a template may stand for in `directory`.
///
/// In `folder + '*.png'`, the computed part is mostly another directory. So a part that alone selects the files must be among `values`.
fn patterns_of(template: &str, directory: &Path, values: &BTreeSet<String>) -> BTreeSet<String> {
    let pattern = widest(template);
    let entries = entries_of(directory).filter(|path| extension(path) != "py");
    let names = entries.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()));
    let names = names.filter(|name| !has_output_word(name));
    if template.starts_with(COMPUTED) && template[1..].starts_with('*') {
        let starts = names.flat_map(|name| {
            let ends = name.match_indices(|letter: char| !letter.is_alphabetic());
            Vec::from_iter(ends.map(|(at, _)| name[..at].to_owned()))
        });
        let known = starts.filter(|start| start.len() > 1 && values.contains(start));
        BTreeSet::from_iter(known.map(|start| start + &pattern))
    } else if pattern.contains(char::is_alphanumeric) {
        BTreeSet::from([pattern])
    } else if template.ends_with(COMPUTED) && !template.contains('/') {
        let endings = names.filter_map(|name| Some(name.rsplit_once('.')?.1.to_owned()));
        let known = endings.filter(|ending| values.contains(ending));
        BTreeSet::from_iter(known.map(|ending| format!("*.{ending}")))
    } else {
        BTreeSet::new()
    }
}

impl Scan<'_> {
    pub(super) fn see_shell_template(&mut self, word: &str) {
        if word.contains('$') {
            self.see_template(&of_shell(word));
        }
    }

    pub(super) fn see_template(&mut self, template: &str) {
        let (directories, name) = template.rsplit_once('/').unwrap_or(("", template));
        let is_pattern = template.contains('*') && !template.contains([' ', '\\', '^', '$', '(']);
        // `{root}/*.png` could be anywhere, and other rules read the filters of a whole listing.
        let is_anywhere = directories.starts_with(COMPUTED)
            && !directories.contains(|letter: char| letter.is_alphanumeric() || letter == '*')
            || directories.starts_with(&format!("{COMPUTED}/*"));
        if is_pattern
            && name != "*"
            && !is_anywhere
            && !has_output_word(directories)
            && !template.starts_with('/')
        {
            self.templates.insert(template.to_owned());
        }
    }

    /// Notes the files that the templates, and the patterns in the job's variables, may select.
    pub(super) fn add_matches_of_templates(&mut self, request: &SubmitRequest) {
        let start = self.start.clone();
        for (name, value) in &request.variables {
            self.add_pattern(&start, value, name);
        }
        if self.templates.is_empty() {
            return;
        }
        let values = self.possible_values(request);
        for template in std::mem::take(&mut self.templates) {
            for pattern in patterns_of(&template, &start, &values) {
                self.glob(&start, &pattern);
            }
        }
    }

    /// The words of the command, its variables, scripts and settings, and the strings in its Python code.
    fn possible_values(&self, request: &SubmitRequest) -> BTreeSet<String> {
        let pairs = request.variables.iter().chain(&request.parameters);
        let given = request.command.iter().chain(pairs.map(|(_, value)| value));
        let mut texts = Vec::from_iter(given.cloned());
        for (kind, text) in self.files.iter().map(|file| source_of(file)) {
            let strings = text
                .lines()
                .flat_map(|line| line.split(['"', '\'']).skip(1).step_by(2));
            match kind {
                "py" => texts.extend(
                    strings
                        .filter(|text| !text.contains(' '))
                        .map(str::to_owned),
                ),
                _ => texts.push(text),
            }
        }
        let is_separator = |letter: char| letter.is_whitespace() || "\"'=:,[]{%".contains(letter);
        let words = texts.iter().flat_map(|text| text.split(is_separator));
        BTreeSet::from_iter(words.map(|word| word.trim_matches(['.', '_', '-']).to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_computed_part_becomes_one_wildcard() {
        for (template, expected) in [
            (of_python("{name}_*.pt"), "*_*.pt"),
            (of_python("**/{}*{:03d}.pt"), "**/*.pt"),
            (of_python("fold%02d/*%s"), "fold*/*"),
            (of_python("100%é*"), "100%é*"),
            (of_shell("$1_${A:-b}*-$B.csv"), "*_*-*.csv"),
        ] {
            assert_eq!(widest(&template), expected);
        }
    }
}
