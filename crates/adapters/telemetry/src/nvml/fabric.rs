//! The `NVSwitch` fabric. Until Fabric Manager has registered the GPUs, NVML works but CUDA fails with error 802.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nvml_wrapper::Device;
use nvml_wrapper_sys::bindings::{
    NVML_GPU_FABRIC_STATE_COMPLETED as COMPLETED, NVML_GPU_FABRIC_STATE_NOT_SUPPORTED as NO_FABRIC,
    nvmlGpuFabricInfo_t, nvmlGpuFabricInfo_v2_t,
    nvmlReturn_enum_NVML_ERROR_NOT_SUPPORTED as NOT_SUPPORTED,
    nvmlReturn_enum_NVML_SUCCESS as SUCCESS,
};

use crate::GpuDetail;

/// The problem of a GPU whose fabric is not ready.
pub(crate) const NOT_READY: &str = "the NVSwitch fabric is not ready, so CUDA would fail with error 802; if this lasts, see `systemctl status nvidia-fabricmanager`, whose version must match the driver's";
/// The problem of a GPU during the first probe.
pub const PROBING: &str = "muster is checking that CUDA can initialize, which takes a few seconds";

/// In another process, because `cuInit` keeps its first result and holds the devices open.
const PROBE: &str =
    "import ctypes, sys; sys.exit(82 if ctypes.CDLL('libcuda.so.1').cuInit(0) == 802 else 0)";
const EXIT_NOT_READY: i32 = 82;
/// Time between the end of a failed probe and the next.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// A probe that takes longer is killed, and proves nothing.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Whether the card reports a fabric with which it has not registered. Only Hopper and later report one.
pub(super) fn is_pending(device: &Device<'_>) -> bool {
    read(device).is_some_and(|(state, status)| match u32::from(state) {
        NO_FABRIC => false,
        COMPLETED => !matches!(status, SUCCESS | NOT_SUPPORTED),
        _ => true,
    })
}

/// The state and status of the registration.
#[expect(
    unsafe_code,
    reason = "nvml-wrapper has no safe call for the fabric state"
)]
fn read(device: &Device<'_>) -> Option<(u8, u32)> {
    let library = device.nvml().lib();
    if let Ok(call) = &library.nvmlDeviceGetGpuFabricInfoV {
        let size = u32::try_from(size_of::<nvmlGpuFabricInfo_v2_t>()).expect("it has 36 bytes");
        let mut info = nvmlGpuFabricInfo_v2_t {
            version: size | 2 << 24,
            clusterUuid: [0; 16],
            status: SUCCESS,
            cliqueId: 0,
            state: 0,
            healthMask: 0,
        };
        // SAFETY: the handle is valid while `device` lives, and NVML writes the layout that `version` names.
        if unsafe { call(device.handle(), (&raw mut info).cast()) } == SUCCESS {
            return Some((info.state, info.status));
        }
    }
    let call = library.nvmlDeviceGetGpuFabricInfo.as_ref().ok()?; // Drivers before 525 have neither.
    let mut info = nvmlGpuFabricInfo_t {
        clusterUuid: [0; 16],
        status: SUCCESS,
        cliqueId: 0,
        state: 0,
    };
    // SAFETY: the handle is valid while `device` lives, and `info` has the type of the signature.
    let result = unsafe { call(device.handle(), &raw mut info) };
    (result == SUCCESS).then_some((info.state, info.status))
}

/// Asks CUDA itself, for the A100 and V100 boards that report no fabric state, and after a job has met error 802.
/// Only that error withholds GPUs: without Python or CUDA's library they are offered.
#[derive(Debug, Default)]
pub(super) struct CudaProbe {
    phase: Phase,
    problem: Option<&'static str>,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    NotAsked,
    Due(Instant),
    Running(Child, Instant),
    Done,
}

impl CudaProbe {
    /// Probes again, unless that is under way.
    pub(super) fn restart(&mut self) {
        if matches!(self.phase, Phase::NotAsked | Phase::Done) {
            self.phase = Phase::Due(Instant::now());
            self.problem = Some(PROBING);
        }
    }

    /// Advances the probe without waiting for it, and marks the GPUs until it has passed.
    pub(super) fn withhold_until_ready(&mut self, gpus: &mut [GpuDetail]) {
        let may_have_fabric = |gpu: &GpuDetail| gpu.model.contains("SXM") && gpu.part_of.is_none();
        if matches!(self.phase, Phase::NotAsked) && gpus.iter().any(may_have_fabric) {
            self.restart();
        }
        self.advance();
        for gpu in gpus.iter_mut().filter(|gpu| gpu.problem.is_none()) {
            gpu.problem = self.problem.map(str::to_owned);
        }
    }

    fn advance(&mut self) {
        let code = match &mut self.phase {
            Phase::Due(at) if *at <= Instant::now() => match spawn() {
                Ok(child) => {
                    self.phase = Phase::Running(child, Instant::now());
                    return;
                }
                Err(error) => {
                    tracing::debug!(%error, "CUDA probe not started");
                    None
                }
            },
            Phase::Running(child, since) => match child.try_wait() {
                Ok(None) => {
                    if since.elapsed() > TIMEOUT
                        && let Err(error) = child.kill()
                    {
                        tracing::warn!(%error, "CUDA probe not killed");
                    }
                    return;
                }
                Ok(Some(status)) => status.code(),
                Err(_reaped) => None,
            },
            Phase::NotAsked | Phase::Due(_) | Phase::Done => return,
        };
        (self.phase, self.problem) = match code {
            Some(EXIT_NOT_READY) => (Phase::Due(Instant::now() + RETRY_INTERVAL), Some(NOT_READY)),
            _ => (Phase::Done, None),
        };
    }
}

fn spawn() -> std::io::Result<Child> {
    let mut python = Command::new("python3");
    python.args(["-I", "-S", "-c", PROBE]);
    python
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
}
