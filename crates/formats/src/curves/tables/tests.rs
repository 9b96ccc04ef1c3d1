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
fn whatever_is_skipped_in_a_curve_is_a_fault() {
    let csv = [
        ("2,1,7", "line 3 has 3 cells"),
        ("2,\"1,234.5\"", "\"1,234.5\" in line 3 is not a number"),
        ("2,\"tensor([1., 2.])\"", "in line 3 is not a number"),
        ("mean,1", "line 3 has no step"),
        ("2", "line 3 has only 1 of 2 cells"),
        ("2,\"1", "a quote is not closed in line 3"),
    ];
    let csv = csv.into_iter().flat_map(|(row, fault)| {
        ["metrics.csv", "log.csv"]
            .map(|path| (path, format!("step,loss\n1,5\n{row}\n3,4\n"), fault))
    });
    let json = [
        (
            r#"{"step": 2, "loss": 1{"step": 2}"#,
            "line 2 is not valid JSON",
        ),
        (
            r#"{"step": 2, "loss": [1, 2]}"#,
            "in line 2 is not a number",
        ),
        (r#"{"loss": 1}"#, "line 2 has no step"),
        (r#"{"test_acc": 1}"#, "line 2 has no step"),
    ];
    let json = json.map(|(row, fault)| {
        let text = format!("{{\"step\": 1, \"loss\": 5}}\n{row}\n{{\"step\": 3, \"loss\": 4}}\n");
        ("log.jsonl", text, fault)
    });
    for (path, text, expected) in csv.chain(json) {
        assert_eq!(points(path, &text, 0), "loss@1=5 loss@3=4", "{text}");
        let faults = Vec::from_iter(
            read(path, &text, &Earlier::default(), true)
                .unwrap()
                .faults
                .into_values(),
        );
        assert!(
            matches!(&faults[..], [fault] if fault.contains(expected)),
            "{text}: {faults:?}"
        );
    }
}

#[test]
fn a_result_that_turns_empty_is_named_unless_the_table_is_sparse() {
    let ended = |path, text| {
        let mut content = read(path, text, &Earlier::default(), true).unwrap();
        content.faults.remove("ended")
    };
    for (path, text, expected) in [
        (
            "history.csv",
            "epoch,loss,acc\n0,2,.1\n1,,.1\n2,,.1\n",
            "\"loss\" from line 3 on,",
        ),
        (
            "metrics.csv",
            "step,loss\n0,2\n1,3\n2,\n",
            "\"loss\" from line 4 on,",
        ),
        (
            "log.csv",
            "epoch,split,loss\n0,train,2\n0,val,3\n1,train,\n1,val,3\n",
            "\"loss\" from line 4 on,",
        ),
        (
            "log.csv",
            "epoch,metric,value\n0,loss,2\n0,acc,1\n1,loss,\n1,acc,1\n",
            "\"value\" from line 4 on,",
        ),
        (
            "log.jsonl",
            "{\"step\":0,\"loss\":2}\n{\"step\":1,\"loss\":null}\n",
            "\"loss\" from line 2 on,",
        ),
    ] {
        assert!(
            ended(path, text).is_some_and(|fault| fault.contains(expected)),
            "{text}"
        );
    }
    for text in [
        "epoch,step,loss,val_loss\n0,1,2,\n0,2,1,\n0,2,,3\n",
        "step,loss,val_loss\n1,2,\n2,1,3\n3,1,\n",
        "step,split,loss,dice\n1,val,2,.5\n2,train,1,\n",
    ] {
        assert_eq!(ended("metrics.csv", text), None, "{text}");
    }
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
fn a_table_whose_rows_are_all_skipped_is_followed_but_a_text_log_is_not() {
    for (text, has_curves) in [
        ("epoch,loss\n1,1,0.5\n", true),
        ("epoch,loss\n1,0.5s\n", true),
        ("started\nloss 1, acc 2\n", false),
    ] {
        assert_eq!(
            read("train.log", text, &Earlier::default(), true)
                .unwrap()
                .has_curves(),
            has_curves,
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
fn submitted_rows_that_count_are_named() {
    let earlier = Earlier {
        rows: 2,
        ..Earlier::default()
    };
    for (appended, is_named) in [("30,3\n", true), ("5,3\n", false), ("", false)] {
        let text = format!("epoch,loss\n10,1\n20,2\n{appended}");
        let content = read("log.csv", &text, &earlier, true).unwrap();
        assert_eq!(content.faults.contains_key("continued"), is_named, "{text}");
    }
}

#[test]
fn a_plain_name_of_another_split_than_the_first_is_named() {
    let text = "step,split,loss,acc\n0,train,1,\n0,val,2,.5\n1,train,.5,.9\n";
    let content = read("metrics.csv", text, &Earlier::default(), true).unwrap();
    assert_eq!(content.names, ["loss", "val/loss", "acc", "train/acc"]);
    assert_eq!(
        Vec::from_iter(content.faults.values()),
        ["the metric acc is that of val, and train/acc is another"]
    );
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
fn a_last_row_that_repeats_its_epoch_gets_a_warning() {
    let text = "epoch,val_loss\n0,5\n1,4\n2,3\n3,2\n3,9\n";
    let content = read("loss.csv", text, &Earlier::default(), true).unwrap();
    assert!(content.faults.contains_key("mixed"));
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
fn unread_losses_are_noticed_by_their_file_name_or_beside_an_index() {
    assert!(may_hold_curves("model_losses.json") && !may_hold_curves("loss_weights.json"));
    let names = series_in("results.csv", ",Loss/Train\n0,2.5\n1,1.5\n2,0.5\n");
    assert_eq!(Vec::from_iter(names), ["Loss/Train"]);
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
fn an_unread_history_is_noticed_in_each_layout_of_pandas() {
    for (path, text, expected) in [
        ("results.json", r#"{"auc":{"0":0.5,"1":0.75}}"#, "auc"),
        ("results.json", r#"[{"loss":0.5},{"loss":0.25}]"#, "loss"),
        ("results.json", r#"{"loss":[[0,0.5],[1,0.25]]}"#, "loss"),
        (
            "history.json",
            r#"{"0":{"auc":0.5},"1":{"auc":0.75}}"#,
            "auc",
        ),
        (
            "history.json",
            r#"{"columns":["auc"],"data":[[0.5],[0.75]]}"#,
            "auc",
        ),
        ("history.csv", "auc\n0.75\n0.5\n", "auc"),
        ("val_acc.csv", "1,0.25\n2,0.5\n3,0.75\n", "val_acc"),
        (
            "history.csv",
            ",0,1,2\nloss,0.5,0.4,0.3\nlr,1,1,1\n",
            "loss",
        ),
        ("val_acc.txt", "0.25\n0.5\n0.75\n", "val_acc"),
        ("a.jsonl", &"{'epoch': 1, 'auc': 0.5}\n".repeat(3), "auc"),
        (
            "a.log",
            &r#"INFO {"epoch": 1, "auc": 0.5}"#.repeat(3),
            "auc",
        ),
        ("history.yaml", &"- epoch: 1\n  auc: 0.5\n".repeat(3), "auc"),
        ("log.csv", "loss,auc\n0.5,0.5\n0.25,0.75\n", "auc loss"),
        (
            "results.json",
            r#"{"0":{"recall":0.5},"1":{"recall":0.75}}"#,
            "",
        ),
        (
            "results.json",
            r#"{"train":{"loss":0.5},"test":{"loss":0.75}}"#,
            "",
        ),
        ("results.csv", "model,loss\na,0.5\nb,0.25\n", ""),
    ] {
        assert_eq!(
            Vec::from_iter(series_in(path, text)).join(" "),
            expected,
            "{text}"
        );
    }
}

#[test]
fn rows_that_alternate_between_labels_within_one_curve_get_a_warning() {
    for (column, last, warns) in [
        ("loader", "train", true),
        ("loader", "test", false),
        ("split", "train", false),
    ] {
        let text =
            format!("training_iteration,{column},loss\n40,train,0.5\n47,val,5.5\n50,{last},0.25\n");
        let content = read("log.csv", &text, &Earlier::default(), true).unwrap();
        assert_eq!(
            (content.points.len(), content.faults.contains_key("mixed")),
            (3, warns),
            "{text}"
        );
    }
}

#[test]
fn rows_out_of_order_get_a_warning_because_they_may_be_different_models() {
    let text = "lr,epoch,val_acc\n0.1,12,0.5\n0.01,30,0.6\n0.001,21,0.7\n";
    let content = read("results.csv", text, &Earlier::default(), true).unwrap();
    assert!(content.faults["order"].contains("line 4"));
}

#[test]
fn a_quoted_fraction_of_any_name_is_a_point_and_one_with_a_unit_is_named() {
    let text = r#"{"epoch": 1, "hd95": "1.5", "kid": "2e-05", "version": "3.10", "job": "0123", "commit": "12e45"}"#;
    assert_eq!(points("log.jsonl", text, 0), "hd95@1=1.5 kid@1=0.00002");

    let text = "epoch,loss,hd95,time,model\n1,0.5,1.5 mm,2.5s,v1.5\n";
    let content = read("log.csv", text, &Earlier::default(), true).unwrap();
    assert_eq!(Vec::from_iter(content.faults.keys()), ["cell hd95"]);
}

#[test]
fn a_measurement_that_gives_no_point_is_a_fault_in_any_form() {
    let is_faulty = |path: &str, text: &str| {
        !read(path, text, &Earlier::default(), true)
            .unwrap()
            .faults
            .is_empty()
    };
    for (cell, expected) in [
        ("0.5±0.1", true),
        ("3 px", true),
        ("3/10", true),
        ("\"1,25\"", true),
        ("{'a': 0.5}", true),
        ("\"tf.Tensor(0.5, shape=(), dtype=float32)\"", true),
        ("2027-01-05 12:00:01.5", false),
        ("0:01:02.5", false),
        ("out/e2-loss=0.35.ckpt", false),
        ("resnet50", false),
        ("3fa9c1", false),
    ] {
        assert_eq!(
            is_faulty("log.csv", &format!("epoch,loss,hd\n1,0.5,{cell}\n")),
            expected,
            "{cell}"
        );
    }
    assert!(is_faulty("log.csv", "epoch,loss,\n1,0.5,0.25\n"));
    assert!(!is_faulty("log.csv", ",epoch,loss,\n0,1,0.5,\n"));
    assert!(is_faulty(
        "log.jsonl",
        r#"{"epoch": 1, "loss": 0.5, "val": {"hd": "1.5 mm"}}"#
    ));
    let rows = "{\"epoch\": 1, \"loss\": 0.5}\n".to_owned() + &"{\"hd\": 1.5}\n".repeat(3);
    assert!(is_faulty("log.jsonl", &rows));
}

#[test]
fn a_curve_whose_counter_or_unit_changes_is_a_fault() {
    let by_epoch = r#"{"epoch": 1, "loss": 0.5}"#;
    for (path, text, expected) in [
        (
            "log.jsonl",
            format!("{by_epoch}\n{}", r#"{"epoch": 2, "step": 9, "loss": 0.4}"#),
            "axis",
        ),
        (
            "log.jsonl",
            format!("{by_epoch}\n{}", r#"{"epoch": 2, "step": 9, "acc": 0.4}"#),
            "",
        ),
        (
            "log.csv",
            "epoch,acc\n1,0.57\n2,71.4%\n".to_owned(),
            "units",
        ),
        (
            "log.csv",
            "epoch,acc\n1,0.0\n2,0.5%\n3,71.4%\n".to_owned(),
            "",
        ),
    ] {
        let content = read(path, &text, &Earlier::default(), true).unwrap();
        assert_eq!(
            String::from_iter(content.faults.into_keys()),
            expected,
            "{text}"
        );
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

#[test]
fn an_index_that_goes_on_through_the_folds_of_a_history_gets_a_warning() {
    for (second, is_warned) in [(2, true), (0, false)] {
        let text = format!(",loss,fold\n0,2,0\n1,1,0\n{second},2,1\n");
        let content = read("history.csv", &text, &Earlier::default(), true).unwrap();
        assert_eq!(content.faults.contains_key("index"), is_warned);
    }
}
