//! How an attempt's working tree is mounted and what it contained at the start.
//!
//! It is stored beside the order, whose format older releases must still read after a rollback.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use formats::curves::lines::Counting;
use serde::{Deserialize, Serialize};
use types::{WORKSPACE_PATH, codec};

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::MAX_STORED_BYTES;
use crate::os::durable_file;

const FILE: &str = "workspace";
const ADDITIONS: &str = "workspace-additions";

/// A directory of a data set that the launcher mounts for the job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DataMount {
    pub(crate) source: PathBuf,
    /// Relative to the root of the working tree, without links. `../` leads to the temporary directory.
    pub(crate) place: String,
}

/// Written by the node before the supervisor starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkspacePlan {
    /// The job sees its working tree at [`WORKSPACE_PATH`].
    pub(crate) is_mounted: bool,
    /// The persistent cache in the job's home, unless the job has a home of its own.
    pub(crate) cache: Option<String>,
    /// The checkpoint path, relative to where the command starts; empty if there is none in the tree.
    pub(crate) checkpoint: String,
    pub(crate) metric_patterns: Vec<String>,
    /// Fingerprints of the entries that are not results: code, data links and installed files.
    pub(crate) baseline: BTreeSet<u64>,
    /// The outputs of an earlier attempt were restored into the tree.
    pub(crate) has_earlier_outputs: bool,
    /// Metric files of earlier attempts, relative to the root of the tree.
    pub(crate) restored_logs: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) additions: Additions,
    /// When it was written, by the clock of the file system. The job wrote no file that is older.
    #[serde(skip)]
    pub(crate) written: Option<SystemTime>,
}

/// The part of the plan that release 0.2 does not know. It has a file of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Additions {
    /// The names of the metrics that it continues.
    pub(crate) earlier_metrics: BTreeSet<String>,
    /// How earlier attempts counted.
    pub(crate) counting: Counting,
    pub(crate) data_mounts: Vec<DataMount>,
    /// As in the experiment's specification.
    pub(crate) omitted_paths: Vec<String>,
    /// Where the node searches for results at the job's end.
    pub(crate) absolute_paths: Vec<String>,
    /// Which packages the job got, if the submitted ones could not be installed.
    pub(crate) fallback: Option<String>,
    /// For the start of the log.
    pub(crate) warnings: Vec<String>,
}

impl WorkspacePlan {
    /// Not synced: after a power cut a damaged file reads as an empty baseline, which keeps every file.
    pub(crate) fn write(&self, directory: &AttemptDirectory) -> io::Result<()> {
        if self.additions != Additions::default() {
            durable_file::create(
                &directory.root.join(ADDITIONS),
                &codec::encode(&self.additions),
            )?;
        }
        durable_file::create(&directory.root.join(FILE), &codec::encode(self)).map(drop)
    }

    /// `None` for an attempt that release 0.1 started.
    pub(crate) fn read(directory: &AttemptDirectory) -> io::Result<Option<Self>> {
        let read = |name| durable_file::read_if_there(&directory.root.join(name), MAX_STORED_BYTES);
        let additions = read(ADDITIONS)?.unwrap_or_default();
        let additions = codec::decode(&additions, MAX_STORED_BYTES).unwrap_or_default();
        let written = directory
            .root
            .join(FILE)
            .metadata()
            .and_then(|file| file.modified());
        Ok(read(FILE)?.map(|bytes| Self {
            written: written.ok(), // Without it, no file counts as older.
            additions,
            ..codec::decode(&bytes, MAX_STORED_BYTES).unwrap_or_default()
        }))
    }

    /// The mounted input that covers `path`, and the path within it. `path` is written as [`DataMount::place`] is.
    pub(crate) fn input_at<'a>(&self, path: &'a str) -> Option<(&Path, &'a str)> {
        self.additions.data_mounts.iter().find_map(|mount| {
            let inside = path.strip_prefix(&mount.place)?.strip_prefix('/')?;
            Some((mount.source.as_path(), inside))
        })
    }

    /// The root of the working tree as the job sees it.
    pub(crate) fn visible_root(&self, directory: &AttemptDirectory) -> PathBuf {
        match self.is_mounted {
            true => WORKSPACE_PATH.into(),
            false => directory.work(),
        }
    }

    /// The directories in the node's data directory that the job may change.
    pub(crate) fn writable(&self, directory: &AttemptDirectory) -> Vec<PathBuf> {
        let own = [directory.work(), directory.temporary()];
        own.into_iter()
            .chain(self.cache.iter().map(PathBuf::from))
            .collect()
    }
}
