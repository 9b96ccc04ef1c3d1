//! Submitting, listing, changing and comparing experiments.

pub(crate) mod again;
mod clone_warnings;
pub(crate) mod compare;
pub(crate) mod groups;
pub(crate) mod late;
pub(crate) mod learning;
mod listing;
pub(crate) mod migrate;
pub(crate) mod places;
pub(crate) mod prerequisites;
mod prospects;
mod purge;
pub(crate) mod queries;
pub(crate) mod sandbox;
pub(crate) mod spec_request;
pub(crate) mod spec_views;
pub(crate) mod steer;
pub(crate) mod submit;
pub(crate) mod sweep;
mod sweeps;
pub mod verification;
mod workload;
