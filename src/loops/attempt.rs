//! One attempt on this node: its way to the executor, and its report.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use executor::{Phase, StartAttempt};
use service::{ErrorKind, Handle, ServiceError, now};
use state_machine::{AttemptEnd, AttemptReport, Command, ReportAttempt};
use tokio_util::sync::CancellationToken;
use types::{AttemptToken, Cause, CauseKind, DurationMs, Environment, SegmentRef, WantedAttempt};

/// Records of a short attempt that travel inside its report.
const MAX_INLINE_RECORDS: usize = 4 << 10;

/// Attempts that the executor does not have yet, or never will. Cloneable.
#[derive(Clone, Default)]
pub(crate) struct Preparing {
    /// Source tree on its way: the newest lease deadline, and who cancels it.
    under_way: Arc<Mutex<BTreeMap<AttemptToken, (u64, CancellationToken)>>>,
    /// Over before a process was started, until the report is in the log.
    failed: Arc<Mutex<BTreeMap<AttemptToken, AttemptEnd>>>,
}

impl Preparing {
    /// Brings the source tree here and hands the attempt to the executor. True when it will not run: its end is kept
    /// for the report.
    pub(crate) async fn start(
        &self,
        handle: &Handle,
        wanted: WantedAttempt,
        deadline: u64,
    ) -> bool {
        let token = wanted.token;
        let cancel = CancellationToken::new();
        if lock(&self.under_way)
            .insert(token, (deadline, cancel.clone()))
            .is_some()
        {
            return false; // Under way already.
        }
        tracing::info!(%token, name = wanted.spec.name, "starting attempt");
        let prepared = tokio::select! {
            () = cancel.cancelled() => return true,
            fetched = Box::pin(fetch_all(handle, wanted)) => fetched,
        };
        let started = match prepared {
            Ok(mut start) => {
                let Some((deadline_boottime_ms, _)) = lock(&self.under_way).remove(&token) else {
                    return true;
                };
                if let Some(kind) = handle.broken_gpu(&start.wanted.resources) {
                    let evidence = vec!["it had not started yet".to_owned()];
                    let end = AttemptEnd::bare(Cause::new(kind, evidence), now());
                    lock(&self.failed).insert(token, end);
                    return true;
                }
                start.deadline_boottime_ms = deadline_boottime_ms;
                handle
                    .executor()
                    .start_attempt(start)
                    .await
                    .map_err(|error| internal(&error))
            }
            Err(error) => Err(error),
        };
        let Err(error) = started else { return false };
        tracing::warn!(%token, %error, "attempt could not start");
        lock(&self.under_way).remove(&token);
        let cause = Cause::new(error.cause_kind(), vec![error.message, error.hint]);
        lock(&self.failed).insert(token, AttemptEnd::bare(cause, now()));
        true
    }

    /// A later lease deadline for one that is under way.
    pub(crate) fn extend(&self, token: &AttemptToken, deadline: u64) {
        if let Some(entry) = lock(&self.under_way).get_mut(token) {
            entry.0 = entry.0.max(deadline);
        }
    }

    /// Cancels the preparation; its end is kept for the report. False if none is under way.
    pub(crate) fn cancel(&self, token: &AttemptToken, cause: Cause) -> bool {
        let Some((_, cancel)) = lock(&self.under_way).remove(token) else {
            return false;
        };
        lock(&self.failed).insert(*token, AttemptEnd::bare(cause, now()));
        cancel.cancel();
        true
    }

    /// The report is in the log.
    pub(crate) fn forget(&self, token: &AttemptToken) {
        lock(&self.failed).remove(token);
    }

    /// Reports the end of an attempt; true when it is in the log or was refused for good.
    pub(crate) async fn report_end(&self, handle: &Handle, token: AttemptToken, rank: u32) -> bool {
        let failed = lock(&self.failed).get(&token).cloned();
        let running = handle.executor().running();
        let status = running.into_iter().find(|status| status.token == token);
        let ran = status.as_ref().is_some_and(|status| status.pid.is_some());
        let report = match (failed, status.map(|status| status.phase)) {
            (Some(end), _) => AttemptReport::without_records(end),
            (None, Some(Phase::Ended(known))) => {
                let report = match handle.is_of_erased_job(&token).await {
                    Ok(true) => return true,
                    Ok(false) => report_of(handle, (token, rank), ran, known).await,
                    Err(error) => Err(error),
                };
                match report {
                    Ok(report) => report,
                    Err(error) => {
                        tracing::warn!(%token, %error, "records or outputs not stored yet; the report waits");
                        return false;
                    }
                }
            }
            (None, Some(Phase::Preparing | Phase::Running)) => return false,
            (None, None) => {
                let evidence = vec!["the node no longer has a record of it".to_owned()];
                let cause = Cause::new(CauseKind::HolderFailed, evidence);
                AttemptReport::without_records(AttemptEnd::bare(cause, now()))
            }
        };
        send_report(handle, token, rank, report).await
    }
}

/// The end of an attempt that ran here, with all that it left stored.
async fn report_of(
    handle: &Handle,
    (token, rank): (AttemptToken, u32),
    ran: bool,
    known: executor::Ended,
) -> Result<AttemptReport, ServiceError> {
    handle.keep_last_checkpoint(&token, &known.cause).await;
    let outputs = handle.keep_outputs(&token, rank, &known.cause).await?;
    let cause = handle.with_gpu_facts(token, known.started_at, known.cause);
    let cause = cause.await;
    let end = AttemptEnd {
        cause: with_loss(handle, token, known.records, cause),
        at: known.ended_at,
        peak_memory_bytes: known.peak_memory_bytes,
        peak_vram_bytes: known.peak_vram_bytes,
        gpu_idle_percent: known.gpu_idle_percent,
        cpu_ms: DurationMs(known.cpu_ms),
        tree_kill_method: known.tree_kill_method,
        outputs: outputs.map(Box::new),
    };
    if rank == 0
        && let Err(error) = Box::pin(handle.record_hydra_trials(&token, &end)).await
    {
        tracing::warn!(%token, %error, "trials of the multirun not recorded");
    }
    let start = match ran {
        true => Some(Box::new(
            handle.attempt_start(&token, known.started_at).await,
        )),
        false => None,
    };
    let alone = handle.is_alone(&token);
    let (segments, inline_records) = collect_records(handle, token, rank, alone).await?;
    Ok(AttemptReport::Ended {
        end,
        segments,
        inline_records,
        start,
    })
}

/// Brings what the attempt needs from the cluster to this node. The caller sets the lease deadline.
async fn fetch_all(handle: &Handle, wanted: WantedAttempt) -> Result<StartAttempt, ServiceError> {
    let mut variables = handle.gang_variables(&wanted)?;
    variables.extend(handle.report_variables(&wanted));
    let (tree, files) = match &wanted.spec.source {
        Some(source) => handle
            .bring_tree(source.tree)
            .await
            .map(|(tree, files)| (Some(tree), files))?,
        None => (None, BTreeMap::new()),
    };
    Ok(StartAttempt {
        tree,
        files,
        variables,
        restored: handle.restored(&wanted).await?,
        earlier_outputs: handle.earlier_outputs(&wanted).await?,
        earlier_metrics: handle.earlier_metrics(&wanted).await,
        counting: Box::pin(handle.counting(&wanted)).await,
        warnings: Box::pin(handle.missing_results(&wanted)).await?,
        data: handle.data_of(&wanted).await?,
        prerequisites: handle.prerequisite_outputs(&wanted).await?,
        environment: match &wanted.spec.environment {
            Environment::Host => None,
            Environment::Locked(named) => Some(handle.environment_to_build(named).await?),
        },
        // After all other fetches, so that an attempt cancelled earlier never had them.
        secrets: handle.secrets_of(&wanted).await?,
        data_level: handle.data_level(),
        gpu_microdollars_per_hour: handle.gpu_price(handle.node_id()),
        gpus: handle.gpu_names(&wanted.resources),
        gpus_by_number: wanted.spec.sandbox.container.is_empty() && handle.gpu_numbers_match_cuda(),
        gpu_device_minors: handle.gpu_device_minors(&wanted.resources),
        memory_limit: handle.open_memory(&wanted),
        deadline_boottime_ms: 0,
        wanted,
    })
}

/// All records of an ended attempt: inline when few, else as blobs on their copies.
async fn collect_records(
    handle: &Handle,
    token: AttemptToken,
    rank: u32,
    may_inline: bool,
) -> Result<(Vec<SegmentRef>, Bytes), ServiceError> {
    let sealed = handle
        .executor()
        .sealed_segments(&token)
        .map_err(|error| internal(&error))?;
    let total: u64 = sealed.iter().map(|segment| segment.summary.bytes).sum();
    if may_inline && total <= MAX_INLINE_RECORDS as u64 {
        let read = handle
            .executor()
            .read_tail(&token, 0, MAX_INLINE_RECORDS)
            .await
            .map_err(|error| internal(&error))?;
        return Ok((Vec::new(), read.frames));
    }
    let mut segments = Vec::with_capacity(sealed.len());
    for segment in &sealed {
        segments.push(handle.store_segment(segment, rank).await?);
    }
    Ok((segments, Bytes::new()))
}

/// Says so in the evidence when not all records could be kept.
fn with_loss(handle: &Handle, token: AttemptToken, records: u64, cause: Cause) -> Cause {
    let sealed = handle
        .executor()
        .sealed_segments(&token)
        .unwrap_or_default(); // Unknown here: then it has no records.
    let kept = sealed
        .last()
        .map_or(0, |segment| segment.summary.end_sequence);
    if kept >= records {
        return cause;
    }
    tracing::error!(%token, kept, records, "records of an attempt could not be sealed");
    let line = format!(
        "only {kept} of {records} records of its output could be kept: see the log of its node"
    );
    let evidence = [vec![line], cause.evidence.clone()].concat();
    cause.with_evidence(evidence)
}

/// Proposes a report; true when it is in the log or was refused for good.
pub(crate) async fn send_report(
    handle: &Handle,
    token: AttemptToken,
    rank: u32,
    report: AttemptReport,
) -> bool {
    let node = handle.node_id().clone();
    let command = Command::ReportAttempt(Box::new(ReportAttempt {
        token,
        node,
        rank,
        report,
    }));
    match handle.propose_as_node(command).await {
        Ok(_) => true,
        Err(error) if error.kind == ErrorKind::Unavailable => false,
        Err(error) => {
            tracing::warn!(%token, %error, "report refused");
            true
        }
    }
}

fn internal(error: &executor::Error) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "executor", error.to_string())
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
