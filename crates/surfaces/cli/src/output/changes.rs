//! `muster show --diff`: where code was taken from, and how it differed from there.

use api::{FileDifference, SourceChanges};

use super::amounts::plain;
use super::look::{Look, Mood};

/// Digits of a commit that are shown.
const COMMIT_DIGITS: usize = 12;
/// The line after which git writes a binary file as text that says nothing to people.
const BINARY: &str = "GIT binary patch";

/// Lines about the commit and what belongs to it, and the differences as a patch.
pub(crate) fn changes(view: &SourceChanges, look: &Look) -> (String, String) {
    let id = plain(&view.experiment);
    if view.commit.is_empty() && view.diff.is_empty() && view.untracked.is_empty() {
        let text = format!(
            "the code of {id} is from no commit: `muster compare` shows how it differs from another"
        );
        return (text, String::new());
    }
    let short = |commit: &str| plain(commit.get(..COMMIT_DIGITS).unwrap_or(commit));
    let mut lines = vec![match view.commit.as_str() {
        "" => format!("{id} ran code of a repository without commits"),
        commit => format!("{id} ran commit {}", short(commit)),
    }];
    for (what, value) in [(" of branch ", &view.branch), (", remote ", &view.remote)] {
        if !value.is_empty() {
            lines[0].push_str(&format!("{what}{}", plain(value)));
        }
    }
    for inner in &view.repositories {
        let there = if inner.checked_out {
            ""
        } else {
            ", not checked out: it was empty"
        };
        let (path, commit) = (plain(&inner.path), short(&inner.commit));
        lines.push(format!("with {path} at {commit}{there}"));
    }
    for path in &view.lfs_missing {
        lines.push(format!(
            "with only the pointer of {} (Git LFS)",
            plain(path)
        ));
    }
    for file in view.untracked.iter().filter(|file| !file.note.is_empty()) {
        lines.push(format!(
            "with {}, not in git: {}",
            plain(&file.path),
            plain(&file.note)
        ));
    }
    if view.more > 0 {
        lines.push(format!("with {} more files that are not in git", view.more));
    }
    let cut = view
        .diff_bytes
        .saturating_sub(whole_files(view).len() as u64);
    if cut > 0 {
        lines.push(format!(
            "the patch is incomplete: the last {cut} bytes of the changes to tracked files are left out"
        ));
    }
    if view.diff.contains(char::REPLACEMENT_CHARACTER) {
        let warning = "the patch has U+FFFD, which may stand for bytes that are not UTF-8; such a file is not restored exactly";
        lines.push(warning.to_owned());
    }
    if view.diff.is_empty() && view.untracked.is_empty() {
        lines.push("nothing was changed".to_owned());
    }
    (lines.join("\n"), patch(view, look))
}

/// Without the file in which a long diff was cut, since `git apply` would reject the whole patch.
fn whole_files(view: &SourceChanges) -> &str {
    match view.diff_bytes > view.diff.len() as u64 {
        true => &view.diff[..view.diff.rfind("\ndiff --git ").map_or(0, |at| at + 1)],
        false => &view.diff,
    }
}

/// What `git apply` takes, unless it is for eyes.
fn patch(view: &SourceChanges, look: &Look) -> String {
    let is_for_eyes = look.color || look.width.is_some();
    let untracked = view.untracked.iter();
    let added = untracked.map(|FileDifference { path, diff, .. }| match diff.as_str() {
        "" => String::new(),
        diff => format!("diff --git a/{path} b/{path}\nnew file mode 100644\n{diff}"),
    });
    let whole = [whole_files(view).to_owned()]
        .into_iter()
        .chain(added)
        .collect::<String>();
    if !is_for_eyes {
        return whole;
    }
    let mut text = String::new();
    let mut is_binary = false;
    for line in whole.lines() {
        is_binary &= !line.starts_with("diff --git ");
        if is_binary {
            continue;
        }
        is_binary = line == BINARY;
        // Tabs are part of code; whatever else steers a terminal is not.
        let shown = line.split('\t').map(plain).collect::<Vec<_>>().join("\t");
        let shown = match line.as_bytes().first() {
            _ if is_binary => "(binary)".to_owned(),
            Some(b'+') => look.paint(Mood::Good, &shown),
            Some(b'-') => look.paint(Mood::Bad, &shown),
            _ => shown,
        };
        text.push_str(&shown);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_is_exact_for_programs_and_readable_for_people() {
        let view = SourceChanges {
            experiment: "0a1b2c3d".into(),
            commit: "0123456789abcdef".into(),
            branch: "main".into(),
            diff:
                "diff --git a/x b/x\nGIT binary patch\nliteral 1\nIcmZ\n\ndiff --git a/y b/y\n+1\ndiff --git a/z b/z\n+cut"
                    .into(),
            diff_bytes: 200,
            untracked: vec![FileDifference {
                path: "new.py".into(),
                change: "added".into(),
                diff: "--- /dev/null\n+++ b/new.py\n@@ -0,0 +1,1 @@\n+a\n".into(),
                note: String::new(),
            }],
            ..SourceChanges::default()
        };
        let (head, exact) = changes(&view, &Look::plain_at(0));
        assert!(
            head.starts_with("0a1b2c3d ran commit 0123456789ab of branch main"),
            "{head}"
        );
        assert!(exact.contains("IcmZ") && exact.contains("new file mode 100644\n--- /dev/null"));
        assert!(exact.contains("+1\ndiff --git a/new.py") && head.contains("incomplete"));
        let eyes = Look {
            width: Some(80),
            ..Look::plain_at(0)
        };
        let (_, shown) = changes(&view, &eyes);
        assert!(
            shown.contains("(binary)\ndiff --git a/y") && !shown.contains("IcmZ"),
            "{shown}"
        );
    }
}
