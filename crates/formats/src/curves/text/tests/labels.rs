use super::super::TextCurves;
use super::read;

fn warnings(text: &str) -> Vec<String> {
    let mut curves = TextCurves::new(false);
    text.lines().for_each(|line| drop(curves.read(line)));
    curves.warnings().collect()
}

#[test]
fn other_words_for_a_split_describe_all_its_results() {
    for (line, names) in [
        ("holdout acc: 0.5 f1: 0.5", "holdout_acc holdout_f1"),
        ("[heldout] acc 0.5 loss 0.5", "heldout_acc heldout_loss"),
        ("testset acc 0.5, f1 0.5", "testset_acc testset_f1"),
        ("验证集 acc: 0.5 loss: 0.5", "val_acc val_loss"),
        ("测试集accuracy: 0.5", "test_accuracy"),
        ("验证集 准确率 acc 0.5", "val_acc"),
        ("[external] acc 0.5 f1 0.5", "external/acc external/f1"),
        ("epoch 1 holdout=0.5 acc 0.5", "acc"),
        ("测试 acc: 0.5", "test_acc"),
        ("训练集 acc: 0.5, 验证集 acc: 0.5", "train_acc val_acc"),
    ] {
        let points = read(&format!("epoch 1 loss 0.5\n{line}"));
        assert_eq!(points.replace("@1=0.5", ""), format!("loss {names}"));
    }
}

#[test]
fn a_result_below_a_split_gets_no_plain_name_if_the_others_have_their_split() {
    let text = "epoch 1 train loss 0.5\nFINAL EVALUATION ON TEST SET\nLoss: 0.7\nKL: 0.9";
    assert_eq!(read(text), "train_loss@1=0.5 test/loss@1=0.7 kl@1=0.9");
    assert!(warnings(text)[0].contains("kl is that of `test`"));
}

#[test]
fn a_plain_name_that_may_belong_to_a_label_gets_a_warning() {
    for (lines, label) in [
        (
            "epoch 1 loss 0.9 | random baseline acc 0.1 f1 0.2",
            "baseline",
        ),
        ("epoch 1 loss 0.9\nteacher acc 0.1 f1 0.2", "teacher"),
        ("epoch 1 loss 0.9 | best acc 0.1, f1 0.2", "best"),
        ("epoch 1 loss 0.9 | cifar acc 0.1 (f1 0.2)", "cifar"),
        ("epoch 1 loss 0.9 | ood loss 0.1 f1 0.2", "ood"),
        ("epoch 1 source acc 0.9 | target acc 0.1 f1 0.2", "target"),
        ("epoch 1 loss 0.9 | teacher loss 0.1 f1 0.2", "teacher"),
        (
            "epoch 1 [a1] acc 0.9\nepoch 1 [cifar] acc 0.1 f1 0.2",
            "cifar",
        ),
        ("epoch 1 acc 0.9\nepoch 1 [cifar] f1 0.1 acc 0.2", "cifar"),
    ] {
        let warnings = warnings(lines);
        let names_both = |text: &String| text.contains("f1") && text.contains(label);
        assert!(warnings.iter().any(names_both), "{lines}: {warnings:?}");
    }
}

#[test]
fn a_word_that_describes_one_result_gets_no_warning() {
    for line in [
        "epoch 1 recon loss 0.9 acc 0.1",
        "epoch 1 balanced acc 0.9 f1 0.1",
        "epoch 1 macro f1 0.9, auc 0.1",
        "epoch 1 avg reward 0.9 loss 0.1",
        "epoch 1 best acc 0.9, acc 0.1",
        "epoch 1 teacher acc 0.9 | f1 0.1",
        "epoch 1 teacher acc 0.9 student acc 0.1 lr 0.1",
    ] {
        assert_eq!(warnings(line), [""; 0], "{line}");
    }
}

#[test]
fn an_evaluation_with_one_point_in_its_own_count_gets_a_warning() {
    for (evaluation, count) in [
        ("Eval Epoch: N [0/100 (0%)] Loss: 0.5", 1),
        ("Epoch N batch 10/20 val loss 0.5", 1),
        ("Test: [0/79] Loss 0.5", 1),
        ("Epoch N step 50/80 val loss 0.5", 0),
        ("Test: [0/79] Loss 0.5\nTest: [40/79] Loss 0.5", 0),
    ] {
        let form =
            format!("Epoch N step 0/80 loss 0.5\nEpoch N step 50/80 loss 0.5\n{evaluation}\n");
        let text = String::from_iter(["1", "2"].map(|epoch| form.replace('N', epoch)));
        assert_eq!(warnings(&text).len(), count, "{evaluation}");
    }
}

#[test]
fn counters_of_speech_and_translation_toolkits_are_steps() {
    for (line, points) in [
        (
            "3epoch results: [train] loss=0.5, [valid] loss=0.7",
            "loss@3=0.5 valid_loss@3=0.7",
        ),
        (
            "1epoch:train:1-50batch: iter_time=0.1, loss=0.5",
            "loss@50=0.5",
        ),
        ("Ep. 2 : Up. 500 : Sen. 9,000 : Cost 91.5", "cost@500=91.5"),
    ] {
        assert_eq!(read(line), points);
    }
}
