//! What any submitted code names and the job lacks. Most of it does not matter to this command, so only `muster show` lists it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::languages::{is_code, variables_in};
use super::lines::identifier;
use super::patterns::entries_of;
use super::source::{extension, source_of};
use super::variables::{is_only_in_shell, words_of};
use super::{MAX_FILE_BYTES, Scan, relative};

/// The list is part of the experiment, which every replica keeps in memory.
const MAX_NAMES: usize = 40;
/// Bounds the time that a submission takes.
const MAX_SOURCE_BYTES: u64 = 8 << 20;

impl Scan<'_> {
    /// Paths beside the checkout from its root, and then variables as `$NAME`.
    pub(super) fn omitted_names(
        &self,
        output_directories: &BTreeSet<PathBuf>,
        command: &[String],
    ) -> Vec<String> {
        let (root, spelled) = (&self.code.root, self.spelled_siblings(command));
        let named = self
            .written
            .iter()
            .chain(&self.read)
            .chain(output_directories)
            .chain(&spelled);
        let lacking = named.filter(|path| {
            let is_empty = path
                .read_dir()
                .is_ok_and(|mut entries| entries.next().is_none());
            !path.starts_with(root) && !self.is_available(path) && !is_empty
        });
        let outermost = lacking.filter_map(|path| {
            let mut outward = path.ancestors();
            outward.find(|above| {
                above
                    .parent()
                    .is_some_and(|parent| root.starts_with(parent) && parent != "/")
            })
        });
        let paths = BTreeSet::from_iter(outermost.map(|path| relative(root, path)));

        let variables = self.variables_of_all_code().into_iter();
        let variables =
            variables.filter(|name| !self.assigned.contains(name) && is_only_in_shell(name));
        let names = paths
            .into_iter()
            .chain(variables.map(|name| format!("${name}")));
        names.take(MAX_NAMES).collect()
    }

    /// The directories beside the checkout whose names the job could put together from the words of its code and command.
    fn spelled_siblings(&self, command: &[String]) -> Vec<PathBuf> {
        let texts = self.files.iter().map(|file| source_of(file).1);
        let code = Vec::from_iter(texts.chain(command.iter().cloned())).join(" ");
        if !["..", "parent", "pardir", "dirname"]
            .iter()
            .any(|way| code.contains(way))
        {
            return Vec::new();
        }
        let known = BTreeSet::from_iter(words_of(&code));
        let is_spelled = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            !name.starts_with('.')
                && path.is_dir()
                && words_of(&name).all(|word| known.contains(&word))
        };
        let siblings = self.code.root.parent().into_iter().flat_map(entries_of);
        siblings.filter(is_spelled).take(MAX_NAMES / 4).collect()
    }

    fn variables_of_all_code(&self) -> BTreeSet<String> {
        let (mut names, mut bytes) = (self.variables.clone(), 0);
        let paths = self
            .code
            .captured_paths()
            .map(|path| self.code.root.join(path));
        for path in paths.filter(|path| is_code(path)) {
            let size = path.metadata().map_or(u64::MAX, |file| file.len());
            if size > MAX_FILE_BYTES.min(MAX_SOURCE_BYTES - bytes) {
                continue;
            }
            bytes += size;
            let text = source_of(&path).1;
            let expansions = text.split('$').skip(1).filter(|_| extension(&path) != "py");
            let expanded = expansions.map(|rest| identifier(rest.trim_start_matches(['{', '('])));
            names.extend(
                variables_in(&text)
                    .chain(expanded)
                    .filter(|name| name.len() > 1)
                    .map(str::to_owned),
            );
        }
        names
    }
}
