"""`write` logs every kind of summary with tensorboardX. `check DIR` compares `muster media --to DIR` with TensorBoard's view."""

import json
import sys
from pathlib import Path

import numpy as np
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
from tensorboardX import SummaryWriter

if sys.argv[1] == "write":
    random = np.random.default_rng(0)
    with SummaryWriter("runs/a") as writer:
        for step in range(3):
            writer.add_image("val/mask", random.random((3, 700, 700)), step)
            writer.add_histogram("weights", random.normal(size=10_000), step)
            writer.add_audio("voice", random.random(800) - 0.5, step, sample_rate=8_000)
            writer.add_text("note", f"é {step}", step)
    sys.exit()

events = EventAccumulator("outputs/runs/a", size_guidance={"images": 0, "histograms": 0, "audio": 0, "tensors": 0}).Reload()
media = Path(sys.argv[2]) / "runs/a"
for step in range(3):
    assert (media / f"val/mask/{step}.png").read_bytes() == events.Images("val/mask")[step].encoded_image_string
    assert (media / f"voice/{step}.wav").read_bytes() == events.Audio("voice")[step].encoded_audio_string
    assert (media / f"note/{step}.txt").read_bytes() == events.Tensors("note/text_summary")[step].tensor_proto.string_val[0]
    logged = events.Histograms("weights")[step].histogram_value
    expected = {"min": logged.min, "max": logged.max, "limits": logged.bucket_limit, "counts": logged.bucket}
    expected.update(sum=logged.sum, sum_squares=logged.sum_squares)
    assert json.loads((media / f"weights/{step}.json").read_text()) == expected
print(len([path for path in media.rglob("*") if path.is_file()]))
