//! What recording costs a CPU-bound training loop: its run time under muster, beside a direct run.

use anyhow::Context as _;
use tokio::process::Command;

use crate::arguments::Arguments;
use crate::figures::Samples;
use crate::muster::{Cluster, fresh_key};
use crate::table::{Row, Table, say};

/// Gradient descent that prints a metric about every 10 ms, and last its own run time.
const SCRIPT: &str = r#"
import time
began, weight = time.perf_counter(), 0.0
for step in range(500):
    for x in range(100_000):
        weight -= 1e-11 * (weight * x - 3 * x) * x
    print(f"metric: error={weight - 3} step={step}", flush=True)
print(time.perf_counter() - began)
"#;

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    say("overhead: a training loop with 500 metric lines, under muster and directly, in turns");
    let cluster = Cluster::start(1).await?;
    // An absolute path, because the job's account may have another Python on its PATH.
    let command = ["/usr/bin/python3", "-c", SCRIPT].map(str::to_owned);
    let body = cluster.submission("overhead", &command, 1_000);
    let seconds = |output: &str| {
        output
            .lines()
            .last()
            .unwrap_or_default()
            .parse::<f64>()
            .context("the loop printed no time")
    };
    let (mut ours, mut direct) = (Vec::new(), Vec::new());
    for _ in 0..arguments.reps {
        // The connection of the previous round may be closed by now.
        let mut client = cluster.client(0).await?;
        let id = client.submit_for_id(&body, &fresh_key("overhead")).await?;
        ours.push(seconds(&client.output(&id).await?)?);
        let output = Command::new(&command[0])
            .args(&command[1..])
            .output()
            .await?;
        direct.push(seconds(&String::from_utf8_lossy(&output.stdout))?);
    }
    table.add(Row {
        figure: "training loop (s), median".to_owned(),
        ours: Samples::new(ours).median(),
        peer: Some(("direct", Samples::new(direct).median())),
        target: "<= 1.01 x",
    });
    Ok(())
}
