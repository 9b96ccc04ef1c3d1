//! Keeps the artifacts that a job prints, on a thread of its own: no copy may delay a deadline.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, SyncSender, TrySendError, channel, sync_channel};
use std::thread::{Builder, JoinHandle};
use std::time::SystemTime;

use serde_json::Value;
use types::{BlobHash, Media};

use super::printed::Printed;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::os::beneath;
use crate::workspace::artifacts::{self, ARTIFACT_ABOUT};

/// Artifacts that wait for their copy; more are left out, with a word.
const MAX_WAITING: usize = 256;

/// The supervisor's side.
#[derive(Debug)]
pub(super) struct Keeper {
    directory: AttemptDirectory,
    /// Where the command started, below the directory of the job.
    below: String,
    /// Started for the first artifact.
    thread: Option<Running>,
}

#[derive(Debug)]
struct Running {
    orders: SyncSender<(Printed, SystemTime)>,
    /// Each artifact, or why it was not kept.
    outcomes: Receiver<Result<Media, String>>,
    thread: JoinHandle<()>,
}

impl Keeper {
    pub(super) fn new(directory: AttemptDirectory, below: String) -> Self {
        Self {
            directory,
            below,
            thread: None,
        }
    }

    /// Has a copy made as soon as it can be.
    ///
    /// # Errors
    /// The line to say instead.
    pub(super) fn take(&mut self, printed: Printed) -> Result<(), String> {
        let name = printed.name.clone();
        let running = match &mut self.thread {
            Some(running) => running,
            none => {
                none.insert(start(&self.directory, &self.below).map_err(|e| left_out(&name, &e))?)
            }
        };
        running
            .orders
            .try_send((printed, SystemTime::now()))
            .map_err(|error| match error {
                TrySendError::Full(_) => left_out(&name, &"too many at a time"),
                TrySendError::Disconnected(_) => left_out(&name, &"the copying thread has stopped"),
            })
    }

    /// What was kept since the last call, and a line for each artifact that was not.
    pub(super) fn outcomes(&self) -> Vec<Result<Media, String>> {
        let running = self.thread.iter();
        running
            .flat_map(|running| running.outcomes.try_iter())
            .collect()
    }

    /// Waits until all is kept; the job has ended.
    pub(super) fn finish(&mut self) -> Vec<Result<Media, String>> {
        let Some(running) = self.thread.take() else {
            return Vec::new();
        };
        drop(running.orders);
        let mut outcomes: Vec<_> = running.outcomes.iter().collect(); // Ends with the thread.
        if running.thread.join().is_err() {
            outcomes.push(Err(
                "some artifacts were not kept: see holder.log".to_owned()
            ));
        }
        outcomes
    }
}

fn left_out(name: &str, why: &dyn std::fmt::Display) -> String {
    format!("artifact {name:?} is not kept: {why}")
}

fn start(directory: &AttemptDirectory, below: &str) -> std::io::Result<Running> {
    let (orders, to_do) = sync_channel(MAX_WAITING);
    let (say, outcomes) = channel();
    let (directory, below) = (directory.clone(), below.to_owned());
    let thread = Builder::new()
        .name("artifacts".to_owned())
        .spawn(move || work(&directory, &below, &to_do, &say))?;
    Ok(Running {
        orders,
        outcomes,
        thread,
    })
}

fn work(
    directory: &AttemptDirectory,
    below: &str,
    to_do: &Receiver<(Printed, SystemTime)>,
    say: &Sender<Result<Media, String>>,
) {
    for (printed, named_at) in to_do {
        let kept = keep(directory, below, &printed);
        let modified = std::fs::metadata(directory.work().join(below).join(&printed.name))
            .and_then(|file| file.modified());
        let is_rewritten =
            kept.is_ok() && printed.content.is_none() && modified.is_ok_and(|at| at > named_at);
        let warning = format!(
            "warning: {:?} changed after the line that named it, so the artifact may have later content: give each step its own file",
            printed.name
        );
        if is_rewritten && say.send(Err(warning)).is_err() {
            return;
        }
        if say
            .send(kept.map_err(|why| left_out(&printed.name, &why)))
            .is_err()
        {
            return; // The holder ends.
        }
    }
}

fn keep(directory: &AttemptDirectory, below: &str, printed: &Printed) -> Result<Media, String> {
    let start = directory.work().join(below);
    // Programs like to print whole paths.
    let name = Path::new(&printed.name);
    let name = name.trim_prefix(&start);
    let name = name.trim_prefix("./");
    let name = name.to_str().unwrap_or(&printed.name);
    if name.starts_with('/') {
        return Err(format!("only files below {} can be", start.display()));
    }
    let content = match &printed.content {
        Some(text) => in_memory(text),
        None => beneath::open((&directory.work(), below), name),
    };
    artifacts::add(directory, name, content.map_err(|error| error.to_string())?)?;
    let mut hasher = blake3::Hasher::new();
    File::open(directory.artifacts().join(name))
        .and_then(|copy| hasher.update_reader(copy))
        .map_err(|error| error.to_string())?;
    let media = Media::of_file(
        &format!("artifacts/{name}"),
        BlobHash(hasher.finalize().into()),
    );
    let Some(about) = &printed.about else {
        return Ok(media);
    };
    let file = in_memory(about).map_err(|error| error.to_string())?;
    artifacts::add(directory, &format!("{name}{ARTIFACT_ABOUT}"), file)?;
    let about: Value = serde_json::from_str(about).map_err(|error| error.to_string())?;
    let caption = about["caption"].as_str().unwrap_or_default();
    Ok(media.described(about["step"].as_u64(), caption, about["holds"].as_str()))
}

/// A file with this text that is on no disk.
fn in_memory(text: &str) -> std::io::Result<File> {
    let file = rustix::fs::memfd_create("artifact", rustix::fs::MemfdFlags::CLOEXEC)?;
    let mut file = File::from(file);
    file.write_all(text.as_bytes())?;
    file.rewind()?;
    Ok(file)
}
