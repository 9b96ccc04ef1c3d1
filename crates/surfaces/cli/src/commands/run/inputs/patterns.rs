//! The files that code selects by a pattern, or from a directory listing.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use formats::path_pattern::PathPattern;

use super::lines::has_output_word;
use super::source::{extension, source_of};
use super::templates::COMPUTED;
use super::{MAX_FILES, Scan};
use crate::commands::run::included::{normalized, relative};

/// Directory entries that are compared with one pattern.
const MAX_GLOB_ENTRIES: usize = 20_000;

/// The paths below `directory` that the parts of a pattern match. As in the shell, a wildcard matches no leading dot. Environments are skipped.
fn matches(
    directory: &Path,
    parts: &[(&str, Option<PathPattern>)],
    budget: &mut usize,
) -> Vec<PathBuf> {
    let [(part, pattern), rest @ ..] = parts else {
        return vec![directory.to_owned()];
    };
    let is_recursive = *part == "**";
    let mut found = match is_recursive {
        true => matches(directory, rest, budget),
        false => Vec::new(),
    };
    if directory.join("pyvenv.cfg").exists() {
        return Vec::new();
    }
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let Some(left) = budget.checked_sub(1) else {
            break;
        };
        *budget = left;
        let name = entry.file_name();
        let name = &*name.to_string_lossy();
        let is_match = pattern
            .as_ref()
            .map_or(name == *part, |pattern| pattern.matches(name));
        let is_skipped = is_recursive && !entry.file_type().is_ok_and(|kind| kind.is_dir());
        if (!name.starts_with('.') || part.starts_with('.')) && !is_skipped && is_match {
            found.extend(matches(
                &entry.path(),
                if is_recursive { parts } else { rest },
                budget,
            ));
        }
    }
    found
}

/// The paths that a relative or absolute pattern matches.
pub(super) fn paths_matching(start: &Path, pattern: &str) -> Vec<PathBuf> {
    let parts = pattern.split('/').filter(|part| !part.is_empty());
    let parts = Vec::from_iter(parts.map(|part| (part, PathPattern::parse(part))));
    let fixed = parts
        .iter()
        .take_while(|(_, pattern)| pattern.is_none())
        .count();
    let mut base = start.join(if pattern.starts_with('/') { "/" } else { "" });
    base.extend(parts[..fixed].iter().map(|(part, _)| part));
    let mut budget = MAX_GLOB_ENTRIES;
    let mut found = matches(&normalized(&base), &parts[fixed..], &mut budget);
    found.retain(|path| path.is_symlink() || path.exists());
    found
}

/// The pattern that matches the same names in any case.
pub(super) fn in_any_case(pattern: &str) -> String {
    let mut is_in_class = false;
    String::from_iter(pattern.chars().map(|letter| {
        is_in_class = letter == '[' || is_in_class && letter != ']';
        match letter.is_ascii_alphabetic() && !is_in_class {
            true => format!(
                "[{}{}]",
                letter.to_ascii_lowercase(),
                letter.to_ascii_uppercase()
            ),
            false => letter.to_string(),
        }
    }))
}

/// The first entries of a directory, and none of anything else.
pub(super) fn entries_of(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries.take(MAX_FILES).map(|entry| entry.path())
}

/// Calls that list a directory, and the start of the pattern for what they find.
const LISTINGS: [(&str, &str); 3] = [("listdir(", ""), ("scandir(", ""), ("os.walk(", "**/")];
/// Calls of libraries that list a directory of samples.
const LOADERS: [&str; 6] = [
    "resources.contents(",
    "resources import contents",
    "Folder(",
    "load_files(",
    "_from_directory(",
    "load_dataset(",
];
const IMAGES: [&str; 7] = ["jpg", "jpeg", "png", "bmp", "tif", "tiff", "webp"];
/// Directories whose files are for people.
const DOCUMENTS: [&str; 6] = ["doc", "docs", "assets", "figs", "figures", "notebooks"];
pub(super) const START_DIRECTORY: [&str; 6] =
    [")", "'.'", "'./'", "os.getcwd()", "os.curdir", "Path.cwd()"];
/// From a listing on, the lines that may filter its names.
pub(super) const FILTER_LINES: usize = 5;

pub(super) fn lists_directory(line: &str) -> bool {
    let calls = LISTINGS.into_iter().map(|(call, _)| call);
    calls
        .chain(["glob(", "iterdir("])
        .any(|call| line.contains(call))
}

/// Whether code lists a directory, or has a library do so.
pub(super) fn reads_directory(code: &str) -> bool {
    lists_directory(code) || LOADERS.iter().any(|call| code.contains(call))
}

/// Whether the arguments of a call begin with the start directory, or with a variable or option that `module` sets to it.
fn is_start_directory(arguments: &str, module: &str) -> bool {
    let is_start = |text: &str| START_DIRECTORY.iter().any(|start| text.starts_with(start));
    let first = arguments
        .lines()
        .next()
        .unwrap_or_default()
        .replace("()", "");
    let first = first.split([',', ')']).next().unwrap_or_default();
    let name = first.rsplit('.').next().unwrap_or_default();
    let sets_it = |line: &str| {
        let line = line.replace('-', "_").replace(' ', "");
        let value = match line.contains(&format!("'__{name}'")) {
            true => line.split_once("default="),
            false => line.split_once(&format!("{name}=")),
        };
        value.is_some_and(|(_, value)| is_start(value))
    };
    is_start(arguments) || !name.is_empty() && module.lines().any(sets_it)
}

pub(super) fn is_filter(line: &str) -> bool {
    ["if ", "filter(", "endswith("]
        .iter()
        .any(|word| line.contains(word))
}

/// The globs for the names that a condition selects by their start, a part or an extension. Its quotes are single.
pub(super) fn patterns_of_filter(line: &str) -> Vec<String> {
    let parts = Vec::from_iter(line.split('\''));
    let tests_end = ["endswith(", "suffix", "splitext(", "split('.'"]
        .iter()
        .any(|call| line.contains(call));
    let patterns = parts.windows(3).step_by(2).filter_map(|around| {
        let [before, text, after] = [around[0], around[1], around[2]];
        let is_wanted = !line.contains("not ") && text.contains(char::is_alphanumeric);
        let ending = Path::new(&format!("a{text}")).extension().map(OsStr::len);
        if before.ends_with("startswith(") {
            is_wanted.then(|| format!("{text}*"))
        } else if ending > Some(0) {
            Some(format!("*{}", text.trim_start_matches('*')))
        } else if is_wanted
            && tests_end
            && text.len() <= 4
            && text.chars().all(char::is_alphanumeric)
            && !after.starts_with(" in ")
        {
            Some(format!("*{text}"))
        } else {
            (is_wanted && after.starts_with(" in ")).then(|| format!("*{text}*"))
        }
    });
    patterns.collect()
}

/// The template for the names that a condition selects by a computed start or end.
fn template_of_filter(line: &str) -> Option<String> {
    let is_computed = |call: &str| {
        let argument = line.split_once(call).map(|(_, rest)| rest);
        !line.contains("not ") && argument.is_some_and(|rest| !rest.starts_with(['\'', '(']))
    };
    let by_start = is_computed(".startswith(").then(|| format!("{COMPUTED}*"));
    by_start.or_else(|| is_computed(".endswith(").then(|| format!("*{COMPUTED}")))
}

/// The glob for a file name with placeholders, such as `w{fold}.csv` or `w%d.csv`.
fn pattern_of_template(name: &str) -> Option<String> {
    let start = &name[..name.find(['{', '%'])?];
    let end = name
        .rsplit_once('}')
        .map(|(_, end)| end)
        .or_else(|| name.get(name.rfind('.')?..))?;
    end.contains('.').then(|| format!("{start}*{end}"))
}

pub(super) fn deletes(line: &str) -> bool {
    ["remove", "unlink", "rmtree"].iter().any(|call| {
        [format!("{call}("), format!(".{call},")]
            .iter()
            .any(|form| line.contains(form))
    })
}

impl Scan<'_> {
    /// Notes the files that a pattern without a fixed directory finds, such as `*.csv`, and that are not submitted.
    /// The code may apply it elsewhere, so those among results do not count.
    pub(super) fn glob(&mut self, directory: &Path, pattern: &str) {
        self.add_found(directory, pattern, false);
    }

    /// The same for a pattern that the code is known to apply in the start directory.
    pub(super) fn search(&mut self, directory: &Path, pattern: &str) {
        self.add_found(directory, pattern, true);
    }

    fn add_found(&mut self, directory: &Path, pattern: &str, is_certain: bool) {
        let below = pattern.trim_start_matches("./").trim_start_matches("../");
        // The pattern shows that the code reads from a directory that is named like an output. Other directories are named anyway.
        let is_fixed = below
            .split('/')
            .next()
            .and_then(PathPattern::parse)
            .is_none();
        if is_fixed && !has_output_word(below) {
            return;
        }
        let found = paths_matching(&self.start, pattern).into_iter();
        let found = found.filter(|path| !below.ends_with('/') || path.is_dir());
        let (submitted, mut found): (Vec<_>, Vec<_>) =
            found.partition(|path| self.is_submitted(path));
        if below.contains(char::is_alphanumeric) {
            self.follow_settings_among(submitted.into_iter());
        } else {
            // Wildcards alone also find environments and results.
            self.retain_samples(&mut found, &submitted);
        }
        let found = found.into_iter();
        if is_fixed {
            let found = Vec::from_iter(found.take(MAX_FILES));
            return self.read.extend(found);
        }
        let names = found.map(|path| relative(&self.start, &path));
        let names = names.filter(|name| {
            is_certain
                || !name
                    .rsplit_once('/')
                    .is_some_and(|(above, _)| has_output_word(above))
        });
        for name in Vec::from_iter(names.take(MAX_FILES)) {
            self.path(directory, &name, "read");
        }
    }

    /// Notes the matches of a text with wildcards, unless `context` writes them, deletes them or tells their directory.
    pub(super) fn add_pattern(&mut self, directory: &Path, text: &str, context: &str) {
        let mut fixed = text.split('[').map(|piece| piece.rsplit(']').next());
        let is_pattern = text.contains(['*', '?', '['])
            && !text.contains([' ', '\\', '^', '$', '(', '{'])
            && fixed.any(|piece| piece.is_some_and(|piece| piece.contains(char::is_alphanumeric)));
        let is_elsewhere = has_output_word(&context.replace(text, ""))
            || (context.split(['"', '\''])).any(|word| ["rm", "-f", "-rf"].contains(&word))
            || context.contains("glob(");
        // The name of a match may have such characters too.
        if is_pattern && !is_elsewhere && !text.starts_with('/') && !self.start.join(text).exists()
        {
            self.glob(directory, text);
        }
    }

    /// Keeps the files that have the extension of a submitted one, or one that the code names or loads.
    fn retain_samples(&self, found: &mut Vec<PathBuf>, submitted: &[PathBuf]) {
        let code =
            String::from_iter(self.files.iter().map(|file| source_of(file).1)).replace('"', "'");
        let kinds = BTreeSet::from_iter(submitted.iter().map(|path| extension(path)));
        let loads_images = code.contains("ImageFolder(") || code.contains("_from_directory(");
        found.retain(|path| {
            let kind = extension(path);
            let is_named = ["'", "*"]
                .iter()
                .any(|before| code.contains(&format!("{before}.{kind}'")));
            let is_loaded = loads_images && IMAGES.contains(&kind.to_lowercase().as_str());
            !["", "py", "pyc"].contains(&kind)
                && (kinds.contains(kind) || is_named || is_loaded)
                && !has_output_word(&relative(&self.start, path))
        });
    }

    /// Notes the files that a module selects by name from a listing of the start directory.
    pub(super) fn add_filtered_listings(&mut self, directory: &Path, text: &str) {
        self.has_listing |= (text.lines())
            .any(|line| reads_directory(line) && !self.lists_only_outside_checkout(line));
        let text = ["Path()", "Path('.')", "Path.cwd()", "Path(__file__).parent"]
            .iter()
            .fold(text.replace('"', "'"), |text, here| {
                text.replace(&format!("{here}.iterdir()"), "listdir()")
            });
        for (call, above) in LISTINGS {
            let calls = text.split(call).skip(1);
            for rest in calls.filter(|rest| is_start_directory(rest, &text)) {
                self.lists_start = true;
                let filters = rest
                    .lines()
                    .take(FILTER_LINES)
                    .filter(|line| is_filter(line));
                for line in filters {
                    for name in patterns_of_filter(line) {
                        self.search(directory, &format!("{above}{name}"));
                    }
                    if let Some(template) = template_of_filter(line) {
                        self.see_template(&format!("{above}{template}"));
                    }
                }
            }
        }
    }

    /// Notes the ignored files that have the extension of submitted ones beside them, if the code lists any directory.
    /// Which one it lists may be computed, and the job cannot notice what a listing lacks.
    pub(super) fn add_ignored_samples(&mut self) {
        let mut seen = BTreeSet::new();
        for directory in self.directories.iter().filter(|_| self.has_listing) {
            if self.start.starts_with(directory) && !(self.lists_start && *directory == self.start)
                || !self.may_hold_samples(directory)
            {
                continue;
            }
            let (submitted, ignored): (Vec<_>, Vec<_>) =
                entries_of(directory).partition(|path| self.is_submitted(path));
            let is_like_submitted = |path: &Path| {
                let extension = path.extension().filter(|extension| *extension != "py");
                extension.is_some() && submitted.iter().any(|other| other.extension() == extension)
            };
            let is_sample = |path: &PathBuf| {
                is_like_submitted(path) && !has_output_word(&relative(directory, path))
            };
            self.read.extend(ignored.into_iter().filter(is_sample));

            // A directory beside it may hold those of another site or class.
            let parent = directory
                .parent()
                .filter(|parent| !self.start.starts_with(parent));
            let has_samples = |other: &PathBuf| {
                let name = other.file_name().unwrap_or_default().to_string_lossy();
                !self.is_submitted(other)
                    && !name.starts_with(['.', '_'])
                    && !has_output_word(&name)
                    && entries_of(other).any(|path| is_like_submitted(&path))
            };
            let siblings = parent
                .filter(|parent| seen.insert(*parent))
                .into_iter()
                .flat_map(entries_of);
            self.read
                .extend(Vec::from_iter(siblings.filter(has_samples)));
        }
    }

    /// Whether a directory of the checkout is for neither outputs nor documents.
    pub(super) fn may_hold_samples(&self, directory: &Path) -> bool {
        let name = relative(&self.code.root, directory);
        !has_output_word(&name)
            && !name.split('/').any(|part| DOCUMENTS.contains(&part))
            && !self.written.contains(directory)
    }

    /// Whether code such as `ROOT.rglob(` ends in a call on a variable that holds the start directory.
    fn is_method_of_start(&self, code: &str) -> bool {
        let mut words = code.rsplit(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words.nth(2).and_then(|name| self.anchors.get(name)) == Some(&self.start)
    }

    /// Notes the files that a literal selects. `before` is the code between it and the previous one, and may name the directory `root`.
    pub(super) fn add_matches(
        &mut self,
        directory: &Path,
        root: Option<&Path>,
        line: &str,
        before: &str,
        literal: &str,
    ) {
        // Before a bare pattern, a variable such as `save_dir` tells which directory it is for.
        let is_of_outputs = || {
            !literal.contains('/')
                && has_output_word(before.rsplit(['=', ' ']).next().unwrap_or_default())
        };
        if before.ends_with("glob(") && !deletes(line) && !is_of_outputs() {
            // The directory in a variable is unknown, and a search of the whole checkout would find too much.
            let is_known = [
                "glob.glob(",
                "glob.iglob(",
                "__file__",
                "Path(\".\")",
                "Path('.')",
                "Path()",
                "cwd()",
            ]
            .iter()
            .any(|base| line.contains(base))
                || self.is_method_of_start(before);
            let is_above = root.is_some() && root == self.start.parent();
            let up = if is_above { "../" } else { "" };
            let is_method = before.ends_with(".glob(") || before.ends_with(".rglob(");
            let pattern = match (is_known || !is_method, before.ends_with("rglob(")) {
                (true, true) => format!("**/{literal}"),
                (true, false) => literal.to_owned(),
                (false, _) => literal.trim_start_matches("**/").to_owned(),
            };
            if is_known || !is_method || literal.contains(char::is_alphanumeric) {
                self.add_found(directory, &format!("{up}{pattern}"), is_known || !is_method);
            }
        }
        // The node cannot notice a missing database, which SQLite creates, nor one of many similar files.
        let database = literal
            .strip_prefix("sqlite:///")
            .filter(|_| !line.to_lowercase().contains("tracking"));
        let is_optional = ["connect(", "exists(", "isfile("]
            .iter()
            .any(|call| before.trim_end_matches('f').ends_with(call));
        if let Some(pattern) = database
            .or(is_optional.then_some(literal))
            .and_then(pattern_of_template)
        {
            self.glob(directory, &pattern);
        }
    }
}
