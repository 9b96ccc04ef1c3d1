//! What a run recorded besides numbers and console output.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The plots, histograms, images, artifacts and uploads of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MediaView {
    /// The run's id.
    pub experiment: String,
    /// The rank that recorded them.
    pub rank: u32,
    /// By name and step.
    pub items: Vec<MediaItem>,
    /// Why items may be missing.
    pub warnings: Vec<String>,
}

/// One item of a series, such as a sample image at one step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MediaItem {
    /// `plot`, `histogram`, `image`, `video`, `audio`, `table`, `text` or `file`.
    pub kind: String,
    /// Its title, tag or file name.
    pub name: String,
    /// Its series under that name; for `TensorBoard`, the directory of the event file.
    pub series: String,
    /// Its step, if it has one.
    pub step: Option<i64>,
    /// Its caption, or empty.
    pub caption: String,
    /// When it was recorded, in milliseconds since 1970, if that is known.
    pub at: Option<u64>,
    /// The attempt that recorded it; none if it came from outside a job, or that is not known.
    pub attempt: Option<u32>,
    /// `client`, `file`, `printed` or `api`, if that is known.
    pub source: Option<String>,
    /// Its path among the outputs; empty if it is no file of its own.
    pub path: String,
    /// Where to get its content, below `/api/v1`; empty if the cluster does not have it.
    pub url: String,
    /// Where a client has stored it, if that is outside the cluster.
    pub link: String,
    /// BLAKE3 of its content.
    pub hash: String,
    /// The size of its content.
    pub bytes: u64,
}
