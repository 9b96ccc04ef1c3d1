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

/// Public traces are distributed as gzip files.
pub(crate) fn read_file(path: &std::path::Path) -> Result<String, Error> {
    let read = || {
        let bytes = std::fs::read(path)?;
        if !bytes.starts_with(b"\x1f\x8b") {
            return formats::text::decode(&bytes);
        }
        let mut plain = Vec::new();
        std::io::copy(
            &mut flate2::read::MultiGzDecoder::new(&bytes[..]),
            &mut plain,
        )?;
        formats::text::decode(&plain)
    };
    read().map_err(|error| invalid(error).in_file(path))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn a_gzip_file_is_read_unless_it_is_truncated() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a,b\r\n").unwrap();
        let packed = Command::new("gzip")
            .arg("-c")
            .arg(file.path())
            .output()
            .unwrap()
            .stdout;
        std::fs::write(&file, packed.repeat(2)).unwrap();
        assert_eq!(super::read_file(file.path()).unwrap(), "a,b\na,b\n");
        std::fs::write(&file, &packed[..packed.len() - 4]).unwrap();
        assert!(super::read_file(file.path()).is_err());
    }
}
