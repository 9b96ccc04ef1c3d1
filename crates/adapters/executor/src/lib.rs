//! Runs attempts on this node and keeps their records until they are stored elsewhere.
//!
//! Each attempt has a holder process ([`hold`], the same binary) that owns the job's processes, pipes,
//! exit status and lease deadline, and outlives the node process. The node's side ([`start`],
//! [`Handle`]) lays out the source tree, starts holders, adopts those that outlived an earlier node
//! process, and reads the records that they write. [`mirror`] keeps a second copy of other nodes' tails.
//!
//! Linux only: holders need pidfds, `CLOCK_BOOTTIME` timers, child subreapers and, where there are some, cgroups.

mod attempt;
mod checks;
mod environments;
mod error;
#[cfg(fuzzing)]
pub mod fuzzing;
mod hold;
mod node;
mod os;
mod records;
mod sandbox;
mod secrets;
mod workspace;

pub use attempt::protocol::StopReason;
pub use attempt::stored::{BookedGpu, Ended, GpuTerms, Usage};
pub use checks::{Check, CheckState};
pub use environments::{EnvironmentConfig, IndexError, OfferedFile, PackageIndex};
pub use error::Error;
pub use hold::hold;
pub use node::{
    AttemptStatus, Config, Event, GpuTenant, Handle, Inside, Phase, Runner, Surroundings,
    UnsealedRead, protections, start,
};
pub use os::clock::{boot_id, boottime_ms};
pub use records::mirror;
pub use records::segment::SealedSegment;
pub use records::tail::TailRead;
pub use sandbox::containers::{ContainerKind, ContainerNameError, ContainerProgram, Containers};
pub use sandbox::protection::{JOB_ACCOUNT, JobUser, People};
pub use workspace::artifacts::{ARTIFACT_ABOUT, MAX_ABOUT_BYTES, is_artifact_about};
pub use workspace::checkpoints::{CheckpointLook, FileStamp, Restored};
pub use workspace::data::Data;
pub use workspace::outputs::{
    INTERRUPTED_WRITE, Left, LeftEntry, LeftKind, UNCONFIRMED, has_model_extension, is_absence,
    output_path,
};
pub use workspace::start::StartAttempt;
