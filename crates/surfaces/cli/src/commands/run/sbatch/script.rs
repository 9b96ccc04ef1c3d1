//! Finds the batch script of a command, and the directives in it.

use std::path::Path;

use super::DIRECTIVE;

const MAX_SCRIPT_BYTES: u64 = 1 << 20;
/// The script is the program, or follows an interpreter and its flags.
const LEADING_WORDS: usize = 3;
/// A shell's options may have values, as in `bash -o pipefail -u job.sh`.
const SHELL_WORDS: usize = 7;

/// The text of the script that a command runs, and whether it names a shell for it.
pub(super) fn script_of(command: &[String], directory: &Path) -> Option<(String, bool)> {
    let read = |word: &String| {
        let path = directory.join(word);
        // Most words are not scripts.
        let is_small = path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= MAX_SCRIPT_BYTES);
        is_small.then(|| formats::text::read(&path).ok())?
    };
    // The shell may follow a prefix such as `env NAME=1`.
    let is_shell = |program: &String| {
        ["sh", "bash", "zsh", "dash", "ksh"]
            .contains(&program.rsplit('/').next().unwrap_or_default())
    };
    let shell = command.iter().take(SHELL_WORDS).position(is_shell);
    let leading = shell.map_or(LEADING_WORDS, |at| at + SHELL_WORDS);
    let script = command.iter().take(leading).find_map(read)?;
    Some((script, shell.is_some()))
}

/// sbatch starts a script by its first line, and a shell that is given the script does not read that line.
pub(super) fn shebang_note(script: &str) -> Option<String> {
    let line = script.lines().next()?.trim_end();
    let has_options = line.starts_with("#!") && line.contains(" -");
    has_options.then(|| format!("the options of `{line}` apply only if the script is the command, as in `muster run ./job.sh`"))
}

/// Options and their values, up to the first command as sbatch reads them.
pub(super) fn directives(script: &str) -> Vec<(String, String)> {
    let header = script
        .lines()
        .map(str::trim)
        .take_while(|line| is_of_header(line));
    let lines = header.filter_map(|line| line.strip_prefix(DIRECTIVE));
    let words =
        lines.flat_map(|line| shlex::split(line).unwrap_or_else(|| vec![line.trim().to_owned()]));
    let mut words = words.peekable();
    let mut found = Vec::new();
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            found.push((word, String::new()));
            continue;
        }
        let (name, value) = match word.starts_with("--") {
            true => word.split_once('=').unwrap_or((&word, "")),
            false => word.split_at_checked(2).unwrap_or((&word, "")),
        };
        let separate = words.next_if(|next| value.is_empty() && !next.starts_with('-'));
        found.push((
            name.to_owned(),
            separate.unwrap_or_else(|| value.to_owned()),
        ));
    }
    found
}

fn is_of_header(line: &str) -> bool {
    line.is_empty() || line.starts_with('#')
}

/// Names the directives below the first command, such as `set -e`, since that rule of sbatch is easy to miss.
pub(super) fn late_note(script: &str) -> Option<String> {
    let body = (script.lines().map(str::trim)).skip_while(|line| is_of_header(line));
    let late = Vec::from_iter(body.filter_map(|line| line.strip_prefix(DIRECTIVE).map(str::trim)));
    (!late.is_empty()).then(|| {
        format!(
            "{DIRECTIVE} ignored after the first command, as by sbatch: {}",
            late.join(", ")
        )
    })
}
