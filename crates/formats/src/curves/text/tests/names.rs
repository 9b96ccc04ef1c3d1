//! Which names are those of results.

use super::{TextCurves, read};

#[test]
fn a_field_with_a_split_is_a_result_beside_a_counter() {
    for (line, expected) in [
        (
            "epoch: 1, time: 0.8, train: 5.5, valid: 6.5, valid_acc: 0.5",
            "train@1=5.5 valid@1=6.5 valid_acc@1=0.5",
        ),
        (
            "epoch 1 val_hd95=3.5 train_time=2.5 val_images=40",
            "val_hd95@1=3.5",
        ),
        ("epoch 1 val=3.5\nepoch 2 val=3", "val@1=3.5 val@2=3"),
        (
            "Epochs:  0  Iterations:  22  Loss:  0.5\nEpochs:  10  Iterations:  242  Loss:  0.25",
            "loss@22=0.5 loss@242=0.25",
        ),
        (
            "predicted string: llll, epoch: 1, loss: 0.5\npredicted string: helo, epoch: 2, loss: 0.25",
            "loss@1=0.5 loss@2=0.25",
        ),
        (
            "epoch 1 sample='a b' loss 0.5\nepoch 2 sample='the test' loss 0.25",
            "loss@1=0.5 loss@2=0.25",
        ),
        (
            "epoch 1\nloss 1.5e-01. error 35.00%. misses: 6",
            "loss@1=0.15 error@1=35",
        ),
        (
            "Epoch 2: train_loss=0.25 (prev epoch 1: val_loss=0.5)",
            "train_loss@2=0.25",
        ),
        ("train: 0.8, valid: 0.2", ""),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn the_unit_of_a_value_is_no_part_of_the_next_name() {
    for (line, expected) in [
        (
            "epoch 1 val MAE 12.5 mm RMSE 1.5 mm",
            "val_mae@1=12.5 val_rmse@1=1.5",
        ),
        (
            "epoch 1 mae 2.5 m acc 9 percent r2 0.5",
            "mae@1=2.5 acc@1=9 r2@1=0.5",
        ),
        ("epoch 1 nll 2.5 nats ppl 12", "nll@1=2.5 ppl@1=12"),
        ("epoch 1 mae 2.5 kwh rmse 3 kwh", "mae@1=2.5 rmse@1=3"),
        (
            "epoch 1 d loss 2.5 g loss 3 g acc 1",
            "d_loss@1=2.5 g_loss@1=3 g_acc@1=1",
        ),
        ("epoch 1 loss 2.5, px acc 0.5", "loss@1=2.5 px_acc@1=0.5"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_leading_counter_is_read_after_a_tab_and_before_a_tensor() {
    for (line, expected) in [
        ("\t1001/100000: loss: 0.5", "loss@1001=0.5"),
        ("200 Training Loss: tensor(0.5)", "training_loss@200=0.5"),
        ("Epoche 21\nloss sum: 0.5", "loss_sum@21=0.5"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_unit_or_a_container_does_not_hide_a_result() {
    for (line, expected) in [
        (
            "Epoch: 1 Average loss per image: 2.5",
            "average_loss_per_image@1=2.5",
        ),
        (
            "test: OrderedDict([('recall@10', 0.5), ('mrr', 0.25)])",
            "test_recall@10@0=0.5 test_mrr@0=0.25",
        ),
        ("test: OrderedDict({'mrr': 0.25})", "test_mrr@0=0.25"),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn a_whole_number_without_a_counter_is_a_setting_unless_its_name_ends_in_a_result() {
    assert_eq!(
        read("loss_decimal_place = 4\nreward_clip: 1\nfinal reward: 200"),
        "final_reward@0=200"
    );
}

#[test]
fn a_name_keeps_its_words_and_loses_its_punctuation() {
    for (line, expected) in [
        (
            "Epoch: 1 | Test. Acc.: 97.5% | Loss: 0.5",
            "test_acc@1=97.5 test_loss@1=0.5",
        ),
        (
            "step 1 | 3D loss: 0.5 | recon. loss: 2",
            "3d_loss@1=0.5 recon_loss@1=2",
        ),
        ("done. best_val_loss=0.5", "best_val_loss@0=0.5"),
        (
            "step 1 Loss Discriminator: 0.5, xent: 2",
            "loss_discriminator@1=0.5 xent@1=2",
        ),
        ("10:00:01,914:\tLoss at step 1: 8.5", "loss@1=8.5"),
        (
            "Epoch 1 / 200\nlr: 0.5, train_MAE: 2.5",
            "lr@1=0.5 train_mae@1=2.5",
        ),
    ] {
        assert_eq!(read(line), expected);
    }
}

#[test]
fn dates_counters_and_records_make_no_ordinary_curves() {
    for (lines, expected) in [
        (
            "I0402 23:59:59.1 step 1 loss 2\nI0403 00:00:01.1 step 2 loss 1",
            "loss@1=2 loss@2=1",
        ),
        ("Batch(100/470) done. Loss: 5.5", "loss@100=5.5"),
        ("Training [==   ] 8.5% 50/588 | loss=3.5", "loss@50=3.5"),
        (
            "loss=3.5\nSaved validation checkpoint at step 50\nloss=2.5",
            "loss@0=3.5 loss@1=2.5",
        ),
        ("Epoch 1\n-> Saved best (loss: 0.5)", "best/loss@1=0.5"),
        (
            "New best AUC=0.5 F1=0.25",
            "new_best_auc@0=0.5 best_f1@0=0.25",
        ),
        ("(f32: 28, i32: 1)\nLosses: 0\ntotally cost 54.5", ""),
        (
            "step 1 CE: 2.5, mDice=0.5, R²: 0.25",
            "ce@1=2.5 mdice@1=0.5 r2@1=0.25",
        ),
        ("step 1 loss 2, R^2: -0.25", "loss@1=2 r2@1=-0.25"),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn a_split_after_each_value_describes_that_value() {
    for (line, expected) in [
        (
            "Epoch 1 | loss 0.11 train | acc 0.12 val | acc 0.13 test",
            "loss@1=0.11 val_acc@1=0.12 test_acc@1=0.13",
        ),
        (
            "Epoch 1 loss: 1.5 train, 1.25 val, acc: 57% train, 47% val",
            "loss@1=1.5 val_loss@1=1.25 acc@1=57 val_acc@1=47",
        ),
        (
            "Epoch 1 | loss 0.5 | acc 0.25 val | lr 0.1 | f1 0.75",
            "loss@1=0.5 val_acc@1=0.25 lr@1=0.1 f1@1=0.75",
        ),
        (
            "Epoch 1 | loss 0.5 | acc 0.25 (val) | f1 0.75",
            "loss@1=0.5 val_acc@1=0.25 f1@1=0.75",
        ),
        (
            "Epoch 1 train, loss 0.5 val, loss 0.75 test, loss 0.25",
            "loss@1=0.5 val_loss@1=0.75 test_loss@1=0.25",
        ),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn the_epoch_of_a_record_is_not_that_of_the_result_before_it() {
    let points = read("epoch 3\nacc 0.25, best acc 0.5 at epoch 1");
    assert_eq!(points, "acc@3=0.25 best_acc@3=0.5");
    for remark in [
        " (best epoch 1)",
        " | best 0.5 @ epoch 1",
        ", best: 0.5 (epoch 1)",
        ", last improvement at epoch 1",
        "; lowest 0.125 at step 40",
    ] {
        let points = read(&format!("epoch 3\nacc 0.25{remark}"));
        assert_eq!(points, "acc@3=0.25", "{remark}");
    }
    assert_eq!(read("loss 0.25, saved the model at step 9"), "loss@9=0.25");
}

#[test]
fn an_index_or_a_scaled_number_is_no_value() {
    for (line, expected) in [
        ("Epoch 1: Dice 1 0.679, acc 5 0.5", "acc_5@1=0.5"),
        ("Epoch 1: Dice 1 0.679 | f1 0.5", "f1@1=0.5"),
        ("Epoch 1: loss 1.5 x 1e-3, acc 0.5", "acc@1=0.5"),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_complement_and_an_indented_evaluation_keep_their_meaning() {
    for (lines, expected) in [
        ("Epoch 2, 1 - dice: 0.25", "one_minus_dice@2=0.25"),
        ("Epoch 2, R@1: 0.25", "r@1@2=0.25"),
        ("Epoch 2, mspe: 0.25", "mspe@2=0.25"),
        ("Epoch 2, fscore: 0.25", "fscore@2=0.25"),
        ("steps: 1e+06, reward: 0.25", "reward@1000000=0.25"),
        ("Epoch 2, FPR at TPR 95: 0.25", "fpr_at_tpr_95@2=0.25"),
        ("Epoch 2, test 5-shot acc 0.25", "test_acc_5shot@2=0.25"),
        ("Epoch 2 5-way 1-shot acc 0.25", "acc_5way_1shot@2=0.25"),
        ("Epoch 1 - dice: 0.25", "dice@1=0.25"),
        ("Validation results:\n  loss: 0.5", "loss@0=0.5"),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn the_value_of_a_field_is_no_part_of_the_next_name() {
    for (lines, expected) in [
        ("epoch=1 opt=adam loss=0.5", "loss@1=0.5"),
        (
            "epoch=1 acc=0.5 opt=adam val loss=2",
            "acc@1=0.5 val_loss@1=2",
        ),
        ("epoch=1 split=val loss=0.5", "val_loss@1=0.5"),
        (
            "epoch=1 model=cnn loss=0.5\nepoch=1 model=vit loss=2",
            "loss@1=0.5 vit/loss@1=2",
        ),
        ("=== epoch 1 === ema loss 0.5", "ema_loss@1=0.5"),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn a_curve_whose_missing_steps_are_under_a_longer_name_gets_a_warning() {
    for (odd, even, is_warned) in [
        ("NEW BEST acc 0.5", "acc 0.5", true),
        ("loss 1, improved val acc 0.5", "loss 1, val acc 0.5", true),
        ("acc 0.5", "[decayed] acc 0.5", true),
        ("acc 0.5, best acc 0.5", "acc 0.5", false),
        ("val acc 0.5", "acc 0.5", false),
        ("acc 0.5", "acc 0.5", false),
    ] {
        let mut curves = TextCurves::new(false);
        for (epoch, line) in (1..).zip([odd, even, odd, even]) {
            curves.read(&format!("epoch {epoch} {line}"));
        }
        let warnings = Vec::from_iter(curves.warnings());
        let has_warning = warnings.iter().any(|one| one.contains("lacks the steps"));
        assert_eq!(has_warning, is_warned, "{odd}: {warnings:?}");
    }
}

#[test]
fn counters_and_names_as_tutorials_print_them() {
    for (lines, expected) in [
        (
            "epoch 1/2\n1/2, loss: 4\n2/2, loss: 3\nepoch 2/2\n1/2, loss: 2",
            "loss@1=4 loss@2=3 loss@3=2",
        ),
        (
            "epoch 1\nTraining loss per 100 training steps: 2.5\nTraining loss epoch: 0.25",
            "training_loss@1=2.5 training_epoch_loss@1=0.25",
        ),
        ("epoch 1 loss per 100 patients: 2.5, acc 0.5", "acc@1=0.5"),
        ("epoch 1 reward vs 3 bots: 2.5, acc 0.5", "acc@1=0.5"),
        (
            "Epoch: 1\nvalid: 100%|##| 9/9 [00:03<00:00, 3.0it/s, dice_loss - 0.25, iou_score - 0.5]",
            "valid_dice_loss@1=0.25 valid_iou_score@1=0.5",
        ),
        (
            "initial: loss: 0.75\nstep: 5, loss: 0.5",
            "initial/loss@0=0.75 loss@5=0.5",
        ),
        ("epoch 0 loss 0.5 5 tok/sec lr=0.25", "loss@0=0.5 lr@0=0.25"),
        (
            "step 0 812.5 img/s loss 0.5 410/s acc 1",
            "loss@0=0.5 acc@0=1",
        ),
        ("step 3 3.2s/it val_loss 0.5 tok/s 900", "val_loss@3=0.5"),
        ("step 3 rmse 0.5 m/s mae 0.25", "rmse@3=0.5 mae@3=0.25"),
        ("step 3 speed: 80 img/s loss 0.5", "loss@3=0.5"),
        ("warmup step 100 | step 10 | loss 0.5", "loss@10=0.5"),
        ("epoch 2 pixAcc: 95.5%", "pixacc@2=95.5"),
        (
            "Epoch: 0 | Cost: nan | Train/Valid ACC: 0.5/0.25",
            "cost@0=NaN train_acc@0=0.5 valid_acc@0=0.25",
        ),
        ("Average loss at step  200 :  8.5", "average_loss@200=8.5"),
        ("epoch【2】 mean IU: 0.5", "mean_iu@2=0.5"),
        (
            "*** Running generation 3 ***\nfitness: 0.5",
            "fitness@3=0.5",
        ),
        ("Train:  71% 5/7 [00:05<00:02, 1.0it/s, loss=2.5]", ""),
        (
            "100%|##| 9/9 [00:01<00:00, 9.0it/s, cost=2]  epoch: 3, loss: 0.5",
            "loss@3=0.5",
        ),
        (
            "Epoch 5 (train)0.8s + (eval)0.4s: train loss = 0.25, recall = 0.5",
            "train_loss@5=0.25 recall@5=0.5",
        ),
    ] {
        assert_eq!(read(lines), expected);
    }
}

#[test]
fn a_split_describes_the_names_that_follow_it() {
    for (line, expected) in [
        (
            "Epoch 1 loss/acc: 0.1/0.2 val auc/f1: 0.3/0.4",
            "loss@1=0.1 acc@1=0.2 val_auc@1=0.3 val_f1@1=0.4",
        ),
        (
            "Epoch 1 loss/acc: 0.1/0.2 val loss/acc: 0.3/0.4",
            "loss@1=0.1 acc@1=0.2 val_loss@1=0.3 val_acc@1=0.4",
        ),
        (
            "Epoch 1 loss, acc: 0.1, 0.2 test mse, mae: 0.3, 0.4",
            "loss@1=0.1 acc@1=0.2 test_mse@1=0.3 test_mae@1=0.4",
        ),
        (
            "Epoch 1 loss: 0.1 Test MAE/RMSE: 0.2/0.3",
            "loss@1=0.1 test_mae@1=0.2 test_rmse@1=0.3",
        ),
        (
            "Epoch 1 acc 0.1 val_mae/rmse: 0.2/0.3",
            "acc@1=0.1 val_mae@1=0.2 val_rmse@1=0.3",
        ),
        (
            "Epoch 1 val loss/acc/lr: 0.1/0.2/0.3",
            "val_loss@1=0.1 val_acc@1=0.2 lr@1=0.3",
        ),
        (
            "Epoch 1 (train) loss 0.5 (val) acc 0.4",
            "loss@1=0.5 val_acc@1=0.4",
        ),
        (
            "Epoch 1 [train] loss 0.5 acc 0.6 [val] loss 0.7 auc 0.4",
            "loss@1=0.5 acc@1=0.6 val_loss@1=0.7 val_auc@1=0.4",
        ),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_split_ends_where_another_group_starts() {
    for (line, expected) in [
        (
            "Epoch 1 train loss 0.3 | CV loss 0.6 acc 63",
            "train_loss@1=0.3 cv_loss@1=0.6 acc@1=63",
        ),
        (
            "Epoch 1 train loss 0.3 acc 70 | other loss 0.6 acc 63",
            "train_loss@1=0.3 train_acc@1=70 other_loss@1=0.6 other_acc@1=63",
        ),
        (
            "Epoch 1 train loss 0.3 v_loss 0.6 v_acc 63 OOF auc 0.5",
            "train_loss@1=0.3 v_loss@1=0.6 v_acc@1=63 oof_auc@1=0.5",
        ),
        (
            "Epoch 1 train loss 0.3, aux loss 0.2, acc 70, acc 63",
            "train_loss@1=0.3 aux_loss@1=0.2 acc@1=70 2/acc@1=63",
        ),
        (
            "Epoch 1 train loss 0.3 val_loss 0.6 acc 63",
            "train_loss@1=0.3 val_loss@1=0.6 acc@1=63",
        ),
        (
            "Epoch 1 | test loss 1 | adv test loss 2, acc 3",
            "test_loss@1=1 adv_test_loss@1=2 adv_test_acc@1=3",
        ),
        (
            "Epoch 1 | clean test acc 1 | PGD test loss 2 acc 3",
            "clean_test_acc@1=1 pgd_test_loss@1=2 pgd_test_acc@1=3",
        ),
        (
            "Epoch 1 val teacher loss: 2 acc: 3 | test: auc 4",
            "val_teacher_loss@1=2 val_teacher_acc@1=3 test_auc@1=4",
        ),
        (
            "Epoch 1 avg val loss 2 acc 3",
            "avg_val_loss@1=2 val_acc@1=3",
        ),
        (
            "Epoch 1 valid loss 1.5 | trn loss 2.5 acc 91",
            "valid_loss@1=1.5 trn_loss@1=2.5 acc@1=91",
        ),
        (
            "Epoch 1 valid loss 1.5 | kl loss 2.5 acc 91",
            "valid_loss@1=1.5 valid_kl_loss@1=2.5 valid_acc@1=91",
        ),
        (
            "Epoch 1 valid loss 1.5 val_acc 2.5 auc 0.5",
            "valid_loss@1=1.5 val_acc@1=2.5 valid_auc@1=0.5",
        ),
        (
            "Epoch 1 val_acc, loss: 0.1, 0.2",
            "val_acc@1=0.1 loss@1=0.2",
        ),
        (
            "Epoch 1 val_acc/loss: 0.1/0.2 best_f1, acc: 0.3, 0.4",
            "val_acc@1=0.1 val_loss@1=0.2 best_f1@1=0.3 acc@1=0.4",
        ),
        (
            "Epoch 1 (train) loss 0.5 acc 0.6 (val) acc 0.7 (test)",
            "loss@1=0.5 acc@1=0.6 test_acc@1=0.7",
        ),
    ] {
        assert_eq!(read(line), expected, "{line}");
    }
}

#[test]
fn a_number_that_qualifies_a_result_is_part_of_its_name() {
    for (fields, expected) in [
        ("recall at 90% precision 0.6", "recall@90_precision@2=0.6"),
        ("recall at 9% precision is 0.6", "recall@9_precision@2=0.6"),
        ("TPR at 1% FPR 61", "tpr@1_fpr@2=61"),
        ("TPR at 0.1 FPR 0.6", "tpr@0.1_fpr@2=0.6"),
        ("sensitivity at 2 FP: 0.6", "sensitivity@2_fp@2=0.6"),
        ("mAP at IoU 0.5 0.6", "map@iou0.5@2=0.6"),
        ("acc at 5 meters 0.6", ""),
        ("BLEU 4 gram 21.5", ""),
        ("95% Hausdorff 9.5", "hausdorff_95@2=9.5"),
        ("1px error 9.5, 4x PSNR: 2", "error_1px@2=9.5 psnr_4x@2=2"),
        ("val 5mm accuracy 0.5", "val_accuracy_5mm@2=0.5"),
        ("95% loss 0.5", "loss@2=0.5"),
        ("speed: 4x loss 0.5", "loss@2=0.5"),
    ] {
        assert_eq!(read(&format!("Epoch 2: {fields}")), expected, "{fields}");
    }
}

#[test]
fn the_label_of_a_group_is_part_of_its_names() {
    for (rest, expected) in [
        ("(previous: val acc 0.9)", "previous_val_acc@2=0.9"),
        ("| EMA (decay 0.99): val acc 0.9", "ema_val_acc@2=0.9"),
        ("(teacher: epoch 200 acc 0.9)", "teacher_acc@2=0.9"),
        (
            "| robust: val acc 0.9, test acc 0.8 | val auc 0.7",
            "robust_val_acc@2=0.9 robust_test_acc@2=0.8 val_auc@2=0.7",
        ),
        (
            ", teacher: val acc 0.9, test acc 0.8",
            "teacher_val_acc@2=0.9 test_acc@2=0.8",
        ),
        ("| metrics: val acc 0.9", "val_acc@2=0.9"),
        ("| new best: val acc 0.9", "val_acc@2=0.9"),
        ("| eval: val acc 0.9", "val_acc@2=0.9"),
    ] {
        let points = read(&format!("Epoch 2: loss 0.5 {rest}"));
        assert_eq!(points, format!("loss@2=0.5 {expected}"), "{rest}");
    }
    let line = "Total training time: 0.1min, best loss: 0.3";
    assert_eq!(read(line), "best_loss@0=0.3");
}

#[test]
fn a_learning_rate_on_its_own_line_counts_if_it_is_called_current() {
    for (line, expected) in [
        ("Current learning rate: 0.25", " learning_rate@2=0.25"),
        ("2027-01-05 10:00:01: current lr = 0.25", " lr@2=0.25"),
        ("lr = 0.25", ""),
        ("Updating learning rate to 0.25", ""),
        ("Namespace(lr=0.25)", ""),
    ] {
        let points = read(&format!("{line}\nEpoch 2 loss 0.5\n{line}"));
        assert_eq!(points, format!("loss@2=0.5{expected}"));
    }
}
