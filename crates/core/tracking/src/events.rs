//! Metric points, console output and plots of a run. They never enter the log.
//!
//! A journal file or segment is a series of frames: a little-endian `u32` length, then one batch in `types::codec`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{LogLevel, Timestamp, codec};

use crate::change::check_name;
use crate::{EditError, Sample, Summary};

/// Largest event, such as a plot. It must fit into one message between nodes.
const MAX_EVENT_BYTES: usize = 8 << 20;
/// A frame ends after the event that takes it past this size.
const FRAME_BYTES: usize = 1 << 20;

/// Something that a run reports. Stored: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A value of the named metric.
    Point(String, Sample),
    /// Console output. Data level 8 does not store its level.
    Console(Timestamp, String, #[serde(skip)] LogLevel),
    /// A Plotly figure as JSON.
    Plot(Figure),
    /// The URL of an image or other sample.
    Image(Figure),
}

/// A plot or an image at one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figure {
    /// Its title.
    pub title: String,
    /// Its series under that title.
    pub series: String,
    /// The step.
    pub step: i64,
    /// When it was reported.
    pub at: Timestamp,
    /// See [`Event`].
    pub content: String,
}

impl Event {
    fn size(&self) -> usize {
        48 + match self {
            Self::Point(text, _) | Self::Console(_, text, _) => text.len(),
            Self::Plot(figure) | Self::Image(figure) => {
                figure.title.len() + figure.series.len() + figure.content.len()
            }
        }
    }

    /// Checks its name and size.
    ///
    /// # Errors
    /// One of them is out of bounds.
    pub fn check(&self) -> Result<(), EditError> {
        match self {
            Self::Point(name, _) => check_name(name),
            _ if self.size() > MAX_EVENT_BYTES => Err(EditError::Value(
                "a plot or console line".to_owned(),
                self.size(),
            )),
            _ => Ok(()),
        }
    }
}

/// Encodes events that have passed [`Event::check`], in the format of data level 8.
#[must_use]
pub fn encode(events: &[Event]) -> Vec<u8> {
    encode_as(events, codec::encode)
}

/// Splits events into frames, whose content `encode_batch` makes.
#[must_use]
pub fn encode_as(events: &[Event], encode_batch: impl Fn(&[Event]) -> Vec<u8>) -> Vec<u8> {
    let mut size = 0;
    let is_last = |event: &Event| {
        size = if size > FRAME_BYTES { 0 } else { size } + event.size();
        size > FRAME_BYTES
    };
    let batches = events.split_inclusive(is_last);
    let frames: Vec<_> = batches.map(|batch| frame(&encode_batch(batch))).collect();
    frames.concat()
}

/// One frame with this content.
///
/// # Panics
/// If it is larger than 4 GiB.
#[must_use]
pub fn frame(content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("checked events are small");
    [&length.to_le_bytes(), content].concat()
}

/// The intact frames at the start of `bytes`, each with its length prefix. A torn write ends them.
pub fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let (frame, rest) = bytes.split_at_checked(length.checked_add(4)?)?;
        bytes = rest;
        codec::is_record(&frame[4..]).then_some(frame)
    })
    .fuse()
}

/// Decodes one of [`frames`] of data level 8.
///
/// # Errors
/// It is damaged or from a newer release.
pub fn decode(frame: &[u8]) -> Result<Vec<Event>, codec::Error> {
    codec::decode(frame.get(4..).unwrap_or_default(), 2 * MAX_EVENT_BYTES)
}

/// Adds the points in `bytes`, which are of data level 8, to `summaries`. `records::journal::summarize` reads every level.
///
/// # Errors
/// As for [`decode`].
pub fn summarize(
    bytes: &[u8],
    summaries: &mut BTreeMap<String, Summary>,
) -> Result<(), codec::Error> {
    for frame in frames(bytes) {
        for event in decode(frame)? {
            if let Event::Point(name, sample) = event {
                Summary::add_to(summaries, &name, sample);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Vec<Event> {
        frames(bytes)
            .flat_map(|frame| decode(frame).unwrap())
            .collect()
    }

    #[test]
    fn a_torn_write_costs_only_its_own_frame() {
        let lines: Vec<_> = (0..5)
            .map(|at| Event::Console(Timestamp(at), "x".repeat(600_000), LogLevel::Info))
            .collect();
        let bytes = encode(&lines);
        assert_eq!(frames(&bytes).count(), 3);
        assert_eq!(read(&bytes), lines);
        assert_eq!(read(&bytes[..bytes.len() - 1]), lines[..4]);
        assert_eq!(read(&[bytes.as_slice(), &[0; 64]].concat()), lines);
    }
}
