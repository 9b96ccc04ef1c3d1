//! What an attempt left behind.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The outputs of an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutputsView {
    /// Experiment.
    pub experiment: String,
    /// Number of the attempt.
    pub attempt: u32,
    /// Sorted by rank and path.
    pub entries: Vec<OutputView>,
    /// What was asked for and is not there, each with its reason.
    pub left_out: Vec<String>,
}

/// A file, link or empty directory that was kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutputView {
    /// Rank of the attempt that left it.
    pub rank: u32,
    /// Path relative to the directory in which the command started.
    pub path: String,
    /// `file`, `link` or `directory`.
    pub kind: String,
    /// What a file is for people, by its name or as it was said: `image`, `table`, `text`, `model` or `file`.
    pub holds: String,
    /// The step of the training that an artifact belongs to.
    pub step: Option<u64>,
    /// What an artifact shows, in the words of who sent it.
    pub caption: String,
    /// Bytes of a file.
    pub bytes: u64,
    /// A file that can be executed.
    pub executable: bool,
    /// BLAKE3 of a file; else empty.
    pub hash: String,
    /// Where a link leads; else empty.
    pub target: String,
    /// The attempt that wrote it, if the last attempt neither wrote it nor resumed with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_attempt: Option<u32>,
}

/// What was kept of a rank, in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeptView {
    /// Rank.
    pub rank: u32,
    /// Files.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// What was left out, and why.
    pub left_out: Vec<String>,
    /// Hash of the list of it all, which names this content and no other.
    pub tree: String,
    /// Why nothing of it is there any more; none: it is.
    #[serde(default)]
    pub gone: Option<String>,
}

/// What is said of an artifact.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArtifactAbout {
    /// The step of the training that it belongs to.
    pub step: Option<u64>,
    /// What it shows.
    pub caption: String,
    /// What it is: `image`, `table`, `text`, `model` or `file`; none: by its name.
    pub holds: Option<String>,
}

/// An artifact is on the disk of the node that runs its attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArtifactAccepted {
    /// Experiment.
    pub experiment: String,
    /// Number of the attempt.
    pub attempt: u32,
    /// Its path among the outputs, once the attempt has ended.
    pub path: String,
    /// Bytes.
    pub bytes: u64,
    /// BLAKE3 of them.
    pub hash: String,
}

/// The name among the outputs of a path such as `../log`, for a job that starts in `start`. `None` if it has no `..`, or too many.
#[must_use]
pub fn output_name(path: &str, start: &str) -> Option<String> {
    let rest = path.strip_prefix("../").filter(|rest| !rest.is_empty())?;
    match (
        std::path::Path::new(start).parent(),
        rest.starts_with("../"),
    ) {
        (parent, true) => output_name(rest, parent?.to_str()?),
        (Some(parent), false) => Some(format!("@root/{}", parent.join(rest).display())),
        (None, false) => Some(format!("@tmp/{rest}")),
    }
}
