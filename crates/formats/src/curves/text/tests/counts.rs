//! Notations of counters and their totals.

use super::read;
use crate::curves::lines::{Line, LineMetrics};

#[test]
fn a_total_has_the_notations_of_its_counter() {
    for total in [
        "2000", "2k", "2K", "2,000", "2_000", "2 000", "2e3", "0.002M",
    ] {
        let text =
            format!("epoch 1 step 1500/{total} loss 0.5\nepoch 2 step 1000/{total} loss 0.25");
        assert_eq!(read(&text), "loss@1500=0.5 loss@3000=0.25", "{total}");
    }
}

#[test]
fn a_multiplier_may_follow_a_space() {
    for (line, expected) in [
        ("step 2 k | loss 0.5", "loss@2000=0.5"),
        ("step 4 million loss 0.5", "loss@4000000=0.5"),
        ("step 2 k 5 loss 0.5", "loss@2=0.5"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_named_step_may_equal_its_total() {
    assert_eq!(read("step 100/100 loss 0.5"), "loss@100=0.5");
}

#[test]
fn ep_counts_episodes_beside_an_epoch() {
    let lines = [("800", 4), ("1K", 5), ("1K", 6), ("2K", 8)]
        .map(|(step, episodes)| format!("step:{step} smpl:8K ep:{episodes} epch:0.40 loss:0.5\n"));
    let expected = "loss@800=0.5 loss@1000=0.5 loss@1000=0.5 loss@2000=0.5";
    assert_eq!(read(&lines.concat()), expected);
}

#[test]
fn the_step_of_a_pattern_may_be_abbreviated() {
    let pattern = r"(?<step>\S+) (?<x>\S+)".parse().unwrap();
    let mut metrics = LineMetrics::only_patterns(vec![pattern]);
    for line in ["1K 0.5", "1.1k 0.5", "2M 0.5"] {
        metrics.read(Line::plain(line));
    }
    let steps = metrics
        .take(u64::MAX)
        .into_iter()
        .map(|(point, _)| point.step);
    assert_eq!(Vec::from_iter(steps), [1_000, 1_100, 2_000_000]);
}

#[test]
fn less_common_counters_and_separators_are_read() {
    for (lines, expected) in [
        (
            "Epoch:  9 / 10 | loss - 0.5 | val_loss - 0.75",
            "loss@9=0.5 val_loss@9=0.75",
        ),
        ("grad_step = 000004, loss = 0.5", "loss@4=0.5"),
        ("nb_epoch: 3 , train_loss: 0.5", "train_loss@3=0.5"),
        (
            "---Round number: 0---\nloss: 0.5\n---Round number: 5---\nloss: 0.25",
            "loss@0=0.5 loss@5=0.25",
        ),
    ] {
        assert_eq!(read(lines), expected);
    }
}
