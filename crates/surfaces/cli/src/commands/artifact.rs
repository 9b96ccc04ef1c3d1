//! `muster artifact`.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use api::ArtifactAccepted;
use bytes::Bytes;
use hyper::Method;
use tokio::sync::mpsc;

use super::Session;
use crate::client::{Payload, Request, encode, parse};
use crate::error::Error;
use crate::output::amounts::bytes;

/// Bytes read at a time.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces that wait for the connection.
const PIECES_WAITING: usize = 4;

/// Options of `muster artifact`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A running experiment: its id, an id prefix or its name
    experiment: String,
    /// The file to add
    file: PathBuf,
    /// Its path among the outputs (default: the file's name)
    #[arg(long, value_name = "PATH")]
    name: Option<String>,
    /// Rank of a multi-node experiment (default 0)
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// The training step that it belongs to
    #[arg(long, value_name = "NUMBER")]
    step: Option<u64>,
    /// A caption
    #[arg(long, value_name = "TEXT")]
    caption: Option<String>,
    /// Its kind: image, table, text, model or file (default: by its extension)
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let file = &arguments.file;
    let own = file.file_name().and_then(|name| name.to_str());
    let name = arguments.name.as_deref().or(own).unwrap_or_default();
    let mut path = format!(
        "/experiments/{}/artifacts?name={}",
        encode(&arguments.experiment),
        encode(name)
    );
    if let Some(rank) = arguments.rank {
        path.push_str(&format!("&rank={rank}"));
    }
    let step = arguments.step.map(|step| step.to_string());
    for (key, value) in [
        ("step", &step),
        ("caption", &arguments.caption),
        ("kind", &arguments.kind),
    ] {
        if let Some(value) = value {
            path.push_str(&format!("&{key}={}", encode(value)));
        }
    }
    let opened = File::open(file).and_then(|open| Ok((open.metadata()?.len(), open)));
    let (left, open) = opened.map_err(unreadable(file))?;
    let answer = put_file(session, path, (open, left), file).await?;
    if session.terminal.json {
        return session.terminal.print(&String::from_utf8_lossy(&answer));
    }
    let kept: ArtifactAccepted = parse(&answer, "an artifact's answer")?;
    let (path, id) = (&kept.path, &kept.experiment);
    let text = format!(
        "{path} of attempt {} of {id} ({}): `muster get {id} {path}` fetches it when that has ended",
        kept.attempt,
        bytes(kept.bytes)
    );
    session.terminal.print(&text)
}

/// Sends the given number of bytes of an open file to `path`. `name` is for errors.
pub(super) async fn put_file(
    session: &Session,
    path: String,
    (file, left): (File, u64),
    name: &Path,
) -> Result<Bytes, Error> {
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let reading = tokio::task::spawn_blocking(move || send_pieces(file, left, &sender));
    let request = Request::new(Method::PUT, path, Payload::Pieces { receiver, left });
    let sent = session.client.ask(request.making_copies()).await;
    reading
        .await
        .map_err(Error::Worker)?
        .map_err(unreadable(name))?;
    sent
}

fn send_pieces(
    mut file: File,
    mut left: u64,
    sender: &mpsc::Sender<std::io::Result<Bytes>>,
) -> std::io::Result<()> {
    while left > 0 {
        let size = usize::try_from(left).map_or(PIECE_BYTES, |left| left.min(PIECE_BYTES));
        let mut piece = vec![0; size];
        if let Err(error) = file.read_exact(&mut piece) {
            // The request must fail rather than wait for the rest.
            drop(sender.blocking_send(Err(error.kind().into())));
            return Err(error);
        }
        if sender.blocking_send(Ok(piece.into())).is_err() {
            return Ok(()); // The request failed, and says why.
        }
        left -= size as u64;
    }
    Ok(())
}

fn unreadable(path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Source {
        step: "read",
        path,
        source,
    }
}
