//! What code finds by searching or listing the directories above the checkout.

use std::path::PathBuf;

use super::advice::ONLY_INCLUDED;
use super::lines::identifier;
use super::patterns::{entries_of, lists_directory};
use super::{Scan, normalized};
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
    /// Notes a line of Python that lists the directory above the checkout. `known` is the directory that it derives its paths from.
    pub(super) fn see_parent_listing(&mut self, known: Option<PathBuf>, line: &str) {
        let Some(parent) = self.code.root.parent().filter(|_| lists_directory(line)) else {
            return;
        };
        let literals = line.split(['"', '\'']).skip(1).step_by(2);
        let (ups, names): (Vec<_>, Vec<_>) =
            literals.partition(|text| ["..", "../"].contains(text));
        let base = known.unwrap_or_else(|| self.start.clone());
        let is_entry = |name: &&str| {
            let first = name.split('/').find(|part| !part.is_empty());
            // Code that lists the siblings of the checkout often leaves out its name.
            first.is_some_and(|first| parent.join(first).exists())
                && parent.join(name) != self.code.root
        };
        // The line may name the directory several times.
        let is_parent = |count: usize| normalized(&base.join(ups[..count].join("/"))) == parent;
        self.lists_parent |=
            (ups.len().min(1)..=ups.len()).any(is_parent) && !names.iter().any(is_entry);
    }

    /// The node cannot notice what a listing lacks.
    pub(super) fn parent_listing_warning(&self) -> Option<String> {
        let has_sibling = (self.included.iter()).any(|path| !path.starts_with(&self.code.root));
        (self.lists_parent && !has_sibling)
            .then(|| format!("the code lists the directory above the checkout, {ONLY_INCLUDED}"))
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
