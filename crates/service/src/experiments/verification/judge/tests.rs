use super::*;

fn limits(every: f64) -> Limits {
    Limits {
        every,
        metrics: vec![("loose".to_owned(), 0.5)],
        ignored: vec!["time/*".to_owned(), "log.txt".to_owned()],
    }
}

fn judge(name: &str, first: &[(i64, f64)], second: &[(i64, f64)], every: f64) -> VerifiedMetric {
    metric(
        &(0, name.to_owned()),
        &first.to_vec(),
        &second.to_vec(),
        &limits(every),
    )
}

#[test]
fn the_same_bits_are_identical_also_where_they_are_no_numbers() {
    let points = [(0, 0.1), (1, f64::NAN), (2, f64::INFINITY), (3, -0.0)];
    let seen = judge("loss", &points, &points, 0.0);
    assert_eq!(seen.verdict, IDENTICAL);
    assert_eq!(seen.first_different_step, None);
    assert_eq!(seen.greatest_difference, "");
    // Two zeros of different sign are near, but not the same.
    assert_eq!(
        judge("loss", &[(0, 0.0)], &[(0, -0.0)], 0.0).verdict,
        DIFFERENT
    );
    assert_eq!(
        judge("loss", &[(0, 0.0)], &[(0, -0.0)], 1e-9).verdict,
        WITHIN
    );
}

#[test]
fn the_greatest_distance_and_the_first_difference_are_named_with_their_steps() {
    let first = [(0, 1.0), (10, 2.0), (20, 3.0), (30, 4.0)];
    let second = [(0, 1.0), (10, 2.0 + 1e-9), (20, 3.0 + 1e-6), (30, 4.0)];
    let seen = judge("loss", &first, &second, 1e-5);
    assert_eq!(seen.verdict, WITHIN);
    assert_eq!(seen.first_different_step, Some(10));
    assert_eq!(seen.greatest_at_step, Some(20));
    assert!(seen.greatest_difference.starts_with("0.00000"), "{seen:?}");
    assert_eq!(judge("loss", &first, &second, 1e-8).verdict, DIFFERENT);
    // One that is too far makes it different, whatever follows.
    let far = [(0, 9.0), (10, 2.0 + 1e-9), (20, 3.0), (30, 4.0)];
    assert_eq!(judge("loss", &first, &far, 1e-5).verdict, DIFFERENT);
}

#[test]
fn a_metric_may_have_a_tolerance_of_its_own_or_be_ignored() {
    assert_eq!(
        judge("loose", &[(0, 1.0)], &[(0, 1.4)], 0.0).verdict,
        WITHIN
    );
    assert_eq!(
        judge("tight", &[(0, 1.0)], &[(0, 1.4)], 0.0).verdict,
        DIFFERENT
    );
    assert_eq!(judge("time/epoch", &[(0, 1.0)], &[], 0.0).verdict, IGNORED);
}

#[test]
fn other_steps_other_numbers_of_points_and_no_numbers_are_different_and_say_so() {
    let seen = judge("loss", &[(0, 1.0), (1, 1.0)], &[(0, 1.0), (2, 1.0)], 1.0);
    assert_eq!(seen.verdict, DIFFERENT);
    assert_eq!(
        seen.note,
        "where the original has step 1 the repetition has 2"
    );
    let seen = judge("loss", &[(0, 1.0), (1, 1.0)], &[(0, 1.0)], 1.0);
    assert_eq!(
        (seen.verdict.as_str(), seen.note.as_str()),
        (DIFFERENT, "2 points, then 1")
    );
    assert_eq!(seen.first_different_step, Some(1));
    let seen = judge("loss", &[], &[(7, 1.0)], 1.0);
    assert_eq!(seen.note, "the original did not report it");
    let seen = judge("loss", &[(0, 1.0)], &[(0, f64::NAN)], 1.0);
    assert_eq!(seen.verdict, DIFFERENT);
    assert_eq!(seen.note, "one of them is no number at step 0");
    for (a, b) in [(1.0, f64::INFINITY), (f64::INFINITY, 1.0)] {
        let seen = judge("loss", &[(0, a)], &[(0, b)], 1e300);
        assert_eq!(seen.verdict, DIFFERENT, "{seen:?}");
    }
}

fn files(files: &[(&str, &str)]) -> BTreeMap<Key, String> {
    let file = |(path, hash): &(&str, &str)| ((0, (*path).to_owned()), (*hash).to_owned());
    files.iter().map(file).collect()
}

#[test]
fn the_verdict_is_that_of_the_worst_and_names_it() {
    let limits = limits(0.0);
    let same = outputs(
        &files(&[("model.pt", "aa")]),
        &files(&[("model.pt", "aa")]),
        &limits,
    );
    let good = [judge("loss", &[(0, 1.0)], &[(0, 1.0)], 0.0)];
    assert_eq!(verdict(None, &good, &same).0, IDENTICAL);
    let near = [judge("loose", &[(0, 1.0)], &[(0, 1.1)], 0.0)];
    assert_eq!(verdict(None, &near, &same).0, WITHIN);
    let mut of_rank = judge("loss", &[(0, 1.0)], &[(0, 2.0)], 0.0);
    of_rank.rank = 1;
    assert_eq!(
        verdict(None, &[of_rank], &same).1,
        "loss (rank 1) is different"
    );
    let original = files(&[("model.pt", "aa"), ("log.txt", "x"), ("only.txt", "b")]);
    let repeat = files(&[("model.pt", "ab"), ("log.txt", "y")]);
    let other = outputs(&original, &repeat, &limits);
    let (word, sentence) = verdict(None, &good, &other);
    assert_eq!(word, DIFFERENT);
    assert_eq!(
        sentence,
        "model.pt is different, and so are 1 more of 3; left out, and not shown to be the same: log.txt"
    );
    let end = Difference {
        what: "end".to_owned(),
        original: "finished".to_owned(),
        repeat: "exit code 3".to_owned(),
    };
    let (word, sentence) = verdict(Some(&end), &good, &same);
    assert_eq!(word, DIFFERENT);
    assert_eq!(sentence, "it ended otherwise: finished, then exit code 3");
    let ignored = outputs(&files(&[("log.txt", "x")]), &files(&[]), &limits);
    assert_eq!(verdict(None, &[], &ignored).0, NOTHING);
}

#[test]
fn a_time_is_a_timing_only_if_it_is_that_of_a_computation() {
    for name in [
        "time",
        "total_time",
        "val/epochTime",
        "mean_fit_time",
        "inference_time_s",
        "train_runtime",
    ] {
        assert!(is_timing(name), "{name}");
    }
    for name in ["survival_time", "val/surgery_duration", "reactionTime_mean"] {
        assert!(!is_timing(name), "{name}");
    }
}
