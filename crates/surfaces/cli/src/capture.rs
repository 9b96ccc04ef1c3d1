//! Taking a snapshot of the code: which files, their hashes, and where they came from.

mod empty_directories;
mod entries;
mod git;
mod hash;
mod ignore;
mod included;
mod lfs;
mod listing;
mod omitted;
mod stat_cache;
mod walk;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use types::{BlobHash, GitFacts, SourceTree, TreeEntry, TreeEntryKind};

use crate::error::Error;
use crate::terminal::Progress;
use entries::{FoundFile, FoundKind};
use git::Checkout;
pub(crate) use ignore::glob_matches;
use ignore::{IgnoreRules, ignore_rules};
use listing::{ListedPath, Listing};
use stat_cache::StatCache;

/// The end of the warning about the checkout's own path in its code.
pub(crate) const LEADS_TO_NODE: &str =
    "it leads to the node's own files, not to the submitted code";

/// What to take and how much at most.
#[derive(Clone, Debug)]
pub(crate) struct CaptureOptions {
    /// The command's working directory; its checkout is taken, or itself if it is in none.
    pub(crate) directory: PathBuf,
    /// Most bytes of one file.
    pub(crate) max_file_bytes: u64,
    /// Most bytes of all files.
    pub(crate) max_tree_bytes: u64,
    /// Where hashes of unchanged files are remembered.
    pub(crate) cache_directory: Option<PathBuf>,
    /// The command. A script that it names is captured even if git ignores it.
    pub(crate) command: Vec<String>,
    /// Files to capture even if they are ignored, and directories that the job gets as data sets, as absolute paths.
    pub(crate) included: Vec<PathBuf>,
    /// For a directory that `--include` names: the command's working directory, and the absolute path without its links resolved.
    pub(crate) included_as: Option<(PathBuf, PathBuf)>,
}

/// A snapshot of code.
#[derive(Debug)]
pub(crate) struct Capture {
    /// Everything that the cluster must hold: files, the diff, and the encoded tree as the last.
    pub(crate) blobs: Vec<Blob>,
    /// Hash of the encoded tree.
    pub(crate) tree: BlobHash,
    /// The directory that it is of.
    pub(crate) root: PathBuf,
    /// Files in it.
    pub(crate) files: u64,
    /// Bytes in them.
    pub(crate) bytes: u64,
    /// Commit, with `+` when there were changes; empty for a plain directory.
    pub(crate) revision: String,
    /// Remote without credentials; empty if none.
    pub(crate) remote: String,
    /// Where in the tree the command starts.
    pub(crate) working_directory: String,
    /// What the user should know.
    pub(crate) warnings: Vec<String>,
    /// As in [`CaptureOptions`].
    pub(crate) included: Vec<PathBuf>,
    paths: BTreeSet<String>,
}

impl Capture {
    /// The captured files, links and empty directories, relative to the root.
    pub(crate) fn captured_paths(&self) -> impl Iterator<Item = &str> {
        self.paths.iter().map(String::as_str)
    }

    /// The captured paths that git does not track. Outside a checkout, those are all.
    pub(crate) fn untracked_paths(&self) -> Vec<String> {
        match self.decoded_tree() {
            Some(SourceTree::V1 { git: Some(git), .. }) => {
                Vec::from_iter(git.untracked.into_iter().filter(|path| self.contains(path)))
            }
            _ => Vec::from_iter(self.captured_paths().map(str::to_owned)),
        }
    }

    pub(crate) fn decoded_tree(&self) -> Option<SourceTree> {
        match &self.blobs.last()?.content {
            Content::Memory(bytes) => {
                types::codec::decode(bytes, types::codec::MAX_MESSAGE_BYTES).ok()
            } // It was encoded just now.
            Content::File(_) => None,
        }
    }

    /// The encoded tree with these empty directories, if there are any.
    pub(crate) fn tree_with(&self, directories: Vec<String>) -> Option<Blob> {
        directories.first()?;
        let SourceTree::V1 { entries, git } = self.decoded_tree()?;
        let mut assembly = Assembly {
            entries,
            ..Assembly::default()
        };
        // The deepest come first, because they imply their parents.
        for path in directories.into_iter().rev() {
            assembly.keep_directory(&path);
        }
        assembly.finish(git, String::new(), Vec::new()).blobs.pop()
    }

    /// Whether a file or directory is captured. The path is relative to the root.
    pub(crate) fn contains(&self, path: &str) -> bool {
        let below = format!("{path}/");
        let first_below = self.paths.range(below.clone()..).next();
        path.is_empty()
            || self.paths.contains(path)
            || first_below.is_some_and(|other| other.starts_with(&below))
    }
}

/// Bytes to store.
#[derive(Clone, Debug)]
pub(crate) struct Blob {
    /// Their name.
    pub(crate) hash: BlobHash,
    /// How many.
    pub(crate) bytes: u64,
    /// Where they are.
    pub(crate) content: Content,
}

/// Where the bytes of a blob are.
#[derive(Clone, Debug)]
pub(crate) enum Content {
    /// In memory.
    Memory(Bytes),
    /// In a file, which may change before it is read again.
    File(PathBuf),
}

/// Takes a snapshot. Blocks: it reads files and runs git.
///
/// # Errors
/// Something cannot be read, is over a limit, leaves the tree, or changes while it is read.
pub(crate) fn capture(options: &CaptureOptions, progress: &Progress) -> Result<Capture, Error> {
    let directory = canonical(&options.directory)?;
    let checkout = Checkout::around(&directory);
    capture_of(options, (&directory, checkout), progress, false)
}

/// Captures a directory as it is, whatever git says of it.
///
/// # Errors
/// As for [`capture`].
pub(crate) fn capture_plain(
    options: &CaptureOptions,
    progress: &Progress,
) -> Result<Capture, Error> {
    included::check_place(options)?;
    let directory = canonical(&options.directory)?;
    capture_of(options, (&directory, None), progress, true)
}

/// The paths to capture.
fn list(
    options: &CaptureOptions,
    (directory, checkout): (&Path, Option<&Checkout>),
    rules: &IgnoreRules,
    is_data: bool,
) -> Result<Listing, Error> {
    let root = checkout.map_or(directory, Checkout::root);
    let mut listing = match checkout {
        Some(checkout) => checkout.list(rules)?,
        None => walk::list(root, rules, is_data)?,
    };
    if !is_data {
        listing.remove_untracked_environments(root, checkout.is_some());
    }
    if let Some(checkout) = checkout {
        listing.remove_paths_through_links(root);
        checkout.add_ignored_scripts(directory, &options.command, &mut listing)?;
    }
    // git does not list an ignored file of a submodule.
    let files = options.included.iter().filter(|path| path.is_file());
    for inside in files.flat_map(|file| file.strip_prefix(root)) {
        let bytes = inside.as_os_str().as_encoded_bytes().to_vec();
        if listing.paths.iter().all(|path| path.bytes != bytes) {
            listing.paths.push(ListedPath {
                bytes,
                untracked: checkout.is_some(),
            });
        }
    }
    // A data set takes the place of a link to its directory.
    for link in options
        .included
        .iter()
        .filter(|path| path.is_symlink() && path.is_dir())
    {
        let inside = link.trim_prefix(root).as_os_str();
        listing
            .paths
            .retain(|path| path.bytes != inside.as_encoded_bytes());
    }
    Ok(listing)
}

fn capture_of(
    options: &CaptureOptions,
    (directory, checkout): (&Path, Option<Checkout>),
    progress: &Progress,
    is_data: bool,
) -> Result<Capture, Error> {
    let root = checkout.as_ref().map_or(directory, Checkout::root);
    let rules = ignore_rules(root, &options.included)?;
    let mut listing = list(options, (directory, checkout.as_ref()), &rules, is_data)?;
    let excluded = included::remove_excluded(options, &mut listing)?;
    let (mut found, mut warnings) =
        entries::look_at(root, &listing, &rules, (is_data, &options.included))?;
    listing.paths.retain(|path| path.untracked && !is_data);
    listing.paths.shrink_to_fit();
    let lfs_missing = match &checkout {
        Some(_) => lfs::replace_pointers(root, &mut found)?,
        None => Vec::new(),
    };
    entries::check_sizes(&found, options)?;

    let mut cache = StatCache::load(options.cache_directory.as_deref(), root);
    let (hashes, changes, metadata) = std::thread::scope(|scope| {
        let metadata = scope.spawn(|| {
            checkout
                .as_ref()
                .map(|checkout| checkout.metadata(&listing.repositories, &rules))
        });
        let hard_coded = scope.spawn(|| {
            checkout
                .as_ref()?
                .hard_coded_paths(|path| listing.has(path))
        });
        let changes = scope.spawn(|| match &checkout {
            Some(checkout) => {
                let changes =
                    checkout.changes(&listing.repositories, &rules, options.max_file_bytes);
                changes.map(Some)
            }
            None => Ok(None),
        });
        let hashes = hash::hash_files(&found, &mut cache, progress);
        let changes = changes.join().expect("git's thread does not panic");
        warnings.extend(hard_coded.join().expect("git's thread does not panic"));
        Ok((
            hashes?,
            changes?,
            metadata.join().expect("git's thread does not panic"),
        ))
    })?;
    warnings.extend(excluded.into_iter().chain(cache.save()));

    let working_directory = relative(root, directory)?;
    let mut assembly = Assembly::default();
    for (found, hash) in found.into_iter().zip(hashes) {
        assembly.add(found, hash);
    }
    if checkout.is_some() {
        assembly.add_empty_directories(root, &rules);
    }
    assembly.keep_directory(&working_directory);
    let untracked = untracked(&listing, &assembly.entries);
    let git = changes.map(|changes| GitFacts {
        lfs_missing,
        ..assembly.git_facts(changes, untracked)
    });
    warnings.extend(git.iter().flat_map(missing_parts));
    if let Some(metadata) = metadata {
        warnings.extend(metadata.warnings);
        assembly.add_generated(metadata.files);
    }
    let captured = assembly.finish(git, working_directory, warnings);
    Ok(Capture {
        root: root.to_owned(),
        included: options.included.clone(),
        ..captured
    })
}

/// Entries and blobs as they come together.
#[derive(Default)]
struct Assembly {
    entries: Vec<TreeEntry>,
    blobs: Vec<Blob>,
    files: u64,
    bytes: u64,
}

impl Assembly {
    fn add(&mut self, found: FoundFile, hash: Option<BlobHash>) {
        let kind = match (found.kind, hash) {
            (FoundKind::File(stat), Some(hash)) => {
                self.files += 1;
                self.bytes += stat.size;
                self.blobs.push(Blob {
                    hash,
                    bytes: stat.size,
                    content: Content::File(found.location),
                });
                TreeEntryKind::File {
                    hash,
                    bytes: stat.size,
                    executable: stat.executable,
                }
            }
            (FoundKind::Symlink(target), _) => TreeEntryKind::Symlink { target },
            (FoundKind::Directory, _) => TreeEntryKind::Directory,
            (FoundKind::File(_), None) => unreachable!("every file was hashed"),
        };
        let path = found.path;
        self.entries.push(TreeEntry { path, kind });
    }

    /// Files that are not the user's, and are not counted.
    fn add_generated(&mut self, files: Vec<(String, Vec<u8>)>) {
        for (path, content) in files {
            let kind = TreeEntryKind::File {
                bytes: content.len() as u64,
                hash: self.hold(content.into()),
                executable: false,
            };
            self.entries.push(TreeEntry { path, kind });
        }
    }

    fn add_empty_directories(&mut self, root: &Path, rules: &IgnoreRules) {
        for path in empty_directories::beside(root, &self.entries, rules) {
            let kind = TreeEntryKind::Directory;
            self.entries.push(TreeEntry { path, kind });
        }
    }

    /// The job has this directory, even if nothing in it is captured.
    fn keep_directory(&mut self, path: &str) {
        let inside = format!("{path}/");
        let exists = |entry: &TreeEntry| entry.path == path || entry.path.starts_with(&inside);
        if !path.is_empty() && !self.entries.iter().any(exists) {
            self.entries.push(TreeEntry {
                path: path.to_owned(),
                kind: TreeEntryKind::Directory,
            });
        }
    }

    fn hold(&mut self, bytes: Bytes) -> BlobHash {
        let hash = BlobHash::of(&bytes);
        self.blobs.push(Blob {
            hash,
            bytes: bytes.len() as u64,
            content: Content::Memory(bytes),
        });
        hash
    }

    fn git_facts(&mut self, changes: git::Changes, untracked: Vec<String>) -> GitFacts {
        GitFacts {
            commit: changes.commit,
            branch: changes.branch,
            remote: changes.remote,
            diff: (!changes.diff.is_empty()).then(|| self.hold(changes.diff)),
            untracked,
            repositories: changes.repositories,
            lfs_missing: Vec::new(),
        }
    }

    fn finish(
        mut self,
        git: Option<GitFacts>,
        working_directory: String,
        warnings: Vec<String>,
    ) -> Capture {
        let (mut revision, mut remote) = (String::new(), String::new());
        if let Some(git) = &git {
            let changed = git.diff.is_some() || !git.untracked.is_empty();
            revision = format!("{}{}", git.commit, if changed { "+" } else { "" });
            remote.clone_from(&git.remote);
        }
        self.entries.sort_by(|a, b| a.path.cmp(&b.path));
        let entries = std::mem::take(&mut self.entries);
        let list = SourceTree::V1 { entries, git };
        let tree = self.hold(types::codec::encode(&list).into());
        let SourceTree::V1 { entries, .. } = list;
        let paths = entries.into_iter().map(|entry| entry.path).collect();
        Capture {
            blobs: self.blobs,
            tree,
            root: PathBuf::new(),
            included: Vec::new(),
            files: self.files,
            bytes: self.bytes,
            revision,
            remote,
            working_directory,
            warnings,
            paths,
        }
    }
}

/// What the checkout names and does not hold: whoever runs it elsewhere misses it.
fn missing_parts(git: &GitFacts) -> Vec<String> {
    let mut warnings = Vec::new();
    let absent = git.repositories.iter().filter(|inner| !inner.checked_out);
    let absent: Vec<&str> = absent.map(|inner| inner.path.as_str()).collect();
    if !absent.is_empty() {
        warnings.push(format!(
            "submodules that are not checked out are empty in the experiment: {}; `git submodule update --init` fetches them",
            api::abridged(&absent)
        ));
    }
    let pointers: Vec<&str> = git.lfs_missing.iter().map(String::as_str).collect();
    if !pointers.is_empty() {
        warnings.push(format!(
            "these Git LFS files are only pointers, which the experiment will read instead: {}; `git lfs pull` fetches the files",
            api::abridged(&pointers)
        ));
    }
    warnings
}

/// The untracked paths that are captured.
fn untracked(listing: &Listing, entries: &[TreeEntry]) -> Vec<String> {
    let captured: BTreeSet<&str> = entries.iter().map(|entry| entry.path.as_str()).collect();
    let paths = listing.paths.iter().filter(|path| path.untracked);
    let texts = paths.filter_map(|path| std::str::from_utf8(&path.bytes).ok()); // others are refused before
    texts
        .filter(|path| captured.contains(path))
        .map(str::to_owned)
        .collect()
}

/// The first link to a directory on the way from `root` to `path`.
pub(crate) fn link_above<'a>(root: &Path, path: &'a Path) -> Option<&'a Path> {
    let inside = path
        .ancestors()
        .skip(1)
        .take_while(|above| above.starts_with(root));
    inside.filter(|above| above.is_symlink()).last()
}

fn canonical(path: &Path) -> Result<PathBuf, Error> {
    let found = path.canonicalize().and_then(|path| match path.is_dir() {
        true => Ok(path),
        false => Err(std::io::ErrorKind::NotADirectory.into()),
    });
    found.map_err(|source| Error::Source {
        step: "find the directory",
        path: path.to_owned(),
        source,
    })
}

/// `directory` as a path from `root`, which is around it.
fn relative(root: &Path, directory: &Path) -> Result<String, Error> {
    let path = directory.strip_prefix(root).unwrap_or(Path::new(""));
    path.to_str()
        .map(str::to_owned)
        .ok_or_else(|| Error::BadPath {
            path: path.to_string_lossy().into_owned(),
            problem: "it is not UTF-8",
        })
}

#[cfg(test)]
mod tests;
