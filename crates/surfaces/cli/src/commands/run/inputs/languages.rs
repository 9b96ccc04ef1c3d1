//! The variables that code in other languages reads. Its paths and imports are not followed.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::lines::identifier;
use super::source::{extension, source_of};
use super::{MAX_FILE_BYTES, Scan};

const LANGUAGES: &str =
    "pl pm awk js mjs cjs ts r jl rb lua m tcl php go rs c cc cpp cu java scala nf smk";

/// Whether a file is a script or module in any language, or a template for one.
pub(super) fn is_code(path: &Path) -> bool {
    let kind = extension(path).to_ascii_lowercase();
    let mut kinds = LANGUAGES
        .split(' ')
        .chain("py sh bash sbatch slurm mk in tpl".split(' '));
    kinds.any(|known| known == kind)
        || path.ends_with("Makefile")
        || kind.is_empty() && path.metadata().is_ok_and(|file| file.mode() & 0o111 != 0)
}

/// As in `$ENV{A}`, `ENVIRON["A"]`, `process.env.A`, `Sys.getenv("A")`, `get(ENV, "A")` and `env::var("A")`.
pub(super) fn variables_in(text: &str) -> impl Iterator<Item = &str> {
    let rests = ["env", "ENV", "Env"]
        .into_iter()
        .flat_map(|word| text.split(word).skip(1));
    rests.filter_map(|rest| {
        let suffixes = ["iron", "IRON", ".fetch", ".get", "::var"].iter();
        let rest = suffixes.fold(rest, |rest, suffix| rest.trim_start_matches(suffix));
        let rest = rest.strip_prefix(['{', '[', '(', '.', ','])?;
        Some(identifier(rest.trim_start_matches([' ', '"', '\''])))
    })
}

impl Scan<'_> {
    pub(super) fn see_language(&mut self, path: &Path) {
        let kind = extension(path).to_ascii_lowercase();
        if LANGUAGES.split(' ').any(|known| known == kind) && self.is_submitted(path) {
            self.languages.insert(kind);
        }
    }

    /// Reads all submitted files in the languages of the started scripts, and the small files that the code names.
    pub(super) fn add_variables_of_other_languages(&mut self) {
        let paths = self
            .code
            .captured_paths()
            .map(|path| self.code.root.join(path));
        let scripts = paths.filter(|path| {
            self.languages
                .contains(&extension(path).to_ascii_lowercase())
                && path
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_FILE_BYTES)
        });
        let texts = self
            .texts
            .iter()
            .filter(|path| !self.files.contains(path) && extension(path) != "md");
        for path in Vec::from_iter(scripts.chain(texts.cloned())) {
            let text = source_of(&path).1;
            self.variables
                .extend(variables_in(&text).map(str::to_owned));
        }
    }
}
