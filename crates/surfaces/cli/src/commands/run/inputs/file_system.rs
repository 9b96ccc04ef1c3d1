//! What the code takes from the user's file system, and a copy of its files does not have: their order, and their hard links.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use api::SubmitRequest;

use super::source::source_of;
use super::{Scan, relative};

const LISTINGS: [&str; 5] = ["listdir(", "scandir(", "iterdir(", "glob(", "os.walk("];
/// With one of these, a module probably chooses or numbers its samples by their position.
const BY_POSITION: [&str; 7] = [
    "shuffle(",
    "permutation(",
    "randperm(",
    "random.sample(",
    "random.choice(",
    "train_test_split(",
    "random_split(",
];

/// The lines after a listing in which it may be sorted or sliced.
const NEARBY_LINES: usize = 8;

/// Whether a module lists a directory without sorting it, and then depends on the order.
fn depends_on_order(text: &str) -> bool {
    let code = Vec::from_iter(
        text.lines()
            .filter(|line| !line.trim_start().starts_with('#')),
    );
    let has = |line: &str, calls: &[&str]| calls.iter().any(|call| line.contains(call));
    let chooses = code.iter().any(|line| has(line, &BY_POSITION));
    code.iter().enumerate().any(|(at, line)| {
        if !has(line, &LISTINGS) {
            return false;
        }
        // A listing without a variable of its own may fill any.
        let variable = line.split_once(" = ").map(|(name, _)| name.trim());
        let next = code[at + 1..].iter().take(NEARBY_LINES);
        let uses = Vec::from_iter(next.filter(|next| next.contains(variable.unwrap_or_default())));
        let is_sliced = variable.is_some_and(|name| {
            let slices = [format!("{name}[:"), format!("enumerate({name}")];
            uses.iter()
                .any(|next| slices.iter().any(|slice| next.contains(slice)))
        });
        let is_sorted = uses
            .into_iter()
            .chain([line])
            .any(|next| next.contains("sort"));
        (chooses || is_sliced || has(line, &[")[", "enumerate("])) && !is_sorted
    })
}

impl Scan<'_> {
    pub(super) fn order_warning(&self, request: &SubmitRequest) -> Option<String> {
        let has_directory = !request.data.is_empty()
            || (self.read.iter()).any(|path| path.is_dir() && self.is_submitted(path));
        let mut files = self.files.iter().filter(|_| has_directory);
        let file = files.find(|file| {
            let (kind, text) = source_of(file);
            kind == "py" && depends_on_order(&text)
        })?;
        Some(format!(
            "{} may split or number files in the order of their directory, which differs between file systems; list them with `sorted(…)`",
            relative(&self.start, file)
        ))
    }

    pub(super) fn see_hard_link(&mut self, path: &Path) {
        if let Ok(file) = path.symlink_metadata()
            && file.is_file()
            && file.nlink() > 1
        {
            let names = self.hard_links.entry((file.dev(), file.ino()));
            names.or_default().insert(path.to_owned());
        }
    }

    pub(super) fn hard_link_warning(&self) -> Option<String> {
        let paths = self.hard_links.values().find(|paths| paths.len() > 1)?;
        let names = Vec::from_iter(paths.iter().map(|path| relative(&self.start, path)));
        Some(format!(
            "{} are hard links to one file, and separate files in the job; if it changes one, use a symlink",
            api::abridged(&names)
        ))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_sorting_the_listing_itself_removes_the_dependence() {
        for (rest, depends) in [
            ("train = files[:80]", true),
            ("labels = sorted(names)\nshuffle(files)", true),
            ("files.sort()\nshuffle(files)", false),
            ("print(len(files))", false),
        ] {
            let text = format!("files = os.listdir('data')\n{rest}");
            assert_eq!(super::depends_on_order(&text), depends, "{rest}");
        }
    }
}
