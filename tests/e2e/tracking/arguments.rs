//! A job's arguments beside the parameters that its client logs.

use serde_json::{Value, json};

use super::names;
use crate::harness::{Lab, Node};

fn ended_job(node: &Node, name: &str, steps: &Value) -> String {
    let script = concat!(include_str!("event_file.py"), include_str!("job.py"));
    let steps = json!([steps]).to_string();
    let command = ["python3", "-c", script, &steps, "--lr", "1e-3", "--bs", "4"];
    let id = node.submit(&[&["--name", name, "--"], &command[..]].concat());
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    id
}

#[test]
fn arguments_stay_parameters_until_the_client_logs_one() {
    let lab = Lab::new();
    let node = lab.one();
    let start = |name: &str| json!(["start", name]);
    let steps = json!([start("none"), ["mlflow", "loss", 0, 1], ["print_params"]]);
    let id = ended_job(&node, "none", &steps);
    assert_eq!(node.logs(&id), "no parameters\n");
    let steps = json!([start("own"), ["param", "lr", "0.004"], ["param", "a", "1"]]);
    ended_job(&node, "own", &steps);

    for (filter, expected) in [
        ("params.lr = 0.001 and params.bs = 4", "none"),
        ("params.bs = 4", "none"),
        ("params.lr = 0.004 and params.a = 1", "own"),
    ] {
        assert_eq!(names(&node, &["--where", filter]), [expected], "{filter}");
    }
}

#[test]
fn a_clone_warns_if_its_parameter_means_something_else_than_the_logged_one() {
    let lab = Lab::new();
    let node = lab.one();
    for (logged, is_warned) in [("0.004", true), ("0.001", false)] {
        let id = ended_job(
            &node,
            "a",
            &json!([["start", "a"], ["param", "lr", logged]]),
        );
        for [option, value] in [["--param", "lr=0.002"], ["--sweep", "lr=0.002,0.003"]] {
            let said = node.muster(&["clone", &id, option, value]).err;
            assert_eq!(said.contains("logged/lr"), is_warned, "{said}");
        }
    }
}
