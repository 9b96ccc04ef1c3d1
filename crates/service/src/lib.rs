//! The use cases: one door for every surface, and for what nodes ask of each other.

mod admin;
mod auth;
mod cloud;
mod cluster;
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
mod views;
mod worker;

pub use admin::backup::BackupStream;
pub use admin::backup::session::BackupSource;
pub use admin::offline;
pub use api::{self as view, audit};
pub use auth::author::{Caller, CallerProof};
pub use cloud::cost::CostRequest;
pub use cloud::providers::Providers;
pub use cloud::rent::{RentTimes, Renting, ScaleAnswer, ScaleAsk};
pub use cluster::way_home::look_for_leader;
pub use error::{ErrorKind, ServiceError};
pub use experiments::verification;
pub use handle::{Adapters, Alert, Config, Handle, KeepClusterKey, now, view_now};
pub use records::artifacts::ArtifactName;
pub use records::logs::{LogOptions, LogStream};
pub use records::outputs::{OutputFile, OutputOptions};
pub use records::points::Job;
pub use records::samples::SampleOptions;
pub use records::series::{Axis, SeriesOptions};
pub use rpc::call::ReadOptions;
pub use rpc::peer_message::{BulkMessage, BulkReply, LeaseAnswer, PeerMessage, PeerReply};
pub use scheduling::succession::Succession;
pub use state_machine::DataChange;
pub use storage::copies::{CopyTimes, NamedOnCluster, StoredBlobs};
pub use storage::far::FarStore;
pub use storage::packages::{KeptPackage, PackageLine, normal_project};
pub use worker::attempt_facts::RECORDED_VARIABLES;
pub use worker::sessions::Entered;
