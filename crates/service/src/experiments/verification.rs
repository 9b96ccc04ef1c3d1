//! Whether a repetition of an experiment came to the same: what both left is read, judged, and signed by this node, so that
//! the answer can be kept and checked anywhere.

mod archives;
mod files;
mod judge;
mod media;
mod results;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use api::verification::{VERSION, signed_bytes};
use api::{
    Attestation, Difference, FactsView, SignedVerification, Verification, VerifiedMetric,
    VerifiedOutput, VerifiedRun,
};
use signature::to_hex;
use state_machine::{Attempt, Experiment, ExperimentPhase};
use types::{Environment, ExperimentId, NodeId};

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
        let (verdict, summary) = verdict(end.as_ref(), &metrics, &outputs);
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
            differences: differences(&runs.0, &runs.1),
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
        let paths: BTreeSet<_> = one.files.keys().cloned().collect();
        files::leave_out_abandoned(&mut one, &other.files, original);
        files::leave_out_abandoned(&mut other, &one.files, repeat);
        pair_by_pattern(&mut one.files, &mut other.files);
        // Numbers in a file's own name may be a result. The pattern of an MLflow image hides only a time and an id.
        let is_renamed = |key: &&(u32, String)| {
            !paths.contains(key)
                && key
                    .1
                    .rsplit('/')
                    .next()
                    .is_some_and(|name| name.contains('*') && !name.contains("timestamp"))
        };
        let renamed = one.files.keys().filter(is_renamed);
        one.left_out
            .extend(renamed.map(|(_, pattern)| format!("the name of {pattern}")));
        pair_metrics(&mut one.points, &mut other.points);
        let mut metrics = metrics(&one.points, &other.points, limits);
        metrics.extend(hidden_metrics(&one.hidden, &other.hidden, limits));
        let statuses = outputs(&one.statuses, &other.statuses, limits);
        let mut outputs = outputs(&one.files, &other.files, limits);
        leave_out_incidental(&original.spec, &mut outputs);
        self.compare_tables(&original.spec, &mut outputs).await?;
        self.compare_archives(&mut outputs).await?;
        outputs.extend(media::judged(&one.media, &other.media, limits));
        outputs.extend(
            statuses
                .into_iter()
                .filter(|status| status.original != status.repeat),
        );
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

/// The causes, where they are not of one kind: what their evidence says of times and places is not compared.
fn different_end(original: &Experiment, repeat: &Experiment) -> Option<Difference> {
    let cause = |experiment: &Experiment| match &experiment.phase {
        ExperimentPhase::Ended { cause, .. } => Some(cause.clone()),
        ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
    };
    let (first, second) = (cause(original)?, cause(repeat)?);
    let is_same = first.kind == second.kind && first.exit_code() == second.exit_code();
    (!is_same).then(|| Difference {
        what: "end".to_owned(),
        original: first.to_string(),
        repeat: second.to_string(),
    })
}

/// Packages that are not of one version, and their versions; `-` where there is none.
fn changed_packages(
    first: &[(String, String)],
    second: &[(String, String)],
) -> BTreeMap<String, (String, String)> {
    let none = || "-".to_owned();
    let mut all = BTreeMap::new();
    for (name, version) in first {
        all.insert(name.clone(), (version.clone(), none()));
    }
    for (name, version) in second {
        all.entry(name.clone())
            .or_insert_with(|| (none(), none()))
            .1 = version.clone();
    }
    all.retain(|_, (first, second)| first != second);
    all
}

/// A name, and how to read what it names.
type Field<T> = (&'static str, fn(&T) -> String);

/// What else is not the same.
fn differences(original: &VerifiedRun, repeat: &VerifiedRun) -> Vec<Difference> {
    let mut found = Vec::new();
    let mut compare = |what: &str, first: String, second: String| {
        if first != second {
            found.push(Difference {
                what: what.to_owned(),
                original: first,
                repeat: second,
            });
        }
    };
    let both = |read: fn(&VerifiedRun) -> String| (read(original), read(repeat));
    let fields: [Field<VerifiedRun>; 6] = [
        ("command", |run| run.command.join(" ")),
        ("source tree", |run| run.source.clone()),
        ("environment", |run| run.environment.clone()),
        ("parameters", |run| pairs(&run.parameters)),
        ("data", |run| run.data.join(", ")),
        ("machines", |run| run.nodes.join(", ")),
    ];
    for (what, read) in fields {
        let (first, second) = both(read);
        compare(what, first, second);
    }
    let facts = |run: &VerifiedRun| run.facts.clone().unwrap_or_default();
    let (first, second) = (facts(original), facts(repeat));
    let fields: [Field<FactsView>; 9] = [
        ("processor", |facts| facts.cpu.clone()),
        ("gpus", |facts| {
            let models = facts.gpus.iter().map(|gpu| gpu.model.as_str());
            models.collect::<Vec<_>>().join(", ")
        }),
        ("driver", |facts| facts.driver.clone()),
        ("cuda", |facts| facts.cuda.clone()),
        ("system", |facts| facts.os.clone()),
        ("kernel", |facts| facts.kernel.clone()),
        ("python", |facts| facts.python.clone()),
        ("locale", |facts| facts.locale.clone()),
        ("image", |facts| facts.image.clone()),
    ];
    for (what, read) in fields {
        compare(what, read(&first), read(&second));
    }
    let value = |facts: &FactsView, name: &str| {
        let found = facts.variables.iter().find(|(known, _)| known == name);
        found.map_or_else(String::new, |(_, value)| value.clone())
    };
    for (name, versions) in changed_packages(&original.installed, &repeat.installed) {
        compare(&format!("package {name}"), versions.0, versions.1);
    }
    let names = first.variables.iter().chain(&second.variables);
    let names: BTreeSet<&String> = names.map(|(name, _)| name).collect();
    for name in names {
        compare(name, value(&first, name), value(&second, name));
    }
    found
}

fn pairs(pairs: &[(String, String)]) -> String {
    let texts = pairs.iter().map(|(name, value)| format!("{name}={value}"));
    texts.collect::<Vec<_>>().join(" ")
}
