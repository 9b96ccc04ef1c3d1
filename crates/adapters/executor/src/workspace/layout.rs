//! Lays a source tree out as files, never outside its directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use types::{
    BlobHash, SourceTree, TreeEntry, TreeEntryKind, TreePathError, link_stays_inside,
    validate_tree_path,
};

const MAX_THREADS: usize = 8;
const MIN_FILES_PER_THREAD: usize = 256;
/// A file up to this size is read and written, which takes fewer system calls than a copy in the kernel.
const SMALL_FILE_BYTES: usize = 32 << 10;

/// Why the tree could not be laid out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LayoutError {
    #[error("a path of the source tree is refused")]
    Path(#[source] TreePathError),
    #[error("{path:?} is below {parent:?}, which is not a directory in the source tree")]
    Below { path: String, parent: String },
    #[error("the link {path:?} -> {target:?} leads out of the source tree")]
    Escape { path: String, target: String },
    #[error("the content of {path:?} (blob {hash}) is not on this node")]
    Missing { path: String, hash: BlobHash },
    #[error("{path:?} has {found} bytes where the source tree says {expected}")]
    Length {
        path: String,
        expected: u64,
        found: u64,
    },
    #[error("{path:?} cannot be made")]
    Make {
        path: String,
        #[source]
        source: io::Error,
    },
}

/// Makes every entry of `tree` below `root`, which is an empty directory: files as copies of the given
/// blob files (shared extents where the file system can), links last, so that nothing is written through one.
pub(crate) fn lay_out(
    tree: &SourceTree,
    files: &BTreeMap<BlobHash, PathBuf>,
    root: &Path,
) -> Result<(), LayoutError> {
    lay_out_by(tree, files, root, copy_file)
}

/// The same; `place` makes a file out of a blob, executable or not, and says how many bytes it has.
pub(crate) fn lay_out_by(
    tree: &SourceTree,
    files: &BTreeMap<BlobHash, PathBuf>,
    root: &Path,
    place: fn(&Path, &Path, bool) -> io::Result<u64>,
) -> Result<(), LayoutError> {
    let SourceTree::V1 { entries, .. } = tree;
    check(entries)?;
    let mut made = BTreeSet::new();
    for entry in entries {
        make_parents(root, &entry.path, &mut made)?;
        if entry.kind == TreeEntryKind::Directory {
            make_directory(&root.join(&entry.path), &entry.path, &mut made)?;
        }
    }
    in_parallel(entries, |entry| make_file(entry, files, root, place))?;
    for entry in entries {
        if let TreeEntryKind::Symlink { target } = &entry.kind {
            let path = root.join(&entry.path);
            symlink(target, path).map_err(|source| make_error(&entry.path, source))?;
        }
    }
    Ok(())
}

/// Gives each thread a run of entries, so that threads rarely wait for the same directory. Returns the first error in tree order.
fn in_parallel(
    entries: &[TreeEntry],
    make: impl Fn(&TreeEntry) -> Result<(), LayoutError> + Sync,
) -> Result<(), LayoutError> {
    let make_all = |run: &[TreeEntry]| run.iter().try_for_each(&make);
    if entries.len() <= MIN_FILES_PER_THREAD {
        return make_all(entries);
    }
    let threads = std::thread::available_parallelism()
        .map_or(1, usize::from)
        .min(MAX_THREADS);
    std::thread::scope(|scope| {
        let runs = entries.chunks(entries.len().div_ceil(threads).max(MIN_FILES_PER_THREAD));
        let runs: Vec<_> = runs.map(|run| scope.spawn(move || make_all(run))).collect();
        runs.into_iter()
            .try_for_each(|run| run.join().expect("creating a file does not panic"))
    })
}

fn make_file(
    entry: &TreeEntry,
    files: &BTreeMap<BlobHash, PathBuf>,
    root: &Path,
    place: fn(&Path, &Path, bool) -> io::Result<u64>,
) -> Result<(), LayoutError> {
    let TreeEntryKind::File {
        hash,
        bytes,
        executable,
    } = entry.kind
    else {
        return Ok(());
    };
    let path = || entry.path.clone();
    let blob = files
        .get(&hash)
        .ok_or_else(|| LayoutError::Missing { path: path(), hash })?;
    let found = place(blob, &root.join(&entry.path), executable)
        .map_err(|source| make_error(&entry.path, source))?;
    match found == bytes {
        true => Ok(()),
        false => Err(LayoutError::Length {
            path: path(),
            expected: bytes,
            found,
        }),
    }
}

/// Checks all paths and links before anything is made.
fn check(entries: &[TreeEntry]) -> Result<(), LayoutError> {
    let mut leaves = BTreeSet::new();
    let mut links = BTreeSet::new();
    for entry in entries {
        validate_tree_path(&entry.path).map_err(LayoutError::Path)?;
        match &entry.kind {
            TreeEntryKind::Directory => {}
            TreeEntryKind::File { .. } => drop(leaves.insert(entry.path.as_str())),
            TreeEntryKind::Symlink { .. } => {
                leaves.insert(entry.path.as_str());
                links.insert(entry.path.as_str());
            }
        }
    }
    for entry in entries {
        if let Some(parent) = parents(&entry.path).find(|parent| leaves.contains(parent)) {
            return Err(LayoutError::Below {
                path: entry.path.clone(),
                parent: parent.to_owned(),
            });
        }
        if let TreeEntryKind::Symlink { target } = &entry.kind
            && !link_stays_inside(&entry.path, target, &links)
        {
            return Err(LayoutError::Escape {
                path: entry.path.clone(),
                target: target.clone(),
            });
        }
    }
    Ok(())
}

/// `a/b/c` → `a`, `a/b`.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(at, _slash)| &path[..at])
}

fn make_parents(root: &Path, path: &str, made: &mut BTreeSet<String>) -> Result<(), LayoutError> {
    for parent in parents(path) {
        if !made.contains(parent) {
            make_directory(&root.join(parent), parent, made)?;
        }
    }
    Ok(())
}

fn make_directory(path: &Path, name: &str, made: &mut BTreeSet<String>) -> Result<(), LayoutError> {
    if made.insert(name.to_owned()) {
        match std::fs::create_dir(path) {
            // A checkpoint is laid out beside the source; never through a link.
            Err(_there) if path.symlink_metadata().is_ok_and(|facts| facts.is_dir()) => {}
            made => made.map_err(|source| make_error(name, source))?,
        }
    }
    Ok(())
}

/// `io::copy` between files is `copy_file_range`: a reflink where there are some, else a copy in the kernel.
pub(crate) fn copy_file(from: &Path, to: &Path, executable: bool) -> io::Result<u64> {
    let mut from = File::open(from)?;
    let mut to = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(if executable { 0o755 } else { 0o644 })
        .open(to)?;
    let mut head = Vec::with_capacity(SMALL_FILE_BYTES);
    if (&mut from)
        .take(SMALL_FILE_BYTES as u64)
        .read_to_end(&mut head)?
        < SMALL_FILE_BYTES
    {
        to.write_all(&head)?;
        return Ok(head.len() as u64);
    }
    from.rewind()?;
    io::copy(&mut from, &mut to)
}

fn make_error(path: &str, source: io::Error) -> LayoutError {
    LayoutError::Make {
        path: path.to_owned(),
        source,
    }
}

/// Lays the links and directories of a tree out, where they may be, and sees that no link leads out.
#[cfg(fuzzing)]
pub(crate) fn fuzz(tree: SourceTree) {
    let SourceTree::V1 { mut entries, git } = tree;
    if check(&entries).is_err() || entries.len() > 64 {
        return;
    }
    entries.retain(|entry| !matches!(entry.kind, TreeEntryKind::File { .. }));
    let root = std::env::temp_dir().join(format!("muster-fuzz-tree-{}", std::process::id()));
    std::fs::create_dir_all(&root).expect("a temporary directory");
    let root = root.canonicalize().expect("it was made");
    let tree = SourceTree::V1 {
        entries: entries.clone(),
        git,
    };
    // What the file system refuses, as a name that is too long, is refused.
    if lay_out(&tree, &BTreeMap::new(), &root).is_ok() {
        for entry in &entries {
            // A link that leads nowhere leads not out.
            if let Ok(real) = root.join(&entry.path).canonicalize() {
                assert!(real.starts_with(&root), "{entry:?} leads to {real:?}");
            }
        }
    }
    std::fs::remove_dir_all(&root).expect("it can be removed");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn link(path: &str, target: &str) -> TreeEntry {
        TreeEntry {
            path: path.to_owned(),
            kind: TreeEntryKind::Symlink {
                target: target.to_owned(),
            },
        }
    }

    fn file(path: &str, content: &[u8], executable: bool) -> TreeEntry {
        TreeEntry {
            path: path.to_owned(),
            kind: TreeEntryKind::File {
                hash: BlobHash::of(content),
                bytes: content.len() as u64,
                executable,
            },
        }
    }

    fn lay(entries: Vec<TreeEntry>) -> Result<tempfile::TempDir, LayoutError> {
        let blobs = tempfile::tempdir().unwrap();
        let mut files = BTreeMap::new();
        for content in [&b"one"[..], b"two"] {
            let path = blobs.path().join(BlobHash::of(content).to_string());
            std::fs::write(&path, content).unwrap();
            files.insert(BlobHash::of(content), path);
        }
        let root = tempfile::tempdir().unwrap();
        let tree = SourceTree::V1 { entries, git: None };
        lay_out(&tree, &files, root.path()).map(|()| root)
    }

    #[test]
    fn files_modes_links_and_empty_directories_are_made() {
        let empty = TreeEntry {
            path: "a/empty".to_owned(),
            kind: TreeEntryKind::Directory,
        };
        let entries = vec![
            empty,
            file("a/run.sh", b"one", true),
            file("b.txt", b"two", false),
            link("c", "a/../b.txt"),
        ];
        let root = lay(entries).unwrap();
        assert!(root.path().join("a/empty").is_dir());
        let mode = |name| {
            root.path()
                .join(name)
                .metadata()
                .unwrap()
                .permissions()
                .mode()
                & 0o777
        };
        assert_eq!((mode("a/run.sh"), mode("b.txt")), (0o755, 0o644));
        assert_eq!(std::fs::read(root.path().join("c")).unwrap(), b"two");
    }

    #[test]
    fn a_tree_for_several_threads_is_complete_and_its_first_error_is_returned() {
        let mut entries: Vec<_> = (0..2_000)
            .map(|n| file(&format!("{}/{n}", n / 70), b"one", false))
            .collect();
        let root = lay(entries.clone()).unwrap();
        for entry in &entries {
            assert_eq!(
                std::fs::read(root.path().join(&entry.path)).unwrap(),
                b"one"
            );
        }
        entries[900] = file("first", b"absent", false);
        entries[1_100] = file("second", b"absent", false);
        assert!(matches!(lay(entries), Err(LayoutError::Missing { path, .. }) if path == "first"));
    }

    #[test]
    fn files_around_the_small_size_are_copied_exactly() {
        let place = tempfile::tempdir().unwrap();
        for size in [
            0,
            SMALL_FILE_BYTES - 1,
            SMALL_FILE_BYTES,
            SMALL_FILE_BYTES + 1,
        ] {
            let content: Vec<u8> = (0..=250).cycle().take(size).collect();
            let (from, to) = (
                place.path().join("from"),
                place.path().join(size.to_string()),
            );
            std::fs::write(&from, &content).unwrap();
            assert_eq!(copy_file(&from, &to, false).unwrap(), size as u64);
            assert_eq!(std::fs::read(to).unwrap(), content);
        }
    }

    #[test]
    fn links_out_of_the_tree_are_refused() {
        for target in ["/etc/passwd", "..", "../x", "a/../../x", "", "./../x"] {
            let refused = lay(vec![link("l", target)]);
            assert!(
                matches!(refused, Err(LayoutError::Escape { .. })),
                "{target:?}"
            );
        }
        // By name `d/up/..` is `d`; on disk it is the parent of the root.
        let through = vec![link("d/up", ".."), link("l", "d/up/..")];
        assert!(matches!(lay(through), Err(LayoutError::Escape { .. })));
    }

    #[test]
    fn nothing_is_written_below_a_link_or_file() {
        let entries = vec![link("d", "."), file("d/x", b"one", false)];
        assert!(matches!(lay(entries), Err(LayoutError::Below { .. })));
        let outside = vec![file("../x", b"one", false)];
        assert!(matches!(lay(outside), Err(LayoutError::Path(_))));
    }

    #[test]
    fn missing_or_short_content_is_told() {
        let missing = lay(vec![file("x", b"three", false)]);
        assert!(matches!(missing, Err(LayoutError::Missing { .. })));
        let mut wrong = file("x", b"one", false);
        if let TreeEntryKind::File { bytes, .. } = &mut wrong.kind {
            *bytes = 9;
        }
        let wrong = lay(vec![wrong]);
        assert!(matches!(wrong, Err(LayoutError::Length { found: 3, .. })));
    }
}
