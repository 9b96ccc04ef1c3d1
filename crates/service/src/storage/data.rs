//! Data sets: put, listed, changed, named by experiments, and brought to the nodes that run them.

use api::{
    Answer, DataRequest, DataVersionView, DataView, OutputView, OutputsView, PutDataRequest,
};
use executor::Data;
use state_machine::{ChangeData, ClusterState, Command, DataChange, DataSet, DataVersion, PutData};
use types::{
    Author, BlobHash, DataUse, RequestId, SourceTree, TreeEntryKind, WantedAttempt,
    check_data_name, validate_tree_path,
};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::arguments::DataAsk;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::storage::safe_trees::REPLICATION_PATIENCE;
use crate::views::experiment::with_names;
use crate::views::outputs::output_view;

const LEVEL_7_MAX_ENTRIES: usize = 300_000;
const LEVEL_7_MAX_TREE_BYTES: u64 = 64 << 20;

impl Handle {
    /// All versions of all data sets.
    ///
    /// # Errors
    /// No majority answers.
    pub async fn data(
        &self,
        caller: &Caller,
        read: ReadOptions,
    ) -> Result<Answer<DataView>, ServiceError> {
        self.ask_data(caller, DataAsk::List(read)).await
    }

    /// Adds a version of a data set; its files are on this node already. The same content as the newest adds none.
    ///
    /// # Errors
    /// The name is none, files are missing, no storage node takes a copy, or no majority answers.
    pub async fn put_data(
        &self,
        caller: &Caller,
        request: PutDataRequest,
    ) -> Result<Answer<DataView>, ServiceError> {
        check_data_name(&request.name).map_err(|error| invalid(&error.to_string()))?;
        Request::Data(DataAsk::Put(request.clone())).check_role(caller.role)?;
        let tree = request.tree.parse();
        let tree = tree.map_err(|error: types::IdError| invalid(&error.to_string()))?;
        self.check_data_level_for(tree).await?;
        let secured = self.secure_tree(tree, REPLICATION_PATIENCE).await;
        secured.map_err(|error| match error.code.as_str() {
            // Whatever other members may have: who puts it sends it here.
            "blobs-missing" => ServiceError {
                kind: ErrorKind::Invalid,
                ..error
            },
            _ => error,
        })?;
        let SourceTree::V1 { entries, .. } = self.source_tree(tree, &[]).await?;
        let sizes = entries.iter().filter_map(|entry| match entry.kind {
            TreeEntryKind::File { bytes, .. } => Some(bytes),
            TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
        });
        // As the list has it, whatever the client counted.
        let (files, bytes) = sizes.fold((0_u64, 0_u64), |(files, sum), bytes| {
            (files + 1, sum.saturating_add(bytes))
        });
        let request = PutDataRequest {
            files,
            bytes,
            ..request
        };
        self.ask_data(caller, DataAsk::Put(request)).await
    }

    /// A node at data level 7 takes a larger file list for no list, and would collect its files.
    async fn check_data_level_for(&self, tree: BlobHash) -> Result<(), ServiceError> {
        if self.data_level() >= 8 {
            return Ok(());
        }
        let Ok(SourceTree::V1 { entries, .. }) = self.source_tree(tree, &[]).await else {
            return Ok(()); // Reported by the next step.
        };
        if entries.len() <= LEVEL_7_MAX_ENTRIES
            && self.inner.blobs.size(&tree) <= Some(LEVEL_7_MAX_TREE_BYTES)
        {
            return Ok(());
        }
        let message = format!("a data set of {} files needs data level 8", entries.len());
        Err(
            ServiceError::new(ErrorKind::Conflict, "upgrade-required", message)
                .hint("finish the upgrade of the cluster (docs/upgrading.md)"),
        )
    }

    /// Pins, unpins or removes a version.
    ///
    /// # Errors
    /// There is no such version, it is somebody else's, pinned or read, or no majority answers.
    pub async fn change_data(
        &self,
        caller: &Caller,
        (name, version): (&str, u32),
        change: DataChange,
    ) -> Result<Answer<DataView>, ServiceError> {
        let ask = DataAsk::Change(name.to_owned(), version, change);
        self.ask_data(caller, ask).await
    }

    /// The files of a version; none: of the newest.
    ///
    /// # Errors
    /// There is no such version, or nobody who has the list answers.
    pub async fn data_files(
        &self,
        caller: &Caller,
        which: (&str, Option<u32>),
        read: ReadOptions,
    ) -> Result<OutputsView, ServiceError> {
        self.data_files_page(caller, which, (0, usize::MAX), read)
            .await
    }

    /// At most `limit` of them, from `offset` on, in the order of their paths.
    ///
    /// # Errors
    /// As [`Self::data_files`].
    pub async fn data_files_page(
        &self,
        caller: &Caller,
        (name, version): (&str, Option<u32>),
        (offset, limit): (usize, usize),
        read: ReadOptions,
    ) -> Result<OutputsView, ServiceError> {
        let all = self.data(caller, read).await?.body.versions;
        let mut own = all.into_iter().rev().filter(|one| one.name == name);
        let found = own.find(|one| version.is_none_or(|number| one.version == number));
        let found = found.ok_or_else(|| unknown(name, version))?;
        let tree = found.tree.parse();
        let tree: BlobHash = tree.map_err(|error: types::IdError| invalid(&error.to_string()))?;
        let SourceTree::V1 { entries, .. } = self.source_tree(tree, &[]).await?;
        let entries: Vec<OutputView> = entries
            .into_iter()
            .skip(offset)
            .take(limit)
            .map(|entry| output_view(0, entry))
            .collect();
        Ok(OutputsView {
            experiment: name.to_owned(),
            attempt: found.version,
            entries,
            left_out: Vec::new(),
        })
    }

    async fn ask_data(
        &self,
        caller: &Caller,
        ask: DataAsk,
    ) -> Result<Answer<DataView>, ServiceError> {
        match self.call(caller, Request::Data(ask), None).await? {
            Reply::Data(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_data(
        &self,
        author: &Author,
        request_id: RequestId,
        ask: DataAsk,
    ) -> Result<Answer<DataView>, ServiceError> {
        let read = match &ask {
            DataAsk::List(read) => *read,
            DataAsk::Put(_) | DataAsk::Change(..) => ReadOptions::default(),
        };
        let command = match ask {
            DataAsk::List(_) => None,
            DataAsk::Put(request) => Some(Command::PutData(PutData {
                name: request.name,
                tree: request
                    .tree
                    .parse()
                    .map_err(|error: types::IdError| invalid(&error.to_string()))?,
                files: request.files,
                bytes: request.bytes,
                copies: request.copies,
                kept_versions: request.kept_versions,
            })),
            DataAsk::Change(name, version, change) => Some(Command::ChangeData(ChangeData {
                name,
                version,
                change,
            })),
        };
        let age_ms = self.change_or_freshen((author, request_id), command, read);
        let age_ms = age_ms.await?;
        let state = self.inner.consensus.state();
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body: DataView {
                versions: data_versions(&state),
                storage_nodes: u32::try_from(self.storage_nodes(&state).len()).unwrap_or(u32::MAX),
            },
        })
    }

    /// Which versions these are now.
    pub(crate) fn resolve_data(&self, asked: &[DataRequest]) -> Result<Vec<DataUse>, ServiceError> {
        check_data_count(asked.len())?;
        let state = self.inner.consensus.state();
        let mut used: Vec<DataUse> = Vec::with_capacity(asked.len());
        for one in asked {
            check_data_name(&one.name).map_err(|error| invalid(&error.to_string()))?;
            let set = state.data_set(&one.name);
            let found = set.and_then(|set: &DataSet| set.version(one.version));
            let version = found.ok_or_else(|| unknown(&one.name, one.version))?;
            let path = one.path.trim_end_matches('/');
            let path = path.trim_prefix("./");
            let inside = if state.data_level() >= 9 {
                path.trim_start_matches("../")
            } else {
                path
            };
            let path =
                &(DataUse::PARENT.repeat((path.len() - inside.len()) / "../".len()) + inside);
            if !path.is_empty() {
                validate_tree_path(path).map_err(|error| invalid(&error.to_string()))?;
            }
            let new = DataUse {
                name: one.name.clone(),
                version: version.number,
                tree: version.tree,
                path: path.clone(),
            };
            if used.iter().any(|known| known.variable() == new.variable()) {
                return Err(invalid(&format!(
                    "{} is named twice, or its variable {} is that of another",
                    new.name,
                    new.variable()
                )));
            }
            used.push(new);
        }
        Ok(used)
    }

    /// The data sets of an attempt, brought to this node.
    ///
    /// # Errors
    /// No member that answers has all of them.
    pub async fn data_of(&self, wanted: &WantedAttempt) -> Result<Vec<Data>, ServiceError> {
        let mut brought = Vec::with_capacity(wanted.spec.data.len());
        for used in &wanted.spec.data {
            let (tree, files) = self.bring_tree(used.tree).await?;
            brought.push(Data {
                used: used.clone(),
                tree,
                files,
            });
        }
        Ok(brought)
    }
}

fn unknown(name: &str, version: Option<u32>) -> ServiceError {
    let which = version.map_or_else(String::new, |number| format!("@{number}"));
    let message = format!("there is no data set {name}{which}");
    let error = ServiceError::new(ErrorKind::NotFound, "unknown-data", message);
    error.hint(format!(
        "`muster data ls` lists the data sets; `muster data put DIR --name {name}` creates one"
    ))
}

/// Whether one experiment may read so many.
pub(crate) fn check_data_count(count: usize) -> Result<(), ServiceError> {
    if count <= DataUse::MAX {
        return Ok(());
    }
    let most = DataUse::MAX;
    Err(invalid(&format!(
        "an experiment reads at most {most} data sets"
    )))
}

fn data_versions(state: &ClusterState) -> Vec<DataVersionView> {
    let view = |(name, set): (&String, &DataSet), version: &DataVersion| DataVersionView {
        copies: set.copies,
        kept_versions: set.kept_versions,
        name: name.clone(),
        version: version.number,
        files: version.files,
        bytes: version.bytes,
        at: version.at.0,
        by: with_names(state, &version.by),
        pinned_by: version.pinned_by.as_ref().map(|by| with_names(state, by)),
        tree: version.tree.to_string(),
    };
    let versions = state.data_sets().flat_map(|(name, set)| {
        let versions = set.versions.iter();
        versions.map(move |version| view((name, set), version))
    });
    versions.collect()
}
