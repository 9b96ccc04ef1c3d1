//! `muster doctor --run`: real jobs as checks. A script's last line is its result, with any remedy after ` => `.

use std::time::Duration;

use api::{
    CheckView, DoctorView, ExperimentDetail, GpuView, LogItem, NodeView, NodesView, OutputsView,
    ResourcesView, SourceView, SubmitReply, SubmitRequest, WhyView,
};
use hyper::Method;
use tokio::time::Instant;

use super::{Session, environment};
use crate::capture::{CaptureOptions, capture_plain};
use crate::client::{Payload, Request, parse};
use crate::commands::READ_WINDOW;
use crate::error::Error;
use crate::logs::{LogQuery, LogReader};
use crate::retry::while_unavailable;
use crate::upload::upload;

const SCRIPTS: [(&str, &str); 4] = [
    ("packages.py", environment::SCRIPT),
    ("job.sh", include_str!("job.sh")),
    ("gpu.py", include_str!("gpu.py")),
    ("gang.py", include_str!("gang.py")),
];
const CPU_MILLI: u64 = 100;
const MEMORY_BYTES: u64 = 128 << 20;
/// A CUDA context maps hundreds of megabytes.
const GPU_JOB_MEMORY_BYTES: u64 = 1 << 30;
const OUTPUTS_KEPT_MS: u64 = 3_600_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    Environment,
    Gpus(usize),
    Gang,
}

/// A job, and the id of the node under which its result is listed.
struct Probe {
    kind: Kind,
    node: String,
}

/// Runs the jobs, and returns each result with the id of its node.
pub(super) async fn run(
    view: &DoctorView,
    timeout: Duration,
    session: &Session,
) -> Result<Vec<(String, CheckView)>, Error> {
    let nodes: NodesView = parse(&session.read("/nodes").await?, "a list of nodes")?;
    let chosen = |node: &&NodeView| {
        node.takes_work && view.machines.iter().any(|machine| machine.id == node.id)
    };
    let mut tested: Vec<_> = nodes.nodes.iter().filter(chosen).collect();
    tested.sort_by_key(|node| &node.name);
    let (probes, mut checks) = plan(&tested);
    let source = upload_scripts(session).await?;
    let packages = environment::store(session).await?;
    let mut submitted = Vec::new();
    for probe in probes {
        let mut request = probe.request(selector(&nodes.nodes, &probe.node), &source, timeout);
        if probe.kind == Kind::Environment {
            request.environment.clone_from(&packages);
        }
        let reply = session
            .change(|| Request::json("/experiments", &request).making_copies())
            .await?;
        submitted.push((probe, parse::<SubmitReply>(&reply, "a submission")?.id));
    }
    session
        .terminal
        .note(&format!("running {} test jobs", submitted.len()));
    let deadline = Instant::now() + timeout;
    for (probe, id) in submitted {
        let check = probe.result(&id, deadline, session).await?;
        checks.push((probe.node, check));
    }
    Ok(checks)
}

/// The name of the node with this id, unless another node has it too. Older leaders select nodes only by name.
fn selector<'a>(nodes: &'a [NodeView], id: &'a str) -> &'a str {
    let is_unique = |name: &&str| nodes.iter().filter(|node| node.name == *name).count() == 1;
    let node = nodes.iter().find(|node| node.id == id);
    node.map(|node| node.name.as_str())
        .filter(is_unique)
        .unwrap_or(id)
}

/// The jobs, and what cannot be tested now. Nothing is submitted that would wait, because the autoscaler might rent for it.
fn plan(nodes: &[&NodeView]) -> (Vec<Probe>, Vec<(String, CheckView)>) {
    let (mut probes, mut skipped, mut free) = (Vec::new(), Vec::new(), Vec::new());
    for node in nodes {
        let mut skip = |kind: Kind, state, why: String| {
            skipped.push((
                node.id.clone(),
                kind.check(state, why, "run this again later"),
            ))
        };
        let has_room = node.cpu_milli.saturating_sub(node.cpu_booked_milli) >= CPU_MILLI
            && node.memory_bytes.saturating_sub(node.memory_booked_bytes) >= GPU_JOB_MEMORY_BYTES;
        if node.health != "live" {
            skip(
                Kind::Plain,
                "missing",
                format!("not run: the node is {}", node.health),
            );
            continue;
        }
        if node.draining.is_some() || node.reserved.is_some() || !has_room {
            skip(
                Kind::Plain,
                "weak",
                "not run: the node is full, draining or reserved".to_owned(),
            );
            continue;
        }
        // The check `gpus` explains those that are not offered.
        let offered: Vec<_> = node
            .gpus
            .iter()
            .filter(|gpu| gpu.vram_total_bytes > 0)
            .collect();
        let gpus = testable(&offered);
        if gpus < offered.len() {
            skip(
                Kind::Gpus(offered.len() - gpus),
                "weak",
                "not run: they are in use or withheld (see `gpus`), or further MIG instances"
                    .to_owned(),
            );
        }
        if offered.is_empty() && !node.gpus.is_empty() {
            let why = "not run: all are withheld".to_owned();
            skip(Kind::Gpus(node.gpus.len()), "weak", why);
        }
        let kinds = [
            Some(Kind::Plain),
            Some(Kind::Environment),
            (gpus > 0).then_some(Kind::Gpus(gpus)),
        ];
        probes.extend(kinds.into_iter().flatten().map(|kind| Probe {
            kind,
            node: node.id.clone(),
        }));
        free.push(&node.id);
    }
    if let [first, _, ..] = free[..] {
        probes.push(Probe {
            kind: Kind::Gang,
            node: first.clone(),
        });
    }
    (probes, skipped)
}

/// The most GPUs that one job would get now. The scheduler mixes models only for more GPUs than any model has.
fn testable(offered: &[&GpuView]) -> usize {
    let is_free = |gpu: &&GpuView| gpu.booked_milli == 0 && !gpu.withheld;
    let (instances, offered): (Vec<_>, Vec<_>) = offered
        .iter()
        .copied()
        .partition(|gpu| gpu.uuid.starts_with("MIG-"));
    let free: Vec<_> = offered.iter().copied().filter(is_free).collect();
    if free.is_empty() {
        // CUDA gives a process only one MIG instance.
        return usize::from(instances.iter().any(is_free));
    }
    let most_of_one_model = |gpus: &[&GpuView]| {
        let counts = gpus
            .iter()
            .map(|gpu| gpus.iter().filter(|other| other.model == gpu.model).count());
        counts.max().unwrap_or(0)
    };
    match free.len() > most_of_one_model(&offered) {
        true => free.len(),
        false => most_of_one_model(&free),
    }
}

async fn upload_scripts(session: &Session) -> Result<SourceView, Error> {
    let write = || {
        let directory = tempfile::tempdir()?;
        SCRIPTS
            .iter()
            .try_for_each(|(name, text)| std::fs::write(directory.path().join(name), text))?;
        Ok(directory)
    };
    let directory = write().map_err(|source| Error::WriteFile {
        path: std::env::temp_dir(),
        source,
    })?;
    let options = CaptureOptions {
        included_as: None,
        included: Vec::new(),
        directory: directory.path().to_owned(),
        max_file_bytes: u64::MAX,
        max_tree_bytes: u64::MAX,
        cache_directory: None,
        command: Vec::new(),
    };
    let captured = capture_plain(&options, &session.terminal.progress("reading the scripts"))?;
    upload(&captured.blobs, &session.client, &session.terminal).await?;
    Ok(SourceView {
        tree: captured.tree.to_string(),
        files: captured.files,
        bytes: captured.bytes,
        ..SourceView::default()
    })
}

impl Kind {
    fn check(self, state: &str, found: String, advice: &str) -> CheckView {
        let name = match self {
            Self::Plain => "test job".to_owned(),
            Self::Environment => "test environment".to_owned(),
            Self::Gpus(1) => "test on 1 GPU".to_owned(),
            Self::Gpus(count) => format!("test on {count} GPUs"),
            Self::Gang => "test on 2 nodes".to_owned(),
        };
        CheckView {
            name,
            state: state.to_owned(),
            found,
            advice: advice.to_owned(),
        }
    }
}

impl Probe {
    fn request(&self, node: &str, source: &SourceView, timeout: Duration) -> SubmitRequest {
        let mut resources = ResourcesView {
            cpu_milli: Some(CPU_MILLI),
            memory_bytes: Some(MEMORY_BYTES),
            constraints: vec![format!("node={node}")],
            ..ResourcesView::default()
        };
        let (name, command) = match self.kind {
            Kind::Plain => ("job", "sh job.sh".to_owned()),
            Kind::Environment => ("environment", environment::COMMAND.to_owned()),
            Kind::Gpus(count) => {
                (resources.gpu_milli, resources.memory_bytes) =
                    (Some(count as u64 * 1_000), Some(GPU_JOB_MEMORY_BYTES));
                ("gpu", format!("python3 gpu.py {count}"))
            }
            Kind::Gang => {
                (resources.nodes, resources.constraints) = (Some(2), Vec::new());
                ("gang", "python3 gang.py".to_owned())
            }
        };
        SubmitRequest {
            name: format!("doctor-{name}"),
            command: command.split(' ').map(str::to_owned).collect(),
            source: Some(source.clone()),
            resources,
            prefer_nodes: vec![node.to_owned()],
            retries_node_lost: Some(0),
            lease_ms: Some(LEASE_MS),
            time_limit_ms: u64::try_from(timeout.as_millis()).ok(), // Otherwise unlimited.
            outputs_kept_ms: Some(OUTPUTS_KEPT_MS),
            ..SubmitRequest::default()
        }
    }

    async fn result(
        &self,
        id: &str,
        deadline: Instant,
        session: &Session,
    ) -> Result<CheckView, Error> {
        let read = async |below: &str| {
            read_until(deadline, &format!("/experiments/{id}{below}"), session).await
        };
        let failed = |found: String, advice: &str| Ok(self.kind.check("missing", found, advice));
        let detail = loop {
            let detail: ExperimentDetail = parse(&read("").await?, "an experiment")?;
            if detail.summary.ended_at.is_some() {
                break detail;
            }
            if Instant::now() > deadline {
                let why: WhyView = parse(&read("/why").await?, "a reason")?;
                let path = format!("/experiments/{id}/stop");
                let stop = || Request::new(Method::POST, path.clone(), Payload::empty());
                session.change(stop).await?;
                return failed(
                    format!("{id} did not finish in time: {}", why.summary),
                    "allow more time with --timeout, or see `muster nodes`",
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let log = while_unavailable(window(deadline), &session.terminal, async || {
            console(id, session).await
        });
        let lines = match log.await {
            Ok(text) => text,
            Err(error) => return failed(format!("cannot read the log of {id}: {error}"), PORTS),
        };
        let last = lines.lines().last().unwrap_or_default();
        if detail.summary.state != "finished" {
            if let Some((found, advice)) = lines.lines().find_map(|line| line.split_once(" => ")) {
                return failed(format!("{id}: {found}"), advice);
            }
            let is_lost = (detail.cause.as_ref())
                .is_some_and(|cause| ["node-lost", "lease-expired"].contains(&cause.kind.as_str()));
            if self.kind == Kind::Environment && !is_lost {
                let cause = build_failure(&lines, &detail);
                return failed(format!("{id}: {cause}"), environment::ADVICE);
            }
            let advice = detail
                .cause
                .and_then(|cause| cause.advice.into_iter().next());
            return failed(
                format!("{id}: {} {last}", detail.summary.reason),
                &advice.unwrap_or_else(|| format!("see `muster why {id}`")),
            );
        }
        if self.kind == Kind::Plain {
            let outputs: OutputsView = parse(&read("/outputs").await?, "a list of outputs")?;
            if !outputs
                .entries
                .iter()
                .any(|entry| entry.path == "doctor.txt")
            {
                return failed(format!("{id} ran, but its output file was not kept"), PORTS);
            }
        }
        let ranks = detail.attempts.iter().flat_map(|attempt| &attempt.nodes);
        let nodes: Vec<_> = ranks.map(|node| node.name.as_str()).collect();
        Ok(self
            .kind
            .check("ok", format!("{last} ({})", nodes.join(", ")), ""))
    }
}

/// The test jobs may slow down a small node, so reads are retried for as long as the jobs may run.
fn window(deadline: Instant) -> Duration {
    deadline
        .saturating_duration_since(Instant::now())
        .max(READ_WINDOW)
}

async fn read_until(
    deadline: Instant,
    path: &str,
    session: &Session,
) -> Result<bytes::Bytes, Error> {
    while_unavailable(window(deadline), &session.terminal, async || {
        session.client.get(path).await
    })
    .await
}

/// Why uv could not be installed, or else the evidence of the job's end.
fn build_failure(log: &str, detail: &ExperimentDetail) -> String {
    let no_uv = log.lines().find_map(|line| {
        let (_, rest) = line.split_once("no uv here (")?;
        Some(format!("cannot install uv: {}", rest.rsplit_once(')')?.0))
    });
    no_uv.unwrap_or_else(|| {
        let evidence = detail.cause.iter().flat_map(|cause| &cause.evidence);
        let lines: Vec<_> = evidence.map(|line| line.trim()).collect();
        format!("{} {}", detail.summary.reason, lines.join(" "))
    })
}

/// A test job is not retried, so a short lease would only let an election fail it.
const LEASE_MS: u64 = 60_000;
const PORTS: &str = "open ports 7718 and 7719, TCP and UDP, between the nodes";

async fn console(id: &str, session: &Session) -> Result<String, Error> {
    let mut reader = LogReader::open(&session.client, &LogQuery::all_of(id)).await?;
    let mut all = String::new();
    while let Some(read) = reader.next().await? {
        if let LogItem::Console { text, .. } = read.item {
            all.push_str(&text);
        }
    }
    Ok(all)
}
