//! One spelling for the letters and signs of a line.

/// In lower case, with ASCII in place of the full-width characters of East Asian text.
pub(in crate::curves) fn normalized(line: &str) -> String {
    if line.is_ascii() {
        let lower = line.to_ascii_lowercase();
        return if lower.contains('^') {
            lower.replace("r^2", "r2")
        } else {
            lower
        };
    }
    let narrow = |letter: char| match letter {
        '！'..='～' => {
            char::from_u32(u32::from(letter) - 0xFEE0).expect("that block mirrors ASCII")
        }
        '²' => '2',
        '\u{2212}' => '-',
        '【' => '[',
        '】' => ']',
        _ => letter,
    };
    let line = String::from_iter(line.replace('，', ", ").chars().map(narrow));
    line.to_ascii_lowercase().replace("r^2", "r2")
}
