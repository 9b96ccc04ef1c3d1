//! Wording that nodes and clients share.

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
