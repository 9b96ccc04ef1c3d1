//! The values of an event that are not scalars. `PyTorch` and tensorboardX write a message for each kind, and Keras writes tensors.

use prost::Message as _;

use super::{DT_DOUBLE, DT_FLOAT, Event, Tensor, Value, widen};

#[derive(prost::Message)]
pub(super) struct Image {
    #[prost(bytes = "vec", tag = "4")]
    encoded: Vec<u8>,
}

#[derive(prost::Message)]
pub(super) struct Audio {
    #[prost(bytes = "vec", tag = "4")]
    encoded: Vec<u8>,
}

#[derive(prost::Message)]
pub(super) struct Histogram {
    #[prost(double, tag = "1")]
    min: f64,
    #[prost(double, tag = "2")]
    max: f64,
    #[prost(double, optional, tag = "4")]
    sum: Option<f64>,
    #[prost(double, optional, tag = "5")]
    sum_squares: Option<f64>,
    #[prost(double, repeated, tag = "6")]
    limits: Vec<f64>,
    #[prost(double, repeated, tag = "7")]
    counts: Vec<f64>,
}

impl Histogram {
    /// From rows of a lower edge, an upper edge and a count.
    fn of_tensor(tensor: Tensor) -> Option<Self> {
        let numbers: Vec<f64> = match tensor.dtype {
            DT_DOUBLE => {
                let packed = tensor
                    .content
                    .as_chunks()
                    .0
                    .iter()
                    .copied()
                    .map(f64::from_le_bytes);
                packed.chain(tensor.doubles).collect()
            }
            DT_FLOAT => {
                let packed = tensor
                    .content
                    .as_chunks()
                    .0
                    .iter()
                    .copied()
                    .map(f32::from_le_bytes);
                packed.chain(tensor.floats).map(widen).collect()
            }
            _ => return None,
        };
        let rows = numbers.as_chunks::<3>().0;
        Some(Self {
            min: rows.first()?[0],
            max: rows.last()?[1],
            sum: None,
            sum_squares: None,
            limits: rows.iter().map(|row| row[1]).collect(),
            counts: rows.iter().map(|row| row[2]).collect(),
        })
    }

    /// JSON has no infinity or NaN, so those are strings, as in the HTTP API.
    fn json(&self) -> Vec<u8> {
        let number = |value: &f64| match value.is_finite() {
            true => format!("{value:?}"),
            false => format!("\"{value}\""),
        };
        let list = |values: &[f64]| values.iter().map(number).collect::<Vec<_>>().join(",");
        let (min, max) = (number(&self.min), number(&self.max));
        let (limits, counts) = (list(&self.limits), list(&self.counts));
        let sums = [("sum", self.sum), ("sum_squares", self.sum_squares)]
            .map(|(name, sum)| {
                sum.map(|sum| format!(r#""{name}":{},"#, number(&sum)))
                    .unwrap_or_default()
            })
            .concat();
        format!(r#"{{"min":{min},"max":{max},{sums}"limits":[{limits}],"counts":[{counts}]}}"#)
            .into_bytes()
    }
}

/// What an [`Item`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemKind {
    /// A PNG, JPEG or GIF file. Videos are logged as GIF.
    Image,
    /// JSON with `min`, `max`, `limits` and `counts`.
    Histogram,
    /// A WAV file.
    Audio,
    /// Text, usually Markdown.
    Text,
}

impl ItemKind {
    pub(super) fn of(value: &Value, plugin: &str) -> Option<Self> {
        match plugin {
            _ if value.image.is_some() => Some(Self::Image),
            _ if value.histogram.is_some() => Some(Self::Histogram),
            _ if value.audio.is_some() => Some(Self::Audio),
            _ if value.tensor.is_none() => None,
            "images" => Some(Self::Image),
            "histograms" => Some(Self::Histogram),
            "audio" => Some(Self::Audio),
            "text" => Some(Self::Text),
            _ => None,
        }
    }
}

/// A logged image, histogram, sound or text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The name under which it was logged.
    pub tag: String,
    /// The global step.
    pub step: i64,
    /// When it was logged, in milliseconds since 1970.
    pub logged_ms: Option<u64>,
    /// What it is.
    pub kind: ItemKind,
    /// Where its record starts in the file.
    pub offset: u64,
    /// The number of the value in the event, and of the item in that value.
    pub place: (u32, u32),
    /// See [`ItemKind`].
    pub content: Vec<u8>,
}

pub(super) fn contents(value: Value, kind: ItemKind) -> Vec<Vec<u8>> {
    let tensor = value.tensor.unwrap_or_default();
    match kind {
        ItemKind::Image => {
            // The width and the height come first.
            let batch = tensor.strings.into_iter().skip(2);
            batch
                .chain(value.image.map(|image| image.encoded))
                .collect()
        }
        ItemKind::Audio => {
            // A label follows each clip.
            let batch = tensor.strings.into_iter().step_by(2);
            batch
                .chain(value.audio.map(|audio| audio.encoded))
                .collect()
        }
        ItemKind::Histogram => {
            let histogram = value.histogram.or_else(|| Histogram::of_tensor(tensor));
            histogram.iter().map(Histogram::json).collect()
        }
        ItemKind::Text => tensor.strings,
    }
}

/// Reads an item again from the message of its record. `None` if the message has no such item.
#[must_use]
pub fn content_of(message: &[u8], kind: ItemKind, (value, item): (u32, u32)) -> Option<Vec<u8>> {
    let values = Event::decode(message).ok()?.summary?.values;
    let value = values.into_iter().nth(value as usize)?;
    contents(value, kind).into_iter().nth(item as usize)
}
