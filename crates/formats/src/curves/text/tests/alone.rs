//! Counters on a line of their own.

use super::{TextCurves, read};

fn blocks(form: &str, counters: &[i64]) -> String {
    let block = |counter: &i64| form.replace('N', &counter.to_string()) + "\nloss: 0.5\n";
    String::from_iter(counters.iter().map(block))
}

#[test]
fn a_counter_above_the_results_is_their_step() {
    for form in [
        "Epoch: N",
        "Episode: N",
        "Iteration: N",
        "iter = N",
        "Step: N",
        "Episode N",
        "---- Episode #N ----",
        "Generation N/500",
    ] {
        let expected = "loss@0=0.5 loss@100=0.5 loss@200=0.5";
        assert_eq!(read(&blocks(form, &[0, 100, 200])), expected, "{form}");
    }
}

#[test]
fn a_first_counter_that_looks_like_a_setting_gives_a_warning() {
    for form in ["Epoch: N", "Episode: N"] {
        let mut curves = TextCurves::new(false);
        let lines = blocks(form, &[100, 200, 300]);
        let points = lines.lines().flat_map(|line| curves.read(line));
        assert_eq!(
            Vec::from_iter(points.map(|point| point.step)),
            [0, 200, 300]
        );
        let warnings = String::from_iter(curves.warnings());
        assert!(warnings.contains("the counter 100 looked like a setting"));
    }
}

#[test]
fn a_setting_is_no_counter() {
    let lines = "iteration: 500\nepoch: 30\nloss 0.5\niteration: 500\nepoch: 30\nloss 0.25";
    assert_eq!(read(lines), "loss@0=0.5 loss@1=0.25");
}
