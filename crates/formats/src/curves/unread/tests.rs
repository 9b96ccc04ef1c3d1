use crate::curves::lines::{Line, LineMetrics};

/// Reads two lines of this form, in which `N` is 1 and then 2.
fn read_twice(form: &str) -> LineMetrics {
    let mut metrics = LineMetrics::default();
    for number in ["1", "2"] {
        for text in form.replace('N', number).lines() {
            if metrics.skips(text.as_bytes(), true, 0) {
                continue;
            }
            metrics.read(Line::plain(text));
        }
    }
    metrics
}

fn warnings(form: &str) -> Vec<String> {
    read_twice(form).take_warnings()
}

/// Lines, and the numbers that their warning quotes.
const UNREAD: &[(&str, &str)] = &[
    ("epoch N val loss 0.5 -> 0.4", "0.5, 0.4"),
    ("epoch N val loss 0.5k", "0.5"),
    ("epoch N loss 0.5 (previous epoch: val_loss=0.4N)", "0.41"),
    ("test accuracy (eps=8/255): 0.7", "0.7"),
    ("test accuracy (PGD-10, eps=0.03): 0.7", "0.7"),
    ("test accuracy (eps 8/255): 0.7", "0.7"),
    ("test acc [eps=8/255]: 0.7", "0.7"),
    ("test acc (eps=0.03) 0.7", "0.7"),
    ("test acc (lr=0.1) 0.7", "0.1, 0.7"),
    ("w0 Ep: N | Ep_r: 21\nw0 Ep: N | Ep_r: 19", "19"),
    ("Epoch N loss 0.86 | R: 31\nEpoch N loss 0.86 | R: 25", "25"),
    (
        "Epoch N loss 0.5 mean rank 345\nEpoch N loss 0.5 mean rank 300",
        "300",
    ),
    (
        "Epoch N R@1: 0.5, median rank: 34\nEpoch N R@1: 0.5, median rank: 30",
        "30",
    ),
    ("Époque N : perte 0,5N", "0.52"),
    ("It: N, Loss: 0.5, Lambda_1: 0.6N, beta: 0.9", "0.62"),
    ("epoch N val loss 0.5, acc 9/10", "9, 10"),
    ("epoch N accuracy 5-shot: 0.3", "5, 0.3"),
    (r#"{"test_acc": 0.9, "seed": 1}"#, "0.9"),
    (
        r#"{"step": N, "dice": [0.5, 0.25], "shape": [2, 3]}"#,
        "the numbers in dice",
    ),
    (
        "loss 0.5\nThe error of ['low', 'high'] is [0.006785 0.008396]",
        "0.006785, 0.008396",
    ),
    (
        "loss 0.5\n{'dice': np.float64(0.41), 'TP': np.float32(0.0), 'TN': np.float64(358.0), 'FP': np.float32(2.0), 'FN': np.float64(30.0), 'threshold': 0.5, 'latency': 0.0, 'a': 1, 'b': 2}",
        "0.41",
    ),
    ("Got 91N / 1000 correct (91.N0)", "91.20"),
    ("Epoch N loss-0.9", "0.9"),
    ("Epoch N : 9N / 500", "92"),
    ("Epoch N loss 0.5\nTest: 900N / 10000", "9002"),
    ("Epoch N loss 0.5 correct 9N of 100", "91"),
    ("Epoch N acc 452/500 loss 0.1860", "452"),
    ("Epoch N loss 0.5\npassed 9N out of 100", "92"),
    ("-- Generation N --\n  Max 8N.0", "82.0"),
    ("agreement 0.N1 with the raters", "0.21"),
    ("Loss, mean of the last 100 steps: 2.4N", "2.42"),
    ("Accuracy for k=N: 44.3N% (+-3.5%)", "44.32"),
    ("K@5:0.N1 K@10:0.N3", "0.21, 0.23"),
    ("epoch N real: 0.N1 g_loss: 0.5", "0.21"),
    ("Epoch N errors: 9N", "92"),
    ("{'fdr': 0.25, 'tpr': 0.95, 'shd': 7}", "0.25, 7"),
    ("Epoch N: loss 0.4, correct 68N", "682"),
    ("Epoch N loss 0.4, SHD 9\nEpoch N loss 0.3, SHD 4", "4"),
    ("Episode N: cleared 68\nEpisode N: cleared 5", "5"),
    ("Epoch N loss delta 0.N", "0.2"),
    ("准确率0.617N", "0.6172"),
    ("loss 0.5\ntest l1 0.31", "0.31"),
    ("Epoch N loss 0.5\nagreement...0.617N", "0.6171"),
    ("Epoch N loss 0.5 F10.535", "0.535"),
    ("Epoch N loss 0.5 tau0.535, ap0.75 0.5", "0.535"),
    ("python eval.py --kl 0.5 seed=1 gave acc 0.9375", "0.9375"),
    ("epoch N acc 0.5, current_norm_ed : 0.3N", "0.32"),
    ("epoch N residual norm: 0.3N", "0.32"),
    ("Epoch N, Loss: 0.5, Train: 6N%, Valid: 5N%", "62, 52"),
    ("Epoch N loss 0.5 MAE: 0.67m", "0.67"),
    ("loss N50 0.35", "150, 0.35"),
    ("AUC (<65): 0.83", "65, 0.83"),
    ("  accuracy: 0.93", "0.93"),
    (r#"{"test_acc": 0.85, "seed": 1}"#, "0.85"),
    ("loss array([0.25, 0.5])", "0.25"),
    ("epoch N loss 0.5 tau -0.N", "-0.2"),
    ("epoch N | rec 14.71, adv 0.6N, loss 21.5", "14.71, 0.61"),
    ("Epoch N hits@1/3: 0.N1/0.N3 MRR 0.5", "0.21, 0.23"),
    ("Test scores: (0.0, 16.667)", "16.667"),
    ("test\tmae\trmse\nmean\t0.68\t0.64", "the numbers"),
    (
        "| model | acc | f1 |\n|---|---|---|\n| ours | 0.68 | 0.64 |",
        "the numbers",
    ),
    ("Epoch N: 2.7N", "2.72"),
    ("target_acc: 0.N", "0.2"),
    ("Error (n-MPJPE): 25N.7 mm", "252.7"),
    ("epoch N loss 0.5 loss_size 0.N", "0.2"),
    ("k-nn: 0.N", "0.2"),
    ("Exact match: 5N.5%", "52.5"),
    ("Exact match 5N %", "52"),
    ("Processing done, exact match: 5N.5%", "52.5"),
    ("Loading took long; purity 5N.5%", "52.5"),
    ("After loading: exact match: 5N.5%", "52.5"),
    ("Dependency parsing UAS: 5N.5%", "52.5"),
    ("Parsing UAS: 5N.5%", "52.5"),
    ("Building coverage: 5N.5%", "52.5"),
    ("loss 0.5\nExact match: 57.5%", "57.5"),
    ("Rank-1  : 5N.5%", "52.5"),
    ("Linear probe: 142N/5000 = 28.N%", "28.2"),
    ("Codebook usage = 8N.25%", "82.25"),
    ("loss 0.5\npurity -> 0.N", "0.2"),
    ("loss 0.5\npurity: tensor(0.N)", "0.2"),
    ("loss 0.5\npurity: 3e-0N", "3e-02"),
    ("loss 0.5\n| purity | 0.N |", "0.2"),
    ("loss 0.5\nRank-1 5N.5%", "52.5"),
    ("loss 0.5\n5N.5% exact match", "52.5"),
    ("loss 0.5\nUAS/LAS: 9N.5/8N.5", "92.5, 82.5"),
    ("loss 0.5\n准确率为5N.5%", "52.5"),
    ("loss 0.5\nReading comprehension: 5N.5%", "51.5"),
    ("loss 0.5\nDistance: 5N.5m", "51.5"),
    ("+---+\n| dice | 0.N5 |\n+---+", "0.25"),
    ("-----\n| dice | 0.N5 |\n-----", "0.15"),
    ("loss 0.5\n-----\n| purity | 0.N |\n-----", "0.1"),
    ("Geodesic: 2N.5°", "22.5"),
    ("Chamfer: 0.N±0.01", "0.2"),
    ("Purity is 0.N.", "0.2"),
    ("probe (purity: 0.N)", "0.2"),
    ("SDR: 1N.5dB", "12.5"),
    ("Val ADE: 0.N m", "0.2"),
    ("Epoch N loss 0.5 val_ade=0.Nm", "0.2"),
    (
        "Error in translation: median 0.N m,  mean 1.N m",
        "0.2, 1.2",
    ),
    ("J-index: 0.N", "0.2"),
    ("purity = 0.N", "0.2"),
    ("Accuracy for class: plane is 49.6 %", "49.6"),
    ("Recall for label: dog was 0.75", "0.75"),
    ("dropout: 0.25\nloss 0.5\nTest MASE: 0.41", "0.41"),
    ("mse:0.0678, mase:0.267, dropout:0.25", "0.267"),
    ("Iteration N, inertia 54.2N.", "54.22"),
    ("row correct: ['9N.5', '4N.5']", "92.5, 42.5"),
    ("hits = [0.N 0.5]", "0.2"),
    ("准确率：0.N", "0.2"),
    ("Точность: 0.N", "0.2"),
    ("cure_rate: 0.N", "0.2"),
    ("Evaluation over 10 episodes: -14.N", "-14.1"),
    ("Average loss over the last 100 steps: 0.N", "0.2"),
    ("N00: acc 0.5", "200"),
    ("site N auc 0.5", "2"),
    ("num_steps: N00, loss: 0.5", "200"),
    ("epochs_done N loss 0.5", "2"),
    ("loss N00: 0.9", "200"),
    ("epoch loss acc\nN 0.5", "the numbers"),
    (
        "{'step': N, 'loss': 0.5, 'acc': [0.25, 0.75]}",
        "0.25, 0.75",
    ),
];

#[test]
fn a_result_that_no_curve_gets_is_named_with_its_line() {
    for (form, numbers) in UNREAD {
        let found = warnings(form);
        let start = format!("no curve has {numbers} ");
        assert!(
            matches!(&found[..], [only] if only.starts_with(&start)),
            "{form}: {found:?}"
        );
    }
}

#[test]
fn results_that_a_log_file_has_get_no_warning() {
    for (is_logged, count) in [(false, 2), (true, 0)] {
        let mut metrics = LineMetrics::default();
        metrics.read_text(
            "test\tacc\tloss\nmean\t0.615384\t0.734375\nepoch 1 auc 0.5\nepoch 1 auc 0.75",
        );
        metrics.take(u64::MAX);
        for (name, value) in [("acc", 0.615_384_2), ("loss", 0.734_375), ("auc", 0.5)] {
            if is_logged {
                metrics.see_logged(name, value);
            }
        }
        let warnings = [metrics.take_warnings(), metrics.disorder()].concat();
        assert_eq!(warnings.len(), count, "{warnings:?}");
    }
}

#[test]
fn a_box_needs_no_top_border() {
    for rows in [
        "| step | N |\n| loss | 0.N |",
        "| loss | 0.N |\n| step | N |",
    ] {
        let form = format!("saved\n{rows}\n-----");
        let mut metrics = read_twice(&form);
        let points = metrics.take(u64::MAX);
        let points = Vec::from_iter(points.iter().map(|(one, _)| (one.step, one.value)));
        assert_eq!(points, [(1, 0.1), (2, 0.2)], "{form}");
        assert_eq!(metrics.take_warnings(), [""; 0], "{form}");
    }
}

#[test]
fn the_line_number_in_a_prefix_of_glog_gets_no_warning() {
    let form = "I0101 10:00:0N.1 77 solver.cpp:228] Iteration N0, loss = 0.N\n\
        I0101 10:00:0N.2 77 sgd_solver.cpp:106] Iteration N0, lr = 0.0007";
    assert_eq!(warnings(form), [""; 0]);
}

#[test]
fn a_row_outside_a_box_joins_none_and_gets_a_warning() {
    let rows = "| step | N |\n| loss | 0.N |\n-----";
    for form in [
        format!("{rows}\n| purity | 0.7N |\nsaved"),
        format!("{rows}\nsaved\n| purity | 0.7N |\nsaved"),
        format!("-----\n{rows}\nsaved\n| purity | 0.7N |"),
    ] {
        let mut metrics = read_twice(&form);
        let points = metrics.take(u64::MAX);
        let points = Vec::from_iter(points.iter().map(|(one, _)| (one.step, one.value)));
        assert_eq!(points, [(1, 0.1), (2, 0.2)], "{form}");
        assert_eq!(metrics.take_warnings().len(), 1, "{form}");
    }
}

#[test]
fn a_whole_number_that_is_rounded_gets_one_warning() {
    for (form, count) in [
        ("metric: sum=9007199254740993 step=N", 1),
        (r#"{"step": N, "sum": -9007199254740993}"#, 1),
        ("metric: sum=9007199254740992 loss=1e30 step=N", 0),
    ] {
        assert_eq!(warnings(form).len(), count, "{form}");
    }
}

#[test]
fn durations_settings_and_remarks_get_no_warning() {
    for form in [
        "iter N: loss 2.3N, time 1N.5ms, lr 0.00N, grad norm 0.N",
        "2026-03-01 10:00:0N,123 INFO epoch N/9 loss=-1,234.5 (0.Ns) 1N.5 it/s mem: 1.N GB",
        "9/9 [=====] - 1s 1Nms/step - loss: 0.N - val_acc: 0.5",
        "Test set: Average loss: 0.0N, Accuracy: 980N/10000 (98%)",
        "Epoch N: val_loss improved from 0.5N to 0.4N, saving model to m-0.4N.h5",
        "epoch N mAP (IoU=0.5): 0.6N",
        "loss=mse dropout=0.25 loss_weight=0.75",
        "  box_loss: 0.5",
        "{'loss': 'mse', 'dropout': 0.25}",
        "HTTP error 404",
        "Before upgrading to Hydra 1.4, set version_base=\"1.3\" and test your application.",
        "Epoch: [0]  [N/5]  img/s: 2N.504304  loss: 1.8023",
        "loss 0.5\nadam_beta2=0.999,",
        "steps: N.5k, reward: 2\niter N.0e+03 loss 0.5",
        "epoch N loss 0.5\n*** Best Val Loss: 2.4N Best Test Loss: 3.0N Best epoch N",
        "python train.py --dice 0.N25 --top1 -1 'kl=0.N25' data/x loss=0.N",
        "Hits @3: 0.41N",
        "epoch N mse 1.Ne\u{2212}03",
        "-------------Round number: N-------------\nAveraged Train Loss: 0.N",
        "epoch N loss 0.5\nEpoch loaded: N - test loss: 0.25",
        "Total time spent: 0.978N",
        "Epoch N [N0%] loss 0.5, gpu 9N%",
        "epoch N learning rate: 0.0N",
        "Time: 1.N, elapsed=2.N, size: 3.N MB",
        "│ 1N │ train_loss │ MeanMetric │      0 │ train │",
        "N | net.layer.N | Linear | 1.N K | train",
        "Loss after N00 iterations: 0.7",
        "[N] train-rmse:0.5N+0.0N",
        "Removing ckpt/eN-val_loss=0.3N.pt",
        "[Info] Start training from score -0.125",
        "epoch N | ms/batch 1N.5 | loss 0.5",
        "ERROR: Python 3.11 is too old",
        "{'loss': 0.N, 'grad_norm': 1.N, 'epoch': 0.N}",
        "Downloading: 1N.5%",
        "loss 0.5\ntensor([[0.N, 0.5],\n[0.N, -inf]], device='cuda:0', grad_fn=<MeanBackward1>)",
        "loss 0.5\nUpdating files: 100% (24N/24N), done.\nadding: a.py (deflated 5N%)",
        "loss 0.5\ndata.zip 100%[=====>]   1.3NG  11.9MB/s    in 1m 54s",
        "loss 0.5\nDownloading model.bin: 1N.5%",
        "loss 0.5\nshard 1N% complete\nProcessed 1N.5%",
        "loss 0.5\nGPU usage: 9N.5%, disk usage 1N%",
        "loss 0.5\ntorch: 2.N.0, cuda: 2.1+cu118",
        "epoch N loss 0.5 in 1.N m, tokens 1.N M",
        "Epoch: N, Steps: N40, seen: N00 samples",
        "epoch N loss 0.5, 1N.5 samples_per_second",
        "loss 0.5\n  (drop): Dropout(p=0.N, inplace=False)",
        "Epoch[N] Time cost=1N.5",
        "Epoch 1 loss 0.5\nTest: [N00/500]",
        "Epoch 1 loss 0.5\nEvaluating N0 of 100",
        "Epoch 9N / 100\nstep 10N of 500",
        "Finished training it 2N/60 of epoch 0, loss 0.5",
        "Updating learning rate to 0.00N",
        "Python 3.11 with torch 2.1, took 1.N s",
        "Class mAP50): 100%|###|",
        "Epoch N loss 0.5, tokens N000",
        "loss 0.5\nm.py:7N: DeprecationWarning: This will error in future. (Deprecated NumPy 1.25.)",
        "Epoch N loss 0.5, patience 3\nEpoch N loss 0.5, patience 0",
    ] {
        assert_eq!(warnings(form), [""; 0], "{form}");
    }
}
