//! `muster data`.

use std::path::PathBuf;

use api::{DataRequest, DataVersionView, DataView, OutputsView, PutDataRequest};
use hyper::Method;
use types::{check_data_name, parse_bytes};

use super::{READ_WINDOW, Session, get};
use crate::capture::{Capture, CaptureOptions, capture_plain};
use crate::client::{Payload, Request, encode, parse};
use crate::error::Error;
use crate::output;
use crate::output::amounts::{bytes, plain};
use crate::retry::while_unavailable;
use crate::upload::upload;

/// The largest blob that a node stores.
const MAX_FILE: &str = "64GiB";
/// Entries of one response. Smaller versions are read without paging, which older nodes lack.
const PAGE_ENTRIES: usize = 300_000;
/// Most of a data set.
const MAX_ALL: &str = "16TiB";

/// What to do with data sets: directories with a name, in numbered versions, that experiments read by `run --data`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Upload a directory as a new version; unchanged files are not sent again
    Put {
        /// The directory
        directory: PathBuf,
        /// Name of the data set
        #[arg(long, value_name = "NAME", value_parser = name)]
        name: String,
        /// Number of replicas from now on (0: the cluster's default, usually two)
        #[arg(long, value_name = "NUMBER")]
        copies: Option<u32>,
        /// Number of versions to keep from now on, besides pinned and used ones (0: all)
        #[arg(long, value_name = "NUMBER")]
        keep: Option<u32>,
    },
    /// List data sets and their versions
    Ls {
        /// List the files of this version
        #[arg(value_name = "NAME[@VERSION]", value_parser = reference)]
        data: Option<Reference>,
    },
    /// Download a version; an interrupted download resumes
    Get {
        /// The data set, and its version (default: the newest)
        #[arg(value_name = "NAME[@VERSION]", value_parser = reference)]
        data: Reference,
        /// The destination
        directory: PathBuf,
    },
    /// List the files that differ between two versions
    Diff {
        /// The first version
        #[arg(value_name = "NAME@VERSION", value_parser = reference)]
        old: Reference,
        /// The second version
        #[arg(value_name = "NAME@VERSION", value_parser = reference)]
        new: Reference,
    },
    /// Remove a version that is neither pinned nor in use
    Rm {
        /// The version
        #[arg(value_name = "NAME@VERSION", value_parser = numbered)]
        data: Reference,
    },
    /// Protect a version from removal
    Pin {
        /// The version
        #[arg(value_name = "NAME@VERSION", value_parser = numbered)]
        data: Reference,
    },
    /// Allow a version to be removed
    Unpin {
        /// The version
        #[arg(value_name = "NAME@VERSION", value_parser = numbered)]
        data: Reference,
    },
    /// Collect unreferenced files now instead of within the hour (administrators only)
    Gc {
        /// Only report what each node would delete and keep
        #[arg(long)]
        dry_run: bool,
    },
}

/// A data set, or a version of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    name: String,
    version: Option<u32>,
}

fn name(text: &str) -> Result<String, String> {
    check_data_name(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

fn reference(text: &str) -> Result<Reference, String> {
    let (own, version) = match text.split_once('@') {
        Some((own, version)) => {
            let version = version
                .parse()
                .map_err(|_wrong| format!("{version:?} is not a version number: write NAME@3"))?;
            (own, Some(version))
        }
        None => (text, None),
    };
    Ok(Reference {
        name: name(own)?,
        version,
    })
}

fn numbered(text: &str) -> Result<Reference, String> {
    let reference = reference(text)?;
    match reference.version {
        Some(_) => Ok(reference),
        None => Err("give a version: NAME@3".to_owned()),
    }
}

/// `NAME[@VERSION][:PATH]` of `muster run --data`.
pub(super) fn data_request(text: &str) -> Result<DataRequest, String> {
    let (which, path) = text.split_once(':').unwrap_or((text, ""));
    let Reference { name, version } = reference(which)?;
    Ok(DataRequest {
        name,
        version,
        path: path.to_owned(),
    })
}

pub(super) async fn run(command: &Command, session: &Session) -> Result<(), Error> {
    match command {
        Command::Put {
            directory,
            name,
            copies,
            keep,
        } => put(directory, (name, *copies, *keep), session).await,
        Command::Gc { dry_run: true } => {
            session
                .show("/storage", "what is stored", output::storage)
                .await
        }
        Command::Gc { dry_run: false } => {
            let request = || {
                Request::new(
                    Method::POST,
                    "/storage/collect".to_owned(),
                    Payload::empty(),
                )
            };
            let bytes = session.change(request).await?;
            session.print(&bytes, "what is stored", output::storage)
        }
        Command::Ls { data: None } => {
            session
                .show("/data", "a list of data sets", output::data)
                .await
        }
        Command::Ls { data: Some(which) } => {
            let (view, terminal) = (files(which, session).await?, &session.terminal);
            terminal.print(&match terminal.json {
                true => serde_json::to_string(&view).expect("a view has only text keys"),
                false => output::data_files(&view, &terminal.look()),
            })
        }
        Command::Get { data, directory } => {
            let view = files(data, session).await?;
            let wanted: Vec<_> = view.entries.iter().collect();
            let label = format!("{}@{}", view.experiment, view.attempt);
            get::fetch(&view, &wanted, (directory, &label), session).await
        }
        Command::Diff { old, new } => {
            let (old, new) = (files(old, session).await?, files(new, session).await?);
            session.terminal.print(&output::data_difference(&old, &new))
        }
        Command::Rm { data } => change(data, Method::DELETE, "", session).await,
        Command::Pin { data } => change(data, Method::POST, "/pin", session).await,
        Command::Unpin { data } => change(data, Method::POST, "/unpin", session).await,
    }
}

async fn files(which: &Reference, session: &Session) -> Result<OutputsView, Error> {
    let read = async |query: String| -> Result<OutputsView, Error> {
        let path = format!("/data/{}/files{query}", encode(&which.name));
        let get = async || session.client.get(&path).await;
        parse(
            &while_unavailable(READ_WINDOW, &session.terminal, get).await?,
            "a list of files",
        )
    };
    let all: DataView = parse(&session.read("/data").await?, "a list of data sets")?;
    let is_wanted = |one: &&DataVersionView| {
        one.name == which.name && which.version.is_none_or(|number| number == one.version)
    };
    let found = all.versions.iter().rfind(is_wanted);
    let Some(DataVersionView { version, .. }) = found.filter(|one| one.files > PAGE_ENTRIES as u64)
    else {
        return read(
            which
                .version
                .map(|number| format!("?version={number}"))
                .unwrap_or_default(),
        )
        .await;
    };
    let page = async |offset: usize| {
        read(format!(
            "?version={version}&offset={offset}&limit={PAGE_ENTRIES}"
        ))
        .await
    };
    let mut view = page(0).await?;
    loop {
        let more = page(view.entries.len()).await?.entries;
        if more.is_empty() {
            return Ok(view);
        }
        view.entries.extend(more);
    }
}

async fn change(
    which: &Reference,
    method: Method,
    verb: &str,
    session: &Session,
) -> Result<(), Error> {
    let version = which.version.unwrap_or_default(); // `numbered` wants one
    let path = format!("/data/{}/{version}{verb}", encode(&which.name));
    let request = || Request::new(method.clone(), path.clone(), Payload::empty());
    let bytes = session.change(request).await?;
    session.print(&bytes, "a list of data sets", output::data)
}

/// Adds a version, unless the newest has the same content. Returns the node's answer.
pub(super) async fn store(
    (directory, included_as): (&std::path::Path, Option<(PathBuf, PathBuf)>),
    (name, copies, kept_versions): (&str, Option<u32>, Option<u32>),
    session: &Session,
) -> Result<(Capture, ::bytes::Bytes), Error> {
    let limit = |text| parse_bytes(text).unwrap_or(u64::MAX);
    let options = CaptureOptions {
        included: Vec::new(),
        included_as,
        command: Vec::new(),
        directory: directory.to_owned(),
        max_file_bytes: limit(MAX_FILE),
        max_tree_bytes: limit(MAX_ALL),
        cache_directory: session.surroundings.cache_directory.clone(),
    };
    let progress = session.terminal.progress("reading the data");
    let captured = tokio::task::spawn_blocking(move || capture_plain(&options, &progress));
    let captured: Capture = captured.await.map_err(Error::Worker)??;
    for warning in &captured.warnings {
        session.terminal.warn(&plain(warning));
    }
    upload(&captured.blobs, &session.client, &session.terminal).await?;
    let request = PutDataRequest {
        name: name.to_owned(),
        tree: captured.tree.to_string(),
        files: captured.files,
        bytes: captured.bytes,
        copies,
        kept_versions,
    };
    let answer = session
        .change(|| Request::json("/data", &request).making_copies())
        .await?;
    Ok((captured, answer))
}

async fn put(
    directory: &std::path::Path,
    (name, copies, kept_versions): (&str, Option<u32>, Option<u32>),
    session: &Session,
) -> Result<(), Error> {
    let (captured, answer) =
        store((directory, None), (name, copies, kept_versions), session).await?;
    let view: DataView = parse(&answer, "a list of data sets")?;
    if let Some(copies) = copies.filter(|copies| *copies > view.storage_nodes) {
        session.terminal.warn(&format!(
            "{copies} copies need as many machines that keep data, and there are {}: the rest is made when more join",
            view.storage_nodes
        ));
    }
    let text = |view: &DataView, _look: &_| {
        let mut own = view.versions.iter().rev().filter(|one| one.name == name);
        let newest = own.next().map_or(0, |newest| newest.version);
        let files = api::counted(captured.files, "file");
        let size = bytes(captured.bytes);
        format!("{name}@{newest}  {files}, {size}  (muster run --data {name} …)")
    };
    session.print(&answer, "a list of data sets", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_set_is_named_with_its_version_and_its_place() {
        let request = data_request("cells@3:data/cells").unwrap();
        assert_eq!((request.name.as_str(), request.version), ("cells", Some(3)));
        assert_eq!(request.path, "data/cells");
        assert_eq!(data_request("cells").unwrap().version, None);
        assert!(data_request("cells@x").unwrap_err().contains("NAME@3"));
        assert!(
            data_request("Cells")
                .unwrap_err()
                .contains("no name of a data set")
        );
        assert!(numbered("cells").unwrap_err().contains("give a version"));
    }
}
