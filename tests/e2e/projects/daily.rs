//! Parameters, sweeps and waiting.

use service::view::{ExperimentList, GroupReply, GroupView, SubmitReply};

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn arguments_are_parameters_that_clones_and_sweeps_change() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("train.sh", "printf '<%s>' \"$@\"")]);
    let job = ran(
        &node,
        &root,
        "--project seg --tag base sh train.sh --lr 0.1 betas=0.9",
        &[],
    );
    let found: ExperimentList = node.ask(&[
        "ls",
        "--all",
        "--where",
        "params.lr = 0.1 and project = seg and tags.base = ''",
    ]);
    assert_eq!(
        Vec::from_iter(found.experiments.iter().map(|one| &one.id)),
        [&job.id]
    );

    let clone: SubmitReply = node.ask(&["clone", &job.id, "--param", "lr=0.5"]);
    assert_eq!(clone.warnings, Vec::<String>::new());
    node.muster(&["wait", &clone.id]).success();
    assert!(node.logs(&clone.id).contains("<--lr><0.5><betas=0.9>"));
    let other: SubmitReply = node.ask(&["clone", &clone.id, "--", "sh", "train.sh"]);
    assert!(other.warnings[0].contains("MUSTER_PARAM_LR"), "{other:?}");

    let lists: GroupReply = node.ask(&["clone", &job.id, "--sweep", "lr='1 2','3 4'"]);
    assert!(lists.warnings[0].contains("one argument"), "{lists:?}");
    node.muster(&["wait", &lists.id]).success();

    let sweep = [
        "clone",
        &clone.id,
        "-f",
        "--name",
        "hp",
        "--sweep",
        "betas='0.9, 0.99',\"0.8,0.9\" lr=2",
    ];
    let followed = node.muster(&sweep).success();
    assert!(
        followed.contains("<2><betas=0.9, 0.99>") && followed.contains("<2><betas=0.8,0.9>"),
        "{followed}"
    );
    assert_eq!(node.ask::<GroupView>(&["show", "hp"]).experiments.len(), 2);
    let unused: GroupReply = node.ask(&["clone", &job.id, "--sweep", "depth=1,2"]);
    assert!(
        unused.warnings[0].contains("MUSTER_PARAM_DEPTH"),
        "{unused:?}"
    );
    let script = "sh train.sh a.py --shift 0";
    let job = ran(&node, &root, script, &[]);
    let log = node.muster(&["clone", &job.id, "-f", "--sweep", "shift=1,-1e-3"]);
    assert!(log.success().contains("<--shift><-1e-3>"));
    let job = ran(&node, &root, "--param lr=0.1 sh train.sh", &[]);
    let clone: SubmitReply = node.ask(&["clone", &job.id, "--param", "lr=0.5"]);
    assert!(clone.warnings[0].contains("MUSTER_PARAM_LR"), "{clone:?}");
    let job = ran(&node, &root, "sh train.sh --lr 0.1 3", &[]);
    let clone: SubmitReply = node.ask(&["clone", &job.id, "--param", "lr=0.5"]);
    assert!(clone.warnings[0].contains("all of `0.1 3`"), "{clone:?}");
    let job = ran(
        &node,
        &root,
        "sh train.sh --lr 0.1 --file {epoch}-{lr}",
        &[],
    );
    let log = node.muster(&["clone", &job.id, "-f", "--param", "lr=0.5"]);
    assert!(log.success().contains("<0.5><--file><{epoch}-{lr}>"));
}

#[test]
fn a_trial_that_its_rule_stopped_is_no_failure() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "touch model; echo \"step 1: loss {rate}\"; [ {rate} = 1 ] || sleep 60";
    let sweep = [
        "run",
        "--no-source",
        "--name",
        "hp",
        "--sweep",
        "rate=1,90",
        "--stop-when",
        "loss > 5",
        "--",
        "sh",
        "-c",
        script,
    ];
    node.muster(&sweep).success();
    let next = node.submit(&[
        "--after",
        "hp:trials",
        "--",
        "sh",
        "-c",
        "ls trials/*/model | wc -l; exit 3",
    ]);
    node.muster(&["wait", "hp"]).success();
    node.muster(&["wait", "hp", &next]).failure(3);
    assert!(node.logs(&next).contains("2\n"));
    let slow = node.submit(&["--", "sleep", "60"]);
    node.muster(&["wait", &slow, "--timeout", "1s"])
        .failure(124);
}

#[test]
fn a_stop_lets_a_model_be_written_to_its_end_or_names_it() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import sys, time
log = open('checkpoint.log', 'w')
with open(sys.argv[2], 'w', buffering=1) as file:
    print('first', file=file)
    print('step 1: loss 9')
    time.sleep(float(sys.argv[1]))
    print('second', file=file)
time.sleep(600)";
    let root = checkout(&lab, &[("train.py", script)]);
    for (grace, seconds, name, content) in [
        ("60s", "2", "ckpt.pth.tar", "first\nsecond\n"),
        ("60s", "2", "w1.npy", "first\nsecond\n"),
        ("2s", "600", "best_model", "first\n"),
    ] {
        let line = format!(
            "--env-mode none --stop-when loss>5 --grace {grace} python3 train.py {seconds} {name}"
        );
        let job = ran(&node, &root, &line, &[]);
        let kept = node.muster(&["get", &job.id, name, "--to", "-"]);
        assert_eq!(kept.success(), content, "{}", job.log);
        let is_named = (node.muster(&["logs", &job.id]).err)
            .contains(&format!("{name} is still being written"));
        assert_eq!(is_named, seconds == "600", "{}", job.log);
    }
}

#[test]
fn a_stop_rule_says_that_it_does_not_cover_a_further_curve_that_meets_it() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for loss in 1.5 $1; do echo epoch 1 loss $loss; echo epoch 2 loss $loss; done";
    let root = checkout(&lab, &[("train.sh", script)]);
    for (loss, warnings) in [("9.5", 1), ("0.5", 0)] {
        let job = ran(
            &node,
            &root,
            &format!("--stop-when loss>5 sh train.sh {loss}"),
            &[],
        );
        let log = node.muster(&["logs", &job.id]).err;
        let warning = "loss/2 = 9.5 at step 1 does not stop the job";
        assert_eq!(log.matches(warning).count(), warnings, "{log}");
        assert_eq!(log.matches("does not stop").count(), warnings, "{log}");
    }
}

#[test]
fn muster_inside_a_job_submits_as_its_owner_but_gets_no_token() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(
            "outer.sh",
            "./m run -f --no-source --name inner -- echo nested && ! ./m env && ! ./m secret ls",
        )],
    );
    let binary = std::path::Path::new(env!("CARGO_BIN_EXE_muster"));
    // A socket of the machine must not answer in place of the job's node.
    let wrapper = format!(
        "#!/bin/sh\nXDG_RUNTIME_DIR=$PWD exec {} \"$@\"",
        binary.display()
    );
    std::fs::write(root.join("m"), wrapper).unwrap();
    std::fs::set_permissions(
        root.join("m"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    let job = ran(&node, &root, "sh outer.sh", &[]);
    let (outer, inner) = (node.show(&job.id).summary, node.show("inner").summary);
    assert_eq!(
        (outer.state.as_str(), &inner.user),
        ("finished", &outer.user),
        "{}",
        job.log
    );
    assert!(job.log.contains("nested"), "{}", job.log);
}

#[test]
fn a_name_means_the_newest_sweep_or_experiment_and_beats_the_start_of_an_id() {
    let lab = Lab::new();
    let node = lab.one();
    let older = node.submit(&["--name", "train", "--", "sleep", "600"]);
    for name in ["train", &older[..3]] {
        node.muster(&[
            "run",
            "--no-source",
            "--name",
            name,
            "--sweep",
            "s=600",
            "--",
            "sleep",
            "{s}",
        ])
        .success();
        let member = node.show(&format!("{name}.1")).summary.id;
        // It has the member's name, and is no part of the sweep.
        let copy = node.muster(&["clone", &member]).success();
        node.muster(&["stop", copy.trim()]).success();
        let shown = node.muster(&["show", name]).success();
        assert!(
            shown.contains(&member) && !shown.contains(&older),
            "{shown}"
        );
        node.muster(&["stop", name]).success();
        assert_eq!(node.wait_end(&member).summary.state, "stopped");
    }
    let state = node.show(&older).summary.state;
    assert!(!state.starts_with("stop"), "{state}");
    let newer = node.submit(&["--name", "train", "--", "true"]);
    assert_eq!(node.show("train").summary.id, newer);
}

#[test]
fn an_included_directory_is_a_directory_and_no_link() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo found $(find data ../scans -type f -name '*.csv' | sort) $(cat data/raw/../name ../scans/../scans/c.csv)";
    let files = [
        (".gitignore", "data/raw\n"),
        ("train.sh", script),
        ("data/name", "parent "),
        ("data/raw/deep/b.csv", "2"),
        ("../scans/c.csv", "3"),
    ];
    let root = checkout(&lab, &files);
    for included in ["data/raw", "data"] {
        let line = format!("--include {included} --include ../scans sh train.sh");
        let job = ran(&node, &root, &line, &[]);
        let expected = "found ../scans/c.csv data/raw/deep/b.csv parent 3";
        assert!(job.log.contains(expected), "{}", job.log);
        assert_eq!(
            node.show(&job.id).attempts[0]
                .outputs
                .iter()
                .map(|kept| kept.files)
                .sum::<u64>(),
            0
        );
    }
}

#[test]
fn a_job_has_pwd_and_variables_of_a_launcher_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os\nprint('same', os.environ['PWD'] == os.getcwd())\nos.getenv('RANK'), os.getenv('SLURM_ARRAY_TASK_ID')";
    let root = checkout(&lab, &[("sub/train.py", script)]);
    let shell = [("RANK", "2"), ("SLURM_ARRAY_TASK_ID", "3")];
    for (start, line) in [("sub", "python3 train.py"), ("", "python3 sub/train.py")] {
        let job = ran(&node, &root.join(start), line, &shell);
        assert!(job.log.contains("same True"), "{}", job.log);
        let options = "`--env RANK --env SLURM_ARRAY_TASK_ID`";
        assert!(job.said.contains(options), "{}", job.said);
    }
}

#[test]
fn get_writes_the_longest_names_and_touches_no_other_file() {
    let lab = Lab::new();
    let node = lab.one();
    let long = "n".repeat(255);
    let root = checkout(
        &lab,
        &[("train.sh", &format!("echo 1 > {long}; echo 2 > a"))],
    );
    let job = ran(&node, &root, "sh train.sh", &[]);
    std::fs::write(root.join("a.partial"), "mine").unwrap();
    let to = root.to_str().unwrap();
    node.muster(&["get", &job.id, "--to", to]).success();
    for (name, text) in [(&*long, "1\n"), ("a", "2\n"), ("a.partial", "mine")] {
        assert_eq!(std::fs::read_to_string(root.join(name)).unwrap(), text);
    }
}

#[test]
fn results_above_the_start_directory_and_among_inputs_replace_those_of_the_checkout() {
    let lab = Lab::new();
    let node = lab.one();
    let train = "echo new > ../models/m.txt; mkdir ../logs; echo train > ../logs/log; echo added > runs/b.pt";
    let evaluate = "echo more >> ../logs/log; cat ../models/m.txt ../logs/log runs/*.pt";
    let files = [
        (".gitignore", "runs\n"),
        ("src/train.sh", train),
        ("src/evaluate.sh", evaluate),
        ("src/runs/a.pt", "included\n"),
        ("models/m.txt", "old\n"),
    ];
    let start = checkout(&lab, &files).join("src");
    let first = ran(&node, &start, "--include runs sh train.sh", &[]).id;
    let line = format!("--include runs --after {first}:. sh evaluate.sh");
    let second = ran(&node, &start, &line, &[]);
    assert_eq!(second.log, "new\ntrain\nmore\nincluded\nadded\n");
    let outputs = node.muster(&["get", &second.id, "--list"]).success();
    assert!(
        outputs.contains("logs/log") && !outputs.contains("m.txt") && !outputs.contains(".pt"),
        "{outputs}"
    );
}

#[test]
fn the_results_of_a_prerequisite_replace_the_files_of_an_included_directory() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "data\n"),
        (
            "src/make.sh",
            "mkdir -p $1/made; echo new > $1/made/p.csv; ln -s p.csv $1/made/latest",
        ),
        ("data/made/p.csv", "old\n"),
        ("data/raw.csv", "raw\n"),
    ];
    let root = checkout(&lab, &files);
    for (start, script, data) in [("src", "make.sh", "../data"), ("", "src/make.sh", "data")] {
        let start = root.join(start);
        let first = ran(&node, &start, &format!("sh {script} {data}"), &[]).id;
        let line =
            format!("--include {data} --after {first}:. cat {data}/made/latest {data}/raw.csv");
        assert_eq!(ran(&node, &start, &line, &[]).log, "new\nraw\n");
    }
}

#[test]
fn a_model_of_a_prerequisite_is_kept_when_it_is_overwritten() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo $1 > model.pt && echo written";
    let root = checkout(&lab, &[("train.sh", script)]);
    let first = ran(&node, &root, "sh train.sh base", &[]).id;
    let second = ran(
        &node,
        &root,
        &format!("--after {first}:. sh train.sh tuned"),
        &[],
    );
    let content = |id: &str, path: &str| node.muster(&["get", id, path, "--to", "-"]).out;
    assert_eq!(content(&second.id, "model.pt"), "tuned\n");
    assert_eq!(content(&first, "model.pt"), "base\n");
}

#[test]
fn a_leading_assignment_is_a_variable_and_a_clone_takes_either_spelling() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("train.sh", "echo $SEED $2")]);
    let mut id = ran(&node, &root, "SEED=7 sh train.sh --batch-size 32", &[]).id;
    for (change, expected) in [("batch_size=8", "7 8\n"), ("batch-size=4", "7 4\n")] {
        id = node
            .ask::<SubmitReply>(&["clone", &id, "--param", change])
            .id;
        node.wait_end(&id);
        assert_eq!(node.logs(&id), expected);
    }
}

#[test]
fn the_shells_thread_count_holds_unless_an_option_sets_the_cores() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo $OMP_NUM_THREADS")]);
    for (line, threads) in [("sh t.sh", "3"), ("--cpus 1 sh t.sh", "1")] {
        let job = ran(&node, &root, line, &[("OMP_NUM_THREADS", "3")]);
        assert_eq!(job.log.trim(), threads);
    }
}

#[test]
fn a_clone_with_a_new_command_records_the_value_that_it_passes() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "true")]);
    let first = ran(&node, &root, "--param lr=0.5 sh t.sh --lr {lr} --amp", &[]);
    let command = [
        "clone", &first.id, "--name", "second", "--", "sh", "t.sh", "--lr", "0.9",
    ];
    node.muster(&command).success();
    let found = node
        .muster(&["ls", "--all", "--where", "params.lr = '0.9'"])
        .success();
    assert!(found.contains("second"), "{found}");

    for (command, expected) in [
        (&["sh", "t.sh"][..], "lr does not appear in the command"),
        (&["sh", "t.sh", "--lr", "0.3"], ""),
    ] {
        let clone = ["clone", "second", "--name", "third", "--"];
        let said = node.muster(&[&clone, command].concat()).err;
        let has_warning = said.contains("the parameter lr");
        assert!(
            said.contains(expected) && has_warning != expected.is_empty(),
            "{said}"
        );
    }
}

#[test]
fn clones_and_sweeps_turn_a_switch_on_and_off() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "printf '<%s>' \"$@\"")]);
    let first = ran(&node, &root, "sh t.sh --use-ema --flip --lr 1", &[]);
    let log = |id: &str| {
        node.wait_end(id);
        node.logs(id).trim_end().to_owned()
    };

    let off: SubmitReply = node.ask(&["clone", &first.id, "--param", "use_ema=False"]);
    assert_eq!(log(&off.id), "<--flip><--lr><1>");
    assert_eq!(off.warnings, [""; 0]);
    let on: SubmitReply = node.ask(&["clone", &off.id, "--param", "use_ema=1"]);
    assert_eq!(log(&on.id), "<--use-ema><--flip><--lr><1>");

    let sweep: GroupReply = node.ask(&["clone", &first.id, "--sweep", "flip=true,false"]);
    let logs = Vec::from_iter(sweep.experiments.iter().map(|id| log(id)));
    assert_eq!(
        logs,
        ["<--use-ema><--flip><--lr><1>", "<--use-ema><--lr><1>"]
    );
    let found: ExperimentList = node.ask(&["ls", "--all", "--where", "params.`use-ema` != ''"]);
    assert_eq!(found.experiments.len(), 2);

    let refused = node.muster(&["clone", &off.id, "--param", "use_ema=0.99"]);
    assert!(refused.err.contains("true or false"), "{}", refused.err);
    let said = ran(&node, &root, "--param flip=no sh t.sh --flip", &[]).said;
    assert!(said.contains("write {--flip} there"), "{said}");
}

#[test]
fn verify_takes_the_finished_rerun_of_a_stopped_experiment_by_its_name() {
    let lab = Lab::new();
    let node = lab.one();
    let go = lab.path().join("go");
    let script = format!(
        "until [ -e {} ]; do sleep 0.05; done; echo loss 0.5",
        go.display()
    );
    let first = node.submit(&["--name", "fit", "--", "sh", "-c", &script]);
    node.wait_state(&first, &["running"]);
    node.muster(&["stop", "fit"]).success();
    node.wait_end(&first);
    std::fs::write(go, "").unwrap();
    node.muster(&["rerun", "fit"]).success();
    node.muster(&["wait", "fit"]).success();
    node.muster(&["verify", "fit", "--report", lab.path().to_str().unwrap()])
        .success();
}

#[test]
fn clones_keep_the_originals_spelling_of_a_parameter() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "true")]);
    ran(&node, &root, "--name fit sh t.sh --batch-size 4", &[]);
    for change in [["--param", "batch_size=8"], ["--sweep", "batch_size=16,32"]] {
        node.muster(&[&["clone", "fit", "-f"][..], &change].concat())
            .success();
    }
    for size in [4, 8, 16, 32] {
        let filter = format!("params.`batch-size` = {size}");
        let found: ExperimentList = node.ask(&["ls", "--all", "--where", &filter]);
        assert_eq!(found.experiments.len(), 1, "{size}");
    }
}

#[test]
fn the_repetition_of_verify_stays_in_the_project() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo 1 > out.txt")]);
    let job = ran(&node, &root, "--project study sh t.sh", &[]);
    let mut verify = node.client(&["verify", &job.id]);
    super::run(verify.current_dir(lab.path()), "muster verify").success();
    let list = node
        .muster(&["ls", "--all", "--project", "study"])
        .success();
    assert_eq!(list.matches("t.sh").count(), 2, "{list}");
}

#[test]
fn a_clone_warns_if_it_may_replace_the_positional_argument_after_a_switch() {
    let lab = Lab::new();
    let node = lab.one();
    let job = ran(
        &node,
        &checkout(&lab, &[("t.sh", "")]),
        "sh t.sh --ema True --aug a.csv",
        &[],
    );
    for (change, warns) in [
        ("aug=false", true),
        ("aug=b.csv", false),
        ("ema=False", false),
    ] {
        let said = node.muster(&["clone", &job.id, "--param", change]).err;
        assert_eq!(said.contains("is a switch"), warns, "{said}");
    }
}

#[test]
fn a_clone_of_a_clone_names_a_script_only_if_it_has_changed() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "")]);
    let copy: SubmitReply = node.ask(&["clone", &ran(&node, &root, "sh t.sh", &[]).id]);
    for is_changed in [false, true] {
        if is_changed {
            std::fs::write(root.join("t.sh"), "true").unwrap();
        }
        let mut clone = node.client(&["clone", &copy.id, "--", "sh", "t.sh", "1"]);
        let said = crate::harness::run(clone.current_dir(&root), "muster clone").err;
        assert_eq!(
            said.contains("t.sh may be absent or older"),
            is_changed,
            "{said}"
        );
    }
}

#[test]
fn an_estimate_never_exceeds_the_node_on_which_the_job_ran() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    for (name, value) in [("CPUS", "1"), ("MEMORY", "200MiB")] {
        node.variables
            .push((format!("MUSTER_RESOURCES__{name}"), value.to_owned()));
    }
    node.up(&["--new"]);
    let root = checkout(
        &lab,
        &[(
            "t.sh",
            "timeout 3 sh -c 'while :; do :; done'; echo $OMP_NUM_THREADS",
        )],
    );
    ran(&node, &root, "--memory 100MiB sh t.sh", &[]);
    let second = ran(&node, &root, "--fail-if-impossible sh t.sh", &[]);
    assert_eq!(second.log.trim(), "1");
}

#[test]
fn each_change_of_a_parameter_that_the_command_lacks_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    node.submit(&["--name", "fit", "--", "true"]);
    for change in ["lr=1", "lr=2"] {
        let said = node.muster(&["clone", "fit", "--param", change]).err;
        assert!(said.contains("`--lr {lr}`"), "{said}");
    }
}

#[test]
fn stages_that_share_their_output_directory_pass_on_their_files() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir -p out; for n in $(seq 120); do echo $1 >out/$1$n.png; done";
    let start = checkout(&lab, &[("src/t.sh", script)]).join("src");
    let first = ran(&node, &start, "sh t.sh a", &[]).id;
    let second = ran(&node, &start, &format!("--after {first}:. sh t.sh b"), &[]);
    let line = format!("--after {}:. cat out/b120.png", second.id);
    assert_eq!(ran(&node, &start, &line, &[]).log, "b\n");
}

#[test]
fn verify_pairs_a_model_with_a_short_id_only_if_it_is_the_same() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "n=$(echo $MUSTER_EXPERIMENT_ID | cksum | cut -c2-6); echo ${1:-$n} >run_$n.ckpt";
    let root = checkout(&lab, &[("t.sh", script)]);
    for (line, code) in [("sh t.sh same", 0), ("sh t.sh", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(
            (report.code, report.out.contains("the name of")),
            (code, code == 0),
            "{report:?}"
        );
    }
}

#[test]
fn verify_fails_on_other_predictions_in_a_text_file_but_not_on_another_duration() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo step 1 loss 0.5; n=$(echo $MUSTER_EXPERIMENT_ID | cksum | cut -c2-7)\n\
        echo $1 0.$n >predictions.txt";
    let root = checkout(&lab, &[("t.sh", script)]);
    for (line, code) in [("sh t.sh elapsed", 0), ("sh t.sh cat", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{report:?}");
    }
}

#[test]
fn a_script_that_never_reads_its_arguments_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[("fixed.sh", "echo --lr 0.3"), ("passes.sh", "echo \"$@\"")],
    );
    for (line, is_named) in [
        ("bash fixed.sh --lr 0.1", true),
        ("bash fixed.sh", false),
        ("bash passes.sh --lr 0.1", false),
    ] {
        let job = ran(&node, &root, line, &[]);
        assert_eq!(
            job.said.contains("never reads its arguments"),
            is_named,
            "{line}: {}",
            job.said
        );
    }
}

#[test]
fn verify_compares_the_content_of_compressed_results() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"
import gzip, io, os, sys, tarfile, time, zipfile
print("step 1 loss 0.5")
path, member, varies = sys.argv[1:]
text = f"id,dice\n1,0.{time.time_ns() if varies == 'content' else 5}\n".encode()
if ".tar" in path or path.endswith(".tgz"):
    with tarfile.open(path, "w:gz" if path.endswith("gz") else "w") as archive:
        entry = tarfile.TarInfo(member)
        entry.size, entry.mtime = len(text), time.time_ns() % 10**9
        archive.addfile(entry, io.BytesIO(text))
elif varies == "order":
    with zipfile.ZipFile(path, "w") as archive:
        for number, name in enumerate(sorted("abcdefghijklmnop", key=lambda _: os.urandom(8))):
            archive.writestr(name + member, str(number))
elif path.endswith(".gz"):
    with gzip.GzipFile(path, "wb", mtime=time.time_ns() % 10**9) as file:
        file.write(text)
else:
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr(member, text)
        archive.writestr("data", str(time.time_ns()))
"#;
    let root = checkout(&lab, &[("t.py", script)]);
    for (arguments, code) in [
        ("mask.nii.gz - content", 3),
        ("mask.nii.gz - time", 0),
        ("scores.csv.gz - content", 3),
        ("scores.csv.gz - time", 0),
        ("train.log.gz - content", 0),
        ("submission.zip test.csv content", 3),
        ("submission.zip test.csv time", 0),
        ("ppo.zip policy.pth content", 3),
        ("logs.zip train.csv content", 0),
        ("submission.zip .csv order", 3),
        ("model.tar.gz model.pth content", 3),
        ("model.tgz model.pth time", 0),
        ("predictions.tar test.csv content", 3),
    ] {
        let job = ran(&node, &root, &format!("python3 t.py {arguments}"), &[]);
        let mut command = node.client(&["verify", &job.id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{arguments}: {report:?}");
    }
}

#[test]
fn a_parameter_that_does_not_reach_the_codes_own_setting_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "lr=1\necho $1"), ("p.yaml", "lr: 0.5")]);
    for (line, is_warned) in [
        ("--param lr=0.5 sh t.sh", true),
        ("--params p.yaml sh t.sh", true),
        ("--params p.yaml sh t.sh p.yaml", false),
        ("--param lr=0.5 sh t.sh {lr}", false),
        ("--param lr=1 --param site=bern sh t.sh", false),
    ] {
        let said = ran(&node, &root, line, &[]).said;
        assert_eq!(
            said.contains("own value for lr"),
            is_warned,
            "{line}: {said}"
        );
        assert_eq!(said.contains("warning"), is_warned, "{line}: {said}");
    }
}

#[test]
fn verify_accepts_a_pytorch_model_that_only_stores_another_file_name() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os, sys, zipfile\nown = os.environ['MUSTER_EXPERIMENT_ID']\nprint('step 1 loss 0.5')\n\
        with zipfile.ZipFile('m.pt', 'w') as file: file.writestr(own + '/data.pkl', own * len(sys.argv[1:]))";
    let root = checkout(&lab, &[("t.py", script)]);
    for (line, code) in [("python3 t.py", 0), ("python3 t.py other", 3)] {
        let mut command = node.client(&["verify", &ran(&node, &root, line, &[]).id]);
        let report = super::run(command.current_dir(lab.path()), "muster verify");
        assert_eq!(report.code, code, "{report:?}");
    }
}

#[test]
fn a_name_wins_over_the_prefix_of_a_sweeps_id_and_a_sweep_is_called_one() {
    let lab = Lab::new();
    let node = lab.one();
    let sweep = [
        "run",
        "--no-source",
        "--name",
        "hp",
        "--sweep",
        "x=1,2",
        "true",
    ];
    node.muster(&sweep).success();
    let prefix = &node.ask::<GroupView>(&["show", "hp"]).summary.id[..3];
    let namesake = node.submit(&["--name", prefix, "--", "true"]);
    for command in ["wait", "show"] {
        assert!(
            node.muster(&[command, prefix])
                .success()
                .contains(&namesake)
        );
    }
    let refusal = node.muster(&["logs", "hp"]).err;
    assert!(refusal.contains("is a sweep"), "{refusal}");
}

#[test]
fn a_field_that_no_experiment_has_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let id = node.submit(&["--", "echo", "metric: loss=0.5 step=1"]);
    node.wait_end(&id);
    for (options, name) in [
        ("--sort metrics.los --columns name", "metrics.los"),
        ("--sort metrics.loss,-params.rate", "params.rate"),
        ("--where metrics.los<1", "metrics.los"),
        ("--where metrics.loss>1", ""),
        ("--sort metrics.loss.min --columns name", ""),
    ] {
        let line = format!("ls --all {options}");
        let said = node.muster(&Vec::from_iter(line.split(' '))).err;
        let is_warned = said.contains(&format!("no experiment has {name}"));
        assert_eq!(is_warned, !name.is_empty(), "{options}: {said}");
    }
}

#[test]
fn an_argument_file_that_may_override_a_parameter_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", ""), ("args", "--lr=0.5")]);
    for (arguments, is_warned) in [
        ("--lr 0.1 @args", true),
        ("@args --lr 0.1", false),
        ("--lr 0.1 --notify @team", false),
    ] {
        let said = ran(&node, &root, &format!("sh t.sh {arguments}"), &[]).said;
        assert_eq!(said.contains("may override"), is_warned, "{said}");
    }
}

#[test]
fn the_state_and_the_details_of_an_experiment_are_of_one_moment() {
    let lab = Lab::new();
    let node = lab.one();
    for _ in 0..10 {
        let id = node.submit(&["--project", "study", "--", "sleep", "0.2"]);
        let path = format!("/api/v1/experiments/{id}");
        let watch = || {
            let started = std::time::Instant::now();
            // Without a pause, so that some read spans the job's end.
            while started.elapsed() < crate::harness::PATIENCE {
                let detail: service::view::ExperimentDetail = node.poll(&path, &["show", &id]);
                if detail.summary.state == "finished" {
                    return assert!(detail.cause.is_some(), "{detail:?}");
                }
            }
            panic!("{id} has not finished");
        };
        std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(watch))));
    }
}
