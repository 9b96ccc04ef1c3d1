//! Checkpoints of a job: looked at while it may be writing them, and laid out again for the attempt after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use types::{BlobHash, Outputs, SourceTree};

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::os::process_tree;
use crate::os::remove_tree::remove_tree;
use crate::workspace::layout::{LayoutError, lay_out};
use crate::workspace::outputs::{self, Left, LeftKind};
use crate::workspace::start::StartAttempt;

/// Most bytes of one checkpoint: weights and optimizer of a model with ten thousand million parameters.
const MAX_BYTES: u64 = 160 << 30;
/// Access mode in the flags of `/proc/<pid>/fdinfo`: anything but reading (`O_ACCMODE`).
const ACCESS_MODE: u32 = 0o3;
const RESTORED_FROM: &str = "MUSTER_RESTORED_FROM";

/// Extensions of single-file checkpoints, besides those of models.
const FILE_EXTENSIONS: [&str; 12] = [
    "csv", "dat", "db", "gz", "json", "npy", "sqlite", "state", "tar", "txt", "yaml", "zip",
];

/// A checkpoint that an attempt goes on from.
#[derive(Clone, Debug)]
pub struct Restored {
    /// Its files, by paths from the directory in which the command starts.
    pub tree: SourceTree,
    /// Files with their content.
    pub files: BTreeMap<BlobHash, PathBuf>,
    /// Number of the attempt that left it.
    pub attempt: u32,
}

/// Tells a job where to save its checkpoints.
pub(crate) const DIRECTORY_VARIABLE: &str = "MUSTER_CHECKPOINT_DIR";

/// What names a file and its content without reading it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileStamp {
    /// From the directory in which the command starts.
    pub path: String,
    /// Bytes.
    pub bytes: u64,
    /// When it was written last, nanoseconds since the epoch.
    pub written_ns: i128,
    /// The inode's change time. It also moves when `cp -p` writes other content of the same size and time.
    pub changed_ns: i128,
    /// Device and number of the file on it.
    pub inode: (u64, u64),
}

impl FileStamp {
    /// Of a link, whose target is in the path.
    fn of_link(path: &str, target: &str) -> Self {
        Self {
            path: format!("{path} -> {target}"),
            bytes: 0,
            written_ns: 0,
            changed_ns: 0,
            inode: (0, 0),
        }
    }

    /// Whether the open file is still the version that was stamped.
    #[must_use]
    pub fn is_current(&self, file: &fs::File) -> bool {
        stamp(file, &self.path).is_ok_and(|now| now == *self)
    }

    /// Whether it is of a link, which alone is no checkpoint.
    #[must_use]
    pub fn is_link(&self) -> bool {
        self.inode == (0, 0)
    }
}

/// What a job has saved at one moment.
#[derive(Clone, Debug, Default)]
pub struct CheckpointLook {
    /// Its files, links and empty directories.
    pub left: Left,
    /// Of each file and link.
    pub stamps: Vec<FileStamp>,
    /// Paths of files that a process of the job has open for writing, and whether it can only append to them.
    pub open: BTreeMap<String, bool>,
}

/// Looks below the directory in which the command started; `holder` is the process whose tree the job is.
pub(crate) fn look(at: (&Path, &str), directory: &str, holder: Option<u32>) -> CheckpointLook {
    let wanted = Outputs {
        paths: vec![directory.to_owned()],
        max_bytes: MAX_BYTES,
        ..Outputs::default()
    };
    stamped(
        |path| outputs::open(at, path),
        outputs::find(at, &wanted),
        holder,
    )
}

/// Adds the stamps of what was found, and which files are open for writing.
pub(crate) fn stamped(
    open_file: impl Fn(&str) -> io::Result<fs::File>,
    left: Left,
    holder: Option<u32>,
) -> CheckpointLook {
    let files = left.entries.iter().filter_map(|entry| match entry.kind {
        LeftKind::File { .. } => Some(&entry.path),
        LeftKind::Symlink { .. } | LeftKind::Directory => None,
    });
    let mut stamps: Vec<_> = files
        .filter_map(|path| open_file(path).and_then(|file| stamp(&file, path)).ok()) // gone since: another look will tell
        .collect();
    let inodes: BTreeSet<_> = stamps.iter().map(|stamp| stamp.inode.1).collect();
    let open = holder.map_or_else(BTreeMap::new, |holder| open_for_writing(holder, &inodes));
    let open = stamps.iter().filter_map(|stamp| {
        let appends = open.get(&stamp.inode.1)?;
        Some((stamp.path.clone(), *appends))
    });
    let open = open.collect();
    // A link that leads elsewhere since is news too.
    stamps.extend(left.entries.iter().filter_map(|entry| match &entry.kind {
        LeftKind::Symlink { target } => Some(FileStamp::of_link(&entry.path, target)),
        LeftKind::File { .. } | LeftKind::Directory => None,
    }));
    CheckpointLook { open, left, stamps }
}

fn stamp(file: &fs::File, path: &str) -> io::Result<FileStamp> {
    let facts = file.metadata()?;
    Ok(FileStamp {
        path: path.to_owned(),
        bytes: facts.len(),
        written_ns: i128::from(facts.mtime()) * 1_000_000_000 + i128::from(facts.mtime_nsec()),
        changed_ns: i128::from(facts.ctime()) * 1_000_000_000 + i128::from(facts.ctime_nsec()),
        inode: (facts.dev(), facts.ino()),
    })
}

/// Which of these files processes below `holder` have open for writing, and whether all of them can only append. Files are
/// known by their numbers: a process in a mount namespace of its own has other names for them, and another device in an overlay.
fn open_for_writing(holder: u32, inodes: &BTreeSet<u64>) -> BTreeMap<u64, bool> {
    let mut open = BTreeMap::new();
    let tree = process_tree::descendants(holder).unwrap_or_default(); // not readable: nobody is known to write
    for process in tree {
        let files = fs::read_dir(format!("/proc/{}/fd", process.pid));
        // Not readable means gone, here and below.
        for entry in files.into_iter().flatten().flatten() {
            let Ok(facts) = fs::metadata(entry.path()) else {
                continue;
            };
            let inode = facts.ino();
            if !facts.is_file() || !inodes.contains(&inode) {
                continue;
            }
            let flags = flags_of(process.pid, &entry.file_name().to_string_lossy());
            if flags & ACCESS_MODE != 0 {
                *open.entry(inode).or_insert(true) &= flags & OFlags::APPEND.bits() != 0;
            }
        }
    }
    open
}

/// With which flags a descriptor was opened.
fn flags_of(pid: u32, descriptor: &str) -> u32 {
    let info = fs::read_to_string(format!("/proc/{pid}/fdinfo/{descriptor}")).unwrap_or_default();
    let flags = info.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|flags| u32::from_str_radix(flags.trim(), 8).ok()); // the kernel writes octal
    flags.unwrap_or(0)
}

/// Where a job looks whether it is asked for a checkpoint.
fn request_file(directory: &AttemptDirectory) -> PathBuf {
    directory.temporary().join("checkpoint-request")
}

/// Makes that file, never through a link that the job has put there.
pub(crate) fn request(directory: &AttemptDirectory) -> io::Result<()> {
    let mut options = OpenOptions::new();
    match options
        .write(true)
        .create_new(true)
        .open(request_file(directory))
    {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The directory that the submitter named, if it is one of the attempt's own: an absolute one is elsewhere, on storage that
/// all machines share.
pub(crate) fn own_directory(start: &StartAttempt) -> Option<&str> {
    let named = start.wanted.spec.policy.checkpoint_directory.as_str();
    (!named.is_empty() && !named.starts_with('/')).then_some(named)
}

/// Whether a checkpoint path that does not exist yet names a file, which must not be created as a directory.
fn names_file(path: &str) -> bool {
    let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
    outputs::is_model(path) || FILE_EXTENSIONS.contains(&extension)
}

/// Makes the directory of checkpoints, with what the attempt goes on from. What the source tree has there goes: it is of
/// another time.
pub(crate) fn prepare(
    start: &StartAttempt,
    directory: &AttemptDirectory,
) -> Result<(), LayoutError> {
    let Some(named) = own_directory(start) else {
        return Ok(());
    };
    types::validate_tree_path(named).map_err(LayoutError::Path)?;
    let root = directory.work().join(&start.wanted.spec.working_directory);
    let place = root.join(named);
    let failed = |source| LayoutError::Make {
        path: named.to_owned(),
        source,
    };
    if let Some(restored) = &start.restored {
        match place.is_file() {
            true => fs::remove_file(&place).map_err(failed)?,
            false => remove_tree(&place).map_err(failed)?,
        }
        return lay_out(&restored.tree, &restored.files, &root);
    }
    let parent = place
        .parent()
        .filter(|_| names_file(named) || place.is_file());
    fs::create_dir_all(parent.unwrap_or(&place)).map_err(failed)
}

/// What tells a job where to save its work and what it goes on from. It sees its working tree at `root`.
pub(crate) fn variables(
    start: &StartAttempt,
    directory: &AttemptDirectory,
    root: &Path,
) -> Vec<(String, String)> {
    let named = &start.wanted.spec.policy.checkpoint_directory;
    if named.is_empty() {
        return Vec::new();
    }
    let text = |path: PathBuf| path.to_string_lossy().into_owned(); // the data directory is text
    let own = |name: &str, value: String| (name.to_owned(), value);
    // Joining an absolute path gives just that.
    let path = Path::new(&start.wanted.spec.working_directory).join(named);
    let mut place = root.join(&path);
    if own_directory(start).is_some() && !directory.work().join(&path).is_dir() {
        place.pop();
    }
    let mut variables = vec![
        own(DIRECTORY_VARIABLE, text(place)),
        own("MUSTER_CHECKPOINT_REQUEST", text(request_file(directory))),
    ];
    let restored = start.restored.as_ref();
    variables.extend(restored.map(|from| own(RESTORED_FROM, from.attempt.to_string())));
    variables
}

/// For the log: what an attempt lacks of the work before it.
pub(crate) fn note_on_resuming(order: &OrderV1, checkpoint: &str) -> Option<String> {
    let from = order
        .variables
        .iter()
        .rfind(|(name, _)| name == RESTORED_FROM);
    let keeps_all = order
        .outputs
        .selection()
        .iter()
        .any(|path| path == Outputs::CHANGED);
    let attempt = order.token.attempt;
    Some(match from.map(|(_, number)| number.as_str()) {
        _ if checkpoint.is_empty() => return None,
        None if attempt > 1 => format!(
            "warning: no checkpoint was saved in {checkpoint}, or none is available, so attempt {attempt} starts without one"
        ),
        Some("0") => format!("only {checkpoint} was restored, without the original's other files"),
        Some(_) if !keeps_all => format!(
            "attempt {attempt} has only {checkpoint} and what --output names, without other files of earlier attempts"
        ),
        None | Some(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn files_are_stamped_and_those_that_are_written_are_found() {
        let root = tempfile::tempdir().unwrap();
        let at = (root.path(), "");
        fs::create_dir_all(root.path().join("ckpt/deep")).unwrap();
        fs::write(root.path().join("ckpt/deep/a.pt"), b"weights").unwrap();
        fs::write(root.path().join("ckpt/log"), b"begun\n").unwrap();
        let first = look(at, "ckpt", Some(std::process::id()));
        assert_eq!(first.stamps.len(), 2);
        assert!(first.open.is_empty());
        // A child holds them open for writing; this process is not below itself.
        let mut child = std::process::Command::new("sh")
            .args([
                "-c",
                "exec 3<>ckpt/deep/a.pt 4>>ckpt/log; echo open; read line",
            ])
            .current_dir(root.path())
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let mut said = [0; 5];
        let mut out = child.stdout.take().unwrap();
        io::Read::read_exact(&mut out, &mut said).unwrap();
        let open = look(at, "ckpt", Some(std::process::id())).open;
        let open: Vec<_> = open
            .iter()
            .map(|(path, appends)| (path.as_str(), *appends))
            .collect();
        assert_eq!(open, [("ckpt/deep/a.pt", false), ("ckpt/log", true)]);
        child.stdin.take().unwrap().write_all(b"\n").unwrap();
        child.wait().unwrap();
        assert!(look(at, "ckpt", Some(std::process::id())).open.is_empty());
        fs::write(root.path().join("ckpt/deep/a.pt"), b"weight2").unwrap();
        assert_ne!(look(at, "ckpt", None).stamps, first.stamps);
        assert!(look(at, "none", None).stamps.is_empty());
    }

    #[test]
    fn a_request_never_follows_a_link_of_the_job() {
        let root = tempfile::tempdir().unwrap();
        let directory = AttemptDirectory {
            root: root.path().to_owned(),
        };
        fs::create_dir(directory.temporary()).unwrap();
        let victim = root.path().join("victim");
        fs::write(&victim, b"precious").unwrap();
        std::os::unix::fs::symlink(&victim, request_file(&directory)).unwrap();
        request(&directory).unwrap();
        assert_eq!(fs::read(&victim).unwrap(), b"precious");
        fs::remove_file(request_file(&directory)).unwrap();
        request(&directory).unwrap();
        request(&directory).unwrap();
        assert!(request_file(&directory).is_file());
    }
}
