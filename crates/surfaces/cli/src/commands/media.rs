//! `muster media`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use api::{MediaItem, MediaView, OutputView};

use super::Session;
use super::get::stream;
use crate::client::{encode, parse};
use crate::download::Download;
use crate::error::Error;
use crate::output::{self, amounts::plain};

/// File systems allow 255 bytes, and a number and an extension follow.
const MAX_NAME_BYTES: usize = 200;

/// Options of `muster media`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// Show every step of this series
    name: Option<String>,
    /// Only this kind: plot, histogram, image, video, audio, table, text or file
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// Show only what this attempt recorded
    #[arg(long, value_name = "NUMBER")]
    attempt: Option<u32>,
    /// Rank of a multi-node experiment (default: the first that has metrics)
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// Download the items into this directory
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let [attempt, rank] =
        [arguments.attempt, arguments.rank].map(|number| number.map(|number| number.to_string()));
    let filters = [
        ("name", &arguments.name),
        ("kind", &arguments.kind),
        ("attempt", &attempt),
        ("rank", &rank),
    ];
    let query = filters
        .iter()
        .filter_map(|(key, value)| Some(format!("{key}={}", encode(value.as_ref()?))));
    let path = format!(
        "/experiments/{}/media?{}",
        encode(&arguments.experiment),
        query.collect::<Vec<_>>().join("&")
    );
    let bytes = session.read(&path).await?;
    let view: MediaView = parse(&bytes, "media")?;
    for warning in &view.warnings {
        session.terminal.warn(&plain(warning));
    }
    match (&arguments.to, &arguments.name) {
        (Some(to), _) => download(&view, to, session).await,
        (None, Some(_)) => session.print(&bytes, "media", output::media_items),
        (None, None) => session.print(&bytes, "media", output::media_series),
    }
}

async fn download(view: &MediaView, to: &Path, session: &Session) -> Result<(), Error> {
    let (mut files, mut taken) = (Vec::new(), BTreeMap::<String, u32>::new());
    let mut failure = None;
    for item in &view.items {
        if item.url.is_empty() {
            session
                .terminal
                .warn(&format!("not in the cluster: {}", plain(&item.link)));
            continue;
        }
        // A file keeps its path, and may be large. Anything else is small, and is named by its content.
        let mut content = None;
        let name = if item.path.is_empty() {
            // An event file that was replaced must not keep the items of the others from being downloaded.
            let bytes = match session.read(&item.url).await {
                Ok(bytes) => content.insert(bytes),
                Err(error) => {
                    failure.get_or_insert(error);
                    continue;
                }
            };
            format!("{}.{}", stem_of(item), extension_of(item, bytes))
        } else {
            item.path
                .split('/')
                .map(file_name)
                .collect::<Vec<_>>()
                .join("/")
        };
        // Items may share a step, and attempts may reuse a path.
        let count = taken.entry(name.clone()).or_default();
        *count += 1;
        let name = match (*count, name.rsplit_once('.')) {
            (1, _) => name,
            (count, Some((stem, extension))) if !extension.contains('/') => {
                format!("{stem}-{count}.{extension}")
            }
            (count, _) => format!("{name}-{count}"),
        };
        let entry = OutputView {
            bytes: item.bytes,
            hash: item.hash.clone(),
            ..OutputView::default()
        };
        if let Some(mut download) = Download::begin(to, &name, &entry)? {
            match content {
                Some(bytes) => download.write(&bytes)?,
                None => stream(item.url.clone(), session, |piece| download.write(piece)).await?,
            }
            download.finish()?;
        }
        files.push(serde_json::json!({"file": to.join(name), "item": item}));
    }
    if let Some(error) = failure.take_if(|_| files.is_empty() || session.terminal.json) {
        return Err(error);
    }
    session.terminal.print(&match session.terminal.json {
        true => serde_json::json!({"experiment": view.experiment, "files": files}).to_string(),
        false => format!(
            "items of {} in {}: {}",
            view.experiment,
            to.display(),
            files.len()
        ),
    })?;
    failure.map_or(Ok(()), Err)
}

/// `SERIES/NAME/STEP`
fn stem_of(item: &MediaItem) -> String {
    let parts = item
        .series
        .split('/')
        .chain(item.name.split('/'))
        .filter(|part| !part.is_empty());
    let parts = parts.map(|part| file_name(&part[..part.floor_char_boundary(MAX_NAME_BYTES)]));
    let step = item.step.unwrap_or_default().to_string();
    parts.chain([step]).collect::<Vec<_>>().join("/")
}

/// A name that stays in its directory.
fn file_name(part: &str) -> String {
    match part {
        "" | "." | ".." => format!("_{part}"),
        part => part.replace('\0', "_"),
    }
}

fn extension_of(item: &MediaItem, content: &[u8]) -> &'static str {
    match item.kind.as_str() {
        "image" if content.starts_with(b"GIF") => "gif",
        "image" if content.starts_with(b"\xff\xd8") => "jpg",
        "image" => "png",
        "audio" => "wav",
        "text" => "txt",
        _ => "json",
    }
}
