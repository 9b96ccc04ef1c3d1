use super::*;

#[test]
fn a_dict_without_a_step_gets_that_of_its_own_counter_or_of_its_line() {
    for (text, name, expected) in [
        ("{'iter': 100, 'loss': 0.5}", "loss", Some(100)),
        (
            "{'current_steps': 2, 'total_steps': 9, 'loss': 1}",
            "loss",
            Some(2),
        ),
        ("{'epoch': 5, 'loss': 0.5}", "loss", Some(5)),
        (r#"{"epoch": 5, "loss": 0.5}"#, "loss", Some(5)),
        ("epoch 3: {'accuracy': 0.5, 'f1': 0.25}", "f1", Some(3)),
        ("{'loss': 0.5, 'epoch': 2.0}", "loss", Some(0)),
        (
            r#"{"step": 2, "split": "val", "loss": 0.5}"#,
            "val/loss",
            Some(2),
        ),
        (
            "{'epoch': 2, 'phase': 'val', 'loss': 0.5}",
            "val/loss",
            Some(2),
        ),
        (
            r#"{"step": 2, "type": "eval", "loss": 0.5}"#,
            "eval/loss",
            Some(2),
        ),
        (r#"{"step": 2, "split": "val", "acc": 0.5}"#, "acc", Some(2)),
        (r#"{"step": "3", "mix": 0.5}"#, "mix", Some(3)),
        ("{'Epoch': 3, 'NDCG@5': '0.5'}", "NDCG@5", Some(3)),
        ("{'Epoch': 3, 'Loss': 0.5}", "Loss", Some(3)),
        ("{'epoch': 100, 'dice': 0.5}", "dice", None),
        ("{'epoch': 9, 'test_precision': 32}", "test_precision", None),
        ("{'epoch': 3, 'val_dice': 0.5}", "val_dice", Some(3)),
        (r#"{"epoch": 3, "accuracy": 0.5}"#, "accuracy", Some(3)),
        (
            "{'epoch': 3, 'val_ratio': 0.5, 'grad_acc': 2}",
            "val_ratio",
            None,
        ),
        (
            r#"{"step": 2, "seed": 1, "epochs": 6, "hd": 3}"#,
            "hd",
            Some(2),
        ),
    ] {
        let mut metrics = LineMetrics::default();
        metrics.read(Line::plain(text));
        let found = metrics
            .take(u64::MAX)
            .into_iter()
            .find(|(point, _)| point.tag == name);
        assert_eq!(found.map(|(point, _)| point.step), expected, "{text}");
    }
}

fn read(metrics: &mut LineMetrics, lines: &str) -> String {
    metrics.read_text(lines);
    let points = metrics.take(u64::MAX).into_iter();
    Vec::from_iter(points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value)))
        .join(" ")
}

#[test]
fn an_array_with_one_element_is_its_value_in_a_dict() {
    for (value, expected) in [
        ("Array(0.5, dtype=float32)", "loss@2=0.5"),
        ("array([0.5], dtype=float32)", "loss@2=0.5"),
        ("tensor([0.5])", "loss@2=0.5"),
        ("metatensor(0.5, device='cuda:0')", "loss@2=0.5"),
        ("tensor([0.5, 0.25])", ""),
        ("array([0.5 , 0.25])", ""),
    ] {
        let line = format!("{{'step': 2, 'loss': {value}}}");
        assert_eq!(read(&mut LineMetrics::default(), &line), expected, "{line}");
    }
}

#[test]
fn the_results_before_a_dict_or_the_word_metric_count() {
    for (end, more) in [
        (", val metric: 0.2", ""),
        (" metric: auc=0.2 step=2", "auc@2=0.2 "),
        (" | val metrics: {'acc': 0.2}", "val/acc@2=0.2 "),
    ] {
        let lines =
            format!("Epoch 1 loss: 0.9\nEpoch 2 loss: 0.5{end}\nNew best! Epoch 3 loss: 0.4");
        let expected = format!("loss@1=0.9 {more}loss@2=0.5 loss@3=0.4");
        assert_eq!(read(&mut LineMetrics::default(), &lines), expected);
    }
}

#[test]
fn dicts_whose_epochs_start_over_begin_another_curve() {
    for form in ["{'epoch': N, 'loss': 0.5}", r#"{"epoch": N, "loss": 0.5}"#] {
        let lines = ["0", "1", "0"]
            .map(|epoch| form.replace('N', epoch))
            .join("\n");
        let mut metrics = LineMetrics::default();
        assert!(read(&mut metrics, &lines).ends_with("loss@1=0.5 epoch@0=0 loss/2@0=0.5"));
        assert_eq!(metrics.disorder().len(), 1);
    }
}

#[test]
fn a_heading_names_only_a_dict_without_a_step() {
    for (dict, expected) in [
        ("{'loss': 0.5}", "validation/loss@0=0.5"),
        ("{'loss': 0.5, 'step': 3}", "loss@3=0.5"),
    ] {
        let lines = format!("Validation\n{dict}");
        assert_eq!(read(&mut LineMetrics::default(), &lines), expected);
    }
}

#[test]
fn an_erased_line_gives_no_point() {
    for (eraser, points) in [("", 1), ("         ", 0), ("\u{1b}[2K", 0)] {
        let mut metrics = LineMetrics::default();
        for (text, is_redrawn) in [("loss: 0.5", true), (eraser, true), ("", false)] {
            metrics.read(Line {
                text,
                is_stdout: true,
                is_redrawn,
                at_ms: 0,
            });
        }
        assert_eq!(metrics.take(u64::MAX).len(), points, "{eraser:?}");
    }
}

#[test]
fn a_comma_in_a_stated_value_is_not_guessed_at() {
    assert_eq!(read(&mut LineMetrics::default(), "metric: loss=1,234"), "");
}

#[test]
fn a_pattern_that_misses_a_line_only_for_the_form_of_a_number_gets_a_warning() {
    for (value, warns) in [
        ("1e-05", true),
        ("-0.5", true),
        ("nan", true),
        ("0.5", false),
        ("done", false),
    ] {
        let pattern = r"^(?<step>\d+) (?<loss>[\d.]+)$".parse().unwrap();
        let mut metrics = LineMetrics::only_patterns(vec![pattern]);
        read(&mut metrics, &format!("3 {value}"));
        assert_eq!(metrics.unparsed().is_some(), warns, "{value}");
    }
}

#[test]
fn the_curves_that_a_pattern_replaces_are_named() {
    for (line, count) in [("epoch 1 loss 0.5", 1), ("done", 0)] {
        let mut metrics = LineMetrics::new(vec![r"acc (?<a>\S+)".parse().unwrap()], false);
        assert_eq!(read(&mut metrics, &format!("acc 0.5\n{line}")), "a@0=0.5");
        assert_eq!(metrics.disorder().len(), count);
    }
}

#[test]
fn a_match_of_a_pattern_gives_a_point_or_a_warning() {
    for (line, expected, warns) in [
        ("it 1,000: L 1,234.5", "loss@1000=1234.5", false),
        ("it 1: L ", "", false),
        ("it 1: L 0.3.", "loss@1=0.3", false),
        ("it 1: L 0,5", "", true),
        ("it x: L 0.5", "", true),
    ] {
        let pattern = r"it (?<step>\S+): L ?(?<loss>\S*)".parse().unwrap();
        let mut metrics = LineMetrics::only_patterns(vec![pattern]);
        assert_eq!(read(&mut metrics, line), expected);
        assert_eq!(metrics.unparsed().is_some(), warns, "{line}");
    }
}

#[test]
fn a_curve_whose_lines_alternate_between_labels_gets_a_warning() {
    for (form, labels, warns) in [
        (
            r#"{"step": N, "metric": "L", "value": 0.N}"#,
            "loss acc loss",
            true,
        ),
        (
            r#"{"step": N, "train": L, "loss": 0.N}"#,
            "true false true",
            true,
        ),
        ("{'step': N, 'site': 'L', 'loss': 0.N}", "a b a", true),
        ("step N loss 0.N L", " (EMA) ", true),
        ("step N loss 0.N L", " (saved) ", false),
        ("step N loss 0.N 12 L", "ms sec ms", false),
        ("step N site=L, loss=0.N", "a b a", true),
        ("== Task L ==\nstep N loss 0.N", "A B A", true),
        (
            r#"{"step": N, "split": "L", "loss": 0.N}"#,
            "train val train",
            false,
        ),
        (
            r#"{"step": N, "stage": "L", "loss": 0.N}"#,
            "warmup main decay",
            false,
        ),
        (
            r#"{"step": N, "is_best": L, "loss": 0.N}"#,
            "true false true",
            false,
        ),
    ] {
        let lines = labels
            .split(' ')
            .zip(["1", "2", "3"])
            .map(|(label, step)| form.replace('N', step).replace('L', label));
        let mut metrics = LineMetrics::default();
        read(&mut metrics, &Vec::from_iter(lines).join("\n"));
        assert_eq!(!metrics.disorder().is_empty(), warns, "{form}");
    }
}

#[test]
fn a_dict_of_results_is_read_like_an_ordinary_line() {
    for (line, expected, warns) in [
        (
            "Test results: {'accuracy': 0.5, 'f1': 0.25}",
            " test_accuracy@3=0.5 test_f1@3=0.25",
            false,
        ),
        (
            r#"INFO - {"epoch": 1, "update": 0.5, "ce_loss": "0.5", "num_updates": "700"}"#,
            " ce_loss@700=0.5",
            false,
        ),
        ("test: [('accuracy', 0.91)]", "", true),
        (r#"{"auc": 0.5}"#, " auc@3=0.5", false),
        (
            r#"INFO | valid | {"epoch": 4, "valid_loss": "0.5"}"#,
            " valid_loss@4=0.5",
            false,
        ),
        (r#"{"powerlaw": 0.8247, "uniform": 0.75}"#, "", true),
        ("{'dice': 0.5, 'batch_size': 8, 'seed': 1}", "", false),
        ("{'cat': {'f1': 0.515}, 'dog': {'f1': 0.25}}", "", true),
    ] {
        let mut metrics = LineMetrics::default();
        assert_eq!(
            read(&mut metrics, &format!("epoch 3 loss 2\n{line}")),
            format!("loss@3=2{expected}")
        );
        assert_eq!(!metrics.take_warnings().is_empty(), warns, "{line}");
    }
}

#[test]
fn a_number_with_a_suffix_gives_a_warning_and_no_point() {
    for value in ["1.2k", "1.#INF"] {
        let mut metrics = LineMetrics::default();
        assert_eq!(
            read(&mut metrics, &format!("epoch 3 loss {value}, mae 1.2")),
            "mae@3=1.2"
        );
        assert_eq!(metrics.take_warnings().len(), 1, "{value}");
    }
}

#[test]
fn the_results_of_an_interrupted_bar_are_noticed() {
    let mut metrics = LineMetrics::default();
    read(
        &mut metrics,
        "Loss : 0.527:   8%|#   | 8/100 [24:24<4:11:05, 163.76s/it]",
    );
    assert_eq!(metrics.overwritten(), ["loss"]);
}

#[test]
fn a_constant_result_of_an_unknown_name_gets_a_warning() {
    let mut metrics = LineMetrics::default();
    read(
        &mut metrics,
        "Purity: 0.073333\nstep 1 loss 2\nPurity: 0.073333",
    );
    assert_eq!(metrics.take_warnings().len(), 1);
}

#[test]
fn a_block_of_unread_results_does_not_hide_a_later_one() {
    let block = String::from_iter(('a'..='j').map(|name| format!("valid_{name}_loss -> 1.25\n")));
    let mut metrics = LineMetrics::default();
    read(&mut metrics, &(block + "FWD: 2.5787\nFWD: 1.0021"));
    assert!(metrics.take_warnings().concat().contains("FWD"));
}

#[test]
fn a_result_without_a_counter_takes_the_last_step_of_any_form_of_line() {
    for form in [
        "{'epoch': N, 'loss': 0.5}",
        "{'step': N, 'loss': 0.5}",
        r#"{"epoch": N, "loss": 0.5}"#,
        r#"{"step": N, "loss": 0.5}"#,
        "metric: loss=0.5 step=N",
        "step loss\nN 0.5",
    ] {
        let [first, second] = ["3", "6"].map(|step| form.replace('N', step));
        let lines = format!("{first}\nval acc 0.25\n{second}\nval acc 0.75");
        let points = read(&mut LineMetrics::default(), &lines);
        assert!(
            points.contains("val_acc@3=0.25") && points.ends_with("val_acc@6=0.75"),
            "{form}: {points}"
        );

        let mut metrics = LineMetrics::default();
        read(
            &mut metrics,
            &format!("val acc 0.25\n{first}\nval acc 0.75\n{second}"),
        );
        assert!(
            metrics.disorder().concat().contains("before the line"),
            "{form}"
        );
    }
}

#[test]
fn results_that_are_more_frequent_than_stated_steps_are_counted() {
    let mut metrics = LineMetrics::default();
    let lines =
        "metric: size=9 step=0\nloss 0.5\nloss 0.4\nloss 0.3\nmetric: size=9 step=1\nloss 0.2";
    assert_eq!(
        read(&mut metrics, lines),
        "size@0=9 loss@0=0.5 loss@1=0.4 loss@2=0.3 size@1=9 loss@3=0.2"
    );
    assert!(metrics.disorder().concat().contains("no step was found"));
}

#[test]
fn marks_and_remarks_neither_merge_curves_nor_move_their_steps() {
    for (lines, expected) in [
        (
            "[T] step 4 loss 0.5\n[V] step 7 loss 0.9",
            "loss@4=0.5 v/loss@7=0.9",
        ),
        ("Iteration 2 000, loss 0.5", "loss@2000=0.5"),
        ("Epoch 2 loss---0.724 acc:-0.535", ""),
        (
            "epoch 1 -ELBO: 9.5, -log likelihood: 9.0",
            "neg_elbo@1=9.5 neg_log_likelihood@1=9",
        ),
        (
            "[3]\ttrain-error@0.7:0.01055+0.00987",
            "train-error@0.7@3=0.01055",
        ),
        ("[HYDRA] \t#0 : +kl=0.5 loss=mse lr=0.1", ""),
        ("+ KL=0.5\n+ python -u train.py kl=0.5", ""),
        (
            "Epoch 1 loss 0.5\nEvaluation after 3 epochs\nval acc 0.25",
            "loss@1=0.5 val_acc@3=0.25",
        ),
        (
            "Epoch 4 loss 0.5\nEpoch 5 [saved] loss 0.4",
            "loss@4=0.5 loss@5=0.4",
        ),
        ("step 1 000 loss 0.5", "loss@1000=0.5"),
        ("epoch 2 loss 0.5 (warmup until step 500)", "loss@2=0.5"),
        ("Hits @1: 0.25", "hits@1@0=0.25"),
        ("epoch 2 loss 0.5 accuracy 1 - 0.25", "loss@2=0.5"),
        ("It: 10, Loss: 2.5e-01", "loss@10=0.25"),
        (
            "Step      Train loss    Test loss     Test metric\n1000      [5.00e-01]    [2.50e-01]    [7.50e-01]",
            "train_loss@1000=0.5 test_loss@1000=0.25 test_metric@1000=0.75",
        ),
        (
            "Epoch 3 loss 0.5\nval loss 0.25, best epoch: 1",
            "loss@3=0.5 val_loss@3=0.25",
        ),
        (
            "Epoch 2/9\n6/6 - 0s - 14ms/step - hinge: 0.7500 - loss: 0.5000 - tp: 10.0000 - val_tp: 10.0000",
            "hinge@2=0.75 loss@2=0.5 tp@2=10 val_tp@2=10",
        ),
        (
            "Epoch 2/9\n6/6 [======] - 1s 14ms/step - loss: 0.5000 - prc: 0.2500",
            "loss@2=0.5 prc@2=0.25",
        ),
        (
            "epoch 2 hd95: 3.5 val_hd95: 3.5 time: 1.5 val_time: 0.5",
            "hd95@2=3.5 val_hd95@2=3.5",
        ),
        (
            "Majority baseline:\naccuracy: 0.11\nepoch 1 loss 0.5\naccuracy: 0.75",
            "baseline/accuracy@0=0.11 loss@1=0.5 accuracy@1=0.75",
        ),
        (
            "epoch: 0\nloss: 0.5\nBest Result:\n\tRecall@20: 0.25\tEpoch: 0\nepoch: 1\nloss: 0.25\nBest Result:\n\tRecall@20: 0.75\tEpoch: 1",
            "loss@0=0.5 best/recall@20@0=0.25 loss@1=0.25 best/recall@20@1=0.75",
        ),
        (
            "epoch 1 acc 0.5\nBest results:\nacc: 0.5\nf1: 0.25\nepoch 2 acc 0.25",
            "acc@1=0.5 best/acc@1=0.5 best/f1@1=0.25 acc@2=0.25",
        ),
        (
            "Training the baseline\nloss: 0.75\nloss: 0.5",
            "loss@0=0.75 loss@1=0.5",
        ),
    ] {
        assert_eq!(read(&mut LineMetrics::default(), lines), expected);
    }
}

#[test]
fn an_evaluation_before_the_trainer_starts_is_its_step_zero() {
    let text = "{'eval_loss': 2.5, 'eval_runtime': 0.1}\n{'eval_loss': 1.5, 'epoch': 0.5}";
    let mut metrics = LineMetrics::default();
    for text in text
        .lines()
        .chain([&" ".repeat(20), " 50%|## | 5/10 [00:01<00:01]"])
    {
        metrics.read(Line::plain(text));
    }
    let points = metrics
        .take(u64::MAX)
        .into_iter()
        .filter(|(point, form)| point.tag == "eval_loss" && *form == Form::Stated);
    assert_eq!(
        Vec::from_iter(points.map(|(point, _)| (point.step, point.value))),
        [(0, 2.5), (5, 1.5)]
    );
    assert!(metrics.disorder().is_empty());
    read(&mut metrics, "{'test_loss': 1.25, 'test_runtime': 0.1}");
    assert!(metrics.disorder().concat().contains("numbered from 0"));
}

#[test]
fn the_evaluations_at_the_trainers_start_are_in_their_curves() {
    for epoch in ["", ", 'epoch': 0"] {
        let start = ["a", "b"]
            .map(|set| format!("{{'eval_{set}_loss': 2.5, 'eval_{set}_runtime': 0.1{epoch}}}"));
        let bar = format!("{}\n 50%|## | 5/10 [00:01<00:01]", " ".repeat(20));
        let text = format!(
            "{}\n{{'eval_b_loss': 1.5, 'epoch': 0.5}}\n{bar}",
            start.join("\n")
        );
        let mut metrics = LineMetrics::default();
        metrics.read_text(&text);
        let points = metrics.take(u64::MAX).into_iter();
        let own =
            points.filter(|(point, form)| point.tag == "eval_b_loss" && *form == Form::Stated);
        let own = Vec::from_iter(own.map(|(point, _)| (point.step, point.value)));
        assert_eq!(own, [(0, 2.5), (5, 1.5)], "{epoch}");
    }
}

#[test]
fn a_number_that_loses_some_of_its_digits_gets_a_warning() {
    for (pattern, line, expected) in [
        (r"loss (?<a>[\d.]+)", "loss 1,234.5", "`1` of `1,234.5`"),
        (r"loss.*(?<a>[\d.]+)$", "loss 12.53", "`3` of `12.53`"),
        (r"(?<a>\S+) at (?<step>\d+)", "1 at 1,200", "as step"),
        (r"(?<step>[\d.]+)k (?<a>\S+)", "2.5k 1", "recorded as 2"),
        (r"x(?<a>y)", "metric: a=1 step=0.5", "recorded as 0"),
        (r"(?<step>\d+),(?<a>\d+)", "1,200", ""),
        (r"(?<step>\d+)\S* (?<a>\S+)", "10.00 0.5", ""),
    ] {
        let mut metrics = LineMetrics::new(vec![pattern.parse().unwrap()], false);
        read(&mut metrics, line);
        let warning = metrics.unparsed().unwrap_or_default();
        assert!(
            warning.contains(expected) && warning.is_empty() == expected.is_empty(),
            "{line}: {warning}"
        );
    }
}
