//! Loops within loops.

use super::{TextCurves, read};
use crate::curves::tables;

/// Two outer loops `O` with two inner ones `I` each.
fn nested(form: &str) -> String {
    let line = |(outer, inner)| form.replace('O', outer).replace('I', inner) + "\n";
    String::from_iter([("1", "1"), ("1", "2"), ("2", "1"), ("2", "2")].map(line))
}

#[test]
fn a_fold_a_rank_or_a_count_of_clients_is_no_batch() {
    for form in [
        "Fold [3/5], Epoch [N/4], Loss: 0.5",
        "Run (1/5) Epoch N loss 0.5",
        "Round N (10/100 clients) loss 0.5",
        "[7] Epoch N loss 0.5",
    ] {
        let lines = ["1", "2"].map(|count| form.replace('N', count)).join("\n");
        assert_eq!(read(&lines), "loss@1=0.5 loss@2=0.5", "{form}");
    }
}

#[test]
fn a_doubtful_batch_that_never_changes_within_an_epoch_gets_a_warning() {
    for (form, is_warned) in [
        ("Iteration [2/5], Epoch [N/3], Loss: 0.5", true),
        ("[2/5] Epoch N Loss: 0.5", true),
        ("Epoch [N/3], Member [2/5], Loss: 0.5", true),
        ("Epoch N (9N/100) acc 0.5", true),
        ("Epoch N loss 0.5\nCorrect (9N/100) acc 0.5", true),
        ("Epoch N | worst batch 1N | loss 0.5", true),
        ("epoch N loss 0.5 batch N6", true),
        ("epoch N loss 0.5 patience step 0", true),
        (
            "Epoch: [N][10/20] loss 0.5\nEpoch: [N][20/20] loss 0.5",
            false,
        ),
        ("Epoch N, batch 0, loss 0.5", false),
        ("Epoch N, global step N00, loss 0.5", false),
        ("Epoch [N/3], Step [2/5], Loss: 0.5", false),
        ("Train Epoch: N [0/60 (0%)] Loss: 0.5", false),
        ("[2/5] Epoch N loss 0.5\n[4/5] Epoch N loss 0.5", false),
    ] {
        let mut curves = TextCurves::new(false);
        let text = ["1", "2"].map(|count| form.replace('N', count)).join("\n");
        text.lines().for_each(|line| drop(curves.read(line)));
        let has_warning = curves
            .warnings()
            .any(|text| text.contains("one point in each"));
        assert_eq!(has_warning, is_warned, "{form}");
    }
}

#[test]
fn epochs_are_counted_through_rounds() {
    for form in [
        "round O, epoch I, loss 0.5",
        "round O/3 epoch I/2 loss 0.5",
        "round O batch I loss 0.5",
        "epoch O round I loss 0.5",
        "epoch-O, iter-I loss: 0.5",
    ] {
        let expected = "loss@1=0.5 loss@2=0.5 loss@3=0.5 loss@4=0.5";
        assert_eq!(read(&nested(form)), expected, "{form}");
    }
    let summaries = read(&nested("round O epoch I loss 0.5\nround O acc 0.75"));
    assert!(summaries.ends_with("loss@4=0.5 acc@2=0.75"), "{summaries}");

    let table = format!("round,epoch,loss\n{}", nested("O,I,0.5"));
    let content = tables::read("log.csv", &table, &tables::Earlier::default(), true).unwrap();
    let losses = content.scalars().filter(|point| point.tag == "loss");
    assert_eq!(Vec::from_iter(losses.map(|point| point.step)), [1, 2, 3, 4]);
}

#[test]
fn steps_that_lose_the_printed_order_are_noticed() {
    let noticed = |lines: &str| {
        let mut curves = TextCurves::new(false);
        lines.lines().for_each(|line| drop(curves.read(line)));
        (curves.steps.is_inverted, curves.curves.disordered.is_some())
    };
    assert!(noticed(&nested("iteration O epoch I loss 0.5")).0);
    assert_eq!(
        noticed(&nested("epoch O iter I loss 0.5").repeat(2)),
        (false, false)
    );
    assert_eq!(
        noticed("epoch 0 loss 1\nepoch 9 loss 1\nepoch 5 loss 1"),
        (false, true)
    );
}

#[test]
fn a_step_column_that_is_no_counter_is_noticed() {
    for (rows, is_noticed) in [
        ("1,12,1\n2,197,2\n3,143,3\n", true),
        ("1,12,1\n2,209,2\n3,352,3\n", false),
    ] {
        let table = format!("episode,step,reward\n{rows}");
        let content = tables::read("log.csv", &table, &tables::Earlier::default(), true).unwrap();
        assert_eq!(content.faults.contains_key("rival"), is_noticed, "{table}");
    }
}

#[test]
fn groups_that_share_a_curve_of_a_table_are_noticed() {
    for (path, rows, is_mixed) in [
        ("metrics.csv", nested("I,O,0.I"), true),
        ("metrics.csv", nested("I,O,0.O"), false),
        (
            "results.csv",
            "a,1,1\na,2,1\na,3,1\nb,2,2\nb,3,2\n".to_owned(),
            true,
        ),
    ] {
        let table = format!("site,step,auc\n{rows}");
        let content = tables::read(path, &table, &tables::Earlier::default(), true).unwrap();
        assert_eq!(content.faults.contains_key("mixed"), is_mixed, "{table}");
    }
}

#[test]
fn a_line_about_a_finished_epoch_is_no_heading_of_the_next_steps() {
    for remark in [
        "Epoch: O, Inference Time: 0.57 secs",
        "epoch O training time 3.5s",
        "Epoch O took 3 s",
        "saved the model of epoch O",
    ] {
        let epoch =
            |number| format!("Iter: 0, Loss: 2\nIter: 2, Loss: 1\n{remark}\n").replace('O', number);
        let expected = "loss@0=2 loss@2=1 loss@4=2 loss@6=1 loss@8=2 loss@10=1";
        assert_eq!(
            read(&["1", "2", "3"].map(epoch).concat()),
            expected,
            "{remark}"
        );
    }
}

#[test]
fn the_batches_of_an_evaluation_have_their_own_curve() {
    for (heading, total, expected) in [
        (
            "Eval begin...",
            8,
            "loss@2=1 loss@4=1 eval/loss@2=9 eval/loss@4=9 loss@6=1 loss@8=1 eval/loss@10=9 eval/loss@12=9",
        ),
        (
            "Start eval",
            4,
            "loss@2=1 loss@4=1 eval/loss@2=9 eval/loss@4=9 loss@6=1 loss@8=1 eval/loss@6=9 eval/loss@8=9",
        ),
    ] {
        let steps =
            |total, loss| format!("step 2/{total} - loss: {loss}\nstep 4/{total} - loss: {loss}");
        let epoch = |number| {
            format!(
                "Epoch {number}/2\n{}\n{heading}\n{}\n",
                steps(4, 1),
                steps(total, 9)
            )
        };
        assert_eq!(read(&[1, 2].map(epoch).concat()), expected, "{heading}");
    }
    let silent = "Epoch 1\nstep 2/9 loss 1\nEvaluating\nstep 4/9 loss 1";
    assert_eq!(read(silent), "loss@2=1 loss@4=1");
    let within = "Epoch 1\nstep 2/9 loss 1\nTesting\nstep 3/5 loss 9\nstep 4/9 loss 1";
    assert_eq!(read(within), "loss@2=1 testing/loss@3=9 loss@4=1");
}

#[test]
fn the_last_batch_and_the_summary_of_an_evaluation_are_named_as_such() {
    assert_eq!(
        read(
            "Epoch: [0][1/2] Acc 1\nEpoch: [0][2/2] Acc 2\nTest: [1/2] Acc 3\nTest: [2/2] Acc 4\n * Acc 3.5"
        ),
        "acc@1=1 acc@2=2 test_acc@1=3 test_acc@2=4 summary/acc@0=3.5"
    );
}

#[test]
fn a_curve_that_goes_on_under_another_name_is_reported_once() {
    let mut curves = TextCurves::new(false);
    for line in "step 1 loss 1 acc 1\nstep 9 loss 1 acc 1\n"
        .repeat(3)
        .lines()
    {
        curves.read(line);
    }
    let warnings = Vec::from_iter(curves.warnings());
    assert!(
        matches!(&warnings[..], [only] if only.contains("acc, loss") && only.contains("loss/2")),
        "{warnings:?}"
    );
}

#[test]
fn a_list_of_results_in_a_table_is_noticed() {
    let rows = r#"{"epoch": 1, "loss": 0.5, "coco_eval": [0.25, 0.5]}"#;
    let content = tables::read(
        "log.txt",
        &format!("{rows}\n"),
        &tables::Earlier::default(),
        true,
    )
    .unwrap();
    assert!(content.faults["list"].starts_with("coco_eval"));
}

#[test]
fn epochs_of_different_lengths_follow_each_other() {
    for lengths in [[2, 4, 6], [6, 4, 2], [3, 4, 3], [3, 3, 5]] {
        for validation in ["", "batch 1/9 val_acc 0.5\n", "Val batch 1/9 acc 0.5\n"] {
            let mut lines = String::new();
            for (epoch, length) in (1..).zip(lengths) {
                let line = |batch| format!("Epoch {epoch} batch {batch}/{length} loss 0.5\n");
                lines.extend((1..=length).map(line).chain([validation.to_owned()]));
            }
            let points = read(&lines);
            let losses = points.split(' ').filter(|point| point.contains("loss"));
            let expected = (1..=lengths.iter().sum()).map(|step: i32| format!("loss@{step}=0.5"));
            assert_eq!(Vec::from_iter(losses), Vec::from_iter(expected), "{lines}");
        }
    }
}

#[test]
fn results_before_the_line_of_their_epoch_are_noticed() {
    for end in ["done in 3.2s", "loss 0.5"] {
        let mut curves = TextCurves::new(false);
        for epoch in 1..4 {
            curves.read("val acc 0.5");
            assert_eq!(curves.warnings().count(), 0, "it may follow its epoch");
            curves.read(&format!("Epoch {epoch} {end}"));
        }
        assert!(String::from_iter(curves.warnings()).contains("val_acc come before"));
    }
}

#[test]
fn short_counters_count_and_future_epochs_do_not() {
    for (log, expected) in [
        ("Epoch 1, Itrs 10/30, Loss=0.9", "loss@10=0.9"),
        (
            "Finished it 10/20 of epoch 0, 1.5 ms/it, loss 0.9",
            "loss@10=0.9",
        ),
        (
            "Epoch 2\nEpoch 00003: reducing learning rate of group 0 to 1.0e-04.\nloss 0.5",
            "loss@2=0.5",
        ),
        (
            "Epoch 2\nEpoch 3: adjusting the sampler\nloss 0.5",
            "loss@3=0.5",
        ),
        ("epoch：3，loss：0.5，acc：0.25", "loss@3=0.5 acc@3=0.25"),
        (
            "Total T: 400 Episode Num: 2 Episode T: 200 Reward: -15.5",
            "reward@2=-15.5",
        ),
        (
            "epoch  loss  tau  dur\n1  0.5  0.25  1.5",
            "loss@1=0.5 tau@1=0.25",
        ),
        ("NMI: 0.6\nTest ECE: 0.02", "nmi@0=0.6 test_ece@0=0.02"),
        ("Done..epoch:40, acc 0.5", "acc@40=0.5"),
        ("Epoch 2/3\nWarmup ends at epoch 5\nloss 0.5", "loss@2=0.5"),
        (
            "Epoch 2/3\nThe backbone is frozen until epoch 3\nloss 0.5",
            "loss@2=0.5",
        ),
        ("Epoch 2/3\nEpoch 3 will use mixup\nloss 0.5", "loss@3=0.5"),
    ] {
        assert_eq!(read(log), expected, "{log}");
    }
}

#[test]
fn the_best_epoch_does_not_become_the_current_one() {
    let points = read("Epoch 3: val_acc 0.3\nBest so far: epoch 1, val_acc 0.4\ntest_acc 0.2");
    assert!(points.ends_with("test_acc@3=0.2"), "{points}");
}

#[test]
fn a_result_with_a_word_of_settings_gives_a_curve_or_a_warning() {
    for (line, expected) in [
        ("dice coefficient: 0.379", "dice_coefficient@0=0.379"),
        ("epoch 2 val_dice_coef: 0.5", "val_dice_coef@2=0.5"),
        ("entropy coef: 0.01, dice_loss_coef: 0.5", ""),
        ("num_timesteps=1000, reward=2.5", "reward@1000=2.5"),
    ] {
        assert_eq!(read(line), expected);
    }
    for (name, count) in [
        ("silhouette coefficient", 1),
        ("sharpe_ratio", 1),
        ("cure rate", 1),
        ("learning rate", 0),
    ] {
        let mut curves = TextCurves::new(false);
        curves.read(&format!("{name}: 0.25"));
        curves.read(&format!("{name}: 0.75"));
        assert_eq!(curves.unread.warnings.len(), count, "{name}");
    }
}

#[test]
fn the_length_of_an_epoch_is_the_stated_one_or_is_called_an_estimate() {
    for (stated, step) in [(240, 340), (9_000, 300)] {
        let log = format!(
            "iters: 100, epoch: 1 | loss: 0.5\niters: 200, epoch: 1 | loss: 0.5
Epoch: 1, Steps: {stated} | Train Loss: 0.5\niters: 100, epoch: 2 | loss: 0.5"
        );
        let mut curves = TextCurves::new(false);
        let last = log.lines().flat_map(|line| curves.read(line)).last();
        assert_eq!(last.unwrap().step, step);
        assert_eq!(curves.steps.estimate_warning().is_some(), step == 300);
    }
}

#[test]
fn the_evaluation_of_a_second_training_is_another_curve() {
    let lines = "epoch 1 loss 0.5\nepoch 2 loss 0.4\ntest auc: 0.9\nepoch 1 loss 0.3\nepoch 3 loss 0.2\ntest auc: 0.3";
    assert!(
        read(lines).ends_with(" test_auc/2@3=0.3"),
        "{}",
        read(lines)
    );
}

#[test]
fn a_final_test_has_the_last_step_if_the_program_evaluates_by_steps() {
    let (training, test) = ("epoch 1 step 50 loss 2\n", "test loss 1.5\n");
    let evaluation = "eval at step 50 | valid loss 1.4\n";
    assert!(read(&[training, evaluation, test].concat()).ends_with("test_loss@50=1.5"));
    assert!(read(&[training, test, evaluation, test].concat()).ends_with("test_loss@1=1.5"));
}

#[test]
fn batches_beyond_their_total_stay_in_their_curve() {
    for form in [
        "| epoch E | B/ 2 batches | loss 0.5",
        "Epoch[E](B/2): loss 0.5",
        "Epoch E, Step [B/2], loss 0.5",
    ] {
        let lines = [("1", "1"), ("1", "3"), ("2", "1")].map(|(epoch, batch)| {
            form.replace(" E", &format!(" {epoch}"))
                .replace("[E", &format!("[{epoch}"))
                .replace('B', batch)
        });
        assert_eq!(
            read(&lines.join("\n")),
            "loss@1=0.5 loss@3=0.5 loss@4=0.5",
            "{form}"
        );
    }
    assert_eq!(
        read("[10/20] loss 0.5\n[30/20] loss 0.4"),
        "loss@10=0.5 loss@30=0.4"
    );
}

#[test]
fn a_pair_of_counts_after_a_result_is_no_step() {
    assert_eq!(
        read("Epoch 1 loss 0.9 win/lose (45/5)\nEpoch 2 loss 0.7 win/lose (48/2)"),
        "loss@1=0.9 loss@2=0.7"
    );
    assert_eq!(read("Epoch 1 [64/5] loss 0.9"), "loss@64=0.9");
}

#[test]
fn a_fraction_that_counts_something_else_is_no_step() {
    for line in [
        "Epoch 1 loss 0.9 patience (4/5)",
        "Epoch 1 loss 0.9 | solved: [4/5]",
        "Epoch 1 patience (4/5) loss 0.9",
        "Epoch 1 win/lose (45/5) loss 0.9",
    ] {
        assert_eq!(read(line), "loss@1=0.9", "{line}");
    }
    for line in [
        "Epoch 1 loss 0.9 [4/5]",
        "Epoch 1 loss 0.9 progress (4/5)",
        "Epoch 1 resnet [4/5] loss 0.9",
    ] {
        assert_eq!(read(line), "loss@4=0.9", "{line}");
    }
}

#[test]
fn a_final_result_follows_the_last_step_of_any_form() {
    let text = "step 3 val loss 0.5\nmetric: loss=2 step=3\nmetric: loss=1 step=5\ntest acc 0.75";
    assert!(read(text).ends_with("test_acc@5=0.75"), "{}", read(text));
}

#[test]
fn a_row_below_another_header_does_not_continue_the_table() {
    let table = "epoch  loss  acc\n1  0.5  0.25\n";
    for (between, continues) in [
        ("Saving best loss", true),
        ("writing a file", true),
        ("k recall ndcg", false),
        ("| k | a | b |\n|---|---|---|", false),
        ("Samples:\n   actual  predicted", false),
    ] {
        let points = read(&format!("{table}{between}\n2  0.4  0.3"));
        assert_eq!(points.contains("loss@2=0.4"), continues, "{between}");
    }
}

#[test]
fn the_repetition_of_the_best_epoch_does_not_extend_its_curves() {
    let training = "Epoch 1 loss 2\nvalid recall 0.75\nEpoch 2 loss 1\n";
    for (end, expected) in [
        (
            "End. Best Epoch 001\nvalid recall 0.75",
            " best/valid_recall@1=0.75",
        ),
        ("Best epoch: 1\nvalid recall 0.5", " valid_recall@2=0.5"),
        (
            "Best epoch: 1\nEpoch 3 loss 1\nvalid recall 0.75",
            " valid_recall@3=0.75",
        ),
    ] {
        let points = read(&[training, end].concat());
        assert!(points.ends_with(expected), "{points}");
    }
}

#[test]
fn a_global_step_gets_no_offset() {
    let run = "global step 50: loss 2\n[epoch 0/9] acc 0.5\nglobal step 300: loss 1\n[epoch 1/9] acc 0.5\n";
    let points = read(&run.repeat(2));
    assert!(
        points.contains("loss/2@50=2") && points.contains("loss/2@300=1"),
        "{points}"
    );
}

#[test]
fn a_heading_may_number_a_round_or_follow_a_dict() {
    for heading in ["---Round number: 1---", "{'depth': 9}Epoch: 1/20"] {
        assert_eq!(read(&format!("{heading}\nloss: 0.5")), "loss@1=0.5");
    }
}

#[test]
fn a_keras_bar_that_a_message_interrupts_gives_no_point() {
    for (unfinished, finished) in [
        (" 9/10 [==>.] - ETA: 0s", "10/10 [====] - 6s"),
        ("10/10 [====] - ETA: 0s", "10/10 [====] - 6s"),
        (" 9/10 ━━━━ 0s 5ms/step", "10/10 ━━━━ 6s 5ms/step"),
    ] {
        let lines = format!(
            "Epoch 1/2\n{unfinished} - loss: 0.75\nEpoch 1: saving model\n{finished} - loss: 0.5"
        );
        assert_eq!(read(&lines), "loss@1=0.5");
    }
}

#[test]
fn a_count_of_updates_after_an_epochs_results_is_their_step() {
    let lines = "epoch 002:  50 / 120 loss=4.5, num_updates=168, lr=0.1\n\
        epoch 002 | valid on 'valid' subset | loss 5.5 | num_updates 236\n\
        epoch 003:  50 / 120 loss=3.5, num_updates=286, lr=0.1";
    let points = read(lines);
    for expected in ["loss@168=4.5", "loss@236=5.5", "loss@286=3.5"] {
        assert!(points.contains(expected), "{points}");
    }
}

#[test]
fn an_epoch_0_without_steps_of_training_adds_none() {
    let training =
        "Epoch [1/2], Step [100/200], Loss: 0.5\nEpoch [2/2], Step [100/200], Loss: 0.25";
    for (first, expected) in [
        ("Epoch 0 val_loss: 3.5", "loss@100=0.5 loss@300=0.25"),
        (
            "Epoch 0 (before training): test accuracy 10.1%",
            "loss@100=0.5 loss@300=0.25",
        ),
        (
            "Epoch 0 [10/50] val_loss: 3.5",
            "loss@100=0.5 loss@300=0.25",
        ),
        (
            "Epoch [0/2], Step [100/200], Loss: 0.7",
            "loss@300=0.5 loss@500=0.25",
        ),
    ] {
        let points = read(&format!("{first}\n{training}"));
        assert!(points.ends_with(expected), "{first}: {points}");
    }
}
