//! Artifacts: files that an attempt is given while it runs, beside its own directory, and kept with its outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use types::{Outputs, validate_tree_path};

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::os::beneath;
use crate::workspace::checkpoints::{self, CheckpointLook};
use crate::workspace::outputs::{self, Left};

/// What their paths begin with among the outputs.
const DIRECTORY: &str = "artifacts";
/// What the name of a file that describes an artifact ends with: it lies beside the artifact, and is none itself.
pub const ARTIFACT_ABOUT: &str = ".about.json";
/// A printed caption has at most 64 KiB, and JSON writes some characters as six.
pub const MAX_ABOUT_BYTES: u64 = 512 << 10;

/// Two that come at one time do not write the same file.
static NEXT_DRAFT: AtomicU64 = AtomicU64::new(0);

/// Keeps what `content` has as an artifact; one of the same name is replaced.
///
/// # Errors
/// Why not: the name leaves the directory or is that of a directory, there are too many, or the copy cannot be made.
pub(crate) fn add(
    directory: &AttemptDirectory,
    name: &str,
    mut content: File,
) -> Result<(), String> {
    let text = |error: io::Error| error.to_string();
    validate_tree_path(name).map_err(|error| error.to_string())?;
    let root = directory.artifacts();
    let (count, bytes) = size_of(&root).map_err(text)?;
    let more = content.metadata().map_err(text)?.len();
    if count >= Outputs::MAX_FILES || bytes.saturating_add(more) > Outputs::DEFAULT_MAX_BYTES {
        let (most, size) = (Outputs::MAX_FILES, types::Bytes(Outputs::DEFAULT_MAX_BYTES));
        return Err(format!(
            "an attempt has at most {most} artifacts of {size} in all"
        ));
    }
    let is_description_at = |path: &Path| {
        let is_small = fs::metadata(path).is_ok_and(|file| file.len() <= MAX_ABOUT_BYTES);
        is_small && fs::read(path).is_ok_and(|bytes| is_artifact_about(&bytes))
    };
    // An artifact may have the name of another's description. That one's step and caption are then only in its record.
    let path = root.join(name);
    if name.ends_with(ARTIFACT_ABOUT)
        && more <= MAX_ABOUT_BYTES
        && path.is_file()
        && !is_description_at(&path)
    {
        let mut bytes = Vec::new();
        content
            .read_to_end(&mut bytes)
            .and_then(|_| content.rewind())
            .map_err(text)?;
        if is_artifact_about(&bytes) {
            return Ok(());
        }
    }
    copy(&root, name, content).map_err(text)?;

    // It describes the content that was just replaced.
    let about = root.join(format!("{name}{ARTIFACT_ABOUT}"));
    if is_description_at(&about) {
        fs::remove_file(about).map_err(text)?;
    }
    Ok(())
}

/// Whether this is a description that muster wrote, rather than a user's file with such a name.
#[must_use]
pub fn is_artifact_about(content: &[u8]) -> bool {
    serde_json::from_slice::<BTreeMap<String, serde_json::Value>>(content)
        .is_ok_and(|fields| fields.keys().eq(["caption", "holds", "step"]))
}

/// Whole or not at all, also if this process is killed meanwhile.
fn copy(root: &Path, name: &str, mut content: impl io::Read) -> io::Result<()> {
    let path = root.join(name);
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    if path.is_dir() {
        return Err(io::Error::other("there is a directory of that name"));
    }
    // Beside them, so that it is never taken for one.
    let number = NEXT_DRAFT.fetch_add(1, Ordering::Relaxed);
    let draft = root.with_extension(format!("draft-{}-{number}", std::process::id()));
    let mut to = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&draft)?;
    io::copy(&mut content, &mut to)?;
    to.sync_all()?;
    fs::rename(&draft, &path)
}

/// Files below a directory and their bytes.
fn size_of(directory: &Path) -> io::Result<(usize, u64)> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((0, 0)),
        Err(error) => return Err(error),
    };
    let (mut count, mut bytes) = (0_usize, 0_u64);
    for entry in entries {
        let entry = entry?;
        let facts = entry.metadata()?;
        let (more, size) = match facts.is_dir() {
            true => size_of(&entry.path())?,
            false => (1, facts.len()),
        };
        count += more;
        bytes = bytes.saturating_add(size);
    }
    Ok((count, bytes))
}

/// What there is now. Nobody writes to them: each comes whole.
pub(crate) fn look(directory: &AttemptDirectory) -> CheckpointLook {
    let mut found = checkpoints::look((&directory.root, ""), DIRECTORY, None);
    // Most attempts have none.
    found
        .left
        .left_out
        .retain(|line| !outputs::is_absence(line));
    found
}

/// Adds the artifacts of an attempt to what it left.
pub(crate) fn add_to(left: Option<Left>, directory: &AttemptDirectory) -> Option<Left> {
    let found = outputs::find(
        (&directory.root, ""),
        &Outputs {
            paths: vec![DIRECTORY.to_owned()],
            max_bytes: 0,
            ..Outputs::default()
        },
    );
    if found.entries.is_empty() {
        return left;
    }
    let mut left = left.unwrap_or_default();
    // A resumed attempt finds the artifacts of the one before in its own directory, and may report them again.
    let described = left
        .entries
        .iter()
        .filter_map(|known| known.path.strip_suffix(ARTIFACT_ABOUT));
    let restored: BTreeSet<String> = described.map(str::to_owned).collect();
    for entry in found.entries {
        let is_restored = restored.contains(entry.path.trim_end_matches(ARTIFACT_ABOUT));
        let before = left.entries.len();
        left.entries.retain(|known| known.path != entry.path);
        if left.entries.len() < before && !is_restored {
            let line = format!("{} (there is an artifact of that name)", entry.path);
            left.left_out.push(line);
        }
        left.entries.push(entry);
    }
    left.entries.sort_by(|a, b| a.path.cmp(&b.path));
    Some(left)
}

/// Opens an artifact by its path among the outputs; none if it is none.
pub(crate) fn open(directory: &AttemptDirectory, path: &str) -> Option<File> {
    let inside = path.strip_prefix(DIRECTORY)?;
    inside.strip_prefix('/')?;
    beneath::open((&directory.root, ""), path).ok() // Then it is one of the job's own directory.
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace::outputs::{LeftEntry, LeftKind};

    #[test]
    fn an_artifact_is_replaced_whole_and_goes_before_an_output_of_its_name() {
        let root = tempfile::tempdir().unwrap();
        let directory = AttemptDirectory {
            root: root.path().to_owned(),
        };
        for text in ["the first, which is longer", "second"] {
            copy(&directory.artifacts(), "plots/a.png", text.as_bytes()).unwrap();
        }
        assert!(copy(&directory.artifacts(), "plots", &b""[..]).is_err());
        assert_eq!(size_of(&directory.artifacts()).unwrap(), (1, 6));
        let output = LeftEntry {
            path: "artifacts/plots/a.png".to_owned(),
            kind: LeftKind::Directory,
        };
        let left = Left {
            lacks_files: false,
            entries: vec![output],
            left_out: Vec::new(),
        };
        let left = add_to(Some(left), &directory).unwrap();
        assert_eq!((left.entries.len(), left.left_out.len()), (1, 1));
        let kind = &left.entries[0].kind;
        assert!(matches!(kind, LeftKind::File { bytes: 6, .. }), "{kind:?}");
        let mut text = String::new();
        let mut file = open(&directory, "artifacts/plots/a.png").unwrap();
        file.read_to_string(&mut text).unwrap();
        assert_eq!(text, "second");
        assert!(open(&directory, "content").is_none());
        let nothing = tempfile::tempdir().unwrap();
        let root = nothing.path().to_owned();
        assert_eq!(add_to(None, &AttemptDirectory { root }), None);
    }
}
