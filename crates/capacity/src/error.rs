//! Why a simulation cannot run.

use std::path::PathBuf;

use crate::table::TableError;

/// Bad input, or a bug in the simulator.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {}: {reason}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong, with its line.
        reason: String,
    },
    /// A row or column of a table is invalid.
    #[error(transparent)]
    Table(#[from] TableError),
    /// A setting is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The state machine rejected a queue, an offer or a job.
    #[error("the simulated cluster rejected {what}: {reason}")]
    Rejected {
        /// What was proposed.
        what: String,
        /// The state machine's message.
        reason: String,
    },
    /// Two independent accounts of a run disagree.
    #[error(
        "the simulation did not conserve {what} ({left} against {right}); this is a bug in muster"
    )]
    NotConserved {
        /// Work or money.
        what: &'static str,
        /// One account.
        left: u128,
        /// The other.
        right: u128,
    },
    /// A chart could not be drawn.
    #[error("cannot draw a chart: {0}")]
    Chart(String),
}

pub(crate) fn invalid(reason: impl std::fmt::Display) -> Error {
    Error::Invalid(reason.to_string())
}

impl Error {
    /// Names the file that the error is in.
    pub(crate) fn in_file(self, path: &std::path::Path) -> Self {
        match self {
            Self::File { .. } => self,
            other => Self::File {
                path: path.to_owned(),
                reason: other.to_string(),
            },
        }
    }
}

pub(crate) fn read_file(path: &std::path::Path) -> Result<String, Error> {
    formats::text::read(path).map_err(|error| invalid(error).in_file(path))
}
