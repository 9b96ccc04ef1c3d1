//! `muster ls` over scheduled and tracked experiments.

use std::fs;

use service::view::{ExperimentList, GroupReply, ModelView};

use super::{Client, names};
use crate::harness::{Lab, Node};

#[test]
fn one_search_covers_scheduled_and_tracked_experiments() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "echo metric: step=1 loss=9; echo metric: step=2 loss={lr}; echo w > model.pt";
    let sweep: GroupReply = node.ask(&[
        "run",
        "--no-source",
        "--name",
        "job",
        "--sweep",
        "lr=0.1,2e-3",
        "--",
        "sh",
        "-c",
        script,
    ]);
    sweep
        .experiments
        .iter()
        .for_each(|id| drop(node.wait_end(id)));
    let client = Client::of(&node);
    let (ended, live) = (client.start("=ended"), client.start("live"));
    for (id, lr, loss) in [(&ended, "0.005", 0.05), (&live, "0.001", 0.001)] {
        client.set(id, "lr", lr);
        client.log(id, 0, loss);
    }
    client.finish(&ended);
    client.start("no metrics");

    assert_eq!(names(&node, &[]), ["no metrics", "live"]);
    assert_eq!(
        names(
            &node,
            &["--where", "params.lr < 0.01", "--sort", "metrics.loss"]
        ),
        ["live", "job.2", "=ended"]
    );
    assert_eq!(
        names(&node, &["--all", "--sort", "-metrics.loss"]),
        ["job.1", "=ended", "job.2", "live", "no metrics"]
    );
    let csv = node
        .muster(&[
            "ls",
            "--where",
            "metrics.loss = 0.05",
            "--columns",
            "params.*,metrics.*",
            "--csv",
        ])
        .success();
    assert_eq!(
        csv,
        format!("id,name,state,params.lr,metrics.loss\n{ended},'=ended,finished,0.005,0.05\n")
    );
    let error = node.muster(&["ls", "--where", "lr < 1"]).failure(1);
    assert!(error.contains("unknown field \"lr\""), "{error}");
    for filter in [
        ["--where", "not state in (failed, Finished)"],
        ["--state", "Finished"],
    ] {
        let warning = node.muster(&["ls", filter[0], filter[1]]).err;
        assert!(
            warning.contains("no state is named \"Finished\";"),
            "{warning}"
        );
    }
    edit_compare_and_register(&node, &sweep, &ended);
}

fn edit_compare_and_register(node: &Node, sweep: &GroupReply, ended: &str) {
    node.muster(&[
        "edit",
        &sweep.id,
        ended,
        "--project",
        "p",
        "--tag",
        "good",
        "--notes",
        "seen",
    ])
    .success();
    node.muster(&["edit", "job.1", "--name", "best", "--untag", "good"])
        .success();
    assert_eq!(
        names(node, &["--project", "p", "--where", "tags.good is null"]),
        ["best"]
    );
    let error = node.muster(&["edit", "best", "--param", "lr=1"]).failure(1);
    assert!(error.contains("muster clone"), "{error}");
    let compared = node.muster(&["compare", "best", ended]).success();
    assert!(
        compared.contains("0.005") && compared.contains("0.05"),
        "{compared}"
    );

    node.muster(&["model", "register", "net", "best", "model.pt"])
        .success();
    node.muster(&["model", "alias", "net", "production", "1"])
        .success();
    let models: Vec<ModelView> = node.ask(&["model", "ls"]);
    assert_eq!(
        (
            &models[0].versions[0].experiment,
            &models[0].versions[0].aliases[0][..]
        ),
        (&sweep.experiments[0], "production")
    );
}

#[test]
fn a_deleted_or_damaged_index_is_rebuilt_from_the_log_and_its_archives() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    let id = client.start("old");
    client.log(&id, 0, 0.5);
    client.finish(&id);
    client.fill_journal();
    node.muster(&["edit", &id, "--tag", "edited"]).success();
    let list = || node.ask::<ExperimentList>(&["ls", "--all", "--columns", "metrics.loss,tags.*"]);
    let before = list();
    let index = node.data().join("index");
    for damage in [true, false] {
        node.kill();
        fs::remove_dir_all(&index).unwrap();
        if damage {
            fs::create_dir(&index).unwrap();
            fs::write(index.join("index.sqlite"), "not a database".repeat(999)).unwrap();
        }
        node.up(&[]);
        assert_eq!(list(), before);
    }
    assert_eq!(before.experiments[1].columns["metrics.loss"], 0.5);
}

#[test]
fn integers_that_are_the_same_float_compare_by_their_digits() {
    let lab = Lab::new();
    let node = lab.one();
    let client = Client::of(&node);
    for (name, seed) in [
        ("a", "12345678901234567890"),
        ("b", "12345678901234567891"),
        ("c", "-12345678901234567891"),
        ("d", "text"),
    ] {
        client.set(&client.start(name), "seed", seed);
    }
    for (test, expected) in [
        ("= 12345678901234567890", "a"),
        ("!= 12345678901234567890", "bcd"),
        ("> 12345678901234567890", "b"),
        ("< -12345678901234567890", "c"),
        ("in (7, 12345678901234567891)", "b"),
    ] {
        let filter = format!("params.seed {test}");
        assert_eq!(
            names(&node, &["--where", &filter, "--sort", "name"]).concat(),
            expected,
            "{test}"
        );
    }
}
