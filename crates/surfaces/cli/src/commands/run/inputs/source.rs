//! The language of a file, and its text as lines to scan.

use std::io::Read as _;
use std::path::Path;

use serde_json::Value;

pub(super) fn extension(path: &Path) -> &str {
    path.extension()
        .and_then(|extension| extension.to_str())
        .unwrap_or_default()
}

/// Whether it has no extension, and starts with `#!`.
pub(super) fn is_script(path: &Path) -> bool {
    let mut start = [0; 2];
    extension(path).is_empty()
        && path.is_file()
        && std::fs::File::open(path)
            .is_ok_and(|mut file| file.read_exact(&mut start).is_ok() && start == *b"#!")
}

/// The language is named by its usual extension.
pub(super) fn source_of(path: &Path) -> (&str, String) {
    let text = formats::text::read(path).unwrap_or_default(); // It was captured, so it is only not text.
    let json = || serde_json::from_str::<Value>(&text).into_iter().next();
    match extension(path) {
        // It may be on one line.
        "json" => (
            "json",
            json().map_or_else(|| text.clone(), |value| format!("{value:#}")),
        ),
        "ipynb" => ("py", code_cells(&json().unwrap_or_default())),
        "" if text
            .lines()
            .next()
            .is_some_and(|line| line.starts_with("#!") && line.contains("python")) =>
        {
            ("py", text)
        }
        other => (other, text),
    }
}

fn code_cells(notebook: &Value) -> String {
    let cells = notebook["cells"].as_array().into_iter().flatten();
    let sources =
        cells
            .filter(|cell| cell["cell_type"] == "code")
            .map(|cell| match &cell["source"] {
                Value::Array(lines) => lines.iter().filter_map(Value::as_str).collect(),
                text => text.as_str().unwrap_or_default().to_owned(),
            });
    Vec::from_iter(sources).join("\n")
}
