//! Projects, tags, models, erasure, and the settings of tracking clients.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The environment variables that point the ClearML and MLflow clients at a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClientVariables {
    /// Values by name.
    pub variables: BTreeMap<String, String>,
}

impl ClientVariables {
    /// The path below which a node serves ClearML's files.
    pub const CLEARML_FILES: &str = "/clearml/files";

    /// Stands for the file server in stored URLs.
    pub const CLEARML_STORED_FILES: &str = "muster-files:/";

    /// For the node at `url`, and the holder of `token`.
    #[must_use]
    pub fn new(url: &str, token: &str) -> Self {
        let files = format!("{url}{}", Self::CLEARML_FILES);
        let variables = [
            ("CLEARML_API_HOST", url),
            ("CLEARML_WEB_HOST", url),
            ("CLEARML_FILES_HOST", &files),
            ("CLEARML_API_ACCESS_KEY", "muster"),
            ("CLEARML_API_SECRET_KEY", token),
            // The SDK would otherwise reset the task of the script's previous run.
            ("CLEARML_TASK_NO_REUSE", "1"),
            ("MLFLOW_TRACKING_URI", url),
            ("MLFLOW_TRACKING_TOKEN", token),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            variables: variables.into(),
        }
    }
}

/// Changes to an experiment. An absent field stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EditRequest {
    /// A new name.
    pub name: Option<String>,
    /// A project, which is created if necessary; empty for none.
    pub project: Option<String>,
    /// New notes.
    pub notes: Option<String>,
    /// Tags to set; `null` removes one. A plain label has an empty value.
    pub tags: BTreeMap<String, Option<String>>,
    /// Parameters to set; `null` removes one. Those that a job was submitted with cannot change.
    pub parameters: BTreeMap<String, Option<String>>,
}

/// A project.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProjectView {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Who created it.
    pub user: String,
    /// Its description.
    pub notes: String,
    /// When it was created.
    pub created_at: u64,
    /// Deleted in a tracking client, which can restore it.
    pub archived: bool,
}

/// A model that an experiment logged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedModelView {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
}

/// A name in the model registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ModelView {
    /// Its name.
    pub name: String,
    /// Its description.
    pub notes: String,
    /// Newest first.
    pub versions: Vec<ModelVersionView>,
}

/// A version of a registered model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ModelVersionView {
    /// Its number, from 1.
    pub version: u32,
    /// The aliases that point at it.
    pub aliases: Vec<String>,
    /// The experiment that made it; empty if unknown.
    pub experiment: String,
    /// The attempt that registered it, if the experiment started over afterwards and so shows other results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discarded_attempt: Option<u32>,
    /// Where its files are.
    pub source: String,
    /// Who registered it.
    pub user: String,
    /// When it was registered.
    pub created_at: u64,
}

/// Registers files of an experiment as the next version of a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegisterModelRequest {
    /// The experiment: an id, a unique prefix or a name.
    pub experiment: String,
    /// A file or directory among its outputs.
    pub path: String,
    /// The attempt whose files to take; default: the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u32>,
}

/// Points an alias at a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AliasRequest {
    /// The version; `null` removes the alias.
    pub version: Option<u32>,
}

/// The progress of an erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureView {
    /// The experiment.
    pub experiment: String,
    /// Who erased it.
    pub by: String,
    /// When.
    pub at: u64,
    /// Nodes that still hold data, each with the reason. The leader keeps trying.
    pub pending: Vec<String>,
    /// The runs, executions, logged models and model versions that are erased with it.
    #[serde(default)]
    pub related: Vec<String>,
    /// What the erasure does not cover.
    pub not_reached: Vec<String>,
}

/// A plot that a tracking client reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlotView {
    /// Its title.
    pub title: String,
    /// Its series under that title.
    pub series: String,
    /// Its step.
    pub step: i64,
    /// A Plotly figure as JSON, unchecked.
    pub figure: String,
}
