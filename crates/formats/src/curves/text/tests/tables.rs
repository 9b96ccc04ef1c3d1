//! Printed rows below a header.

use super::{TextCurves, read};

#[test]
fn rows_are_read_after_the_prefix_of_a_logger() {
    for prefix in [
        "INFO:root:",
        "2027-01-05 10:00:0N,12N - INFO - ",
        "[10:00:0N][__main__][INFO] - ",
        "2027-01-05 10:00:0N ",
        "10:00 | INFO     | train:fit:N - ",
        "trainer: ",
        "10:00:0N trainer ",
    ] {
        for lines in [
            ["epoch   loss", "    1   0.5", "    2   0.25"],
            [
                "Epoch \t Time \t Loss",
                "1 \t 1.2 \t 0.5",
                "2 \t 1.2 \t 0.25",
            ],
            ["| epoch | loss |", "| 1 | 0.5 |", "| 2 | 0.25 |"],
        ] {
            let numbered = ["1", "2", "30"].into_iter().zip(lines);
            let text = String::from_iter(
                numbered.map(|(number, line)| format!("{}{line}\n", prefix.replace('N', number))),
            );
            assert_eq!(read(&text), "loss@1=0.5 loss@2=0.25", "{text}");
        }
    }
}

#[test]
fn rows_may_have_marks_borders_or_commas() {
    for text in [
        "epoch  loss\n*   1  0.5\n    2  0.25",
        "+---+\n| epoch | loss |\n+---+\n|   1   | 0.5 |\n|   2   | 0.25 |\n+---+",
        "epoch,loss\n1,0.5\nsaved a, b\n2,0.25",
        "Epoch, Loss\n1, 0.5\n2, 0.25",
    ] {
        assert_eq!(read(text), "loss@1=0.5 loss@2=0.25", "{text}");
    }
}

#[test]
fn a_row_that_gives_no_point_gets_a_warning() {
    for (rest, expected) in [
        ("Confusion matrix\nrow_0\n2  722  82", 2),
        ("Confusion matrix\ncol_0  0  1\nrow_0\n2  0.75  0.25", 2),
        ("rank 0 > 2  0.25  0.75", 2),
    ] {
        let text = format!("epoch  loss  acc\n1  0.5  0.25\n{rest}");
        let mut curves = TextCurves::new(false);
        let points = text.lines().flat_map(|line| curves.read(line)).count();
        assert_eq!(
            (points, curves.unread.warnings.len()),
            (expected, 1),
            "{text}"
        );
    }
}

#[test]
fn a_value_may_stand_below_its_name() {
    let text = "epoch 1\nValidation accuracy\n0.5\nComputing loss\n0.25";
    assert_eq!(read(text), "validation_accuracy@1=0.5");
}

#[test]
fn tabs_may_separate_a_counter_from_its_number() {
    let text = "step:\t100\tloss: 0.5\nstep\t200\tloss\t0.25";
    assert_eq!(read(text), "loss@100=0.5 loss@200=0.25");
}

#[test]
fn a_blank_cell_leaves_the_others_in_their_columns() {
    for text in [
        "epoch  loss  val_loss  acc   time\n1      0.5             0.75  12.4 s",
        "epoch  loss  val_loss  acc\n1      0.5             0.75 *",
        "epoch  loss  val loss  acc\n1      0.5             0.75 saved ckpt3",
        "epoch  time    loss  acc   val_loss\n1      12.4 s  0.5   0.75          ",
        "  epoch    loss    val_loss    acc\n-------  ------  ----------  -----\n      1     0.5               0.75",
        "INFO:root:epoch  loss  val_loss  acc\nINFO:root:1      0.5             0.75",
        "| epoch | loss | acc | val_loss |\n| 1 | 0.5 | 0.75 |  |",
        "epoch  time  loss  acc\n1 12.4 s 0.5 0.75",
        "epoch  loss  acc\n1            0.5   0.75",
    ] {
        assert_eq!(read(text), "loss@1=0.5 acc@1=0.75", "{text}");
    }
}

#[test]
fn a_remark_does_not_fill_a_row_that_lacks_a_cell() {
    for text in [
        "epoch loss val_loss acc\n1 0.5 0.75 *",
        "epoch loss val_loss acc\n1 0.5 0.75 saved",
        "epoch loss val_loss acc time\n1 0.5 0.75 2.4 s",
        "epoch loss val_loss acc time\n1 0.5 0.75 2.4 saved",
        "epoch loss val_loss acc time\n1 0.5 0.75 2.4 ckpt3",
        "epoch loss val_loss lr\n1 0.5 0.01 <-",
        "epoch  loss  val_loss  acc\n1      0.5   0.75",
    ] {
        let mut curves = TextCurves::new(false);
        let points = text.lines().flat_map(|line| curves.read(line)).count();
        assert_eq!((points, curves.unread.warnings.len()), (0, 1), "{text}");
    }
}
