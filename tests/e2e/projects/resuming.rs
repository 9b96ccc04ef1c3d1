//! A later attempt or stage finds the files where the earlier one wrote them, or is told what it lacks.

use super::{checkout, points, ran};
use crate::harness::Lab;

/// Adds a row for each run, and fails the first.
const FOLD: &str = "mkdir -p $1; [ -e $1/log.csv ] || echo epoch,loss >$1/log.csv; n=$(wc -l <$1/log.csv); \
    echo $n,0.$n >>$1/log.csv; touch $1/seen; echo $n >$1/$n.pt; mkdir -p ck; echo $n >ck/n; [ $n != 1 ]";

#[test]
fn results_outside_the_checkout_are_continued() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[("fold.sh", FOLD), ("t.sh", "sh fold.sh $TMPDIR/results")],
    );
    let first = ran(&node, &root, "--checkpoint ck --retries 1 sh t.sh", &[]).id;
    let table = |id: &str| {
        node.muster(&["get", id, "@tmp/results/log.csv", "--to", "-"])
            .success()
    };
    assert_eq!(table(&first), "epoch,loss\n1,0.1\n2,0.2\n");
    assert_eq!(points(&node, &[&first, "loss"]), "1=0.1 2=0.2");

    let second = ran(&node, &root, &format!("--after {first}:. sh t.sh"), &[]).id;
    assert_eq!(table(&second), table(&first) + "3,0.3\n");
    for (id, has_first_model) in [(&first, true), (&second, false)] {
        let list = node.muster(&["get", id, "--list"]).success();
        assert_eq!(list.contains("/1.pt"), has_first_model, "{list}");
    }

    let said = |line: String| ran(&node, &root, &line, &[]).said;
    let advice = format!("`--after {first}:.`");
    assert!(said(format!("--after {second}:. true")).contains(&advice));
    assert!(said(format!("--after {first} true")).contains(&advice));
    assert!(!said(format!("--after {first}:. --after {second}:. true")).contains("warning"));
}

#[test]
fn a_clone_from_a_checkpoint_counts_epochs_as_its_original_did() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "n=$(($(cat ck/n || echo 0) + 1)); echo \"Epoch [$n/9], Step [10/30], Loss: 0.$n\"; echo $n >ck/n; exit 1";
    let root = checkout(&lab, &[("t.sh", script)]);
    let mut id = ran(&node, &root, "--checkpoint ck sh t.sh", &[]).id;
    for expected in ["40=0.2", "70=0.3"] {
        let clone = node.muster(&["clone", &id, "--from-checkpoint"]).success();
        clone.trim().clone_into(&mut id);
        node.wait_end(&id);
        assert_eq!(points(&node, &[&id, "loss"]), expected);
    }
}

#[test]
fn the_newest_restored_file_is_that_with_the_highest_number() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "[ -e ck/e8.pt ] && echo $(ls -t ck/*.pt; ls -tc ck/*.pt; ls -td ck/s*) && exit; \
        for n in 8 9 10; do mkdir ck/s$n; echo $n | tee ck/s$n/state >ck/e$n.pt; done; exit 1";
    let root = checkout(&lab, &[("t.sh", script)]);
    let first = ran(&node, &root, "--checkpoint ck --retries 1 sh t.sh", &[]);
    let second = ran(
        &node,
        &root,
        &format!("--after {}:. sh t.sh", first.id),
        &[],
    );
    for job in [first, second] {
        assert_eq!(
            job.log,
            "ck/e10.pt ck/e9.pt ck/e8.pt ".repeat(2) + "ck/s10 ck/s9 ck/s8\n"
        );
        assert!(job.said.contains("compare files by time"), "{}", job.said);
    }
}

#[test]
fn a_job_is_told_what_it_does_not_resume() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", FOLD), (".gitignore", "ck"), ("ck/n", "7")]);
    let job = ran(
        &node,
        &root,
        "--checkpoint ck --retries 1 --output out/1.pt sh t.sh out",
        &[],
    );
    assert!(job.said.contains("`--include ck`"), "{}", job.said);
    let notes = |id: &str| node.muster(&["logs", id]).err;
    assert!(notes(&job.id).contains("what --output names"));

    let copy = node
        .muster(&["clone", &job.id, "--from-checkpoint"])
        .success();
    node.wait_end(copy.trim());
    assert!(notes(copy.trim()).contains("the original's other files"));

    let job = ran(
        &node,
        &root,
        "--checkpoint typo --retries 1 sh t.sh out",
        &[],
    );
    assert!(notes(&job.id).contains("no checkpoint was saved in typo"));
}

#[test]
fn an_output_may_be_above_the_start_directory() {
    let lab = Lab::new();
    let node = lab.one();
    let start = checkout(&lab, &[("src/t.sh", FOLD)]).join("src");
    for output in ["../log/1.pt", "../log/*.pt", "@root/log/1.pt"] {
        let id = ran(
            &node,
            &start,
            &format!("--output {output} sh t.sh ../log"),
            &[],
        )
        .id;
        let list = node.muster(&["get", &id, "--list"]).success();
        assert!(
            list.contains(" @root/log/1.pt") && !list.contains(".csv"),
            "{list}"
        );
        assert_eq!(
            node.muster(&["get", &id, "../log/1.pt", "--to", "-"])
                .success(),
            "1\n"
        );
        node.muster(&["model", "register", "m", &id, "../log/1.pt"])
            .success();
    }
}

#[test]
fn the_trials_of_a_resumed_multirun_get_their_own_lines() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r"touch ck/$(ls ck | wc -l); n=$(ls ck | wc -l); mkdir -p multirun/202$n/$n/.hydra
touch multirun/202$n/multirun.yaml; echo '- lr=1' >multirun/202$n/$n/.hydra/overrides.yaml
printf '[HYDRA] Launching 1 jobs locally\n[HYDRA] \t#0 : lr=1\n'; echo epoch 1 loss 0.$n; [ $n = 2 ]";
    let root = checkout(&lab, &[("t.sh", script)]);
    ran(
        &node,
        &root,
        "--name study --checkpoint ck --retries 1 sh t.sh",
        &[],
    );
    assert_eq!(points(&node, &["study#2", "loss"]), "1=0.2");
}

#[test]
fn get_names_the_target_of_a_link_and_what_an_earlier_attempt_lost() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "[ -e ck/1 ] && exit; echo 1 | tee ck/1 e3.pt $TMPDIR/scores.csv; ln -s e3.pt best.pt; false";
    let root = checkout(&lab, &[("t.sh", script)]);
    for (option, expected) in [
        ("--retries 1", "attempt 1: scores.csv"),
        ("--output best.pt", "e3.pt (the target of"),
    ] {
        let id = ran(
            &node,
            &root,
            &format!("--checkpoint ck {option} sh t.sh"),
            &[],
        )
        .id;
        let list = node.muster(&["get", &id, "--list"]).success();
        assert!(list.contains(expected), "{list}");
    }
}

#[test]
fn registering_by_name_says_if_that_is_a_rerun() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo $$ >m.pt")]);
    let first = ran(&node, &root, "--name fit sh t.sh", &[]).id;
    node.muster(&["rerun", "-f", "fit"]).success();
    let said = node.muster(&["model", "register", "m", "fit", "m.pt"]).err;
    assert!(said.contains(&format!("a rerun of {first}")), "{said}");
}

#[test]
fn a_retry_and_a_later_stage_are_told_of_deletions_and_dropped_files() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "[ -e ck/1 ] && exit; echo 1 | tee ck/1 $TMPDIR/scores.csv; rm -r queue again data/bad data/old; \
        mkdir data/old; touch again data/old/new; mv a b; exit $1";
    let names = [
        "queue/1",
        "queue/2",
        "again",
        "a",
        "data/bad",
        "data/good",
        "data/old/x",
    ];
    let files = [
        &[("t.sh", script), (".gitignore", "data")][..],
        &names.map(|name| (name, "1")),
    ]
    .concat();
    let root = checkout(&lab, &files);
    let submit = |code| {
        ran(
            &node,
            &root,
            &format!("--include data --checkpoint ck --retries 1 sh t.sh {code}"),
            &[],
        )
        .id
    };
    let (first, retried) = (submit(0), submit(1));
    let stage = ran(&node, &root, &format!("--after {first}:. true"), &[]).id;
    for command in [["logs", &retried], ["logs", &stage], ["wait", &first]] {
        let said = node.muster(&command).err;
        assert!(
            said.contains("deletion of a, data/bad, data/old/x, queue (")
                && said.contains("scores.csv"),
            "{command:?}: {said}"
        );
    }
    assert_eq!(node.muster(&["wait", &stage]).err, "");
}

const APPENDING_TRIAL: &str =
    "mkdir -p out/0/.hydra; echo a >out/multirun.yaml; echo '- lr=1' >out/0/.hydra/overrides.yaml
echo epoch 1 loss 0.$1 >>out/0/train.log";

#[test]
fn a_trial_does_not_get_the_lines_that_its_log_had_as_an_input() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("t.sh", APPENDING_TRIAL),
        (".gitignore", "out"),
        ("out/0/train.log", "epoch 1 loss 0.9\n"),
    ];
    let root = checkout(&lab, &files);
    for (number, input) in [(1, "--include out"), (2, "--after s1:.")] {
        let id = ran(
            &node,
            &root,
            &format!("--name s{number} {input} sh t.sh {number}"),
            &[],
        )
        .id;
        assert_eq!(
            points(&node, &[&format!("s{number}#0"), "loss"]),
            format!("1=0.{number}")
        );
        let said = node.muster(&["show", &id]).err;
        assert!(said.contains(&format!("parent = '{id}'")), "{said}");
    }
}

#[test]
fn a_multirun_names_the_trials_that_have_no_run() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        r"mkdir out; echo a | tee out/multirun.yaml out/a.log; printf '[HYDRA] \t#0 : lr=1\n'";
    let id = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]).id;
    let detail = node.show(&id);
    assert!(detail.notes.contains("runs for only 0"), "{}", detail.notes);
    assert!(!detail.summary.edited);
}

#[test]
fn prerequisites_whose_files_cannot_all_be_in_place_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "echo $1 >>all.txt")]);
    for line in [
        "--name one sh t.sh 1",
        "--name two sh t.sh 2",
        "--name next --after one:. sh t.sh 3",
    ] {
        ran(&node, &root, line, &[]);
    }
    let said = ran(&node, &root, "--after one,two:. true", &[]).said;
    assert!(said.contains("each has a directory"), "{said}");
    for (second, is_warned) in [("two", true), ("next", false)] {
        let id = ran(
            &node,
            &root,
            &format!("--after one:. --after {second}:. true"),
            &[],
        )
        .id;
        let log = node.muster(&["logs", &id]).err;
        assert_eq!(
            log.contains("prerequisites wrote all.txt"),
            is_warned,
            "{log}"
        );
    }
}

#[test]
fn a_submitted_target_that_is_out_of_date_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("Makefile", "OUT := model.dat\n$(OUT): train.py\n\ttrue\n"),
        (
            "Snakefile",
            "rule a:\n  input: 'train.py'\n  output:\n    '{name}.dat'\n",
        ),
        ("sub/fit.mk", "../model.dat: ../train.py\n\ttrue\n"),
        ("sub/makefile", "all:\n\ttrue\n"),
        ("t.sh", "[ train.py -nt model.dat ]"),
        ("train.py", ""),
        ("model.dat", "1"),
    ];
    let root = checkout(&lab, &files);
    let said = |line| ran(&node, &root, line, &[]).said;
    assert!(said("sh t.sh").contains("compare files by time"));
    for (older, is_outdated) in [("model.dat", true), ("train.py", false)] {
        let file = std::fs::File::open(root.join(older)).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        assert!(!said("true make -C sub").contains("is older"));
        for line in [
            "true make",
            "true make -C sub -f fit.mk",
            "true snakemake -c1",
        ] {
            let said = said(line);
            assert_eq!(
                said.contains("model.dat is older than train.py"),
                is_outdated,
                "{said}"
            );
        }
    }
}

#[test]
fn a_later_pattern_reads_every_resumed_attempt() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "[ -e ck/n ] && exec printf 'at %s v 2\\n' 2 3; printf 'at %s v 1\\n' 1 2; mkdir -p ck; echo 1 >ck/n; exit 1";
    let root = checkout(&lab, &[("t.sh", script)]);
    let id = ran(&node, &root, "--checkpoint ck --retries 1 sh t.sh", &[]).id;

    let read =
        |options: &[&str]| points(&node, &[&[&id, "v", "--metric-pattern"], options].concat());
    let with_step = r"at (?<step>\d) v (?<v>\d)";
    assert_eq!(read(&[with_step]), "1=1 2=2 3=2");
    assert_eq!(read(&[with_step, "--attempt", "1"]), "1=1 2=1");
    assert_eq!(read(&[r"v (?<v>\d)"]), "0=1 1=1 2=2 3=2");
}
