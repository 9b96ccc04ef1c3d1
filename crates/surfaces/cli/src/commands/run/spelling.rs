//! Finds the absolute paths in a text that lead into the checkout, however they are spelled.

use std::path::Path;

const MAX_PATH_BYTES: usize = 4_096;
/// The URIs with these words in their scheme name a local file.
const LOCAL_SCHEMES: [&str; 3] = ["file", "sqlite", "duckdb"];
/// Their links lead to the files of the process that follows them.
const PER_PROCESS: [&str; 2] = ["/dev/", "/proc/"];

/// A path that leads into the checkout.
struct Inside<'a> {
    written: &'a str,
    /// Where its start leads, from the root. It is empty or begins with a slash.
    entry: String,
    /// The end of the written path, which need not exist.
    rest: &'a str,
}

fn is_boundary(letter: char) -> bool {
    letter.is_whitespace() || "\"'`=:,;()[]<>|&?".contains(letter)
}

/// Whether a path may start after this text, as it does in `file://`, `@FILE` and `-IDIRECTORY`.
fn may_precede_path(text: &str) -> bool {
    let start = text.trim_end_matches('/');
    let mut words = start.rsplit(is_boundary);
    let last = words.next().unwrap_or_default();
    if start.ends_with(':') && start != text {
        let scheme = words.next().unwrap_or_default();
        return text.ends_with("//") && LOCAL_SCHEMES.iter().any(|word| scheme.contains(word));
    }
    matches!(last.as_bytes(), [] | b"@" | [b'-', b'a'..=b'z' | b'A'..=b'Z'])
}

/// Where absolute paths start in a text. Of several slashes, the last counts.
fn path_starts(text: &str) -> Vec<usize> {
    let slashes = text.match_indices('/').map(|(at, _)| at);
    Vec::from_iter(
        slashes
            .filter(|at| !text[at + 1..].starts_with(['/', ' ']) && may_precede_path(&text[..*at])),
    )
}

/// The path at the start of `text`, if it leads below the canonical `root`. Links and `..` are resolved only as far as that takes.
fn into_checkout<'a>(text: &'a str, root: &Path) -> Option<Inside<'a>> {
    if root.parent().is_none()
        || PER_PROCESS
            .iter()
            .any(|start| text.starts_with(start) && !root.starts_with(start))
    {
        return None;
    }
    // An argument of its own may contain spaces.
    let is_whole = Path::new(text).exists();
    let ends = text.match_indices(|letter| letter == '/' || !is_whole && is_boundary(letter));
    let ends = ends.map(|(at, _)| at).chain([text.len()]).skip(1);
    for end in ends.take_while(|end| *end <= MAX_PATH_BYTES) {
        let (start, after) = text.split_at(end);
        let rest = after
            .split(|letter| !is_whole && is_boundary(letter))
            .next()?;
        let real = match Path::new(start).canonicalize() {
            Ok(real) => real,
            Err(_absent) if after.starts_with('/') => return None,
            // The name may go on after a space.
            Err(_absent) => continue,
        };
        if let Ok(entry) = real.strip_prefix(root)
            && rest.split('/').all(|part| part != "..")
        {
            return Some(Inside {
                written: &text[..end + rest.len()],
                entry: String::from_iter(entry.iter().map(|part| format!("/{}", part.display()))),
                rest,
            });
        }
    }
    None
}

/// Replaces the paths into the checkout for which `new` has a text. It gets each as written, and from the root.
pub(super) fn replaced(
    text: &str,
    root: &Path,
    mut new: impl FnMut(&str, &str) -> Option<String>,
) -> String {
    let mut text = text.to_owned();
    for at in path_starts(&text).into_iter().rev() {
        if let Some(path) = into_checkout(&text[at..], root)
            && let Some(new) = new(path.written, &(path.entry + path.rest))
        {
            text.replace_range(at..at + path.written.len(), &new);
        }
    }
    text
}

/// The text, with `root` at the start of each path into the checkout.
pub(super) fn canonical(text: &str, root: &Path) -> String {
    replaced(text, root, |_, inside| {
        Some(format!("{}{inside}", root.display()))
    })
}

/// The first path into the checkout, as it is written.
pub(super) fn first_path<'a>(text: &'a str, root: &Path) -> Option<&'a str> {
    let mut starts = path_starts(text).into_iter();
    starts.find_map(|at| Some(into_checkout(&text[at..], root)?.written))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_path_into_the_checkout_is_found() {
        let directory = tempfile::tempdir().unwrap();
        let above = directory.path().canonicalize().unwrap();
        let root = above.join("my code");
        for place in ["my code/src", "my code old", "data"] {
            std::fs::create_dir_all(above.join(place)).unwrap();
        }
        std::os::unix::fs::symlink(root.join("src"), above.join("link")).unwrap();
        std::os::unix::fs::symlink(above.join("data"), root.join("data")).unwrap();
        for (text, expected) in [
            ("#/my code", Some("")),
            ("cd '#/my code/src/' && ls /", Some("/src/")),
            ("#/my code/src/../new/*.py", Some("/new/*.py")),
            ("#/data/../my code/a.py", Some("/a.py")),
            ("/#//my code/./a.py", Some("/./a.py")),
            ("--config=#/link/a.yaml,b", Some("/src/a.yaml")),
            ("#/my code/data", Some("/data")),
            ("@#/link", Some("/src")),
            ("-I#/link", Some("/src")),
            ("git+file://#/link", Some("/src")),
            ("sqlite:///#/link/a.db?mode=ro", Some("/src/a.db")),
            ("#/my code/../data", None),
            ("#/my code old", None),
            ("/backup#/link", None),
            ("s3:/#/link", None),
            ("hdfs://#/link", None),
            ("https://host#/link", None),
        ] {
            let text = text.replace('#', above.to_str().unwrap());
            let mut paths = path_starts(&text)
                .into_iter()
                .filter_map(|at| into_checkout(&text[at..], &root));
            let found = paths.next().map(|path| path.entry + path.rest);
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
