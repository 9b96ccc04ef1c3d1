//! The stages of a pipeline pass on their results.

use super::{checkout, ran};
use crate::harness::Lab;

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
