//! What a run's records mean: which points make up each metric, whoever recorded them and in whichever format (decision 026).
//!
//! A reader goes through the records twice. A [`Survey`] of all points yields a [`Plan`], and the plan says which points count.

mod buckets;
pub mod journal;
mod media;
mod page;
mod plan;
mod point;
mod survey;
mod timeline;

pub use buckets::{Bucket, Buckets, Range};
pub use media::MediaSeries;
pub use page::Page;
pub use plan::Plan;
pub use point::{Axis, Bounds, Point};
pub use survey::{Repeats, Stream, Survey};
pub use timeline::{AttemptSpan, Timeline};
