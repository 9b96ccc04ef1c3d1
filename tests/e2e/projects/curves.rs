//! Curves without options.

use service::view::ExperimentList;

use super::{checkout, points, ran};
use crate::harness::Lab;

#[test]
fn a_table_wins_over_printed_lines_and_a_pattern_reads_the_stored_log() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo 'epoch,loss' > results.csv
for i in 1 2; do echo \"epoch $i: loss 0.$i, acc 9$i.5%, speed ${i}0, took 3s\"; printf '%s,0.%s25\\n' $i $i >> results.csv; done
printf 'epoch,case,dice\\n1,a,0.5\\n1,b,0.6\\n' > cases.csv; printf '3,0.5' >> results.csv";
    let job = ran(
        &node,
        &checkout(&lab, &[("train.sh", script)]),
        "sh train.sh",
        &[],
    );
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.125 2=0.225 3=0.5");
    assert_eq!(points(&node, &[&job.id, "acc"]), "1=91.5 2=92.5");
    let all = node.muster(&["metrics", &job.id]).success();
    assert!(
        ["speed", "took", "dice"]
            .iter()
            .all(|name| !all.contains(name)),
        "{all}"
    );
    let pattern = r"epoch (?<step>\d+).*speed (?<speed>\d+)";
    assert_eq!(
        points(&node, &[&job.id, "speed", "--metric-pattern", pattern]),
        "1=10 2=20"
    );
}

#[test]
fn a_pattern_takes_no_point_from_the_cut_line_of_a_stored_log() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("train.sh", r"printf 'v 92.5\nv 9'; exit $1")]);
    for (exit_code, expected) in [("0", 2), ("1", 1)] {
        let id = node.submit_code(&root, &["--", "sh", "train.sh", exit_code]);
        node.wait_end(&id);
        let pattern = r"v (?<v>[\d.]+)";
        let read = node.muster(&["metrics", &id, "v", "--csv", "--metric-pattern", pattern]);
        assert_eq!(read.err.contains("cut off"), expected == 1);
        assert_eq!(read.success().lines().skip(1).count(), expected);
    }
}

#[test]
fn a_pattern_warns_of_the_redraws_of_a_bar_in_a_stored_log() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"printf '\rv %s 50%%|# | 1/2' 9 8 7; echo";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    for (pattern, warning) in [
        (r"v (?<v>\d)", "how often"),
        (r"v (?<v>\d).*(?<step>\d)/", "several values"),
    ] {
        let said = node
            .muster(&["metrics", &job.id, "--metric-pattern", pattern])
            .err;
        assert!(said.contains(warning), "{said}");
    }
}

#[test]
fn a_stop_rule_sees_the_last_row_of_a_table() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(
            "train.sh",
            r"printf 'step,loss\n1,0.5\n2,9\n' > metrics.csv",
        )],
    );
    let id = node.submit_code(&root, &["--stop-when", "loss > 2", "--", "sh", "train.sh"]);
    node.wait_end(&id);
    let why = node.muster(&["why", &id]).success();
    assert!(
        why.contains("stopped by its rule loss > 2 (loss = 9 at step 2)"),
        "{why}"
    );
}

#[test]
fn a_stop_rule_sees_a_line_that_is_read_after_the_command_has_exited() {
    let lab = Lab::new();
    let node = lab.one();
    // The child prints once its parent has been reaped.
    let script = "trap '' TERM; (while [ -e /proc/$$ ]; do :; done; echo metric: loss=9 step=2) &";
    let id = node.submit(&["--stop-when", "loss > 2", "--", "sh", "-c", script]);
    node.wait_end(&id);
    let why = node.muster(&["why", &id]).success();
    assert!(why.contains("(loss = 9 at step 2)"), "{why}");
}

#[test]
fn a_stop_rule_sees_printed_values_that_a_better_source_hides() {
    let lab = Lab::new();
    let node = lab.one();
    for (rule, value) in [("loss > 2", "9"), ("loss is nan", "NaN")] {
        let script = format!("echo metric: loss=0.5 step=1; echo step 2 loss {value}");
        let id = node.submit(&["--stop-when", rule, "--", "sh", "-c", &script]);
        node.wait_end(&id);
        let why = node.muster(&["why", &id]).success();
        assert!(
            why.contains(&format!("(loss = {value} at step 2)")),
            "{why}"
        );
    }
}

#[test]
fn a_trainer_without_a_progress_bar_gets_the_steps_of_its_saved_history_if_that_is_complete() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"echo "{'loss': 2.0, 'epoch': 0.5}"; echo "{'loss': 1.0, 'epoch': 1.0}"; mkdir checkpoint-8
echo '{"log_history": [{"loss": 2.001, "step": 4}, {"loss": 1.001, "step": 8}]}' > checkpoint-8/trainer_state.json
[ -z "$1" ] || echo "{'loss': 0.5, 'epoch': 1.5}""#;
    let root = checkout(&lab, &[("train.sh", script)]);
    for (line, expected) in [
        ("sh train.sh", "4=2.001 8=1.001"),
        ("sh train.sh on", "0=2 1=1 2=0.5"),
    ] {
        let job = ran(&node, &root, line, &[]);
        assert_eq!(points(&node, &[&job.id, "loss"]), expected);
        let is_warned =
            (node.muster(&["logs", &job.id]).err).contains("the steps of loss are counted");
        assert_eq!(is_warned, line.ends_with("on"), "{}", job.log);
    }
}

#[test]
fn each_trial_of_a_multirun_is_a_child_with_its_own_parameters_and_curves() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"echo '[HYDRA] Launching 2 jobs locally'
for n in 0 1; do
  printf '[HYDRA] \t#%s : lr=%s +depth=3\n' $n 0.$n; mkdir -p multirun/$n/.hydra; touch multirun/multirun.yaml
  printf -- '- lr=%s\n- +depth=3\n' 0.$n > multirun/$n/.hydra/overrides.yaml
  echo "epoch 1 acc $n.5"; printf 'step,val/loss\n7,%s\n' $((9 - n)) > multirun/$n/metrics.csv
done; echo 'test auc 0.99'"#;
    let job = ran(
        &node,
        &checkout(&lab, &[("train.sh", script)]),
        "sh train.sh",
        &[],
    );
    let filter = format!("parent = '{}' and params.depth = 3", job.id);
    let columns = "params.lr,metrics.acc,metrics.val/loss";
    let list: ExperimentList = node.ask(&[
        "ls",
        "--all",
        "--where",
        &filter,
        "--sort",
        "metrics.val/loss",
        "--columns",
        columns,
    ]);
    let rows = list
        .experiments
        .iter()
        .map(|run| serde_json::json!(Vec::from_iter(run.columns.values())).to_string());
    assert_eq!(
        Vec::from_iter(rows),
        [r#"[1.5,8.0,"0.1"]"#, r#"[0.5,9.0,"0.0"]"#]
    );
    let has_auc = |id: &str| node.muster(&["metrics", id]).success().contains("test_auc");
    assert!(has_auc(&job.id) && !has_auc("train.sh#1"));
    let says_so =
        |child| (node.muster(&["show", child]).success()).contains("job's metrics: test_auc");
    assert!(says_so("train.sh#1") && !says_so("train.sh#0"));
    for command in ["get", "clone"] {
        let said = node.muster(&[command, "train.sh#1"]).err;
        assert!(said.contains(&job.id), "{said}");
    }
}

#[test]
fn trials_that_share_the_console_get_the_lines_of_their_own_logs() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p multirun/0/.hydra; touch multirun/optimization_results.yaml; echo '- lr=1' > multirun/0/.hydra/overrides.yaml
echo '[2026-01-01 10:00:00,123][__main__][INFO] - epoch 4 val_acc 10' > multirun/0/train.log
mkdir version_0; echo step,loss > version_0/metrics.csv";
    ran(
        &node,
        &checkout(&lab, &[("train.sh", script)]),
        "--name study --tag site=north sh train.sh",
        &[],
    );
    assert_eq!(points(&node, &["study#0", "val_acc"]), "4=10");
    let page = node.muster(&["show", "study#0"]).success();
    assert!(page.contains("hydra.job.chdir=True"), "{page}");
    let tagged = node
        .muster(&["ls", "--all", "--where", "tags.site = 'north'"])
        .success();
    assert!(tagged.contains("study#0"), "{tagged}");
}

#[test]
fn rows_that_came_with_the_code_are_no_points_also_beside_a_shorter_copy() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("log.csv", "epoch,loss\n1,9\n2,8\n"),
        ("old/log.csv", "epoch,loss\n1,9\n"),
        ("train.sh", "echo 1,0.5 >> log.csv"),
    ];
    let job = ran(&node, &checkout(&lab, &files), "sh train.sh", &[]);
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.5");
}

#[test]
fn the_splits_in_metrics_csv_are_different_curves() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(
            "train.sh",
            r"printf 'step,split,loss\n1,train,0.5\n1,val,2\n' > metrics.csv",
        )],
    );
    let job = ran(&node, &root, "sh train.sh", &[]);
    assert_eq!(points(&node, &[&job.id, "val/loss"]), "1=2");
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.5");
}

#[test]
fn a_resumed_attempt_keeps_a_table_value_that_equals_the_abandoned_one() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"mkdir -p ckpt; echo 1 > ckpt/state
rows='step,acc,lr\n0,1,7\n'
if [ "$MUSTER_ATTEMPT" = 1 ]; then printf "${rows}1,2,7\n2,9,7\n3,4,7\n" > "$FILE"; exit 1; fi
[ "$HOW" = append ] || printf "$rows" > "$FILE"
printf '1,3,7\n2,9,7\n3,5,7\n' >> "$FILE""#;
    let root = checkout(&lab, &[("train.sh", script)]);
    let cases = ["FILE=log.csv", "FILE=metrics.csv"]
        .into_iter()
        .flat_map(|file| ["HOW=append", "HOW=rewrite"].map(|how| ["--env", file, "--env", how]));
    let resumed = [
        "--retries",
        "1",
        "--checkpoint",
        "ckpt",
        "--",
        "sh",
        "train.sh",
    ];
    let jobs = cases.map(|case| {
        (
            case,
            node.submit_code(&root, &[&case[..], &resumed].concat()),
        )
    });
    for (case, id) in Vec::from_iter(jobs) {
        assert_eq!(node.wait_end(&id).summary.state, "finished");
        assert_eq!(points(&node, &[&id, "acc"]), "0=1 1=3 2=9 3=5", "{case:?}");
        assert_eq!(points(&node, &[&id, "lr"]), "0=7 1=7 2=7 3=7", "{case:?}");
    }
}

#[test]
fn a_malformed_or_cut_off_row_gives_no_point_and_ends_no_curve() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"printf 'epoch,loss,note\n1,2,\n2,1,lr drop, saved\n3,50,\n4,1.25' > log.csv
printf 'epoch,dice,note\n1,0.5,"open\n2,0.6,\n' > results.csv
printf 'step,acc\n1,0.5\n2,1.25' > metrics.csv
printf 'epoch 1 mae 0.5\nepoch 2 mae 1.25' >&2
printf '{"step": 1, "mse": 0.5}\n{"step": 2, "mse": null}\n'
printf 'metric: step=1 auc=0.5\nmetric: step=2 auc=1.25'; exit 1"#;
    let root = checkout(&lab, &[("train.sh", script)]);
    let id = node.submit_code(&root, &["--", "sh", "train.sh"]);
    node.wait_end(&id);
    for (name, expected) in [
        ("loss", "1=2 3=50"),
        ("acc", "1=0.5"),
        ("auc", "1=0.5"),
        ("mae", "1=0.5"),
    ] {
        assert_eq!(points(&node, &[&id, name]), expected, "{name}");
    }
    let log = format!("{:?}", node.muster(&["logs", &id]));
    assert!(log.contains("line 3 has 4 cells"), "{log}");
    assert!(log.contains("a quote is not closed"), "{log}");
    assert_eq!(log.matches("may be cut off").count(), 4, "{log}");
    assert!(log.contains("no number for mse"), "{log}");
}

#[test]
fn the_table_that_was_created_first_keeps_the_plain_name() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"printf 'epoch,loss\n1,2\n' > train_log.csv; sleep 0.05
printf 'epoch,loss\n1,5\n' > eval_log.csv; sleep 0.05; echo 2,1 >> train_log.csv";
    let root = checkout(&lab, &[("train.sh", script)]);
    let job = ran(&node, &root, "sh train.sh", &[]);
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=2 2=1");
}

#[test]
fn the_log_says_if_a_line_gives_no_point_of_a_curve() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        "echo epoch 1 loss 0.5; echo 'epoch 2 loss 0.5 -> 0.4'; echo 'epoch 3 loss 0.4 -> 0.3'";
    let job = ran(
        &node,
        &checkout(&lab, &[("train.sh", script)]),
        "sh train.sh",
        &[],
    );
    let log = node.muster(&["logs", &job.id]);
    let log = log.out + &log.err;
    assert!(
        log.contains("no curve has 0.5, 0.4 from `epoch 2 loss 0.5 -> 0.4`"),
        "{log}"
    );
    assert_eq!(log.matches("no curve has").count(), 1);
}

#[test]
fn a_resumed_attempt_counts_steps_through_epochs_as_the_first_did() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"mkdir -p ckpt; echo 1 > ckpt/state
for epoch in $((BASE + MUSTER_ATTEMPT - 1)) $((BASE + MUSTER_ATTEMPT)); do
  for step in 5 10; do echo "Epoch [$epoch/9], Step [$step$TOTAL], Loss: $MUSTER_ATTEMPT.0"; done
done
[ $MUSTER_ATTEMPT = 2 ]"#;
    let root = checkout(&lab, &[("train.sh", script)]);
    for base in ["BASE=0 --env TOTAL=/10", "BASE=1 --env TOTAL=/10", "BASE=1"] {
        let line = format!("--retries 1 --checkpoint ckpt --env {base} sh train.sh");
        let job = ran(&node, &root, &line, &[]);
        assert_eq!(
            points(&node, &[&job.id, "loss"]),
            "5=1 10=1 15=2 20=2 25=2 30=2",
            "{base}"
        );
    }
}

#[test]
fn a_hidden_curve_and_steps_out_of_order_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"for i in 1 2; do for e in 1 2; do echo iteration $i epoch $e loss 0.5 acc 0.9; done; done
printf 'epoch,loss\n4,9.9\n' > results.csv";
    let root = checkout(&lab, &[("train.sh", script)]);
    let job = ran(&node, &root, "sh train.sh", &[]);
    let log = format!("{:?}", node.muster(&["logs", &job.id]));
    assert!(log.contains("within another counter"), "{log}");
    assert!(log.contains("hides other printed values of loss;"), "{log}");
    let said = node.muster(&["metrics", &job.id]).err;
    assert!(said.contains("hides the curve of loss;"), "{said}");
}

#[test]
fn printed_values_that_a_table_lacks_get_a_curve_of_their_own() {
    let lab = Lab::new();
    let node = lab.one();
    // Only the first `fit` has a logger, which counts from 0.
    let script = r"printf 'epoch,loss\n0,0.9\n1,0.8\n' > log.csv; sleep $1
for e in 1:9 2:8 3:7; do echo epoch ${e%:*} loss 0.${e#*:}; done";
    let root = checkout(&lab, &[("train.sh", script)]);
    for line in ["sh train.sh 0", "sh train.sh 2"] {
        let job = ran(&node, &root, line, &[]);
        assert_eq!(points(&node, &[&job.id, "loss"]), "0=0.9 1=0.8");
        assert_eq!(
            points(&node, &[&job.id, "printed/loss"]),
            "1=0.9 2=0.8 3=0.7"
        );
        let log = format!("{:?}", node.muster(&["logs", &job.id]));
        assert!(log.contains("recorded as printed/loss"), "{log}");
    }
}

#[test]
fn values_that_all_have_one_step_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for e in 1 2 3; do echo metric: loss=0.$e lr=0.1 step=0; echo metric: acc=0.$e step=$e; done";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    for (arguments, is_warned) in [
        ("", true),
        (" loss", true),
        (" loss --by-time", false),
        (" lr", false),
        (" acc --from 2 --to 2", false),
    ] {
        let line = format!("metrics {}{arguments}", job.id);
        let said = node.muster(&Vec::from_iter(line.split(' '))).err;
        assert_eq!(said.contains("have one step"), is_warned, "{line}: {said}");
        assert!(!said.contains("lr"), "{said}");
    }
}

#[test]
fn a_printed_name_that_is_too_long_is_reported() {
    let lab = Lab::new();
    let node = lab.one();
    let line = format!("metric: {}=1 step=1", "a".repeat(129));
    let id = node.submit(&["--", "echo", &line]);
    node.wait_end(&id);
    let log = node.muster(&["logs", &id]);
    assert!((log.out + &log.err).contains("skipped the metric"));
}

#[test]
fn a_table_of_results_with_several_rows_for_each_step_is_reported() {
    let lab = Lab::new();
    let node = lab.one();
    let rows = "epoch,site,loss\\n1,a,0.9\\n1,b,0.8\\n2,a,0.7\\n2,b,0.6\\n";
    let id = node.submit(&["--", "sh", "-c", &format!("printf '{rows}' > sites.csv")]);
    node.wait_end(&id);
    let log = node.muster(&["logs", &id]);
    assert!((log.out + &log.err).contains("several rows for each step"));
}

#[test]
fn logs_in_an_included_directory_give_the_points_that_the_job_wrote() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir runs/new; printf 'epoch,dice\\n1,0.5\\n2,0.75\\n' > runs/new/results.csv
echo 1,0.125 >> runs/history.csv; true >> runs/old/log.csv; true";
    let files = [
        (".gitignore", "runs"),
        ("runs/old/log.csv", "epoch,acc\n1,0.25\n2,0.5\n"),
        ("runs/history.csv", "epoch,loss\n1,0.5\n2,0.25\n"),
        ("train.sh", script),
    ];
    let root = checkout(&lab, &files);
    let job = ran(&node, &root, "--include runs sh train.sh", &[]);
    assert_eq!(points(&node, &[&job.id, "dice"]), "1=0.5 2=0.75");
    let all = node.muster(&["metrics", &job.id]).success();
    assert!(!all.replace(&job.id, "").contains("acc"), "{all}");
    assert_eq!(points(&node, &[&job.id, "loss"]), "1=0.125");
    let notes = node.muster(&["logs", &job.id]).err;
    assert!(!notes.contains("log.csv"), "{notes}");
    let kept = node.muster(&["get", &job.id, "--list"]).success();
    assert!(!kept.contains("log.csv"), "{kept}");
}

#[test]
fn a_result_on_standard_error_stays_with_its_trial() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"echo '[HYDRA] Launching 9 jobs locally'
for n in 0 1 2 3 4 5 6 7 8; do mkdir -p multirun/$n/.hydra; echo "- k=$n" > multirun/$n/.hydra/overrides.yaml; done
touch multirun/multirun.yaml
for n in 0 1 2 3 4 5 6 7 8; do
  printf '[HYDRA] \t#%s : k=%s\n' $n $n
  until ./m logs "$MUSTER_EXPERIMENT_ID" 2>&1 | grep -q "k=$n"; do sleep 0.05; done
  echo "epoch 1 loss $n.25"; echo "epoch 1 acc $n.5" >&2
done"#;
    let root = checkout(
        &lab,
        &[(
            "train.sh",
            &script.replace("./m", env!("CARGO_BIN_EXE_muster")),
        )],
    );
    ran(&node, &root, "--name study sh train.sh", &[]);
    for trial in 0..9 {
        assert_eq!(
            points(&node, &[&format!("study#{trial}"), "acc"]),
            format!("1={trial}.5")
        );
    }
}

#[test]
fn the_trials_of_two_multiruns_get_their_own_printed_results_or_none() {
    let lab = Lab::new();
    let node = lab.one();
    let functions = r#"launch() { echo '[HYDRA] Launching 1 jobs locally'; }
trial() { mkdir -p $1/$2/.hydra; touch $1/multirun.yaml; echo "- k=$3" > $1/$2/.hydra/overrides.yaml
  printf '[HYDRA] \t#0 : k=%s\n' $3; echo "epoch 1 acc 0.$2"; }"#;
    for (name, script, expected) in [
        (
            "dated",
            "launch; trial multirun/2026 1 a; launch; trial multirun/2027 2 a",
            ["1=0.1", "1=0.2"],
        ),
        (
            "named",
            "launch; trial z 1 a; launch; trial b 2 a",
            ["", ""],
        ),
        (
            "parallel",
            "launch; launch; trial y 1 a; trial z 2 b",
            ["", ""],
        ),
    ] {
        let root = checkout(&lab, &[("train.sh", &format!("{functions}\n{script}"))]);
        ran(&node, &root, &format!("--name {name} sh train.sh"), &[]);
        for (number, expected) in (1..).zip(expected) {
            let child = format!("{name}#{number}");
            if expected.is_empty() {
                assert!(
                    node.muster(&["show", &child])
                        .success()
                        .contains("cannot be told")
                );
                assert!(!node.muster(&["metrics", &child]).out.contains("acc"));
            } else {
                assert_eq!(points(&node, &[&child, "acc"]), expected);
            }
        }
    }
}

#[test]
fn a_job_without_curves_names_a_log_in_another_format() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"cp draft $1; echo $2; test -z "$2" || echo '{"loss": [0.9, 0.7]}' >a_log.json"#;
    for (arguments, text, is_named) in [
        ("history.json", r#"{"loss": [0.9, 0.8, 0.7]}"#, true),
        ("history.json loss=0.7", r#"{"val_loss": [1, 0.5]}"#, true),
        (
            "history.json loss=0.7",
            r#"{"loss": [0.9, 0.8, 0.7]}"#,
            false,
        ),
        (
            "history.json loss=0.7",
            r#"{"val_loss": [1e-3, 1e-4]}"#,
            true,
        ),
        (
            "history.json loss=0.7",
            r#"[{"epoch": 1, "auc": 0.5}, {"epoch": 2, "auc": 0.6}]"#,
            true,
        ),
        (
            "results.json loss=0.7",
            r#"{"cat": {"recall": 0.5}, "dog": {"recall": 0.6}}"#,
            false,
        ),
        (
            "train.log loss=0.7",
            "epoch 1 val_acc 0.5\nepoch 2 val_acc 0.6\n",
            true,
        ),
        (
            "a.tsv loss=0.7",
            "num_updates\tbleu\n100\t10\n200\t20\n",
            true,
        ),
        ("progress.csv loss=0.7", "t,reward\n1,10\n2,20\n", true),
        (
            "results.csv loss=0.7",
            "model,accuracy\nsvm,0.5\ntree,0.6\n",
            false,
        ),
        (
            "a.jsonl loss=0.7",
            "{\"n_iter\": 1, \"auc\": 0.5}\n{\"n_iter\": 2, \"auc\": 0.6}\n",
            true,
        ),
        ("log.csv", "epoch,1,2,3\nloss,0.9,0.8,0.7\n", true),
        ("train.log", "loss 0.9\nloss 0.8\nloss 0.7\n", true),
        (
            "train.log loss=0.7",
            "loss 0.9\nloss 0.8\nloss 0.7\n",
            false,
        ),
        ("predictions.csv", "id,score\n1,0.9\n2,0.8\n3,0.7\n", false),
    ] {
        let root = checkout(&lab, &[("train.sh", script), ("draft", text)]);
        let job = ran(&node, &root, &format!("sh train.sh {arguments}"), &[]);
        let log = node.muster(&["logs", &job.id]).err;
        assert_eq!(
            log.contains("give no curves"),
            is_named,
            "{arguments}: {log}"
        );
    }
}

#[test]
fn results_in_a_file_for_each_epoch_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (name, is_named) in [
        ("out/epoch_$e", true),
        ("out/metrics_step${e}00", true),
        ("out/epoch$e/metrics", true),
        ("out/results_fold$e", false),
    ] {
        let script = format!(
            "for e in 1 2 3; do echo epoch $e loss 0.5; mkdir -p out/epoch$e; echo '{{\"val_acc\": 0.5}}' > {name}.json; done"
        );
        let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
        let log = node.muster(&["logs", &job.id]).err;
        assert_eq!(log.contains("give no curves"), is_named, "{name}: {log}");
    }
}

#[test]
fn results_that_are_only_in_overwritten_lines_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (form, is_warned) in [
        (
            r"\rEpoch $e:  ${e}0%%|## | $e/10 [00:01<00:02,  4.9it/s, loss=0.$e]",
            true,
        ),
        (r"\rloss 0.$e", true),
        (r"\rstep $e loss 0.$e", false),
        (r"step $e loss 0.$e\r\n", false),
        (r"loss 0.9\repoch $e loss 0.$e\n", false),
    ] {
        let script = format!("for e in 1 2 3; do printf \"{form}\"; done");
        let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
        let log = node.muster(&["logs", &job.id]).err;
        assert_eq!(
            log.contains("loss in a progress bar"),
            is_warned,
            "{form}: {log}"
        );
    }
}

#[test]
fn a_table_in_a_results_directory_outside_the_tree_gives_curves() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        r"mkdir $TMPDIR/results; printf 'epoch,acc\n1,0.5\n2,0.75\n' > $TMPDIR/results/log.csv";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    assert_eq!(points(&node, &[&job.id, "acc"]), "1=0.5 2=0.75");
}

#[test]
fn the_metrics_point_to_the_warnings_in_the_log() {
    let lab = Lab::new();
    let node = lab.one();
    for (counter, is_warned) in [("epoch", false), ("lap", true)] {
        let script = format!("for n in 1 2 3; do echo {counter} $n, loss 0.$n; done");
        let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
        let answer = node.muster(&["metrics", &job.id]);
        let said = answer.out + &answer.err;
        assert_eq!(said.contains("the log has warnings"), is_warned, "{said}");
    }
    for (cell, is_warned) in [("0.5", false), ("high", true)] {
        let script = format!(r"printf 'epoch,acc\n1,0.25\n2,{cell}\n3,0.75\n' >log.csv");
        let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
        let answer = node.muster(&["metrics", &job.id]);
        let said = answer.out + &answer.err;
        assert_eq!(said.contains("about the files"), is_warned, "{said}");
    }
}

#[test]
fn a_trial_has_no_submitted_results_and_warns_of_those_of_other_trials() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"mkdir -p sweep/a/b/.hydra; touch sweep/multirun.yaml; cd sweep/a/b; for n in $*; do
printf '[HYDRA] \t#%s : lr=%s\n' $n $n; echo - lr=$n >.hydra/overrides.yaml; echo epoch 1 loss 0.$n >>t.log; echo 1,0.$n >>log.csv; done";
    let files = [
        ("t.sh", script),
        ("sweep/a/b/t.log", "epoch 1 loss 9\nepoch 2 loss 8\n"),
        ("sweep/a/b/log.csv", "epoch,acc\n1,9\n2,8\n"),
    ];
    let root = checkout(&lab, &files);
    ran(&node, &root, "--name one sh t.sh 3", &[]);
    for name in ["loss", "acc"] {
        assert_eq!(points(&node, &["one#a/b", name]), "1=0.3");
    }
    assert_eq!(node.muster(&["metrics", "one#a/b"]).err, "");

    ran(&node, &root, "--name two sh t.sh 3 4", &[]);
    assert!(
        node.muster(&["metrics", "two#a/b"])
            .err
            .contains("muster show")
    );
    let page = node.muster(&["show", "two#a/b"]).success();
    assert!(
        page.contains("2 trials") && page.contains("several values of loss"),
        "{page}"
    );
}

#[test]
fn a_printed_number_that_a_log_file_has_gets_no_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"printf '0:\ttest: 0.7614\tremaining: 9ms\n1:\ttest: 0.7931\tremaining: 0us\n'
printf "iter,auc\n0,$1\n1,0.793068\n" >log.csv"#;
    let root = checkout(&lab, &[("t.sh", script)]);
    for (first, warnings) in [("0.761418", 0), ("0.5", 1)] {
        let job = ran(&node, &root, &format!("sh t.sh {first}"), &[]);
        let log = node.muster(&["logs", &job.id]).err;
        assert_eq!(log.matches("no curve has").count(), warnings, "{log}");
    }
}

#[test]
fn a_warning_that_quotes_a_line_gives_a_trial_no_point() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"mkdir -p multirun/0/.hydra; touch multirun/multirun.yaml; echo '- lr=1' >multirun/0/.hydra/overrides.yaml
printf '[HYDRA] Launching 1 jobs locally\n[HYDRA] \t#0 : lr=1\nepoch 1 loss 1.125 n100 0.0625\n'";
    ran(
        &node,
        &checkout(&lab, &[("t.sh", script)]),
        "sh t.sh -m",
        &[],
    );
    let page = node.muster(&["metrics", "t.sh#0"]).success();
    assert_eq!(page.matches("loss").count(), 1, "{page}");
}

#[test]
fn rows_without_names_get_a_warning_beside_a_final_result() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for i in 1 2 3; do echo $i 0.9$i 0.6$i; done; echo 'Test accuracy: 0.9'";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let log = node.muster(&["logs", &job.id]).err;
    assert!(log.contains("have no names"), "{log}");
}

#[test]
fn a_multirun_beside_the_checkout_has_children_too() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p $TMPDIR/mr/0/.hydra; cd $TMPDIR/mr; echo a: 1 > multirun.yaml
echo '- lr=0.5' > 0/.hydra/overrides.yaml; echo 'epoch 1 acc 0.25' > 0/t.log";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let filter = format!(
        "parent = '{}' and params.lr = 0.5 and metrics.acc = 0.25",
        job.id
    );
    let list: ExperimentList = node.ask(&["ls", "--all", "--where", &filter]);
    assert_eq!(list.experiments.len(), 1);
}

#[test]
fn the_long_lines_of_rich_keep_the_names_of_their_results() {
    let Ok(clients) = std::env::var("E2E_CLIENTS") else {
        return crate::harness::skip::say_skipped(
            "E2E_CLIENTS names no virtual environment with rich",
        );
    };
    let lab = Lab::new();
    let node = lab.one();
    let script = "import logging, os, rich.logging
logging.basicConfig(level='INFO', format='%(message)s', handlers=[rich.logging.RichHandler(show_path=False)])
for e in 1, 2:
    rich.print(f'Epoch {e}/3 - elapsed 00:12:31 - train accuracy: 0.512345 - lr: 0.000300 - val loss: {e}.5')
    logging.info(f'Epoch {e} | ' + 'elapsed 00:12:31 | ' * 8 + f'val dice: 0.{e} | val iou: 0.{e}5')
assert 'COLUMNS' not in os.environ";
    let id = node.submit(&["--", &format!("{clients}/bin/python"), "-c", script]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    assert_eq!(points(&node, &[&id, "val_loss"]), "1=1.5 2=2.5");
    assert_eq!(points(&node, &[&id, "val_iou"]), "1=0.15 2=0.25");
}
