//! Results beside the things that give no points: progress bars, warnings, data and checkpoints.

use super::{TextCurves, read};

#[test]
fn only_the_part_of_a_line_that_has_no_results_is_ignored() {
    for lines in [
        " 50%|##  | 5/10 [00:00<00:00, 21.52it/s]INFO:root:epoch 2 acc 9.5",
        "Train:   0%|    | 0/10 [00:00<?, ?it/s][epoch 2] acc 9.5",
        "Epoch 7:  50%|█▌ | 5/10 [00:09<00:09,  1.8s/batch, loss=0.9, lr=[0.1]]  step 2 acc 9.5",
        "5it [00:00, 21.52it/s, loss=0.9]epoch 2 acc 9.5",
        "epoch 2|acc 9.5%|time 3|",
        "Warning: low memory\n  epoch 2 acc 9.5",
        "a.py:3: UserWarning: slow\n  step = 2; loss = 0.5\nepoch 2 acc 9.5",
        "epoch 2 acc 9.5, restoring best weights from epoch 1 with acc 9.9",
        "Epoch 2\nAcc:\n9.5",
        &format!("epoch 2 acc 9.5 {}", "| ok ".repeat(300)),
    ] {
        assert_eq!(read(lines), "acc@2=9.5", "{lines}");
    }
}

#[test]
fn a_result_in_an_ignored_line_gets_a_warning() {
    for line in [
        "Loading model from x.pt ... test accuracy: 0.91",
        "Restored checkpoint best.pt; test_acc=0.91",
        "Namespace(lr=0.01, bs=32) test_acc=0.91",
        &format!("test accuracy: 0.91 {}", "ü ".repeat(9_000)),
    ] {
        let mut curves = TextCurves::new(false);
        assert!(curves.read(line).is_empty());
        assert!(
            curves
                .unread
                .warnings
                .concat()
                .contains("no curve has 0.91"),
            "{line:.50}"
        );
    }
}
