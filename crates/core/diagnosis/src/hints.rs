//! What to do about messages that many meet: they say what is wrong, and not what helps.

use crate::Request;

/// Most lines of advice from messages: the first are the most telling.
const MOST: usize = 2;

const NO_GPU: [&str; 4] = [
    "No CUDA GPUs are available",
    "no CUDA-capable device is detected",
    "CUDA_ERROR_NO_DEVICE",
    "Found no NVIDIA driver",
];

/// Words of a message, and what helps.
const KNOWN: [(&[&str], &str); 13] = [
    (
        &["bdb.BdbQuit"],
        "it reached a breakpoint without a terminal: submit it with `muster run -t`",
    ),
    (
        &[
            "No such file or directory: '../",
            "No such file or directory: \"../",
        ],
        "what is beside the checkout or git-ignored is not submitted: add it with `--include ../NAME`",
    ),
    (
        &["libGL.so", "libgthread-2.0.so"],
        "for OpenCV, use the package opencv-python-headless, which needs no such library",
    ),
    (
        &[
            "Torch not compiled with CUDA enabled",
            "CUDA driver version is insufficient",
            "no kernel image is available for execution",
        ],
        "the installed packages do not fit the GPU or its driver: choose a build for the CUDA version that `muster show` names for the machine",
    ),
    (
        &[
            "MemoryError",
            "std::bad_alloc",
            "Cannot allocate memory",
            "Unable to allocate",
        ],
        "ask for more memory (`--memory`), or stream the data",
    ),
    (
        &["insufficient shared memory", "killed by signal: Bus error"],
        "shared memory ran out: ask for more memory (`--memory`), or use fewer data loader workers",
    ),
    (
        &["device-side assert triggered"],
        "mostly a label or an index out of range; CUDA_LAUNCH_BLOCKING=1 (`--env`) shows the line that did it",
    ),
    (
        &["Too many open files"],
        "torch.multiprocessing.set_sharing_strategy('file_system') needs fewer; else close files, or raise the node's limit (LimitNOFILE)",
    ),
    (
        &["Address already in use", "EADDRINUSE"],
        "another program on that node uses the port: let the system choose one (port 0, or torchrun's --standalone)",
    ),
    (
        &["Invalid cross-device link", "[Errno 16]"],
        "/tmp, data sets and `--include`d directories are mounts: use shutil.move in place of os.rename, and remove only their contents",
    ),
    (
        &["Read-only file system"],
        "the files of data sets and most of the machine are read-only for experiments: write below the working directory",
    ),
    (
        &[
            "Temporary failure in name resolution",
            "Name or service not known",
            "Network is unreachable",
        ],
        "the node could not reach the network: upload the inputs (`muster data put`), or check its connection",
    ),
    (
        &[
            "unrecognized arguments:",
            "the following arguments are required",
        ],
        "the arguments after `--` are passed unchanged: compare them with the program's `--help`",
    ),
];

/// Advice on what was said last.
pub(crate) fn hints(said: &[String], request: &Request) -> Vec<String> {
    let says = |words: &&str| said.iter().any(|line| line.contains(*words));
    let mut found = Vec::new();
    if NO_GPU.iter().any(&says) {
        found.push(match request.gpu_milli | request.vram_bytes {
            0 => "it requested no GPU: add `--gpus 1`",
            _ => "NVML lists the GPU but CUDA cannot use it: check the driver on that node (`muster doctor --run`)",
        });
    }
    let known = KNOWN.iter().filter(|(words, _)| words.iter().any(&says));
    found.extend(known.map(|(_, advice)| *advice));
    found.into_iter().take(MOST).map(str::to_owned).collect()
}
