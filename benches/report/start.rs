//! Submit to process start on an idle cluster, beside `HyperQueue`. The process prints when it started.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;

use crate::arguments::Arguments;
use crate::figures::Samples;
use crate::hyperqueue::HyperQueue;
use crate::muster::{Cluster, fresh_key};
use crate::table::{Row, Table, load_average, say};

/// Rest between two starts: an idle cluster is asked for.
const PAUSE: Duration = Duration::from_millis(100);
/// Starts that are not counted.
const WARM_UP: usize = 5;

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    say("start: submit to process start, one at a time on an idle cluster, source tree warm");
    let directory = tempfile::tempdir().context("make a directory")?;
    let mut cluster = Cluster::start(3).await?;
    let mut peer = match arguments.hq_python() {
        Some(python) => Some(HyperQueue::start(python, directory.path()).await?),
        None => None,
    };
    if let Some(peer) = &peer {
        say(&format!("  peer: hyperqueue {}", peer.version));
    }
    ours(&cluster, WARM_UP).await?;
    if let Some(peer) = &mut peer {
        theirs(peer, WARM_UP).await?;
    }
    let (mut our_ms, mut their_ms) = (Vec::new(), Vec::new());
    for _ in 0..arguments.reps {
        our_ms.extend(shown("muster", ours(&cluster, arguments.starts).await?));
        if let Some(peer) = &mut peer {
            let run = theirs(peer, arguments.starts).await?;
            their_ms.extend(shown("hyperq", run));
        }
    }
    let (our_ms, their_ms) = (Samples::new(our_ms), Samples::new(their_ms));
    for (percent, target) in [(0, ""), (50, "<= 2 x"), (99, "")] {
        table.add(Row {
            figure: format!("submit to start: p{percent} (ms)"),
            ours: our_ms.percentile(percent),
            peer: peer
                .as_ref()
                .map(|_| ("hyperqueue", their_ms.percentile(percent))),
            target,
        });
    }
    if arguments.keep {
        say(&format!("  kept: {}", cluster.keep().display()));
    }
    Ok(())
}

fn shown(who: &str, run: Vec<f64>) -> Vec<f64> {
    let samples = Samples::new(run.clone());
    say(&format!(
        "  {who:6} {} starts: best {:.2}  p50 {:.2}  p99 {:.2} ms  load {}",
        samples.count(),
        samples.best(),
        samples.median(),
        samples.percentile(99),
        load_average(),
    ));
    run
}

async fn ours(cluster: &Cluster, count: usize) -> anyhow::Result<Vec<f64>> {
    let body = cluster.submission("start", &["date", "+%s%N"].map(str::to_owned), 1_000);
    let mut client = cluster.client(cluster.leader().await?).await?;
    let mut latencies_ms = Vec::with_capacity(count);
    for _ in 0..count {
        let key = fresh_key("start");
        let began = SystemTime::now();
        let id = client.submit_for_id(&body, &key).await?;
        // Following the log at once would compete with the start.
        tokio::time::sleep(PAUSE).await;
        let printed = client.output(&id).await?;
        let nanoseconds = printed
            .trim()
            .parse()
            .with_context(|| format!("{id} printed {printed:?}"))?;
        let started = UNIX_EPOCH + Duration::from_nanos(nanoseconds);
        latencies_ms.push(started.duration_since(began)?.as_secs_f64() * 1_000.0);
    }
    Ok(latencies_ms)
}

async fn theirs(peer: &mut HyperQueue, count: usize) -> anyhow::Result<Vec<f64>> {
    let mut latencies_ms = Vec::with_capacity(count);
    for _ in 0..count {
        latencies_ms.push(peer.time_to_start().await?);
        tokio::time::sleep(PAUSE).await;
    }
    Ok(latencies_ms)
}
