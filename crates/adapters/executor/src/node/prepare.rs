//! From a wanted attempt to a running holder: directory, order, source tree, process. Blocking.

use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::{Child, Command};
use types::{Cause, CauseKind, GivenSecret, WORKSPACE_PATH, codec};

use super::Shared;
use super::attempt::Attempt;
use super::build::Packages;
use super::environment::{applies_in_images, mps_mounts, variables};
use super::surroundings::Recorded;
use super::workspace::Workspace;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::protocol::StopReason;
use crate::attempt::stored::{Ended, Order, OrderV1};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::environments::Failure;
use crate::os::accounts::{closed_to, own_name};
use crate::os::clock::{boottime_ms, wall_clock};
use crate::os::durable_file;
use crate::sandbox::containers::{ContainerKind, ContainerOrder};
use crate::sandbox::protection::Confinement;
use crate::secrets::delivery;
use crate::workspace::layout::LayoutError;
use crate::workspace::start::StartAttempt;
use crate::workspace::{checkpoints, data};

/// Time for a holder to read its secrets: they fit into the socket, so it need not even run.
const SECRETS_PATIENCE: Duration = Duration::from_secs(10);

/// A holder that was just started.
#[derive(Debug)]
pub(super) struct Started {
    pub(super) child: Child,
    /// The node's end of the holder's standard input: it talks [`crate::attempt::protocol`].
    pub(super) stream: UnixStream,
}

/// Why no holder was started.
#[derive(Debug, thiserror::Error)]
pub(super) enum PrepareError {
    #[error("the attempt's directory cannot be made")]
    Directory(#[source] io::Error),
    #[error("cannot write the launch spec")]
    Order(#[source] io::Error),
    #[error("the source tree cannot be materialized")]
    Layout(#[source] LayoutError),
    #[error("the experiment has no command")]
    NoCommand,
    #[error("the lease expired before everything was prepared")]
    LeaseOver,
    #[error("it was stopped before its command was started")]
    Stopped(StopReason),
    #[error("cannot start the supervisor")]
    Holder(#[source] io::Error),
    #[error("this node no longer has a container runtime")]
    NoContainers,
    #[error("{0}")]
    Mount(String),
    #[error("a directory of --mount is not accessible: {0}")]
    Closed(String),
    #[error("its environment could not be built")]
    Environment(Failure),
}

impl PrepareError {
    fn kind(&self) -> CauseKind {
        let full = |error: &io::Error| {
            matches!(
                error.kind(),
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
            )
        };
        match self {
            Self::Directory(error) | Self::Order(error) if full(error) => CauseKind::DiskFull,
            Self::Layout(LayoutError::Make { source, .. }) if full(source) => CauseKind::DiskFull,
            Self::Layout(_) => CauseKind::SourceTree,
            Self::NoCommand => CauseKind::CommandNotFound {
                command: String::new(),
            },
            Self::Stopped(StopReason::Requested { by }) => CauseKind::Stopped { by: by.clone() },
            Self::Stopped(StopReason::TimeLimit) => CauseKind::TimeLimit,
            Self::Stopped(StopReason::Idle) => CauseKind::NoProgress,
            Self::Stopped(StopReason::RuleMet { rule }) => {
                CauseKind::RuleMet { rule: rule.clone() }
            }
            Self::Stopped(StopReason::VramOveruse { .. }) => CauseKind::VramOveruse,
            Self::Stopped(StopReason::GpuFailed { gpu, problem }) => CauseKind::GpuFailed {
                gpu: *gpu,
                problem: problem.clone(),
            },
            Self::LeaseOver | Self::Stopped(StopReason::LeaseLost) => CauseKind::LeaseExpired,
            Self::Holder(_) => CauseKind::HolderFailed,
            Self::Directory(_) | Self::Order(_) | Self::NoContainers | Self::Mount(_) => {
                CauseKind::RefusedByNode
            }
            Self::Closed(what) => CauseKind::PermissionDenied { what: what.clone() },
            Self::Environment(Failure::Build(_)) => CauseKind::EnvironmentBuild,
            Self::Environment(Failure::Machine { full: true, .. }) => CauseKind::DiskFull,
            // It is tried on another machine.
            Self::Environment(
                Failure::Lacking(_)
                | Failure::NoPython(_)
                | Failure::Machine { .. }
                | Failure::Cancelled,
            ) => CauseKind::RefusedByNode,
        }
    }

    /// The cause, with each error of the chain as a line of evidence.
    pub(super) fn cause(&self) -> Cause {
        if let Self::Environment(
            Failure::Build(lines) | Failure::Lacking(lines) | Failure::NoPython(lines),
        ) = self
        {
            let kind = self.kind();
            let advice = diagnosis::advice(&kind);
            let cause = Cause::new(kind, lines.clone());
            return Cause { advice, ..cause };
        }
        let mut evidence = vec![self.to_string()];
        if let Self::Environment(Failure::Machine { line, .. }) = self {
            evidence.push(line.clone());
        }
        let mut source = std::error::Error::source(self);
        while let Some(error) = source {
            evidence.push(error.to_string());
            source = error.source();
        }
        Cause::new(self.kind(), evidence)
    }
}

/// The end of an attempt that never ran.
pub(super) fn never_ran(shared: &Shared, cause: Cause) -> Ended {
    let now = wall_clock();
    Ended {
        cause,
        started_at: now,
        ended_at: now,
        peak_memory_bytes: 0,
        peak_vram_bytes: 0,
        gpu_idle_percent: 0,
        cpu_ms: 0,
        tree_kill_method: shared.cgroups.tree_kill_method().to_owned(),
        records: 0,
    }
}

/// Makes the directories of an attempt.
pub(super) fn make_directories(attempt: &Attempt) -> Result<(), PrepareError> {
    let directory = &attempt.directory;
    for path in [
        &directory.root,
        &directory.work(),
        &directory.temporary(),
        &directory.home(),
        &directory.records(),
    ] {
        std::fs::create_dir(path).map_err(PrepareError::Directory)?;
    }
    Ok(())
}

/// Makes everything the holder needs and starts it. The order becomes durable while the holder starts.
pub(super) fn prepare(
    shared: &Shared,
    attempt: &Attempt,
    start: &StartAttempt,
    mut workspace: Workspace,
    packages: Option<&Packages>,
) -> Result<Started, PrepareError> {
    let directory = &attempt.directory;
    workspace.seal(directory).map_err(PrepareError::Directory)?;
    let Workspace {
        mut confinement,
        plan,
        tool_variables,
        uv_directory,
        ..
    } = workspace;
    confinement.visible.extend(uv_directory.clone());
    if let Some(packages) = packages {
        let tools = [&packages.python_directory, &packages.uv_directory]
            .into_iter()
            .flatten();
        confinement
            .visible
            .extend(tools.chain([&packages.path]).cloned());
    }
    // After the layout, which may outlast a lease that is renewed meanwhile.
    let deadline_boottime_ms = attempt.known().deadline_boottime_ms;
    let mut order = order(
        shared,
        directory,
        start,
        (deadline_boottime_ms, &confinement, &plan),
        packages,
    );
    // First, so that the job's own variables replace them.
    order.variables.splice(..0, tool_variables);
    let path = order.variables.iter_mut().find(|(name, _)| name == "PATH");
    if let Some(((_, path), uv)) = path.zip(uv_directory) {
        path.extend([":", &uv]);
    }
    let root = plan.visible_root(directory);
    order
        .variables
        .extend(checkpoints::variables(start, directory, &root));
    order.variables.extend(data::variables(start, directory));
    let below = root.join(&order.working_directory);
    let here = below.to_string_lossy().trim_end_matches('/').to_owned();
    order.variables.insert(0, ("PWD".to_owned(), here));
    super::slurm::add_to(&mut order.variables, start, &directory.temporary(), &below);
    if !plan.is_mounted {
        // The command line rewrites paths into the checkout to the usual mount.
        let values = order.variables.iter_mut().map(|(_, value)| value);
        for text in values.chain(&mut order.command) {
            *text = text.replace(WORKSPACE_PATH, &root.to_string_lossy());
        }
    }
    attempt.known().recorded = Some(Recorded::new(
        &shared.config.recorded_variables,
        &order.variables,
        packages,
    ));
    let order = Order::V3(order, confinement, start.gpu_terms());
    let file = durable_file::create(&directory.order(), &codec::encode(&order))
        .map_err(PrepareError::Order)?;
    if boottime_ms() >= deadline_boottime_ms {
        return Err(PrepareError::LeaseOver);
    }
    if let Some(reason) = attempt.known().stop.clone() {
        return Err(PrepareError::Stopped(reason));
    }
    let started = start_holder(shared, directory, &start.secrets).map_err(PrepareError::Holder)?;
    let durable = file
        .sync_all()
        .and_then(|()| durable_file::sync_directory(&directory.root))
        .and_then(|()| durable_file::sync_directory(&shared.config.directory));
    if let Err(error) = durable {
        // Only a power cut could make a difference, and after one the attempt is over anyway.
        tracing::warn!(%error, path = %directory.root.display(), "order is not durable");
    }
    Ok(started)
}

/// What the job becomes and sees, before its data sets and packages are added.
pub(super) fn confinement(
    shared: &Shared,
    start: &StartAttempt,
) -> Result<Confinement, PrepareError> {
    let mut confinement = shared
        .protection
        .confine(&start.wanted, shared.config.max_processes);
    let mps = shared.config.mps_directory.to_str(); // not text: no variable names it
    confinement.shown.extend(mps.map(str::to_owned));
    confinement.shares_memory = shared.config.mps_directory.is_dir();
    match start.wanted.spec.sandbox.container.is_empty() {
        true => Ok(confinement),
        false => in_container(shared, start, confinement),
    }
}

/// What runs in an image sees nothing that is not shown to it.
pub(super) fn in_container(
    shared: &Shared,
    start: &StartAttempt,
    confinement: Confinement,
) -> Result<Confinement, PrepareError> {
    let program = shared.config.containers.program.clone();
    let program = program.ok_or(PrepareError::NoContainers)?;
    let sandbox = &start.wanted.spec.sandbox;
    if let Some(account) = &confinement.account {
        // Who makes the container is root and would lend what is behind closed directories, too.
        let mut paths = sandbox.mounts.iter().map(|mount| Path::new(&mount.path));
        if let Some(closed) = paths.find_map(|path| closed_to(account, path)) {
            let what = format!("{} for {}", closed.display(), account.name);
            return Err(PrepareError::Closed(what));
        }
    }
    let mut mounts = sandbox.mounts.clone();
    let shares = &start.wanted.resources.gpus;
    // apptainer has rules of its own for what is in /dev: without the pipes it goes without MPS.
    if program.kind != ContainerKind::Apptainer {
        let asked = |path: &str| sandbox.mounts.iter().any(|mount| mount.path == path);
        let of_mps = mps_mounts(shares, &shared.config.mps_directory).into_iter();
        mounts.extend(of_mps.filter(|mount| !asked(&mount.path)));
    }
    Ok(Confinement {
        hidden: None,
        is_apart: false,
        writes: None,
        container: Some(ContainerOrder {
            program,
            image: sandbox.container.clone(),
            mounts,
            gpus: start.gpus.clone(),
        }),
        ..confinement
    })
}

fn order(
    shared: &Shared,
    directory: &AttemptDirectory,
    start: &StartAttempt,
    (deadline_boottime_ms, confinement, plan): (u64, &Confinement, &WorkspacePlan),
    packages: Option<&Packages>,
) -> OrderV1 {
    let wanted = &start.wanted;
    let temporary = directory.temporary();
    let temporary = temporary
        .to_str()
        .expect("the attempts directory is text, and the rest is made of digits and letters");
    let machine_name = machine_name(shared, directory);
    let mut host = shared.host_variables.clone();
    if confinement.container.is_some() {
        host.retain(|(name, _)| applies_in_images(name));
        // The image has no entry for this user, so Python's `getpass.getuser()` needs these.
        let user = confinement.account.as_ref();
        let user = user.map_or_else(own_name, |account| account.name.clone());
        host.extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), user.clone())));
    }
    if plan.cache.is_some() {
        host.push(("HOME".to_owned(), directory.home().display().to_string()));
    }
    OrderV1 {
        token: wanted.token,
        rank: wanted.rank,
        boot_id: shared.boot_id,
        command: wanted.spec.filled_command(),
        terminal: wanted.spec.sandbox.terminal,
        working_directory: wanted.spec.working_directory.clone(),
        checkpoint_request: wanted.spec.policy.checkpoint_request,
        secrets: start.secrets.iter().map(|one| one.used.clone()).collect(),
        variables: variables(
            &host,
            start,
            (temporary, &machine_name),
            confinement,
            &shared.config.mps_directory,
            packages,
        ),
        deadline_boottime_ms,
        stop_margin_ms: shared.config.stop_margin.0,
        time_limit_ms: wanted.spec.policy.time_limit_ms.0,
        idle_limit_ms: wanted.spec.policy.idle_limit_ms.0,
        stop_grace_ms: wanted.spec.policy.stop_grace_ms.0,
        stop_rule: wanted.spec.policy.stop_rule.clone(),
        outputs: wanted.spec.outputs.clone(),
        memory_bytes: start.memory_limit.unwrap_or(wanted.resources.memory_bytes),
        cpu_milli: wanted.resources.cpu_milli,
        cgroups: shared.cgroups.named(&machine_name),
        segment_max_bytes: shared.config.segment_max_bytes,
        segment_max_age_ms: shared.config.segment_max_age.0,
        gpu_microdollars_per_hour: start.gpu_microdollars_per_hour,
        records_sources: codec::Since(start.data_level >= 9),
    }
}

/// Names the attempt on this machine: its cgroups, and its processes in their environment. Several nodes on one machine may run ranks of the same attempt.
fn machine_name(shared: &Shared, directory: &AttemptDirectory) -> String {
    let hash = blake3::hash(shared.config.directory.as_os_str().as_encoded_bytes());
    let name = directory.root.file_name().unwrap_or_default();
    format!("muster-{}-{}", &hash.to_hex()[..8], name.display())
}

fn start_holder(
    shared: &Shared,
    directory: &AttemptDirectory,
    secrets: &[GivenSecret],
) -> io::Result<Started> {
    let (stream, theirs) = UnixStream::pair()?;
    let log = durable_file::create(&directory.holder_log(), b"")?;
    let child = Command::new(&shared.config.holder_program)
        .args(&shared.config.holder_arguments)
        .arg(&directory.root)
        .stdin(Stdio::from(OwnedFd::from(theirs)))
        .stdout(Stdio::from(log.try_clone()?))
        .stderr(Stdio::from(log))
        .spawn()?;
    if !secrets.is_empty() {
        // The holder reads them before anything else; if it died, its end says why.
        stream.set_write_timeout(Some(SECRETS_PATIENCE))?;
        if let Err(error) = (&stream).write_all(&delivery::framed(secrets)) {
            tracing::warn!(%error, "the supervisor did not read its secrets");
        }
    }
    Ok(Started { child, stream })
}
