//! What a shell script starts and reads.

use std::path::{Path, PathBuf};

use super::Scan;
use super::lines::{has_output_word, identifier};
use super::paths::is_in_environment_or_git;
use super::patterns::{entries_of, in_any_case};
use super::python::is_command;
use super::source::extension;
use crate::commands::run::included::{normalized, relative};

/// What scripts write for the directory in which they start.
const HERE: [&str; 4] = ["PWD", "pwd", "SLURM_SUBMIT_DIR", "PBS_O_WORKDIR"];

const SHELLS: [&str; 7] = ["sh", "bash", "zsh", "source", ".", "include", "-include"];
/// A bare word after these commands is no input, even if a directory has its name.
const NO_INPUTS: [&str; 7] = ["echo", "printf", "mkdir", "rm", "module", "conda", "pip"];

/// A path that starts with a variable, as a relative one, if the variable is the start directory or the path leads above it.
pub(super) fn without_variable(word: &str) -> &str {
    let relative = word.split_once('/').filter(|(first, rest)| {
        first.contains(['$', ')'])
            && (rest.starts_with("../") || HERE.iter().any(|name| first.contains(name)))
    });
    relative.map_or(word, |(_, rest)| rest)
}

/// Separates words from the operators that touch them. In `$(dirname x)/../data`, the bracket marks the start of a path.
fn spaced(line: &str) -> String {
    let line = line
        .replace("$(pwd)", "$PWD")
        .replace("`pwd`", "$PWD")
        .replace("$(", " ");
    let mut spaced = String::new();
    for (at, letter) in line.char_indices() {
        match letter {
            ')' if line[at + 1..].starts_with('/') => spaced.push(letter),
            '(' | ')' | '`' | '<' | '\\' => spaced.push(' '),
            '>' | '|' | '&' => spaced.extend([' ', letter, ' ']),
            _ => spaced.push(letter),
        }
    }
    spaced
}

impl Scan<'_> {
    /// Reads the Python code in here-documents and after `-c`.
    pub(super) fn embedded_python(&mut self, text: &str) {
        let start = self.start.clone();
        let mut lines = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#'));
        while let Some(line) = lines.find(|line| line.contains("python")) {
            if let Some((_, rest)) = line.split_once("<<") {
                let end = identifier(rest.trim_start_matches(['-', ' ', '"', '\'']));
                for code in lines.by_ref().take_while(|line| *line != end) {
                    self.python_line(&start, code);
                }
            } else if let Some((_, quoted)) = line.split_once(" -c ")
                && let Some((quote, first)) = quoted.split_at_checked(1)
                && ["\"", "'"].contains(&quote)
            {
                for code in [first].into_iter().chain(lines.by_ref()) {
                    let last = code.rsplit_once(quote).map(|(last, _)| last);
                    self.python_line(&start, last.unwrap_or(code));
                    if last.is_some() {
                        break;
                    }
                }
            }
        }
    }

    /// Reads a list of commands, such as `jobs.txt`, that the code may start one by one.
    pub(super) fn follow_listed_commands(&mut self, path: &Path) {
        if self.files.iter().any(|file| file == path) || ["md", "rst"].contains(&extension(path)) {
            return;
        }
        let text = formats::text::read(path).unwrap_or_default(); // Then it lists none.
        for line in text.lines().filter(|line| is_command(line, "")) {
            self.shell_line(&self.start.clone(), line);
        }
    }

    pub(super) fn follow_words(&mut self, text: &str) {
        let text = spaced(text);
        let words = text.split([' ', '\t', '=', '"', '\'', ';']);
        for word in words.filter(|word| !word.is_empty()) {
            for place in self.places.clone() {
                self.follow(&place.join(without_variable(word)));
            }
        }
    }

    /// Follows a module after `-m`, a script of any name after a shell, and a directory after Python.
    pub(super) fn follow_started(&mut self, before: &str, word: &str) {
        let path = normalized(&self.start.join(word));
        if before == "-m" {
            self.follow_module(&self.start.clone(), word);
        } else if SHELLS.contains(&before) && path.is_file() {
            self.add_file(path);
        } else if before.contains("python") {
            self.add_file(path.join("__main__.py"));
        }
    }

    pub(super) fn shell_line(&mut self, directory: &Path, line: &str) {
        for (at, _) in line.match_indices('$') {
            let rest = line[at + 1..].trim_start_matches(['{', '(']);
            let name = identifier(rest);
            let is_own = line
                .trim_start_matches("export ")
                .strip_prefix(name)
                .is_some_and(|rest| rest.starts_with('='));
            if !self.assigned.contains(name) || is_own {
                self.variables.insert(name.to_owned());
            }
        }
        // `RATE=${RATE:-1}` still reads the variable.
        let assignment = line.trim_start_matches("export ").split_once('=');
        let assignment = assignment.map(|(name, value)| (name.trim_end_matches([' ', ':']), value));
        let assigned =
            assignment.filter(|(name, value)| identifier(name) == *name && !value.contains(name));
        self.assigned
            .extend(assigned.map(|(name, _)| name.to_owned()));
        let line = &self.expanded(directory, line);
        self.directories_of(line);
        let line = &spaced(line);
        if let Some((_, value)) = line.split_once("PYTHONPATH=") {
            let value = value.split([' ', ';']).next().unwrap_or_default();
            self.add_search_path(value);
            for entry in value.trim_matches(['"', '\'']).split(':') {
                self.add_outer_place(&self.start.clone(), without_variable(entry).as_ref());
            }
        }
        self.follow_words(line);
        for command in line.split([';', '&', '|']) {
            self.arguments_of(command);
        }
    }

    /// A line of a script in `directory`, with the directories that are known and the defaults of variables filled in.
    fn expanded(&mut self, directory: &Path, line: &str) -> String {
        let from_start = |path: &Path| format!("./{}", relative(&self.start, path));
        let mut line = line.replace('"', "");
        for script in ["$0", "${0}", "${BASH_SOURCE[0]}", "$BASH_SOURCE"] {
            for wrapper in ["", "realpath", "readlink -f"] {
                let path = match wrapper {
                    "" => script.to_owned(),
                    wrapper => format!("$({wrapper} {script})"),
                };
                line = line.replace(&format!("$(dirname {path})"), &from_start(directory));
            }
        }
        line = line.replace(
            "$(git rev-parse --show-toplevel)",
            &from_start(&self.code.root),
        );
        for (name, path) in &self.shell_directories {
            for form in [format!("${name}/"), format!("${{{name}}}/")] {
                line = line.replace(&form, &(from_start(path) + "/"));
            }
        }
        while let Some((before, after)) = line.split_once(":-")
            && let Some((start, _name)) = before.rsplit_once("${")
            && let Some((default, end)) = after.split_once('}')
        {
            line = [start, default, end].concat();
        }

        if let Some((name, value)) = line.trim_start_matches("export ").split_once('=')
            && identifier(name) == name
        {
            let value = value
                .trim_start_matches("$(cd ")
                .trim_start_matches("$(realpath ");
            let path = value
                .split([' ', ';', ')'])
                .next()
                .filter(|path| !path.is_empty());
            match path.map(|path| normalized(&self.start.join(path))) {
                Some(path)
                    if !has_output_word(name)
                        && (self.code.root.starts_with(&path)
                            || path.is_dir() && self.is_submitted(&path)) =>
                {
                    self.shell_directories.insert(name.to_owned(), path)
                }
                _ => self.shell_directories.remove(name),
            };
        }
        line
    }

    /// Notes the paths among the words of one command.
    fn arguments_of(&mut self, command: &str) {
        let words = command.split([' ', '\t', '=', '"', '\'']);
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        let end_of_names = words.iter().position(|word| NO_INPUTS.contains(word));
        self.follow_make(words.iter().copied());
        let searches_start = words.windows(2).any(|pair| pair == ["find", "."])
            && !words.iter().any(|word| ["-delete", "rm"].contains(word));
        for pair in words.windows(2).filter(|_| searches_start) {
            let name = match pair[0] {
                "-name" => pair[1].to_owned(),
                "-iname" => in_any_case(pair[1]),
                _ => continue,
            };
            self.search(&self.start.clone(), &format!("**/{name}"));
        }
        if words.iter().any(|word| ["[", "[[", "test"].contains(word)) {
            let tests = words
                .windows(2)
                .filter(|pair| ["-e", "-f", "-s"].contains(&pair[0]));
            tests.for_each(|pair| self.add_tested(without_variable(pair[1])));
        }
        // A command may itself be a path, and a line may continue the arguments of the one before.
        for (at, word) in words.iter().enumerate() {
            let before = at.checked_sub(1).map_or("", |at| words[at]);
            self.follow_started(before, word);
            let may_be_name = at > 0 && end_of_names.is_none_or(|end| at < end);
            let before = if words[0] == "rm" { "rm" } else { before };
            if (word.contains(['/', '.']) || may_be_name) && !before.contains('>') {
                self.argument(before, without_variable(word));
            }
        }
    }

    /// Notes the first file that a test may find here, and not in the job. A variable in its name may have any value.
    fn add_tested(&mut self, word: &str) {
        let (directory, name) = word.rsplit_once('/').unwrap_or(("", word));
        let start = name.split('$').next().unwrap_or_default();
        let is_named = |path: &PathBuf| {
            let own = path.file_name().unwrap_or_default().to_string_lossy();
            own == name || start != name && !start.is_empty() && own.starts_with(start)
        };
        if !word.starts_with('/') {
            let directory = normalized(&self.start.join(directory));
            let paths = std::iter::once(directory.join(name)).chain(entries_of(&directory));
            let mut files = paths.filter(|path| is_named(path) && path.is_file());
            let lacking =
                files.find(|path| !self.is_available(path) && !is_in_environment_or_git(path));
            self.tested.extend(lacking);
        }
    }

    /// Notes a path or a pattern that follows the word `before`.
    pub(super) fn argument(&mut self, before: &str, word: &str) {
        let start = self.start.clone();
        self.path(&start, word, before);
        // A new file beside the checkout is an output, whatever its option is called.
        let mut file = normalized(&start.join(word));
        if word.starts_with("../")
            && !word.contains(['*', '{', '$', '%'])
            && file.extension().is_some()
            && !file.exists()
            && file.pop()
        {
            self.output_directories.see_redirection(file);
        }
        // Here, wildcards alone are a pattern too.
        if word.contains('*') && !has_output_word(before) && !["rm", "-f", "-rf"].contains(&before)
        {
            self.glob(&start, word);
            self.see_shell_template(word);
        }
    }

    /// Notes the directories that the line changes to, and those that it redirects output into.
    fn directories_of(&mut self, line: &str) {
        let words = Vec::from_iter(
            line.split([' ', '"', '\'', ';', '(', '&'])
                .filter(|word| !word.is_empty()),
        );
        self.output_directories.see_line(line);
        for (before, word) in words.iter().zip(words.iter().skip(1)) {
            if ["cd", "pushd"].contains(before) {
                self.add_place(&self.start.join(without_variable(word)));
            }
            let target = word.rsplit_once('>').map(|(_, target)| target);
            let target = target.or(before.ends_with('>').then_some(word));
            if let Some(target) = target {
                self.see_hard_link(&normalized(&self.start.join(target)));
            }
            let directory = target.and_then(|target| without_variable(target).rsplit_once('/'));
            if let Some((path, _)) = directory {
                let path = normalized(&self.start.join(path));
                self.output_directories.see_redirection(path);
            }
        }
    }
}
