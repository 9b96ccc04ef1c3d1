//! Compares text files that are named like results, such as `predictions.txt`, without the lines that may hold a time. Pure.

use super::judge::{DIFFERENT, is_timing, words_of};

const RESULT_STEMS: &str =
    "pred result score metric sample generat hyp translat submission label answer";
const TIME_WORDS: &str = "time took elapsed eta duration runtime s sec secs second seconds ms min minutes h hours pid host id memory mb gb";

pub(super) fn is_result(path: &str) -> bool {
    let words = words_of(path.rsplit('/').next().unwrap_or(path));
    let has_stem = |word: &String| RESULT_STEMS.split(' ').any(|stem| word.starts_with(stem));
    path.ends_with(".txt") && words.iter().any(has_stem) && !words.iter().any(|word| word == "log")
}

/// Whether a line has a duration, a time of day, a date, a path or an id.
fn may_describe_run(line: &str) -> bool {
    let digits = line.replace(|letter: char| letter.is_ascii_digit(), "0");
    let is_long_integer = |word: &str| word.len() >= 8 && word.bytes().all(|byte| byte == b'0');
    let is_of_time = |word: &String| TIME_WORDS.split(' ').any(|known| known == word);
    ["0:00", "0000-00-00"]
        .iter()
        .any(|form| digits.contains(form))
        || digits
            .split([' ', '\t', '_', '-', '='])
            .any(is_long_integer)
        || line.contains('/') && line.contains(char::is_alphabetic)
        || digits.split(['0', ' ']).any(is_timing)
        || words_of(&digits.replace('0', " ")).iter().any(is_of_time)
}

/// None if only such lines differ.
pub(super) fn verdict(original: &str, repeat: &str) -> Option<&'static str> {
    let results = |text| str::lines(text).filter(|line| !may_describe_run(line));
    results(original).ne(results(repeat)).then_some(DIFFERENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_makes_a_text_different_and_a_time_does_not() {
        for (form, expected) in [
            ("0.12345678901N", Some(DIFFERENT)),
            ("took 1.Ns\ncase 1 class N", Some(DIFFERENT)),
            ("acc 0.5\nepochTime 1.N", None),
            ("10:00:0N acc 0.5", None),
            ("run_179844452N\nsaved in runs/N\n1.Nms", None),
        ] {
            let [original, repeat] = ["1", "2"].map(|digit| form.replace('N', digit));
            assert_eq!(verdict(&original, &repeat), expected, "{form}");
        }
        let names = ["a/test_preds.txt", "results/log.txt", "result_log.txt"];
        assert_eq!(names.map(is_result), [true, false, false]);
    }
}
