//! Changes of entities, as the log and its archives store them.

use serde::{Deserialize, Serialize};
use types::{BlobHash, LogIndex, NodeId, Timestamp, validate_tree_path};

use crate::{Entity, File, Id, Kind, Status, Summary};

/// Longest name of an entity, parameter, tag, attribute or metric.
pub(crate) const MAX_NAME_BYTES: usize = 1_024;
/// Longest value. ClearML sends diffs of up to 500 kB; a request between nodes holds 1 MiB.
const MAX_VALUE_BYTES: usize = 768 << 10;

/// A collection of named texts. Stored: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Section {
    /// [`crate::Entity::parameters`].
    Parameter,
    /// [`crate::Entity::tags`].
    Tag,
    /// [`crate::Entity::attributes`].
    Attribute,
}

/// One step of a change. Stored: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edit {
    /// Sets the name.
    Name(String),
    /// Sets the notes.
    Notes(String),
    /// Sets the project.
    Project(Option<Id>),
    /// Sets the parent.
    Parent(Option<Id>),
    /// Sets the experiment that runs it.
    Execution(Option<Id>),
    /// Sets the status.
    Status(Status),
    /// Sets the start time.
    Started(Option<Timestamp>),
    /// Sets the end time.
    Ended(Option<Timestamp>),
    /// Archives or restores it.
    Archived(bool),
    /// Sets a named text, or removes it.
    Set(Section, String, Option<String>),
    /// Adds or replaces a file, or removes it.
    File(String, Option<File>),
    /// Merges a summary into a metric.
    Metric(String, Summary),
    /// Adds a blob of events.
    Segment(BlobHash),
    /// A node starts or stops holding events.
    Writer(NodeId, bool),
    /// Removes all metrics and events.
    ClearEvents,
    /// Removes the entity and frees its name. Its earlier changes remain stored.
    Remove,
}

/// An edit is out of bounds.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum EditError {
    /// A name is empty, too long or has control characters.
    #[error("invalid name {0:?}: use 1 to {MAX_NAME_BYTES} bytes without control characters")]
    Name(String),
    /// A value is too long.
    #[error(
        "the value of {0:?} has {1} bytes, over the limit of {MAX_VALUE_BYTES}: upload it as a file"
    )]
    Value(String, usize),
    /// A path could leave its directory.
    #[error("invalid file path {0:?}: use a relative path without empty, `.` or `..` parts")]
    Path(String),
}

pub(crate) fn check_name(name: &str) -> Result<(), EditError> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return Err(EditError::Name(name.chars().take(80).collect()));
    }
    Ok(())
}

fn check_value(name: &str, value: &str) -> Result<(), EditError> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(EditError::Value(name.to_owned(), value.len()));
    }
    Ok(())
}

impl Edit {
    /// Sets a parameter.
    pub fn parameter(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self::Set(Section::Parameter, name.into(), Some(value.into()))
    }

    /// Sets a tag.
    pub fn tag(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self::Set(Section::Tag, name.into(), Some(value.into()))
    }

    /// Sets an attribute.
    pub fn attribute(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self::Set(Section::Attribute, name.into(), Some(value.into()))
    }

    /// Removes a named text.
    pub fn unset(section: Section, name: impl Into<String>) -> Self {
        Self::Set(section, name.into(), None)
    }

    /// Checks names, sizes and paths.
    ///
    /// # Errors
    /// One of them is out of bounds.
    pub fn check(&self) -> Result<(), EditError> {
        match self {
            Self::Name(name) | Self::Metric(name, _) | Self::Set(_, name, None) => check_name(name),
            Self::Notes(notes) => check_value("notes", notes),
            Self::Set(_, name, Some(value)) => check_name(name).and(check_value(name, value)),
            Self::File(path, _) => validate_tree_path(path)
                .map_err(|error| EditError::Path(error.path.chars().take(200).collect())),
            _ => Ok(()),
        }
    }

    /// An upper estimate of its encoded size.
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::Name(text) | Self::Notes(text) => 32 + text.len(),
            Self::Set(_, name, value) => 32 + name.len() + value.as_ref().map_or(0, String::len),
            Self::File(name, _) | Self::Metric(name, _) => 160 + name.len(),
            Self::Segment(_) | Self::Writer(..) => 160,
            _ => 32,
        }
    }

    /// Whether a node makes it while storing events. Such edits do not count as a revision.
    #[must_use]
    pub const fn is_bookkeeping(&self) -> bool {
        matches!(self, Self::Metric(..) | Self::Segment(_) | Self::Writer(..))
    }

    /// Whether it only labels or files an entity of this kind. On the clients' own servers, that does not move its update time.
    #[must_use]
    pub fn is_annotation(&self, kind: Kind) -> bool {
        const OF_RUNS: [&str; 4] = [
            Entity::JOB_TAG,
            "clearml/fields/system_tags",
            "clearml/fields/status_message",
            "clearml/hyperparams/properties/",
        ];
        match (kind, self) {
            (_, Self::Set(Section::Attribute, name, _))
                if name == Entity::REPLACED || name == Entity::EDITED =>
            {
                true
            }
            (
                Kind::Run | Kind::Model,
                Self::Name(_) | Self::Notes(_) | Self::Project(_) | Self::Archived(_),
            )
            | (
                Kind::Run | Kind::RegisteredModel | Kind::ModelVersion,
                Self::Set(Section::Tag, ..),
            ) => true,
            (Kind::Run, Self::Set(Section::Parameter, name, _)) => name.starts_with("properties/"),
            (Kind::Run, Self::Set(Section::Attribute, name, _)) => {
                OF_RUNS.iter().any(|prefix| name.starts_with(prefix))
            }
            (Kind::RegisteredModel, Self::Set(Section::Attribute, name, _)) => {
                name.starts_with(Entity::ALIAS)
            }
            _ => false,
        }
    }

    /// What it changes, without any content: the audit log cannot be erased.
    #[must_use]
    pub const fn subject(&self) -> Option<&'static str> {
        Some(match self {
            Self::Name(_) => "name",
            Self::Notes(_) => "notes",
            Self::Project(_) => "project",
            Self::Parent(_) => "parent",
            Self::Status(status) => status.word(),
            Self::Archived(true) => "archived",
            Self::Archived(false) => "restored",
            Self::Set(Section::Parameter, ..) => "parameters",
            Self::Set(Section::Tag, ..) => "tags",
            Self::Set(Section::Attribute, ..) => "details",
            Self::File(..) => "files",
            Self::ClearEvents => "metrics and console cleared",
            Self::Remove => "removed",
            Self::Execution(_)
            | Self::Started(_)
            | Self::Ended(_)
            | Self::Metric(..)
            | Self::Segment(_)
            | Self::Writer(..) => return None,
        })
    }
}

/// Edits of one entity that were committed together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Its position among all changes, from 1. Erasure leaves gaps.
    pub sequence: u64,
    /// Its log entry.
    pub index: LogIndex,
    /// When it was committed.
    pub at: Timestamp,
    /// Who made it.
    pub user: String,
    /// The entity.
    pub id: Id,
    /// Set if it creates the entity.
    pub creates: Option<Kind>,
    /// The entity's revision afterwards.
    pub revision: u32,
    /// What changes.
    pub edits: Vec<Edit>,
}
