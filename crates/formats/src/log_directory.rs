//! The names that training scripts give to their log directories.

use std::sync::LazyLock;

use regex::Regex;

/// A path with `*` for what differs each time a script starts.
#[must_use]
pub fn pattern_of(path: &str) -> String {
    pattern_where(path, |_| true)
}

/// The same for only those dates, times and versions that `is_changing` accepts.
pub fn pattern_where(path: &str, is_changing: impl Fn(&str) -> bool) -> String {
    static CHANGING: LazyLock<Regex> = LazyLock::new(|| {
        let parts = [
            // Lightning.
            r"version_[0-9]+",
            // The default of `SummaryWriter`: the time, the host, and then any comment.
            r"[A-Z][a-z]{2}[0-9]{2}_[0-9-]{8}(_[^_/]+_)?",
            // A date, a time of day, or both.
            r"20[0-9]{2}[-_.]?[01][0-9][-_.]?[0-3][0-9]([-_T ]?[0-2][0-9]([-_:]?[0-5][0-9]){1,2}(\.[0-9]+)?)?",
            r"[0-2][0-9][-:][0-5][0-9][-:][0-5][0-9]",
            // Unix time.
            r"1[0-9]{9,}(\.[0-9]+)?",
        ];
        Regex::new(&parts.join("|")).expect("a constant pattern")
    });
    let replace = |found: &regex::Captures<'_>| match is_changing(&found[0]) {
        true => "*".to_owned(),
        false => found[0].to_owned(),
    };
    CHANGING.replace_all(path, replace).into_owned()
}

/// Whether two names differ only in a small number, as `fold2/loss` and `fold1/loss` do. Times have more digits.
#[must_use]
pub fn is_later_sibling(name: &str, other: &str) -> bool {
    let split = |name: &str| name.chars().partition::<String, _>(char::is_ascii_digit);
    let ((number, words), (other_number, other_words)) = (split(name), split(other));
    let has_same_tag = name.rsplit('/').next() == other.rsplit('/').next();
    has_same_tag
        && words == other_words
        && number.len() < 6
        && (number.len(), number) > (other_number.len(), other_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_removed_and_settings_stay() {
        for (path, pattern) in [
            ("lightning_logs/version_12", "lightning_logs/*"),
            ("runs/Dec28_23-27-01_gpu-3_fold0", "runs/*fold0"),
            ("fold0_20261228-232701", "fold0_*"),
            ("outputs/2026-12-28/23-27-01", "outputs/*/*"),
            ("cartpole__1__1798444527", "cartpole__1__*"),
            ("lr0.000001_layers_64_32_16", "lr0.000001_layers_64_32_16"),
        ] {
            assert_eq!(pattern_of(path), pattern);
        }
    }
}
