//! `muster purge`: deletes a job's outputs and the files that clients uploaded, except those of registered models.

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Id, Kind, Part};
use api::{Answer, ExperimentSummary};
use state_machine::{Command, PurgeOutputs, Target, Track};
use types::codec::{Requires, Since};
use types::{Author, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;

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
        let id = subject.id;
        if let Some(job) = &subject.experiment {
            self.refuse_foreign(author, job.id)?;
            self.refuse_registered(id).await?;
            let purge = PurgeOutputs {
                experiment: job.id,
                reason,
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
            self.remove_uploads(author, id).await?;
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

    async fn remove_uploads(&self, author: &Author, id: Id) -> Result<(), ServiceError> {
        let found = self.with_index(move |index, _| {
            let parts = vec![Part::Files(String::new())];
            let run = index.entity(id, &parts)?;
            let models =
                index.all(&Query::all(Kind::Model, vec![Field::Parent.equals(id)]).with(parts))?;
            Ok(run.into_iter().chain(models).collect::<Vec<_>>())
        });
        for entity in found.await? {
            let versions = self.versions_here(entity.id).await?;
            let paths = entity
                .files
                .into_keys()
                .filter(|path| versions.naming(path).is_none());
            let edits: Vec<_> = paths.map(|path| Edit::File(path, None)).collect();
            for edits in edits.chunks(BATCH) {
                let track = Track {
                    level: Requires,
                    target: Target::Any(entity.id),
                    edits: edits.to_vec(),
                    audited: true,
                    submit: None,
                    detail: Since(if self.data_level() >= 9 {
                        format!("{} uploaded files purged", edits.len())
                    } else {
                        String::new()
                    }),
                };
                self.propose(author, None, Command::Track(Box::new(track)))
                    .await?;
            }
        }
        Ok(())
    }
}
