//! Symlinks among outputs must work wherever the outputs are downloaded.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use types::link_stays_inside;

use super::outside::{HOME, is_surely_model};
use super::walk::{Seen, Walk};
use super::{LeftEntry, LeftKind, MAX_CANDIDATES, Selection};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath::open_start;

impl Selection {
    /// Keeps the links, such as `best.pt` or `latest`, in the directories from which `prefix` has kept files.
    pub(super) fn add_links_among_results(
        &mut self,
        (temporary, below): (&Path, &str),
        prefix: &str,
        plan: &WorkspacePlan,
    ) {
        if !self.has_candidates_in(prefix) {
            return;
        }
        let mut links = Vec::new();
        let visit = |path: &str, seen| {
            if let Seen::Entry(found) = seen
                && matches!(found.kind, LeftKind::Symlink { .. })
                && links.len() < MAX_CANDIDATES
                && (prefix == HOME
                    || !path.starts_with('.') && plan.input_at(&format!("../{path}")).is_none())
            {
                links.push((path.to_owned(), found));
            }
        };
        // The job may have made it unreadable.
        drop(open_start(temporary, below).and_then(|root| {
            Walk::without_caches(visit)
                .only_files(|_| false)
                .tree(&root)
        }));

        // The job knows the directory by any of these paths.
        let starts =
            [temporary, Path::new("/tmp"), Path::new("/var/tmp")].map(|start| start.join(below));
        for (inside, mut found) in links {
            let path = format!("{prefix}{inside}");
            let is_among_results = match inside.rsplit_once('/') {
                Some((directory, _)) => self.has_candidates_in(&format!("{prefix}{directory}/")),
                None => is_surely_model(&inside),
            };
            if is_among_results && !plan.baseline.contains(&found.fingerprint(&path)) {
                if let LeftKind::Symlink { target } = &mut found.kind
                    && let Some(relative) = from_its_place(&inside, target, &starts)
                {
                    *target = relative;
                }
                self.add(&path, Seen::Entry(found));
            }
        }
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
            let mut resolved = PathBuf::new();
            for part in Path::new(path).with_file_name(target).components() {
                match part {
                    Component::ParentDir => _ = resolved.pop(),
                    Component::CurDir => {}
                    part => resolved.push(part),
                }
            }
            let resolved = resolved.to_string_lossy().into_owned();
            let is_covered = resolved.is_empty()
                || self.has_candidates_in(&format!("{resolved}/"))
                || Path::new(&resolved)
                    .ancestors()
                    .any(|above| self.candidates.contains_key(&*above.to_string_lossy()));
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
