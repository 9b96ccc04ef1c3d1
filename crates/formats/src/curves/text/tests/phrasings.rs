//! The number after a name is not always its value.

use super::read;

#[test]
fn names_are_paired_with_values_whatever_separates_them() {
    let forms = [
        "A/B", "A, B", "A | B", "A & B", "A; B", "A - B", "A and B", "A vs B", "A (B)", "A [B]",
        "(A, B)",
    ];
    for form in forms {
        let filled = |first, second| form.replace('A', first).replace('B', second);
        let values = filled("0.25", "0.75");
        for (names, expected) in [
            (filled("loss", "acc"), "loss@3=0.25 acc@3=0.75"),
            (
                filled("train", "val") + " loss",
                "train_loss@3=0.25 val_loss@3=0.75",
            ),
        ] {
            let line = format!("epoch 3 {names}: {values} f1: 0.5");
            let read = read(&line);
            assert!(
                read.starts_with(expected) && read.ends_with("f1@3=0.5"),
                "{line}: {read}"
            );
        }
    }
}

#[test]
fn thousands_of_steps_are_a_counter() {
    assert_eq!(read("Env:PV1, Steps: 2k, Reward:-13"), "reward@2000=-13");
    let multiples = "step 4 x 1000 loss 2\nstep 1.5万 loss 1";
    assert_eq!(read(multiples), "loss@4000=2 loss@15000=1");
}

#[test]
fn results_are_found_among_other_separators_and_counters() {
    for (line, expected) in [
        ("[3/4] 1.52 sec(s) Train Acc: 0.5", "train_acc@3=0.5"),
        (
            "[ Epoch 2 ]\n  - (Training) loglikelihood: -1.5, RMSE: 2\n  - (Testing) loglikelihood: -2.5, RMSE: 3",
            "loglikelihood@2=-1.5 rmse@2=2 testing_loglikelihood@2=-2.5 testing_rmse@2=3",
        ),
        (
            "epoch 1 Δ val_loss: -0.5, σ reward: 2, acc 0.5",
            "acc@1=0.5",
        ),
        ("epoch 1 最佳 acc: 0.5", "best_acc@1=0.5"),
        (
            "Env:Cliff-v0, Steps:19800, Episode reward:-13",
            "episode_reward@19800=-13",
        ),
        ("Epoch 1 [1,000/2,000] loss 0.5", "loss@1000=0.5"),
        ("Game 40 Score 12 Record: 13", "score@40=12"),
        ("seed: 0 steps: 1k score: 20.5", "score@1000=20.5"),
        ("Epoch 1: 1 - dice: 0.5", "one_minus_dice@1=0.5"),
        ("Epoch 1: 100 - acc: 5.5", "hundred_minus_acc@1=5.5"),
        ("Epoch 1: mse 24 h 0.5", ""),
        (
            "Epoch 1 Validation accuracy...0.75",
            "validation_accuracy@1=0.75",
        ),
        ("Epoch 1 Acc.0.5 val/acc/0.75", "acc@1=0.5 val/acc@1=0.75"),
        ("Epoch 1 - dice: 0.5", "dice@1=0.5"),
        ("Epoch 1: MSE [1e-3] 2", ""),
        ("Epoch 1: mAP [0.5] 0.25 loss [0.75] 3 s", "loss@1=0.75"),
        ("Epoch 1 - Loss - 0.91", "loss@1=0.91"),
        ("epoch 1 Recall @ 20 0.6", "recall@20@1=0.6"),
        ("Epoch 1 | val loss 0.5 | best step 100", "val_loss@1=0.5"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_fraction_before_a_colon_is_a_step() {
    assert_eq!(read("1001/100000: loss: 47.5"), "loss@1001=47.5");
}

#[test]
fn a_number_directly_before_the_first_result_is_a_counter() {
    for start in [
        "50",
        "50:",
        "i: 50,",
        "Steps: 50",
        "Epochs: 50 |",
        "Iterations: 50,",
    ] {
        assert_eq!(
            read(&format!("{start} loss: 0.5")),
            "loss@50=0.5",
            "{start}"
        );
    }
    assert_eq!(
        read("50 [D loss: 0.5] [G loss: 0.75]"),
        "d_loss@50=0.5 g_loss@50=0.75"
    );
    for line in [
        "5 fold loss: 0.5",
        "5 acc: 0.5",
        "epochs: 50, lr: 0.1, loss: 0.5",
    ] {
        assert!(read(line).ends_with("@0=0.5"), "{line}");
    }
}

#[test]
fn a_split_may_be_joined_to_a_name_or_stand_in_brackets_before_it() {
    assert_eq!(
        read("epoch 1 valAcc 0.5 AvgError=0.25"),
        "valacc@1=0.5 avgerror@1=0.25"
    );
    assert_eq!(
        read("[ Epoch 1 ]\n  - (Training)   ppl: 8.5\n  - (Validation) ppl: 9.5"),
        "ppl@1=8.5 validation_ppl@1=9.5"
    );
}

#[test]
fn a_generation_is_a_step() {
    for counter in ["Generation 30", "Generation = 30", "Gen: 30"] {
        let line = format!("{counter} | fitness: 0.5");
        assert_eq!(read(&line), "fitness@30=0.5", "{line}");
    }
    assert_eq!(read("epoch 3 gen loss: 0.5"), "gen_loss@3=0.5");
}

#[test]
fn words_that_describe_a_line_or_a_name_get_no_value() {
    for line in [
        "best acc updated | mse: 0.25 | 0.93",
        "computing accuracy, loss: 0.25, 12.5",
        "Eval (val) loss: 0.5 (0.4)",
        "evaluation | test loss: 0.5 | 0.4",
        "Training [train] loss: 0.5 [0.4]",
        "Loss (MSE): 0.5 (0.4)",
        "accuracy [top1]: 0.5 [0.4]",
    ] {
        let mut curves = super::TextCurves::new(false);
        assert_eq!(curves.read(&format!("epoch 3 {line}")), [], "{line}");
        assert!(!curves.unread.warnings.is_empty(), "{line}");
    }
    for (line, expected) in [
        ("val/test acc: 0.5/0.4", "val_acc@3=0.5 test_acc@3=0.4"),
        ("RMSE (MAE): 3.5 (1.5)", "rmse@3=3.5 mae@3=1.5"),
        (
            "INFO avg loss, val acc: 0.5, 0.4",
            "avg_loss@3=0.5 val_acc@3=0.4",
        ),
    ] {
        assert_eq!(read(&format!("epoch 3 {line}")), expected, "{line}");
    }
}

#[test]
fn a_number_that_is_part_of_a_name_or_of_a_value_gives_no_point() {
    for line in [
        "accuracy 10-fold 0.3",
        "accuracy 5-way 1-shot: 0.3",
        "accuracy of 500 samples: 0.9",
        "mae 24 h = 0.9",
        "loss = 0.5*0.3 + 0.2 = 0.9",
        "loss = 0.5 + 0.1 * 2.0",
        "loss 2^-5",
        "loss 1.5 e-3",
        "100*loss: 10.5",
        "Δloss: 0.1",
        "accuracy: 15 out of 100",
        "reward: 1.5 million",
        "precision recall f1: 0.9 0.5 0.6",
        "loss/dice: 0.5, 0.4",
        "sensitivity 95%: 0.63",
        "loss 250 0.35",
        "loss 250, 0.35, 0.9",
    ] {
        assert_eq!(read(&format!("epoch 3 {line}")), "", "{line}");
    }
}

#[test]
fn remarks_and_units_leave_a_value_as_it_is() {
    for (line, expected) in [
        ("Loss (MSE): 0.3", "loss_mse@3=0.3"),
        ("acc (%): 93.5, MAE [mm]: 3.5", "acc@3=93.5 mae_mm@3=3.5"),
        ("PSNR: 33.5 dB SSIM: 0.9", "psnr@3=33.5 ssim@3=0.9"),
        ("mAP@IoU=0.5: 0.63", "map@iou0.5@3=0.63"),
        ("mAP (IoU=0.5): 0.63", "map@iou0.5@3=0.63"),
        ("AP at IoU 0.75 = 0.63", "ap@iou0.75@3=0.63"),
        (
            "specificity at sensitivity 95%: 0.63",
            "specificity@sensitivity95@3=0.63",
        ),
        ("loss tf.Tensor(0.5, shape=(), dtype=float32)", "loss@3=0.5"),
        ("loss array(0.5, dtype=float32)", "loss@3=0.5"),
        ("model (loss 0.25): 12 s", "loss@3=0.25"),
        ("reward 200, 12.5 s", "reward@3=200"),
        (
            "[site A] dice 0.7\nepoch 3 [site B] dice 0.3",
            "dice@3=0.7 b/dice@3=0.3",
        ),
        ("reward 200 [best]", "reward@3=200"),
        ("step time: 12 0.5 loss 0.2", "loss@3=0.2"),
        ("change in loss: 0.5", "change_in_loss@3=0.5"),
        ("std of the reward: 0.5", "std_of_reward@3=0.5"),
        ("done with loss 0.5", "loss@3=0.5"),
        ("mse loss 0.5 (0.4)", "mse_loss@3=0.5"),
        ("[test] val loss: 0.5 - 12 batches", "val_loss@3=0.5"),
        (
            "train-rmse:0.5+0.01\ttest-rmse:0.75+0.02",
            "train-rmse@3=0.5 test-rmse@3=0.75",
        ),
        ("valid's auc: 0.5 + 0.01", "valid_auc@3=0.5"),
        ("cv_agg's valid auc: 0.5 + 0.01", "cv_agg_valid_auc@3=0.5"),
        (
            "loss on train: 0.5, loss on test: 0.75",
            "train_loss@3=0.5 test_loss@3=0.75",
        ),
        ("reward 200 epsilon: 0.1", "reward@3=200"),
        (
            "loss: 0.5+-0.1 acc 0.9±0.1 auc 0.7*",
            "loss@3=0.5 acc@3=0.9 auc@3=0.7",
        ),
        (
            "학습 loss: 0.5\nepoch 3 검증 loss: 0.75",
            "loss@3=0.5 검증/loss@3=0.75",
        ),
    ] {
        assert_eq!(read(&format!("epoch 3 {line}")), expected, "{line}");
    }
    assert!(read("train/val epoch 3/10 loss 0.5").ends_with("loss@3=0.5"));
    assert_eq!(read("Epoch, Loss: 3 0.5"), "loss@3=0.5");
    assert_eq!(read("loss (epoch 3): 0.5"), "loss@3=0.5");
    let lines =
        "Error:0.25 Prediction:0.5\nERROR: 3.11 is too old\nerror: 2\nError:1e-05\nerror: 1.2.3";
    assert_eq!(read(lines), "error@0=0.25 error@1=0.00001");
}

#[test]
fn steps_start_over_also_where_the_second_count_has_another_base() {
    for (first, second) in [(0, 1), (1, 0), (0, 2)] {
        let lines = (first..10).chain(second..3);
        let read = read(&String::from_iter(
            lines.map(|epoch| format!("epoch {epoch} loss 0.5\n")),
        ));
        assert!(
            read.contains(&format!("loss@9=0.5 loss/2@{second}=")),
            "{read}"
        );
    }
}

#[test]
fn other_fields_change_neither_the_step_nor_the_name_of_a_result() {
    for (line, expected) in [
        ("Epoch 1, max iter 100, loss 0.9", "loss@1=0.9"),
        ("Epoch 1 loss 0.9 time per step 12 ms", "loss@1=0.9"),
        ("Epoch 1 loss 0.9 (data: 3 ms, step: 12 ms)", "loss@1=0.9"),
        (
            "Epoch 1, loss: 1, val_loss: N/A, acc: 5",
            "loss@1=1 acc@1=5",
        ),
        (
            "Epoch 1 loss 1 val loss -- val acc None acc 5",
            "loss@1=1 acc@1=5",
        ),
        ("Epoch 1 | val loss n/a | ppl 5", "val_ppl@1=5"),
        (
            "Epoch 1, loss: 1, val_loss: later, acc: 5",
            "loss@1=1 acc@1=5",
        ),
        (
            "Epoch 1 loss=1 | val_loss=not run | acc=5",
            "loss@1=1 acc@1=5",
        ),
        (
            "Epoch 1 acc 1 | test_acc: skipped | loss: 0.7",
            "acc@1=1 loss@1=0.7",
        ),
        (
            "INFO | a.b:accuracy:27 - Epoch 0 accuracy: 0.9",
            "accuracy@0=0.9",
        ),
        ("INFO | __main__:step:27 - Epoch 1 loss: 0.9", "loss@1=0.9"),
        ("Epoch 1 loss per batch: 0.9", "loss@1=0.9"),
        ("warmup step 7 loss 0.9", "loss@7=0.9"),
        ("train:step:7 - loss: 0.9", "loss@7=0.9"),
        (
            "Epoch: 2 Train: 0.7 Val: 0.75 Loss: 1.4",
            "train@2=0.7 val@2=0.75 loss@2=1.4",
        ),
        (
            "Epoch 3 | eval time 1.2s | loss 1 | val_loss 2",
            "loss@3=1 val_loss@3=2",
        ),
        (
            "Epoch 6 loss 1 | best val_acc 0.9 at step 400",
            "loss@6=1 best_val_acc@6=0.9",
        ),
        ("Epoch 0 at step 400: loss 1", "loss@400=1"),
        (
            "Root Mean Squared Error: 4.5",
            "root_mean_squared_error@0=4.5",
        ),
        ("Epoch 1 enc loss 1 dec loss 2", "enc_loss@1=1 dec_loss@1=2"),
        ("train_and_eval - Epoch 1 | loss 1", "loss@1=1"),
        ("Saved ckpt/e2-val_loss=0.35.pt", ""),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_counter_may_follow_its_name_and_a_value_may_touch_it() {
    for (line, expected) in [
        (
            "2026-03-01 10:00:01,123 INFO     Training average loss at step 10: 1.25",
            "training_average_loss@10=1.25",
        ),
        (
            "INFO:root:Valid HITS@1 at step 10: 0.25",
            "valid_hits@1@10=0.25",
        ),
        ("[main] loss at step 10: 1.25", "loss@10=1.25"),
        (
            "epoch 6 | loss 0.5 | best acc at step 400: 0.9",
            "loss@6=0.5",
        ),
        ("EPOCH[2/10] loss0.691-|Sample:0.02|", "loss@2=0.691"),
        ("epoch 2 loss0.5 acc0.25", "loss@2=0.5 acc@2=0.25"),
        ("│    test_loss    │    1.25    │", "test_loss@0=1.25"),
        ("        test_acc       0.25", "test_acc@0=0.25"),
        (
            "top_k_acc : 0.5 recall@k: 0.25 top_k: 5",
            "top_k_acc@0=0.5 recall@k@0=0.25",
        ),
        (
            "iter 2 smooth_loss 0.5 target acc 0.25 loss_scale 128",
            "smooth_loss@2=0.5 target_acc@2=0.25",
        ),
        ("Train: 2 [   1/5 ( 40%)]  Loss: 6.5 (6.9)", "loss@11=6.5"),
        (
            "Train Epoch 1: 3/6 Loss: 0.5 train_roc: 0.25",
            "loss@3=0.5 train_roc@3=0.25",
        ),
        ("epoch 2 wrote loss0.5.pt", ""),
        ("epoch 3 loss 0.5 iters: 27", "loss@3=0.5"),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn the_rows_below_a_header_are_results() {
    for (lines, expected) in [
        (
            "epoch     train_loss  valid_loss  time    \n0         0.5    nan    00:01     \nBetter model found\n1    0.25  1e-3  00:01",
            "train_loss@0=0.5 valid_loss@0=NaN train_loss@1=0.25 valid_loss@1=0.001",
        ),
        (
            "  epoch    valid_acc    cp     dur\n-------  -----------  ----  ------\n      1       0.5000     +  0.0246\n      2       0.2500        0.0100",
            "valid_acc@1=0.5 valid_acc@2=0.25",
        ),
        (
            "| Epoch | Training Loss | Val Acc (%) | lr |\n|---|---|---|---|\n| 1/9 | 0.5 | 91.5% | 0.1 |\n| 2/9 | 0.25 | - | 0.1 |",
            "training_loss@1=0.5 val_acc@1=91.5 lr@1=0.1 training_loss@2=0.25 lr@2=0.1",
        ),
        (
            "Step\tTraining Loss\tVal Loss\n500\t0.5\tNo log",
            "training_loss@500=0.5",
        ),
        (
            "epoch iter loss\n1 10 0.5\n2 10 0.25",
            "loss@10=0.5 loss@20=0.25",
        ),
        (
            "epoch loss\n1 0.5\nclass count\n0 40\n1 30\n2 50",
            "loss@1=0.5",
        ),
        (
            "epoch loss\n1 0.5\nepoch loss\n1 0.5\n2 0.25",
            "loss@1=0.5 loss@2=0.25",
        ),
        (
            "  Iter   Train Loss   Remaining Time\n  1  1.25  0.14s",
            "train_loss@1=1.25",
        ),
        ("epoch  loss acc\n1 0.5 0.25", "loss@1=0.5 acc@1=0.25"),
        ("epoch loss is high\n1 2 3 4", ""),
        ("epoch loss acc\n1 0.5", ""),
        ("   epoch  loss\n0      1   0.5", ""),
        (
            "epoch train loss val loss\n1 0.5 0.25",
            "train_loss@1=0.5 val_loss@1=0.25",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn many_numbers_without_a_counter_count_if_most_are_results() {
    let fields = |name: &str| String::from_iter((1..10).map(|at| format!("{name}{at}: 0.{at}, ")));
    assert!(read(&(fields("recall@") + "dice: 0.5")).ends_with("recall@9@0=0.9 dice@0=0.5"));
    assert_eq!(read(&(fields("width") + "dice: 0.5")), "");
}

#[test]
fn a_total_may_be_that_of_the_run_or_the_last_index() {
    for (lines, expected) in [
        (
            "step 20/200 (epoch 10/100), loss 1\nstep 40/200 (epoch 20/100), loss 2",
            "loss@20=1 loss@40=2",
        ),
        ("epoch 3/5 step 100/600 loss 1", "loss@1900=1"),
        (
            "epoch 0 batch 0/9 loss 1\nepoch 0 batch 9/9 loss 2\nepoch 1 batch 0/9 loss 3",
            "loss@0=1 loss@9=2 loss@10=3",
        ),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn alignment_brackets_and_a_word_after_the_name_hide_no_result() {
    for (lines, expected) in [
        (
            "Precision: 0.5\n   Recall: 0.25",
            "precision@0=0.5 recall@0=0.25",
        ),
        (
            "Fit (Loss=0.5): 100%|###| 9/9 [00:01<00:00, 9.0it/s]",
            "loss@0=0.5",
        ),
        ("Epoch: 1, Loss Mean: 0.5", "loss_mean@1=0.5"),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn prefixes_sample_counts_and_durations_change_no_curve() {
    for (lines, expected) in [
        ("epoch 2\nacc: 25.0%, (50/200)", "acc@2=25"),
        ("epoch 2\nacc: 0.333 (1 / 3)", "acc@2=0.333"),
        ("acc: 0.9 [100/600]", "acc@100=0.9"),
        ("Epoch[2] Time cost=14.5", ""),
        ("acc  05 4.5 (4.5)", ""),
        ("[main]iter:20 loss 0.5", "loss@20=0.5"),
        ("<epoch: 2> PSNR: 18.5dB", "psnr@2=18.5"),
        ("batch_id: 50, loss 0.5", "loss@50=0.5"),
        ("Minibatch: 50 | loss 0.5", "loss@50=0.5"),
        ("start 3 epoch\nloss 0.5", "loss@3=0.5"),
        ("3rd epoch, loss 0.5", "loss@3=0.5"),
        ("Loss for final step: 0.5.", "final_loss@0=0.5"),
        ("epoch 2\nLoss for this epoch: 0.5", "epoch_loss@2=0.5"),
        (
            "acc 0.5\ntrainer - INFO - Validation\nacc 0.25",
            "acc@0=0.5 validation/acc@0=0.25",
        ),
        (
            "acc 0.5\n[train.py:12] Validation\n[train.py:19] acc 0.25",
            "acc@0=0.5 validation/acc@0=0.25",
        ),
        (
            "epoch 1\niter 1/9 loss 3\nepoch 2\niter 8/9 loss 2\nepoch 3\niter 1/9 loss 4",
            "loss@1=3 loss@8=2 loss/2@1=4",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn punctuation_around_a_name_is_no_part_of_it() {
    for (line, expected) in [
        ("epoch 2: the loss on train data is 0.5", "train_loss@2=0.5"),
        ("epoch: 0, train_batch_id: 5, loss: 0.5", "loss@5=0.5"),
        (
            "第10轮，loss：0.5\n第20轮，loss：0.25",
            "loss@10=0.5 loss@20=0.25",
        ),
        (
            "step 2 loss 0.5 grad norm 1.5",
            "loss@2=0.5 grad_norm@2=1.5",
        ),
        ("The test accuracy is: 0.42.", "test_accuracy@0=0.42"),
        (
            "Correlation Coefficient: 0.92",
            "correlation_coefficient@0=0.92",
        ),
        ("epoch 2 | acc steps 4 | acc 0.5", "acc@2=0.5"),
        ("epoch 2, Avg. loss: 0.5", "avg_loss@2=0.5"),
        ("iter 2 train's auc: 0.5", "train_auc@2=0.5"),
        ("epoch 2 log-likelihood: -0.5", "log-likelihood@2=-0.5"),
        ("After 100 iterations, the loss is 0.5", "loss@100=0.5"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_plain_name_that_stands_for_one_group_or_for_several_gets_a_warning() {
    for (lines, expected) in [
        (
            "Fold 0: acc 0.6\nFold 1: acc 0.8\nAcc: 0.7",
            "acc is only that of `fold0`; others are in fold1/acc, summary/acc",
        ),
        (
            "SVM: f1 = 0.9\nKNN: f1 = 0.8",
            "f1 is only that of `svm`; others are in knn/f1",
        ),
        (
            "== SVM ==\nAccuracy: 0.9\n== KNN ==\nAccuracy: 0.8",
            "different models",
        ),
        (
            "[train] step 1 loss 0.5\nepoch 1 loss 0.5\n[val] epoch 1 loss 0.5",
            "",
        ),
    ] {
        let mut curves = super::TextCurves::new(false);
        lines.lines().for_each(|line| drop(curves.read(line)));
        let warnings = String::from_iter(curves.warnings());
        assert!(warnings.contains(expected), "{lines}: {warnings}");
        assert_eq!(warnings.is_empty(), expected.is_empty(), "{warnings}");
    }
}

#[test]
fn a_word_that_describes_several_results_is_in_each_name() {
    for (line, expected) in [
        (
            "Valid. time: 0.6s, loss: 0.5, acc: 83%",
            "valid_loss@0=0.5 valid_acc@0=83",
        ),
        (
            "epoch 7 loss 0.5\n*** Best Val Loss: 0.3 \t Best epoch 5",
            "loss@7=0.5 best_val_loss@7=0.3",
        ),
        ("best epoch: 2, psnr: 30.5", "best/psnr@2=30.5"),
        ("Val. Loss: 0.5 | PPL: 1.5", "val_loss@0=0.5 val_ppl@0=1.5"),
        (
            "Best Acc: 0.5, Class Acc: 0.2",
            "best_acc@0=0.5 best_class_acc@0=0.2",
        ),
        (
            "Best acc: 0.5, acc: 0.2, f1: 0.1",
            "best_acc@0=0.5 acc@0=0.2 f1@0=0.1",
        ),
        (
            "Best acc: 0.5, current f1: 0.2",
            "best_acc@0=0.5 current_f1@0=0.2",
        ),
        (
            "epoch 2, best acc 0.5, loss 0.2",
            "best_acc@2=0.5 loss@2=0.2",
        ),
        (
            "epoch 2, The best rmse/mae: 1.5 / 0.5",
            "best_rmse@2=1.5 best_mae@2=0.5",
        ),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn the_percentage_of_a_bar_is_never_a_value() {
    for (start, expected) in [
        ("loss 5.3 :", "loss@1=5.3"),
        ("loss 5e-3:", "loss@1=0.005"),
        ("loss 5:", "loss@1=5"),
        ("accuracy:", ""),
    ] {
        assert_eq!(
            read(&format!(
                "Epoch 1, {start} 100%|██| 4/4 [00:00<00:00, 39.70it/s]"
            )),
            expected
        );
    }
}

#[test]
fn a_cut_off_is_part_of_the_name() {
    assert_eq!(
        read("epoch 1 Recall 10 51.5 Hits @10: 0.5")
            .split(' ')
            .next(),
        Some("recall_10@1=51.5")
    );
    assert_eq!(read("Precision at k = 5: 72.2"), "precision@5@0=72.2");
}

#[test]
fn indexes_rates_and_progress_messages_are_told_apart() {
    for (line, expected) in [
        ("batch idx:  4 loss:  0.5", "loss@4=0.5"),
        ("Epoch no. 4 loss 0.5", "loss@4=0.5"),
        ("Computing loss... 0", ""),
        ("After 100 training steps, loss is 0.9", "loss@100=0.9"),
        ("acc 0.3 (best 0.9 at epoch 1), epoch 3", "acc@3=0.3"),
        ("epoch 3 loss: 0,312 acc: 93,125", ""),
        ("step 4 accuracy.... 0.5", "accuracy@4=0.5"),
        (
            "episode 4 success rate 0.5, win_rate: 0.25",
            "success_rate@4=0.5 win_rate@4=0.25",
        ),
        ("step 4 frame rate 0.5, success 1", ""),
        ("epoch 4 logp(x) = -5.5", "logp_x@4=-5.5"),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn results_with_more_digits_than_settings_have_count_among_many_other_numbers() {
    let others = "'TP': 4, 'TN': 9, 'FP': 3, 'FN': 0, 'cut': 0.5, 'delay': 0, 'level': 1}";
    let points = |value| read(&format!("{{'kl': {value}, 'dice': 0.5, {others}"));
    assert_eq!(points("0.677961"), "kl@0=0.677961 dice@0=0.5");
    assert_eq!(points("0.00001"), "");
}

#[test]
fn a_tensor_with_one_element_is_its_value() {
    let one = "step 1 loss: tensor([0.5], grad_fn=<Add>) acc: tensor([0.25])";
    assert_eq!(read(one), "loss@1=0.5 acc@1=0.25");
    assert_eq!(read("step 1 loss: tensor([0.5, 0.25])"), "");
}

#[test]
fn a_count_of_samples_gives_its_share() {
    for (line, expected) in [
        ("epoch 2; acc: 53/66=0.803", "acc@2=0.803"),
        ("epoch 2 accuracy: 9843/10000 (98%)", "accuracy@2=98.43"),
        ("epoch 2 accuracy: 2/3 (66.7%)", "accuracy@2=66.7"),
        ("epoch 2 error: 9843/10000 (2%)", "error@2=2"),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_name_takes_no_word_of_the_field_before_it() {
    for (line, expected) in [
        ("Epoch 1 12 s loss 0.5", "loss@1=0.5"),
        ("epoch 1 time 12 s loss 0.5", "loss@1=0.5"),
        ("epoch 1 t loss 2 s loss 0.5", "t_loss@1=2 s_loss@1=0.5"),
        (
            "step 1 val loss 2 | batch loss 0.5",
            "val_loss@1=2 batch_loss@1=0.5",
        ),
        (
            "step 1 val loss 2, running loss 0.5",
            "val_loss@1=2 running_loss@1=0.5",
        ),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_hit_rate_is_a_result_beside_ndcg() {
    let line = "Iteration 2 [3.1 s]: HR = 0.75, NDCG = 0.5";
    assert_eq!(read(line), "hr@2=0.75 ndcg@2=0.5");
    assert_eq!(read("epoch 2 hr 0.75 loss 1.5"), "loss@2=1.5");
}

#[test]
fn a_later_split_describes_the_repeated_names_and_the_group_after_it() {
    for (line, expected) in [
        (
            "train loss 1 test acc 2 loss 3",
            "train_loss test_acc test_loss",
        ),
        (
            "train loss 1 val acc 2 f1 3 test acc 4 f1 5",
            "train_loss val_acc val_f1 test_acc test_f1",
        ),
        ("loss 1 | val acc 2 auc 3 | kl 4", "loss val_acc val_auc kl"),
        ("loss 1, val loss 2, acc 3", "loss val_loss acc"),
    ] {
        let points = read(&format!("epoch 4 {line}"));
        let names = points.split(' ').flat_map(|point| point.split('@').next());
        assert_eq!(Vec::from_iter(names).join(" "), expected, "{line}");
    }
}

#[test]
fn the_batches_of_fairseq_are_steps() {
    let lines = "epoch 001:     50 / 150 loss=4.5, ppl=22.5\nepoch 002:     50 / 150 loss=3.5";
    assert_eq!(read(lines), "loss@50=4.5 ppl@50=22.5 loss@200=3.5");
}

#[test]
fn round_results_count_among_many_other_numbers() {
    let line = "{'f1': np.float64(0.41), 'precision': np.float32(0.5), 'recall': np.float64(0.0), 'TP': np.float32(0.0), \
        'TN': np.float64(358.0), 'FP': np.float32(2.0), 'FN': np.float64(30.0), 'threshold': 0.5, 'latency': 0.0}";
    assert_eq!(read(line), "f1@0=0.41 precision@0=0.5 recall@0=0");
}

#[test]
fn a_field_with_a_split_counts_beside_any_counter() {
    for counter in ["Step 1000", "Step 1,000/10,000"] {
        for name in ["val_bpb", "val_xyz"] {
            let line = format!("{counter} | loss 0.77 | {name} 0.59");
            assert_eq!(read(&line), format!("loss@1000=0.77 {name}@1000=0.59"));
        }
    }
}

#[test]
fn the_terms_of_a_generator_and_a_discriminator_count_beside_a_counter() {
    let terms = "D_A: 0.5 G_L1: 0.75 cycle_A: 3.5 idt_B: 1.5 d_model: 64 g_lr: 0.1";
    assert_eq!(
        read(&format!("(iters: 2, time: 0.074, data: 0.019) {terms}")),
        "d_a@2=0.5 g_l1@2=0.75 cycle_a@2=3.5 idt_b@2=1.5"
    );
    assert_eq!(read(terms), "");
}
