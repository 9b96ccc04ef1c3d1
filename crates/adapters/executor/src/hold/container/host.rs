//! The limits and devices of the host that a job has outside a container, and therefore gets inside one.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// podman lowers its own limit of processes to this, and cannot raise that of a container above it.
const MOST_PROCESSES: u64 = 32_768;
/// Without these, NCCL falls back to TCP on InfiniBand and EFA.
pub(super) const RDMA_DEVICES: &str = "/dev/infiniband";

/// Options of `podman create` and `docker create`.
pub(super) fn options(rdma_devices: &Path) -> Vec<(&'static str, String)> {
    let maximum = |resource| getrlimit(resource).maximum;
    let processes = maximum(Resource::Nproc)
        .unwrap_or(MOST_PROCESSES)
        .min(MOST_PROCESSES);
    // RDMA pins memory.
    let locked =
        maximum(Resource::Memlock).map_or_else(|| "-1".to_owned(), |bytes| bytes.to_string());
    let files = maximum(Resource::Nofile).map(|files| ("nofile", files.to_string()));
    let limits = files
        .into_iter()
        .chain([("nproc", processes.to_string()), ("memlock", locked)]);
    let limits = limits.map(|(name, limit)| ("--ulimit", format!("{name}={limit}:{limit}")));
    let devices = rdma_devices
        .is_dir()
        .then(|| ("--device", rdma_devices.display().to_string()));
    limits.chain(devices).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_gets_the_locked_memory_limit_and_the_rdma_devices_that_exist() {
        let without = options(Path::new("/nonexistent"));
        assert!(without.iter().all(|(name, _)| *name == "--ulimit"));
        assert!(
            without
                .iter()
                .any(|(_, value)| value.starts_with("memlock="))
        );
        assert_eq!(
            options(Path::new("/dev")).last(),
            Some(&("--device", "/dev".to_owned()))
        );
    }
}
