//! The source of a local package that is outside the checkout.

use types::{EnvironmentSpecV1, SourceTree, TreeEntryKind};

use crate::capture::{Blob, Capture, CaptureOptions, Content, capture as capture_code};
use crate::error::Error;
use crate::terminal::Terminal;

/// Largest file, and most in all, of a local package.
const MAX_PACKAGE_BYTES: u64 = 16 << 20;

/// Puts the source of a local package among the files.
pub(super) fn pack(directory: &str, at: &str, spec: &mut EnvironmentSpecV1) -> Result<(), Error> {
    let options = CaptureOptions {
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
    }
    Ok(())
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
