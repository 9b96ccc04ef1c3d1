//! Symlinks among outputs must work wherever the outputs are downloaded.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use types::link_stays_inside;

use super::outside::is_surely_model;
use super::walk::{Found, Seen};
use super::{LeftEntry, LeftKind, Selection};

impl Selection {
    /// Keeps the links, such as `best.pt` or `latest`, that are beside the files kept under `prefix` or lead to them.
    pub(super) fn add_links_among_results(
        &mut self,
        (temporary, below): (&Path, &str),
        prefix: &str,
        links: Vec<(String, Found)>,
    ) {
        if !self.has_candidates_in(prefix) {
            return;
        }
        // The job knows the directory by any of these paths.
        let starts =
            [temporary, Path::new("/tmp"), Path::new("/var/tmp")].map(|start| start.join(below));
        for (inside, mut found) in links {
            let LeftKind::Symlink { target } = &mut found.kind else {
                continue;
            };
            if let Some(relative) = from_its_place(&inside, target, &starts) {
                *target = relative;
            }
            let path = format!("{prefix}{inside}");
            let is_among_results = match inside.rsplit_once('/') {
                Some((directory, _)) => self.has_candidates_in(&format!("{prefix}{directory}/")),
                None => is_surely_model(&inside),
            };
            let resolved = resolved(&path, target);
            if is_among_results || resolved.starts_with(prefix) && self.covers(&resolved) {
                self.add(&path, Seen::Entry(found));
            }
        }
    }

    /// Whether a candidate is at, below or above this path.
    fn covers(&self, path: &str) -> bool {
        let mut ancestors = Path::new(path).ancestors();
        self.has_candidates_in(&format!("{path}/"))
            || ancestors.any(|above| self.candidates.contains_key(&*above.to_string_lossy()))
    }

    /// `directory` ends in a slash.
    fn has_candidates_in(&self, directory: &str) -> bool {
        let mut from = self.candidates.range(directory.to_owned()..);
        from.next()
            .is_some_and(|(path, _)| path.starts_with(directory))
    }

    /// Names the targets that the selected paths do not cover, as with `--output best.pt` for a link to `epoch3.pt`.
    pub(super) fn name_unselected_targets(&mut self) {
        let mut lines = Vec::new();
        for (path, found) in &self.candidates {
            let LeftKind::Symlink { target } = &found.kind else {
                continue;
            };
            let resolved = resolved(path, target);
            let is_covered = resolved.is_empty() || self.covers(&resolved);
            if !is_covered && link_stays_inside(path, target, &BTreeSet::new()) {
                lines.push(format!(
                    "{resolved} (the target of the link {path}): name it too"
                ));
            }
        }
        for line in lines {
            self.leave_out(&line);
        }
    }

    /// A link that leads anywhere else may lead anywhere on the machine that fetches it.
    pub(super) fn drop_links_out(&mut self) {
        let link_of = |entry: &LeftEntry| match &entry.kind {
            LeftKind::Symlink { target } => Some(target.clone()),
            LeftKind::File { .. } | LeftKind::Directory => None,
        };
        let all = std::mem::take(&mut self.entries);
        let links = all.iter().filter(|entry| link_of(entry).is_some());
        let links: BTreeSet<&str> = links.map(|entry| entry.path.as_str()).collect();
        for entry in &all {
            match link_of(entry) {
                // W&B links its own debug logs from its cache.
                Some(target) if target.contains("/wandb/logs/") => {}
                Some(target) if !link_stays_inside(&entry.path, &target, &links) => {
                    let path = &entry.path;
                    self.left_out
                        .push(format!("{path} (a link that leads out, to {target})"));
                }
                Some(_) | None => self.entries.push(entry.clone()),
            }
        }
    }
}

/// Where the link at `path` leads, without following other links.
fn resolved(path: &str, target: &str) -> String {
    let mut resolved = PathBuf::new();
    for part in Path::new(path).with_file_name(target).components() {
        match part {
            Component::ParentDir => _ = resolved.pop(),
            Component::CurDir => {}
            part => resolved.push(part),
        }
    }
    resolved.to_string_lossy().into_owned()
}

/// The text of a link that names its target by its whole path, as seen from the link: that leads there wherever all of it is
/// laid out. None: it leads elsewhere, or is seen from there already.
pub(super) fn from_its_place(path: &str, target: &str, starts: &[PathBuf]) -> Option<String> {
    let inside = |start: &PathBuf| Path::new(target).strip_prefix(start).ok();
    let inside = starts.iter().find_map(inside)?.to_str()?;
    let (mut from, mut to) = (path, inside);
    while let (Some((here, below)), Some((there, rest))) =
        (from.split_once('/'), to.split_once('/'))
        && here == there
    {
        (from, to) = (below, rest);
    }
    let relative = format!("{}{to}", "../".repeat(from.matches('/').count()));
    Some(match relative.is_empty() {
        true => ".".to_owned(),
        false => relative,
    })
}
