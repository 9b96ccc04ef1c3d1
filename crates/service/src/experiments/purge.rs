//! `muster purge`: deletes a job's outputs and the files that clients uploaded, except those of registered models.

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Status};
use api::{Answer, ExperimentSummary};
use state_machine::{Attempt, Command, PurgeOutputs, Target, Track};
use types::codec::{Requires, Since};
use types::{Author, BlobHash, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;
use crate::storage::blobs::tree_blobs;

/// Files that one log entry removes.
const BATCH: usize = 200;

impl Handle {
    pub(super) async fn execute_purge(
        &self,
        author: &Author,
        request: RequestId,
        text: &str,
        reason: String,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let subject = self.find_subject(text, Vec::new()).await?;
        let (id, mut purged) = (subject.id, Vec::new());
        if let Some(job) = &subject.experiment {
            self.refuse_foreign(author, job.id)?;
            self.refuse_registered(id).await?;
            for (_, kept) in job.attempts.iter().flat_map(Attempt::kept) {
                self.inner.blobs.exempt_from_reserve(kept.tree);
                // Files whose list cannot be read now are collected within a day.
                if let Ok(tree) = self.source_tree(kept.tree, &[]).await {
                    purged.extend(tree_blobs(&tree));
                }
            }
            let purge = PurgeOutputs {
                experiment: job.id,
                reason: reason.clone(),
            };
            self.propose(author, Some(request), Command::PurgeOutputs(purge))
                .await?;
        }
        if let Some(run) = subject.entity {
            if author.role != Role::Admin && author.user != run.user {
                let error = ServiceError::new(
                    ErrorKind::Forbidden,
                    "not-allowed",
                    format!("{id} belongs to {}", run.user),
                );
                return Err(error.hint("ask its owner or an administrator"));
            }
            if run.execution.is_none() && run.ended.is_none() && !run.status.is_final() {
                return Err(invalid(&format!(
                    "{id} has not ended: stop it first (`muster stop {id}`)"
                )));
            }
            purged.extend(self.remove_uploads(author, id, &reason).await?);
        }
        if !purged.is_empty() {
            self.release_blobs(purged).await;
        }
        let answer = self
            .read_experiment(&id.to_string(), ReadOptions::default())
            .await?;
        Ok(Answer {
            index: answer.index,
            age_ms: 0,
            body: answer.body.summary,
        })
    }

    /// Tells the job that created a run or model that its results are no longer complete, so that it cannot be verified without them.
    pub(crate) async fn note_removal(
        &self,
        author: &Author,
        entity: &Entity,
        how: &str,
    ) -> Result<(), ServiceError> {
        let Ok(job) = entity.attribute(Entity::CREATED_BY).parse() else {
            return Ok(());
        };
        if self.data_level() < 9 || self.entity(job, Vec::new()).await?.is_none() {
            return Ok(());
        }
        let track = Track {
            level: Requires,
            target: Target::Any(job),
            edits: vec![Edit::attribute(
                format!("{}{}", Entity::REMOVED, entity.id),
                how,
            )],
            audited: true,
            submit: None,
            detail: Since(format!("{}, which it created, is {how}", entity.id)),
        };
        let command = Command::Track(Box::new(track));
        self.propose(author, None, command).await.map(drop)
    }

    /// Removes the uploads of a run, of the ended runs that it started, and of their models. Returns their blobs.
    async fn remove_uploads(
        &self,
        author: &Author,
        id: Id,
        reason: &str,
    ) -> Result<Vec<BlobHash>, ServiceError> {
        let found = self.with_index(move |index, _| {
            let parts = [vec![Part::Files(String::new())], Entity::origin_parts()].concat();
            let (mut found, mut done) = (Vec::from_iter(index.entity(id, &parts)?), 0);
            while let Some(parent) = found.get(done).map(|entity| entity.id) {
                done += 1;
                let children = |kind| {
                    index.all(
                        &Query::all(kind, vec![Field::Parent.equals(parent)]).with(parts.clone()),
                    )
                };
                let runs = children(Kind::Run)?
                    .into_iter()
                    .filter(|run| run.is_part_of(&found[0]) && run.status != Status::Running);
                for child in Vec::from_iter(runs)
                    .into_iter()
                    .chain(children(Kind::Model)?)
                {
                    if found.iter().all(|known| known.id != child.id) {
                        found.push(child);
                    }
                }
            }
            Ok(found)
        });
        let separator = if reason.is_empty() { "" } else { ": " };
        let mut purged = Vec::new();
        for mut entity in found.await? {
            let versions = self.versions_here(entity.id).await?;
            entity
                .files
                .retain(|path, _| versions.naming(path).is_none());
            if !entity.files.is_empty() && entity.attribute(Entity::CREATED_BY) != id.to_string() {
                self.note_removal(author, &entity, "purged").await?;
            }
            purged.extend(entity.files.values().map(|file| file.hash));
            let paths = entity.files.into_keys();
            let edits: Vec<_> = paths.map(|path| Edit::File(path, None)).collect();
            for edits in edits.chunks(BATCH) {
                let track = Track {
                    level: Requires,
                    target: Target::Any(entity.id),
                    edits: edits.to_vec(),
                    audited: true,
                    submit: None,
                    detail: Since(if self.data_level() >= 9 {
                        format!("{} uploaded files purged{separator}{reason}", edits.len())
                    } else {
                        String::new()
                    }),
                };
                self.propose(author, None, Command::Track(Box::new(track)))
                    .await?;
            }
        }
        Ok(purged)
    }
}
