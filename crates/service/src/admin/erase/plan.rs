//! Decides what an erasure deletes, and commits it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::tracking::query::{Field, Query};
use ::tracking::{Change, Edit, Entity, Id, Kind, Part, Status};
use futures::future::join_all;
use state_machine::{ArchiveContent, ClusterState, Command, Erase, NamedBlobs};
use types::codec::{self, Requires};
use types::{Author, BlobHash, SourceTree};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::records::outputs::file_of;
use crate::records::registered::{names_no_run, versions_of};
use crate::replica::index::experiment_in;
use crate::replica::lookup::Subject;
use crate::rpc::propose::small;
use crate::storage::blobs::{blob_error, tree_blobs};

/// Shared files that a report names.
const NAMED_FILES: usize = 10;

/// Blobs, each with a path if it is a file.
type Blobs = BTreeMap<BlobHash, Option<String>>;

impl Handle {
    /// Returns the experiment, and what it shares with others. A repeat changes nothing.
    pub(super) async fn commit_erasure(
        &self,
        author: &Author,
        text: &str,
        reason: String,
    ) -> Result<(Id, Vec<String>), ServiceError> {
        let _one_plan = self.inner.admin.planning_erasure.lock().await;
        let state = self.inner.consensus.state();
        let model_id = text.strip_prefix("m-");
        let text = model_id.unwrap_or(text);
        if let Some(id) = text
            .parse()
            .into_iter()
            .find(|id| state.erasure(*id).is_some())
        {
            return Ok((id, Vec::new()));
        }
        let subject = self.erasable(text, model_id.is_some()).await?;
        let id = subject.id;
        if id.to_string() != text {
            return Err(invalid(&format!(
                "erasing cannot be undone, so it needs the whole id: {id}"
            )));
        }
        if subject.entity.as_ref().is_some_and(|run| {
            run.kind == Kind::Run
                && run.execution.is_none()
                && matches!(run.status, Status::Queued | Status::Running)
        }) {
            return Err(invalid(&format!(
                "{id} has not ended: stop it first (`muster stop {id}`)"
            )));
        }
        let (mut ids, mut not_reached) = self.related(id).await?;
        not_reached.extend(self.evaluated_models(ids.clone()).await?);
        not_reached.extend(self.reached_by_jobs(ids.clone()).await?);
        self.seal_journals_of(&ids).await?;
        let state = self.inner.consensus.state();
        let mut own = self.tracked_blobs(&state, &mut ids).await?;
        own.extend(self.scheduled_blobs(ids.clone()).await?);
        let shared = self.take_shared(&state, &ids, &mut own).await?;
        let manifest = codec::encode(&own.into_keys().collect::<Vec<_>>());
        self.inner
            .blobs
            .exempt_from_reserve(BlobHash::of(&manifest));
        let manifest = self
            .inner
            .blobs
            .put_bytes(manifest.into())
            .await
            .map_err(|error| blob_error(&error))?;
        self.copy_to_storage(&manifest, &[manifest]).await?;
        self.remove_aliases_of(author, ids.clone()).await?;
        if let Some(run) = subject.entity.filter(|run| run.execution.is_none()) {
            self.note_removal(author, &run, "erased").await?;
        }
        let erase = Erase {
            level: Requires,
            experiment: id,
            related: ids.split_off(1),
            manifest,
            shared: shared.len() as u64,
            reason,
        };
        self.propose(author, None, small(Command::Erase(erase))?)
            .await?;
        not_reached.extend(describe_shared(shared));
        Ok((id, not_reached))
    }

    /// An experiment, or a model that belongs to none.
    async fn erasable(&self, text: &str, is_model: bool) -> Result<Subject, ServiceError> {
        if let Ok(id) = text.parse()
            && let Some(model) = self
                .with_index(move |index, _| index.entity(id, &Entity::origin_parts()))
                .await?
            && model.kind == Kind::Model
        {
            if let Some(run) = model.parent {
                return Err(invalid(&format!(
                    "the model {id} is a result of {run}, and is erased with that (`muster delete {run}`)"
                )));
            }
            return Ok(Subject {
                id,
                entity: Some(model),
                experiment: None,
            });
        }
        if is_model {
            return Err(invalid(&format!("there is no model m-{text}")));
        }
        self.find_subject(text, Entity::origin_parts()).await
    }

    /// The points in journals become segments, which the plan then lists.
    async fn seal_journals_of(&self, ids: &[Id]) -> Result<(), ServiceError> {
        let writers = self.with_index(|index, _| index.writers()).await?;
        let seals = writers
            .iter()
            .filter(|(id, _)| ids.contains(id))
            .map(|(id, writer)| self.close_journal_on(writer, *id));
        for error in join_all(seals.collect::<Vec<_>>())
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            tracing::debug!(%error, "a journal is discarded when its node erases");
        }
        Ok(())
    }

    /// The run, the runs that it started, their logged models and their registered versions; and what is derived from them and stays.
    async fn related(&self, id: Id) -> Result<(Vec<Id>, Vec<String>), ServiceError> {
        let found = self.with_index(move |index, _| {
            let root = index.entity(id, &Entity::origin_parts())?;
            let (mut ids, mut others, mut done) = (vec![id], BTreeSet::new(), 0);
            while let Some(parent) = ids.get(done).copied() {
                done += 1;
                let children = |kind| {
                    index.all(
                        &Query::all(kind, vec![Field::Parent.equals(parent)])
                            .with(Entity::origin_parts()),
                    )
                };
                let is_own = |run: &Entity| root.as_ref().is_some_and(|root| run.is_part_of(root));
                let (own, derived): (Vec<_>, Vec<_>) =
                    children(Kind::Run)?.into_iter().partition(is_own);
                others.extend(derived.into_iter().map(|run| run.id.to_string()));
                let entities = [
                    own,
                    children(Kind::Model)?,
                    index.all(&versions_of(parent))?,
                ]
                .concat();
                for id in entities
                    .iter()
                    .map(|entity| entity.id)
                    .chain(index.removed_naming(parent)?)
                {
                    if !ids.contains(&id) {
                        ids.push(id);
                    }
                }
            }
            let created = Field::Attribute(Entity::CREATED_BY.to_owned()).equals(id);
            // A version of another run's files belongs to that run. Prompts and external models belong to none.
            let versions =
                Query::all(Kind::ModelVersion, vec![created.clone()]).with(Part::metadata());
            for version in index.all(&versions)? {
                ids.extend(
                    (names_no_run(&version) && !ids.contains(&version.id)).then_some(version.id),
                );
            }
            for kind in [Kind::Run, Kind::Model] {
                let made = index
                    .all(&Query::all(kind, vec![created.clone()]))?
                    .into_iter();
                others.extend(
                    made.filter(|one| !ids.contains(&one.id))
                        .map(|one| one.id.to_string()),
                );
            }
            Ok((ids, others))
        });
        let (ids, others) = found.await?;
        let others = (!others.is_empty()).then(|| {
            format!(
                "experiments and models that were made from it: {}",
                Vec::from_iter(others).join(", ")
            )
        });
        Ok((ids, Vec::from_iter(others)))
    }

    /// Names the other runs that the jobs among these wrote to, and what they submitted.
    async fn reached_by_jobs(&self, ids: Vec<Id>) -> Result<Vec<String>, ServiceError> {
        const LINKS: [(&str, &str); 2] = [
            (
                Entity::LOGGED_TO,
                "what it logged to other runs, which `muster delete` can erase too",
            ),
            (Entity::SUBMITTED, "what it submitted"),
        ];
        self.with_index(move |index, _| {
            let mut lines = Vec::new();
            for (prefix, description) in LINKS {
                let mut linked = BTreeSet::new();
                for id in &ids {
                    let job = index.entity(*id, &[Part::Attributes(prefix.to_owned())])?;
                    let others = job.iter().flat_map(|job| job.attributes_under(prefix));
                    linked.extend(others.map(|(name, _)| name.to_owned()));
                }
                linked.retain(|name| ids.iter().all(|id| id.to_string() != *name));
                let linked = Vec::from_iter(linked).join(", ");
                lines.extend((!linked.is_empty()).then(|| format!("{description}: {linked}")));
            }
            Ok(lines)
        })
        .await
    }

    /// Names the models of other runs that have metrics from these.
    async fn evaluated_models(&self, ids: Vec<Id>) -> Result<Option<String>, ServiceError> {
        self.refresh_metrics(None).await?;
        let found = self.with_index(move |index, _| {
            let models = ids
                .iter()
                .map(|id| index.evaluated_by(*id))
                .collect::<Result<Vec<_>, _>>()?;
            let others = models
                .into_iter()
                .flatten()
                .filter(|model| !ids.contains(model));
            Ok(others
                .map(|model| format!("m-{model}"))
                .collect::<BTreeSet<_>>())
        });
        let models = Vec::from_iter(found.await?);
        Ok((!models.is_empty()).then(|| {
            format!(
                "the metrics that it logged for other runs' models: {}",
                models.join(", ")
            )
        }))
    }

    /// Every blob that a change of `ids` ever referenced, replaced files included. Adds the executions to `ids`.
    async fn tracked_blobs(
        &self,
        state: &ClusterState,
        ids: &mut Vec<Id>,
    ) -> Result<Blobs, ServiceError> {
        let mut blobs = Blobs::new();
        let mut add = |changes: Vec<Arc<Change>>| {
            for change in changes {
                if !ids.contains(&change.id) {
                    continue;
                }
                for edit in &change.edits {
                    match edit {
                        Edit::Execution(Some(execution)) if !ids.contains(execution) => {
                            ids.push(*execution)
                        }
                        Edit::File(path, Some(file)) => {
                            drop(blobs.insert(file.hash, Some(path.clone())))
                        }
                        Edit::Segment(hash) => drop(blobs.insert(*hash, None)),
                        _ => {}
                    }
                }
            }
        };
        for archive in state.change_archives() {
            if let ArchiveContent::Changes { entries, .. } =
                self.read_archive(&archive.name).await?
            {
                add(entries);
            }
        }
        add(state.changes_after(0));
        Ok(blobs)
    }

    /// The code, environment, records and outputs of the scheduled experiments among `ids`. Data sets are not theirs.
    async fn scheduled_blobs(&self, ids: Vec<Id>) -> Result<Blobs, ServiceError> {
        let found = self.with_index(move |index, state| {
            ids.iter()
                .map(|id| experiment_in(index, state, *id))
                .collect::<Result<Vec<_>, _>>()
        });
        let mut named = NamedBlobs::default();
        for experiment in found.await?.into_iter().flatten() {
            named.add_experiment(&experiment, true);
            named
                .trees
                .retain(|tree| experiment.spec.data.iter().all(|data| data.tree != *tree));
        }
        let mut blobs: Blobs = named
            .others
            .iter()
            .chain(&named.trees)
            .map(|hash| (*hash, None))
            .collect();
        for hash in named.trees {
            let Some(tree) = self.tree_unless_lost(hash).await? else {
                continue;
            };
            blobs.extend(tree_blobs(&tree).into_iter().map(|hash| (hash, None)));
            let SourceTree::V1 { entries, .. } = tree;
            blobs.extend(
                entries
                    .into_iter()
                    .filter_map(|entry| Some((file_of(&entry)?.0, Some(entry.path)))),
            );
        }
        Ok(blobs)
    }

    /// Moves the blobs that anything else references out of `own`.
    async fn take_shared(
        &self,
        state: &ClusterState,
        ids: &[Id],
        own: &mut Blobs,
    ) -> Result<Vec<Option<String>>, ServiceError> {
        let time = self.cluster_time();
        let mut others = NamedBlobs::default();
        let mut add = |experiment: &state_machine::Experiment| {
            if !ids.contains(&experiment.id) && state.erasure(experiment.id).is_none() {
                others.add_experiment(experiment, state.outputs_gone(experiment, time).is_none());
            }
        };
        for archive in state.experiment_archives() {
            if let ArchiveContent::Experiments { entries, .. } =
                self.read_archive(&archive.name).await?
            {
                entries.iter().for_each(|experiment| add(experiment));
            }
        }
        state.experiments().for_each(|experiment| add(experiment));
        others.trees.extend(
            state
                .data_sets()
                .flat_map(|(_, set)| &set.versions)
                .map(|version| version.tree),
        );
        let except = ids.to_vec();
        others.others.extend(
            self.with_index(move |index, _| index.blobs(&except))
                .await?,
        );
        let mut shared: Vec<_> = others
            .others
            .iter()
            .chain(&others.trees)
            .filter_map(|hash| own.remove(hash))
            .collect();
        for hash in others.trees {
            if own.is_empty() {
                break;
            }
            let files = self.tree_unless_lost(hash).await?.as_ref().map(tree_blobs);
            shared.extend(files.iter().flatten().filter_map(|hash| own.remove(hash)));
        }
        Ok(shared)
    }

    /// A file list; none if it is on no member. While any member is down, that cannot be known: the only copy may be there.
    async fn tree_unless_lost(&self, hash: BlobHash) -> Result<Option<SourceTree>, ServiceError> {
        self.inner.blobs.exempt_from_reserve(hash);
        match self.source_tree(hash, &[]).await {
            Err(error) if error.code == "blobs-missing" => {}
            found => return found.map(Some),
        }
        for (node, facts) in self.member_facts() {
            if node != *self.node_id() && self.bulk_stream(&node).await.is_err() {
                let message = format!(
                    "nothing was erased: a list of files may be on node {}, which does not answer",
                    facts.name
                );
                return Err(
                    ServiceError::new(ErrorKind::Conflict, "blobs-missing", message)
                        .hint("start that node, or remove it"),
                );
            }
        }
        Ok(None)
    }
}

fn describe_shared(shared: Vec<Option<String>>) -> Option<String> {
    let count = shared.len();
    let paths: BTreeSet<String> = shared.into_iter().flatten().collect();
    let mut named: Vec<_> = paths.iter().take(NAMED_FILES).cloned().collect();
    named.extend((count > named.len()).then(|| {
        format!(
            "{} other files, file lists or package lists",
            count - named.len()
        )
    }));
    (count > 0).then(|| {
        format!(
            "content that other experiments or data sets also have: {}",
            named.join(", ")
        )
    })
}
