//! Finds training curves in what programs print, and in the tables that they write.

mod boxes;
mod columns;
mod fields;
mod gaps;
pub mod hydra;
pub mod json;
mod kinds;
mod labels;
pub mod lines;
mod mixtures;
mod names;
mod series;
mod steps;
pub mod tables;
mod text;
mod trainer;
mod trainings;
mod unread;

pub use self::steps::starts_over;
