//! The line that Hydra's basic launcher prints before each trial of a multirun.

use std::sync::LazyLock;

use regex::bytes::Regex;

/// The offsets at which such lines start.
pub fn trial_starts(output: &[u8]) -> impl Iterator<Item = usize> {
    static START: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?-u)HYDRA[^\n]{0,16}\t#\d+ : ").expect("the tests compile it")
    });
    // Most jobs never compile it.
    let has_mark = output.contains(&b'\t') && output.contains(&b'#');
    let found = has_mark
        .then(|| START.find_iter(output))
        .into_iter()
        .flatten();
    found.map(|found| {
        let before = &output[..found.start()];
        before
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_trial_starts_with_its_line_also_in_colour() {
        let output = "[HYDRA] \t#0 : a=1\nloss #1\n[\u{1b}[35mHYDRA\u{1b}[0m] \t#1 : a=2\n";
        assert_eq!(
            Vec::from_iter(super::trial_starts(output.as_bytes())),
            [0, 26]
        );
    }
}
