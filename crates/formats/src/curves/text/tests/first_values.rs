//! Results that precede the first counter of an attempt, and rows that differ from the others.

use super::{TextCurves, read};

#[test]
fn an_evaluation_before_the_training_leaves_the_plain_name_to_the_curve() {
    for (first, counter, expected) in [
        ("val_acc: 0.1", "Epoch", "val_acc@0=0.1"),
        ("val_acc: 0.1", "step", "val_acc@0=0.1"),
        ("Epoch: -1, val_acc: 0.1", "Epoch", "initial/val_acc@0=0.1"),
    ] {
        let lines = format!("{first}\n{counter} 1, val_acc: 0.5\n{counter} 2, val_acc: 0.75");
        assert_eq!(
            read(&lines),
            format!("{expected} val_acc@1=0.5 val_acc@2=0.75")
        );
    }
}

#[test]
fn a_plain_name_with_only_the_first_value_gets_a_warning() {
    let mut curves = TextCurves::new(false);
    for line in [
        "step 0: val loss 3",
        "epoch 1: val loss 2",
        "epoch 2: val loss 1",
    ] {
        curves.read(line);
    }
    let warnings = String::from_iter(curves.warnings());
    assert!(warnings.contains("are in epoch/val_loss"), "{warnings}");
}

#[test]
fn an_evaluation_of_the_restored_model_does_not_split_the_curve() {
    for (remark, expected) in [("", "restored/val_acc@0"), ("Epoch 12", "val_acc@12")] {
        let mut curves = TextCurves::new(true);
        curves.continue_metrics(["val_acc".to_owned()].into());
        curves.count_from([("val_acc".to_owned(), 16)].into(), true);
        let lines = [remark, "val_acc: 0.12", "Epoch 13, val_acc: 0.13"];
        let points = lines.into_iter().flat_map(|line| curves.read(line));
        let points = Vec::from_iter(points.map(|point| format!("{}@{}", point.tag, point.step)));
        assert_eq!(points, [expected, "val_acc@13"]);
    }
}

#[test]
fn marked_rows_and_counts_of_results_are_read() {
    assert_eq!(
        read("epoch  loss  errors  size\n1*  0.5  43  64\n2  0.25  36  64  saved"),
        "loss@1=0.5 errors@1=43 loss@2=0.25 errors@2=36"
    );
    assert_eq!(read("Test errors: 91"), "test_errors@0=91");
    assert_eq!(read("epoch 1 it 100 loss 0.5"), "loss@100=0.5");
}

#[test]
fn a_row_without_a_count_gets_a_warning() {
    for label in ["-1", "best"] {
        let mut curves = TextCurves::new(false);
        curves.read("epoch  loss  acc");
        assert_eq!(curves.read(&format!("{label}  0.5  0.25")), []);
        assert!(curves.unread.warnings.concat().contains("table row"));
    }
}
