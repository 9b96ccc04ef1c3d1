//! In what forms programs print a secret.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};

/// The text line by line, as JSON, Python and URLs write it, and as base64, also inside of a longer text. None has a
/// line's end.
pub(super) fn forms(value: &str) -> Vec<String> {
    let mut forms = Vec::new();
    for line in value.lines().map(str::trim) {
        forms.push(line.to_owned());
        forms.push(line.replace('\\', "\\\\"));
        forms.push(line.replace('\\', "\\\\").replace('"', "\\\""));
        forms.push(percent(line, b"-._~"));
        forms.push(percent(line, b"-._~/"));
        forms.push(percent(line, b"-._~ ").replace(' ', "+"));
    }
    forms.extend(encoded(value));
    // An index or a repository with its login: what is sent is the password alone.
    if let Some(password) = password_of(value) {
        let plain = decoded(password);
        forms.extend(encoded(&plain));
        forms.extend([password.to_owned(), plain]);
    }
    forms
}

/// As base64: alone, and where it stands at any place of a longer text.
fn encoded(value: &str) -> Vec<String> {
    let mut forms = vec![
        STANDARD.encode(value),
        STANDARD_NO_PAD.encode(value),
        URL_SAFE.encode(value),
        URL_SAFE_NO_PAD.encode(value),
    ];
    for before in 0..3 {
        // A letter stands for 6 bits: those that it has from the value alone are always the same.
        let (start, end) = (
            (before * 8_usize).div_ceil(6),
            (before + value.len()) * 8 / 6,
        );
        let text = [&[0; 3][..before], value.as_bytes()].concat();
        for engine in [&STANDARD_NO_PAD, &URL_SAFE_NO_PAD] {
            forms.extend(engine.encode(&text).get(start..end).map(str::to_owned));
        }
    }
    forms
}

/// Letters, digits and `kept` stay, the rest is written as `%2F`.
fn percent(text: &str, kept: &[u8]) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            byte if byte.is_ascii_alphanumeric() || kept.contains(&byte) => {
                encoded.push(char::from(byte));
            }
            byte => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}

/// `b` of `https://a:b@host/path`.
fn password_of(value: &str) -> Option<&str> {
    let (_scheme, rest) = value.split_once("://")?;
    let host = rest.split('/').next().unwrap_or_default();
    let (login, _host) = host.rsplit_once('@')?;
    let (_user, password) = login.split_once(':').unwrap_or(("", login));
    Some(password)
}

/// With `%2F` as what it stands for.
fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let digits = after.get(..2).and_then(|two| std::str::from_utf8(two).ok()); // cut: no code
        let code = digits.filter(|_| *first == b'%');
        let code = code.and_then(|two| u8::from_str_radix(two, 16).ok()); // no digits: no code
        bytes.push(code.unwrap_or(*first));
        rest = if code.is_some() { &after[2..] } else { after };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
