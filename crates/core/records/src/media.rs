//! Which of a run's plots, images and files count. They follow the rules for points, with each series as a metric.

use std::collections::BTreeMap;

use types::{Media, MediaContent, Record, Source};

use crate::{Point, Stream, Survey};

/// Starts the names of series, such as uploads, that cannot show where an attempt resumed.
pub(crate) const WITHOUT_STEPS: &str = "\0\0";

/// Gives each series the name of a metric. Items must come in the order of their attempts.
#[derive(Debug)]
pub struct MediaSeries {
    /// Removes from a path what differs between attempts.
    pattern_of: fn(&str) -> String,
    /// For each kind and title of event files.
    directories: BTreeMap<String, Vec<Directory>>,
}

#[derive(Debug)]
struct Directory {
    attempt: u32,
    path: String,
    first_step: Option<i64>,
    /// The directory that began its series.
    series: String,
}

impl MediaSeries {
    /// `pattern_of` removes times and versions from the path of a log directory.
    #[must_use]
    pub fn new(pattern_of: fn(&str) -> String) -> Self {
        Self {
            pattern_of,
            directories: BTreeMap::new(),
        }
    }

    /// The control character keeps it apart from every metric, and the source from other series.
    pub fn metric_of(&mut self, media: &Media, stream: Stream) -> String {
        let mark = if media.step.is_some() {
            "\0"
        } else {
            WITHOUT_STEPS
        };
        let name = format!(
            "{mark}{:?} {} {:?}",
            stream.source,
            media.kind.word(),
            media.title
        );
        match media.content {
            MediaContent::Summary { .. } => {
                format!("{name} {}", self.series_of(&name, media, stream.attempt))
            }
            MediaContent::Inline(_) | MediaContent::Url(_) | MediaContent::File { .. } => {
                format!("{name} {}", media.series)
            }
        }
    }

    /// A later attempt may log into a new directory. That continues one with the same pattern, or else the last one if its steps go on.
    fn series_of(&mut self, name: &str, media: &Media, attempt: u32) -> String {
        let known = self.directories.entry(name.to_owned()).or_default();
        if let Some(own) = known
            .iter()
            .rfind(|one| one.attempt == attempt && one.path == media.series)
        {
            return own.series.clone();
        }
        let is_free = |one: &&Directory| {
            known
                .iter()
                .all(|other| other.attempt != attempt || other.series != one.series)
        };
        let earlier = known
            .iter()
            .rev()
            .filter(|one| one.attempt < attempt)
            .filter(is_free);
        let pattern = (self.pattern_of)(&media.series);
        let continued = (earlier.clone().find(|one| one.path == media.series))
            .or_else(|| {
                earlier
                    .clone()
                    .find(|one| (self.pattern_of)(&one.path) == pattern)
            })
            .or_else(|| {
                earlier
                    .clone()
                    .next()
                    .filter(|last| media.step > last.first_step)
            });
        let series = continued.map_or_else(
            || format!("{attempt} {}", media.series),
            |one| one.series.clone(),
        );
        known.push(Directory {
            attempt,
            path: media.series.clone(),
            first_step: media.step,
            series: series.clone(),
        });
        series
    }
}

impl Survey {
    /// Adds an item of the series that [`MediaSeries`] names `metric`.
    pub fn add_media(&mut self, metric: &str, (record, media): (&Record, &Media), stream: Stream) {
        let point = Point {
            step: media.step.unwrap_or_default(),
            at: record.at.0,
            value: 0.0,
            sequence: (stream.source != Source::Client).then_some(record.sequence),
            is_from_file: stream.source == Source::File,
        };
        self.add(metric, stream, point);
    }
}
