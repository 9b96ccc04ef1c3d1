//! Lists a directory outside the working tree.

use std::io;
use std::path::Path;

use super::names::{is_scratch, is_worth_naming};
use crate::os::beneath::open_start;
use crate::workspace::outputs::walk::{Found, Seen, Walk};
use crate::workspace::outputs::{LeftKind, MAX_CANDIDATES, MAX_NOTES};

#[derive(Debug, Default)]
pub(in crate::workspace::outputs) struct Contents {
    /// Neither empty nor hidden ones, except that a model or result counts wherever it is.
    pub(in crate::workspace::outputs) files: Vec<(String, Found)>,
    pub(super) links: Vec<(String, Found)>,
    pub(super) unreadable: Vec<(String, io::Error)>,
    /// The caches and environments, which were not entered.
    pub(super) caches: Vec<String>,
}

impl Contents {
    /// Has only the paths that are wanted.
    pub(in crate::workspace::outputs) fn of(
        directory: &Path,
        below: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Self {
        let mut all = Self::default();
        let mut walk = Walk::without_caches(|path: &str, seen| {
            if is_wanted(path) {
                all.add(path, seen);
            }
        });
        // It may not exist, or the job may have made it unreadable.
        drop(open_start(directory, below).and_then(|root| walk.tree(&root)));
        all.caches = walk.caches;
        all.caches.retain(|path| is_wanted(path));
        all
    }

    fn add(&mut self, path: &str, seen: Seen) {
        let is_hidden = path.starts_with('.') || path.contains("/.");
        match seen {
            Seen::Entry(found) => {
                let list = match found.kind {
                    LeftKind::File { bytes: 1.., .. } if !is_hidden || is_worth_naming(path) => {
                        &mut self.files
                    }
                    LeftKind::Symlink { .. } if !is_hidden => &mut self.links,
                    _ => return,
                };
                if list.len() < MAX_CANDIDATES {
                    list.push((path.to_owned(), found));
                }
            }
            Seen::Unreadable(error) if !is_scratch(path) && self.unreadable.len() < MAX_NOTES => {
                self.unreadable.push((path.to_owned(), error));
            }
            Seen::Unreadable(_) | Seen::Special => {}
        }
    }
}
