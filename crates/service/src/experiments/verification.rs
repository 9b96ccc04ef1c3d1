//! Whether a repetition of an experiment came to the same: what both left is read, judged, and signed by this node, so that
//! the answer can be kept and checked anywhere.

mod archives;
mod differences;
mod files;
mod judge;
mod media;
mod results;
mod tables;
mod texts;

use std::collections::BTreeSet;

use api::verification::{VERSION, signed_bytes};
use api::{
    Attestation, SignedVerification, Verification, VerifiedMetric, VerifiedOutput, VerifiedRun,
};
use signature::to_hex;
use state_machine::{Attempt, Experiment, ExperimentPhase};
use types::{Environment, ExperimentId, NodeId};

use self::differences::{common_failure, differences, different_end, different_inputs};
use self::files::{leave_out_incidental, pair_by_pattern, pair_metrics};
use self::judge::{LEFT_OUT, Limits, hidden_metrics, metrics, outputs, verdict};
use self::results::Results;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, now};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::views::experiment::{first_facts, with_names};

pub use api::verification::{Forged, check};

/// Most points of one run that are held for the comparison: 64 MB of steps and values.
const MAX_POINTS: usize = 4_000_000;

/// How a verification is to be made.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VerificationOptions {
    /// `|a - b| <= t + t * |a|` is within tolerance; 0: only the same bits are.
    pub tolerance: f64,
    /// Others for single metrics.
    pub tolerances: Vec<(String, f64)>,
    /// Metrics and paths of outputs that are not judged; a `*` at the end stands for any end.
    pub ignored: Vec<String>,
}

impl Handle {
    /// Compares a repetition with what it repeats, and signs what was found.
    ///
    /// # Errors
    /// One of them is unknown, has not ended or never ran; a tolerance makes no sense; or their records or outputs cannot
    /// be had.
    pub async fn verification(
        &self,
        caller: &Caller,
        (original, repeat): (&str, &str),
        options: VerificationOptions,
    ) -> Result<SignedVerification, ServiceError> {
        let limits = checked(options)?;
        let read = ReadOptions::default();
        let (original_id, original) = self.latest_job(caller, original, read).await?;
        let (repeat_id, repeat) = self.latest_job(caller, repeat, read).await?;
        if original.id == repeat.id {
            let message = format!("{} is compared with itself", original.id);
            return Err(
                ServiceError::new(ErrorKind::Invalid, "same-experiment", message)
                    .hint(format!("`muster verify {}` runs it again", original.id)),
            );
        }
        let (first, second) = (last_attempt(&original)?, last_attempt(&repeat)?);
        let (metrics, outputs) = Box::pin(self.judge(
            caller,
            (original_id, &original),
            (repeat_id, &repeat),
            &limits,
        ))
        .await?;
        let end = different_end(&original, &repeat);
        let (verdict, mut summary) = verdict(end.as_ref(), &metrics, &outputs);
        summary.extend(common_failure(&original).filter(|_| end.is_none()));
        let runs = (
            self.run_of(&original, first).await?,
            self.run_of(&repeat, second).await?,
        );
        let state = self.inner.consensus.state();
        let (hash, length) = state.ledger_head();
        let cluster = state.cluster();
        let cluster = cluster.or_else(|| self.opened_members().map(|list| list.cluster));
        let verification = Verification {
            version: VERSION,
            cluster: cluster.map_or_else(String::new, |cluster| cluster.to_string()),
            made_at: now().0,
            ledger_length: length,
            ledger_hash: types::BlobHash(hash).to_string(),
            differences: [
                differences(&runs.0, &runs.1),
                different_inputs(&original.spec, &repeat.spec),
            ]
            .concat(),
            original: runs.0,
            repeat: runs.1,
            tolerances: limits.view(),
            verdict: verdict.to_owned(),
            summary,
            end,
            metrics,
            outputs,
        };
        let signature = self.inner.network.sign(&signed_bytes(&verification));
        Ok(SignedVerification {
            verification,
            signature: Attestation {
                node: self.node_id().to_string(),
                name: self.inner.config.node_name.clone(),
                signature: to_hex(&signature),
            },
        })
    }

    async fn judge(
        &self,
        caller: &Caller,
        (original_id, original): (ExperimentId, &Experiment),
        (repeat_id, repeat): (ExperimentId, &Experiment),
        limits: &Limits,
    ) -> Result<(Vec<VerifiedMetric>, Vec<VerifiedOutput>), ServiceError> {
        for job in [original, repeat] {
            // At time zero nothing has expired, so this finds only a purge, which also deletes uploads.
            let state = self.inner.consensus.state();
            if let Some(why) = state.outputs_gone(job, types::Timestamp(0)) {
                let why = with_names(&state, &why);
                let message = format!("the outputs of {} are gone: {why}", job.id);
                let error = ServiceError::new(ErrorKind::NotFound, "outputs-gone", message);
                return Err(error.hint("`muster compare` still compares their metrics"));
            }
        }
        let mut one = self
            .results(caller, (original_id, original), &Results::default())
            .await?;
        let mut other = self.results(caller, (repeat_id, repeat), &one).await?;
        other.leave_out_recognized(&one);
        one.pair_plain_names(&mut other);
        one.drop_uploads_if_edited(&other);
        other.drop_uploads_if_edited(&one);
        for (results, job) in [(&mut one, original), (&mut other, repeat)] {
            self.replace_event_files(results, job.attempts.len() > 1)
                .await?;
        }
        files::leave_out_abandoned(&mut one, &other.files, original);
        files::leave_out_abandoned(&mut other, &one.files, repeat);
        let jobs = [original, repeat];
        (one.left_out).extend(pair_by_pattern(&mut one.files, &mut other.files, jobs));
        (one.left_out).extend(pair_metrics(&mut one.points, &mut other.points, jobs));
        let mut metrics = metrics(&one.points, &other.points, limits);
        metrics.extend(hidden_metrics(&one.hidden, &other.hidden, limits));
        let statuses = outputs(&one.statuses, &other.statuses, limits);
        let mut outputs = outputs(&one.files, &other.files, limits);
        let mut spec = (*original.spec).clone();
        spec.fill_paths();
        leave_out_incidental(&spec, &mut outputs);
        self.compare_tables(&spec, &mut outputs).await?;
        self.compare_archives(&spec, &mut outputs).await?;
        outputs.extend(media::judged(&one.media, &other.media, limits));
        outputs.extend(
            statuses
                .into_iter()
                .filter(|status| status.original != status.repeat),
        );
        if original.spec.begins_from.is_some() || repeat.spec.begins_from.is_some() {
            (one.left_out)
                .push("the work before the checkpoint that --from-checkpoint gave it".to_owned());
        }
        let left_out = [one.other_parameters(&other), one.left_out, other.left_out];
        let left_out: BTreeSet<_> = left_out.into_iter().flatten().collect();
        outputs.extend(left_out.into_iter().map(|path| VerifiedOutput {
            path,
            verdict: LEFT_OUT.to_owned(),
            ..VerifiedOutput::default()
        }));
        Ok((metrics, outputs))
    }

    async fn run_of(
        &self,
        experiment: &Experiment,
        attempt: &Attempt,
    ) -> Result<VerifiedRun, ServiceError> {
        // Lost with its machine: then versions are not compared.
        let installed = self
            .installed((experiment.id, experiment))
            .await
            .unwrap_or_default();
        let state = self.inner.consensus.state();
        let names = self.member_facts();
        let name = |node: &NodeId| {
            let known = names.get(node).map(|facts| facts.name.clone());
            known.unwrap_or_else(|| node.short().to_owned())
        };
        let spec = &experiment.spec;
        let source = spec.source.as_ref();
        let ranks = attempt.ranks.iter();
        Ok(VerifiedRun {
            installed,
            id: experiment.id.to_string(),
            name: spec.name.clone(),
            submitted_by: with_names(&state, &experiment.author.to_string()),
            submitted_at: experiment.submitted_at.0,
            attempt: attempt.token.attempt,
            nodes: ranks.map(|rank| name(&rank.placement.node)).collect(),
            started_at: attempt.all_started_at().map(|at| at.0),
            ended_at: attempt.end.as_ref().map(|end| end.at.0),
            command: spec.filled_command(),
            parameters: spec.parameters.clone(),
            data: spec
                .data
                .iter()
                .map(|data| format!("{}@{} ({})", data.name, data.version, data.tree))
                .collect(),
            source: source.map_or_else(String::new, |source| source.tree.to_string()),
            revision: source.map_or_else(String::new, |source| source.revision.clone()),
            environment: match &spec.environment {
                Environment::Host => "host".to_owned(),
                Environment::Locked(lock) => lock.spec.to_string(),
            },
            facts: first_facts(attempt),
        })
    }
}

fn checked(options: VerificationOptions) -> Result<Limits, ServiceError> {
    let every = ("every metric".to_owned(), options.tolerance);
    let all = std::iter::once(&every).chain(&options.tolerances);
    for (name, limit) in all {
        if !limit.is_finite() || *limit < 0.0 {
            let message = format!("{limit} is not a valid tolerance for {name}");
            let error = ServiceError::new(ErrorKind::Invalid, "bad-tolerance", message);
            return Err(error.hint("write 0 for the same bits, or a small number such as 1e-6"));
        }
    }
    Ok(Limits {
        every: options.tolerance,
        metrics: options.tolerances,
        ignored: options.ignored,
    })
}

/// The attempt by which an experiment ended by itself.
fn last_attempt(experiment: &Experiment) -> Result<&Attempt, ServiceError> {
    let id = experiment.id;
    let refused = |message: String, hint: String| {
        ServiceError::new(ErrorKind::Conflict, "not-comparable", message).hint(hint)
    };
    let ExperimentPhase::Ended { cause, .. } = &experiment.phase else {
        let hint = format!("`muster logs -f {id}` waits for its end");
        return Err(refused(format!("{id} has not ended"), hint));
    };
    if cause.is_stop() || cause.is_node_failure() {
        return Err(refused(
            format!("{id} did not end by itself: {cause}"),
            "its result is unknown; verify one that finished or failed".to_owned(),
        ));
    }
    let started = |attempt: &&Attempt| attempt.all_started_at().is_some();
    let last = experiment.attempts.last().filter(started);
    last.ok_or_else(|| {
        refused(
            format!("{id} never started: {cause}"),
            format!("`muster why {id}` says what was missing"),
        )
    })
}
