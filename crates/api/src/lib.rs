//! The HTTP API's request and response types, and offline verification of its signed exports.
//!
//! Servers and clients both depend on this crate; it depends on neither.

pub mod audit;
mod text;
pub mod verification;
mod view;

pub use text::{abridged, counted};
pub use view::*;
