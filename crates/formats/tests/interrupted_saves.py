"""Writes complete and interrupted saves, into `loads` or `fails` according to the library's own loader."""

import contextlib
import io
import pathlib
import pickle

import safetensors.torch
import torch


def record(name, content, load):
    try:
        load(content)
        directory = pathlib.Path("loads")
    except Exception:
        directory = pathlib.Path("fails")
    directory.mkdir(exist_ok=True)
    (directory / name).write_bytes(content)


def record_cuts(name, content, load):
    for length in [len(content), len(content) - 1, *range(20, len(content), len(content) // 9)]:
        record(f"{name}-{length}", content[:length], load)


def saved(state, **options):
    file = io.BytesIO()
    with contextlib.suppress(pickle.PicklingError, KeyboardInterrupt):
        torch.save(state, file, **options)
    return file.getvalue()


def load_torch(content):
    torch.load(io.BytesIO(content), weights_only=False)


def interrupting(records):
    class Writer(torch._C.PyTorchFileWriter):
        left = records

        def write_record(self, *arguments):
            self.left -= 1
            if self.left < 0:
                raise KeyboardInterrupt
            super().write_record(*arguments)

    return Writer


model = torch.nn.Sequential(torch.nn.Linear(4, 300), torch.nn.BatchNorm1d(300))
optimizer = torch.optim.Adam(model.parameters())
model(torch.randn(3, 4)).sum().backward()
optimizer.step()
shared = torch.ones(9)
types = "bool uint8 int8 int16 int32 int64 float16 bfloat16 float64 complex64 complex128".split()
states = {
    "module": model,
    "training": {"model": model.state_dict(), "optimizer": optimizer.state_dict(), "7": 2**70, "rng": torch.get_rng_state()},
    "tensors": [shared, shared[2:], torch.ones(0), *(shared.to(getattr(torch, name)) for name in types * 9), shared],
    "plain": {"step": 3, "array": shared.numpy(), "names": {"a.", b"b."}},
}
for name, state in states.items():
    for protocol in [2, 4, 5]:
        record_cuts(f"{name}-zip{protocol}", saved(state, pickle_protocol=protocol), load_torch)
        legacy = saved(state, pickle_protocol=protocol, _use_new_zipfile_serialization=False)
        record_cuts(f"{name}-legacy{protocol}", legacy, load_torch)
        record_cuts(f"{name}-pickle{protocol}", pickle.dumps(state, protocol), pickle.loads)
record_cuts("safetensors", safetensors.torch.save(model.state_dict(), {"format": "pt"}), safetensors.torch.load)
record("lambda", saved([model, lambda: 0]), load_torch)
for records, writer in enumerate([interrupting(records) for records in range(14)]):
    torch._C.PyTorchFileWriter = writer
    record(f"interrupted-{records}", saved(model), load_torch)
