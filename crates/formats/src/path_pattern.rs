//! Shell globs over relative paths.

use globset::{GlobBuilder, GlobMatcher};

/// A glob in which `*` stays within one directory and `**` crosses directories.
#[derive(Clone, Debug)]
pub struct PathPattern(GlobMatcher);

impl PathPattern {
    /// `None` if the text is a plain path. Text that is not a valid glob, such as `a[`, is a plain path too.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if !text.contains(['*', '?', '[']) {
            return None;
        }
        let glob = GlobBuilder::new(text)
            .literal_separator(true)
            .build()
            .ok()?;
        Some(Self(glob.compile_matcher()))
    }

    /// Whether it matches the whole path.
    #[must_use]
    pub fn matches(&self, path: &str) -> bool {
        self.0.is_match(path)
    }
}
