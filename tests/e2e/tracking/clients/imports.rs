//! `muster import` from the real servers.

use super::{Clients, Lab, say_skipped};

/// Runs a script whose last arguments are the command line for the node.
fn run_script(words: &[&str]) {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = lab.one();
    let client = node.client(&[]);
    let muster = [client.get_program()].into_iter().chain(client.get_args());
    let muster = muster.map(|word| word.to_str().unwrap());
    let line: Vec<_> = ["python"]
        .into_iter()
        .chain(words.iter().copied())
        .chain(muster)
        .collect();
    println!("{}", clients.run(&node, &line));
}

#[test]
#[ignore = "starts an MLflow server"]
fn the_history_of_an_mlflow_server_reads_the_same_after_an_interrupted_import() {
    run_script(&["import_mlflow.py"]);
}

#[test]
#[ignore = "needs a ClearML server"]
fn the_history_of_a_clearml_server_reads_the_same_after_an_import() {
    match std::env::var("E2E_CLEARML_CONF") {
        Ok(conf) => run_script(&["import_clearml.py", &conf]),
        Err(_) => {
            say_skipped("E2E_CLEARML_CONF names no clearml.conf of a disposable ClearML server")
        }
    }
}
