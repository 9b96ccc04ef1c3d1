//! Decides whether a text in the code is the path of an input.

use std::fs::Metadata;
use std::path::{Path, PathBuf};

use super::lines::{context_of, has_output_word, is_loaded, is_output_in};
use super::{MAX_FILES, MAX_JSON_BYTES, Scan, normalized, patterns};

pub(super) fn is_in_environment_or_git(path: &Path) -> bool {
    path.ancestors().any(|above| {
        ["pyvenv.cfg", "conda-meta"]
            .iter()
            .any(|mark| above.join(mark).exists())
            || above.ends_with(".git")
    })
}

impl Scan<'_> {
    /// Notes a text that may be a relative path. `context` shows whether the code writes to it.
    pub(super) fn path(&mut self, directory: &Path, text: &str, context: &str) {
        let database = text
            .strip_prefix("sqlite:///")
            .filter(|_| !context.to_lowercase().contains("tracking"));
        let text = database
            .and_then(|url| url.split('?').next())
            .unwrap_or(text);
        self.add_listed_paths(directory, text, context);
        self.add_pattern(directory, text, context);
        self.see_path_through_name(directory, text);
        self.output_directories.see_path(&self.start, text, context);
        let is_listed = text.contains('*') || patterns::lists_directory(context);
        // The part before a placeholder or wildcard may name a directory.
        let text = match text.find(['{', '*', '?', '[', '%', '$']) {
            Some(at) => text[..at].rsplit_once('/').map_or("", |(fixed, _)| fixed),
            None => text,
        };
        if !text.contains(char::is_alphanumeric)
            || text.starts_with(['/', '~', '-'])
            || text.len() > 200
            || text.contains("://")
        {
            return;
        }
        let is_setting = formats::settings::is_settings(text);
        let elsewhere = self
            .directories
            .iter()
            .filter(|_| is_setting && !text.contains('/'))
            .map(PathBuf::as_path);
        let candidates = [&self.start, directory]
            .into_iter()
            .chain(self.places.iter().skip(1).map(PathBuf::as_path))
            .chain(elsewhere)
            .map(|base| normalized(&base.join(text)));
        let Some(path) = candidates
            .into_iter()
            .find(|path| path.exists() && !self.code.root.starts_with(path))
        else {
            return;
        };
        if is_in_environment_or_git(&path) {
            return;
        }
        self.see_hard_link(&path);
        let is_output =
            has_output_word(text) || has_output_word(&context_of(context, text).replace(text, ""));
        if is_output && !is_loaded(&path, text, context) {
            self.written.insert(path);
        } else if self.is_submitted(&path) {
            self.follow(&path);
            let is_small = |file: Metadata| file.is_file() && file.len() <= MAX_JSON_BYTES;
            if self.texts.len() < MAX_FILES
                && path.metadata().is_ok_and(is_small)
                && self.texts.insert(path.clone())
            {
                self.follow_listed_commands(&path);
            }
            if is_listed {
                self.follow_settings_in(&path);
            }
            self.add_samples_of(&path);
            self.add_ignored_entries(&path);
            // The caller checks whether its target is submitted.
            self.read.extend(path.is_symlink().then_some(path));
        } else if path.is_file()
            || path
                .read_dir()
                .is_ok_and(|mut entries| entries.next().is_some())
        {
            self.read.insert(path);
        }
    }

    /// As in `--config=local.ini` and `a.csv,b.csv`.
    pub(super) fn add_listed_paths(&mut self, base: &Path, text: &str, line: &str) {
        const SEPARATORS: [char; 4] = ['=', ',', ':', ';'];
        if text.contains(SEPARATORS) && !text.contains(' ') && !text.contains("://") {
            for path in text
                .split(SEPARATORS)
                .filter(|piece| piece.contains(['/', '.']))
            {
                let is_result = text
                    .split_once('=')
                    .is_some_and(|(option, _)| has_output_word(option));
                self.path(base, path, if is_result { "output" } else { line });
            }
        }
    }

    /// Notes the ignored files of a submitted directory. Often only a placeholder keeps it in git.
    pub(super) fn add_ignored_entries(&mut self, path: &Path) {
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        let inside = entries.map(|entry| entry.path()).take(MAX_FILES);
        let (submitted, mut ignored): (Vec<_>, Vec<_>) =
            inside.partition(|entry| self.is_submitted(entry));
        ignored.retain(|entry| !is_output_in(path, entry) && !entry.join("pyvenv.cfg").exists());
        if submitted.len() <= 2 && !ignored.is_empty() {
            self.read.extend(ignored);
            let directories = submitted
                .into_iter()
                .filter(|entry| entry.is_dir() && !is_output_in(path, entry));
            self.read.extend(directories);
        } else if path.is_dir() {
            // The caller looks for an ignored file in it.
            self.read.insert(path.to_owned());
        }
    }
}
