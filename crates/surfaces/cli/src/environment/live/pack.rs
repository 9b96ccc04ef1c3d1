//! The source of a local package.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use types::{EnvironmentSpec, EnvironmentSpecV1, SourceTree, TreeEntryKind};

use super::Installed;
use crate::capture::{Blob, Capture, CaptureOptions, Content, capture as capture_code};
use crate::environment::Library;
use crate::environment::describe::import_path;
use crate::environment::local::Local;
use crate::environment::requirements::Files;
use crate::error::Error;
use crate::terminal::Terminal;

/// Largest file, and most in all, of a local package.
const MAX_PACKAGE_BYTES: u64 = 16 << 20;

/// Refers to a package inside the checkout, and packs any other.
pub(super) fn add_local(
    package: &Installed,
    directory: &str,
    root: Option<&Path>,
    (spec, files): (&mut EnvironmentSpecV1, &mut Files),
) -> Result<Library, Error> {
    let inside = root.and_then(|root| Path::new(directory).strip_prefix(root).ok()?.to_str()); // It may be outside.
    let mut packed = BTreeSet::new();
    if let Some((root, path)) = root.zip(inside) {
        spec.import_paths.push(import_path(root, path));
        files.editable.push(Local::editable(path));
    } else {
        let at = format!("packages/{}", package.name);
        packed = pack(directory, &at, spec)?;
        spec.files
            .extend(package.is_editable().then(|| types::EnvironmentFile {
                path: format!("{at}/{}", EnvironmentSpec::IN_PLACE),
                content: bytes::Bytes::new(),
            }));
        spec.packages.push(at);
    }
    Ok(Library {
        directory: directory.into(),
        packed,
    })
}

/// Puts the source of a local package among the files, and returns their paths on this machine.
fn pack(
    directory: &str,
    at: &str,
    spec: &mut EnvironmentSpecV1,
) -> Result<BTreeSet<PathBuf>, Error> {
    let options = CaptureOptions {
        included_as: None,
        command: Vec::new(),
        included: Vec::new(),
        directory: directory.into(),
        max_file_bytes: MAX_PACKAGE_BYTES,
        max_tree_bytes: MAX_PACKAGE_BYTES,
        cache_directory: None,
    };
    let progress = Terminal::unseen().progress("reading a local package");
    let captured = capture_code(&options, &progress)?;
    let start = match captured.working_directory.as_str() {
        "" => String::new(),
        directory => format!("{directory}/"),
    };
    let mut packed = BTreeSet::new();
    for (path, blob) in files_of(&captured) {
        let Some(inside) = path.strip_prefix(&start) else {
            continue;
        };
        let content = match &blob.content {
            Content::Memory(bytes) => bytes.clone(),
            Content::File(file) => std::fs::read(file)
                .map_err(|source| Error::Source {
                    step: "read",
                    path: file.clone(),
                    source,
                })?
                .into(),
        };
        spec.files.push(types::EnvironmentFile {
            path: format!("{at}/{inside}"),
            content,
        });
        packed.insert(Path::new(directory).join(inside));
    }
    Ok(packed)
}

/// The files of a capture with their paths; links and empty directories are no part of a package.
fn files_of(captured: &Capture) -> Vec<(String, &Blob)> {
    let blob = |hash| captured.blobs.iter().find(|blob| blob.hash == hash);
    let Some(SourceTree::V1 { entries, .. }) = captured.decoded_tree() else {
        return Vec::new();
    };
    let files = entries.into_iter().filter_map(|entry| match entry.kind {
        TreeEntryKind::File { hash, .. } => Some((entry.path, blob(hash)?)),
        TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
    });
    files.collect()
}
