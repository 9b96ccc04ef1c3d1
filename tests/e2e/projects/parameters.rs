//! Arguments are parameters, which clones and sweeps change.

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
    assert!(matches!(&off.warnings[..], [only] if only.contains("{--use-ema/--no-use-ema}")));
    let on: SubmitReply = node.ask(&["clone", &off.id, "--param", "use_ema=1"]);
    assert_eq!(log(&on.id), "<--use-ema><--flip><--lr><1>");
    assert_eq!(on.warnings, [""; 0]);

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
fn a_switch_that_is_on_by_default_needs_its_opposite() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import argparse\np = argparse.ArgumentParser()\n\
        p.add_argument('--augment', action=argparse.BooleanOptionalAction, default=True)\nprint(p.parse_args().augment)";
    let root = checkout(&lab, &[("t.py", script)]);
    for (word, expected, warns) in [
        ("--augment", ["True", "True"], true),
        ("{--augment/--no-augment}", ["True", "False"], false),
    ] {
        let mut run = node.client(&["run", "--json", "--sweep", "augment=true,false"]);
        run.args(["--", "python3", "t.py", word]).current_dir(&root);
        let answer = crate::harness::run(&mut run, "muster run").success();
        let sweep: GroupReply = serde_json::from_str(&answer).unwrap();
        let logs = Vec::from_iter(sweep.experiments.iter().map(|id| {
            node.wait_end(id);
            node.logs(id).trim_end().to_owned()
        }));
        assert_eq!(logs, expected);
        let advice = |warning: &String| warning.contains("{--augment/--no-augment}");
        assert_eq!(sweep.warnings.iter().any(advice), warns, "{sweep:?}");
        assert_eq!(sweep.warnings.len(), usize::from(warns), "{sweep:?}");
    }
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
fn a_script_that_overrides_its_arguments_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, arguments, is_named) in [
        ("echo \"$@\" --seed 0", "--seed 4", true),
        ("echo \"${@}\" \\\n  seed=0", "seed=4", true),
        ("echo --seed 0 \"$@\"", "--seed 4", false),
        ("echo \"$@\" --lr 0; echo --seed 0", "--seed 4", false),
    ] {
        let root = checkout(&lab, &[("run.sh", script)]);
        let said = ran(&node, &root, &format!("bash run.sh {arguments}"), &[]).said;
        assert_eq!(
            said.contains("seed after its"),
            is_named,
            "{script}: {said}"
        );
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
