//! Finds the embedded file for a path.

use std::io::Read as _;

/// Paths and gzipped contents.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
/// First path segments that the UI routes itself. The last three are those of ClearML's links.
const PAGES: [&str; 12] = [
    "plan",
    "experiments",
    "compare",
    "queues",
    "cluster",
    "cloud",
    "data",
    "models",
    "audit",
    "projects",
    "pipelines",
    "datasets",
];

/// A file of the UI.
#[derive(Clone, Copy, Debug)]
pub struct File {
    /// Its `Content-Type`.
    pub media_type: &'static str,
    /// Whether its name contains a hash of its content, so that it may be cached for ever.
    pub is_immutable: bool,
    /// Its content, gzipped.
    pub gzipped: &'static [u8],
}

impl File {
    /// Its content, for a client that does not accept gzip.
    ///
    /// # Panics
    /// The binary is damaged.
    #[must_use]
    pub fn plain(&self) -> Vec<u8> {
        let mut content = Vec::new();
        flate2::read::GzDecoder::new(self.gzipped)
            .read_to_end(&mut content)
            .expect("the build script compressed it");
        content
    }
}

/// The file at the path of a URL. Every page of the UI is the same document.
#[must_use]
pub fn find(path: &str) -> Option<File> {
    let is_page = path == "/" || PAGES.contains(&path.split('/').nth(1)?);
    let wanted = if is_page { "/" } else { path };
    let (_, gzipped) = FILES.iter().find(|(name, _)| *name == wanted)?;
    let media_type = match wanted.rsplit_once('.') {
        None => "text/html; charset=utf-8",
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        Some(_) => "application/octet-stream",
    };
    Some(File {
        media_type,
        is_immutable: !is_page,
        gzipped,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_get_the_document_and_api_paths_get_nothing() {
        for path in [
            "/",
            "/experiments/a.b/console",
            "/projects/p/tasks/t/output/log",
        ] {
            assert!(
                find(path).unwrap().plain().starts_with(b"<!doctype html>"),
                "{path}"
            );
        }
        for path in [
            "/api/v1/nodes",
            "/projects.get_all",
            "//api/v1/nodes",
            "/metrics",
            "/assets/../x",
            "*",
        ] {
            assert!(find(path).is_none(), "{path}");
        }
    }
}
