//! Finds the absolute paths in code, settings and commands.

use std::sync::LazyLock;

use regex::Regex;

/// They hold programs and devices, not results.
const SYSTEM_DIRECTORIES: [&str; 10] = [
    "bin", "boot", "dev", "etc", "lib", "lib64", "proc", "sbin", "sys", "usr",
];

/// A path in quotes, which may have spaces, or one that starts a word. It ends before any placeholder.
static LITERAL: LazyLock<Regex> = LazyLock::new(|| {
    let quoted = r#"["'](/[\p{L}_][^"'{}$%*?\[<>|;:,\\\n]*)["'{$%*?\[]"#;
    let bare = r#"(?:^|[\s=:>(\[,"']|:-|file://|sqlite:///)(/[\p{L}_][\w.@+/-]*)"#;
    Regex::new(&format!("{quoted}|{bare}")).expect("the pattern is valid")
});

/// Names that Python joins to the root directory, as in `Path("/") / "scratch"` or `join(os.sep, "scratch", "runs")`.
static JOINED: LazyLock<Regex> = LazyLock::new(|| {
    let root = r#"[(=]\s*(?:os\.sep|os\.path\.sep|"/"|'/')\)?"#;
    let names = r#"((?:\s*[,/+]\s*["'][\w./-]+["'])+)"#;
    Regex::new(&format!("{root}{names}")).expect("the pattern is valid")
});

/// The fixed start of each absolute path in `text`, such as `/scratch/run-` for `f"/scratch/run-{seed}/model.pt"`.
///
/// It errs towards too many: a URL's path in quotes counts too. Paths in system directories are left out.
pub fn starts_in(text: &str) -> impl Iterator<Item = String> {
    let literals = LITERAL.captures_iter(text).flat_map(|found| {
        let path = found.get(1).or(found.get(2)).map_or("", |one| one.as_str());
        // The quotes may instead hold a command that starts with a path.
        let first_word = path.split_once(' ').map(|(word, _)| word);
        first_word.into_iter().chain([path]).map(str::to_owned)
    });
    let joined = JOINED.captures_iter(text).map(|found| {
        let names = found[1].split(['"', '\'']).skip(1).step_by(2);
        String::from_iter(names.flat_map(|name| ["/", name]))
    });
    literals.chain(joined).filter(|path| {
        let top = path.split('/').nth(1).unwrap_or_default();
        !top.is_empty() && !SYSTEM_DIRECTORIES.contains(&top)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_is_found_up_to_its_first_computed_part() {
        for (text, expected) in [
            ("root = '/scratch/study'", "/scratch/study"),
            ("f\"/scratch/run-{seed}/model.pt\"", "/scratch/run-"),
            ("'/mnt/fold_%d.pt' % fold", "/mnt/fold_"),
            ("'/mnt/My Scans/a'", "/mnt/My|/mnt/My Scans/a"),
            ("OUT=${SCRATCH:-/scratch}/$USER", "/scratch"),
            ("cp a /data/$USER/b >/data/log", "/data/|/data/log"),
            ("paths: [/a/b,/c]", "/a/b|/c"),
            ("--storage=sqlite:////data/study.db", "/data/study.db"),
            ("/données/été", "/données/été"),
            ("join(os.sep, 'scratch', 'runs', name)", "/scratch/runs"),
            ("Path(\"/\") / \"scratch\" / user", "/scratch"),
            ("https://example.org/a/b ../data a/b $HOME/c ~/d", ""),
            ("x = a / b + c /2; root + '/' + 'data'", ""),
            ("#!/bin/sh\ncat /proc/cpuinfo > /dev/null", ""),
        ] {
            let found = Vec::from_iter(super::starts_in(text));
            assert_eq!(found.join("|"), expected, "{text}");
        }
    }
}
