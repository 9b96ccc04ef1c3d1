//! Leaves something to look at in the web UI: a sweep, a crash and a waiting job.

use anyhow::Context as _;

use super::say;
use super::steps::Cluster;

/// Gradient descent on a parabola, with noise. It needs only a shell and awk.
const DESCENT: &str = r#"awk -v lr={lr} -v noise={noise} 'BEGIN {
  x = 3
  for (step = 0; step < 200; step++) {
    x -= lr * (2 * x + noise * (rand() - 0.5))
    printf "metric: loss=%g accuracy=%g step=%d\n", x * x + 0.05, 1 / (1.05 + x * x), step
  }
}'"#;
const CRASH: &str = "echo 'loading the data'; cat labels.csv";

pub(super) async fn submit(cluster: &Cluster) -> anyhow::Result<()> {
    let client = cluster.live_client()?;
    let small = ["run", "--no-source", "--cpus", "0.1", "--memory", "64MiB"];
    for arguments in [
        &[
            "--name",
            "descent",
            "--sweep",
            "lr=0.004,0.015,0.06 noise=1,6",
            "--",
            "sh",
            "-c",
            DESCENT,
        ][..],
        &["--name", "missing-labels", "--", "sh", "-c", CRASH],
        &["--name", "needs-64-gpus", "--gpus", "64", "--", "true"],
    ] {
        client
            .json(&[&small, arguments].concat(), cluster.directory())
            .await?;
    }
    say("submitted a sweep, a job that crashes and one that has to wait")
}

pub(super) async fn show_link(cluster: &Cluster) -> anyhow::Result<()> {
    let link = cluster
        .live_client()?
        .json(&["ui"], cluster.directory())
        .await?;
    say(&format!(
        "web UI: {}",
        link["url"].as_str().context("no link in the answer")?
    ))
}
