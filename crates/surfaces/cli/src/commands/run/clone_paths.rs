//! Paths among the changes of a clone. It submits no files, so the job may lack them or have an older version.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use api::{CloneRequest, ExperimentDetail};

use super::checkout_paths::is_output;
use super::included::normalized;
use super::inputs::earlier::find_below;
use super::inputs::{SHARED_MEMORY, SHARED_MEMORY_WARNING, private_directory_of};
use crate::client::{encode, parse};
use crate::commands::Session;

/// Each value, and whether its name is that of an output.
fn values(changes: &CloneRequest, sweep: &str) -> BTreeSet<(String, bool)> {
    let pairs = changes.parameters.iter().chain(&changes.variables);
    let words = (pairs.map(|(name, value)| format!("{name}={value}")))
        .chain(sweep.split_whitespace().map(str::to_owned))
        .chain(changes.command.iter().skip(1).cloned());
    let (mut values, mut before) = (BTreeSet::new(), String::new());
    for word in words {
        let list = word.split_once('=').map_or(&*word, |(_, list)| list);
        values.extend(
            list.split(',')
                .map(|value| (value.to_owned(), is_output(&before, &word))),
        );
        before = word;
    }
    values
}

/// Copies of copies that are followed to the submission of their code.
const MAX_COPIES: usize = 16;

/// `None` if it cannot be read, which the submission reports.
async fn detail(id: &str, session: &Session) -> Option<ExperimentDetail> {
    let path = format!("/experiments/{}", encode(id));
    let bytes = session.client.get(&path).await.into_iter().next()?;
    parse(&bytes, "an experiment").into_iter().next()
}

/// When the code of an experiment was submitted, which for a copy is before its own submission. 0 if that is unknown.
async fn code_time_ms(mut experiment: ExperimentDetail, session: &Session) -> u64 {
    for _ in 0..MAX_COPIES {
        let Some(origin) = &experiment.origin else {
            return experiment.summary.submitted_at;
        };
        match detail(&origin.experiment, session).await {
            Some(earlier) => experiment = earlier,
            None => break,
        }
    }
    0
}

/// Whether the job may have something else at a path that exists here.
fn may_differ(path: &Path, original: &ExperimentDetail, code_time_ms: u64) -> bool {
    let root = Path::new("/checkout");
    let start = root.join(&original.working_directory);
    let whole = normalized(&start.join(path));
    let mut data = original.data.iter().filter(|data| !data.path.is_empty());
    let is_absent = (!whole.starts_with(root)
        || original
            .not_submitted
            .iter()
            .any(|other| whole.starts_with(root.join(other))))
        && !data.any(|data| whole.starts_with(normalized(&start.join(&data.path))));
    let is_newer = |path: &Path| {
        path.metadata().is_ok_and(|file| {
            i128::from(file.ctime()) * 1_000 + i128::from(file.ctime_nsec()) / 1_000_000
                > i128::from(code_time_ms)
        })
    };
    is_absent || find_below(path, is_newer).is_some()
}

pub(in crate::commands) async fn warn(
    id: &str,
    changes: &CloneRequest,
    sweep: &str,
    session: &Session,
) {
    let values = values(changes, sweep);
    if values
        .iter()
        .any(|(value, _)| Path::new(value).starts_with(SHARED_MEMORY))
    {
        session.terminal.warn(SHARED_MEMORY_WARNING);
    }
    let inputs = values
        .into_iter()
        .filter_map(|(value, is_output)| (!is_output).then_some(value));
    let mut paths = Vec::from_iter(inputs.filter(|value| {
        let path = Path::new(value);
        // Other absolute paths are the node's.
        (path.is_relative() || private_directory_of(path).is_some())
            && path.file_name().is_some()
            && path.exists()
    }));
    if paths.is_empty() {
        return;
    }
    if let Some(original) = detail(id, session).await {
        let time_ms = code_time_ms(original.clone(), session).await;
        paths.retain(|path| may_differ(Path::new(path), &original, time_ms));
    }
    if !paths.is_empty() {
        session.terminal.warn(&format!(
            "a clone has the original's files, in which {} may be absent or older; `muster run` submits yours",
            api::abridged(&paths)
        ));
    }
}
