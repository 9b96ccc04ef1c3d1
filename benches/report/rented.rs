//! No machine is there: from a submission to the call that starts one, and to the first process on it.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, bail};
use serde_json::json;
use tokio::time::Instant;

use crate::arguments::Arguments;
use crate::figures::Samples;
use crate::muster::{Cluster, fresh_key};
use crate::table::{Row, Table, say};

/// Longest wait for a machine, its work and its end.
const PATIENCE: Duration = Duration::from_secs(300);

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    say(&format!(
        "rented: an experiment that only a rented machine takes, {} times; the cloud is made of processes that boot at once",
        arguments.reps
    ));
    let directory = tempfile::tempdir()?;
    let (cloud, offers) = (
        directory.path().join("cloud"),
        directory.path().join("offers.json"),
    );
    let offer = json!({
        "name": "small", "spot": false, "cpu_milli": 2_000, "memory_bytes": 4_u64 << 30, "boot_ms": 1,
        "price_microdollars_per_hour": 50_000,
    });
    std::fs::write(&offers, json!({ "offers": [offer] }).to_string())?;
    let program = crate::muster::executable();
    let words = json!(["provide-local", program, cloud, offers]).to_string();
    let settings = [
        ("MUSTER_PROVIDERS__CLOUD__PROGRAM", program.as_str()),
        ("MUSTER_PROVIDERS__CLOUD__ARGUMENTS", &words),
    ];
    let cluster = Cluster::start_with(1, &settings).await?;
    let limits = ["--max-instances", "1", "--max-per-day", "10"];
    let policy = [&["scale", "policy"], &limits[..]].concat();
    cluster.command(&policy).await?;
    let (mut called, mut running) = (Vec::new(), Vec::new());
    for _ in 0..arguments.reps {
        let once = once(&cluster, &cloud).await?;
        called.push(once.0);
        running.push(once.1);
    }
    for (figure, times, target) in [
        ("the call that starts a machine", called, "<= 1000 ms"),
        ("the start of its process on a new machine", running, ""),
    ] {
        table.add(Row {
            figure: format!("rented: submit to {figure} (ms), median"),
            ours: Samples::new(times).median(),
            peer: None,
            target,
        });
    }
    Ok(())
}

/// Milliseconds to the call and to the start, from nothing to nothing.
async fn once(cluster: &Cluster, cloud: &Path) -> anyhow::Result<(f64, f64)> {
    let before = machines(cloud);
    let request = json!({
        "name": "rented",
        "command": ["true"],
        "resources": { "cpu_milli": 1_000, "memory_bytes": 64 << 20, "constraints": ["provider=cloud"] },
    });
    let mut client = cluster.client(0).await?;
    let (began, wall) = (Instant::now(), SystemTime::now());
    let id = client
        .submit_for_id(&request.to_string().into(), &fresh_key("rented"))
        .await?;
    // The provider writes down the papers of a machine as soon as it is asked for it.
    while machines(cloud) == before {
        if began.elapsed() > PATIENCE {
            bail!("no machine was asked for within {PATIENCE:?}");
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let called = began.elapsed();
    let path = format!("/api/v1/experiments/{id}");
    let started = loop {
        let detail = client.get(&path).await?;
        if detail["summary"]["ended_at"].is_u64() {
            let started = detail["attempts"][0]["started_at"].as_u64();
            break started.context("it ended without a start")?;
        }
        if began.elapsed() > PATIENCE {
            bail!("{id} did not end within {PATIENCE:?}");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    let running = (SystemTime::UNIX_EPOCH + Duration::from_millis(started))
        .duration_since(wall)
        .context("it started before it was submitted")?;
    // The next one finds no machine again.
    loop {
        let history = cluster.command(&["scale", "history"]).await?;
        let rented = history["instances"].as_array();
        let rented = rented.context("no list of machines")?;
        if rented.iter().all(|one| one["phase"] == "gone") {
            return Ok((
                called.as_secs_f64() * 1_000.0,
                running.as_secs_f64() * 1_000.0,
            ));
        }
        if began.elapsed() > PATIENCE {
            bail!("the machine was not given back within {PATIENCE:?}");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Machines that the provider was ever asked for.
fn machines(cloud: &Path) -> usize {
    let entries = std::fs::read_dir(cloud).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).count()
}
