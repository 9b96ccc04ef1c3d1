"""Fills memory on each allocated GPU and reads it back. It needs only the driver, not CUDA's toolkit."""

import ctypes
import sys

WORDS = 1 << 18
PATTERN = 0x5EED
# By CUresult.
REMEDIES = {
    2: "free the GPU's memory; `muster top` shows who holds it",
    46: "another process has the GPU in exclusive mode; see `nvidia-smi -q -d COMPUTE`",
    100: 'the job cannot open its /dev/nvidia*; check their permissions, or try sandbox = "keys"',
    802: "start nvidia-fabricmanager",
    803: "the driver was upgraded; restart the machine",
    999: "run `sudo nvidia-modprobe -u -c=0`, or restart the machine",
}


def call(cuda: ctypes.CDLL, function: str, *arguments: object) -> None:
    code = getattr(cuda, function)(*arguments)
    if code != 0:
        remedy = REMEDIES.get(code, "see `nvidia-smi` and `dmesg`")
        sys.exit(f"{function} failed with CUDA error {code} => {remedy}")


def check(cuda: ctypes.CDLL, number: int) -> None:
    device, context, memory = ctypes.c_int(), ctypes.c_void_p(), ctypes.c_uint64()
    words = (ctypes.c_uint32 * WORDS)()
    size = ctypes.c_size_t(ctypes.sizeof(words))
    call(cuda, "cuDeviceGet", ctypes.byref(device), number)
    call(cuda, "cuCtxCreate_v2", ctypes.byref(context), 0, device)
    call(cuda, "cuMemAlloc_v2", ctypes.byref(memory), size)
    call(cuda, "cuMemsetD32_v2", memory, PATTERN, ctypes.c_size_t(WORDS))
    call(cuda, "cuMemcpyDtoH_v2", words, memory, size)
    call(cuda, "cuCtxDestroy_v2", context)
    if set(words) != {PATTERN}:
        sys.exit(f"the job's GPU {number} returned wrong data => stop using it, and run `dcgmi diag -r 2`")


def main(allocated: int) -> None:
    try:
        cuda = ctypes.CDLL("libcuda.so.1")
    except OSError as error:
        sys.exit(f"{error} => install the driver's CUDA library (libcuda1 or libnvidia-compute), or list it in ld.so.conf")
    count = ctypes.c_int()
    call(cuda, "cuInit", 0)
    call(cuda, "cuDeviceGetCount", ctypes.byref(count))
    if count.value != allocated:
        sys.exit(f"CUDA sees {count.value} of {allocated} allocated GPUs => compare `muster top` with `nvidia-smi -L`")
    for number in range(allocated):
        check(cuda, number)
    print("CUDA works")


if __name__ == "__main__":
    main(int(sys.argv[1]))
