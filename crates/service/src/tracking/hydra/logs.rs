//! Reads the logs in a trial's directory.

use formats::curves::lines::{Line, LineMetrics};
use formats::curves::tables;
use formats::events::{EventReader, is_event_file};
use formats::metric_pattern::MetricPattern;
use state_machine::Experiment;
use tokio::io::AsyncReadExt as _;
use types::{BlobHash, Source, Timestamp};

use super::{Curves, Files, MAX_POINTS, source_of};
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::worker::results::last_outputs;

const MAX_FILE_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy)]
pub(super) struct Logs<'a> {
    /// The job's outputs.
    pub(super) files: &'a Files,
    /// Its inputs, by the same paths. They may hold the logs of an earlier run.
    pub(super) submitted: &'a Files,
    pub(super) directory: &'a str,
}

/// The start of `text` that was the input `file`.
fn submitted_start<'a>(text: &'a str, file: Option<&(BlobHash, u64)>) -> &'a str {
    let start = file.and_then(|(hash, length)| {
        let start = text.get(..usize::try_from(*length).unwrap_or(usize::MAX))?;
        // An equal file was written again.
        (start.len() < text.len() && BlobHash::of(start.as_bytes()) == *hash).then_some(start)
    });
    start.unwrap_or_default()
}

/// Names a logger's file that is in no trial's directory, so that only the job has its curves.
pub(super) fn outside_warning(files: &Files, trials: &[(&str, &str)]) -> Option<String> {
    let is_of_trial = |path: &str| {
        let mut rests = trials
            .iter()
            .filter_map(|(trial, _)| path.strip_prefix(trial));
        rests.any(|rest| rest.starts_with('/'))
    };
    let is_log = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        is_event_file(path) || ["metrics.csv", "trainer_state.json"].contains(&name)
    };
    let path = files
        .keys()
        .find(|path| is_log(path) && !is_of_trial(path))?;
    Some(format!(
        "only the job has the curves of logs outside the trials' directories, such as {path:.200}; add hydra.job.chdir=True to the command"
    ))
}

impl Handle {
    /// What the code, the data sets and earlier stages had at the paths of `outputs`.
    pub(super) async fn input_files(
        &self,
        job: &Experiment,
        outputs: &Files,
    ) -> Result<Files, ServiceError> {
        let mut files = Files::new();
        if let Some(source) = &job.spec.source {
            let code = self.names_in(source.tree).await?.into_iter();
            files.extend(code.map(|(path, file)| {
                (
                    executor::output_path(&job.spec.working_directory, &path),
                    file,
                )
            }));
        }
        let mut trees = Vec::from_iter(job.spec.data.iter().map(|data| (&data.path, data.tree)));
        for stage in job.spec.after.iter() {
            if let [id] = stage.experiments[..] {
                let kept = last_outputs(&self.own_record(id).await?, 0, u32::MAX);
                trees.extend(kept.map(|(_, tree)| (&stage.path, tree)));
            }
        }
        for (place, tree) in trees {
            let prefix = format!("{place}/");
            let prefix = prefix.trim_start_matches("./");
            // The list of a data set may be large.
            if outputs.keys().any(|path| path.starts_with(prefix)) {
                let inside = self.names_in(tree).await?.into_iter();
                files.extend(inside.map(|(path, file)| (format!("{prefix}{path}"), file)));
            }
        }
        Ok(files)
    }

    /// Adds the lines that a trial logged. Hydra writes them to a file in its directory, also where trials share the console.
    pub(super) async fn add_lines(
        &self,
        curves: &mut Curves,
        Logs {
            files,
            submitted,
            directory,
        }: Logs<'_>,
        patterns: &[MetricPattern],
        at: Timestamp,
    ) -> Result<(), ServiceError> {
        for (path, file) in files {
            if path
                .strip_suffix(".log")
                .and_then(|stem| stem.rsplit_once('/'))
                .is_some_and(|(parent, _)| parent == directory)
            {
                let mut metrics = LineMetrics::new(patterns.to_vec(), false);
                let log = self.text_of(*file).await?;
                for text in log[submitted_start(&log, submitted.get(path)).len()..].lines() {
                    metrics.read(Line {
                        text,
                        is_stdout: true,
                        is_redrawn: false,
                        at_ms: at.0,
                    });
                }
                for (scalar, form) in metrics.take(u64::MAX) {
                    curves.add((source_of(form), &path[directory.len()..]), scalar, at);
                }
                curves.add_warnings(&mut metrics);
            }
        }
        Ok(())
    }

    /// Adds the points of the logs in a trial's directory.
    pub(super) async fn add_logged(
        &self,
        curves: &mut Curves,
        Logs {
            files,
            submitted,
            directory,
        }: Logs<'_>,
        at: Timestamp,
    ) -> Result<(), ServiceError> {
        for (path, file) in files {
            let Some(inside) = path
                .strip_prefix(directory)
                .filter(|inside| inside.starts_with('/'))
            else {
                continue;
            };
            let (source, place, scalars) = if is_event_file(path) {
                let content = self.read_blob(file.0).await?.1.into_std().await;
                let read = tokio::task::spawn_blocking(move || {
                    EventReader::default().read_batch(content, MAX_POINTS)
                });
                let scalars = read
                    .await
                    .into_iter()
                    .flatten()
                    .flat_map(|batch| batch.scalars)
                    .collect();
                (
                    Source::File,
                    inside.rsplit_once('/').map_or("", |(parent, _)| parent),
                    scalars,
                )
            } else if tables::may_hold_curves(path) {
                let text = self.text_of(*file).await?;
                let earlier = tables::Earlier {
                    rows: tables::count_rows(path, submitted_start(&text, submitted.get(path))),
                    ..tables::Earlier::default()
                };
                let content = tables::read(path, &text, &earlier, true).unwrap_or_default();
                // A plain log with commas is no faulty table.
                let faults = content.faults.values().filter(|_| content.has_curves());
                (curves.warnings).extend(faults.map(|fault| format!("{path}: {fault}")));
                let scalars = Vec::from_iter(content.scalars());
                (Source::Table, inside, scalars)
            } else {
                continue;
            };
            for scalar in scalars {
                curves.add((source, place), scalar, at);
            }
        }
        Ok(())
    }

    /// Empty for a file that is too large, or is no text.
    pub(super) async fn text_of(
        &self,
        (hash, length): (BlobHash, u64),
    ) -> Result<String, ServiceError> {
        let mut bytes = Vec::new();
        if length > MAX_FILE_BYTES
            || self
                .read_blob(hash)
                .await?
                .1
                .read_to_end(&mut bytes)
                .await
                .is_err()
        {
            bytes.clear();
        }
        Ok(formats::text::decode(&bytes).unwrap_or_default())
    }
}
