//! What this machine has and does, sampled into [`types::NodeReport`]s.
//!
//! Processors, memory and disk come from the kernel, GPUs from NVML if its library is there; what the node's
//! configuration declares wins and is marked so. A driver that hangs never blocks the node.

mod boot;
mod config;
mod error;
mod exclusion;
mod facts;
mod gpus;
mod host;
mod notes;
mod numbers;
mod nvml;
mod offered;
mod publish;
mod report;
mod sample;
mod sampler;
mod unified;

pub use boot::boot_id;
pub use config::{Config, Declared, DeclaredGpu};
pub use error::Error;
pub use facts::MachineFacts;
pub use host::interface_with;
pub use nvml::fabric::PROBING;
pub use sample::{
    AttemptGpus, DiskDetail, GpuDetail, GpuHealth, GpuLook, GpuProcess, HostDetail,
    InterfaceDetail, MachineSample, OwnTree, Pressure, Temperature,
};
pub use sampler::{Handle, start};
