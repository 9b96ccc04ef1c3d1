//! Tables that the code appends to. Without their earlier rows, the job writes another table than a direct run.

use std::path::Path;

use super::earlier::find_below;
use super::lines::{is_table, opens_to_append};
use super::source::source_of;
use super::{MAX_NAMED, Scan, normalized};

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|letter: char| !letter.is_alphanumeric() && !"_-./".contains(letter))
}

/// The part of a line that names a file to which it appends.
fn target_of(line: &str) -> Option<&str> {
    let after = line.split_once(">>").or_else(|| line.split_once("tee -a "));
    let redirected = after.and_then(|(_, rest)| rest.split_whitespace().next());
    redirected.or(opens_to_append(line).then_some(line))
}

/// The tables in such parts, and in the definitions of their variables.
fn appended_tables(text: &str) -> Vec<&str> {
    let lines = Vec::from_iter(
        text.lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#')),
    );
    let mut tables = Vec::new();
    for target in lines
        .iter()
        .filter_map(|line| target_of(line))
        .take(MAX_NAMED)
    {
        let definitions = lines.iter().filter_map(|line| {
            let (name, value) = line.trim_start_matches("export ").split_once('=')?;
            let name = name.trim_end();
            (!name.is_empty() && words(target).any(|word| word == name)).then_some(value)
        });
        tables.extend(
            definitions
                .chain([target])
                .flat_map(words)
                .filter(|word| is_table(word)),
        );
    }
    tables
}

impl Scan<'_> {
    pub(super) fn add_appended_tables(&mut self, command: &[String]) {
        let texts = self.files.iter().map(|file| source_of(file).1);
        for text in Vec::from_iter(texts.chain([command.join(" ")])) {
            for table in appended_tables(&text) {
                // Its directory may be in a variable or an option.
                let name = Path::new(table).file_name();
                let is_lacking = |path: &Path| {
                    path.file_name() == name && path.is_file() && !self.is_available(path)
                };
                let stated = normalized(&self.start.join(table.trim_start_matches('/')));
                let mut places = std::iter::once(&stated).chain(&self.written);
                if let Some(file) = places.find_map(|place| find_below(place, is_lacking)) {
                    self.written.remove(&file);
                    self.read.insert(file);
                }
            }
        }
    }
}
