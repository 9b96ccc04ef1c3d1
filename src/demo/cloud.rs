//! `muster demo --cloud`: a queue that fills, machines that are rented for it, a leader that dies meanwhile, a spot machine
//! that is taken back, and nothing left running at the end. The cloud is made of processes; all else is as with a real one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde_json::{Value, json};

use super::steps::Cluster;
use super::{Client, say, until};

/// Experiments that are submitted at once: more than the three nodes have room for.
const EXPERIMENTS: usize = 8;
/// Time for machines to come, and for experiments to end, on a slow, busy machine.
const STEP: Duration = Duration::from_secs(60);
/// Notice of the spot machine that is taken back: real clouds give two minutes.
const NOTICE_MS: u32 = 10_000;
/// Counts to 40, saves how far it is, and goes on from there when it is started again.
const COUNT: &str = "mkdir -p saved; i=$(cat saved/i 2>/dev/null || echo 0); while [ $i -lt 40 ]; do i=$((i+1)); echo \"metric: count=$i step=$i\"; echo $i > saved/new; mv saved/new saved/i; sleep 0.2; done";

/// Variables with which a node can rent machines from the cloud in `directory`.
pub(super) fn provider(program: &Path, directory: &Path) -> anyhow::Result<Vec<(String, String)>> {
    let offers = directory.join("offers.json");
    let offer = |name: &str, microdollars: u64, spot: bool| {
        json!({
            "name": name, "spot": spot, "cpu_milli": 2_000, "memory_bytes": 4_u64 << 30, "boot_ms": 1_000,
            "price_microdollars_per_hour": microdollars,
        })
    };
    let text = json!({ "offers": [offer("cpu.small", 400_000, false), offer("cpu.small", 150_000, true)] });
    std::fs::write(&offers, text.to_string()).context("write the offers of the cloud")?;
    let arguments = json!(["provide-local", program, cloud_in(directory), offers,]);
    let variables = [
        (
            "MUSTER_PROVIDERS__CLOUD__PROGRAM",
            program.display().to_string(),
        ),
        ("MUSTER_PROVIDERS__CLOUD__ARGUMENTS", arguments.to_string()),
    ];
    Ok(variables
        .map(|(name, value)| (name.to_owned(), value))
        .into())
}

fn cloud_in(directory: &Path) -> PathBuf {
    directory.join("cloud")
}

/// The steps, one line each.
pub(super) async fn show(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.start_nodes().await?;
    let client = cluster.last_client()?;
    let directory = cluster.directory().to_owned();
    let ask = async |arguments: &[&str]| client.json(arguments, &directory).await;
    ask(&[
        "scale",
        "policy",
        "--max-instances",
        "4",
        "--max-per-day",
        "5",
        "--spot",
        "always",
    ])
    .await?;
    say("muster scale policy --max-instances 4 --max-per-day 5 --spot always")?;
    let mut ids = fill_queue(&client, &directory).await?;
    let asked = until("a machine to be asked for", STEP, || async {
        let machines = machines(&client, &directory).await?;
        Ok(machines.first().cloned())
    })
    .await?;
    say(&format!(
        "rented: {}",
        asked["reason"].as_str().unwrap_or_default()
    ))?;

    cluster.kill_and_restart_the_leader().await?;
    // However long that took, one more is to run on a rented machine.
    ids.push(
        submit(
            &client,
            &directory,
            "--name rented --constraint provider=cloud",
        )
        .await?,
    );
    let spot = until("a rented spot machine to work", STEP, || async {
        let machines = machines(&client, &directory).await?;
        let all = ask(&["ls"]).await?;
        let all = all["experiments"].as_array().cloned().unwrap_or_default();
        let works = |one: &&Value| {
            let is_there =
                |run: &Value| run["state"] == "running" && run["node"]["name"] == one["id"];
            one["spot"] == true && all.iter().any(is_there)
        };
        Ok(machines.iter().find(works).cloned())
    })
    .await?;
    let id = spot["id"].as_str().context("a machine has an id")?;
    // Its papers are below its client token, which ends with its id.
    let mut papers = std::fs::read_dir(cloud_in(&directory))?.flatten();
    let of_it = papers.find(|entry| {
        entry
            .file_name()
            .to_string_lossy()
            .ends_with(&format!("-{id}"))
    });
    let reclaim = of_it.context("it has papers")?.path().join("reclaim");
    std::fs::write(&reclaim, NOTICE_MS.to_string()).context("take a machine back")?;
    say(&format!(
        "the cloud reclaims the spot instance {id} in {} s: its jobs resume elsewhere from their last checkpoints",
        NOTICE_MS / 1_000
    ))?;
    wait_for_all(&client, &directory, &ids).await?;
    nothing_left(&client, &directory).await?;
    let bill = read(&client, &["cost", "--by", "node"], &directory).await?;
    for line in bill.lines().filter(|line| !line.is_empty()) {
        say(&format!("  {line}"))?;
    }
    Ok(())
}

/// The output of a query. On a busy machine, the cluster may lack a leader for longer than one command waits.
async fn read(client: &Client, arguments: &[&str], directory: &Path) -> anyhow::Result<String> {
    until("the cluster to answer", STEP, || async {
        client.text(arguments, directory).await.map(Some)
    })
    .await
}

/// More experiments than the nodes have room for.
async fn fill_queue(client: &Client, directory: &Path) -> anyhow::Result<Vec<String>> {
    let mut ids = Vec::new();
    for number in 1..=EXPERIMENTS {
        ids.push(submit(client, directory, &format!("--name count{number}")).await?);
    }
    say(&format!(
        "{EXPERIMENTS} experiments are submitted; the three nodes can run 3 at a time"
    ))?;
    Ok(ids)
}

/// Submits one that counts; gives its id.
async fn submit(client: &Client, directory: &Path, options: &str) -> anyhow::Result<String> {
    let run = format!(
        "run --no-source {options} --cpus 1 --memory 256MiB --checkpoint saved --retries-node-lost 9 -- sh -c"
    );
    let run: Vec<_> = run.split(' ').chain([COUNT]).collect();
    let reply = client.json(&run, directory).await?;
    Ok(reply["id"]
        .as_str()
        .context("no id in the answer")?
        .to_owned())
}

/// All rented machines, also those that are gone.
async fn machines(client: &Client, directory: &Path) -> anyhow::Result<Vec<Value>> {
    let history = client.json(&["scale", "history"], directory).await?;
    Ok(history["instances"].as_array().cloned().unwrap_or_default())
}

/// Waits until all have finished, and reads from what they printed how those went on that had to leave a machine.
async fn wait_for_all(client: &Client, directory: &Path, ids: &[String]) -> anyhow::Result<()> {
    let (mut moved, mut anew) = (0, 0);
    for id in ids {
        let shown = until("the end of an experiment", STEP * 2, || async {
            let shown = client.json(&["show", id], directory).await?;
            Ok((!shown["summary"]["ended_at"].is_null()).then_some(shown))
        })
        .await?;
        let summary = &shown["summary"];
        if summary["state"] != "finished" {
            bail!("{id} is {}: {}", summary["state"], summary["reason"]);
        }
        let printed = read(client, &["logs", id], directory).await?;
        moved += usize::from(!shown["attempts"][1].is_null());
        anew += usize::from(printed.matches("count=1 ").count() > 1);
    }
    say(&format!(
        "all have finished: {moved} resumed elsewhere, and {anew} restarted"
    ))
}

/// Waits until the cluster has given back every machine, and looks for processes that it forgot.
async fn nothing_left(client: &Client, directory: &Path) -> anyhow::Result<()> {
    let gone = until("all instances to be terminated", STEP * 2, || async {
        let machines = machines(client, directory).await?;
        let all_gone = machines.iter().all(|one| one["phase"] == "gone");
        Ok(all_gone.then_some(machines))
    })
    .await?;
    for one in &gone {
        say(&format!(
            "{} ({}) is gone: {}",
            one["id"].as_str().unwrap_or_default(),
            if one["spot"] == true {
                "spot"
            } else {
                "on demand"
            },
            one["why"].as_str().unwrap_or_default()
        ))?;
    }
    let left = processes_below(&cloud_in(directory))?.len();
    if left > 0 {
        bail!("{left} processes of rented machines still run");
    }
    say("no process of any instance is left")
}

/// Ends whatever runs on rented machines of a demonstration that did not come to its end.
pub(super) fn end_machines(directory: &Path) {
    // Twice: a machine may be starting its node meanwhile.
    for _ in 0..2 {
        for pid in processes_below(&cloud_in(directory)).unwrap_or_default() {
            if let Err(error) = rustix::process::kill_process(pid, rustix::process::Signal::KILL) {
                tracing::debug!(%error, "process of a rented machine is gone already");
            }
        }
    }
}

/// Processes whose home is in this directory: those of rented machines.
fn processes_below(directory: &Path) -> anyhow::Result<Vec<rustix::process::Pid>> {
    let home = format!("HOME={}/", directory.display());
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").context("read /proc")? {
        let path = entry?.path();
        let environment = std::fs::read(path.join("environ")).unwrap_or_default(); // gone, or no process
        let mut variables = environment.split(|byte| *byte == 0);
        let number = path
            .file_name()
            .and_then(|name| name.to_str()?.parse().ok()); // others are no processes
        if variables.any(|one| one.starts_with(home.as_bytes())) {
            found.extend(number.and_then(rustix::process::Pid::from_raw));
        }
    }
    Ok(found)
}
