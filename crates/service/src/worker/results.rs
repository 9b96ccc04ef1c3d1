//! The results that an attempt starts from, and those that it ends with.

use std::collections::{BTreeMap, BTreeSet};

use executor::{Data, Restored};
use formats::curves::lines::Counting;
use state_machine::{Attempt, Experiment};
use types::{
    AttemptToken, BlobHash, Cause, ConsoleStream, DataUse, ExperimentId, KeptOutputs, Origin,
    RecordBody, Role, SourceTree, TreeEntry, WantedAttempt,
};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::attempt_records::RecordReader;
use crate::records::earlier_outputs::{add_absent, add_losses, resumes};
use crate::records::run::Selection;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::storage::blobs::blocking;
use crate::views::outputs::last_kept;

/// The part of a log, and the number of attempts, in which the first epoch is looked for.
const CONSOLE_START_BYTES: usize = 1 << 20;
const MAX_SEARCHED_ATTEMPTS: usize = 3;
/// How many copies that resumed each other are followed back.
const MAX_CHAIN: usize = 100;

impl Handle {
    /// The outputs of earlier attempts, for an attempt that resumes. One without checkpoints starts in a clean tree.
    ///
    /// # Errors
    /// The experiment cannot be read.
    pub async fn earlier_outputs(
        &self,
        wanted: &WantedAttempt,
    ) -> Result<Option<Restored>, ServiceError> {
        if wanted.spec.policy.checkpoint_directory.is_empty() || wanted.token.attempt == 1 {
            return Ok(None);
        }
        let experiment = self.own_record(wanted.token.experiment).await?;
        let Some((attempt, tree)) = last_outputs(&experiment, wanted.rank, wanted.token.attempt)
        else {
            return Ok(None);
        };
        match self.bring_tree(tree).await {
            Ok((tree, files)) => Ok(Some(Restored {
                tree,
                files,
                attempt,
            })),
            Err(error) => {
                // The checkpoint is enough to continue, and the end of the attempt lists these files again.
                tracing::warn!(token = %wanted.token, %error, "outputs of the previous attempt are unavailable");
                Ok(None)
            }
        }
    }

    /// What an attempt lacks of the work that it continues: that of its earlier attempts, and of the experiments that it waited for.
    ///
    /// # Errors
    /// One of those cannot be read.
    pub async fn missing_results(
        &self,
        wanted: &WantedAttempt,
    ) -> Result<Vec<String>, ServiceError> {
        const MAX_LINES: usize = 16;
        let is_resumed =
            !wanted.spec.policy.checkpoint_directory.is_empty() && wanted.token.attempt > 1;
        let own = is_resumed.then_some((wanted.token.experiment, wanted.token.attempt));
        let mut sources = Vec::from_iter(own);
        for prerequisite in wanted.spec.after.iter() {
            sources.extend(prerequisite.experiments.iter().map(|id| (*id, u32::MAX)));
        }
        let mut all = self.conflicts_of_stages(&wanted.spec.after).await?;
        for (id, before) in sources {
            let mut lines = Vec::new();
            add_losses(&self.own_record(id).await?, before, &mut lines);
            all.extend(
                lines
                    .iter()
                    .map(|line| format!("not kept from {id}, {line}")),
            );
        }
        if all.len() > MAX_LINES {
            all.truncate(MAX_LINES);
            all.push("more was not kept; `muster get ID --list` names it".to_owned());
        }
        Ok(all)
    }

    /// Names the files that one stage replaces of another, unless it had that version as its own input.
    async fn conflicts_of_stages(
        &self,
        after: &[types::Prerequisite],
    ) -> Result<Vec<String>, ServiceError> {
        let (mut lines, mut placed) = (Vec::new(), BTreeMap::new());
        for one in after
            .iter()
            .filter(|one| one.path == "." && after.len() > 1)
        {
            let [id] = one.experiments[..] else { continue };
            let stage = self.own_record(id).await?;
            let Some((_, tree)) = last_outputs(&stage, 0, u32::MAX) else {
                continue;
            };
            // Fetching the outputs reports why they cannot be read.
            let mut files = self.names_in(tree).await.unwrap_or_default();
            files.retain(|path, file| {
                placed
                    .insert(path.clone(), (id, *file))
                    .is_some_and(|(other, earlier)| {
                        earlier != *file
                            && !stage
                                .spec
                                .after
                                .iter()
                                .any(|own| own.experiments.contains(&other))
                    })
            });
            if !files.is_empty() {
                let names = api::abridged(&Vec::from_iter(files.into_keys()));
                lines.push(format!(
                    "several prerequisites wrote {names}; the version of {id} replaces the others"
                ));
            }
        }
        Ok(lines)
    }

    /// The outputs of the experiments that an attempt waited for.
    ///
    /// # Errors
    /// They were deleted, or no reachable node has them.
    pub async fn prerequisite_outputs(
        &self,
        wanted: &WantedAttempt,
    ) -> Result<Vec<Data>, ServiceError> {
        let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
        for prerequisite in wanted.spec.after.iter() {
            for id in prerequisite
                .experiments
                .iter()
                .filter(|id| seen.insert(**id))
            {
                let experiment = self.own_record(*id).await?;
                let last = experiment.attempts.last().map(|last| last.token.attempt);
                let gone = self
                    .inner
                    .consensus
                    .state()
                    .outputs_gone(&experiment, self.cluster_time());
                if let Some(why) = gone.as_ref().filter(|_| !prerequisite.path.is_empty()) {
                    let message = format!("--after {id}: its outputs are gone: {why}");
                    return Err(ServiceError::new(
                        ErrorKind::NotFound,
                        "outputs-gone",
                        message,
                    ));
                }
                let kept = last_outputs(&experiment, 0, u32::MAX)
                    .filter(|(attempt, _)| resumes(&experiment) || Some(*attempt) == last)
                    .filter(|_| gone.is_none());
                let hash = match kept {
                    Some((_, hash)) => hash,
                    None => self.list_left(Vec::new(), Vec::new()).await?.tree,
                };
                let (tree, files) = self.bring_tree(hash).await?;
                let path = match prerequisite.experiments.len() > 1 && !prerequisite.path.is_empty()
                {
                    true => format!("{}/{id}", prerequisite.path),
                    false => prerequisite.path.clone(),
                };
                let name = format!("{}/{id}", Data::PREREQUISITES);
                let used = DataUse {
                    name,
                    version: 0,
                    tree: hash,
                    path,
                };
                all.push(Data { used, tree, files });
            }
        }
        Ok(all)
    }

    /// Stores the outputs and the last checkpoint of an ended attempt. `None` if there is nothing to keep or report.
    ///
    /// # Errors
    /// Its directory cannot be read, or the list cannot be stored: to be tried again.
    pub async fn keep_outputs(
        &self,
        token: &AttemptToken,
        rank: u32,
        cause: &Cause,
    ) -> Result<Option<KeptOutputs>, ServiceError> {
        let left = self
            .executor()
            .left_by(token)
            .await
            .map_err(|error| internal(&error))?;
        let (outputs, mut left_out) = self
            .store_left(token, left.unwrap_or_default(), BTreeMap::new())
            .await;
        let (checkpoint, missing) = self.final_checkpoint(token, cause).await?;
        left_out.extend(
            missing
                .into_iter()
                .filter(|line| !left_out.contains(line))
                .collect::<Vec<_>>(),
        );
        let mut entries = BTreeMap::new();
        add_absent(&mut entries, checkpoint);
        add_absent(&mut entries, outputs);
        let mut new =
            crate::records::outputs::hashes_of(&entries.values().cloned().collect::<Vec<_>>());
        match self.files_of_earlier_attempts(token, rank).await {
            Ok(earlier) => add_absent(&mut entries, earlier),
            Err(error) => left_out.push(format!(
                "outputs of earlier attempts ({error}); see --attempt"
            )),
        }
        if entries.is_empty() && left_out.is_empty() {
            return Ok(None);
        }
        let kept = self
            .list_left(entries.into_values().collect(), left_out)
            .await?;
        new.push(kept.tree);
        if let Err(error) = self.copy_to_storage(&kept.tree, &new).await {
            tracing::warn!(%token, %error, "outputs have one copy only");
        }
        Ok(Some(kept))
    }

    /// The files that an attempt should have resumed with, but that were unavailable at its start.
    async fn files_of_earlier_attempts(
        &self,
        token: &AttemptToken,
        rank: u32,
    ) -> Result<Vec<TreeEntry>, ServiceError> {
        if token.attempt == 1
            || self
                .executor()
                .has_earlier_outputs(token)
                .await
                .map_err(|error| internal(&error))?
        {
            return Ok(Vec::new());
        }
        let experiment = self.own_record(token.experiment).await?;
        let earlier = last_outputs(&experiment, rank, token.attempt);
        let Some((_, tree)) = earlier.filter(|_| resumes(&experiment)) else {
            return Ok(Vec::new());
        };
        let SourceTree::V1 { entries, .. } = self.source_tree(tree, &[]).await?;
        Ok(entries)
    }

    /// The names of the metrics that an attempt continues from its checkpoint. It starts without them if they cannot be read.
    pub async fn earlier_metrics(&self, wanted: &WantedAttempt) -> Vec<String> {
        if wanted.token.attempt == 1 {
            return Vec::new();
        }
        let id = wanted.token.experiment;
        let found = self.entity(id, vec![::tracking::Part::Metrics]).await;
        let found = found
            .inspect_err(|error| tracing::warn!(%id, %error, "names of earlier metrics not read"));
        found
            .into_iter()
            .flatten()
            .flat_map(|run| run.metrics.into_keys())
            .collect()
    }

    /// How earlier attempts counted, which a resumed attempt's own lines do not show.
    pub async fn counting(&self, wanted: &WantedAttempt) -> Counting {
        if wanted.token.attempt == 1 && wanted.spec.begins_from.is_none() {
            return Counting::default();
        }
        self.read_counting(wanted).await.unwrap_or_else(|error| {
            tracing::warn!(token = %wanted.token, %error, "records of earlier attempts not read");
            Counting::default()
        })
    }

    async fn read_counting(&self, wanted: &WantedAttempt) -> Result<Counting, ServiceError> {
        let experiment = self.own_record(wanted.token.experiment).await?;
        let mut counting = Counting::default();
        let first = self.first_of_chain(&experiment).await;
        let attempts = first.iter().chain([&experiment]).flat_map(|one| {
            let ended = one.attempts.iter().filter(|attempt| attempt.end.is_some());
            ended.take(MAX_SEARCHED_ATTEMPTS)
        });
        for attempt in Vec::from_iter(attempts) {
            let console = self.console_start(attempt, wanted.rank).await?;
            // They were validated at submission.
            let patterns = wanted.spec.policy.metric_patterns.iter();
            let patterns = patterns.flat_map(|text| text.parse()).collect();
            counting = blocking(move || {
                counting.read(&console, patterns);
                counting
            })
            .await?;
            if counting.has_epochs() {
                break;
            }
        }

        if wanted.checkpoint.is_some() && wanted.token.attempt > 1 {
            let selection = Selection {
                attempt: None,
                rank: Some(wanted.rank),
            };
            let run = self
                .open_run(experiment.id, None, Some(&experiment), selection)
                .await?;
            for (name, points) in run.summaries().await? {
                counting.follow(name, points.last.step);
            }
        }
        Ok(counting)
    }

    /// The earliest experiment that can still be read, of those whose checkpoints this one continues.
    async fn first_of_chain(&self, experiment: &Experiment) -> Option<Experiment> {
        let mut first = None;
        for _ in 0..MAX_CHAIN {
            let spec = &first.as_ref().unwrap_or(experiment).spec;
            let origin = spec.origin.filter(|_| spec.begins_from.is_some());
            let Some(Origin::Clone(id) | Origin::Rerun(id)) = origin else {
                break;
            };
            match self.own_record(id).await {
                Ok(earlier) => first = Some(earlier),
                // It may have been purged.
                Err(_) => break,
            }
        }
        first
    }

    /// The first [`CONSOLE_START_BYTES`] or so that an ended attempt printed.
    async fn console_start(&self, attempt: &Attempt, rank: u32) -> Result<String, ServiceError> {
        let (mut reader, mut console) = (RecordReader::new(self, (attempt, rank), 0), Vec::new());
        while let Some(piece) = reader
            .next_piece()
            .filter(|_| console.len() < CONSOLE_START_BYTES)
        {
            for record in reader.read(piece).await? {
                if let RecordBody::Console { stream, bytes } = record.body
                    && [ConsoleStream::Stdout, ConsoleStream::Stderr].contains(&stream)
                    && console.len() < CONSOLE_START_BYTES
                {
                    console.extend_from_slice(&bytes);
                }
            }
        }
        Ok(String::from_utf8_lossy(&console).into_owned())
    }

    pub(crate) async fn own_record(&self, id: ExperimentId) -> Result<Experiment, ServiceError> {
        self.record(
            &Caller::node(Role::Viewer),
            &id.to_string(),
            ReadOptions::default(),
        )
        .await
    }
}

/// The number and the output list of the last attempt before `before` that kept anything for this rank.
pub(crate) fn last_outputs(
    experiment: &Experiment,
    rank: u32,
    before: u32,
) -> Option<(u32, BlobHash)> {
    let mut earlier = experiment
        .attempts
        .iter()
        .rev()
        .filter(|attempt| attempt.token.attempt < before);
    earlier.find_map(|attempt| {
        let (_, kept) = last_kept(attempt).find(|(of, kept)| *of == rank && kept.files > 0)?;
        Some((attempt.token.attempt, kept.tree))
    })
}

fn internal(error: &executor::Error) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "outputs", error.to_string())
}
