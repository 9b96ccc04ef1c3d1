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

/// A larger package is not submitted whole.
const MAX_PACKAGE_BYTES: u64 = EnvironmentSpec::MAX_BYTES;
/// A larger directory is not even read, since every submission would hash it.
const MAX_READ_BYTES: u64 = 1 << 30;
/// Of a package that is too large, other files than code and package data are submitted up to this size.
const MAX_OTHER_FILE_BYTES: u64 = 256 << 10;
const CODE_EXTENSIONS: &str = "py pyi pyx pxd c cc cpp h hpp cu cuh rs toml cfg in";

/// Refers to a package inside the checkout, and packs any other. Adds a warning if it is too large to be submitted whole.
pub(super) fn add_local(
    package: &Installed,
    directory: &str,
    root: Option<&Path>,
    (spec, files): (&mut EnvironmentSpecV1, &mut Files),
    warnings: &mut Vec<String>,
) -> Result<Option<Library>, Error> {
    let mut library = Library {
        directory: directory.into(),
        packed: BTreeSet::new(),
        untracked: Vec::new(),
    };
    let inside = root.and_then(|root| Path::new(directory).strip_prefix(root).ok()?.to_str()); // It may be outside.
    if let Some((root, path)) = root.zip(inside) {
        spec.import_paths.push(import_path(root, path));
        files.editable.push(Local::editable(path));
        return Ok(Some(library));
    }

    let (name, limit) = (&package.name, format!("{} MiB", MAX_PACKAGE_BYTES >> 20));
    let remedy = format!("exclude what it does not need with a .musterignore in {directory}");
    let mut untracked = BTreeSet::new();
    let selection = match read(directory, package.used, &mut untracked) {
        Err(Error::FileTooLarge { .. } | Error::TreeTooLarge { .. }) if package.used => None,
        files => within_limit(files?),
    };
    let Some((selected, omitted)) = selection else {
        warnings.push(format!(
            "the job does not get your package {name}, which has over {limit}; {remedy}"
        ));
        return Ok(None);
    };
    if !omitted.is_empty() {
        warnings.push(format!(
            "your package {name} has over {limit}, so the job gets it without {}; to choose the files yourself, {remedy}",
            api::abridged(&omitted)
        ));
    }

    let at = format!("packages/{name}");
    for (path, blob) in selected {
        spec.files.push(types::EnvironmentFile {
            path: format!("{at}/{path}"),
            content: content_of(blob)?,
        });
        library.packed.insert(Path::new(directory).join(&path));
        library.untracked.extend(untracked.take(&path));
    }
    spec.files
        .extend(package.is_editable().then(|| types::EnvironmentFile {
            path: format!("{at}/{}", EnvironmentSpec::IN_PLACE),
            content: bytes::Bytes::new(),
        }));
    spec.packages.push(at);
    Ok(Some(library))
}

/// A file, with its path from the directory of the package.
type File = (String, Blob);

/// Adds the paths of the files that git does not track to `untracked`.
fn read(
    directory: &str,
    is_used: bool,
    untracked: &mut BTreeSet<String>,
) -> Result<Vec<File>, Error> {
    let limit = if is_used {
        MAX_READ_BYTES
    } else {
        MAX_PACKAGE_BYTES
    };
    let options = CaptureOptions {
        included_as: None,
        command: Vec::new(),
        included: Vec::new(),
        directory: directory.into(),
        max_file_bytes: limit,
        max_tree_bytes: limit,
        cache_directory: None,
    };
    let progress = Terminal::unseen().progress("reading a local package");
    let captured = capture_code(&options, &progress)?;
    let start = match captured.working_directory.as_str() {
        "" => String::new(),
        directory => format!("{directory}/"),
    };
    for path in captured.untracked_paths() {
        untracked.extend(path.strip_prefix(&start).map(str::to_owned));
    }
    let own =
        |(path, blob): (String, &Blob)| Some((path.strip_prefix(&start)?.to_owned(), blob.clone()));
    Ok(files_of(&captured).into_iter().filter_map(own).collect())
}

/// The files to submit, and the paths of the others, with package data first. `None` if not even the code fits.
fn within_limit(mut files: Vec<File>) -> Option<(Vec<File>, Vec<String>)> {
    if files.iter().map(|(_, blob)| blob.bytes).sum::<u64>() <= MAX_PACKAGE_BYTES {
        return Some((files, Vec::new()));
    }
    let packages = files
        .iter()
        .filter_map(|(path, _)| path.strip_suffix("/__init__.py"));
    let packages = BTreeSet::from_iter(packages.map(PathBuf::from));
    let is_code = |path: &str| {
        let extension = path.rsplit_once('.').map(|(_, extension)| extension);
        CODE_EXTENSIONS
            .split(' ')
            .any(|known| Some(known) == extension)
    };
    let is_data = |path: &str| {
        Path::new(path)
            .ancestors()
            .any(|above| packages.contains(above))
    };

    // The build may read any small file at the top, such as the README.
    files.sort_by_cached_key(|(path, blob)| {
        let is_at_top = !path.contains('/') && blob.bytes <= MAX_OTHER_FILE_BYTES;
        (!is_at_top, !is_code(path), !is_data(path), blob.bytes)
    });
    let mut total = 0;
    let (selected, omitted): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, blob)| {
        // All packages share one limit, so this leaves room for the others.
        let limit = match is_code(path) || is_data(path) {
            true => MAX_PACKAGE_BYTES / 4 * 3,
            false if blob.bytes <= MAX_OTHER_FILE_BYTES => MAX_PACKAGE_BYTES / 4,
            false => 0,
        };
        let fits = total + blob.bytes <= limit;
        total += if fits { blob.bytes } else { 0 };
        fits
    });
    let omitted = Vec::from_iter(omitted.into_iter().map(|(path, _)| path));
    (!omitted.iter().any(|path| is_code(path))).then_some((selected, omitted))
}

fn content_of(blob: Blob) -> Result<bytes::Bytes, Error> {
    match blob.content {
        Content::Memory(bytes) => Ok(bytes),
        Content::File(path) => {
            std::fs::read(&path)
                .map(Into::into)
                .map_err(|source| Error::Source {
                    step: "read",
                    path,
                    source,
                })
        }
    }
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
