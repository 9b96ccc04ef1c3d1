//! Data sets: named directories of files, kept as blobs, in numbered versions.

use serde::{Deserialize, Serialize};

use crate::BlobHash;

/// Longest name of a data set.
const MAX_NAME_BYTES: usize = 64;

/// A version of a data set that an experiment reads; what was meant by its name when it was submitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataUse {
    /// Name.
    pub name: String,
    /// Number of the version, from 1.
    pub version: u32,
    /// Hash of the encoded [`crate::SourceTree`] that lists its files.
    pub tree: BlobHash,
    /// Where the command finds it, relative to the directory in which it starts; empty: only by its variable.
    pub path: String,
}

impl DataUse {
    /// Stands for `../` at the start of a path, which must be a valid path in a tree.
    pub const PARENT: &str = "@parent/";

    /// Its path as the user wrote it.
    #[must_use]
    pub fn written_path(&self) -> String {
        let rest = self.path.trim_start_matches(Self::PARENT);
        "../".repeat((self.path.len() - rest.len()) / Self::PARENT.len()) + rest
    }

    /// Most data sets of one experiment.
    pub const MAX: usize = 32;

    /// The variable that carries its path: `MUSTER_DATA_` and the name, in capitals, with `_` for all but letters and digits.
    #[must_use]
    pub fn variable(&self) -> String {
        Self::variable_of(&self.name)
    }

    /// The same for a data set of this name.
    #[must_use]
    pub fn variable_of(name: &str) -> String {
        let letters = name.chars().map(|letter| match letter {
            letter if letter.is_ascii_alphanumeric() => letter.to_ascii_uppercase(),
            _ => '_',
        });
        format!("MUSTER_DATA_{}", letters.collect::<String>())
    }
}

/// Not a name of a data set.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "{0:?} is no name of a data set: up to 64 lower-case letters, digits, `.`, `_` and `-`, with a letter or digit first"
)]
pub struct DataNameError(String);

/// Checks the name of a data set, which is part of paths and of variables.
///
/// # Errors
/// It is empty, too long, or holds something else.
pub fn check_data_name(name: &str) -> Result<(), DataNameError> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let starts_well = name.chars().next().is_some_and(is_plain);
    let mut letters = name.chars();
    let all_good = letters.all(|letter| is_plain(letter) || matches!(letter, '.' | '_' | '-'));
    if starts_well && all_good && name.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    Err(DataNameError(name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_part_of_a_path_and_nothing_else() {
        for good in ["a", "imagenet-1k", "v2.1_b", "0"] {
            assert_eq!(check_data_name(good), Ok(()));
        }
        for bad in ["", ".", "..", "-a", "A", "a/b", "a b", "é", &"a".repeat(65)] {
            assert!(check_data_name(bad).is_err(), "{bad}");
        }
        let data = DataUse {
            name: "cells-2.1".to_owned(),
            version: 1,
            tree: BlobHash([0; 32]),
            path: String::new(),
        };
        assert_eq!(data.variable(), "MUSTER_DATA_CELLS_2_1");
    }
}
