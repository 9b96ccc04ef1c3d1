use super::super::TextCurves;

/// The steps of `val_loss`, and the number of warnings.
fn steps_of(lines: &str) -> (Vec<i64>, usize) {
    let mut curves = TextCurves::new(false);
    let points = lines.lines().flat_map(|line| curves.read(line));
    let steps = points
        .filter(|point| point.tag == "val_loss")
        .map(|point| point.step);
    (steps.collect(), curves.warnings().count())
}

/// Four epochs, in each of which `remark` names an epoch at the distance `offset`.
fn with_remark(start: &str, remark: &str, offset: i64) -> (Vec<i64>, usize) {
    let epochs = (1..=4_i64).map(|epoch| {
        let start = start.replace('#', &epoch.to_string());
        let remark = remark.replace('#', &(epoch + offset).max(0).to_string());
        format!("{start}\n{remark}\nval loss 0.5\n")
    });
    steps_of(&String::from_iter(epochs))
}

#[test]
fn a_remark_on_another_epoch_moves_no_result() {
    for start in [
        "Epoch #: train loss 0.5",
        "Epoch #\ntrain loss 0.5",
        "Running epoch #",
    ] {
        for (remark, offset) in [
            ("Saved checkpoint for epoch #", 1),
            ("Saved epoch #", -1),
            ("Saving the model of epoch # with acc 0.5", 1),
            ("Wrote checkpoint of epoch #", 1),
            ("Early stopping in epoch # unless it improves", 10),
            ("Decay at epoch #", 3),
        ] {
            assert_eq!(
                with_remark(start, remark, offset),
                (vec![1, 2, 3, 4], 0),
                "{start}: {remark}"
            );
        }
    }
}

#[test]
fn a_remark_in_any_words_gives_the_right_steps_or_a_warning() {
    for remark in [
        "Shuffled for epoch #",
        "Removed epoch #",
        "Queued evaluation of epoch #",
        "Training stops in epoch #",
    ] {
        for offset in -2..=3 {
            let (steps, warnings) = with_remark("Epoch #: train loss 0.5", remark, offset);
            assert!(
                steps == [1, 2, 3, 4] || warnings > 0,
                "{remark} {offset}: {steps:?}"
            );
        }
    }
}

#[test]
fn a_remark_gives_the_epoch_that_no_other_line_prints() {
    for (lines, steps, warnings) in [
        (
            "Epoch 4 acc 0.1;Checkpoint epoch 2;@;Checkpoint epoch 3;@",
            vec![2, 3],
            0,
        ),
        (
            "Epoch 0 acc 0.1;Results of epoch 5;@;Results of epoch 10;@",
            vec![5, 10],
            0,
        ),
        ("Saved epoch 1;@;Saved epoch 2;@", vec![1, 2], 0),
        (
            "Epoch 0 acc 0.1;Running epoch 1;@;Running epoch 2;@",
            vec![1, 2],
            0,
        ),
        (
            "Epoch 0 acc 0.1;Evaluating epoch 5;@;Evaluating epoch 10;@",
            vec![5, 10],
            0,
        ),
        (
            "Epoch 10 acc 0.1;Saved epoch 15;@;Epoch 20 acc 0.1",
            vec![15],
            0,
        ),
        (
            "Epoch 0 acc 0.1;Saved epoch 5;@;Saved epoch 10;@",
            vec![5, 10],
            0,
        ),
        (
            "Epoch 0 acc 0.1;Saved epoch 1;@;Saved epoch 2;@",
            vec![0, 2],
            1,
        ),
    ] {
        let text = lines.replace(';', "\n").replace('@', "val loss 0.5");
        assert_eq!(steps_of(&text), (steps, warnings), "{lines}");
    }
}

#[test]
fn a_result_of_an_earlier_model_has_its_epoch_or_a_warning() {
    let training = "epoch 1 acc 0.1\nepoch 2 acc 0.4\nepoch 3 acc 0.3\nepoch 4 acc 0.2\n";
    for (end, step, warnings) in [
        ("Epoch loaded: 2 - @", 2, 0),
        ("train_logger - epoch_restored=2, @", 2, 0),
        ("Epoch evaluated: 2 | @", 2, 0),
        ("Epoch used: 2 - @", 2, 0),
        ("Epoch chosen: 2 - @", 2, 0),
        ("Loading best model from epoch 2\n@", 4, 1),
        ("Loading model from epoch 2\n@", 4, 1),
        ("=> loaded checkpoint 'a.pt' (epoch 2)\n@", 4, 1),
        ("Using the weights of epoch 2\n@", 4, 1),
        ("Testing with the model of epoch 2\n@", 4, 1),
        ("Rolled back to epoch 2\n@", 4, 1),
        ("Loading ckpt/epoch=2-step=80.ckpt\n@", 4, 1),
        ("Loading model from epoch 4\n@", 4, 0),
        ("Loading model from epoch 2\nepoch 5\n@", 5, 0),
        ("No improvement since epoch 2\n@", 4, 0),
    ] {
        let lines = format!("{training}{}", end.replace('@', "val loss 0.5"));
        assert_eq!(steps_of(&lines), (vec![step], warnings), "{end}");
    }
}

#[test]
fn a_result_after_loading_an_earlier_step_has_a_warning() {
    let training = "step 100 acc 0.1\nstep 200 acc 0.4\nstep 300 acc 0.3\n";
    for (line, step, warnings) in [
        ("Loading checkpoint from step 200", 300, 1),
        ("Restored the weights of iteration 200", 300, 1),
        ("Loading out/checkpoint-200", 300, 1),
        ("Loading ckpt/model_step_200.pt", 300, 1),
        ("Best step: 200", 300, 1),
        ("Loading checkpoint from step 300", 300, 0),
        ("Loading checkpoint from step 200\nstep 400 acc 0.5", 400, 0),
    ] {
        let lines = format!("{training}{line}\nval loss 0.5");
        assert_eq!(steps_of(&lines), (vec![step], warnings), "{line}");
    }
}

#[test]
fn the_final_result_of_a_second_training_has_its_own_curve() {
    let training = "epoch 1 loss 0.5\nepoch 2 loss 0.5\nmse: 0.25\n";
    let points = super::read(&training.repeat(2));
    assert!(points.ends_with("mse/2@2=0.25"), "{points}");
}
