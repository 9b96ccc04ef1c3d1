//! Which GPU device files a job may open.
//!
//! CUDA and NVML enumerate only the GPUs whose `/dev/nvidiaN` exists, as in a container. A launcher that overwrites
//! `CUDA_VISIBLE_DEVICES` therefore stays on the job's own GPUs.

use std::path::Path;

use crate::sandbox::protection::Confinement;

pub(crate) const DEVICES: &str = "/dev";
/// Lists the job's device files, separated by commas. The supervisor hides the other GPUs if it is set.
pub(crate) const VARIABLE: &str = "MUSTER_GPU_DEVICES";

/// The value of [`VARIABLE`], or `None` if the job sees all GPUs of the machine.
pub(crate) fn allowed(confinement: &Confinement, minors: &[u32]) -> Option<String> {
    // A client of MPS numbers the GPUs as its server does, which sees all of them.
    if !confinement.is_apart || confinement.shares_memory {
        return None;
    }
    let files = minors
        .iter()
        .map(|minor| format!("{DEVICES}/nvidia{minor}"));
    let files: Vec<String> = files.collect();
    // WSL and Jetson reach their GPUs through other files.
    Path::new(DEVICES)
        .join("nvidiactl")
        .exists()
        .then(|| files.join(","))
}

/// Whether this entry of `/dev` is a GPU that the value of [`VARIABLE`] does not list.
pub(crate) fn is_hidden(path: &Path, allowed: &str) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let minor = name.strip_prefix("nvidia").map(str::parse::<u32>);
    matches!(minor, Some(Ok(_))) && !allowed.split(',').any(|file| Path::new(file) == path)
}
