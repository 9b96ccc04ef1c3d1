//! Listings whose directory the code gets from an argument or computes. The node cannot notice a file that a listing lacks.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::Scan;
use super::lines::{has_output_word, is_output_in};
use super::paths::is_in_environment_or_git;
use super::patterns::{
    FILTER_LINES, START_DIRECTORY, entries_of, is_filter, lists_directory, patterns_of_filter,
};
use super::source::{extension, source_of};
use crate::commands::run::included::{normalized, relative};

/// Code with one of these searches the directories below its root too.
const RECURSIVE: [&str; 7] = [
    "rglob(",
    "os.walk(",
    "'**",
    "**/",
    "Folder(",
    "load_files(",
    "_from_directory(",
];

/// Whether a line of code or settings, with single quotes, sets something other than an output directory to `.`.
fn sets_start_directory(line: &str) -> bool {
    let line = line.replace(' ', "").replace("./", ".");
    let is_set = ["default='.'", "default=Path('.')"]
        .iter()
        .any(|value| line.contains(value))
        || [":.", ":'.'"].iter().any(|value| line.ends_with(value));
    is_set && !has_output_word(&line)
}

/// Whether a line with single quotes lists a directory that is neither a literal nor the start directory.
fn has_computed_root(line: &str) -> bool {
    let calls = ["listdir(", "scandir(", "os.walk(", "glob(", "iterdir("];
    let mut uses = calls.iter().flat_map(|call| line.split_once(call));
    uses.any(|(before, arguments)| {
        let receiver = before.trim_end_matches(['r', 'i']).strip_suffix('.');
        if let Some(path) = receiver.filter(|path| !path.ends_with("glob") && !path.ends_with("os"))
        {
            return !["')", "Path()", "cwd()", ".parent"]
                .iter()
                .any(|end| path.ends_with(end));
        }
        let after_literal = arguments
            .strip_prefix('\'')
            .and_then(|rest| rest.split_once('\''));
        !after_literal.is_some_and(|(_, rest)| rest.starts_with([')', ',']))
            && !START_DIRECTORY
                .iter()
                .any(|start| arguments.starts_with(start))
    })
}

fn name_of(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str());
    name.unwrap_or_default()
}

/// Whether it is a directory with neither code nor YAML settings.
fn may_hold_data(path: &Path) -> bool {
    let is_code = |entry: PathBuf| ["py", "sh", "yaml", "yml"].contains(&extension(&entry));
    path.is_dir() && !entries_of(path).any(is_code)
}

impl Scan<'_> {
    pub(super) fn add_files_below_computed_roots(&mut self, command: &[String]) {
        if !self.has_listing {
            return;
        }
        let texts = self.files.iter().map(|file| source_of(file).1);
        let code = Vec::from_iter(texts).join("\n").replace('"', "'");
        let is_recursive = RECURSIVE.iter().any(|call| code.contains(call));
        let below = if is_recursive { "**/" } else { "" };
        let (start, given) = (self.start.clone(), self.directories_in(command));

        // As in `--root .`. Other roots have a name, by which they are found.
        let mut roots = BTreeSet::from_iter(given.iter().filter(|path| start.starts_with(path)));
        roots.extend(code.lines().any(sets_start_directory).then_some(&start));
        roots.extend(self.lists_beside_file(&code, command).then_some(&start));
        for root in roots {
            let up = "../".repeat(relative(&start, root).matches("..").count());
            self.glob(&start, &format!("{up}{below}*"));
        }

        let named = given.iter().chain(&self.read).chain(&self.included);
        let named = named.filter(|path| !start.starts_with(path) && may_hold_data(path));
        let named = BTreeSet::from_iter(named.cloned());
        for directory in &named {
            self.add_inputs_named_like_outputs(directory, &code);
        }

        // Nothing tells which directory these list, so it may be any that has data.
        let lines = Vec::from_iter(code.lines());
        let is_open = |at: &usize| has_computed_root(lines[*at]) && !has_output_word(lines[*at]);
        let listings = Vec::from_iter((0..lines.len()).filter(is_open));
        if !named.is_empty() || listings.is_empty() {
            return;
        }
        let filters = listings.into_iter().flat_map(|at| {
            let following = lines[at..].iter().take(FILTER_LINES).skip(1);
            following.filter(|line| is_filter(line)).chain([&lines[at]])
        });
        let mut patterns = BTreeSet::from_iter(filters.flat_map(|line| patterns_of_filter(line)));
        patterns.retain(|pattern| pattern.starts_with("*."));
        if patterns.is_empty() || !is_recursive {
            self.add_partly_submitted_directories();
        }
        for pattern in patterns.iter().filter(|_| is_recursive) {
            self.glob(&start, &format!("**/{pattern}"));
        }
    }

    /// Whether the code may list the start directory as that of a file: its own, or one among the arguments.
    fn lists_beside_file(&self, code: &str, command: &[String]) -> bool {
        let is_here = |kinds: fn(&str) -> bool| {
            let names = command.iter().flat_map(|word| word.rsplit('=').next());
            let mut paths = names.map(|name| normalized(&self.start.join(name)));
            paths.any(|path| {
                path.parent() == Some(&self.start) && path.is_file() && kinds(extension(&path))
            })
        };
        let takes_parent = |line: &&str| {
            (line.contains(".parent") || line.contains("dirname("))
                && !has_output_word(line)
                && !line.contains("mkdir")
                && !line.contains("makedirs")
        };
        let has_open_listing = code.lines().any(has_computed_root);
        code.lines().filter(takes_parent).any(|line| {
            // A literal names another directory, or selects the files.
            let is_listed = lists_directory(line) && !line.contains("')");
            match line.contains("__file__") {
                true => is_listed && is_here(|kind| kind == "py"),
                false => (is_listed || has_open_listing) && is_here(|kind| kind != "py"),
            }
        })
    }

    /// The directories of the checkout among the arguments, except those for outputs.
    fn directories_in(&self, command: &[String]) -> Vec<PathBuf> {
        let checkout = self.code.root.to_string_lossy();
        let paths = command.windows(2).filter_map(|words| {
            let (option, value) = words[1].split_once('=').unwrap_or((&words[0], &words[1]));
            let is_output = has_output_word(option) && !option.contains('.');
            let value = value.replace(types::WORKSPACE_PATH, &checkout);
            (!is_output && !value.is_empty()).then(|| normalized(&self.start.join(value)))
        });
        Vec::from_iter(paths.filter(|path| path.starts_with(&self.code.root) && path.is_dir()))
    }

    /// Notes the ignored directories such as `output` in the two levels below an input. If the code names one, it either writes there, or
    /// looks for it, which the node notices.
    fn add_inputs_named_like_outputs(&mut self, directory: &Path, code: &str) {
        if !self.is_submitted(directory) || has_output_word(name_of(directory)) {
            return;
        }
        let words = BTreeSet::from_iter(code.split(['\'', '/']));
        let inner = entries_of(directory).filter(|path| self.is_submitted(path));
        let entries = entries_of(directory).chain(inner.flat_map(|path| entries_of(&path)));
        let unnamed = entries.filter(|path| {
            let name = name_of(path);
            is_output_in(directory, path)
                && !name.starts_with(['.', '_'])
                && !words.contains(name)
                && !self.is_available(path)
                && entries_of(path).next().is_some()
        });
        let unnamed = Vec::from_iter(unnamed);
        self.read.extend(unnamed);
    }

    fn add_partly_submitted_directories(&mut self) {
        let candidates = self.directories.iter().filter(|directory| {
            !self.start.starts_with(directory)
                && self.may_hold_samples(directory)
                && may_hold_data(directory)
        });
        let ignored = candidates.flat_map(|directory| {
            entries_of(directory).filter(|path| {
                !name_of(path).starts_with(['.', '_'])
                    && !self.is_available(path)
                    && !is_output_in(directory, path)
                    && !is_in_environment_or_git(path)
                    && (path.is_file() || entries_of(path).next().is_some())
            })
        });
        let ignored = Vec::from_iter(ignored);
        self.read.extend(ignored);
    }
}
