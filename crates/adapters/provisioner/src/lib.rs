//! Machines on demand: the provider protocol, its client, and a provider whose machines are processes here.
//!
//! A provider is a process that answers `offers`, `launch`, `terminate`, `list`, `console` and `check` as JSON lines, so that
//! a cloud's kit stays out of this binary: [`Provider`] asks one, [`serve`] is the other side of any. [`LocalProcess`]
//! launches and ends processes on this machine; [`LocalCloud`] makes a cloud out of them. For what runs on a rented
//! machine: [`push_end`] and [`Metadata`].

mod boot_script;
mod conformance;
mod error;
#[cfg(fuzzing)]
pub mod fuzzing;
mod keeper;
mod local_cloud;
mod local_process;
mod machine_end;
mod metadata;
mod orders;
mod program;
mod protocol;
mod provider;
mod serve;
mod sleepers;
mod state_file;

pub use boot_script::{BinarySource, BootBinary, boot_script, sha256_of};
pub use conformance::conformance;
pub use error::Error;
pub use keeper::keep;
pub use local_cloud::{LocalCloud, LocalOffers, provide_local};
pub use local_process::{INSTANCE_VARIABLE, LaunchRequest, LocalInstance, LocalProcess};
pub use machine_end::push_end;
pub use metadata::{Metadata, Notice};
pub use program::Requirements;
pub use protocol::{
    Call, Check, Failure, FailureKind, Instance, InstanceState, Launch, Offer, OfferedGpu, Order,
    Outcome, PROTOCOL_VERSION, Reply, Request, Response,
};
pub use provider::{Provider, ProviderConfig, start};
pub use serve::serve;
pub use sleepers::{Sleepers, provide_wake};
