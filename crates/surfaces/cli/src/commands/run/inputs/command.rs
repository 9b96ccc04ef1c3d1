//! The scripts, settings and paths that the command itself names.

use std::collections::BTreeSet;

use api::SubmitRequest;

use super::{MAX_FILES, MAX_NAMED, Scan, normalized};
use crate::environment::Make;

/// The command with its parameters filled in, and once more with each value that the sweep lists.
pub(super) fn commands(request: &SubmitRequest, sweep: &str) -> BTreeSet<Vec<String>> {
    let lists = sweep
        .split_whitespace()
        .filter_map(|list| list.split_once('='));
    let values = lists.flat_map(|(name, values)| {
        values
            .split(',')
            .map(move |value| vec![(name.to_owned(), value.to_owned())])
    });
    let filled = |own: Vec<(String, String)>| {
        let parameters = [own, request.parameters.clone()].concat();
        Vec::from_iter(
            request
                .command
                .iter()
                .map(|word| types::fill_parameters(word, &parameters)),
        )
    };
    [Vec::new()]
        .into_iter()
        .chain(values.take(MAX_NAMED))
        .map(filled)
        .collect()
}

impl Scan<'_> {
    pub(super) fn command(&mut self, command: &[String]) {
        let start = self.start.clone();
        for (at, word) in command.iter().enumerate() {
            self.follow_words(word);
            self.variables
                .extend(super::languages::variables_in(word).map(str::to_owned));
            if at > 0 {
                self.follow_started(&command[at - 1], word);
                self.follow_settings(&command[at - 1], word);
                // Brackets may also be a class of characters.
                let (option, value) = word.split_once('=').unwrap_or((&command[at - 1], word));
                self.add_pattern(&start, value, option);
                let is_list = word.starts_with("--") && word.contains(' ');
                let pieces = word
                    .split(['=', ',', '[', ']'])
                    .chain(word.split(['=', ' ']).filter(|_| is_list))
                    .filter(|piece| piece.contains(['/', '.', '*', '?']));
                pieces.for_each(|piece| self.argument(&command[at - 1], piece));
            }
            if at > 0 && command[at - 1] == "-c" {
                self.shell_line(&start, word);
                self.add_variables_in(word);
                if at > 1 && command[at - 2].contains("python") {
                    word.lines().for_each(|line| self.python_line(&start, line));
                }
            }
            // argparse reads more arguments from `@FILE`.
            if let Some(file) = word
                .strip_prefix('@')
                .map(|name| start.join(name))
                .filter(|file| self.is_submitted(file))
            {
                let text = formats::text::read(&file).unwrap_or_default(); // Then it has no arguments.
                self.shell_line(
                    &start,
                    &Vec::from_iter(text.lines().take(MAX_FILES)).join(" "),
                );
                self.texts.insert(file);
            }
            // Hydra's `data=big` chooses the file `data/big.yaml`.
            if let Some((group, name)) = word.trim_start_matches('+').split_once('=') {
                for directory in self.directories.clone() {
                    self.follow(&directory.join(format!("{group}/{name}.yaml")));
                }
            }
        }
        self.follow_make(command.iter().map(String::as_str));
    }

    pub(super) fn follow_make<'a>(&mut self, command: impl Iterator<Item = &'a str>) {
        if let Some(make) = Make::of(&self.start, command) {
            self.add_place(&make.directory);
            self.add_file(normalized(&make.file));
        }
    }
}
