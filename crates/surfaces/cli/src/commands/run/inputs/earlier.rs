//! Results of earlier runs that are inputs, because the command evaluates or resumes a model, or the code only reads them.

use std::path::{Path, PathBuf};

use api::SubmitRequest;
use formats::weights::is_model;

use super::Scan;
use super::lines::{has_output_word, identifier};
use super::source::source_of;

/// The start of the name of a script that uses a model.
const USERS: [&str; 10] = [
    "predict", "test", "eval", "infer", "generate", "sample", "demo", "detect", "export", "valid",
];
const LOADS: [&str; 8] = [
    "torch.load(",
    "load_state_dict(",
    "load_model(",
    "load_weights(",
    "load_checkpoint(",
    "load_from_checkpoint(",
    "joblib.load(",
    "pickle.load(",
];
const TRAINS: [&str; 6] = ["backward(", "fit(", "train(", "save(", "dump(", "Trainer("];
/// Options that make a training script load its earlier model.
const SWITCHES: [&str; 10] = [
    "resume",
    "restore",
    "load",
    "load_model",
    "load_checkpoint",
    "load_ckpt",
    "load_weights",
    "evaluate",
    "eval_only",
    "test_only",
];
/// Calls that list a directory. The node cannot tell what such a listing lacks.
const LISTINGS: [&str; 7] = [
    "listdir(",
    "scandir(",
    "iterdir(",
    "glob(",
    "os.walk(",
    "last_checkpoint(",
    "latest_checkpoint(",
];
/// Entries of one directory tree that are searched.
const MAX_ENTRIES: usize = 2_000;
/// Around the test for a file, the lines that show what it is for.
const NEARBY_LINES: usize = 3;

fn only_uses_model(script: &Path) -> bool {
    let (kind, text) = source_of(script);
    let name = script.file_name().unwrap_or_default().to_string_lossy();
    let has = |calls: &[&str]| calls.iter().any(|call| text.contains(call));
    let is_named_so = USERS.iter().any(|start| name.starts_with(start)) && !name.contains("train");
    kind == "py" && (is_named_so || has(&LOADS) && !has(&TRAINS))
}

fn has_listing(code: &str) -> bool {
    LISTINGS.iter().any(|call| code.contains(call))
}

/// Whether a module lists a directory of results, as one does that resumes from its newest checkpoint.
fn lists_results(module: &Path) -> bool {
    let text = source_of(module).1;
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let mut listings = lines.filter(|line| has_listing(line));
    // A literal path is checked where it stands.
    listings.any(|line| line.split(['"', '\'']).step_by(2).any(has_output_word))
}

/// Whether a module loads a model merely because its file exists. The node misses that if the job then soon writes the file.
fn resumes_unasked(module: &Path) -> bool {
    let text = source_of(module).1;
    let lines = Vec::from_iter(text.lines().filter_map(|line| line.split('#').next()));
    lines.iter().enumerate().any(|(at, line)| {
        let has = |text: &str, words: &[&str]| words.iter().any(|word| text.contains(word));
        let is_try = line.trim() == "try:";
        let is_test = line.contains("if ")
            && has(line, &["exists(", "isfile(", "is_file("])
            && !has(line, &[" not ", " and "]);
        if !is_try && !is_test {
            return false;
        }
        let before = lines[at.saturating_sub(NEARBY_LINES)..=at].concat();
        let after = lines[at..lines.len().min(at + NEARBY_LINES + 1)].concat();
        let is_optional = before.matches("if ").count() > usize::from(is_test)
            || has(&before, &["resume", "pretrain", "def load"]);
        !is_optional
            && (line.split(['"', '\'']).any(is_model) && has(&after, &["load", "read"])
                || has(&after, &LOADS) && !after.contains("pickle"))
    })
}

/// Whether one of [`SWITCHES`] is on. With a path as its value, the command names the input itself.
fn asks_for_model(command: &[String]) -> bool {
    command.iter().enumerate().any(|(at, word)| {
        let next = command
            .get(at + 1)
            .filter(|next| !next.starts_with('-') && !next.contains('='));
        let option = word
            .starts_with("--")
            .then_some((word.as_str(), next.map_or("1", String::as_str)));
        word.split_once('=')
            .or(option)
            .is_some_and(|(name, value)| {
                let name = name.trim_start_matches(['-', '+']).replace('-', "_");
                let is_on = ["1", "true", "yes", "auto", "last", "latest", "best"]
                    .contains(&&*value.to_lowercase());
                SWITCHES.contains(&&*name) && is_on
            })
    })
}

/// The variable or option that a line defines, and the path that its literals form.
fn named_path(line: &str) -> Option<(String, String)> {
    fn literals(text: &str) -> impl Iterator<Item = &str> {
        text.split(['"', '\'']).skip(1).step_by(2)
    }
    if let Some((options, default)) = line.split_once("default=") {
        let option = literals(options).find_map(|option| option.strip_prefix("--"))?;
        return Some((
            format!(".{}", option.replace('-', "_")),
            literals(default).next()?.to_owned(),
        ));
    }
    let (name, value) = line.split_once('=')?;
    let name = name.trim();
    (!name.is_empty() && identifier(name) == name)
        .then(|| (name.to_owned(), Vec::from_iter(literals(value)).join("/")))
}

impl Scan<'_> {
    /// A path in a variable or an option is an input, whatever its name, if the module lists it or only reads it.
    pub(super) fn add_read_constants(&mut self, text: &str) {
        for line in text.lines() {
            let Some((name, path)) = named_path(line) else {
                continue;
            };
            let end = path.trim_start_matches(['.', '/']);
            let is_named = |file: &&PathBuf| !end.is_empty() && file.ends_with(end);
            let Some(path) = self.written.iter().find(is_named).cloned() else {
                continue;
            };
            let is_use = |other: &&str| *other != line && other.contains(&name);
            let uses = Vec::from_iter(text.lines().filter(is_use))
                .join(" ")
                .replace(&name, "");
            let is_only_read =
                (uses.contains("load") || uses.contains("read")) && !has_output_word(&uses);
            let is_input = match path.read_dir() {
                Ok(mut entries) => {
                    let is_read = is_only_read && !has_output_word(end) || has_listing(&uses);
                    is_read && entries.next().is_some()
                }
                Err(_file) => is_only_read,
            };
            if is_input {
                self.written.remove(&path);
                self.read.insert(path);
            }
        }
    }

    /// If the command or its code uses a model, the paths that look like outputs and hold one are inputs.
    pub(super) fn add_earlier_models(&mut self, command: &[String]) {
        let mut scripts = self.files.iter().filter(|file| source_of(file).0 == "py");
        if !asks_for_model(command)
            && !scripts
                .clone()
                .any(|module| lists_results(module) || resumes_unasked(module))
            && !scripts.next().is_some_and(|script| only_uses_model(script))
        {
            return;
        }
        let values = command.iter().filter_map(|word| word.rsplit('=').next());
        let names = values.filter(|value| !value.is_empty() && identifier(value) == *value);
        let given = Vec::from_iter(names.map(|name| self.start.join(name)));
        let models = self.written.iter().chain(&given).filter(|path| {
            self.absent_below(path, |path| {
                is_model(path.to_string_lossy().trim_end_matches(".tar"))
            })
            .is_some()
        });
        for path in Vec::from_iter(models.cloned()) {
            self.written.remove(&path);
            self.read.insert(path);
        }
    }

    /// A direct run would resume from it.
    pub(super) fn local_checkpoint_warning(&self, request: &SubmitRequest) -> Option<String> {
        let name = &request.checkpoint_directory;
        if name.is_empty()
            || name.starts_with('/')
            || request.after.iter().any(|one| one.ends_with(":."))
        {
            return None;
        }
        let path = super::normalized(&self.start.join(name));
        // A file has no entries.
        let entries = path
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        let mut files = entries.chain(path.is_file().then_some(path));
        files.any(|file| !self.is_available(&file)).then(|| {
            format!("the job starts without your checkpoint in {name}, which is ignored; to continue from it, add `--include {}`", crate::commands::run::included::quoted(name))
        })
    }

    pub(super) fn unused_prerequisite_warning(&self, request: &SubmitRequest) -> Option<String> {
        const VARIABLE: &str = "MUSTER_AFTER_DIR";
        let name = request.after.iter().find(|one| !one.contains(':'))?;
        let mut texts = self
            .files
            .iter()
            .map(|file| source_of(file).1)
            .chain(request.command.clone());
        (!texts.any(|text| text.contains(VARIABLE))).then(|| {
            format!("the files of {name} will be only at ${VARIABLE}, which the code does not name; if the job reads them, use `--after {name}:.`")
        })
    }

    /// The first wanted path at or below `path` that the job lacks.
    fn absent_below(&self, path: &Path, is_wanted: impl Fn(&Path) -> bool) -> Option<PathBuf> {
        find_below(path, |path| is_wanted(path) && !self.is_available(path))
    }
}

/// The first wanted path at or below `path`, breadth first.
pub(in super::super) fn find_below(
    path: &Path,
    is_wanted: impl Fn(&Path) -> bool,
) -> Option<PathBuf> {
    let (mut paths, mut next) = (vec![path.to_owned()], 0);
    while let Some(path) = paths.get(next).cloned() {
        if is_wanted(&path) {
            return Some(path);
        }
        // What cannot be read is not named.
        let entries = path.read_dir().into_iter().flatten().flatten();
        let room = MAX_ENTRIES - paths.len();
        paths.extend(entries.map(|entry| entry.path()).take(room));
        next += 1;
    }
    None
}
