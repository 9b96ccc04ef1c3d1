//! What git says about a checkout. git is run by its arguments, without hooks, filesystem monitor or locks.

mod command;
mod diff;
mod filters;
mod hidden;
mod metadata;
mod remote;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use types::{InnerRepository, MAX_TREE_ENTRIES};

use super::ignore::IgnoreRules;
use super::listing::{ListedPath, ListedRepository, Listing, join};
use super::walk;
use crate::error::Error;
use command::git;
use remote::without_credentials;

/// Most bytes of a listing: the file limit at generous path lengths.
const LISTING_LIMIT_BYTES: u64 = 64 << 20;
/// Most bytes of a short answer.
const ANSWER_LIMIT_BYTES: u64 = 1 << 20;
/// Deepest submodule in a submodule; beyond, something is wrong.
const SUBMODULE_DEPTH: usize = 16;
const SCRIPT_EXTENSIONS: [&str; 3] = [".py", ".sh", ".ipynb"];
/// git's mode of a submodule.
const SUBMODULE_MODE: &[u8] = b"160000";

/// A git checkout.
#[derive(Debug)]
pub(super) struct Checkout {
    root: PathBuf,
}

/// Where the checkout stands and how it differs from there.
#[derive(Debug)]
pub(super) struct Changes {
    /// Full hash; empty before the first commit.
    pub(super) commit: String,
    /// Empty if detached.
    pub(super) branch: String,
    /// Without credentials; empty if none.
    pub(super) remote: String,
    /// `git diff HEAD --binary`, then that of each repository inside.
    pub(super) diff: Bytes,
    /// Repositories inside, where they stand.
    pub(super) repositories: Vec<InnerRepository>,
}

impl Checkout {
    /// The checkout that `directory` is in.
    pub(super) fn around(directory: &Path) -> Option<Self> {
        let root = directory
            .ancestors()
            .find(|path| path.join(".git").exists())?;
        Some(Self {
            root: root.to_owned(),
        })
    }

    /// Its top directory.
    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Lists tracked files, and untracked ones that git does not ignore or that `rules` take back; submodules as plain
    /// files.
    pub(super) fn list(&self, rules: &IgnoreRules) -> Result<Listing, Error> {
        let mut listing = Listing::default();
        self.list_below(&[], 0, &mut listing)?;
        self.add_ignored(&rules.taken_back(), &mut listing)?;
        Ok(listing)
    }

    /// Adds the ignored scripts that a command names. In an ignored directory, the scripts beside them are added too.
    pub(super) fn add_ignored_scripts(
        &self,
        directory: &Path,
        command: &[String],
        listing: &mut Listing,
    ) -> Result<(), Error> {
        let is_script = |word: &&String| {
            SCRIPT_EXTENSIONS
                .iter()
                .any(|extension| word.ends_with(extension))
        };
        let scripts = command
            .iter()
            .filter(is_script)
            .flat_map(|word| directory.join(word).canonicalize());
        let mut patterns = Vec::new();
        for script in scripts {
            let Some(path) = script.strip_prefix(&self.root).ok().and_then(Path::to_str) else {
                continue; // Outside the checkout.
            };
            let is_listed = |prefix: &str| {
                listing
                    .paths
                    .iter()
                    .any(|listed| listed.bytes.starts_with(prefix.as_bytes()))
            };
            let parent = path.trim_end_matches(|c| c != '/');
            if !is_listed(parent) {
                patterns.extend(
                    SCRIPT_EXTENSIONS.map(|extension| format!(":(glob){parent}*{extension}")),
                );
            }
            if !is_listed(path) {
                patterns.push(format!(":(literal){path}"));
            }
        }
        self.add_ignored(&patterns, listing)
    }

    fn add_ignored(&self, patterns: &[String], listing: &mut Listing) -> Result<(), Error> {
        if patterns.is_empty() {
            return Ok(());
        }
        let mut arguments = vec![
            "ls-files",
            "-z",
            "--others",
            "--ignored",
            "--exclude-standard",
            "--",
        ];
        arguments.extend(patterns.iter().map(String::as_str));
        let output = git(&self.root, &arguments, LISTING_LIMIT_BYTES)?;
        for path in records(&output) {
            // git names an ignored repository in place of the files in it.
            let files = match path.ends_with(b"/") {
                true => self.matches_in_repository(path, patterns)?,
                false => vec![path.to_vec()],
            };
            listing
                .paths
                .extend(files.into_iter().map(|bytes| ListedPath {
                    bytes,
                    untracked: true,
                }));
        }
        if listing.paths.len() > MAX_TREE_ENTRIES {
            return Err(Error::TooManyFiles {
                limit: MAX_TREE_ENTRIES,
            });
        }
        Ok(())
    }

    /// The files that the patterns match in the repository at `prefix`, which ends in a slash.
    fn matches_in_repository(
        &self,
        prefix: &[u8],
        patterns: &[String],
    ) -> Result<Vec<Vec<u8>>, Error> {
        let directory = String::from_utf8_lossy(prefix);
        let inner = patterns.iter().filter_map(|pattern| {
            let (magic, path) = pattern.split_once(')')?;
            let rest = path
                .strip_prefix(&*directory)
                .or(path.starts_with("**/").then_some(path))?;
            Some(format!("{magic}){rest}"))
        });
        let inner = Vec::from_iter(inner);
        if inner.is_empty() {
            return Ok(Vec::new());
        }
        let mut arguments = vec!["ls-files", "-z", "--cached", "--others", "--"];
        arguments.extend(inner.iter().map(String::as_str));
        let output = git(
            &self.root.join(OsStr::from_bytes(prefix)),
            &arguments,
            LISTING_LIMIT_BYTES,
        )?;
        Ok(Vec::from_iter(
            records(&output).map(|path| [prefix, path].concat()),
        ))
    }

    fn list_below(&self, prefix: &[u8], depth: usize, listing: &mut Listing) -> Result<(), Error> {
        let directory = self.root.join(OsStr::from_bytes(prefix));
        let arguments = [
            "ls-files",
            "-z",
            "-t",
            "-s",
            "--cached",
            "--others",
            "--exclude-standard",
        ];
        let output = git(&directory, &arguments, LISTING_LIMIT_BYTES)?;
        for record in output.split(|&byte| byte == 0) {
            let Some(listed) = read_record(record) else {
                continue;
            };
            let path = join(prefix, listed.path);
            if let Some(wanted) = listed.repository {
                let repository = ListedRepository {
                    checked_out: self
                        .root
                        .join(OsStr::from_bytes(&path))
                        .join(".git")
                        .exists(),
                    path,
                    wanted: String::from_utf8_lossy(wanted).into_owned(),
                };
                self.list_repository(repository, listed.untracked, depth, listing)?;
            } else {
                if listing.paths.len() >= MAX_TREE_ENTRIES {
                    return Err(Error::TooManyFiles {
                        limit: MAX_TREE_ENTRIES,
                    });
                }
                listing.paths.push(ListedPath {
                    bytes: path,
                    untracked: listed.untracked,
                });
            }
        }
        Ok(())
    }

    /// A submodule, or a repository that lies in this one without being its submodule.
    fn list_repository(
        &self,
        repository: ListedRepository,
        untracked: bool,
        depth: usize,
        listing: &mut Listing,
    ) -> Result<(), Error> {
        let path = repository.path.clone();
        let directory = self.root.join(OsStr::from_bytes(&path));
        let is_readable = repository.checked_out && depth < SUBMODULE_DEPTH;
        listing.repositories.push(repository);
        if is_readable {
            return self.list_below(&path, depth + 1, listing);
        }
        if directory.is_dir() {
            // Not checked out: an empty directory. Files in it are nobody's but the user's.
            walk::walk_below(
                &self.root,
                path,
                untracked,
                &IgnoreRules::default(),
                listing,
            )?;
        }
        Ok(())
    }

    /// Where the checkout stands, and how what `rules` keep differs from there.
    ///
    /// # Errors
    /// git fails, or the difference is over `limit` bytes.
    pub(super) fn changes(
        &self,
        inside: &[ListedRepository],
        rules: &IgnoreRules,
        limit: u64,
    ) -> Result<Changes, Error> {
        let root = &self.root;
        let (head, remotes, diff) = std::thread::scope(|scope| {
            let head = scope.spawn(|| self.head());
            let remotes = scope.spawn(|| {
                let urls = ["config", "-z", "--get-regexp", r"^remote\..*\.url$"];
                // git fails without a word where there is no remote.
                unless_silent(git(root, &urls, ANSWER_LIMIT_BYTES))
            });
            let diff = diff::of(root, b"", rules, limit);
            let [head, remotes] =
                [head, remotes].map(|thread| thread.join().expect("git's threads do not panic"));
            (head, remotes, diff)
        });
        let (head, remotes) = (head?, remotes?);
        let remote = remote::preferred(&remotes).map(without_credentials);
        // Before the first commit there is nothing to differ from, and no difference is to be had.
        let mut diff = match head.is_empty() {
            true => Vec::new(),
            false => diff?,
        };
        let mut repositories = Vec::with_capacity(inside.len());
        let is_wanted = |inside: &&ListedRepository| {
            !rules.leave_out(&String::from_utf8_lossy(&inside.path), true)
        };
        for repository in inside.iter().filter(is_wanted) {
            let (state, changed) = self.repository(repository, rules, limit)?;
            repositories.push(state);
            diff.extend(changed);
        }
        repositories.sort_by(|a, b| a.path.cmp(&b.path));
        let head = String::from_utf8_lossy(&head);
        let mut lines = head.lines();
        let commit = lines.next().unwrap_or_default().to_owned();
        let branch = lines
            .next()
            .and_then(|name| name.strip_prefix("refs/heads/"));
        Ok(Changes {
            commit,
            branch: branch.unwrap_or_default().to_owned(),
            remote: remote.unwrap_or_default(),
            diff: diff.into(),
            repositories,
        })
    }

    /// Where a repository inside stands, and how its files differ from there.
    fn repository(
        &self,
        listed: &ListedRepository,
        rules: &IgnoreRules,
        limit: u64,
    ) -> Result<(InnerRepository, Vec<u8>), Error> {
        let path = String::from_utf8_lossy(&listed.path).into_owned();
        let mut state = InnerRepository {
            path,
            commit: listed.wanted.clone(),
            checked_out: listed.checked_out,
        };
        if !listed.checked_out {
            return Ok((state, Vec::new()));
        }
        let directory = self.root.join(OsStr::from_bytes(&listed.path));
        let commit = ["rev-parse", "--verify", "--quiet", "HEAD"];
        let commit = unless_silent(git(&directory, &commit, ANSWER_LIMIT_BYTES))?;
        state.commit = String::from_utf8_lossy(&commit).trim().to_owned();
        let diff = match state.commit.is_empty() {
            true => Vec::new(),
            false => diff::of(&self.root, &listed.path, rules, limit)?,
        };
        Ok((state, diff))
    }

    /// The commit and, on a second line, the full name of the branch; empty before the first commit.
    fn head(&self) -> Result<Vec<u8>, Error> {
        let both = ["rev-parse", "HEAD", "--symbolic-full-name", "HEAD"];
        let error = match git(&self.root, &both, ANSWER_LIMIT_BYTES) {
            Ok(lines) => return Ok(lines),
            Err(error) => error,
        };
        let commit = ["rev-parse", "--verify", "--quiet", "HEAD"];
        match unless_silent(git(&self.root, &commit, ANSWER_LIMIT_BYTES))? {
            none if none.is_empty() => Ok(none),
            _ => Err(error),
        }
    }
}

/// Where the repository with its top at `directory` keeps what all its work trees share.
pub(super) fn common_directory(directory: &Path) -> Result<PathBuf, Error> {
    let asked = ["rev-parse", "--git-common-dir"];
    let answer = git(directory, &asked, ANSWER_LIMIT_BYTES)?;
    let path = answer.trim_suffix(b"\n");
    Ok(directory.join(OsStr::from_bytes(path)))
}

/// git's exit without a word means "none".
fn unless_silent(answer: Result<Vec<u8>, Error>) -> Result<Vec<u8>, Error> {
    match answer {
        Err(Error::Git { message, .. }) if message.is_empty() => Ok(Vec::new()),
        other => other,
    }
}

fn records(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output
        .split(|&byte| byte == 0)
        .filter(|path| !path.is_empty())
}

/// A record of `git ls-files -z -t -s`.
struct Listed<'a> {
    path: &'a [u8],
    untracked: bool,
    /// It is a repository of its own, and this commit of it is wanted; empty where none is.
    repository: Option<&'a [u8]>,
}

/// `H 100644 <hash> 0\t<path>` for what is tracked, `? <path>` for what is not.
fn read_record(record: &[u8]) -> Option<Listed<'_>> {
    let (tag, rest) = record.split_at_checked(2)?;
    if tag == b"? " {
        let directory = rest.strip_suffix(b"/");
        return Some(Listed {
            path: directory.unwrap_or(rest),
            untracked: true,
            repository: directory.map(|_| &b""[..]),
        });
    }
    let tab = rest.iter().position(|&byte| byte == b'\t')?;
    Some(Listed {
        path: &rest[tab + 1..],
        untracked: false,
        repository: commit_of_submodule(&rest[..tab]),
    })
}

/// The commit in `160000 <hash> 0`; none for files.
fn commit_of_submodule(entry: &[u8]) -> Option<&[u8]> {
    let mut words = entry.split(|&byte| byte == b' ');
    (words.next()? == SUBMODULE_MODE).then(|| words.next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_git_are_read() {
        let tracked = read_record(b"H 100644 0123 0\ta b/c\td").unwrap();
        assert_eq!((tracked.path, tracked.untracked), (&b"a b/c\td"[..], false));
        let submodule = read_record(b"H 160000 0123 0\tsub").unwrap();
        assert_eq!(submodule.repository, Some(&b"0123"[..]));
        assert_eq!(tracked.repository, None);
        let other = read_record(b"? nested/").unwrap();
        assert_eq!(other.path, b"nested");
        assert!(other.untracked && other.repository == Some(b""));
        assert!(read_record(b"").is_none());
    }
}
