//! Limits of this process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Open files that a node asks for: connections of its doors and peers, pipes of its attempts. More would only let a
/// mistake grow longer.
const OPEN_FILES: u64 = 65_536;

/// Raises the soft limit of open files, which is 1,024 on most systems, as far as the hard limit allows.
pub(crate) fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(OPEN_FILES).min(OPEN_FILES);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    let raised = Rlimit {
        current: Some(wanted),
        maximum: limit.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "the limit of open files stays as it is");
    }
}

/// Makes glibc return large buffers to the system when they are freed.
///
/// By default it raises both thresholds to the size of the largest freed buffer. Each of its arenas, up to eight per core,
/// would then keep the memory of a snapshot.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "mallopt has no safe wrapper")]
pub(crate) fn release_large_buffers() {
    const THRESHOLD_BYTES: libc::c_int = 2 << 20;
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: it takes only integers, and the caller has started no other thread.
        unsafe { libc::mallopt(threshold, THRESHOLD_BYTES) };
    }
}
