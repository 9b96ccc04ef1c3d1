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
use types::{BlobHash, DataUse, SourceTree, TreeEntryKind};

pub(crate) use self::attach::{Attacher, Attachment};
pub(crate) use self::writable::is_unchanged_copy;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::workspace_plan::DataMount;
use crate::os::accounts::Account;
use crate::sandbox::protection::Confinement;
use crate::workspace::layout::{LayoutError, copy_file, lay_out_by};
use crate::workspace::start::StartAttempt;
use crate::workspace::{carry_over, checkpoints};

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

    /// Whether it comes from `--after ID:.`.
    pub(crate) fn is_in_place(&self) -> bool {
        self.used.name.starts_with(Self::PREREQUISITES) && self.used.path == "."
    }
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
fn may_link(confinement: &Confinement, data: &[Data]) -> bool {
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
    let visible = |(place, source): (PathBuf, PathBuf)| {
        let in_work = place.strip_prefix(directory.work().canonicalize()?);
        let place = match in_work {
            Ok(path) => path.to_owned(),
            Err(_beside_it) => Path::new("..").join(
                place
                    .strip_prefix(directory.temporary().canonicalize()?)
                    .map_err(io::Error::other)?,
            ),
        };
        let place = place.to_string_lossy().into_owned(); // The paths of trees are text.
        Ok(DataMount { source, place })
    };
    attacher.mounts.into_iter().map(visible).collect()
}

/// Adds the inputs to the code. From weakest to strongest, a file comes from the code, a data set, `--after ID:.`, or an earlier attempt.
pub(crate) fn prepare(
    start: &StartAttempt,
    places: &carry_over::Places<'_>,
    confinement: &Confinement,
    attacher: &mut Attacher,
) -> Result<(), LayoutError> {
    let (directory, below) = (places.directory, places.below);
    let failed = |used: &DataUse| {
        let path = if used.path.is_empty() {
            used.name.clone()
        } else {
            used.written_path()
        };
        |source| LayoutError::Make { path, source }
    };
    let may_link =
        may_link(confinement, &start.data) && may_link(confinement, &start.prerequisites);
    let how = if may_link { link_file } else { copy_read_only };
    let account = confinement.account.as_ref();

    let mut inputs = Vec::new();
    for data in start.data.iter().chain(&start.prerequisites) {
        let used = &data.used;
        let whole = attachment_of(used, below, directory).map_err(failed(used))?;
        let mut data = in_place::with_additions(data, &start.prerequisites);
        in_place::remove_replaced_checkpoint(&mut data, start);

        std::fs::create_dir_all(&whole.source).map_err(failed(used))?;
        lay_out_by(&data.tree, &data.files, &whole.source, how)?;
        if !used.name.starts_with(Data::PREREQUISITES) {
            let keys = writable::copy(&data, &whole.source, account).map_err(failed(used))?;
            attacher.log_keys.extend(keys);
        }
        set_directory_modes(&data.tree, &whole.source, account).map_err(failed(used))?;
        let parts = parts_of(whole, &data).map_err(failed(used))?;
        parts
            .iter()
            .try_for_each(|part| attacher.reserve(part))
            .map_err(failed(used))?;
        inputs.push((data, parts));
    }

    // This follows links, so it comes before those that jobs wrote.
    checkpoints::prepare(start, directory)?;
    for (data, _) in &inputs {
        match data.is_in_place() {
            true => in_place::copy_outputs(data, start, places)?,
            false => in_place::copy_checkpoint(data, start, &directory.work())?,
        }
    }
    if let Some(outputs) = &start.earlier_outputs {
        let checkpoint = checkpoints::own_directory(start).unwrap_or_default();
        places.restore(&outputs.tree, &outputs.files, checkpoint)?;
    }

    for (data, parts) in &inputs {
        parts
            .iter()
            .try_for_each(|part| attacher.attach(part))
            .map_err(failed(&data.used))?;
    }
    Ok(())
}

/// The start directory is never replaced, so an input at `.` is attached entry by entry.
fn parts_of(whole: Attachment, data: &Data) -> io::Result<Vec<Attachment>> {
    if data.used.path.is_empty() || data.is_in_place() {
        return Ok(Vec::new());
    }
    if data.used.path != "." {
        let may_copy = whole.may_copy && writable::is_small(data);
        return Ok(vec![Attachment { may_copy, ..whole }]);
    }
    let part = |entry: std::fs::DirEntry| Attachment {
        source: entry.path(),
        root: whole.root.clone(),
        may_copy: false,
        path: whole.path.join(entry.file_name()),
    };
    whole
        .source
        .read_dir()?
        .map(|entry| entry.map(part))
        .collect()
}

/// The parent of the mounted working tree is the job's temporary directory.
fn attachment_of(
    used: &DataUse,
    below: &str,
    directory: &AttemptDirectory,
) -> io::Result<Attachment> {
    let (mut base, mut path) = (Some(Path::new(below)), used.path.as_str());
    let too_far =
        "it is more than one level above the checkout; --source submits a directory that has both";
    while let Some(rest) = path.strip_prefix(DataUse::PARENT) {
        (base, path) = (
            base.ok_or_else(|| io::Error::other(too_far))?.parent(),
            rest,
        );
    }
    if base.is_none() {
        std::fs::write(directory.temporary().join(PARENT_MARK), "")?;
    }
    Ok(Attachment {
        source: root(directory).join(&used.name),
        root: base.map_or_else(|| directory.temporary(), |_| directory.work()),
        path: base.unwrap_or(Path::new("")).join(path),
        // Beside the working tree, copies would be taken for results.
        may_copy: base.is_some(),
    })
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
        let attach = |source| {
            Attacher::default().attach(&Attachment {
                source,
                root: work.clone(),
                may_copy: false,
                path: "data/cells".into(),
            })
        };
        attach(at.path().join("linked")).unwrap();
        assert_eq!(
            std::fs::read(work.join("data/cells/deep/a.bin")).unwrap(),
            b"cells"
        );
        assert!(attach(blob).is_err(), "it is taken");
    }
}
