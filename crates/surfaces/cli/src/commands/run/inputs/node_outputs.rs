//! Results that the code writes to an absolute path, such as `/scratch`. They stay on the node.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::path::{Path, PathBuf};

use api::SubmitRequest;
use formats::absolute_path::starts_in;

use super::absolute::expanded;
use super::lines::{context_of, has_output_word, is_loaded};
use super::source::{extension, source_of};
use super::temporary::leading_path;
use super::{MAX_FILES, MAX_JSON_BYTES, MAX_NAMED, Scan};

/// The paths are part of the experiment, which every replica keeps in memory.
const MAX_PATH_BYTES: usize = 1 << 10;
/// A text with more is a list of samples, whose names may identify people.
const MAX_PATHS_IN_TEXT: usize = 8;
/// They hold no results, or the node searches them.
const OTHER_PLACES: &str = "/bin /dev /etc /lib /proc /run /sbin /sys /tmp /usr /var/tmp";
/// They mark an output that is no result.
const SCRATCH_WORDS: [&str; 5] = ["cache", "tmp", "temp", "remove", "rmtree"];
/// Unlike `checkpoint`, they show that an existing file is written.
const WRITING_WORDS: [&str; 7] = ["save", "dump", "out", "open(", ".to_", "write", "log"];

/// The absolute paths that a line writes to. Outside Python, only the word before a path describes it.
fn outputs_in(line: &str, is_python: bool) -> Vec<PathBuf> {
    let mut outputs = Vec::new();
    for (at, _) in line.match_indices('/') {
        let before = &line[..at];
        let unquoted = ["f\"", "f'", "\"", "'"]
            .iter()
            .find_map(|quote| before.strip_suffix(quote));
        let start = unquoted.unwrap_or(before);
        let starts_word = start.ends_with([' ', '=', '>', '(', '[', ',']);
        let start = start.trim_end();
        if !starts_word || start.ends_with('+') || is_python && unquoted.is_none() {
            continue;
        }
        let path = leading_path(&line[at..]);
        let name = path.to_string_lossy();
        let context = match is_python {
            true => context_of(line, &name).replace(&*name, ""),
            false if start.ends_with('>') => "out".to_owned(),
            false => start.rsplit(' ').next().unwrap_or_default().to_owned(),
        };
        let context = context.to_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| context.contains(word));
        // An option such as `--model_dir` may also name an input, but that exists.
        let is_new_model =
            !is_python && context.contains("model") && context.contains("dir") && !path.exists();
        if (has_output_word(&context) || is_new_model)
            && !has(&SCRATCH_WORDS)
            && !is_loaded(&path, &name, &context)
            && (!path.is_file() || has(&WRITING_WORDS))
        {
            outputs.push(path);
        }
    }
    outputs
}

/// False for the paths of another machine, which a repository often has as defaults.
fn is_writable(path: &Path) -> bool {
    let existing = path.ancestors().find(|place| place.exists());
    existing.is_some_and(|place| {
        place.components().count() > 1 + usize::from(place == Path::new("/home"))
            && rustix::fs::access(place, rustix::fs::Access::WRITE_OK).is_ok()
    })
}

impl Scan<'_> {
    /// The fixed starts of the absolute paths in the code and its settings. Those most likely to be real come first.
    pub(super) fn absolute_paths(&self) -> Vec<String> {
        let paths_in = |file: &PathBuf| {
            let text = source_of(file).1;
            let lines = text.lines().filter(|line| !line.trim().starts_with('#'));
            BTreeSet::from_iter(starts_in(&Vec::from_iter(lines).join("\n")))
        };
        let mut paths = BTreeSet::from_iter(self.files.iter().flat_map(paths_in));

        // Any small file that the code may read can be a setting.
        let named = self.texts.iter().chain(&self.read).chain(&self.written);
        let is_small = |file: &&PathBuf| {
            let is_small = |file: Metadata| file.is_file() && file.len() <= MAX_JSON_BYTES;
            file.metadata().is_ok_and(is_small) && self.is_submitted(file)
        };
        let of_texts = named.filter(is_small).take(MAX_FILES).map(paths_in);
        paths.extend(
            of_texts
                .filter(|found| found.len() <= MAX_PATHS_IN_TEXT)
                .flatten(),
        );

        // Text such as `/model.pt` or `/train_{epoch}` is appended to another path.
        paths.retain(|path| path[1..].contains('/') || !path.contains(['.', ' ']));

        let mut paths = Vec::from_iter(paths);
        paths.sort_by_cached_key(|path| {
            let top = PathBuf::from_iter(Path::new(path).components().take(2));
            (!top.exists(), path.len())
        });
        let mut bytes = 0;
        paths.retain(|path| {
            bytes += path.len() + 1;
            bytes <= MAX_PATH_BYTES
        });
        paths
    }

    pub(super) fn node_output_warning(&self, request: &SubmitRequest) -> Option<String> {
        let options = request.command.windows(2).map(|pair| pair.join(" "));
        let settings = request.parameters.iter().chain(&request.variables);
        let settings = settings.map(|(name, value)| format!("{name}={value}"));
        let mut paths = BTreeSet::from_iter(
            (options.chain(settings)).flat_map(|line| outputs_in(&line, false)),
        );
        // In the code, `~` is the job's own home. In the command, the shell has already made it the submitter's.
        let home = std::env::var("HOME").unwrap_or_default();
        let is_elsewhere = |path: &PathBuf| home.len() < 2 || !path.starts_with(&home);
        for file in &self.files {
            let is_python = ["py", "ipynb"].contains(&extension(file));
            let text = source_of(file).1;
            let lines = text.lines().filter(|line| !line.trim().starts_with('#'));
            let outputs = lines.flat_map(|line| outputs_in(&expanded(line), is_python));
            paths.extend(outputs.filter(is_elsewhere));
        }

        let mounts = request.mounts.iter().flat_map(|mount| mount.split(':'));
        let known = OTHER_PLACES.split(' ').chain(mounts);
        let known = Vec::from_iter(known.chain([&*request.checkpoint_directory]));
        paths.retain(|path| {
            let is_within = |place: &&str| place.len() > 1 && path.starts_with(place);
            !known.iter().any(is_within) && !path.starts_with(&self.code.root) && is_writable(path)
        });
        let names = Vec::from_iter(
            paths
                .iter()
                .take(MAX_NAMED)
                .map(|path| path.to_string_lossy()),
        );
        (!names.is_empty()).then(|| {
            format!(
                "what the job writes to {} stays on its node and is not kept; save results below the working directory",
                names.join(", ")
            )
        })
    }
}
