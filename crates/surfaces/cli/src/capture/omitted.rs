//! The paths in and beside a checkout that are not submitted. The node reports those that the job looks for.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::ignore::IgnoreRules;
use super::{Capture, ignore_rules};

/// The list is part of the experiment, which every replica keeps in memory.
const MAX_BYTES: usize = 2 << 10;
const MAX_DIRECTORIES: usize = 500;
/// Read of one directory.
const MAX_ENTRIES: usize = 1_000;
/// More entries of one type in a directory are samples. Their names may identify people, so a pattern stands for them.
const MAX_SIMILAR: usize = 16;
/// Of the entries beside the checkout, these many precede those inside omitted directories.
const FIRST_BESIDE: usize = 32;
/// Tools look for these, and work without them.
const OF_TOOLS: &str = ".git __pycache__ .cache .ipynb_checkpoints .pytest_cache .mypy_cache .ruff_cache .DS_Store .idea .vscode \
    node_modules wandb mlruns mlflow.db lightning_logs";

impl Capture {
    /// Relative to the root, and nearest to it first. What `.musterignore` excludes is not named.
    pub(crate) fn omitted_paths(&self) -> Vec<String> {
        let Ok(rules) = ignore_rules(&self.root, &self.included) else {
            return Vec::new(); // The file has changed since the capture.
        };
        let mut directories = BTreeSet::from([(0, "")]);
        for path in self.captured_paths().filter(|path| !path.contains(".git/")) {
            let ends = (1..).zip(path.match_indices('/'));
            directories.extend(ends.map(|(depth, (end, _))| (depth, &path[..=end])));
        }
        let directories = directories.into_iter().take(MAX_DIRECTORIES);
        let outer =
            Vec::from_iter(directories.flat_map(|(_, prefix)| self.omitted_in(prefix, &rules)));

        // Other files there are mostly unrelated, and their names may be private.
        let mut beside = self.omitted_in("../", &rules);
        beside.retain(|path| {
            let is_root = self.root.ends_with(&path["../".len()..]);
            let is_wanted = formats::settings::is_settings(path) || self.root.join(path).is_dir();
            !is_root && is_wanted && (!path.starts_with("../.") || path == "../.env")
        });

        beside.sort_by_key(|path| !path.contains("data") && !formats::settings::is_settings(path));
        let further = beside.split_off(beside.len().min(FIRST_BESIDE));

        // A job may create a directory such as `checkpoints`, and then look for a file in it.
        let real = outer
            .iter()
            .filter(|path| !self.root.join(path).is_symlink());
        let inner = real.flat_map(|path| self.omitted_in(&format!("{path}/"), &rules));

        let mut bytes = 0;
        let fits = |path: &String| {
            bytes += path.len() + 1;
            bytes <= MAX_BYTES
        };
        let all = outer
            .iter()
            .cloned()
            .chain(beside)
            .chain(inner)
            .chain(further);
        all.take_while(fits).collect()
    }

    /// `prefix` is empty, or a directory with a final slash.
    fn omitted_in(&self, prefix: &str, rules: &IgnoreRules) -> Vec<String> {
        // What cannot be read is no input of a direct run either.
        let entries = self
            .root
            .join(prefix)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten();
        let names = entries
            .take(MAX_ENTRIES)
            .flat_map(|entry| entry.file_name().into_string());
        let mut by_type = BTreeMap::<_, BTreeSet<_>>::new();
        for name in names {
            let path = format!("{prefix}{name}");
            let is_valid = || types::validate_tree_path(path.trim_start_matches("../")).is_ok();
            if !self.contains(&path) && is_valid() {
                let extension = Path::new(&name).extension().map(ToOwned::to_owned);
                by_type
                    .entry((name.starts_with('.'), extension))
                    .or_default()
                    .insert(path);
            }
        }

        let may_be_input = |path: &String| {
            let whole = self.root.join(path);
            whole.exists()
                && !rules.leave_out(path, whole.is_dir())
                && !(self.included.iter()).any(|above| whole.starts_with(above))
                && !is_of_tool(&whole)
        };
        let (mut names, mut patterns) = (Vec::new(), Vec::new());
        for ((is_hidden, extension), paths) in by_type {
            let is_many = paths.len() > MAX_SIMILAR;
            if is_many && !is_hidden && paths.iter().any(may_be_input) {
                let end = extension.map(|extension| format!(".{}", extension.display()));
                let start = if end.is_some() {
                    prefix
                } else {
                    common_words(&paths, prefix)
                };
                patterns.push(format!("{start}*{}", end.unwrap_or_default()));
            }
            let mut paths = if is_many { unnumbered(paths) } else { paths };
            // Many names in the checkout are those of samples, but many beside it are those of other projects.
            if paths.len() > MAX_SIMILAR && prefix != "../" {
                paths.clear();
            }
            names.extend(paths.into_iter().filter(may_be_input));
        }
        [names, patterns].concat()
    }
}

/// The paths that belong to no long series such as `case-1.dcm`, `case-2.dcm`.
fn unnumbered(mut paths: BTreeSet<String>) -> BTreeSet<String> {
    let form = |path: &str| path.replace(char::is_numeric, "");
    let mut counts = BTreeMap::<_, usize>::new();
    for path in &paths {
        *counts.entry(form(path)).or_default() += 1;
    }
    paths.retain(|path| counts[&form(path)] <= MAX_SIMILAR);
    paths
}

/// The start that all paths share, up to a digit, as `subject_`. They all start with `prefix`.
fn common_words<'a>(paths: &'a BTreeSet<String>, prefix: &'a str) -> &'a str {
    let Some((first, last)) = paths.first().zip(paths.last()) else {
        return prefix;
    };
    let pairs = first.char_indices().zip(last.chars());
    let mut own = pairs.skip_while(|((at, _), _)| *at < prefix.len());
    let end = own.find(|((_, one), other)| one != other || one.is_numeric());
    &first[..end.map_or(first.len(), |((at, _), _)| at)]
}

fn is_of_tool(path: &Path) -> bool {
    OF_TOOLS
        .split_ascii_whitespace()
        .any(|name| path.ends_with(name))
        || path
            .extension()
            .is_some_and(|end| end == "egg-info" || end == "pyc")
        || ["pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"]
            .iter()
            .any(|mark| path.join(mark).exists())
}
