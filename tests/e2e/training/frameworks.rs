//! Programs on the real libraries, with no line for muster in them. They download several gigabytes of packages.

use std::fs;
use std::path::Path;
use std::time::Duration;

use service::view::ExperimentDetail;

use super::{file, files, points, write};
use crate::harness::{Lab, Node, cluster_of, wait_until};

const BUILD_TIMEOUT: Duration = Duration::from_mins(30);
const RUN_TIMEOUT: Duration = Duration::from_mins(5);

fn finished(node: &Node, id: &str) -> ExperimentDetail {
    let done = wait_until(BUILD_TIMEOUT, "the experiment ends", || {
        Some(node.show(id)).filter(|detail| detail.summary.ended_at.is_some())
    });
    assert_eq!(
        done.summary.state,
        "finished",
        "{}",
        node.muster(&["logs", id]).err
    );
    done
}

#[test]
#[ignore = "downloads PyTorch; run by the frameworks stage"]
fn real_libraries_give_curves_and_models() {
    let lab = Lab::alone();
    let nodes = cluster_of(["a", "b", "c"].map(|name| {
        let mut node = lab.machine(name);
        node.variables.extend(super::index_variables());
        node
    }));
    let code = lab.path().join("code");
    for entry in fs::read_dir("tests/frameworks").unwrap() {
        let entry = entry.unwrap();
        write(
            &code,
            &[(
                entry.file_name().to_str().unwrap(),
                &fs::read_to_string(entry.path()).unwrap(),
            )],
        );
    }
    check_scripts(&nodes, &code);
    check_notebook(&nodes[0], &code);
    check_migration(&nodes, &code);
}

fn run(node: &Node, code: &Path, options: &[&str], command: &[&str]) -> String {
    node.submit_code(
        code,
        &[
            &["--prefer-node", "a", "--memory", "3GiB"],
            options,
            &["--"],
            command,
        ]
        .concat(),
    )
}

fn check_scripts([a, b, c]: &[Node; 3], code: &Path) {
    let pattern = [
        "--metric-pattern",
        r"Iteration (?<step>\d+), loss = (?<loss>\S+)",
    ];
    for (options, command, model) in [
        (&[][..], &["python", "with_pytorch.py"][..], "model.pt"),
        (
            &[],
            &["uv", "run", "with_hydra.py", "lr=0.1"],
            "epoch=1-step=20.ckpt",
        ),
        (
            &[],
            &["python", "with_transformers.py"],
            "final/model.safetensors",
        ),
        (&pattern, &["python", "with_sklearn.py"], "model.joblib"),
    ] {
        let id = run(a, code, options, command);
        finished(a, &id);
        let loss = points(b, &id, "loss");
        assert_eq!(loss.len(), 20, "{command:?}: {loss:?}");
        assert!(loss[19].1 < loss[0].1, "{command:?}: {loss:?}");
        assert!(
            files(c, &id).iter().any(|path| path.ends_with(model)),
            "{command:?}"
        );
    }
}

fn check_notebook(a: &Node, code: &Path) {
    let notebook = r#"{"cells": [{"cell_type": "code", "source": ["%matplotlib inline\n", "import matplotlib.pyplot as plt\n",
        "!true\n", "plt.plot([1, 2]); plt.show()\n", "plt.plot([2, 1]); first = plt.gcf()"]},
        {"cell_type": "code", "source": ["import PIL.Image\n", "display(PIL.Image.new('L', (2, 2)))\n",
        "closed = plt.figure(); display(closed); plt.close(closed)\n", "first"]}]}"#;
    write(code, &[("plots.ipynb", notebook)]);
    let plots = run(a, code, &[], &["plots.ipynb"]);
    finished(a, &plots);
    assert_eq!(
        files(a, &plots),
        [
            "display-1",
            "display-2",
            "display-3",
            "figure-1",
            "figure-2"
        ]
        .map(|name| format!("plots_figures/{name}.png"))
    );
    let notes = a.muster(&["logs", &plots]).err;
    assert!(!notes.contains("not kept"), "{notes}");
}

fn check_migration([a, _, c]: &[Node; 3], code: &Path) {
    let lightning = |pause| {
        run(
            a,
            code,
            &["--checkpoint", "checkpoints"],
            &["python", "with_lightning.py", pause],
        )
    };
    let unmoved = lightning("0");
    finished(a, &unmoved);
    let moved = lightning("1.5");
    for (attempt, target) in [(1, "b"), (2, "a")] {
        let timeout = if attempt == 1 {
            RUN_TIMEOUT
        } else {
            BUILD_TIMEOUT
        };
        wait_until(timeout, "the attempt saves a checkpoint", || {
            a.show(&moved)
                .checkpoints
                .last()
                .filter(|last| last.attempt == attempt)
                .map(drop)
        });
        a.muster(&["migrate", &moved, "--to", target]).success();
    }
    assert_eq!(finished(a, &moved).attempts.len(), 3);
    assert_eq!(
        file(c, &moved, "weights.txt"),
        file(c, &unmoved, "weights.txt")
    );
    assert_eq!(points(c, &moved, "loss"), points(c, &unmoved, "loss"));
    let kept = files(c, &moved);
    assert!(kept.iter().all(|path| !path.contains("last-v")), "{kept:?}");
    assert_eq!(
        kept.iter()
            .filter(|path| path.ends_with("metrics.csv"))
            .count(),
        3,
        "{kept:?}"
    );
}
