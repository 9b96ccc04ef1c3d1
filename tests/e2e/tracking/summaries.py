"""Logs one summary of each kind with tensorboardX. The kind that the argument names differs from run to run."""

import sys
import time

import numpy as np
from tensorboardX import SummaryWriter


def values(kind):
    return np.random.default_rng(None if kind == sys.argv[1] else 0).random(48)


directory = f"runs/{time.time_ns()}"
with SummaryWriter(directory) as writer:
    for step in range(4):
        writer.add_scalar("loss", 1, step)
    writer.add_histogram("weights", values("histogram"), 1)
    writer.add_image("mask", values("image").reshape(3, 4, 4), 1)
    if sys.argv[1] == "curve":
        writer.add_pr_curve("pr", values("curve") > 0.5, values("curve"), 1)
if sys.argv[1] == "purge":
    with SummaryWriter(directory, purge_step=2, filename_suffix="b") as writer:
        writer.add_scalar("loss", 2, 2)
