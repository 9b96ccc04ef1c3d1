//! What a table holds that its curves leave out or may misread.

use super::*;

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
fn a_last_row_that_repeats_its_epoch_gets_a_warning() {
    let text = "epoch,val_loss\n0,5\n1,4\n2,3\n3,2\n3,9\n";
    let content = read("loss.csv", text, &Earlier::default(), true).unwrap();
    assert!(content.faults.contains_key("mixed"));
}

#[test]
fn unread_losses_are_noticed_by_their_file_name_or_beside_an_index() {
    assert!(may_hold_curves("model_losses.json") && !may_hold_curves("loss_weights.json"));
    let names = series_in("results.csv", ",Loss/Train\n0,2.5\n1,1.5\n2,0.5\n");
    assert_eq!(Vec::from_iter(names), ["Loss/Train"]);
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
fn an_index_that_goes_on_through_the_folds_of_a_history_gets_a_warning() {
    for (second, is_warned) in [(2, true), (0, false)] {
        let text = format!(",loss,fold\n0,2,0\n1,1,0\n{second},2,1\n");
        let content = read("history.csv", &text, &Earlier::default(), true).unwrap();
        assert_eq!(content.faults.contains_key("index"), is_warned);
    }
}

#[test]
fn a_log_without_a_header_is_named_wherever_its_counter_is() {
    for (path, row, is_named) in [
        ("results.txt", "   N/29   3.2G   0.N5   640", true),
        ("progress.csv", "0.N5,False,N,N000", true),
        ("progress.csv", "0.N5,False,7", false),
        ("progress.csv", "cat,N,0.N5", false),
        ("points.csv", "0.N5,N", false),
    ] {
        let text = ["1", "2", "3"].map(|number| row.replace('N', number) + "\n");
        let names = series_in(path, &text.concat());
        assert_eq!(!names.is_empty(), is_named, "{path}: {row}");
    }
}
