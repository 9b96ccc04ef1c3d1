//! Settings and code that are chosen by a computed name, as in `configs/{name}.yaml`. Any file of that form may be the one.

use std::path::{Path, PathBuf};

use super::lines::identifier;
use super::patterns::entries_of;
use super::source::{extension, source_of};
use super::{MAX_FILE_BYTES, MAX_JSON_BYTES, Scan};

const MAX_EXPANDED_FILES: usize = 2_000;
/// These run the module or the code that their first argument names.
const LOADERS: [&str; 7] = [
    "import_module(",
    "spec_from_file_location(",
    "pydoc.locate(",
    "__import__(",
    "run_module(",
    "run_path(",
    " exec(",
];
/// These run the commands in their input, or the script in a variable.
const RUNNERS: [&str; 9] = [
    "| bash",
    "|bash",
    "| sh ",
    "xargs ",
    "parallel ",
    " sh $",
    " bash $",
    " python $",
    " python3 $",
];

/// Whether a module or script starts code whose name it does not state.
fn starts_unnamed_code(kind: &str, text: &str) -> bool {
    let is_computed = |arguments: &str| {
        let mut parts = arguments.splitn(3, ['"', '\'']);
        parts.next() != Some("") || !parts.nth(1).unwrap_or_default().starts_with([')', ','])
    };
    let is_computed_script = |word: &str| {
        let name = word.rsplit('/').next().unwrap_or(word);
        name.contains('$') && ["py", "sh"].contains(&extension(Path::new(name)))
    };
    let lines = text.lines().filter_map(|line| line.split('#').next());
    lines
        .map(|line| format!(" {line} "))
        .any(|line| match kind {
            "py" => (LOADERS.iter()).any(|call| line.split(call).skip(1).any(is_computed)),
            _ => {
                let bare = line.replace('"', "");
                RUNNERS.iter().any(|runner| bare.contains(runner))
                    || line.split([' ', '"']).any(is_computed_script)
            }
        })
}

/// Whether a line of shell code expands the variables of a file that has a computed name, or any extension.
fn expands_file(line: &str) -> bool {
    let words = Vec::from_iter(line.split([' ', '\t', ';']).filter(|word| !word.is_empty()));
    let is_computed = |path: &str| {
        path.rsplit('/')
            .next()
            .is_some_and(|name| name.contains('$'))
    };
    let sources = |pair: &[&str]| ["source", "."].contains(&pair[0]) && is_computed(pair[1]);
    !line.trim_start().starts_with('#')
        && (words.windows(2).any(sources)
            || line.contains("envsubst")
            || words.contains(&"eval") && line.contains("cat "))
}

impl Scan<'_> {
    /// Notes the variables of all small submitted texts, if shell code may expand any of them.
    pub(super) fn add_variables_of_expanded_files(&mut self, command: &[String]) {
        let scripts = self
            .files
            .iter()
            .map(|file| source_of(file))
            .filter(|(kind, _)| *kind != "py");
        let mut texts = scripts.map(|(_, text)| text).chain([command.join(" ")]);
        if !texts.any(|text| text.lines().any(expands_file)) {
            return;
        }
        let names = self
            .code
            .captured_paths()
            .filter(|path| !path.starts_with(".git"));
        let paths = names.map(|path| self.code.root.join(path)).filter(|path| {
            !["py", "md", "ipynb"].contains(&extension(path))
                && path
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_JSON_BYTES)
        });
        for path in paths.take(MAX_EXPANDED_FILES) {
            let text = source_of(&path).1;
            let uses = text
                .split('$')
                .skip(1)
                .map(|rest| identifier(rest.trim_start_matches('{')));
            self.variables
                .extend(uses.filter(|name| name.len() > 1).map(str::to_owned));
        }
    }

    /// The files with this extension in the directory `below`, which starts at the script's directory or at the start directory.
    fn candidates(&self, directory: &Path, below: &str, kind: &str) -> Vec<PathBuf> {
        let mut places = vec![self.start.join(below), directory.join(below)];
        places.dedup();
        let entries = places.iter().flat_map(|place| entries_of(place));
        Vec::from_iter(entries.filter(|path| extension(path) == kind))
    }

    /// Notes the variables that such files read. Their paths are not followed, since most are those of other experiments.
    pub(super) fn add_variables_of_chosen_files<'a>(
        &mut self,
        directory: &Path,
        words: impl Iterator<Item = &'a str>,
    ) {
        for word in words {
            let kind = extension(Path::new(word));
            let Some((below, _)) = word
                .split_once(['{', '$', '%'])
                .filter(|_| ["yaml", "yml", "py", "env", "sh"].contains(&kind))
                .and_then(|(fixed, _)| fixed.rsplit_once('/'))
                .filter(|(below, _)| below.starts_with(char::is_alphanumeric))
            else {
                continue;
            };
            for file in self.candidates(directory, below, kind) {
                let is_small = file
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_JSON_BYTES);
                if is_small && self.is_submitted(&file) {
                    self.add_variables_of(&source_of(&file).1);
                }
            }
        }
    }

    /// Notes the variables of all submitted scripts, if any of them may be started.
    pub(super) fn add_variables_of_unnamed_code(&mut self, command: &[String]) {
        let mut sources = self.files.iter().map(|file| source_of(file));
        if !sources.any(|(kind, text)| starts_unnamed_code(kind, &text))
            && !starts_unnamed_code("sh", &command.join(" "))
        {
            return;
        }
        let paths = self
            .code
            .captured_paths()
            .map(|path| self.code.root.join(path));
        let others = paths.filter(|path| {
            ["py", "sh"].contains(&extension(path))
                && !self.files.contains(path)
                && path
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_FILE_BYTES)
        });
        for path in Vec::from_iter(others) {
            self.add_variables_of(&source_of(&path).1);
        }
    }

    /// What such a file sets does not count, because it may not be the chosen one.
    fn add_variables_of(&mut self, text: &str) {
        let assigned = self.assigned.clone();
        for line in text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'))
        {
            self.add_variables_in(line);
            let optional = line
                .split("${")
                .skip(1)
                .filter_map(|rest| rest.split_once(":-"));
            self.variables
                .extend(optional.map(|(name, _)| name.to_owned()));
        }
        self.assigned = assigned;
    }
}
