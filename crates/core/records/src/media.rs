//! Which of a run's plots, images and files count. They follow the rules for points, with each series as a metric.

use types::{Media, MediaContent};

use crate::{Plan, Point, Stream, Survey};

/// Starts the names of series, such as uploads, that cannot show where an attempt resumed.
pub(crate) const WITHOUT_STEPS: &str = "\0\0";

/// The control character keeps it apart from every metric, and the source from other series.
fn metric_of(media: &Media, stream: Stream) -> String {
    let series = match media.content {
        // Each attempt may log into a new directory.
        MediaContent::Summary { .. } => "",
        MediaContent::Inline(_) | MediaContent::Url(_) | MediaContent::File { .. } => &media.series,
    };
    let mark = if media.step.is_some() {
        "\0"
    } else {
        WITHOUT_STEPS
    };
    format!(
        "{mark}{:?} {} {:?} {series}",
        stream.source,
        media.kind.word(),
        media.title
    )
}

impl Survey {
    /// Adds an item of a series.
    pub fn add_media(&mut self, media: &Media, stream: Stream) {
        let point = Point {
            step: media.step.unwrap_or_default(),
            at: 0,
            value: 0.0,
            sequence: None,
        };
        self.add(&metric_of(media, stream), stream, point);
    }
}

impl Plan {
    /// Whether an item counts. The plan's survey must include the items.
    #[must_use]
    pub fn keeps_media(&self, media: &Media, stream: Stream) -> bool {
        self.keeps(
            &metric_of(media, stream),
            stream,
            media.step.unwrap_or_default(),
        )
    }
}
