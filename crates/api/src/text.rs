//! Wording that nodes and clients share.

/// A number with its noun, such as `1 file` or `2 files`.
#[must_use]
pub fn counted<N: std::fmt::Display>(number: N, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// The first few names, and how many more there are.
#[must_use]
pub fn abridged(names: &[impl AsRef<str>]) -> String {
    const NAMED: usize = 3;
    let first = Vec::from_iter(names.iter().take(NAMED).map(AsRef::as_ref)).join(", ");
    match names.len().saturating_sub(NAMED) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
