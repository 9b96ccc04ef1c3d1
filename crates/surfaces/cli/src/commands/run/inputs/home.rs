//! Files in the submitter's home that the code names, and paths that a job cannot tell apart.
//!
//! Programs often go on with defaults if such a file is absent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::Scan;
use super::lines::{has_output_word, identifier, is_loaded};
use super::source::source_of;

/// What stands for the home directory in Python and shell code.
const SPELLINGS: [&str; 3] = ["~", "HOME", ".home()"];
const SEPARATORS: [char; 12] = ['/', '"', '\'', ' ', ',', '(', ')', ']', '}', '+', ';', '\t'];

/// The settings in the home directory that a module or command reads by itself.
const LIBRARY_SETTINGS: [(&str, &str); 8] = [
    (
        "accelerate launch",
        ".cache/huggingface/accelerate/default_config.yaml",
    ),
    ("dask", ".config/dask/dask.yaml"),
    ("deepxde", ".deepxde/config.json"),
    ("keras", KERAS_SETTINGS),
    ("matplotlib", ".config/matplotlib/matplotlibrc"),
    ("pytensor", ".pytensorrc"),
    ("tensorflow", KERAS_SETTINGS),
    ("theano", ".theanorc"),
];
const KERAS_SETTINGS: &str = ".keras/keras.json";
/// Keras writes its file with these values at its first import.
const KERAS_DEFAULTS: [&str; 3] = ["float32", "1e-07", "channels_last"];

/// Whether a library's file changes anything.
fn has_settings(path: &Path) -> bool {
    formats::text::read(path).is_ok_and(|text| {
        let has_backend =
            text.contains("tensorflow") || std::env::var_os("KERAS_BACKEND").is_some();
        let is_default = has_backend && KERAS_DEFAULTS.iter().all(|value| text.contains(value));
        let mut lines = text.lines().map(str::trim);
        !(path.ends_with(KERAS_SETTINGS) && is_default)
            && lines.any(|line| !line.is_empty() && !line.starts_with('#'))
    })
}

/// The path from the home directory that the words after the directory `base` name, however the code joins them.
/// That of a directory is empty, or ends in a slash.
fn path_named(home: &Path, base: &str, rest: &str) -> Option<String> {
    let mut name = base.to_owned();
    for part in rest.split(SEPARATORS).filter(|part| !part.is_empty()) {
        name += part;
        if !home.join(&name).is_dir() {
            return home.join(&name).is_file().then_some(name);
        }
        name.push('/');
    }
    Some(name)
}

/// The files in the home directory that a module or script reads, also through variables that hold a directory there.
fn inputs_in(home: &Path, text: &str) -> Vec<String> {
    let mut bases = BTreeMap::from(SPELLINGS.map(|word| (word, String::new())));
    let mut inputs = Vec::new();
    for line in text.lines().map(str::trim) {
        let rests = bases
            .iter()
            .filter(|_| !line.starts_with('#'))
            .flat_map(|(word, base)| line.split(word).skip(1).map(move |rest| (base, rest)));
        let paths = rests.filter_map(|(base, rest)| path_named(home, base, rest));
        let (directories, files): (Vec<_>, Vec<_>) =
            paths.partition(|name| name.is_empty() || name.ends_with('/'));
        let is_input = |name: &String| {
            // Batch scripts load the profile and the environment of whoever runs them.
            let is_setup = ["shrc", "profile", "bin/", ".cache/"]
                .iter()
                .any(|part| name.contains(part));
            !is_setup && (!has_output_word(line) || is_loaded(&home.join(name), name, line))
        };
        inputs.extend(files.into_iter().filter(is_input));

        let variable = identifier(line);
        let is_assigned = line[variable.len()..].trim_start().starts_with('=');
        if let Some(directory) = directories.into_iter().next()
            && is_assigned
            && !variable.is_empty()
        {
            bases.insert(variable, directory);
        }
    }
    inputs
}

/// The names that the code joins to its temporary directory, as words such as `/tmp/results`.
fn temporary_paths(text: &str) -> String {
    let rests = ["gettempdir()", "TMPDIR"]
        .into_iter()
        .flat_map(|name| text.split(name).skip(1));
    String::from_iter(rests.filter_map(|rest| {
        let rest = rest.trim_start_matches(['"', '\'', ']', ')', '}', ' ']);
        let joined = rest.strip_prefix(['/', ',', '+'])?;
        let name = joined.trim_start_matches([' ', '"', '\'', '/']);
        Some(format!(
            " /tmp/{}",
            name.split(['"', '\'', ' ', '\n']).next()?
        ))
    }))
}

impl Scan<'_> {
    /// A job's `/tmp`, `/var/tmp` and the directory above its checkout are one directory.
    pub(super) fn alias_warning(&self, command: &[String]) -> Option<String> {
        let above = "../".repeat(Path::new(&self.code.working_directory).iter().count() + 1);
        let mut places = BTreeMap::<String, BTreeSet<String>>::new();
        let texts = self.files.iter().map(|file| source_of(file).1);
        for text in texts.chain([command.join(" ")]) {
            let text = format!("{text} {}", temporary_paths(&text));
            for word in
                text.split(|letter: char| letter.is_whitespace() || "\"'=>;".contains(letter))
            {
                for place in ["/tmp/", "/var/tmp/", &above] {
                    let name = word
                        .strip_prefix(place)
                        .and_then(|rest| rest.split('/').next());
                    if let Some(name) = name.filter(|name| name.starts_with(char::is_alphanumeric))
                    {
                        places
                            .entry(name.to_owned())
                            .or_default()
                            .insert(format!("{place}{name}"));
                    }
                }
            }
        }
        let same = Vec::from_iter(places.into_values().find(|paths| paths.len() > 1)?);
        Some(format!(
            "{} can be the same path in a job; if it writes to one, give them different names",
            same.join(" and ")
        ))
    }

    pub(super) fn library_settings_warning(&self, command: &[String]) -> Option<String> {
        let home = std::env::home_dir()?;
        let is_used = |library: &str| match library.contains(' ') {
            true => {
                let mut scripts = self.files.iter().map(|file| source_of(file).1);
                command.join(" ").contains(library) || scripts.any(|text| text.contains(library))
            }
            false => self.imported.contains(library),
        };
        let used = LIBRARY_SETTINGS
            .iter()
            .filter(|(library, file)| has_settings(&home.join(file)) && is_used(library));
        let names = BTreeSet::from_iter(used.map(|(_, file)| format!("~/{file}")));
        names.first()?;
        Some(format!(
            "a library reads your {}, but `~` is the job's home on its node; unless that has the file too, make its settings in the code or with `--env`",
            api::abridged(&Vec::from_iter(names))
        ))
    }

    pub(super) fn home_warning(&self) -> Option<String> {
        let home = std::env::home_dir()?;
        let inputs = (self.files.iter()).flat_map(|file| inputs_in(&home, &source_of(file).1));
        let names = BTreeSet::from_iter(inputs.map(|name| format!("~/{name}")));
        names.first()?;
        Some(format!(
            "the code names {}, but `~` is the job's home on its node; unless that has the file too, move it into the checkout",
            api::abridged(&Vec::from_iter(names))
        ))
    }
}
