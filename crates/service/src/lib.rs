//! The use cases: one door for every surface, and for what nodes ask of each other.

mod admin;
mod auth;
mod cloud;
mod cluster;
mod dispatch;
mod error;
mod experiments;
#[cfg(fuzzing)]
pub mod fuzzing;
mod handle;
mod records;
mod replica;
mod rpc;
mod scheduling;
mod storage;
mod tracking;
mod views;
mod worker;

pub use admin::backup::BackupStream;
pub use admin::offline;
pub use api::{self as view, audit};
pub use cloud::providers::Providers;
pub use cloud::rent::alerts::Alert;
pub use cloud::rent::{RentTimes, Renting};
pub use cluster::join::with_observed_address;
pub use cluster::way_home::look_for_leader;
pub use error::{ErrorKind, ServiceError};
pub use experiments::groups::sweep_values;
pub use experiments::verification;
pub use handle::{Adapters, Config, Handle, KeepClusterKey, now, view_now};
pub use records::artifacts::ArtifactName;
pub use records::logs::{LogOptions, LogStream};
pub use records::media::MediaOptions;
pub use records::outputs::OutputOptions;
pub use records::points::Job;
pub use records::samples::SampleOptions;
pub use records::series::{Axis, SeriesOptions};
pub use rpc::arguments::{CostRequest, ScaleAnswer, ScaleAsk};
pub use rpc::blob_names::BlobNames as NamedOnCluster;
pub use rpc::call::ReadOptions;
pub use rpc::caller::{Caller, CallerProof};
pub use rpc::peer_message::{
    BackupSource, BulkMessage, BulkReply, KeptPackage, LeaseAnswer, PeerMessage, PeerReply,
    StoredBlobs,
};
pub use scheduling::succession::Succession;
pub use state_machine::DataChange;
pub use storage::copies::CopyTimes;
pub use storage::downloads::{DownloadCheck, OutputFile};
pub use storage::far::FarStore;
pub use storage::packages::{PackageLine, normal_project};
pub use tracking::client::Tracker;
pub use tracking::events::PointCopy;
pub use tracking::execution::TaskCode;
pub use tracking::import::Imported;
pub use tracking::json::{check_fields, parse_json};
pub use tracking::{TrackingConfig, registry};
pub use worker::attempt_facts::RECORDED_VARIABLES;
pub use worker::sessions::Entered;
