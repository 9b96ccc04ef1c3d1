//! Parameters of the command line, and of files.

mod document;

use std::path::Path;

use self::document::Node;
use crate::error::Error;

/// Longest file of parameters: all of them travel in the submission, which has at most as much.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// Those of the file, then those of the command line, which win.
pub(in crate::commands) fn parameters(
    file: Option<&Path>,
    given: &[(String, String)],
) -> Result<Vec<(String, String)>, Error> {
    let mut all = match file {
        Some(file) => read(file)?,
        None => Vec::new(),
    };
    all.retain(|(name, _)| given.iter().all(|(known, _)| known != name));
    all.extend_from_slice(given);
    Ok(all)
}

fn read(file: &Path) -> Result<Vec<(String, String)>, Error> {
    let error = |source| Error::Source {
        step: "read the parameters in",
        path: file.to_owned(),
        source,
    };
    let bad = |why: String| Error::Parameters {
        path: file.to_owned(),
        why,
    };
    let length = std::fs::metadata(file).map_err(error)?.len();
    if length > MAX_FILE_BYTES {
        return Err(bad(format!(
            "it has {length} bytes, parameters have at most {MAX_FILE_BYTES}: name a file of the code in a parameter instead"
        )));
    }
    let text = formats::text::read(file).map_err(error)?;
    let extension = file.extension().unwrap_or_default().to_ascii_lowercase();
    let document = match extension.to_str() {
        Some("json" | "yaml" | "yml") => document::from_yaml(&text),
        Some("toml") => document::from_toml(&text),
        _ => Err(
            "parameters are read from .json, .toml and .yaml files: write it as one of these"
                .to_owned(),
        ),
    };
    let document @ Node::Table(_) = document.map_err(bad)? else {
        return Err(bad("it is not a table of names and values".to_owned()));
    };
    let mut flat = Vec::new();
    flatten("", document, &mut flat);
    Ok(flat)
}

/// Tables in tables become names with dots; a list is one value, as JSON.
fn flatten(name: &str, node: Node, into: &mut Vec<(String, String)>) {
    match node {
        Node::Table(table) => {
            for (key, node) in table {
                let separator = if name.is_empty() { "" } else { "." };
                flatten(&format!("{name}{separator}{key}"), node, into);
            }
        }
        Node::Bare(text) | Node::Quoted(text) => into.push((name.to_owned(), text)),
        list @ Node::List(_) => into.push((name.to_owned(), list.to_json())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str, text: &str) -> (tempfile::TempDir, std::path::PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        (directory, path)
    }

    fn pair(name: &str, value: &str) -> (String, String) {
        (name.to_owned(), value.to_owned())
    }

    #[test]
    fn files_of_both_kinds_give_the_same_and_the_command_line_wins() {
        let json = r#"{"lr": 0.001, "model": {"name": "a b", "sizes": [1, 2]}, "amp": true}"#;
        let toml = "lr = 0.001\namp = true\n[model]\nname = \"a b\"\nsizes = [1, 2]\n";
        let expected = [
            pair("amp", "true"),
            pair("model.name", "a b"),
            pair("model.sizes", "[1,2]"),
            pair("lr", "0.1"),
        ];
        let yaml = "lr: 0.001\namp: true\nmodel:\n  name: a b\n  sizes: [1, 2]\n";
        for (name, text) in [("p.json", json), ("p.toml", toml), ("p.yaml", yaml)] {
            let (_directory, path) = file(name, text);
            let found = parameters(Some(&path), &[pair("lr", "0.1")]).unwrap();
            assert_eq!(found, expected, "{name}");
        }
    }

    #[test]
    fn a_file_that_is_none_says_why() {
        for (name, text, why) in [
            ("p.json", "[1]", "not a table of names and values"),
            ("p.json", "{", "line"),
            ("p.yaml", "a: 1\na: 2", "a is given twice"),
            ("p.toml", "a =", "TOML"),
            ("p.yaml", "a: [1", "p.yaml"),
            ("p", "a: 1", ".yaml"),
        ] {
            let (_directory, path) = file(name, text);
            let error = parameters(Some(&path), &[]).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
            assert!(error.contains(name), "{error}");
        }
        let (_directory, path) = file("p.json", &" ".repeat(70_000));
        let error = parameters(Some(&path), &[]).unwrap_err().to_string();
        assert!(error.contains("70000 bytes"), "{error}");
        let missing = parameters(Some(Path::new("/nonexistent/p.json")), &[]).unwrap_err();
        assert!(
            missing
                .to_string()
                .contains("read the parameters in /nonexistent")
        );
    }

    #[test]
    fn values_keep_their_spelling() {
        let yaml = "a: y\nb: 007\nc: 1234e56\nd: [x, y, 01, 1e-3, .5, True, ~]\ne:\nf: .inf\n";
        let json = "\u{feff}{\n\t\"a\":0.00021255830437917623,\"b\":123456789012345678901234,\"c\":Infinity,\"d\":null,\"e\":\"\\ud83d\\ude00\"}";
        for (name, text, expected) in [
            (
                "p.YAML",
                yaml,
                r#"y 007 1234e56 ["x","y","01",1e-3,0.5,true,null] null .inf"#,
            ),
            (
                "p.json",
                json,
                "0.00021255830437917623 123456789012345678901234 Infinity null \u{1f600}",
            ),
            (
                "p.toml",
                "a = 1e-3\nb = 1.10\nc = 1_000\nd = 2026-01-02\n[[e]]\nx = 1\n",
                r#"1e-3 1.10 1000 2026-01-02 [{"x":1}]"#,
            ),
            (
                "p.yml",
                "a: &base {x: 1, y: 2}\nb:\n  y: 3\n  <<: *base\n",
                "1 2 1 3",
            ),
        ] {
            let (_directory, path) = file(name, text);
            let values: Vec<_> = parameters(Some(&path), &[])
                .unwrap()
                .into_iter()
                .map(|(_, value)| value)
                .collect();
            assert_eq!(values.join(" "), expected);
        }
    }
}
