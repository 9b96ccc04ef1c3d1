//! What code finds by searching or listing the directories above the checkout.

use super::Scan;
use super::lines::identifier;
use super::patterns::entries_of;
use super::source::source_of;
use crate::capture::glob_matches;

/// With single quotes.
const LISTINGS_OF_PARENT: [&str; 6] = [
    "listdir('..')",
    "scandir('..')",
    "walk('..')",
    "Path('..').iterdir(",
    "listdir(os.pardir)",
    "cwd().parent.iterdir(",
];

/// Whether a line visits the parents of a path, as `for d in here.parents:` and `d = os.path.dirname(d)` do.
fn goes_up(line: &str) -> bool {
    let name = identifier(line);
    let value = line[name.len()..].trim_start().strip_prefix('=');
    let is_parent = |value: &str| {
        value.ends_with(&format!("dirname({name})")) || value == format!("{name}.parent")
    };
    line.contains(".parents") && !line.contains(".parents[")
        || value.is_some_and(|value| is_parent(value.trim()))
}

impl Scan<'_> {
    /// The node cannot notice what a listing lacks.
    pub(super) fn parent_listing_warning(&self) -> Option<String> {
        let lists_parent = |text: String| {
            let text = text.replace('"', "'").replace("'../'", "'..'");
            LISTINGS_OF_PARENT.iter().any(|call| text.contains(call))
        };
        let has_sibling = (self.included.iter()).any(|path| !path.starts_with(&self.code.root));
        let mut texts = self.files.iter().map(|file| source_of(file).1);
        (self.start == self.code.root && !has_sibling && texts.any(lists_parent)).then(|| {
            "the code lists the directory above the checkout, where a job has only the directories that you add with `--include ../NAME`".to_owned()
        })
    }

    /// Notes the nearest file above the checkout for each name or pattern of such a module that the checkout has no file for.
    pub(super) fn add_files_above(&mut self, text: &str) {
        let lines = text.lines().filter_map(|line| line.split('#').next());
        if !lines.clone().any(|line| goes_up(line.trim())) {
            return;
        }
        let literals = lines.flat_map(|line| line.split(['"', '\'']).skip(1).step_by(2));
        let is_name = |literal: &&str| {
            literal.contains('.')
                && literal.contains(char::is_alphabetic)
                && !literal.contains(['/', ' '])
                && !literal.starts_with('*')
        };
        for name in literals.filter(is_name) {
            let nearest = self.start.ancestors().find_map(|directory| {
                if !name.contains('*') {
                    return Some(directory.join(name)).filter(|path| path.exists());
                }
                entries_of(directory).find(|path| {
                    let own = path.file_name().unwrap_or_default();
                    glob_matches(name.as_bytes(), own.as_encoded_bytes())
                })
            });
            let above = nearest.filter(|path| path.is_file() && !path.starts_with(&self.code.root));
            self.read.extend(above);
        }
    }
}
