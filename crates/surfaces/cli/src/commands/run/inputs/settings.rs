//! The paths and variables in a line of YAML, or of settings that were rewritten to look like it.

use std::path::{Path, PathBuf};

use super::lines::{has_output_word, identifier};
use super::{MAX_FILES, Scan};

/// Of one directory. More are annotations, which must not crowd out the code.
const MAX_LISTED: usize = 30;

impl Scan<'_> {
    /// The file of an option such as `--config` holds settings, whatever its extension.
    pub(super) fn follow_settings(&mut self, before: &str, word: &str) {
        let (option, name) = word.split_once('=').unwrap_or((before, word));
        let path = super::normalized(&self.start.join(name));
        let words = ["conf", "cfg", "settings", "param", "flag"];
        if option.starts_with('-')
            && words.iter().any(|word| option.contains(word))
            && path.is_file()
        {
            self.add_file(path);
        }
    }

    /// For a directory whose files the code goes through.
    pub(super) fn follow_settings_in(&mut self, directory: &Path) {
        // A file has no entries.
        let entries = directory.read_dir().into_iter().flatten().flatten();
        self.follow_settings_among(entries.take(MAX_FILES).map(|entry| entry.path()));
    }

    pub(super) fn follow_settings_among(&mut self, paths: impl Iterator<Item = PathBuf>) {
        for path in paths
            .filter(|path| formats::settings::is_settings(&path.to_string_lossy()))
            .take(MAX_LISTED)
        {
            self.follow(&path);
        }
    }

    /// A line of unknown syntax: `name = value`, `name: value` or `--name value`. A shell may source it too.
    pub(super) fn settings_line(&mut self, directory: &Path, line: &str) {
        self.shell_line(directory, line);
        self.yaml_line(directory, &line.replacen('=', ": ", 1));
    }

    pub(super) fn yaml_line(&mut self, directory: &Path, line: &str) {
        let line = line.split(" #").next().unwrap_or_default();
        // An item of a list has no key.
        let (key, value) = line
            .split_once(": ")
            .unwrap_or(("", line.trim_start_matches("- ")));
        let mut value = value.trim();
        // An anchor or a tag may come first.
        while let Some((_, rest)) = value
            .split_once(' ')
            .filter(|_| value.starts_with(['&', '!']))
        {
            value = rest.trim_start();
        }
        let value = value.trim_matches(['"', '\'']);
        // Another setting mostly stands for the start directory, as in `${paths.root}/data`.
        let below = value.split_once("}/").filter(|(first, _)| {
            let is_setting = first.starts_with("${")
                && first.contains(|letter: char| letter.is_ascii_lowercase());
            is_setting && !first.contains("oc.env:") && !has_output_word(first)
        });
        let value = below.map_or(value, |(_, rest)| rest);
        let default = value
            .strip_prefix("${oc.env:")
            .and_then(|call| call.split_once(','));
        if let Some((_, default)) = default {
            self.path(directory, default.replacen('}', "", 1).trim(), line);
        }
        // The code may expand variables in its settings. Lower-case names are mostly other settings.
        let names = value
            .split('$')
            .skip(1)
            .map(|rest| identifier(rest.trim_start_matches('{')));
        let names = names.filter(|name| !name.contains(|letter: char| letter.is_ascii_lowercase()));
        self.variables.extend(names.map(str::to_owned));
        match key.strip_prefix("- ") {
            // Hydra's list of defaults.
            Some(group) => self.path(
                directory,
                &format!(
                    "{}/{}.yaml",
                    group.trim_start_matches("optional "),
                    value.trim_end_matches(".yaml")
                ),
                "",
            ),
            None if value.starts_with(['[', '{']) => {
                for item in value.split(['[', ']', '{', '}', ',', ':', '=']) {
                    self.path(directory, item.trim().trim_matches(['"', '\'']), line);
                }
            }
            // A bare word without a key is mostly a name, such as that of a split.
            None if key.is_empty() && !value.contains(['/', '.']) => {}
            None => self.path(directory, value, line),
        }
    }
}
