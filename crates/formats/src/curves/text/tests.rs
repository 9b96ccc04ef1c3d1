mod alone;
mod counts;
mod first_values;
mod ignored;
mod labels;
mod mentions;
mod names;
mod phrasings;
mod prefixes;
mod rounds;
mod tables;
mod units;

use super::*;

pub(super) fn read(lines: &str) -> String {
    let mut curves = TextCurves::new(false);
    let scalars = Vec::from_iter(lines.lines().flat_map(|line| curves.read(line)));
    let scalars = scalars.into_iter().chain(curves.finish());
    Vec::from_iter(scalars.map(|one| format!("{}@{}={}", one.tag, one.step, one.value))).join(" ")
}

#[test]
fn results_get_the_counter_of_their_line() {
    for (lines, expected) in [
        ("iter 40: loss 2.31, took 12.5ms, mfu 3.2%", "loss@40=2.31"),
        (
            "step 1,000: train loss 4.5, val loss nan",
            "train_loss@1000=4.5 val_loss@1000=NaN",
        ),
        (
            "2026-03-01 10:00:01,123 INFO epoch 3 train_loss=2e-1 val/acc=91% lr=0.1",
            "train_loss@3=0.2 val/acc@3=91 lr@3=0.1",
        ),
        ("20 | loss 5.5 | 12.1ms", "loss@20=5.5"),
        (r#"[1] "epoch 5 loss 0.75""#, "loss@5=0.75"),
        (
            "epoch 1 iter 5 loss 0.5\nepoch 1 iter 10 loss 0.5\nVal epoch 1 iter 40 acc 0.5\nepoch 2 iter 5 loss 0.5",
            "loss@5=0.5 loss@10=0.5 val_acc@40=0.5 loss@15=0.5",
        ),
        (
            "epoch 1 step 50 loss 0.5\nVal epoch 1 step 1 acc 0.5\nepoch 1 step 50 val_auc 0.5\n\
        epoch 2 step 100 loss 0.5\nVal epoch 2 step 1 acc 0.5\nepoch 2 step 100 val_auc 0.5",
            "loss@50=0.5 val_acc@1=0.5 val_auc@50=0.5 loss@100=0.5 val_acc@2=0.5 val_auc@100=0.5",
        ),
        (
            "Epoch: 2, train loss: 0.5, loss: 0.75, recall: 0.25",
            "train_loss@2=0.5 loss@2=0.75 recall@2=0.25",
        ),
        (
            "epoch 1 loss 0.75 = 0.5 * mse + 0.25 (kl) acc 0.9",
            "loss@1=0.75 acc@1=0.9",
        ),
        (
            "Step 4\tTrain ELBO estimate: -4.5 Vali Loss: 2",
            "train_elbo_estimate@4=-4.5 vali_loss@4=2",
        ),
        (
            "Epoch 1/1\n9/9 - 1s - loss: 0.5\n2/2 - 0s - loss: 0.75",
            "loss@1=0.5 after_epoch/loss@1=0.75",
        ),
        (
            "Epoch 1: 100%|##| 9/9 [00:01<00:00, loss=0.5]\nEpoch 1: 100%|##| 9/9 [00:01<00:00, loss=0.5]\n\
            Epoch 1: 100%|##| 2/2 [00:01<00:00, loss=0.75]",
            "loss@1=0.5 loss@1=0.5 after_epoch/loss@1=0.75",
        ),
        ("Iteration 1, loss = 0.32", "loss@1=0.32"),
        (
            "global_step=500, episodic_return=[21.]",
            "episodic_return@500=21",
        ),
        (
            "[7]\tvalidation_0-logloss:0.65",
            "validation_0-logloss@7=0.65",
        ),
        (
            "| end of epoch   1 | time: 45.2s | valid loss  5.5 | ppl   254.6",
            "valid_loss@1=5.5 valid_ppl@1=254.6",
        ),
        (
            "epoch 2 top 1 accuracy: 0.7 F1 score: tensor(0.5, device='cpu')",
            "top1_accuracy@2=0.7 f1_score@2=0.5",
        ),
        ("loss: 0.5\nloss: 0.4", "loss@0=0.5 loss@1=0.4"),
        (
            "Epoch 1/2\n10/10 - 1s - 8ms/step - loss: 0.5\nEpoch 2/2\n10/10 - 1s - 8ms/step - loss: 0.4",
            "loss@1=0.5 loss@2=0.4",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn common_phrasings_give_their_values() {
    for (line, expected) in [
        (
            "step 2 | ppl 12,345.67 | loss: 9.4",
            "ppl@2=12345.67 loss@2=9.4",
        ),
        (
            "Accuracy of the network on the 10000 test images: 55 %",
            "test_accuracy@0=55",
        ),
        (
            "test final score: 1/20 = 5.00% correct",
            "test_final_score@0=5",
        ),
        (
            "epoch 3 loss 1: 0.5 loss 2: 1.5",
            "loss_1@3=0.5 loss_2@3=1.5",
        ),
        (
            "epoch 2 accuracy train: 0.75 test: 0.5",
            "accuracy_train@2=0.75 accuracy_test@2=0.5",
        ),
        (
            "epoch:2, valid (NDCG@10: 0.25, HR@10: 0.5), test (NDCG@10: 0.125, HR@10: 0.75)",
            "valid_ndcg@10@2=0.25 valid_hr@10@2=0.5 test_ndcg@10@2=0.125 test_hr@10@2=0.75",
        ),
        ("Average loss at step 100: 0.5", "average_loss@100=0.5"),
        ("loss in epoch 1 iteration 4: 0.75", "loss@4=0.75"),
        (
            "epoch 1 IoU 0.5: 0.17 mAP 50: 0.18",
            "iou_0.5@1=0.17 map_50@1=0.18",
        ),
        (
            "epoch 1 loss: 0.8 (train), 1.8 (val) acc: 0.1",
            "loss@1=0.8 val_loss@1=1.8 acc@1=0.1",
        ),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_box_with_a_step_and_a_result_gives_all_its_numbers() {
    for (rows, expected) in [
        (
            "| rollout/ | |\n|    ep_rew_mean | 25.5 |\n| time/ | |\n|    fps | 174 |\n|    total_timesteps | 64 |",
            "rollout/ep_rew_mean@64=25.5 time/fps@64=174",
        ),
        ("| loss | 1e-05 |\n| step | 10 |", "loss@10=0.00001"),
        ("| epoch | 100 |\n| loss | mse |\n| loss_weight | 2 |", ""),
        ("| loss | 0.5 |", ""),
    ] {
        assert_eq!(read(&format!("------\n{rows}\n------")), expected, "{rows}");
    }
}

#[test]
fn a_number_in_a_name_or_of_an_earlier_run_is_no_value() {
    for (lines, expected) in [
        (
            "Epoch 1\n Average Precision  (AP) @[ IoU=0.50:0.95 | area=   all | maxDets=100 ] = 0.311\n Average Recall     (AR) @[ IoU=0.50      | area= small | maxDets=  1 ] = 0.5",
            "ap@0.50-0.95/all/100@1=0.311 ar@0.50/small/1@1=0.5",
        ),
        (
            "epoch 1 mAP@0.5: 0.6 mAP@0.5:0.95: 0.4",
            "map@0.5@1=0.6 map@0.5-0.95@1=0.4",
        ),
        ("Epoch 1: 0.11 loss 91.5 accuracy 12 seconds", ""),
        ("epoch 3\t0.61 train loss\t1.62 val loss\t83.5% acc", ""),
        ("epoch 3\t83.5% acc\t0.61 loss\t12 seconds", ""),
        (
            "Loaded checkpoint (epoch 90, loss 0.11)\nepoch 1 loss 0.5",
            "loss@1=0.5",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn an_evaluation_keeps_its_own_curve_and_step() {
    for (lines, expected) in [
        (
            "Epoch 1/1\n9/9 [==] - 2s 4ms/step - loss: 0.5\n2/2 [==] - 1s 2ms/step - loss: 0.75",
            "loss@1=0.5 after_epoch/loss@1=0.75",
        ),
        (
            "Epoch 1/3\nTraining\nLoss: 0.5\nValidation\nLoss: 1.5",
            "loss@1=0.5 validation/loss@1=1.5",
        ),
        (
            "epoch=1 loss=0.5 split=train\nepoch=1 loss=1.5 split=val",
            "loss@1=0.5 val/loss@1=1.5",
        ),
        (
            "Epoch: 1\nAcc: 90.0% (45/50) 9/9\nAcc: 50.0% (5/10) 2/2",
            "acc@1=90 after_epoch/acc@1=50",
        ),
        (
            "Epoch 3/4\nNo improvement since epoch 1\nval loss 1.5",
            "val_loss@3=1.5",
        ),
        (
            "Iteration 0, loss = 2.5\nIteration 100, Testing net (#0)\nTest net output #0: accuracy = 0.5",
            "loss@0=2.5 test_accuracy@100=0.5",
        ),
        ("1 epoch 100 iter 0.8 loss 0.51 acc", ""),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn counters_are_read_in_every_notation() {
    for (lines, expected) in [
        (
            "step 500 loss 3\nstep 1.1k loss 2\nstep 1.5e+06 loss 1",
            "loss@500=3 loss@1100=2 loss@1500000=1",
        ),
        (
            "n_episode :20, score : 1.5\nStep # :500, reward : 2\nEpoch(7) acc 0.5",
            "score@20=1.5 reward@500=2 acc@7=0.5",
        ),
        (
            "train_step: 50, loss: 2\nnum_updates=70, acc=0.5\nepoch_idx 3 f1 0.25",
            "loss@50=2 acc@70=0.5 f1@3=0.25",
        ),
        (
            "\titers: 100, epoch: 1 | loss: 3\n\titers: 200, epoch: 1 | loss: 2\n\titers: 100, epoch: 2 | loss: 1",
            "loss@100=3 loss@200=2 loss@300=1",
        ),
        ("n_epoch=100 epoch 3 loss 0.5", "loss@3=0.5"),
        ("Train loss 10 0.33 Grad Norm 0.25 1.5s/it", ""),
        (
            "epoch 0.50 loss 0.5\nepoch 1.00 loss 0.4",
            "loss@0=0.5 epoch@0=0.5 loss@1=0.4 epoch@1=1",
        ),
        (
            "epoch 0 step 0 loss 3\nepoch 0 step 10 loss 2\nepoch 1 step 0 loss 1",
            "loss@0=3 loss@10=2 loss@20=1",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn a_counter_within_epochs_goes_on_across_them() {
    for (lines, expected) in [
        (
            "Epoch [1/5], Step [300/600], Loss: 3\nEpoch [1/5], Step [600/600], Loss: 2\nEpoch [2/5], Step [300/600], Loss: 1",
            "loss@300=3 loss@600=2 loss@900=1",
        ),
        (
            "Epoch: [0][40/50]\tLoss 3.0 (3.5)\nEpoch: [1][10/50]\tLoss 2.0 (2.5)\nEpoch: [1][20/50]\tLoss 1.0 (2.5)",
            "loss@40=3 loss@60=2 loss@70=1",
        ),
        (
            "[1,  20] loss: 3.0\n[1,  40] loss: 2.0\n[2,  20] loss: 1.0",
            "loss@20=3 loss@40=2 loss@60=1",
        ),
        (
            "[0/25][5/70] Loss_D: 1.5 D(x): 0.6\n[1/25][5/70] Loss_D: 1.25 D(x): 0.6",
            "loss_d@5=1.5 loss_d@75=1.25",
        ),
        (
            "epoch 1 iter 60/500 loss 2\nepoch 2 iter 120/500 loss 1",
            "loss@60=2 loss@120=1",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn different_kinds_of_lines_never_share_a_curve() {
    for (lines, expected) in [
        (
            "Train Epoch: 1 [64/600 (1%)]\tLoss: 2.5\nTest set: Average loss: 0.5, Accuracy: 98/100 (98%)",
            "loss@64=2.5 test_average_loss@1=0.5 test_accuracy@1=98",
        ),
        (
            "epoch 1 step 5 loss 2.0\nepoch 1 loss 1.5",
            "loss@5=2 epoch/loss@1=1.5",
        ),
        (
            "[step 1] generator: loss 2.0\n[step 1] critic: loss 1.5",
            "loss@1=2 critic/loss@1=1.5",
        ),
        (
            "epoch 1 train: loss 2.0 val: loss 3.0",
            "loss@1=2 val_loss@1=3",
        ),
        (
            "fold 0 epoch 1 dice 0.5\nfold 1 epoch 1 dice 0.75",
            "dice@1=0.5 fold1/dice@1=0.75",
        ),
        (
            "epoch 1 loss 2\nepoch 2 loss 1\nepoch 1 loss 3",
            "loss@1=2 loss@2=1 loss/2@1=3",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn settings_sentences_and_source_code_give_nothing() {
    for lines in [
        "Namespace(dice=0.5, epoch=10)",
        "model:\n  dice: 0.5\n  kl: 0.1",
        "loss_weight: 0.5, grad_acc=4, precision: 16, lr: 0.1",
        "+ python train.py --dice 0.5",
        "Saving the model with loss 0.23",
        "Epoch 3: val_loss improved from 0.5 to 0.4",
        "epoch 3: loss 0.5 -> 0.4, acc 98/100, cost 12s",
        "  File \"train.py\", line 3, in main\n    loss = 0.5",
        "HTTP Error 404\nerror: 1.5 is too large",
        "Epoch 1:  50%|##  | 1/2 [00:01<00:01, loss=0.5]",
        "downloaded 12.5 MB in 3 files",
    ] {
        assert_eq!(read(lines), "", "{lines}");
    }
    assert_eq!(read("epoch: 100\nloss 0.5"), "loss@0=0.5");
}

#[test]
fn after_a_resume_each_kind_of_line_keeps_its_name_whichever_comes_first() {
    for (before, after) in [
        (
            ["fold 0 epoch 4 loss 1", "fold 1 epoch 4 loss 2"],
            &["fold 1 epoch 5 loss 2"][..],
        ),
        (
            ["fold 0 epoch 4 loss 1", "fold 1 epoch 4 loss 2"],
            &["fold 2 epoch 0 loss 3"],
        ),
        (
            ["iter 9: loss 1", "Epoch 1 summary: loss 2"],
            &["Epoch 2 summary: loss 2", "iter 19: loss 1"],
        ),
    ] {
        let tags = |curves: &mut TextCurves, lines: &[&str]| {
            Vec::from_iter(
                lines
                    .iter()
                    .flat_map(|line| curves.read(line))
                    .map(|one| one.tag),
            )
        };
        let (mut uninterrupted, mut resumed) = (TextCurves::new(false), TextCurves::new(true));
        resumed.continue_metrics(tags(&mut uninterrupted, &before).into_iter().collect());
        let expected = tags(&mut uninterrupted, after);
        assert_eq!(expected.len(), after.len());
        assert_eq!(tags(&mut resumed, after), expected);
    }
}

#[test]
fn a_name_gets_only_its_own_value() {
    for (lines, expected) in [
        (
            "episode 9, avg reward: 5, min reward: 1, reward min: 2",
            "avg_reward@9=5 min_reward@9=1 reward_min@9=2",
        ),
        (
            "epoch 3 min loss 0.1 max loss 0.3 min acc 0.5",
            "min_loss@3=0.1 max_loss@3=0.3 min_acc@3=0.5",
        ),
        ("epoch 3 took 2.5 min loss 0.1", "loss@3=0.1"),
        ("epoch 3 | 2 min loss 0.1", "loss@3=0.1"),
        (
            "Epoch 1 test loss, test acc: [0.35, 0.88]",
            "test_loss@1=0.35 test_acc@1=0.88",
        ),
        (
            "epoch 2 done, Precision, Recall, F1: 0.9 0.5 0.64",
            "precision@2=0.9 recall@2=0.5 f1@2=0.64",
        ),
        (
            "epoch 2 train loss, val loss = (0.25, nan), lr 0.1",
            "train_loss@2=0.25 val_loss@2=NaN lr@2=0.1",
        ),
        ("epoch 2 loss, acc: 0.1, 0.2, 0.3", ""),
        ("epoch 2 time, loss: 12.5, 0.25", "loss@2=0.25"),
        ("epoch 2 done, loss: 0.5 12 samples", "loss@2=0.5"),
        (
            "epoch 2 dice: [0.7, 0.8] iou: [0.5 0.6] loss: [0.1]",
            "loss@2=0.1",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn numbers_and_names_are_read_in_their_usual_notations() {
    for (lines, expected) in [
        (
            "epoch 1 loss train/val: 0.1/0.9",
            "train_loss@1=0.1 val_loss@1=0.9",
        ),
        ("iter 1_500 loss 0.5", "loss@1500=0.5"),
        ("Loss after 100 iterations: 0.5", "loss@100=0.5"),
        ("epoch 1 Recall 20 0.75", "recall_20@1=0.75"),
        ("epoch 1 loss 0.5+0.25=0.75", "loss@1=0.75"),
        ("epoch 2 AUC 95% CI: [0.78, 0.84]", ""),
        (
            "epoch 2 AUC: 0.81 (95% confidence interval 0.78-0.84)",
            "auc@2=0.81",
        ),
        (
            "epoch 2 | rmse: 52,000 | ppl 1,200, done",
            "rmse@2=52000 ppl@2=1200",
        ),
        ("epoch 2 val loss 2.0 | loss 1.0", "val_loss@2=2 loss@2=1"),
        (
            "epoch 2 train/val loss: 0.25/1.25",
            "train_loss@2=0.25 val_loss@2=1.25",
        ),
        (
            "epoch 2 loss: train 0.25, val 1.25",
            "loss_train@2=0.25 loss_val@2=1.25",
        ),
        (
            "Training average loss at step 100: 0.5",
            "training_average_loss@100=0.5",
        ),
        (
            "Episode 200 Average reward (last 100 episodes): 21.5",
            "average_reward_last100@200=21.5",
        ),
        (
            "[10]\ttraining's auc: 0.9\tvalid_1's l2: 0.8",
            "training_auc@10=0.9 valid_1_l2_loss@10=0.8",
        ),
        ("epoch 2 MSE: 1.5 x 10^-3", "mse@2=0.0015"),
        (
            "epoch 2 loss 2'934.5 ppl 1\u{202f}870",
            "loss@2=2934.5 ppl@2=1870",
        ),
        ("epoch 2 loss 2 934.5, acc 0.7***, 1-dice 0.25", ""),
        ("epoch 2 error 1-acc 0.25, miss (1 - recall): 0.5", ""),
        ("epoch 2 error 100-acc 25.5, ratio 1/auc 0.5", ""),
        ("epoch 2 MSE: 2,500,000", "mse@2=2500000"),
        (
            "epoch 2 Recall at 95% specificity: 0.62",
            "recall@95_specificity@2=0.62",
        ),
        (
            "iter 0: y_pred = [ 0.04, 0.1], loss: 0.7\niter 1: y_pred = [-0.22, 0.1], loss: 0.5",
            "loss@0=0.7 loss@1=0.5",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn a_value_never_gets_the_split_of_another() {
    for (lines, expected) in [
        (
            "epoch 1, Loss: 1, Val Loss: 2, Acc: 3, Val Acc: 4",
            "loss@1=1 val_loss@1=2 acc@1=3 val_acc@1=4",
        ),
        (
            "epoch 1, Loss: 1, Val Loss: 2, Acc: 3",
            "loss@1=1 val_loss@1=2 acc@1=3",
        ),
        (
            "epoch 1 val loss 2 acc 3 val acc 4",
            "val_loss@1=2 acc@1=3 val_acc@1=4",
        ),
        (
            "epoch 1 train loss 1 acc 3 val loss 2 acc 4",
            "train_loss@1=1 train_acc@1=3 val_loss@1=2 val_acc@1=4",
        ),
        (
            "epoch 1 loss 1 | val: loss 2 dice 4",
            "loss@1=1 val_loss@1=2 val_dice@1=4",
        ),
        (
            "epoch 1: loss 0.1 (val 0.9), acc 0.8 (val: 0.6)",
            "loss@1=0.1 val_loss@1=0.9 acc@1=0.8 val_acc@1=0.6",
        ),
        (
            "epoch 1: Loss 0.1 (train) 0.9 (val), Acc 80% (train) 60% (val)",
            "loss@1=0.1 val_loss@1=0.9 acc@1=80 val_acc@1=60",
        ),
        (
            "epoch 1: loss=0.1 [train]\nepoch 1: loss=0.9 [val]",
            "loss@1=0.1 val/loss@1=0.9",
        ),
        (
            "epoch 1 loss 0.1 acc 0.8\nepoch 1 loss 0.9 acc 0.6 (validation)",
            "loss@1=0.1 acc@1=0.8 validation/loss@1=0.9 validation/acc@1=0.6",
        ),
        (
            "epoch 1 loss 0.1\nepoch 1 loss 0.9 on the dev set",
            "loss@1=0.1 dev/loss@1=0.9",
        ),
        (
            "epoch 1 [train] loss 0.1 [val] loss 0.9",
            "loss@1=0.1 val_loss@1=0.9",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn a_heading_describes_the_results_below_it() {
    for (lines, expected) in [
        (
            "epoch 1 loss 0.1\nValidating...\nepoch 1 loss 0.9\nepoch 2 loss 0.2",
            "loss@1=0.1 validating/loss@1=0.9 loss@2=0.2",
        ),
        (
            "epoch 1 loss 0.1\nEvaluating on dev set...\nepoch 2 loss 0.2",
            "loss@1=0.1 loss@2=0.2",
        ),
        (
            "Epoch 1\nTrain\nloss: 0.1\nacc: 0.8\nVal\nloss: 0.9\nacc: 0.6\nTrain\nkl: 0.5",
            "loss@1=0.1 acc@1=0.8 val/loss@1=0.9 val/acc@1=0.6 kl@1=0.5",
        ),
        (
            "loss: 0.1\nValidation\nloss: 0.9\nloss: 0.2",
            "loss@0=0.1 validation/loss@0=0.9 loss@1=0.2",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn a_curve_loses_no_value_to_what_stands_around_it() {
    for (lines, expected) in [
        (
            "Test accuracy: 100\nTotal reward: 0\nTest accuracy: 97.5",
            "test_accuracy@0=100 total_reward@0=0 test_accuracy@1=97.5",
        ),
        (
            "precision: 16\nprecision: 0.5\nprecision: 1",
            "precision@0=0.5 precision@1=1",
        ),
        ("epoch 3 val_auc 0.91 -> saved to best.pt", "val_auc@3=0.91"),
        (
            "epoch 3 loss=Infinity, reward \u{2212}2.5",
            "loss@3=inf reward@3=-2.5",
        ),
        (
            "epoch 3 | Val: loss=1.2 | OOD: loss=2.2, acc=0.5",
            "val_loss@3=1.2 ood_loss@3=2.2 ood_acc@3=0.5",
        ),
        (
            "epoch 3: loss 0.3 on train, 1.3 on test; acc 0.9 on train",
            "loss@3=0.3 test_loss@3=1.3 acc@3=0.9",
        ),
        (
            "epoch 3: acc 0.9 on train, acc 0.5 on the test set",
            "acc@3=0.9 test_acc@3=0.5",
        ),
        (
            "[9]\tauc: 0.5\nEarly stopping, best iteration is:\n[2]\tauc: 0.7\n[10]\tauc: 0.6",
            "auc@9=0.5 best/auc@2=0.7 auc@10=0.6",
        ),
        (
            "Did not meet early stopping. Best iteration is:\n[5]\tvalid_0's rmse: 1.5\tvalid_0's l2: 2.25",
            "best/valid_0_rmse@5=1.5 best/valid_0_l2_loss@5=2.25",
        ),
        (
            "iter 1 loss 0.5\niter 2 loss 0.25\nBest epoch 2, test acc 0.5\niter 1 loss 0.75",
            "loss@1=0.5 loss@2=0.25 best/test_acc@2=0.5 loss/2@1=0.75",
        ),
        (
            "best epoch 1 | epoch 3 | loss 0.5 (next eval at step 500)",
            "loss@3=0.5",
        ),
        (
            "epoch 3: val acc 0.25 loss 0.5 (train)",
            "val_acc@3=0.25 loss@3=0.5",
        ),
        (
            "epoch 3: loss 0.25 [val] loss 0.5 [train]",
            "val_loss@3=0.25 loss@3=0.5",
        ),
        (
            "epoch 3 | loss 1 / acc 0.5 (train) | loss 2 / acc 0.25 (val)",
            "loss@3=1 acc@3=0.5 val_loss@3=2 val_acc@3=0.25",
        ),
        ("loss 0.5, time per epoch: 2m 5s", "loss@0=0.5"),
        ("last epoch 3 loss 0.5, best epoch 1", "loss@3=0.5"),
        ("step 1.5M reward 3.5", "reward@1500000=3.5"),
        ("epoch 4 | avg step 120 | reward 4.5", "reward@4=4.5"),
        ("epoch 4: computed loss in 0.12 seconds", ""),
        ("best so far: epoch 1. now epoch 3: loss 0.5", "loss@3=0.5"),
        (
            "epoch 3 loss 0.25: 100%|##| 9/9 [00:01<00:00]",
            "loss@3=0.25",
        ),
    ] {
        assert_eq!(read(lines), expected, "{lines}");
    }
}

#[test]
fn after_a_resume_fractional_epochs_count_on_and_an_evaluation_at_the_start_does_not() {
    let mut resumed = TextCurves::new(true);
    resumed.count_from(
        [("loss".to_owned(), 4), ("test_acc".to_owned(), 1)].into(),
        true,
    );
    let lines = ["test acc 0.5", "Epoch 3/3", "epoch 2.5 loss 0.3"];
    let steps = lines.map(|line| resumed.read(line).first().map(|point| point.step));
    assert_eq!(steps, [Some(0), None, Some(4)]);
}

#[test]
fn batches_that_precede_the_line_of_their_epoch_form_one_curve() {
    for (end, summary) in [
        ("Epoch: N, val loss: 9", " val_loss@N=9"),
        ("Epoch N done", ""),
    ] {
        for first in [0, 1] {
            let epoch = |number: i64| {
                let lines = format!("Iter: 0, loss: 2\nIter: 50, loss: 1\n{end}\n");
                let points = format!(
                    "loss@{}=2 loss@{}=1{summary}",
                    number * 100,
                    number * 100 + 50
                );
                [lines, points].map(|text| text.replace('N', &(first + number).to_string()))
            };
            let epochs = [0, 1, 2].map(epoch);
            let [lines, points] =
                [0, 1].map(|part| epochs.each_ref().map(|one| one[part].as_str()));
            assert_eq!(read(&lines.concat()), points.join(" "));
        }
    }
}

#[test]
fn the_steps_of_a_warm_up_do_not_count_as_an_epoch() {
    let warm_up = "step 1 mse 5\nstep 90 mse 4\nepoch 0 acc 0.1\n";
    for lines in [
        "epoch 0 step 5 loss 3\nepoch 0 step 10 loss 2\nepoch 1 step 5 loss 1",
        "Epoch 1/2\nstep 5 loss 3\nstep 10 loss 2\nEpoch 2/2\nstep 5 loss 1",
    ] {
        let points = read(&format!("{warm_up}{lines}"));
        assert!(points.ends_with("loss@5=3 loss@10=2 loss@15=1"), "{points}");
    }
}
