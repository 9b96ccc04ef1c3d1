//! The frames in which a node stores what clients report. Each holds a batch of records; before data level 9, a batch of
//! `tracking::events::Event`, which names no attempt.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tracking::events::{self, Event, Figure};
use tracking::{Sample, Summary};
use types::codec::{self, Requires, Since};
use types::{
    AttemptToken, BlobHash, ConsoleStream, LogLevel, Media, MediaContent, MediaKind, Record,
    RecordBody, RecordOrigin, Source, Timestamp,
};

use crate::{Point, Timeline};

/// The first data level whose frames hold records.
pub const RECORDS_LEVEL: u32 = 9;
/// Twice the largest event.
const MAX_FRAME_BYTES: usize = 16 << 20;
/// Many times the frames of a journal file.
const REMEMBERED_FRAMES: usize = 1 << 18;

/// Encodes events that have passed [`Event::check`], for a cluster at `level`.
#[must_use]
pub fn encode(new: &[Event], attempt: Option<AttemptToken>, level: u32) -> Vec<u8> {
    if level < RECORDS_LEVEL {
        return events::encode(new);
    }
    events::encode_as(new, |batch| {
        let records: Vec<_> = batch
            .iter()
            .map(|event| record_of(event.clone(), attempt))
            .collect();
        codec::encode(&records)
    })
}

/// Decodes one of [`events::frames`]. An event of the older format belongs to the attempt that ran at its time.
///
/// # Errors
/// It is damaged or from a newer release.
pub fn decode(frame: &[u8], timeline: &Timeline) -> Result<Vec<Record>, codec::Error> {
    let content = frame.get(4..).unwrap_or_default();
    if codec::is_record(content) && codec::level_of(content) >= RECORDS_LEVEL {
        return codec::decode(content, MAX_FRAME_BYTES);
    }
    let convert = |event| {
        let mut record = record_of(event, None);
        record.origin.attempt = timeline.running_at(record.at);
        record
    };
    Ok(events::decode(frame)?.into_iter().map(convert).collect())
}

/// Adds the points in `bytes` to `summaries`.
///
/// # Errors
/// As for [`decode`].
pub fn summarize(
    bytes: &[u8],
    summaries: &mut BTreeMap<String, Summary>,
) -> Result<(), codec::Error> {
    for frame in events::frames(bytes) {
        for (name, point) in decode(frame, &Timeline::default())?
            .iter()
            .filter_map(Point::of)
        {
            Summary::add_to(summaries, name, point.sample());
        }
    }
    Ok(())
}

fn record_of(event: Event, attempt: Option<AttemptToken>) -> Record {
    let media = |kind, figure: Figure, content: fn(String) -> MediaContent| {
        let media = Media {
            kind,
            title: figure.title,
            series: figure.series,
            step: Some(figure.step),
            caption: String::new(),
            content: content(figure.content),
        };
        (figure.at, RecordBody::Media(Requires, Box::new(media)))
    };
    let (at, body) = match event {
        Event::Point(name, Sample { step, at, bits }) => (
            at,
            RecordBody::Scalar {
                name,
                step,
                value_bits: bits,
            },
        ),
        Event::Console(at, text, level) => (
            at,
            RecordBody::Console {
                stream: if level == LogLevel::Info {
                    ConsoleStream::Stdout
                } else {
                    ConsoleStream::Logged(Requires, level)
                },
                bytes: Bytes::from(text),
            },
        ),
        Event::Plot(figure) => media(MediaKind::Plot, figure, MediaContent::Inline),
        Event::Image(figure) => media(
            MediaKind::of_path(&figure.content),
            figure,
            MediaContent::Url,
        ),
    };
    client_record(at, body, attempt)
}

/// Encodes the record of a file that a job has uploaded. It needs [`RECORDS_LEVEL`].
#[must_use]
pub fn encode_upload(media: Media, at: Timestamp, attempt: AttemptToken) -> Vec<u8> {
    let body = RecordBody::Media(Requires, Box::new(media));
    events::frame(&codec::encode(&vec![client_record(
        at,
        body,
        Some(attempt),
    )]))
}

fn client_record(at: Timestamp, body: RecordBody, attempt: Option<AttemptToken>) -> Record {
    let origin = Since(RecordOrigin {
        source: Source::Client,
        attempt,
    });
    Record {
        sequence: 0,
        at,
        body,
        origin,
    }
}

/// A record as the tracking APIs use it, if they can show it.
#[must_use]
pub fn event_of(Record { at, body, .. }: Record) -> Option<Event> {
    Some(match body {
        RecordBody::Scalar {
            name,
            step,
            value_bits,
        } => Event::Point(
            name,
            Sample {
                step,
                at,
                bits: value_bits,
            },
        ),
        RecordBody::Console { stream, bytes } => {
            let level = if let ConsoleStream::Logged(_, level) = stream {
                level
            } else {
                LogLevel::Info
            };
            Event::Console(at, String::from_utf8_lossy(&bytes).into_owned(), level)
        }
        RecordBody::Media(_, media) => {
            let media = *media;
            let figure = |content| Figure {
                title: media.title,
                series: media.series,
                step: media.step.unwrap_or_default(),
                at,
                content,
            };
            match media.content {
                MediaContent::Inline(json) => Event::Plot(figure(json)),
                MediaContent::Url(url) => Event::Image(figure(url)),
                MediaContent::File { .. } | MediaContent::Summary { .. } => return None,
            }
        }
        RecordBody::Sample(_) | RecordBody::Gap { .. } | RecordBody::KeptRows(..) => return None,
    })
}

/// The frames that a reader has had lately. A client's retry repeats a frame, and so does a seal during a read.
#[derive(Debug, Default)]
pub struct SeenFrames {
    recent: BTreeSet<u128>,
    older: BTreeSet<u128>,
}

impl SeenFrames {
    /// Whether the frame is new.
    pub fn insert(&mut self, frame: &[u8]) -> bool {
        let hash = BlobHash::of(frame).0;
        let hash = u128::from_le_bytes(std::array::from_fn(|place| hash[place]));
        if self.recent.len() >= REMEMBERED_FRAMES {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(hash) && !self.older.contains(&hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AttemptSpan;

    #[test]
    fn both_formats_give_the_same_records() {
        let token = crate::timeline::token(2);
        let span = AttemptSpan {
            token,
            restored_from: None,
            changes_parameters: false,
            placed_at: Timestamp(5),
            ended_at: Some(Timestamp(9)),
        };
        let at = Timestamp(7);
        let figure = Figure {
            title: "a".into(),
            series: "b".into(),
            step: -1,
            at,
            content: "{}".into(),
        };
        let logged = [
            Event::Point(
                "loss".into(),
                Sample {
                    step: 3,
                    at,
                    bits: f64::NAN.to_bits(),
                },
            ),
            Event::Console(at, "é".into(), LogLevel::Info),
            Event::Plot(figure.clone()),
            Event::Image(figure),
        ];
        let [old, new] = [8, 9].map(|level| {
            let frame = encode(&logged, Some(token), level);
            assert!(codec::level_of(&frame[4..]) <= level);
            decode(&frame, &Timeline(vec![span])).unwrap()
        });
        assert_eq!(old, new);
        assert!(
            new.iter()
                .all(|record| record.origin.attempt == Some(token))
        );
        assert_eq!(
            new.into_iter().filter_map(event_of).collect::<Vec<_>>(),
            logged
        );
    }
}
