//! CUDA needs the `nvidia_uvm` module, which NVML does not. CUDA loads it through the set-user-ID `nvidia-modprobe`, but jobs
//! cannot gain privileges, so the node does.

use std::path::Path;
use std::process::{Command, Stdio};

pub(crate) const DEVICES: &str = "/dev";

/// The control device distinguishes a kernel driver from WSL, which has neither file.
fn is_missing(devices: &Path) -> bool {
    devices.join("nvidiactl").exists() && !devices.join("nvidia-uvm").exists()
}

pub(crate) fn load(devices: &Path, mut modprobe: Command) {
    if is_missing(devices) {
        let status = modprobe.args(["-u", "-c=0"]).stdin(Stdio::null()).status();
        tracing::info!(?status, "ran nvidia-modprobe");
    }
}

pub(crate) fn warning(devices: &Path) -> Option<String> {
    is_missing(devices).then(|| {
        "/dev/nvidia-uvm is missing, so CUDA fails in jobs: run `sudo nvidia-modprobe -u -c=0`"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_module_is_loaded_where_it_is_missing_and_reported_until_then() {
        let directory = tempfile::tempdir().unwrap();
        let devices = directory.path();
        let modprobe = || {
            let mut command = Command::new("sh");
            command
                .args(["-c", r#"echo "$@" > nvidia-uvm"#, "sh"])
                .current_dir(devices);
            command
        };
        load(devices, modprobe());
        assert_eq!(
            (warning(devices), devices.join("nvidia-uvm").exists()),
            (None, false)
        );

        std::fs::write(devices.join("nvidiactl"), "").unwrap();
        load(devices, Command::new("/nonexistent"));
        assert!(warning(devices).unwrap().contains("nvidia-modprobe"));
        load(devices, modprobe());
        assert_eq!(
            std::fs::read_to_string(devices.join("nvidia-uvm")).unwrap(),
            "-u -c=0\n"
        );
        assert_eq!(warning(devices), None);
    }
}
