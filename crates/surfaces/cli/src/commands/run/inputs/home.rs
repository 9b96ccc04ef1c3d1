//! Files and directories in the submitter's home that the code names, and paths that a job cannot tell apart.
//!
//! Programs often go on with defaults if such a file is absent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::Scan;
use super::lines::{has_output_word, identifier, is_loaded, with_literal_separators};
use super::paths::is_in_environment_or_git;
use super::source::source_of;

/// What stands for the home directory in Python and shell code.
const SPELLINGS: [&str; 3] = ["~", "HOME", ".home()"];
/// The calls of platformdirs and appdirs, and the variables, that stand for a directory in it.
const BELOW_HOME: [(&str, &str); 6] = [
    ("user_config_dir(", ".config/"),
    ("user_config_path(", ".config/"),
    ("XDG_CONFIG_HOME", ".config/"),
    ("user_data_dir(", ".local/share/"),
    ("user_data_path(", ".local/share/"),
    ("XDG_DATA_HOME", ".local/share/"),
];
const USER_NAMES: [&str; 7] = [
    "$USER",
    "${USER",
    "'USER'",
    "\"USER\"",
    "whoami",
    "getuser(",
    "getlogin(",
];
/// Calls that join a path or leave it as it is, and what they amount to.
const PATH_CALLS: [(&str, &str); 4] = [
    (".joinpath(", ", "),
    (".expanduser()", ""),
    (".resolve()", ""),
    (".as_posix()", ""),
];
/// Directories that many programs share, so that only what is inside them can be an input.
const SHARED: [&str; 4] = [".config", ".cache", ".local", ".local/share"];
/// What these tools keep in the home, a job downloads again or must not get.
const OF_TOOLS: &str = ".cache/huggingface .cache/torch .cache/pip .cache/uv .keras/datasets .keras/models .torch .conda .ssh";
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
    // In `~mask` it is an operator.
    let mut previous = (rest.is_empty() || rest.starts_with(SEPARATORS)).then_some("")?;
    for piece in rest.split_inclusive(SEPARATORS) {
        // After a closing quote, a slash is an operator, and the next word may be a variable.
        let before = std::mem::replace(&mut previous, piece);
        let is_literal = before.ends_with('/') && (before != "/" || name.is_empty());
        let part = piece.trim_end_matches(SEPARATORS);
        let path = home.join(&name).join(part);
        if part.is_empty() {
            continue;
        } else if path.is_dir() {
            name = format!("{name}{part}/");
        } else if path.is_file() {
            return Some(name + part);
        } else {
            // The directory is all that is known, unless the path certainly goes on to something absent.
            return (!is_literal || part.contains(['*', '?', '[', '{', '$', '%'])).then_some(name);
        }
    }
    Some(name)
}

/// Batch scripts load the profile and the environment of whoever runs them, and tools fill their own directories.
fn is_setup(name: &str) -> bool {
    let path = Path::new(name);
    path.iter().any(|part| part == "bin" || part == "profile.d")
        || name.starts_with('.') && (name.ends_with("shrc") || name.ends_with("profile"))
        || OF_TOOLS.split(' ').any(|tool| path.starts_with(tool))
}

/// Whether a directory of the home may hold inputs of its own.
fn may_hold_inputs(path: &Path, root: &Path) -> bool {
    let is_shared = SHARED.iter().any(|shared| path.ends_with(shared));
    let has_entries = path.read_dir().is_ok_and(|mut all| all.next().is_some());
    // Paths of the checkout and of environments have warnings of their own.
    let is_of_code = root.starts_with(path) || path.starts_with(root);
    has_entries && !is_shared && !is_of_code && !is_in_environment_or_git(path)
}

/// The files and directories in the home that a module or script reads, also through variables that hold a directory there.
fn inputs_in(home: &Path, text: &str) -> Vec<String> {
    let mut bases = BTreeMap::from(SPELLINGS.map(|word| (word, String::new())));
    bases.extend(BELOW_HOME.map(|(word, path)| (word, path.to_owned())));
    let mut inputs = Vec::new();
    for line in text.lines().map(str::trim) {
        let plain = (PATH_CALLS.iter())
            .fold(with_literal_separators(line), |line, (call, with)| {
                line.replace(call, with)
            });
        let rests = bases
            .iter()
            .filter(|_| !line.starts_with('#'))
            .flat_map(|(word, base)| plain.split(word).skip(1).map(move |rest| (base, rest)));
        let paths = rests.filter_map(|(base, rest)| path_named(home, base, rest));
        let (directories, files): (Vec<_>, Vec<_>) =
            paths.partition(|name| name.is_empty() || name.ends_with('/'));
        // People keep data in `~/.cache` too, so that name says nothing about the use.
        let is_output = has_output_word(&line.replace(".cache", ""));
        let is_input = |name: &String| {
            !is_setup(name) && (!is_output || is_loaded(&home.join(name), name, line))
        };
        inputs.extend(
            files
                .into_iter()
                .chain(directories.clone())
                .filter(is_input),
        );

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

    pub(super) fn home_warning(&self, command: &[String]) -> Option<String> {
        let home = std::env::home_dir()?;
        let options = command.windows(2).map(|pair| pair.join(" "));
        let texts = (self.files.iter().map(|file| source_of(file).1)).chain(options);
        let mut inputs = Vec::from_iter(texts.flat_map(|text| inputs_in(&home, &text)));
        let is_outside = |name: &&String| !home.join(name).starts_with(&self.code.root);
        let tested = self.tested_in_home.iter().filter(is_outside);
        inputs.extend(tested.filter(|name| !is_setup(name)).cloned());
        inputs.retain(|name| {
            let path = home.join(name);
            path.is_file() || !name.is_empty() && may_hold_inputs(&path, &self.code.root)
        });

        let is_innermost = |name: &&String| {
            let is_inside = |other: &String| other != *name && Path::new(other).starts_with(name);
            !inputs.iter().any(is_inside)
        };
        let names = inputs.iter().filter(is_innermost);
        let names = BTreeSet::from_iter(names.map(|name| format!("~/{name}")));
        names.first()?;
        Some(format!(
            "the code names {}, but `~` is the job's home on its node; unless that has it too, move or link it into the checkout, and name it there",
            api::abridged(&Vec::from_iter(names))
        ))
    }

    /// Code may choose its settings by the name of the account, as in `conf/$USER.sh`.
    pub(super) fn user_name_warning(&self) -> Option<String> {
        let user = std::env::var("USER").ok()?; // Then the name selects nothing here either.
        let is_of_user = |path: &&str| path.split(['/', '.', '_', '-']).any(|word| word == user);
        let reads_name = |file: &PathBuf| {
            let text = source_of(file).1;
            USER_NAMES.iter().any(|word| text.contains(word))
        };
        self.files.iter().find(|file| reads_name(file))?;
        let mut paths = self.code.captured_paths();
        let path = paths.find(|path| !path.starts_with(".git/") && is_of_user(path))?;
        Some(format!(
            "the code reads the user's name, and {path} has yours; the job may run under another account, so choose that file by an argument"
        ))
    }
}
