//! A logging prefix changes neither names nor steps.

use super::read;
use crate::curves::text::TextCurves;

/// `#` is the epoch.
const PREFIXES: [&str; 19] = [
    "04 Jan 18:53    INFO ",
    "Mon Jan  4 18:53:2# 2027 ",
    "01/04 06:53:2# PM ",
    "I0104 18:53:20.566 14023 main.py:40] ",
    "[01/04 18:53:20 d2.engine]: ",
    "01/04/2027 18:53:20 - INFO - __main__ - ",
    "2027-01-04 18:53:20.566 | INFO     | __main__:main:40 - ",
    "[2027-01-04 18:53:20 swin](main.py 40): INFO ",
    "2027-01-04 18:53:20,566 P2 INFO ",
    "2027-01-04 18:53:20,566 Thread-# INFO ",
    "18:53:20 MainProcess INFO ",
    "(worker pid=4312) ",
    "(train_fn pid=4312) ",
    "2027-01-04 18:53:20.566 | INFO     | __main__:train:4# - ",
    "[rank0]: ",
    "Jan04_18-53-2# ",
    "2027-01-04_18-53-2# ",
    "20270104T18532# ",
    "270104 18:53:2# ",
];

#[test]
fn counters_in_brackets_or_with_spaces_are_whole_and_an_average_model_has_its_own_names() {
    for (lines, expected) in [
        (
            "Train: [1][5/10]\tloss 0.5\nTrain: [2][5/10]\tloss 0.25",
            "loss@5=0.5 loss@15=0.25",
        ),
        (
            "step 1 500 loss 0.5\nstep 3 000 loss 0.25",
            "loss@1500=0.5 loss@3000=0.25",
        ),
        (
            "epoch 1\n * EMA Acc@1 47.5 Acc@5 59.5",
            "ema_acc@1@1=47.5 ema_acc@5@1=59.5",
        ),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn an_indented_result_below_a_counter_and_less_common_names_count() {
    for (lines, expected) in [
        (
            "Iteration: 1\n Loss: 0.5\nIteration: 2\n Loss: 0.25",
            "loss@1=0.5 loss@2=0.25",
        ),
        (
            "final classification rate: 0.75",
            "final_classification_rate@0=0.75",
        ),
        ("epoch 2 C-index 0.75", "c-index@2=0.75"),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn another_field_does_not_rename_the_results() {
    for field in [
        "| best epoch 1 |",
        "(best epoch 1)",
        ", best_epoch: 1,",
        "| eval time 1.5s |",
        "| valid samples 200 |",
        "[exp test_run_3]",
        "[test_run_3]",
        "run=dev",
    ] {
        let lines = format!("Epoch 2 {field} loss 0.5\nEpoch 3 {field} loss 0.25");
        assert_eq!(read(&lines), "loss@2=0.5 loss@3=0.25", "{field}");
    }
    assert_eq!(
        read("Epoch 1 | train time 9s | loss 0.5\nEpoch 1 | val time 1s | loss 0.75"),
        "loss@1=0.5 val/loss@1=0.75"
    );
}

#[test]
fn results_and_headings_are_read_after_any_prefix() {
    let log = |prefix: &str| {
        let lines = "Epoch #\ntrain loss: 0.#1\nValidation:\nacc: 0.#2\nTest result:\nacc: 0.#3";
        let lines = String::from_iter(lines.lines().map(|line| format!("{prefix}{line}\n")));
        lines.replace('#', "1") + &lines.replace('#', "2")
    };
    let expected = read(&log(""));
    let wrong = PREFIXES.map(|prefix| (prefix, read(&log(prefix))));
    let wrong = Vec::from_iter(wrong.iter().filter(|(_, points)| *points != expected));
    assert!(wrong.is_empty(), "{expected}: {wrong:#?}");
}

#[test]
fn single_points_whose_names_differ_in_a_number_get_a_warning() {
    for (form, count) in [("E# loss 0.#", 1), ("top#_acc 0.#", 0)] {
        let mut curves = TextCurves::new(false);
        for number in ["1", "2", "3", "4"] {
            curves.read(&form.replace('#', number));
        }
        assert_eq!(curves.warnings().count(), count, "{form}");
    }
}

#[test]
fn a_unix_time_that_became_the_step_gets_a_warning() {
    for (form, count) in [
        ("[179900000#] loss 0.#", 1),
        ("179900000#123 loss 0.#", 1),
        ("step #000000000 loss 0.#", 0),
    ] {
        let mut curves = TextCurves::new(false);
        for number in ["1", "2", "3"] {
            curves.read(&form.replace('#', number));
        }
        assert_eq!(curves.warnings().count(), count, "{form}");
    }
}

#[test]
fn a_final_test_has_its_own_curve_under_any_heading() {
    for (validation, test) in [
        ("Validation:", "Test (900 samples):"),
        (
            "Validation:",
            "Test results for model A on cifar10, seed 1:",
        ),
        ("Running val evaluation", "Running test evaluation"),
        ("验证集结果：", "测试集结果："),
    ] {
        let log =
            format!("epoch 1 loss 2\n{validation}\nacc: 0.5\nepoch 2 loss 1\n{test}\nacc: 0.75");
        assert_eq!(read(&log), "loss@1=2 acc@1=0.5 loss@2=1 test/acc@2=0.75");
    }
}
