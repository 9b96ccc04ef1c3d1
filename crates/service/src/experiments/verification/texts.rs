//! Compares text files that are named like results, such as `predictions.txt`, without the lines that may hold a time. Pure.

use super::judge::{DIFFERENT, is_timing, words_of};

const RESULT_STEMS: &str = "pred result score metric sample generat hyp translat submission label answer weight coef model";
const TIME_WORDS: &str = "time took elapsed eta duration runtime s sec secs second seconds ms min minutes h hours pid host id memory mb gb";

pub(super) fn is_result(path: &str) -> bool {
    let words = words_of(path.rsplit('/').next().unwrap_or(path));
    let has_stem = |word: &String| RESULT_STEMS.split(' ').any(|stem| word.starts_with(stem));
    (path.ends_with(".txt") || words == ["model"] || words == ["weights"])
        && words.iter().any(has_stem)
        && !words.iter().any(|word| word == "log")
}

fn is_path(word: &str) -> bool {
    word.contains('/') && word.contains(char::is_alphabetic)
}

/// Whether a line has a duration, a rate, a time of day, a date or an id.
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
        || digits.split(['0', ' ']).any(is_timing)
        || words_of(&digits.replace('0', " ")).iter().any(is_of_time)
}

/// A line without its paths, which may name the run. `None` if the rest may describe the run too.
fn result_in(line: &str) -> Option<String> {
    let words = line.split_inclusive([' ', '\t', ',', ';', ':', '=']);
    // `it/s` is a unit.
    let rest = String::from_iter(words.filter(|word| !is_path(word) || is_rate(word)));
    (!may_describe_run(&rest)).then_some(rest)
}

fn is_rate(word: &str) -> bool {
    let word = word.trim_matches(|letter: char| !letter.is_alphabetic());
    word.split('/')
        .any(|part| ["s", "sec", "ms", "min", "h"].contains(&part))
}

/// None if only paths and such lines differ.
pub(super) fn verdict(original: &str, repeat: &str) -> Option<&'static str> {
    let results = |text| str::lines(text).filter_map(result_in);
    results(original).ne(results(repeat)).then_some(DIFFERENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_model_is_a_result_also_as_text_or_without_an_extension() {
        for path in ["out/weights.txt", "lgb_model.txt", "model"] {
            assert!(is_result(path), "{path}");
        }
        assert!(!is_result("model_log.txt") && !is_result("latest_model"));
    }

    #[test]
    fn a_result_makes_a_text_different_and_a_time_does_not() {
        for (form, expected) in [
            ("0.12345678901N", Some(DIFFERENT)),
            ("took 1.Ns\ncase 1 class N", Some(DIFFERENT)),
            ("img/a.png 0.5N", Some(DIFFERENT)),
            ("data/id/s1.png,0.5N", Some(DIFFERENT)),
            ("val/acc: 0.5N", Some(DIFFERENT)),
            ("speed 1N.5 img/s\n2N.1it/s\n/tmp/aN/b.png 0.5", None),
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
