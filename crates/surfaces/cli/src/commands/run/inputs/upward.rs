//! The files that code finds by searching one parent directory after another.

use super::Scan;
use super::lines::identifier;
use super::patterns::entries_of;
use crate::capture::glob_matches;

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
