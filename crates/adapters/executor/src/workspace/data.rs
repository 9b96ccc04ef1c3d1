//! Data sets beside the work of an attempt: files that nobody can change, without a copy of each where that is safe.

mod attach;
mod in_place;
mod writable;

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use types::{BlobHash, DataUse, SourceTree, TreeEntryKind, WORKSPACE_PATH};

pub(crate) use self::attach::Attacher;
pub(crate) use self::writable::is_unchanged_copy;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::workspace_plan::DataMount;
use crate::os::accounts::Account;
use crate::sandbox::protection::Confinement;
use crate::workspace::layout::{LayoutError, copy_file, lay_out_by};
use crate::workspace::start::StartAttempt;

/// A data set that an attempt reads, brought to this node.
#[derive(Clone, Debug)]
pub struct Data {
    /// Which.
    pub used: DataUse,
    /// Its files.
    pub tree: SourceTree,
    /// Files with their content.
    pub files: BTreeMap<BlobHash, PathBuf>,
}

impl Data {
    /// The outputs of a prerequisite are named by this directory and its id. No data set can have this name.
    pub const PREREQUISITES: &str = ".after";
}

/// In the temporary directory of a job that must see it as the parent of its working tree.
pub(crate) const PARENT_MARK: &str = ".muster-parent";

/// Where an attempt has its data sets: not below its work, which is the job's to change.
pub(crate) fn root(directory: &AttemptDirectory) -> PathBuf {
    directory.root.join("data")
}

/// The upper layer of the overlay on [`root`]. It exists only if the job has one.
pub(crate) fn upper_layer(directory: &AttemptDirectory) -> PathBuf {
    root(directory).with_extension("added")
}

/// Where the files are that the job added: [`upper_layer`], or else [`root`].
pub(crate) fn added(directory: &AttemptDirectory) -> PathBuf {
    let upper = upper_layer(directory);
    let is_used = upper
        .read_dir()
        .is_ok_and(|mut entries| entries.next().is_some());
    if is_used { upper } else { root(directory) }
}

/// Whether a job may have the blobs themselves: it is another user than their owner, who alone could change them, or it has
/// them by a mount that is only read, and the directory where they are besides is hidden from it.
pub(crate) fn may_link(confinement: &Confinement, data: &[Data]) -> bool {
    let account = confinement.account.as_ref();
    let is_other = account.is_some_and(|account| account.uid != geteuid().as_raw());
    let mut files = data.iter().flat_map(|data| data.files.values());
    let hidden = confinement.hidden.as_ref();
    is_other || hidden.is_some_and(|hidden| files.all(|file| file.starts_with(hidden)))
}

/// The mounts as the job sees them.
pub(crate) fn mounts(
    attacher: Attacher,
    directory: &AttemptDirectory,
) -> io::Result<Vec<DataMount>> {
    let name = Path::new(Path::new(WORKSPACE_PATH).file_name().unwrap_or_default());
    let visible = |(place, source): (PathBuf, PathBuf)| {
        let in_work = place.strip_prefix(directory.work().canonicalize()?);
        let place = match in_work {
            Ok(path) => name.join(path),
            Err(_beside_it) => (place.strip_prefix(directory.temporary().canonicalize()?))
                .map_err(io::Error::other)?
                .to_owned(),
        };
        let place = place.to_string_lossy().into_owned(); // The paths of trees are text.
        Ok(DataMount { source, place })
    };
    attacher.mounts.into_iter().map(visible).collect()
}

/// Lays the data sets out: by links to the blobs, or as copies.
pub(crate) fn prepare(
    start: &StartAttempt,
    directory: &AttemptDirectory,
    (may_link, account): (bool, Option<&Account>),
    attacher: &mut Attacher,
) -> Result<(), LayoutError> {
    in_place::copy_above_start(&start.prerequisites, &directory.work())?;
    for data in start.data.iter().chain(&start.prerequisites) {
        let below = &start.wanted.spec.working_directory;
        let data = in_place::with_additions(data, &start.prerequisites, below);
        let place = root(directory).join(&data.used.name);
        let failed = |source| LayoutError::Make {
            path: data.used.name.clone(),
            source,
        };
        std::fs::create_dir_all(&place).map_err(failed)?;
        let how = if may_link { link_file } else { copy_read_only };
        lay_out_by(&data.tree, &data.files, &place, how)?;
        let is_data_set = !data.used.name.starts_with(Data::PREREQUISITES);
        if is_data_set {
            attacher
                .log_keys
                .extend(writable::copy(&data, &place, account).map_err(failed)?);
        }
        set_directory_modes(&data.tree, &place, account).map_err(failed)?;
        if !is_data_set && data.used.path == "." {
            // The data sets have these outputs already.
            let merged = start.data.iter().map(|set| place.join(&set.used.path));
            attacher.skipped.extend(merged);
        }
        if !data.used.path.is_empty() {
            place_of(&data.used.path, below, directory)
                .and_then(|(base, path)| attacher.attach(&place, &base, &path))
                .map_err(|source| LayoutError::Make {
                    path: data.used.written_path(),
                    source,
                })?;
        }
    }
    Ok(())
}

/// The directory below which a data set is linked, and its path from there. The parent of the mounted working tree is the job's
/// temporary directory.
fn place_of(
    path: &str,
    below: &str,
    directory: &AttemptDirectory,
) -> io::Result<(PathBuf, String)> {
    let (mut above, mut path) = (Path::new(below).ancestors().skip(1), path);
    let mut base = Some(directory.work().join(below));
    let mut is_outside = false;
    while let Some(rest) = path.strip_prefix(DataUse::PARENT) {
        path = rest;
        base = match above.next() {
            Some(parent) => Some(directory.work().join(parent)),
            None => (!std::mem::replace(&mut is_outside, true)).then(|| directory.temporary()),
        };
    }
    if is_outside {
        std::fs::write(directory.temporary().join(PARENT_MARK), "")?;
    }
    let too_far = || {
        io::Error::other(
            "it is more than one level above the checkout; --source submits a directory that has both",
        )
    };
    Ok((base.ok_or_else(too_far)?, path.to_owned()))
}

/// The blob itself under another name; a program cannot be one, since blobs are not executable.
fn link_file(from: &Path, to: &Path, executable: bool) -> io::Result<u64> {
    if executable {
        return copy_read_only(from, to, executable);
    }
    match std::fs::hard_link(from, to) {
        Ok(()) => Ok(from.metadata()?.size()),
        // Another file system, or more names than it allows.
        Err(_not_here) => copy_read_only(from, to, executable),
    }
}

fn copy_read_only(from: &Path, to: &Path, executable: bool) -> io::Result<u64> {
    let copied = copy_file(from, to, executable)?;
    let mode = if executable { 0o555 } else { 0o444 };
    std::fs::set_permissions(to, Permissions::from_mode(mode))?;
    Ok(copied)
}

/// A job may add files, such as a cache, to its own view of a data set or of earlier outputs. Under another account it can remove none of those that are there.
fn set_directory_modes(
    tree: &SourceTree,
    place: &Path,
    account: Option<&Account>,
) -> io::Result<()> {
    let SourceTree::V1 { entries, .. } = tree;
    let mut directories = std::collections::BTreeSet::from([place.to_owned()]);
    for entry in entries {
        let path = place.join(&entry.path);
        let inside = path.ancestors().skip(1).take_while(|one| *one != place);
        directories.extend(inside.map(Path::to_owned));
        if entry.kind == TreeEntryKind::Directory {
            directories.insert(path);
        }
    }
    for directory in directories {
        if let Some(account) = account {
            std::os::unix::fs::lchown(&directory, None, Some(account.gid))?;
        }
        let mode = if account.is_some() { 0o1775 } else { 0o755 };
        std::fs::set_permissions(directory, Permissions::from_mode(mode))?;
    }
    Ok(())
}

/// What tells a job where its data sets are.
pub(crate) fn variables(
    start: &StartAttempt,
    directory: &AttemptDirectory,
) -> Vec<(String, String)> {
    let named = start.data.iter().map(|data| {
        let place = root(directory).join(&data.used.name);
        let place = place.to_string_lossy().into_owned(); // the data directory is text
        (data.used.variable(), place)
    });
    let after = match start.prerequisites.as_slice() {
        [] => None,
        [only] => Some(root(directory).join(&only.used.name)),
        _ => Some(root(directory).join(Data::PREREQUISITES)),
    };
    let after = after.map(|path| {
        (
            "MUSTER_AFTER_DIR".to_owned(),
            path.to_string_lossy().into_owned(),
        )
    });
    named.chain(after).collect()
}

/// What a job must see although the node's directory is hidden from it.
pub(crate) fn visible(start: &StartAttempt, directory: &AttemptDirectory) -> Option<String> {
    let place = root(directory).to_string_lossy().into_owned(); // as above
    (!start.data.is_empty() || !start.prerequisites.is_empty()).then_some(place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::TreeEntry;

    #[test]
    fn a_job_of_the_same_user_has_the_blobs_where_it_can_only_read_them() {
        let data = |path: &str| Data {
            used: DataUse {
                name: "cells".to_owned(),
                version: 1,
                tree: BlobHash([1; 32]),
                path: String::new(),
            },
            tree: SourceTree::V1 {
                entries: Vec::new(),
                git: None,
            },
            files: BTreeMap::from([(BlobHash([2; 32]), PathBuf::from(path))]),
        };
        let mut confinement = Confinement::default();
        let inside = [data("/var/lib/muster/blobs/02/02")];
        assert!(!may_link(&confinement, &inside));
        confinement.hidden = Some("/var/lib/muster".to_owned());
        assert!(may_link(&confinement, &inside));
        assert!(!may_link(&confinement, &[data("/elsewhere/02")]));
    }

    #[test]
    fn files_are_the_blobs_themselves_or_copies_and_are_read_only() {
        let at = tempfile::tempdir().unwrap();
        let blob = at.path().join("blob");
        std::fs::write(&blob, b"cells").unwrap();
        let hash = BlobHash::of(b"cells");
        let file = |path: &str, executable| TreeEntry {
            path: path.to_owned(),
            kind: TreeEntryKind::File {
                hash,
                bytes: 5,
                executable,
            },
        };
        let tree = SourceTree::V1 {
            entries: vec![file("deep/a.bin", false), file("run.sh", true)],
            git: None,
        };
        let files = BTreeMap::from([(hash, blob.clone())]);
        let inode = |path: PathBuf| path.metadata().unwrap().ino();
        for (name, how) in [
            (
                "linked",
                link_file as fn(&Path, &Path, bool) -> io::Result<u64>,
            ),
            ("copied", copy_read_only),
        ] {
            let place = at.path().join(name);
            std::fs::create_dir(&place).unwrap();
            lay_out_by(&tree, &files, &place, how).unwrap();
            set_directory_modes(&tree, &place, None).unwrap();
            let is_same = inode(place.join("deep/a.bin")) == inode(blob.clone());
            assert_eq!(is_same, name == "linked");
            assert_ne!(inode(place.join("run.sh")), inode(blob.clone()));
            let mode = |path: &str| place.join(path).metadata().unwrap().mode() & 0o777;
            assert_eq!(
                (mode("run.sh"), mode("deep"), mode("")),
                (0o555, 0o755, 0o755)
            );
        }
        let work = at.path().join("work");
        std::fs::create_dir(&work).unwrap();
        Attacher::default()
            .attach(&at.path().join("linked"), &work, "data/cells")
            .unwrap();
        assert_eq!(
            std::fs::read(work.join("data/cells/deep/a.bin")).unwrap(),
            b"cells"
        );
        assert!(
            Attacher::default()
                .attach(&blob, &work, "data/cells")
                .is_err(),
            "it is taken"
        );
    }
}
