//! Words beside a name that are no part of it.

use super::read;

#[test]
fn a_unit_is_no_part_of_the_next_name() {
    for (line, expected) in [
        (
            "Step: 5. Time Elapsed: 20.1 s. Mean Reward: 1.5.",
            "mean_reward@5=1.5",
        ),
        ("Epoch 1 done in 12.3 s. Loss: 0.5", "loss@1=0.5"),
        ("Epoch 1 took 2.5 min. Loss: 0.5", "loss@1=0.5"),
        ("Epoch 1 took 2.5 hours Loss: 0.5", "loss@1=0.5"),
        ("Epoch 1 memory 2.5 GB. Loss: 0.5", "loss@1=0.5"),
        ("Epoch 1 played 20 episodes. Reward: 0.5", "reward@1=0.5"),
        ("Epoch 1 mae 2.5 mm. Loss: 0.5", "mae@1=2.5 loss@1=0.5"),
        (
            "Epoch 1 acc 0.5 min. loss 0.25",
            "acc@1=0.5 min_loss@1=0.25",
        ),
        ("Epoch 1\no Val.  loss: 0.5", "val_loss@1=0.5"),
        ("Epoch 1 time 3 cls. loss 0.25", "cls_loss@1=0.25"),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_number_after_a_split_is_its_epoch_and_one_after_top_its_cut_off() {
    for (lines, expected) in [
        (
            "Train 0, loss: 0.5, train acc: 0.25\nTest 0, loss: 0.75, test acc: 0.5\nTrain 1, loss: 0.25, train acc: 0.5",
            "train_loss@0=0.5 train_acc@0=0.25 test_loss@0=0.75 test_acc@0=0.5 train_loss@1=0.25 train_acc@1=0.5",
        ),
        (
            "Epoch 1 Top 1-err 20.5  Top 5-err 5.5",
            "top1-err@1=20.5 top5-err@1=5.5",
        ),
        (
            "Epoch 1 Top 3-err 20.5, top 10-acc: 5.5",
            "top3-err@1=20.5 top10-acc@1=5.5",
        ),
        (
            "Epoch 1 Top-1 20.5% Top-5: 50.5%",
            "top-1@1=20.5 top-5@1=50.5",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn a_setting_or_a_record_gives_the_other_results_no_split() {
    for (lines, expected) in [
        ("dev=cuda:0 epoch 1 loss 0.5", "loss@1=0.5"),
        ("[cuda:0] dev: cpu | Epoch 1 | loss 0.5", "loss@1=0.5"),
        ("Epoch 1 (val every 5) loss 0.5", "loss@1=0.5"),
        ("Epoch 1 eval_interval=5 loss 0.5", "loss@1=0.5"),
        ("epoch 1 test_v2 acc 0.5", "test_v2_acc@1=0.5"),
        ("model val_v2 epoch 1 loss 0.5", "loss@1=0.5"),
        (
            "Epoch 1, Best val acc: 0.5, loss: 0.25",
            "best_val_acc@1=0.5 loss@1=0.25",
        ),
        (
            "Epoch 1 loss 0.5\n=> Current best:\nacc 0.25",
            "loss@1=0.5 best/acc@1=0.25",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}
