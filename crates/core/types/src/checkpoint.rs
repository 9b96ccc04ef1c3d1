//! What a program saves of its work while it runs, so that another attempt can go on from there.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{BlobHash, Timestamp};

/// A checkpoint directory as it was once, kept as blobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Hash of the encoded [`crate::SourceTree`] that lists its files.
    pub tree: BlobHash,
    /// Files in it.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// When it was seen whole, by the clock of its node.
    pub at: Timestamp,
    /// Number of the attempt that left it.
    pub attempt: u32,
}

/// How a program is asked for a checkpoint before it is moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointRequest {
    /// By the file that `MUSTER_CHECKPOINT_REQUEST` names: it is there from then on.
    File,
    /// By `SIGUSR1`, to those processes that have a handler for it.
    Usr1,
    /// By `SIGUSR2`, to those.
    Usr2,
    /// By `SIGHUP`, to those.
    Hup,
    /// By `SIGINT`, to those.
    Int,
}

impl CheckpointRequest {
    const WORDS: [(&'static str, Self); 5] = [
        ("file", Self::File),
        ("USR1", Self::Usr1),
        ("USR2", Self::Usr2),
        ("HUP", Self::Hup),
        ("INT", Self::Int),
    ];
}

/// No way to ask for a checkpoint.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0:?} is no way to ask for a checkpoint: write file, or a signal: USR1, USR2, HUP or INT")]
pub struct ParseCheckpointRequestError(String);

impl fmt::Display for CheckpointRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = Self::WORDS.iter().find(|(_, way)| way == self);
        f.write_str(word.map_or("", |(word, _)| word))
    }
}

impl FromStr for CheckpointRequest {
    type Err = ParseCheckpointRequestError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = text.trim_prefix("SIG");
        let found = Self::WORDS.iter().find(|(word, _)| *word == name);
        found
            .map(|(_, way)| *way)
            .ok_or_else(|| ParseCheckpointRequestError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ways_are_read_as_they_are_written_and_others_are_refused() {
        for (word, way) in CheckpointRequest::WORDS {
            assert_eq!(word.parse(), Ok(way));
            assert_eq!(way.to_string(), word);
        }
        assert_eq!("SIGUSR1".parse(), Ok(CheckpointRequest::Usr1));
        for wrong in ["", "KILL", "SIGTERM", "usr1"] {
            assert!(wrong.parse::<CheckpointRequest>().is_err(), "{wrong}");
        }
    }
}
