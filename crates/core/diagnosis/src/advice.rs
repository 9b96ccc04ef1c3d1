//! What to do about a cause: sentences for a person, most useful first.

use types::CauseKind;

use crate::xid::xid_meaning;

/// At most four lines; none where there is nothing to do, or where the evidence says it.
#[must_use]
pub fn advice(kind: &CauseKind) -> Vec<String> {
    if let CauseKind::GpuXid { xid } = kind {
        let known = xid_meaning(*xid).map(|known| known.remedy.to_owned());
        return known.into_iter().collect();
    }
    let lines = of_program(kind);
    lines.iter().map(|line| (*line).to_owned()).collect()
}

/// What a program and its command line did.
fn of_program(kind: &CauseKind) -> &'static [&'static str] {
    match kind {
        CauseKind::ExitCode(code) => of_code(*code),
        CauseKind::Signal(signal) => of_signal(*signal),
        CauseKind::CommandNotFound { command } if command == "python" => &[
            "that node or image may only have `python3`: use that name, or add a requirements.txt, whose environment has `python`",
        ],
        CauseKind::CommandNotFound { .. } => &[
            "check the spelling, and that the program is installed on that node; your own programs need `./` before their name",
        ],
        CauseKind::PermissionDenied { .. } => &[
            "the job's account may not use that path: write below the working directory, or request a directory of the node with `--mount`; data sets and `--after ID:PATH` are read-only, unlike `--after ID:.`",
        ],
        CauseKind::ImportFailed { what } if what.contains(".so") => &[
            "a system library is missing or does not fit: install it on that node, or use `--container` with an image that has it",
        ],
        CauseKind::ImportFailed { .. } => &[
            "add it to the experiment's packages, or use the interpreter of an environment that has it",
            "if it works in your shell, compare `muster show ID --packages` with your versions; `--env-mode live` takes exactly yours",
        ],
        CauseKind::EnvironmentBuild => {
            &["the end of the build log names the failure; the whole log is in `muster logs`"]
        }
        CauseKind::NanLoss => &[
            "lower the learning rate, clip gradients, look for NaN in the data; torch.autograd.set_detect_anomaly(True) says where it began",
        ],
        CauseKind::NoProgress => &[
            "check what it is blocked on: the stack traces of a Python program are in its log (`muster logs`)",
        ],
        CauseKind::NcclTimeout => &[
            "check the other ranks: one that crashed, hangs or runs a different number of steps blocks the rest",
            "NCCL_DEBUG=INFO shows which network it uses; NCCL_SOCKET_IFNAME chooses another",
        ],
        other => of_resources(other),
    }
}

/// What it used and had.
fn of_resources(kind: &CauseKind) -> &'static [&'static str] {
    match kind {
        CauseKind::HostOutOfMemory => &[
            "ask for more memory (`--memory`), or use less: smaller batches, fewer data loader workers, or streamed data",
        ],
        CauseKind::CudaOutOfMemory => &[
            "ask for more GPU memory (`--vram`) or a larger GPU, or use less: smaller batches with gradient accumulation, mixed precision, activation checkpointing",
            "if much is reserved but not allocated, set PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True",
        ],
        CauseKind::VramOveruse => &[
            "ask for more with `--vram`, or for a whole GPU with `--gpus 1`; the driver's figure includes the CUDA context",
        ],
        CauseKind::GpuFailed { .. } => &[
            "`muster top` shows the GPU's state and the remedy; a retry avoids a GPU for as long as the driver reports a fault",
        ],
        CauseKind::DiskFull => {
            &["request more disk space (`--disk`), write less, or free space on that node"]
        }
        CauseKind::TimeLimit => {
            &["ask for more time (`--time`), and save checkpoints so that nothing is lost"]
        }
        CauseKind::LeakSuspected => &[
            "look for a leak between steps: losses kept as tensors (use .item()), caches, or unclosed figures",
        ],
        CauseKind::DataStarved => &[
            "load data faster: more data loader workers with more `--cpus`, pinned memory, or preprocessed data",
        ],
        CauseKind::GpuUnderused => &[
            "larger batches, or a part of a GPU (`--gpus 0.5`, `--vram`), so that others can use the rest",
        ],
        // What muster, a person or a machine did: the evidence says it.
        _ => &[],
    }
}

fn of_signal(signal: i32) -> &'static [&'static str] {
    match signal {
        4 => &["the program was built for another processor: build it on, or for, this machine"],
        6 => &["the program aborted: see the end of its log"],
        7 => &[
            "often caused by exhausted shared memory: use fewer data loader workers, or a larger /dev/shm",
        ],
        8 | 11 => &[
            "mostly a bug in native code: run Python with `-X faulthandler` to see where it happens",
        ],
        9 => &[
            "muster did not send this signal: a user of that node or the kernel's OOM killer did (see `dmesg` there)",
        ],
        _ => &[],
    }
}

/// What shells mean by a code.
fn of_code(code: i32) -> &'static [&'static str] {
    match code {
        126 => &["126 is what a shell returns for a file that it may not or cannot run"],
        127 => &["127 is what a shell returns for a command that it does not find"],
        137 => &[
            "137 is 128 + 9: one of its processes was killed, by a user of that node or by the kernel's OOM killer (see `dmesg` there)",
        ],
        139 => &["139 is 128 + 11: one of its processes had a bug in native code"],
        _ => &[],
    }
}
