//! Outputs of attempts: from the directory of one that ended into blobs, and from there to whoever asks at any node.

use std::collections::{BTreeMap, BTreeSet};

use ::tracking::{File, Part};
use api::{OutputView, OutputsView};
use bytes::Bytes;
use executor::{Left, LeftEntry, LeftKind};
use state_machine::{Attempt, Experiment};
use tokio::io::AsyncReadExt as _;
use types::{AttemptToken, BlobHash, KeptOutputs, SourceTree, TreeEntry, TreeEntryKind, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::registered::{files_of, versions_of};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::storage::downloads::OutputFile;
use crate::views::outputs::{last_kept, output_view};

/// Files up to this size are stored many at a time, with few syncs.
const SMALL_BYTES: u64 = 64 << 10;
/// So many bytes of small files are held in memory before they are stored.
const BATCH_BYTES: usize = 8 << 20;

/// Which outputs of an experiment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputOptions {
    /// Of this attempt alone; default: the last one that left any, and what only earlier ones wrote.
    pub attempt: Option<u32>,
    /// What this replica knows will do: reads without a majority.
    pub stale: bool,
}

/// What is being stored of an attempt.
#[derive(Default)]
struct Keeping {
    entries: Vec<TreeEntry>,
    left_out: Vec<String>,
    small: Vec<(BlobHash, Bytes)>,
    small_bytes: usize,
    /// Files by their paths that are stored already.
    known: BTreeMap<String, (BlobHash, u64)>,
}

impl Handle {
    /// Stores files of an attempt of this node, here and on a storage node. `known`: files by their paths whose content is
    /// stored already.
    pub(crate) async fn keep_left(
        &self,
        token: &AttemptToken,
        left: Left,
        known: BTreeMap<String, (BlobHash, u64)>,
    ) -> Result<KeptOutputs, ServiceError> {
        let (entries, left_out) = self.store_left(token, left, known).await;
        let mut hashes = hashes_of(&entries);
        let kept = self.list_left(entries, left_out).await?;
        hashes.push(kept.tree);
        if let Err(error) = self.copy_to_storage(&kept.tree, &hashes).await {
            tracing::warn!(%token, %error, "outputs have one copy only");
        }
        Ok(kept)
    }

    /// Stores files of an attempt of this node here alone; with what could not be, and why.
    pub(crate) async fn store_left(
        &self,
        token: &AttemptToken,
        left: Left,
        known: BTreeMap<String, (BlobHash, u64)>,
    ) -> (Vec<TreeEntry>, Vec<String>) {
        let mut keeping = Keeping {
            left_out: left.left_out,
            known,
            ..Keeping::default()
        };
        for entry in left.entries {
            self.keep_entry(token, entry, &mut keeping).await;
        }
        self.keep_small(&mut keeping).await;
        (keeping.entries, keeping.left_out)
    }

    /// Stores the list of files that are stored; `entries` are sorted by path.
    pub(crate) async fn list_left(
        &self,
        entries: Vec<TreeEntry>,
        left_out: Vec<String>,
    ) -> Result<KeptOutputs, ServiceError> {
        let (mut files, mut bytes) = (0, 0_u64);
        for (_, length) in entries.iter().filter_map(file_of) {
            files += 1;
            bytes = bytes.saturating_add(length);
        }
        let tree = SourceTree::V1 { entries, git: None };
        let tree = self.inner.blobs.put_bytes(codec::encode(&tree).into());
        let kept = KeptOutputs {
            tree: tree.await.map_err(|error| internal(&error))?,
            files,
            bytes,
            left_out,
        };
        Ok(kept.cut())
    }

    async fn keep_entry(&self, token: &AttemptToken, entry: LeftEntry, keeping: &mut Keeping) {
        let LeftEntry { path, kind } = entry;
        let kind = match kind {
            LeftKind::Directory => TreeEntryKind::Directory,
            LeftKind::Symlink { target } => TreeEntryKind::Symlink { target },
            LeftKind::File { bytes, executable } => {
                match self.keep_file(token, (&path, bytes), keeping).await {
                    Ok((hash, bytes)) => TreeEntryKind::File {
                        hash,
                        bytes,
                        executable,
                    },
                    Err(why) => {
                        return keeping.left_out.push(format!("{path} ({why})"));
                    }
                }
            }
        };
        keeping.entries.push(TreeEntry { path, kind });
        if keeping.small_bytes >= BATCH_BYTES {
            self.keep_small(keeping).await;
        }
    }

    /// Stores a file, or leaves it to be stored with other small ones.
    async fn keep_file(
        &self,
        token: &AttemptToken,
        (path, bytes): (&str, u64),
        keeping: &mut Keeping,
    ) -> Result<(BlobHash, u64), String> {
        if let Some(stored) = keeping.known.get(path) {
            return Ok(*stored);
        }
        let opened = self.inner.executor.open_left(token, path.to_owned()).await;
        let file = opened.map_err(|error| chain(&error))?;
        let file = tokio::fs::File::from_std(file);
        if bytes > SMALL_BYTES {
            let stored = self.inner.blobs.put_stream(None, file).await;
            return stored.map_err(|error| chain(&error));
        }
        let mut content = Vec::new();
        let mut reader = file.take(SMALL_BYTES + 1);
        let read = reader.read_to_end(&mut content).await;
        read.map_err(|error| error.to_string())?;
        if content.len() as u64 > SMALL_BYTES {
            return Err("it grew while it was read".to_owned());
        }
        let (hash, length) = (BlobHash::of(&content), content.len());
        keeping.small_bytes += length;
        keeping.small.push((hash, content.into()));
        Ok((hash, length as u64))
    }

    /// Stores the small files that wait for it; those that cannot be are left out, as on a full disk.
    async fn keep_small(&self, keeping: &mut Keeping) {
        keeping.small_bytes = 0;
        let small = std::mem::take(&mut keeping.small);
        let hashes: BTreeSet<_> = small.iter().map(|(hash, _)| *hash).collect();
        let Err(error) = self.inner.blobs.put_many(small).await else {
            return;
        };
        let why = chain(&error);
        let left_out = &mut keeping.left_out;
        keeping.entries.retain(|entry| {
            let lost = file_of(entry).is_some_and(|(hash, _)| hashes.contains(&hash));
            if lost {
                left_out.push(format!("{} ({why})", entry.path));
            }
            !lost
        });
    }

    /// What an attempt left.
    ///
    /// # Errors
    /// Nothing or several fit the text, nothing was kept, or nobody who has the list answers.
    pub async fn outputs(
        &self,
        caller: &Caller,
        id: &str,
        options: OutputOptions,
    ) -> Result<OutputsView, ServiceError> {
        self.outputs_with(caller, id, options, options.attempt)
            .await
    }

    /// With the uploads of `uploader`, or of all attempts.
    pub(crate) async fn outputs_with(
        &self,
        caller: &Caller,
        id: &str,
        options: OutputOptions,
        uploader: Option<u32>,
    ) -> Result<OutputsView, ServiceError> {
        let read = ReadOptions {
            stale: options.stale,
            min_index: 0,
        };
        let subject = self
            .subject(
                caller,
                id,
                vec![
                    Part::Files(String::new()),
                    Part::Events,
                    Part::Attributes(::tracking::Entity::EDITED.to_owned()),
                ],
                read,
            )
            .await?;
        let last = subject
            .experiment
            .as_ref()
            .and_then(|one| Some(one.attempts.last()?.token.attempt));
        let mut uploaded = Box::pin(self.uploads(caller, &subject, uploader)).await?;
        let kept = match &subject.experiment {
            Some(experiment) => self.kept_outputs(experiment, options.attempt).await,
            None => Err(no_uploads(subject.id, subject.entity.as_ref())),
        };
        if kept
            .as_ref()
            .is_err_and(|error| error.code == "outputs-gone")
            && self.require_tracking().is_ok()
        {
            let versions = self.search_pages(caller, versions_of(subject.id)).await?;
            let files = files_of(versions.entities, options.attempt.or(last).unwrap_or(1));
            uploaded.retain(|entry| !files.contains_key(&entry.path));
            uploaded.extend(files.into_iter().map(file_view));
        }
        let mut view = match kept {
            Err(error) if error.kind == ErrorKind::NotFound && !uploaded.is_empty() => {
                OutputsView {
                    attempt: options.attempt.or(last).unwrap_or(1),
                    left_out: Vec::from_iter(
                        (error.code == "outputs-gone")
                            .then(|| format!("other files ({})", error.message)),
                    ),
                    ..OutputsView::default()
                }
            }
            kept => kept?,
        };
        view.experiment = subject.id.to_string();
        // The last attempt may have written nothing but its uploads.
        if uploader.is_none() && uploaded.iter().any(|entry| entry.earlier_attempt.is_none()) {
            view.attempt = options.attempt.or(last).unwrap_or(view.attempt);
        }
        if !uploaded.is_empty() {
            view.left_out
                .extend(Box::pin(self.shared_weights(caller, &subject)).await?);
            add_uploads(&mut view, uploaded);
        }
        Ok(view)
    }

    pub(crate) async fn kept_outputs(
        &self,
        experiment: &Experiment,
        number: Option<u32>,
    ) -> Result<OutputsView, ServiceError> {
        let attempt = attempt_with_outputs(experiment, number)?;
        let state = self.inner.consensus.state();
        if let Some(why) = state.outputs_gone(experiment, self.cluster_time()) {
            let message = format!("the outputs of {} are gone: {why}", experiment.id);
            let error = ServiceError::new(ErrorKind::NotFound, "outputs-gone", message);
            let hint = format!(
                "its code, log and metrics are there: muster rerun {}",
                experiment.id
            );
            return Err(error.hint(hint));
        }
        let mut view = OutputsView {
            experiment: experiment.id.to_string(),
            attempt: attempt.token.attempt,
            ..OutputsView::default()
        };
        for (rank, kept) in last_kept(attempt) {
            let SourceTree::V1 { entries, .. } = self.source_tree(kept.tree, &[]).await?;
            let seen = entries.into_iter().map(|entry| output_view(rank, entry));
            view.entries.extend(seen);
            view.left_out.extend(kept.left_out.iter().cloned());
        }
        if number.is_none() {
            self.add_earlier_outputs(experiment, &mut view).await;
        }
        self.describe_artifacts(&mut view.entries).await;
        if attempt.end.is_none() {
            let paths = experiment.spec.outputs.paths.iter();
            let is_plain = |path: &&String| !path.contains(['*', '?', '[', '{']);
            let later = paths.filter(is_plain).filter(|path| !tells_of(&view, path));
            let later =
                later.map(|path| format!("{path} (it still runs: kept after 30 s without writes)"));
            let later: Vec<_> = later.collect();
            view.left_out.extend(later);
        }
        Ok(view)
    }

    /// Opens a file that an attempt left, fetching it from another node if need be.
    ///
    /// # Errors
    /// As for [`Self::outputs`]; there is no such file, or no reachable node has it.
    pub async fn output_file(
        &self,
        caller: &Caller,
        id: &str,
        (path, rank): (&str, u32),
        options: OutputOptions,
    ) -> Result<OutputFile, ServiceError> {
        let view = self.outputs(caller, id, options).await?;
        let mut entries = view.entries.iter();
        let found = entries.find(|entry| entry.path == path && entry.rank == rank);
        let (id, number) = (&view.experiment, view.attempt);
        let Some(entry) = found.filter(|entry| entry.kind == "file") else {
            let message = format!("attempt {number} of {id} has no output {path:?}");
            let error = ServiceError::new(ErrorKind::NotFound, "no-output", message);
            return Err(error.hint(format!("muster get {id} --list lists its outputs")));
        };
        let hash = entry.hash.parse();
        let hash = hash.map_err(|error: types::IdError| internal(&error))?;
        self.download_blob(hash).await
    }
}

pub(crate) fn file_view((path, file): (String, File)) -> OutputView {
    let kind = TreeEntryKind::File {
        hash: file.hash,
        bytes: file.bytes,
        executable: false,
    };
    output_view(0, TreeEntry { path, kind })
}

/// An upload never hides what the job wrote.
fn add_uploads(view: &mut OutputsView, uploaded: Vec<OutputView>) {
    let written = view.entries.iter().filter(|entry| entry.rank == 0);
    let written: BTreeMap<_, _> = written
        .map(|entry| {
            (
                entry.path.clone(),
                (entry.hash.clone(), entry.kind == "directory"),
            )
        })
        .collect();
    // A file cannot have the path of a directory, nor be below another file.
    let is_taken = |path: &str| {
        let below = format!("{path}/");
        let mut above = path
            .match_indices('/')
            .filter_map(|(end, _)| written.get(&path[..end]));
        written.contains_key(path)
            || above.any(|(_, is_directory)| !is_directory)
            || (written.range(below.clone()..).next())
                .is_some_and(|(next, _)| next.starts_with(&below))
    };
    for mut entry in uploaded {
        if written
            .get(&entry.path)
            .is_some_and(|(hash, _)| *hash == entry.hash)
        {
            continue;
        }
        let numbered = (2..=written.len() + 1).map(|number| format!("uploaded-{number}/"));
        let prefixes = [String::new(), "uploaded/".to_owned()]
            .into_iter()
            .chain(numbered);
        let mut paths = prefixes.map(|prefix| prefix + &entry.path);
        entry.path = paths.find(|path| !is_taken(path)).unwrap_or(entry.path);
        view.entries.push(entry);
    }
    view.entries
        .sort_by(|one, other| (one.rank, &one.path).cmp(&(other.rank, &other.path)));
}

/// Of an attempt by its number, or of the last that left something.
fn attempt_with_outputs(
    experiment: &Experiment,
    number: Option<u32>,
) -> Result<&Attempt, ServiceError> {
    let id = experiment.id;
    let mut attempts = experiment.attempts.iter().rev();
    let asked = |attempt: &&Attempt| number.is_none_or(|number| attempt.token.attempt == number);
    let found = attempts.find(|attempt| asked(attempt) && attempt.kept().next().is_some());
    if let Some(found) = found {
        return Ok(found);
    }
    let missing = |message: String, hint: String| {
        ServiceError::new(ErrorKind::NotFound, "no-outputs", message).hint(hint)
    };
    if let Some(number) = number
        && !experiment.attempts.is_empty()
        && !experiment.attempts.iter().any(|one| asked(&one))
    {
        return Err(missing(
            format!("{id} has no attempt {number}"),
            format!("muster show {id} lists its attempts"),
        ));
    }
    if experiment.spec.outputs.selection().is_empty() {
        return Err(missing(
            format!("{id} has no outputs: it was submitted with --no-outputs"),
            format!("muster clone {id} --output . runs it again and keeps its files"),
        ));
    }
    super::samples::check_started(experiment, "no-outputs")?;
    let attempts = experiment.attempts.iter();
    let mut open = attempts.filter(|one| asked(one) && one.end.is_none());
    if open.next().is_some() || experiment.attempts.is_empty() {
        return Err(missing(
            format!(
                "{id} has not ended, and has no outputs yet: a file is kept after 30 s without writes"
            ),
            format!("muster logs -f {id} waits for the end"),
        ));
    }
    let which = number.map_or_else(String::new, |number| format!(" of attempt {number}"));
    let mut ends = experiment.attempts.iter().flat_map(|one| &one.end);
    let lost = match ends.any(|end| end.cause.kind == types::CauseKind::NodeLost) {
        true => ", or its node was lost",
        false => "",
    };
    Err(missing(
        format!("no outputs{which} of {id}: it wrote no files in its working directory{lost}"),
        format!("muster show {id} says how its attempts ended"),
    ))
}

pub(crate) fn file_of(entry: &TreeEntry) -> Option<(BlobHash, u64)> {
    match &entry.kind {
        TreeEntryKind::File { hash, bytes, .. } => Some((*hash, *bytes)),
        TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
    }
}

/// What the files of a list hold, each content once.
pub(crate) fn hashes_of(entries: &[TreeEntry]) -> Vec<BlobHash> {
    let hashes = entries.iter().filter_map(file_of).map(|(hash, _)| hash);
    BTreeSet::from_iter(hashes).into_iter().collect()
}

/// Whether something of an output is kept, or it is said why not.
fn tells_of(view: &OutputsView, path: &str) -> bool {
    let is_of_it = |text: &String| {
        let rest = text.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', ' ']))
    };
    view.entries.iter().any(|entry| is_of_it(&entry.path)) || view.left_out.iter().any(is_of_it)
}

fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}

fn internal(error: &dyn std::error::Error) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "outputs", chain(error))
}

fn no_uploads(id: impl std::fmt::Display, run: Option<&::tracking::Entity>) -> ServiceError {
    let error = ServiceError::new(
        ErrorKind::NotFound,
        "no-outputs",
        format!("{id} has no uploaded files"),
    );
    match run.and_then(|run| run.parent) {
        Some(parent) => error.hint(format!(
            "its parent may have them: muster get {parent} --list"
        )),
        None => error,
    }
}
