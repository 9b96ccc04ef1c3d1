//! Recognizes files of settings by their names.

const EXTENSIONS: [&str; 8] = ["json", "yaml", "yml", "toml", "ini", "cfg", "conf", "env"];

/// Whether a path has the extension of a settings file, or is a `.env`.
#[must_use]
pub fn is_settings(path: &str) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, extension)| EXTENSIONS.contains(&extension))
}
