mod warnings;

use super::*;

pub(super) fn points(path: &str, text: &str, old_rows: usize) -> String {
    let content = read(
        path,
        text,
        &Earlier {
            rows: old_rows,
            ..Earlier::default()
        },
        true,
    )
    .unwrap_or_default();
    Vec::from_iter(
        content
            .scalars()
            .map(|one| format!("{}@{}={}", one.tag, one.step, one.value)),
    )
    .join(" ")
}

#[test]
fn a_text_file_may_be_named_after_its_result() {
    assert_eq!(
        points("AUCs--a.txt", "Epoch\tAUC\n1\t0.9\n", 0),
        "AUC@1=0.9"
    );
    assert_eq!(
        points("loss.csv", "Epoch,Train,Test\n1,0.5,0.75\n", 0),
        "Train@1=0.5 Test@1=0.75"
    );
    for (path, header, expected) in [
        ("rewards.csv", "episode,mean,std", "mean@1=0.5 std@1=0.75"),
        ("errors.csv", "iter,l2,linf", "l2@1=0.5 linf@1=0.75"),
        ("log.csv", "itr,loss,acc", "loss@1=0.5 acc@1=0.75"),
        ("fit.csv", "epoch,train,val", "train@1=0.5 val@1=0.75"),
    ] {
        assert_eq!(
            points(path, &format!("{header}\n1,0.5,0.75\n"), 0),
            expected
        );
    }
    assert!(
        may_hold_curves("AUCs--a.txt")
            && may_hold_curves("run1.txt")
            && !may_hold_curves("vocab.txt")
    );
}

#[test]
fn the_row_names_of_r_are_no_column() {
    let text = "\"epoch\"\t\"loss\"\n\"1\"\t5\t0.75\n\"2\"\t10\t0.5\n";
    assert_eq!(points("log.tsv", text, 0), "loss@5=0.75 loss@10=0.5");
}

#[test]
fn the_episodes_of_a_monitor_are_numbered() {
    let text =
        "#{\"t_start\": 1.5, \"env_id\": \"CartPole-v1\"}\nr,l,t\r\n-2.5,20,0.1\r\n3.0,12,0.2\r\n";
    assert_eq!(
        points("logs/0.monitor.csv", text, 0),
        "episode_reward@1=-2.5 episode_length@1=20 episode_reward@2=3 episode_length@2=12"
    );
}

#[test]
fn other_tables_splits_and_prefixes_stay_out_of_the_curves() {
    for (text, expected) in [
        ("epoch,loss\n1,0.5\nhorizon,mse\n24,12.5\n", "loss@1=0.5"),
        ("epoch,loss,acc\n1,0.5,\n,a,b\n7,2.5,1\n", "loss@1=0.5"),
        (
            "epoch,loss\n1,0.5\nresumed,n/a\n2,0.25\n",
            "loss@1=0.5 loss@2=0.25",
        ),
        (
            "10:00:01,111,epoch,loss\n10:00:02,250,1,0.5\n",
            "loss@1=0.5",
        ),
        (
            "epoch,loss,is_train\n1,0.5,True\n2,9,False\n",
            "loss@1=0.5 eval/loss@2=9",
        ),
        (
            "{\"epoch\":1,\"loss\":0.5}\n{\"epoch\":2,\"loss\":9,\"is_test\":true}\n",
            "loss@1=0.5 test/loss@2=9",
        ),
    ] {
        assert_eq!(points("log.csv", text, 0), expected, "{text}");
    }
}

#[test]
fn each_column_is_a_curve_over_steps_or_epochs() {
    for (path, text, expected) in [
        ("log.csv", "# run 1\nepoch;loss\n1;0,9\n", "loss@1=0.9"),
        ("log.csv", "# epoch;loss\n1;0,9\n", "loss@1=0.9"),
        ("log.csv", "# epoch,loss\n1.0e+00,5.0e-01\n", "loss@1=0.5"),
        (
            "results.csv",
            "  epoch,  overlap(B)\n  1,  0.5\n  2,  nan\n",
            "overlap(B)@1=0.5 overlap(B)@2=NaN",
        ),
        (
            "run/history.csv",
            ",loss,val_loss\n0,2,3\n1,1,4\n",
            "loss@0=2 val_loss@0=3 loss@1=1 val_loss@1=4",
        ),
        ("history.csv", ",step,loss\n0,10,2\n", "loss@10=2"),
        ("results.csv", ",depth,loss\n0,2,3\n1,4,1\n", ""),
        (
            "a.csv",
            ",Epoch,phase,loss\n0,1,train,2\n1,1,val,3\n",
            "train/loss@1=2 val/loss@1=3",
        ),
        (
            "log.csv",
            "step,type,loss\n1,train,2\n1,eval,3\n",
            "train/loss@1=2 eval/loss@1=3",
        ),
        (
            "a.tsv",
            "fold\tepoch\tmetric\tvalue\n0\t1\tdice\t0.5\n",
            "fold0/dice@1=0.5 dice@1=0.5",
        ),
        (
            "metrics.csv",
            "step,phase,loss,dice\n1,train,2,\n1,val,3,0.5\n",
            "loss@1=2 val/loss@1=3 dice@1=0.5",
        ),
        (
            "log.csv",
            "epoch,loss\n1,3\n2,2\n2.5,1\n",
            "loss@1=3 loss@2=2 epoch@3=2.5 loss@3=1",
        ),
        (
            "training.log",
            "epoch,loss\n0,2\n1,1\nepoch,loss\n0,3\n",
            "loss@0=2 loss@1=1 loss/2@0=3",
        ),
        (
            "log.txt",
            "started\n{\"epoch\": 0, \"test\": {\"acc\": NaN}}\n",
            "test/acc@0=NaN",
        ),
        (
            "a.jsonl",
            "{\"epoch\":1,\"iter\":9,\"loss\":2}\n{\"epoch\":2,\"iter\":9,\"loss\":1}\n",
            "epoch@9=1 loss@9=2 epoch@18=2 loss@18=1",
        ),
        (
            "log.csv",
            "epoch,loss\n0.5,2\n1.0,1\n",
            "epoch@0=0.5 loss@0=2 epoch@1=1 loss@1=1",
        ),
        (
            TRAINER_STATE,
            "{\"log_history\": [{\"loss\": 2, \"step\": 4}]}",
            "loss@4=2",
        ),
    ] {
        assert!(may_hold_curves(path));
        assert_eq!(points(path, text, 0), expected, "{text}");
    }
}

#[test]
fn tables_of_data_and_rows_of_an_earlier_run_give_nothing() {
    assert_eq!(points("sleep.csv", "epoch,heart_rate\n1,60\n2,61\n", 0), "");
    assert_eq!(points("results.csv", "case,dice\n1,0.5\n", 0), "");
    assert_eq!(
        read(
            "cases.csv",
            "epoch,case,dice\n1,a,0.5\n1,b,0.6\n",
            &Earlier::default(),
            true
        )
        .err(),
        Some(RepeatedSteps { has_result: true })
    );
    assert_eq!(points("log.csv", "epoch,loss\n1,9\n1,2\n", 1), "loss@1=2");
    assert_eq!(
        points("log.csv", "epoch,loss\n1,9\n2,2\n", 1),
        "loss@1=9 loss@2=2"
    );
}

#[test]
fn a_step_log_has_its_steps_and_names_as_they_stand() {
    for (text, expected) in [
        (
            "step;loss\n999;0,5\n1.199;0,25\n2.0;1\n",
            "loss@999=0.5 loss@1199=0.25 loss@2=1",
        ),
        (
            "step,seed,loss\n5,1,2\n0,2,3\n",
            "seed@5=1 loss@5=2 seed2/loss@0=3",
        ),
        (
            "step,model,loss\n0,a,1\n0,b,2\n1,b,3\n1,a,4\n",
            "loss@0=1 b/loss@0=2 b/loss@1=3 loss@1=4",
        ),
        (
            "step,stage,loss\n0,1,5\n1,2,4\n",
            "stage@0=1 loss@0=5 stage@1=2 loss@1=4",
        ),
        (
            "step,mode,loss,dice\n0,train,5,\n0,val,,0.5\n",
            "loss@0=5 dice@0=0.5",
        ),
        (
            "step,loss\n0,1\nstep,acc,loss\n1,3,4\n",
            "loss@0=1 acc@1=3 loss@1=4",
        ),
        (
            "step,note,loss\n0,3\" disk,5\n1,\"a \"\"b\"\"\n7,8,9\n{\"\"step\"\": 1}\",4\n",
            "loss@0=5 loss@1=4",
        ),
    ] {
        assert_eq!(points("metrics.csv", text, 0), expected, "{text}");
    }
}

#[test]
fn a_percentage_may_have_a_decimal_comma() {
    let text = "step;acc\n1;95,5%\n2;96,5 %\n";
    assert_eq!(points("log.csv", text, 0), "acc@1=95.5 acc@2=96.5");
}

#[test]
fn numbers_are_read_as_python_writes_them_and_equal_names_stay_apart() {
    for path in ["metrics.csv", "log.csv"] {
        let text = "step,loss,acc,loss\n1,tensor(0.7),95.5%,1\n2,\"tensor(2.5e-05, device='cuda:0')\",np.float32(0.5),[2]\n3,None,n/a,\n4,1,1,1\n";
        assert_eq!(
            points(path, text, 0),
            "loss@1=0.7 acc@1=95.5 loss.1@1=1 loss@2=0.000025 acc@2=0.5 loss.1@2=2 loss@4=1 acc@4=1 loss.1@4=1"
        );
        assert_eq!(
            read(path, text, &Earlier::default(), true).unwrap().faults,
            BTreeMap::new()
        );
    }
    let text = r#"{"step": 1, "case": "007", "loss": "0.5", "a": {"acc": 1}, "a/acc": 2}"#;
    assert_eq!(
        points("log.jsonl", text, 0),
        "a/acc@1=1 a/acc.1@1=2 loss@1=0.5"
    );
}

#[test]
fn rows_in_any_order_are_one_curve_until_the_first_step_repeats() {
    let text = "epoch,acc\n5,9\n6,8\n3,7\n0,6\n";
    assert_eq!(
        points("results.csv", text, 0),
        "acc@5=9 acc@6=8 acc@3=7 acc@0=6"
    );
    let faults = |text: &str| {
        read("results.csv", text, &Earlier::default(), true)
            .unwrap()
            .faults
    };
    assert!(faults(text)["order"].contains("line 4"));
    let twice = format!("{text}5,1\n");
    assert!(points("results.csv", &twice, 0).ends_with("acc/2@5=1"));
    assert!(faults(&twice)["restart"].contains("line 6"));
}

#[test]
fn all_columns_of_a_row_belong_to_one_training() {
    let text = "epoch,val_loss,loss,acc\n0,,9,\n1,8,7,\n0,,6,\n1,5,4,3\n";
    assert_eq!(
        points("log.csv", text, 0),
        "loss@0=9 val_loss@1=8 loss@1=7 loss/2@0=6 val_loss/2@1=5 loss/2@1=4 acc/2@1=3"
    );
}

#[test]
fn other_cells_show_whether_a_separator_is_that_of_thousands() {
    for (text, expected, is_guess) in [
        (
            "step\tppl\tlr\n1\t12,494\t0.5\n2\t1,234,567\t\n",
            "ppl@1=12494 lr@1=0.5 ppl@2=1234567",
            true,
        ),
        (
            "step;ppl;lr\n1;12.494;0,5\n2;1,234;\n",
            "ppl@1=12.494 lr@1=0.5 ppl@2=1.234",
            true,
        ),
        (
            "step;lr\n1.000;0,5\n2.000;1,234\n",
            "lr@1000=0.5 lr@2000=1.234",
            false,
        ),
        (
            "step\tloss\tgpus\n1\t2.345\t0,1\n",
            "loss@1=2.345 gpus@1=0.1",
            true,
        ),
        ("step,ppl\n1,12.494\n", "ppl@1=12.494", false),
        ("step;ppl\n1;12,494\n", "ppl@1=12.494", true),
    ] {
        assert_eq!(points("log.csv", text, 0), expected);
        assert_eq!(
            read("log.csv", text, &Earlier::default(), true)
                .unwrap()
                .faults
                .contains_key("comma"),
            is_guess,
            "{text}"
        );
    }
}

#[test]
fn after_a_resume_each_group_keeps_its_name_whichever_comes_first() {
    let metrics = ["loss", "val/loss", "fold1/loss"].map(str::to_owned);
    let earlier = Earlier {
        rows: 0,
        metrics: Arc::new(metrics.into()),
    };
    for (text, expected) in [
        (
            "step,split,loss\n4,val,1\n5,train,2\n",
            ["val/loss", "loss"],
        ),
        (
            "step,fold,loss\n0,2,1\n0,3,2\n",
            ["fold2/loss", "fold3/loss"],
        ),
    ] {
        assert_eq!(
            read("metrics.csv", text, &earlier, true).unwrap().names,
            expected
        );
    }
}

#[test]
fn a_batch_column_is_a_step_only_if_it_counts_within_an_epoch() {
    for (rows, expected) in [
        (
            "1,1,4\n1,2,3\n2,1,2\n",
            "epoch@1=1 loss@1=4 epoch@2=1 loss@2=3 epoch@3=2 loss@3=2",
        ),
        (
            "1,32,4\n2,32,3\n",
            "Batch@1=32 loss@1=4 Batch@2=32 loss@2=3",
        ),
        ("1,32,4\n", "Batch@1=32 loss@1=4"),
    ] {
        assert_eq!(
            points("log.csv", &format!("epoch,Batch,loss\n{rows}"), 0),
            expected
        );
    }
    let growing = read(
        "log.csv",
        "epoch,batch,loss\n1,10,4\n",
        &Earlier::default(),
        false,
    );
    assert!(growing.unwrap().points.is_empty());
}

#[test]
fn steps_start_over_also_where_the_second_count_has_another_base() {
    for (first, second) in [(0, 1), (1, 0)] {
        let rows = (first..10)
            .chain(second..10)
            .map(|epoch| format!("{epoch},0.5\n"));
        let read = points(
            "log.csv",
            &format!("epoch,loss\n{}", String::from_iter(rows)),
            0,
        );
        assert!(
            read.contains(&format!("loss@9=0.5 loss/2@{second}=")),
            "{read}"
        );
        assert!(read.ends_with("loss/2@9=0.5"), "{read}");
    }
}

#[test]
fn an_epoch_with_a_total_or_a_word_is_read_and_any_other_gives_a_warning() {
    let written = "epoch,dice\n1/3,0.5\nEpoch 2,0.75\n[3/3],1\n";
    assert_eq!(
        points("log.csv", written, 0),
        "dice@1=0.5 dice@2=0.75 dice@3=1"
    );
    let json = "{\"step\": \"10/30\", \"dice\": 0.5}\n";
    assert_eq!(points("log.jsonl", json, 0), "dice@10=0.5");

    let content = read(
        "log.csv",
        "epoch,dice\ne1-a,0.5\n",
        &Earlier::default(),
        true,
    )
    .unwrap();
    assert!(content.has_curves() && content.points.is_empty());
    assert!(content.faults["cell of a step"].contains("\"e1-a\" in line 2"));
}

#[test]
fn the_case_of_an_extension_does_not_matter() {
    assert!(may_hold_curves("RESULTS.CSV") && may_hold_curves("Log.Txt"));
}

#[test]
fn the_batches_of_an_evaluation_do_not_move_the_steps_of_training() {
    for (column, count, expected) in [
        (
            "split",
            500,
            "train/loss@50=1 train/loss@100=1 val/loss@500=1 train/loss@150=1 train/loss@200=1 val/loss@1000=1",
        ),
        (
            "split",
            120,
            "train/loss@50=1 train/loss@100=1 val/loss@120=1 train/loss@170=1 train/loss@220=1 val/loss@240=1",
        ),
        (
            "mode",
            500,
            "train/loss@50=1 train/loss@100=1 val/loss@100=1 train/loss@150=1 train/loss@200=1 val/loss@200=1",
        ),
        (
            "mode",
            20,
            "train/loss@50=1 train/loss@100=1 val/loss@100=1 train/loss@150=1 train/loss@200=1 val/loss@200=1",
        ),
    ] {
        let rows = [1, 2].into_iter().flat_map(|epoch| {
            [("train", 50), ("train", 100), ("val", count)].map(|(split, iter)| {
                format!("{{\"{column}\": \"{split}\", \"epoch\": {epoch}, \"iter\": {iter}, \"loss\": 1}}\n")
            })
        });
        let all = points("log.json", &String::from_iter(rows), 0);
        let losses = Vec::from_iter(all.split(' ').filter(|point| point.contains("loss")));
        assert_eq!(losses.join(" "), expected);
    }
}

#[test]
fn total_steps_is_the_step_only_if_it_grows() {
    for (text, expected) in [
        ("step,total_steps,loss\n1,9,3\n2,9,2\n", "loss@1=3 loss@2=2"),
        (
            "episode,total_steps\n1,9\n2,20\n",
            "episode@9=1 episode@20=2",
        ),
    ] {
        assert_eq!(points("log.csv", text, 0), expected);
    }
}

#[test]
fn a_row_of_statistics_is_no_further_epoch() {
    for text in [
        ",epoch,loss\n0,1,4\n1,2,2\nmean,1.5,3\nstd,0.7,1.4\n",
        ",epoch,loss\n0,1,4\n1,2,2\nTotal,3,6\n",
        ",step,loss\n0,1,4\n1,2,2\nmax,2,4\n",
        "epoch,loss\n1,4\n2,2\n1.5,3\n",
    ] {
        assert_eq!(
            points("results.csv", text, 0),
            "loss@1=4 loss@2=2",
            "{text}"
        );
        let content = read("results.csv", text, &Earlier::default(), true).unwrap();
        assert!(content.faults["summary"].contains("line 4"), "{text}");
    }
    let folds = "fold,epoch,loss\n0,1,4\nmean,1,3\n";
    assert_eq!(points("a.csv", folds, 0), "fold0/loss@1=4 mean/loss@1=3");
    assert_eq!(
        points("a.csv", "pooling,epoch,loss\nmean,1,3\n", 0),
        "loss@1=3"
    );
}

#[test]
fn a_melted_frame_gives_a_curve_for_each_variable() {
    let text = ",epoch,variable,value\n0,1,loss,4\n1,2,loss,2\n2,1,acc,0.5\n";
    assert_eq!(
        points("metrics.csv", text, 0),
        "loss@1=4 loss@2=2 acc@1=0.5"
    );
}

#[test]
fn a_table_with_one_value_per_row_gives_curves_or_is_reported() {
    let read = |header: &str| {
        let text = format!("{header}\n0,kl_loss,2.5\n0,total,3.5\n1,kl_loss,1.5\n1,total,2.5\n");
        read("train_losses.log", &text, &Earlier::default(), true).map(|content| content.names)
    };
    for header in ["Epoch,Loss,Value", "epoch,metric_name,value"] {
        assert_eq!(read(header).unwrap(), ["kl_loss", "total"]);
    }
    assert_eq!(
        read("epoch,what,amount"),
        Err(RepeatedSteps { has_result: true })
    );
}

#[test]
fn an_epoch_may_be_named_after_its_variable() {
    let text = "epoch_idx\trecall@20\n2\t0.5\n4\t0.75\n";
    let content = read("metrics.tsv", text, &Earlier::default(), true).unwrap();
    assert_eq!(
        Vec::from_iter(content.scalars().map(|point| point.step)),
        [2, 4]
    );
}

#[test]
fn the_tables_of_libraries_give_their_curves() {
    for (path, text, expected) in [
        (
            "cv.csv",
            ",test-rmse-mean,test-rmse-std\n0,2,1\n",
            "test-rmse-mean@0=2 test-rmse-std@0=1",
        ),
        ("log.csv", "Unnamed: 0,step,loss\n0,10,2\n", "loss@10=2"),
        (
            "live/plots/metrics/val/hd95.tsv",
            "step\thd95\n0\t4.5\n",
            "hd95@0=4.5",
        ),
    ] {
        assert_eq!(points(path, text, 0), expected);
    }
}

#[test]
fn the_index_of_a_history_yields_to_a_counter_of_any_name() {
    for name in [
        "Epochs",
        "Epoch #",
        "Epoch Number",
        "epoch_num",
        "current_epoch",
        "ep",
        "n_iter",
        "num_updates",
    ] {
        let indexed = format!(",{name},loss\n0,5,2\n1,10,1\n");
        let plain = format!("{name},loss\n5,2\n10,1\n");
        for text in [indexed, plain] {
            assert_eq!(
                points("history.csv", &text, 0),
                "loss@5=2 loss@10=1",
                "{text}"
            );
        }
    }
    let text = ",epoch_time,loss\n0,5,2\n";
    assert_eq!(points("history.csv", text, 0), "epoch_time@0=5 loss@0=2");
    let curves = points("history.csv", ",epochs,loss\n0,9,2\n1,9,1\n", 0);
    assert!(
        curves.contains("loss@0=2") && curves.contains("loss@1=1"),
        "{curves}"
    );
}
