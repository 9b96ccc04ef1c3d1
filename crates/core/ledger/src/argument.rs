//! The values that a message can carry.

use std::fmt;

use serde::{Deserialize, Serialize};
use types::{
    AttemptToken, Author, BlobHash, Bytes, Cause, CauseKind, ClusterId, Dollars, DurationMs,
    ExperimentId, GroupId, InstanceId, NodeId, QueueName, TokenId,
};

use crate::Message;

/// One element of a stored message. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// A code of the catalog; its arguments follow.
    Code(String),
    /// A name, an id, a decimal number, or text that a user typed.
    Text(String),
    /// A duration.
    Milliseconds(u64),
    /// An amount of money.
    Microdollars(u64),
    /// A size.
    Bytes(u64),
    /// Why an attempt ended.
    Cause(CauseKind),
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(text) | Self::Text(text) => f.write_str(text),
            Self::Milliseconds(time) => DurationMs(*time).fmt(f),
            Self::Microdollars(amount) => Dollars(*amount).fmt(f),
            Self::Bytes(size) => Bytes(*size).fmt(f),
            Self::Cause(cause) => cause.fmt(f),
        }
    }
}

/// A value that can be an argument of a message.
pub trait Argument {
    /// Appends its stored form.
    fn append_to(&self, parts: &mut Vec<Part>);
}

impl<T: Argument + ?Sized> Argument for &T {
    fn append_to(&self, parts: &mut Vec<Part>) {
        (**self).append_to(parts);
    }
}

impl Argument for Message {
    fn append_to(&self, parts: &mut Vec<Part>) {
        match self.parts() {
            [] => parts.push(Part::Text(self.original_text())),
            nested => parts.extend_from_slice(nested),
        }
    }
}

macro_rules! arguments {
    ($($type:ty),+ => |$value:ident| $part:expr) => {
        $(impl Argument for $type {
            fn append_to(&self, parts: &mut Vec<Part>) {
                let $value = self;
                parts.push($part);
            }
        })+
    };
}

arguments!(
    str, i32, u32, u64, usize, AttemptToken, Author, BlobHash, ClusterId, ExperimentId, GroupId, InstanceId,
    NodeId, QueueName, TokenId => |value| Part::Text(value.to_string())
);
arguments!(String => |text| Part::Text(text.clone()));
arguments!(DurationMs => |time| Part::Milliseconds(time.0));
arguments!(Dollars => |amount| Part::Microdollars(amount.0));
arguments!(Bytes => |size| Part::Bytes(size.0));
arguments!(Cause => |cause| Part::Cause(cause.kind.clone()));
