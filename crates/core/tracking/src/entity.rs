//! An entity: the result of applying its changes in order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{BlobHash, NodeId, Timestamp};

use crate::Id;

/// What an entity is. Stored: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// An experiment, whether muster or a tracking client started it.
    #[default]
    Run,
    /// A named set of runs.
    Project,
    /// Model files; the parent is the run that made them.
    Model,
    /// A name in the model registry.
    RegisteredModel,
    /// A numbered version; the parent is its registered model.
    ModelVersion,
    /// The settings for tasks that ClearML clients put into a queue.
    Queue,
    /// A `clearml-agent` process.
    Worker,
}

impl Kind {
    /// Every kind, in stored order.
    pub const ALL: [Self; 7] = [
        Self::Run,
        Self::Project,
        Self::Model,
        Self::RegisteredModel,
        Self::ModelVersion,
        Self::Queue,
        Self::Worker,
    ];

    /// Whether no two entities of this kind may have the same name.
    #[must_use]
    pub const fn has_unique_names(self) -> bool {
        !matches!(self, Self::Run | Self::Model | Self::ModelVersion)
    }

    /// Its name in messages.
    #[must_use]
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Run => "experiment",
            Self::Project => "project",
            Self::Model => "model",
            Self::RegisteredModel => "registered model",
            Self::ModelVersion => "model version",
            Self::Queue => "queue",
            Self::Worker => "worker",
        }
    }
}

/// The state of a run, model or worker. Stored: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// Not started, and editable.
    #[default]
    Draft,
    /// Waiting for a node or an agent.
    Queued,
    /// Started.
    Running,
    /// Succeeded.
    Finished,
    /// Failed.
    Failed,
    /// Stopped on request.
    Stopped,
    /// Its process stopped reporting. It becomes `Running` if the process reports again.
    Lost,
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 7] = [
        Self::Draft,
        Self::Queued,
        Self::Running,
        Self::Finished,
        Self::Failed,
        Self::Stopped,
        Self::Lost,
    ];

    /// Its name in `muster ls`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Finished => "finished",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
            Self::Lost => "lost",
        }
    }

    /// Whether the run has reported its end.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Finished | Self::Failed | Self::Stopped)
    }
}

/// One value of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// The step, as the run counts.
    pub step: i64,
    /// The time, by the client's clock.
    pub at: Timestamp,
    /// `f64::to_bits` of the value.
    pub bits: u64,
}

impl Sample {
    /// Orders the values of one step and time. NaN is just below zero, because MLflow stores it as zero.
    #[must_use]
    pub const fn tie_rank(self) -> i64 {
        match self.bits.cast_signed() {
            _ if f64::from_bits(self.bits).is_nan() => 0,
            bits @ ..0 => bits ^ i64::MAX,
            bits => bits + 1,
        }
    }

    /// The value.
    #[must_use]
    pub const fn value(&self) -> f64 {
        f64::from_bits(self.bits)
    }
}

/// The latest, least and greatest value of a metric. Merging is idempotent and commutative, so summaries may arrive
/// from several nodes in any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The sample with the highest step; ties go to the later time, then to the greater value.
    pub last: Sample,
    /// Bits of the least value. NaN only if every value is NaN.
    pub min_bits: u64,
    /// Bits of the greatest value, likewise.
    pub max_bits: u64,
}

impl Summary {
    /// The summary of one sample.
    #[must_use]
    pub const fn of(last: Sample) -> Self {
        Self {
            last,
            min_bits: last.bits,
            max_bits: last.bits,
        }
    }

    /// The least value.
    #[must_use]
    pub const fn min(&self) -> f64 {
        f64::from_bits(self.min_bits)
    }

    /// The greatest value.
    #[must_use]
    pub const fn max(&self) -> f64 {
        f64::from_bits(self.max_bits)
    }

    /// Adds the samples that `other` summarizes.
    pub fn merge(&mut self, other: &Self) {
        let (own, new) = (self.last, other.last);
        if (new.step, new.at, new.tie_rank()) > (own.step, own.at, own.tie_rank()) {
            self.last = new;
        }
        self.min_bits = self.min().min(other.min()).to_bits();
        self.max_bits = self.max().max(other.max()).to_bits();
    }

    /// Merges `sample` into the summary called `name`.
    pub fn add_to(summaries: &mut BTreeMap<String, Self>, name: &str, sample: Sample) {
        match summaries.get_mut(name) {
            Some(known) => known.merge(&Self::of(sample)),
            None => drop(summaries.insert(name.to_owned(), Self::of(sample))),
        }
    }
}

/// An uploaded file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its blob.
    pub hash: BlobHash,
    /// Its size.
    pub bytes: u64,
}

/// A collection of an entity. A read loads only the parts that it names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// [`Entity::parameters`].
    Parameters,
    /// [`Entity::tags`].
    Tags,
    /// [`Entity::attributes`] whose names start with this text.
    Attributes(String),
    /// [`Entity::metrics`].
    Metrics,
    /// [`Entity::files`] whose paths start with this text.
    Files(String),
    /// [`Entity::segments`] and [`Entity::writers`].
    Events,
}

impl Part {
    /// Parameters, tags and all attributes.
    #[must_use]
    pub fn metadata() -> Vec<Self> {
        vec![
            Self::Parameters,
            Self::Tags,
            Self::Attributes(String::new()),
        ]
    }

    /// The metadata and the metric summaries.
    #[must_use]
    pub fn details() -> Vec<Self> {
        let mut parts = Self::metadata();
        parts.push(Self::Metrics);
        parts
    }
}

/// A run, project, model or other tracked thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entity {
    /// Its id.
    pub id: Id,
    /// What it is.
    pub kind: Kind,
    /// Counts its changes. 0 for a scheduled experiment that was never edited.
    pub revision: u32,
    /// Its name.
    pub name: String,
    /// Its owner.
    pub user: String,
    /// Free text.
    pub notes: String,
    /// Its project; none for the default project.
    pub project: Option<Id>,
    /// The entity that it belongs to or was made from.
    pub parent: Option<Id>,
    /// The scheduled experiment that runs it. Usually the same id; a task that is enqueued again gets a new one.
    pub execution: Option<Id>,
    /// Its state.
    pub status: Status,
    /// Archived or deleted in a tracking client, which can restore it.
    pub archived: bool,
    /// When it was created.
    pub created: Timestamp,
    /// When it last changed.
    pub updated: Timestamp,
    /// When its content last changed, if only [annotations](crate::Edit::is_annotation) have changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_updated: Option<Timestamp>,
    /// When it started.
    pub started: Option<Timestamp>,
    /// When it ended.
    pub ended: Option<Timestamp>,
    /// Hyperparameters.
    pub parameters: BTreeMap<String, String>,
    /// Tags; a plain label has an empty value.
    pub tags: BTreeMap<String, String>,
    /// Whatever else a client stores.
    pub attributes: BTreeMap<String, String>,
    /// Metric summaries.
    pub metrics: BTreeMap<String, Summary>,
    /// Files by path.
    pub files: BTreeMap<String, File>,
    /// Blobs of [`crate::events`], oldest first.
    pub segments: Vec<BlobHash>,
    /// Nodes that may hold events which are in no segment yet.
    pub writers: Vec<NodeId>,
}

impl Entity {
    /// Whether this run was started by its parent, which is `root` or a part of it. A clone or a pipeline's step has a parent too, but a
    /// life of its own. Both must be loaded with [`Self::origin_parts`].
    #[must_use]
    pub fn is_part_of(&self, root: &Self) -> bool {
        // ClearML's parents mostly say what a task was cloned or derived from.
        let is_started_by_parent = self.attribute(Self::CLIENT) != "clearml"
            || self
                .parent
                .is_some_and(|parent| parent.to_string() == self.attribute(Self::CREATED_BY));
        // MLflow lets a later run name a job as its parent. The end of a run with its own status is not that of its job.
        let is_later = self.attribute(Self::CLIENT) == "mlflow"
            && root.execution.is_some()
            && (root.attributes.contains_key(Self::OWN_STATUS)
                || root.ended.is_some_and(|end| self.created > end))
            && self.attribute(Self::CREATED_BY) != root.id.to_string();
        is_started_by_parent
            && !is_later
            && self.user == root.user
            && self.execution.is_none()
            && self.status != Status::Draft
            && self.attribute(Self::QUEUE).is_empty()
    }

    /// The attributes that say how a run came to be.
    #[must_use]
    pub fn origin_parts() -> Vec<Part> {
        [
            Self::QUEUE,
            Self::CLIENT,
            Self::CREATED_BY,
            Self::OWN_STATUS,
        ]
        .map(|name| Part::Attributes(name.to_owned()))
        .into()
    }

    /// Attribute: the tracking client that reports for it, `mlflow` or `clearml`.
    pub const CLIENT: &str = "client";
    /// Attribute: the queue in which it waits or waited.
    pub const QUEUE: &str = "queue";
    /// Attribute: present once an agent has taken it from a queue; counts how often it was requeued.
    pub const REQUEUES: &str = "requeues";
    /// Attribute: the jobs that executed it before it was enqueued again, each followed by a space.
    pub const EARLIER_JOBS: &str = "earlier_jobs";
    /// Prefix of the attributes in which ClearML records the code and packages, each as JSON.
    pub const SCRIPT: &str = "clearml/script/";
    /// Attribute: the packages that a ClearML task's job installed after its checkout, as lines of `name==version`.
    pub const INSTALLED: &str = "installed";
    /// Attribute: what a change replaced, with the old and new values. The audit log shows it with that change's entry.
    pub const REPLACED: &str = "replaced";
    /// Attribute: present once a result was changed after the run's end.
    pub const EDITED: &str = "edited";
    /// Attribute: present while a job's own run has the status that its client gave it, and does not follow the job's.
    pub const OWN_STATUS: &str = "own_status";
    /// Prefix of a job's attributes that name the runs to which it logged, other than its own and its children.
    pub const LOGGED_TO: &str = "logged_to/";
    /// Prefix of a job's attributes that name the experiments, sweeps and data sets that it submitted.
    pub const SUBMITTED: &str = "submitted/";
    /// What follows [`Self::SUBMITTED`] once a job has registered a model, moved an alias, or changed a model that it did not create.
    pub const REGISTRY_CHANGES: &str = "changes to the model registry";
    /// Prefix of a job's attributes: the id of a run or model that it created follows. The value is `purged` or `erased`.
    pub const REMOVED: &str = "removed/";
    /// Attribute: the job that created it.
    pub const CREATED_BY: &str = "created_by";
    /// Attribute: the job that created it, once a later attempt of that job has logged to it. A model lists every job whose later
    /// attempt has evaluated it again, with spaces between them. It is loaded with the events.
    pub const CONTINUED_BY: &str = "continued_by";
    /// Attribute: the number of the last attempt that changed a parameter of an earlier one. It is loaded with the events.
    pub const PARAMETERS_CHANGED_IN: &str = "parameters_changed_in";
    /// Prefix of a job's attributes that name the tags which it gave to its own run.
    pub const JOB_TAG: &str = "job_tag/";
    /// Prefix of the tags that were set aside when a job started over.
    pub const EARLIER: &str = "earlier/";
    /// Tag of a run or model: the number of the attempt that created it, once its job has started over.
    pub const DISCARDED_ATTEMPT: &str = "muster.discarded_attempt";
    /// Attribute: the first point, plot or sample that a client sent and that could not be recorded.
    pub const DROPPED: &str = "dropped";
    /// Attribute: why it has its status.
    pub const REASON: &str = "reason";

    /// Prefix of the attributes that an import sets.
    pub const IMPORTED: &str = "imported/";
    /// Attribute: the server from which it was imported.
    pub const SOURCE_SERVER: &str = "imported/server";
    /// Attribute: its id there, by which it can also be found.
    pub const SOURCE_ID: &str = "imported/id";
    /// Prefix of a project's attributes that map the id of each imported project that joined it to that one's server.
    pub const JOINED: &str = "imported/joined/";
    /// Attribute: present once its import is finished; identifies the source's document.
    pub const SOURCE_REVISION: &str = "imported/revision";
    /// Prefix of a registered model's attributes that map an alias to a version.
    pub const ALIAS: &str = "alias/";
    /// Attribute that sets [`Self::user`].
    pub const SOURCE_USER: &str = "imported/user";
    /// Attribute that sets [`Self::created`].
    pub const SOURCE_CREATED: &str = "imported/created";
    /// Attribute that sets [`Self::updated`], until the next change.
    pub const SOURCE_UPDATED: &str = "imported/updated";

    /// The update time that tracking clients see. They take the latest run or version by it.
    #[must_use]
    pub fn last_update(&self) -> Timestamp {
        self.content_updated.unwrap_or(self.updated)
    }

    /// Whether an import has begun to copy it and is not done. It must be loaded with [`Self::IMPORTED`].
    #[must_use]
    pub fn is_being_imported(&self) -> bool {
        self.attributes.contains_key(Self::SOURCE_ID)
            && !self.attributes.contains_key(Self::SOURCE_REVISION)
    }

    /// An attribute, or the empty text.
    #[must_use]
    pub fn attribute(&self, name: &str) -> &str {
        self.attributes.get(name).map_or("", String::as_str)
    }

    /// The attributes whose names start with `prefix`, without it.
    pub fn attributes_under<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.attributes.iter();
        all.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    /// An upper estimate of its size as JSON.
    #[must_use]
    pub fn size(&self) -> usize {
        let texts = self
            .parameters
            .iter()
            .chain(&self.tags)
            .chain(&self.attributes);
        let texts = texts.map(|(name, value)| name.len() + value.len() * 5 / 4 + 8);
        let named = self
            .metrics
            .keys()
            .chain(self.files.keys())
            .map(|name| name.len() + 150);
        600 + self.notes.len() + texts.chain(named).sum::<usize>() + 70 * self.segments.len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn summary(samples: &[(i64, u64, f64)]) -> Summary {
        let mut all = BTreeMap::new();
        for (step, at, value) in samples {
            let (step, at, bits) = (*step, Timestamp(*at), value.to_bits());
            Summary::add_to(&mut all, "loss", Sample { step, at, bits });
        }
        all["loss"]
    }

    #[test]
    fn a_nan_is_the_last_value_but_never_an_extreme() {
        let summary = summary(&[(0, 0, 2.0), (2, 0, f64::NAN), (1, 9, 1.0)]);
        assert!(summary.last.value().is_nan());
        assert_eq!((summary.min(), summary.max()), (1.0, 2.0));
    }

    proptest! {
        #[test]
        fn order_and_repeats_do_not_change_a_summary(samples in prop::collection::vec((0..4_i64, 0..4_u64, 1.0..9.0), 1..12)) {
            let twice: Vec<_> = samples.iter().rev().chain(&samples).copied().collect();
            prop_assert_eq!(summary(&samples), summary(&twice));
        }
    }
}
