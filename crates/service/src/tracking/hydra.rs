//! Records each trial of a Hydra multirun as a child run of its job.

mod logs;
mod printed;

use std::collections::BTreeMap;

use ::tracking::events::Event;
use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Id, Kind, Sample, Section, Status};
use api::LogItem;
use formats::curves::lines::{Form, Line, LineBuffer, LineMetrics};
use formats::events::Scalar;
use futures::StreamExt as _;
use state_machine::{AttemptEnd, Experiment};
use types::{AttemptToken, BlobHash, MetricPoint, Role, Source, Timestamp};

use self::printed::Printed;
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::logs::LogOptions;
use crate::records::notes::WARNING_NOTE;
use crate::rpc::caller::Caller;

/// Hydra's sweepers write one of these files into the directory that holds those of the trials.
const MULTIRUN: [&str; 2] = ["multirun.yaml", "optimization_results.yaml"];
const OVERRIDES: &str = "/.hydra/overrides.yaml";
/// Attribute of a trial: its directory among the job's outputs.
const DIRECTORY: &str = "hydra_directory";
const MAX_WARNINGS: usize = 8;
const MAX_TRIALS: usize = 1_000;
/// Of one trial, and of what all trials printed.
const MAX_POINTS: usize = 2_000_000;
const BATCH_POINTS: usize = 5_000;

type Files = BTreeMap<String, (BlobHash, u64)>;

#[derive(Default)]
struct Curves {
    /// The points of each metric from its best source, and the file that they are from.
    by_name: BTreeMap<String, (Source, String, Vec<Sample>)>,
    /// A trial has no log, so these go into its notes.
    warnings: Vec<String>,
}

impl Curves {
    fn add_warnings(&mut self, metrics: &mut LineMetrics) {
        self.warnings.extend(
            metrics
                .disorder()
                .into_iter()
                .chain(metrics.take_warnings()),
        );
    }

    fn into_events(self) -> Vec<Event> {
        let named = self
            .by_name
            .into_iter()
            .filter(|(name, _)| MetricPoint::is_name(name));
        Vec::from_iter(named.flat_map(|(name, (.., points))| {
            points
                .into_iter()
                .map(move |point| Event::Point(name.clone(), point))
        }))
    }

    fn add(
        &mut self,
        (source, file): (Source, &str),
        Scalar {
            tag,
            step,
            value,
            logged_ms,
        }: Scalar,
        at: Timestamp,
    ) {
        let is_other_file = self
            .by_name
            .get(&tag)
            .is_some_and(|(known, other, _)| *known == source && other != file);
        let name = if is_other_file {
            format!("{}/{tag}", file.trim_start_matches('/'))
        } else {
            tag
        };
        let (known, place, points) = self
            .by_name
            .entry(name)
            .or_insert_with(|| (source, file.to_owned(), Vec::new()));
        if source.precedence() > known.precedence() {
            (*known, *place, *points) = (source, file.to_owned(), Vec::new());
        }
        if *known == source {
            // Within a step, the last value is that with the latest time.
            let earlier = points.last().filter(|last| last.step == step);
            let at = logged_ms.map_or(at, Timestamp);
            let at = earlier.map_or(at, |earlier| at.max(Timestamp(earlier.at.0 + 1)));
            points.push(Sample {
                step,
                at,
                bits: value.to_bits(),
            });
        }
    }
}

const fn source_of(form: Form) -> Source {
    match form {
        Form::Text => Source::Text,
        Form::Counted => Source::Counted,
        Form::Stated => Source::Printed,
    }
}

fn multirun_directory(path: &str) -> Option<&str> {
    MULTIRUN.iter().find_map(|name| path.strip_suffix(name))
}

/// Each with its path within its multirun.
fn trial_directories(files: &Files) -> Vec<(&str, &str)> {
    let roots = Vec::from_iter(files.keys().filter_map(|path| multirun_directory(path)));
    let directories = files.keys().filter_map(|path| path.strip_suffix(OVERRIDES));
    let named = directories.filter_map(|trial| {
        let names = roots.iter().filter_map(|root| trial.strip_prefix(root));
        Some((trial, names.min_by_key(|name| name.len())?))
    });
    named.take(MAX_TRIALS).collect()
}

impl Handle {
    /// Creates the runs for the trials among the outputs of an attempt that has ended here. Repeating it adds nothing.
    ///
    /// # Errors
    /// Its outputs or its log cannot be read, or there is no quorum.
    pub async fn record_hydra_trials(
        &self,
        token: &AttemptToken,
        end: &AttemptEnd,
    ) -> Result<(), ServiceError> {
        let Some(kept) = end
            .outputs
            .as_ref()
            .filter(|kept| kept.files > 0 && self.require_tracking().is_ok())
        else {
            return Ok(());
        };
        let files = self.names_in(kept.tree).await?;
        let trials = trial_directories(&files);
        if !files.keys().any(|path| multirun_directory(path).is_some()) {
            return Ok(());
        }

        let job = self.own_record(token.experiment).await?;
        let submitted = self.input_files(&job, &files).await?;
        let mut printed = self.printed_by_trials(&job, token.attempt).await?;
        let missing = printed.count_warning(trials.len());
        self.add_to_notes(&job, missing.as_deref()).await?;
        let outside = logs::outside_warning(&files, &trials);
        let settings = Vec::from_iter(
            trials
                .iter()
                .map(|(trial, _)| files[&format!("{trial}{OVERRIDES}")]),
        );
        for (index, (directory, name)) in trials.into_iter().enumerate() {
            let text = self.text_of(settings[index]).await?;
            let items = text.lines().filter_map(|line| line.strip_prefix("- "));
            let overrides = Vec::from_iter(items.map(unquoted));
            let later = settings[index + 1..]
                .iter()
                .filter(|other| **other == settings[index]);
            let (mut curves, mut remark) =
                printed.take(&overrides.join(" "), directory, later.count());
            if status_of(end) == Status::Failed {
                remark +=
                    " Its status is that of the whole multirun: this trial may have succeeded.";
            }
            let logs = logs::Logs {
                files: &files,
                submitted: &submitted,
                directory,
            };
            if curves.by_name.is_empty() {
                self.add_lines(&mut curves, logs, &printed.patterns, end.at)
                    .await?;
            }
            self.add_logged(&mut curves, logs, end.at).await?;
            let warnings = missing.iter().chain(&outside).chain(&curves.warnings);
            for warning in warnings.clone().take(MAX_WARNINGS) {
                remark.extend([WARNING_NOTE, warning]);
            }
            remark.extend(
                (warnings.count() > MAX_WARNINGS).then_some("\nFurther warnings are omitted."),
            );
            let opened = self.open_trial(&job, (directory, name, &remark), &overrides);
            let Some(id) = opened.await? else { continue };
            let tracker = self.tracker(&owner_of(&job));
            for batch in curves.into_events().chunks(BATCH_POINTS) {
                tracker.append(id, batch).await?;
            }
            tracker
                .edit(
                    id,
                    vec![Edit::Status(status_of(end)), Edit::Ended(Some(end.at))],
                )
                .await?;
        }
        Ok(())
    }

    async fn add_to_notes(
        &self,
        job: &Experiment,
        warning: Option<&str>,
    ) -> Result<(), ServiceError> {
        let Some(warning) = warning else {
            return Ok(());
        };
        let run = self.entity(job.id, Vec::new()).await?;
        let notes = run.map(|run| run.notes).unwrap_or_default();
        let edit = Edit::Notes(format!("{notes}{WARNING_NOTE}{warning}"));
        if !notes.contains(warning) && edit.check().is_ok() {
            self.tracker(&owner_of(job))
                .edit(job.id, vec![edit])
                .await?;
        }
        Ok(())
    }

    /// The run of a trial, unless it is complete.
    async fn open_trial(
        &self,
        job: &Experiment,
        (directory, name, remark): (&str, &str, &str),
        overrides: &[String],
    ) -> Result<Option<Id>, ServiceError> {
        let tracker = self.tracker(&owner_of(job));
        let same = vec![
            Field::Parent.equals(job.id),
            Field::Attribute(DIRECTORY.to_owned()).equals(directory),
        ];
        if let Some(known) = tracker
            .page(Query::all(Kind::Run, same))
            .await?
            .entities
            .pop()
        {
            return Ok((!known.status.is_final()).then_some(known.id));
        }
        let parent = self.entity(job.id, vec![::tracking::Part::Tags]).await?;
        let (project, tags) = parent
            .map(|run| (run.project, run.tags))
            .unwrap_or_default();
        let mut edits = vec![
            Edit::Name(format!("{}#{name}", job.spec.name)),
            Edit::Parent(Some(job.id)),
            Edit::Project(project),
            Edit::Status(Status::Running),
            Edit::Notes(format!(
                "Its files are in {directory} among the outputs of {}.{remark}",
                job.id
            )),
            Edit::attribute(DIRECTORY, directory),
            Edit::attribute(::tracking::Entity::CLIENT, "hydra"),
        ];
        // MLflow's own tags, such as the name, describe only the parent.
        let tags = tags
            .into_iter()
            .filter(|(name, _)| !name.starts_with("mlflow."));
        edits.extend(tags.map(|(name, value)| Edit::tag(name, value)));
        let pairs = overrides
            .iter()
            .filter_map(|one| one.trim_start_matches('+').split_once('='));
        edits.extend(pairs.map(|(name, value)| {
            Edit::Set(Section::Parameter, name.to_owned(), Some(value_of(value)))
        }));
        edits.retain(|edit| edit.check().is_ok());
        tracker.create(Kind::Run, edits).await.map(Some)
    }

    /// By the overrides that the basic launcher prints before each trial. Other launchers run several at once.
    async fn printed_by_trials(
        &self,
        job: &Experiment,
        attempt: u32,
    ) -> Result<Printed, ServiceError> {
        let options = LogOptions {
            attempt: Some(attempt),
            rank: Some(0),
            ..LogOptions::default()
        };
        let mut items = self
            .logs(&Caller::node(Role::Viewer), &job.id.to_string(), options)
            .await?;
        let patterns = job.spec.policy.metric_patterns.iter();
        let mut printed = Printed::new(patterns.flat_map(|text| text.parse()).collect());
        let mut buffers = <[LineBuffer; 2]>::default();
        while let Some(item) = items.next().await {
            if let LogItem::Console {
                at, stream, text, ..
            } = item?
                && ["stdout", "stderr"].contains(&stream.as_str())
            {
                let is_stdout = stream == "stdout";
                buffers[usize::from(is_stdout)].add(text.as_bytes(), |line, is_redrawn| {
                    printed.read(Line {
                        text: &String::from_utf8_lossy(line),
                        is_stdout,
                        is_redrawn,
                        at_ms: at,
                    });
                });
            }
        }
        printed.end_multirun();
        let mut arguments = job.spec.command.iter().skip(2);
        if !arguments.any(|word| word == "-m" || word == "--multirun") {
            printed.drop_later_output();
        }
        Ok(printed)
    }
}

/// Hydra does not record which trials failed, so each has the status of the job.
fn status_of(end: &AttemptEnd) -> Status {
    match &end.cause {
        cause if cause.is_success() => Status::Finished,
        cause if cause.is_stop() => Status::Stopped,
        _ => Status::Failed,
    }
}

fn owner_of(job: &Experiment) -> Caller {
    Caller {
        user: job.author.user.clone(),
        ..Caller::node(Role::Member)
    }
}

/// A YAML scalar on one line.
fn unquoted(text: &str) -> String {
    let inner = text
        .strip_prefix('\'')
        .and_then(|rest| rest.strip_suffix('\''));
    inner.map_or_else(|| text.to_owned(), |inner| inner.replace("''", "'"))
}

/// What the program gets for the value of an override, which Hydra quotes if it has a space or a comma.
fn value_of(text: &str) -> String {
    let inner = ['\'', '"'].into_iter().find_map(|quote| {
        let inner = text.strip_circumfix(quote, quote)?;
        Some(inner.replace(&format!("\\{quote}"), &quote.to_string()))
    });
    inner.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_value_of_an_override_has_no_quotes() {
        let values = ["'c d'", r"'it\'s'", "\"a,b\"", "['a']"].map(super::value_of);
        assert_eq!(values, ["c d", "it's", "a,b", "['a']"]);
    }
}
