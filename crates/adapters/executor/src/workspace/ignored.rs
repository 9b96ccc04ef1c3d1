//! Explains a failure by the working tree: a missing file that git ignores, or a traceback that went to a file.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Component, Path, PathBuf};

use ignore::gitignore::GitignoreBuilder;
use types::WORKSPACE_PATH;

use crate::os::beneath;
use crate::workspace::outputs::walk::{Seen, Walk};

const MISSING: [&str; 7] = [
    "no such file",
    "not found",
    "not exist",
    "cannot open",
    "can't open",
    "cannot find",
    "couldn't find",
];
const MISSING_MODULE: &str = "No module named '";
/// The error that ends a job is among its last lines.
const LINES: usize = 12;
const MAX_WORDS: usize = 40;
const MAX_IGNORE_BYTES: u64 = 256 << 10;

/// A hint, if the end of `console` complains about a path that is absent and matches a `.gitignore` of the code.
/// `search_path` is the job's `PYTHONPATH`.
pub(crate) fn explain(
    (work, below): (&Path, &str),
    console: &[&str],
    search_path: &str,
) -> Option<String> {
    let lines = console.iter().rev().take(LINES);
    let mut paths = lines.flat_map(|line| {
        let modules = module_paths(line, search_path).into_iter();
        let modules = modules.filter_map(|path| from_root(&path, work, below));
        // Python has found the package above the module.
        let modules = modules.filter(|path| work.join(path).parent().is_some_and(Path::is_dir));
        let files = named_paths(line).into_iter();
        modules.chain(files.filter_map(|path| from_root(&path, work, below)))
    });
    paths.find_map(|path| {
        let rule = ignoring_rule(work, &path).filter(|_| !work.join(&path).exists())?;
        // The option takes a path from the start directory.
        let up = "../".repeat(Path::new(below).iter().count());
        let from_start = path.strip_prefix(below).map_or_else(|_| Path::new(&up).join(&path), Path::to_owned);
        let is_in_ignored = path.parent().and_then(|parent| ignoring_rule(work, parent)).is_some();
        let directory = from_start.parent().filter(|parent| is_in_ignored && parent.file_name().is_some());
        let whole = directory.map_or(String::new(), |parent| format!(" (`--include {}` for its directory)", quoted(parent)));
        Some(format!(
            "{0} is git-ignored (by `{rule}`), so it is never submitted. If your checkout has it and it is an input, add `--include {1}`{whole}, or `!{0}` to .musterignore",
            path.display(),
            quoted(&from_start)
        ))
    })
}

fn quoted(path: &Path) -> String {
    shlex::try_quote(&path.to_string_lossy())
        .unwrap_or_default()
        .into_owned()
}

/// The last line of a traceback that the job wrote to a file, as after `> log.txt 2>&1`.
pub(crate) fn redirected_error(work: &Path, start_ns: i128) -> Option<String> {
    const TAIL_BYTES: i64 = 16 << 10;
    let is_log = |name: &str| {
        [".log", ".txt", ".out", ".err"]
            .iter()
            .any(|extension| name.ends_with(extension))
    };
    let mut newest = (start_ns, String::new());
    let visit = |path: &str, seen| {
        if let Seen::Entry(found) = seen
            && is_log(path)
            && found.modified_ns >= newest.0
        {
            newest = (found.modified_ns, path.to_owned());
        }
    };
    // It only adds evidence.
    Walk::without_caches(visit)
        .only_files(is_log)
        .tree(&beneath::open_start(work, "").ok()?)
        .ok()?;
    let (mut file, mut bytes) = (beneath::open((work, ""), &newest.1).ok()?, Vec::new());
    drop(file.seek(SeekFrom::End(-TAIL_BYTES))); // A shorter file is read whole.
    file.take(TAIL_BYTES.unsigned_abs())
        .read_to_end(&mut bytes)
        .ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let (_, traceback) = text.rsplit_once("Traceback (most recent call last):")?;
    let error = traceback
        .lines()
        .find(|line| !line.is_empty() && !line.starts_with(' '))?;
    Some(format!(
        "{} ends in a traceback: {}",
        newest.1,
        &error[..error.floor_char_boundary(300)]
    ))
}

/// Where the module may be that a line reports as missing.
fn module_paths(line: &str, search_path: &str) -> Vec<String> {
    let Some((_, rest)) = line.split_once(MISSING_MODULE) else {
        return Vec::new();
    };
    let path = rest
        .split('\'')
        .next()
        .unwrap_or_default()
        .replace('.', "/");
    let bases = search_path.split(':').filter(|base| !base.is_empty());
    let bases = ["."].into_iter().chain(bases).chain(["src"]);
    Vec::from_iter(bases.flat_map(|base| [format!("{base}/{path}.py"), format!("{base}/{path}")]))
}

fn named_paths(line: &str) -> Vec<String> {
    let lower = line.to_lowercase();
    if !MISSING.iter().any(|phrase| lower.contains(phrase)) {
        return Vec::new();
    }
    let quoted = line.split(['\'', '"']).skip(1).step_by(2);
    let words = line
        .split([' ', '\'', '"', ':'])
        .map(|word| word.trim_end_matches(['.', ',']));
    let paths = quoted.chain(words.filter(|word| word.contains(['/', '.'])));
    paths.take(MAX_WORDS).map(str::to_owned).collect()
}

/// `None` for a path outside the tree.
fn from_root(path: &str, work: &Path, below: &str) -> Option<PathBuf> {
    let joined = Path::new(below).join(path);
    let roots = [Path::new(WORKSPACE_PATH), work];
    let inside = roots.iter().find_map(|root| joined.strip_prefix(root).ok()); // Otherwise relative, or outside.
    let mut normal = PathBuf::new();
    for part in inside.unwrap_or(&joined).components() {
        match part {
            Component::Normal(name) => normal.push(name),
            Component::CurDir => {}
            Component::ParentDir if normal.pop() => {}
            _ => return None,
        }
    }
    normal.file_name().is_some().then_some(normal)
}

fn ignoring_rule(work: &Path, path: &Path) -> Option<String> {
    path.ancestors().skip(1).find_map(|directory| {
        // A missing or unreadable file has no rules.
        let file = beneath::open((work, ""), directory.join(".gitignore").to_str()?).ok()?;
        let mut bytes = Vec::new();
        file.take(MAX_IGNORE_BYTES).read_to_end(&mut bytes).ok()?;
        let mut rules = GitignoreBuilder::new("");
        for line in formats::text::decode(&bytes).ok()?.lines() {
            drop(rules.add_line(None, line)); // git skips invalid patterns too.
        }
        let (rules, relative) = (rules.build().ok()?, path.strip_prefix(directory).ok()?);
        let found = rules.matched_path_or_any_parents(relative, true);
        let rule = found.inner().filter(|_| found.is_ignore())?;
        Some(rule.original().to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_ignored_paths_are_explained() {
        let work = tempfile::tempdir().unwrap();
        std::fs::write(work.path().join(".gitignore"), "data/\n*.bin\nlocal.py\n").unwrap();
        std::fs::write(work.path().join("here.bin"), "").unwrap();
        std::fs::create_dir(work.path().join("src")).unwrap();
        let explained = |line| explain((work.path(), "src"), &[line], "").unwrap_or_default();
        for (line, path) in [
            (
                "FileNotFoundError: [Errno 2] No such file or directory: '../data/a b.csv'",
                "data/a b.csv",
            ),
            (
                "cat: /var/tmp/muster-workspace/train.bin: No such file or directory",
                "train.bin",
            ),
            (
                "ModuleNotFoundError: No module named 'local'",
                "src/local.py",
            ),
        ] {
            assert!(
                explained(line).starts_with(&format!("{path} is git-ignored")),
                "{line}"
            );
        }
        assert!(
            explained("../data/a not found")
                .contains("`--include ../data/a` (`--include ../data` for")
        );
        assert!(explained("a.bin not found").contains("`--include a.bin`, or"));
        for line in [
            "../here.bin not found",
            "/etc/x.bin not found",
            "typo.csv not found",
            "wrote x.bin",
        ] {
            assert_eq!(explained(line), "");
        }
    }
}
