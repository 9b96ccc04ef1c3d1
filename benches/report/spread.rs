//! One large file, and many small ones, from one node to others, beside `rsync` and a plain copy with its BLAKE3 hash.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::future::try_join_all;
use serde_json::json;
use tokio::process::Command;
use tokio::time::Instant;
use types::BlobHash;

use crate::arguments::Arguments;
use crate::muster::{Cluster, fresh_key};
use crate::table::{Row, Table, say};

/// To so many nodes at once, of the four that do not have it.
const RECEIVERS: [usize; 3] = [1, 2, 4];
/// Longest wait for one round.
const PATIENCE: Duration = Duration::from_secs(600);

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    let mebibytes = arguments.spread_mib;
    say(&format!(
        "spread: a data set of one file of {mebibytes} MiB, from one node to 1, 2 and 4 others; from the submission of experiments that read it to the start of the last"
    ));
    // One copy, at the first node: the others have to fetch it.
    let cluster = Cluster::start_with(5, &[("MUSTER_KEEPS_BLOBS", "false")]).await?;
    let directory = tempfile::tempdir()?;
    for receivers in RECEIVERS {
        // Each round another content: what a node has it does not fetch again.
        let source = directory.path().join(format!("for-{receivers}"));
        std::fs::create_dir(&source)?;
        let file = source.join("large.bin");
        write_noise(&file, mebibytes, receivers)?;
        let name = format!("spread-{receivers}");
        let path = source.to_str().context("the path is no text")?;
        cluster
            .command(&["data", "put", path, "--name", &name])
            .await?;
        let ours = ours(&cluster, &name, receivers).await?;
        let copies = directory.path().join("copies");
        let rsync = copied(&file, &copies, receivers, Copier::Rsync).await;
        let plain = copied(&file, &copies, receivers, Copier::Hashed).await?;
        let peers = [("cp and BLAKE3", Some(plain)), ("rsync", rsync.ok())];
        for (peer, seconds) in peers {
            table.add(Row {
                figure: format!("spread: {mebibytes} MiB to {receivers} nodes (s)"),
                ours,
                peer: seconds.map(|seconds| (peer, seconds)),
                target: "",
            });
        }
        std::fs::remove_dir_all(&source)?;
    }
    small_files(&cluster, directory.path(), arguments.spread_files, table).await
}

async fn small_files(
    cluster: &Cluster,
    directory: &Path,
    count: usize,
    table: &mut Table,
) -> anyhow::Result<()> {
    let source = directory.join("small");
    for number in 0..count {
        let class = source.join((number / 1_000).to_string());
        std::fs::create_dir_all(&class)?;
        std::fs::write(
            class.join(number.to_string()),
            format!("{number:08}").repeat(512),
        )?;
    }
    let path = source.to_str().context("the path is not text")?;
    cluster
        .command(&["data", "put", path, "--name", "small"])
        .await?;
    let ours = ours(cluster, "small", 1).await?;
    let rsync = copied(&source, &directory.join("copies"), 1, Copier::Rsync).await;
    table.add(Row {
        figure: format!("spread: {count} files of 4 KiB to 1 node (s)"),
        ours,
        peer: rsync.ok().map(|seconds| ("rsync", seconds)), // Shown as not measured.
        target: "<= 1 x",
    });
    Ok(())
}

/// Bytes that nothing compresses and no earlier round had.
fn write_noise(path: &Path, mebibytes: usize, seed: usize) -> anyhow::Result<()> {
    let mut file = std::io::BufWriter::new(std::fs::File::create(path)?);
    for number in 0..mebibytes * 1024 * 1024 / 32 {
        file.write_all(&BlobHash::of(format!("{seed} {number}").as_bytes()).0)?;
    }
    file.flush()?;
    Ok(())
}

/// Seconds until experiments that read it have started on so many nodes.
async fn ours(cluster: &Cluster, name: &str, receivers: usize) -> anyhow::Result<f64> {
    let began = Instant::now();
    let reads = (1..=receivers).map(async |node| {
        let request = json!({
            "name": name,
            "command": ["true"],
            "data": [{ "name": name, "version": null, "path": "" }],
            "resources": {
                "cpu_milli": 100,
                "memory_bytes": 64 << 20,
                "constraints": [format!("node={}", cluster.name(node))],
            },
        });
        let mut client = cluster.client(0).await?;
        let id = client
            .submit_for_id(&request.to_string().into(), &fresh_key("spread"))
            .await?;
        loop {
            let detail = client.get(&format!("/api/v1/experiments/{id}")).await?;
            if detail["summary"]["ended_at"].is_u64() {
                if detail["summary"]["state"] != "finished" {
                    bail!("{id} ended as {}", detail["summary"]["reason"]);
                }
                return Ok(());
            }
            if began.elapsed() > PATIENCE {
                bail!("{id} did not end within {PATIENCE:?}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    try_join_all(reads).await?;
    Ok(began.elapsed().as_secs_f64())
}

#[derive(Clone, Copy)]
enum Copier {
    Rsync,
    /// `cp`, then the hash of the copy.
    Hashed,
}

/// Seconds for so many copies at once.
async fn copied(file: &Path, to: &Path, receivers: usize, copier: Copier) -> anyhow::Result<f64> {
    std::fs::create_dir_all(to)?;
    let began = Instant::now();
    let copies = (0..receivers).map(async |number| {
        let copy = to.join(number.to_string());
        let mut command = match copier {
            Copier::Rsync => Command::new("rsync"),
            Copier::Hashed => Command::new("cp"),
        };
        let done = command.arg("-r").arg(file).arg(&copy).status().await?;
        if !done.success() {
            bail!("the copy ended with {done}");
        }
        if let Copier::Hashed = copier {
            let read = move || Ok::<_, std::io::Error>(BlobHash::of(&std::fs::read(copy)?));
            tokio::task::spawn_blocking(read).await??;
        }
        Ok(())
    });
    try_join_all(copies).await?;
    let seconds = began.elapsed().as_secs_f64();
    std::fs::remove_dir_all(to)?;
    Ok(seconds)
}
