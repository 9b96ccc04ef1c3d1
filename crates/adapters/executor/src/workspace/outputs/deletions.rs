//! Finds the code and inputs that a job deleted or moved. Outputs cannot express that, so it is reported.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{AtFlags, Dir, fgetxattr, statat};

use super::walk::is_whiteout;
use super::{Selection, is_within, output_path};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath::{open_directory, open_start};
use crate::os::durable_file;

/// Beside the working tree: its paths at the start, separated by NUL.
const LIST: &str = "submitted-paths";

pub(crate) fn store_submitted(work: &Path, paths: &[String]) -> io::Result<()> {
    durable_file::create(&work.with_file_name(LIST), paths.join("\0").as_bytes()).map(drop)
}

impl Selection {
    pub(super) fn name_deletions(
        &mut self,
        (work, below): (&Path, &str),
        temporary: &Path,
        plan: &WorkspacePlan,
    ) {
        let list = std::fs::read_to_string(work.with_file_name(LIST)).unwrap_or_else(|error| {
            // Attempts of earlier releases have no list.
            if error.kind() != io::ErrorKind::NotFound {
                self.leave_out(&format!("any deletion of code (cannot check: {error})"));
            }
            String::new()
        });
        let of_code = list
            .split_terminator('\0')
            .filter_map(|path| first_absent(work, path));
        let mut deleted = BTreeSet::from_iter(of_code.map(str::to_owned));
        for mount in &plan.additions.data_mounts {
            let upper = match mount.place.strip_prefix("../") {
                Some(place) => open_start(temporary, place),
                None => open_start(work, &mount.place),
            };
            if let Ok(upper) = upper {
                add_hidden((&upper, &mount.source), &mount.place, false, &mut deleted);
            }
        }

        // A checkpoint is restored as it was left.
        let names = deleted.iter().map(|path| output_path(below, path));
        let names = Vec::from_iter(names.filter(|path| !is_within(path, &plan.checkpoint)));
        if let Some(names) = super::outside::listed(&names) {
            self.leave_out(&format!(
                "the deletion of {names} (a retry or later stage has them again)"
            ));
        }
    }
}

/// The highest directory of `path` that is gone, or else `path` if it is. No link is followed.
fn first_absent<'a>(work: &Path, path: &'a str) -> Option<&'a str> {
    for part in path
        .match_indices('/')
        .map(|(end, _)| &path[..end])
        .chain([path])
    {
        match work.join(part).symlink_metadata() {
            Ok(found) if found.is_dir() => {}
            Ok(_) => break,
            Err(error) => return (error.kind() == io::ErrorKind::NotFound).then_some(part),
        }
    }
    None
}

/// Adds what an overlay's upper layer hides of its lower one. A directory that was deleted and created again is opaque.
fn add_hidden(
    (upper, lower): (&OwnedFd, &Path),
    path: &str,
    is_below_opaque: bool,
    deleted: &mut BTreeSet<String>,
) {
    let Ok(input) = open_start(lower, "") else {
        return; // It is gone with the attempt.
    };
    let has_mark = |name: &&str| fgetxattr(upper, *name, &mut [0_u8; 1][..]).is_ok();
    let is_opaque = is_below_opaque
        || ["trusted.overlay.opaque", "user.overlay.opaque"]
            .iter()
            .any(has_mark);
    // What cannot be read is not named.
    let entries = Dir::read_from(if is_opaque { &input } else { upper })
        .into_iter()
        .flatten()
        .map_while(Result::ok);
    for entry in entries {
        let name = &*entry.file_name().to_string_lossy();
        if name == "." || name == ".." || name == "__pycache__" {
            continue;
        }
        let path = format!("{path}/{name}");
        if statat(upper, name, AtFlags::SYMLINK_NOFOLLOW)
            .map_or(is_opaque, |found| is_whiteout(&found))
        {
            deleted.insert(path);
        } else if let (Ok(inner), Ok(_)) =
            (open_directory(upper, name), open_directory(&input, name))
        {
            add_hidden((&inner, &lower.join(name)), &path, is_opaque, deleted);
        }
    }
}
