//! `muster run --include`.

use std::path::{Component, Path, PathBuf};

use api::{DataRequest, DataView};

use super::{Arguments, directory};
use crate::client::parse;
use crate::commands::{Session, data};
use crate::environment::Code;
use crate::error::Error;

/// Of one included directory, which may be a large data set.
const MAX_SEARCHED_ENTRIES: usize = 2_000;

/// Uploads each directory as a data set. Returns the absolute paths, whose files go with the code, and the data sets.
pub(super) async fn store(
    arguments: &Arguments,
    session: &Session,
) -> Result<(Vec<PathBuf>, Vec<DataRequest>), Error> {
    let (mut paths, mut sets) = (Vec::new(), Vec::new());
    for written in &arguments.source.included {
        let missing = |source| Error::Source {
            step: "find",
            path: written.clone(),
            source,
        };
        let start = directory(arguments.source.directory())?
            .canonicalize()
            .map_err(missing)?;
        let path = normalized(&start.join(written));
        let real = path.canonicalize().map_err(missing)?;
        paths.push(path.clone());
        if !real.is_dir() {
            continue;
        }
        let name = name_of(&real);
        let source = (&*real, Some((start.clone(), path.clone())));
        let (captured, answer) = data::store(source, (&name, None, None), session).await?;
        let prefix = format!("{}/", relative(&start, &path));
        for warning in super::inputs::credential_warnings(&captured, &prefix) {
            session.terminal.warn(&warning);
        }
        let versions = parse::<DataView>(&answer, "a list of data sets")?
            .versions
            .into_iter();
        let version = versions
            .filter(|one| one.name == name)
            .map(|one| one.version)
            .max();
        session.terminal.note(&format!(
            "{}: {}, as the data set {name}@{}",
            written.display(),
            api::counted(captured.files, "file"),
            version.unwrap_or(0)
        ));
        sets.push(DataRequest {
            name,
            version,
            path: relative(&start, &path),
        });
    }
    Ok((paths, sets))
}

/// The Python files in the included directories, nearest first.
pub(super) fn scripts(included: &[PathBuf]) -> Vec<PathBuf> {
    let mut scripts = Vec::new();
    for directory in included {
        let (mut paths, mut next) = (vec![directory.clone()], 0);
        while let Some(path) = paths.get(next) {
            // A file has no entries.
            let entries = path.read_dir().into_iter().flatten().flatten();
            let visible =
                entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
            let room = MAX_SEARCHED_ENTRIES - paths.len();
            paths.extend(visible.map(|entry| entry.path()).take(room));
            next += 1;
        }
        scripts.extend(paths.into_iter().filter(|path| Code::is_script(path)));
    }
    scripts
}

/// The same directory of the same machine always has the same name, so that only its changes are uploaded.
fn name_of(directory: &Path) -> String {
    let own = directory
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    let own: String = own
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(32)
        .collect();
    let place = format!(
        "{:?} {}",
        rustix::system::uname().nodename(),
        directory.display()
    );
    format!("{own}-{}", &blake3::hash(place.as_bytes()).to_hex()[..8])
        .trim_start_matches('-')
        .to_owned()
}

/// Without `.` and `..`. Links stay, because the job must find the files under the name that the code uses.
pub(super) fn normalized(path: &Path) -> PathBuf {
    let mut parts = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = parts.pop(),
            part => parts.push(part),
        }
    }
    parts
}

/// The way from `start` to `path`.
pub(super) fn relative(start: &Path, path: &Path) -> String {
    let common = start
        .components()
        .zip(path.components())
        .take_while(|(one, other)| one == other)
        .count();
    let up = start
        .components()
        .skip(common)
        .map(|_| Component::ParentDir);
    PathBuf::from_iter(up.chain(path.components().skip(common)))
        .display()
        .to_string()
}

/// As one word for a shell.
pub(super) fn quoted(path: &str) -> std::borrow::Cow<'_, str> {
    shlex::try_quote(path).unwrap_or_default()
}
