//! Reports of verifications: JSON, and a page with the same inside, which is checked by making it again.

use std::path::{Path, PathBuf};

use api::{SignedVerification, verification};

use crate::error::Error;
use crate::output::{VERIFICATION_MARK, verification_page};

/// Largest report that is read: 10,000 outputs of 1 KiB each.
const MAX_BYTES: u64 = 64 << 20;

/// Refuses a directory in which no report can be written, before hours are spent on one.
pub(crate) fn check_directory(directory: &Path) -> Result<(), Error> {
    match directory.metadata() {
        Ok(facts) if facts.is_dir() => Ok(()),
        Ok(_) => Err(broken(
            "write into",
            directory,
            std::io::ErrorKind::NotADirectory.into(),
        )),
        Err(_absent) => std::fs::create_dir_all(directory)
            .map_err(|source| broken("write into", directory, source)),
    }
}

/// Writes both files and says where they are.
pub(crate) fn write(directory: &Path, signed: &SignedVerification) -> Result<[PathBuf; 2], Error> {
    let (original, repeat) = (&signed.verification.original, &signed.verification.repeat);
    let name = format!("verification-{}-{}", original.id, repeat.id);
    let json = directory.join(format!("{name}.json"));
    let html = directory.join(format!("{name}.html"));
    // An earlier report of the same runs with another verdict is evidence too.
    if let Ok(SignedVerification {
        verification: earlier,
        ..
    }) = read(&json)
        && earlier.verdict != signed.verification.verdict
    {
        for path in [&json, &html].into_iter().filter(|path| path.exists()) {
            let ending = path.extension().unwrap_or_default().display();
            let kept = directory.join(format!("{name}-{}.{ending}", earlier.made_at));
            std::fs::rename(path, kept).map_err(|source| broken("rename", path, source))?;
        }
    }
    let mut text = serde_json::to_vec_pretty(signed).expect("it has text keys only");
    text.push(b'\n');
    put(&json, &text)?;
    put(&html, verification_page(signed).as_bytes())?;
    Ok([json, html])
}

/// Whole or not at all.
fn put(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let partial = path.with_added_extension("partial");
    let written = std::fs::write(&partial, bytes).and_then(|()| std::fs::rename(&partial, path));
    written.map_err(|source| broken("write", path, source))
}

/// Reads a report and checks its signature; of a page also that it shows what was signed.
pub(crate) fn read(path: &Path) -> Result<SignedVerification, Error> {
    let bad = |problem: String| Error::BadReport {
        path: path.to_owned(),
        problem,
    };
    let size = path
        .metadata()
        .map_err(|source| broken("open", path, source))?
        .len();
    if size > MAX_BYTES {
        return Err(bad("it is far too large for a report".to_owned()));
    }
    let bytes = std::fs::read(path).map_err(|source| broken("read", path, source))?;
    let text = String::from_utf8(bytes).map_err(|_binary| bad("it is no text".to_owned()))?;
    let page = text.split_once(VERIFICATION_MARK);
    let json = page.map_or(text.as_str(), |(_, rest)| {
        rest.split_once("</script>").map_or(rest, |(json, _)| json)
    });
    let signed: SignedVerification = serde_json::from_str(json)
        .map_err(|error| bad(format!("it is not a report of `muster verify`: {error}")))?;
    verification::check(&signed).map_err(|forged| bad(forged.to_string()))?;
    if page.is_some() && verification_page(&signed) != text {
        let problem = "what was signed is inside, but the page does not show it as this version of muster does: it was changed, or another version made it";
        return Err(bad(problem.to_owned()));
    }
    Ok(signed)
}

fn broken(step: &'static str, path: &Path, source: std::io::Error) -> Error {
    Error::Source {
        step,
        path: path.to_owned(),
        source,
    }
}
