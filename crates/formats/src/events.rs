//! Scalars, images, histograms, audio and text in `TensorBoard` event files.
//!
//! A file is a sequence of records: length (8 bytes), checksum (4), an `Event` message, checksum (4). The messages below
//! declare only the fields that are read, with the tags of the `TensorBoard` protocol.

mod media;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::time::{Duration, SystemTime};

use prost::Message as _;

use self::media::{Audio, Histogram, Image};
pub use self::media::{Item, ItemKind, content_of};

/// Bytes before a record's message. The first eight are its length.
pub const HEADER_BYTES: usize = 12;
const FOOTER_BYTES: u64 = 4;
/// Larger records are skipped unread.
pub const MAX_RECORD_BYTES: u64 = 32 << 20;
/// A batch ends once its items have this much content.
const MAX_BATCH_BYTES: usize = 4 << 20;
const DT_FLOAT: i32 = 1;
const DT_DOUBLE: i32 = 2;
const DT_INT32: i32 = 3;
const DT_INT64: i32 = 9;
const SESSION_START: i32 = 1;

#[derive(prost::Message)]
struct Event {
    #[prost(double, tag = "1")]
    wall_time: f64,
    #[prost(string, optional, tag = "3")]
    file_version: Option<String>,
    #[prost(int64, tag = "2")]
    step: i64,
    #[prost(message, optional, tag = "5")]
    summary: Option<Summary>,
    #[prost(message, optional, tag = "4")]
    graph: Option<()>,
    #[prost(message, optional, tag = "7")]
    session: Option<Session>,
}

#[derive(prost::Message)]
struct Session {
    #[prost(int32, tag = "1")]
    status: i32,
}

#[derive(prost::Message)]
struct Summary {
    #[prost(message, repeated, tag = "1")]
    values: Vec<Value>,
}

#[derive(prost::Message)]
struct Value {
    #[prost(string, tag = "1")]
    tag: String,
    /// Written by `PyTorch` and tensorboardX.
    #[prost(float, optional, tag = "2")]
    simple_value: Option<f32>,
    #[prost(message, optional, tag = "4")]
    image: Option<Image>,
    #[prost(message, optional, tag = "5")]
    histogram: Option<Histogram>,
    #[prost(message, optional, tag = "6")]
    audio: Option<Audio>,
    /// Written by Keras, with metadata on the first value of a tag at least.
    #[prost(message, optional, tag = "8")]
    tensor: Option<Tensor>,
    #[prost(message, optional, tag = "9")]
    metadata: Option<Metadata>,
}

#[derive(prost::Message)]
struct Metadata {
    #[prost(message, optional, tag = "1")]
    plugin: Option<Plugin>,
}

#[derive(prost::Message)]
struct Plugin {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(prost::Message)]
struct Tensor {
    #[prost(int32, tag = "1")]
    dtype: i32,
    #[prost(bytes = "vec", tag = "4")]
    content: Vec<u8>,
    #[prost(float, repeated, tag = "5")]
    floats: Vec<f32>,
    #[prost(double, repeated, tag = "6")]
    doubles: Vec<f64>,
    #[prost(bytes = "vec", repeated, tag = "8")]
    strings: Vec<Vec<u8>>,
    #[prost(int64, repeated, tag = "7")]
    integers: Vec<i64>,
    #[prost(int64, repeated, tag = "10")]
    long_integers: Vec<i64>,
}

impl Tensor {
    fn scalar(&self) -> Option<f64> {
        let content = self.content.as_slice();
        // Content of another length is not a scalar.
        match (self.dtype, &self.floats[..], &self.doubles[..]) {
            (DT_FLOAT, [only], _) => Some(widen(*only)),
            (DT_DOUBLE, _, [only]) => Some(*only),
            (DT_FLOAT, ..) => Some(widen(f32::from_le_bytes(content.try_into().ok()?))),
            (DT_DOUBLE, ..) => Some(f64::from_le_bytes(content.try_into().ok()?)),
            (DT_INT32 | DT_INT64, ..) => {
                let whole = match (&self.integers[..], &self.long_integers[..], self.dtype) {
                    ([only], _, _) | (_, [only], _) => *only,
                    (_, _, DT_INT32) => i32::from_le_bytes(content.try_into().ok()?).into(),
                    _ => i64::from_le_bytes(content.try_into().ok()?),
                };
                whole.to_string().parse().into_iter().next()
            }
            _ => None,
        }
    }
}

/// Keeps the shortest decimal form, so that a logged 0.1 does not become 0.10000000149.
fn widen(value: f32) -> f64 {
    value.to_string().parse().unwrap_or(f64::from(value))
}

/// A rotated CRC-32C plus a constant.
fn checksum(data: &[u8]) -> [u8; 4] {
    let [.., a, b, c, d] =
        crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, data).to_be_bytes();
    let crc = u32::from_be_bytes([a, b, c, d]);
    crc.rotate_right(15).wrapping_add(0xa282_ead8).to_le_bytes()
}

/// A logged value.
#[derive(Clone, Debug, PartialEq)]
pub struct Scalar {
    /// The name under which it was logged.
    pub tag: String,
    /// The global step.
    pub step: i64,
    /// The value.
    pub value: f64,
    /// When it was logged, in milliseconds since 1970, if its file says so.
    pub logged_ms: Option<u64>,
}

impl Scalar {
    /// A value without a time of its own.
    #[must_use]
    pub const fn new(tag: String, step: i64, value: f64) -> Self {
        Self {
            tag,
            step,
            value,
            logged_ms: None,
        }
    }
}

/// An event's time, unless it is missing or beyond the year 9999.
fn milliseconds(wall_time: f64) -> Option<u64> {
    let time = Duration::try_from_secs_f64(wall_time).ok()?; // Negative, or no number.
    // Rounded to microseconds first, because 0.001 s may be stored as 0.00099999.
    let milliseconds = u64::try_from((time.as_nanos() + 500) / 1_000_000).ok()?; // Too large.
    (1..253_402_000_000_000)
        .contains(&milliseconds)
        .then_some(milliseconds)
}

/// Whether `TensorBoard` would read a file at this path.
#[must_use]
pub fn is_event_file(path: &str) -> bool {
    path.rsplit('/')
        .next()
        .is_some_and(|name| name.contains("tfevents"))
}

/// Reads a file that may still grow.
#[derive(Debug, Default)]
pub struct EventReader {
    /// End of the last complete record.
    offset: u64,
    /// The end of the last valid record, and its checksum. It covers the record's time, and so shows whether the file was replaced.
    last_footer: Option<(u64, [u8; 4])>,
    created: Option<SystemTime>,
    /// The plugin of each tag whose values are tensors.
    plugins: BTreeMap<String, String>,
    /// Whether it is looking for the next record after damage.
    is_in_damage: bool,
}

/// What some records hold.
#[derive(Debug, Default)]
pub struct Batch {
    /// Their scalars.
    pub scalars: Vec<Scalar>,
    /// Their images, histograms, audio and text.
    pub items: Vec<Item>,
    /// How many records were larger than [`MAX_RECORD_BYTES`].
    pub oversized: usize,
    /// How many records had a wrong checksum, were malformed, or held a scalar of an unknown type.
    pub damaged: usize,
    /// What else they hold, by the name of its plugin or else its tag.
    pub unread: BTreeSet<String>,
    /// The writer asks to discard what was logged from this step on, before the batch's own values.
    pub purge_step: Option<i64>,
    /// The file was overwritten, so the batch is from its start.
    pub is_rewritten: bool,
}

impl Batch {
    /// Whether the file had nothing new to record.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.scalars.is_empty()
            && self.items.is_empty()
            && self.oversized + self.damaged == 0
            && self.purge_step.is_none()
            && !self.is_rewritten
    }
}

impl EventReader {
    /// When the writer created the file, if the records so far say so. `TensorFlow` rounds it down to a second.
    #[must_use]
    pub const fn created(&self) -> Option<SystemTime> {
        self.created
    }

    /// Returns the scalars of the records that were completed since the last call, stopping after about `limit`.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(&mut self, mut file: impl Read + Seek, limit: usize) -> io::Result<Vec<Scalar>> {
        loop {
            let batch = self.read_batch(&mut file, limit)?;
            if batch.is_empty() || !batch.scalars.is_empty() {
                return Ok(batch.scalars);
            }
        }
    }

    /// As [`Self::read`], with everything else that the records hold.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_batch(&mut self, mut file: impl Read + Seek, limit: usize) -> io::Result<Batch> {
        let size = file.seek(SeekFrom::End(0))?;
        let (mut batch, mut record, mut content_bytes) = (Batch::default(), Vec::new(), 0);
        if size < self.offset || !self.has_last_record(&mut file)? {
            *self = Self::default();
            batch.is_rewritten = true;
        }
        file.seek(SeekFrom::Start(self.offset))?;
        let mut file = BufReader::new(file);
        while batch.scalars.len() + batch.items.len() < limit
            && content_bytes < MAX_BATCH_BYTES
            && size - self.offset >= HEADER_BYTES as u64
        {
            let mut header = [0; HEADER_BYTES];
            file.read_exact(&mut header)?;
            let [length @ .., a, b, c, d] = header;
            if checksum(&length) != [a, b, c, d] {
                self.skip_damaged_byte(&mut batch);
                file.seek_relative(1 - (HEADER_BYTES as u64).cast_signed())?;
                continue;
            }
            let length = u64::from_le_bytes(length);
            let start = self.offset + HEADER_BYTES as u64;
            let end = start.saturating_add(length).saturating_add(FOOTER_BYTES);
            if end > size {
                break;
            }
            if length > MAX_RECORD_BYTES {
                file.seek(SeekFrom::Start(end))?;
                batch.oversized += 1;
            } else {
                record.clear();
                file.by_ref().take(length).read_to_end(&mut record)?;
                let mut footer = [0; 4];
                file.read_exact(&mut footer)?;
                // A record that was cut short ends before its length says.
                if checksum(&record) != footer {
                    self.skip_damaged_byte(&mut batch);
                    file.seek(SeekFrom::Start(self.offset))?;
                    continue;
                }
                self.last_footer = Some((end, footer));
                let known = batch.items.len();
                match Event::decode(record.as_slice()) {
                    Ok(event) => self.collect(event, &mut batch),
                    Err(_) => batch.damaged += 1,
                }
                content_bytes += batch.items[known..]
                    .iter()
                    .map(|item| item.content.len())
                    .sum::<usize>();
            }
            (self.offset, self.is_in_damage) = (end, false);
        }
        Ok(batch)
    }

    fn has_last_record(&self, mut file: impl Read + Seek) -> io::Result<bool> {
        let Some((end, expected)) = self.last_footer else {
            return Ok(true);
        };
        let mut footer = [0; 4];
        file.seek(SeekFrom::Start(end - FOOTER_BYTES))?;
        file.read_exact(&mut footer)?;
        Ok(footer == expected)
    }

    fn skip_damaged_byte(&mut self, batch: &mut Batch) {
        batch.damaged += usize::from(!std::mem::replace(&mut self.is_in_damage, true));
        self.offset += 1;
    }

    fn collect(&mut self, event: Event, batch: &mut Batch) {
        if event.file_version.is_some() && event.wall_time > 0.0 {
            let since_epoch = Duration::try_from_secs_f64(event.wall_time).unwrap_or(Duration::MAX);
            self.created = SystemTime::UNIX_EPOCH.checked_add(since_epoch);
        }
        if event
            .session
            .is_some_and(|session| session.status == SESSION_START)
        {
            batch.purge_step = Some(event.step);
        }
        batch
            .unread
            .extend(event.graph.map(|()| "graph".to_owned()));
        let logged_ms = milliseconds(event.wall_time);
        let values = event.summary.into_iter().flat_map(|summary| summary.values);
        for (number, mut value) in (0..).zip(values) {
            if let Some(plugin) = value.metadata.take().and_then(|metadata| metadata.plugin) {
                self.plugins.insert(value.tag.clone(), plugin.name);
            }
            let plugin = self.plugins.get(&value.tag).map_or("", String::as_str);
            if let Some(kind) = ItemKind::of(&value, plugin) {
                let tag = value.tag.clone();
                let contents = (0..).zip(media::contents(value, kind));
                batch.items.extend(contents.map(|(item, content)| Item {
                    tag: tag.clone(),
                    step: event.step,
                    logged_ms,
                    kind,
                    offset: self.offset,
                    place: (number, item),
                    content,
                }));
                continue;
            }
            let tensor = value.tensor.filter(|_| plugin == "scalars");
            let number = value.simple_value.map(widen).or_else(|| tensor?.scalar());
            if number.is_none() {
                batch.damaged += usize::from(plugin == "scalars");
                let name = if plugin.is_empty() {
                    &value.tag
                } else {
                    plugin
                };
                batch.unread.insert(name.to_owned());
            }
            batch.scalars.extend(number.map(|number| Scalar {
                tag: value.tag,
                step: event.step,
                value: number,
                logged_ms,
            }));
        }
    }
}

#[cfg(test)]
mod tests;
