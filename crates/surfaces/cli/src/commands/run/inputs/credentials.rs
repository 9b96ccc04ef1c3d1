//! Recognizes credentials among variables, and in submitted files.

use std::ops::RangeInclusive;
use std::path::Path;

use crate::capture::Capture;
use crate::environment::Library;

const MAX_FILE_BYTES: u64 = 64 << 10;
const MAX_WARNINGS: usize = 5;
/// Of the files whose names do not suggest credentials, only so many near the root are read.
const MAX_OTHER_FILES: usize = 200;
/// How the keys of Hugging Face, GitHub, GitLab, `OpenAI`, Anthropic and AWS start, and how many characters follow.
const KEY_FORMATS: [(&str, RangeInclusive<usize>); 8] = [
    ("hf_", 34..=34),
    ("ghp_", 36..=36),
    ("github_pat_", 82..=82),
    ("glpat-", 20..=99),
    ("sk-proj-", 40..=200),
    ("sk-ant-", 40..=200),
    ("AKIA", 16..=16),
    ("ASIA", 16..=16),
];
const MIN_KEY_BYTES: usize = 16;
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
/// As in `KEY_DIM` and `TOKEN_LENGTH`.
const SETTING_ENDINGS: [&str; 6] = ["_DIM", "_SIZE", "_LEN", "_LENGTH", "_COUNT", "_COLUMN"];

fn has_password(url: &str) -> bool {
    let login = url
        .split_once("://")
        .and_then(|(_, rest)| rest.split('/').next()?.rsplit_once('@'));
    login.is_some_and(|(login, _)| login.contains(':'))
}

pub(super) fn is_credential(name: &str, value: &str) -> bool {
    let mut parts = name.split(|letter: char| !letter.is_ascii_alphabetic());
    let is_setting = SETTING_ENDINGS.iter().any(|end| name.ends_with(end));
    !is_setting && parts.any(|part| CREDENTIAL_WORDS.iter().any(|word| part.ends_with(word)))
        || has_password(value)
}

/// Whether a file of this name commonly holds credentials. Other settings have too many harmless `token`s and `key`s.
fn may_hold_credentials(name: &str) -> bool {
    const WORDS: &str = "env envrc netrc pgpass pypirc token kaggle clearml secret secrets credentials pem key rsa ecdsa ed25519";
    const EXTENSIONS: &str = "env json yaml yml toml ini cfg conf txt pem key sh";
    const HARMLESS: &str = "example sample template dist pub";
    let words = Vec::from_iter(name.split(['.', '_', '-']));
    let has = |list: &str| list.split(' ').any(|word| words.contains(&word));
    let is_of_settings = name.starts_with('.')
        || (name.rsplit_once('.'))
            .is_none_or(|(_, end)| EXTENSIONS.split(' ').any(|known| known == end));
    (has(WORDS) || words.starts_with(&["service", "account"])) && is_of_settings && !has(HARMLESS)
}

/// Whether a value is long and random, as keys are under any name.
fn is_key(value: &str) -> bool {
    let is_random = |part: &str| {
        part.len() >= MIN_KEY_BYTES
            && part.contains(char::is_numeric)
            && part.contains(char::is_alphabetic)
    };
    !value.starts_with(['/', '.', '~'])
        && value
            .split(|letter: char| !letter.is_ascii_alphanumeric())
            .any(is_random)
}

/// What a file of any name holds, if that is a credential in a well-known format.
fn known_credential(text: &str) -> Option<&'static str> {
    const MIN_PEM_LINE_BYTES: usize = 64;
    let is_base64 = |letter: char| letter.is_ascii_alphanumeric() || "+/".contains(letter);
    let has_private_key = text
        .split_once("PRIVATE KEY-----")
        .is_some_and(|(_, body)| {
            (body.split(|letter| !is_base64(letter))).any(|line| line.len() >= MIN_PEM_LINE_BYTES)
        });
    let is_token = |word: &str| {
        KEY_FORMATS.iter().any(|(start, length)| {
            let rest = word.strip_prefix(start).unwrap_or_default();
            length.contains(&rest.len())
                && rest.contains(|letter: char| letter.is_ascii_uppercase())
        })
    };
    let mut words =
        text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_-".contains(letter));
    match has_private_key {
        true => Some("a private key"),
        false => words.any(is_token).then_some("a key"),
    }
}

/// The names of the credentials that have a value in the file `path`, which has lines or JSON of names and values.
fn credentials_in<'a>(path: &str, text: &'a str) -> Vec<&'a str> {
    if text.contains("PRIVATE KEY-----") {
        return vec!["a private key"];
    } else if path.ends_with("pgpass") && text.contains(':') {
        return vec!["a password"];
    } else if !text.trim().contains([' ', '\n', '=', ':']) && is_key(text) {
        return vec!["a key"];
    }
    let name = path.rsplit('/').next().unwrap_or(path);
    let has_only_secrets = name.contains("secret") || name.contains("credential");
    let lines = text.lines().map(str::trim);
    let lines = lines.filter(|line| !line.starts_with('#'));
    let fields = lines
        .flat_map(|line| line.split([',', '{']))
        .filter_map(|field| {
            let of_netrc = || Some(("password", field.split_once("password ")?.1));
            let field = field.trim_start_matches("export ");
            field.split_once(['=', ':']).or_else(of_netrc)
        });
    let fields =
        fields.map(|(name, value)| [name, value].map(|text| text.trim_matches([' ', '"', '\''])));
    fields
        .filter(|[name, value]| {
            let name = name.to_uppercase();
            let last = name.rsplit(['_', '-']).next().unwrap_or_default();
            let is_secret = has_only_secrets
                || is_credential(&name, value)
                || ["PASS", "PW", "PWD", "AUTH", "WEBHOOK"].contains(&last)
                || is_key(value);
            is_secret && !value.is_empty() && !value.starts_with('$')
        })
        .map(|[name, _]| name)
        .collect()
}

/// For the files with credentials that git neither tracks nor ignores. They are submitted like any such file, because jobs that
/// load them must keep working.
///
/// `prefix` is the path of an included directory, or empty for the code.
pub(in super::super) fn credential_warnings(code: &Capture, prefix: &str) -> Vec<String> {
    warnings_of(&code.root, &code.untracked_paths(), prefix)
}

/// The same for the packages beside the checkout whose source is submitted.
pub(super) fn library_credential_warnings(libraries: &[Library]) -> impl Iterator<Item = String> {
    libraries.iter().flat_map(|library| {
        let prefix = format!("{}/", library.directory.display());
        warnings_of(&library.directory, &library.untracked, &prefix)
    })
}

fn warnings_of(root: &Path, paths: &[String], prefix: &str) -> Vec<String> {
    let is_suspect = |path: &str| may_hold_credentials(path.rsplit('/').next().unwrap_or(path));
    let (suspects, mut others): (Vec<_>, Vec<_>) =
        (paths.iter().map(String::as_str)).partition(|path| is_suspect(path));
    others.sort_by_cached_key(|path| path.matches('/').count());
    others.truncate(MAX_OTHER_FILES);

    let lists = match prefix {
        "" => ".gitignore or .musterignore",
        _ => ".musterignore",
    };
    let warning_of = |path: &str| {
        let file = root.join(path);
        file.metadata()
            .into_iter()
            .find(|found| found.is_file() && found.len() <= MAX_FILE_BYTES)?;
        let text = formats::text::read(&file).unwrap_or_default(); // Then it has no credentials.
        let mut names = match is_suspect(path) {
            true => credentials_in(path, &text),
            false => Vec::new(),
        };
        names.extend(known_credential(&text).filter(|_| names.is_empty()));
        (!names.is_empty()).then(|| {
            format!(
                "{prefix}{path} is submitted with {}, which others can then read; add it to {lists}, and use `--secret`",
                api::abridged(&names)
            )
        })
    };
    let warnings = suspects.into_iter().chain(others).filter_map(warning_of);
    warnings.take(MAX_WARNINGS).collect()
}
