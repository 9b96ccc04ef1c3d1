//! What the ledger says of a session: everybody reads it, so it names no secret that a command line seems to hold.

use state_machine::OpenSession;
use types::SessionKind;

/// Stands for what is not said.
const HIDDEN: &str = "***";
/// What names of secrets have in them.
const SECRET_NAMES: [&str; 6] = ["secret", "token", "passw", "credential", "apikey", "auth"];

/// What a session is for, in a line.
pub(super) fn what(kind: &SessionKind) -> String {
    let mut line = match kind {
        SessionKind::Command { words, terminal } => {
            let with = terminal.as_ref().map_or("", |_| " with a terminal");
            format!("runs{with}: {}", without_secrets(&words.join(" ")))
        }
        SessionKind::Terminal(_) => "at its terminal".to_owned(),
        SessionKind::Port(port) => format!("connects to port {port}"),
    };
    if line.len() > OpenSession::MAX_WHAT_BYTES {
        line.truncate(line.floor_char_boundary(OpenSession::MAX_WHAT_BYTES - "…".len()));
        line.push('…');
    }
    line
}

fn without_secrets(line: &str) -> String {
    let mut said: Vec<String> = Vec::new();
    let mut is_value = false;
    for word in line.split_whitespace() {
        let hides = std::mem::take(&mut is_value) && !word.starts_with('-');
        said.push(match word.split_once('=') {
            _ if hides => HIDDEN.to_owned(),
            Some((name, _)) if names_secret(name) => format!("{name}={HIDDEN}"),
            None if word.starts_with('-') && names_secret(word) => {
                is_value = true;
                word.to_owned()
            }
            Some(_) | None => without_user(word),
        });
    }
    said.join(" ")
}

fn names_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let ends = |end: &str| name.ends_with(end);
    SECRET_NAMES.iter().any(|part| name.contains(part)) || ends("_key") || ends("-key")
}

/// An address without the name and password in it.
fn without_user(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else {
        return word.to_owned();
    };
    let end = rest.find('/').unwrap_or(rest.len());
    match rest[..end].rfind('@') {
        Some(at) => format!("{scheme}://{HIDDEN}{}", &rest[at..]),
        None => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(words: &[&str]) -> String {
        let words = words.iter().copied().map(str::to_owned).collect();
        what(&SessionKind::Command {
            words,
            terminal: None,
        })
    }

    #[test]
    fn the_ledger_names_the_command_and_no_secret_in_it() {
        assert_eq!(said(&["nvidia-smi", "-l", "1"]), "runs: nvidia-smi -l 1");
        let line = said(&[
            "sh",
            "-c",
            "HF_TOKEN=abc wandb login --api-key xyz --host=h",
        ]);
        assert_eq!(
            line,
            "runs: sh -c HF_TOKEN=*** wandb login --api-key *** --host=h"
        );
        let line = said(&["curl", "https://ann:pw@host/a@b", "--password", "-v"]);
        assert_eq!(line, "runs: curl https://***@host/a@b --password -v");
    }

    #[test]
    fn a_long_command_is_cut() {
        let line = said(&["ü".repeat(1_000).as_str()]);
        assert!(line.len() <= OpenSession::MAX_WHAT_BYTES && line.ends_with("ü…"));
    }
}
