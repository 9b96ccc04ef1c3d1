//! Importing the history of an MLflow or ClearML server. The command line reads the server, and the node translates its documents.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The kind of server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ImportFormat {
    /// An MLflow tracking server.
    Mlflow,
    /// A ClearML API server.
    Clearml,
}

/// What a document describes, in the order of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ImportKind {
    /// A project, or an experiment of MLflow.
    Project,
    /// A run or task.
    Run,
    /// A logged model.
    Model,
    /// A name in MLflow's registry.
    RegisteredModel,
    /// A version of it.
    ModelVersion,
}

/// A step in the import of one item. Only runs and models need more than the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ImportStep {
    /// Finds or creates the item. Its events and files follow.
    Begin,
    /// Finishes it, unless it refers to items that are not imported yet.
    TryFinish,
    /// Finishes it.
    Finish,
}

/// One item of the source server. Every step can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    /// The kind of server.
    pub format: ImportFormat,
    /// Its URL, without credentials.
    pub server: String,
    /// What the item is.
    pub kind: ImportKind,
    /// What to do.
    pub step: ImportStep,
    /// The id of its project in this cluster.
    pub project: Option<String>,
    /// Changes whenever the document does.
    pub revision: String,
    /// Changes whenever its events do.
    pub events_revision: String,
    /// When finishing: the number of events at the source. Without it, the next import copies them again.
    pub source_events: Option<u64>,
    /// The item, as its server describes it.
    #[schema(value_type = Object)]
    pub document: Value,
}

/// How an item compares with its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ImportState {
    /// It is not finished.
    Incomplete,
    /// It was finished, and the source has changed since.
    Outdated,
    /// This request finished it.
    Imported,
    /// It was finished before.
    Unchanged,
    /// It was created or changed in this cluster, so nothing may be written to it.
    Kept,
}

/// The state of an item after a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportReply {
    /// Its id in this cluster.
    pub id: String,
    /// How it compares with its source.
    pub state: ImportState,
    /// The number of events at the source, unless they still have to be copied.
    pub source_events: Option<u64>,
    /// The number of events that this cluster has.
    pub events: u64,
    /// The sizes of the files that it has, by path.
    pub files: BTreeMap<String, u64>,
    /// What was left out, and why.
    pub skipped: Vec<String>,
}

/// Metric points, console lines, plots or samples of an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportEvents {
    /// The kind of server.
    pub format: ImportFormat,
    /// A run or a model.
    pub kind: ImportKind,
    /// As that server returns them.
    #[schema(value_type = Vec<Object>)]
    pub events: Vec<Value>,
}
