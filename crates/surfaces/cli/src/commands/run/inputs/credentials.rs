//! Recognizes credentials among variables, and in a submitted `.env`.

use types::SourceTree;

use crate::capture::Capture;

/// A part of the name ends in one, as in `APIKEY` but not in `KEYPOINTS` or `MAX_TOKENS`.
const CREDENTIAL_WORDS: [&str; 9] = [
    "TOKEN",
    "KEY",
    "KEYS",
    "SECRET",
    "SECRETS",
    "PASSWORD",
    "PASSWD",
    "CREDENTIAL",
    "CREDENTIALS",
];

fn has_password(url: &str) -> bool {
    let login = url
        .split_once("://")
        .and_then(|(_, rest)| rest.split('/').next()?.rsplit_once('@'));
    login.is_some_and(|(login, _)| login.contains(':'))
}

pub(super) fn is_credential(name: &str, value: &str) -> bool {
    let mut parts = name.split(|letter: char| !letter.is_ascii_alphabetic());
    parts.any(|part| CREDENTIAL_WORDS.iter().any(|word| part.ends_with(word)))
        || has_password(value)
}

/// For a `.env` that git neither tracks nor ignores. It is submitted like any such file, because the code may load it.
///
/// `prefix` is the path of an included directory, or empty for the code.
pub(in super::super) fn dotenv_warning(code: &Capture, prefix: &str) -> Option<String> {
    let is_dotenv = |path: &&str| matches!(path.rsplit('/').next(), Some(".env" | ".env.local"));
    let lists = if prefix.is_empty() {
        ".gitignore or .musterignore"
    } else {
        ".musterignore"
    };
    code.captured_paths().filter(is_dotenv).find_map(|path| {
        let SourceTree::V1 { git, .. } = code.decoded_tree()?;
        let is_untracked = git.is_none_or(|git| git.untracked.iter().any(|other| other == path));
        let text = formats::text::read(&code.root.join(path)).unwrap_or_default(); // Then it has no variables.
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let fields = lines.filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let names = Vec::from_iter(fields.filter_map(|(name, value)| {
            let value = value.trim_matches([' ', '"', '\'']);
            (!value.is_empty() && is_credential(name, value)).then_some(name.trim())
        }));
        (is_untracked && !names.is_empty()).then(|| {
            format!(
                "{prefix}{path} is submitted with {}, which others can then read; add it to {lists}, and use `--secret`",
                api::abridged(&names)
            )
        })
    })
}
