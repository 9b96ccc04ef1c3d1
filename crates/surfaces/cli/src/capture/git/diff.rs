//! The uncommitted changes of one repository, as a patch.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::command::{Input, git_with};
use super::{LISTING_LIMIT_BYTES, filters, hidden, records};
use crate::capture::ignore::IgnoreRules;
use crate::capture::listing::join;
use crate::error::Error;

struct Diff<'a> {
    directory: &'a Path,
    prefix: &'a [u8],
    input: Input<'a>,
    rules: &'a IgnoreRules,
    limit: u64,
}

/// How the files of the repository at `prefix` differ from its commit, with their paths in the tree.
pub(super) fn of(
    root: &Path,
    prefix: &[u8],
    rules: &IgnoreRules,
    limit: u64,
) -> Result<Vec<u8>, Error> {
    let directory = root.join(OsStr::from_bytes(prefix));
    let index = hidden::unmarked_index(&directory)?;
    let input = Input {
        stdin: &[],
        index: index.as_deref(),
    };
    let diff = Diff {
        directory: &directory,
        prefix,
        input,
        rules,
        limit,
    };
    let error = match diff.without(&[]) {
        Err(error @ Error::Git { .. }) => error,
        Ok(patch) => {
            return Ok([diff.filter_note()?, diff.line_ending_notes(&patch), patch].concat());
        }
        other => return other,
    };

    // A partial clone may lack committed versions. `git apply` skips the lines before a patch.
    let missing = diff.without_committed_version().ok();
    let missing = missing.filter(|paths| !paths.is_empty()).ok_or(error)?;
    let lines = missing.iter().map(|path| {
        let path = String::from_utf8_lossy(&join(prefix, path)).into_owned();
        format!("# {path:?} is not shown, because git lacks its committed version\n")
    });
    Ok([
        String::from_iter(lines).into_bytes(),
        diff.filter_note()?,
        diff.without(&missing)?,
    ]
    .concat())
}

/// The part of a patch for each file.
fn sections(patch: &[u8]) -> Vec<&[u8]> {
    let (mut sections, mut start, mut end) = (Vec::new(), 0, 0);
    for line in patch.split_inclusive(|byte| *byte == b'\n') {
        if line.starts_with(b"diff --git ") && end > start {
            sections.push(&patch[start..end]);
            start = end;
        }
        end += line.len();
    }
    sections.push(&patch[start..]);
    sections
}

impl Diff<'_> {
    fn git(&self, words: &str, more: &[Vec<u8>], limit: u64) -> Result<Vec<u8>, Error> {
        let more = more.iter().map(|argument| OsStr::from_bytes(argument));
        let arguments = Vec::from_iter(words.split(' ').map(OsStr::new).chain(more));
        git_with(self.directory, &arguments, limit, self.input)
    }

    fn leaves_out(&self, name: &[u8]) -> bool {
        (self.rules).leave_out(&String::from_utf8_lossy(&join(self.prefix, name)), false)
    }

    fn without(&self, excluded: &[Vec<u8>]) -> Result<Vec<u8>, Error> {
        let exclude = |path: &[u8]| [b":(top,exclude,literal)", path].concat();
        let mut paths = vec![b"--".to_vec(), b".".to_vec()];
        paths.extend(excluded.iter().map(|path| exclude(path)));
        if !self.rules.is_empty() {
            let words = "diff HEAD --name-only --no-renames -z --no-ext-diff";
            let names = self.git(words, &paths, LISTING_LIMIT_BYTES)?;
            paths.extend(
                records(&names)
                    .filter(|name| self.leaves_out(name))
                    .map(exclude),
            );
        }
        let inside = if self.prefix.is_empty() {
            &b""[..]
        } else {
            b"/"
        };
        let prefixes = [b"--src-prefix=a/", b"--dst-prefix=b/"]
            .map(|flag| [flag, self.prefix, inside].concat());
        // Without context, as with `diff.context = 0`, `git apply` puts added lines at the end of the file.
        let words = "diff HEAD --binary --unified=3 --no-color --no-ext-diff --no-textconv --submodule=short";
        let more = [prefixes.to_vec(), paths].concat();
        let patch = self.git(words, &more, self.limit)?;
        if std::str::from_utf8(&patch).is_ok() {
            return Ok(patch);
        }

        // The API returns the patch as UTF-8, so a file in another encoding needs a binary patch.
        let words = format!("-c diff.default.binary=true {words}");
        let binary = self.git(&words, &more, self.limit)?;
        let (texts, binaries) = (sections(&patch), sections(&binary));
        if texts.len() != binaries.len() {
            return Ok(binary); // A file has changed in between.
        }
        let chosen =
            texts
                .into_iter()
                .zip(binaries)
                .map(|(text, binary)| match std::str::from_utf8(text) {
                    Ok(_) => text,
                    Err(_) => binary,
                });
        Ok(Vec::from_iter(chosen).concat())
    }

    /// A line that names the files whose changes a filter may keep out of the patch.
    fn filter_note(&self) -> Result<Vec<u8>, Error> {
        let changed = filters::changed_files(self.directory, |name| !self.leaves_out(name))?;
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        let quoted =
            |name: &Vec<u8>| format!("{:?}", String::from_utf8_lossy(&join(self.prefix, name)));
        let names = api::abridged(&Vec::from_iter(changed.iter().map(quoted)));
        let note = format!(
            "# a git filter may keep changes to {names} out of this patch; the job had the unfiltered files\n"
        );
        Ok(note.into_bytes())
    }

    /// A line for each changed file that has CRLF here, and LF in git and therefore in the patch.
    fn line_ending_notes(&self, patch: &[u8]) -> Vec<u8> {
        let mut notes = String::new();
        for section in sections(patch) {
            let mut lines = section.split(|byte| *byte == b'\n');
            let Some(path) = lines.find_map(|line| line.strip_prefix(b"+++ b/")) else {
                continue;
            };
            let path = path.trim_ascii_end();
            let inside = path.get(self.prefix.len()..).unwrap_or_default();
            let file = self
                .directory
                .join(OsStr::from_bytes(inside.trim_prefix(b"/")));
            // A file that has gone since then needs no note.
            let has_crlf = || {
                std::fs::read(file).is_ok_and(|bytes| bytes.windows(2).any(|pair| pair == b"\r\n"))
            };
            if !lines.any(|line| line.ends_with(b"\r")) && has_crlf() {
                let path = String::from_utf8_lossy(path);
                notes += &format!(
                    "# {path:?} had CRLF line endings in the job; git converts them to LF in this patch\n"
                );
            }
        }
        notes.into_bytes()
    }

    /// The files that may have changed, and whose committed content is not in the repository.
    fn without_committed_version(&self) -> Result<Vec<Vec<u8>>, Error> {
        // Each entry is `:MODE MODE HASH HASH STATUS` and a path. Unlike `git diff`, this reads no content.
        let words = "diff-index HEAD --no-renames -z --ignore-submodules --diff-filter=DMT";
        let listing = self.git(words, &[], LISTING_LIMIT_BYTES)?;
        let listing = Vec::from_iter(records(&listing));
        let entries = listing.as_chunks::<2>().0.iter();
        let hashes = (entries.clone()).map(|entry| {
            entry[0]
                .split(|byte| *byte == b' ')
                .nth(2)
                .unwrap_or_default()
        });
        let input = Input {
            stdin: &Vec::from_iter(hashes).join(&b'\n'),
            index: None,
        };
        let answers = git_with(
            self.directory,
            &["cat-file", "--batch-check"],
            LISTING_LIMIT_BYTES,
            input,
        )?;
        let answered = entries.zip(answers.split(|byte| *byte == b'\n'));
        let missing = answered.filter(|(_, answer)| answer.ends_with(b" missing"));
        Ok(Vec::from_iter(missing.map(|(entry, _)| entry[1].to_vec())))
    }
}
