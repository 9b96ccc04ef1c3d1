//! A minimal `.git` directory for the job, made by git itself: commits, tags, the trees of `HEAD` and an index.
//!
//! It holds no file contents except the old and staged versions of changed files, so it is small and reveals nothing that
//! `.musterignore` leaves out. Unchanged files are marked assume-unchanged, which keeps git from looking for their objects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::command::{Input, git, git_with};
use super::{Checkout, LISTING_LIMIT_BYTES, remote, unless_silent};
use crate::capture::ignore::IgnoreRules;
use crate::capture::listing::ListedRepository;
use crate::error::Error;

/// An older tag is not found by `git describe`. So many commits take about 1 MB.
const COMMITS: &str = "--max-count=5000";
const MAX_PACK_BYTES: u64 = 256 << 20;
/// Of all staged contents.
const MAX_STAGED_BYTES: u64 = 1 << 20;
/// The job's git may be older than the user's.
pub(super) const PLAIN_INDEX: [&str; 8] = [
    "-c",
    "core.splitIndex=false",
    "-c",
    "core.sparseCheckout=false",
    "-c",
    "index.skipHash=false",
    "-c",
    "core.untrackedCache=false",
];

/// git requires the directory `refs`, also where no branch has a commit.
const OWN_REFERENCE: &str = "refs/muster/submitted";

/// Paths in the tree, and their contents.
type Files = Vec<(String, Vec<u8>)>;
/// Paths, and their modes and objects as `git update-index --index-info` takes them.
type Staged = BTreeMap<String, String>;

/// The files to add to the tree.
#[derive(Debug, Default)]
pub(in crate::capture) struct Metadata {
    pub(in crate::capture) files: Files,
    pub(in crate::capture) warnings: Vec<String>,
}

impl Checkout {
    /// Covers this repository and those inside it. Most jobs never run git, so a failure is only a warning.
    pub(in crate::capture) fn metadata(
        &self,
        inside: &[ListedRepository],
        rules: &IgnoreRules,
    ) -> Metadata {
        let inside = inside.iter().filter(|inner| inner.checked_out);
        let inside = inside
            .map(|inner| String::from_utf8_lossy(&inner.path))
            .filter(|path| !rules.leave_out(path, true));
        let mut metadata = Metadata::default();
        for prefix in std::iter::once(String::new()).chain(inside.map(|path| format!("{path}/"))) {
            let repository = Repository {
                root: self.root.join(&prefix),
            };
            match repository.files(|path| rules.leave_out(&format!("{prefix}{path}"), false)) {
                Ok(files) => metadata.files.extend(
                    files
                        .into_iter()
                        .map(|(name, bytes)| (format!("{prefix}.git/{name}"), bytes)),
                ),
                Err(error) => metadata
                    .warnings
                    .push(format!("git commands will not work in the job: {error}")),
            }
        }
        metadata
    }

    /// A warning if the code contains the path of the checkout.
    pub(in crate::capture) fn hard_coded_paths(
        &self,
        is_submitted: impl Fn(&str) -> bool,
    ) -> Option<String> {
        let root = format!("{}/", self.root.parent().and(self.root.to_str())?);
        let kinds = [
            "*.py", "*.sh", "*.yaml", "*.yml", "*.toml", "*.cfg", "*.gin",
        ];
        // Hydra and venv record where they ran, and never read it.
        let records = [":!*.hydra/*", ":!*multirun.yaml", ":!*pyvenv.cfg"];
        let search = [
            &["grep", "--untracked", "-IlFz", "-e", &root, "--"][..],
            &kinds,
            &records,
        ]
        .concat();
        let found = git(&self.root, &search, LISTING_LIMIT_BYTES).ok()?; // git fails if nothing matches.
        let found = String::from_utf8_lossy(&found);
        let files = api::abridged(&Vec::from_iter(
            found.split('\0').filter(|path| is_submitted(path)),
        ));
        (!files.is_empty()).then(|| {
            format!(
                "the path {root} is written in {files}; {}",
                crate::capture::LEADS_TO_NODE
            )
        })
    }
}

struct Repository {
    root: PathBuf,
}

impl Repository {
    fn text(&self, arguments: &[&str]) -> Result<String, Error> {
        let output = unless_silent(git(&self.root, arguments, LISTING_LIMIT_BYTES))?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    fn files(&self, is_left_out: impl Fn(&str) -> bool) -> Result<Files, Error> {
        let short = self.text(&["rev-parse", "--verify", "--quiet", "--short", "HEAD"])?;
        let history = match short.is_empty() {
            true => String::new(),
            false => self.text(&["rev-list", "--parents", COMMITS, "HEAD"])?,
        };
        let commits: BTreeSet<&str> = history
            .lines()
            .filter_map(|line| line.split(' ').next())
            .collect();
        // Before the first commit, changes are relative to the empty tree.
        let head = match history.split_whitespace().next() {
            Some(commit) => commit.to_owned(),
            None => self.text(&["hash-object", "-t", "tree", "/dev/null"])?,
        };
        let head = head.trim();
        let mut objects: BTreeSet<String> = commits.iter().map(|id| (*id).to_owned()).collect();
        let mut files = self.references(head, &commits, &mut objects)?;
        files.push((
            "config".to_owned(),
            self.config(head, short.trim())?.into_bytes(),
        ));
        let is_shallow = self.text(&["rev-parse", "--is-shallow-repository"])?.trim() == "true";
        let cut = history
            .lines()
            .filter_map(|line| match line.split_once(' ') {
                Some((id, parents)) => parents
                    .split(' ')
                    .any(|parent| !commits.contains(parent))
                    .then_some(id),
                None => is_shallow.then_some(line),
            });
        let shallow: Vec<u8> = cut.flat_map(|id| id.bytes().chain(*b"\n")).collect();
        files.extend((!shallow.is_empty()).then(|| ("shallow".to_owned(), shallow)));
        let staged = self.staged(head, &is_left_out, &mut objects)?;
        let unchanged = self.trees_and_changes(head, is_left_out, &staged, &mut objects)?;
        let scratch =
            tempfile::tempdir().map_err(|source| failed(&std::env::temp_dir(), source))?;
        files.push((
            "index".to_owned(),
            self.index(head, &unchanged, &staged, scratch.path())?,
        ));
        files.extend(self.pack(&objects, scratch.path())?);
        Ok(files)
    }

    /// `HEAD`, the branch, and the tags of `commits`.
    fn references(
        &self,
        head: &str,
        commits: &BTreeSet<&str>,
        objects: &mut BTreeSet<String>,
    ) -> Result<Files, Error> {
        let mut packed = String::new();
        let format = "--format=%(objectname) %(refname) %(*objectname)";
        for line in self.text(&["for-each-ref", format, "refs/tags"])?.lines() {
            if let [id, name, target] = line.split(' ').collect::<Vec<_>>()[..]
                && (commits.contains(id) || commits.contains(target))
            {
                objects.insert(id.to_owned());
                writeln!(packed, "{id} {name}").expect("a string takes any text");
            }
        }
        let branch = self.text(&["symbolic-ref", "--quiet", "HEAD"])?;
        let commit = format!("{head}\n");
        let (head, reference) = match branch.trim() {
            "" => (commit.clone(), OWN_REFERENCE),
            name if commits.is_empty() => (format!("ref: {name}\n"), OWN_REFERENCE),
            name => (format!("ref: {name}\n"), name),
        };
        let files = [("HEAD", head), (reference, commit), ("packed-refs", packed)];
        // git never leaves an empty file, and dulwich fails on one.
        let files = files.into_iter().filter(|(_, text)| !text.is_empty());
        Ok(Vec::from_iter(
            files.map(|(name, text)| (name.to_owned(), text.into_bytes())),
        ))
    }

    fn config(&self, head: &str, short: &str) -> Result<String, Error> {
        let mut config = "[core]\n".to_owned();
        if !short.is_empty() {
            writeln!(config, "\tabbrev = {}", short.len()).expect("a string takes any text");
        }
        config += match head.len() {
            64 => "\trepositoryformatversion = 1\n[extensions]\n\tobjectformat = sha256\n",
            _ => "\trepositoryformatversion = 0\n",
        };
        let remotes = self.text(&["config", "-z", "--get-regexp", r"^remote\..*\.url$"])?;
        if let Some(url) = remote::preferred(remotes.as_bytes()).map(remote::without_credentials) {
            writeln!(
                config,
                "[remote \"origin\"]\n\turl = \"{}\"",
                url.replace(['"', '\\', '\n'], "")
            )
            .expect("a string takes any text");
        }
        Ok(config)
    }

    /// The staged changes, as the mode and object of each path. Adds their contents to `objects`.
    fn staged(
        &self,
        head: &str,
        is_left_out: impl Fn(&str) -> bool,
        objects: &mut BTreeSet<String>,
    ) -> Result<Staged, Error> {
        let arguments = "diff-index --cached --raw -z --no-renames --no-abbrev --ita-visible-in-index --diff-filter=ADMT";
        let listing = self.text(&Vec::from_iter(arguments.split(' ').chain([head, "--"])))?;
        let (mut fields, mut staged, mut bytes) = (listing.split('\0'), Staged::new(), 0);
        while let Some((facts, path)) = fields.next().zip(fields.next()) {
            if let [_, mode, _, id, _] = facts.split(' ').collect::<Vec<_>>()[..]
                && !is_left_out(path)
            {
                // Beyond the limit, git reads a file from the working tree, where it is anyway.
                let size = self.root.join(path).metadata().map_or(0, |file| file.len());
                if !["000000", "160000"].contains(&mode) && bytes + size <= MAX_STAGED_BYTES {
                    bytes += size;
                    objects.insert(id.to_owned());
                }
                staged.insert(path.to_owned(), format!("{mode} {id}"));
            }
        }
        Ok(staged)
    }

    /// Adds the trees and the old contents of changed files to `objects`. Returns the other paths, each ending in NUL.
    fn trees_and_changes(
        &self,
        head: &str,
        is_left_out: impl Fn(&str) -> bool,
        staged: &Staged,
        objects: &mut BTreeSet<String>,
    ) -> Result<Vec<u8>, Error> {
        let tree = self.text(&["rev-parse", &format!("{head}^{{tree}}")])?;
        objects.insert(tree.trim().to_owned());
        let changed = self.text(&[
            "diff",
            head,
            "--name-only",
            "--no-renames",
            "--no-ext-diff",
            "-z",
        ])?;
        let changed: BTreeSet<&str> = changed
            .split('\0')
            .filter(|path| !is_left_out(path))
            .chain(staged.keys().map(String::as_str))
            .collect();
        let mut unchanged = Vec::new();
        for entry in git(
            &self.root,
            &["ls-tree", "-r", "-t", "-z", head],
            LISTING_LIMIT_BYTES,
        )?
        .split_inclusive(|byte| *byte == 0)
        {
            let text = String::from_utf8_lossy(entry);
            let Some((facts, path)) = text.trim_end_matches('\0').split_once('\t') else {
                continue;
            };
            match facts.split(' ').collect::<Vec<_>>()[..] {
                [_, kind, id] if kind == "tree" || (kind == "blob" && changed.contains(path)) => {
                    objects.insert(id.to_owned());
                }
                _ => unchanged.extend(&entry[facts.len() + 1..]),
            }
        }
        Ok(unchanged)
    }

    fn index(
        &self,
        head: &str,
        unchanged: &[u8],
        staged: &Staged,
        scratch: &Path,
    ) -> Result<Vec<u8>, Error> {
        let path = scratch.join("index");
        let entries = staged
            .iter()
            .flat_map(|(path, entry)| [entry, "\t", path, "\0"]);
        let entries = String::from_iter(entries);
        let steps: [(&[&str], &[u8]); 3] = [
            (&["read-tree", "--no-recurse-submodules", head], &[]),
            (
                &["update-index", "--assume-unchanged", "-z", "--stdin"],
                unchanged,
            ),
            (&["update-index", "-z", "--index-info"], entries.as_bytes()),
        ];
        for (arguments, stdin) in steps {
            let input = Input {
                stdin,
                index: Some(&path),
            };
            git_with(
                &self.root,
                &[&PLAIN_INDEX, arguments].concat(),
                LISTING_LIMIT_BYTES,
                input,
            )?;
        }
        std::fs::read(&path).map_err(|source| failed(&path, source))
    }

    /// The same objects give the same bytes, so an unchanged commit is uploaded once.
    fn pack(&self, objects: &BTreeSet<String>, scratch: &Path) -> Result<Files, Error> {
        let ids: Vec<u8> = objects
            .iter()
            .flat_map(|id| id.bytes().chain(*b"\n"))
            .collect();
        let arguments = [
            "pack-objects",
            "--quiet",
            "--stdout",
            "--no-reuse-object",
            "--window=0",
            "--threads=1",
        ];
        let pack = git_with(
            &self.root,
            &arguments,
            MAX_PACK_BYTES,
            Input {
                stdin: &ids,
                index: None,
            },
        )?;
        let path = scratch.join("code.pack");
        std::fs::write(&path, &pack).map_err(|source| failed(&path, source))?;
        self.text(&["index-pack", &path.to_string_lossy()])?;
        let index =
            std::fs::read(path.with_extension("idx")).map_err(|source| failed(&path, source))?;
        Ok(vec![
            ("objects/pack/pack-code.pack".to_owned(), pack),
            ("objects/pack/pack-code.idx".to_owned(), index),
        ])
    }
}

pub(super) fn failed(path: &Path, source: std::io::Error) -> Error {
    Error::Source {
        step: "use the temporary file",
        path: path.to_owned(),
        source,
    }
}
